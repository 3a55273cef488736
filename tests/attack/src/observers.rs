//! Observers in the attack simulator. An observer checks the log's claims about a blockchain
//! (*facts*, such as a deposit) against its own nodes, and signs an *attestation* of each true one.
//!
//! This module runs the real observer job, with nodes that show the simulated chain. The attacker
//! shows it any log that follows the rules, although a real observer would stop at a fork. It is a
//! violation if an observer with honest nodes attests something that they don't bear out. One
//! observer's nodes may lag, and stay on a fork that a reorg has replaced.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{Arc, Mutex},
};
use strongroom_domain::{
    Bytes, ChainEvidence, Command, Digest, Network, State, Timestamp, TransferId, UserId,
    approval_message,
    attestation::{Attestation, AttestedFact},
    deposit::BlockRef,
    evidence_for, fact_content,
    governance::ServiceAccountSignature,
    missing_observers,
    scan::SignedScans,
};
use strongroom_domain_testkit::names::{key_of, sign};
use strongroom_follower::AskError;
use strongroom_observer::{
    ObservedLog, Observer, ObserverItem, ObserverScratch, ObserverSettings, Witnessed,
};
use strongroom_rpc::{ChainNode, NodePool, ReadState};
use strongroom_worker::{Job as _, StepError};

use crate::{
    blocks::{Blocks, FINAL_DEPTH},
    log::LogEnd,
    node::SimulatedNode,
    simulation::{Compromised, Simulation},
    tally::Reach,
};

/// Facts, each with the hash of the log's claim.
type Contents = BTreeMap<AttestedFact, Digest>;

/// What each observer keeps in memory between two checks of an item.
pub(crate) type ObserverMemory = BTreeMap<(usize, ObserverItem), ObserverScratch>;

/// What an observer has sent to the server.
#[derive(Default)]
pub(crate) struct Submitted {
    attested: Contents,
    pub(crate) scans: Option<SignedScans>,
}

