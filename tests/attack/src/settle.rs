//! The stage of the attack simulator's recovery in which an honest server catches up with the
//! chain. Afterward, every account must have exactly the test oracle's balance (`exact.rs`).
//!
//! It stands in for the server's jobs, which don't run here, and may use only what the rules and
//! the real observers allow. Every signed transaction is mined if it still can be, because the
//! attacker may have kept it. Something that stays open isn't a finding by itself, but is reported
//! with a wrong balance.

use strongroom_chains::admit;
use strongroom_domain::{
    AddressPath, Command, DepositId, State, TransferId, can_cancel_unfunded,
    check_deposit_observed,
    deposit::{Deposit, DepositSeen},
    proposal::{CancelOnChain, ForeignTransaction},
    transfer::{AttemptFound, AttemptSigned, Attempts, ReturnPurpose, SignedAttempt, Transfer},
};

use crate::{
    blocks::{CONFIRMATIONS, is_same_payment},
    lightning::{NODE_MAX, NODE_WALLET},
    simulation::{Simulation, excerpt},
    stage::{COIN, WALLETS, wallet_number},
};

/// Most recoveries need one round. Each transaction that spends another's change can take one more.
const MAX_ROUNDS: usize = 8;

/// The error says what stays open, and why.
type Settled = Result<(), String>;

/// Whether a transfer has attempts of its own, in one of the stage's wallets.
fn is_judged(state: &State, id: TransferId) -> bool {
    let transfer = &state.transfers[&id];
    let wallet = transfer.unfinalized_attempts().map(|attempts| attempts.request.intent.wallet);
    transfer.batch().is_none() && wallet.and_then(wallet_number).is_some()
}

