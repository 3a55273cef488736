//! The payloads of proposals, as the log stores them. A proposal is an action that waits for a
//! quorum's votes.
//!
//! These types are used only as a proposal's [`Subject`](super::Subject). Their checks, effects and
//! approval messages are in `rules/proposal_kinds/`.

use crate::aggregates::{
    assurance::attestation::AttestedFact,
    compliance::{clients::ClientStatus, screening::ScreeningSubject},
    keys::key::{CeremonyPlan, Cosigner},
    ledger::{deposit::HeldOutcome, wallet::PlannedWallet},
    transfers::{freeze::SignedHalt, intent::Intent},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    AccountId, Address, Amount, Asset, ClientId, Date, DepositId, Digest, FreezeId, KeyId, Label,
    LabelTarget, Network, OutPoint, ScreeningCheck, SignerId, SuspensionId, Timestamp, TransferId,
    Txid, WalletId,
};

/// A proposal to accept one specific file of a sanctions list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AcceptList {
    /// The name of the sanctions list.
    pub list: Label,
    /// The SHA-256 hash of the file.
    pub sha256: Digest,
}

/// A proposal to debit some accounts and credit others. For each asset, debits and credits must
/// balance.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BookTransfer {
    /// The external ID of the order in the institution's accounting system. The proposal's id is
    /// derived from it and `order_date`.
    pub external_id: Label,
    /// The order date.
    pub order_date: Date,
    /// The debits, in base units of each account's asset.
    pub from: BTreeMap<AccountId, Amount>,
    /// The credits, in base units of each account's asset.
    pub to: BTreeMap<AccountId, Amount>,
}

impl BookTransfer {
    /// The maximum number of accounts in a book transfer. At this size, its events take 0.4 MB of
    /// the log.
    pub const MAX_ACCOUNTS: usize = 1_000;

    /// The most accounts of a book transfer that are included in listings: bulk approvals and the
    /// proposals projection. The book transfer's own approval message always shows every account.
    pub const MAX_LISTED: usize = 10;

    /// Returns the total number of accounts on both sides.
    pub fn accounts(&self) -> usize {
        self.from.len().saturating_add(self.to.len())
    }
}

/// A proposal to cancel a transfer that may already be signed or broadcast.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CancelOnChain {
    /// The transfer to cancel.
    pub transfer: TransferId,
    /// The foreign transaction that already conflicts with the transfer, if any. Approvers must
    /// verify it independently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excluded_by: Option<ForeignTransaction>,
}

/// A final transaction that was signed with a wallet's key outside this log, and that spent a
/// transfer's UTXOs or nonce.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForeignTransaction {
    /// The txid, as 64 lowercase hex digits.
    pub transaction: Txid,
    /// The UTXOs reserved for the transfer that it spent. Empty on account-based networks, where it
    /// used the transfer's nonce.
    pub utxos: Vec<OutPoint>,
    /// The lowest unused account nonce, if foreign transactions have used later nonces too.
    /// Subsequent transfers start from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_nonce: Option<u64>,
}

/// A proposal to confirm a fact about a chain manually, in place of the observers (independent
/// services that normally attest it).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConfirmOnChain {
    /// The fact to attest.
    pub fact: AttestedFact,
    /// The hash of the log's details about the fact ([`crate::fact_content`]), so that the server can't
    /// change them between two approvals. The API fills it in.
    #[serde(default)]
    pub content: Digest,
}

/// A proposal to create a wallet's sibling: a wallet with the same key and addresses on another EVM
/// network. Its ID is [`WalletId::sibling`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExtendWallet {
    /// The original wallet. It may be rotated, because clients keep paying old addresses.
    pub wallet: WalletId,
    /// The sibling's network, which the policy must admit.
    pub network: Network,
}

/// A proposal to unlock a balance that its issuer has unfrozen, but that the server doesn't sweep.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseFrozenBalance {
    /// The wallet that has the address.
    pub wallet: WalletId,
    /// The address that was frozen.
    pub address: Address,
    /// The token that was frozen.
    pub asset: Asset,
}

/// A proposal to remove funds from the ledger: frozen tokens that their issuer burned or seized, or a
/// shortfall on an account-based network.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteOffBalance {
    /// The wallet that has the address.
    pub wallet: WalletId,
    /// The address. If it is frozen, it stays so, and later deposits to it are locked.
    pub address: Address,
    /// The missing asset.
    pub asset: Asset,
    /// The amount that is gone, in base units.
    pub amount: Amount,
    /// The height of the block that removed it.
    pub height: u64,
    /// The account that bears the loss. Only that of the address's owner can be overdrawn.
    pub account: AccountId,
}

