//! Internal transfers: movements of funds that stay within the institution's own wallets.
//!
//! Within a wallet, these are sweeps from deposit addresses, gas top-ups of those addresses, and
//! UTXO consolidations. Between wallets, a rotated wallet moves everything to its *successor*, and
//! funds above a max balance move to a colder wallet. None of these pays a third party, so they
//! need no individual approval. The exception is a *refill* of a warmer wallet, which is approved
//! like a withdrawal.
//!
//! On Lightning, an internal transfer opens or closes a channel. The funds stay with the wallet's
//! own node, so the wallet is both sender and receiver.

use super::{InternalRequested, TransferRequest};
use crate::{
    AddressPath, AssetAmounts, ProposalId, Refusal, TransferId, WalletId,
    wallet::{OutPoint, Wallet, destination_successor},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The source, receiver and authorization of an internal transfer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InternalTransfer {
    /// The sending address, on account-based networks.
    pub from: AddressPath,
    /// The wallet that owns the destination: the sending wallet itself, its successor, a colder
    /// wallet, or the wallet being refilled.
    pub to: WalletId,
    /// The proposal that approved the key rotation. `None` if the policy authorizes the transfer,
    /// and for a refill, whose proposal is in its [`TransferRequest`].
    pub rotation: Option<ProposalId>,
    /// The UTXOs to spend. Empty on account-based networks, and for a refill, which may spend any.
    pub utxos: Vec<OutPoint>,
    /// The contract call whose token allowance this transfer grants or revokes. If set, the
    /// transfer moves no funds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allows: Option<TransferId>,
}

impl InternalTransfer {
    pub(super) const fn refill(to: WalletId) -> Self {
        Self { from: AddressPath::OMNIBUS, to, rotation: None, utxos: Vec::new(), allows: None }
    }
}

impl From<&InternalRequested> for TransferRequest {
    fn from(requested: &InternalRequested) -> Self {
        let InternalRequested { intent, internal } = requested.clone();
        Self { internal: Some(internal), ..Self::without_initiator(intent) }
    }
}

impl TransferRequest {
    /// Returns the contract call whose allowance this transfer grants or revokes. See
    /// [`InternalTransfer::allows`].
    pub fn allows(&self) -> Option<TransferId> {
        self.internal.as_ref()?.allows
    }

    /// Returns whether a user requested this as a contract call.
    ///
    /// Internal transfers that grant or revoke an allowance also call a contract, but are excluded.
    pub const fn is_call(&self) -> bool {
        self.intent.call.is_some() && self.internal.is_none()
    }

    /// Returns the sending address on account-based networks: the omnibus address, unless an
    /// internal transfer specifies another.
    pub fn sender(&self) -> AddressPath {
        self.internal.as_ref().map_or(AddressPath::OMNIBUS, |internal| internal.from)
    }

    /// Returns whether this empties a deposit address on an account-based network.
    pub fn is_sweep(&self) -> bool {
        self.is_automatic() && self.sender() != AddressPath::OMNIBUS
    }

    /// Returns whether this sends a deposit address the native asset for its sweep's fee.
    pub fn is_gas_top_up(&self) -> bool {
        self.is_automatic()
            && self.intent.asset.is_native()
            && !self.intent.subtract_fee
            && self.allows().is_none()
            && !self.intent.network().has_own_node()
    }

    /// Returns whether the omnibus address pays the network fee in place of [`Self::sender`].
    pub fn omnibus_pays_fee(&self) -> bool {
        self.intent.network().omnibus_pays_for_tokens()
            && !self.intent.asset.is_native()
            && self.sender() != AddressPath::OMNIBUS
    }

    /// Returns whether this is a fan-out: a transfer of a single UTXO within its wallet, which
    /// splits it into [`FAN_OUT_OUTPUTS`](crate::FAN_OUT_OUTPUTS) change outputs.
    pub fn is_fan_out(&self) -> bool {
        self.is_all_change()
            && self.internal.as_ref().is_some_and(|internal| internal.utxos.len() == 1)
    }

    /// Returns whether this is a UTXO consolidation or a fan-out. Their destination is one of the
    /// wallet's own change addresses, so everything comes back as change.
    pub fn is_all_change(&self) -> bool {
        let stays =
            self.internal.as_ref().is_some_and(|internal| internal.to == self.intent.wallet);
        stays && self.intent.network().funds().has_utxos()
    }

    /// Returns whether this is an internal transfer that the policy or a key rotation authorizes
    /// without approval.
    pub const fn is_automatic(&self) -> bool {
        self.internal.is_some() && self.proposal.is_none()
    }

    /// Returns whether the transaction can have a change output besides the destination.
    ///
    /// Rotation transfers and consolidations have none, because the destination receives
    /// everything.
    pub fn has_change(&self) -> bool {
        self.internal
            .as_ref()
            .is_none_or(|internal| internal.rotation.is_none() && internal.to != self.intent.wallet)
    }

    /// Returns the receiving wallet if it is one of ours, in which case signers derive the
    /// destination from that wallet's key.
    ///
    /// Besides internal transfers, this covers a withdrawal from a rotated wallet to the same
    /// account's address in the successor. Users make those for amounts too small for a rotation
    /// transfer.
    pub fn own_receiver(&self, wallets: &BTreeMap<WalletId, Wallet>) -> Option<WalletId> {
        // Some destinations can't be derived from a wallet's key: a Lightning channel or peer, and
        // the token contract of an allowance.
        let has_address = !self.intent.network().has_own_node() && self.allows().is_none();
        let moved_to = self.internal.as_ref().filter(|_| has_address).map(|internal| internal.to);
        moved_to.or_else(|| destination_successor(wallets, &self.intent))
    }

    /// Returns the amounts that the intent's accounts put on hold for this transfer.
    ///
    /// For an internal transfer that is only the max fee, because the funds being moved belong to
    /// no particular account.
    pub fn held(&self) -> Result<AssetAmounts, Refusal> {
        let sums = match self.internal {
            None => self.intent.to_reserve()?,
            Some(_) => self.intent.max_fee_amounts(),
        };
        // If the gas station is also the fee account, one hold covers the max fee and the subsidy.
        Ok(self.plus_fee(sums, self.subsidy_from(self.intent.fee_account)))
    }
}