impl Simulation {
    /// Repeats the honest actions until nothing is left or nothing changes, and checks the balances.
    pub(crate) fn settle(&mut self) -> Option<()> {
        let mut open = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let before = self.log().state.head;
            open = self.settle_once();
            if open.is_empty() || self.log().state.head == before {
                break;
            }
        }
        for line in &open {
            self.log_step(|| format!("STILL OPEN: {line}"));
        }
        if let Err((promise, report)) = self.audit_balances() {
            let open = if open.is_empty() { "nothing".to_owned() } else { open.join("\n    ") };
            self.violation.get_or_insert((promise, format!("{report}  Still open:\n    {open}")));
            return None;
        }
        self.stats.count_normal("recoveries with exact balances");
        self.finalize_everything();
        Some(())
    }

    /// Returns the transfers whose funds only signers, observers or a quorum can release. Those of a
    /// stolen gate's node would take a new gate, which isn't simulated.
    fn locking_transfers(&self) -> Vec<TransferId> {
        let state = &self.log().state;
        let is_locking = |id: &TransferId| {
            state.transfers[id].attempts().is_some_and(|attempts| {
                attempts.request.intent.wallet != NODE_WALLET || !self.is_gate_stolen()
            })
        };
        let open = state.open_transfers.iter().copied();
        open.filter(|id| is_locking(id) && is_judged(state, *id)).collect()
    }

    /// Ends every transfer that has an attempt. It is a finding if one still holds its funds.
    pub(crate) fn unlock_funds(&mut self) -> Option<()> {
        let mut open = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let locking = self.locking_transfers();
            if locking.is_empty() {
                self.stats.count_normal("recoveries that left no funds locked");
                return Some(());
            }
            for transfer in locking {
                self.exclude_double_spent(transfer)
                    .or_else(|| self.expire_on_node(transfer))
                    .or_else(|| self.end_unsigned(transfer));
            }
            open = self.settle_once();
        }
        let locking = self.locking_transfers();
        let report = format!("transfers {locking:?} can't end: {}", open.join("; "));
        self.violation.get_or_insert(("locked-funds", report));
        None
    }

    /// Has the gate report the outcome of a transfer on the Lightning node, which has no cancellations.
    fn expire_on_node(&mut self, transfer: TransferId) -> Option<()> {
        let log = self.log();
        let attempts = log.state.transfers[&transfer].attempts()?;
        (attempts.request.intent.wallet == NODE_WALLET && attempts.complete.is_empty())
            .then_some(())?;
        self.advance_server_clock(2 * 86_400);
        let outcome = self.outcome_on_node(attempts)?;
        self.follow_gate();
        self.run(&outcome).ok()
    }

    /// Has the board end a transfer that spends a UTXO which a reorg has removed for good.
    fn exclude_double_spent(&mut self, transfer: TransferId) -> Option<()> {
        let log = self.log();
        let wallet = log.state.transfers[&transfer].request()?.intent.wallet;
        let funds = log.state.wallets[&wallet].active().ok()?.funds.utxos().ok()?;
        let reserved = funds.reserved.get(&transfer)?.keys();
        let utxos: Vec<_> = reserved.filter(|utxo| funds.gone.contains(utxo)).cloned().collect();
        (!utxos.is_empty()).then_some(())?;
        let txid = "ee".repeat(32);
        for utxo in &utxos {
            self.past.judge.chain.double_spend(utxo.to_string(), &txid)?;
        }
        let foreign = ForeignTransaction { transaction: txid.into(), utxos, next_nonce: None };
        self.propose(CancelOnChain { transfer, excluded_by: Some(foreign) }.into());
        Some(())
    }

    /// Tries each action once, and returns what has failed.
    fn settle_once(&mut self) -> Vec<String> {
        let actions: [fn(&mut Self) -> Vec<Settled>; _] = [
            Self::withdraw_claims,
            Self::follow_gate,
            Self::revert_orphaned_transfers,
            Self::revert_misreported_deposits,
            Self::report_deposits,
            Self::conclude_transfers,
            Self::report_node_deposits,
            Self::reconcile,
        ];
        actions.into_iter().flat_map(|action| action(self)).filter_map(Result::err).collect()
    }

    /// Writes a command, unless it changes nothing.
    fn run(&mut self, command: &Command) -> Settled {
        if self.write(None, command.clone()) {
            return Ok(());
        }
        let refusal = admit(&self.log().state, command, self.date()).err();
        refusal.map_or(Ok(()), |refusal| Err(format!("{}: {refusal}", excerpt(command))))
    }

    /// Like [`Self::run`], for a command that needs an attested claim.
    fn run_attested(&mut self, command: &Command) -> Settled {
        self.last_objection = None;
        let claimed = self.seek_evidence(command);
        let result = self.run(command);
        if let Some(fact) = claimed.filter(|_| result.is_err()) {
            self.submit(Command::WithdrawClaim { fact });
        }
        result.map_err(|error| self.with_objection(error))
    }

    fn with_objection(&mut self, error: String) -> String {
        match self.last_objection.take() {
            Some(objection) => format!("{error} ({objection})"),
            None => error,
        }
    }

    /// Withdraws every claim except the attested reorgs. The true ones are opened again.
    fn withdraw_claims(&mut self) -> Vec<Settled> {
        let log = self.log();
        let claims = log.state.reconciliation.attestations.claims();
        let unattested = claims.filter(|claim| !claim.is_attested_reorg(&log.state));
        unattested.map(|claim| self.run(&Command::WithdrawClaim { fact: claim.fact() })).collect()
    }

    fn follow_gate(&mut self) -> Vec<Settled> {
        self.unrecorded_gate_events().iter().map(|command| self.run(command)).collect()
    }

    fn revert_orphaned_transfers(&mut self) -> Vec<Settled> {
        let log = self.log();
        let mut results = Vec::new();
        for network in self.actors.observed_networks() {
            for (transfer, block) in log.state.unfinalized_transfers(network) {
                if self.past.blocks.is_orphaned(block) && is_judged(&log.state, transfer) {
                    results.push(self.run_attested(&Command::RevertTransfer { transfer }));
                }
            }
        }
        results
    }

    fn revert_misreported_deposits(&mut self) -> Vec<Settled> {
        let log = self.log();
        let mut results = Vec::new();
        for &deposit in log.state.deposits.keys() {
            if self.is_misreported(&log.state, deposit) {
                results.push(self.run_attested(&Command::RevertDeposit { deposit }));
            }
        }
        results
    }

    /// Whether the log has a deposit in a block, but not as the chain does.
    fn is_misreported(&self, state: &State, id: DepositId) -> bool {
        let (blocks, deposit) = (&self.past.blocks, &state.deposits[&id]);
        let Some(seen) = deposit.seen().filter(|_| state.has_deposit_in_block(id)) else {
            return false;
        };
        let real = blocks.deposits.iter().find(|real| real.locator == seen.locator);
        let is_judged = |seen: &DepositSeen| wallet_number(seen.wallet).is_some();
        let is_credited = matches!(deposit, Deposit::Credited(_));
        if seen.wallet == NODE_WALLET || !(is_judged(seen) || real.is_some_and(is_judged)) {
            false
        } else if seen.origin.is_balance() {
            // Reconciliation finds an uncredited one's surplus again.
            !is_credited || blocks.is_orphaned(&seen.block)
        } else if real.is_some_and(|real| is_same_payment(real, seen)) {
            let is_asserted = is_credited || state.reconciliation.attestations.was_attested(id);
            !is_asserted && !blocks.bears_out(seen)
        } else {
            true
        }
    }

    fn report_deposits(&mut self) -> Vec<Settled> {
        let deposits = self.past.blocks.deposits.clone();
        deposits.into_iter().map(|real| self.report_deposit(real)).collect()
    }

    fn report_deposit(&mut self, real: DepositSeen) -> Settled {
        let (log, network) = (self.log(), real.asset.network());
        let deposit = DepositId::derive(network, &real.locator);
        match log.state.deposits.get(&deposit) {
            Some(Deposit::Credited(_) | Deposit::Finalized) => return Ok(()),
            None if log.state.may_have_pruned(deposit, network, real.block.height) => return Ok(()),
            Some(Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. }) => {
                if !is_same_payment(seen, &real) {
                    return Err(format!("the log has {seen:?} instead of {real:?}"));
                }
                // The board once confirmed it with false source addresses, which observers reject.
                if !self.past.blocks.bears_out(seen) && self.confirm_manually(deposit).is_some() {
                    return Ok(());
                }
            }
            _ => self.run(&Command::SeeDeposit { deposit, seen: real })?,
        }
        self.finish_deposit(deposit)
    }

    /// Credits a deposit that the log has in a block.
    fn finish_deposit(&mut self, deposit: DepositId) -> Settled {
        self.last_objection = None;
        if self.credit(deposit) {
            return Ok(());
        }
        self.run(&Command::CreditDeposit { deposit, confirmations: CONFIRMATIONS })?;
        let cause = check_deposit_observed(&self.log().state, deposit)
            .map_or_else(|refusal| refusal.to_string(), |()| "it isn't cleared".to_owned());
        Err(self.with_objection(format!("deposit {deposit} isn't credited: {cause}")))
    }

    fn report_node_deposits(&mut self) -> Vec<Settled> {
        let mut results = Vec::new();
        for (deposit, seen, _) in self.log().state.gate_deposits(self.actors.lightning()) {
            // A stolen gate can sign more than the node may hold, and that is never credited.
            let log = self.log();
            let balance = log.state.wallets[&NODE_WALLET].active().unwrap().funds.total(seen.asset);
            if !self.is_gate_stolen() || balance.saturating_add(seen.amount).units() <= NODE_MAX {
                results.push(self.run(&Command::SeeDeposit { deposit, seen }));
            }
        }
        // The house may have spent the node's cover while the attacker withheld a payment.
        if results.iter().any(Result::is_err) {
            let address = self.address(WALLETS[0], AddressPath::deposit(2)).unwrap();
            self.deposit(WALLETS[0], &address, self.actors.native_asset(), 2 * COIN, true);
        }
        let log = self.log();
        for (&id, deposit) in &log.state.deposits {
            if let Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. } = deposit
                && seen.wallet == NODE_WALLET
            {
                results.push(self.finish_deposit(id));
            }
        }
        results
    }

    fn conclude_transfers(&mut self) -> Vec<Settled> {
        let log = self.log();
        let mut results = Vec::new();
        for &transfer in &log.state.open_transfers {
            if let Some(attempts) = log.state.transfers[&transfer].attempts()
                && is_judged(&log.state, transfer)
            {
                results.extend(self.record_signatures(attempts));
                results.push(self.conclude_truthfully(transfer));
            }
        }
        results
    }

    /// Records the signed transactions that the attacker has kept out of the log.
    fn record_signatures(&mut self, attempts: &Attempts) -> Vec<Settled> {
        let transfer = attempts.request.intent.transfer;
        let superseded = attempts.superseded.values().map(|earlier| &earlier.authorized);
        let mut results = Vec::new();
        for authorized in superseded.chain([&attempts.current]) {
            let Some(signed) = self.signature_of(attempts, authorized) else { continue };
            if attempts
                .complete
                .values()
                .any(|known| known.signed.transaction == signed.transaction)
            {
                continue;
            }
            let command = if authorized.attempt == attempts.current.attempt {
                Command::RecordSigned { transfer, signed }
            } else {
                let AttemptSigned { attempt, raw, transaction } = signed;
                Command::RecordFound {
                    transfer,
                    attempt: AttemptFound { attempt, raw, transaction },
                }
            };
            results.push(self.run(&command));
        }
        results
    }

    /// Books the outcome of a transfer that has a signed transaction, and mines one if none is.
    fn conclude_truthfully(&mut self, transfer: TransferId) -> Settled {
        let log = self.log();
        let attempts = log.state.transfers[&transfer].attempts();
        let Some(attempts) = attempts.filter(|attempts| !attempts.complete.is_empty()) else {
            return Ok(());
        };
        let unmineable = || format!("transfer {transfer} has no transaction that can be mined");
        if attempts.request.intent.wallet == NODE_WALLET {
            if self.is_gate_stolen() {
                let commands = self.complete_on_stolen_node(attempts).ok_or_else(unmineable)?;
                return commands.iter().try_for_each(|command| self.run(command));
            }
            let outcome = self.outcome_on_node(attempts).ok_or_else(unmineable)?;
            self.follow_gate().into_iter().collect::<Settled>()?;
            return self.run(&outcome);
        }
        let (is_mined, last) = self.last_transaction(attempts).ok_or_else(unmineable)?;
        let parent = last.signed.attempt;
        if attempts.has_child(parent) {
            if is_mined {
                self.sign_child(transfer, parent);
            }
            return Err(format!("transfer {transfer} awaits a CPFP child of attempt {parent}"));
        }
        let outcome = self.outcome_with(attempts, last, true).ok_or_else(unmineable)?;
        self.run_attested(&outcome)
    }

    /// Returns the payment or cancellation that is mined, or else any, or its last signed CPFP
    /// descendant. Also returns whether one was mined.
    fn last_transaction<'a>(
        &mut self,
        attempts: &'a Attempts,
    ) -> Option<(bool, &'a SignedAttempt)> {
        let roots = || attempts.complete.values().filter(|signed| !signed.is_cpfp());
        let any = self.pick(roots());
        let mined = &self.past.blocks.mined;
        let is_mined = |signed: &&SignedAttempt| mined.contains_key(&signed.signed.transaction);
        let mined_root = roots().find(is_mined);
        let mut last = mined_root.or(any)?;
        loop {
            let parent = last.signed.attempt;
            let children = || attempts.cpfp_children(parent);
            let Some(child) = children().find(is_mined).or_else(|| children().last()) else {
                return Some((mined_root.is_some(), last));
            };
            last = child;
        }
    }

    /// Has a child of `parent` signed. A mined payment can't be booked without one, once the
    /// attacker has authorized any.
    fn sign_child(&mut self, transfer: TransferId, parent: u32) -> Option<()> {
        for round in 0..8 {
            let log = self.log();
            let attempts = log.state.transfers[&transfer].attempts()?;
            attempts.lacks_signed_child(parent).then_some(())?;
            let returns = Some(ReturnPurpose::Cpfp { parent });
            // Signers sign a child without the payment's approval or funds only to end a transfer.
            if can_cancel_unfunded(&log.state, attempts) {
                self.submit(Command::RecordUnfunded { transfer });
            }
            if round == 4 {
                self.propose(CancelOnChain { transfer, excluded_by: None }.into());
            }
            if (round == 0 && attempts.returns == returns)
                || self.authorize(&attempts.request, returns).is_some()
            {
                self.advance(transfer, 2);
            }
        }
        None
    }

    /// Credits the surpluses at the addresses where the attacker claims balance deposits. One that
    /// is too small keeps the payments that it covers from being reported.
    fn reconcile(&mut self) -> Vec<Settled> {
        if self.actors.has_utxos() {
            return Vec::new();
        }
        (0..3).map(|index| self.credit_surplus(AddressPath::deposit(index))).collect()
    }

    fn credit_surplus(&mut self, path: AddressPath) -> Settled {
        let (log, address) = (self.log(), self.address(WALLETS[0], path).unwrap());
        let key = log.state.balance_key(WALLETS[0], &address, self.actors.native_asset()).unwrap();
        let recorded = log.state.recorded_balance(key, u64::MAX).units();
        let surplus = self.true_balance(&address, path).saturating_sub(recorded);
        if surplus == 0 {
            return Ok(());
        }
        // The rules deduct every sweep to the address that may be signed, until it has ended.
        for &sweep in &log.state.open_transfers {
            if let Transfer::Signing(attempts) = &log.state.transfers[&sweep]
                && attempts.request.intent.destination == address
                && self.advance(sweep, 2).is_none()
            {
                self.fail(sweep);
            }
        }
        let reading = self.read_balance(path).unwrap();
        let amount = self.creditable(&reading).unwrap_or_default();
        if !amount.is_zero() {
            let deposit = DepositId::derive(reading.asset.network(), &reading.locator);
            self.run(&Command::SeeDeposit { deposit, seen: DepositSeen { amount, ..reading } })?;
            self.finish_deposit(deposit)?;
        }
        if amount.units() == surplus {
            return Ok(());
        }
        Err(format!("{address} has a surplus of {surplus}, of which the rules allow {amount}"))
    }

    /// Has the first wallet's network scanned, and finalizes its transfers.
    fn finalize_everything(&mut self) {
        let network = self.actors.layout.network;
        self.scan(network);
        let scanned = self.log();
        for (transfer, _) in scanned.state.unfinalized_transfers(network) {
            self.submit(Command::FinalizeTransfers([transfer].into()));
        }
        let log = self.log();
        if log.state.unfinalized_transfers(network).next().is_none()
            && log.state.unfinalized_deposits(network, 0..=u64::MAX).next().is_none()
        {
            self.stats.count_normal("recoveries that finalized everything");
        }
    }
}
