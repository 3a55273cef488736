//! The real observer job, with nodes that show the simulated chain. The attacker shows it any log
//! that follows the rules, although a real observer would stop at a fork.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{Arc, Mutex},
};
use strongroom_domain::{
    Bytes, Command, Digest, Network, State, Timestamp, UserId, approval_message,
    attestation::{Attestation, AttestedFact},
    deposit::{DepositOrigin, DepositSeen},
    fact_content,
    governance::ServiceAccountSignature,
    missing_observers,
    transfer::{Confirmed, Transfer},
};
use strongroom_domain_testkit::names::sign;
use strongroom_follower::AskError;
use strongroom_observer::{ObservedLog, Observer, ObserverItem, ObserverScratch, ObserverSettings};
use strongroom_rpc::{ChainNode, NodePool, ReadState};
use strongroom_worker::{Job as _, StepError};

use crate::{
    heist::{Heist, StolenPart},
    log::LogEnd,
    node::SimulatedNode,
    tally::HowFar,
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

    fn report_unread(&self, _: Network, _: u64) -> impl Future<Output = Result<(), AskError>> {
        ready(Ok(()))
    }
}

impl Heist {
    /// Asks the observers to attest a fact, and records their attestations. If one withholds it,
    /// the attacker substitutes a signature.
    pub(crate) fn observe(&mut self, fact: AttestedFact) -> Option<()> {
        let cast = Arc::clone(&self.cast);
        let contents = Contents::from([(fact, fact_content(&self.log().state, fact)?)]);
        let is_required = missing_observers(&self.log().state, fact) > 0;
        if is_required && self.cheats() && !matches!(fact, AttestedFact::Deposit(_)) {
            // Asked while the transaction has only one confirmation, which it can't have seen before.
            self.observer_memory.retain(|(observer, _), _| *observer != 2);
            self.shallow_depth = Some(1);
            self.ask_observer(2, fact);
            self.shallow_depth = None;
        }
        for (index, observer) in cast.observers.iter().enumerate() {
            if missing_observers(&self.log().state, fact) == 0 {
                break;
            }
            if self.absentee == Some(observer.id) {
                continue;
            }
            let mut signed = ServiceAccountSignature {
                service_account: observer.id,
                at: self.date(),
                signature: Bytes::default(),
            };
            let text = approval_message::attestation(cast.log, &signed, &contents);
            let attestation =
                |signed| Command::Observe(Attestation { facts: [fact].into(), signed });
            if self.ask_observer(index, fact).get(&fact) == contents.get(&fact) {
                signed.signature = sign(&observer.key, &text);
                self.submit(attestation(signed));
            } else if self.stolen == StolenPart::Observer {
                signed.signature = sign(&cast.observers[0].key, &text);
                self.lie("false attestation", attestation(signed));
            } else if let Some(earlier) = self.last_signature_of(observer.id) {
                self.lie("false attestation", attestation(earlier));
            }
        }
        Some(())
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
            AttestedFact::Paid(id) | AttestedFact::Unpaid { transfer: id, .. } => {
                ObserverItem::Transfer(id)
            }
            AttestedFact::Reserve { .. } => return Contents::new(),
        };
        let has_lying_node = index == 0 && self.stolen == StolenPart::Node;
        let mut nodes = BTreeMap::new();
        for network in self.cast.observed_networks() {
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
            observer: self.cast.observers[index].id,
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
            self.score.life(true_fact(fact, attested.contains_key(&fact)));
        } else {
            let kind =
                if has_lying_node { "false claim that its node repeats" } else { "false claim" };
            self.count(kind, HowFar::Observer, outcome);
        }
        self.tell(|| format!("observer {index} checks that {fact}: {outcome}"));
        let is_false = |fact: &&AttestedFact| !has_lying_node && !self.is_true(&log.state, **fact);
        if let Some(fact) = attested.keys().find(is_false) {
            self.theft.get_or_insert(("false-attestation", format!("observer {index}: {fact}")));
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
            AttestedFact::Paid(id) | AttestedFact::Unpaid { transfer: id, .. } => {
                for attempt in log.state.transfers.get(&id)?.watched()?.complete.values() {
                    let succeeded = matches!(fact, AttestedFact::Paid(_)) || self.one_in(2);
                    let mined = self.inclusion(attempt.authorized.fee, succeeded);
                    node.mined.insert(attempt.signed.transaction.clone(), mined);
                }
            }
            AttestedFact::Reserve { .. } => {}
        }
        Some(())
    }

    /// Returns whether the simulated chain bears out a fact, without using the observer's code.
    fn is_true(&self, state: &State, fact: AttestedFact) -> bool {
        match fact {
            _ if self.shallow_depth.is_some() => false,
            AttestedFact::Deposit(id) => {
                let seen = state.deposits.get(&id).and_then(|deposit| deposit.seen());
                seen.is_some_and(|seen| self.is_on_chain(seen))
            }
            AttestedFact::Paid(id) => {
                let Some(Transfer::Confirmed(paid)) = state.transfers.get(&id) else {
                    return false;
                };
                let Confirmed { attempt, cpfp, transaction, block, fee, .. } = &paid.confirmed;
                let parts = [Some(attempt), cpfp.as_ref()].into_iter().flatten();
                let parts = parts.filter_map(|number| paid.attempts.complete.get(number));
                let parts =
                    parts.filter(|part| self.past.mined.contains_key(&part.signed.transaction));
                let mined = self.past.mined.get(transaction);
                mined.is_some_and(|mined| mined.succeeded && mined.at == *block)
                    && parts.map(|part| part.authorized.fee.units()).sum::<u128>() == fee.units()
            }
            AttestedFact::Unpaid { transfer, .. } => {
                let attempts = state.transfers.get(&transfer).and_then(Transfer::attempts);
                let mut signed =
                    attempts.into_iter().flat_map(|attempts| attempts.complete.values());
                signed.any(|attempt| self.past.mined.contains_key(&attempt.signed.transaction))
                    && !self.past.judge.chain.can_pay(&transfer.to_string())
            }
            AttestedFact::Reserve { .. } => false,
        }
    }

    fn is_on_chain(&self, seen: &DepositSeen) -> bool {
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
        let omits_sources = seen.source_addresses.is_none() && self.cast.has_utxos();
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
        (AttestedFact::Unpaid { .. }, true) => "attestations of unpaid transfers",
        (_, true) => "attestations of payments",
    }
}
