//! Every request that changes the ledger. To decide a command, only the log, the time and the
//! command itself are needed, so it contains all new ids, and what nodes and signers reported.

use crate::{
    AccountId, Amount, Asset, Bytes, ClientId, DepositId, Digest, Intent, KeyId, Network,
    ProposalId, SignerId, Timestamp, TransferId, UserId, WalletId,
    account::NameRequested,
    approval_key::VoteEvidence,
    approval_message::Vote,
    attestation::Attestation,
    clients,
    deposit::{BlockRef, DepositSeen},
    freeze,
    governance::{Initialized, LogRolledBack},
    key::{
        BackedUp, CeremonyPlan, Confirmed, Cosigner, CosignerProven, EpochConfirmed, Halted,
        KeyChange, Proven, Quarantined, RecoveryDrilled, RoundPublished,
    },
    labels::LabelTarget,
    lists,
    policy::{Label, Policy},
    price,
    proposal::Subject,
    reconciliation::{DiscrepancyFound, DiscrepancyResolved},
    reserves, screening, signer, subjects,
    transfer::{self, AttemptAuthorized, AttemptRefused, AttemptSigned},
    wallet::{AddressDerived, OutPoint, Tier, Utxo},
};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Command {
    // The log.
    /// Starts the log with its governance configuration.
    Initialize(Initialized),
    /// Continues the log after its last entry, although signers have read later entries, which are
    /// lost. A quorum has signed that.
    RollBackLog(LogRolledBack),

    // Proposals.
    /// Asks a quorum about `subject`. Transfers, keys and changes of key shares have commands of
    /// their own.
    Propose { proposal: ProposalId, subject: Subject, initiator: UserId, expires_at: Timestamp },
    /// Records that a user approved or rejected a proposal.
    CastVote {
        proposal: ProposalId,
        vote: Vote,
        approver: UserId,
        /// The approver's public key.
        key: Bytes,
        /// Proves that the approver signed the statement.
        evidence: VoteEvidence,
    },
    /// Records that a user approved several transfers and book transfers with one signature.
    BulkApprove {
        /// In the statement's order.
        proposals: Vec<ProposalId>,
        approver: UserId,
        /// The approver's public key.
        key: Bytes,
        /// Proves that the approver signed the statement about all of them. The events don't repeat it.
        evidence: VoteEvidence,
    },
    /// Withdraws a proposal, and the request that it is about.
    CancelProposal { proposal: ProposalId, user: UserId },
    /// Closes a proposal whose time is over, or that too few users can still approve. Also closes
    /// the request that it is about.
    ExpireProposal { proposal: ProposalId },

    // The policy.
    /// Puts an approved policy in force, after the time in which officers can veto it.
    EnactPolicy { proposal: ProposalId },
    /// An officer stops an approved policy before it is in force.
    VetoProposal { proposal: ProposalId, user: UserId },
    /// An officer puts a stricter policy in force at once, without a quorum.
    TightenPolicy { policy: Policy, user: UserId },

    // New keys.
    /// Asks the governing quorum for a new key.
    RequestKey {
        proposal: ProposalId,
        plan: CeremonyPlan,
        /// For a multisig key: the cosigners besides the plan's participants.
        cosigners: Vec<Cosigner>,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Records the message that a participant sent to all others in a round of a ceremony.
    PublishRound { key: KeyId, published: RoundPublished },
    /// Records the public key that a participant computed at the end of its ceremony.
    ConfirmKey { key: KeyId, confirmed: Confirmed },
    /// Records that one cosigner of a multisig key can sign. The caller has verified the signature.
    ProveCosigner { key: KeyId, proven: CosignerProven },
    /// Records that a key can sign. The caller has verified the signatures.
    ProveKey { key: KeyId, proven: Proven },
    /// Ends a ceremony without a key.
    FailCeremony { key: KeyId, reason: String },

    // Changes of key shares.
    /// Asks the governing quorum for new shares of a key, which other signers may hold.
    RequestKeyChange {
        proposal: ProposalId,
        change: KeyChange,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// Records that a participant has its new share.
    ConfirmEpoch { key: KeyId, confirmed: EpochConfirmed },
    /// Starts an approved change of shares again, because an attempt failed.
    RetryKeyChange {
        key: KeyId,
        /// The participants that help a joining signer to get its share this time.
        helpers: Vec<SignerId>,
        reason: String,
    },
    /// Ends a change of shares. The old shares stay in use.
    FailKeyChange { key: KeyId, reason: String },

    // Backups and quarantines of keys.
    /// Records that a signer split its share of the key among officers. The caller has checked, with
    /// the key's public package, that it was the right share.
    BackUpKey { key: KeyId, backed_up: BackedUp },
    /// Records that officers restored a share for practice.
    DrillKey { key: KeyId, drilled: RecoveryDrilled },
    /// The server stops all use of a key, because a signer sent something invalid while the key
    /// signed or its shares changed.
    QuarantineKey { key: KeyId, quarantined: Quarantined },
    /// An officer stops all use of a key at once.
    HaltKey { key: KeyId, halted: Halted },

    // Signers.
    /// Records that the server reached a signer, and what the signer runs.
    ReachSigner { signer: SignerId, report: signer::BuildReport },
    /// Records that the server could not reach a signer.
    LoseSigner { signer: SignerId, reason: String },
    /// Records the responses that custodians brought from an offline signer.
    RecordOfflineSession(signer::OfflineSessionCompleted),
    /// An officer stops all work with a signer at once.
    QuarantineSigner { signer: SignerId, quarantined: signer::Quarantined },

    // Accounts and wallets.
    /// Opens a client's account for one asset.
    OpenAccount { account: AccountId, client: ClientId, asset: Asset, user: UserId },
    /// Records that a supervisor asked for the name of an account's client.
    RequestName { account: AccountId, requested: NameRequested },
    /// Creates a wallet on one network.
    CreateWallet {
        wallet: WalletId,
        network: Network,
        /// Refused if the key already signs for another wallet.
        key: KeyId,
        tier: Tier,
        user: UserId,
    },
    /// Adds the wallet's next address, which the caller has derived from the wallet's key.
    DeriveAddress { wallet: WalletId, derived: AddressDerived },
    /// Retires the key of a rotated wallet in which nothing is worth a sweep any more.
    RetireKey { wallet: WalletId },
    /// Gives a wallet, a signer, a client or an account a label, without a quorum.
    ChangeLabel { labeled: LabelTarget, label: Label, user: UserId },

    // Transfers, until they are approved.
    /// Asks for a payment. The policy decides who must approve it.
    RequestTransfer {
        intent: Intent,
        proposal: ProposalId,
        initiator: UserId,
        expires_at: Timestamp,
    },
    /// The server asks a quorum to refill a wallet of ours that runs low.
    RequestRefill {
        intent: Intent,
        /// The wallet that receives the refill.
        to: WalletId,
        proposal: ProposalId,
        expires_at: Timestamp,
    },
    /// Moves funds within a wallet, or to its successor. The cost counts on the day of this
    /// decision.
    RequestInternalTransfer(transfer::InternalRequested),
    /// Asks users to approve a transfer that compliance has cleared.
    ClearTransfer { transfer: TransferId },
    /// Refuses a transfer that no signer knows yet, because compliance refuses it, or because the
    /// policy in force does.
    RefuseTransfer { transfer: TransferId },
    /// Ends a transfer that compliance hasn't cleared in time.
    ExpireTransfer { transfer: TransferId },
    /// Withdraws a transfer that compliance hasn't cleared, or that is approved and has no transaction yet.
    CancelTransfer { transfer: TransferId, user: UserId },
    /// An officer stops a transfer that no signer knows yet.
    StopTransfer { transfer: TransferId, stopped: transfer::Stopped },

    // Transactions of a transfer.
    /// Reserves funds, and records a transaction that the server may then show to signers.
    AuthorizeAttempt { transfer: TransferId, attempt: AttemptAuthorized, spends: Spends },
    /// Like [`Self::AuthorizeAttempt`], for the first attempt of a new batch, which pays several approved transfers.
    AuthorizeBatch {
        batch: TransferId,
        members: Vec<TransferId>,
        attempt: AttemptAuthorized,
        utxos: Vec<OutPoint>,
    },
    /// Records a cancellation or a CPFP child, which the server may then show to signers.
    AuthorizeReturn { transfer: TransferId, returned: transfer::ReturnAuthorized },
    /// Records that a signer refused to sign a transaction.
    RecordRefusal { transfer: TransferId, refused: AttemptRefused },
    /// Records a cosigner's partial signature, which the caller has verified.
    RecordPartial { transfer: TransferId, partial: transfer::PartiallySigned },
    /// Records the complete signed transaction.
    RecordSigned { transfer: TransferId, signed: AttemptSigned },
    /// Records a transaction that the network has, but the log lacks or has with other signatures.
    /// The caller has verified it.
    RecordFound { transfer: TransferId, attempt: transfer::AttemptFound },
    /// Records that a node accepted the transaction.
    RecordBroadcast { transfer: TransferId, attempt: u32 },

    // The outcome of a transfer.
    /// Records that the payment is final.
    ConfirmTransfer {
        transfer: TransferId,
        confirmed: transfer::Confirmed,
        /// The UTXOs that came back to the wallet.
        change: Vec<Utxo>,
    },
    /// Records that a reorg removed the block of a confirmed payment.
    RevertTransfer { transfer: TransferId },
    /// Records that no reorg is expected to undo a confirmed payment any more.
    FinalizeTransfer { transfer: TransferId },
    /// Ends a transfer without a payment, while no complete signature can exist.
    FailTransfer {
        transfer: TransferId,
        reason: String,
        /// From every signer that was chosen for an attempt, because each of them could have signed.
        abstentions: Vec<transfer::Abstention>,
    },
    /// Ends a transfer whose transaction failed on its chain, and still cost a fee.
    FailTransferOnChain {
        transfer: TransferId,
        attempt: u32,
        block: BlockRef,
        fee: Amount,
        reason: String,
    },
    /// Ends a transfer whose transactions have all expired. The caller has checked that none of them
    /// is on the chain.
    ExpireAttempts { transfer: TransferId, expired: transfer::AttemptsExpired },
    /// Ends a transfer whose cancellation is final.
    ConfirmCancellation {
        transfer: TransferId,
        canceled_on_chain: transfer::CanceledOnChain,
        /// The UTXOs that came back to the wallet.
        change: Vec<Utxo>,
    },

    // Deposits.
    /// Records a deposit that is in a block.
    SeeDeposit {
        /// Computed from the deposit's place on its chain, by [`DepositId::derive`].
        deposit: DepositId,
        seen: DepositSeen,
    },
    /// Credits a deposit, if it has enough confirmations.
    CreditDeposit {
        deposit: DepositId,
        /// The number of blocks from the deposit's block to the newest one, including both.
        confirmations: u32,
    },
    /// Records that a reorg removed a deposit's block.
    RevertDeposit { deposit: DepositId },

    // Freezes, prices and compliance.
    /// An officer stops payments at once.
    Freeze(freeze::Set),
    /// Records a price from the policy's source.
    QuotePrice(price::Quoted),
    /// Records the compliance server's response about a transfer, a deposit or an address.
    RecordScreening(screening::ScreeningResult),
    /// Records what the compliance server read of a sanctions list.
    ReadList(lists::ListRead),
    /// Gives a client another status without a quorum.
    SetClientStatus(clients::ClientStatusSet),
    /// Records what the compliance server did with personal data.
    RecordSubject(subjects::Command),

    // Reconciliation.
    /// Records that two sources, such as the log and a chain, disagree.
    FindDiscrepancy(DiscrepancyFound),
    /// Records what a user found out about a discrepancy.
    ResolveDiscrepancy(DiscrepancyResolved),
    /// Records that an observer's own nodes show the same as the log.
    Observe(Attestation),

    // Proofs of reserves.
    /// Opens a proof of reserves, because the policy's schedule says so.
    OpenReserves,
    /// Fixes what each client is owed in the open epoch.
    CommitReserves(reserves::Committed),
    /// Records what wallets hold on their chain.
    CountReserves(reserves::Counted),
    /// Records that a wallet's key signed for the epoch. The caller has verified the signatures.
    ProveReserves(reserves::Proven),
    /// Closes the epoch, so that its totals can be published.
    SealReserves {
        epoch: u32,
        /// How many wallets are left out because their keys have not signed.
        unproven: usize,
        /// SHA-256 of the commitments that are published instead of totals. `None` to publish totals.
        hidden: Option<Digest>,
        user: UserId,
    },
    /// Ends the epoch without a result.
    AbortReserves(reserves::Aborted),
    /// Records what a user says about a sealed epoch.
    RemarkReserves(reserves::Remarked),
}

/// The funds of a wallet that are reserved for a transfer, so that no other transfer uses them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Spends {
    /// UTXOs, on networks that have them.
    Utxos(Vec<OutPoint>),
    /// Part of the balance, and this account nonce (Ethereum family and Starknet).
    AccountNonce(u64),
    /// Part of the balance, on networks with neither.
    Balance {
        /// Whether [`AddressPath::OMNIBUS`](crate::AddressPath::OMNIBUS) pays the network's fee, instead of
        /// the address that pays the amount.
        own_pays_fee: bool,
    },
}
