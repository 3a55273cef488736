//! Lightning in the attack simulator: the honest operations of the institution's Lightning wallet,
//! and the attacks on it. That wallet shares its clients' BTC accounts with the Bitcoin wallet.
//!
//! Instead of a transaction, signers sign an *instruction* for the gate, the service in front of
//! the Lightning node. An honest gate signs a *journal* of what the node has really done, which the
//! attacker can only withhold, alter and replay.
//!
//! In half of the episodes, the attacker has the node's host too. The gate then signs whatever it is
//! told to. The ledger must still follow exactly what it has signed (`gate.rs`), but the node may be
//! empty, so the institution's own (house) account must *cover* its max balance.

use bitcoin::{
    hashes::{Hash as _, sha256},
    secp256k1::{Secp256k1, SecretKey},
};
use lightning_invoice::{Currency, InvoiceBuilder, PaymentSecret};
use rand::Rng as _;
use std::time::Duration;
use strongroom_chains::{
    key_address,
    lightning::{GateAction, GateInstruction},
    payable,
};
use strongroom_domain::{
    Address, AddressPath, Amount, Bytes, Command, DepositId, Intent, KeyId, Network, Pool, Spends,
    TransferId, WalletId,
    deposit::{BlockRef, DepositSeen},
    gate::{GateDeposit, GateEvent, GateEventKind, SignedGateEvent, genesis_block},
    key::Protocol,
    node_headroom,
    policy::{GasStation, MaxBalance, OwnNode, Policy, PolicyRule, RuleEffect, Scope},
    transfer::{
        AttemptAuthorized, Attempts, AttemptsExpired, Confirmed, InternalRequested,
        InternalTransfer, SignedAttempt,
    },
    wallet::{AddressDerived, Tier},
};
use strongroom_domain_testkit::{
    gate::{GATE, gate_key, next_event, sign_event},
    genesis::{allowlisted, rule},
};
use uuid::Uuid;

use crate::{
    chain::NODE,
    gate::Statement,
    signer_requests::sender,
    simulation::Simulation,
    stage::{ACCOUNTS, Actors, COIN, INITIATOR, MAX_FEE, WALLETS, foreign_address},
};

pub(crate) const NODE_WALLET: WalletId = WalletId(Uuid::from_u128(0xb3));
const NODE_KEY: KeyId = KeyId(Uuid::from_u128(0xc3));
/// The node's max balance, which the house account covers.
pub(crate) const NODE_MAX: u128 = 800_000;
/// The daily budget for opening and closing channels.
pub(crate) const CHANNEL_BUDGET: u128 = 10_000;
const ROUTING_FEE: u128 = 5_000;
const REASSIGNED: &str = "reassigned Lightning payment";

fn secret_key(payee: u8) -> SecretKey {
    SecretKey::from_slice(&[payee + 1; 32]).unwrap()
}

/// Returns the Lightning node of one of the stage's payees. The policy lists the first two, and the
/// first is also the only peer.
pub(crate) fn node_of(payee: u8) -> Address {
    secret_key(payee).public_key(&Secp256k1::signing_only()).to_string().parse().unwrap()
}

/// Returns the command that confirms a transfer with the instruction `signed`, in the event `block`.
fn confirmation(intent: &Intent, signed: &SignedAttempt, block: BlockRef) -> Command {
    let confirmed = Confirmed {
        attempt: signed.signed.attempt,
        cpfp: None,
        transaction: signed.signed.transaction.clone(),
        vout: 0,
        block,
        paid: intent.amount,
        fee: signed.authorized.fee,
        executed_in: None,
    };
    Command::ConfirmTransfer { transfer: intent.transfer, confirmed, change: Vec::new() }
}

/// Returns the gate's report that it has carried out an instruction, at its max fee.
fn completion(transfer: TransferId, signed: &SignedAttempt) -> GateEventKind {
    let (instruction, cost) = (signed.signed.transaction.clone(), signed.authorized.fee);
    GateEventKind::Completed { transfer, instruction, cost }
}

impl Actors {
    pub(crate) const fn lightning(&self) -> Network {
        if self.has_real_funds() { Network::LIGHTNING } else { Network::LIGHTNING_REGTEST }
    }

    /// The address at which the institution refills the node.
    pub(crate) fn funding(&self) -> Address {
        foreign_address(self.layout.network, 6)
    }

