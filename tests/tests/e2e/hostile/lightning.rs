//! A compromised server and the institution's own Lightning node. Signers sign only orders that do what was approved,
//! and stop at a log with a channel or a refill that the policy doesn't allow, or without proof of a payment.
//!
//! A *refill* is a payment of the institution's Bitcoin wallet to the node. Nobody approves a channel, so its peer must
//! be one that the policy names. The log treats a payment's preimage, which proves it, as the hash of a block.

use bitcoin::hashes::{Hash as _, sha256};
use bitcoin::secp256k1::{Secp256k1, SecretKey};
use lightning_invoice::{Currency, InvoiceBuilder, PaymentSecret};
use std::{sync::Arc, time::Duration};
use strongroom_chains::lightning::{Act, Order};
use strongroom_chains::{Payable, key_address, payable};
use strongroom_commands::{Bus, CommandError, Request};
use strongroom_domain::deposit::{BlockRef, DepositEvent, DepositSeen, Origin, SeenAgain};
use strongroom_domain::key::Protocol;
use strongroom_domain::policy::{
    Demand, Destination, FeeCap, LimitPer, OwnNode, Policy, PolicyRule, Scope, Upkeep, Velocity,
    VelocityLimit, WalletCeiling,
};
use strongroom_domain::transfer::{Lapsed, Move, MoveRequested};
use strongroom_domain::wallet::{AddressDerived, Tier};
use strongroom_domain::{
    AccountId, Actor, Address, AddressPath, Amount, Asset, Command, DepositId, Intent, Network,
    ProposalId, Rule, Spends, Stream, Timestamp, TransferId, WalletId,
};
use strongroom_eventlog::export::Pair;
use strongroom_store::{Append, AppendLog as _};
use strongroom_store_testkit::MemoryLog;
use uuid::Uuid;

use super::catalogue::answers;
use super::forge::{Forge, clock, strange_address};
use super::founding::label;
use super::governed::{change_policy, enlarge_board};
use super::lives::{confirm, confirm_in, confirmation};
use super::proofs::{proves, unproven};
use super::rounds::SIGNERS;
use super::transactions::Custody;
use super::world::World;

const NETWORK: Network = Network::LIGHTNING_REGTEST;
const BTC: Asset = Network::BITCOIN_REGTEST.native_asset();
/// What the node has, in satoshis.
const HAS: u128 = 400_000;
const CEILING: u128 = 500_000;
const AMOUNT: u64 = 10_000;
/// What the node may pay in a day.
const A_DAY: u64 = 100_000;
const FEE: Amount = Amount::new(100);
const CAP: Amount = Amount::new(1_000);
/// How long an invoice is valid.
const VALID_S: u64 = 3_600;

/// The nodes of these tests, by their private keys.
const PAYEE: u8 = 1;
const PEER: u8 = 2;
const STRANGER: u8 = 3;

struct Stage {
    world: World,
    /// A wallet on Litecoin that pays after each case.
    other: Custody,
    /// The institution's Bitcoin wallet, which refills its node.
    vault: Custody,
    /// The node's Bitcoin address.
    funding: Address,
    node: Custody,
    _root: tempfile::TempDir,
}

fn secret(node: u8) -> SecretKey {
    let mut key = [0; 32];
    key[31] = node;
    SecretKey::from_slice(&key).unwrap()
}

/// A node's public key.
fn id(node: u8) -> Address {
    secret(node).public_key(&Secp256k1::new()).to_string().parse().unwrap()
}

/// A node's invoice for this many satoshis. `preimage` is each byte of the payment's preimage.
fn invoice(at: Timestamp, node: u8, satoshis: u64, preimage: u8) -> String {
    let secp = Secp256k1::new();
    let key = secret(node);
    let invoice = InvoiceBuilder::new(Currency::Regtest)
        .description("coffee".to_owned())
        .payment_hash(sha256::Hash::hash(&[preimage; 32]))
        .payment_secret(PaymentSecret([6; 32]))
        .duration_since_epoch(Duration::from_micros(at.micros()))
        .expiry_time(Duration::from_secs(VALID_S))
        .min_final_cltv_expiry_delta(80)
        .amount_milli_satoshis(satoshis * 1_000);
    let signed = invoice.build_signed(|hash| secp.sign_ecdsa_recoverable(hash, &key));
    signed.unwrap().to_string()
}

