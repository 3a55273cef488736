//! Limits the complexity of queries by counting fields, aliases and rows before anything is read. A
//! short query can request a lot, because aliases repeat a field, fragments repeat a whole
//! selection, and a list returns its fields for each row.

use std::{collections::HashMap, sync::Arc};

use async_graphql::{
    Name, Positioned, ServerError, ServerResult, Value, Variables,
    extensions::{Extension, ExtensionContext, ExtensionFactory, NextParseQuery},
    parser::types::{
        ExecutableDocument, Field, FragmentDefinition, OperationType, Selection, SelectionSet,
    },
};
use strongroom_projections::PAGE_LIMIT;

/// The maximum number of root fields in one operation.
const MAX_ROOT_FIELDS: usize = 32;
/// The maximum number of aliases in one operation.
const MAX_ALIASES: usize = 64;
/// How deep fragments are followed. The depth of a query has a limit of its own.
const MAX_DEPTH: usize = 32;
/// The maximum number of selections to visit. A query within the limits has far fewer.
const MAX_SELECTIONS: usize = 10_000;

/// The maximum number of fields that introspection may return, as estimated from
/// [`INTROSPECTION_LISTS`]. The standard introspection query takes about 300,000.
const MAX_INTROSPECTION_FIELDS: usize = 500_000;
/// The lists of the introspection schema, and about how many items each has. Types refer to each
/// other, so nested lists multiply without end.
const INTROSPECTION_LISTS: [(&str, usize); 7] = [
    ("types", 256),
    ("fields", 16),
    ("args", 1),
    ("enumValues", 4),
    ("inputFields", 2),
    ("interfaces", 2),
    ("possibleTypes", 2),
];

/// The extension that checks each request.
#[derive(Clone)]
pub(super) struct Breadth {
    /// The maximum number of fields. The fields of a list count once for each row that it may
    /// return.
    pub(super) complexity: usize,
    /// The names of the fields that return lists.
    pub(super) lists: Arc<[String]>,
}

type Fragments = HashMap<Name, Positioned<FragmentDefinition>>;

struct Count<'a> {
    breadth: &'a Breadth,
    variables: &'a Variables,
    fragments: &'a Fragments,
    roots: usize,
    aliases: usize,
    looked_at: usize,
    /// The number of fields with a long poll. Only one is allowed, because the whole request takes
    /// just one slot of the concurrency limit.
    polls: usize,
    introspected: usize,
    is_introspecting: bool,
}

impl ExtensionFactory for Breadth {
    fn create(&self) -> Arc<dyn Extension> {
        Arc::new(self.clone())
    }
}

#[async_graphql::async_trait::async_trait]
impl Extension for Breadth {
    async fn parse_query(
        &self,
        context: &ExtensionContext<'_>,
        query: &str,
        variables: &Variables,
        next: NextParseQuery<'_>,
    ) -> ServerResult<ExecutableDocument> {
        let document = next.run(context, query, variables).await?;
        if let Some(field) = super::repeated_fields::find(query) {
            let reason = format!("an object has the field `{field}` twice: remove one");
            return Err(ServerError::new(reason, None));
        }
        for (_, operation) in document.operations.iter() {
            let fragments = &document.fragments;
            let mut count = Count {
                breadth: self,
                variables,
                fragments,
                roots: 0,
                aliases: 0,
                looked_at: 0,
                polls: 0,
                introspected: 0,
                is_introspecting: false,
            };
            let complexity = count.all(&operation.node.selection_set.node, 0, true);
            if complexity > self.complexity {
                let reason = format!(
                    "the query is too complex: it requests up to {complexity} fields, and {} are allowed. Set a smaller `limit`, or split the query",
                    self.complexity
                );
                return Err(ServerError::new(reason, None));
            }
            let is_subscription = operation.node.ty == OperationType::Subscription;
            let over = [
                (count.roots, if is_subscription { 1 } else { MAX_ROOT_FIELDS }, "root fields"),
                (count.polls, 1, "long-polling field"),
                (count.introspected, MAX_INTROSPECTION_FIELDS, "introspection fields"),
                (count.aliases, MAX_ALIASES, "aliases"),
                (count.looked_at, MAX_SELECTIONS, "selections"),
            ];
            if let Some((_, max, what)) = over.iter().find(|(counted, max, _)| counted > max) {
                let reason = format!("an operation can have at most {max} {what}: split the query");
                return Err(ServerError::new(reason, None));
            }
        }
        Ok(document)
    }
}

impl Count<'_> {
    /// Counts a selection, and returns its complexity.
    fn all(&mut self, set: &SelectionSet, depth: usize, root: bool) -> usize {
        let mut complexity: usize = 0;
        for selection in &set.items {
            self.looked_at = self.looked_at.saturating_add(1);
            if depth > MAX_DEPTH || self.looked_at > MAX_SELECTIONS {
                // This exceeds the limit, so the query is refused.
                self.looked_at = MAX_SELECTIONS.saturating_add(1);
                break;
            }
            let below = depth.saturating_add(1);
            let added = match &selection.node {
                Selection::Field(field) => {
                    self.roots = self.roots.saturating_add(usize::from(root));
                    self.field(&field.node, below)
                }
                Selection::FragmentSpread(spread) => {
                    let named = self.fragments.get(&spread.node.fragment_name.node);
                    named.map_or(0, |named| self.all(&named.node.selection_set.node, below, root))
                }
                Selection::InlineFragment(inline) => {
                    self.all(&inline.node.selection_set.node, below, root)
                }
            };
            complexity = complexity.saturating_add(added);
        }
        complexity
    }

    /// Counts a field, and returns its complexity. Introspection reads no rows, so it has a budget
    /// of its own.
    fn field(&mut self, field: &Field, depth: usize) -> usize {
        self.aliases = self.aliases.saturating_add(usize::from(field.alias.is_some()));
        let is_poll = ["wait", "waitS"].iter().any(|name| field.get_argument(name).is_some());
        self.polls = self.polls.saturating_add(usize::from(is_poll));
        let begins_introspection =
            !self.is_introspecting && ["__schema", "__type"].contains(&field.name.node.as_str());
        self.is_introspecting |= begins_introspection;
        let inner = self.all(&field.selection_set.node, depth, false);
        let complexity =
            self.rows(field).map_or(inner.saturating_add(1), |rows| rows.saturating_mul(inner));
        if !begins_introspection {
            return complexity;
        }
        self.is_introspecting = false;
        self.introspected = self.introspected.saturating_add(complexity);
        1
    }

    /// Returns how many rows the field may return, if it is a list.
    fn rows(&self, field: &Field) -> Option<usize> {
        if self.is_introspecting {
            let list =
                INTROSPECTION_LISTS.iter().find(|(name, _)| *name == field.name.node.as_str());
            return list.map(|(_, items)| *items);
        }
        if !self.breadth.lists.iter().any(|list| *list == *field.name.node) {
            return None;
        }
        // Without `limit`, a list has up to 100 rows.
        let Some(limit) = field.get_argument("limit") else { return Some(100) };
        let variable = |name: Name| self.variables.get(&name).cloned().ok_or(());
        let rows = match limit.node.clone().into_const_with(variable) {
            Ok(Value::Null) => Some(100),
            Ok(Value::Number(rows)) => rows.as_u64(),
            // Other values are refused later. A variable can have a default that isn't known here,
            // so the longest list counts.
            _ => None,
        };
        usize::try_from(rows.unwrap_or(PAGE_LIMIT.into())).ok()
    }
}
