//! Tests what counts toward a limit and for how long, that the usage is durable, and the errors of
//! the configuration.

use std::path::Path;

use strongroom_chains::Debit;
use strongroom_domain::{Bytes, Head, Token, TransferId};
use strongroom_domain_testkit::TestLedger;
use uuid::Uuid;

use super::*;
use crate::{
    journal::Journal,
    rollback::AcceptedRollback,
    signing_history::{AttemptEffect, MaybeSigned, SigningHistory},
};

const NOW: Timestamp = Timestamp::from_micros(1_800_000_000_000_000);
const USDC: &str = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48";
const APES: &str = "0xBC4CA0EdA7647A8aB7C2061c2E118A18a936f13D";
const COLD: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
const STRANGER: &str = "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359";
const EXCEEDED: Result<(), &str> = Err(reasons::signer_limit_exceeded::CODE);

/// Allows 100 wei, 50 base units of USDC and one NFT. The addresses aren't in canonical form.
fn limits() -> SpendingLimits {
    let [usdc, apes, cold] = [USDC, APES, COLD].map(str::to_lowercase);
    let text = format!(
        "[spending_limits.ethereum]
        per_day = '0.0000000000000001 ETH'
        exempt = ['{cold}']
        callable = ['{usdc}']
        tokens = [
            {{ id = 'erc20:{usdc}', decimals = 6, per_day = '0.00005 USDC' }},
            {{ id = 'erc721:{apes}', decimals = 0, per_day = '1 BAYC' }},
        ]"
    );
    SpendingLimits::parse(&text).unwrap()
}

fn debit(contract: Option<&str>, to: Option<&str>, amount: u128) -> Debit {
    let [contract, to] = [contract, to].map(|text| text.map(|text| text.parse().unwrap()));
    Debit { contract, to, amount: Amount::new(amount) }
}

fn outflow(nonce: u8, debits: Vec<Debit>) -> Outflow {
    Outflow {
        network: Network::ETHEREUM,
        debits,
        calls: None,
        conflict: Digest([nonce; 32]),
        lost_if_failed: Amount::ZERO,
        transaction: Digest::sha256(&[nonce]),
        final_expiry: None,
    }
}

fn ether(nonce: u8, wei: u128) -> Outflow {
    outflow(nonce, vec![debit(None, Some(STRANGER), wei)])
}

/// Counts a transaction `seconds` after [`NOW`], or returns the code of the refusal's reason.
fn count(usage: &mut SpendingUsage, outflow: &Outflow, seconds: u64) -> Result<(), &'static str> {
    let now = NOW.plus_seconds(seconds);
    let admitted = limits().admit(outflow, usage, &Tokens::default(), now).map_err(|refusal| {
        assert_eq!(refusal.code, ErrorCode::SignerSpendingLimit);
        reasons::templates().find(|known| known.code == refusal.reason.code()).unwrap().code
    })?;
    usage.evict(now);
    usage.add(&admitted);
    Ok(())
}

fn used_wei(usage: &SpendingUsage, now: Timestamp) -> u128 {
    limits().report(usage, now)[0].used.units()
}

#[test]
fn a_limit_holds_in_any_24_hours() {
    let usage = &mut SpendingUsage::default();
    assert_eq!(count(usage, &ether(1, 101), 0), EXCEEDED);
    assert_eq!(count(usage, &ether(1, 60), 0), Ok(()));
    assert_eq!(count(usage, &ether(2, 41), 1), EXCEEDED);
    assert_eq!(count(usage, &ether(2, 40), 1), Ok(()));
    assert_eq!(count(usage, &ether(3, 1), 86_399), EXCEEDED);
    assert_eq!(count(usage, &ether(3, 61), 86_400), EXCEEDED);
    assert_eq!(count(usage, &ether(3, 60), 86_400), Ok(()));
    assert_eq!(used_wei(usage, NOW), 100, "the first payment is evicted");
    assert_eq!(count(usage, &ether(4, u128::MAX), 9 * WINDOW_S), EXCEEDED);
}

#[test]
fn setting_the_clock_back_frees_nothing() {
    let usage = &mut SpendingUsage::default();
    count(usage, &ether(1, 99), 5 * WINDOW_S).unwrap();
    assert_eq!(count(usage, &ether(2, 2), 0), EXCEEDED);
    count(usage, &ether(1, 100), 0).unwrap();
    assert_eq!(used_wei(usage, NOW.plus_seconds(5 * WINDOW_S)), 100);
}

#[test]
fn replacements_count_once_at_their_maximum() {
    let usage = &mut SpendingUsage::default();
    for (wei, used) in [(90, 90), (100, 100), (5, 100), (100, 100)] {
        count(usage, &ether(1, wei), 0).unwrap();
        assert_eq!(used_wei(usage, NOW), used);
    }
    assert_eq!(count(usage, &ether(1, 101), 0), EXCEEDED);
    // A repetition doesn't prolong the usage, but counts again once that has ended.
    count(usage, &ether(1, 100), WINDOW_S - 1).unwrap();
    assert_eq!(used_wei(usage, NOW.plus_seconds(WINDOW_S)), 0);
    count(usage, &ether(1, 100), WINDOW_S).unwrap();
    assert_eq!(used_wei(usage, NOW.plus_seconds(WINDOW_S)), 100);
}

