//! The results of compliance about a transfer, a deposit or an address. The policy says which
//! checks a transfer or deposit needs, and of each check the newest result counts. The log never
//! says why, because it can't forget: of the evidence it has only a hash.

use crate::{
    Address, Aggregate, ClientId, Corrupt, DepositId, Digest, ErrorCode, Network, ProposalId,
    Refusal, ScreeningId, TextError, Timestamp, TransferId, UserId,
    event::events,
    governance::ServiceAccountSignature,
    id::derived,
    policy::{Label, LabelError},
    text::{as_text, named_enum},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, str::FromStr};
use uuid::Uuid;

#[cfg(test)]
mod tests;

events! {
    ScreeningEvent:

    /// The compliance server or compliance officers responded to a check.
    pub struct ScreeningResult = "screening.recorded" {
        pub about: ScreeningSubject,
        pub check: ScreeningCheck,
        pub verdict: ScreeningVerdict,
        /// Commitment to the evidence, which only the compliance server has.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub record: Option<Digest>,
        /// How the client has proven that an address is their own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub proof: Option<AddressOwnershipProof>,
        pub author: ScreeningAuthor,
    }
}

/// What a result of compliance is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ScreeningSubject {
    Transfer(TransferId),
    Deposit(DepositId),
    /// Every payment that this client makes to the address.
    Address {
        network: Network,
        /// In its canonical spelling.
        address: Address,
        client: ClientId,
    },
}

/// One question of compliance. Its text is `service:<name>`, `travel-rule`, `ownership`, `lists` or
/// `observers:<number>`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ScreeningCheck {
    /// A screening service.
    Service(Label),
    /// The counterparty VASP has the data that the travel rule requires, and confirmed the address.
    TravelRule,
    /// The client has proven that the address is their own.
    Ownership,
    /// Sanctions lists. The log itself decides this. Only humans can clear a deposit whose source addresses
    /// are listed or unknown.
    Lists,
    /// So many observers have seen it on its chain. They give no results: see [`crate::attestation`].
    Observers(u8),
}

named_enum! {
    /// Whom a check is waiting for.
    pub enum Party {
        /// A screening service or the compliance server.
        Service = "service",
        /// The counterparty VASP.
        Counterparty = "counterparty",
        Client = "client",
        /// Compliance officers.
        Human = "human",
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScreeningVerdict {
    Clear,
    Refuse,
    Waiting(Party),
}

/// Shows that a client controls an address.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum AddressOwnershipProof {
    /// The address's key signed [`crate::approval_message::ownership`]. Every reader of the log can verify it.
    Message {
        at: Timestamp,
        /// Chosen by the compliance server.
        nonce: Uuid,
        /// As the network's wallets write it.
        signature: String,
    },
    /// The address paid an amount that the compliance server chose. Only that server has compared it.
    Payment { at: Timestamp, deposit: DepositId },
}

impl AddressOwnershipProof {
    /// When the client gave it.
    pub const fn at(&self) -> Timestamp {
        match self {
            Self::Message { at, .. } | Self::Payment { at, .. } => *at,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ScreeningAuthor {
    Server {
        /// The result doesn't count from then on.
        until: Timestamp,
        signed: ServiceAccountSignature,
    },
    /// Compliance officers. Their result counts until the transfer or deposit is over.
    Officers { proposal: ProposalId },
}

/// The newest result to each check of one transfer, deposit or address.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Screening {
    about: Option<ScreeningSubject>,
    newest: BTreeMap<ScreeningCheck, NewestResult>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NewestResult {
    pub verdict: ScreeningVerdict,
    pub record: Option<Digest>,
    /// When it was signed, and until when it counts. `None` for a result of compliance officers.
    pub period: Option<(Timestamp, Timestamp)>,
    /// The compliance server that gave it. `None` for a result of compliance officers.
    pub service_account: Option<UserId>,
}

impl ScreeningSubject {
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

impl fmt::Display for ScreeningCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(name) => write!(f, "service:{name}"),
            Self::TravelRule => f.write_str("travel-rule"),
            Self::Ownership => f.write_str("ownership"),
            Self::Lists => f.write_str("lists"),
            Self::Observers(count) => write!(f, "observers:{count}"),
        }
    }
}

impl FromStr for ScreeningCheck {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let refuse = || {
            TextError(format!(
                "no check is called `{text}`: expected `service:` and a name, `travel-rule`, `ownership`, `lists`, or \
                 `observers:` and a number from 1 to 9"
            ))
        };
        match text {
            "travel-rule" => Ok(Self::TravelRule),
            "ownership" => Ok(Self::Ownership),
            "lists" => Ok(Self::Lists),
            _ if text.starts_with("observers:") => {
                let mut checks = (1..=9).map(Self::Observers);
                checks.find(|check| check.to_string() == text).ok_or_else(refuse)
            }
            _ => {
                let name = text.strip_prefix("service:").ok_or_else(refuse)?;
                let name = Label::try_from(name.to_owned()).map_err(|_: LabelError| refuse())?;
                if name.is_id() { Ok(Self::Service(name)) } else { Err(refuse()) }
            }
        }
    }
}

as_text!(ScreeningCheck);

impl Party {
    /// Who it is, for humans.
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
    pub const fn name(self) -> &'static str {
        match self {
            Self::Clear => "clear",
            Self::Refuse => "refuse",
            Self::Waiting(_) => "waiting",
        }
    }

    /// Whom it is waiting for.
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
    /// Whether it clears the check at `now`, for a rule that accepts responses up to this age.
    pub fn clears(&self, max_age_s: u64, now: Timestamp) -> bool {
        let is_current =
            self.period.is_none_or(|(at, until)| now < until && now <= at.plus_seconds(max_age_s));
        self.verdict == ScreeningVerdict::Clear && is_current
    }
}

impl Screening {
    pub const fn about(&self) -> Option<&ScreeningSubject> {
        self.about.as_ref()
    }

    pub fn newest(&self, check: &ScreeningCheck) -> Option<&NewestResult> {
        self.newest.get(check)
    }

    pub fn all(&self) -> impl Iterator<Item = (&ScreeningCheck, &NewestResult)> {
        self.newest.iter()
    }
}

impl Aggregate for Screening {
    const KIND: &'static str = "screening";
    /// Records a result. The caller has checked who gave it.
    type Command = ScreeningResult;
    type Event = ScreeningEvent;

    fn decide(&self, result: ScreeningResult) -> Result<Vec<ScreeningEvent>, Refusal> {
        let refuse = |reason: &str| ErrorCode::ScreeningInvalid.refuse(reason);
        let new = NewestResult::from(&result);
        match self.newest(&result.check) {
            // The compliance server repeats a result if it doesn't know whether it arrived.
            Some(newest) if *newest == new => Ok(Vec::new()),
            // Only a refusal can replace the result of officers, which has no period. The server's
            // newer results can replace that refusal, like any other of its own. Officers only ever
            // clear (`decision::screening::approve`), so there is no refusal of theirs to protect.
            Some(NewestResult { verdict: ScreeningVerdict::Clear, period: None, .. })
                if result.verdict != ScreeningVerdict::Refuse =>
            {
                refuse("compliance officers have cleared it already")
            }
            Some(newest) if is_older(&new, newest) => refuse("there is a newer result already"),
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

/// Whether the compliance server gave `new` before `last`, or at the same time.
fn is_older(new: &NewestResult, last: &NewestResult) -> bool {
    match (new.period, last.period) {
        (Some((new, _)), Some((last, _))) => new <= last,
        (_, _) => false,
    }
}
