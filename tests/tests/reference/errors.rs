//! The reference of error codes and reasons, from `error_codes!`, `define_reasons!` and the API's
//! problem documents.

use std::collections::BTreeMap;

use syn::{
    Attribute, Expr, ExprCall, Ident, LitStr, Token, parenthesized, parse::ParseStream,
    visit::Visit,
};

use crate::{
    page::{Markdown, check_block, title},
    source::{doc, invocations, parse, string},
};

/// Collects calls such as `new("conflict", "Conflict", S::CONFLICT)` as table rows.
struct Problems(BTreeMap<String, [String; 3]>);

impl Visit<'_> for Problems {
    fn visit_expr_call(&mut self, call: &ExprCall) {
        let strings: Vec<_> = call.args.iter().filter_map(string_or_code).collect();
        if let ([code, summary], Some(Expr::Path(status))) = (&strings[..], call.args.last()) {
            let name = status.path.segments.last().unwrap().ident.to_string().replace('_', " ");
            let mut statuses = (400..600).flat_map(reqwest::StatusCode::from_u16);
            let is_named = |status: &reqwest::StatusCode| {
                status.canonical_reason().is_some_and(|reason| reason.eq_ignore_ascii_case(&name))
            };
            let status = statuses.find(is_named).unwrap_or_else(|| panic!("no status {name}"));
            self.0.insert(
                code.clone(),
                [format!("`{code}`"), status.as_str().into(), summary.into()],
            );
        }
        syn::visit::visit_expr_call(self, call);
    }
}

/// Returns a string literal, or the code that a constant such as `ProblemDocument::NOT_FOUND` is
/// named after.
fn string_or_code(argument: &Expr) -> Option<String> {
    let Expr::Path(constant) = argument else { return string(argument) };
    let segments = &constant.path.segments;
    let name = segments.last()?.ident.to_string();
    (segments.first()?.ident == "ProblemDocument").then(|| name.to_lowercase())
}

/// Parses `/// … Variant = "code", …`.
fn parse_codes(input: ParseStream<'_>) -> syn::Result<Vec<[String; 2]>> {
    let mut rows = Vec::new();
    while !input.is_empty() {
        let attributes = input.call(Attribute::parse_outer)?;
        input.parse::<Ident>()?;
        input.parse::<Token![=]>()?;
        rows.push([format!("`{}`", input.parse::<LitStr>()?.value()), doc(&attributes)]);
        input.parse::<Token![,]>()?;
    }
    rows.sort();
    Ok(rows)
}

/// Parses `code(parameters) = "summary", next "step"; …`.
fn parse_reasons(input: ParseStream<'_>) -> syn::Result<Vec<[String; 2]>> {
    let mut rows = Vec::new();
    while !input.is_empty() {
        let code = input.parse::<Ident>()?;
        // The template names every parameter, which `define_reasons!` checks.
        let parameters;
        parenthesized!(parameters in input);
        parameters.parse_terminated(syn::Field::parse_named, Token![,])?;
        input.parse::<Token![=]>()?;
        let mut message = input.parse::<LitStr>()?.value();
        if input.parse::<Option<Token![,]>>()?.is_some() {
            input.parse::<Ident>()?;
            message = format!("{message}. **Next:** {}", input.parse::<LitStr>()?.value());
        }
        input.parse::<Token![;]>()?;
        rows.push([format!("`{code}`"), message]);
    }
    Ok(rows)
}

fn reasons() -> Markdown {
    let mut by_topic: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (path, invocation) in invocations("define_reasons") {
        // The file's name, or the crate's if it has a single catalog.
        let mut parts = path.trim_end_matches(".rs").rsplit('/');
        let topic = parts.find(|part| !["reasons", "reason", "mod", "src"].contains(part)).unwrap();
        let rows = invocation.parse_body_with(parse_reasons).unwrap();
        by_topic.entry(title(topic)).or_default().extend(rows);
    }
    let mut page = Markdown::default();
    for (topic, rows) in by_topic {
        page.heading(3, &format!("{topic}: reason codes and messages"));
        page.table(["Reason", "Message"], rows);
    }
    page
}

#[test]
fn golden_page_has_every_code_and_reason() {
    let mut problems = Problems(BTreeMap::new());
    problems.visit_file(&parse("api/src/rest/problem.rs"));
    assert!(problems.0.contains_key("not_found"));
    let mut page = Markdown::default();
    page.table(["Code", "Status", "Title"], problems.0.into_values());
    check_block("errors.md", "request errors", &page);

    let codes = invocations("error_codes")[0].1.parse_body_with(parse_codes).unwrap();
    assert_eq!(codes.len(), strongroom_domain::ErrorCode::ALL.len());
    let mut page = Markdown::default();
    page.table(["Code", "Meaning"], codes);
    check_block("errors.md", "refusals", &page);
    check_block("errors.md", "reasons", &reasons());
}
