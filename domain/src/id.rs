//! Identifiers, with a type for each kind of thing, so that nobody can confuse two kinds.
//!
//! Some are derived from what they identify, such as a deposit's from its place on the chain. So the
//! same thing always gets the same id, and every reader of the log can check it.
//!
//! The ids of transfers and proposals begin with their date. Readers of the log forget old ones, and
//! refuse a new id that isn't higher than those (`closed.rs`).

use crate::{TextError, Timestamp, text::as_text};
use std::{fmt, str::FromStr};
use uuid::Uuid;

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub struct $name(pub Uuid);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.as_hyphenated().fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = TextError;

            fn from_str(text: &str) -> Result<Self, TextError> {
                let kind = stringify!($name);
                let refuse = || {
                    TextError(format!("`{text}` is not a {kind}: expected a lower-case hyphenated UUID"))
                };
                let id = Uuid::try_parse(text).map_err(|_| refuse())?;
                // Each id has only one spelling. Otherwise one event could have two hashes.
                let is_canonical = id.as_hyphenated().encode_lower(&mut Uuid::encode_buffer()) == text;
                if is_canonical { Ok(Self(id)) } else { Err(refuse()) }
            }
        }

        as_text!($name);
    )*};
}

ids! {
    LogId,
    /// A user or service account that the governance configuration enrolls. Random, so that it says nothing about the
    /// user.
    UserId,
    ClientId,
    /// A client's claim in one asset.
    AccountId,
    /// A key and its addresses on one network.
    WalletId,
    /// One transfer, with all its attempts. Begins with its date.
    TransferId,
    /// One question to a quorum. Begins with its date.
    ProposalId,
    /// One output or payment to an address of ours. Derived from its place on the chain.
    DepositId,
    /// One key, in an HSM or in shares.
    KeyId,
    /// One `strongroom-signer` process and its data.
    SignerId,
    FreezeId,
    DiscrepancyId,
    /// A person or company whose data the compliance server has: a client, an owner, an originator or a
    /// beneficiary. A client's is the client's id.
    SubjectId,
    /// Everything that compliance reported about one transfer, deposit or address. Derived from it.
    ScreeningId,
}

impl From<ClientId> for SubjectId {
    fn from(client: ClientId) -> Self {
        Self(client.0)
    }
}

impl UserId {
    /// The server, which asks for refills by itself. No user can have this id.
    pub const SERVER: Self = Self(Uuid::max());
}

impl KeyId {
    /// The number of the account (BIP 48) from which offline signers derive their parts of a multisig
    /// key. It has only 31 bits of the id. Two keys with the same number would have the same
    /// addresses, so the second one is refused.
    pub const fn account(self) -> u128 {
        self.0.as_u128() & 0x7fff_ffff
    }
}

impl DepositId {
    /// Derived from the place on the chain, so that seeing a deposit twice gives the same id.
    /// `place` is as in [`DepositSeen::place`](crate::deposit::DepositSeen::place).
    #[must_use]
    pub fn derive(network: crate::Network, place: &str) -> Self {
        Self(derived("strongroom/deposit/v1", &[network.name(), place]))
    }
}

impl TransferId {
    /// The transfer that brings gas for a deposit of a token. Its id is derived from the deposit's, so every reader of
    /// the log can check which deposit it is for.
    #[must_use]
    pub fn for_gas(deposit: DepositId, requested_at: Timestamp) -> Self {
        Self(dated("strongroom/gas/v1", &[&deposit.to_string()], requested_at))
    }

    pub(crate) fn is_gas_for(self, deposit: DepositId) -> bool {
        self == Self::for_gas(deposit, self.date())
    }

    pub(crate) fn date(self) -> Timestamp {
        date_of(self.0)
    }
}

impl ProposalId {
    pub(crate) fn date(self) -> Timestamp {
        date_of(self.0)
    }
}

/// The date in the first 48 bits, in milliseconds since 1970 as in UUIDs of version 7 (RFC 9562, section 5.7).
fn date_of(id: Uuid) -> Timestamp {
    let append = |number: u64, byte: &u8| number.saturating_mul(256).saturating_add((*byte).into());
    let millis = id.as_bytes().iter().take(6).fold(0, append);
    Timestamp::from_micros(millis.saturating_mul(1_000))
}

impl AccountId {
    /// The client's account in this token, which the first deposit opens.
    #[must_use]
    pub fn derive(client: ClientId, token: crate::Asset) -> Self {
        Self(derived("strongroom/account/v1", &[&client.to_string(), &token.to_string()]))
    }

    /// The account of a deposit that its client doesn't get.
    #[must_use]
    pub fn held(deposit: DepositId) -> Self {
        Self(derived("strongroom/withheld/v1", &[&deposit.to_string()]))
    }
}

/// Returns `true` for a UUID of version 8, which only derived ids are.
pub(crate) const fn is_derived(id: Uuid) -> bool {
    id.get_version_num() == 8
}

/// Like [`derived`], but the id begins with a date.
pub(crate) fn dated(tag: &str, parts: &[&str], date: Timestamp) -> Uuid {
    let mut bytes = derived(tag, parts).into_bytes();
    let millis = date.micros().checked_div(1_000).unwrap_or_default().to_be_bytes();
    // The date has 48 bits, so the first 2 of the 8 bytes are always zero.
    for (to, from) in bytes.iter_mut().zip(millis.into_iter().skip(2)) {
        *to = from;
    }
    Uuid::from_bytes(bytes)
}

/// A UUID of version 8 that follows from these texts. `tag` keeps different kinds of ids apart.
pub(crate) fn derived(tag: &str, parts: &[&str]) -> Uuid {
    let digest = crate::Digest::tagged(tag, parts);
    let mut bytes = [0; 16];
    for (to, from) in bytes.iter_mut().zip(digest.0) {
        *to = from;
    }
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}
