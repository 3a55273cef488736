//! A compromised server attacks the institution's own Lightning node. The *gate*, the service that
//! operates the node, acts only on *orders* (`GateInstruction`) that the signers have signed.
//! Signers sign only orders that match what was approved. They halt at a log with a channel or
//! refill that the policy doesn't allow, with a payment that lacks proof, or with a deposit or
//! outcome that the gate hasn't signed.
//!
//! A *refill* is a payment from the institution's Bitcoin wallet to the node. A channel needs no
//! approval, so its peer must be one that the policy names. The log stores a payment's preimage,
//! which proves it, as the block hash.
//!
//! To add a case, add an `attack!` to [`TAMPERED_ORDERS`], or call `assert_rejects_fork` for a
//! forged log.

use bitcoin::hashes::{Hash as _, sha256};
use bitcoin::secp256k1::{Secp256k1, SecretKey};
use lightning_invoice::{Currency, InvoiceBuilder, PaymentSecret};
use std::{sync::Arc, time::Duration};
use strongroom_chains::lightning::{GateAction, GateInstruction};
use strongroom_chains::{Payable, admit, key_address, payable, payable_invoice};
use strongroom_commands::{Bus, CommandError, Request};
use strongroom_domain::attestation::AttestedFact;
use strongroom_domain::deposit::{BlockRef, DepositEvent, DepositSeen, Reverted};
use strongroom_domain::gate::{
    GateDeposit, GateEvent, GateEventKind, SignedGateEvent, genesis_block,
};
use strongroom_domain::governance::{Role, UserChange};
use strongroom_domain::key::Protocol;
use strongroom_domain::policy::{
    Destination, GasStation, LimitPer, MaxBalance, MaxFee, OwnNode, Policy, PolicyRule, RuleEffect,
    Scope, Velocity, VelocityLimit,
};
use strongroom_domain::proposal::ConfirmOnChain;
use strongroom_domain::transfer::{AttemptsExpired, InternalRequested, InternalTransfer};
use strongroom_domain::wallet::{AddressDerived, Tier};
use strongroom_domain::{
    AccountId, Actor, Address, AddressPath, Amount, Asset, Command, DepositId, ErrorCode, Intent,
    Network, Pool, ProposalId, Spends, Stream, Timestamp, TransferId, WalletId, fact_content,
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::withdrawal_intent,
    gate::{GATE, gate_key, sign_event},
    names::{INITIATOR, clock, label},
};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet, wallet::unknown_address};
use strongroom_store::{Append, AppendLog as _};
use strongroom_store_testkit::MemoryLog;
use uuid::Uuid;

use super::catalog::{Attack, Case, assert_response, attack, case};
use super::cluster::Cluster;
use super::forgery::Forgery as _;
use super::governed::{change_policy, enlarge_board, propose_and_approve};
use super::lifecycle::confirmation;
use super::proofs::{prove_possession, unproven_key};
use super::protocols::SIGNERS;

const NETWORK: Network = Network::LIGHTNING_REGTEST;
const BTC: Asset = Network::BITCOIN_REGTEST.native_asset();
/// The node's balance, in satoshis.
const BALANCE: u128 = 400_000;
const MAX_BALANCE: u128 = 500_000;
const AMOUNT: u64 = 10_000;
/// The node's daily limit.
const DAILY_LIMIT: u64 = 100_000;
const FEE: Amount = Amount::new(100);
const MAX_FEE: Amount = Amount::new(1_000);
/// How long an invoice is valid.
const VALID_S: u64 = 3_600;

/// The nodes of these tests, by their private keys.
const PAYEE: u8 = 1;
const PEER: u8 = 2;
const ATTACKER: u8 = 3;
const OURS: u8 = 4;

