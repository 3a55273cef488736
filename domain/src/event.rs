//! Events as the log stores them: a type such as `deposit.seen`, and its fields as JSON. Each
//! aggregate declares its own with the macro `events!`, and [`Event`] is one of any aggregate.

use crate::{
    account, clients, counterparties, deposit, freeze, governance, key, labels, lists, price,
    proposal, reconciliation, reserves, screening, signer, subjects, transfer, wallet,
};

/// Declares the enum of an aggregate's events, and a struct for each of them. The type under which the log stores an
/// event follows the struct's name.
macro_rules! events {
    ($name:ident: $($(#[$doc:meta])* pub struct $variant:ident = $kind:literal $fields:tt)*) => {
        $($(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $variant $fields)*

        #[derive(Clone, PartialEq, Eq, Debug)]
        #[allow(clippy::large_enum_variant, reason = "few events are in memory at a time")]
        pub enum $name {
            $($(#[$doc])* $variant($variant),)*
        }

        impl $name {
            /// The stored type.
            pub const fn kind(&self) -> &'static str {
                match self { $(Self::$variant(_) => $kind,)* }
            }

            /// Every stored type of this aggregate.
            pub const KINDS: &'static [&'static str] = &[$($kind),*];

            /// JSON without white space, with fields in the order of their declaration.
            pub fn encode(&self) -> Result<Vec<u8>, serde_json::Error> {
                match self { $(Self::$variant(fields) => serde_json::to_vec(fields),)* }
            }

            /// Returns `None` if the type is not this aggregate's.
            pub fn decode(kind: &str, fields: &[u8]) -> Option<Result<Self, serde_json::Error>> {
                match kind {
                    $($kind => Some(serde_json::from_slice(fields).map(Self::$variant)),)*
                    _ => None,
                }
            }
        }

        $(impl From<$variant> for $name {
            fn from(fields: $variant) -> Self {
                Self::$variant(fields)
            }
        })*
    };
}

pub(crate) use events;

/// Declares [`Event`], which can be an event of any of these aggregates.
macro_rules! all_events {
    ($($variant:ident($event:ty)),* $(,)?) => {
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub enum Event {
            $($variant($event),)*
        }

        impl Event {
            pub const fn kind(&self) -> &'static str {
                match self { $(Self::$variant(event) => event.kind(),)* }
            }

            pub fn encode(&self) -> Result<Vec<u8>, serde_json::Error> {
                match self { $(Self::$variant(event) => event.encode(),)* }
            }

            /// Reads a stored event. Refuses unknown, missing and duplicate fields.
            /// [`crate::Recorded::read`] also refuses JSON that `encode` would write differently.
            pub fn decode(kind: &str, fields: &[u8]) -> Result<Self, DecodeError> {
                $(if let Some(decoded) = <$event>::decode(kind, fields) {
                    return decoded.map(Self::$variant).map_err(|error| DecodeError::Malformed {
                        kind: kind.to_owned(),
                        error: error.to_string(),
                    });
                })*
                Err(DecodeError::Unknown { kind: kind.to_owned() })
            }
        }

        $(impl From<$event> for Event {
            fn from(event: $event) -> Self {
                Self::$variant(event)
            }
        })*
    };
}

all_events! {
    Governance(governance::GovernanceEvent),
    Proposal(proposal::ProposalEvent),
    Account(account::AccountEvent),
    Wallet(wallet::WalletEvent),
    Transfer(transfer::TransferEvent),
    Deposit(deposit::DepositEvent),
    Key(key::KeyEvent),
    Signer(signer::SignerEvent),
    Freeze(freeze::FreezeEvent),
    Price(price::PriceEvent),
    Screening(screening::ScreeningEvent),
    List(lists::ListEvent),
    Client(clients::ClientEvent),
    Counterparty(counterparties::CounterpartyEvent),
    Subject(subjects::SubjectEvent),
    Reconciliation(reconciliation::ReconciliationEvent),
    Reserves(reserves::ReservesEvent),
    Label(labels::LabelEvent),
}

/// A stored event that this build can't read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// A newer build wrote it, or it is not an event of Strongroom.
    #[error("event {kind} is unknown to this build: use a newer one")]
    Unknown { kind: String },
    #[error("the fields of {kind} do not fit its type: {error}")]
    Malformed { kind: String, error: String },
}
