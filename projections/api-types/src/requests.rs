//! The bodies of requests, other than orders such as [`RequestTransaction`](crate::RequestTransaction).
//!
//! Their doc comments are part of the OpenAPI document.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    AccountId, Address, Amount, Asset, Bytes, ClientId, Digest, KeyId, Network, Pool, PoolKind,
    ProposalId, SignerId, Timestamp, TransferId, UserId, WalletId,
    account::AccountKind,
    approval_key::VoteEvidence,
    approval_message::Vote,
    attestation::Attestation,
    clients::ClientStatus,
    data_subjects,
    governance::ServiceAccountSignature,
    key::{Protocol, Waivers},
    labels::LabelTarget,
    policy::{Label, Policy},
    proposal::{CancelOnChain, ForeignTransaction, RaiseMaxFee, Subject},
    reserves::Remark,
    sanctions_lists::ListRead,
    scan::SignedScans,
    screening::ScreeningResult,
    wallet::{OutPoint, Tier},
};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::schemas;

/// A vote, signed with the user's own key. It has a `signature` or `evidence`, not both.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CastVote {
    /// The user's vote: `approve` or `reject`.
    #[schema(value_type = String, example = "approve")]
    pub vote: Vote,
    /// The public key with which the user signs, in hex. The governance configuration must contain
    /// it.
    #[schema(value_type = String)]
    pub key: Bytes,
    /// The signature over the whole approval message, in hex. For Ed25519 and P-256 keys.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub signature: Option<Bytes>,
    /// The signature in another form, such as a passkey assertion.
    #[serde(default)]
    #[schema(value_type = Option<schemas::ApprovalEvidence>)]
    pub evidence: Option<VoteEvidence>,
}

/// The funds to move, and their destination. It has an `amount` or an `amount_decimal`, not both.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateWalletTransfer {
    /// The wallet that receives the funds. It must be on the same network.
    #[schema(value_type = Uuid)]
    pub to_wallet_id: WalletId,
    /// The asset to move.
    #[schema(value_type = String, example = "litecoin-regtest/ltc")]
    pub asset: Asset,
    /// The amount that arrives, in base units.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, example = "50000000")]
    pub amount: Option<Amount>,
    /// The amount in whole coins or tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "0.5")]
    pub amount_decimal: Option<String>,
}

/// The stricter policy.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TightenPolicy {
    /// The complete policy, with the next version number. It must forbid everything that the
    /// current policy forbids.
    #[schema(value_type = schemas::PolicyDocument)]
    pub policy: Policy,
}

/// An approval of several proposals, signed with the user's own key. It has a `signature` or
/// `evidence`, not both.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BulkApprove {
    /// The proposals that the approval message lists, in the same order.
    #[schema(value_type = Vec<String>)]
    pub proposals: Vec<ProposalId>,
    /// The public key with which the user signs, in hex. The governance configuration must contain
    /// it.
    #[schema(value_type = String)]
    pub key: Bytes,
    /// The signature over the whole approval message, in hex. For Ed25519 and P-256 keys.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub signature: Option<Bytes>,
    /// The signature in another form, such as a passkey assertion.
    #[serde(default)]
    #[schema(value_type = Option<schemas::ApprovalEvidence>)]
    pub evidence: Option<VoteEvidence>,
}

/// The subject of the approval request, and its voting period.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OpenProposal {
    /// What the quorum is to decide, in the form that the log stores. Addresses can be in their
    /// usual format. If a rotation's `fee_total` is 0, the server suggests one: twice what the
    /// current funds need if each transaction costs `max_fee`. The server also fills in the
    /// `content` of `confirm_on_chain`.
    #[schema(value_type = Object)]
    pub subject: Subject,
    /// How many seconds users have to vote. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}

/// What to freeze.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Freezing {
    /// All transfers from this wallet.
    Wallet(Uuid),
    /// All transfers from accounts of this client.
    Client(Uuid),
    /// All transfers to this address.
    Destination {
        /// The address's network.
        #[schema(value_type = String, example = "litecoin-regtest")]
        network: Network,
        /// The address.
        address: String,
    },
    /// All transfers.
    Everything,
}