/// The log that the attacker shows to an observer.
pub(crate) struct ShownLog {
    log: LogEnd,
    now: Timestamp,
    observer: UserId,
    submitted: Arc<Mutex<Submitted>>,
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
        self.submitted.lock().unwrap().attested.extend(contents);
        ready(Ok(()))
    }

    // `scans.rs` has the log witnessed before it asks for a scan. For a balance deposit, this lets
    // the attacker show a fork that a real observer would reject.
    fn witnessed(&self) -> impl Future<Output = Result<Witnessed, StepError>> + Send {
        ready(Ok(Witnessed { size: self.log.tree.size(), as_of: self.now }))
    }

    fn signature(&self, message: &str) -> Bytes {
        sign(&key_of(self.observer.0), message)
    }

    fn record_scans(
        &self,
        scans: SignedScans,
    ) -> impl Future<Output = Result<(), StepError>> + Send {
        self.submitted.lock().unwrap().scans = Some(scans);
        ready(Ok(()))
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
            // Ask the last observer while a new transaction has one confirmation. Its memory is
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
            } else if !self.is_recovering
                && let Some(earlier) = self.last_signature_of(observer.id)
            {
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
        self.submit(Command::RecordClaims(vec![claim]));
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

    /// Starts an observer on the current log, with its clock at `now`. A new job has empty caches,
    /// which otherwise expire by the real clock.
    pub(crate) fn start_observer(
        &self,
        index: usize,
        nodes: Vec<SimulatedNode>,
        now: Timestamp,
    ) -> (Observer<ShownLog>, Arc<Mutex<Submitted>>) {
        let mut pools = BTreeMap::new();
        for node in nodes {
            let network = node.network;
            let node: Arc<dyn ChainNode> = Arc::new(node);
            pools.insert(network, Arc::new(NodePool::new(node, Vec::new(), None)));
        }
        let submitted = Arc::<Mutex<Submitted>>::default();
        let observer = self.actors.observers[index].id;
        let shown = ShownLog { log: self.log(), now, observer, submitted: Arc::clone(&submitted) };
        (Observer::new(shown, pools, ObserverSettings::default()).0, submitted)
    }

    /// Mines until the block that `fact` is about is confirmed, and has an observer check the fact
    /// in the current log. Returns what it attests, which must be true unless its node lies.
    pub(crate) fn ask_observer(&mut self, index: usize, fact: AttestedFact) -> Contents {
        let log = self.log();
        let item = match fact {
            AttestedFact::Deposit(id) => ObserverItem::Deposit(id),
            AttestedFact::Unpaid { transfer, .. } => ObserverItem::Transfer(transfer),
            AttestedFact::Outcome(_)
            | AttestedFact::DepositOrphaned(_)
            | AttestedFact::PaymentOrphaned(_) => ObserverItem::Claim(fact),
            AttestedFact::Reserve { .. } | AttestedFact::SafeDeployed(_) => return Contents::new(),
        };
        if let Some((block, depth)) = claimed_block(&log.state, fact) {
            let depth = self.shallow_depth.unwrap_or(depth).min(FINAL_DEPTH);
            self.past.blocks.confirm(block.height, depth);
        }
        let has_lying_node = index == 0 && self.compromised == Compromised::Node;
        let mut nodes = Vec::new();
        for network in self.actors.observed_networks() {
            let mut node = SimulatedNode::new(network, self.blocks_of(index).clone());
            if has_lying_node {
                self.falsify(&mut node, fact);
            }
            nodes.push(node);
        }
        let (observer, submitted) = self.start_observer(index, nodes, self.past.now);
        let scratch = self.observer_memory.entry((index, item)).or_default();
        let verdict = crate::runtime().block_on(async {
            let verdict = observer.step(&item, scratch).await;
            drop(observer.step(&ObserverItem::Signature, &mut ObserverScratch::default()).await);
            verdict
        });
        let attested = submitted.lock().unwrap().attested.clone();
        let is_attested = attested.contains_key(&fact);
        let outcome = if is_attested { "attested" } else { "withheld" };
        if self.is_true(self.blocks_of(index), &log.state, fact) {
            self.stats.count_normal(true_fact(fact, is_attested));
        } else {
            let kind =
                if has_lying_node { "false claim that its node repeats" } else { "false claim" };
            self.count(kind, Reach::Observer, outcome);
        }
        self.log_step(|| format!("observer {index} checks that {fact}: {outcome}"));
        if self.is_recovering && !is_attested {
            self.last_objection = Some(format!("observer {index}: {verdict:?}"));
        }
        let is_false = |fact: &&AttestedFact| {
            !has_lying_node && !self.is_true(self.blocks_of(index), &log.state, **fact)
        };
        if let Some(fact) = attested.keys().find(is_false) {
            self.violation
                .get_or_insert(("false-attestation", format!("observer {index}: {fact}")));
        }
        attested
    }

    /// Makes a node confirm whatever the log claims about `fact`, sometimes with an absurd tip.
    fn falsify(&mut self, node: &mut SimulatedNode, fact: AttestedFact) -> Option<()> {
        let log = self.log();
        node.tip += u64::from(FINAL_DEPTH);
        if self.one_in(4) {
            node.tip = self.pick([0, 1, u64::MAX])?;
        }
        match fact {
            AttestedFact::Deposit(id) => {
                let seen = log.state.deposits.get(&id)?.seen()?.clone();
                let Blocks { balances, deposits, .. } = &mut node.blocks;
                let claims = if seen.origin.is_balance() { balances } else { deposits };
                claims.retain(|real| real.locator != seen.locator);
                claims.push(seen);
            }
            AttestedFact::Outcome(id) => {
                let claimed = log.state.reconciliation.attestations.claimed_outcome(id)?;
                for attempt in
                    log.state.transfers.get(&id)?.unfinalized_attempts()?.complete.values()
                {
                    let succeeded = claimed.is_paid || self.one_in(2);
                    let mut mined =
                        self.inclusion(claimed.block.clone(), attempt.authorized.fee, succeeded);
                    mined.executed_in.clone_from(&claimed.executed_in);
                    node.blocks.mined.insert(attempt.signed.transaction.clone(), mined);
                }
            }
            AttestedFact::DepositOrphaned(_) | AttestedFact::PaymentOrphaned(_) => {
                node.is_forked = true;
            }
            AttestedFact::Unpaid { .. }
            | AttestedFact::Reserve { .. }
            | AttestedFact::SafeDeployed(_) => {}
        }
        Some(())
    }

    /// Returns whether an observer's `blocks` bear out a fact, without using the observer's code.
    fn is_true(&self, blocks: &Blocks, state: &State, fact: AttestedFact) -> bool {
        let Some((block, depth)) = claimed_block(state, fact) else { return false };
        let is_true = match fact {
            AttestedFact::Deposit(id) => {
                state.deposits[&id].seen().is_some_and(|seen| blocks.bears_out(seen))
            }
            AttestedFact::Outcome(id) => self.is_true_outcome(blocks, state, id) == Some(true),
            // The other facts with a block are about its reorg.
            _ => blocks.is_orphaned(block),
        };
        is_true && blocks.is_confirmed(block.height, depth)
    }

    fn is_true_outcome(&self, blocks: &Blocks, state: &State, id: TransferId) -> Option<bool> {
        let outcome = state.reconciliation.attestations.claimed_outcome(id)?;
        let attempts = state.transfers.get(&id)?.attempts()?;
        let attempt = attempts.complete.get(&outcome.attempt)?;
        let mined = blocks.mined.get(&attempt.signed.transaction)?;
        let (is_true_result, fee) = if outcome.is_paid {
            let mut fee = 0;
            for part in attempts.package(outcome.attempt).ok()? {
                blocks.mined.get(&part.signed.transaction)?;
                fee += part.authorized.fee.units();
            }
            (mined.succeeded && mined.executed_in == outcome.executed_in, fee)
        } else {
            (!self.past.judge.chain.can_pay(&id.to_string()), attempt.authorized.fee.units())
        };
        Some(is_true_result && mined.at == outcome.block && fee == outcome.fee.units())
    }
}

/// Returns the block that a fact is about, and the confirmations that the policy requires of it.
fn claimed_block(state: &State, fact: AttestedFact) -> Option<(&BlockRef, u32)> {
    let policy = &state.governance.in_force().ok()?.policy;
    let attestations = &state.reconciliation.attestations;
    let (network, block) = match fact {
        AttestedFact::Deposit(id) => {
            let seen = state.deposits.get(&id)?.seen()?;
            (state.network_of(seen.wallet)?, &seen.block)
        }
        AttestedFact::Outcome(id) => {
            let outcome = attestations.claimed_outcome(id)?;
            let network = state.transfers.get(&id)?.request()?.intent.network();
            // An outcome that releases funds must be final.
            if !outcome.is_paid {
                return Some((&outcome.block, policy.finalized_after(network)));
            }
            (network, &outcome.block)
        }
        AttestedFact::DepositOrphaned(_) | AttestedFact::PaymentOrphaned(_) => {
            attestations.claim(fact)?.claim.orphaned_block(state)?
        }
        // No network that observers see here has transactions that expire.
        AttestedFact::Unpaid { .. }
        | AttestedFact::Reserve { .. }
        | AttestedFact::SafeDeployed(_) => return None,
    };
    Some((block, *policy.confirmations.get(&network)?))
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
