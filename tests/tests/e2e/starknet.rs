//! Starknet end to end, on a node that executes transactions as the network does. The node takes 20
//! minutes to build, so only `make test-all` runs these tests.
//!
//! On Starknet, an address is a contract. It can receive funds before it is deployed, but its first
//! outgoing transaction must deploy it, which counts toward that transaction's fee.

use strongroom_api_types::TransferState;
use strongroom_domain::{Asset, Network, key::Protocol};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::Devnet;
use strongroom_harness::steps::FINALIZED_DEPTH;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Withdrawal, amounts, text};

const NETWORK: Network = Network::STARKNET_DEV;
const DEPOSITED: u128 = 5_000_000;
const PAID: u128 = 1_250_000;

/// Requests and approves a withdrawal, and kills the server while the transaction awaits its
/// signature. Signers sign it after the restart.
fn ask_and_kill(strongroom: &mut Deployment, payment: &Withdrawal) -> String {
    let (transfer, proposal) = strongroom.staff.request_withdrawal(payment);
    strongroom.signal_signers("STOP");
    strongroom.staff.approve(&proposal);
    strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    strongroom.server.kill();
    strongroom.signal_signers("CONT");
    transfer
}

#[test]
#[ignore = "needs starknet"]
fn strk_and_tokens_are_credited_swept_and_withdrawn() {
    let mut strongroom = Deployment::temporary(Networks::with_starknet());
    let (strk, amount, max_fee) = amounts(NETWORK);
    let token: Asset = "starknet-dev/usdx".parse().unwrap();
    let destination = strongroom.external_address(NETWORK);
    strongroom.staff.admit_with_decimals(token, &format!("erc20:{}", Devnet::TOKEN), 18);
    strongroom.staff.allow(&[(NETWORK, destination.clone())]);
    let key = strongroom.staff.key_of(Protocol::Dkls23Secp256k1);
    let house = strongroom.staff.open_account_with_key(key, NETWORK);
    strongroom.deposit(&house, strk);
    let client = strongroom.staff.open_another_account(&house);
    let custody = strongroom.staff.open_token_account(&client, token);
    strongroom.credit_and_reverse(&client, &custody, Devnet::TOKEN, DEPOSITED);

    // The policy lets the `house` account pay for internal transfers, which need no approval. The
    // deposit address gets STRK first, because it pays for the token sweep and its own deployment.
    strongroom.staff.set_gas_station(&house);
    strongroom.deposit_token(&custody, Devnet::TOKEN, DEPOSITED);
    strongroom.await_sweep(&house, token);
    strongroom.deposit(&client, strk);
    strongroom.await_sweep(&house, NETWORK.native_asset());
    let balance = |strongroom: &Deployment, address: &str| {
        let node = strongroom.networks.starknet();
        (node.balance(address), node.token_balance(Devnet::TOKEN, address))
    };
    assert_eq!(balance(&strongroom, &client.address).1, 0);
    assert_eq!(balance(&strongroom, &house.address).1, DEPOSITED);

    let payment = Withdrawal { custody, destination: destination.clone(), amount: PAID, max_fee };
    let confirmed = strongroom.withdraw_token(&payment, token);
    assert_eq!(confirmed.transaction.fee_account_id.unwrap().to_string(), house.account);
    let payment = Withdrawal { custody: client.clone(), destination, amount, max_fee };
    let transfer = ask_and_kill(&mut strongroom, &payment);
    strongroom.server.start();
    strongroom.settle(NETWORK, &transfer);
    assert_eq!(balance(&strongroom, &payment.destination), (amount, PAID), "each is paid once");

    let booked =
        [&house.account, &client.account].map(|account| strongroom.staff.available(account));
    let there = [&house.address, &client.address].map(|address| balance(&strongroom, address).0);
    let [booked, there] = [booked, there].map(|amounts| amounts.iter().sum::<u128>());
    assert_eq!(booked, there, "the log has what the chain has, with the cost of both deployments");
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

/// The key is in an HSM.
#[test]
#[ignore = "needs starknet"]
fn a_reverted_starknet_payment_costs_only_its_fee() {
    let mut strongroom = Deployment::temporary(Networks::with_starknet());
    let (strk, amount, max_fee) = amounts(NETWORK);
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    let custody = &payment.custody;
    let key = strongroom.staff.initiator().get(&format!("/keys/{}", custody.key)).ok();
    let key = text(&key, "public_key");
    strongroom.networks.starknet().deploy_account(&key, &custody.address);
    assert!(strongroom.networks.starknet().has_code(&custody.address));
    strongroom.withdraw(&payment);

    // When the signed transaction arrives, the account has less than the log records.
    let account = payment.custody.account.clone();
    let before = strongroom.staff.available(&account);
    let too_much = Withdrawal { amount, ..payment.clone() };
    let transfer = ask_and_kill(&mut strongroom, &too_much);
    let node = strongroom.networks.starknet();
    node.burn(&payment.custody.address, strk - amount);
    strongroom.server.start();
    strongroom.staff.await_state(&transfer, &[TransferState::Broadcast]);
    strongroom.networks.mine(NETWORK, FINALIZED_DEPTH);
    strongroom.staff.await_state(&transfer, &[TransferState::Failed]);
    let left = strongroom.staff.available(&account);
    assert!(left < before && before - left < max_fee, "it cost its fee, and nothing else");
    strongroom.withdraw(&payment);
    let received = strongroom.networks.starknet().balance(&payment.destination);
    assert_eq!(received, 2 * (amount / 4));
    strongroom.audit_and_stop();
}