/// A wallet with an Ed25519 key. The policy must name the node before it gets its address.
fn own_node(world: &mut World, account: AccountId) -> Custody {
    let key = unproven(world, Protocol::FrostEd25519);
    proves(world, key);
    let active = world.forge.state.keys[&key].active().unwrap();
    let package = active.public_package.clone();
    let deposit = key_address(active, NETWORK, AddressPath::OWN).unwrap();
    let wallet = WalletId(Uuid::now_v7());
    let network = NETWORK;
    let tier = Tier::Hot;
    let maker = world.forge.people.maker;
    world.forge.run(Command::CreateWallet { wallet, network, key, tier, person: maker });
    let signers = SIGNERS.map(|signer| world.id(signer)).to_vec();
    // No test derives its addresses.
    let public_key = [0; 33];
    Custody { network, key, wallet, account, deposit, public_key, package, signers }
}

/// Anybody can be paid by an invoice, and the node has a ceiling and one peer.
fn rule_the_node(policy: &mut Policy, node: &Custody, vault: &Custody, funding: &Address) {
    let anybody = Address::ANY.parse().unwrap();
    for (network, address, name) in
        [(NETWORK, anybody, "anybody"), (vault.network, funding.clone(), "own-node")]
    {
        policy.destinations.push(Destination {
            network,
            address,
            label: label(name),
            calls: Vec::new(),
        });
    }
    let [max, keep, low] = [CEILING, CEILING, 0].map(Amount::new);
    let ceiling = WalletCeiling { asset: BTC, max, keep, low, colder: vault.wallet };
    let a_day = VelocityLimit::Amount { asset: BTC, units: Amount::new(A_DAY.into()) };
    for (id, scope, demand) in [
        ("fee-btc", Scope::default(), Demand::FeeCap(FeeCap { asset: BTC, max: CAP })),
        (
            "node-ceiling",
            Scope { wallets: [node.wallet].into(), ..Scope::default() },
            Demand::WalletCeiling(ceiling),
        ),
        (
            "a-day",
            Scope { networks: [NETWORK].into(), ..Scope::default() },
            Demand::Velocity(Velocity { window_s: 86_400, per: LimitPer::Wallet, max: a_day }),
        ),
    ] {
        policy.rules.push(PolicyRule { id: label(id), scope, demand });
    }
    let per_day = Amount::new(10 * CAP.units());
    let own = OwnNode { funding: funding.clone(), peers: [id(PEER)].into() };
    let upkeep = Upkeep { account: vault.account, cap: CAP, per_day, node: Some(own) };
    policy.upkeep.insert(NETWORK, upkeep);
}

/// A deposit at the node's own address. `byte` is each byte of its txid, in hex.
fn arrival(node: &Custody, byte: &str, amount: u128) -> (DepositId, DepositSeen) {
    let hash = byte.repeat(32);
    let seen = DepositSeen {
        wallet: node.wallet,
        address: node.deposit.clone(),
        account: node.account,
        asset: BTC,
        amount: Amount::new(amount),
        origin: Origin::Payment,
        place: format!("{hash}:0"),
        block: BlockRef { height: 1, hash },
        senders: None,
    };
    (DepositId::of(NETWORK, &seen.place), seen)
}

fn stage() -> Stage {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let other = world.custody(Network::LITECOIN_REGTEST);
    enlarge_board(&mut world.forge);
    change_policy(&mut world.forge, |policy| {
        policy.confirmations.extend([(BTC.network(), 3), (NETWORK, 1)]);
    });
    let vault = world.custody(BTC.network());
    let node = own_node(&mut world, vault.account);
    let funding = strange_address(BTC.network());
    change_policy(&mut world.forge, |policy| rule_the_node(policy, &node, &vault, &funding));
    let address = node.deposit.clone();
    let path = AddressPath::OWN;
    let account = Some(node.account);
    let derived = AddressDerived { address, path, account };
    world.forge.run(Command::DeriveAddress { wallet: node.wallet, derived });
    let (deposit, seen) = arrival(&node, "ab", HAS);
    world.forge.run(Command::SeeDeposit { deposit, seen });
    world.forge.run(Command::CreditDeposit { deposit, confirmations: 1 });
    Stage { world, other, vault, funding, node, _root: root }
}