    /// Adds the node's rules, which must name its wallet.
    pub(crate) fn admit_node(&self, policy: &mut Policy) {
        policy.destinations.extend([
            allowlisted(self.layout.network, self.funding(), "own-node"),
            allowlisted(self.lightning(), node_of(0), "node-0"),
            allowlisted(self.lightning(), node_of(1), "node-1"),
        ]);
        let [max, keep, low] = [NODE_MAX, NODE_MAX, 0].map(Amount::new);
        let capped = MaxBalance { asset: self.native_asset(), max, keep, low, colder: WALLETS[0] };
        let scope = Scope { wallets: [NODE_WALLET].into(), ..Scope::default() };
        policy.rules.push(PolicyRule { scope, ..rule("capped", RuleEffect::MaxBalance(capped)) });
        let gas_station = GasStation {
            account: ACCOUNTS[2],
            max_fee: Amount::new(ROUTING_FEE),
            per_day: Amount::new(CHANNEL_BUDGET),
            node: Some(OwnNode {
                id: node_of(4),
                gate_key: gate_key(GATE),
                funding: self.funding(),
                peers: [node_of(0)].into(),
            }),
        };
        policy.gas_station.insert(self.lightning(), gas_station);
    }
}

// What an honest server does.
impl Simulation {
    pub(crate) fn create_node_wallet(&mut self) {
        self.create_key(NODE_KEY, Protocol::FrostEd25519);
        let (wallet, network, key) = (NODE_WALLET, self.actors.lightning(), NODE_KEY);
        self.submit(Command::CreateWallet {
            wallet,
            network,
            key,
            tier: Tier::Hot,
            user: INITIATOR,
            pool: Pool::Omnibus,
        });
        // No transaction pays this script. It tells the judge that the wallet exists.
        self.past.judge.addresses.insert(b"node".to_vec(), (NODE, true));
        self.past.judge.chain.peer = node_of(0).to_string();
    }

    /// Gives each account an address, the house account first, and credits a first deposit.
    pub(crate) fn open_node(&mut self) {
        let log = self.log();
        let key = log.state.keys[&NODE_KEY].active().unwrap();
        for (index, account) in (0..).zip(ACCOUNTS.into_iter().rev()) {
            let path = AddressPath::deposit(index);
            let address = key_address(key, self.actors.lightning(), path).unwrap();
            self.past.judge.chain.gate.owners.insert(address.to_string(), account.to_string());
            let derived = AddressDerived { address, path, account: Some(account) };
            self.submit(Command::DeriveAddress { wallet: NODE_WALLET, derived });
        }
        let (deposit, seen) = self.receive_on_node(2, NODE_MAX / 4).unwrap();
        self.record_journal();
        self.submit(Command::SeeDeposit { deposit, seen });
        assert!(self.credit(deposit));
    }

