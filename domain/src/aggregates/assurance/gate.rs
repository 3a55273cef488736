//! The signed events of a *gate*, the service in front of the institution's Lightning node.
//!
//! Observers can't see the node, so the gate is its network's observer. It numbers and signs every
//! incoming payment and the outcome of every transfer. The log records these events in sequence, so
//! the server can't alter, reorder or omit one without stopping them all.
//!
//! Recording an event posts nothing. It is the evidence for a later command, which may have to wait,
//! for example until the node is below its max balance. The rules are in `rules/assurance/gate.rs`.

pub use super::reconciliation::GateEventRecorded;
use crate::aggregates::{governance::TlsPublicKey, ledger::deposit::BlockRef};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Address, Amount, BlockHash, Bytes, DepositId, Network, Timestamp, TransferId, Txid,
};

/// The longest time for which a running gate has no event, in seconds.
pub const HEARTBEAT_INTERVAL_S: u64 = 600;

/// Returns event 0, which precedes a gate's real events like a genesis block.
pub fn genesis_block() -> BlockRef {
    BlockRef { height: 0, hash: "0".repeat(64).into() }
}

/// An entry in a gate's journal. The ledger treats it as a block.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateEvent {
    /// The event's number, counted from 1, and its hash: a payment's preimage, the ID of a Bitcoin
    /// transaction, or an arbitrary value if no funds moved.
    pub at: BlockRef,
    /// The previous event's hash.
    pub previous: BlockHash,
    /// When the gate journaled it, by its own clock.
    pub time: Timestamp,
    /// What happened.
    pub kind: GateEventKind,
}

/// What a [`GateEvent`] reports.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum GateEventKind {
    /// The node received a payment.
    Received(GateDeposit),
    /// One of a transfer's instructions took effect.
    Completed {
        /// The transfer that the instruction belongs to.
        transfer: TransferId,
        /// The instruction's ID, which serves as its txid.
        instruction: Txid,
        /// The routing fee or on-chain fee, in satoshis.
        cost: Amount,
    },
    /// None of a transfer's instructions took effect, and the gate will never start another.
    Failed(TransferId),
    /// Nothing happened for [`HEARTBEAT_INTERVAL_S`]. Without it, a server that withholds events
    /// would look like an idle node.
    Heartbeat,
}

/// A payment that the node received, over Lightning or on chain.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GateDeposit {
    /// The wallet address that the invoice was created for, or the omnibus address for an on-chain
    /// payment to the node.
    pub to: Address,
    /// The amount received, in satoshis.
    pub amount: Amount,
    /// The payment hash, or the outpoint as `txid:vout`.
    pub locator: String,
}

/// A [`GateEvent`] with the gate's signature.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedGateEvent {
    /// The gate's network.
    pub network: Network,
    /// The omnibus address of the gate's wallet, which is its public key. A gate doesn't know the
    /// log's ID, but no other deployment has this key.
    pub wallet: Address,
    /// The event.
    pub event: GateEvent,
    /// The Ed25519 signature over [`crate::approval_message::gate_event`].
    pub signature: Bytes,
}

/// The events that the log has recorded from gates, as far as they are still needed.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Gates {
    /// The last event of each gate that the policy has ever named, and its time. A gate's key never
    /// starts over, so no event is recorded twice.
    last: BTreeMap<TlsPublicKey, (BlockRef, Timestamp)>,
    /// The received payments that aren't deposits yet.
    received: BTreeMap<DepositId, GateEventRecorded>,
    /// The outcomes of open transfers, each with the gate and the event that report it.
    outcomes: BTreeMap<TransferId, (TlsPublicKey, BlockRef, GateEventKind)>,
    /// The open transfers that already had an attempt or an outcome when the policy named another gate.
    inherited: BTreeSet<TransferId>,
    /// The open transfers that an earlier gate has completed, each with the later gate that reports
    /// its failure. The completion stays in `outcomes`, because it may be true.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    disputed: BTreeMap<TransferId, TlsPublicKey>,
}