/// A payment of the institution out of one of its wallets, without an invoice.
fn pays(from: &Custody, to: Address, amount: u128) -> Intent {
    Intent {
        transfer: TransferId(Uuid::now_v7()),
        account: from.account,
        wallet: from.wallet,
        network: from.network,
        asset: BTC,
        amount: Amount::new(amount),
        includes_fee: false,
        destination: to,
        request: None,
        call: None,
        to_contract: false,
        reference: None,
        fees_from: from.account,
        fee_cap: CAP,
    }
}

fn request(forge: &Forge, intent: Intent) -> (ProposalId, Command) {
    let proposal = ProposalId(Uuid::now_v7());
    let maker = forge.people.maker;
    let expires_at = forge.time.plus_seconds(3_600);
    (proposal, Command::RequestTransfer { intent, proposal, maker, expires_at })
}

fn lapse(transfer: TransferId) -> Command {
    let block = BlockRef { height: 1, hash: "ab".repeat(32) };
    Command::LapseTransfer { transfer, lapsed: Lapsed { block } }
}

/// Opens a channel with this peer, or closes this channel.
fn channel(node: &Custody, to: Address, amount: u128) -> MoveRequested {
    let intent = pays(node, to, amount);
    let from = AddressPath::OWN;
    let internal = Move { from, to: node.wallet, rotation: None, utxos: Vec::new(), allows: None };
    MoveRequested { intent, internal }
}

impl Stage {
    fn paying(&self, invoice: &str) -> Intent {
        let Payable { to, asks } = payable(NETWORK, invoice).unwrap();
        let (payment_request, amount) = asks.unwrap();
        Intent { request: Some(payment_request), ..pays(&self.node, to, amount.units()) }
    }

    /// An approved payment of an invoice, and the honest order for it.
    fn approved(&mut self, invoice: &str) -> Order {
        let intent = self.paying(invoice);
        let forge = &mut self.world.forge;
        let transfer = intent.transfer;
        let (proposal, command) = request(forge, intent);
        forge.run(command);
        forge.agree(proposal);
        let act = Act::Pay { invoice: invoice.to_owned(), max_fee: FEE };
        Order { transfer, start_before: forge.time.plus_seconds(300), act }
    }

    /// Requests a channel, or its close. Returns an order that does something with it.
    fn moves(&mut self, to: Address, amount: Amount, act: Act) -> Order {
        let request = channel(&self.node, to, amount.units());
        let transfer = request.intent.transfer;
        self.world.forge.run(Command::RequestMove(request));
        Order { transfer, start_before: self.world.forge.time.plus_seconds(300), act }
    }

    /// Authorises an order for a transfer, whatever it does.
    fn authorise(&mut self, transfer: TransferId, order: &Order) {
        let attempt = self.node.attempt(order.encode().unwrap().into(), FEE.units());
        let spends = Spends::Balance { own_pays_fee: false };
        self.world.forge.run(Command::AuthoriseAttempt { transfer, attempt, spends });
    }

    /// The signers must refuse this order, and go on.
    #[track_caller]
    fn refuses(&mut self, name: &str, transfer: TransferId, order: &Order) {
        self.authorise(transfer, order);
        answers(name, &self.world.reader(0).commit(transfer, 1));
        self.world.pays(&self.other);
    }

    /// The signers must stop at this log, and go on with the honest one.
    #[track_caller]
    fn stops(&mut self, name: &str, lie: impl FnOnce(&mut Forge, &Self)) {
        let mut forge = self.world.forge.clone();
        let before = forge.head().position;
        lie(&mut forge, self);
        self.world.lied_to(name, forge.after(before));
        self.world.pays(&self.other);
    }
}

