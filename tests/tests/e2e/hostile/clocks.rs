//! A compromised server backdates log entries, so that a time lock looks expired or a limit unused.
//!
//! Signers compare timestamps with their own clocks. They trust an earlier one only if enough
//! *witnesses* (the parties that cosign the log's checkpoints) saw the entry at that time.
//! `witnessed_then(size, witnesses, time)` builds such a cosigned checkpoint. Each `case!` names an
//! attack and the response that the signer must give.

use strongroom_domain::policy::{
    Allowlist, Day, Delay, Hours, PolicyRule, RuleEffect, Scope, Velocity,
};
use strongroom_domain::protocol::{SignerRequest, SignerResponse};
use strongroom_domain::{
    Address, Amount, Command, Network, Spends, Timestamp, TransferId, policy::Destination,
    policy::LimitPer, policy::VelocityLimit,
};
use strongroom_domain_testkit::{
    genesis::rule,
    names::{OLA, clock, label},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet,
    wallet::{AMOUNT, FEE},
};

use super::catalog::{assert_response, case};
use super::cluster::Cluster;
use super::governed::{next_policy, request, start_with_policy, two_hours_ago};

const HOUR_S: u64 = 3_600;

/// A rule for the second destination only, so that honest payments after a case aren't affected.
pub(super) fn second_destination_rule(id: &str, effect: impl Into<RuleEffect>) -> PolicyRule {
    let scope = Scope { destinations: [label("second")].into(), ..Scope::default() };
    PolicyRule { scope, ..rule(id, effect) }
}

/// Returns an approved withdrawal to this destination with an honest attempt, which no signer has
/// read yet. Its entries have the ledger's time, so a test can backdate them.
fn attempted(cluster: &mut Cluster, wallet: &TestWallet, to: &Address) -> TransferId {
    let utxo = wallet.fund(&mut cluster.ledger);
    let (request, command) = request(&cluster.ledger, wallet, AMOUNT, Some(to));
    cluster.ledger.run(command);
    cluster.ledger.reach_quorum(request.proposal);
    let attempt = wallet.attempt(wallet.psbt(&request.intent, &utxo, FEE), FEE);
    wallet.authorize(&mut cluster.ledger, &request, attempt, Spends::Utxos(vec![utxo.outpoint]));
    request.intent.transfer
}

fn assert_starts_signing(response: &SignerResponse) {
    assert!(matches!(response, SignerResponse::Stepped { .. }), "{response:?}");
}

