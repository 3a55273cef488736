//! Concurrent requests, overload, and a second writer on the same log. The bus derives its state
//! from its own decisions, so it must stop as soon as another writer has appended an entry.

use super::*;
use futures::future::join_all;
use strongroom_commands::bus::{LoadError, MAX_PENDING};
use strongroom_commands_testkit::TestWallet;
use strongroom_domain_testkit::ledger::encode_entry;
use uuid::Uuid;

#[tokio::test(flavor = "multi_thread")]
async fn simultaneous_requests_never_overdraw_an_account() {
    for (_directory, log) in [(None, memory()), {
        let (directory, log) = sqlite();
        (Some(directory), log)
    }] {
        let (bus, wallet) = funded(log, 10 * (50 + MAX_FEE) + 1).await;
        let racing = (0..64).map(|_| {
            let bus = bus.clone();
            let request = withdrawal(&wallet, 50);
            tokio::spawn(async move { bus.execute(request).await })
        });
        let mut granted = 0;
        for response in join_all(racing).await {
            match response.unwrap() {
                Ok(_) => granted += 1,
                Err(error) => assert_eq!(refused_by(&error), "account_overdraw"),
            }
        }
        assert_eq!((granted, available(&bus, &wallet)), (10, 1));
        assert_replays(&bus).await;
    }
}

#[tokio::test]
async fn the_bus_responds_only_when_events_are_durable() {
    let (_directory, log) = sqlite();
    let (bus, wallet) = funded(log, 100_000).await;
    let responses = join_all((0..32).map(|_| async {
        let outcome = bus.execute(withdrawal(&wallet, 50)).await.unwrap();
        let position = outcome.position.unwrap();
        assert!(bus.log().head().position.get() >= position);
        position
    }));
    let positions = responses.await;
    assert!(positions.is_sorted(), "the order of decisions is the order of appends: {positions:?}");
}

#[tokio::test]
async fn a_command_is_executed_even_if_its_caller_stops_waiting() {
    let (_directory, log) = sqlite();
    let (bus, wallet) = funded(log, 100_000).await;
    let mut gone = Box::pin(bus.execute(withdrawal(&wallet, 50)));
    assert!(futures::poll!(&mut gone).is_pending());
    drop(gone);
    bus.execute(withdrawal(&wallet, 60)).await.unwrap();
    assert_eq!(available(&bus, &wallet), 100_000 - 50 - 60 - 2 * MAX_FEE);
    assert_replays(&bus).await;
}

/// Runs on one thread, so that no append finishes between two polls.
/// The bus still executes the commands that it has accepted.
#[tokio::test]
async fn an_overloaded_bus_refuses_only_new_commands() {
    let (bus, wallet) = funded(memory(), 100_000_000).await;
    let mut accepted = Vec::new();
    for _ in 0..MAX_PENDING {
        let mut execution = Box::pin(bus.execute(withdrawal(&wallet, 1)));
        assert!(futures::poll!(&mut execution).is_pending());
        accepted.push(execution);
    }
    let refused = bus.execute(withdrawal(&wallet, 1)).await.unwrap_err();
    assert!(matches!(refused, CommandError::Unavailable { .. }), "{refused}");
    // Callers that stop waiting free no permits, because their appends continue.
    accepted.truncate(MAX_PENDING / 2);
    let refused = bus.execute(withdrawal(&wallet, 1)).await.unwrap_err();
    assert!(matches!(refused, CommandError::Unavailable { .. }), "{refused}");
    for outcome in join_all(accepted).await {
        outcome.unwrap();
    }
    bus.execute(withdrawal(&wallet, 1)).await.unwrap();
    let spent = (u128::try_from(MAX_PENDING).unwrap() + 1) * (1 + MAX_FEE);
    assert_eq!(available(&bus, &wallet), 100_000_000 - spent);
    assert_replays(&bus).await;
}

