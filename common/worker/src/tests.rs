//! Tests of the worker's scheduling rules, using scripted jobs. Tokio's clock is paused, so waits
//! take no time.

use super::*;
use std::{
    cell::Cell,
    sync::atomic::{AtomicU32, Ordering},
};

mod waits {
    strongroom_domain::define_reasons! {
        signer() = "waiting for a signer";
        time_lock() = "waiting for a time lock";
        observers(count: u32) = "waiting for observers", next "Start {count} observers";
        frozen() = "the wallet is frozen", next "Lift the freeze";
    }
}

thread_local!(static START: Instant = Instant::now());
// How many seconds the log's clock is ahead of Tokio's. Tests change it to simulate a clock step.
thread_local!(static AHEAD_S: Cell<u64> = const { Cell::new(0) });

fn clock() -> Timestamp {
    let micros = START.with(Instant::elapsed).as_micros();
    Timestamp::from_micros(u64::try_from(micros).unwrap()).plus_seconds(AHEAD_S.get())
}

/// A log in which nothing happens.
#[derive(Clone)]
struct Quiet;

impl Log for Quiet {
    fn now(&self) -> Timestamp {
        clock()
    }
    fn durable(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
    fn follow(&self, _: Wake) -> BoxFuture<'static, String> {
        Box::pin(std::future::pending())
    }
}

fn worker() -> Worker {
    START.with(|_| ());
    Worker::new(&Quiet)
}

/// A job with `items` items. Each step calls `script` with the item and that item's step number,
/// counted from 1.
struct Scripted<F> {
    items: u32,
    script: F,
    steps: Arc<AtomicU32>,
}

/// The scratch state counts an item's steps since the worker started.
impl<F: Fn(u32, u32) -> Result<Next, StepError> + Send + Sync + 'static> Job for Scripted<F> {
    const NAME: &'static str = "scripted";
    type Item = u32;
    type Scratch = u32;

    fn items(&self) -> Vec<u32> {
        (0..self.items).collect()
    }
    fn woken_by(&self, wakeup: Wakeup) -> Vec<u32> {
        if wakeup == Wakeup::Signers { self.items() } else { vec![] }
    }
    fn dependency(&self, item: &u32) -> String {
        (if item.is_multiple_of(2) { "even" } else { "odd" }).to_owned()
    }
    async fn step(&self, item: &u32, scratch: &mut u32) -> Result<Next, StepError> {
        self.steps.fetch_add(1, Ordering::Relaxed);
        *scratch += 1;
        (self.script)(*item, *scratch)
    }
}

/// Starts a scripted job. Returns the number of steps that all its items have run.
fn start(
    items: u32,
    script: impl Fn(u32, u32) -> Result<Next, StepError> + Send + Sync + 'static,
) -> (Worker, Arc<AtomicU32>) {
    let mut worker = worker();
    let steps = Arc::new(AtomicU32::new(0));
    worker.start(Scripted { items, script, steps: Arc::clone(&steps) });
    (worker, steps)
}

fn unavailable() -> Result<Next, StepError> {
    Err(StepError::unavailable("no response"))
}

#[tokio::test(start_paused = true)]
async fn outages_do_not_count_toward_setting_an_item_aside() {
    let (worker, steps) = start(1, |_, step| match step {
        1..=8 => unavailable(),
        9 => Err(StepError::failed("a truncated response")),
        _ => Ok(Next::Done),
    });
    sleep(Duration::from_secs(59)).await;
    assert!(worker.handle().alerts().is_empty());
    assert_eq!(steps.load(Ordering::Relaxed), 10);
}

/// Each unavailable dependency raises a single alert.
#[tokio::test(start_paused = true)]
async fn an_unavailable_service_is_retried_without_limit() {
    let (worker, steps) = start(10, |_, _| unavailable());
    sleep(Duration::from_mins(9)).await;
    assert!(worker.handle().alerts().is_empty());
    sleep(Duration::from_mins(2)).await;
    let alerts = worker.handle().alerts();
    // One for each dependency, which five items share.
    assert_eq!(alerts.len(), 2, "{alerts:?}");
    assert_eq!(alerts[&("scripted", "odd".to_owned())].items, 5);
    let reason = &alerts[&("scripted", "odd".to_owned())].reason;
    assert_eq!(*reason, reasons::prolonged_outage(reasons::service_unavailable()));
    assert_eq!(reason.diagnostic(), Some("no response"));
    let before = steps.load(Ordering::Relaxed);
    sleep(Duration::from_hours(1)).await;
    // Each of the ten items is retried every 10 seconds.
    assert!(steps.load(Ordering::Relaxed) >= before + 10 * 359);
    assert_eq!(worker.handle().fatal_error(), None);
}

