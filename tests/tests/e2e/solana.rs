//! Solana end to end, with withdrawals from an MPC key and from a key in an HSM. The runtime is
//! Solana's, and the blocks come from a test node. `make test-all` also pays on a real validator.
//!
//! Each withdrawal also creates an on-chain account, its *receipt*, which can exist only once, so a
//! repeated withdrawal has no effect. The receipt's rent counts as part of the fee.

use serde_json::json;
use strongroom_chains::{
    Estimate, SignedTx,
    solana::{MIN_BALANCE, receipt},
};
use strongroom_domain::{Asset, Bytes, Network, key::Protocol, wallet::ConflictKey};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::SPL;
use strongroom_rpc::{BroadcastOutcome, ChainNode as _, RejectionReason};
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Withdrawal, amounts, text, txid};

const NETWORK: Network = Network::SOLANA_DEVNET;
const DEPOSITED: u128 = 5_000_000;
const PAID: u128 = 1_250_000;

/// A test can replace the blocks of our node, but not those of a real validator.
#[derive(Clone, Copy, PartialEq)]
enum Blocks {
    Replaceable,
    Final,
}

#[test]
#[ignore = "slow"]
fn the_ledger_has_what_payments_of_sol_cost() {
    pay_sol(Networks::with_solana());
}

#[test]
#[ignore = "needs solana"]
fn sol_is_paid_on_a_real_validator() {
    pay_sol(Networks::with_solana_validator());
}

fn pay_sol(networks: Networks) {
    let mut strongroom = Deployment::temporary(networks);
    let destination = strongroom.allowlisted_address(NETWORK);
    let (deposit, amount, max_fee) = amounts(NETWORK);
    for (protocol, paid) in
        [(Protocol::FrostEd25519, amount), (Protocol::Pkcs11Ed25519, 2 * amount)]
    {
        let key = strongroom.staff.key_of(protocol);
        let custody = strongroom.staff.open_account_with_key(key, NETWORK);
        strongroom.deposit(&custody, deposit);
        let account = custody.account.clone();
        let own = custody.address.clone();
        let payment = Withdrawal { custody, destination: destination.clone(), amount, max_fee };
        let confirmed = strongroom.withdraw(&payment);
        let id = txid(&confirmed);
        assert!(strongroom.is_on_chain(NETWORK, id));
        let node = strongroom.networks.solana();
        assert_eq!(node.balance(&destination), paid);
        let left = strongroom.staff.available(&account);
        assert_eq!(left, node.balance(&own), "the receipt's rent is part of the fee");
        assert!(left < deposit - amount && left >= deposit - amount - max_fee, "{left}");
    }
    strongroom.audit_and_stop();
}

/// The omnibus address pays for token sweeps, so deposit addresses need no SOL.
#[test]
fn tokens_and_sol_are_credited_swept_and_withdrawn() {
    collect_and_pay_tokens(Networks::with_solana(), Blocks::Replaceable);
}

#[test]
#[ignore = "needs solana"]
fn tokens_are_paid_on_a_real_validator() {
    collect_and_pay_tokens(Networks::with_solana_validator(), Blocks::Final);
}

