//! Tests the planning and the signers' check of fan-outs, in every UTXO family.
//!
//! A *fan-out* is an internal transfer that splits a UTXO into equal change outputs. The fixture
//! `ApprovedWithdrawal`, from the parent module, is a wallet with one approved transfer.

use super::*;

const NETWORKS: [Network; 4] =
    [Network::BITCOIN, Network::LITECOIN, Network::BITCOIN_CASH, Network::CARDANO];

/// Returns an approved fan-out of `utxo`, and the transaction that the server plans for it.
fn planned(network: Network, utxo: Utxo) -> (ApprovedWithdrawal, Bytes) {
    let mut fan_out = ApprovedWithdrawal::on(network);
    fan_out.intent.destination = key_address(&fan_out.key, network, bitcoin::CHANGE).unwrap();
    (fan_out.intent.amount, fan_out.intent.subtract_fee) = (utxo.amount, true);
    let internal = InternalTransfer {
        from: AddressPath::OMNIBUS,
        to: fan_out.intent.wallet,
        rotation: None,
        utxos: vec![utxo.outpoint.clone()],
        allows: None,
        submits: None,
    };
    fan_out.transfer = Transfer::default();
    fan_out.record(InternalRequested { intent: fan_out.intent.clone(), internal });
    let utxos = [utxo];
    fan_out.reserve(&utxos, NONCE);
    let unsigned = fan_out.plan(fan_out.request(), &utxos).unwrap();
    (fan_out, unsigned)
}

#[test]
fn signers_accept_a_planned_fan_out_and_its_recovery_actions() {
    for network in NETWORKS {
        let (mut fan_out, unsigned) = planned(network, utxo(1, 500_000_007));
        fan_out.record(fan_out.attempt(unsigned));
        fan_out.check().unwrap();
        fan_out.sign();
        let next = |fan_out: &ApprovedWithdrawal, returns| {
            let stuck =
                StuckTransfer { attempts: fan_out.attempts(), returns, max_fee: sats(MAX_FEE) };
            let planned = crate::planner(network).unwrap().replace(
                &fan_out.wallet_context(),
                &stuck,
                &utxo_tx_params(network),
            );
            fan_out.attempt(planned.unwrap().unsigned)
        };
        if network != Network::BITCOIN_CASH {
            fan_out.record(next(&fan_out, None));
            fan_out.check().unwrap();
        }
        let returns = ReturnPurpose::Cancellation;
        fan_out.record(ReturnAuthorized { returns, attempt: next(&fan_out, Some(returns)) });
        fan_out.check().unwrap();
    }
}

#[test]
fn neither_a_cancellation_nor_a_consolidation_may_split_its_change() {
    for network in NETWORKS {
        let (mut fan_out, unsigned) = planned(network, utxo(1, 500_000_000));
        let expected = reasons::transaction_change_split(20);
        fan_out.record(fan_out.attempt(unsigned.clone()));
        let attempt = fan_out.attempt(unsigned.clone());
        fan_out.record(ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt });
        assert_eq!(fan_out.check().unwrap_err().reason, expected, "{network}");
        let consolidation = fan_out.verify_internal_transfer(AddressPath::OMNIBUS, unsigned);
        assert_eq!(consolidation.unwrap_err().reason, expected, "{network}");
    }
}

#[test]
fn a_fan_out_has_even_outputs_in_any_order() {
    let (mut fan_out, unsigned) = planned(Network::BITCOIN, utxo(1, 1_000_007));
    fan_out.record(fan_out.attempt(unsigned));
    let mut decoded = fan_out.context().decode(&fan_out.attempts().current).unwrap();
    decoded.change_amounts.sort_unstable_by(|a, b| b.cmp(a));
    assert_eq!(check_change_outputs(fan_out.attempts(), &decoded), Ok(()));
    let [first, .., last] = &mut decoded.change_amounts[..] else { panic!("one output") };
    (*first, *last) = (first.saturating_add(sats(1)), last.saturating_sub(sats(1)));
    let refusal = check_change_outputs(fan_out.attempts(), &decoded).unwrap_err();
    assert_eq!(refusal.reason, reasons::transaction_fan_out_mismatch(20));

    let Intent { asset, amount, destination, .. } = &fan_out.intent;
    let dust = family(Network::BITCOIN).unwrap().min_payment(*asset, destination).unwrap();
    decoded.change_amounts = vec![dust; 20];
    decoded.cost = amount.saturating_sub(Amount::new(20 * dust.units()));
    assert_eq!(check_change_outputs(fan_out.attempts(), &decoded), Ok(()), "the dust limit");
}

#[test]
fn a_fan_out_into_dust_is_refused() {
    for network in NETWORKS {
        let units = if network.has_tokens() { 10_000_000 } else { 8_000 };
        let (mut fan_out, unsigned) = planned(network, utxo(1, units));
        fan_out.record(fan_out.attempt(unsigned));
        let expected = reasons::transaction_fan_out_mismatch(20);
        assert_eq!(fan_out.check().unwrap_err().reason, expected, "{network}");
    }
}

/// Waiting instead would hold up withdrawals and the wallet's other internal transfers.
#[test]
fn a_fan_out_fails_if_its_utxo_is_taken_or_fees_have_risen() {
    for network in NETWORKS {
        let (fan_out, _) = planned(network, utxo(1, 500_000_000));
        let mut request = fan_out.request().clone();
        assert!(matches!(fan_out.plan(&request, &[]), Err(PlanError::Impossible(_))), "{network}");
        request.intent.max_fee = sats(1_000);
        let result = fan_out.plan(&request, &[utxo(1, 500_000_000)]);
        assert!(matches!(result, Err(PlanError::AboveMaxFee(_))), "{network}");
    }
}
