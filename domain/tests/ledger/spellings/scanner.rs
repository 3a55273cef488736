//! Finds the serialized types in a crate's sources, and the *spellings* (names in JSON) of their
//! fields and variants, for comparison with a golden file.
//!
//! `syn` parses the code, and serde's own attribute parser computes the spellings, so they are the
//! ones that its derive macros generate.

use super::TypeSpellings;
use serde_derive_internals::{
    Ctxt, Derive,
    ast::{Container, Data, Field, Style},
    attr::TagType,
    name::MultiName,
};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};
use syn::{
    Attribute, DeriveInput, FieldsNamed, Ident, ItemEnum, ItemImpl, ItemMacro, ItemMod, ItemStruct,
    LitStr, Token, Type, Visibility,
    parse::ParseStream,
    parse_quote,
    visit::{self, Visit},
};

/// Collects the serialized types outside `#[cfg(test)]` modules, including those declared inside functions.
#[derive(Default)]
pub(super) struct Scanner {
    /// The types whose spellings serde derives.
    pub(super) types: Vec<TypeSpellings>,
    /// The path and number of variants of each enum whose spellings serde doesn't derive.
    pub(super) underived_enums: Vec<(String, usize)>,
    /// The names of the types that have a hand-written serialization.
    pub(super) serialized_by_hand: BTreeSet<String>,
    /// The path of the current module, beginning with its crate.
    module: Vec<String>,
    /// The directory that contains the current module's submodules.
    directory: PathBuf,
}

impl Scanner {
    /// Scans the library in `directory`, which is relative to the workspace root.
    pub(super) fn scan_crate(&mut self, directory: &str) {
        let package = directory.trim_start_matches("domain/").split('/').next().unwrap();
        self.module = vec![format!("strongroom_{package}")];
        self.directory =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(directory).join("src");
        self.scan_file(&self.directory.join("lib.rs"));
    }

    fn scan_file(&mut self, path: &Path) {
        let name = path.display();
        let source = fs::read_to_string(path).unwrap_or_else(|error| panic!("{name}: {error}"));
        let file = syn::parse_file(&source).unwrap_or_else(|error| panic!("{name}: {error}"));
        self.visit_file(&file);
    }

    fn path_of(&self, name: &Ident) -> String {
        format!("{}::{name}", self.module.join("::"))
    }

    /// Records a struct or enum. `keyword` begins a struct's line in the golden file.
    fn add_type(&mut self, input: &DeriveInput, keyword: &str) {
        let path = self.path_of(&input.ident);
        let context = Ctxt::new();
        // The last argument only matters for generated code.
        let container = Container::from_ast(&context, input, Derive::Serialize, &input.ident);
        context.check().unwrap_or_else(|error| panic!("{path}: {error}"));
        let Container { attrs, data, .. } = container.unwrap();

        // With `into`, `from` or `try_from`, the spellings are those of the other type.
        let is_written = has_attribute(&input.attrs, "derive", "Serialize");
        let is_read = has_attribute(&input.attrs, "derive", "Deserialize");
        let is_derived = (is_written && attrs.type_into().is_none())
            || (is_read && attrs.type_from().or(attrs.type_try_from()).is_none());
        if attrs.type_into().is_some() {
            self.serialized_by_hand.insert(input.ident.to_string());
        }
        let tag = match attrs.tag() {
            TagType::External => String::new(),
            TagType::Internal { tag } => format!(" tag={tag}"),
            TagType::Adjacent { tag, content } => format!(" tag={tag} content={content}"),
            TagType::None => " untagged".to_owned(),
        };
        match data {
            Data::Enum(variants) if is_derived => {
                let lines = variants.iter().map(|variant| {
                    spelling(variant.attrs.name()) + &field_list(variant.style, &variant.fields)
                });
                self.types.push(TypeSpellings::new(&path, &format!("enum{tag}"), lines));
            }
            Data::Enum(variants) => self.underived_enums.push((path, variants.len())),
            Data::Struct(Style::Struct, fields) if is_derived && !attrs.transparent() => {
                // A tagged struct stores its own name as the value of the tag.
                let tag =
                    if tag.is_empty() { tag } else { format!("{tag}:{}", spelling(attrs.name())) };
                let text = format!("{keyword}{tag}{}", field_list(Style::Struct, &fields));
                self.types.push(TypeSpellings { path, text });
            }
            Data::Struct(..) => {}
        }
    }