#[tokio::test(start_paused = true)]
async fn a_shortage_has_one_steady_alert_with_the_greatest_need() {
    let (worker, _) = start(3, |item, step| {
        let needed = Amount::new((item % 2 * 100 + step).into());
        let wait = StateReason::new(waits::observers(item)).alert(Role::SecurityOfficer);
        Ok(Next::Wait(wait.shortage("owner", "a limit".to_owned(), needed)))
    });
    let alert = || worker.handle().alerts().remove(&("owner", "a limit".to_owned())).unwrap();
    sleep(Duration::from_secs(1)).await;
    let first = alert();
    assert_eq!((first.reason, first.items), (waits::observers(1), 3));
    sleep(Duration::from_mins(3)).await;
    assert_eq!(alert().since, first.since);
}

#[tokio::test(start_paused = true)]
async fn an_alert_shared_across_jobs_is_listed_under_its_owner() {
    let (worker, _) = start(3, |item, _| {
        let wait = StateReason::new(waits::observers(item)).alert(Role::SecurityOfficer);
        Ok(Next::Wait(wait.shared_across_jobs("owner", "an outage")))
    });
    sleep(Duration::from_secs(1)).await;
    let handle = worker.handle();
    let alerts = handle.alerts();
    assert_eq!((alerts.len(), alerts[&("owner", "an outage".to_owned())].items), (1, 3));
    assert_eq!(handle.waiting("scripted", 2).unwrap().reason, waits::observers(2));
}

