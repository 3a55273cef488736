//! On each chain family, the observer attests true deposits, cancellations and reserves, and
//! refuses those that a compromised server invents. An *observer* is a separate service that checks
//! the log's claims against its own nodes, and signs an *attestation* for each true one.
//!
//! Each network has two wallets: the log is truthful about the *honest* one, and the attacker
//! invents deposits in the *inflated* one. The attacker stops the server, and appends to its log
//! through [`CompromisedLog`].
//!
//! [`run_scenario`] lists the steps. Each runs for all networks before the next begins, so that
//! they share the restarts and the waits for alerts. A step prints its network first, so the last
//! line of a failed test shows where it failed.
//!
//! To add a network, pass it and its node to [`run_scenario`] in a new test. To add a false claim,
//! write it in a method of [`CompromisedLog`], and add a step that asserts that the observer hasn't
//! attested it.

use std::time::Instant;

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_commands::CommandError;
use strongroom_domain::attestation::AttestedFact;
use strongroom_domain::deposit::DepositSeen;
use strongroom_domain::key::Protocol;
use strongroom_domain::{Asset, DepositId, ErrorCode, FundsModel, Network, SignatureKind};
use strongroom_harness::logged;
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::has_reason;
use strongroom_harness::simulators::{Emulator, Tron, Validator};
use strongroom_sandbox::deployment::{Deployment, ExtraNode, Networks};
use strongroom_sandbox::journey::{
    CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, Withdrawal, amounts, text,
};
use strongroom_sandbox::regtest::COIN;

use super::compromised_log::CompromisedLog;
use super::{AlertReceiver, await_signature, enroll_observer};

/// The confirmations after which a cancellation is finalized. The number is low because both
/// services read every block.
const FINALIZED_AFTER: u32 = 8;
/// Longer than a transaction is valid on Tron, in seconds.
const TRON_EXPIRY_S: u32 = 3_700;
/// More blocks than a transaction is valid for on Solana.
const SOLANA_EXPIRY_BLOCKS: u32 = 151;
/// The number of the only proof of reserves.
const EPOCH: u32 = 1;

#[test]
fn the_observer_signs_only_what_is_true() {
    let extra: Vec<Box<dyn ExtraNode>> =
        vec![Box::new(Validator::start()), Box::new(Tron::start()), Box::new(Emulator::start())];
    let nodes = Networks { extra, ..Networks::start() };
    let networks = nodes.all();
    run_scenario(nodes, &networks);
}

/// A deployment has a node of either Bitcoin or Bitcoin Cash.
#[test]
fn the_observer_signs_only_what_is_true_on_bitcoin_cash() {
    run_scenario(Networks::with_cash(), &[Network::BITCOIN_CASH_REGTEST]);
}

#[test]
#[ignore = "needs starknet"]
fn the_observer_signs_only_what_is_true_on_starknet() {
    run_scenario(Networks::with_starknet(), &[Network::STARKNET_DEV]);
}

fn run_scenario(nodes: Networks, networks: &[Network]) {
    let mut strongroom = Deployment::temporary(nodes);
    let pairs: Vec<_> =
        networks.iter().map(|network| WalletPair::open(&strongroom, *network)).collect();
    let templates = inflate_wallets(&mut strongroom, &pairs);
    finalize_sooner(&strongroom, networks);
    let alerts = enroll_observer(&mut strongroom);

    // The observer isn't running yet, so on startup it finds deposits and claims in the log.
    honest_deposits_wait(&strongroom, &pairs);
    let payments = cancel_payments(&mut strongroom, &pairs);
    strongroom.observer().start();
    honest_deposits_are_credited(&strongroom, &pairs);
    // With its nodes, the honest server would revert the invented deposits before any alert.
    let config = remove_nodes(&strongroom);
    let invented = invent_deposits(&mut strongroom, &templates);
    invented_deposits_raise_alerts(&alerts, &invented);
    std::fs::write(strongroom.server.config(), config).unwrap();

    false_cancellations_are_refused(&mut strongroom, &payments);
    real_cancellations_release_the_funds(&strongroom, &payments);
    measure_deposits(&strongroom, &pairs);
    only_true_reserves_are_proven(&mut strongroom, &pairs, &templates);
    invented_deposits_are_reverted(&strongroom, &pairs, &invented);
    strongroom.audit_and_stop();
}

