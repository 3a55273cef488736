//! Checks PostgreSQL's own limits on an append before it is queued.
//!
//! Payloads are stored in a `json` column, which preserves their text exactly but accepts only
//! valid JSON.

use serde::de::IgnoredAny;

use crate::append::AppendError;
use crate::tip::CheckedAppend;

/// Deeper nesting could exhaust the database's stack.
const MAX_DEPTH: usize = 128;
/// An append is sent as a single protocol message, and PostgreSQL limits those to 1 GiB.
const MAX_APPEND_BYTES: usize = 64 * 1024 * 1024;

/// Rejects an append that the database would reject, because a failed statement stops the log for
/// all callers.
pub(crate) fn check(checked: &CheckedAppend) -> Result<(), AppendError> {
    for row in &checked.rows {
        let position = row.head.position;
        let refuse = |reason: &str| {
            AppendError::invalid(format!("the payload of entry {position} {reason}"))
        };
        let text = std::str::from_utf8(&row.payload).map_err(|_| refuse("is not UTF-8"))?;
        serde_json::from_str::<IgnoredAny>(text).map_err(|_| refuse("is not JSON"))?;
        if nesting_depth(&row.payload) > MAX_DEPTH {
            return Err(refuse(&format!("is nested deeper than {MAX_DEPTH}")));
        }
    }
    if let Some(key) = &checked.idempotency
        && (key.caller.contains('\0') || key.key.contains('\0'))
    {
        return Err(AppendError::invalid("the idempotency caller or key contains a zero byte"));
    }
    let bytes = checked.weight();
    if bytes > MAX_APPEND_BYTES {
        let reason = format!(
            "it has about {bytes} bytes, but PostgreSQL accepts at most {MAX_APPEND_BYTES}"
        );
        return Err(AppendError::invalid(reason));
    }
    Ok(())
}

/// Returns the maximum nesting depth of arrays and objects. `json` must be valid JSON.
fn nesting_depth(json: &[u8]) -> usize {
    let mut current_depth = 0_usize;
    let mut max_depth = 0;
    let mut in_string = false;
    let mut escaped = false;
    for byte in json {
        match byte {
            _ if escaped => escaped = false,
            b'\\' if in_string => escaped = true,
            b'"' => in_string = !in_string,
            b'[' | b'{' if !in_string => {
                current_depth += 1;
                max_depth = max_depth.max(current_depth);
            }
            b']' | b'}' if !in_string => current_depth = current_depth.saturating_sub(1),
            _ => {}
        }
    }
    max_depth
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::append_payloads;
    use strongroom_eventlog::Head;

    fn checked(payload: &[u8]) -> Result<(), AppendError> {
        check(&CheckedAppend::new(append_payloads(Head::EMPTY, [payload.to_vec()])).unwrap())
    }

    #[test]
    fn what_is_not_json_is_invalid() {
        for good in [
            br#"[ {"a":[1e999,-0.5,"\u0000\ud800[[\"{"],"a":null} ]"#.as_slice(),
            b"[7]",
            &[[b'['; MAX_DEPTH], [b']'; MAX_DEPTH]].concat(),
        ] {
            assert_eq!(checked(good), Ok(()), "{}", String::from_utf8_lossy(good));
        }
        for bad in [
            b"[x]".as_slice(),
            b"[\"\xff\"]",
            b"[{\"a\":01}]",
            b"[\"\x00\"]",
            b"[{} {}]",
            b"[\"\\x\"]",
            &[[b'['; MAX_DEPTH + 1], [b']'; MAX_DEPTH + 1]].concat(),
        ] {
            assert!(matches!(checked(bad), Err(AppendError::Invalid { .. })), "{bad:?}");
        }
    }
}
