//! Renders the messages of an emergency halt: the security officer's order, and a signer's receipt.
//!
//! An emergency halt is sent straight to the signers, and stops them from using any key until a
//! quorum lifts it. A *drill* tests that path without stopping anything.

use super::{Message, phrase};
use crate::aggregates::transfers::freeze::Halt;
use strongroom_primitives::{FreezeId, LogId, SignerId};

/// Returns the message that a security officer signs to halt the signers of `log`.
pub fn halt(log: LogId, halt: &Halt) -> String {
    Message::titled("Strongroom emergency halt, version 1")
        .line(phrase!("I, security officer {},", halt.officer))
        .line("HALT every signer of this log until a quorum lifts this halt.")
        .and(details(log, halt))
        .to_string()
}

/// Returns the message that a security officer signs to test that they could halt the signers.
pub fn halt_drill(log: LogId, halt: &Halt) -> String {
    Message::titled("Strongroom halt drill, version 1")
        .line(phrase!("I, security officer {},", halt.officer))
        .line("TEST that I can reach the signers of this log. This stops nothing.")
        .and(details(log, halt))
        .to_string()
}

/// Returns the message with which a signer confirms that it has stored the halt with this ID, or
/// verified its drill.
pub fn halt_receipt(log: LogId, signer: SignerId, halt: FreezeId, is_drill: bool) -> String {
    Message::titled("Strongroom halt receipt, version 1")
        .line(if is_drill { "I have verified this drill." } else { "I have stored this halt." })
        .line(phrase!("Log: {}", log))
        .line(phrase!("Signer: {}", signer))
        .line(phrase!("Halt: {}", halt))
        .to_string()
}

fn details(log: LogId, halt: &Halt) -> Message {
    Message::default()
        .line("")
        .field("Log:", log)
        .field("Signed at:", halt.signed_at)
        .field("Because:", &halt.reason)
}