/// A proposal to hold a deposit for return or seizure, or to change the destination of a held
/// deposit.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HoldDeposit {
    /// The deposit to hold.
    pub deposit: DepositId,
    /// Whether the funds are returned to the sender or seized by an authority.
    pub ending: HeldOutcome,
    /// The only address that the held funds can be paid to.
    pub to: Address,
    /// A commitment to the evidence, such as the sending institution's confirmation of the address.
    pub record: Digest,
}

/// A proposal to generate a key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyCeremony {
    /// The key's id, protocol, participants, threshold and waivers.
    #[serde(flatten)]
    pub plan: CeremonyPlan,
    /// For a multisig key, the external cosigners: those that aren't Strongroom signers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cosigners: Vec<Cosigner>,
    /// The wallet to create once the key exists, if it was requested together with the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wallet: Option<PlannedWallet>,
}

/// A proposal to record and lift emergency halts that signers have stored, but that are not in the
/// log. Their signatures are not verified. It contains each halt in full, because approvers must
/// see what they lift.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LiftUnrecordedHalts {
    /// From 1 to [`Self::MAX_HALTS`] halts, as signers report them.
    pub halts: Vec<SignedHalt>,
}

impl LiftUnrecordedHalts {
    /// The most halts in one proposal, which bounds its approval message and its log entry.
    pub const MAX_HALTS: usize = 16;
}

/// A proposal to open a new proof-of-reserves epoch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProveReserves {}

/// A proposal to raise the max fee of an in-flight transfer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RaiseMaxFee {
    /// The transfer whose max fee is raised.
    pub transfer: TransferId,
    /// The new max fee for all attempts together, in base units of the native asset.
    pub max_fee: Amount,
}

/// A proposal to lift one or more suspensions. Suspended approvers can vote on it, so that an
/// officer can't make its quorum unreachable.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reinstate {
    /// At least one suspension. The approval message shows each of them.
    pub suspensions: BTreeSet<SuspensionId>,
    /// Whether the suspensions were unfounded, so that the users' sessions and API tokens work
    /// again. A compromised server can fabricate a suspension, but must not be able to revoke
    /// credentials that other hosts have issued.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_credentials: bool,
}

impl Reinstate {
    /// Lifts these suspensions, and revokes the users' earlier sessions and API tokens.
    pub const fn new(suspensions: BTreeSet<SuspensionId>) -> Self {
        Self { suspensions, keep_credentials: false }
    }
}

/// A proposal to release a key from quarantine.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseKey {
    /// The quarantined key.
    pub key: KeyId,
}

/// A proposal to release a signer from quarantine.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseSigner {
    /// The quarantined signer.
    pub signer: SignerId,
}

/// A proposal to change a label.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rename {
    /// The wallet, signer, client or account to rename.
    pub labeled: LabelTarget,
    /// The new label.
    pub label: Label,
}

/// A proposal to clear one screening check of a transfer or deposit.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProposedScreening {
    /// The transfer or deposit to clear.
    pub about: ScreeningSubject,
    /// The check to clear.
    pub check: ScreeningCheck,
    /// A commitment to the evidence, which the officers reviewed in the compliance console.
    pub record: Digest,
}

/// A proposal to give one or more clients the same status.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetClientStatus {
    /// The affected clients: from 1 to [`crate::clients::MAX_CLIENTS`].
    pub clients: BTreeSet<ClientId>,
    /// Their new status.
    pub status: ClientStatus,
    /// A commitment to the evidence that the officers reviewed.
    pub record: Digest,
}

/// A proposal to carry out a transfer, with the results of its policy evaluation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProposedTransfer {
    /// The transfer to approve.
    pub intent: Intent,
    /// The label of the destination on the allowlist.
    pub known_as: Label,
    /// The time lock after approval, in seconds.
    pub delay_s: u64,
    /// Until when it may wait for a refill if its wallet is short. `None` if it can't wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_until: Option<Timestamp>,

    /// The anomalies to highlight in the approval message.
    pub unusual: Vec<TransferAnomaly>,
}

/// A warning for approvers, based on the log's history at the time of the request.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum TransferAnomaly {
    /// This destination has never been paid.
    FirstWithdrawal,
    /// The amount exceeds every earlier withdrawal to this destination.
    LargestAmount {
        /// The largest earlier amount, in base units. It is rounded up to two digits if the
        /// destination had no allowlist entry of its own.
        so_far: Amount,
    },
    /// The destination was added to the allowlist recently, at `since`.
    NewDestination { since: Timestamp },
}

/// A proposal to lift one or more freezes, so that one quorum can undo what one officer has set in bulk.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unfreeze {
    /// From 1 to [`Self::MAX_FREEZES`] freezes. The approval message shows each of them.
    pub freezes: BTreeSet<FreezeId>,
}

impl Unfreeze {
    /// The most freezes in one proposal, which bounds its approval message and its log entry.
    pub const MAX_FREEZES: usize = 1_000;
}
