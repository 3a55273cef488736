//! Every EVM network works like Ethereum. anvil serves as the node, with each testnet's chain ID,
//! and BSC and Optimism also run on their own node software.
//! Also covers withdrawals to contracts, and of entire balances.

use serde_json::{Value, json};
use strongroom_api_types::{KeyRow, KeyState, TransferState, objects::Transaction};
use strongroom_domain::{
    Amount, Asset, Network,
    key::Protocol,
    policy::{Approvals, MaxFee, Policy},
};
use strongroom_domain_testkit::{
    genesis::{quorum, rule},
    mainnet::comply_policy,
    passkeys::{MIRROR_ORIGIN, list_origins},
};
use strongroom_harness::{
    prelude::*,
    steps::{AttemptStage, fee_paid},
};
use strongroom_rpc::missing_calls;
use strongroom_sandbox::{
    deployment::{Deployment, FAST_OBSERVER_POLL, Networks},
    journey::{Withdrawal, amounts, text, txid},
    regtest::{Anvil, COIN, tool},
};

use super::tokens::a_token_is_deposited_and_withdrawn;

/// Deposits and withdraws the native asset and an ERC-20 token.
fn native_asset_and_tokens_are_paid_on(network: Network) {
    let mut strongroom = Deployment::temporary(Networks::with_evm(network));
    let payment = strongroom.prepare_withdrawal(network, 1);
    let custody = &payment.custody;
    let (deposit, amount, max_fee) = amounts(network);
    let confirmed = strongroom.withdraw(&payment);
    assert!(strongroom.is_on_chain(network, txid(&confirmed)));
    let left = || {
        let left = strongroom.staff.available(&custody.account);
        let request = json!([custody.address, "latest"]);
        let balance = strongroom.networks.ethereum.must("eth_getBalance", request);
        assert_eq!(balance, json!(format!("{left:#x}")), "the account paid what the chain took");
        left
    };
    let after = left();
    assert!(after < deposit - amount && after >= deposit - amount - max_fee, "{after}");
    a_token_is_deposited_and_withdrawn(&strongroom, custody, COIN);
    assert!(left() < after);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "slow"]
fn polygon_pays_native_asset_and_tokens() {
    native_asset_and_tokens_are_paid_on(Network::POLYGON_AMOY);
}

/// Its tokens are called BEP-20, and have the same functions.
#[test]
#[ignore = "slow"]
fn bsc_pays_native_asset_and_tokens() {
    native_asset_and_tokens_are_paid_on(Network::BSC_TESTNET);
}

/// On Arbitrum, gas also pays for publishing a transaction on Ethereum. anvil emulates only the
/// chain ID.
#[test]
#[ignore = "slow"]
fn arbitrum_pays_native_asset_and_tokens() {
    native_asset_and_tokens_are_paid_on(Network::ARBITRUM_SEPOLIA);
}

/// anvil charges Optimism's fee for publishing a transaction on Ethereum, which no field of a
/// transaction limits.
#[test]
fn optimism_pays_native_asset_and_tokens_and_for_publishing() {
    native_asset_and_tokens_are_paid_on(Network::OPTIMISM_SEPOLIA);
}

#[test]
#[ignore = "slow"]
fn base_pays_native_asset_and_tokens_and_for_publishing() {
    native_asset_and_tokens_are_paid_on(Network::BASE_SEPOLIA);
}

#[test]
#[ignore = "slow"]
fn avalanche_pays_native_asset_and_tokens() {
    native_asset_and_tokens_are_paid_on(Network::AVALANCHE_FUJI);
}

/// Admits a network with real funds, with an observer and the rules that a withdrawal needs.
fn admit(strongroom: &mut Deployment, network: Network) {
    strongroom.staff.enact_proposal(list_origins(&[MIRROR_ORIGIN], &[]).into());
    strongroom.enroll_observer(FAST_OBSERVER_POLL);
    let mut policy: Policy = serde_json::from_value(strongroom.staff.policy()).unwrap();
    policy.confirmations.insert(network, 3);
    let (_, _, max_fee) = amounts(network);
    policy.rules.extend([
        rule("admitted-quorum", Approvals { require: quorum(2, "approvers") }),
        rule("admitted-fees", MaxFee { asset: network.native_asset(), max: Amount::new(max_fee) }),
    ]);
    comply_policy(&mut policy);
    strongroom.staff.enact(json!(policy));
    strongroom.observer().start();
}