    /// Records the structs in the body of `events!`, each with its event type.
    fn add_events(&mut self, body: ParseStream<'_>) -> syn::Result<()> {
        body.parse::<Ident>()?;
        body.parse::<Token![:]>()?;
        while !body.is_empty() {
            let attrs = body.call(Attribute::parse_outer)?;
            body.parse::<Visibility>()?;
            body.parse::<Token![struct]>()?;
            let name: Ident = body.parse()?;
            body.parse::<Token![=]>()?;
            let kind: LitStr = body.parse()?;
            let fields: FieldsNamed = body.parse()?;
            let input = parse_quote!(#(#attrs)* #[derive(Serialize)] struct #name #fields);
            self.add_type(&input, &format!("event {}", kind.value()));
        }
        Ok(())
    }

    /// Records the body of `named_enum!`, whose discriminants are the spellings.
    fn add_named_enum(&mut self, mut item: ItemEnum) {
        item.attrs.push(parse_quote!(#[derive(Serialize)]));
        for variant in &mut item.variants {
            let (_, spelling) = variant.discriminant.take().unwrap();
            variant.attrs.push(parse_quote!(#[serde(rename = #spelling)]));
        }
        self.visit_item_enum(&item);
    }

    /// Records that the named type has a hand-written serialization.
    fn add_serialized_by_hand(&mut self, serialized: &Type) {
        if let Type::Path(serialized) = serialized {
            self.serialized_by_hand.insert(last_segment(&serialized.path));
        }
    }
}

impl Visit<'_> for Scanner {
    fn visit_item_mod(&mut self, item: &ItemMod) {
        if has_attribute(&item.attrs, "cfg", "test") {
            return;
        }
        self.module.push(item.ident.to_string());
        self.directory.push(item.ident.to_string());
        let file = self.directory.with_extension("rs");
        if item.content.is_some() {
            visit::visit_item_mod(self, item);
        } else if file.exists() {
            self.scan_file(&file);
        } else {
            self.scan_file(&self.directory.join("mod.rs"));
        }
        self.directory.pop();
        self.module.pop();
    }

    fn visit_item_struct(&mut self, item: &ItemStruct) {
        self.add_type(&item.clone().into(), "struct");
    }

    fn visit_item_enum(&mut self, item: &ItemEnum) {
        self.add_type(&item.clone().into(), "struct");
    }

    fn visit_item_impl(&mut self, item: &ItemImpl) {
        if item.trait_.as_ref().is_some_and(|(path, _)| last_segment(path) == "Serialize") {
            self.add_serialized_by_hand(&item.self_ty);
        }
        visit::visit_item_impl(self, item);
    }

    fn visit_item_macro(&mut self, item: &ItemMacro) {
        if has_attribute(&item.attrs, "cfg", "test") {
            return;
        }
        let call = &item.mac;
        match last_segment(&call.path).as_str() {
            "events" => {
                call.parse_body_with(|body: ParseStream<'_>| self.add_events(body)).unwrap();
            }
            "named_enum" => self.add_named_enum(call.parse_body().unwrap()),
            "as_text" => self.add_serialized_by_hand(&call.parse_body().unwrap()),
            // `generated_types` lists the spellings of the first three. The others declare none.
            "networks" | "proposal_kinds" | "rules" | "all_events" | "ids" | "macro_rules"
            | "validated" | "error_codes" | "catalog" | "define_reasons" | "params" => {}
            name => panic!(
                "{}: `{name}!` may declare serialized types. Pin them in `generated_types`, and \
                 add the macro to this `match`",
                self.module.join("::")
            ),
        }
    }
}

/// Whether there is an attribute such as `#[derive(Clone, serde::Serialize)]` with this name and argument.
fn has_attribute(attrs: &[Attribute], name: &str, argument: &str) -> bool {
    let parser = syn::punctuated::Punctuated::<syn::Path, Token![,]>::parse_terminated;
    attrs
        .iter()
        .filter(|attr| attr.path().is_ident(name))
        .filter_map(|attr| attr.parse_args_with(parser).ok())
        .flatten()
        .any(|path| last_segment(&path) == argument)
}

fn last_segment(path: &syn::Path) -> String {
    path.segments.last().unwrap().ident.to_string()
}

/// Returns the serialized name, followed by the deserialized name if that differs.
fn spelling(name: &MultiName) -> String {
    let (written, read) = (name.serialize_name(), name.deserialize_name());
    if written == read { written.to_string() } else { format!("{written}|{read}") }
}

/// Formats fields as ` { a, b }`, or as `(_, _)` if they are unnamed. A flattened field is `..`.
fn field_list(style: Style, fields: &[Field<'_>]) -> String {
    let stored = fields
        .iter()
        .filter(|field| !(field.attrs.skip_serializing() && field.attrs.skip_deserializing()));
    let name = |field: &Field<'_>| {
        if field.attrs.flatten() { "..".to_owned() } else { spelling(field.attrs.name()) }
    };
    let names: Vec<_> = stored.map(name).collect();
    match style {
        Style::Struct if names.is_empty() => " {}".to_owned(),
        Style::Struct => format!(" {{ {} }}", names.join(", ")),
        Style::Tuple | Style::Newtype => format!("({})", vec!["_"; names.len()].join(", ")),
        Style::Unit => String::new(),
    }
}