#[test]
fn a_higher_replacement_counts_for_24_hours_from_its_own_time() {
    let usage = &mut SpendingUsage::default();
    count(usage, &ether(1, 1), 0).unwrap();
    count(usage, &ether(1, 100), WINDOW_S - 1).unwrap();
    assert_eq!(count(usage, &ether(2, 1), WINDOW_S), EXCEEDED);
}

#[test]
fn a_transactions_payments_and_fee_count_together() {
    let usage = &mut SpendingUsage::default();
    let debits = vec![debit(None, Some(STRANGER), 60), debit(None, None, 41)];
    assert_eq!(count(usage, &outflow(1, debits), 0), EXCEEDED);
}

#[test]
fn a_lowered_limit_still_allows_what_was_already_counted() {
    let usage = &mut SpendingUsage::default();
    let higher = SpendingLimits::parse("[spending_limits.ethereum]\nper_day = '1 ETH'").unwrap();
    usage.add(&higher.admit(&ether(1, 200), usage, &Tokens::default(), NOW).unwrap());
    assert_eq!(count(usage, &ether(1, 200), 0), Ok(()));
    assert_eq!(count(usage, &ether(2, 1), 0), EXCEEDED);
}

/// On Solana, each attempt can cost its fee by failing.
#[test]
fn a_fee_that_no_conflict_rules_out_counts_for_each_transaction() {
    let usage = &mut SpendingUsage::default();
    let attempt = |number| Outflow {
        lost_if_failed: Amount::new(20),
        transaction: Digest([number; 32]),
        ..ether(1, 50)
    };
    for number in [7, 7, 8] {
        count(usage, &attempt(number), 0).unwrap();
    }
    assert_eq!(used_wei(usage, NOW), 90);
    assert_eq!(count(usage, &attempt(9), 0), EXCEEDED);
}

#[test]
fn an_expired_transaction_must_fit_but_uses_nothing() {
    let usage = &mut SpendingUsage::default();
    let expiring = |wei| Outflow { final_expiry: Some(NOW.plus_seconds(1)), ..ether(1, wei) };
    assert_eq!(count(usage, &expiring(101), 1), EXCEEDED);
    count(usage, &expiring(100), 1).unwrap();
    assert_eq!(used_wei(usage, NOW), 0);
    count(usage, &expiring(100), 0).unwrap();
    assert_eq!(used_wei(usage, NOW), 100);
}

#[test]
fn a_payment_to_an_exempt_address_counts_only_its_fee() {
    let usage = &mut SpendingUsage::default();
    let to_cold = |contract| debit(contract, Some(COLD), 1_000);
    let debits = vec![to_cold(None), to_cold(Some(USDC)), debit(None, None, 3)];
    count(usage, &outflow(1, debits), 0).unwrap();
    assert_eq!(used_wei(usage, NOW), 3);
}

#[test]
fn each_token_has_its_own_limit() {
    let usage = &mut SpendingUsage::default();
    let token = |nonce, contract, units| outflow(nonce, vec![debit(Some(contract), None, units)]);
    count(usage, &ether(1, 100), 0).unwrap();
    assert_eq!(count(usage, &token(2, USDC, 51), 0), EXCEEDED);
    assert_eq!(count(usage, &token(2, USDC, 50), 0), Ok(()));
    assert_eq!(count(usage, &token(3, USDC, 0), 0), Ok(()), "a revocation");
    assert_eq!(count(usage, &token(4, APES, 1), 0), Ok(()));
    assert_eq!(count(usage, &token(5, APES, 0), 0), EXCEEDED, "an approval of item 0");
}

#[test]
fn whatever_has_no_limit_is_refused() {
    let usage = &mut SpendingUsage::default();
    let abroad = Outflow { network: Network::POLYGON, ..ether(1, 1) };
    assert_eq!(count(usage, &abroad, 0), Err(reasons::signer_limit_missing::CODE));
    let token = outflow(1, vec![debit(Some(STRANGER), None, 0)]);
    assert_eq!(count(usage, &token, 0), Err(reasons::signer_token_limit_missing::CODE));
    let call = |contract: &str| Outflow { calls: contract.parse().ok(), ..ether(1, 1) };
    assert_eq!(count(usage, &call(COLD), 0), Err(reasons::signer_contract_not_callable::CODE));
    assert_eq!(count(usage, &call(USDC), 0), Ok(()));
}