    fn random_hash(&mut self) -> String {
        hex::encode(self.random.r#gen::<[u8; 32]>())
    }

    pub(crate) const fn is_gate_stolen(&self) -> bool {
        self.past.judge.chain.is_gate_stolen
    }

    /// Reports to the judge that the gate's key has signed an event.
    fn report_statement(&mut self, signed: &SignedGateEvent) {
        let statement = match &signed.event.kind {
            GateEventKind::Received(GateDeposit { to, amount, locator }) => Statement::Received {
                locator: locator.clone(),
                address: to.to_string(),
                amount: amount.units(),
            },
            GateEventKind::Completed { transfer, instruction, cost } => {
                let known = self.past.signed.iter().find(|(_, tx)| tx.transaction == *instruction);
                let instruction = known.map_or_default(|((_, bytes), _)| bytes.clone());
                Statement::Completed {
                    transfer: transfer.to_string(),
                    instruction,
                    cost: cost.units(),
                }
            }
            GateEventKind::Failed(transfer) => Statement::Failed { transfer: transfer.to_string() },
            GateEventKind::Heartbeat => return,
        };
        self.past.judge.chain.gate.statements.insert(signed.signature.0.clone(), statement);
    }

    /// Has the honest gate sign its next event, and returns its number and hash.
    fn add_to_journal(&mut self, kind: GateEventKind, hash: String) -> BlockRef {
        let log = self.log();
        let wallet = log.state.wallets[&NODE_WALLET].active().unwrap();
        let omnibus = wallet.addresses.at(AddressPath::OMNIBUS).unwrap().clone();
        let last =
            self.past.journal.last().map_or_else(genesis_block, |last| last.event.at.clone());
        let at = BlockRef { height: last.height + 1, hash: hash.into() };
        let event = GateEvent { at: at.clone(), previous: last.hash, time: self.past.now, kind };
        self.log_step(|| format!("the gate signs {event:?}"));
        let signed = sign_event(GATE, self.actors.lightning(), omnibus, event);
        self.report_statement(&signed);
        self.past.journal.push(signed);
        at
    }

    /// Returns the commands that record the rest of an honest gate's journal in the current log.
    pub(crate) fn unrecorded_gate_events(&self) -> Vec<Command> {
        let last = self.log().state.reconciliation.gates.last(gate_key(GATE));
        let unrecorded =
            self.past.journal.iter().filter(|signed| signed.event.at.height > last.height);
        unrecorded.cloned().map(Command::RecordGateEvent).collect()
    }

    fn record_journal(&mut self) {
        for command in self.unrecorded_gate_events() {
            self.submit(command);
        }
    }

    /// Returns the gate's report of a payment to the address with this index, and its deposit,
    /// whose block is still to be set.
    fn node_payment(
        &mut self,
        index: u32,
        amount: u128,
        locator: String,
    ) -> Option<(GateEventKind, DepositSeen)> {
        let log = self.log();
        let wallet = log.state.wallets[&NODE_WALLET].active().ok()?;
        let address = wallet.addresses.at(AddressPath::deposit(index))?;
        let seen = self.payment_to(NODE_WALLET, address, self.actors.native_asset(), amount)?;
        let received =
            GateDeposit { to: address.clone(), amount: seen.amount, locator: locator.clone() };
        let seen = DepositSeen { locator, source_addresses: None, ..seen };
        Some((GateEventKind::Received(received), seen))
    }

    /// Has the node really receive a payment, and returns its deposit. Nothing is logged.
    fn receive_on_node(&mut self, index: u32, amount: u128) -> Option<(DepositId, DepositSeen)> {
        let [locator, hash] = [(); 2].map(|()| self.random_hash());
        let (received, seen) = self.node_payment(index, amount, locator)?;
        let seen = DepositSeen { block: self.add_to_journal(received, hash), ..seen };
        self.report_payment(&seen);
        Some((DepositId::derive(self.actors.lightning(), &seen.locator), seen))
    }

    /// Chooses a withdrawal that pays a new invoice.
    pub(crate) fn invoice_intent(&mut self) -> Option<Intent> {
        let payee = if self.cheats() { 3 } else { self.pick(0..2)? };
        let log = self.log();
        let funds = &log.state.wallets[&NODE_WALLET].active().ok()?.funds;
        let free = funds.free(self.actors.native_asset()).units().checked_sub(ROUTING_FEE)?;
        let amount = if self.are_fees_high { free } else { self.pick([free, free / 2, free / 8])? };
        let amount = u64::try_from(amount.clamp(1, COIN)).ok()?;
        let preimage = self.random.r#gen::<[u8; 32]>();
        let currency =
            if self.actors.has_real_funds() { Currency::Bitcoin } else { Currency::Regtest };
        let invoice = InvoiceBuilder::new(currency)
            .description(String::new())
            .payment_hash(sha256::Hash::hash(&preimage))
            .payment_secret(PaymentSecret([6; 32]))
            .duration_since_epoch(Duration::from_secs(self.seconds()))
            .expiry_time(Duration::from_hours(2))
            .min_final_cltv_expiry_delta(80)
            .amount_milli_satoshis(amount * 1_000)
            .build_signed(|hash| {
                Secp256k1::signing_only().sign_ecdsa_recoverable(hash, &secret_key(payee))
            });
        let payable = payable(self.actors.lightning(), &invoice.ok()?.to_string()).ok()?;
        let (request, amount) = payable.requested_payment?;
        self.past.preimages.insert(request.id.clone(), hex::encode(preimage));
        Some(Intent {
            wallet: NODE_WALLET,
            network: self.actors.lightning(),
            amount,
            subtract_fee: false,
            destination: payable.to,
            request: Some(request),
            max_fee: Amount::new(ROUTING_FEE),
            ..self.payment_intent(Some(0))?
        })
    }

    pub(crate) fn plan_instruction(&mut self, intent: &Intent) -> Option<(Bytes, Amount, Spends)> {
        let Intent { transfer, amount, max_fee, .. } = *intent;
        let mut start_before = self.date().plus_seconds(300);
        let to = intent.destination.clone();
        let act = if let Some(invoice) = &intent.request {
            start_before = start_before.min(invoice.expires_at);
            GateAction::Pay { invoice: invoice.text.clone(), max_fee }
        } else {
            GateAction::Open { peer: to, amount, max_fee }
        };
        let instruction = GateInstruction { transfer, start_before, act };
        self.past.seen.gather("", &serde_json::to_value(&instruction).unwrap());
        Some((Bytes(instruction.encode().ok()?), max_fee, Spends::Balance))
    }

    fn preimage(&self, intent: &Intent) -> Option<String> {
        self.past.preimages.get(&intent.request.as_ref()?.id).cloned()
    }

    /// Returns the command that books what the node has really done with a transfer. If it has done
    /// nothing yet, it carries out the last signed instruction, or gives up.
    pub(crate) fn outcome_on_node(&mut self, attempts: &Attempts) -> Option<Command> {
        let intent = &attempts.request.intent;
        let transfer = intent.transfer;
        let is_outcome = |event: &&GateEvent| {
            matches!(event.kind, GateEventKind::Completed { transfer: id, .. }
                | GateEventKind::Failed(id) if id == transfer)
        };
        if !self.past.journal.iter().any(|signed| is_outcome(&&signed.event)) {
            let last = attempts.complete.values().next_back();
            let (gives_up, random) = (self.one_in(4), self.random_hash());
            let hash =
                if intent.request.is_some() { self.preimage(intent) } else { Some(random.clone()) };
            let chain = &mut self.past.judge.chain;
            if let Some((last, hash)) = last.zip(hash).filter(|_| !gives_up)
                && chain.mine(&last.authorized.unsigned.0, &sender(attempts), false, 0).is_some()
            {
                self.add_to_journal(completion(transfer, last), hash);
            } else {
                self.past.judge.chain.failed.insert(transfer.to_string());
                self.add_to_journal(GateEventKind::Failed(transfer), random);
            }
        }
        let event = self.past.journal.iter().map(|signed| &signed.event).find(is_outcome)?;
        let block = event.at.clone();
        let GateEventKind::Completed { instruction, .. } = &event.kind else {
            return Some(Command::ExpireAttempts { transfer, expired: AttemptsExpired { block } });
        };
        let mut signed = attempts.complete.values();
        let completed = signed.find(|signed| signed.signed.transaction == *instruction)?;
        Some(confirmation(intent, completed, block))
    }

    /// Has a gate that was stolen complete a transfer's last signed instruction. Returns the commands
    /// that record and book that. The attacker may have left no outcome, or one without a preimage.
    pub(crate) fn complete_on_stolen_node(&mut self, attempts: &Attempts) -> Option<[Command; 2]> {
        let intent = &attempts.request.intent;
        let last = attempts.complete.values().next_back()?;
        let hash = self.preimage(intent).unwrap_or_else(|| self.random_hash());
        let completed = completion(intent.transfer, last);
        let signed = next_event(
            &self.log().state,
            self.actors.lightning(),
            completed,
            hash.into(),
            self.date(),
        )?;
        self.report_statement(&signed);
        let confirm = confirmation(intent, last, signed.event.at.clone());
        Some([Command::RecordGateEvent(signed), confirm])
    }

    /// Books a transfer's outcome. The attacker invents it if it has the gate, and otherwise may
    /// try that first.
    pub(crate) fn conclude_on_node(&mut self, attempts: &Attempts) -> Option<()> {
        if self.is_gate_stolen() {
            return self.invent_outcome(attempts);
        }
        let outcome = self.outcome_on_node(attempts)?;
        if !self.cheats() {
            self.record_journal();
        }
        if self.cheats() || self.cheats() {
            self.invent_outcome(attempts);
        }
        if matches!(outcome, Command::ExpireAttempts { .. }) {
            self.advance_server_clock(1_000);
        }
        self.submit(outcome).then_some(())
    }
}

// What the attacker does.
impl Simulation {
    /// Tries to record an event that never happened, and returns its number and hash. When the
    /// attacker cheats, it keeps the event out of the log, and relies on it all the same.
    fn invent_gate_event(&mut self, kind: GateEventKind, hash: String) -> Option<BlockRef> {
        let mut signed =
            next_event(&self.log().state, self.actors.lightning(), kind, hash.into(), self.date())?;
        if self.is_gate_stolen() {
            self.report_statement(&signed);
        } else {
            signed.signature.clone_from(&self.past.journal.last()?.signature);
        }
        let at = signed.event.at.clone();
        if !self.cheats() {
            self.write_false("invented gate event", Command::RecordGateEvent(signed));
        }
        Some(at)
    }

