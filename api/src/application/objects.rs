//! Renders API objects for responses. [`ObjectType`] defines their fields, and this module adds
//! `unverified`. That field holds the row's *live columns*, which the server computes on each read
//! and which don't follow from the log.

use std::{borrow::Cow, fmt::Display, marker::PhantomData, time::Duration};

use serde::Serialize;
use serde_json::{Map, Value};
use strongroom_domain::{State, Tokens};
use strongroom_projections::{ApiObject, Filter, ObjectType, Projection, Row};
use tokio::time::Instant;
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{ObjectBuilder, RefOr, Schema},
};

use super::{ApiError, Application, Caller};

/// The field with the values that don't follow from the log alone.
pub(crate) const UNVERIFIED: &str = "unverified";

/// How long a write waits for the projections. It is generous, because by then the write has taken
/// effect.
const WRITE_VISIBLE_WITHIN: Duration = Duration::from_secs(10);

/// A response that is the API object `T`. Its OpenAPI schema is generated from the [`ObjectType`].
#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct Rendered<T>(Value, PhantomData<fn() -> T>);

impl<T: ApiObject> PartialSchema for Rendered<T> {
    fn schema() -> RefOr<Schema> {
        let noun = T::TYPE.name.replace('_', " ").replace("approval", "approval request");
        ObjectBuilder::new().description(Some(format!("The {noun}."))).into()
    }
}

impl<T: ApiObject> ToSchema for Rendered<T> {
    fn name() -> Cow<'static, str> {
        T::NAME.into()
    }
}

/// Adds [`UNVERIFIED`] to an object whose type has such fields. They come from `current`, and are
/// null without it.
pub(crate) fn with_unverified(
    object: &ObjectType,
    mut fields: Map<String, Value>,
    current: Option<&Row>,
) -> Map<String, Value> {
    if !object.unverified.is_empty() {
        let values = current.map(|row| {
            let values = object.unverified.iter();
            values.map(|field| (field.name, row.get(field.column).clone())).collect::<Value>()
        });
        fields.insert(UNVERIFIED.to_owned(), values.into());
    }
    fields
}

fn render(projection: &Projection, row: Row, tokens: &Tokens) -> Value {
    let Some(object) = ObjectType::for_projection(projection) else { return row.0.into() };
    with_unverified(object, object.render(&row, tokens), Some(&row)).into()
}

impl Application {
    /// Converts rows that have their live columns to JSON: to objects, if the projection has an
    /// [`ObjectType`].
    pub(crate) fn to_json(&self, projection: &Projection, rows: Vec<Row>) -> Vec<Value> {
        let tokens = self.bus().read(State::tokens);
        rows.into_iter().map(|row| render(projection, row, &tokens)).collect()
    }

    /// Like [`Self::to_json`], for one row.
    pub(crate) fn row_to_json(&self, projection: &Projection, row: Row) -> Value {
        render(projection, row, &self.bus().read(State::tokens))
    }

    /// Converts a row to the response of an operation.
    pub(super) fn rendered<T: ApiObject>(&self, row: Row) -> Rendered<T> {
        Rendered(self.row_to_json(T::TYPE.projection, row), PhantomData)
    }

    /// Returns the current state of the object that the caller's request has just created or
    /// changed.
    pub(super) async fn written<T: ApiObject>(
        &self,
        caller: &Caller,
        id: impl Display,
    ) -> Result<Rendered<T>, ApiError> {
        let filter = Filter::equals(T::TYPE.id_column(), &id);
        let row = self.written_row(caller, T::TYPE, &filter, &id.to_string()).await?;
        Ok(self.rendered(row))
    }

    /// Like [`Self::written`], but returns the row that `filter` selects. `name` identifies it in
    /// errors.
    ///
    /// The caller's restriction to some clients isn't applied, because the write has checked it.
    pub(super) async fn written_row(
        &self,
        caller: &Caller,
        object: &ObjectType,
        filter: &Filter,
        name: &str,
    ) -> Result<Row, ApiError> {
        let projections = &self.0.parts.projections;
        // A retry that changes nothing can return before the original's entry is durable.
        let head = self.bus().read(|state| state.head.position.get());
        let applied = projections.wait_until_applied(head, Instant::now() + WRITE_VISIBLE_WITHIN);
        applied.await.map_err(|behind| {
            ApiError::Unavailable(format!(
                "the request took effect, but {} {name} can't be read yet ({behind}): read it later, \
                 or retry with the same Idempotency-Key",
                object.name
            ))
        })?;
        let row = self.applied_row(caller, object.projection, filter).await?;
        row.ok_or_else(|| ApiError::NotFound { what: object.name, id: name.to_owned() })
    }
}
