//! What callers get that isn't a projection. Ids, amounts and times are text.
//!
//! `responses!` declares the responses to commands. They are stored with the request's `Idempotency-Key` and read again if
//! it is repeated. `views!` declares most others, which are only written.

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, Asset,
    governance::{Cosignatures, ServiceAccount, User},
    reason::ReasonRenderer,
};
use strongroom_projections::Balance;
use strongroom_rpc::Liquidity;
use utoipa::ToSchema;
use uuid::Uuid;

use crate::caller::{Caller, Credential};

/// In the log's own JSON form.
pub type Json = serde_json::Value;

/// Why something was refused, has failed or is waiting.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Reason {
    /// A stable identifier that programs can match on. New versions can add codes.
    #[schema(example = "interrupted_by_missing_signers")]
    pub code: String,
    /// The values that the message refers to. Durations are in seconds. An amount has `asset`,
    /// `amount` in base units, and `amount_decimal`. A cause has its own `code` and `params`.
    #[schema(value_type = Object)]
    pub params: serde_json::Map<String, Json>,
    /// The explanation for humans. Its wording can change, so don't parse it.
    #[schema(example = "too few signers are available for the wallet's key: 1 of the required 2")]
    pub message: String,
}

impl Reason {
    pub(crate) fn new(renderer: &ReasonRenderer<'_>, reason: &strongroom_domain::Reason) -> Self {
        Self {
            code: reason.code().to_owned(),
            params: renderer.json_params(reason),
            message: renderer.message(reason),
        }
    }
}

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

/// `value` always has a JSON form.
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
            /// The position of the log entry that records this. Empty if nothing had to be recorded.
            pub position: Option<u64>,
        }
    )*};
}

responses! {
    /// The label that was given.
    LabelChanged {
        /// What has it: a kind and an id.
        labeled: String,
        /// The label.
        label: String,
    }
    /// The question that was recorded.
    NameRequested {
        /// The account whose client was asked for.
        account: String,
    }
    /// The key that users are asked to approve.
    KeyRequested {
        /// The id of the key. The key exists after the approval.
        key: String,
        /// The proposal that users must approve.
        proposal: String,
        /// Until when users can approve.
        expires_at: String,
    }
    /// The change of a channel. The wallet's signers sign it without further approval.
    ChannelMoved {
        /// The id of the transfer that carries it out.
        transaction: String,
    }
    /// The tighter policy that is in force now.
    PolicyTightened {
        /// The policy's number.
        version: u32,
    }
    /// The freeze that is in force now.
    FreezeSet {
        /// The freeze's id.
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
    /// The change of a key's participants that users are asked to approve.
    KeyChangeRequested {
        /// The key's id.
        key: String,
        /// The proposal that users must approve.
        proposal: String,
        /// Until when users can approve.
        expires_at: String,
        /// Which signers stop holding the key, which one joins, and which ones help it.
        #[schema(value_type = KeyChange)]
        change: Json,
    }
    /// The signer with which no other signer works any more.
    SignerQuarantined {
        /// The signer's id.
        signer: String,
    }
    /// The transfer that was stopped.
    TransactionStopped {
        /// The transfer's id.
        transaction: String,
    }
    /// The key that no signer uses any more.
    KeyQuarantined {
        /// The key's id.
        key: String,
    }
    /// The backup or test of a backup that was recorded.
    BackupRecorded {
        /// The key's id.
        key: String,
        /// The signer whose share was backed up.
        signer: String,
    }
    /// The signing session with an offline signer that was recorded.
    OfflineSessionRecorded {
        /// The signer's id.
        signer: String,
        /// The offline session's number, starting at 1.
        offline_session: u32,
    }
    /// The cosigner that has shown that it can sign.
    CosignerRecorded {
        /// The key's id.
        key: String,
        /// The cosigner's place in the key's descriptor, starting at 1.
        place: u16,
    }
    /// The response that was recorded.
    ScreeningRecorded {
        /// What the response is about.
        about: String,
        /// What was checked.
        check: String,
        /// `clear`, `refuse` or `waiting`.
        verdict: String,
    }
    /// What was recorded about a sanctions list.
    ListRecorded {
        /// The list's name.
        list: String,
        /// How many changes of the same file must follow.
        remaining_changes: u64,
    }
    /// The status that was recorded.
    ClientStatusSet {
        /// The client's id.
        client: String,
        /// `active` or `closed`.
        status: String,
    }
    /// What was recorded about personal data.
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
        /// The discrepancy's id.
        discrepancy: String,
    }
    /// The proof of reserves that was sealed or given up.
    ReservesClosed {
        /// The proof's number.
        epoch: u32,
    }
    /// The proof of reserves about which something was recorded.
    ReservesRemarked {
        /// The proof's number.
        epoch: u32,
    }
}

