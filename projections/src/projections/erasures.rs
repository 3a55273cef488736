//! The steps by which the compliance server erases personal data.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::json;
use strongroom_domain::{
    Event,
    subjects::{AccessLogSealed, BackupKeyDestroyed, Erased, ErasureDeferred, SubjectEvent},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Subject(event) = logged.event else { return Ok(()) };
    rows.insert(match event {
        SubjectEvent::Erased(Erased { subject, purposes, reason, final_by, signed }) => {
            let purposes: Vec<_> = purposes.iter().map(|purpose| purpose.name()).collect();
            json!({
                "done_at": signed.at, "kind": "erased", "subject": subject,
                "purposes": purposes.join(", "), "reason": reason.name(), "ends_at": final_by,
            })
        }
        SubjectEvent::ErasureDeferred(ErasureDeferred { subject, until, law, signed }) => json!({
            "done_at": signed.at, "kind": "deferred", "subject": subject, "law": law,
            "ends_at": until,
        }),
        SubjectEvent::BackupKeyDestroyed(BackupKeyDestroyed { oldest_backup, signed }) => json!({
            "done_at": signed.at, "kind": "key_destroyed", "ends_at": oldest_backup,
        }),
        SubjectEvent::AccessLogSealed(AccessLogSealed { until, signed, root: _ }) => json!({
            "done_at": signed.at, "kind": "sealed", "ends_at": until,
        }),
    })
}
