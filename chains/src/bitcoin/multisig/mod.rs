//! Multisig wallets: *m* of *n* cosigners must sign, each with their own key. Supports P2WSH (BIP
//! 141, keys sorted as in BIP 67) and P2TR by script path (BIP 341, BIP 342).
//!
//! A [`Descriptor`] (BIP 380) is enough to watch such a wallet, or to spend from it without
//! Strongroom. For a payment, [`build`] an [`UnsignedTx`], send its PSBT (BIP 174, 370, 371) or its
//! [payloads](UnsignedTx::payloads) to the cosigners, [read](UnsignedTx::partials) their signatures
//! from the returned PSBTs, and [`combine`](UnsignedTx::combine) *m* of them.

mod build;
mod combine;
mod cosigner_set;
mod descriptor;
mod key;
mod plan;
mod reading;
mod script;

#[cfg(test)]
mod tests;
mod unsigned;

pub use build::{build, cancel, replace};
pub use combine::{CombineError, InputPayload, PartialSignatures};
pub(super) use cosigner_set::for_wallet;
pub use cosigner_set::{CosignerSet, CosignerSetError, expression, script_type};
pub use descriptor::{Descriptor, DescriptorError, ScriptType};
pub use key::{KeyExpression, KeyExpressionError};
pub use plan::Selected;
pub use reading::{PartlySigned, ReadError};
pub(super) use unsigned::MAX_LOGGED_BYTES;
pub use unsigned::{Output, OutputKind, UnsignedTx};
