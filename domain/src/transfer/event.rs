//! The events of a transfer.

use super::{BatchWithdrawal, InternalTransfer};
use crate::{
    Amount, Bytes, ClientId, ErrorCode, Intent, KeyId, ProposalId, SignerId, Timestamp, TransferId,
    Txid, UserId, WalletId, deposit::BlockRef, event::events, policy::PolicyDecision,
    wallet::OutPoint,
};
use serde::{Deserialize, Serialize};

events! {
    TransferEvent:

    /// Somebody requested a transfer, and the policy was evaluated.
    pub struct Requested = "transfer.requested" {
        pub intent: Intent,
        pub initiator: UserId,
        /// `None` if the policy refuses the transfer.
        pub proposal: Option<ProposalId>,
        pub client: ClientId,
        /// The wallet of ours that gets it, if the server asks for a refill.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub refills: Option<WalletId>,
        pub decision: PolicyDecision,
        /// Set if compliance must clear the transfer first. Users can't approve it later than this,
        /// either.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cleared_until: Option<Timestamp>,
    }

    /// The server moves funds within a wallet, or to another wallet of ours. The policy or a
    /// rotation allows it, so nobody is asked.
    pub struct InternalRequested = "transfer.internal-requested" {
        /// How much moves, and to which address. `account` belongs to the institution, and pays the
        /// fee. If the amount includes the fee, less arrives.
        pub intent: Intent,
        pub internal: InternalTransfer,
    }

    /// The server joins approved transfers, so that one transaction pays them.
    pub struct BatchFormed = "transfer.batch-formed" {
        /// The amount and the max fee are the sums of the members'. The accounts are the nil UUID, and the
        /// destination is the wallet's change address.
        pub intent: Intent,
        pub withdrawals: Vec<BatchWithdrawal>,
    }

    /// A batch pays the transfer. From now on it gets copies of the batch's events, in which fees are its share,
    /// and the bytes of transactions are empty.
    pub struct Batched = "transfer.batched" {
        pub batch: TransferId,
    }

    /// No signer has signed its batch or ever will, so the transfer is approved again, and is paid alone.
    pub struct Unbatched = "transfer.unbatched" {}

    /// The policy or compliance refuses the transfer.
    pub struct Refused = "transfer.refused" {
        /// The first rule that refuses.
        pub code: ErrorCode,
        pub reason: String,
    }

    /// Every check of compliance is clear, so users are asked to approve the transfer.
    pub struct Cleared = "transfer.cleared" {}

    pub struct Approved = "transfer.approved" {}

    /// The server built a transaction that would carry out the transfer, and may now show it to these signers.
    pub struct AttemptAuthorized = "transfer.attempt-authorized" {
        /// Counted from 1. Attempts exclude each other, for example because they spend the same UTXOs
        /// ([`ConflictKey`](crate::wallet::ConflictKey) lists the other ways). But a CPFP child needs its
        /// parent, and doesn't exclude it.
        pub attempt: u32,
        /// The unsigned transaction in the form of its chain family, such as a PSBT (BIP 174).
        pub unsigned: Bytes,
        /// The most that it can cost, in base units of the native asset, as far as a transaction can
        /// limit that.
        pub fee: Amount,
        pub key: KeyId,
        /// The participants that should sign.
        pub signers: Vec<SignerId>,
    }

    /// A signer refused the attempt.
    pub struct AttemptRefused = "transfer.attempt-refused" {
        pub attempt: u32,
        pub signer: SignerId,
        pub code: ErrorCode,
        pub reason: String,
    }

    /// One cosigner of a multisig wallet signed the attempt.
    pub struct PartiallySigned = "transfer.partially-signed" {
        pub attempt: u32,
        /// The place of the cosigner's key in the wallet's descriptor, counted from 1.
        pub place: u16,
        /// One for each input, in order: `r ‖ s` of ECDSA with low s, or BIP 340.
        pub signatures: Vec<Bytes>,
    }

    /// The complete signed transaction exists.
    pub struct AttemptSigned = "transfer.attempt-signed" {
        pub attempt: u32,
        /// As nodes accept it.
        pub raw: Bytes,
        /// The transaction's id, as nodes print it.
        pub transaction: Txid,
    }

    /// The network has a transaction that the log lacks, or has with other signatures.
    pub struct AttemptFound = "transfer.attempt-found" {
        pub attempt: u32,
        pub raw: Bytes,
        /// The transaction's id, as nodes print it.
        pub transaction: Txid,
    }

    /// A node accepted the transaction.
    pub struct AttemptBroadcast = "transfer.attempt-broadcast" {
        pub attempt: u32,
    }

    /// The server built a transaction that pays nobody: a cancellation or a CPFP child. All that it spends returns to the wallet.
    pub struct ReturnAuthorized = "transfer.return-authorized" {
        pub returns: ReturnPurpose,
        /// Numbered together with the transfer's other attempts.
        pub attempt: AttemptAuthorized,
    }

    /// A quorum approved a higher max fee.
    pub struct MaxFeeRaised = "transfer.max-fee-raised" {
        pub proposal: ProposalId,
        /// In base units of the native asset.
        pub max_fee: Amount,
    }

    /// A quorum approved that the payment is canceled on its chain.
    pub struct CancellationApproved = "transfer.cancellation-approved" {
        pub proposal: ProposalId,
    }

    /// One of the transfer's payments is final on its chain.
    pub struct Confirmed = "transfer.confirmed" {
        pub attempt: u32,
        /// The CPFP child that paid for it, if there is one. It is final too.
        pub cpfp: Option<u32>,
        /// The id of the attempt's transaction.
        pub transaction: Txid,
        /// The output that another wallet of ours gets, if it is an internal transfer. Otherwise 0.
        #[serde(default, skip_serializing_if = "is_first")]
        pub vout: u32,
        pub block: BlockRef,
        /// What reached the destination.
        pub paid: Amount,
        /// What the network took, including the child's fee.
        pub fee: Amount,
    }

    /// A reorg removed the block of a confirmed payment. Its transactions can still
    /// get into another block.
    pub struct Reverted = "transfer.reverted" {
        /// The block that the chain has replaced.
        pub block: BlockRef,
    }

    /// No reorg is expected to undo the confirmed payment any more.
    pub struct Finalized = "transfer.finalized" {}

    /// A cancellation is final, so the payment can never take effect.
    pub struct CanceledOnChain = "transfer.canceled-on-chain" {
        pub attempt: u32,
        pub transaction: Txid,
        pub block: BlockRef,
        pub fee: Amount,
    }

    /// All of its transactions have expired, so none can take effect any more.
    pub struct AttemptsExpired = "transfer.attempts-expired" {
        /// A final block after the expiry of every attempt. None is in the chain up to there.
        pub block: BlockRef,
    }

    /// The transfer ended without a payment after it was approved.
    pub struct Failed = "transfer.failed" {
        pub reason: String,
        /// From every signer that an attempt named, so no signature exists or ever will. Empty if there
        /// was no attempt, or if the chain shows that nothing was paid.
        pub abstentions: Vec<Abstention>,
    }

    pub struct Rejected = "transfer.rejected" {}

    /// The initiator withdrew the transfer.
    pub struct Canceled = "transfer.canceled" {}

    /// The proposal expired, or too few users could still approve it.
    pub struct Expired = "transfer.expired" {}

    /// An officer stopped the transfer before there was anything to sign.
    pub struct Stopped = "transfer.stopped" {
        pub user: UserId,
        /// No personal data, because the log is never erased.
        pub reason: String,
    }
}

/// The purpose of a transaction that pays nobody.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ReturnPurpose {
    /// Makes the payment impossible, for example because it spends the same UTXOs or uses the same
    /// account nonce.
    Cancellation,
    /// Pays for a signed attempt whose fee is too low (CPFP), by spending its change.
    Cpfp {
        /// The attempt that it pays for.
        parent: u32,
    },
}

impl Confirmed {
    /// The output that another wallet of ours gets, if it is an internal transfer.
    pub fn outpoint(&self) -> OutPoint {
        OutPoint { txid: self.transaction.clone(), vout: self.vout }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes it so")]
const fn is_first(vout: &u32) -> bool {
    *vout == 0
}

/// A signer's promise that it has signed no payment of this transfer, and never will.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Abstention {
    pub signer: SignerId,
    /// Ed25519 by the signer's identity key, over [`crate::approval_message::abstention`].
    pub signature: Bytes,
}
