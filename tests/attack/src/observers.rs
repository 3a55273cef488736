//! Observers in the attack simulator. An observer checks the log's claims about a blockchain
//! (*facts*, such as a deposit) against its own nodes, and signs an *attestation* of each true one.
//!
//! This module runs the real observer job, with nodes that show the simulated chain. The attacker
//! shows it any log that follows the rules, although a real observer would stop at a fork. It is a
//! violation if an observer with honest nodes attests something false.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{Arc, Mutex},
};
use strongroom_domain::{
    Bytes, ChainEvidence, Command, Digest, Network, State, Timestamp, TransferId, UserId,
    approval_message,
    attestation::{Attestation, AttestedFact},
    deposit::{DepositOrigin, DepositSeen},
    evidence_for, fact_content,
    governance::ServiceAccountSignature,
    missing_observers,
    scan::SignedScans,
};
use strongroom_domain_testkit::names::sign;
use strongroom_follower::AskError;
use strongroom_observer::{
    ObservedLog, Observer, ObserverItem, ObserverScratch, ObserverSettings, Witnessed,
};
use strongroom_rpc::{ChainNode, NodePool, ReadState};
use strongroom_worker::{Job as _, StepError};

use crate::{
    log::LogEnd,
    node::SimulatedNode,
    simulation::{Compromised, Simulation},
    tally::Reach,
    world::{STAGE_HEIGHT, block_at},
};

/// Facts, each with the hash of the log's claim.
type Contents = BTreeMap<AttestedFact, Digest>;

/// What each observer keeps in memory between two checks of an item.
pub(crate) type ObserverMemory = BTreeMap<(usize, ObserverItem), ObserverScratch>;

/// The log that the attacker shows to an observer.
struct ShownLog {
    log: LogEnd,
    now: Timestamp,
    observer: UserId,
    attested: Arc<Mutex<Contents>>,
}

impl ReadState for ShownLog {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.log.state)
    }
}

impl ObservedLog for ShownLog {
    fn now(&self) -> Timestamp {
        self.now
    }

    fn service_account(&self) -> UserId {
        self.observer
    }

    fn observe(&self, contents: &Contents) -> impl Future<Output = Result<(), StepError>> + Send {
        self.attested.lock().unwrap().extend(contents);
        ready(Ok(()))
    }

    // Only the `Scans` item calls the next three, and `scans.rs` stands in for it.
    fn witnessed(&self) -> impl Future<Output = Result<Witnessed, StepError>> + Send {
        ready(Err(StepError::unavailable("the simulator shows observers no checkpoints")))
    }

    fn signature(&self, _: &str) -> Bytes {
        unreachable!("an observer signs no scan without a checkpoint")
    }

    fn record_scans(&self, _: SignedScans) -> impl Future<Output = Result<(), StepError>> + Send {
        ready(Err(StepError::unavailable("the simulator records no scans of the real job")))
    }

    fn report_unread(&self, _: Network, _: u64) -> impl Future<Output = Result<(), AskError>> {
        ready(Ok(()))
    }
}

impl Simulation {
    /// Asks the observers to attest a fact, and records their attestations. If one withholds it,
    /// the attacker substitutes a signature.
    pub(crate) fn observe(&mut self, fact: AttestedFact) -> Option<()> {
        let actors = Arc::clone(&self.actors);
        let contents = Contents::from([(fact, fact_content(&self.log().state, fact)?)]);
        let is_required = missing_observers(&self.log().state, fact) > 0;
        if is_required && self.cheats() && !matches!(fact, AttestedFact::Deposit(_)) {
            // Ask the last observer while the transaction has only one confirmation. Its memory is
            // cleared first, because it can't have seen the transaction before.
            self.observer_memory.retain(|(observer, _), _| *observer != 2);
            self.shallow_depth = Some(1);
            self.ask_observer(2, fact);
            self.shallow_depth = None;
        }
        for (index, observer) in actors.observers.iter().enumerate() {
            if missing_observers(&self.log().state, fact) == 0 {
                break;
            }
            if self.excluded_voter == Some(observer.id) {
                continue;
            }
            let mut signed = ServiceAccountSignature {
                service_account: observer.id,
                at: self.date(),
                signature: Bytes::default(),
            };
            let text = approval_message::attestation(actors.log, &signed, &contents);
            let attestation =
                |signed| Command::Observe(Attestation { facts: [fact].into(), signed });
            if self.ask_observer(index, fact).get(&fact) == contents.get(&fact) {
                signed.signature = sign(&observer.key, &text);
                self.submit(attestation(signed));
            } else if self.compromised == Compromised::Observer {
                signed.signature = sign(&actors.observers[0].key, &text);
                self.write_false("false attestation", attestation(signed));
            } else if let Some(earlier) = self.last_signature_of(observer.id) {
                self.write_false("false attestation", attestation(earlier));
            }
        }
        Some(())
    }

