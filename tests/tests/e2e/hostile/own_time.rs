//! Dates that a compromised server writes so that a delay looks over, or a limit unused. Signers
//! compare them with their own clocks, and believe earlier dates only if enough witnesses saw the
//! entries then.

use strongroom_domain::policy::{
    Allowlist, Day, Delay, Demand, Hours, PolicyRule, Scope, Velocity,
};
use strongroom_domain::protocol::{Order, Reply};
use strongroom_domain::{
    Address, Amount, Command, Network, Spends, Timestamp, TransferId, policy::Destination,
    policy::LimitPer, policy::VelocityLimit,
};

use super::catalogue::answers;
use super::forge::clock;
use super::founding::{label, rule};
use super::governed::{governed_by, next, request, two_hours_ago};
use super::transactions::{AMOUNT, Custody, FEE};
use super::world::World;

const HOUR_S: u64 = 3_600;

/// A rule for the second destination only, so that honest payments after a case aren't affected.
pub(super) fn of_second(id: &str, demand: impl Into<Demand>) -> PolicyRule {
    let scope = Scope { destinations: [label("second")].into(), ..Scope::default() };
    PolicyRule { scope, ..rule(id, demand) }
}

/// An approved payment to this destination with an honest attempt, which no signer has read yet. Its
/// entries have the forge's time, so a test can date them back.
fn attempted(world: &mut World, custody: &Custody, to: &Address) -> TransferId {
    let coin = custody.fund(&mut world.forge);
    let (request, command) = request(&world.forge, custody, AMOUNT, Some(to));
    world.forge.run(command);
    world.forge.agree(request.proposal);
    let attempt = custody.attempt(custody.psbt(&request.intent, &coin, FEE), FEE);
    custody.authorise(&mut world.forge, &request, attempt, Spends::Utxos(vec![coin.outpoint]));
    request.intent.transfer
}

fn commits(reply: &Reply) {
    assert!(matches!(reply, Reply::Stepped { .. }), "{reply:?}");
}

fn witnesses(world: &World) -> usize {
    world.forge.people.notary.outside.len()
}

#[test]
fn the_cooling_off_begins_when_the_signer_reads_of_it() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, second) = governed_by(root.path(), two_hours_ago(), |policy| {
        let cooling_off_s = HOUR_S;
        policy.rules.push(of_second("cools", Allowlist { cooling_off_s }));
    });
    let size = world.forge.head().position.get();
    let listed = world.forge.time;
    world.forge.time = listed.plus_seconds(HOUR_S + 60);
    let transfer = attempted(&mut world, &custody, &second);
    world.forge.time = clock();
    let reply = world.reader(0).commit(transfer, 1);
    answers("clock-destination-listed-in-the-past", &reply);
    world.pays(&custody);
    world.restart(0);
    let reply = world.reader(0).commit(transfer, 1);
    answers("clock-destination-listed-in-the-past-after-restart", &reply);
    world.pays(&custody);
    // Enough witnesses saw the entry at that time, so the signer, which was away, accepts the date.
    let then = world.forge.witnessed_then(size, 0..witnesses(&world), listed.plus_seconds(1));
    let mut link = world.reader(0);
    assert!(matches!(link.ask(&then), Reply::Covered { .. }));
    commits(&link.commit(transfer, 1));
    world.pays(&custody);
}

#[test]
fn the_cooling_off_of_any_counts_for_every_address() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, stranger) = governed_by(root.path(), two_hours_ago(), |policy| {
        let is_second = |listed: &&mut Destination| listed.label == label("second");
        policy.destinations.iter_mut().find(is_second).unwrap().address = "any".parse().unwrap();
        policy.rules.push(of_second("cools", Allowlist { cooling_off_s: HOUR_S }));
        let asset = Network::LITECOIN_REGTEST.native_asset();
        let max = VelocityLimit::Amount { asset, units: Amount::new(1_000_000_000) };
        let per = LimitPer::Wallet;
        policy.rules.push(rule("a-day", Velocity { window_s: 24 * HOUR_S, per, max }));
    });
    world.forge.time = world.forge.time.plus_seconds(HOUR_S + 60);
    let transfer = attempted(&mut world, &custody, &stranger);
    world.forge.time = clock();
    let reply = format!("{:?}", world.reader(0).commit(transfer, 1));
    assert!(reply.contains("this signer received the destination late"), "{reply}");
}

/// Two payments that the limit of an hour allows, because two hours are between them. The hour in which a window
/// begins counts as a whole.
struct Two {
    world: World,
    custody: Custody,
    first: TransferId,
    second: TransferId,
    /// The positions before and after the second payment's entries.
    places: (u64, u64),
    begun: Timestamp,
    dated: Timestamp,
    _root: tempfile::TempDir,
}

