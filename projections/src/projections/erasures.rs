//! The steps by which the compliance server erases personal data.

use crate::{ApplyError, ErasureKind, ErasureRow, LoggedEvent, Rows, cells};
use strongroom_domain::{
    Event,
    data_subjects::{AccessLogSealed, BackupKeyDestroyed, Erased, ErasureDeferred, SubjectEvent},
};

pub(super) fn apply(
    rows: &Rows<'_, ErasureRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::Subject(event) = logged.event else { return Ok(()) };
    rows.insert(match event {
        SubjectEvent::Erased(Erased { subject, purposes, reason, final_by, signed }) => {
            let purposes: Vec<_> = purposes.iter().map(|purpose| purpose.name()).collect();
            cells!(ErasureRow {
                done_at: signed.at,
                kind: ErasureKind::Erased,
                subject: Some(*subject),
                purposes: Some(purposes.join(", ")),
                reason: Some(*reason),
                ends_at: *final_by
            })
        }
        SubjectEvent::ErasureDeferred(ErasureDeferred { subject, until, law, signed }) => {
            cells!(ErasureRow {
                done_at: signed.at,
                kind: ErasureKind::Deferred,
                subject: Some(*subject),
                law: Some(law.clone()),
                ends_at: *until
            })
        }
        SubjectEvent::BackupKeyDestroyed(BackupKeyDestroyed { oldest_backup, signed }) => {
            cells!(ErasureRow {
                done_at: signed.at,
                kind: ErasureKind::KeyDestroyed,
                ends_at: Some(*oldest_backup)
            })
        }
        SubjectEvent::AccessLogSealed(AccessLogSealed { until: day_end, signed, root: _ }) => {
            cells!(ErasureRow {
                done_at: signed.at,
                kind: ErasureKind::Sealed,
                ends_at: Some(*day_end)
            })
        }
    })
}
