//! Tests what the reconciliation job records and reports after comparing the ledger with a chain.
//! `chains/rpc` tests the comparison itself.

use super::*;
use strongroom_domain::{
    AddressPath, Event, KeyId, Pool,
    reconciliation::{DiscrepancyResolved, ReconciliationEvent},
    wallet::{AddressDerived, Created, Tier, WalletEvent},
};
use strongroom_domain_testkit::{TestLedger, commands::eth_address, names::ETH_WALLET};
use strongroom_rpc::{FundsLocation, Surplus};

const ETH: Asset = Network::ETHEREUM_DEV.native_asset();
const WALLET: WalletId = WalletId(Uuid::from_u128(1));

#[test]
fn counters_count_the_state() {
    let mut state = State::default();
    let key = KeyId(Uuid::from_u128(4));
    let created = WalletEvent::from(Created {
        network: Network::ETHEREUM_DEV,
        key,
        tier: Tier::Hot,
        pool: Pool::Omnibus,
    });
    state.apply(Stream::Wallet(WALLET), &Event::from(created), Timestamp::EPOCH).unwrap();
    let counted = counters(&state);
    assert_eq!(counted.get("wallets"), Some(&Amount::new(1)));
    assert_eq!(counted.get("transfers"), Some(&Amount::ZERO));
}

/// The node lacks liquidity if it can send less than a tenth of its funds, or can't receive.
#[test]
fn our_own_node_needs_a_channel_if_it_lacks_liquidity() {
    let lacks = |total, can_send, can_receive| {
        let [total, can_send, can_receive] = [total, can_send, can_receive].map(Amount::new);
        let node = "02ab".parse().unwrap();
        let funding = "bcrt1qours".parse().unwrap();
        let in_channels = total;
        let in_limbo = Amount::ZERO;
        let liquidity =
            Liquidity { node, funding, total, in_channels, in_limbo, can_send, can_receive };
        missing_liquidity(Network::LIGHTNING_REGTEST, &liquidity)
    };
    assert_eq!(lacks(1_000, 100, 1), None);
    let btc = |units| Network::LIGHTNING_REGTEST.native_asset().amount(Amount::new(units));
    let reason = reasons::outbound_liquidity_low(btc(1_000), btc(99));
    assert_eq!(lacks(1_000, 99, 1), Some(reason));
    assert_eq!(lacks(1_000, 1_000, 0), Some(reasons::inbound_liquidity_exhausted()));
}

/// Returns a scan that found these shortfalls, by address.
fn scan(shortfalls: &[(&str, u128)]) -> ScanResult {
    let shortfalls = shortfalls.iter().map(|(address, amount)| {
        let address = address.parse().unwrap();
        (FundsLocation { wallet: WALLET, asset: ETH, address, utxo: None }, Amount::new(*amount))
    });
    ScanResult {
        block: BlockRef { height: 7, hash: "07".repeat(32).into() },
        first_height: 7,
        ledger: [((WALLET, ETH), Amount::new(100))].into(),
        on_chain: [((WALLET, ETH), Amount::new(40))].into(),
        shortfalls: shortfalls.collect(),
        surpluses: BTreeMap::new(),
        unreadable: BTreeSet::new(),
    }
}

/// Returns the shortfall that each of these consecutive scans records, or 0.
fn recorded(state: &State, scans: &[&[(&str, u128)]]) -> Vec<u128> {
    let mut history = ShortfallHistory::default();
    let totals = scans.iter().map(|shortfalls| {
        let result = scan(shortfalls);
        let found = history.unrecorded(state, &result);
        history.update(&result);
        found.first().map_or(0, |kind| kind.gap().shortfall().unwrap().units())
    });
    totals.collect()
}

#[test]
fn a_shortfall_counts_once_two_scans_find_any_at_the_same_address() {
    let scans: [&[_]; 4] =
        [&[("a", 5)], &[("b", 50)], &[("a", 5), ("b", 49)], &[("a", 4), ("b", 48)]];
    assert_eq!(recorded(&State::default(), &scans), [0, 0, 49, 52]);

    let mut history = ShortfallHistory::default();
    history.update(&scan(&[("a", 5)]));
    let missing = |shortfalls: &[_]| history.balances(&scan(shortfalls))[&(WALLET, ETH)].missing;
    assert_eq!(missing(&[]), Some(Amount::ZERO));
    assert_eq!(missing(&[("a", 4)]), Some(Amount::new(4)));
    assert_eq!(missing(&[("a", 4), ("b", 1)]), None);
}

