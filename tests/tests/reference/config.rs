//! The configuration reference, from the structs that the TOML files are deserialized into.
//!
//! Every field needs a doc comment. A default that isn't empty must end that comment, as in
//! "Default: `30`." Where the code's default is a constant, the two are compared.

use std::collections::BTreeMap;

use syn::{
    Attribute, BinOp, Expr, Field, Fields, GenericArgument, ImplItem, Item, ItemStruct, Lit,
    Member, PathArguments, Stmt, Type,
};

use crate::{
    page::{Markdown, anchor, check_block, code_list},
    source::{FILES, doc, parse, serde_option, serde_value},
};

/// Each configuration file: its section of the page, and the source file and name of its struct.
const ROOTS: &[(&str, &str, &str)] = &[
    ("Server", "api/src/config.rs", "Config"),
    ("Signer", "signer/src/config.rs", "Config"),
    ("CLI", "cli/src/user_config.rs", "UserConfig"),
    ("Governance", "services/server/src/admin/governance_spec.rs", "GovernanceSpec"),
    ("Observer", "services/observer/src/config.rs", "ObserverConfig"),
    ("Mirror", "services/mirror/src/config.rs", "MirrorConfig"),
    ("Compliance server", "services/compliance/src/server/config.rs", "Config"),
    ("Lightning gate", "services/lightning-gate/src/config.rs", "Config"),
    ("Price feed", "cli/src/transfers/price_feed.rs", "FeedConfig"),
];

/// The types that are written as strings. Any other must resolve to a table or an enum, so that no
/// nested key is overlooked.
const STRING_TYPES: &[&str] = &[
    "Address",
    "Bytes",
    "Digest",
    "EmailAddress",
    "IpNet",
    "Label",
    "LogId",
    "LogLocation",
    "Network",
    "Role",
    "SignerId",
    "String",
    "TlsPublicKey",
    "Url",
    "UserId",
    "WitnessAlgorithm",
];

/// A struct or enum that derives `Deserialize`.
struct Definition {
    path: &'static str,
    item: Item,
}

/// Finds the type that `name` means in the file `from`: the deserializable type of that name whose
/// path shares the longest prefix with `from`. Follows `#[serde(try_from)]`.
fn resolve(name: &str, from: &str) -> Option<Definition> {
    // `str::contains` is inlined, and so is very slow in unoptimized code.
    let heads = [format!("struct {name} {{"), format!("enum {name} {{")];
    let declares = |text: &str| {
        heads.iter().any(|head| memchr::memmem::find(text.as_bytes(), head.as_bytes()).is_some())
    };
    let mut files: Vec<_> = FILES.iter().filter(|(_, text)| declares(text)).collect();
    let shared =
        |path: &str| path.split('/').zip(from.split('/')).take_while(|(a, b)| a == b).count();
    files.sort_by_key(|(path, _)| std::cmp::Reverse(shared(path)));
    let is_deserialize = |attribute: &Attribute| {
        attribute
            .meta
            .require_list()
            .is_ok_and(|list| list.tokens.to_string().contains("Deserialize"))
    };
    for (path, _) in files {
        for item in parse(path).items {
            let (ident, attributes) = if let Item::Struct(item) = &item {
                (&item.ident, &item.attrs)
            } else if let Item::Enum(item) = &item {
                (&item.ident, &item.attrs)
            } else {
                continue;
            };
            if ident == name && attributes.iter().any(is_deserialize) {
                return match serde_value(attributes, "try_from") {
                    Some(raw) => resolve(&raw, path),
                    None => Some(Definition { path, item }),
                };
            }
        }
    }
    None
}

/// Returns a type's name, and its last type argument: the `V` of `Vec<V>` or `BTreeMap<K, V>`.
fn split_type(field_type: &Type) -> (String, Option<&Type>) {
    let Type::Path(path) = field_type else { panic!("a setting's type must have a name") };
    let last = path.path.segments.last().unwrap();
    let argument = if let PathArguments::AngleBracketed(arguments) = &last.arguments
        && let Some(GenericArgument::Type(argument)) = arguments.args.last()
    {
        Some(argument)
    } else {
        None
    };
    (last.ident.to_string(), argument)
}

/// Returns the expression that a function ends with.
fn result(body: &syn::Block) -> Option<&Expr> {
    let Stmt::Expr(expression, None) = body.stmts.last()? else { return None };
    Some(expression)
}

/// Returns the value of a file's constant, or of one of its functions without arguments.
fn named_value<'a>(file: &'a syn::File, name: &str) -> Option<&'a Expr> {
    file.items.iter().find_map(|item| {
        if let Item::Const(constant) = item {
            return (constant.ident == name).then_some(&*constant.expr);
        }
        let Item::Fn(function) = item else { return None };
        result(&function.block).filter(|_| function.sig.ident == name)
    })
}

