//! Refusals, each with the rule that refuses. The caller must change something. The system itself works
//! as it should.

use crate::{TextError, text::as_text};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(deny_unknown_fields)]
#[error("{code}: {reason}")]
pub struct Refusal {
    pub code: ErrorCode,
    /// What was wrong and what would be right, for humans to read. Never contains a secret.
    pub reason: String,
}

impl Refusal {
    pub fn new(code: ErrorCode, reason: impl Into<String>) -> Self {
        Self { code, reason: reason.into() }
    }
}

macro_rules! error_codes {
    ($($(#[$doc:meta])* $variant:ident = $id:literal,)*) => {
        /// Every rule that can refuse a command or an order.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub enum ErrorCode { $($(#[$doc])* $variant,)* }

        impl ErrorCode {
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// The rule's stable name in events, problem documents and signers' responses.
            pub const fn id(self) -> &'static str {
                match self { $(Self::$variant => $id,)* }
            }
        }
    };
}

error_codes! {
    /// The governance configuration contradicts itself, or contains something invalid.
    GovernanceInvalid = "governance-invalid",
    /// The log already has a governance configuration, or has none yet.
    GovernanceState = "governance-state",
    /// An initial approver's signature is missing or wrong.
    GovernanceSignature = "governance-signature",
    /// The rollback certificate doesn't let the log continue from here.
    LogRollback = "log-rollback",
    /// The command would record more than fits into an entry.
    EntrySize = "entry-size",
    /// The user is unknown or lacks the role.
    RoleMissing = "role-missing",
    /// The policy is malformed, or doesn't have the next version.
    PolicyInvalid = "policy-invalid",
    /// A rule of the policy in force refuses. The reason begins with that rule's id.
    Policy = "policy",
    /// The destination is not on the allowlist.
    DestinationAllowlist = "destination-allowlist",
    /// The amount is above every tier of its asset.
    AmountTier = "amount-tier",
    /// A fee is above its max fee, or the max fee is above the policy's.
    MaxFee = "max-fee",
    /// The amount is zero, too large, or not the approved one.
    AmountInvalid = "amount-invalid",
    /// One user can't have these roles together.
    RoleSeparation = "role-separation",
    /// The change would remove the last administrator.
    LastAdministrator = "last-administrator",
    /// Too few users could give the approvals that a quorum needs.
    QuorumUnmeetable = "quorum-unmeetable",
    /// The policy could be changed with fewer approvals than its own rules ask for.
    GovernanceTooWeak = "governance-too-weak",
    /// The change of users, service accounts or quorums would change nothing, or names somebody
    /// unknown.
    UserChange = "users-change",
    /// The log has this protocol version or a later one already, or a program is too old for it.
    ProtocolVersion = "protocol-version",
    /// An approved policy still waits for its delay, or an officer vetoed it.
    PolicyDelay = "policy-delay",
    /// An officer alone can only put a stricter policy in force, and this one is not.
    PolicyTightens = "policy-tightens",
    /// The initiator of a proposal can't approve it.
    MakerChecker = "maker-checker",
    /// The user is not in the group that decides this.
    ApproverNotInGroup = "approver-not-in-group",
    /// The approver has already voted.
    AlreadyVoted = "already-voted",
    /// The key is not one of the approver's.
    ApprovalKeyUnknown = "approval-key-unknown",
    /// The key to enroll for approvals is malformed, or enrolled already.
    ApprovalKeyInvalid = "approval-key-invalid",
    /// The signature doesn't fit the statement.
    ApprovalSignature = "approval-signature",
    /// The proposal is not open, or does not exist.
    ProposalNotOpen = "proposal-not-open",
    /// The command is not for this kind of proposal.
    ProposalKind = "proposal-kind",
    /// The proposal has expired, or would expire too late.
    ProposalExpiry = "proposal-expiry",
    /// Only the initiator may do this.
    NotTheInitiator = "not-the-initiator",
    /// The account doesn't exist, exists already, or is in another asset.
    AccountState = "account-state",
    /// The account's available balance is too low.
    AccountOverdraw = "account-overdraw",
    /// A reorg took back what the account had already spent. That must be covered first.
    AccountOverdraft = "account-overdraft",
    /// The account has money that its client doesn't get. It can only go where compliance officers said.
    AccountRestricted = "account-restricted",
    /// The policy doesn't admit the token, or has closed it.
    TokenUnknown = "token-unknown",
    /// The account that should pay the network's fee can't, or belongs to somebody else.
    FeeAccount = "fee-account",
    /// There is no such hold, it exists already, or it is too small.
    HoldState = "hold-state",
    /// The wallet doesn't exist, exists already, or is of another kind.
    WalletState = "wallet-state",
    /// The participants of the wallet's key don't allow so cold a tier.
    WalletTier = "wallet-tier",
    /// The wallet's key can have only one address.
    WalletSingleAddress = "wallet-single-address",
    /// A UTXO or account nonce is not free.
    WalletReserved = "wallet-reserved",
    /// The wallet's own funds are too low.
    WalletFunds = "wallet-funds",
    /// The address is known already, or not the next one.
    AddressState = "address-state",
    /// The transfer's state doesn't allow this.
    TransferState = "transfer-state",
    /// The attempt is not the next one, or not the current one.
    AttemptState = "attempt-state",
    /// A signer that an attempt named has not abstained, so a signature may exist.
    TransferAbstentions = "transfer-abstentions",
    /// Later transactions wait for the transfer's account nonce.
    NonceGap = "nonce-gap",
    /// The account must first spend what a cancellation gave back to it, from the same wallet and
    /// outputs.
    Cancellation = "cancellation",
    /// The amount is so small that nodes would not relay the payment.
    AmountDust = "amount-dust",
    /// The destination is a contract that rejects the payment, which would only cost its fee.
    DestinationRejects = "destination-rejects",
    /// The values, the asset or the client don't fit the function that is called.
    CallInvalid = "call-invalid",
    /// The invoice has expired, is being paid already, or isn't what the transfer pays.
    PaymentRequest = "payment-request",
    /// The id doesn't follow from the reference and the day of the order.
    Reference = "reference",
    /// The book transfer's two sides differ, it names too many accounts, or the policy lets nobody approve it.
    BookTransferInvalid = "book-transfer-invalid",
    /// The deposit's state doesn't allow this.
    DepositState = "deposit-state",
    /// The key's state doesn't allow this.
    KeyState = "key-state",
    /// The key has not yet shown that it can sign.
    KeyUnproven = "key-unproven",
    /// The backup of a share, or a drill with it, is not valid.
    KeyBackup = "key-backup",
    /// The wallet was rotated, so its successor must be used.
    WalletRotated = "wallet-rotated",
    /// An internal transfer must stay in its wallet or go to the successor, and be worth its cost.
    InternalTransfer = "internal-transfer",
    /// The successor can't hold what the rotated wallet holds.
    RotationInvalid = "rotation-invalid",
    /// The institution's own node would get more than it may have, or a channel that the policy doesn't allow.
    OwnNode = "own-node",
    /// Internal transfers would cost more than a quorum approved.
    Budget = "budget",
    /// The ceremony or change of shares can't be carried out as planned.
    CeremonyPlan = "ceremony-plan",
    /// Signers disagree about the key, or a signer's message is out of turn.
    CeremonyDisagreement = "ceremony-disagreement",
    /// A signer's confirmation is not signed by its identity key.
    CeremonySignature = "ceremony-signature",
    /// The signer is unknown, or has no part in this.
    SignerState = "signer-state",
    /// An officer quarantined the signer, so nobody works with it.
    SignerQuarantined = "signer-quarantined",
    /// The signer runs a build that the quorum has not admitted, so it gets no new work.
    BuildNotAdmitted = "build-not-admitted",
    /// The report of a signer's build is not signed by that signer for this log, or is too long.
    ReportInvalid = "report-invalid",
    /// The report of a signer's build is a minute from the log's time, or the log has a newer one.
    ReportTime = "report-time",
    /// The offline session is not that of an offline signer and two custodians, or a later one is recorded.
    OfflineSessionInvalid = "offline-session-invalid",
    /// The log has an offline session that the offline signer doesn't know, so its disk is an old copy.
    OfflineSessionRollback = "offline-session-rollback",
    /// A custodian has approved this transfer, so other custodians must let the signer sign it.
    CustodianApproved = "custodian-approved",
    /// The custodians refused to let the signer do this.
    CustodianRefused = "custodian-refused",
    /// A freeze covers this. A quorum must lift it first.
    Frozen = "frozen",
    /// No such freeze is in force.
    FreezeState = "freeze-state",
    /// The time lock is not over.
    TimeLock = "time-lock",
    /// The reason is missing or too long.
    ReasonMissing = "reason-missing",
    /// The price is zero, outdated, or not from the policy's source.
    PriceInvalid = "price-invalid",
    /// The response is not from compliance, or there is a newer one.
    ScreeningInvalid = "screening-invalid",
    /// A check of compliance has no response yet, or its response is too old.
    ScreeningMissing = "screening-missing",
    /// Compliance refuses the transfer.
    ScreeningRefused = "screening-refused",
    /// The list is older than the last one, lacks too many of its entries, or doesn't fit it.
    ListInvalid = "list-invalid",
    /// What the compliance server reports about personal data is outdated, or must not be in the log. Or a service account would
    /// replace personal data there, or bring erased data back.
    SubjectInvalid = "subject-invalid",
    /// Only a quorum can give a client this status, or the policy lacks the class.
    ClientStatus = "client-status",
    /// The counterparty VASP's data is malformed, or its TLS key or host belongs to another one.
    CounterpartyInvalid = "counterparty-invalid",
    /// The client isn't active.
    ClientInactive = "client-inactive",
    /// The client's review is overdue.
    ReviewOverdue = "review-overdue",
    /// The destination is on a sanctions list. Nobody can allow the payment.
    DestinationListed = "destination-listed",
    /// No such discrepancy is open, or somebody else must resolve it.
    DiscrepancyState = "discrepancy-state",
    /// The observer did not sign what the log says now, or nothing waits for it.
    AttestationInvalid = "attestation-invalid",
    /// Fewer observers have seen it on its chain than the policy requires.
    ObserversMissing = "observers-missing",
    /// No such proof of reserves is open, or its state doesn't allow this.
    ReservesState = "reserves-state",
    /// Another wallet or signer has the label, or only a quorum can change it.
    LabelState = "label-state",
    /// The client has too many accounts or waiting transfers, or the user too many open proposals.
    CountLimit = "count-limit",
    /// The id is already in use.
    IdTaken = "id-taken",
    /// The id's date is in the future, or so old that a forgotten item may have the same id.
    IdDate = "id-date",
    /// The rules don't allow this entry at its place in the log.
    LogUnlawful = "log-unlawful",
    /// The signer has not read the log far enough for this order.
    SignerLogBehind = "signer-log-behind",
    /// The entries don't continue the log that the signer verified.
    SignerLogFork = "signer-log-fork",
    /// The signer's version can't read the entry. A newer one may have written it.
    SignerVersion = "signer-version",
    /// The log's first entry is not the one that the signer's operator pinned.
    SignerGenesis = "signer-genesis",
    /// The entry's time is too far from the signer's clock.
    SignerClock = "signer-clock",
    /// The log that the signer read shows no valid quorum.
    SignerQuorum = "signer-quorum",
    /// The policy refuses when the signer evaluates it.
    SignerPolicy = "signer-policy",
    /// The transaction doesn't do exactly what was approved.
    SignerIntentMismatch = "signer-intent-mismatch",
    /// The address must belong to one of our wallets, but that wallet's key doesn't give it.
    SignerAddress = "signer-address",
    /// The approval has expired by the signer's clock.
    SignerExpired = "signer-expired",
    /// The signer may have signed an earlier attempt that this one doesn't exclude.
    SignerAttemptConflict = "signer-attempt-conflict",
    /// The signer has no part in this key or attempt.
    SignerNotInSet = "signer-not-in-set",
    /// A protocol message is malformed, for another session, or out of order.
    SignerProtocol = "signer-protocol",
    /// The key is not active, or is quarantined.
    SignerKey = "signer-key",
    /// No checkpoint with enough cosignatures covers the entries that the order depends on.
    SignerNotWitnessed = "signer-not-witnessed",
    /// Too few of the cosignatures over these entries are recent enough.
    SignerCheckpointStale = "signer-checkpoint-stale",
    /// The checkpoint doesn't fit the signer's log, or lacks a signature.
    SignerCheckpoint = "signer-checkpoint",
}

impl ErrorCode {
    /// Returns a refusal by this rule.
    pub(crate) fn refuse<T>(self, reason: impl Into<String>) -> Result<T, Refusal> {
        Err(Refusal::new(self, reason))
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}

impl FromStr for ErrorCode {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let code = Self::ALL.iter().copied().find(|code| code.id() == text);
        code.ok_or_else(|| TextError(format!("no error code is called `{text}`")))
    }
}

as_text!(ErrorCode);