#[test]
fn the_cooling_off_begins_when_the_signer_reads_of_it() {
    let (mut cluster, wallet, second) = start_with_policy(two_hours_ago(), |policy| {
        let cooling_off_s = HOUR_S;
        policy.rules.push(second_destination_rule("cools", Allowlist { cooling_off_s }));
    });
    let size = cluster.ledger.size();
    let listed = cluster.ledger.now;
    cluster.ledger.now = listed.plus_seconds(HOUR_S + 60);
    let transfer = attempted(&mut cluster, &wallet, &second);
    cluster.ledger.now = clock();
    let response = cluster.synced_signer(0).start_signing(transfer, 1);
    assert_response(
        case!("a destination whose cooling-off is over only by the log's dates", Refused(TimeLock)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
    for restart in [Cluster::restart, Cluster::restart_prepared] {
        restart(&mut cluster, 0);
        let response = cluster.synced_signer(0).start_signing(transfer, 1);
        assert_response(
            case!("the backdated destination again, after a restart", Refused(TimeLock)),
            &response,
        );
    }
    cluster.assert_signs_withdrawal(&wallet);
    // Enough witnesses saw the entry at that time, so the signer, which was offline, accepts the
    // timestamp.
    let then = cluster.ledger.witnessed_then(
        size,
        0..cluster.ledger.witness_count(),
        listed.plus_seconds(1),
    );
    let mut link = cluster.synced_signer(0);
    assert!(matches!(link.request(&then), SignerResponse::Witnessed { .. }));
    assert_starts_signing(&link.start_signing(transfer, 1));
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn the_cooling_off_of_any_counts_for_every_address() {
    let (mut cluster, wallet, stranger) = start_with_policy(two_hours_ago(), |policy| {
        let is_second = |listed: &&mut Destination| listed.label == label("second");
        policy.destinations.iter_mut().find(is_second).unwrap().address = "any".parse().unwrap();
        policy.rules.push(second_destination_rule("cools", Allowlist { cooling_off_s: HOUR_S }));
        let asset = Network::LITECOIN_REGTEST.native_asset();
        let max = VelocityLimit::Amount { asset, units: Amount::new(1_000_000_000) };
        let per = LimitPer::Wallet;
        policy.rules.push(rule("a-day", Velocity { window_s: 24 * HOUR_S, per, max }));
    });
    cluster.ledger.wait(HOUR_S + 60);
    let transfer = attempted(&mut cluster, &wallet, &stranger);
    cluster.ledger.now = clock();
    let response = cluster.synced_signer(0).start_signing(transfer, 1);
    let SignerResponse::Refused(refusal) = &response else { panic!("{response:?}") };
    assert_eq!(refusal.reason.code(), "signer_saw_destination_late");
}

/// Two withdrawals that an hourly limit allows, because they are two hours apart. The hour in which
/// a window starts counts in full.
struct SpacedPayments {
    cluster: Cluster,
    wallet: TestWallet,
    first: TransferId,
    second: TransferId,
    /// The positions before and after the second payment's entries.
    positions: (u64, u64),
    begun: Timestamp,
    dated: Timestamp,
}

fn spaced_payments() -> SpacedPayments {
    let start = Timestamp::from_micros(two_hours_ago().micros() - HOUR_S * 1_000_000);
    let (mut cluster, wallet, to) = start_with_policy(start, |policy| {
        for rule in &mut policy.rules {
            if let RuleEffect::Velocity(Velocity { window_s, .. }) = &mut rule.effect {
                *window_s = HOUR_S;
            }
        }
    });
    let begun = cluster.ledger.now;
    let first = attempted(&mut cluster, &wallet, &to);
    cluster.ledger.wait(2 * HOUR_S + 60);
    let before = cluster.ledger.size();
    let dated = cluster.ledger.now;
    let second = attempted(&mut cluster, &wallet, &to);
    let positions = (before, cluster.ledger.size());
    cluster.ledger.now = clock();
    SpacedPayments { cluster, wallet, first, second, positions, begun, dated }
}

#[test]
fn payments_that_are_read_together_share_a_limit() {
    let SpacedPayments { mut cluster, wallet, first, second, positions, dated, .. } =
        spaced_payments();
    assert_starts_signing(&cluster.synced_signer(0).start_signing(first, 1));
    let response = cluster.synced_signer(0).start_signing(second, 1);
    assert_response(
        case!(
            "two withdrawals above an hourly limit, sent together but dated hours apart",
            Refused(SignerClock)
        ),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
    for restart in [Cluster::restart, Cluster::restart_prepared] {
        restart(&mut cluster, 0);
        let response = cluster.synced_signer(0).start_signing(second, 1);
        assert_response(
            case!("the backdated withdrawal again, after a restart", Refused(SignerClock)),
            &response,
        );
    }
    cluster.assert_signs_withdrawal(&wallet);
    assert_starts_signing(&cluster.synced_signer(0).start_signing(first, 1));

    let count = cluster.ledger.witness_count();
    let soon = dated.plus_seconds(5);
    let new = cluster.ledger.witnessed_then(positions.1, 0..count, clock());
    let mut link = cluster.synced_signer(0);
    assert!(matches!(link.request(&new), SignerResponse::Witnessed { .. }));
    assert_response(
        case!(
            "the backdated withdrawal, with a checkpoint that was cosigned just now",
            Refused(SignerClock)
        ),
        &link.start_signing(second, 1),
    );
    cluster.assert_signs_withdrawal(&wallet);

    let majority = cluster.ledger.state.governance.in_force().unwrap().cosignatures(1);
    let few = cluster.ledger.witnessed_then(positions.1, 0..majority - 1, soon);
    assert_response(
        case!("an old checkpoint with too few cosignatures", Refused(SignerCheckpoint)),
        &link.request(&few),
    );
    cluster.assert_signs_withdrawal(&wallet);

    // One witness with a wrong clock isn't enough.
    let SignerRequest::Checkpoint { checkpoint: old } =
        cluster.ledger.witnessed_then(positions.1, 0..1, soon)
    else {
        panic!()
    };
    let SignerRequest::Checkpoint { checkpoint: new } =
        cluster.ledger.witnessed_then(positions.1, 1..count, clock())
    else {
        panic!()
    };
    let signatures = |note: &str| note.split_once("\n\n").unwrap().1.to_owned();
    let log_signatures = 2;
    let lines: Vec<_> = signatures(&new).lines().skip(log_signatures).map(str::to_owned).collect();
    let lines = lines.join("\n") + "\n";
    let mixed = SignerRequest::Checkpoint { checkpoint: format!("{old}{lines}") };
    assert!(matches!(link.request(&mixed), SignerResponse::Witnessed { .. }));
    let response = link.start_signing(second, 1);
    assert_response(
        case!("the backdated withdrawal, with only one old cosignature", Refused(SignerClock)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);

    let before = cluster.ledger.witnessed_then(positions.0, 0..count, soon);
    assert!(matches!(link.request(&before), SignerResponse::Witnessed { .. }));
    let response = link.start_signing(second, 1);
    assert_response(
        case!(
            "the backdated withdrawal, with an old checkpoint that ends before it",
            Refused(SignerClock)
        ),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn a_signer_that_was_away_accepts_dates_that_witnesses_confirm() {
    let SpacedPayments { mut cluster, wallet, first, second, positions, begun, dated } =
        spaced_payments();
    let mut link = cluster.synced_signer(0);
    assert_starts_signing(&link.start_signing(first, 1));
    assert!(matches!(link.start_signing(second, 1), SignerResponse::Refused(_)));
    let count = cluster.ledger.witness_count();
    for (size, dated) in [(positions.0, begun), (positions.1, dated)] {
        let then = cluster.ledger.witnessed_then(size, 0..count, dated.plus_seconds(5));
        assert!(matches!(link.request(&then), SignerResponse::Witnessed { .. }));
    }
    // The checkpoint is in the journal, so it counts after a restart too.
    for restart in [Cluster::restart, Cluster::restart_prepared] {
        restart(&mut cluster, 0);
        assert_starts_signing(&cluster.synced_signer(0).start_signing(second, 1));
    }
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn a_time_lock_begins_when_the_signer_reads_the_approval() {
    let (mut cluster, wallet, second) = start_with_policy(two_hours_ago(), |_| ());
    let transfer = attempted(&mut cluster, &wallet, &second);
    let mut policy = next_policy(&cluster.ledger);
    policy.rules.push(second_destination_rule("waits", Delay { seconds: HOUR_S }));
    cluster.ledger.run(Command::TightenPolicy { policy, user: OLA });
    cluster.ledger.now = clock();
    let response = cluster.synced_signer(0).start_signing(transfer, 1);
    assert_response(
        case!("an approval that was withheld while a new time lock ran out", Refused(TimeLock)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn opening_hours_apply_when_the_signer_reads_the_request() {
    let minute = |at: Timestamp| u16::try_from(at.micros() / 60_000_000 % 1_440).unwrap();
    let then = two_hours_ago();
    let (mut cluster, wallet, second) = start_with_policy(then, |policy| {
        let from_minute = minute(then);
        let to_minute = (minute(then) + 60) % 1_440;
        let days = Day::ALL.into();
        policy.rules.push(second_destination_rule("hours", Hours { days, from_minute, to_minute }));
    });
    let transfer = attempted(&mut cluster, &wallet, &second);
    cluster.ledger.now = clock();
    let response = cluster.synced_signer(0).start_signing(transfer, 1);
    assert_response(
        case!("a withdrawal that is backdated into the opening hours", Refused(SignerClock)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
}