/// The two wallets of a network. Each list has a client's account in the native asset, followed on
/// Ethereum by one in a token.
struct WalletPair {
    network: Network,
    honest: Vec<Depositor>,
    inflated: Vec<Depositor>,
}

/// An account that gets deposits.
struct Depositor {
    custody: CustodyAccount,
    asset: Asset,
    /// The token's contract. `None` for the native asset.
    contract: Option<String>,
}

/// A withdrawal whose on-chain cancellation a quorum has approved.
struct CanceledPayment {
    transfer: String,
    payment: Withdrawal,
    /// The account's available balance before the payment.
    balance: u128,
}

impl WalletPair {
    /// Creates the wallets with the cheapest keys that the network supports.
    fn open(strongroom: &Deployment, network: Network) -> Self {
        println!("{network}: wallets are created");
        let staff = &strongroom.staff;
        let protocol = match network.signs() {
            SignatureKind::Taproot => Protocol::FrostSecp256k1Tr,
            SignatureKind::Ecdsa => Protocol::Pkcs11Secp256k1,
            SignatureKind::Ed25519 => Protocol::Pkcs11Ed25519,
        };
        let token = (network == Network::ETHEREUM_DEV).then(|| {
            let asset: Asset = "ethereum-dev/usdx".parse().unwrap();
            let contract = strongroom.networks.ethereum.deploy(COIN);
            staff.admit(asset, &format!("erc20:{contract}"));
            (asset, contract)
        });
        let open_wallet = || -> Vec<Depositor> {
            let custody = staff.open_account_with_key(staff.key_of(protocol), network);
            let tokens = token.clone().map(|(asset, contract)| Depositor {
                custody: staff.open_token_account(&custody, asset),
                asset,
                contract: Some(contract),
            });
            let native = Depositor { custody, asset: network.native_asset(), contract: None };
            std::iter::once(native).chain(tokens).collect()
        };
        Self { network, honest: open_wallet(), inflated: open_wallet() }
    }

    fn has_mpc_key(&self) -> bool {
        matches!(self.network.signs(), SignatureKind::Taproot)
    }
}

impl Depositor {
    /// Pays to the deposit address, and mines until the payment is final.
    fn pay(&self, strongroom: &Deployment) {
        let network = self.custody.network;
        if let Some(contract) = &self.contract {
            strongroom.networks.ethereum.pay_token(contract, &self.custody.address, 5_000_000);
            strongroom.networks.mine(network, CONFIRMED_DEPTH);
        } else {
            strongroom.send(&self.custody, amounts(network).0);
        }
    }

    /// Waits until the account has `count` credited deposits.
    fn await_credits(&self, strongroom: &Deployment, count: usize) {
        self.await_deposits(strongroom, "credited", |page| {
            page["data"].as_array().is_some_and(|deposits| deposits.len() == count)
        });
    }

    /// Waits until the API reports that one of the account's deposits awaits the observer.
    fn await_waiting_deposit(&self, strongroom: &Deployment) {
        self.await_deposits(strongroom, "pending_screening", |page| {
            has_reason(
                &page["data"][0]["unverified"]["state_reason"],
                "attestations_missing",
                &json!({ "missing": 1 }),
            )
        });
    }

    fn await_deposits(
        &self,
        strongroom: &Deployment,
        state: &str,
        is_done: impl Fn(&Value) -> bool,
    ) {
        let staff = &strongroom.staff;
        let path = format!("/deposits?account_id={}&state={state}", self.custody.account);
        staff.auditor().wait(&path, TIMEOUT, is_done);
    }
}

fn honest_depositors(pairs: &[WalletPair]) -> impl Iterator<Item = &Depositor> {
    pairs.iter().flat_map(|pair| &pair.honest)
}

fn inflated_depositors(pairs: &[WalletPair]) -> impl Iterator<Item = &Depositor> {
    pairs.iter().flat_map(|pair| &pair.inflated)
}