impl Gates {
    /// Returns a gate's last recorded event, or [`genesis_block`] if it has none.
    pub fn last(&self, gate: TlsPublicKey) -> BlockRef {
        self.last.get(&gate).map_or_else(genesis_block, |(at, _)| at.clone())
    }

    /// Returns the time of a gate's last recorded event.
    pub fn last_time(&self, gate: TlsPublicKey) -> Option<Timestamp> {
        self.last.get(&gate).map(|(_, time)| *time)
    }

    /// Returns the instruction that completed an open transfer, with its event and its cost.
    pub fn completion(&self, transfer: TransferId) -> Option<(&Txid, &BlockRef, Amount)> {
        let (_, at, kind) = self.outcomes.get(&transfer)?;
        let GateEventKind::Completed { instruction, cost, .. } = kind else { return None };
        Some((instruction, at, *cost))
    }

    /// Returns whether this gate has reported that an open transfer completed.
    pub(crate) fn has_completed(&self, gate: TlsPublicKey, transfer: TransferId) -> bool {
        let outcome = self.outcomes.get(&transfer);
        matches!(outcome, Some((author, _, GateEventKind::Completed { .. })) if *author == gate)
    }

    /// Returns whether this gate has reported that an open transfer failed. Its predecessor's report
    /// doesn't count, because only that one would refuse the transfer's instructions.
    pub fn has_failed(&self, gate: TlsPublicKey, transfer: TransferId) -> bool {
        let outcome = self.outcomes.get(&transfer);
        matches!(outcome, Some((author, _, GateEventKind::Failed(_))) if *author == gate)
            || self.disputed.get(&transfer) == Some(&gate)
    }

    /// Returns whether an earlier gate may have executed one of an open transfer's instructions.
    pub(crate) fn is_inherited(&self, transfer: TransferId) -> bool {
        self.inherited.contains(&transfer)
    }

    /// Records that the policy has replaced the gate of a transfer that has an attempt.
    pub(crate) fn inherit(&mut self, transfer: TransferId) {
        self.inherited.insert(transfer);
    }

    /// Returns the events of the received payments that aren't deposits yet.
    pub(crate) const fn received(&self) -> &BTreeMap<DepositId, GateEventRecorded> {
        &self.received
    }

    /// Applies an event. `now` is its entry's time, which caps that of a gate whose clock is ahead.
    pub(crate) fn add(&mut self, recorded: &GateEventRecorded, now: Timestamp) {
        let GateEventRecorded { gate, network, at, time, awaited, .. } = recorded;
        self.last.insert(*gate, (at.clone(), now.min(*time)));
        // An earlier gate's waiting payments are a surplus now, even if the policy names it again.
        self.received.retain(|_, other| other.network != *network || other.gate == *gate);
        match awaited {
            Some(GateEventKind::Received(deposit)) => {
                let id = DepositId::derive(*network, &deposit.locator);
                self.received.insert(id, recorded.clone());
            }
            Some(
                kind
                @ (GateEventKind::Completed { transfer, .. } | GateEventKind::Failed(transfer)),
            ) => {
                if matches!(kind, GateEventKind::Failed(_)) && self.completion(*transfer).is_some()
                {
                    self.disputed.insert(*transfer, *gate);
                    self.inherit(*transfer);
                } else {
                    self.disputed.remove(transfer);
                    self.outcomes.insert(*transfer, (*gate, at.clone(), kind.clone()));
                }
            }
            Some(GateEventKind::Heartbeat) | None => {}
        }
    }

    /// Discards the event of a payment that has become a deposit, so that it counts only once.
    pub(crate) fn prune_deposit(&mut self, id: DepositId) {
        self.received.remove(&id);
    }

    /// Discards the outcome of a transfer that has ended.
    pub(crate) fn prune_transfer(&mut self, id: TransferId) {
        self.outcomes.remove(&id);
        self.inherited.remove(&id);
        self.disputed.remove(&id);
    }
}
