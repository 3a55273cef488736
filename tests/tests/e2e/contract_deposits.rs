//! Tests that ether sent by contracts (internal transactions) becomes a deposit. The server detects
//! it from EIP-7708 logs (the Amsterdam fork), from call traces, or failing both from the address's
//! balance. `scripts/test` also runs these tests on geth.
//!
//! The contracts are hand-written EVM bytecode in hex.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use strongroom_domain::{Address, Network, Tokens, key::Protocol};
use strongroom_harness::prelude::*;
use strongroom_rpc::connect;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, amounts, text};
use strongroom_sandbox::regtest::Anvil;

const NETWORK: Network = Network::ETHEREUM_DEV;
const ETHER: u128 = 1_000_000_000_000_000_000;

// The gas for funding 100 new accounts, before and after EIP-8037.
const BATCH_GAS: u64 = 5_000_000;
const AMSTERDAM_BATCH_GAS: u64 = 22_000_000;
/// The gas limit of the other transactions.
const GAS: u64 = 2_000_000;

const CALL: &str = "f1";
const CALLCODE: &str = "f2";
const DELEGATECALL: &str = "f4";
const REVERT: &str = "5f5ffd";
/// Calls itself with one more byte of calldata until there are 100, then runs the following code.
const RECURSE_100_TIMES: &str = "366064146013575f5f366001015f5f305af1005b";

/// Returns bytecode that makes a call without data, and ignores its result.
fn call(opcode: &str, to: &str, wei: u128) -> String {
    let value = if opcode == DELEGATECALL { String::new() } else { format!("67{wei:016x}") };
    format!("5f5f5f5f{value}73{}5a{opcode}50", &to[2..])
}

fn self_destruct(to: &str) -> String {
    format!("73{}ff", &to[2..])
}

/// Sends a transaction. Without a recipient, `data` runs as a constructor.
fn send(node: &Anvil, to: Option<&str>, data: &str, wei: u128, gas: u64) -> Value {
    let transaction = json!({
        "from": node.account(0), "to": to, "data": format!("0x{data}"),
        "value": format!("{wei:#x}"), "gas": format!("{gas:#x}"),
    });
    node.must("eth_sendTransaction", json!([transaction]))
}

/// Deploys runtime bytecode with a balance, and returns its address.
fn deploy(node: &Anvil, code: &str, wei: u128) -> String {
    let constructor = format!("61{:04x}80600a5f395ff3", code.len() / 2);
    let id = send(node, None, &(constructor + code), wei, GAS);
    node.mine(1);
    text(&node.must("eth_getTransactionReceipt", json!([id])), "contractAddress")
}

fn recipient(number: u128) -> String {
    format!("0x{:040x}", 0xaa_0000 + number)
}

/// Mines a block that pays 106 recipients, and only appears to pay recipients 2, 4, 6, 7 and 8.
fn mine_misleading_block(node: &Anvil, batch_gas: u64) {
    let pay = |number| call(CALL, &recipient(number), number);
    let mixed = [
        pay(1),
        call(CALL, &deploy(node, &(pay(2) + REVERT), 2), 0),
        call(DELEGATECALL, &deploy(node, &pay(3), 0), 0),
        call(CALLCODE, &recipient(4), 4),
        call(CALL, &deploy(node, &self_destruct(&recipient(5)), 5), 0),
        call(DELEGATECALL, &recipient(6), 0),
        pay(1),
    ];
    let calls = [
        (deploy(node, &mixed.concat(), 100), 9),
        (deploy(node, &(pay(7) + REVERT), 7), 0),
        (deploy(node, &pay(8), 0), 0),
        (deploy(node, &format!("{RECURSE_100_TIMES}{}", pay(11)), 11), 0),
        (recipient(9), 9),
    ];
    send(node, None, &(100..200).map(pay).collect::<String>(), ETHER, batch_gas);
    for (to, wei) in calls {
        send(node, Some(&to), "", wei, GAS);
    }
    send(node, None, &self_destruct(&recipient(10)), 10, GAS);
    node.mine(1);
}

