//! The screening aggregate: compliance results for one transfer, deposit or address.
//!
//! The policy determines which checks a transfer or deposit needs, and the latest result of each
//! check counts. Results come from the compliance server, a separate service that holds all
//! personal data, or from compliance officers.
//!
//! The log can't be erased, so it never records the reason for a result, only a hash of the
//! evidence.

pub use strongroom_primitives::ScreeningCheck;

use crate::aggregates::{Aggregate, Corrupt, events, governance::ServiceAccountSignature};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};
use strongroom_primitives::{
    Address, ClientId, DepositId, Digest, ErrorCode, Network, ProposalId, Refusal, ScreeningId,
    Timestamp, TransferId, UserId, id::derived, named_enum, reasons,
};
use uuid::Uuid;

#[cfg(test)]
mod tests;

events! {
    ScreeningEvent:

    /// The compliance server or compliance officers recorded the result of a check.
    pub struct ScreeningResult = "screening.recorded" {
        /// The transfer, deposit or address that was screened.
        pub about: ScreeningSubject,
        /// The check that was performed.
        pub check: ScreeningCheck,
        /// The outcome.
        pub verdict: ScreeningVerdict,
        /// A commitment to the evidence, which only the compliance server stores.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub record: Option<Digest>,
        /// For an ownership check, the client's proof that they control the address.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub proof: Option<AddressOwnershipProof>,
        /// The source of the result.
        pub author: ScreeningAuthor,
    }
}

/// The object of a screening.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ScreeningSubject {
    /// An outgoing transfer.
    Transfer(TransferId),
    /// An incoming deposit.
    Deposit(DepositId),
    /// All withdrawals by one client to one address.
    Address {
        /// The network of the address.
        network: Network,
        /// The address in canonical form.
        address: Address,
        /// The client who withdraws.
        client: ClientId,
    },
}

named_enum! {
    /// The party that a pending check is waiting for.
    pub enum Party {
        /// A screening service or the compliance server.
        Service = "service",
        /// The counterparty VASP.
        Counterparty = "counterparty",
        /// The institution's client.
        Client = "client",
        /// Compliance officers.
        Human = "human",
    }
}

/// The outcome of a screening check.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScreeningVerdict {
    /// The check passed.
    Clear,
    /// The check failed.
    Refuse,
    /// The check is pending until this party acts.
    Waiting(Party),
}

/// Evidence that a client controls an address.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AddressOwnershipProof {
    /// The address's key signed [`crate::approval_message::ownership`]. Any reader of the log can
    /// verify this.
    Message {
        /// The time at which the client gave the proof.
        at: Timestamp,
        /// The challenge that the compliance server chose.
        nonce: Uuid,
        /// The signature, in the format of the network's wallet software.
        signature: String,
    },
    /// The address sent an amount that the compliance server chose (a Satoshi test). Only that
    /// server has verified the amount.
    Payment {
        /// The time at which the client gave the proof.
        at: Timestamp,
        /// The deposit that carried the amount.
        deposit: DepositId,
    },
}

impl AddressOwnershipProof {
    /// Returns the time at which the client gave the proof.
    pub const fn at(&self) -> Timestamp {
        match self {
            Self::Message { at, .. } | Self::Payment { at, .. } => *at,
        }
    }
}

/// The source of a screening result.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ScreeningAuthor {
    /// The compliance server.
    Server {
        /// The time at which the result expires.
        until: Timestamp,
        /// The signature of the compliance server's service account.
        signed: ServiceAccountSignature,
    },
    /// Compliance officers. Their result remains valid until the transfer or deposit ends.
    Officers {
        /// The proposal that they approved.
        proposal: ProposalId,
    },
}

/// The latest result of each check for one transfer, deposit or address.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Screening {
    about: Option<ScreeningSubject>,
    newest: BTreeMap<ScreeningCheck, NewestResult>,
}

/// The part of the latest [`ScreeningResult`] that is kept in the state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NewestResult {
    /// The outcome.
    pub verdict: ScreeningVerdict,
    /// The commitment to the evidence, if there is any.
    pub record: Option<Digest>,
    /// The times at which the result was signed and at which it expires. `None` for a result from
    /// compliance officers.
    pub period: Option<(Timestamp, Timestamp)>,
    /// The service account of the compliance server that signed it. `None` for a result from
    /// compliance officers.
    pub service_account: Option<UserId>,
}

impl ScreeningSubject {
    /// Returns the id of this subject's screening stream, which is derived deterministically.
    #[must_use]
    pub fn id(&self) -> ScreeningId {
        let id_of = |parts: &[&str]| ScreeningId(derived("strongroom/screening/v1", parts));
        match self {
            Self::Transfer(id) => id_of(&["transfer", &id.to_string()]),
            Self::Deposit(id) => id_of(&["deposit", &id.to_string()]),
            Self::Address { network, address, client } => {
                id_of(&["address", network.name(), address.as_str(), &client.to_string()])
            }
        }
    }
}

