//! The GraphQL reference, from the schema in SDL.

use async_graphql::parser::{
    Positioned, parse_schema,
    types::{
        FieldDefinition, InputValueDefinition, Type, TypeDefinition, TypeKind, TypeSystemDefinition,
    },
};

use crate::page::{Markdown, anchor, check_block, code_list};

const ROOTS: [&str; 3] = ["Query", "Mutation", "Subscription"];

fn description(text: Option<&Positioned<String>>) -> String {
    text.map_or_default(|text| text.node.clone())
}

/// The types that the schema defines, and so can be linked to.
struct Schema(Vec<TypeDefinition>);

impl Schema {
    fn link(&self, shown: &str) -> String {
        let name = shown.trim_matches(['[', ']', '!']);
        let is_defined = self.0.iter().any(|definition| definition.name.node == name);
        if is_defined { format!("[`{shown}`](#{})", anchor(name)) } else { format!("`{shown}`") }
    }

    fn type_cell(&self, field_type: &Type) -> String {
        self.link(&field_type.to_string())
    }

    fn inputs(&self, page: &mut Markdown, kind: &str, inputs: &[Positioned<InputValueDefinition>]) {
        let rows = inputs.iter().map(|Positioned { node: input, .. }| {
            let text = description(input.description.as_ref());
            [format!("`{}`", input.name.node), self.type_cell(&input.ty.node), text]
        });
        page.table([kind, "Type", "Description"], rows);
    }

    /// Describes each query, mutation or subscription under a heading of its own.
    fn operations(&self, page: &mut Markdown, root: &str, fields: &[Positioned<FieldDefinition>]) {
        for Positioned { node: field, .. } in fields {
            page.heading(3, &format!("`{root}.{}`", field.name.node));
            page.text(&description(field.description.as_ref()));
            page.text(&format!("Returns {}.", self.type_cell(&field.ty.node)));
            self.inputs(page, "Argument", &field.arguments);
        }
    }

    fn fields(&self, page: &mut Markdown, fields: &[Positioned<FieldDefinition>]) {
        let rows = fields.iter().map(|Positioned { node: field, .. }| {
            let mut text = description(field.description.as_ref());
            if !field.arguments.is_empty() {
                let names = field.arguments.iter().map(|argument| &argument.node.name.node);
                text = format!("{text} Arguments: {}.", code_list(names));
            }
            [format!("`{}`", field.name.node), self.type_cell(&field.ty.node), text]
        });
        page.table(["Field", "Type", "Description"], rows);
    }

    fn describe(&self, page: &mut Markdown, definition: &TypeDefinition) {
        page.heading(3, &definition.name.node);
        page.text(&description(definition.description.as_ref()));
        match &definition.kind {
            TypeKind::Scalar => page.text("A scalar."),
            TypeKind::Object(object) => self.fields(page, &object.fields),
            TypeKind::Interface(interface) => self.fields(page, &interface.fields),
            TypeKind::InputObject(input) => self.inputs(page, "Input field", &input.fields),
            TypeKind::Union(union) => {
                page.table(["One of"], union.members.iter().map(|name| [self.link(&name.node)]));
            }
            TypeKind::Enum(enumeration) => {
                let values = enumeration.values.iter().map(|value| &value.node.value.node);
                page.text(&format!("One of {}.", code_list(values)));
            }
        }
    }
}

#[test]
fn golden_page_has_every_operation_and_type() {
    let parsed = parse_schema(strongroom_api::graphql::sdl().unwrap()).unwrap();
    let types = parsed.definitions.into_iter().filter_map(|definition| {
        let TypeSystemDefinition::Type(definition) = definition else { return None };
        Some(definition.node)
    });
    let schema = Schema(types.collect());

    let mut page = Markdown::default();
    for root in ROOTS {
        let definition = schema.0.iter().find(|definition| definition.name.node == root).unwrap();
        let TypeKind::Object(object) = &definition.kind else { panic!("{root} is no object") };
        page.heading(2, root);
        schema.operations(&mut page, root, &object.fields);
    }
    page.heading(2, "Types");
    for definition in schema.0.iter().filter(|each| !ROOTS.contains(&each.name.node.as_str())) {
        schema.describe(&mut page, definition);
    }
    check_block("graphql.md", "schema", &page);
}
