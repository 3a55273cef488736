//! Tests when the internal transfers job requests a *fan-out*, which splits one large UTXO into
//! several, and how that interacts with withdrawals and with consolidation (merging UTXOs).

use super::*;
use strongroom_domain::{
    Aggregate as _,
    wallet::{Utxo, UtxoAdded},
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::txid,
    names::{LTC, LTC_ACCOUNT, LTC_WALLET},
};

/// Returns a hot wallet with one deposit of 1 000 000, these other UTXOs, and `queue` approved
/// withdrawals. An internal transfer may cost 1 000.
fn hot_wallet(others: &[u128], queue: u8) -> State {
    let mut ledger = TestLedger::with_wallets();
    ledger.deposit(LTC_WALLET, 1, 1_000_000);
    for n in 1..=queue {
        ledger.approve_transfer(n, LTC_WALLET, 1_000);
    }
    let mut state = ledger.state.clone();
    let mut policy = policy_for(Vec::new(), []);
    let max_fee = Amount::new(1_000);
    let gas_station = GasStation { account: LTC_ACCOUNT, max_fee, per_day: max_fee, node: None };
    policy.gas_station.insert(LTC.network(), gas_station);
    let governance = governance_for(LogId(Uuid::nil()), Vec::new(), policy).into();
    let initialized = Initialized { governance, signatures: Vec::new() };
    state.governance = State::default().governance;
    state.governance.evolve(&initialized.into(), Timestamp::EPOCH).unwrap();
    for (vout, amount) in (0..).zip(others) {
        let utxo =
            Utxo::new(OutPoint { txid: txid(2), vout }, Amount::new(*amount), AddressPath::OMNIBUS);
        put(&mut state, Stream::Wallet(LTC_WALLET), WalletEvent::from(UtxoAdded { utxo }));
    }
    state
}

/// Returns how many UTXOs the next internal transfer spends, or why the job waits.
fn next_inputs(
    state: &State,
    fee_per_input: u128,
    scratch: &InternalTransferScratch,
) -> Result<usize, Reason> {
    let fee = |_: Asset, _: &ActiveKey, inputs: usize| {
        Some(Amount::new(fee_per_input * u128::try_from(inputs).unwrap()))
    };
    let input = StepInput {
        state,
        wallet: LTC_WALLET,
        active_wallet: active_wallet(state, LTC_WALLET).unwrap(),
        fee: Some(&fee),
        top_up_fee: None,
        transfer: SWEEP,
        now: state.time,
        scratch,
    };
    let step = step(&input).unwrap();
    if let Step::Wait(wait) = step {
        Err(wait.reason)
    } else {
        Ok(swept(step).internal.utxos.len())
    }
}

#[test]
fn a_fan_out_goes_ahead_only_of_a_queue_that_gains_from_it() {
    let next =
        |queue| next_inputs(&hot_wallet(&[], queue), 25, &InternalTransferScratch::default());
    let yields = Err(reasons::awaiting_approved_withdrawals());
    assert_eq!([0, 1, 2, 3].map(next), [Ok(1), yields.clone(), yields, Ok(1)]);
}

#[test]
fn a_fan_out_is_postponed_while_fees_are_high_and_after_a_failure() {
    let state = hot_wallet(&[], 0);
    let mut scratch = InternalTransferScratch::default();
    assert_eq!(next_inputs(&state, 26, &scratch), Err(reasons::fan_out_too_expensive()));
    scratch.fan_out = Some((OutPoint { txid: txid(1), vout: 0 }, state.time));
    assert_eq!(next_inputs(&state, 25, &scratch).unwrap_err().code(), "awaiting_fan_out_retry");
}

#[test]
fn dust_neither_prevents_a_fan_out_nor_gets_it_undone() {
    let next = |large: usize| {
        let others = [vec![1; 600], vec![1_000_000; large - 1]].concat();
        next_inputs(&hot_wallet(&others, 0), 25, &InternalTransferScratch::default())
    };
    let idle = Err(reasons::remainder_not_worth_fee());
    assert_eq!([1, 20, 21, 22].map(next), [Ok(1), idle.clone(), idle, Ok(2)]);
}