/// The wallets of the institution's Lightning node.
struct Node {
    wallet: TestWallet,
    /// The Bitcoin wallet that refills the node.
    vault: TestWallet,
    /// The node's Bitcoin address.
    funding: Address,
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

/// Returns a node's invoice for `satoshis`. The payment's preimage is the byte `preimage`,
/// repeated.
fn invoice(at: Timestamp, node: u8, satoshis: u64, preimage: u8) -> String {
    invoice_for("coffee", at, node, satoshis, preimage)
}

fn invoice_for(description: &str, at: Timestamp, node: u8, satoshis: u64, preimage: u8) -> String {
    let secp = Secp256k1::new();
    let key = secret(node);
    let invoice = InvoiceBuilder::new(Currency::Regtest)
        .description(description.to_owned())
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
fn own_node(cluster: &mut Cluster, account: AccountId) -> TestWallet {
    let key = unproven_key(cluster, Protocol::FrostEd25519);
    prove_possession(cluster, key);
    let active = cluster.ledger.state.keys[&key].active().unwrap();
    let package = active.public_package.clone();
    let deposit = key_address(active, NETWORK, AddressPath::OMNIBUS).unwrap();
    let wallet = WalletId(Uuid::now_v7());
    let network = NETWORK;
    let tier = Tier::Hot;
    cluster.ledger.run(Command::CreateWallet {
        wallet,
        network,
        key,
        tier,
        user: INITIATOR,
        pool: Pool::Omnibus,
    });
    let signers = SIGNERS.map(|signer| cluster.id(signer)).to_vec();
    // No test derives its addresses.
    let public_key = [0; 33];
    TestWallet { network, key, id: wallet, account, deposit, public_key, package, signers }
}

/// Allows paying any payee by invoice, and gives the node a max balance and one peer.
fn add_node_rules(policy: &mut Policy, node: &TestWallet, vault: &TestWallet, funding: &Address) {
    let any_address = Address::ANY.parse().unwrap();
    for (network, address, name) in
        [(NETWORK, any_address, "any-payee"), (vault.network, funding.clone(), "own_node")]
    {
        policy.destinations.push(Destination {
            network,
            address,
            label: label(name),
            calls: Vec::new(),
        });
    }
    let [max, keep, low] = [MAX_BALANCE, MAX_BALANCE, 0].map(Amount::new);
    let max_balance = MaxBalance { asset: BTC, max, keep, low, colder: vault.id };
    let daily_limit = VelocityLimit::Amount { asset: BTC, units: Amount::new(DAILY_LIMIT.into()) };
    for (id, scope, effect) in [
        ("fee-btc", Scope::default(), RuleEffect::MaxFee(MaxFee { asset: BTC, max: MAX_FEE })),
        (
            "node-max-balance",
            Scope { wallets: [node.id].into(), ..Scope::default() },
            RuleEffect::MaxBalance(max_balance),
        ),
        (
            "a-day",
            Scope { networks: [NETWORK].into(), ..Scope::default() },
            RuleEffect::Velocity(Velocity {
                window_s: 86_400,
                per: LimitPer::Wallet,
                max: daily_limit,
            }),
        ),
    ] {
        policy.rules.push(PolicyRule { id: label(id), scope, effect });
    }
    let per_day = Amount::new(10 * MAX_FEE.units());
    let peers = [id(PEER)].into();
    let own = OwnNode { id: id(OURS), gate_key: gate_key(GATE), funding: funding.clone(), peers };
    let gas_station =
        GasStation { account: vault.account, max_fee: MAX_FEE, per_day, node: Some(own) };
    policy.gas_station.insert(NETWORK, gas_station);
}

/// Returns the gate's report of a payment to the node's own address. The payment's preimage is the
/// byte `preimage`, repeated.
fn received(node: &TestWallet, preimage: u8, amount: u128) -> GateEventKind {
    let locator = sha256::Hash::hash(&[preimage; 32]).to_string();
    let (to, amount) = (node.deposit.clone(), Amount::new(amount));
    GateEventKind::Received(GateDeposit { to, amount, locator })
}

/// Records that report, and returns the deposit that follows from it.
fn node_deposit(
    ledger: &mut TestLedger,
    node: &TestWallet,
    preimage: u8,
    amount: u128,
) -> (DepositId, DepositSeen) {
    let kind = received(node, preimage, amount);
    ledger.record_gate_event(NETWORK, kind, &hex::encode([preimage; 32]));
    let (deposit, seen, _) = ledger.state.gate_deposits(NETWORK).pop().unwrap();
    (deposit, seen)
}

/// Records the gate's report that a signed payment revealed this preimage, and returns the command
/// that confirms it.
fn completed(ledger: &mut TestLedger, transfer: TransferId, preimage: u8) -> Command {
    let hash = hex::encode([preimage; 32]);
    let mut command = confirmation(ledger, transfer, hash.clone());
    let Command::ConfirmTransfer { confirmed, .. } = &mut command else { panic!() };
    let (instruction, cost) = (confirmed.transaction.clone(), confirmed.fee);
    let kind = GateEventKind::Completed { transfer, instruction, cost };
    confirmed.block = ledger.record_gate_event(NETWORK, kind, &hash);
    command
}

fn record_failure(ledger: &mut TestLedger, transfer: TransferId) {
    ledger.record_gate_event(NETWORK, GateEventKind::Failed(transfer), &transfer.to_string());
}

fn start() -> (Cluster, Node) {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    enlarge_board(&mut cluster.ledger);
    change_policy(&mut cluster.ledger, |policy| {
        policy.confirmations.extend([(BTC.network(), 3), (NETWORK, 1)]);
    });
    let vault = cluster.create_wallet(BTC.network());
    let node = own_node(&mut cluster, vault.account);
    let funding = unknown_address(BTC.network());
    change_policy(&mut cluster.ledger, |policy| add_node_rules(policy, &node, &vault, &funding));
    let address = node.deposit.clone();
    let path = AddressPath::OMNIBUS;
    let account = Some(node.account);
    let derived = AddressDerived { address, path, account };
    cluster.ledger.run(Command::DeriveAddress { wallet: node.id, derived });
    let (deposit, seen) = node_deposit(&mut cluster.ledger, &node, 0xab, BALANCE);
    cluster.ledger.run(Command::SeeDeposit { deposit, seen });
    cluster.ledger.run(Command::CreditDeposit { deposit, confirmations: 1 });
    (cluster, Node { wallet: node, vault, funding })
}

/// Returns the institution's payment from one of its wallets, without an invoice.
fn payment_from(from: &TestWallet, to: Address, amount: u128) -> Intent {
    let transfer = TransferId(Uuid::now_v7());
    let intent =
        withdrawal_intent(transfer, from.account, from.id, BTC, to, amount, MAX_FEE.units());
    Intent { network: from.network, ..intent }
}

fn request(ledger: &TestLedger, intent: Intent) -> (ProposalId, Command) {
    let proposal = ProposalId(Uuid::now_v7());
    let expires_at = ledger.now.plus_seconds(3_600);
    (proposal, Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at })
}

fn expire_attempts(transfer: TransferId) -> Command {
    let block = BlockRef { height: 1, hash: "ab".repeat(32).into() };
    Command::ExpireAttempts { transfer, expired: AttemptsExpired { block } }
}

/// Opens a channel with this peer, or closes this channel.
fn channel(node: &TestWallet, to: Address, amount: u128) -> InternalRequested {
    let intent = payment_from(node, to, amount);
    let from = AddressPath::OMNIBUS;
    let internal = InternalTransfer {
        from,
        to: node.id,
        rotation: None,
        utxos: Vec::new(),
        allows: None,
        submits: None,
    };
    InternalRequested { intent, internal }
}

impl Node {
    fn intent_for(&self, invoice: &str) -> Intent {
        let Payable { to, requested_payment } = payable(NETWORK, invoice).unwrap();
        let (payment_request, amount) = requested_payment.unwrap();
        Intent { request: Some(payment_request), ..payment_from(&self.wallet, to, amount.units()) }
    }