/// Gives each account a real deposit. Then the attacker credits an invented one in each inflated
/// wallet, which succeeds, because the policy requires no observer yet. Returns the real deposits
/// of these wallets, as templates for more invented ones.
fn inflate_wallets(strongroom: &mut Deployment, pairs: &[WalletPair]) -> Vec<DepositSeen> {
    let depositors = || honest_depositors(pairs).chain(inflated_depositors(pairs));
    for depositor in depositors() {
        depositor.pay(strongroom);
    }
    for depositor in depositors() {
        println!("{}: a deposit is credited before there is an observer", depositor.asset);
        depositor.await_credits(strongroom, 1);
    }
    let is_inflated = |seen: &DepositSeen| {
        inflated_depositors(pairs)
            .any(|depositor| depositor.custody.address == seen.address.as_str())
    };
    let templates = strongroom.restart_server(|stopped| {
        let log = CompromisedLog::open(stopped);
        let mut real_deposits = log.deposits();
        real_deposits.retain(is_inflated);
        for template in &real_deposits {
            log.invent_deposit(template);
        }
        real_deposits
    });
    for depositor in inflated_depositors(pairs) {
        println!("{}: without an observer, an invented deposit is credited", depositor.asset);
        depositor.await_credits(strongroom, 2);
    }
    templates
}

/// Finalizes cancellations after only a few blocks. After its next restart, the server also notices
/// expiries sooner.
fn finalize_sooner(strongroom: &Deployment, networks: &[Network]) {
    let mut policy = strongroom.staff.policy();
    for network in networks {
        policy["finalized_after"][network.name()] = json!(FINALIZED_AFTER);
    }
    strongroom.staff.enact(policy);
    strongroom
        .server
        .set_timing("block_poll_ms = 200\ntransaction_poll_ms = 1000\nfee_cache_ms = 200");
}

fn honest_deposits_wait(strongroom: &Deployment, pairs: &[WalletPair]) {
    for depositor in honest_depositors(pairs) {
        depositor.pay(strongroom);
    }
    for depositor in honest_depositors(pairs) {
        println!("{}: an honest deposit waits while the observer is stopped", depositor.asset);
        depositor.await_waiting_deposit(strongroom);
    }
}

fn honest_deposits_are_credited(strongroom: &Deployment, pairs: &[WalletPair]) {
    for depositor in honest_depositors(pairs) {
        println!("{}: the honest deposit is credited once the observer runs", depositor.asset);
        depositor.await_credits(strongroom, 2);
    }
}

/// Leaves the server without nodes from its next start on. Returns its earlier configuration.
fn remove_nodes(strongroom: &Deployment) -> String {
    let config = std::fs::read_to_string(strongroom.server.config()).unwrap();
    let sections: Vec<_> =
        config.split("\n[").filter(|section| !section.starts_with("[nodes]]")).collect();
    std::fs::write(strongroom.server.config(), sections.join("\n[")).unwrap();
    config
}

fn invent_deposits(
    strongroom: &mut Deployment,
    templates: &[DepositSeen],
) -> Vec<(Asset, DepositId)> {
    strongroom.restart_server(|stopped| {
        let log = CompromisedLog::open(stopped);
        templates.iter().map(|template| (template.asset, log.invent_deposit(template))).collect()
    })
}

fn invented_deposits_raise_alerts(alerts: &AlertReceiver, invented: &[(Asset, DepositId)]) {
    for (asset, deposit) in invented {
        println!("{asset}: an invented deposit raises an alert");
        alerts.await_alert(&format!("deposit {deposit}"));
    }
}

/// By now the observer has signed many later facts.
fn invented_deposits_are_reverted(
    strongroom: &Deployment,
    pairs: &[WalletPair],
    invented: &[(Asset, DepositId)],
) {
    let facts = logged::attested_facts(strongroom);
    for (asset, deposit) in invented {
        let is_signed = facts.contains(&AttestedFact::Deposit(*deposit));
        assert!(!is_signed, "{asset}: the observer has signed an invented deposit");
    }
    for depositor in inflated_depositors(pairs) {
        println!("{}: the invented deposit is reverted", depositor.asset);
        depositor.await_deposits(strongroom, "reverted", |page| page["data"][0].is_object());
    }
}

