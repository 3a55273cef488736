//! Tests how a replacement's gas or energy limit follows a new estimate.
//!
//! The fixture `ApprovedWithdrawal`, from the parent module, is a wallet with one approved
//! withdrawal. Its total fee is limited to `MAX_FEE`, 3,000,000 base units.

use super::*;

/// Returns the fee of the withdrawal's second attempt, if it now needs `gas` or would revert.
fn replacement_fee(
    mut withdrawal: ApprovedWithdrawal,
    gas: Option<u64>,
    tx_params: &TxParams,
) -> Result<Amount, PlanError> {
    let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    withdrawal.verify_attempt(payment).unwrap();
    let estimate = match gas {
        Some(gas) => Estimate::Succeeds { gas },
        None => Estimate::Fails { reason: "paused".to_owned() },
    };
    let context = withdrawal.wallet_context();
    let max_fee = withdrawal.intent.max_fee;
    let stuck = StuckTransfer { attempts: withdrawal.attempts(), returns: None, max_fee };
    let planner = crate::planner(withdrawal.intent.network()).unwrap();
    let next = planner.replace(&context, &stuck, tx_params).unwrap();
    let next = planner.raise_limit(&context, &stuck, next, &estimate, tx_params)?;
    let decoded = planner.decode(&context, &next.unsigned).unwrap();
    assert_eq!((decoded.cost, decoded.payments[0].amount), (next.fee, withdrawal.intent.amount));
    Ok(next.fee)
}

/// A compromised server has left an unreadable first attempt, whose nonce blocks all later ones.
#[test]
fn a_cancellation_needs_no_earlier_attempt() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::ETHEREUM_DEV);
    withdrawal.record(withdrawal.attempt(Bytes::default()));
    let market = ethereum::EthereumTxParams {
        next_base_fee: 23,
        priority_fee: 4,
        gas: MIN_GAS,
        other_costs: 0,
    };
    let returns = ReturnPurpose::Cancellation;
    let stuck = StuckTransfer {
        attempts: withdrawal.attempts(),
        returns: Some(returns),
        max_fee: sats(MAX_FEE),
    };
    let planner = crate::planner(Network::ETHEREUM_DEV).unwrap();
    let cancellation =
        planner.replace(&withdrawal.wallet_context(), &stuck, &TxParams::new(&market));
    let attempt = withdrawal.attempt(cancellation.unwrap().unsigned);
    withdrawal.record(ReturnAuthorized { returns, attempt });
    withdrawal.check().unwrap();
}

/// Each row is a new gas estimate and the expected limit. At 50 wei per gas, the max fee buys
/// 60,000 gas. The limit rises to the estimate plus 25%, capped at that. It stays unchanged if the
/// estimate itself exceeds the cap or the simulation fails.
#[test]
fn an_evm_recipient_that_gains_code_gets_more_gas_but_cannot_block_the_bump() {
    let tx_params = TxParams::new(&ethereum::EthereumTxParams {
        next_base_fee: 23,
        priority_fee: 4,
        gas: MIN_GAS,
        other_costs: 0,
    });
    for (gas, limit) in [
        (Some(MIN_GAS), MIN_GAS),
        (Some(40_000), 50_000),
        (Some(55_000), 60_000),
        (Some(30_000_000), MIN_GAS),
        (None, MIN_GAS),
    ] {
        let fee = replacement_fee(ApprovedWithdrawal::on(Network::ETHEREUM_DEV), gas, &tx_params);
        assert_eq!(fee, Ok(sats(limit * 50)), "{gas:?}");
    }
    // However high the max fee is, the recipient gets no more than for a first attempt.
    for (gas, limit) in [(490_000, 500_000), (500_001, MIN_GAS)] {
        let mut withdrawal = ApprovedWithdrawal::on(Network::ETHEREUM_DEV);
        withdrawal.intent.max_fee = sats(50_000_000);
        withdrawal.reserve_native(100_000_000);
        assert_eq!(replacement_fee(withdrawal, Some(gas), &tx_params), Ok(sats(limit * 50)));
    }
}

#[test]
fn a_tron_retry_gets_the_energy_that_it_needs_or_waits() {
    let time_ms = NOW.plus_seconds(3_601).micros() / 1_000;
    let block = "07".repeat(32).into();
    let tx_params = TxParams::new(&tron::TronTxParams { block, time_ms, energy_price: 100 });
    let fee = |energy| {
        let mut withdrawal = ApprovedWithdrawal::on(Network::TRON);
        let usdt = withdrawal.admit("usdt", "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t");
        withdrawal.intent.asset = usdt;
        replacement_fee(withdrawal, energy, &tx_params)
    };
    assert_eq!(fee(Some(1_000)), Ok(sats(2_000_000)));
    assert_eq!(fee(Some(12_000)), Ok(sats(2_800_000)));
    assert!(matches!(fee(Some(20_001)), Err(PlanError::AboveMaxFee(_))));
    assert!(matches!(fee(None), Err(PlanError::WouldFail(_))));
}