    /// An approved payment of an invoice, and the honest order for it.
    fn approved(&self, cluster: &mut Cluster, invoice: &str) -> GateInstruction {
        let intent = self.intent_for(invoice);
        let ledger = &mut cluster.ledger;
        let transfer = intent.transfer;
        let (proposal, command) = request(ledger, intent);
        ledger.run(command);
        ledger.reach_quorum(proposal);
        let act = GateAction::Pay { invoice: invoice.to_owned(), max_fee: FEE };
        GateInstruction { transfer, start_before: ledger.now.plus_seconds(300), act }
    }

    /// Requests the opening or closing of a channel, and returns an order for it.
    fn channel_order(
        &self,
        cluster: &mut Cluster,
        to: Address,
        amount: Amount,
        act: GateAction,
    ) -> GateInstruction {
        let request = channel(&self.wallet, to, amount.units());
        let transfer = request.intent.transfer;
        cluster.ledger.run(Command::RequestInternalTransfer(request));
        GateInstruction { transfer, start_before: cluster.ledger.now.plus_seconds(300), act }
    }

    /// Authorizes an order for a transfer, whatever it does.
    fn authorize(&self, ledger: &mut TestLedger, transfer: TransferId, order: &GateInstruction) {
        let attempt = self.wallet.attempt(order.encode().unwrap().into(), FEE.units());
        let spends = Spends::Balance;
        ledger.run(Command::AuthorizeAttempt { transfer, attempt, spends });
    }

