//! Reads the product's Rust source with `syn`.
//!
//! Doc comments aren't available at run time. Parsing them here keeps schema derives out of the
//! product, and above all out of the signer.

use std::{process::Command, sync::LazyLock};

use syn::{Attribute, Expr, ExprLit, Item, Lit, Meta, Token, punctuated::Punctuated};

use crate::page::{in_repository, read};

/// The path and text of each source file of the product, sorted by path.
pub(crate) static FILES: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    let mut git = Command::new("git");
    git.current_dir(in_repository("docs").parent().unwrap());
    let listed =
        git.args(["ls-files", "-co", "--exclude-standard", "*/src/*.rs"]).output().unwrap();
    let is_test = |part: &str| ["tests", "tests.rs", "testkit", "sandbox"].contains(&part);
    let paths = str::from_utf8(&listed.stdout).unwrap().lines();
    let paths = paths.filter(|path| !path.split('/').any(is_test) && in_repository(path).exists());
    let mut files: Vec<_> = paths.map(|path| (path.to_owned(), read(path))).collect();
    files.sort();
    files
});

/// Parses a file, given its path relative to the repository's root.
pub(crate) fn parse(path: &str) -> syn::File {
    syn::parse_file(&read(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns every top-level invocation of the macro `name`, with the path of its file.
pub(crate) fn invocations(name: &str) -> Vec<(&'static str, syn::Macro)> {
    let mut found = Vec::new();
    for (path, _) in FILES.iter().filter(|(_, text)| text.contains(&format!("{name}!"))) {
        for item in parse(path).items {
            if let Item::Macro(item) = item
                && item.mac.path.segments.last().unwrap().ident == name
            {
                found.push((path.as_str(), item.mac));
            }
        }
    }
    assert!(!found.is_empty(), "nothing invokes {name}!");
    found
}

/// Returns the value of a string literal.
pub(crate) fn string(expression: &Expr) -> Option<String> {
    let Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) = expression else { return None };
    Some(text.value())
}

/// Returns a doc comment as Markdown, with intra-doc links reduced to their text.
pub(crate) fn doc(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter(|attribute| attribute.path().is_ident("doc"));
    let lines = lines.filter_map(|line| string(&line.meta.require_name_value().ok()?.value));
    let text = lines.map(|line| line.trim().to_owned()).collect::<Vec<_>>().join("\n");

    let (mut result, mut rest) = (String::new(), text.as_str());
    while let Some((before, after)) = rest.split_once('[') {
        result.push_str(before);
        let is_in_code = result.matches('`').count() % 2 == 1;
        match after.split_once(']') {
            Some((label, after)) if !is_in_code && !after.starts_with("(http") => {
                let name = label.rsplit("::").next().unwrap().trim_matches('`');
                let is_code = label.starts_with('`');
                result.extend(if is_code { ["`", name, "`"] } else { ["", label, ""] });
                let target = after.strip_prefix('(').and_then(|target| target.split_once(')'));
                rest = target.map_or(after, |(_, after)| after);
            }
            _ => {
                result.push('[');
                rest = after;
            }
        }
    }
    result + rest
}

/// Returns the option `name` of a `#[serde(…)]` attribute.
pub(crate) fn serde_option(attributes: &[Attribute], name: &str) -> Option<Meta> {
    let serde = attributes.iter().filter(|attribute| attribute.path().is_ident("serde"));
    let parse = Punctuated::<Meta, Token![,]>::parse_terminated;
    serde
        .flat_map(|attribute| attribute.parse_args_with(parse).unwrap())
        .find(|option| option.path().is_ident(name))
}

/// Returns the value of `#[serde(name = "value")]`.
pub(crate) fn serde_value(attributes: &[Attribute], name: &str) -> Option<String> {
    string(&serde_option(attributes, name)?.require_name_value().ok()?.value)
}
