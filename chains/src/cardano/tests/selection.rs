//! Tests Cardano coin selection among UTXOs that hold tokens. An output can hold only so many
//! tokens, and needs a minimum of ADA that grows with them.
//!
//! `planned` runs the planner for a withdrawal from a wallet with the given UTXOs. `utxo(n,
//! lovelace)` is a UTXO without tokens.

use super::*;
use std::ops::Range;

const ADA: u64 = 1_000_000;

/// Returns a UTXO of `ada` ADA, with `quantity` of each numbered token. A token takes 66 bytes.
fn bundle(
    withdrawal: &mut ApprovedWithdrawal,
    ada: u32,
    numbers: Range<u8>,
    quantity: u64,
) -> Utxo {
    let tokens = numbers.map(|number| {
        let id = format!("native:{}", hex::encode([number; 60]));
        (withdrawal.admit(&format!("tok{number}"), &id), Amount::new(quantity.into()))
    });
    Utxo { tokens: tokens.collect(), ..utxo(ada, u64::from(ada) * ADA) }
}

/// Returns the indices of the UTXOs that a withdrawal of `ada` ADA spends.
fn selected(withdrawal: &mut ApprovedWithdrawal, ada: u64, utxos: &[Utxo]) -> Vec<usize> {
    withdrawal.intent.amount = Amount::new((ada * ADA).into());
    // Called only for its side effect of approving the modified intent.
    drop(withdrawal.verify_attempt(Bytes::default()));
    let (_, Spends::Utxos(spent)) = planned(withdrawal, utxos).unwrap() else { panic!("UTXOs") };
    (0..utxos.len()).filter(|index| spent.contains(&utxos[*index].outpoint)).collect()
}

#[test]
fn tokens_that_do_not_fit_in_one_output_are_never_spent_together() {
    // The first pair has too many tokens, and the second too much of one.
    for (first, second, quantity) in [(0..50, 50..100, 1), (0..1, 0..1, u64::MAX - 1)] {
        let mut withdrawal = ApprovedWithdrawal::on(Network::CARDANO);
        let utxos = [(40, first), (39, second), (30, 100..101)]
            .map(|(ada, numbers)| bundle(&mut withdrawal, ada, numbers, quantity));
        assert_eq!(selected(&mut withdrawal, 45, &utxos), [0, 2]);
        let consolidated = Cardano.combinable(&withdrawal.tokens, utxos.iter().collect());
        assert_eq!(consolidated, [&utxos[0], &utxos[2]]);
    }
}

#[test]
fn inputs_are_added_until_the_change_has_its_minimum_ada() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::CARDANO);
    let plain = [utxo(1, 2_954_210), utxo(2, 2 * ADA)];
    assert_eq!(selected(&mut withdrawal, 2, &plain), [0, 1]);
    let bundles = [bundle(&mut withdrawal, 22, 0..50, 1), bundle(&mut withdrawal, 20, 0..1, 1)];
    assert_eq!(selected(&mut withdrawal, 10, &bundles), [0, 1]);
}

#[test]
fn small_deposits_do_not_hide_the_ada_that_is_held_with_a_token() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::CARDANO);
    let mut utxos = vec![bundle(&mut withdrawal, 500, 0..1, 1)];
    utxos.extend((1..=100).map(|number| utxo(number, ADA)));
    assert_eq!(selected(&mut withdrawal, 200, &utxos), [0]);
}

#[test]
fn only_utxos_that_a_cancellation_can_return_may_be_reserved() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::CARDANO);
    let [first, second] =
        [(40, 0..50), (39, 50..100)].map(|(ada, numbers)| bundle(&mut withdrawal, ada, numbers, 1));
    let funded = bundle(&mut withdrawal, 2, 0..1, 1);
    let bare = Utxo { amount: Amount::new(1_200_000), ..funded.clone() };
    let plain: Vec<_> = (1..=101).map(|number| utxo(number, ADA)).collect();
    let plain: Vec<_> = plain.iter().collect();
    let allows = |utxos: &[&Utxo]| Cardano.allows_cancellation(&withdrawal.wallet_context(), utxos);
    assert!(allows(&[&first]) && !allows(&[&first, &second]), "too many tokens");
    assert!(allows(&[&funded]) && !allows(&[&bare]), "no ADA for the fee");
    assert!(allows(&plain[1..]) && !allows(&plain), "too many inputs");
}