#[test]
fn a_shortfall_is_recorded_again_only_if_it_grows_moves_or_returns() {
    let mut state = State::default();
    let (discrepancy, user) = (DiscrepancyId(Uuid::nil()), UserId::SERVER);
    let kind = scan(&[("a", 50)]).discrepancies(|_| true).remove(0);
    for event in [
        ReconciliationEvent::from(DiscrepancyFound { discrepancy, kind, owner: user }),
        DiscrepancyResolved { discrepancy, user, reason: "known".to_owned() }.into(),
    ] {
        state.apply(Stream::Reconciliation, &event.into(), Timestamp::EPOCH).unwrap();
        assert_eq!(recorded(&state, &[&[("a", 50)], &[("a", 49)], &[("a", 51)]]), [0, 0, 51]);
        assert_eq!(recorded(&state, &[&[("b", 20)], &[("b", 20)]]), [0, 20]);
        // The funds came back, so the discrepancy doesn't cover a later theft.
        for stolen in [30, 50] {
            let scans: [&[_]; 4] = [&[("a", 50)], &[], &[("a", stolen)], &[("a", stolen)]];
            assert_eq!(recorded(&state, &scans), [0, 0, 0, stolen]);
        }
    }
}

#[test]
fn coverage_needs_a_recent_comparison_without_a_shortfall() {
    let network = Network::ETHEREUM_DEV;
    let asset = network.native_asset();
    let mut state = State::default();
    let created =
        Created { network, key: KeyId(Uuid::from_u128(4)), tier: Tier::Hot, pool: Pool::Omnibus };
    let address = "0x01".parse().unwrap();
    let derived = AddressDerived { address, path: AddressPath::OMNIBUS, account: None };
    for event in [WalletEvent::from(created), WalletEvent::from(derived)] {
        state.apply(Stream::Wallet(WALLET), &Event::from(event), Timestamp::EPOCH).unwrap();
    }
    let at = Timestamp::EPOCH;
    let coverage = |missing, age_s| {
        let balance = Balance { chain: Amount::new(40), missing };
        let compared = Compared {
            at,
            next_due: at.plus_seconds(3_600),
            block: Some(BlockRef { height: 7, hash: "07".repeat(32).into() }),
            balances: Arc::new([((WALLET, asset), balance)].into()),
            ..Compared::default()
        };
        let last = LastComparison::new(&ChainNodes::new());
        last.lock().insert(Item::Chain(network), Some(compared));
        Coverage::new(&state, Some(&last), at.plus_seconds(age_s))
    };
    let covered = Coverage { compared_at: Some(at), ..Coverage::default() };
    let unverified = Coverage { unverified: [network].into(), ..covered.clone() };
    assert_eq!(coverage(Some(Amount::ZERO), 7_200), covered);
    assert_eq!(coverage(Some(Amount::ZERO), 7_201), unverified);
    assert_eq!(coverage(None, 0), unverified);
    assert_eq!(coverage(Some(Amount::new(10)), 0).shortfalls, [(asset, Amount::new(10))].into());
    assert_eq!(
        Coverage::new(&state, Some(&LastComparison::new(&ChainNodes::new())), at),
        Coverage { compared_at: None, ..unverified }
    );
}

/// After a rollback, the ledger may still count swept funds at their deposit address.
#[test]
fn a_surplus_at_the_omnibus_address_is_credited_only_beyond_all_shortfalls() {
    let state = TestLedger::with_wallets().state;
    let omnibus =
        FundsLocation { wallet: ETH_WALLET, asset: ETH, address: eth_address(), utxo: None };
    let surplus = Surplus { amount: Amount::new(50), balance: Amount::new(50) };
    let credited = |missing| {
        let found = scan(&[("a", missing)]);
        surpluses::balance_deposit(&state, &omnibus, surplus, &found, &found)
            .map(|seen| seen.amount)
    };
    assert_eq!(credited(30), Ok(Amount::new(20)));
    assert_eq!(credited(51), Err(reasons::surplus_offsets_shortfall()));
}