fn collect_and_pay_tokens(networks: Networks, blocks: Blocks) {
    let mut strongroom = Deployment::temporary(networks);
    let (sol, _, max_fee) = amounts(NETWORK);
    let token: Asset = "solana-devnet/usdx".parse().unwrap();
    let mint = strongroom.networks.solana().create_token(SPL);
    let staff = &strongroom.staff;
    staff.admit(token, &format!("token:{mint}"));
    let destination = strongroom.allowlisted_address(NETWORK);
    let house = staff.open_account(NETWORK);
    strongroom.deposit(&house, sol);
    let client = staff.open_another_account(&house);
    let custody = staff.open_token_account(&client, token);
    if blocks == Blocks::Replaceable {
        strongroom.credit_and_reverse(&client, &custody, &mint, DEPOSITED);
    }

    // The policy lets the `house` account pay for internal transfers, which need no approval.
    staff.set_gas_station(&house);
    strongroom.deposit_token(&custody, &mint, DEPOSITED);
    strongroom.await_sweep(&house, token);
    let node = strongroom.networks.solana();
    let balance = |address: &str| node.token_balance(&mint, address);
    assert_eq!((balance(&client.address), balance(&house.address)), (0, DEPOSITED));
    assert_eq!(node.balance(&client.address), 0, "it needs no SOL");
    assert_eq!(staff.available(&custody.account), DEPOSITED, "it is still the client's");

    let payment = Withdrawal { custody, destination, amount: PAID, max_fee };
    let confirmed = strongroom.withdraw_token(&payment, token);
    assert_eq!(confirmed.transaction.fee_account_id.unwrap().to_string(), house.account);
    assert_eq!(balance(&payment.destination), PAID);

    strongroom.deposit(&client, sol);
    strongroom.await_sweep(&house, NETWORK.native_asset());
    assert_eq!(staff.available(&client.account), sol);
    assert_eq!(node.balance(&client.address), MIN_BALANCE, "so that dust can't block a sweep");
    let booked = staff.available(&house.account) + sol - MIN_BALANCE;
    assert_eq!(node.balance(&house.address), booked, "the house paid for all moves");
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

/// The mint is like PYUSD's: it could charge transfer fees and call a transfer hook, but does
/// neither.
#[test]
#[ignore = "slow"]
fn a_payee_who_demands_a_memo_is_paid_once_that_ends() {
    pay_despite_memos(Networks::with_solana());
}

#[test]
#[ignore = "needs solana"]
fn a_demand_for_memos_is_seen_on_a_real_validator() {
    pay_despite_memos(Networks::with_solana_validator());
}

fn pay_despite_memos(networks: Networks) {
    let mut strongroom = Deployment::temporary(networks);
    let (sol, _, max_fee) = amounts(NETWORK);
    let token: Asset = "solana-devnet/usdx".parse().unwrap();
    let extension =
        |kind: u8, length: usize| format!("{kind:02x}00{length:02x}00{}", "00".repeat(length));
    // Token-2022 extensions by type and length: `TransferFeeConfig` and `TransferHook`, all zeros.
    let extensions = [extension(1, 108), extension(14, 64)].concat();
    let mint = strongroom.networks.solana().create_extended_token(&extensions);
    strongroom.staff.admit(token, &format!("token22:{mint}"));
    let destination = strongroom.networks.solana().new_payee();
    strongroom.staff.allow(&[(NETWORK, destination.clone())]);
    let house = strongroom.staff.open_account(NETWORK);
    strongroom.deposit(&house, sol);
    let custody = strongroom.staff.open_token_account(&house, token);
    strongroom.deposit_token(&custody, &mint, DEPOSITED);
    let staff = &strongroom.staff;
    let node = strongroom.networks.solana();
    node.pay_token(&mint, &destination, 1);
    strongroom.networks.mine(NETWORK, 1);
    let demand = |demands| node.demand_memo(&mint, &destination, demands);

    demand(true);
    let payment = Withdrawal { custody, destination: destination.clone(), amount: PAID, max_fee };
    let request = staff.request_token(&payment, token);
    for path in ["/transactions/preview", "/transactions"] {
        assert_eq!(staff.initiator().post(path, &request).refused(), "destination_rejects");
    }
    demand(false);
    let mut cheap = staff.request_token(&payment, token);
    cheap["max_fee"] = json!("5000");
    assert_eq!(staff.initiator().post("/transactions", &cheap).refused(), "max_fee");

    // The payee requires a memo again before the withdrawal is approved, so no signer signs.
    let request = staff.request_token(&payment, token);
    let response = staff.initiator().post("/transactions", &request).ok();
    let transfer = text(&response, "id");
    demand(true);
    staff.approve(&text(&response, "approval_id"));
    staff.await_reason_mentioning(&transfer, "memo");
    let details = staff.initiator().get(&format!("/transactions/{transfer}/details")).ok();
    assert_eq!(details["attempts"], json!([]));
    demand(false);
    strongroom.settle(NETWORK, &transfer);
    assert_eq!(node.token_balance(&mint, &destination), PAID + 1);
    strongroom.audit_and_stop();
}

/// Funds sent there would be lost, because no one has the key of a token account.
#[test]
#[ignore = "slow"]
fn a_payment_to_a_tokens_account_is_refused() {
    let mut strongroom = Deployment::temporary(Networks::with_solana());
    let mint = strongroom.networks.solana().create_token(SPL);
    strongroom.staff.allow(&[(NETWORK, mint.clone())]);
    let custody = strongroom.staff.open_account(NETWORK);
    let (deposit, amount, max_fee) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    let request =
        strongroom.staff.request(&Withdrawal { custody, destination: mint, amount, max_fee });
    let refused = strongroom.staff.initiator().post("/transactions", &request);
    assert_eq!(refused.refused(), "destination_rejects");
    strongroom.stop();
}

/// Checks the error codes and messages of a real validator, on which our node client depends.
#[test]
#[ignore = "needs solana"]
fn a_real_validator_refuses_to_pay_twice() {
    let mut strongroom = Deployment::temporary(Networks::with_solana_validator());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let details = strongroom.withdraw(&payment);
    let attempt = details.attempts.last().unwrap();
    let raw = attempt.raw.clone().unwrap().0;
    let id = txid(&details);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = strongroom.networks.solana().client();
    let submit = |raw: &[u8]| {
        let signed = SignedTx { id: id.into(), raw: Bytes(raw.to_vec()) };
        runtime.block_on(client.submit(&signed, 0)).unwrap()
    };
    let refusal = |raw: &[u8]| match submit(raw) {
        BroadcastOutcome::Rejected(rejection) => rejection.reason,
        BroadcastOutcome::Accepted | BroadcastOutcome::AlreadyKnown => {
            panic!("the node has taken it")
        }
    };

    assert_eq!(submit(&raw), BroadcastOutcome::AlreadyKnown);
    let mut forged = raw.clone();
    forged[1] ^= 1;
    assert_eq!(refusal(&forged), RejectionReason::Invalid);

    // Another attempt would find the receipt, and the client finds the transaction that created it.
    let unsigned = Bytes(raw[1 + 64 * usize::from(raw[0])..].to_vec());
    let simulated = runtime.block_on(client.simulate(&unsigned)).unwrap();
    assert!(matches!(simulated, Estimate::Succeeds { .. }), "{simulated:?}");
    let used = ConflictKey::Receipt(receipt(&raw).unwrap());
    assert_eq!(runtime.block_on(client.spender(&used, 0)).unwrap(), Some(Bytes(raw.clone())));

    // A transaction is valid for 150 blocks. It took 32 to become final, and so does each of these.
    for _ in 0..4 {
        strongroom.networks.mine(NETWORK, 1);
    }
    assert_eq!(refusal(&raw), RejectionReason::Expired);
    strongroom.stop();
}
