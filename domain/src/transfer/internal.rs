//! Internal transfers. They pay nobody, so nobody approves them one by one. A wallet collects deposits
//! from its clients' addresses, sends gas there, and joins small UTXOs. The successor of a rotated
//! wallet takes everything, and a colder wallet what is above a max balance. Only refills of a warmer
//! wallet are approved like payments.
//!
//! On Lightning, an internal transfer opens or closes a channel. The money stays with the wallet's own node, so the
//! move goes from the wallet to itself.

use super::{InternalRequested, TransferRequest};
use crate::{
    AddressPath, AssetAmounts, ProposalId, Refusal, TransferId, WalletId,
    wallet::{OutPoint, Wallet, paid_successor},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Where an internal transfer goes, and who allows it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InternalTransfer {
    /// The wallet's address that pays, on networks with accounts.
    pub from: AddressPath,
    /// The wallet that has the destination: the same one, its successor, a colder one, or one that is
    /// refilled.
    pub to: WalletId,
    /// The proposal that approved the rotation. `None` for what the policy allows, and for a refill,
    /// whose own proposal is in the request.
    pub rotation: Option<ProposalId>,
    /// The UTXOs to spend. Empty on networks with accounts, and for a refill, which can spend any.
    pub utxos: Vec<OutPoint>,
    /// The call whose allowance this internal transfer grants or revokes. It moves nothing then.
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
    /// See [`InternalTransfer::allows`].
    pub fn allows(&self) -> Option<TransferId> {
        self.internal.as_ref()?.allows
    }

    /// Returns whether somebody requested it as a call. The internal transfers of an allowance call a function too, but don't count.
    pub const fn is_call(&self) -> bool {
        self.intent.call.is_some() && self.internal.is_none()
    }

    /// The wallet's address that pays, on networks with accounts.
    pub fn sender(&self) -> AddressPath {
        self.internal.as_ref().map_or(AddressPath::OMNIBUS, |internal| internal.from)
    }

    /// Whether it only joins UTXOs of its wallet. Its destination is a change address of the wallet, so
    /// everything comes back as change.
    pub fn is_consolidation(&self) -> bool {
        let stays =
            self.internal.as_ref().is_some_and(|internal| internal.to == self.intent.wallet);
        stays && self.intent.network().funds().has_utxos()
    }

    /// Whether the policy or a rotation allows it, and nobody approves it.
    pub const fn is_automatic(&self) -> bool {
        self.internal.is_some() && self.proposal.is_none()
    }

    /// Whether its transaction can have change besides what goes to the destination. Sweeps of a
    /// rotation and moves that join UTXOs have none, because their destination gets everything.
    pub fn has_change(&self) -> bool {
        self.internal
            .as_ref()
            .is_none_or(|internal| internal.rotation.is_none() && internal.to != self.intent.wallet)
    }

    /// The wallet of ours that gets the money. Signers then derive the destination from that wallet's
    /// key. Besides internal transfers, this concerns clients' payments from a rotated wallet to their own
    /// address at its successor, which users make for what is too little for a sweep.
    pub fn own_receiver(&self, wallets: &BTreeMap<WalletId, Wallet>) -> Option<WalletId> {
        // On Lightning, the destination of an internal transfer is a channel or a peer, and no wallet's key gives that. That of an
        // allowance is a token's contract.
        let has_address = !self.intent.network().has_own_node() && self.allows().is_none();
        let moved_to = self.internal.as_ref().filter(|_| has_address).map(|internal| internal.to);
        moved_to.or_else(|| paid_successor(wallets, &self.intent))
    }

    /// What accounts reserve. For an internal transfer that is only the fee, because the moved funds
    /// belong to no account.
    pub fn held(&self) -> Result<AssetAmounts, Refusal> {
        match self.internal {
            None => self.intent.set_aside(),
            Some(_) => Ok(self.intent.fee_alone()),
        }
    }
}
