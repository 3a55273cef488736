//! Bitcoin Cash in a full deployment, with an MPC key and a key in an HSM. libauth's virtual
//! machine serves as the node. A UTXO that carries CashTokens is never credited or spent, because
//! spending it as a plain UTXO would burn them.

use serde_json::json;
use strongroom_domain::Network;
use strongroom_domain::key::Protocol;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Withdrawal, amounts, text, txid};

const NETWORK: Network = Network::BITCOIN_CASH_REGTEST;

#[test]
fn shares_and_hsms_pay_bitcoin_cash_and_never_spend_cashtokens() {
    let mut strongroom = Deployment::temporary(Networks::with_cash());
    let destination = strongroom.allowlisted_address(NETWORK);
    for protocol in [Protocol::Dkls23Secp256k1, Protocol::Pkcs11Secp256k1] {
        let key = strongroom.staff.key_of(protocol);
        let custody = strongroom.staff.open_account_with_key(key, NETWORK);
        let node = strongroom.networks.utxo(NETWORK);
        let tokens = node.must("fund", json!([custody.address, 10_000, 7]));
        let (deposit, amount, max_fee) = amounts(NETWORK);
        strongroom.deposit(&custody, deposit);
        let account = custody.account.clone();
        let destination = destination.clone();
        let payment = Withdrawal { custody, destination, amount, max_fee };
        let paid = strongroom.withdraw(&payment);
        assert!(strongroom.is_on_chain(NETWORK, txid(&paid)));
        // The whole remaining balance, which is change.
        let amount = strongroom.staff.available(&account);
        assert!(amount < deposit - payment.amount && amount >= deposit - payment.amount - max_fee);
        let mut request = strongroom.staff.request(&Withdrawal { amount, ..payment });
        request["subtract_fee"] = json!(true);
        let response = strongroom.staff.post_and_approve("/transactions", &request);
        strongroom.settle(NETWORK, &text(&response, "id"));
        assert_eq!(strongroom.staff.available(&account), 0);
        assert!(node.must("gettxout", json!([tokens, 0]))["tokenData"].is_object());
    }
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs bchd"]
fn a_full_node_of_bitcoin_cash_accepts_payments() {
    let mut strongroom = Deployment::temporary(Networks::with_bchd());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    // The second payment spends the change of the first.
    for _ in 0..2 {
        let paid = strongroom.withdraw(&payment);
        assert!(strongroom.is_on_chain(NETWORK, txid(&paid)));
    }
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}