/// Cancels a withdrawal from each honest wallet before it is signed, because not all nodes would
/// replace it with its cancellation. Returns once the nodes have the cancellations, which aren't
/// mined yet.
fn cancel_payments(strongroom: &mut Deployment, pairs: &[WalletPair]) -> Vec<CanceledPayment> {
    let destinations: Vec<_> = pairs
        .iter()
        .map(|pair| (pair.network, strongroom.external_address(pair.network)))
        .collect();
    strongroom.staff.allow(&destinations);
    let mut with_mpc_key = Vec::new();
    let mut in_hsm = Vec::new();
    for (pair, (network, destination)) in pairs.iter().zip(destinations) {
        let (_, amount, max_fee) = amounts(network);
        let custody = pair.honest[0].custody.clone();
        let payments = if pair.has_mpc_key() { &mut with_mpc_key } else { &mut in_hsm };
        payments.push(Withdrawal { custody, destination, amount: amount / 10, max_fee });
    }
    // Enough participants of each key stay up for the server to plan the withdrawals, but too few
    // witnesses for them to be signed.
    let mut canceled_on_chain = cancel_while_paused(strongroom, with_mpc_key, &[0, 3]);
    canceled_on_chain.extend(cancel_while_paused(strongroom, in_hsm, &[0, 1, 2]));
    canceled_on_chain
}

/// Pauses some signers while these withdrawals are approved and canceled.
fn cancel_while_paused(
    strongroom: &mut Deployment,
    payments: Vec<Withdrawal>,
    signers: &[usize],
) -> Vec<CanceledPayment> {
    if payments.is_empty() {
        return Vec::new();
    }
    for signer in signers {
        strongroom.signers[*signer].signal("STOP");
    }
    let canceled_on_chain: Vec<_> =
        payments.into_iter().map(|payment| CanceledPayment::make(strongroom, payment)).collect();
    // Otherwise a step that waits for the witnesses would go on to have its payment signed.
    strongroom.server.kill();
    for signer in signers {
        strongroom.signers[*signer].signal("CONT");
    }
    strongroom.server.start();
    for payment in &canceled_on_chain {
        payment.await_cancellation(strongroom);
    }
    canceled_on_chain
}

impl CanceledPayment {
    fn make(strongroom: &Deployment, payment: Withdrawal) -> Self {
        println!("{}: a withdrawal is approved and canceled", payment.custody.network);
        let staff = &strongroom.staff;
        let balance = staff.available(&payment.custody.account);
        let transfer = staff.start_withdrawal(&payment);
        staff.await_state(&transfer, &[TransferState::Signing]);
        staff.cancel_stuck(&transfer);
        Self { transfer, payment, balance }
    }

    const fn network(&self) -> Network {
        self.payment.custody.network
    }

    /// A withdrawal on Tron can't be canceled, so it must expire. The test node's clock is three
    /// hours behind: by every other clock the transaction has expired, but the chain has halted and
    /// can still include it.
    fn must_expire(&self) -> bool {
        self.network().funds() == FundsModel::AccountWithExpiry
    }

    fn await_cancellation(&self, strongroom: &Deployment) {
        println!("{}: the payment's cancellation waits for blocks", self.network());
        if self.must_expire() {
            strongroom.staff.await_reason(&self.transfer, "plan_earlier_attempt_live");
            return;
        }
        let is_sent = |attempt: &Value| {
            attempt["purpose"] == "cancellation" && !attempt["broadcast_at"].is_null()
        };
        let path = format!("/transactions/{}/details", self.transfer);
        strongroom.staff.initiator().wait(&path, TIMEOUT, |details| {
            details["attempts"].as_array().is_some_and(|attempts| attempts.iter().any(is_sent))
        });
    }
}

/// The attacker claims that each withdrawal has ended unpaid. The observer has checked all of them
/// since it started, which was before it attested the deposits and raised its alerts.
fn false_cancellations_are_refused(strongroom: &mut Deployment, payments: &[CanceledPayment]) {
    strongroom.restart_server(|stopped| {
        let log = CompromisedLog::open(stopped);
        for payment in payments {
            let result = log.claim_unpaid(payment.transfer.parse().unwrap());
            let is_refused = matches!(
                &result,
                Err(CommandError::Refused(refusal)) if refusal.code == ErrorCode::ObserversMissing
            );
            let network = payment.network();
            assert!(is_refused, "{network}: an invented cancellation gave {result:?}");
        }
    });
}