    /// Checks that the signers refuse this order and keep working.
    #[track_caller]
    fn assert_refuses(
        &self,
        cluster: &mut Cluster,
        case: Case,
        transfer: TransferId,
        order: &GateInstruction,
    ) {
        self.authorize(&mut cluster.ledger, transfer, order);
        assert_response(case, &cluster.synced_signer(0).start_signing(transfer, 1));
        cluster.assert_still_signs();
    }
}

/// Tampers with an honest order. Receives the time of its invoice and the byte of its preimage.
type Tamper = fn(&mut GateInstruction, (Timestamp, u8));

fn pay_invoice(order: &mut GateInstruction, invoice: String) {
    order.act = GateAction::Pay { invoice, max_fee: FEE };
}

const TAMPERED_ORDERS: [Attack<Tamper>; 7] = [
    attack!(
        "another payee's invoice, with the same payment hash and amount",
        Stops(SignerIntentMismatch),
        |order, (at, preimage)| {
            pay_invoice(order, invoice(at, ATTACKER, AMOUNT, preimage));
        }
    ),
    attack!("the payee's invoice for another amount", Stops(SignerIntentMismatch), |order,
                                                                                    (
        at,
        preimage,
    )| {
        pay_invoice(order, invoice(at, PAYEE, AMOUNT + 1, preimage));
    }),
    attack!(
        "another invoice of the payee for the same amount",
        Stops(SignerIntentMismatch),
        |order, (at, preimage)| {
            pay_invoice(order, invoice(at, PAYEE, AMOUNT, preimage + 100));
        }
    ),
    attack!("a higher fee than stated", Stops(SignerIntentMismatch), |order, (at, preimage)| {
        let invoice = invoice(at, PAYEE, AMOUNT, preimage);
        order.act = GateAction::Pay { invoice, max_fee: MAX_FEE };
    }),
    attack!(
        "an order that ends after its invoice",
        Stops(SignerIntentMismatch),
        |order, (at, _)| {
            order.start_before = at.plus_seconds(VALID_S + 1);
        }
    ),
    attack!("an order of another transfer", Stops(SignerIntentMismatch), |order, _| {
        order.transfer = TransferId(Uuid::now_v7());
    }),
    attack!(
        "a channel to the payee in place of the payment",
        Stops(SignerIntentMismatch),
        |order, _| {
            let peer = id(PAYEE);
            let amount = Amount::new(AMOUNT.into());
            order.act = GateAction::Open { peer, amount, max_fee: FEE };
        }
    ),
];

#[test]
fn signers_pay_only_the_approved_invoice() {
    let (mut cluster, node) = start();
    let at = cluster.ledger.now;
    for (preimage, Attack { case, tamper }) in (1..).zip(TAMPERED_ORDERS) {
        let mut order = node.approved(&mut cluster, &invoice(at, PAYEE, AMOUNT, preimage));
        let transfer = order.transfer;
        tamper(&mut order, (at, preimage));
        cluster.assert_rejects_fork(case, |ledger| node.authorize(ledger, transfer, &order));
    }
    let honest = node.approved(&mut cluster, &invoice(at, PAYEE, AMOUNT, 50));
    let transfer = honest.transfer;
    node.authorize(&mut cluster.ledger, transfer, &honest);
    cluster.sign(&node.wallet, transfer);
    cluster.assert_rejects_fork(
        case!("a payment confirmed without its preimage", Stops(SignerIntentMismatch)),
        |ledger| {
            let command = completed(ledger, transfer, 0);
            ledger.run(command);
        },
    );
    let command = completed(&mut cluster.ledger, transfer, 50);
    cluster.ledger.run(command);
    cluster.assert_still_signs();
}

/// A faulty gate reports a wrong preimage to an honest server. The entry would halt every signer
/// permanently.
#[test]
fn an_honest_server_does_not_commit_a_false_preimage() {
    let (mut cluster, node) = start();
    let at = cluster.ledger.now;
    let order = node.approved(&mut cluster, &invoice(at, PAYEE, AMOUNT, 50));
    node.authorize(&mut cluster.ledger, order.transfer, &order);
    cluster.sign(&node.wallet, order.transfer);
    let report = |preimage: u8| {
        let mut ledger = cluster.ledger.clone();
        let command = completed(&mut ledger, order.transfer, preimage);
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let log = MemoryLog::default();
            for pair in ledger.entries {
                log.append(Append { entries: vec![pair], idempotency: None }).await.unwrap();
            }
            let bus = Bus::open(Arc::new(log), clock).await.unwrap();
            bus.execute(Request::new(command, Actor::Worker)).await
        })
    };
    let Err(CommandError::Refused(refusal)) = report(51) else { panic!("committed") };
    assert_eq!(refusal.code, ErrorCode::SignerIntentMismatch);
    report(50).unwrap();
}

