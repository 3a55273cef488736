//! Keys, the signers that hold them, and the messages to and from signers, which the log stores for
//! offline sessions.

pub mod key;
pub mod protocol;
pub mod signer;