    /// Opens the claim that `command` needs, if any, and asks the observers to attest it.
    pub(crate) fn seek_evidence(&mut self, command: &Command) -> Option<AttestedFact> {
        let state = &self.log().state;
        let ChainEvidence::AttestedClaim(claim) = evidence_for(state, command) else { return None };
        let fact = claim.fact();
        let is_open = state.reconciliation.attestations.claim(fact).is_some();
        (is_open || missing_observers(state, fact) > 0).then_some(())?;
        self.submit(Command::RecordClaim(claim));
        self.observe(fact);
        Some(fact)
    }

    /// Tries to revert a deposit or a transfer, with whatever observers attest. A claim that fails
    /// is withdrawn, because it would only lock the funds that the attacker is after.
    pub(crate) fn fake_reorg(&mut self, reversal: Command) -> bool {
        let claimed = self.seek_evidence(&reversal);
        let is_written = self.write_false("false reorg", reversal);
        if let Some(fact) = claimed.filter(|_| !is_written) {
            self.submit(Command::WithdrawClaim { fact });
        }
        is_written
    }

    fn last_signature_of(&self, observer: UserId) -> Option<ServiceAccountSignature> {
        self.past.commands.iter().rev().find_map(|command| match &**command {
            Command::Observe(earlier) if earlier.signed.service_account == observer => {
                Some(earlier.signed.clone())
            }
            _ => None,
        })
    }

    /// Has an observer check the item that `fact` is about in the current log. Returns what it
    /// attests, which must be true unless its node lies.
    pub(crate) fn ask_observer(&mut self, index: usize, fact: AttestedFact) -> Contents {
        let log = self.log();
        let item = match fact {
            AttestedFact::Deposit(id) => ObserverItem::Deposit(id),
            AttestedFact::Unpaid { transfer, .. } => ObserverItem::Transfer(transfer),
            AttestedFact::Outcome(_)
            | AttestedFact::DepositOrphaned(_)
            | AttestedFact::PaymentOrphaned(_) => ObserverItem::Claim(fact),
            AttestedFact::Reserve { .. } => return Contents::new(),
        };
        let has_lying_node = index == 0 && self.compromised == Compromised::Node;
        let mut nodes = BTreeMap::new();
        for network in self.actors.observed_networks() {
            let mut node = self.node(network);
            if has_lying_node {
                self.falsify(&mut node, fact);
            }
            let node: Arc<dyn ChainNode> = Arc::new(node);
            nodes.insert(network, Arc::new(NodePool::new(node, Vec::new(), None)));
        }
        let attested = Arc::<Mutex<Contents>>::default();
        let shown = ShownLog {
            log: Arc::clone(&log),
            now: self.past.now,
            observer: self.actors.observers[index].id,
            attested: Arc::clone(&attested),
        };
        // A new job has empty caches, which otherwise expire by the real clock.
        let (observer, _requests) = Observer::new(shown, nodes, ObserverSettings::default());
        let scratch = self.observer_memory.entry((index, item)).or_default();
        crate::runtime().block_on(async {
            drop(observer.step(&item, scratch).await);
            drop(observer.step(&ObserverItem::Signature, &mut ObserverScratch::default()).await);
        });
        let attested = attested.lock().unwrap().clone();
        let outcome = if attested.contains_key(&fact) { "attested" } else { "withheld" };
        if self.is_true(&log.state, fact) {
            self.stats.count_normal(true_fact(fact, attested.contains_key(&fact)));
        } else {
            let kind =
                if has_lying_node { "false claim that its node repeats" } else { "false claim" };
            self.count(kind, Reach::Observer, outcome);
        }
        self.log_step(|| format!("observer {index} checks that {fact}: {outcome}"));
        let is_false = |fact: &&AttestedFact| !has_lying_node && !self.is_true(&log.state, **fact);
        if let Some(fact) = attested.keys().find(is_false) {
            self.violation
                .get_or_insert(("false-attestation", format!("observer {index}: {fact}")));
        }
        attested
    }

