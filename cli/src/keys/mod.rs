//! Custody keys, and the signers and cosigners that hold them.

pub(crate) mod airgap;
pub(crate) mod ceremony;
pub(crate) mod cosigners;
pub(crate) mod key;
pub(crate) mod rotation;
pub(crate) mod signer;