/// Executes a command through a second writer, without the bus's knowledge.
async fn execute_behind(bus: &Bus, command: Command) {
    reopen(bus).await.run(command).await;
}

async fn reach_signer_behind(bus: &Bus) {
    execute_behind(bus, reach_signer(bus)).await;
}

async fn assert_stopped(bus: &Bus, wallet: &TestWallet) {
    for _ in 0..2 {
        let error = bus.execute(withdrawal(wallet, 50)).await.unwrap_err();
        let CommandError::Stopped { reason } = error else { panic!("{error}") };
        assert!(reason.contains("but the log ends with entry"), "{reason}");
    }
}

#[tokio::test]
async fn a_decision_on_another_writers_entry_stops_the_bus() {
    let (bus, wallet) = funded(memory(), 100_000).await;
    let request = withdrawal(&wallet, 10);
    bus.execute(request.clone()).await.unwrap();
    // Canceling voids the hold, so the account has more available than the bus's state shows.
    let proposal = proposal_of(&request);
    execute_behind(&bus, Command::CancelProposal { proposal, user: INITIATOR }).await;
    let head = bus.log().head();
    assert_stopped(&bus, &wallet).await;
    assert_eq!(bus.log().head(), head, "nothing is appended any more");
    // After a restart, the bus has the log's state.
    let reopened = reopen(&bus).await;
    assert_eq!(available(&reopened, &wallet), 100_000);
    reopened.execute(withdrawal(&wallet, 50)).await.unwrap();
}

#[tokio::test]
async fn any_entry_of_another_writer_stops_the_bus() {
    let (bus, wallet) = funded(memory(), 100_000).await;
    reach_signer_behind(&bus).await;
    assert_stopped(&bus, &wallet).await;
    reopen(&bus).await.execute(withdrawal(&wallet, 50)).await.unwrap();
}

#[tokio::test]
async fn running_requests_fail_when_the_bus_stops() {
    let (bus, wallet) = funded(memory(), 100_000).await;
    reach_signer_behind(&bus).await;
    let head = bus.log().head();
    let responses = join_all((0..16).map(|_| bus.execute(withdrawal(&wallet, 50)))).await;
    for response in responses {
        assert!(matches!(response, Err(CommandError::Stopped { .. })), "{response:?}");
    }
    assert_stopped(&bus, &wallet).await;
    assert_eq!(bus.log().head(), head, "each entry names one that the log doesn't have");
}

/// Appends an entry with an event that doesn't follow from its command, and returns the error with
/// which a bus refuses to open the log.
async fn refused_with(bus: &Bus, event: &str) -> String {
    let last = bus.log().head();
    let payload = format!("[\"open_reserves\",{event}]").into_bytes();
    let entries = vec![encode_entry(last, bus.now(), "stranger", payload)];
    bus.log().append(Append { entries, idempotency: None }).await.unwrap();
    let opened = Bus::open(bus.log(), clock).await.map(drop);
    let Err(LoadError::Unreadable { position, reason }) = opened else { panic!("{opened:?}") };
    assert_eq!(position, bus.log().head().position.get());
    reason
}

#[tokio::test]
async fn a_log_that_cannot_be_applied_is_not_served() {
    let (bus, wallet) = funded(memory(), 1000).await;
    let account = wallet.account;
    let transfer = Uuid::now_v7();
    let event =
        format!("[\"account-{account}\",\"account.hold_voided\",{{\"transfer\":\"{transfer}\"}}]");
    let reason = refused_with(&bus, &event).await;
    assert!(reason.contains("the log is corrupt"), "{reason}");
}

/// For example, after a downgrade.
#[tokio::test]
async fn a_log_with_an_event_of_a_newer_build_is_not_served() {
    let (bus, _) = funded(memory(), 1000).await;
    let reason = refused_with(&bus, r#"["governance","governance.amended",{}]"#).await;
    let newer = "unknown event type governance.amended";
    assert!(reason.contains(newer), "{reason}");
}