/// The freeze to set.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetFreeze {
    /// What to freeze: `everything`, or an object with `wallet`, `client` or `destination`.
    pub scope: Freezing,
    /// The reason, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    pub reason: String,
}

/// The justification for the action.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StatedReason {
    /// The reason, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    pub reason: String,
}

/// A halt that the caller has signed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordHalt {
    /// The timestamp in the signed message.
    #[schema(value_type = String)]
    pub signed_at: Timestamp,
    /// The reason, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    pub reason: String,
    /// The signature by one of the caller's Ed25519 or P-256 approval keys, in hex.
    #[schema(value_type = String)]
    pub signature: Bytes,
}

/// A user's new name and address.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetContact {
    /// The name that the console shows instead of the user's ID.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub name: Option<Label>,
    /// The e-mail address for notifications.
    #[serde(default)]
    pub email: Option<String>,
}

/// The key to generate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestKey {
    /// The signing protocol.
    #[schema(value_type = String, example = "frost-secp256k1-tr/1")]
    pub protocol: Protocol,
    /// The number of participants that must sign together.
    pub threshold: u16,
    /// The signers that hold the key.
    #[schema(value_type = Vec<Uuid>)]
    pub participants: Vec<SignerId>,
    /// Only for multisig keys: the other parties that can sign.
    #[serde(default)]
    pub cosigners: Vec<NewCosigner>,
    /// The guarantees that the key may lack: `single_signer` lets a threshold of 1 hold real funds,
    /// and a key in an HSM can have `unproven_origin`, `exportable_under_wrap` and `multi_purpose`.
    /// Approvers see a warning for each.
    #[serde(default)]
    #[schema(value_type = Vec<String>, example = json!([]))]
    pub waivers: Waivers,
    /// How many seconds users have to vote. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}

/// A party that can sign with a multisig key, for example with a hardware wallet.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCosigner {
    /// The cosigner's name.
    #[schema(value_type = String, example = "vault-zurich")]
    pub name: Label,
    /// The cosigner's extended public key with its origin (BIP 380): `[fingerprint/path]xpub…`.
    /// `Zpub` and the other SLIP-132 prefixes of hardware wallets are also accepted if they match
    /// the key's wallets.
    pub key: String,
}

/// A cosigner's proof of possession.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ProveCosigner {
    /// The proof's PSBT as a cosigner has signed it, or the transaction if the cosigner's wallet
    /// has finalized it, in base64 or hex.
    pub psbt: String,
}

/// A reshare of a key, or a refresh if no participant leaves or joins. Either way, the participants
/// get new shares. Old shares can't be combined with the new ones, but a threshold of old shares,
/// or of their backup shards, can still reconstruct the key.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestChange {
    /// The participants to remove.
    #[serde(default)]
    #[schema(value_type = Vec<Uuid>)]
    pub dropped: BTreeSet<SignerId>,
    /// The participant to add.
    #[serde(default)]
    #[schema(value_type = Option<Uuid>)]
    pub joining: Option<SignerId>,
    /// A lost participant to drop, whose share officers restore from its backup at the joining signer
    /// (`strongroom-signer share restore`). Default: the other signers generate the new share.
    #[serde(default)]
    #[schema(value_type = Option<Uuid>)]
    pub restore: Option<SignerId>,
    /// How many seconds users have to vote. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}

/// The client to create.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateClient {
    /// Your own ID for the client, in 1 to 200 characters. Omit personal data: it can't be deleted
    /// from the log.
    #[schema(value_type = String, example = "user-17")]
    pub external_id: Label,
    /// `client` (the default), or `house` for the institution's own funds. It applies to all
    /// accounts of the client, and can never be changed.
    #[schema(value_type = Option<String>, example = "client")]
    pub kind: Option<AccountKind>,
    /// The client's display name: a company name or a number, never a person's name.
    #[schema(value_type = Option<String>, example = "Example Ltd")]
    pub label: Option<Label>,
    /// Which wallets hold the client's funds: `omnibus` (the default) for those that clients share,
    /// `dedicated` for wallets of its own, or `house`, which implies the kind `house`. It can never
    /// be changed.
    #[schema(value_type = Option<String>, example = "omnibus")]
    pub pool: Option<PoolKind>,
}