#[test]
fn a_custom_network_is_admitted_once_and_pays() {
    let network = "evm-777-tst".parse().unwrap();
    let mut strongroom = Deployment::temporary(Networks::with_evm(network));
    admit(&mut strongroom, network);
    let staff = &strongroom.staff;
    let key = staff.start_key(&json!({
        "protocol": Protocol::Pkcs11Secp256k1, "threshold": 1, "participants": [staff.signers[3]],
        "waivers": ["single_signer"],
    }));
    staff
        .initiator()
        .wait_for(&format!("/keys/{key}"), |key: &KeyRow| key.state == KeyState::Active);
    let destination = strongroom.allowlisted_address(network);
    let custody = staff.open_account_with_key(key.to_string(), network);
    let (deposit, amount, max_fee) = amounts(network);
    strongroom.deposit(&custody, deposit);
    let payment = Withdrawal { custody, destination, amount, max_fee };
    strongroom.withdraw(&payment);
    let balance =
        strongroom.networks.ethereum.must("eth_getBalance", json!([payment.destination, "latest"]));
    assert_eq!(balance, json!(format!("{:#x}", payment.amount)));

    let mut policy: Policy = serde_json::from_value(strongroom.staff.policy()).unwrap();
    policy.version += 1;
    policy.confirmations.insert("op-777-tst".parse().unwrap(), 3);
    let alias = json!({ "subject": { "policy_change": policy } });
    assert_eq!(strongroom.staff.initiator().post("/approvals", &alias).refused(), "policy_invalid");
    strongroom.audit_and_stop();
}

/// Under EIP-8037, the top-up creates an account and the sweep a storage slot, so both cost several
/// times as much as before.
#[test]
#[ignore = "needs geth"]
fn tokens_are_swept_on_sepolia_with_amsterdam_gas_costs() {
    let network = Network::ETHEREUM_SEPOLIA;
    let node = Anvil::start_amsterdam(network);
    let contract = node.deploy(COIN);
    let mut strongroom = Deployment::temporary(Networks::with_evm_node(node));
    let staff = &strongroom.staff;
    let token: Asset = "ethereum-sepolia/usdx".parse().unwrap();
    staff.admit(token, &format!("erc20:{contract}"));
    let destination = strongroom.allowlisted_address(network);
    let custody = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), network);
    let (ether, amount, max_fee) = amounts(network);
    strongroom.deposit(&custody, ether);
    staff.set_gas_station(&custody);

    let client = staff.open_token_account(&staff.open_another_account(&custody), token);
    strongroom.deposit_token(&client, &contract, 5_000);
    strongroom.await_sweep(&custody, token);
    assert_eq!(strongroom.networks.ethereum.token_balance(&contract, &custody.address), 5_000);
    strongroom.withdraw(&Withdrawal { custody, destination, amount, max_fee });
    strongroom.audit_and_stop();
}

/// Runs a deposit, a token sweep, withdrawals and a fee bump on a network's own node software, with an
/// observer. Returns the deployment, and the fee and the node's receipt of the bumped withdrawal.
fn a_day_on(network: Network, program: &str) -> (Deployment, u128, Value) {
    let node = Anvil::start_program(network, tool(program), &[]);
    let contract = node.deploy(COIN);
    let mut strongroom = Deployment::temporary(Networks::with_evm_node(node));
    strongroom.enroll_observer(FAST_OBSERVER_POLL);
    strongroom.observer().start();
    let (staff, node) = (&strongroom.staff, &strongroom.networks.ethereum);
    let token: Asset = format!("{network}/usdx").parse().unwrap();
    staff.admit(token, &format!("erc20:{contract}"));
    let destination = strongroom.allowlisted_address(network);
    let house = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), network);
    let (native, amount, max_fee) = amounts(network);
    strongroom.deposit(&house, native);
    staff.set_gas_station(&house);

    let client = staff.open_token_account(&staff.open_another_account(&house), token);
    strongroom.deposit_token(&client, &contract, 5_000);
    let sweeps = format!("/transactions?wallet_id={}&state=broadcast", house.wallet);
    for _top_up_and_sweep in 0..2 {
        let transfer: Transaction = staff.initiator().wait_for_item(&sweeps, |_| true);
        strongroom.settle(network, &transfer.id.to_string());
    }
    assert_eq!(node.token_balance(&contract, &house.address), 5_000);
    let tokens = Withdrawal {
        custody: client.clone(),
        destination: destination.clone(),
        amount: 2_000,
        max_fee,
    };
    strongroom.withdraw_token(&tokens, token);
    assert_eq!(node.token_balance(&contract, &destination), 2_000);

    let transfer = staff.start_withdrawal(&Withdrawal { custody: house.clone(), amount, ..tokens });
    staff.await_state(&transfer, &[TransferState::Broadcast]);
    staff.initiator().post(&format!("/transactions/{transfer}/speed-up"), &json!({})).ok();
    let replacement = staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    let confirmed = strongroom.settle(network, &transfer);
    assert_eq!(confirmed.transaction.txid, replacement.txid);
    assert_eq!(node.balance(&destination), amount);

    let on_chain = node.balance(&house.address) + node.balance(&client.address);
    assert_eq!(staff.available(&house.account), on_chain, "the ledger matches to the wei");
    let receipt =
        node.must("eth_getTransactionReceipt", json!([format!("0x{}", txid(&confirmed))]));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    assert_eq!(runtime.block_on(missing_calls(&node.client(), 3)), Ok(Vec::new()));
    strongroom.assert_reconciles(network);
    (strongroom, fee_paid(&confirmed), receipt)
}

