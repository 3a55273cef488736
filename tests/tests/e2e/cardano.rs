//! Cardano end to end, with withdrawals from an MPC key and from a key in an HSM. The ledger rules
//! are Cardano's, and the blocks come from a test node. An output with tokens also carries ADA, so
//! it is credited as two deposits.

use strongroom_domain::{Asset, Network, key::Protocol};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::MIN_UTXO_LOVELACE;
use strongroom_harness::steps::fee_paid;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, Withdrawal, amounts, txid};

const NETWORK: Network = Network::CARDANO_PREPROD;
const DEPOSITED: u128 = 5_000_000;
const PAID: u128 = 1_250_000;

/// A Byron address on preprod, from cardano-serialization-lib.
const BYRON: &str = "FHnt4NL7yPYJaAqDL8ErS5zwnJ1CmUsF1ADBoVJYkyYvhKmY83jTG5ePhRiNNEL";

/// A minting policy, and the name USDX.
const UNIT: &str = "abababababababababababababababababababababababababababab55534458";

#[test]
fn shares_and_hsms_pay_ada_from_several_clients_addresses() {
    let mut strongroom = Deployment::temporary(Networks::with_cardano());
    let shelley = strongroom.allowlisted_address(NETWORK);
    strongroom.staff.allow(&[(NETWORK, BYRON.to_owned())]);
    let (deposit, _, max_fee) = amounts(NETWORK);
    // More than any single UTXO, of which the neighbor's is the largest.
    let amount = deposit * 3 / 2;
    for (protocol, destination) in
        [(Protocol::FrostEd25519, shelley), (Protocol::Pkcs11Ed25519, BYRON.to_owned())]
    {
        let key = strongroom.staff.key_of(protocol);
        let custody = strongroom.staff.open_account_with_key(key, NETWORK);
        let neighbor = strongroom.staff.open_another_account(&custody);
        assert_ne!(custody.address, neighbor.address);
        strongroom.deposit(&neighbor, deposit + 10_000_000);
        for _ in 0..2 {
            strongroom.deposit(&custody, deposit);
        }
        let account = custody.account.clone();
        let payment = Withdrawal { custody, destination: destination.clone(), amount, max_fee };
        let confirmed = strongroom.withdraw(&payment);
        let id = txid(&confirmed);
        assert!(strongroom.is_on_chain(NETWORK, id));
        assert_eq!(strongroom.networks.cardano().balance(&destination, "lovelace"), amount);
        let fee = fee_paid(&confirmed);
        assert_eq!(strongroom.staff.available(&account), 2 * deposit - amount - fee);
    }
    strongroom.audit_and_stop();
}

#[test]
fn a_utxo_with_ada_and_a_token_is_two_deposits() {
    let mut strongroom = Deployment::temporary(Networks::with_cardano());
    let (ada, _, max_fee) = amounts(NETWORK);
    let token: Asset = "cardano-preprod/usdx".parse().unwrap();
    let staff = &strongroom.staff;
    staff.admit(token, &format!("native:{UNIT}"));
    let destination = strongroom.allowlisted_address(NETWORK);
    let house = staff.open_account(NETWORK);
    strongroom.deposit(&house, ada);
    staff.set_gas_station(&house);

    let client = staff.open_another_account(&house);
    let custody = staff.open_token_account(&client, token);
    strongroom.deposit_token(&custody, UNIT, DEPOSITED);
    strongroom.staff.await_available(&client.account, MIN_UTXO_LOVELACE);

    let payment = Withdrawal { custody, destination, amount: PAID, max_fee };
    let confirmed = strongroom.withdraw_token(&payment, token);
    assert_eq!(confirmed.transaction.fee_account_id.unwrap().to_string(), house.account);
    let node = strongroom.networks.cardano();
    assert_eq!(node.balance(&payment.destination, UNIT), PAID);
    let along = node.balance(&payment.destination, "lovelace");
    let fee = fee_paid(&confirmed);
    assert!(along > 0 && fee > along, "the ADA that a token needs are a part of its fee");
    assert_eq!(staff.available(&house.account), ada - fee);

    // Both deposits are credited, and then their block is replaced.
    let tokens = &payment.custody.account;
    node.fund(&client.address, MIN_UTXO_LOVELACE, Some((UNIT, PAID)));
    node.mine(CONFIRMED_DEPTH);
    strongroom.staff.await_available(tokens, DEPOSITED);
    strongroom.staff.await_available(&client.account, 2 * MIN_UTXO_LOVELACE);
    node.replace(CONFIRMED_DEPTH);
    strongroom.staff.await_available(tokens, DEPOSITED - PAID);
    strongroom.staff.await_available(&client.account, MIN_UTXO_LOVELACE);
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}