impl CreateClient {
    /// Returns the client's kind and pool, with their defaults applied.
    pub fn kind_and_pool(&self) -> (AccountKind, PoolKind) {
        let pool = self.pool.unwrap_or_default();
        let implied =
            if pool == PoolKind::House { AccountKind::House } else { AccountKind::Client };
        (self.kind.unwrap_or(implied), pool)
    }
}

/// The account to open.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OpenAccount {
    /// The existing client that owns the account. Omit it to create a new client.
    #[schema(value_type = Option<Uuid>)]
    pub client_id: Option<ClientId>,
    /// The asset that the account holds.
    #[schema(value_type = String, example = "litecoin-regtest/ltc")]
    pub asset: Asset,
    /// `client`, or `house` for the institution's own funds. All accounts of a client have its
    /// kind, which is the default. For a new client, the default is `client`.
    #[schema(value_type = Option<String>, example = "client")]
    pub kind: Option<AccountKind>,
    /// Whether to open another account if the client already has one in this native asset. Only a
    /// withdrawal that names it in `account_id` pays from it. Default: false.
    #[serde(default)]
    #[schema(example = false)]
    pub additional: bool,
    /// The account's display name, in 1 to 200 characters.
    #[schema(value_type = Option<String>)]
    pub label: Option<Label>,
    /// The client's display name: a company name or a number, never a person's name. It replaces
    /// the client's current label.
    #[schema(value_type = Option<String>)]
    pub client_label: Option<Label>,
}

/// The wallet to create.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateWallet {
    /// The wallet's network.
    #[schema(value_type = String, example = "litecoin-regtest")]
    pub network: Network,
    /// An existing key that has no wallet. The wallet is then active at once. Default: a new MPC
    /// key.
    #[schema(value_type = Option<Uuid>)]
    pub key_id: Option<KeyId>,
    /// The signers that hold a new key. Default: the connected signers, except any that must be
    /// left out so that the key tolerates an unavailable witness.
    #[schema(value_type = Option<Vec<Uuid>>)]
    pub participants: Option<Vec<SignerId>>,
    /// How many participants of a new key must sign together. Default: a majority.
    pub threshold: Option<u16>,
    /// The wallet's tier: `hot` (the default), `warm` or `cold`. A tier that is colder than the
    /// key's participants justify is refused.
    #[schema(value_type = Option<String>, example = "hot")]
    pub tier: Option<Tier>,
    /// The wallet's display name, in 1 to 200 characters. Only a quorum can change it later.
    #[schema(value_type = Option<String>)]
    pub label: Option<Label>,
    /// Whose funds the wallet holds: `omnibus` (the default), `house`, or `dedicated:` followed by
    /// the ID of a client whose pool is `dedicated`. It can never be changed.
    #[schema(value_type = Option<String>, example = "omnibus")]
    pub pool: Option<Pool>,
}

/// The owner of the new address.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeriveAddress {
    /// The client to whom deposits at the address will belong.
    #[schema(value_type = Option<Uuid>)]
    pub client_id: Option<ClientId>,
    /// Instead of `client_id`: the account to which deposits will belong. It gets the wallet's next
    /// address, even if that is the omnibus address.
    #[schema(value_type = Option<Uuid>)]
    pub account_id: Option<AccountId>,
    /// On Lightning: the number of satoshis that the client wants to deposit. The response contains
    /// an invoice for them.
    #[schema(value_type = Option<String>)]
    pub amount: Option<Amount>,
}

/// A channel to open or to close.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveChannel {
    /// To open a channel: the peer's public key, which the policy must list. To close one: its
    /// funding output, as `txid:vout`.
    #[schema(value_type = String)]
    pub with: Address,
    /// To open a channel: the number of satoshis with which our node funds it.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub amount: Amount,
    /// The maximum on-chain fee, in satoshis.
    #[schema(value_type = String)]
    pub max_fee: Amount,
}

