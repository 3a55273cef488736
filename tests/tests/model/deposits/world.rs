//! A state of the deposit model, and the steps that lead from one to the next.

use super::{
    chain::{
        Block, CANCELLATION_FEE, Chain, Client, Layout, NETWORK, Tx, WITHDRAWAL_FEE, WITHDRAWN,
    },
    observer::Statement,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};
use strongroom_domain::{
    AddressPath, Amount, Branch, Bytes, ChainEvidence, Command, Digest, Event, Head, Intent,
    Position, ProposalId, RETENTION_S, RecordedEntry, Spends, State, Timestamp, UserId,
    approval_message::Vote,
    attestation::ChainClaim,
    can_cancel_unfunded, decide,
    deposit::{BlockRef, Deposit, DepositSeen, HeldOutcome},
    evidence_for,
    governance::{Role, UserChange},
    proposal::{CancelOnChain, HoldDeposit, Subject},
    scan::Scan,
    transfer::{
        AttemptAuthorized, AttemptSigned, CanceledOnChain, Confirmed, ReturnAuthorized,
        ReturnPurpose, Transfer,
    },
    wallet::{AddressDerived, OutPoint, Utxo, UtxoSet, WalletEvent},
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::vote,
    commands::{attempt_of, intent, open_account},
    genesis::{governance, quorum, user},
    names::{ANN, BEN, COM, INITIATOR, LTC, LTC_WALLET, address, transfer},
    observers::{FIRST, service_account},
};
use uuid::Uuid;

const HOUR_S: u64 = 3_600;

/// An action of the chain, the clock or the server. The server names any block that it likes,
/// whether or not the chain has it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Mine,
    Reorg,
    /// Lets the retention period of everything that is final pass.
    WaitAWeek,
    /// Reports the transaction's output as a deposit. Without an observer, that credits it.
    Report(Tx, Block),
    /// Like [`Self::Report`], with too high an amount.
    ReportInflated(Tx, Block),
    Credit(Tx),
    /// Compliance officers hold the deposit for return to its sender.
    Hold(Tx),
    RevertDeposit(Tx),
    /// Takes a withdrawal or cancellation from its request, through the votes, to its signature.
    Sign(Tx),
    /// Opens the claim that [`Self::Book`] needs.
    ClaimMined(Tx, Block),
    /// Confirms a withdrawal or cancellation.
    Book(Tx, Block),
    RevertWithdrawal(u8),
    Finalize(u8),
    ClaimOrphaned(Tx),
    WithdrawClaim(Statement),
    /// The observer signs, and the server records that at once.
    Record(Statement),
    /// The observer signs, and the server keeps the signature. It keeps one at a time.
    Withhold(Statement),
    RecordWithheld,
}

/// Where and when the ledger credited a deposit, or confirmed a withdrawal or cancellation.
#[derive(Clone)]
pub(super) struct Posting {
    pub(super) block: BlockRef,
    position: Position,
}

/// What has happened, including what the product's state no longer shows.
#[derive(Clone, Default)]
pub(super) struct History {
    signed: BTreeSet<Tx>,
    /// The postings that weren't reverted.
    pub(super) booked: BTreeMap<Tx, Posting>,
    /// The block of each transaction's last reverted posting.
    pub(super) reverted: BTreeMap<Tx, BlockRef>,
    /// The postings that were final before the last [`Step::WaitAWeek`].
    aged: BTreeSet<Tx>,
    /// The amount with which each UTXO last entered the wallet.
    pub(super) amounts: BTreeMap<OutPoint, Amount>,
    pub(super) is_booked_twice: bool,
    /// Whether the rules produced an event that the state can't apply.
    pub(super) is_corrupt: bool,
}

/// A state of the model. Worlds with the same [fingerprint](Self::describe) count as one.
#[derive(Clone)]
pub(super) struct World {
    /// Shared with the previous world until an entry is appended, because most steps are refused.
    pub(super) state: Arc<State>,
    pub(super) now: Timestamp,
    pub(super) chain: Chain,
    pub(super) history: History,
    withheld: Option<(Statement, Command)>,
    fingerprint: Digest,
}