fn real_cancellations_release_the_funds(strongroom: &Deployment, payments: &[CanceledPayment]) {
    for payment in payments {
        if payment.must_expire() {
            strongroom.networks.tron().halt(TRON_EXPIRY_S);
        }
        // The payment's signature may have been withheld, so it can cost a fee until it expires.
        if payment.network().funds().retries_after_failure() {
            strongroom.networks.mine(payment.network(), SOLANA_EXPIRY_BLOCKS);
        }
        // Some nodes show a block only once others follow it.
        strongroom.networks.mine(payment.network(), FINALIZED_AFTER + CONFIRMED_DEPTH);
    }
    for canceled_on_chain in payments {
        let CanceledPayment { transfer, payment, balance } = canceled_on_chain;
        let network = canceled_on_chain.network();
        println!("{network}: a real cancellation releases the funds");
        let state = if canceled_on_chain.must_expire() {
            TransferState::Failed
        } else {
            TransferState::CanceledOnChain
        };
        strongroom.staff.await_state(transfer, &[state]);
        // The deposit that waited for the observer was credited in between.
        let min_balance = balance + amounts(network).0 - payment.max_fee;
        let available = strongroom.staff.available(&payment.custody.account);
        assert!(available >= min_balance, "{network}: only {available} are available");
    }
}

/// Prints how long honest deposits take while the observer runs. The test notices one credit after
/// the other, so the real times can be shorter.
fn measure_deposits(strongroom: &Deployment, pairs: &[WalletPair]) {
    let mut confirmation_times = Vec::new();
    for depositor in honest_depositors(pairs) {
        depositor.pay(strongroom);
        confirmation_times.push(Instant::now());
    }
    for (depositor, confirmed_at) in honest_depositors(pairs).zip(confirmation_times) {
        let asset = depositor.asset;
        println!("{asset}: an honest deposit is credited while the observer runs");
        depositor.await_credits(strongroom, 3);
        let seconds = confirmed_at.elapsed().as_secs_f32();
        println!("{asset}: credited at most {seconds:.1} s after its last confirmation");
    }
}

/// In a proof of reserves, the attacker records on-chain balances for the inflated wallets before
/// the server records those of the honest ones. So the observer sees a network's false claim before
/// it attests the true one.
fn only_true_reserves_are_proven(
    strongroom: &mut Deployment,
    pairs: &[WalletPair],
    templates: &[DepositSeen],
) {
    // Without nodes, the server can't count the wallets before the attacker does.
    let config = remove_nodes(strongroom);
    strongroom.restart_server(|_| ());
    let officer = strongroom.staff.security_officer();
    let proposal = officer.post("/approvals", &json!({ "subject": { "prove_reserves": {} } })).ok();
    strongroom.staff.approve(&text(&proposal, "id"));
    officer.wait("/reserves", TIMEOUT, |epochs| epochs["data"][0]["state"] == "committed");
    std::fs::write(strongroom.server.config(), config).unwrap();
    strongroom.restart_server(|stopped| {
        let log = CompromisedLog::open(stopped);
        for template in templates {
            log.claim_reserves(template);
        }
        stopped.server.reconcile(&stopped.staff.institution.officer.id);
    });
    let reserve = |depositor: &Depositor| AttestedFact::Reserve {
        epoch: EPOCH,
        wallet: depositor.custody.wallet.parse().unwrap(),
    };
    for WalletPair { network, honest, inflated } in pairs {
        println!("{network}: the observer signs the true reserves");
        await_signature(strongroom, reserve(&honest[0]));
        let is_signed = logged::attested_facts(strongroom).contains(&reserve(&inflated[0]));
        assert!(!is_signed, "{network}: the observer has signed an invented balance");
    }

    // Only the keys of the honest wallets sign, so the officer closes (seals) the proof with the
    // inflated wallets left unproven.
    officer.wait("/reserves", TIMEOUT, |epochs| epochs["data"][0]["unproven"] == pairs.len());
    officer.post("/reserves/seal", &json!({ "epoch": EPOCH, "unproven": pairs.len() })).ok();
    let log = strongroom.log_file().display().to_string();
    let (code, report) =
        strongroom.staff.replay(&["reserves", "--epoch", &EPOCH.to_string(), &log]);
    assert!(code != 0 && report.contains("FAULT shortfall"), "{report}");
    assert!(!report.contains("UNEXPLAINED"), "{report}");
    for WalletPair { network, .. } in pairs {
        let is_counted = report.contains(&format!("{network}  after blocks"));
        assert!(is_counted, "{network}: no wallet counts in\n{report}");
    }
}