/// The label to set.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeLabel {
    /// The object to label: `wallet-`, `signer-`, `client-` or `account-`, followed by its ID.
    #[schema(value_type = String)]
    pub labeled: LabelTarget,
    /// The label, in 1 to 200 characters. Omit personal data: it can't be deleted from the log.
    #[schema(value_type = String)]
    pub label: Label,
}

// A sibling wallet has the same key as its original, on another EVM network. Mirroring adds one of
// the original's addresses to it, to recover a deposit that was sent on the wrong network.
/// The address to mirror.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MirrorAddress {
    /// A deposit address of the original wallet.
    pub address: String,
    /// The same client's account in the native asset of the sibling's network. Defaults to the
    /// client's existing account, or else a new one.
    #[schema(value_type = Option<Uuid>)]
    pub account_id: Option<AccountId>,
}

/// What to add to a transfer. An empty object releases it for signing.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignTransaction {
    /// The transaction as cosigners have signed it: a PSBT of version 0 (BIP 174) or 2 (BIP 370),
    /// or the raw transaction that the last cosigner has finalized, in base64 or hex.
    pub psbt: Option<String>,
}

/// A recovery action for a stuck transfer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum RecoveryAction {
    /// Raise the transfer's max fee.
    RaiseMaxFee {
        /// The maximum network fee for all attempts together.
        #[schema(value_type = String)]
        max_fee: Amount,
    },
    /// Cancel the transfer on the blockchain. This costs a network fee.
    CancelOnChain {
        /// The foreign transaction that has already made the transfer impossible, if there is one.
        excluded_by: Option<ExcludedBy>,
    },
}

/// A confirmed transaction that was signed with the wallet's key outside Strongroom, and that has
/// spent the transfer's UTXOs or nonce.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExcludedBy {
    /// The txid.
    pub transaction: String,
    /// The transfer's UTXOs that it has spent, each as `txid:vout`. Empty on account-based
    /// networks.
    #[serde(default)]
    #[schema(value_type = Vec<String>)]
    pub utxos: Vec<OutPoint>,
    /// If foreign transactions have used further nonces: the lowest unused one
    /// (`eth_getTransactionCount`). Later transfers continue from there.
    pub next_nonce: Option<u64>,
}

/// The recovery action to propose to the transfer's approvers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ProposeRecoveryAction {
    /// What to do: an object with `raise_max_fee` or `cancel_on_chain`.
    pub action: RecoveryAction,
    /// How many seconds users have to vote. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}

/// The options for speeding up a transfer.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SpeedUp {
    /// A higher max fee to propose to the transfer's approvers. Default: keep the current one.
    #[schema(value_type = Option<String>, example = "20000")]
    pub max_fee: Option<Amount>,
    /// An alternative to `max_fee`, in whole coins.
    #[schema(example = "0.0002")]
    pub max_fee_decimal: Option<String>,
}

/// The proof of reserves to seal.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SealReserves {
    /// The proof's number.
    pub epoch: u32,
    /// The number of wallets to leave out, because their keys haven't signed. Default: 0.
    #[serde(default)]
    pub unproven: usize,
    /// The SHA-256 of the commitments to publish instead of totals.
    /// `strongroom-server reserves hide` prints it. Default: publish totals.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub hidden: Option<Digest>,
}

/// The sealed proof of reserves to export.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExportReserves {
    /// The proof's number.
    pub epoch: u32,
}

/// The proof of reserves to end without a result.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AbortReserves {
    /// The proof's number.
    pub epoch: u32,
    /// The reason, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    pub reason: String,
}

/// A remark about a sealed proof of reserves.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemarkReserves {
    /// The proof's number.
    pub epoch: u32,
    /// `delivered`: every client was given their file. `confirmed`: you have derived the proof
    /// again from the log. `disputed`: something is wrong with it.
    #[schema(value_type = String, example = "confirmed")]
    pub remark: Remark,
    /// An explanation, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    pub reason: String,
}