async fn assert_deposits_match_balances(node: &Anvil, traces: bool) {
    let client = connect(NETWORK, node.endpoint().with_traces(traces)).unwrap();
    let height = client.tip().await.unwrap().height;
    let mut is_ours = |address: &Address| address.as_str().starts_with("0x0000000000");
    let block = client.block(height, &Tokens::default(), &mut is_ours).await.unwrap().unwrap();
    assert_eq!((block.trace_gap, block.arrivals.len(), block.ignored.len()), (None, 106, 0));
    let deposited: BTreeMap<_, _> = block
        .arrivals
        .iter()
        .map(|arrival| (arrival.to.as_str().to_lowercase(), arrival.amount.units()))
        .collect();
    for address in (1..12).chain(100..200).map(recipient) {
        let wei = deposited.get(&address).copied().unwrap_or_default();
        let balance = node.must("eth_getBalance", json!([address, "latest"]));
        assert_eq!(balance, format!("{wei:#x}"), "{address}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn traces_yield_only_the_value_that_moved() {
    let node = Anvil::start();
    mine_misleading_block(&node, BATCH_GAS);
    assert_deposits_match_balances(&node, true).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs geth"]
async fn amsterdams_logs_yield_only_the_value_that_moved() {
    let node = Anvil::start_amsterdam(NETWORK);
    mine_misleading_block(&node, AMSTERDAM_BATCH_GAS);
    assert_deposits_match_balances(&node, false).await;
}

/// Starts a deployment with an observer, an independent service that must attest each deposit. Also
/// returns the account that pays for sweeps (the gas station), in an MPC wallet.
fn start(node: Anvil, traces: bool) -> (Deployment, CustodyAccount) {
    let mut strongroom = Deployment::temporary(Networks::with_evm_node(node));
    if !traces {
        strongroom.configure_node(NETWORK, "traces = false");
    }
    strongroom.reconcile();
    strongroom.enroll_observer("poll_ms = 200");
    strongroom.observer().start();
    let staff = &strongroom.staff;
    let house = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), NETWORK);
    strongroom.deposit(&house, amounts(NETWORK).0);
    staff.set_gas_station(&house);
    (strongroom, house)
}

/// Pays `count` clients in one transaction. Asserts that each is credited once, with this `origin`,
/// and swept once. The test casts no vote meanwhile.
fn pay_clients(
    strongroom: &Deployment,
    house: &CustodyAccount,
    count: usize,
    gas: u64,
    origin: &str,
) {
    let staff = &strongroom.staff;
    let node = &strongroom.networks.ethereum;
    let clients: Vec<_> = (0..count).map(|_| staff.open_another_account(house)).collect();
    let batch: String = clients.iter().map(|client| call(CALL, &client.address, ETHER)).collect();
    send(node, None, &batch, 100 * ETHER, gas);
    let rows = |page: &Value| page["data"].as_array().unwrap().clone();
    staff.initiator().wait("/transactions?limit=500", TIMEOUT * 5, |page| {
        node.mine(1);
        // As the idle chain's base fee falls, what a sweep left of its max fee is swept too.
        let is_swept = |row: &&Value| {
            row["state"] == "confirmed"
                && row["destination"] == house.address
                && row["amount"] == ETHER.to_string()
        };
        rows(page).iter().filter(is_swept).count() == count
    });
    let deposits = rows(&staff.initiator().get("/deposits?limit=500").ok());
    assert_eq!(deposits.len(), count + 1, "{deposits:?}");
    for client in &clients {
        assert_eq!(staff.available(&client.account), ETHER);
        let deposit = deposits.iter().find(|row| row["address"] == client.address).unwrap();
        assert_eq!(deposit["origin"], origin, "{deposit}");
    }
}

#[test]
fn contract_payments_are_attested_credited_and_swept() {
    let (mut strongroom, house) = start(Anvil::start(), true);
    pay_clients(&strongroom, &house, 2, BATCH_GAS, "payment");

    // Our own withdrawal comes back through a contract, which pays a client and refunds the rest.
    let staff = &strongroom.staff;
    let client = staff.open_another_account(&house);
    let code = [&client, &house].map(|payee| call(CALL, &payee.address, 7)).concat();
    let forwarder = deploy(&strongroom.networks.ethereum, &code, 0);
    staff.allow(&[(NETWORK, forwarder.clone())]);
    strongroom.withdraw(&house.withdrawal(&forwarder, 14));
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    staff.initiator().wait("/deposits?state=credited", TIMEOUT, |page| {
        let is_forwarded = |row: &&Value| row["amount"] == "7" && row["origin"] == "payment";
        page["data"].as_array().unwrap().iter().filter(is_forwarded).count() == 2
    });
    assert_eq!(staff.available(&client.account), 7);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "slow; nightly"]
fn one_transaction_pays_100_clients_with_traces() {
    let (mut strongroom, house) = start(Anvil::start(), true);
    pay_clients(&strongroom, &house, 100, BATCH_GAS, "payment");
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs geth"]
fn one_transaction_pays_100_clients_with_amsterdams_logs() {
    let (mut strongroom, house) = start(Anvil::start_amsterdam(NETWORK), false);
    pay_clients(&strongroom, &house, 100, AMSTERDAM_BATCH_GAS, "payment");
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "slow; nightly"]
fn one_transaction_pays_100_clients_without_logs_or_traces() {
    let (mut strongroom, house) = start(Anvil::start(), false);
    pay_clients(&strongroom, &house, 100, BATCH_GAS, "balance");
    strongroom.audit_and_stop();
}