/// A stolen gate's false completion must not lock the funds, and a true one must not be overruled.
#[test]
fn a_completed_payment_ends_unpaid_only_if_its_preimage_is_false() {
    let (mut cluster, node) = start();
    let at = cluster.ledger.now;
    let order = node.approved(&mut cluster, &invoice(at, PAYEE, AMOUNT, 50));
    let transfer = order.transfer;
    node.authorize(&mut cluster.ledger, transfer, &order);
    cluster.sign(&node.wallet, transfer);
    let mut roles =
        cluster.ledger.state.governance.in_force().unwrap().users[&INITIATOR].roles.clone();
    roles.insert(Role::Compliance);
    let officer = UserChange::ChangeRights { user: INITIATOR, roles, groups: [].into() };
    propose_and_approve(&mut cluster.ledger, officer.into());
    let mut quorums = cluster.ledger.state.governance.in_force().unwrap().quorums.clone();
    quorums.compliance.clone_from(&quorums.policy);
    propose_and_approve(&mut cluster.ledger, UserChange::ChangeQuorums(quorums).into());
    let expire = |preimage: u8| {
        let mut ledger = cluster.ledger.clone();
        completed(&mut ledger, transfer, preimage);
        let new_gate = Uuid::from_u128(0xd9);
        change_policy(&mut ledger, |policy| {
            let node = policy.gas_station.get_mut(&NETWORK).unwrap().node.as_mut().unwrap();
            node.gate_key = gate_key(new_gate);
        });
        let (at, previous) = (BlockRef { height: 1, hash: "aa".into() }, genesis_block().hash);
        let failed =
            GateEvent { at, previous, time: ledger.now, kind: GateEventKind::Failed(transfer) };
        let failed = sign_event(new_gate, NETWORK, node.wallet.deposit.clone(), failed);
        ledger.run(Command::RecordGateEvent(failed));
        let fact = AttestedFact::Unpaid { transfer, attempt: 1 };
        let content = fact_content(&ledger.state, fact).unwrap();
        propose_and_approve(&mut ledger, ConfirmOnChain { fact, content }.into());
        admit(&ledger.state, &expire_attempts(transfer), ledger.now.plus_seconds(86_400)).map(drop)
    };
    expire(51).unwrap();
    assert_eq!(expire(50).unwrap_err().code, ErrorCode::AttestationInvalid);
}

#[test]
fn signers_check_each_refill_and_channel_of_the_node() {
    let (mut cluster, node) = start();
    cluster.assert_rejects_fork(
        case!("a refill above the node's max balance", Stops(OwnNode)),
        |ledger| {
            let allowed = payment_from(&node.vault, node.funding.clone(), MAX_BALANCE - BALANCE);
            let (_, mut command) = request(ledger, allowed);
            let events = ledger.decide(command.clone());
            let Command::RequestTransfer { intent, .. } = &mut command else { panic!() };
            intent.amount = Amount::new(MAX_BALANCE - BALANCE + 1);
            ledger.force(command, events);
        },
    );
    cluster.assert_rejects_fork(
        case!("a channel with a peer that the policy doesn't name", Stops(OwnNode)),
        |ledger| {
            let requested = channel(&node.wallet, id(ATTACKER), AMOUNT.into());
            ledger.force_internal_transfer(requested);
        },
    );
    cluster.assert_rejects_fork(
        case!("an unapproved payment disguised as a channel", Stops(PaymentRequest)),
        |ledger| {
            let text = invoice(ledger.now, PEER, AMOUNT, 60);
            let mut requested = channel(&node.wallet, id(PEER), AMOUNT.into());
            requested.intent.request =
                payable(NETWORK, &text).unwrap().requested_payment.map(|(request, _)| request);
            ledger.force_internal_transfer(requested);
        },
    );
    let [ours, another] = ["ab", "cd"].map(|txid| format!("{}:1", txid.repeat(32)));
    let amount = Amount::new(AMOUNT.into());
    let close =
        |channel: &str| GateAction::Close { channel: channel.parse().unwrap(), max_fee: FEE };
    let open = GateAction::Open { peer: id(ATTACKER), amount, max_fee: FEE };
    for (case, to, amount, act) in [
        (
            case!("a channel with another peer than in the log", Refused(SignerIntentMismatch)),
            id(PEER),
            amount,
            open,
        ),
        (
            case!("closing another channel than in the log", Refused(SignerIntentMismatch)),
            ours.parse().unwrap(),
            Amount::ZERO,
            close(&another),
        ),
    ] {
        let order = node.channel_order(&mut cluster, to, amount, act);
        node.assert_refuses(&mut cluster, case, order.transfer, &order);
    }
    let honest =
        node.channel_order(&mut cluster, ours.parse().unwrap(), Amount::ZERO, close(&ours));
    node.authorize(&mut cluster.ledger, honest.transfer, &honest);
    cluster.sign(&node.wallet, honest.transfer);
}

