//! Signs the events of a Lightning gate.
//!
//! This gate has no node: it signs whatever a test tells it to. The free functions need at most a
//! [`State`], so they also serve a running command bus.

use crate::{
    TestLedger,
    names::{key_of, sign},
};
use strongroom_domain::{
    Address, AddressPath, BlockHash, Command, Network, State, Timestamp, approval_message,
    deposit::BlockRef,
    gate::{GateEvent, GateEventKind, SignedGateEvent},
    governance::TlsPublicKey,
};
use uuid::Uuid;

/// The gate that [`next_event`] signs as. Its key is [`key_of`] this ID.
pub const GATE: Uuid = Uuid::from_u128(0xd8);

/// The public key of a gate, for the policy.
pub fn gate_key(gate: Uuid) -> TlsPublicKey {
    TlsPublicKey(key_of(gate).verifying_key().to_bytes())
}

/// Signs an event with an explicit gate, network and wallet, so that tests can falsify each.
pub fn sign_event(
    gate: Uuid,
    network: Network,
    wallet: Address,
    event: GateEvent,
) -> SignedGateEvent {
    let signature = sign(&key_of(gate), &approval_message::gate_event(network, &wallet, &event));
    SignedGateEvent { network, wallet, event, signature }
}

/// The event of [`GATE`] that follows the last one in `state`. `None` unless a wallet on `network`
/// has its omnibus address.
pub fn next_event(
    state: &State,
    network: Network,
    kind: GateEventKind,
    hash: BlockHash,
    time: Timestamp,
) -> Option<SignedGateEvent> {
    let mut wallets = state.active_wallets().filter(|(_, wallet)| wallet.network == network);
    let omnibus = wallets.find_map(|(_, wallet)| wallet.addresses.at(AddressPath::OMNIBUS))?;
    let last = state.reconciliation.gates.last(gate_key(GATE));
    let at = BlockRef { height: last.height + 1, hash };
    let event = GateEvent { at, previous: last.hash, time, kind };
    Some(sign_event(GATE, network, omnibus.clone(), event))
}

impl TestLedger {
    /// The next event of [`GATE`] on `network`, with this hash.
    #[track_caller]
    pub fn gate_event(&self, network: Network, kind: GateEventKind, hash: &str) -> SignedGateEvent {
        next_event(&self.state, network, kind, hash.into(), self.now).unwrap()
    }

    /// Records [`Self::gate_event`], and returns its number and hash.
    #[track_caller]
    pub fn record_gate_event(
        &mut self,
        network: Network,
        kind: GateEventKind,
        hash: &str,
    ) -> BlockRef {
        let signed = self.gate_event(network, kind, hash);
        let at = signed.event.at.clone();
        self.run(Command::RecordGateEvent(signed));
        at
    }
}
