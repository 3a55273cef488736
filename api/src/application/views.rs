//! The response types that aren't projections. IDs, amounts and times are strings.
//!
//! `responses!` declares the responses to commands, which are stored with the request's
//! `Idempotency-Key` and read back on a retry. `views!` declares most of the others, which are only
//! serialized.

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, Asset,
    governance::{Cosignatures, ServiceAccount, User},
};
use strongroom_projections::Balance;
use strongroom_rpc::Liquidity;
use utoipa::ToSchema;
use uuid::Uuid;

use crate::caller::{Caller, Credential};

/// A value in the log's own JSON format.
pub type Json = serde_json::Value;

pub use strongroom_api_types::RenderedReason as Reason;

/// Declares responses. `from` adds a conversion, whose fields have their source after `=`.
macro_rules! views {
    (@one $(#[$doc:meta])* $name:ident [] {
        $($(#[$field_doc:meta])* $field:ident: $kind:ty,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, serde::Serialize, utoipa::ToSchema)]
        pub struct $name { $($(#[$field_doc])* pub $field: $kind,)* }
    };
    (@one $(#[$doc:meta])* $name:ident [$row:ty, $source:ident] {
        $($(#[$field_doc:meta])* $field:ident: $kind:ty = $value:expr,)*
    }) => {
        views! { @one $(#[$doc])* $name [] { $($(#[$field_doc])* $field: $kind,)* } }

        impl From<$row> for $name {
            fn from($source: $row) -> Self {
                Self { $($field: $value,)* }
            }
        }
    };
    ($($(#[$doc:meta])* $name:ident $(from $row:ty as $source:ident)? { $($body:tt)* })*) => {$(
        views! { @one $(#[$doc])* $name [$($row, $source)?] { $($body)* } }
    )*};
}

/// Converts a value whose serialization can't fail to JSON.
pub(super) fn json(value: &impl Serialize) -> Json {
    serde_json::to_value(value).unwrap_or_default()
}

/// Declares responses to commands. Each also has the position of the log entry.
macro_rules! responses {
    ($($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident: $kind:ty,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Serialize, Deserialize, utoipa::ToSchema)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $kind,)*
            /// The position of the log entry that records this. Null if nothing had to be recorded.
            pub position: Option<u64>,
        }
    )*};
}

responses! {
    /// The label that was set.
    LabelChanged {
        /// The labeled object, as its kind and ID.
        labeled: String,
        /// The label.
        label: String,
    }
    /// The recorded request for a client's identity.
    NameRequested {
        /// The account whose client is to be identified.
        account: String,
    }
    /// The proposed key.
    KeyRequested {
        /// The ID of the key. The key exists after the approval.
        key: String,
        /// The proposal that users must approve.
        proposal: String,
        /// When the proposal expires.
        expires_at: String,
    }
    /// The opening or closing of a channel. The wallet's signers sign it without further approval.
    ChannelMoved {
        /// The ID of the transfer that carries it out.
        transaction: String,
    }
    /// The stricter policy that is now in force.
    PolicyTightened {
        /// The policy's version.
        version: u32,
    }
    /// The freeze that is in force now.
    FreezeSet {
        /// The freeze's ID.
        freeze: String,
        /// What is frozen, in words.
        covers: String,
    }
    /// The emergency halt that is in force now.
    HaltRecorded {
        /// The halt's ID, which is also that of its freeze.
        halt: String,
    }
    /// The suspension that is in force now.
    UserSuspended {
        /// The suspension's ID, which a `reinstate` proposal names.
        suspension: String,
        /// The suspended user or service account.
        user: String,
    }
    /// The proposed refresh or reshare of a key.
    KeyChangeRequested {
        /// The key's ID.
        key: String,
        /// The proposal that users must approve.
        proposal: String,
        /// When the proposal expires.
        expires_at: String,
        /// The participants that leave, the one that joins, and those that deal its share.
        #[schema(value_type = KeyChange)]
        change: Json,
    }
    /// The quarantined signer.
    SignerQuarantined {
        /// The signer's ID.
        signer: String,
    }
    /// The transfer that was stopped.
    TransactionStopped {
        /// The transfer's ID.
        transaction: String,
    }
    /// The quarantined key.
    KeyQuarantined {
        /// The key's ID.
        key: String,
    }
    /// The recorded backup or recovery drill.
    BackupRecorded {
        /// The key's ID.
        key: String,
        /// The signer whose share was backed up.
        signer: String,
    }
    /// The recorded offline signing session.
    OfflineSessionRecorded {
        /// The signer's ID.
        signer: String,
        /// The offline session's number, starting at 1.
        offline_session: u32,
    }
    /// The cosigner whose proof of possession was recorded.
    CosignerRecorded {
        /// The key's ID.
        key: String,
        /// The cosigner's position in the key's descriptor, starting at 1.
        place: u16,
    }
    /// The recorded screening result.
    ScreeningRecorded {
        /// The subject of the screening.
        about: String,
        /// The check that was performed.
        check: String,
        /// `clear`, `refuse` or `waiting`.
        verdict: String,
    }
    /// The recorded update of a sanctions list.
    ListRecorded {
        /// The list's name.
        list: String,
        /// The number of changes from the same file that must still follow.
        remaining_changes: u64,
    }
    /// The status that was recorded.
    ClientStatusSet {
        /// The client's ID.
        client: String,
        /// `active` or `closed`.
        status: String,
    }
    /// The recorded action on personal data.
    ErasureRecorded {
        /// When the compliance server did it.
        done_at: String,
    }
    /// The attestation that was accepted.
    AttestationRecorded {
        /// When the observer signed it.
        signed_at: String,
    }
    /// The discrepancy that was explained.
    DiscrepancyResolved {
        /// The discrepancy's ID.
        discrepancy: String,
    }
    /// The proof of reserves that was sealed or aborted.
    ReservesClosed {
        /// The proof's number.
        epoch: u32,
    }
    /// The proof of reserves whose remark was recorded.
    ReservesRemarked {
        /// The proof's number.
        epoch: u32,
    }
}

views! {
    /// The proof-of-possession message for the cosigners of a multisig key.
    CosignerMessage {
        /// The key's ID.
        key: String,
        /// The key's epoch. It starts at 1, and increases whenever the key gets new shares.
        epoch: u32,
        /// Whether all cosigners have proved possession of their keys.
        proven: bool,
        /// The output descriptor (BIP 380), with all public keys and the threshold.
        descriptor: String,
        /// All parties that can sign.
        cosigners: Vec<KeyCosigner>,
        /// The message that each cosigner signs. `strongroom-signer multisig prove` also displays
        /// it.
        message: String,
    }
    /// A party that can sign with a multisig key.
    KeyCosigner {
        /// The cosigner's position in the key's descriptor, starting at 1.
        place: u16,
        /// The cosigner's name, if it isn't a signer.
        name: Option<String>,
        /// The signer that holds the cosigner's key, if one does.
        signer: Option<String>,
        /// The cosigner's extended public key with its origin (BIP 380).
        key: String,
        /// Whether the cosigner has proved possession of its key.
        proven: bool,
    }
    /// The output descriptors with which other software can watch a multisig wallet, or recover it
    /// without Strongroom.
    WalletDescriptor {
        /// The wallet's ID.
        wallet: String,
        /// The wallet's network.
        network: String,
        /// The multipath descriptor (BIP 389) of all of the wallet's addresses.
        descriptor: String,
        /// The descriptor of the deposit addresses, for software without BIP 389 support.
        deposit: String,
        /// The descriptor of the change addresses.
        change: String,
    }
    /// The liquidity of the wallet's own Lightning node, in satoshis.
    NodeLiquidity from Liquidity as liquidity {
        /// The node's public key.
        node: String = liquidity.node.to_string(),
        /// The Bitcoin address that funds the node.
        funding: String = liquidity.funding.to_string(),
        /// The node's total balance.
        total: String = liquidity.total.to_string(),
        /// The node's balance in channels.
        in_channels: String = liquidity.in_channels.to_string(),
        /// The funds that are still returning from closed channels.
        in_limbo: String = liquidity.in_limbo.to_string(),
        /// The current outbound liquidity.
        can_send: String = liquidity.can_send.to_string(),
        /// The current inbound liquidity.
        can_receive: String = liquidity.can_receive.to_string(),
    }
    /// A payment to a deposit address that is still in the mempool, and may never confirm.
    UnconfirmedDeposit {
        /// The ID that the deposit will have if this transaction confirms.
        id: Uuid,
        /// Always `unconfirmed_deposit`.
        #[schema(example = "unconfirmed_deposit")]
        object: &'static str,
        /// Always `unconfirmed`.
        #[schema(example = "unconfirmed")]
        state: String,
        /// The receiving wallet.
        wallet_id: Uuid,
        /// The account that owns the address.
        account_id: Uuid,
        /// The receiving address.
        address: String,
        /// The asset being paid.
        asset: String,
        /// The amount in base units.
        amount: String,
        /// The amount in whole coins.
        #[schema(example = "0.50000000")]
        amount_decimal: Option<String>,
        /// The output, as `txid:vout`.
        locator: String,
    }
    /// The usage of a velocity limit by one group of transfers.
    LimitUsed {
        /// The rule of the policy that sets the limit.
        rule: String,
        /// The length of the time window, in seconds. It ends now.
        window_s: u64,
        /// How transfers are grouped: by `wallet`, `client`, `destination` or `initiator`, or `all`
        /// together.
        per: String,
        /// The ID of the wallet, client or initiator, or the destination's address.
        subject: Option<String>,
        /// The subject's label.
        label: Option<String>,
        /// The usage within the window.
        used: String,
        /// The limit.
        max: String,
        /// The unit of `used` and `max`: base units of an asset, minor units of a currency, or
        /// `transfers`.
        unit: String,
        /// Whether `used` is too low, because some transfers have no price.
        is_incomplete: bool,
    }
    /// An object that matches a search.
    SearchResult {
        /// The object's type: `transaction`, `deposit`, `proposal`, `client`, `account`, `wallet`,
        /// `key`, `signer`, `freeze` or `destination`.
        kind: String,
        /// The object's ID, or a destination's address.
        id: String,
        /// The object's label. A transfer has that of its destination, and a deposit that of its
        /// client.
        label: Option<String>,
    }
    /// An entry of the log. Its hash is SHA-256 over a zero byte and the bytes of `entry`.
    LogEntry {
        /// The entry's number in the log, starting at 1.
        position: u64,
        /// When the server wrote the entry.
        time: String,
        /// The entry's hash in the log's Merkle tree (SHA-256).
        leaf: String,
        /// The entry, exactly as it is stored and hashed.
        entry: String,
        /// A JSON array, exactly as it is stored and hashed: the command, followed by each
        /// resulting event with its stream, type and fields.
        payload: String,
    }
    /// The message that an approver signs to cast one vote.
    ApprovalMessage {
        /// Always `approval_message`.
        #[schema(example = "approval_message")]
        object: &'static str,
        /// The approval request.
        approval_id: Uuid,
        /// The only approver for whom the message is valid.
        approver_id: Uuid,
        /// The vote that the message casts: `approve` or `reject`.
        #[schema(value_type = String)]
        vote: strongroom_domain::approval_message::Vote,
        /// The message, whose UTF-8 bytes are signed. Null once the request is no longer pending.
        #[schema(example = "Strongroom asks you to approve a transfer.\n…")]
        message: Option<String>,
        /// Why the withdrawal's account can't fund it now, if the caller can vote. Show this to the
        /// approver. It isn't signed.
        warning: Option<Reason>,
    }
    /// A problem that only a human can resolve.
    Alert {
        /// The alert's ID. The same problem gets a new one if it recurs.
        id: Uuid,
        /// Always `alert`.
        #[schema(example = "alert")]
        object: &'static str,
        /// `open`, or in an event `closed` once the cause is gone.
        #[schema(example = "open")]
        state: &'static str,
        /// The background job that can't continue.
        job: String,
        /// The job's item, or the service that several items wait for.
        subject: String,
        /// The role of the users who can resolve it.
        role: String,
        /// When the alert opened.
        #[schema(format = DateTime)]
        created_at: String,
        /// When it opened or closed.
        #[schema(format = DateTime)]
        updated_at: String,
        /// What is wrong, and what to do. Null in events.
        #[schema(value_type = Option<AlertDetails>)]
        unverified: AlertDetails,
    }
    /// The explanation of an alert.
    AlertDetails {
        /// The labels of the signers that `subject` names.
        label: Option<String>,
        /// What is wrong.
        reason: Reason,
        /// What a human should do.
        action: String,
        /// The number of items that wait.
        items: u64,
    }
    /// A page of log entries.
    LogEntryPage {
        /// The entries, oldest first.
        items: Vec<LogEntry>,
        /// The value of `after` for the next page, if more entries are already available.
        next: Option<u64>,
        /// The value of `after` with which to continue, now or later.
        cursor: u64,
    }
    /// The work that involves air-gapped signers.
    OfflineWork {
        /// Everything that is approved or due, and unfinished.
        items: Vec<OfflineWorkItem>,
    }
    /// Something unfinished in which air-gapped signers take part.
    OfflineWorkItem {
        /// `transaction`, `key_ceremony`, `proof_of_possession`, `proof_of_reserves` or `signer_test`.
        kind: String,
        /// The ID of the transaction, key, wallet or signer.
        subject: String,
        /// `ready`: it waits for offline sessions. `preparing`: the server is working on it, so ask
        /// again shortly. `blocked`: it waits for something else.
        state: String,
        /// The air-gapped signers that it waits for. Empty unless it is ready.
        signers: Vec<String>,
        /// How many more signatures a ready transaction or proof of reserves needs.
        signatures_needed: Option<u16>,
        /// Why it is blocked.
        reason: Option<Reason>,
    }
    /// The data to export to an air-gapped signer, besides the log entries.
    OfflineSessionMedium {
        /// The signer's ID.
        signer: String,
        /// The last entry that the signer has read. The export begins with the next one.
        after: u64,
        /// Signed checkpoints of the log, oldest first.
        checkpoints: Vec<String>,
    }
    /// The log's newest entry.
    LogHead {
        /// The entry's number in the log, starting at 1.
        position: u64,
        /// The entry's hash in the log's Merkle tree (SHA-256).
        leaf: String,
    }
    /// The newest checkpoint. A checkpoint is a hash of all entries so far, signed by several
    /// witnesses.
    Checkpoint {
        /// The log's name in the checkpoint.
        origin: String,
        /// How many entries the checkpoint covers.
        size: u64,
        /// The root of the log's Merkle tree at this size.
        root: String,
        /// How many entries the log has.
        entries: u64,
        /// How many seconds ago enough witnesses had signed the checkpoint.
        age_s: u64,
        /// The witnesses that signed the checkpoint.
        cosigned_by: Vec<String>,
        /// The witnesses that failed to sign at the last request.
        silent: Vec<SilentWitness>,
        /// When each witness last signed, if it has since the server started.
        responses: Vec<LastWitnessResponse>,
        /// Why there is no newer checkpoint, if the last attempt failed.
        trouble: Option<Reason>,
    }
    /// When a witness last signed a checkpoint.
    LastWitnessResponse {
        /// The witness's name.
        name: String,
        /// The time since its last signature, in seconds.
        age_s: u64,
    }
    /// A witness that failed to sign at the last request.
    SilentWitness {
        /// The witness's name.
        name: String,
        /// The witness's error, or why it couldn't be reached.
        reason: Reason,
    }
    /// The status of reconciliation with the blockchains.
    ReconciliationStatus {
        /// Funds at our addresses that the ledger lacks and that couldn't be credited, at most
        /// 1,000 per network.
        surpluses: Vec<Surplus>,
        /// The networks that have a node, and the server's own projections.
        comparisons: Vec<Comparison>,
        /// The contracts that, since the server started, have paid our addresses in tokens that the
        /// policy doesn't admit, or in NFTs for which the client has no account. No account is
        /// credited. Most are spam or scams.
        ignored_tokens: Vec<IgnoredToken>,
        /// The service accounts that compare the log with chain nodes of their own.
        observers: Vec<ObserverStatus>,
        /// The networks on which the server can't read some blocks, so that deposits may be
        /// missing.
        unread_blocks: Vec<UnreadBlocks>,
    }
    /// Funds at one of our addresses that belong to no account.
    Surplus {
        /// The wallet that owns the address.
        wallet: String,
        /// The asset held.
        asset: String,
        /// The address that holds the funds.
        address: String,
        /// The UTXO as `txid:vout`, on networks that have them.
        #[schema(example = "6f1c0f5d0f7f6a5b8c9d2e3f4a5b6c7d8e9f0a1b2c3d4e5f60718293a4b5c6d7:0")]
        utxo: Option<String>,
        /// The amount in base units.
        amount: String,
        /// Why the funds weren't credited.
        reason: Reason,
    }
    /// A service account with the observer role.
    ObserverStatus {
        /// The service account's ID.
        service_account: String,
        /// The time of its latest log entry. An observer writes none while nothing awaits its
        /// attestation.
        last_entry_at: Option<String>,
    }
    /// Blocks that the server can't read.
    UnreadBlocks {
        /// The blocks' network.
        network: String,
        /// The number of blocks and the first of them, or what is wrong with the node.
        reason: Reason,
    }
    /// The block that the server will rescan.
    BlockQueued {
        /// The block's network.
        network: String,
        /// The block's height.
        height: u64,
    }
    /// A token that is ignored.
    IgnoredToken {
        /// The token's network.
        network: String,
        /// The token's contract.
        contract: String,
    }
    /// The reconciliation status of one network, or of the projections.
    Comparison {
        /// The network, or `read model` for the server's own projections.
        subject: String,
        /// When the server last compared it.
        compared_at: Option<String>,
        /// What the next comparison is waiting for, its progress, or why it is failing.
        state_reason: Option<Reason>,
        /// Whether the next comparison is failing.
        fails: bool,
    }
    /// The authenticated caller.
    Me from &Caller as caller {
        /// The authentication method: `session`, `token` or `service_account`.
        via: String = caller.via.name().to_owned(),
        /// The API token's ID, if the caller used one.
        token: Option<String> = match &caller.via {
            Credential::Token(id) => Some(id.to_string()),
            Credential::Session { .. } | Credential::Guest | Credential::ServiceAccount { .. } => None,
        },
        /// The user's or the service account's ID.
        user: String = caller.user.to_string(),
        /// The caller's roles.
        roles: Vec<String> = caller.roles.iter().map(|role| role.name().to_owned()).collect(),
        /// Whether a security officer has suspended the caller. Then `roles` is empty.
        suspended: bool = caller.suspended_roles.is_some(),
        /// In a browser session: when the user last stepped up.
        stepped_up_at: Option<String> = match &caller.via {
            Credential::Session { stepped_up_at } => stepped_up_at.map(|at| at.to_string()),
            Credential::Guest | Credential::Token(_) | Credential::ServiceAccount { .. } => None,
        },
    }
    /// The two sides of accounts in double-entry bookkeeping.
    Sides from strongroom_projections::Sides as sides {
        /// The sum of all debits.
        debits: String = sides.debits.to_string(),
        /// The sum of all credits.
        credits: String = sides.credits.to_string(),
    }
    /// The trial balance of an asset.
    TrialBalance from (Asset, Balance) as asset_balance {
        /// The asset.
        asset: String = asset_balance.0.to_string(),
        /// Whether total debits equal total credits. If not, the ledger is inconsistent.
        balanced: bool = asset_balance.1.all().debits == asset_balance.1.all().credits,
        /// The sums over all accounts.
        all: Sides = asset_balance.1.all().into(),
        /// What wallets hold: debits minus credits.
        custody: Sides = asset_balance.1.custody.into(),
        /// The part of `custody` that is in warm wallets.
        warm: Sides = asset_balance.1.warm.into(),
        /// The part of `custody` that is in cold wallets.
        cold: Sides = asset_balance.1.cold.into(),
        /// What clients are owed: credits minus debits.
        clients: Sides = asset_balance.1.clients.into(),
        /// The institution's own funds in house accounts: credits minus debits.
        house: Sides = asset_balance.1.house.into(),
        /// What clients owe after a reorg has reverted their deposits: debits minus credits.
        overdraft: Sides = asset_balance.1.overdraft.into(),
        /// Network fees that the institution paid itself: debits minus credits.
        fees: Sides = asset_balance.1.fees.into(),
    }
}

// The types below are placeholders that only lend their names to OpenAPI schemas. The real schema
// of a posting is generated in `rest/projections/document.rs`.
/// A change to an account's balance.
#[derive(ToSchema)]
pub struct Posting;

// These stand for types of `domain`, whose schemas are in `rest/domain_schemas.json`.
/// A signature over an approval message.
#[derive(ToSchema)]
pub struct ApprovalEvidence;
/// A public key with which a user signs approvals.
#[derive(ToSchema)]
pub struct ApprovalKey;
/// A client's due diligence status.
#[derive(ToSchema)]
pub struct ClientStatus;
/// A change of a key's participants.
#[derive(ToSchema)]
pub struct KeyChange;
/// A policy's decision on a transfer.
#[derive(ToSchema)]
pub struct PolicyDecision;
/// A policy, as the log stores it.
#[derive(ToSchema)]
pub struct PolicyDocument;
/// The rules for the witnesses of the log.
#[derive(ToSchema)]
pub struct Witnessing;

views! {
    /// What would happen if the transfer were requested now.
    TransferPreview {
        /// The error code with which the policy would deny the transfer. Null if it could be
        /// approved.
        code: Option<String>,
        /// Why the policy would deny the transfer.
        reason: Option<Reason>,
        /// The result of each rule of the policy, who would have to approve, and how long the
        /// transfer would wait.
        #[schema(value_type = Option<PolicyDecision>)]
        decision: Option<Json>,
        /// The maximum network fee at current rates, in base units of the native asset. Null if it
        /// can't be estimated now.
        #[schema(value_type = Option<String>, example = "1540")]
        fee: Option<Amount>,
        /// Why `fee` is null.
        fee_unknown_reason: Option<Reason>,
        /// The transfer's max fee: that of the request, or the one that the server would choose
        /// now.
        #[schema(value_type = String, example = "4620")]
        max_fee: Amount,
    }
    /// A party that can sign for a multisig wallet.
    Cosigning {
        /// The cosigner's position in the wallet's descriptor, starting at 1.
        place: usize,
        /// The cosigner's name, if it isn't a signer.
        name: Option<String>,
        /// The signer that holds the cosigner's key, if one does.
        signer: Option<String>,
        /// Whether the cosigner has signed the newest attempt.
        signed: bool,
    }
    /// A transaction of a multisig wallet that cosigners can sign.
    UnfinishedPsbt {
        /// The transfer's ID.
        transaction: String,
        /// The number of the attempt.
        attempt: u32,
        /// How many cosigners must sign.
        threshold: usize,
        /// The transaction with all signatures so far, as a PSBT in base64 (BIP 174).
        psbt: String,
        /// Who can sign, and who has.
        cosigners: Vec<Cosigning>,
    }
    /// The message that approves several proposals with one signature.
    BulkApprovalMessage {
        /// The user who would sign the message.
        approver: String,
        /// The proposals that the message lists, in the same order.
        proposals: Vec<String>,
        /// The exact message to sign. Null if it would list no proposal.
        approval_message: Option<String>,
        /// The requested proposals that the message omits.
        left_out: Vec<LeftOutProposal>,
    }
    /// The outcome for each proposal of a bulk approval.
    BulkApprovalResult {
        /// The user who approved.
        approver: String,
        /// The proposals whose approval was recorded.
        approved: Vec<String>,
        /// The proposals in `approved` that have now reached their quorum.
        quorums_reached: Vec<String>,
        /// The proposals whose approval was not recorded.
        left_out: Vec<LeftOutProposal>,
        /// The position of the log entry that records this. Null if all proposals were left out.
        position: Option<u64>,
    }
    /// A proposal that the caller can't approve together with the others.
    LeftOutProposal {
        /// The proposal's ID.
        proposal: String,
        /// The error code of the refusal.
        code: String,
        /// Why the approval is refused.
        reason: Reason,
    }
    /// All users and service accounts.
    Users {
        /// All users.
        users: Vec<UserView>,
        /// All service accounts.
        service_accounts: Vec<ServiceAccountView>,
        /// The witnesses that cosign the log besides the signers, and how many seconds a
        /// cosignature stays valid.
        #[schema(value_type = Witnessing)]
        witnessing: Json,
        /// How many witnesses keys need, and how many may be unavailable.
        cosignatures: Vec<CosignaturesNeeded>,
    }
    /// How many witnesses must sign the log before signers use a key.
    CosignaturesNeeded from Cosignatures as cosignatures {
        /// The signing threshold of the keys to which this applies.
        threshold: u16 = cosignatures.threshold,
        /// How many witnesses must sign.
        needed: u64 = u64::try_from(cosignatures.needed).unwrap_or(u64::MAX),
        /// How many witnesses may be unavailable.
        spare: u64 = u64::try_from(cosignatures.spare).unwrap_or(u64::MAX),
    }
    /// A user.
    UserView from &User as row {
        /// The user's ID.
        user: String = row.id.to_string(),
        /// The user's name, if one is stored. The log has none.
        name: Option<String> = None,
        /// The user's roles.
        roles: Vec<String> = row.roles.iter().map(|role| role.name().to_owned()).collect(),
        /// The groups of approvers to which the user belongs.
        groups: Vec<String> = row.groups.iter().map(ToString::to_string).collect(),
        /// The public keys with which the user signs approvals.
        #[schema(value_type = Vec<ApprovalKey>)]
        approval_keys: Json = json(&row.approval_keys),
        /// Whether the user was invited to sign in, and hasn't done so yet.
        invited: bool = row.invitation.is_some(),
        /// Whether the user has created a passkey to sign in with.
        has_passkey: bool = false,
        /// Whether a security officer has suspended the user.
        suspended: bool = false,
        /// Whether this is an auto-approver, which votes only on transfers.
        auto_approver: bool = row.auto_approver,
    }
    /// A service account that sends signed requests.
    ServiceAccountView from &ServiceAccount as row {
        /// The service account's ID.
        service_account: String = row.id.to_string(),
        /// The service account's roles.
        roles: Vec<String> = row.roles.iter().map(|role| role.name().to_owned()).collect(),
        /// The operations to which the service account is restricted. If empty, it may use all that
        /// its roles allow.
        scopes: Vec<String> = row.scopes.iter().map(ToString::to_string).collect(),
        /// The IP ranges from which the service account may send requests.
        networks: Vec<String> = row.networks.clone(),
        /// Whether a security officer has suspended the service account.
        suspended: bool = false,
        /// When the service account expires.
        expires_at: String = row.expires_at.to_string(),
    }
    /// An emergency halt that is in force.
    EmergencyHalt {
        /// The halt's ID. Once it is recorded, this is also the ID of its freeze.
        halt: String,
        /// The security officer who signed it.
        officer: String,
        /// The reason that the officer gave.
        reason: String,
        /// Null if the log has recorded the halt. Otherwise, the unverified halt as a signer
        /// reports it, for a `lift_unrecorded_halts` proposal.
        #[schema(value_type = Option<Object>)]
        unrecorded: Option<Json>,
    }
    /// A suspension that is in force.
    Suspension {
        /// The suspension's ID, which a `reinstate` proposal names.
        suspension: String,
        /// The suspended user or service account.
        user: String,
        /// The security officer who imposed it.
        officer: String,
        /// The reason that the officer gave.
        reason: String,
        /// When it took effect.
        suspended_at: String,
        /// The open proposals that would lift it.
        #[schema(value_type = Vec<uuid::Uuid>)]
        reinstatements: Vec<String>,
        /// The subject of a `users` proposal that would remove or demote the officer. Suspended
        /// approvers can vote on it. Null if the officer has lost the role already.
        #[schema(value_type = Option<Object>)]
        officer_demotion: Option<Json>,
        /// The open proposals that would remove or demote the officer.
        #[schema(value_type = Vec<uuid::Uuid>)]
        officer_removals: Vec<String>,
    }
    /// A condition that currently blocks withdrawals.
    Interruption {
        /// What it blocks: every transfer, or those of a wallet, a client or a destination.
        covers: String,
        /// The label of the wallet, client or destination.
        label: Option<String>,
        /// Whether it blocks all withdrawals.
        everything: bool,
        /// The cause.
        reason: Reason,
    }
    /// The counts of failed commands and requests.
    Failures {
        /// The failed commands since the server started, by cause.
        commands: Vec<FailedCommands>,
        /// The refused requests since the server started. GraphQL fields aren't counted.
        requests: Vec<RefusedRequests>,
    }
    /// The commands that failed for one cause.
    FailedCommands {
        /// The error code, or the kind of failure, such as `conflict`.
        code: String,
        /// The number of commands.
        count: u64,
    }
    /// Refused requests with the same HTTP status.
    RefusedRequests {
        /// The HTTP status, such as 401 for an unauthenticated caller or 403 for an unauthorized
        /// one.
        status: u16,
        /// The number of requests.
        count: u64,
    }
}
