//! The commands of `strongroom` that only talk to a running server, and the keys with which people sign. They use
//! none of the server's code, so an approver who reviews what signs for them can stop here.
//!
//! # Where to start
//!
//! - [`ServerClient`]: sends requests.
//! - [`Approve`]: shows a statement, and signs exactly this text.
//! - [`UserConfig`]: names the server, and a key in a file or in a PKCS#11 token ([`token_key`]).
//! - [`SignerCommand`]: a short command. Copy it for a new one, and list that in `crates/cli/src/lib.rs`.

mod approve;
mod connection;
mod cosigners;
mod key;
mod lightning;
mod new_wallet;
mod price_feed;
mod reserves;
mod signer;
mod terminal;
mod together;
pub mod token_key;
mod user_config;
mod visit;
mod wallet;

pub use approve::{Approve, CheckedStatement};
pub use connection::ServerClient;
pub use cosigners::{KeyProofCommand, PsbtCommand};
pub use key::{KeyCommand, OpenApprovalKey};
pub use lightning::LightningCommand;
pub use new_wallet::{WalletNew, WalletPay};
pub use price_feed::{PriceCommand, PriceFollow};
pub use reserves::ReservesRequest;
pub use signer::SignerCommand;
pub use terminal::{
    Say, cant_read, cant_write, explain_refusal, parse_label, read_file, read_json, run_main,
    wait_for,
};
pub use together::CheckedList;
pub use user_config::{
    ExtraUserConfigFile, Pkcs11KeyConfig, UserConfig, UserConfigFile, WithUserConfig,
};
pub use visit::{VisitCommand, VisitExport};
pub use wallet::{RotateAll, WalletCommand, WalletRotate};
