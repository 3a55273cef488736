//! The *details* of a row that is requested individually, such as a transfer's attempts.

use serde_json::{Value, json};
use strongroom_domain::{Stream, screening::ScreeningSubject};
use strongroom_projections::{
    CellError, Column, CosignerStatus, ObjectType, Projection, Row, TransactionDetails, TransferRow,
};

use super::{Application, live_columns};

/// Related data that is returned with an individually requested row.
pub enum Detail {
    /// The rows of this projection that reference the row's key, such as a wallet's addresses. The
    /// column has the same name in both projections.
    Rows(&'static Projection),
    /// The row of this projection that the row references, such as a transfer's proposal. The
    /// column has the same name in both projections.
    Row(&'static Projection),
    /// The log's entries in the streams that the function returns.
    Entries(fn(&Row) -> Result<Vec<String>, CellError>),
    /// A computed field that is returned alongside the row instead of inside it.
    Added(&'static ComputedField),
}

/// A field that no projection stores, because it doesn't follow from the log alone. It also depends
/// on the server's current activity, its configuration or the time.
pub struct ComputedField {
    /// The field's name, type and description.
    pub column: Column,
    /// Computes the field's value for a row.
    pub read: fn(&Application, &Row) -> Result<Value, CellError>,
}

/// Returns the column that identifies a single row.
pub fn key_column(projection: &Projection) -> &'static str {
    let key = || projection.key.first().copied().unwrap_or("position");
    ObjectType::for_projection(projection).map_or_else(key, ObjectType::id_column)
}

/// Returns the API's name for a row of the projection.
pub(crate) fn public_name(projection: &Projection) -> &'static str {
    ObjectType::for_projection(projection).map_or(projection.row, |object| object.name)
}

/// The cosigners of a transfer from a multisig wallet, and whether each has signed its latest
/// attempt.
pub const COSIGNERS: ComputedField = ComputedField {
    column: Column::new::<Vec<CosignerStatus>>(
        TransactionDetails::COSIGNERS,
        "For a multisig wallet: who can sign the newest attempt, and who has.",
    ),
    read: |application, row| Ok(json!(application.cosigners(row.cell(TransferRow::transaction)?))),
};

/// Returns all columns that callers see: the projection's own, followed by its live columns, which
/// the server computes on each read.
pub fn columns(projection: &Projection) -> impl Iterator<Item = &'static Column> + use<> {
    projection.columns.iter().chain(live_columns(projection))
}

/// Returns the log streams of a transfer, its proposal and its screening.
pub fn transfer_streams(row: &Row) -> Result<Vec<String>, CellError> {
    let id = row.cell(TransferRow::transaction)?;
    let own = [Stream::Transfer(id), Stream::Screening(ScreeningSubject::Transfer(id).id())];
    let proposal = row.cell(TransferRow::proposal)?.map(Stream::Proposal);
    Ok(own.iter().chain(&proposal).map(Stream::to_string).collect())
}