/// Evaluates a constant expression to a TOML value. Returns `None` for anything less obvious.
#[expect(clippy::wildcard_enum_match_arm, reason = "Rust has too many kinds of expression")]
fn evaluate(file: &syn::File, expression: &Expr) -> Option<String> {
    let number = |operand| evaluate(file, operand)?.parse::<u64>().ok();
    match expression {
        Expr::Lit(literal) => match &literal.lit {
            Lit::Int(value) => Some(value.base10_digits().into()),
            Lit::Bool(value) => Some(value.value.to_string()),
            Lit::Str(value) => Some(format!("{:?}", value.value())),
            _ => None,
        },
        Expr::Binary(product) if matches!(product.op, BinOp::Mul(_)) => {
            Some((number(&product.left)? * number(&product.right)?).to_string())
        }
        // Our way to write a `NonZero` constant: `MIN.saturating_add(n - 1)`.
        Expr::MethodCall(call) if call.method == "saturating_add" => {
            Some((number(&call.args[0])? + 1).to_string())
        }
        Expr::MethodCall(call) if call.args.is_empty() => evaluate(file, &call.receiver),
        Expr::Call(call) if call.args.is_empty() => evaluate(file, &call.func),
        Expr::Path(name) => evaluate(file, named_value(file, &name.path.get_ident()?.to_string())?),
        _ => None,
    }
}

/// Returns the default of a field according to the code, if it is a constant.
fn default_in_code(file: &syn::File, table: &ItemStruct, field: &Field) -> Option<String> {
    if let Some(function) = serde_value(&field.attrs, "default") {
        return evaluate(file, named_value(file, &function)?);
    }
    let initializer = file.items.iter().find_map(|item| {
        let Item::Impl(block) = item else { return None };
        let ImplItem::Fn(function) = block.items.first()? else { return None };
        let is_ours =
            function.sig.ident == "default" && table.ident == split_type(&block.self_ty).0;
        let Expr::Struct(value) = result(&function.block).filter(|_| is_ours)? else { return None };
        let member = Member::Named(field.ident.clone()?);
        value.fields.iter().find(|initializer| initializer.member == member)
    });
    match (initializer, split_type(&field.ty).0.as_str()) {
        (Some(initializer), _) => evaluate(file, &initializer.expr),
        (None, "bool") => Some("false".into()),
        (None, "u64" | "u32" | "usize") => Some("0".into()),
        (None, _) => None,
    }
}

/// A TOML table that has yet to be described.
struct Table {
    path: &'static str,
    item: ItemStruct,
    /// The dotted key, which is empty for the top level of a file.
    key: String,
    heading: String,
}

#[derive(Default)]
struct Generator {
    section: &'static str,
    /// The heading of each table by its struct, so that a table of several files appears once.
    headings: BTreeMap<(&'static str, String), String>,
    /// The tables that the last described table refers to for the first time.
    nested: Vec<Table>,
    /// What the doc comments lack.
    complaints: Vec<String>,
}

impl Generator {
    /// Returns a link to a table's heading. Queues the table if this is its first mention.
    fn table_link(
        &mut self,
        path: &'static str,
        item: ItemStruct,
        key: &str,
        is_array: bool,
    ) -> String {
        let header = if is_array { format!("[[{key}]]") } else { format!("[{key}]") };
        let heading = self.headings.entry((path, item.ident.to_string())).or_insert_with(|| {
            let heading = format!("{}: `{header}`", self.section);
            self.nested.push(Table { path, item, key: key.into(), heading: heading.clone() });
            heading
        });
        format!("[table](#{})", anchor(heading))
    }

