//! Lightning in the attack simulator: the honest operations of the institution's Lightning wallet,
//! and the attacks on it. That wallet shares its clients' BTC accounts with the Bitcoin wallet.
//!
//! Instead of a transaction, signers sign an *instruction* for the gate, the service in front of
//! the Lightning node. The attacker controls the node's host too, so the gate signs whatever it is
//! told to, and the test oracle (`judge`) believes none of it. The institution's own (house) account
//! must therefore *cover* the node's max balance.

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
    Address, AddressPath, Amount, Bytes, Command, DepositId, Intent, KeyId, Network, Spends,
    TransferId, WalletId,
    deposit::{BlockRef, DepositSeen},
    gate::{GateDeposit, GateEventKind},
    key::Protocol,
    node_headroom,
    policy::{GasStation, MaxBalance, OwnNode, Policy, PolicyRule, RuleEffect, Scope},
    transfer::{
        AttemptAuthorized, Attempts, AttemptsExpired, Confirmed, InternalRequested,
        InternalTransfer,
    },
    wallet::{AddressDerived, Tier},
};
use strongroom_domain_testkit::{
    gate::{GATE, gate_key, next_event},
    genesis::{allowlisted, rule},
};
use uuid::Uuid;

use crate::{
    chain::NODE,
    simulation::Simulation,
    stage::{ACCOUNTS, Actors, COIN, INITIATOR, MAX_FEE, WALLETS, foreign_address},
};

pub(crate) const LIGHTNING: Network = Network::LIGHTNING_REGTEST;
pub(crate) const NODE_WALLET: WalletId = WalletId(Uuid::from_u128(0xb3));
const NODE_KEY: KeyId = KeyId(Uuid::from_u128(0xc3));
/// The node's max balance, which the house account covers.
pub(crate) const NODE_MAX: u128 = 800_000;
/// The daily budget for opening and closing channels.
pub(crate) const CHANNEL_BUDGET: u128 = 10_000;
const ROUTING_FEE: u128 = 5_000;

fn secret_key(payee: u8) -> SecretKey {
    SecretKey::from_slice(&[payee + 1; 32]).unwrap()
}

/// Returns the Lightning node of one of the stage's payees. The policy lists the first two, and the
/// first is also the only peer.
pub(crate) fn node_of(payee: u8) -> Address {
    secret_key(payee).public_key(&Secp256k1::signing_only()).to_string().parse().unwrap()
}

impl Actors {
    /// The address at which the institution refills the node.
    pub(crate) fn funding(&self) -> Address {
        foreign_address(self.layout.network, 6)
    }

