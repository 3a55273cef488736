//! [`Command`], the list of every request that can append to the event log.
//!
//! Each log entry stores its command, and signers and auditors decide it again with
//! [`crate::decide`]. The result may depend only on the log, the timestamp and the command, so a
//! command carries all new IDs and everything that nodes and signers reported.
//!
//! A *proposal* is a request that needs a quorum's approval, and an *attempt* is one of a
//! transfer's candidate transactions. An *epoch* numbers either a key's current set of shares or a
//! proof of reserves.

use crate::aggregates::{
    approvals::{
        approval_key::VoteEvidence,
        proposal::{self, Subject},
        vote::Vote,
    },
    assurance::{
        attestation::{Attestation, AttestedFact, ChainClaim},
        gate::SignedGateEvent,
        reconciliation::{DiscrepancyFound, DiscrepancyResolved},
        reserves,
        scan::SignedScans,
    },
    compliance::{clients, data_subjects, sanctions_lists, screening},
    governance::{Initialized, LogRolledBack, UserSuspended},
    keys::{
        key::{
            BackedUp, CeremonyPlan, Confirmed, Cosigner, CosignerProven, EpochConfirmed, Halted,
            KeyChange, Proven, Quarantined, RecoveryDrilled, RoundPublished,
        },
        signer,
    },
    ledger::{
        account::{AccountKind, NameRequested},
        deposit::{BlockRef, DepositSeen},
        wallet::{AddressDerived, PlannedWallet, Spends, Tier, Utxo},
    },
    policy::Policy,
    transfers::{
        freeze,
        intent::Intent,
        price,
        signed_order::{Order, SignedOrder},
        transfer::{self, AttemptAuthorized, AttemptRefused, AttemptSigned},
    },
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_primitives::{
    AccountId, Address, Amount, Asset, Bytes, ClientId, DepositId, Digest, KeyId, Label,
    LabelTarget, Network, OutPoint, Pool, PoolKind, ProposalId, Reason, SignerId, Timestamp,
    TransferId, UserId, WalletId,
};

/// A request to change the state, which [`crate::decide`] turns into events or refuses.
///
/// Several fields recur. `user` is the user who performs the action. In a command that opens a
/// proposal, `proposal` is the new proposal's ID, `initiator` is the user who makes it and can't
/// vote on it, and `expires_at` is the deadline for votes. Fields such as `confirmed` or `signed`
/// hold the event to record.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    // The log.
    /// Creates the log's genesis entry, with the initial governance configuration.
    Initialize(Initialized),
    /// Continues the log from its last entry, although signers have seen later entries that were
    /// lost. Carries a quorum's signatures.
    RollBackLog(LogRolledBack),

    // Proposals.
    /// Opens a proposal about `subject`. Transfers, new keys and changes of key shares have their
    /// own commands.
    Propose { proposal: ProposalId, subject: Subject, initiator: UserId, expires_at: Timestamp },
    /// Records that an order for a book transfer was refused, so that it can never be posted.
    BlockBookTransfer(proposal::Blocked),
    /// Records that a user approved or rejected a proposal.
    CastVote {
        proposal: ProposalId,
        vote: Vote,
        approver: UserId,
        /// The public key of the approval key that signed.
        key: Bytes,
        /// The signature over the approval message.
        evidence: VoteEvidence,
    },
    /// Records that a user approved several transfers and book transfers with one signature.
    BulkApprove {
        /// The proposals, in the order of the approval message.
        proposals: Vec<ProposalId>,
        approver: UserId,
        /// The public key of the approval key that signed.
        key: Bytes,
        /// The signature over the bulk approval message. The resulting events don't repeat it.
        evidence: VoteEvidence,
    },
    /// Withdraws a proposal, and the request that it is about.
    CancelProposal { proposal: ProposalId, user: UserId },
    /// Closes a proposal that has expired or can no longer reach its quorum, and the request that
    /// it is about.
    ExpireProposal { proposal: ProposalId },

    // The veto period, and the policy.
    /// Carries out an approved change once its veto period has passed.
    EnactProposal { proposal: ProposalId },
    /// A security officer vetoes an approved change before it takes effect.
    VetoProposal { proposal: ProposalId, user: UserId },
    /// A security officer activates a stricter policy immediately, without a quorum.
    TightenPolicy { policy: Policy, user: UserId },

    // Users.
    /// A security officer suspends a user or service account immediately.
    SuspendUser(UserSuspended),

    // New keys.
    /// Opens a proposal to generate a new key in a key ceremony.
    RequestKey {
        proposal: ProposalId,
        plan: CeremonyPlan,
        /// For a multisig key, the cosigners in addition to the plan's participants.
        cosigners: Vec<Cosigner>,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Records a participant's broadcast message for one round of a ceremony.
    PublishRound { key: KeyId, published: RoundPublished },
    /// Records the public key that a participant computed at the end of its ceremony.
    ConfirmKey { key: KeyId, confirmed: Confirmed },
    /// Records the proof of possession of one cosigner of a multisig key. The caller has verified
    /// the signature.
    ProveCosigner { key: KeyId, proven: CosignerProven },
    /// Records a key's proof of possession, which shows that it can sign, and creates the wallet
    /// that was requested with the key, if any. The caller has verified the signatures.
    ProveKey { key: KeyId, proven: Proven },
    /// Restarts an approved DKG after a participant has lost its protocol state.
    RetryCeremony { key: KeyId, reason: Reason },
    /// Ends a ceremony that failed to produce a key.
    FailCeremony { key: KeyId, reason: Reason },

    // Changes of key shares.
    /// Opens a proposal to refresh a key's shares, or to reshare it among different signers.
    RequestKeyChange {
        proposal: ProposalId,
        change: KeyChange,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Records that a participant has stored its new share.
    ConfirmEpoch { key: KeyId, confirmed: EpochConfirmed },
    /// Restarts an approved refresh or reshare after a failure.
    RetryKeyChange {
        key: KeyId,
        /// The participants that help a joining signer to compute its share this time.
        helpers: Vec<SignerId>,
        reason: Reason,
    },
    /// Abandons a refresh or reshare. The old shares stay in use.
    FailKeyChange { key: KeyId, reason: Reason },

    // Backups and quarantines of keys.
    /// Records that a signer split its key share into backup shards for security officers. The
    /// caller has verified against the key's public package that it was the right share.
    BackUpKey { key: KeyId, backed_up: BackedUp },
    /// Records a recovery drill, in which security officers tested their backup shards.
    DrillKey { key: KeyId, drilled: RecoveryDrilled },
    /// The server stops all use of a key, because a signer sent an invalid message during signing,
    /// a refresh or a reshare.
    QuarantineKey { key: KeyId, quarantined: Quarantined },
    /// A security officer stops all use of a key immediately.
    HaltKey { key: KeyId, halted: Halted },

    // Signers.
    /// Records that the server reached a signer, and the build that the signer reports running.
    ReachSigner { signer: SignerId, report: signer::BuildReport },
    /// Records that the server could not reach a signer.
    LoseSigner { signer: SignerId, reason: Reason },
    /// Records the responses that custodians brought back from an air-gapped signer.
    RecordOfflineSession(signer::OfflineSessionCompleted),
    /// A security officer stops all use of a signer immediately.
    QuarantineSigner { signer: SignerId, quarantined: signer::Quarantined },

    // Accounts and wallets.
    /// Creates a client, whose ID is derived from `external_id`. An identical command changes
    /// nothing, and a different one for the same external ID is refused.
    CreateClient {
        external_id: Label,
        kind: AccountKind,
        #[serde(default, skip_serializing_if = "PoolKind::is_omnibus")]
        pool: PoolKind,
        label: Option<Label>,
        user: UserId,
    },
    /// Opens a client account or a house account for one asset.
    OpenAccount {
        account: AccountId,
        client: ClientId,
        asset: Asset,
        kind: AccountKind,
        user: UserId,
    },
    /// Records that a regulator or an auditor requested the name of an account's client.
    RequestName { account: AccountId, requested: NameRequested },
    /// Opens one proposal for a new key and its wallet. The key's [proof](Self::ProveKey) creates
    /// the wallet.
    RequestWallet {
        proposal: ProposalId,
        plan: CeremonyPlan,
        wallet: PlannedWallet,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Creates a wallet on one network, with an existing key.
    CreateWallet {
        wallet: WalletId,
        network: Network,
        /// The wallet's key. Refused if it already belongs to another wallet.
        key: KeyId,
        tier: Tier,
        #[serde(default, skip_serializing_if = "Pool::is_omnibus")]
        pool: Pool,
        user: UserId,
    },
    /// Adds the wallet's next address, which the caller has derived from the wallet's key.
    DeriveAddress { wallet: WalletId, derived: AddressDerived },
    /// Records that a token's issuer has frozen an address, and locks the address's balance of the
    /// token in its owner's account.
    FreezeBalance { wallet: WalletId, address: Address, asset: Asset },
    /// Retires the key of a rotated wallet that has nothing left worth sweeping.
    RetireKey { wallet: WalletId },
    /// Hides an empty wallet from lists or, if `archived` is `false`, restores it.
    ArchiveWallet { wallet: WalletId, archived: bool, user: UserId },
    /// Sets the label (display name) of a wallet, a signer, a client or an account, without a
    /// quorum.
    ChangeLabel { labeled: LabelTarget, label: Label, user: UserId },

    // Transfers, until they are approved.
    /// Requests a withdrawal or a contract call. The policy determines who must approve it.
    RequestTransfer {
        intent: Intent,
        proposal: ProposalId,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Like [`Self::RequestTransfer`], but no transaction is built until [`Self::RequestSigning`].
    /// The API calls this `auto_sign: false`.
    RequestDeferredTransfer {
        intent: Intent,
        proposal: ProposalId,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Requests a withdrawal, a contract call or a book transfer that a service account has signed.
    /// With real funds, a service account can order them in no other way.
    PlaceSignedOrder(SignedOrder),
    /// Records that an order for a withdrawal or a call was refused, so that it can never be paid.
    BlockTransfer(transfer::Blocked),
    /// Lets a deferred transfer be signed as soon as it is approved. This only schedules it: the
    /// command has no signature, so a compromised server can forge it.
    RequestSigning { transfer: TransferId, user: UserId },
    /// Opens a proposal to move funds to another wallet of the same pool. If `initiator` is
    /// [`UserId::SERVER`], that wallet must be running low.
    RequestRefill {
        intent: Intent,
        /// The wallet that receives the refill.
        to: WalletId,
        proposal: ProposalId,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Lets an approved withdrawal wait for a refill, because its wallet is short.
    AwaitLiquidity { transfer: TransferId },
    /// Moves funds within a wallet, or to its successor or a colder wallet, without an approval.
    /// Its cost counts against the fee budget of the day of this entry.
    RequestInternalTransfer(transfer::InternalRequested),
    /// Opens the proposal for a transfer that has passed compliance screening.
    ClearTransfer { transfer: TransferId },
    /// Refuses a transfer that no signer has seen yet, because screening or the current policy
    /// rejects it.
    RefuseTransfer { transfer: TransferId },
    /// Ends a transfer that didn't pass screening in time.
    ExpireTransfer { transfer: TransferId },
    /// Withdraws a transfer that is pending screening, or that is approved but has no transaction
    /// yet.
    CancelTransfer { transfer: TransferId, user: UserId },
    /// A security officer stops a transfer that no signer has seen yet.
    StopTransfer { transfer: TransferId, stopped: transfer::Stopped },

    // Transactions of a transfer.
    /// Reserves the wallet's funds and records an unsigned transaction, which the server may then
    /// send to signers.
    AuthorizeAttempt { transfer: TransferId, attempt: AttemptAuthorized, spends: Spends },
    /// Like [`Self::AuthorizeAttempt`], for the first attempt of a new batch, which pays several approved transfers.
    AuthorizeBatch {
        batch: TransferId,
        members: Vec<TransferId>,
        attempt: AttemptAuthorized,
        utxos: Vec<OutPoint>,
    },
    /// Records an unsigned cancellation or CPFP child, which the server may then send to signers.
    AuthorizeReturn { transfer: TransferId, returned: transfer::ReturnAuthorized },
    /// Lets the gas station pay up to `total` above the max fee of a transfer that blocks later
    /// nonces or is being canceled. The increase counts against the fee budget of this entry's day.
    SubsidizeFee { transfer: TransferId, total: Amount },
    /// Raises the max fee of an automatic internal transfer, within the current limits of the gas
    /// station or the rotation.
    RaiseInternalMaxFee { transfer: TransferId, max_fee: Amount },
    /// Switches a transfer that has a transaction to high priority, and requests a fee bump within
    /// its max fee.
    SpeedUpTransfer { transfer: TransferId, user: UserId },
    /// Records that an overdraft blocks a transfer that has a transaction. The server may then
    /// cancel it on chain without a quorum.
    RecordUnfunded { transfer: TransferId },
    /// Records that a signer refused to sign a transaction.
    RecordRefusal { transfer: TransferId, refused: AttemptRefused },
    /// Records a cosigner's partial signature, which the caller has verified.
    RecordPartial { transfer: TransferId, partial: transfer::PartiallySigned },
    /// Records the fully signed transaction.
    RecordSigned { transfer: TransferId, signed: AttemptSigned },
    /// Records a transaction found on the network that the log lacks, or has with different
    /// signatures. The caller has verified it.
    RecordFound { transfer: TransferId, attempt: transfer::AttemptFound },
    /// Records that a node accepted the transaction.
    RecordBroadcast { transfer: TransferId, attempt: u32 },

    // The outcome of a transfer.
    /// Records that the payment has the confirmations that the policy requires.
    ConfirmTransfer {
        transfer: TransferId,
        confirmed: transfer::Confirmed,
        /// The change outputs that returned to the wallet.
        change: Vec<Utxo>,
    },
    /// Records that a reorg removed the block of a confirmed payment.
    RevertTransfer { transfer: TransferId },
    /// Records that confirmed payments are deep enough that no reorg is expected to revert them.
    FinalizeTransfers(BTreeSet<TransferId>),
    /// Ends a transfer without a payment. Allowed only while no complete signature can exist.
    FailTransfer {
        transfer: TransferId,
        reason: Reason,
        /// Signed promises never to sign the payment. Required from every signer that was selected
        /// for an attempt, because any of them could have signed.
        abstentions: Vec<transfer::Abstention>,
    },
    /// Ends a transfer whose transaction failed on chain but still cost a fee.
    FailTransferOnChain {
        transfer: TransferId,
        attempt: u32,
        block: BlockRef,
        fee: Amount,
        reason: Reason,
    },
    /// Ends a transfer whose transactions have all expired. The caller has checked that none of
    /// them is on chain.
    ExpireAttempts { transfer: TransferId, expired: transfer::AttemptsExpired },
    /// Ends a transfer whose cancellation is confirmed.
    ConfirmCancellation {
        transfer: TransferId,
        canceled_on_chain: transfer::CanceledOnChain,
        /// The outputs that returned to the wallet.
        change: Vec<Utxo>,
    },

    // Deposits.
    /// Records a deposit that the server found in a block.
    SeeDeposit {
        /// The ID that [`DepositId::derive`] computes from the deposit's on-chain location, such as
        /// `txid:vout`.
        deposit: DepositId,
        seen: DepositSeen,
    },
    /// Credits a deposit, if it has enough confirmations.
    CreditDeposit {
        deposit: DepositId,
        /// The number of blocks from the deposit's block to the chain tip, inclusive.
        confirmations: u32,
    },
    /// Records that a reorg removed a deposit's block.
    RevertDeposit { deposit: DepositId },

    // Freezes, prices and compliance.
    /// A security officer freezes transfers immediately.
    Freeze(freeze::Set),
    /// Records an emergency halt, which a security officer submitted or a signer reported.
    RecordHalt(freeze::SignedHalt),
    /// Records a price from the policy's price source.
    QuotePrice(price::Quoted),
    /// Records the compliance server's screening result for a transfer, a deposit or an address.
    RecordScreening(screening::ScreeningResult),
    /// Records that the compliance server imported a sanctions list.
    ReadList(sanctions_lists::ListRead),
    /// Changes a client's status without a quorum.
    SetClientStatus(clients::ClientStatusSet),
    /// Records the compliance server's action on personal data, such as an erasure.
    RecordSubject(data_subjects::Command),

    // Reconciliation.
    /// Records that two sources, such as the log and a chain, disagree.
    FindDiscrepancy(DiscrepancyFound),
    /// Records a user's explanation of a discrepancy.
    ResolveDiscrepancy(DiscrepancyResolved),
    /// Records an observer's attestation that its own chain nodes agree with the log.
    Observe(Attestation),
    /// Records how far an observer has compared each network's blocks with the log.
    RecordScans {
        scans: SignedScans,
        /// The networks whose scans the server leaves out, because its own node lacks their last
        /// block. A cursor never moves back, so one faulty observer must not push it past the tip.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        skipped: BTreeSet<Network>,
    },
    /// Records reorgs or transfers' outcomes for observers to attest. It posts nothing.
    RecordClaims(Vec<ChainClaim>),
    /// Withdraws the open claim that `fact` would attest.
    WithdrawClaim { fact: AttestedFact },
    /// Records the next event that a Lightning gate has signed. It posts nothing.
    RecordGateEvent(SignedGateEvent),

    // Proofs of reserves.
    /// Opens a proof of reserves that is due under the policy's schedule.
    OpenReserves,
    /// Commits to the liabilities of the open epoch: what each client is owed.
    CommitReserves(reserves::Committed),
    /// Records what wallets hold on chain.
    CountReserves(reserves::Counted),
    /// Records that a wallet's key signed for the epoch. The caller has verified the signatures.
    ProveReserves(reserves::Proven),
    /// Closes the epoch, so that its totals can be published.
    SealReserves {
        epoch: u32,
        /// The number of wallets that are excluded because their keys have not signed.
        unproven: usize,
        /// The SHA-256 of the commitments that are published instead of totals, or `None` to
        /// publish totals.
        hidden: Option<Digest>,
        user: UserId,
    },
    /// Ends the epoch without a result.
    AbortReserves(reserves::Aborted),
    /// Records a user's remark on a sealed epoch.
    RemarkReserves(reserves::Remarked),
}

impl Command {
    /// Returns the unsigned equivalent of a signed order, and any other command unchanged.
    #[must_use]
    pub fn without_order_signature(self) -> Self {
        if let Self::PlaceSignedOrder(signed) = self { Self::from_order(signed) } else { self }
    }

    /// Returns the command that places the same order without a signature.
    pub(crate) fn from_order(signed: SignedOrder) -> Self {
        let SignedOrder { order, initiator, signature: _, proposal, expires_at } = signed;
        match order {
            Order::Withdrawal { intent, is_deferred: false, .. } => {
                Self::RequestTransfer { intent: *intent, proposal, initiator, expires_at }
            }
            Order::Withdrawal { intent, is_deferred: true, .. } => {
                Self::RequestDeferredTransfer { intent: *intent, proposal, initiator, expires_at }
            }
            Order::BookTransfer(book_transfer) => {
                let subject = Subject::BookTransfer(book_transfer);
                Self::Propose { proposal, subject, initiator, expires_at }
            }
        }
    }

    /// Returns the reason that the command records, which must
    /// [fit in the log](Reason::fits_in_log). The reasons in an offline session are signed, so they
    /// are limited when the session is parsed instead.
    pub const fn reason_mut(&mut self) -> Option<&mut Reason> {
        if let Self::FailCeremony { reason, .. }
        | Self::RetryCeremony { reason, .. }
        | Self::RetryKeyChange { reason, .. }
        | Self::FailKeyChange { reason, .. }
        | Self::QuarantineKey { quarantined: Quarantined { reason, .. }, .. }
        | Self::LoseSigner { reason, .. }
        | Self::RecordRefusal { refused: AttemptRefused { reason, .. }, .. }
        | Self::BlockTransfer(transfer::Blocked { reason, .. })
        | Self::BlockBookTransfer(proposal::Blocked { reason, .. })
        | Self::FailTransfer { reason, .. }
        | Self::FailTransferOnChain { reason, .. } = self
        {
            Some(reason)
        } else {
            None
        }
    }
}

impl proposal::Approved {
    /// Returns the evidence for this approval, which a bulk approval stores in its command.
    /// `command` must come from the same log entry as the event.
    pub const fn evidence_in<'a>(&'a self, command: &'a Command) -> Option<&'a VoteEvidence> {
        if let Command::BulkApprove { evidence, .. } = command {
            return Some(evidence);
        }
        self.evidence.as_ref()
    }
}