    /// Describes the type of the setting `key`. A table becomes a link to its own heading.
    fn type_cell(&mut self, field_type: &Type, from: &str, key: &str, is_array: bool) -> String {
        let (name, argument) = split_type(field_type);
        match (name.as_str(), argument) {
            ("Option", Some(inner)) => return self.type_cell(inner, from, key, is_array),
            ("Vec" | "BTreeSet", Some(inner)) => {
                return format!("array of {}", self.type_cell(inner, from, key, true));
            }
            ("BTreeMap", Some(inner)) => {
                return format!(
                    "map of {}",
                    self.type_cell(inner, from, &format!("{key}.*"), false)
                );
            }
            ("bool", _) => return "boolean".into(),
            ("Waivers", _) => return "array of string".into(),
            ("PathBuf", _) => return "path".into(),
            ("IpAddr", _) => return "IP address".into(),
            ("SocketAddr", _) => return "`IP:port`".into(),
            ("u8" | "u16" | "u32" | "u64" | "usize" | "Duration", _) => return "integer".into(),
            _ if name.starts_with("NonZero") => return "positive integer".into(),
            _ => {}
        }
        match resolve(&name, from) {
            Some(Definition { path, item: Item::Struct(item) }) => {
                self.table_link(path, item, key, is_array)
            }
            Some(Definition { path, item: Item::Enum(item) }) => {
                if serde_option(&item.attrs, "untagged").is_none() {
                    return code_list(
                        item.variants.iter().map(|variant| snake_case(&variant.ident)),
                    );
                }
                // Untagged enums offer a string as the short form of a table.
                let mut fields = item.variants.iter().map(|variant| &variant.fields);
                let Some(fields) = fields.find(|fields| matches!(fields, Fields::Named(_))) else {
                    return "string or table".into();
                };
                let ident = &item.ident;
                let item = syn::parse_quote!(struct #ident #fields);
                format!("string or {}", self.table_link(path, item, key, is_array))
            }
            _ => {
                assert!(
                    STRING_TYPES.contains(&name.as_str()),
                    "{key}: is {name} a string or a table?"
                );
                "string".into()
            }
        }
    }

    fn row(&mut self, table: &Table, file: &syn::File, field: &Field) -> [String; 4] {
        let name = serde_value(&field.attrs, "rename");
        let name = name.unwrap_or_else(|| field.ident.as_ref().unwrap().to_string());
        let key = format!("{}.{name}", table.key).trim_start_matches('.').to_owned();
        let type_cell = self.type_cell(&field.ty, table.path, &key, false);
        let mut complain = |what: &str| {
            self.complaints.push(format!("{}: {}.{name} {what}", table.path, table.item.ident));
        };

        let comment = doc(&field.attrs).replace('\n', " ");
        let (description, documented) = comment.split_once("Default: ").unwrap_or((&comment, ""));
        let documented = documented.trim_end_matches('.');
        if description.is_empty() {
            complain("has no doc comment");
        }
        let has_default = [&field.attrs, &table.item.attrs]
            .iter()
            .any(|attributes| serde_option(attributes, "default").is_some());
        let is_option = split_type(&field.ty).0 == "Option";
        if has_default
            && let Some(value) = default_in_code(file, &table.item, field)
            && !documented.starts_with(&format!("`{value}`"))
        {
            complain(&format!("must end with \"Default: `{value}`.\""));
        }
        let is_table = type_cell.starts_with("[table]");
        let is_empty_by_default = is_option || type_cell.contains(" of ");
        let default = match (documented, has_default || is_option) {
            ("", false) => "**required**",
            ("", true) if is_table && !is_option => "the defaults of its keys",
            ("", true) if is_empty_by_default => "none",
            (documented, true) if !documented.is_empty() => documented,
            _ => {
                complain("must state a default if and only if it has one");
                ""
            }
        };
        [format!("`{name}`"), type_cell, default.into(), description.into()]
    }

    /// Appends a table's settings, and then the tables nested in it.
    fn describe(&mut self, page: &mut Markdown, table: &Table) {
        if !table.key.is_empty() {
            page.heading(3, &table.heading);
        }
        let file = parse(table.path);
        let fields = table.item.fields.iter();
        let fields = fields.filter(|field| serde_option(&field.attrs, "skip").is_none());
        let rows: Vec<_> = fields.map(|field| self.row(table, &file, field)).collect();
        page.table(["Key", "Type", "Default", "Description"], rows);
        for nested in std::mem::take(&mut self.nested) {
            self.describe(page, &nested);
        }
    }
}

fn snake_case(variant: &syn::Ident) -> String {
    let separated = |letter: char| [letter.is_uppercase().then_some('_'), Some(letter)];
    let name: String = variant.to_string().chars().flat_map(separated).flatten().collect();
    name[1..].to_lowercase()
}

#[test]
fn golden_page_has_every_setting_with_its_default() {
    let mut generator = Generator::default();
    let mut blocks = Vec::new();
    for (section, path, name) in ROOTS {
        let Some(Definition { path, item: Item::Struct(item) }) = resolve(name, path) else {
            panic!("{path} has no struct {name}");
        };
        generator.section = section;
        let mut page = Markdown::default();
        let root = Table { path, item, key: String::new(), heading: String::new() };
        generator.describe(&mut page, &root);
        blocks.push((section, page));
    }
    assert!(generator.complaints.is_empty(), "{:#?}", generator.complaints);
    for (section, page) in blocks {
        check_block("config.md", section, &page);
    }
}