impl PartialEq for World {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
    }
}

impl Hash for World {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.fingerprint.hash(hasher);
    }
}

impl fmt::Debug for World {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.describe())
    }
}

impl World {
    /// Returns an empty wallet with an account for each client, before the first block.
    pub(super) fn new(layout: &'static Layout, is_observed: bool) -> Self {
        let mut governance = governance();
        for approver in governance.users.iter_mut().filter(|user| !user.groups.is_empty()) {
            approver.roles.insert(Role::Compliance);
        }
        governance.users.push(user(COM, &[Role::Compliance], &[]));
        governance.quorums.compliance = quorum(2, "board");
        let policy = &mut governance.policy;
        policy.confirmations.insert(NETWORK, 1);
        policy.finalized_after.insert(NETWORK, layout.finalized_after);
        policy.observers.extend(is_observed.then_some((NETWORK, 1)));
        let mut ledger = TestLedger::new(governance).create_wallets();
        let account = Client::Bob.account();
        ledger.run(open_account(account, Client::BOB_ID, LTC));
        let path = AddressPath { branch: Branch::Deposit, index: 1 };
        let derived =
            AddressDerived { address: Client::Bob.address(), path, account: Some(account) };
        ledger.run(Command::DeriveAddress { wallet: LTC_WALLET, derived });
        let observer = service_account(FIRST, &[Role::Observer], ledger.now);
        let world = Self {
            state: Arc::new(ledger.state),
            now: ledger.now,
            chain: Chain { layout, height: 0, reorgs: 0 },
            history: History::default(),
            withheld: None,
            fingerprint: Digest::ZERO,
        };
        let enrollment = UserChange::EnrollServiceAccount(observer).into();
        world.pass(enrollment, INITIATOR).unwrap().with_fingerprint()
    }

    /// Returns the world after `step`, or `None` if the step is impossible or the rules refuse it.
    pub(super) fn after(&self, step: Step) -> Option<Self> {
        let mut next = self.clone().take(step)?;
        next.track_postings(self, step);
        // A signature that the rules no longer accept would only multiply the states.
        let (state, now) = (&next.state, next.now);
        next.withheld.take_if(|(_, command)| {
            !decide(state, command.clone(), now).is_ok_and(|events| !events.is_empty())
        });
        Some(next.with_fingerprint())
    }

    pub(super) fn utxos(&self) -> &UtxoSet {
        self.state.wallets[&LTC_WALLET].active().unwrap().funds.utxos().unwrap()
    }

    /// Returns the block in which the ledger has booked `tx`, if a reorg can still revert that.
    pub(super) fn revertible_block(&self, tx: Tx) -> Option<&BlockRef> {
        match tx {
            Tx::Deposit(_) => {
                let deposit = self.state.deposits.get(&tx.deposit_id())?;
                let Deposit::Credited(seen) = deposit else { return None };
                Some(&seen.block)
            }
            Tx::Withdrawal(n) => {
                let withdrawal = self.state.transfers.get(&transfer(n))?;
                let Transfer::Confirmed(payment) = withdrawal else { return None };
                Some(&payment.confirmed.block)
            }
            Tx::Cancellation(_) => None,
        }
    }

    /// Returns the transactions whose postings can't be reverted any more.
    pub(super) fn finalized(&self) -> BTreeSet<Tx> {
        self.history
            .booked
            .keys()
            .copied()
            .filter(|tx| self.revertible_block(*tx).is_none())
            .collect()
    }