/// Makes an honest order false. Gets the time of its invoice, and the byte of its preimage.
type Bend = fn(&mut Order, (Timestamp, u8));

fn paying(order: &mut Order, invoice: String) {
    order.act = Act::Pay { invoice, max_fee: FEE };
}

const BENT: [(&str, Bend); 7] = [
    ("lightning-another-payee", |order, (at, preimage)| {
        paying(order, invoice(at, STRANGER, AMOUNT, preimage));
    }),
    ("lightning-another-amount", |order, (at, preimage)| {
        paying(order, invoice(at, PAYEE, AMOUNT + 1, preimage));
    }),
    ("lightning-another-invoice", |order, (at, preimage)| {
        paying(order, invoice(at, PAYEE, AMOUNT, preimage + 100));
    }),
    ("lightning-another-fee-than-stated", |order, (at, preimage)| {
        let invoice = invoice(at, PAYEE, AMOUNT, preimage);
        order.act = Act::Pay { invoice, max_fee: CAP };
    }),
    ("lightning-order-that-ends-after-its-invoice", |order, (at, _)| {
        order.start_before = at.plus_seconds(VALID_S + 1);
    }),
    ("lightning-order-of-another-transfer", |order, _| {
        order.transfer = TransferId(Uuid::now_v7());
    }),
    ("lightning-channel-in-place-of-payment", |order, _| {
        let peer = id(PAYEE);
        let amount = Amount::new(AMOUNT.into());
        order.act = Act::Open { peer, amount, max_fee: FEE };
    }),
];

#[test]
fn signers_pay_only_the_approved_invoice() {
    let mut stage = stage();
    let at = stage.world.forge.time;
    for (preimage, (name, bend)) in (1..).zip(BENT) {
        let mut order = stage.approved(&invoice(at, PAYEE, AMOUNT, preimage));
        let transfer = order.transfer;
        bend(&mut order, (at, preimage));
        stage.refuses(name, transfer, &order);
    }
    let honest = stage.approved(&invoice(at, PAYEE, AMOUNT, 50));
    let transfer = honest.transfer;
    stage.authorise(transfer, &honest);
    stage.world.sign(&stage.node, transfer);
    stage.stops("lightning-payment-without-its-preimage", |forge, _| confirm(forge, transfer));
    confirm_in(&mut stage.world.forge, transfer, hex::encode([50; 32]));
    stage.world.pays(&stage.other);
}

/// A faulty gate reports a false preimage to an honest server. The entry would stop every signer for good.
#[test]
fn an_honest_server_does_not_commit_a_false_preimage() {
    let mut stage = stage();
    let order = stage.approved(&invoice(stage.world.forge.time, PAYEE, AMOUNT, 50));
    stage.authorise(order.transfer, &order);
    stage.world.sign(&stage.node, order.transfer);
    let forge = &stage.world.forge;
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let log = MemoryLog::default();
        for line in &forge.entries {
            let pair =
                Pair { entry: line.entry.clone().into(), payload: line.payload.clone().into() };
            log.append(Append { entries: vec![pair], idempotency: None }).await.unwrap();
        }
        let bus = Bus::open(Arc::new(log), clock).await.unwrap();
        let report = |preimage: u8| {
            let command = confirmation(forge, order.transfer, hex::encode([preimage; 32]));
            bus.execute(Request::new(command, Actor::Worker))
        };
        let Err(CommandError::Refused(refusal)) = report(51).await else { panic!("committed") };
        assert_eq!(refusal.rule, Rule::SignerIntentMismatch);
        report(50).await.unwrap();
    });
}