impl fmt::Display for ScreeningSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transfer(id) => write!(f, "transfer {id}"),
            Self::Deposit(id) => write!(f, "deposit {id}"),
            Self::Address { network, address, client } => {
                write!(f, "payments of client {client} to {address} on {network}")
            }
        }
    }
}

impl Party {
    /// Returns a human-readable description of the party.
    pub const fn described(self) -> &'static str {
        match self {
            Self::Service => "the compliance server or a screening service",
            Self::Counterparty => "the counterparty VASP",
            Self::Client => "the client",
            Self::Human => "compliance officers",
        }
    }
}

impl ScreeningVerdict {
    /// Returns `clear`, `refuse` or `waiting`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Clear => "clear",
            Self::Refuse => "refuse",
            Self::Waiting(_) => "waiting",
        }
    }

    /// Returns the party that a pending check is waiting for.
    pub const fn party(self) -> Option<Party> {
        match self {
            Self::Clear | Self::Refuse => None,
            Self::Waiting(party) => Some(party),
        }
    }
}

impl From<&ScreeningResult> for NewestResult {
    fn from(result: &ScreeningResult) -> Self {
        let (period, service_account) = match &result.author {
            ScreeningAuthor::Server { until, signed } => {
                (Some((signed.at, *until)), Some(signed.service_account))
            }
            ScreeningAuthor::Officers { .. } => (None, None),
        };
        Self { verdict: result.verdict, record: result.record, period, service_account }
    }
}

impl NewestResult {
    /// Returns whether the result clears the check at `now`, under a rule that accepts results up
    /// to `max_age_s` seconds old.
    pub fn clears(&self, max_age_s: u64, now: Timestamp) -> bool {
        let is_current =
            self.period.is_none_or(|(at, until)| now < until && now <= at.plus_seconds(max_age_s));
        self.verdict == ScreeningVerdict::Clear && is_current
    }
}

impl Screening {
    /// Returns the screened subject. `None` before the first result.
    pub const fn about(&self) -> Option<&ScreeningSubject> {
        self.about.as_ref()
    }

    /// Returns the latest result of a check.
    pub fn newest(&self, check: &ScreeningCheck) -> Option<&NewestResult> {
        self.newest.get(check)
    }

    /// Returns every check that has a result, with its latest one.
    pub fn all(&self) -> impl Iterator<Item = (&ScreeningCheck, &NewestResult)> {
        self.newest.iter()
    }
}

impl Aggregate for Screening {
    const KIND: &'static str = "screening";
    /// Records a result. The caller has authenticated its author.
    type Command = ScreeningResult;
    type Event = ScreeningEvent;

    fn decide(&self, result: ScreeningResult) -> Result<Vec<ScreeningEvent>, Refusal> {
        let refuse = |reason| ErrorCode::ScreeningInvalid.refuse(reason);
        let new = NewestResult::from(&result);
        match self.newest(&result.check) {
            // Idempotent, because the compliance server retries when it doesn't know whether a
            // result arrived.
            Some(newest) if *newest == new => Ok(Vec::new()),
            // Only a refusal can replace a result from officers, which has no validity period.
            // Later results from the compliance server can replace that refusal like any other of
            // its own. Officers can only clear (`rules/compliance/screening.rs`), so there is no
            // refusal of theirs to protect.
            Some(NewestResult { verdict: ScreeningVerdict::Clear, period: None, .. })
                if result.verdict != ScreeningVerdict::Refuse =>
            {
                refuse(reasons::screening_already_cleared_by_officers())
            }
            Some(newest) if is_older(&new, newest) => {
                refuse(reasons::screening_result_superseded())
            }
            Some(_) | None => Ok(vec![result.into()]),
        }
    }

    fn evolve(
        &mut self,
        ScreeningEvent::ScreeningResult(result): &ScreeningEvent,
        _: Timestamp,
    ) -> Result<(), Corrupt> {
        let new = NewestResult::from(result);
        let is_about_another = self.about.as_ref().is_some_and(|about| *about != result.about);
        if is_about_another
            || self.newest(&result.check).is_some_and(|newest| is_older(&new, newest))
        {
            let event = "screening.recorded";
            return Err(Corrupt { aggregate: Self::KIND, state: "newer or another's", event });
        }
        self.about = Some(result.about.clone());
        self.newest.insert(result.check.clone(), new);
        Ok(())
    }
}

/// Returns whether both results are from the compliance server and `new` was signed no later than
/// `last`.
fn is_older(new: &NewestResult, last: &NewestResult) -> bool {
    match (new.period, last.period) {
        (Some((new, _)), Some((last, _))) => new <= last,
        (_, _) => false,
    }
}