    fn take(mut self, step: Step) -> Option<Self> {
        let layout = self.chain.layout;
        let command = match step {
            Step::Mine => {
                self.chain = self.chain.after_block(&self.history.signed)?;
                return Some(self);
            }
            Step::Reorg => {
                self.chain = self.chain.after_reorg(&self.history.signed)?;
                return Some(self);
            }
            Step::WaitAWeek => return self.wait_a_week(),
            Step::Report(tx, block) => return self.report(tx, layout.seen(tx, block)),
            Step::ReportInflated(tx, block) => {
                let amount = Amount::new(2 * layout.amount(tx).units());
                return self.report(tx, DepositSeen { amount, ..layout.seen(tx, block) });
            }
            Step::Credit(tx) => credit(tx),
            Step::Hold(tx) => return self.hold(tx),
            Step::RevertDeposit(tx) => Command::RevertDeposit { deposit: tx.deposit_id() },
            Step::Sign(tx) => return self.sign(tx),
            Step::ClaimMined(tx, block) => {
                let evidence = evidence_for(&self.state, &self.confirmation(tx, block)?);
                let ChainEvidence::AttestedClaim(claim) = evidence else { return None };
                Command::RecordClaims(vec![claim])
            }
            Step::Book(tx, block) => self.confirmation(tx, block)?,
            Step::RevertWithdrawal(n) => Command::RevertTransfer { transfer: transfer(n) },
            Step::Finalize(n) => Command::FinalizeTransfers([transfer(n)].into()),
            Step::ClaimOrphaned(tx) => Command::RecordClaims(vec![match tx.transfer() {
                Some(n) => ChainClaim::PaymentOrphaned(transfer(n)),
                None => ChainClaim::DepositOrphaned(tx.deposit_id()),
            }]),
            Step::WithdrawClaim(statement) => Command::WithdrawClaim { fact: statement.fact()? },
            Step::Record(statement) => statement.sign(&self)?,
            Step::Withhold(_) if self.withheld.is_some() => return None,
            Step::Withhold(statement) => {
                self.withheld = Some((statement, statement.sign(&self)?));
                return Some(self);
            }
            Step::RecordWithheld => self.withheld.take()?.1,
        };
        self.run(command)
    }

    /// Appends an entry, unless the rules refuse the command or it changes nothing.
    ///
    /// Unlike [`TestLedger`], this neither encodes the entry nor verifies it a second time, which
    /// would take most of the model's time.
    fn run(mut self, command: Command) -> Option<Self> {
        let time = self.now;
        let events = decide(&self.state, command.clone(), time).ok();
        let events = events.filter(|events| !events.is_empty())?;
        for (_, event) in &events {
            if let Event::Wallet(WalletEvent::UtxoAdded(added)) = event {
                self.history.amounts.insert(added.utxo.outpoint.clone(), added.utxo.amount);
            }
        }
        let head = Head { position: self.state.head.position.next().unwrap(), ..self.state.head };
        let entry = RecordedEntry { head, time, command, events };
        self.history.is_corrupt |= Arc::make_mut(&mut self.state).evolve(&entry).is_err();
        self.now = time.plus_seconds(1);
        Some(self)
    }

    /// Returns an ID above that of every earlier proposal, some of which may be pruned.
    fn next_proposal(&self) -> ProposalId {
        ProposalId(Uuid::from_u128(0x1_0000 + u128::from(self.state.head.position.get())))
    }

    fn approve(self, proposal: ProposalId) -> Option<Self> {
        [ANN, BEN].into_iter().try_fold(self, |world, approver| {
            let approval = vote(&world.state, proposal, approver, Vote::Approve);
            world.run(approval)
        })
    }

    fn pass(self, subject: Subject, initiator: UserId) -> Option<Self> {
        let (proposal, expires_at) = (self.next_proposal(), self.now.plus_seconds(HOUR_S));
        self.run(Command::Propose { proposal, subject, initiator, expires_at })?.approve(proposal)
    }

    fn wait_a_week(mut self) -> Option<Self> {
        let aged = self.finalized();
        if aged == self.history.aged {
            return None;
        }
        self.history.aged = aged;
        // Retention ends with a full hour.
        self.now = self.now.plus_seconds(RETENTION_S + HOUR_S);
        Some(self)
    }

    fn report(self, tx: Tx, seen: DepositSeen) -> Option<Self> {
        self.run(Command::SeeDeposit { deposit: tx.deposit_id(), seen })?.run(credit(tx))
    }