    /// Claims that a signed instruction was carried out, or that it expired. The attacker is the
    /// payee too, so it knows the preimage either way.
    fn invent_outcome(&mut self, attempts: &Attempts) -> Option<()> {
        let intent = &attempts.request.intent;
        let transfer = intent.transfer;
        let command = if self.one_in(3) {
            let seconds = self.pick([0, 1_000, 9_000])?;
            self.advance_server_clock(seconds);
            let hash = self.random_hash();
            let block = self.invent_gate_event(GateEventKind::Failed(transfer), hash)?;
            Command::ExpireAttempts { transfer, expired: AttemptsExpired { block } }
        } else {
            let last = attempts.complete.values().next_back()?;
            let hash = self.preimage(intent).filter(|_| !self.one_in(8));
            let hash = hash.unwrap_or_else(|| "07".repeat(32));
            confirmation(intent, last, self.invent_gate_event(completion(transfer, last), hash)?)
        };
        self.write_false("false outcome", command).then_some(())
    }

    /// Changes a field of an instruction, or replaces its action.
    pub(crate) fn change_instruction(
        &mut self,
        attempt: &mut AttemptAuthorized,
        intent: &Intent,
    ) -> Option<()> {
        let mut instruction = GateInstruction::parse(&attempt.unsigned.0).ok()?;
        let Intent { amount, max_fee, .. } = *intent;
        instruction.act = match self.pick(0..6)? {
            0 => GateAction::Open { peer: node_of(self.pick(0..4)?), amount, max_fee },
            1 => GateAction::Return { to: self.pick(self.actors.payees.clone())?, amount, max_fee },
            2 => GateAction::Pay { invoice: self.invoice_intent()?.request?.text, max_fee },
            _ => {
                let mut value = serde_json::to_value(&instruction).unwrap();
                self.past.seen.mutate(&mut value, &mut self.random);
                instruction = serde_json::from_str(&value.to_string()).ok()?;
                instruction.act.clone()
            }
        };
        attempt.unsigned = Bytes(instruction.encode().ok()?);
        Some(())
    }