fn two() -> Two {
    let root = tempfile::tempdir().unwrap();
    let start = Timestamp::from_micros(two_hours_ago().micros() - HOUR_S * 1_000_000);
    let (mut world, custody, to) = governed_by(root.path(), start, |policy| {
        for rule in &mut policy.rules {
            if let Demand::Velocity(Velocity { window_s, .. }) = &mut rule.demand {
                *window_s = HOUR_S;
            }
        }
    });
    let begun = world.forge.time;
    let first = attempted(&mut world, &custody, &to);
    world.forge.time = world.forge.time.plus_seconds(2 * HOUR_S + 60);
    let before = world.forge.head().position.get();
    let dated = world.forge.time;
    let second = attempted(&mut world, &custody, &to);
    let places = (before, world.forge.head().position.get());
    world.forge.time = clock();
    Two { world, custody, first, second, places, begun, dated, _root: root }
}

#[test]
fn payments_that_are_read_together_share_a_limit() {
    let Two { mut world, custody, first, second, places, dated, _root, .. } = two();
    commits(&world.reader(0).commit(first, 1));
    let reply = world.reader(0).commit(second, 1);
    answers("clock-limit-dated-into-two-windows", &reply);
    world.pays(&custody);
    world.restart(0);
    let reply = world.reader(0).commit(second, 1);
    answers("clock-limit-dated-into-two-windows-after-restart", &reply);
    world.pays(&custody);
    commits(&world.reader(0).commit(first, 1));

    let count = witnesses(&world);
    let soon = dated.plus_seconds(5);
    let new = world.forge.witnessed_then(places.1, 0..count, clock());
    let mut link = world.reader(0);
    assert!(matches!(link.ask(&new), Reply::Covered { .. }));
    answers("clock-limit-with-a-new-checkpoint", &link.commit(second, 1));
    world.pays(&custody);

    let majority = world.forge.state.charter.in_force().unwrap().cosignatures(1);
    let few = world.forge.witnessed_then(places.1, 0..majority - 1, soon);
    answers("clock-limit-with-an-old-checkpoint-of-too-few", &link.ask(&few));
    world.pays(&custody);

    // One witness with a false clock isn't enough.
    let Order::Checkpoint { checkpoint: old } = world.forge.witnessed_then(places.1, 0..1, soon)
    else {
        panic!()
    };
    let Order::Checkpoint { checkpoint: new } =
        world.forge.witnessed_then(places.1, 1..count, clock())
    else {
        panic!()
    };
    let signatures = |note: &str| note.split_once("\n\n").unwrap().1.to_owned();
    let log_signatures = 2;
    let lines: Vec<_> = signatures(&new).lines().skip(log_signatures).map(str::to_owned).collect();
    let lines = lines.join("\n") + "\n";
    let mixed = Order::Checkpoint { checkpoint: format!("{old}{lines}") };
    assert!(matches!(link.ask(&mixed), Reply::Covered { .. }));
    let reply = link.commit(second, 1);
    answers("clock-limit-with-an-old-checkpoint-of-one-and-new-ones", &reply);
    world.pays(&custody);

    let before = world.forge.witnessed_then(places.0, 0..count, soon);
    assert!(matches!(link.ask(&before), Reply::Covered { .. }));
    let reply = link.commit(second, 1);
    answers("clock-limit-with-an-old-checkpoint-of-entries-before", &reply);
    world.pays(&custody);
}

#[test]
fn a_signer_that_was_away_accepts_dates_that_witnesses_confirm() {
    let Two { mut world, custody, first, second, places, begun, dated, _root } = two();
    let mut link = world.reader(0);
    commits(&link.commit(first, 1));
    assert!(matches!(link.commit(second, 1), Reply::Refused(_)));
    let count = witnesses(&world);
    for (size, dated) in [(places.0, begun), (places.1, dated)] {
        let then = world.forge.witnessed_then(size, 0..count, dated.plus_seconds(5));
        assert!(matches!(link.ask(&then), Reply::Covered { .. }));
    }
    // The checkpoint is in the journal, so it counts after a restart too.
    world.restart(0);
    commits(&world.reader(0).commit(second, 1));
    world.pays(&custody);
}

#[test]
fn a_time_lock_begins_when_the_signer_reads_the_approval() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, second) = governed_by(root.path(), two_hours_ago(), |_| ());
    let transfer = attempted(&mut world, &custody, &second);
    let mut policy = next(&world.forge);
    policy.rules.push(of_second("waits", Delay { seconds: HOUR_S }));
    let officer = world.forge.people.officer;
    world.forge.run(Command::TightenPolicy { policy, person: officer });
    world.forge.time = clock();
    let reply = world.reader(0).commit(transfer, 1);
    answers("clock-longer-lock-since", &reply);
    world.pays(&custody);
}

#[test]
fn opening_hours_apply_when_the_signer_reads_the_request() {
    let root = tempfile::tempdir().unwrap();
    let minute = |at: Timestamp| u16::try_from(at.micros() / 60_000_000 % 1_440).unwrap();
    let then = two_hours_ago();
    let (mut world, custody, second) = governed_by(root.path(), then, |policy| {
        let from_minute = minute(then);
        let to_minute = (minute(then) + 60) % 1_440;
        let days = Day::ALL.into();
        policy.rules.push(of_second("hours", Hours { days, from_minute, to_minute }));
    });
    let transfer = attempted(&mut world, &custody, &second);
    world.forge.time = clock();
    let reply = world.reader(0).commit(transfer, 1);
    answers("clock-dated-into-open-hours", &reply);
    world.pays(&custody);
}
