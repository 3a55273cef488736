//! Tests what the job tells others about a comparison. `chains/rpc` tests the comparison itself.

use super::*;
use strongroom_domain::{
    AddressPath, Event, KeyId,
    wallet::{AddressDerived, Created, Tier, WalletEvent},
};

const WALLET: WalletId = WalletId(Uuid::from_u128(1));

#[test]
fn a_comparison_says_what_a_wallet_lacks_of_each_asset() {
    let asset = Network::ETHEREUM_DEV.native_asset();
    let missing = |ledger: u128, is_repeated: bool| {
        let ledger = Amount::new(ledger);
        let chain = Amount::new(40);
        let block = BlockRef { height: 7, hash: "07".repeat(32).into() };
        let kind =
            DiscrepancyKind::Balance { wallet: WALLET, asset, ledger, chain, address: None, block };
        let (key, balance) =
            balance(&kind, &[((WALLET, asset), chain)].into(), is_repeated).unwrap();
        assert_eq!((key, balance.chain), ((WALLET, asset), chain));
        balance.missing
    };
    assert_eq!(missing(40, false), Some(Amount::ZERO));
    assert_eq!(missing(50, true), Some(Amount::new(10)));
    assert_eq!(missing(50, false), None);
}

#[test]
fn counters_count_the_state() {
    let mut state = State::default();
    let key = KeyId(Uuid::from_u128(4));
    let created =
        WalletEvent::from(Created { network: Network::ETHEREUM_DEV, key, tier: Tier::Hot });
    state.apply(Stream::Wallet(WALLET), &Event::from(created), Timestamp::EPOCH).unwrap();
    let counted = counters(&state);
    assert_eq!(counted.get("wallets"), Some(&Amount::new(1)));
    assert_eq!(counted.get("transfers"), Some(&Amount::ZERO));
}

/// It lacks liquidity if it can send less than a tenth of its money, or receive nothing.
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

fn ether(ledger: u128, chain: u128) -> DiscrepancyKind {
    let [ledger, chain] = [ledger, chain].map(Amount::new);
    let asset = Network::ETHEREUM_DEV.native_asset();
    let block = BlockRef { height: 7, hash: "07".repeat(32).into() };
    DiscrepancyKind::Balance { wallet: WALLET, asset, ledger, chain, address: None, block }
}

#[test]
fn only_a_surplus_must_be_the_same_twice() {
    let is_confirmed = |before, now| confirms(&ether(50, now), Some(ether(50, before).gap()));
    assert!(is_confirmed(1, 2) && is_confirmed(51, 51));
    assert!(!is_confirmed(51, 52) && !is_confirmed(51, 2) && !confirms(&ether(50, 2), None));
}

#[test]
fn unbooked_spending_reduces_a_shortfall_but_creates_no_surplus() {
    let gap = |chain| {
        let mut kind = ether(50, chain);
        let unbooked = [(kind.about(), Amount::new(10))].into();
        deduct_unbooked(&mut kind, &unbooked);
        kind.gap()
    };
    let five = Amount::new(5);
    assert_eq!([35, 45, 55].map(gap), [Gap::Less(five), Gap::None, Gap::More(five)]);
}

#[test]
fn coverage_needs_a_recent_comparison_without_a_shortfall() {
    let network = Network::ETHEREUM_DEV;
    let asset = network.native_asset();
    let mut state = State::default();
    let created = Created { network, key: KeyId(Uuid::from_u128(4)), tier: Tier::Hot };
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
            liquidity: None,
        };
        let last = LastComparison::new(&ChainNodes::new());
        last.lock().insert(Item::Chain(network), Some(compared));
        Coverage::new(&state, &last, at.plus_seconds(age_s))
    };
    let covered = Coverage { compared_at: Some(at), ..Coverage::default() };
    let unverified = Coverage { unverified: [network].into(), ..covered.clone() };
    assert_eq!(coverage(Some(Amount::ZERO), 7_200), covered);
    assert_eq!(coverage(Some(Amount::ZERO), 7_201), unverified);
    assert_eq!(coverage(None, 0), unverified);
    assert_eq!(coverage(Some(Amount::new(10)), 0).shortfalls, [(asset, Amount::new(10))].into());
    assert_eq!(
        Coverage::new(&state, &LastComparison::new(&ChainNodes::new()), at),
        Coverage { compared_at: None, ..unverified }
    );
}