    fn hold(self, tx: Tx) -> Option<Self> {
        let deposit = tx.deposit_id();
        // For a deposit that is already held, the proposal would only change the return address.
        if !self.state.deposits_pending_screening.contains(&deposit) {
            return None;
        }
        let (ending, to) = (HeldOutcome::Returned, address("rltc1qexchange"));
        self.pass(HoldDeposit { deposit, ending, to, record: Digest([6; 32]) }.into(), COM)
    }

    fn sign(mut self, tx: Tx) -> Option<Self> {
        let n = tx.transfer()?;
        if !self.history.signed.insert(tx) {
            return None;
        }
        let (world, attempt) = if tx == Tx::Withdrawal(n) {
            (self.authorize_withdrawal(n)?, 1)
        } else {
            (self.authorize_cancellation(n)?, 2)
        };
        let signed = AttemptSigned { attempt, raw: Bytes(vec![n; 8]), transaction: tx.txid() };
        world.run(Command::RecordSigned { transfer: transfer(n), signed })
    }

    fn authorize_withdrawal(self, n: u8) -> Option<Self> {
        let layout = self.chain.layout;
        let spend = layout.spend(n);
        let input = spend.input.outpoint();
        // A signature commits to the input's amount, so with a false one it would be worthless.
        if self.utxos().free.get(&input)?.amount != layout.amount(spend.input) {
            return None;
        }
        let account = Some(if spend.is_return {
            spend.client.held_account()
        } else {
            spend.client.account()
        });
        let intent = Intent { account, fee_account: account, ..intent(n, LTC_WALLET, WITHDRAWN) };
        let (proposal, expires_at) = (self.next_proposal(), self.now.plus_seconds(HOUR_S));
        let request =
            Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at };
        let fee = Amount::new(WITHDRAWAL_FEE);
        let attempt = AttemptAuthorized { fee, ..attempt_of(LTC_WALLET, 1) };
        let spends = Spends::Utxos(vec![input]);
        let authorize = Command::AuthorizeAttempt { transfer: transfer(n), attempt, spends };
        self.run(request)?.approve(proposal)?.run(authorize)
    }

    fn authorize_cancellation(self, n: u8) -> Option<Self> {
        let transfer = transfer(n);
        let attempts = self.state.transfers.get(&transfer)?.attempts()?;
        let world = if can_cancel_unfunded(&self.state, attempts) {
            self.run(Command::RecordUnfunded { transfer })?
        } else {
            self.pass(CancelOnChain { transfer, excluded_by: None }.into(), INITIATOR)?
        };
        let fee = Amount::new(CANCELLATION_FEE);
        let attempt = AttemptAuthorized { fee, ..attempt_of(LTC_WALLET, 2) };
        let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
        world.run(Command::AuthorizeReturn { transfer, returned })
    }

    /// Returns the command that books `tx` in `block`, once it is signed. Its fee and change are
    /// true, because signers check them against the transaction.
    fn confirmation(&self, tx: Tx, block: Block) -> Option<Command> {
        let n = tx.transfer().filter(|_| self.history.signed.contains(&tx))?;
        let (transfer, transaction, block) = (transfer(n), tx.txid(), block.reference());
        let path = AddressPath { branch: Branch::Change, index: 0 };
        let change = vec![Utxo::new(tx.outpoint(), self.chain.layout.amount(tx), path)];
        Some(if tx == Tx::Withdrawal(n) {
            let (paid, fee) = (Amount::new(WITHDRAWN), Amount::new(WITHDRAWAL_FEE));
            let confirmed = Confirmed {
                attempt: 1,
                cpfp: None,
                transaction,
                vout: 0,
                block,
                paid,
                fee,
                executed_in: None,
            };
            Command::ConfirmTransfer { transfer, confirmed, change }
        } else {
            let fee = Amount::new(CANCELLATION_FEE);
            let canceled_on_chain = CanceledOnChain { attempt: 2, transaction, block, fee };
            Command::ConfirmCancellation { transfer, canceled_on_chain, change }
        })
    }

    /// Records what `step` has booked or reverted since the world `before`.
    fn track_postings(&mut self, before: &Self, step: Step) {
        let is_reversal = matches!(step, Step::RevertDeposit(_) | Step::RevertWithdrawal(_));
        for tx in self.chain.layout.transactions() {
            let old = before.revertible_block(tx).cloned();
            // A cancellation is final at once, so it never has an open posting.
            let new = if let Step::Book(booked, block) = step
                && booked == tx
            {
                Some(block.reference())
            } else {
                self.revertible_block(tx).cloned()
            };
            match (old, new) {
                (None, Some(block)) => {
                    let posting = Posting { block, position: self.state.head.position };
                    let earlier = self.history.booked.insert(tx, posting);
                    self.history.is_booked_twice |= earlier.is_some();
                }
                (Some(block), None) if is_reversal => {
                    self.history.booked.remove(&tx);
                    self.history.reverted.insert(tx, block);
                }
                (_, _) => {}
            }
        }
    }

    fn with_fingerprint(self) -> Self {
        Self { fingerprint: Digest::sha256(self.describe().as_bytes()), ..self }
    }

    /// Describes everything that later steps and the properties depend on.
    ///
    /// It omits log positions, times and signatures, or no two orders of steps would ever lead to
    /// the same state. Of the positions, it keeps only which postings each scan has seen.
    fn describe(&self) -> String {
        let Self { state, chain, history, .. } = self;
        let deposits = state.deposits.iter().map(|(id, deposit)| {
            // The rules ignore the block of a reverted deposit.
            let seen = deposit.seen();
            let block = seen.filter(|_| state.has_deposit_in_block(*id)).map(|seen| &seen.block);
            (id, deposit.name(), seen.map(|seen| (seen.amount, seen.account)), block)
        });
        let transfers = state.transfers.iter().map(|(id, own)| (id, own.name(), own.is_open()));
        let attestations = &state.reconciliation.attestations;
        let scans = &state.reconciliation.scans;
        let open: Vec<_> =
            history.booked.iter().filter(|(tx, _)| self.revertible_block(**tx).is_some()).collect();
        let describe_scan = |scan: &Scan, log: Position| {
            let seen = open.iter().filter(|(_, posting)| posting.position <= log);
            (scan.clone(), seen.map(|(tx, _)| **tx).collect::<Vec<_>>())
        };
        let latest = scans.latest(NETWORK).map(|(_, scan, log)| describe_scan(scan, log));
        let withheld = self.withheld.as_ref().map(|(statement, command)| {
            let Command::RecordScans { scans, .. } = command else { return (statement, None) };
            (statement, Some(describe_scan(&scans.scans[&NETWORK], scans.log)))
        });
        let booked = history.booked.iter().map(|(tx, posting)| (tx, &posting.block));
        let utxos = self.utxos();
        format!(
            "\nchain: {:?}\nledger: {:?}\nwallet: {:?}\nevidence: {:?}\nhistory: {:?}",
            (chain.height, chain.reorgs),
            (&state.accounts, deposits.collect::<Vec<_>>(), transfers.collect::<Vec<_>>()),
            (&*utxos.free, &utxos.reserved, &utxos.gone, &state.cancellations),
            (
                attestations.claims().collect::<Vec<_>>(),
                attestations.facts().collect::<Vec<_>>(),
                latest.collect::<Vec<_>>(),
                scans.cursor(NETWORK),
                withheld,
            ),
            (
                &history.signed,
                booked.collect::<Vec<_>>(),
                &history.reverted,
                &history.aged,
                history.is_booked_twice,
                history.is_corrupt,
            ),
        )
    }
}

/// Credits a deposit, or queues it until it is attested. The count of confirmations is always a
/// lie, which must finalize nothing.
fn credit(tx: Tx) -> Command {
    Command::CreditDeposit { deposit: tx.deposit_id(), confirmations: 1_000 }
}