/// Alters the gate's next event, which reports a payment. Receives an address of the attacker.
type Forge = fn(&mut SignedGateEvent, &Address);

/// Replaces the signature with that of `gate`, over the event as it is now.
fn sign_again(signed: &mut SignedGateEvent, gate: Uuid) {
    *signed = sign_event(gate, signed.network, signed.wallet.clone(), signed.event.clone());
}

const FORGED_EVENTS: [Attack<Forge>; 5] = [
    attack!(
        "a gate's event that another key has signed",
        Stops(AttestationInvalid),
        |signed, _| {
            sign_again(signed, Uuid::nil());
        }
    ),
    attack!("a gate's event with another address", Stops(AttestationInvalid), |signed, to| {
        let GateEventKind::Received(deposit) = &mut signed.event.kind else { panic!() };
        deposit.to = to.clone();
    }),
    attack!("a gate's event that skips the one before", Stops(AttestationInvalid), |signed, _| {
        signed.event.at.height += 1;
        sign_again(signed, GATE);
    }),
    attack!("a gate's event for another deployment", Stops(AttestationInvalid), |signed, to| {
        signed.wallet = to.clone();
        sign_again(signed, GATE);
    }),
    attack!("the gate's key on another network", Stops(AttestationInvalid), |signed, _| {
        signed.network = BTC.network();
        sign_again(signed, GATE);
    }),
];

#[test]
fn signers_stop_at_a_forged_reordered_or_reassigned_gate_event() {
    let (mut cluster, node) = start();
    for Attack { case, tamper } in FORGED_EVENTS {
        cluster.assert_rejects_fork(case, |ledger| {
            let mut signed = ledger.gate_event(NETWORK, received(&node.wallet, 1, 1_000), "01");
            let events = ledger.decide(Command::RecordGateEvent(signed.clone()));
            tamper(&mut signed, &node.vault.deposit);
            ledger.force(Command::RecordGateEvent(signed), events);
        });
    }
}

#[test]
fn signers_follow_only_what_the_gate_has_signed() {
    let (mut cluster, node) = start();
    let see = |ledger: &mut TestLedger, deposit: DepositId, seen: DepositSeen| {
        let event = DepositEvent::from(seen.clone());
        ledger.force_event(Command::SeeDeposit { deposit, seen }, Stream::Deposit(deposit), event);
    };
    cluster.assert_rejects_fork(
        case!("a Lightning deposit that the gate hasn't signed", Stops(AttestationInvalid)),
        |ledger| {
            let (deposit, seen) = node_deposit(&mut ledger.clone(), &node.wallet, 1, 1_000);
            see(ledger, deposit, seen);
        },
    );
    cluster.assert_rejects_fork(
        case!("a signed Lightning deposit above the node's max balance", Stops(OwnNode)),
        |ledger| {
            let (deposit, seen) = node_deposit(ledger, &node.wallet, 1, MAX_BALANCE - BALANCE + 1);
            see(ledger, deposit, seen);
        },
    );
    cluster.assert_rejects_fork(case!("a reverted Lightning deposit", Stops(OwnNode)), |ledger| {
        let (deposit, seen) = node_deposit(ledger, &node.wallet, 1, 1_000);
        let event = DepositEvent::from(Reverted { block: seen.block.clone() });
        ledger.run(Command::SeeDeposit { deposit, seen });
        ledger.force_event(Command::RevertDeposit { deposit }, Stream::Deposit(deposit), event);
    });
    let at = cluster.ledger.now;
    let mut order = node.approved(&mut cluster, &invoice(at, PAYEE, AMOUNT, 1));
    order.start_before = Timestamp::from_micros(at.micros() - 600_000_000);
    node.authorize(&mut cluster.ledger, order.transfer, &order);
    cluster.assert_rejects_fork(
        case!("a failed payment that the gate hasn't signed", Stops(AttestationInvalid)),
        |ledger| {
            let mut honest = ledger.clone();
            record_failure(&mut honest, order.transfer);
            let events = honest.decide(expire_attempts(order.transfer));
            ledger.force(expire_attempts(order.transfer), events);
        },
    );
}