#[test]
fn a_limit_with_other_decimals_than_the_policy_allows_nothing() {
    let payment = outflow(1, vec![debit(Some(USDC), Some(STRANGER), 1)]);
    for decimals in [2, 6, 18] {
        let id = format!("erc20:{USDC}").parse().unwrap();
        let token = Token { id, decimals, min_sweep: Amount::new(1), closed: false };
        let tokens = Tokens([("ethereum/renamed".parse().unwrap(), token)].into());
        let admitted = limits().admit(&payment, &SpendingUsage::default(), &tokens, NOW);
        assert_eq!(admitted.is_ok(), decimals == 6, "{decimals}");
    }
}

/// Durably records an attempt of this transfer, which then ends.
fn sign(path: &Path, transfer: u128, outflow: &Outflow) {
    let history = SigningHistory::open(path).unwrap();
    let spending = limits().admit(outflow, &history.spending_usage(), &Tokens::default(), NOW);
    let transfer = TransferId(Uuid::from_u128(transfer));
    let maybe_signed = MaybeSigned {
        transfer,
        members: Vec::new(),
        attempt: 1,
        unsigned: Bytes::default(),
        uses: BTreeSet::new(),
        nonce_owner: None,
        expires: None,
        spending: spending.unwrap(),
    };
    let pending = history
        .reserve_attempt(maybe_signed, AttemptEffect::Payment, Head::default(), NOW)
        .unwrap();
    history.make_durable(pending).unwrap();
}

#[test]
fn usage_survives_restarts_pruning_compaction_and_rollbacks() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("journal");
    Journal::create(&path).unwrap();
    // Compaction orders attempts by transfer, which puts the replacement first.
    for (transfer, nonce, wei) in [(3, 1, 30), (2, 1, 40), (1, 2, 50)] {
        sign(&path, transfer, &ether(nonce, wei));
    }
    let open = || SigningHistory::open(&path).unwrap();
    let used = |history: SigningHistory| used_wei(&history.spending_usage(), NOW);
    assert_eq!(used(open()), 90);
    let pruned = open();
    pruned.retain(|_| false);
    assert_eq!(used(pruned), 90);
    let certificate = TestLedger::initialized().certificate(1, &[]);
    open().roll_back(&AcceptedRollback { kept: certificate.rollback.from, certificate }).unwrap();
    assert_eq!(used(open()), 90);
    // The signer's clock is far ahead.
    open().compact(NOW.plus_seconds(365 * WINDOW_S), |_| true).unwrap();
    assert_eq!(used(open()), 90);
    // Only a time that witnesses have confirmed lets the attempts go.
    for (seconds, left) in [(WINDOW_S - 1, 90), (WINDOW_S, 0)] {
        let history = open();
        history.spending_usage().evict(NOW.plus_seconds(seconds));
        history.compact(NOW, |_| true).unwrap();
        drop(history);
        assert_eq!(used(open()), left);
    }
}

#[test]
fn a_configuration_error_says_what_is_wrong() {
    let token =
        |id: &str, per_day: &str| format!("{{ id = '{id}', decimals = 6, per_day = '{per_day}' }}");
    let tokens = |list: &str| format!("per_day = '1 ETH'\ntokens = [{list}]");
    let id = format!("erc20:{USDC}");
    let usdc = token(&id, "1 USDC");
    for (table, expected) in [
        (String::new(), "missing field `per_day`"),
        ("per_day = '1'".to_owned(), "[spending_limits.ethereum]: per_day needs a number and ETH"),
        ("per_day = '1 BTC'".to_owned(), "a number and ETH"),
        ("per_day = '1,000 ETH'".to_owned(), "`1,000` is not a quantity"),
        ("per_day = '1 ETH'\nexempt = ['any']".to_owned(), "exempt: any: "),
        ("per_day = '1 ETH'\nexmpt = []".to_owned(), "unknown field"),
        (tokens(&token(USDC, "1 USDC")), "expected `<standard>:<contract>`"),
        (tokens(&token(&id, "1")), "the token's symbol"),
        (tokens(&token(&id, "1 ETH")), "the token's symbol"),
        (tokens(&token(&id, "1 BAYC#7")), "the token's symbol"),
        (tokens(&token(&id, "0.0000001 USDC")), "at most 6 decimal places"),
        (tokens(&format!("{usdc}, {}", token(&id.to_lowercase(), "2 USDC"))), "listed twice"),
    ] {
        let text = format!("[spending_limits.ethereum]\n{table}");
        let error = SpendingLimits::parse(&text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn an_air_gapped_signer_has_no_limits_only_if_their_file_is_missing() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(AIR_GAPPED_FILE);
    let read = || SpendingLimits::from_directory(directory.path());
    assert!(read().unwrap().is_empty());
    std::fs::write(&path, "[spending_limits.ethereum]\nper_day = '1 ETH'").unwrap();
    assert!(!read().unwrap().is_empty());
    std::fs::write(&path, [0xff]).unwrap();
    assert!(read().unwrap_err().to_string().contains(AIR_GAPPED_FILE));
}