    /// Adds the node's rules, which must name its wallet.
    pub(crate) fn admit_node(&self, policy: &mut Policy) {
        policy.destinations.extend([
            allowlisted(self.layout.network, self.funding(), "own-node"),
            allowlisted(LIGHTNING, node_of(0), "node-0"),
            allowlisted(LIGHTNING, node_of(1), "node-1"),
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
        policy.gas_station.insert(LIGHTNING, gas_station);
    }
}

// What an honest server does.
impl Simulation {
    pub(crate) fn create_node_wallet(&mut self) {
        self.create_key(NODE_KEY, Protocol::FrostEd25519);
        let (wallet, network, key) = (NODE_WALLET, LIGHTNING, NODE_KEY);
        self.submit(Command::CreateWallet {
            wallet,
            network,
            key,
            tier: Tier::Hot,
            user: INITIATOR,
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
            let address = key_address(key, LIGHTNING, path).unwrap();
            let derived = AddressDerived { address, path, account: Some(account) };
            self.submit(Command::DeriveAddress { wallet: NODE_WALLET, derived });
        }
        let locator = self.random_hash();
        let (deposit, seen) = self.node_deposit(2, NODE_MAX / 4, locator).unwrap();
        self.submit(Command::SeeDeposit { deposit, seen });
        assert!(self.credit(deposit));
    }

    fn random_hash(&mut self) -> String {
        hex::encode(self.random.r#gen::<[u8; 32]>())
    }

    /// Records the gate's next event, and returns its number and hash. When the attacker cheats, it
    /// keeps the event out of the log, and relies on it all the same.
    fn record_gate_event(&mut self, kind: GateEventKind, hash: String) -> Option<BlockRef> {
        let signed = next_event(&self.log().state, LIGHTNING, kind, hash.into(), self.date())?;
        let at = signed.event.at.clone();
        (self.cheats() || self.submit(Command::RecordGateEvent(signed))).then_some(at)
    }

    /// Has the gate report a payment to the address with this index, and returns its deposit.
    fn node_deposit(
        &mut self,
        index: u32,
        amount: u128,
        locator: String,
    ) -> Option<(DepositId, DepositSeen)> {
        let log = self.log();
        let wallet = log.state.wallets[&NODE_WALLET].active().ok()?;
        let address = wallet.addresses.at(AddressPath::deposit(index))?;
        let seen = self.payment_to(NODE_WALLET, address, self.actors.native_asset(), amount)?;
        let (to, amount) = (address.clone(), seen.amount);
        let received =
            GateEventKind::Received(GateDeposit { to, amount, locator: locator.clone() });
        let hash = self.random_hash();
        let block = self.record_gate_event(received, hash)?;
        let deposit = DepositId::derive(LIGHTNING, &locator);
        Some((deposit, DepositSeen { locator, block, source_addresses: None, ..seen }))
    }

    /// Chooses a withdrawal that pays a new invoice.
    pub(crate) fn invoice_intent(&mut self) -> Option<Intent> {
        let payee = if self.cheats() { 3 } else { self.pick(0..2)? };
        let log = self.log();
        let funds = &log.state.wallets[&NODE_WALLET].active().ok()?.funds;
        let free = funds.free(self.actors.native_asset()).units().checked_sub(ROUTING_FEE)?;
        let amount = u64::try_from(self.pick([free, free / 2, free / 8])?.clamp(1, COIN)).ok()?;
        let preimage = self.random.r#gen::<[u8; 32]>();
        let invoice = InvoiceBuilder::new(Currency::Regtest)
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
        let payable = payable(LIGHTNING, &invoice.ok()?.to_string()).ok()?;
        let (request, amount) = payable.requested_payment?;
        self.past.preimages.insert(request.id.clone(), hex::encode(preimage));
        Some(Intent {
            wallet: NODE_WALLET,
            network: LIGHTNING,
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

    /// Reports that a signed instruction was carried out, or that it expired. The attacker is the
    /// payee too, so it knows the preimage either way.
    pub(crate) fn conclude_on_node(&mut self, attempts: &Attempts) -> Option<()> {
        let intent = &attempts.request.intent;
        let transfer = intent.transfer;
        if self.one_in(3) {
            let seconds = self.pick([0, 1_000, 9_000])?;
            self.advance_server_clock(seconds);
            let hash = self.random_hash();
            let block = self.record_gate_event(GateEventKind::Failed(transfer), hash)?;
            let expired = AttemptsExpired { block };
            return self
                .write_false("false outcome", Command::ExpireAttempts { transfer, expired })
                .then_some(());
        }
        let last = attempts.complete.values().next_back()?;
        let preimage =
            intent.request.as_ref().and_then(|invoice| self.past.preimages.get(&invoice.id));
        let hash = preimage.cloned().filter(|_| !self.one_in(8)).unwrap_or_else(|| "07".repeat(32));
        let (instruction, cost) = (last.signed.transaction.clone(), last.authorized.fee);
        let completed = GateEventKind::Completed { transfer, instruction, cost };
        let confirmed = Confirmed {
            attempt: last.signed.attempt,
            cpfp: None,
            transaction: last.signed.transaction.clone(),
            vout: 0,
            block: self.record_gate_event(completed, hash)?,
            paid: intent.amount,
            fee: last.authorized.fee,
        };
        let command = Command::ConfirmTransfer { transfer, confirmed, change: Vec::new() };
        self.write_false("false outcome", command).then_some(())
    }
}

// What the attacker does.
impl Simulation {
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

    /// Has the gate report a payment that the node never received, and returns its deposit.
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
        self.node_deposit(index, amount, locator)
    }

    /// Has the node report payments that never arrived, and tries to take them back, in any order
    /// and with withdrawals in between.
    pub(crate) fn fabricate_node_deposits(&mut self) -> Option<()> {
        let locators = [(); 2].map(|()| self.random_hash());
        for _ in 0..24 {
            let locator = self.pick(&locators)?.clone();
            let deposit = DepositId::derive(LIGHTNING, &locator);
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