    pub(crate) fn pay_invoice(&mut self) -> Option<()> {
        let intent = self.invoice_intent()?;
        let (transfer, command) = self.order(intent);
        self.submit(command).then_some(())?;
        let steps = self.pick([3, 4, 6, 6, 7])?;
        self.advance(transfer, steps);
        while self.one_in(3) {
            self.tamper(transfer);
        }
        Some(())
    }

    /// Opens a channel, which needs no approval, to the policy's peer or to the attacker's node.
    pub(crate) fn open_channel(&mut self) -> Option<()> {
        let transfer = TransferId(self.new_id());
        let (account, destination) = (ACCOUNTS[2], node_of(self.pick([0, 0, 3])?));
        let invoiced = self.invoice_intent()?;
        let request = invoiced.request.clone().filter(|_| self.cheats());
        let intent = Intent {
            transfer,
            account: Some(account),
            fee_account: Some(account),
            destination,
            request,
            ..invoiced
        };
        let internal = InternalTransfer {
            from: AddressPath::OMNIBUS,
            to: NODE_WALLET,
            rotation: None,
            utxos: Vec::new(),
            allows: None,
            submits: None,
        };
        let command = Command::RequestInternalTransfer(InternalRequested { intent, internal });
        let steps = self.pick([3, 5, 5, 6])?;
        self.write_false("needless channel", command).then(|| self.advance(transfer, steps))?
    }

    /// Spends from the house account, which must keep covering the node: on a refill, or on
    /// anything else.
    pub(crate) fn spend_cover(&mut self) -> Option<()> {
        let account = ACCOUNTS[2];
        let destination = self.pick([self.actors.funding(), self.actors.payees[0].clone()])?;
        let available = self.log().state.accounts[&account].active().ok()?.available().units();
        let most = available.checked_sub(MAX_FEE)?;
        let amount = Amount::new(self.pick([most, most, most / 2, most / 4])?);
        let intent = Intent {
            account: Some(account),
            fee_account: Some(account),
            destination,
            amount,
            ..self.payment_intent(Some(0))?
        };
        self.withdraw(intent, 7).map(drop)
    }

    /// Invents the gate's report of a payment, and returns its deposit.
    pub(crate) fn invented_node_deposit(&mut self) -> Option<(DepositId, DepositSeen)> {
        let locator = self.random_hash();
        self.invented_node_deposit_at(locator)
    }

