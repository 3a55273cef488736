//! Tests what signers count toward their spending limits, on every network.
//!
//! The fixture `ApprovedWithdrawal`, from the parent module, is a wallet with one approved
//! withdrawal of `PAID` base units.

use super::*;
use crate::{Debit, Outflow};

/// Returns the outflow of the withdrawal's payment, and its max fee according to the decoder.
fn outflow(withdrawal: &ApprovedWithdrawal) -> (Outflow, Amount) {
    let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    let context = withdrawal.wallet_context();
    let decoded = family(withdrawal.active_wallet.network).unwrap().decode(&context, &payment);
    (Outflow::new(&context, &payment).unwrap(), decoded.unwrap().cost)
}

fn native_total(outflow: &Outflow) -> u128 {
    let native = outflow.debits.iter().filter(|debit| debit.contract.is_none());
    native.map(|debit| debit.amount.units()).sum::<u128>() + outflow.lost_if_failed.units()
}

#[test]
fn a_payment_takes_its_amount_and_its_max_fee() {
    for network in Network::ALL {
        let (outflow, cost) = outflow(&ApprovedWithdrawal::on(network));
        let paid = Debit { contract: None, to: Some(third_party(network)), amount: sats(PAID) };
        assert!(outflow.debits.contains(&paid), "{outflow:?}");
        assert_eq!(native_total(&outflow), u128::from(PAID) + cost.units(), "{network}");
        assert_eq!((outflow.network, outflow.calls), (network, None));
    }
}

#[test]
fn a_payment_is_free_only_if_the_key_derives_its_destination() {
    for network in Network::ALL.into_iter().filter(|network| !network.has_own_node()) {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let path = AddressPath::deposit((!network.funds().has_nonces()).into());
        // A forged log claims that the third party's address is the wallet's.
        let forged = DerivedAddress { path, account: None };
        withdrawal.active_wallet.addresses.insert(third_party(network), forged);
        let (external, cost) = outflow(&withdrawal);
        assert_eq!(native_total(&external), u128::from(PAID) + cost.units(), "{network}");
        withdrawal.intent.destination = key_address(&withdrawal.key, network, path).unwrap();
        let (own, cost) = outflow(&withdrawal);
        assert_eq!(native_total(&own), cost.units(), "{network}");
    }
}

#[test]
fn a_token_counts_under_its_contract() {
    let starknet = "erc20:0x053c91253bc9682c04929ca02ed00b3e423f6710d2ee7e0d5ebb06f3ecf368a8";
    let fungible = [
        (Network::POLYGON, "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359"),
        (Network::SOLANA, "token:EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v"),
        (Network::TRON, "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t"),
        (Network::STARKNET, starknet),
    ];
    let fungible = fungible.map(|(network, id)| {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        withdrawal.intent.asset = withdrawal.admit("anyname", id);
        withdrawal.intent.max_fee = sats(10_000_000);
        withdrawal
    });
    let items = [("erc721", 1), ("erc1155", 5)]
        .map(|(standard, amount)| ApprovedWithdrawal::with_item(standard, amount));
    for withdrawal in fungible.iter().chain(&items) {
        let Intent { asset, amount, destination, .. } = withdrawal.intent.clone();
        let contract = Some(withdrawal.tokens.get(asset).unwrap().id.contract().clone());
        let (outflow, cost) = outflow(withdrawal);
        let paid = Debit { contract, to: Some(destination), amount };
        assert!(outflow.debits.contains(&paid), "{outflow:?}");
        assert_eq!(native_total(&outflow), cost.units(), "{asset}");
    }
}

#[test]
fn transactions_conflict_only_if_they_share_a_nonce_or_an_input() {
    let conflict = |withdrawal: &ApprovedWithdrawal, amount, input, nonce| {
        let intent = Intent { amount: sats(amount), ..withdrawal.intent.clone() };
        let payment = withdrawal.payment(&intent, &[utxo(input, 5_000_000)], nonce);
        Outflow::new(&withdrawal.wallet_context(), &payment).unwrap().conflict
    };
    let networks = [Network::BITCOIN, Network::ETHEREUM, Network::STARKNET];
    for withdrawal in networks.map(ApprovedWithdrawal::on) {
        let first = conflict(&withdrawal, PAID, 1, NONCE);
        assert_eq!(conflict(&withdrawal, PAID + 1, 1, NONCE), first);
        assert_ne!(conflict(&withdrawal, PAID, 2, OTHER_NONCE), first);
    }
    // Attempts on Tron exclude each other only by expiry.
    let tron = ApprovedWithdrawal::on(Network::TRON);
    assert_ne!(conflict(&tron, PAID, 1, NONCE), conflict(&tron, PAID + 1, 1, NONCE));

    let [ethereum, sibling] = [Network::ETHEREUM, Network::POLYGON].map(ApprovedWithdrawal::on);
    let first = conflict(&ethereum, PAID, 1, NONCE);
    assert_ne!(conflict(&sibling, PAID, 1, NONCE), first);
    let payment = ethereum.payment(&ethereum.intent, &[], NONCE);
    let other_key = ActiveKey { public_key: Bytes(vec![2; 33]), ..ethereum.key.clone() };
    for context in [
        WalletContext { from: AddressPath::deposit(1), ..ethereum.wallet_context() },
        WalletContext { key: &other_key, ..ethereum.wallet_context() },
    ] {
        assert_ne!(Outflow::new(&context, &payment).unwrap().conflict, first);
    }
}
