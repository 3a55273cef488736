//! The stored form of domain events: a type string such as `deposit.seen`, and the fields as JSON.
//!
//! Each aggregate declares its events with the `events!` macro. [`Event`] wraps the events of all
//! aggregates; it is what [`crate::decide`] returns and [`crate::State::apply`] consumes.

use crate::aggregates::{
    approvals::proposal,
    assurance::{reconciliation, reserves},
    compliance::{clients, counterparties, data_subjects, sanctions_lists, screening},
    governance,
    keys::{key, signer},
    ledger::{account, deposit, labels, wallet},
    transfers::{freeze, price, transfer},
};

/// Declares [`Event`] with one variant for each aggregate's event enum.
macro_rules! all_events {
    ($($variant:ident($event:ty)),* $(,)?) => {
        /// A domain event of any aggregate.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub enum Event {
            $(
                /// An event of the aggregate that this variant is named after.
                $variant($event),
            )*
        }

        impl Event {
            /// The type strings of all events, by aggregate.
            pub const KINDS: &'static [&'static [&'static str]] = &[$(<$event>::KINDS),*];

            /// Returns the event's type string as stored in the log, such as `deposit.seen`.
            pub const fn kind(&self) -> &'static str {
                match self { $(Self::$variant(event) => event.kind(),)* }
            }

            /// Encodes the event's fields as compact JSON, in declaration order.
            pub fn encode(&self) -> Result<Vec<u8>, serde_json::Error> {
                match self { $(Self::$variant(event) => event.encode(),)* }
            }

            /// Decodes a stored event from its type string and JSON fields.
            ///
            /// [`crate::RecordedEntry::read`] additionally rejects non-canonical JSON, which
            /// [`Self::encode`] would write differently.
            ///
            /// # Errors
            ///
            /// [`DecodeError::Unknown`] for an unknown type, and [`DecodeError::Malformed`] for
            /// unknown, missing or duplicate fields.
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
    List(sanctions_lists::ListEvent),
    Client(clients::ClientEvent),
    Counterparty(counterparties::CounterpartyEvent),
    Subject(data_subjects::SubjectEvent),
    Reconciliation(reconciliation::ReconciliationEvent),
    Reserves(reserves::ReservesEvent),
    Label(labels::LabelEvent),
}

/// The reason why this build can't decode a stored event.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// The type is unknown: a newer build wrote the event, or it is not a Strongroom event.
    #[error("unknown event type {kind}: upgrade to a newer build")]
    Unknown { kind: String },
    /// The JSON does not match the fields of the event's type.
    #[error("malformed {kind} event: {error}")]
    Malformed { kind: String, error: String },
}