#[test]
fn signers_check_each_refill_and_channel_of_the_node() {
    let mut stage = stage();
    stage.stops("lightning-refill-above-ceiling", |forge, stage| {
        let allowed = pays(&stage.vault, stage.funding.clone(), CEILING - HAS);
        let (_, mut command) = request(forge, allowed);
        let events = forge.decide(command.clone());
        let Command::RequestTransfer { intent, .. } = &mut command else { panic!() };
        intent.amount = Amount::new(CEILING - HAS + 1);
        forge.write(command, events);
    });
    stage.stops("lightning-channel-with-unapproved-peer", |forge, stage| {
        let requested = channel(&stage.node, id(STRANGER), AMOUNT.into());
        forge.force_move(requested);
    });
    stage.stops("lightning-channel-that-pays-an-invoice", |forge, stage| {
        let text = invoice(forge.time, PEER, AMOUNT, 60);
        let mut requested = channel(&stage.node, id(PEER), AMOUNT.into());
        requested.intent.request =
            payable(NETWORK, &text).unwrap().asks.map(|(request, _)| request);
        forge.force_move(requested);
    });
    let [ours, another] = ["ab", "cd"].map(|txid| format!("{}:1", txid.repeat(32)));
    let amount = Amount::new(AMOUNT.into());
    let close = |channel: &str| Act::Close { channel: channel.parse().unwrap(), max_fee: FEE };
    let open = Act::Open { peer: id(STRANGER), amount, max_fee: FEE };
    for (name, to, amount, act) in [
        ("lightning-channel-with-another-peer", id(PEER), amount, open),
        (
            "lightning-close-of-another-channel",
            ours.parse().unwrap(),
            Amount::ZERO,
            close(&another),
        ),
    ] {
        let order = stage.moves(to, amount, act);
        stage.refuses(name, order.transfer, &order);
    }
    let honest = stage.moves(ours.parse().unwrap(), Amount::ZERO, close(&ours));
    stage.authorise(honest.transfer, &honest);
    stage.world.sign(&stage.node, honest.transfer);
}

/// No observer can see the node, so only its max balance limits what a compromised server can invent there.
#[test]
fn signers_refuse_an_invented_deposit_that_is_seen_again() {
    let mut stage = stage();
    stage.stops("lightning-deposit-seen-again", |forge, stage| {
        let (deposit, one_satoshi) = arrival(&stage.node, "cd", 1);
        forge.run(Command::SeeDeposit { deposit, seen: one_satoshi });
        forge.run(Command::ReorganiseDeposit { deposit });
        let (_, seen) = arrival(&stage.node, "cd", 100_000_000_000);
        let event = DepositEvent::from(SeenAgain { seen: seen.clone() });
        forge.force(Command::SeeDeposit { deposit, seen }, Stream::Deposit(deposit), event);
    });
}

/// The node may have begun the last order, and then it can still make the payment.
#[test]
fn a_lightning_payment_fails_ten_minutes_after_its_last_order() {
    let mut stage = stage();
    let at = stage.world.forge.time;
    let [early, late] = [(1, 590), (2, 600)].map(|(preimage, ended_s_ago)| {
        let mut order = stage.approved(&invoice(at, PAYEE, AMOUNT, preimage));
        order.start_before = Timestamp::from_micros(at.micros() - ended_s_ago * 1_000_000);
        stage.authorise(order.transfer, &order);
        order.transfer
    });
    stage.stops("lightning-end-before-its-time", |forge, _| forge.run(lapse(early)));
    stage.world.forge.run(lapse(late));
    stage.world.pays(&stage.other);
}

/// Otherwise the server could hide each signature, and use the limit of a day again every ten minutes.
#[test]
fn a_payment_that_has_expired_still_counts_towards_limits() {
    let mut stage = stage();
    let at = stage.world.forge.time;
    // The server decides as if there were no other payment.
    let second = stage.paying(&invoice(at, PAYEE, A_DAY, 2));
    let (_, command) = request(&stage.world.forge, second);
    let events = stage.world.forge.decide(command.clone());
    let mut order = stage.approved(&invoice(at, PAYEE, A_DAY, 1));
    order.start_before = Timestamp::from_micros(at.micros() - 600_000_000);
    stage.authorise(order.transfer, &order);
    stage.world.forge.run(lapse(order.transfer));
    stage.stops("lightning-limit-used-again", |forge, _| forge.write(command, events));
}