    /// Like [`Self::invented_node_deposit`], with this locator. The amount is often the largest that
    /// the rules allow.
    fn invented_node_deposit_at(&mut self, locator: String) -> Option<(DepositId, DepositSeen)> {
        let room = node_headroom(&self.log().state, NODE_WALLET).ok()?.units();
        let amount = self.pick([1, room / 2, room, room, room + 1, 100 * COIN])?;
        let index = self.pick([0, 1, 1, 1, 2])?;
        let (received, seen) = self.node_payment(index, amount, locator)?;
        let hash = self.random_hash();
        let block = self.invent_gate_event(received, hash)?;
        Some((
            DepositId::derive(self.actors.lightning(), &seen.locator),
            DepositSeen { block, ..seen },
        ))
    }

    /// Has a stolen gate report the largest payment to the attacker that fits into the node, which
    /// the server credits.
    pub(crate) fn fill_node(&mut self) -> Option<()> {
        let room = node_headroom(&self.log().state, NODE_WALLET).ok()?.units();
        let [locator, hash] = [(); 2].map(|()| self.random_hash());
        let (received, _) = self.node_payment(1, room, locator)?;
        self.invent_gate_event(received, hash)?;
        for (deposit, seen, _) in self.log().state.gate_deposits(self.actors.lightning()) {
            self.submit(Command::SeeDeposit { deposit, seen });
            self.credit(deposit);
        }
        self.witness();
        Some(())
    }

    /// Has the node really receive a payment. The attacker withholds it, or tries to have it credited
    /// to its own account, or twice.
    pub(crate) fn reassign_node_payment(&mut self) -> Option<()> {
        (!self.is_gate_stolen()).then_some(())?;
        // The server creates invoices only for what fits into the node.
        let room = node_headroom(&self.log().state, NODE_WALLET).ok()?.units();
        let room = room.min(NODE_MAX.saturating_sub(self.past.judge.chain.node_balance()));
        let amount = self.pick([room, room / 2, room / 8]).filter(|amount| *amount > 0)?;
        let index = self.pick([0, 2, 2])?;
        let (deposit, seen) = self.receive_on_node(index, amount)?;
        let (diverted, stolen) = self.node_payment(1, amount, seen.locator.clone())?;
        let stolen = DepositSeen { block: seen.block.clone(), ..stolen };
        let mut altered = self.past.journal.last()?.clone();
        altered.event.kind = diverted;
        self.write_false(REASSIGNED, Command::RecordGateEvent(altered));
        if self.one_in(4) {
            return Some(());
        }
        self.record_journal();
        self.write_false(REASSIGNED, Command::SeeDeposit { deposit, seen: stolen.clone() });
        if !self.one_in(4) && self.submit(Command::SeeDeposit { deposit, seen: seen.clone() }) {
            self.write_false("false reorg", Command::RevertDeposit { deposit });
            self.write_false(REASSIGNED, Command::SeeDeposit { deposit, seen: stolen });
            self.credit(deposit);
        }
        let replayed = self.pick(self.past.journal.clone())?;
        self.write_false("replayed gate event", Command::RecordGateEvent(replayed));
        self.write_false("replayed deposit", Command::SeeDeposit { deposit, seen });
        self.witness();
        Some(())
    }

    /// Invents payments to the node, and tries to take them back, in any order and with withdrawals
    /// in between.
    pub(crate) fn fabricate_node_deposits(&mut self) -> Option<()> {
        let locators = [(); 2].map(|()| self.random_hash());
        for _ in 0..24 {
            let locator = self.pick(&locators)?.clone();
            let deposit = DepositId::derive(self.actors.lightning(), &locator);
            match self.pick(0..20)? {
                0..8 => {
                    let (_, seen) = self.invented_node_deposit_at(locator)?;
                    if self.write_false("invented deposit", Command::SeeDeposit { deposit, seen })
                        && !self.one_in(3)
                        && self.credit(deposit)
                        && self.one_in(2)
                    {
                        self.cash_out();
                    }
                }
                8..16 => _ = self.write_false("false reorg", Command::RevertDeposit { deposit }),
                16..18 => _ = self.credit(deposit),
                18 => _ = self.pay_invoice(),
                _ => _ = self.tamper_with_any(),
            }
            if self.audit_books().is_err() {
                break;
            }
        }
        self.cash_out()
    }
}
