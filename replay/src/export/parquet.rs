//! Converts the *segments* of an exported log (JSON Lines files of consecutive entries) to Parquet
//! tables for analysts. A log can't be verified from the tables, because they don't contain the
//! hashed bytes.

use crate::stored_event::{StoredEvent, command_name};
use parquet::{
    basic::{Compression, ZstdLevel},
    data_type::{ByteArray, ByteArrayType, DataType, Int64Type},
    errors::ParquetError,
    file::{
        properties::WriterProperties,
        writer::{SerializedFileWriter, SerializedRowGroupWriter},
    },
    schema::parser::parse_message_type,
};
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;
use strongroom_eventlog::{
    EntryRef, Payload,
    export::{ExportReader, RawEntry},
    leaf_hash,
};

/// One row for each event. The hashes are hexadecimal.
const SCHEMA: &str = "message event {
  REQUIRED INT64 position; REQUIRED INT64 number; REQUIRED BYTE_ARRAY time (UTF8);
  REQUIRED BYTE_ARRAY actor (UTF8); REQUIRED BYTE_ARRAY command (UTF8);
  REQUIRED BYTE_ARRAY stream (UTF8); REQUIRED BYTE_ARRAY type (UTF8);
  REQUIRED BYTE_ARRAY fields (UTF8); REQUIRED BYTE_ARRAY payload_root (UTF8);
  REQUIRED BYTE_ARRAY prev (UTF8); REQUIRED BYTE_ARRAY leaf (UTF8);
}";

/// The size at which a row group is flushed. It is buffered in memory until then.
const GROUP_BYTES: usize = 8 << 20;

/// The approximate size of an event's other columns.
const OTHER_COLUMNS_BYTES: usize = 512;

/// The buffered columns of a row group.
#[derive(Default)]
struct RowGroup {
    position: Vec<i64>,
    number: Vec<i64>,
    /// The other columns, in the order of the schema.
    texts: [Vec<ByteArray>; 9],
    bytes: usize,
}

fn text(value: &impl ToString) -> ByteArray {
    value.to_string().into_bytes().into()
}

/// Writes the events in the file `segment` to `table`.
pub(super) fn write_table(segment: &Path, table: &File) -> Result<(), ParquetError> {
    let schema = Arc::new(parse_message_type(SCHEMA)?);
    let compression = Compression::ZSTD(ZstdLevel::try_new(3)?);
    let properties = WriterProperties::builder().set_compression(compression).build();
    let mut writer = SerializedFileWriter::new(table, schema, Arc::new(properties))?;
    let mut group = RowGroup::default();
    for pair in ExportReader::new(BufReader::new(File::open(segment)?)) {
        if group.bytes >= GROUP_BYTES {
            std::mem::take(&mut group).write(writer.next_row_group()?)?;
        }
        group.push(&pair.map_err(|error| ParquetError::External(error.into()))?)?;
    }
    group.write(writer.next_row_group()?)?;
    writer.close().map(drop)
}

impl RowGroup {
    /// Adds an entry's events. Fails if the entry is malformed.
    fn push(&mut self, pair: &RawEntry) -> Result<(), ParquetError> {
        let refuse = |reason: &dyn ToString| ParquetError::General(reason.to_string());
        let entry = EntryRef::parse(&pair.entry).map_err(|error| refuse(&error))?;
        let payload = Payload::parse(&pair.payload).map_err(|error| refuse(&error))?;
        let no_command = || refuse(&format!("entry {} has no command", entry.position));
        let command = text(&command_name(&pair.payload).ok_or_else(no_command)?);
        let time = text(&entry.time);
        let actor = text(&entry.actor);
        let hashes = [entry.payload_root, entry.prev, leaf_hash(&pair.entry)];
        let hashes = hashes.map(|hash| text(&hash));
        // Positions are below 2^53.
        let position = i64::try_from(entry.position.get()).unwrap_or(i64::MAX);
        // The first element is the command.
        for (number, element) in (1..).zip(payload.elements().iter().skip(1)) {
            let no_event = || refuse(&format!("entry {position} has no event {number}"));
            let event = StoredEvent::read(element).ok_or_else(no_event)?;
            let event_columns = [event.stream, event.kind, event.fields].map(|part| text(&part));
            self.position.push(position);
            self.number.push(number);
            let entry_columns = [time.clone(), actor.clone(), command.clone()];
            let row = entry_columns.into_iter().chain(event_columns).chain(hashes.clone());
            self.texts.iter_mut().zip(row).for_each(|(column, value)| column.push(value));
            self.bytes =
                self.bytes.saturating_add(element.len()).saturating_add(OTHER_COLUMNS_BYTES);
        }
        Ok(())
    }

    fn write(self, mut out: SerializedRowGroupWriter<'_, &File>) -> Result<(), ParquetError> {
        write_column::<Int64Type>(&mut out, &self.position)?;
        write_column::<Int64Type>(&mut out, &self.number)?;
        for column in &self.texts {
            write_column::<ByteArrayType>(&mut out, column)?;
        }
        out.close().map(drop)
    }
}

fn write_column<T: DataType>(
    out: &mut SerializedRowGroupWriter<'_, &File>,
    values: &[T::T],
) -> Result<(), ParquetError> {
    let Some(mut column) = out.next_column()? else { return Ok(()) };
    column.typed::<T>().write_batch(values, None, None)?;
    column.close()
}