/// Another user's vote, signed with their own key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RelayVote {
    /// The user who has signed.
    #[schema(value_type = uuid::Uuid)]
    pub user: UserId,
    /// The user's vote: `approve` or `reject`.
    #[schema(value_type = String, example = "approve")]
    pub vote: Vote,
    /// The public key that has signed, in hex. The governance configuration must contain it.
    #[schema(value_type = String)]
    pub key: Bytes,
    /// The signature, or the passkey's assertion.
    #[schema(value_type = schemas::ApprovalEvidence)]
    pub evidence: VoteEvidence,
    /// For a bulk approval, the proposals that its message lists. The path names the first one.
    #[serde(default)]
    #[schema(value_type = Option<Vec<String>>)]
    pub bulk: Option<Vec<ProposalId>>,
}

/// A user's new passkey for approvals.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RelayPasskey {
    /// The user who has created it.
    #[schema(value_type = uuid::Uuid)]
    pub user: UserId,
    /// The passkey's public key, in hex.
    #[schema(value_type = String)]
    pub key: Bytes,
    /// The passkey's credential ID, in hex.
    #[schema(value_type = String, example = "5c1f09be7a4d4e21")]
    pub credential: Bytes,
    /// The relying party ID: the host of the mirror, or of the compliance server's console.
    #[schema(example = "officers.bank.example")]
    pub rp_id: String,
    /// The origin of that host.
    #[schema(example = "https://officers.bank.example")]
    pub origin: String,
}

/// A screening result from the compliance server.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordScreening {
    /// The subject, the check, the verdict, a commitment to the evidence, and the compliance
    /// server's signature. The format is internal to the compliance server.
    #[schema(value_type = Object)]
    pub result: ScreeningResult,
}

/// The changes that the compliance server found in a new file of a sanctions list.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadList {
    /// The list, its file's date and SHA-256, the added and removed addresses, and the compliance
    /// server's signature. The format is internal to the compliance server.
    #[schema(value_type = Object)]
    pub read: ListRead,
}

/// The compliance server's report that it has erased personal data, or has deferred the erasure.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordErasure {
    /// One of `erase`, `defer_erasure` and `destroy_key`, with the compliance server's signature.
    /// The format is internal to the compliance server.
    #[schema(value_type = Object)]
    pub done: data_subjects::Command,
}

/// A client's new status, which determines whether the client can withdraw.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetClientStatus {
    /// The client's ID.
    #[schema(value_type = String)]
    pub client: ClientId,
    /// `active` with `class` and `review_by`, or `closed` with `since`.
    #[schema(value_type = schemas::ClientStatus)]
    pub status: ClientStatus,
    /// The commitment to the evidence.
    #[schema(value_type = Option<String>)]
    pub record: Option<Digest>,
    /// The compliance server's signature, in its internal format. Omit it to set the status as a
    /// compliance officer.
    #[schema(value_type = Option<Object>)]
    pub signed: Option<ServiceAccountSignature>,
}

/// An observer's attestation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordAttestation {
    /// At most 1,000 facts, and the observer's signature.
    #[schema(value_type = Object)]
    pub attestation: Attestation,
}

/// An observer's scans.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordScans {
    /// The compared blocks of each network, the last compared log entry, and the observer's
    /// signature.
    #[schema(value_type = Object)]
    pub scans: SignedScans,
}

/// A block with a deposit that the log lacks.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReportUnreadBlock {
    /// The block's network.
    #[schema(value_type = String)]
    pub network: Network,
    /// The block's height.
    pub height: u64,
}

impl From<ExcludedBy> for ForeignTransaction {
    fn from(ExcludedBy { transaction, utxos, next_nonce }: ExcludedBy) -> Self {
        let digits = transaction.strip_prefix("0x").unwrap_or(&transaction);
        Self { transaction: digits.to_lowercase().into(), utxos, next_nonce }
    }
}

impl ProposeRecoveryAction {
    /// Returns what the approvers of `transfer` vote on.
    pub fn subject(self, transfer: TransferId) -> Subject {
        match self.action {
            RecoveryAction::RaiseMaxFee { max_fee } => RaiseMaxFee { transfer, max_fee }.into(),
            RecoveryAction::CancelOnChain { excluded_by } => {
                CancelOnChain { transfer, excluded_by: excluded_by.map(Into::into) }.into()
            }
        }
    }
}
