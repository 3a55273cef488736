//! Stream names. Every event in the log belongs to a stream, which is the history of one aggregate.
//!
//! A name has the form `<aggregate>-<id>`, such as `transfer-<id>`, or just `<aggregate>` for
//! singletons such as `governance`. Names contain no personal data.

use std::{fmt, str::FromStr};
use strongroom_primitives::{
    AccountId, DepositId, KeyId, ProposalId, ScreeningId, SignerId, TextError, TransferId,
    WalletId, as_text,
};

/// Identifies the aggregate that an event belongs to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Stream {
    /// Users, signers, quorums and the policy.
    Governance,
    /// One proposal and its votes.
    Proposal(ProposalId),
    /// One client's ledger account in one asset.
    Account(AccountId),
    /// One wallet's addresses and funds.
    Wallet(WalletId),
    /// One transfer, from its request to its end.
    Transfer(TransferId),
    /// One incoming deposit.
    Deposit(DepositId),
    /// One signing key and its ceremonies.
    Key(KeyId),
    /// One signer's reachability, build and quarantine.
    Signer(SignerId),
    /// The compliance results for one transfer, deposit or address.
    Screening(ScreeningId),
    /// All freezes.
    Freezes,
    /// Reference prices.
    Prices,
    /// Sanctions lists.
    Lists,
    /// The compliance status of all clients.
    Clients,
    /// Counterparty VASPs.
    Counterparties,
    /// Erasures of personal data, and seals of the access log.
    Subjects,
    /// Discrepancies and observers' attestations.
    Reconciliation,
    /// Proofs of reserves.
    Reserves,
    /// The display names of wallets, signers, clients and accounts.
    Labels,
}

impl fmt::Display for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Governance => f.write_str("governance"),
            Self::Proposal(id) => write!(f, "proposal-{id}"),
            Self::Account(id) => write!(f, "account-{id}"),
            Self::Wallet(id) => write!(f, "wallet-{id}"),
            Self::Transfer(id) => write!(f, "transfer-{id}"),
            Self::Deposit(id) => write!(f, "deposit-{id}"),
            Self::Key(id) => write!(f, "key-{id}"),
            Self::Signer(id) => write!(f, "signer-{id}"),
            Self::Screening(id) => write!(f, "screening-{id}"),
            Self::Freezes => f.write_str("freezes"),
            Self::Prices => f.write_str("prices"),
            Self::Lists => f.write_str("lists"),
            Self::Clients => f.write_str("clients"),
            Self::Counterparties => f.write_str("counterparties"),
            Self::Subjects => f.write_str("subjects"),
            Self::Reconciliation => f.write_str("reconciliation"),
            Self::Reserves => f.write_str("reserves"),
            Self::Labels => f.write_str("labels"),
        }
    }
}

impl FromStr for Stream {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let refuse = || {
            TextError(format!(
                "invalid stream `{text}`: expected `<aggregate>-<id>` or a name such as \
                 `governance`"
            ))
        };
        match text {
            "governance" => return Ok(Self::Governance),
            "freezes" => return Ok(Self::Freezes),
            "prices" => return Ok(Self::Prices),
            "lists" => return Ok(Self::Lists),
            "clients" => return Ok(Self::Clients),
            "counterparties" => return Ok(Self::Counterparties),
            "subjects" => return Ok(Self::Subjects),
            "reconciliation" => return Ok(Self::Reconciliation),
            "reserves" => return Ok(Self::Reserves),
            "labels" => return Ok(Self::Labels),
            _ => {}
        }
        let (kind, id) = text.split_once('-').ok_or_else(refuse)?;
        match kind {
            "proposal" => id.parse().map(Self::Proposal).map_err(|_| refuse()),
            "account" => id.parse().map(Self::Account).map_err(|_| refuse()),
            "wallet" => id.parse().map(Self::Wallet).map_err(|_| refuse()),
            "transfer" => id.parse().map(Self::Transfer).map_err(|_| refuse()),
            "deposit" => id.parse().map(Self::Deposit).map_err(|_| refuse()),
            "key" => id.parse().map(Self::Key).map_err(|_| refuse()),
            "screening" => id.parse().map(Self::Screening).map_err(|_| refuse()),
            "signer" => id.parse().map(Self::Signer).map_err(|_| refuse()),
            _ => Err(refuse()),
        }
    }
}

as_text!(Stream);