views! {
    /// What the cosigners of a multisig key sign to show that they can.
    CosignerMessage {
        /// The key's id.
        key: String,
        /// Counts how often the key got new shares. It starts at 1.
        epoch: u32,
        /// Whether all cosigners have shown that they can sign.
        proven: bool,
        /// All public keys and how many must sign, as a text that other wallet software understands
        /// (BIP 380).
        descriptor: String,
        /// All parties that can sign.
        cosigners: Vec<KeyCosigner>,
        /// The text that each cosigner signs. `strongroom-signer offline prove` shows it again.
        message: String,
    }
    /// A party that can sign with a multisig key.
    KeyCosigner {
        /// The cosigner's place in the key's descriptor, starting at 1.
        place: u16,
        /// The cosigner's name, if it isn't a signer.
        name: Option<String>,
        /// The signer that holds the cosigner's key, if one does.
        signer: Option<String>,
        /// The cosigner's public key, with where it comes from (BIP 380).
        key: String,
        /// Whether the cosigner has shown that it can sign.
        proven: bool,
    }
    /// All that other software needs to watch a multisig wallet, or to recover it without Strongroom.
    WalletDescriptor {
        /// The wallet's id.
        wallet: String,
        /// The blockchain on which the wallet is.
        network: String,
        /// All addresses of the wallet, as one text that other wallet software understands (BIP 389).
        descriptor: String,
        /// Only the addresses to which clients pay, for software that doesn't know BIP 389.
        deposit: String,
        /// Only the addresses that receive what is left of the wallet's own coins.
        change: String,
    }
    /// What the wallet's own Lightning node has, in satoshis.
    NodeLiquidity from Liquidity as liquidity {
        /// The node's public key.
        node: String = liquidity.node.to_string(),
        /// The Bitcoin address by which the node gets more funds.
        funding: String = liquidity.funding.to_string(),
        /// Everything that the node has.
        total: String = liquidity.total.to_string(),
        /// Its part in channels.
        in_channels: String = liquidity.in_channels.to_string(),
        /// What comes back from closed channels.
        in_limbo: String = liquidity.in_limbo.to_string(),
        /// What its channels can pay now.
        can_send: String = liquidity.can_send.to_string(),
        /// What its channels can receive now.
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
    /// How much of a limit is used by transfers that are counted together.
    LimitUsed {
        /// The rule of the policy that sets the limit.
        rule: String,
        /// The length of the time window, in seconds. It ends now.
        window_s: u64,
        /// Which transfers are counted together: those of the same `wallet`, `client`, `destination` or `initiator`, or
        /// `all`.
        per: String,
        /// Which wallet, client, destination or initiator: an id or an address.
        subject: Option<String>,
        /// What users call it.
        label: Option<String>,
        /// How much is used.
        used: String,
        /// The limit.
        max: String,
        /// The unit of both: the smallest units of an asset or a currency, or `transfers`.
        unit: String,
        /// Whether more is used, because some transfers have no price.
        is_incomplete: bool,
    }
    /// Something that a search found.
    SearchResult {
        /// What it is: `transaction`, `deposit`, `proposal`, `client`, `account`, `wallet`, `key`, `signer`, `freeze`
        /// or `destination`.
        kind: String,
        /// Its id. Of a destination, the address.
        id: String,
        /// What users call it. Of a transfer, the destination; of a deposit, the client.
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
        /// The entry, byte by byte as it is stored and hashed.
        entry: String,
        /// A JSON array, byte by byte as it is stored and hashed: the command, and then each event that followed from it,
        /// with its stream, its type and its fields.
        payload: String,
    }
    /// The text that an approver signs to cast one vote.
    ApprovalMessage {
        /// Always `approval_message`.
        #[schema(example = "approval_message")]
        object: &'static str,
        /// The approval request.
        approval_id: Uuid,
        /// The only approver for whom the text is valid.
        approver_id: Uuid,
        /// The vote that the text casts: `approve` or `reject`.
        #[schema(value_type = String)]
        vote: strongroom_domain::approval_message::Vote,
        /// The text, whose UTF-8 bytes are signed. Null once the request is no longer pending.
        #[schema(example = "Strongroom asks you to approve a transfer.\n…")]
        message: Option<String>,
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
    /// Some entries of the log.
    LogEntryPage {
        /// The entries, oldest first.
        items: Vec<LogEntry>,
        /// If there are more entries already: the value of `after` that returns them.
        next: Option<u64>,
        /// The value of `after` with which to continue, now or later.
        cursor: u64,
    }
    /// What a medium for an offline signer contains besides entries of the log.
    OfflineSessionMedium {
        /// The signer's id.
        signer: String,
        /// The signer has read this entry. The medium begins with the next one.
        after: u64,
        /// Signed checkpoints of the log, the oldest first.
        checkpoints: Vec<String>,
    }
    /// The log's newest entry.
    LogHead {
        /// The entry's number in the log, starting at 1.
        position: u64,
        /// The entry's hash in the log's Merkle tree (SHA-256).
        leaf: String,
    }
    /// The newest checkpoint. A checkpoint is a hash of all entries so far, signed by several witnesses.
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
        /// The witnesses that didn't sign when they were last asked.
        silent: Vec<SilentWitness>,
        /// When each witness last signed, if it did since the server started.
        responses: Vec<LastWitnessResponse>,
        /// Why there is no newer checkpoint, if the last attempt failed.
        trouble: Option<Reason>,
    }
    /// When a witness last signed a checkpoint.
    LastWitnessResponse {
        /// The witness's name.
        name: String,
        /// How many seconds ago.
        age_s: u64,
    }
    /// A witness that didn't sign when it was last asked.
    SilentWitness {
        /// The witness's name.
        name: String,
        /// What it returned, or why it couldn't be asked.
        reason: Reason,
    }
    /// How the server compares its records with the blockchains.
    ReconciliationStatus {
        /// Funds at our addresses that the ledger lacks and that couldn't be credited, at most 1,000 per network.
        surpluses: Vec<Surplus>,
        /// The networks that have a node, and the server's own projections.
        comparisons: Vec<Comparison>,
        /// Contracts that have paid our addresses in tokens that the policy doesn't admit, or in items in which
        /// the client has no account, since the server started. No account is credited, and most
        /// are advertising or fraud.
        ignored_tokens: Vec<IgnoredToken>,
        /// The service accounts that compare the log with chain nodes of their own.
        observers: Vec<ObserverStatus>,
        /// The networks of which the server can't read some blocks, so that deposits can be missing.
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
    /// A service account with the role observer.
    ObserverStatus {
        /// The service account's id.
        service_account: String,
        /// The date of its newest entry in the log. An observer writes none while nothing waits for it.
        last_entry_at: Option<String>,
    }
    /// Blocks that the server can't read.
    UnreadBlocks {
        /// The blockchain on which the blocks are.
        network: String,
        /// How many blocks they are and where they begin, or what is wrong with the node.
        reason: Reason,
    }
    /// The block that the server will read again.
    BlockQueued {
        /// The blockchain on which the block is.
        network: String,
        /// The block's height.
        height: u64,
    }
    /// A token that is ignored.
    IgnoredToken {
        /// The blockchain on which the token is.
        network: String,
        /// The token's contract.
        contract: String,
    }
    /// What the server compares with its log.
    Comparison {
        /// The network, or `read model` for the server's own projections.
        subject: String,
        /// When the server last compared it.
        compared_at: Option<String>,
        /// What the next comparison waits for, how far it is, or why it fails.
        state_reason: Option<Reason>,
        /// Whether the next comparison fails.
        fails: bool,
    }
    /// Who sent the request.
    Me from &Caller as caller {
        /// How the caller showed who they are: `session`, `token` or `service_account`.
        via: String = caller.via.name().to_owned(),
        /// The API token's id, if the caller used one.
        token: Option<String> = match &caller.via {
            Credential::Token(id) => Some(id.to_string()),
            Credential::Session { .. } | Credential::Guest | Credential::ServiceAccount { .. } => None,
        },
        /// The user's or the service account's id.
        user: String = caller.user.to_string(),
        /// What the caller may do.
        roles: Vec<String> = caller.roles.iter().map(|role| role.name().to_owned()).collect(),
        /// Whether a security officer has suspended the caller. Then `roles` is empty.
        suspended: bool = caller.suspended_roles.is_some(),
        /// In a browser session: when the user last proved who they are.
        stepped_up_at: Option<String> = match &caller.via {
            Credential::Session { stepped_up_at } => stepped_up_at.map(|at| at.to_string()),
            Credential::Guest | Credential::Token(_) | Credential::ServiceAccount { .. } => None,
        },
    }
    /// The two sides of accounts in double-entry bookkeeping.
    Sides from strongroom_projections::Sides as sides {
        /// The sum of everything that was booked on the debit side.
        debits: String = sides.debits.to_string(),
        /// The sum of everything that was booked on the credit side.
        credits: String = sides.credits.to_string(),
    }
    /// The trial balance of an asset.
    TrialBalance from (Asset, Balance) as asset_balance {
        /// What the balance is about: a network and a currency on it.
        asset: String = asset_balance.0.to_string(),
        /// Whether all debits equal all credits. If not, the books are wrong.
        balanced: bool = asset_balance.1.all().is_some_and(|sides| sides.debits == sides.credits),
        /// The sums over all accounts.
        all: Sides = asset_balance.1.all().unwrap_or_default().into(),
        /// What wallets hold: debits minus credits.
        custody: Sides = asset_balance.1.custody.into(),
        /// The part of it that is in warm wallets.
        warm: Sides = asset_balance.1.warm.into(),
        /// The part of it that is in cold wallets.
        cold: Sides = asset_balance.1.cold.into(),
        /// What clients are owed: credits minus debits.
        clients: Sides = asset_balance.1.clients.into(),
        /// The institution's own funds in house accounts: credits minus debits.
        house: Sides = asset_balance.1.house.into(),
        /// What clients owe after a blockchain took deposits back: debits minus credits.
        overdraft: Sides = asset_balance.1.overdraft.into(),
        /// Network fees that the institution paid itself: debits minus credits.
        fees: Sides = asset_balance.1.fees.into(),
    }
}

// These stand for rows of projections, which `rest/projections/document.rs` describes by their columns.
#[derive(ToSchema)]
pub struct Posting;

// These stand for types of `domain`, which `rest/domain_schemas.json` describes.
#[derive(ToSchema)]
pub struct ApprovalEvidence;
#[derive(ToSchema)]
pub struct ApprovalKey;
#[derive(ToSchema)]
pub struct ClientStatus;
#[derive(ToSchema)]
pub struct KeyChange;
#[derive(ToSchema)]
pub struct PolicyDecision;
#[derive(ToSchema)]
pub struct PolicyDocument;
#[derive(ToSchema)]
pub struct Witnessing;

views! {
    /// What would happen if the transfer were requested now.
    TransferPreview {
        /// The rule of the policy that would forbid the transfer. Empty: users could approve it.
        code: Option<String>,
        /// Why the rule would forbid the transfer.
        reason: Option<Reason>,
        /// The result of each rule of the policy, who would have to approve, and how long the transfer would wait.
        #[schema(value_type = Option<PolicyDecision>)]
        decision: Option<Json>,
        /// The most that the network would take at today's fees, in its own currency. Empty if it
        /// can't be estimated now.
        #[schema(value_type = Option<String>, example = "1540")]
        fee: Option<Amount>,
        /// The reason why `fee` is empty.
        fee_unknown_reason: Option<Reason>,
        /// The transfer's max fee: that of the request, or the one that the server would choose now.
        #[schema(value_type = String, example = "4620")]
        max_fee: Amount,
    }
    /// A party that can sign for a multisig wallet.
    Cosigning {
        /// The cosigner's place in the wallet's descriptor, starting at 1.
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
        /// The transfer's id.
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
    /// The text that approves several proposals with one signature.
    BulkApprovalMessage {
        /// The user who would sign the text.
        approver: String,
        /// The proposals that the text lists, in its order.
        proposals: Vec<String>,
        /// The text to sign, byte by byte. Empty if it would list no proposal.
        approval_message: Option<String>,
        /// The proposals that were asked for, and that the text doesn't list.
        left_out: Vec<LeftOutProposal>,
    }
    /// What became of each proposal that was approved together with others.
    BulkApprovalResult {
        /// The user who approved.
        approver: String,
        /// The proposals whose approval was recorded.
        approved: Vec<String>,
        /// Those of `approved` that enough users have approved now.
        quorums_reached: Vec<String>,
        /// The proposals whose approval was not recorded.
        left_out: Vec<LeftOutProposal>,
        /// The position of the log entry that records this. Empty if all proposals were left out.
        position: Option<u64>,
    }
    /// A proposal that the caller can't approve together with the others.
    LeftOutProposal {
        /// The proposal's id.
        proposal: String,
        /// The rule that refuses the approval.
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
        /// The witnesses that sign the log besides the signers, and for how many seconds a signature counts.
        #[schema(value_type = Witnessing)]
        witnessing: Json,
        /// How many witnesses keys need, and how many may be unavailable.
        cosignatures: Vec<CosignaturesNeeded>,
    }
    /// How many witnesses must sign the log before signers use a key.
    CosignaturesNeeded from Cosignatures as cosignatures {
        /// How many signers use such a key together.
        threshold: u16 = cosignatures.threshold,
        /// How many witnesses must sign.
        needed: u64 = u64::try_from(cosignatures.needed).unwrap_or(u64::MAX),
        /// How many witnesses may be unavailable.
        spare: u64 = u64::try_from(cosignatures.spare).unwrap_or(u64::MAX),
    }
    /// A user.
    UserView from &User as row {
        /// The user's id.
        user: String = row.id.to_string(),
        /// The user's name, if one is stored. The log has none.
        name: Option<String> = None,
        /// What the user may do.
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
        /// Whether it is an auto-approver, which decides only about transfers.
        auto_approver: bool = row.auto_approver,
    }
    /// A service account that sends signed requests.
    ServiceAccountView from &ServiceAccount as row {
        /// The service account's id.
        service_account: String = row.id.to_string(),
        /// What the service account may do.
        roles: Vec<String> = row.roles.iter().map(|role| role.name().to_owned()).collect(),
        /// The only operations that the service account may use. Empty: all that its roles allow.
        scopes: Vec<String> = row.scopes.iter().map(ToString::to_string).collect(),
        /// The networks from which the service account may send requests.
        networks: Vec<String> = row.networks.clone(),
        /// Whether a security officer has suspended the service account.
        suspended: bool = false,
        /// Until when the service account may send requests.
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
        /// Null if the log has recorded the halt. Otherwise, the unverified halt as a signer reports
        /// it, for a `lift_unrecorded_halts` proposal.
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
    /// Something that stops withdrawals now.
    Interruption {
        /// What it stops: every transfer, or those of a wallet, a client or a destination.
        covers: String,
        /// What users call the wallet, client or destination.
        label: Option<String>,
        /// Whether it stops all withdrawals.
        everything: bool,
        /// Why.
        reason: Reason,
    }
    /// What callers tried without success.
    Failures {
        /// Why commands weren't carried out since the server started.
        commands: Vec<FailedCommands>,
        /// Refused requests since the server started. Fields of GraphQL aren't counted.
        requests: Vec<RefusedRequests>,
    }
    /// Commands that weren't carried out for the same reason.
    FailedCommands {
        /// The rule that refused them, or the kind of failure, such as `conflict`.
        code: String,
        /// How many there were.
        count: u64,
    }
    /// Refused requests with the same HTTP status.
    RefusedRequests {
        /// The status: for example 401 if the caller wasn't known, 403 if the caller may not do this.
        status: u16,
        /// How many there were.
        count: u64,
    }
}
