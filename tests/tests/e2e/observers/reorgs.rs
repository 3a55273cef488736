//! The ledger follows a reorg only once the observer, a separate service with its own node, has
//! seen it too.
//!
//! The server first records a *claim* that a deposit or payment has left the chain. It can revert
//! the deposit or payment only after the observer has attested that claim.

use strongroom_domain::attestation::ChainClaim;
use strongroom_domain::{Command, DepositId, Network};
use strongroom_harness::logged;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, Withdrawal, amounts};

use super::compromised_log::CompromisedLog;
use super::enroll_observer;

const NETWORK: Network = Network::LITECOIN_REGTEST;

#[test]
fn only_a_real_reorg_reverts_a_deposit() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let custody = strongroom.staff.open_account(NETWORK);
    let victim = strongroom.staff.open_another_account(&custody);
    let destination = strongroom.allowlisted_address(NETWORK);
    let (deposited, amount, max_fee) = amounts(NETWORK);
    strongroom.deposit(&custody, deposited);
    enroll_observer(&mut strongroom);

    println!("an honest server withdraws the attacker's claim, and pays from the deposit");
    strongroom.restart_server(|stopped| {
        let log = CompromisedLog::open(stopped);
        let deposit = DepositId::derive(NETWORK, &log.deposits()[0].locator);
        log.append(Command::RecordClaims(vec![ChainClaim::DepositOrphaned(deposit)])).unwrap();
        log.append(Command::RevertDeposit { deposit }).unwrap_err();
    });
    strongroom.observer().start();
    let payment = Withdrawal { custody, destination, amount: amount / 10, max_fee };
    strongroom.withdraw(&payment);

    println!("a real reorg locks a deposit while the observer is down");
    let txid = strongroom.networks.utxo(NETWORK).fund(&victim.address, 70_000_000);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    strongroom.staff.await_available(&victim.account, 70_000_000);
    let unbacked = Withdrawal { custody: victim, ..payment.clone() };
    let (transfer, proposal) = strongroom.staff.request_withdrawal(&unbacked);
    strongroom.observer().kill();
    let claims = logged::claims(&strongroom);
    strongroom.networks.litecoin.reorg_away(&txid);
    super::wait_until("the server has claimed the reorg", || logged::claims(&strongroom) > claims);
    strongroom.staff.approve(&proposal);
    strongroom.staff.await_reason(&transfer, "balance_disputed");
    strongroom.staff.await_available(&unbacked.custody.account, 0);

    println!("once it is attested, the withdrawal isn't paid with the other client's funds");
    strongroom.observer().start();
    strongroom.staff.await_reason(&transfer, "account_overdrawn");
    strongroom.withdraw(&payment);
    strongroom.send(&unbacked.custody, 70_000_000);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    strongroom.settle(NETWORK, &transfer);
    strongroom.audit_and_stop();
}