/// Returns a receipt's number.
fn quantity(receipt: &Value, field: &str) -> u128 {
    u128::from_str_radix(&text(receipt, field)[2..], 16).unwrap()
}

/// BSC has no base fee, and each block with fees ends with the validator's system transactions.
#[test]
#[ignore = "needs bsc"]
fn a_day_on_bscs_own_node() {
    let (mut strongroom, fee, receipt) = a_day_on(Network::BSC_TESTNET, "bsc-as-anvil");
    assert_eq!(fee, quantity(&receipt, "gasUsed") * quantity(&receipt, "effectiveGasPrice"));
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs optimism"]
fn a_day_on_optimisms_own_node() {
    let (mut strongroom, fee, receipt) = a_day_on(Network::OPTIMISM_SEPOLIA, "optimism-as-anvil");
    let [gas, price, l1_fee, scalar, constant] =
        ["gasUsed", "effectiveGasPrice", "l1Fee", "operatorFeeScalar", "operatorFeeConstant"]
            .map(|field| quantity(&receipt, field));
    assert!(l1_fee > 0 && scalar > 0, "{receipt}");
    assert_eq!(fee, gas * price + l1_fee + gas * scalar / 1_000_000 + constant);
    strongroom.audit_and_stop();
}

const DEV: Network = Network::ETHEREUM_DEV;

/// A contract that reads four storage slots when it is paid, as contract wallets do to find their
/// code and owners: four times PUSH1 and SLOAD, then STOP. Each read costs 2 100 gas (EIP-2929), so
/// a payment takes 29 412.
const WALLET: &str = "0x60005460015460025460035400";

/// A contract that rejects every payment: PUSH1 0, PUSH1 0, REVERT.
const CLOSED: &str = "0x60006000fd";

#[test]
fn a_contract_is_paid_with_the_gas_that_it_needs() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let [wallet, closed] = [WALLET, CLOSED].map(|code| {
        let address = strongroom.external_address(DEV);
        strongroom.networks.ethereum.must("anvil_setCode", json!([address, code]));
        address
    });
    let burn = "0x000000000000000000000000000000000000dEaD".to_owned();
    strongroom.staff.allow(&[&wallet, &closed, &burn].map(|address| (DEV, address.clone())));
    let custody = strongroom.staff.open_account(DEV);
    let (deposit, amount, max_fee) = amounts(DEV);
    strongroom.deposit(&custody, deposit);
    let pay = |destination| Withdrawal { custody: custody.clone(), destination, amount, max_fee };
    for destination in [closed, burn] {
        let request = strongroom.staff.request(&pay(destination));
        let refused = strongroom.staff.initiator().post("/transactions", &request);
        assert_eq!(refused.refused(), "destination_rejects", "{request}");
    }

    let (transfer, proposal) = strongroom.staff.request_withdrawal(&pay(wallet));
    let approver = strongroom.staff.client(&strongroom.staff.institution.approvers[0]);
    let shown = approver.get(&format!("/approvals/{proposal}/message")).ok();
    let approval_message = text(&shown, "message");
    assert!(approval_message.contains("Contract:     yes"), "{approval_message}");
    strongroom.staff.approve(&proposal);
    let confirmed = strongroom.settle(DEV, &transfer);
    assert_eq!(confirmed.transaction.paid.unwrap().units(), amount);
    strongroom.audit_and_stop();
}

#[test]
fn a_whole_balance_is_paid_less_the_fee() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let (amount, _, _) = amounts(DEV);
    let payment = strongroom.prepare_withdrawal(DEV, 1).with_amount(amount);
    let Withdrawal { custody, destination, .. } = &payment;
    let mut request = strongroom.staff.request(&payment);
    request["subtract_fee"] = json!(true);
    let response = strongroom.staff.post_and_approve("/transactions", &request);
    let confirmed = strongroom.settle(DEV, &text(&response, "id"));
    let paid = confirmed.transaction.paid.unwrap().units();
    let fee = fee_paid(&confirmed);
    // The withdrawal subtracts the most that its transaction can cost. The unspent part stays in
    // the account.
    let attempt = &confirmed.attempts[0];
    assert_eq!(paid, amount - attempt.fee.units());
    let pays =
        json!({ "asset": "ethereum-dev/eth", "to": destination, "amount": paid.to_string() });
    let effect = json!({ "payments": [pays], "cost": attempt.fee });
    assert_eq!(json!(attempt.effect), effect, "what the server read in the transaction");
    let balance =
        strongroom.networks.ethereum.must("eth_getBalance", json!([destination, "latest"]));
    assert_eq!(balance, json!(format!("{paid:#x}")));
    assert_eq!(strongroom.staff.available(&custody.account), amount - paid - fee);
    strongroom.audit_and_stop();
}