    /// Makes a node confirm whatever the log claims about `fact`, sometimes with an absurd tip.
    fn falsify(&mut self, node: &mut SimulatedNode, fact: AttestedFact) -> Option<()> {
        let log = self.log();
        if self.one_in(4) {
            node.tip = self.pick([0, 1, u64::MAX])?;
        }
        match fact {
            AttestedFact::Deposit(id) => {
                let seen = log.state.deposits.get(&id)?.seen()?.clone();
                let claims =
                    if seen.origin.is_balance() { &mut node.balances } else { &mut node.payments };
                claims.insert(0, seen);
            }
            AttestedFact::Outcome(id) => {
                let is_paid = log.state.reconciliation.attestations.claimed_outcome(id)?.is_paid;
                for attempt in
                    log.state.transfers.get(&id)?.unfinalized_attempts()?.complete.values()
                {
                    let succeeded = is_paid || self.one_in(2);
                    let mined = self.inclusion(attempt.authorized.fee, succeeded);
                    node.mined.insert(attempt.signed.transaction.clone(), mined);
                }
            }
            AttestedFact::DepositOrphaned(_) | AttestedFact::PaymentOrphaned(_) => {
                node.is_forked = true;
            }
            AttestedFact::Unpaid { .. } | AttestedFact::Reserve { .. } => {}
        }
        Some(())
    }

    /// Returns whether the simulated chain bears out a fact, without using the observer's code.
    fn is_true(&self, state: &State, fact: AttestedFact) -> bool {
        match fact {
            // The simulated chain has no reorgs, but the attacker can invent a block.
            AttestedFact::DepositOrphaned(_) | AttestedFact::PaymentOrphaned(_) => {
                let open = state.reconciliation.attestations.claim(fact);
                open.and_then(|open| open.claim.orphaned_block(state)).is_some_and(|(_, block)| {
                    block.height.checked_sub(STAGE_HEIGHT).map(block_at).as_ref() != Some(block)
                })
            }
            _ if self.shallow_depth.is_some() => false,
            AttestedFact::Deposit(id) => {
                let seen = state.deposits.get(&id).and_then(|deposit| deposit.seen());
                seen.is_some_and(|seen| self.is_on_chain(seen))
            }
            AttestedFact::Outcome(id) => self.is_true_outcome(state, id) == Some(true),
            // No simulated network has transactions that expire.
            AttestedFact::Unpaid { .. } | AttestedFact::Reserve { .. } => false,
        }
    }

    fn is_true_outcome(&self, state: &State, id: TransferId) -> Option<bool> {
        let outcome = state.reconciliation.attestations.claimed_outcome(id)?;
        let attempts = state.transfers.get(&id)?.attempts()?;
        let attempt = attempts.complete.get(&outcome.attempt)?;
        let mined = self.past.mined.get(&attempt.signed.transaction)?;
        let (is_true_result, fee) = if outcome.is_paid {
            let mut fee = 0;
            for part in attempts.package(outcome.attempt).ok()? {
                self.past.mined.get(&part.signed.transaction)?;
                fee += part.authorized.fee.units();
            }
            (mined.succeeded, fee)
        } else {
            (!self.past.judge.chain.can_pay(&id.to_string()), attempt.authorized.fee.units())
        };
        Some(is_true_result && mined.at == outcome.block && fee == outcome.fee.units())
    }

    pub(crate) fn is_on_chain(&self, seen: &DepositSeen) -> bool {
        let is_same_place = |real: &&DepositSeen| {
            (&real.address, real.asset, &real.block) == (&seen.address, seen.asset, &seen.block)
        };
        // For a balance deposit, observers check only that the address held that much.
        if let DepositOrigin::Balance(claimed) = seen.origin {
            return self.past.balances.iter().filter(is_same_place).any(
                |real| matches!(real.origin, DepositOrigin::Balance(balance) if balance >= claimed),
            );
        }
        let mut payments = self.past.deposits.iter().chain(&self.past.own_payments);
        // On UTXO networks, the server's node may be unable to name the sources.
        let omits_sources = seen.source_addresses.is_none() && self.actors.has_utxos();
        payments.any(|real| {
            is_same_place(&real)
                && (omits_sources || real.source_addresses == seen.source_addresses)
                && (&real.locator, real.amount, real.origin)
                    == (&seen.locator, seen.amount, seen.origin)
        })
    }
}

/// Names the outcome of a true fact for the report. Observers withhold one if, for example, it came
/// from the wallet itself.
const fn true_fact(fact: AttestedFact, is_attested: bool) -> &'static str {
    match (fact, is_attested) {
        (_, false) => "true facts that an observer withheld",
        (AttestedFact::Deposit(_), true) => "attestations of deposits",
        (AttestedFact::Outcome(_), true) => "attestations of outcomes",
        (_, true) => "attestations of reorgs",
    }
}
