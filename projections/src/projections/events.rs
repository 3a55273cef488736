//! The API's events: one for each object that a log entry creates or changes.
//!
//! An event stores no copy of its object, only the values that the entry overwrote. A reader
//! restores the object as of an event by undoing the later ones. Consumers follow the head, where
//! there is little to undo, and a withdrawal's dozen events take a fraction of the space that
//! snapshots would. Only every [`SNAPSHOT_INTERVAL`]th event of an object stores all of its fields,
//! which bounds the work however often the object changes.

use crate::{
    ApplyError, EVENTS, EventRow, Filter, Kind, LOG_POSITION, ObjectType, Page, QueryError, Row,
    UPDATED_AT, View, projection::JsonRows, projection::stored_number,
};
use rusqlite::types::Value as Cell;
use serde_json::{Map, Value, json};

/// An object's event stores all of its fields whenever its version is a multiple of this.
const SNAPSHOT_INTERVAL: u64 = 32;

/// Records that the current entry created an object (`previous` is `None`) or overwrote some of its
/// columns. `is_repeated` is whether the entry has already written to this object.
pub(crate) fn record_change(
    rows: &JsonRows<'_>,
    object: &ObjectType,
    written: &Row,
    mut previous: Option<Map<String, Value>>,
    is_repeated: bool,
) -> Result<(), ApplyError> {
    let Some(event_type) = object.event_type else { return Ok(()) };
    let events = rows.for_projection(&EVENTS);
    let id = written.text(object.id_column());
    let entry = rows.entry();
    if is_repeated {
        return events.change(&[&entry.head.position, &id, &event_type], |event| {
            // Keep the first overwritten value of each column, which is the one from before the
            // entry.
            if let Some(Value::Object(earliest)) = event.0.get_mut(EventRow::previous.name) {
                for (column, value) in previous.into_iter().flatten() {
                    earliest.entry(column).or_insert(value);
                }
            }
            Ok(())
        });
    }
    let mut version = 1_u64;
    if let Some(previous) = &mut previous {
        let last = events.get(&[written.get(LOG_POSITION), &id, &event_type])?;
        version = last.cell(EventRow::version)?.saturating_add(1);
        if version.is_multiple_of(SNAPSHOT_INTERVAL) {
            *previous = snapshot(object, rows.get(&[&id])?);
        }
    }
    // Callers that are limited to some clients get only the events of objects that they may read.
    let client = object.projection.owner.map(|_| written.get("client"));
    events.insert(json!({
        "event": entry.derive_id(event_type, id), "time": entry.time, "type": event_type,
        "object_id": id, "client": client, "version": version, "previous": previous,
    }))
}

/// Returns the columns of an object's fields, except the two that a reader takes from the event.
fn snapshot(object: &ObjectType, Row(mut columns): Row) -> Map<String, Value> {
    columns.retain(|name, _| {
        object.field_name(name).is_some() && name != UPDATED_AT && name != LOG_POSITION
    });
    columns
}

/// An event with its object.
#[derive(Clone)]
pub struct ObjectEvent {
    /// The event's number among all events. It is the same on every host that has this log.
    pub number: u64,
    /// The row of [`EVENTS`].
    pub event: EventRow,
    /// The type of the object.
    pub object: &'static ObjectType,
    /// The object's row as of the event's entry. Only the columns of the object's fields are
    /// restored.
    pub after: Row,
    /// The object's row before that entry, or `None` if the entry created it.
    pub before: Option<Row>,
}

impl View<'_> {
    /// Reads a page of [`EVENTS`], and returns whether more follow. Objects are loaded lazily, as
    /// the iterator advances, because one can be as large as a policy.
    pub fn event_page(
        &self,
        filter: &Filter,
        page: Page,
    ) -> Result<(impl Iterator<Item = Result<ObjectEvent, QueryError>>, bool), QueryError> {
        let (rows, has_more) = self.numbered_page(&EVENTS, filter, page)?;
        Ok((rows.into_iter().map(|(number, event)| self.with_object(number, event)), has_more))
    }

    /// Reads the events of the entries after position `after`, up to and including `last`, whose
    /// type `is_wanted` accepts.
    pub fn events_between(
        &self,
        after: u64,
        last: u64,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<ObjectEvent>, QueryError> {
        let bounds = [after, last].map(|position| Cell::Integer(stored_number(position)));
        // `+row` keeps SQLite from reading the whole table in row order.
        let condition = " WHERE position > ? AND position <= ? ORDER BY +row";
        let rows = self.select(&EVENTS, condition, bounds.into())?.into_iter();
        rows.filter(|(_, event)| is_wanted(event.text(EventRow::r#type.name)))
            .map(|(number, event)| self.with_object(number, event))
            .collect()
    }

    /// Returns the ID of the event with this number, if there is one.
    pub fn event_id(&self, number: u64) -> Result<Option<String>, QueryError> {
        let number = vec![Cell::Integer(stored_number(number))];
        let mut rows = self.select(&EVENTS, " WHERE row = ?", number)?;
        Ok(rows.pop().map(|(_, event)| event.text(EventRow::event.name).to_owned()))
    }

    fn with_object(&self, number: u64, event: Row) -> Result<ObjectEvent, QueryError> {
        let corrupt = || QueryError::Corrupt(format!("event {number} has no object"));
        let object =
            ObjectType::for_event_type(event.text(EventRow::r#type.name)).ok_or_else(corrupt)?;
        let id = event.text(EventRow::object_id.name);
        let current = self.find(object.projection, &Filter::equals(object.id_column(), id))?;
        let mut after = current.ok_or_else(corrupt)?;
        // The next events either reach the current row or include a snapshot, which overwrites it.
        // A book transfer and its approval have the same ID.
        // SQLite would compile the statement again each time that a `LIMIT ?` is bound.
        let condition = format!(
            " INDEXED BY events_by_object_id
            WHERE object_id = ? AND row > ? AND type = ? ORDER BY row LIMIT {SNAPSHOT_INTERVAL}"
        );
        let values = vec![
            Cell::Text(id.to_owned()),
            Cell::Integer(stored_number(number)),
            Cell::Text(event.text(EventRow::r#type.name).to_owned()),
        ];
        for (_, later) in self.select(&EVENTS, &condition, values)?.into_iter().rev() {
            undo(object, &mut after, &later);
        }
        after.set(UPDATED_AT, event.get(EventRow::time.name).clone());
        after.set(LOG_POSITION, event.position());
        let before = event.get(EventRow::previous.name).is_object().then(|| {
            let mut before = after.clone();
            undo(object, &mut before, &event);
            before
        });
        Ok(ObjectEvent { number, event: event.parse()?, object, after, before })
    }
}

/// Restores the columns that an event's entry overwrote, and removes the items that it added to
/// lists.
fn undo(object: &ObjectType, row: &mut Row, event: &Row) {
    row.0.extend(Row::from_json(event.get(EventRow::previous.name)).0);
    for column in object.projection.columns {
        if let (Kind::Rows(_), Some(Value::Array(items))) =
            (column.kind, row.0.get_mut(column.name))
        {
            items.retain(|item| {
                item.get("position").and_then(Value::as_u64) < Some(event.position())
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::OBJECT_TYPES;
    use strongroom_api_types::EVENT_TYPES;

    #[test]
    fn the_event_types_are_those_of_the_objects() {
        let declared: BTreeSet<_> =
            OBJECT_TYPES.iter().filter_map(|object| object.event_type).collect();
        assert_eq!(declared, EVENT_TYPES.iter().copied().collect());
    }
}