/// An item that is set aside raises an alert and is retried only every ten minutes. The other items
/// continue.
#[tokio::test(start_paused = true)]
async fn an_item_that_always_fails_is_set_aside() {
    let panics_or_continues = |item, step| match (item, step) {
        (3, _) => panic!("a bug that affects one item"),
        (_, 1..100) => Ok(Next::Continue),
        _ => Ok(Next::Done),
    };
    let (worker, steps) = start(10, panics_or_continues);
    sleep(Duration::from_secs(59)).await;
    assert_eq!(steps.load(Ordering::Relaxed), 9 * 100 + MAX_FAILURES);
    let handle = worker.handle();
    let waiting = handle.waiting("scripted", 3).unwrap();
    assert!(waiting.alert.is_some());
    assert_eq!(
        waiting.reason,
        reasons::repeated_failure(reasons::step_panicked(), SET_ASIDE_INTERVAL)
    );
    assert_eq!((handle.all_waiting().len(), handle.alerts().len()), (1, 1));
    assert_eq!(handle.steps()[&("scripted", "failed")], u64::from(MAX_FAILURES));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_item_is_woken_at_most_ten_times_a_second() {
    let (worker, steps) = start(1, |_, _| Ok(Next::Wait(StateReason::new(waits::signer()))));
    sleep(Duration::from_secs(1)).await;
    assert_eq!(steps.load(Ordering::Relaxed), 1);
    for _ in 0..1000 {
        worker.handle().notify(Wakeup::Signers);
        sleep(Duration::from_millis(1)).await;
    }
    let steps = steps.load(Ordering::Relaxed);
    assert!((10..=12).contains(&steps), "{steps}");
    assert_eq!(worker.handle().waiting("scripted", 0).unwrap().reason, waits::signer());
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_when_its_time_comes() {
    let wait = |_, step| match step {
        1 => Ok(Next::Wait(
            StateReason::new(waits::time_lock()).until(Timestamp::from_micros(150_000_000)),
        )),
        _ => Ok(Next::Wait(StateReason::new(waits::signer()))),
    };
    let (_worker, steps) = start(1, wait);
    sleep(Duration::from_secs(149)).await;
    assert_eq!(steps.load(Ordering::Relaxed), 1);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(steps.load(Ordering::Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn polling_continues_when_the_clock_is_set_back() {
    AHEAD_S.set(7_200);
    let (_worker, steps) = start(1, |_, step| {
        let until = clock().plus_seconds(10);
        // The second correction comes during a step.
        if step == 2 {
            AHEAD_S.set(0);
        }
        Ok(Next::Wait(StateReason::new(waits::signer()).until(until)))
    });
    sleep(Duration::from_secs(5)).await;
    AHEAD_S.set(3_600);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(steps.load(Ordering::Relaxed), 4);
}

#[tokio::test(start_paused = true)]
async fn a_clock_step_neither_opens_nor_delays_an_outage_alert() {
    AHEAD_S.set(3_600);
    let (worker, _) = start(1, |_, _| unavailable());
    sleep(Duration::from_secs(1)).await;
    AHEAD_S.set(7_200);
    assert!(worker.handle().alerts().is_empty());
    AHEAD_S.set(0);
    sleep(UNAVAILABLE_ALERT_AFTER).await;
    assert_eq!(worker.handle().alerts().len(), 1);
}

/// A wait whose alert opens after an hour.
fn delayed_wait() -> StateReason {
    StateReason::new(waits::observers(2)).alert(Role::Compliance).delayed(Duration::from_hours(1))
}

#[tokio::test(start_paused = true)]
async fn a_delayed_alert_opens_only_after_its_delay() {
    let (worker, _) = start(1, |_, _| Ok(Next::Wait(delayed_wait())));
    sleep(Duration::from_mins(58)).await;
    assert_eq!(worker.handle().waiting("scripted", 0).unwrap().reason, waits::observers(2));
    assert!(worker.handle().alerts().is_empty());
    sleep(Duration::from_mins(4)).await;
    assert_eq!(worker.handle().alerts().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_routine_wait_gets_a_next_step_once_it_is_overdue() {
    let (worker, _) =
        start(1, |_, _| Ok(Next::Wait(StateReason { reason: waits::signer(), ..delayed_wait() })));
    sleep(Duration::from_mins(58)).await;
    assert_eq!(worker.handle().waiting("scripted", 0).unwrap().reason, waits::signer());
    sleep(Duration::from_mins(4)).await;
    let (_, alert) = worker.handle().alerts().pop_first().unwrap();
    assert_eq!(alert.reason, reasons::prolonged_wait(&waits::signer(), Duration::from_hours(1)));
}

#[tokio::test(start_paused = true)]
async fn another_wait_starts_the_delay_of_an_alert_again() {
    // A waiting item has a step each minute, so the other wait comes after half an hour.
    let interrupted = |_, step| match step {
        31 => Ok(Next::Wait(StateReason::new(waits::signer()))),
        _ => Ok(Next::Wait(delayed_wait())),
    };
    let (worker, _) = start(1, interrupted);
    sleep(Duration::from_mins(70)).await;
    assert!(worker.handle().alerts().is_empty());
    sleep(Duration::from_mins(25)).await;
    assert_eq!(worker.handle().alerts().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_alert_reopens_for_another_action_but_not_for_other_parameters() {
    let (worker, _) = start(1, |_, step| {
        let reason = if step < 10 { waits::observers(step) } else { waits::frozen() };
        Ok(Next::Wait(StateReason::new(reason).alert(Role::SecurityOfficer)))
    });
    let alert = || worker.handle().alerts().pop_first().unwrap().1;
    sleep(Duration::from_secs(1)).await;
    let first = alert();
    sleep(Duration::from_mins(5)).await;
    assert_ne!(alert().reason, first.reason);
    assert_eq!(alert().since, first.since);
    sleep(Duration::from_mins(10)).await;
    assert!(alert().since > first.since);
}

/// A step of an even item never returns.
struct Hanging(Arc<AtomicU32>);

impl Job for Hanging {
    const NAME: &'static str = "hanging";
    const CONCURRENCY: usize = 4;
    type Item = u32;
    type Scratch = ();

    fn items(&self) -> Vec<u32> {
        (0..1000).collect()
    }
    fn woken_by(&self, _: Wakeup) -> Vec<u32> {
        vec![]
    }
    fn dependency(&self, item: &u32) -> String {
        (item % 2).to_string()
    }
    async fn step(&self, item: &u32, (): &mut ()) -> Result<Next, StepError> {
        if item.is_multiple_of(2) {
            std::future::pending::<()>().await;
        }
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(Next::Done)
    }
}

#[tokio::test(start_paused = true)]
async fn a_hanging_service_does_not_delay_the_items_of_others() {
    let mut worker = worker();
    let done = Arc::new(AtomicU32::new(0));
    worker.start(Hanging(Arc::clone(&done)));
    sleep(Duration::from_millis(1)).await;
    assert_eq!(done.load(Ordering::Relaxed), 500);
    sleep(Duration::from_secs(31)).await;
    let waiting = worker.handle().all_waiting();
    assert_eq!(waiting.len(), 4, "the first four have timed out");
    assert!(
        waiting
            .values()
            .all(|waiting| waiting.reason == reasons::step_timed_out(Hanging::STEP_TIMEOUT))
    );
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn only_a_corrupt_log_ends_the_process() {
    let corrupt = |item, _| match item {
        0 => Err(StepError::Corrupt("entry 7 is corrupt".to_owned())),
        _ => unavailable(),
    };
    let (worker, _) = start(2, corrupt);
    let handle = worker.handle();
    assert_eq!(handle.failed().await, "entry 7 is corrupt");
    handle.fail("a later reason".to_owned());
    assert_eq!(handle.fatal_error().unwrap(), "entry 7 is corrupt");
}