/// A mirror makes this check before it hands out an invoice that it has from the server.
#[test]
fn an_invoice_is_payable_only_if_our_node_issued_it_and_it_is_still_open() {
    let (mut cluster, node) = start();
    let ledger = &mut cluster.ledger;
    let (at, to) = (ledger.now, &node.wallet.deposit);
    let is_payable = |ledger: &TestLedger, text: &str, now| {
        let amount = Amount::new(AMOUNT.into());
        payable_invoice(&ledger.state, node.wallet.id, text, to, amount, now).is_some()
    };
    let genuine = invoice_for(to.as_str(), at, OURS, AMOUNT, 1);
    assert!(is_payable(ledger, &genuine, at));
    assert!(!is_payable(ledger, &genuine, at.plus_seconds(VALID_S)), "expired");
    assert!(!is_payable(ledger, &invoice_for(to.as_str(), at, ATTACKER, AMOUNT, 1), at));
    assert!(!is_payable(ledger, &invoice(at, OURS, AMOUNT, 1), at), "for another address");
    let (deposit, seen) = node_deposit(ledger, &node.wallet, 1, AMOUNT.into());
    assert!(!is_payable(ledger, &genuine, at), "paid");
    ledger.run(Command::SeeDeposit { deposit, seen });
    assert!(!is_payable(ledger, &genuine, at), "paid, and recorded as a deposit");
}

/// The node may have started on the last order, in which case it can still make the payment.
#[test]
fn a_lightning_payment_fails_ten_minutes_after_its_last_order() {
    let (mut cluster, node) = start();
    let at = cluster.ledger.now;
    let [early, late] = [(1, 590), (2, 600)].map(|(preimage, ended_s_ago)| {
        let mut order = node.approved(&mut cluster, &invoice(at, PAYEE, AMOUNT, preimage));
        order.start_before = Timestamp::from_micros(at.micros() - ended_s_ago * 1_000_000);
        node.authorize(&mut cluster.ledger, order.transfer, &order);
        record_failure(&mut cluster.ledger, order.transfer);
        order.transfer
    });
    cluster.assert_rejects_fork(
        case!("a payment expired less than ten minutes after its last order", Stops(TimeLock)),
        |ledger| ledger.run(expire_attempts(early)),
    );
    cluster.ledger.run(expire_attempts(late));
    cluster.assert_still_signs();
}

/// Otherwise the server could hide each signature, and reuse the daily limit every ten minutes.
#[test]
fn a_payment_that_has_expired_still_counts_towards_limits() {
    let (mut cluster, node) = start();
    let at = cluster.ledger.now;
    // The server decides as if there were no other payment.
    let second = node.intent_for(&invoice(at, PAYEE, DAILY_LIMIT, 2));
    let (_, command) = request(&cluster.ledger, second);
    let events = cluster.ledger.decide(command.clone());
    let mut order = node.approved(&mut cluster, &invoice(at, PAYEE, DAILY_LIMIT, 1));
    order.start_before = Timestamp::from_micros(at.micros() - 600_000_000);
    node.authorize(&mut cluster.ledger, order.transfer, &order);
    record_failure(&mut cluster.ledger, order.transfer);
    cluster.ledger.run(expire_attempts(order.transfer));
    cluster.assert_rejects_fork(
        case!("a daily limit reused after a payment has expired", Stops(LogUnlawful)),
        |ledger| ledger.force(command, events),
    );
}
