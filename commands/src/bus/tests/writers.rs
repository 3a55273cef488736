//! Simultaneous requests, too many requests, and a second writer on the same log. The bus computes its state from its
//! own decisions, so it must stop once somebody else has appended an entry.

use super::*;
use futures::future::join_all;
use strongroom_domain::{Actor, Command};
use strongroom_eventlog::{EntryRef, Payload, export::Pair};
use uuid::Uuid;

#[tokio::test(flavor = "multi_thread")]
async fn simultaneous_requests_never_overdraw_an_account() {
    for (_folder, log) in [(None, memory()), {
        let (folder, log) = sqlite();
        (Some(folder), log)
    }] {
        let institution = Institution::with_funds(log, 10 * (50 + FEE_CAP) + 1).await;
        let racing = (0..64).map(|_| {
            let bus = institution.bus.clone();
            let request = institution.transfer(50);
            tokio::spawn(async move { bus.execute(request).await })
        });
        let mut granted = 0;
        for answer in join_all(racing).await {
            match answer.unwrap() {
                Ok(_) => granted += 1,
                Err(error) => assert_eq!(refused_by(&error), "account-overdraw"),
            }
        }
        assert_eq!((granted, institution.available(&institution.bus)), (10, 1));
        assert_replays(&institution).await;
    }
}

#[tokio::test]
async fn the_bus_answers_only_when_events_are_durable() {
    let (_folder, log) = sqlite();
    let institution = Institution::with_funds(log, 100_000).await;
    let bus = &institution.bus;
    let answers = join_all((0..32).map(|_| async {
        let outcome = bus.execute(institution.transfer(50)).await.unwrap();
        let position = outcome.position.unwrap();
        assert!(institution.log.head().position.get() >= position);
        position
    }));
    let positions = answers.await;
    assert!(positions.is_sorted(), "the order of decisions is the order of appends: {positions:?}");
}

#[tokio::test]
async fn a_command_is_executed_even_if_its_caller_stops_waiting() {
    let (_folder, log) = sqlite();
    let institution = Institution::with_funds(log, 100_000).await;
    let mut gone = Box::pin(institution.bus.execute(institution.transfer(50)));
    assert!(futures::poll!(&mut gone).is_pending());
    drop(gone);
    institution.bus.execute(institution.transfer(60)).await.unwrap();
    assert_eq!(institution.available(&institution.bus), 100_000 - 50 - 60 - 2 * FEE_CAP);
    assert_replays(&institution).await;
}

/// Runs on one thread, so that no append finishes between two polls.
/// The bus still executes the commands that it has accepted.
#[tokio::test]
async fn an_overloaded_bus_refuses_only_new_commands() {
    let institution = Institution::with_funds(memory(), 100_000_000).await;
    let mut accepted = Vec::new();
    for _ in 0..MAX_PENDING {
        let mut execution = Box::pin(institution.bus.execute(institution.transfer(1)));
        assert!(futures::poll!(&mut execution).is_pending());
        accepted.push(execution);
    }
    let refused = institution.bus.execute(institution.transfer(1)).await.unwrap_err();
    assert!(matches!(refused, CommandError::Unavailable { .. }), "{refused}");
    // Callers that stop waiting free no permits, because their appends continue.
    accepted.truncate(MAX_PENDING / 2);
    let refused = institution.bus.execute(institution.transfer(1)).await.unwrap_err();
    assert!(matches!(refused, CommandError::Unavailable { .. }), "{refused}");
    for outcome in join_all(accepted).await {
        outcome.unwrap();
    }
    institution.bus.execute(institution.transfer(1)).await.unwrap();
    let spent = (u128::try_from(MAX_PENDING).unwrap() + 1) * (1 + FEE_CAP);
    assert_eq!(institution.available(&institution.bus), 100_000_000 - spent);
    assert_replays(&institution).await;
}

/// Executes a command as another writer, which the bus doesn't know of.
async fn execute_behind(institution: &Institution, command: Command) {
    let other = institution.reopened().await;
    other.execute(Request::new(command, Actor::Worker)).await.unwrap();
}

async fn reach_signer_behind(institution: &Institution) {
    execute_behind(institution, institution.reach_signer()).await;
}

async fn assert_stopped(institution: &Institution) {
    for _ in 0..2 {
        let error = institution.bus.execute(institution.transfer(50)).await.unwrap_err();
        let CommandError::Corrupt { reason } = error else { panic!("{error}") };
        assert!(reason.contains("but the log ends with entry"), "{reason}");
    }
}

#[tokio::test]
async fn a_decision_on_another_writers_entry_stops_the_bus() {
    let institution = Institution::with_funds(memory(), 100_000).await;
    let request = institution.transfer(10);
    institution.bus.execute(request.clone()).await.unwrap();
    // Cancelling voids the hold, so the account has more than the bus believes.
    let proposal = proposal_of(&request);
    let maker = institution.maker;
    execute_behind(&institution, Command::CancelProposal { proposal, person: maker }).await;
    let head = institution.log.head();
    assert_stopped(&institution).await;
    assert_eq!(institution.log.head(), head, "nothing is appended any more");
    // After a restart the bus uses what the log says.
    let reopened = institution.reopened().await;
    assert_eq!(institution.available(&reopened), 100_000);
    reopened.execute(institution.transfer(50)).await.unwrap();
}

#[tokio::test]
async fn any_entry_of_another_writer_stops_the_bus() {
    let institution = Institution::with_funds(memory(), 100_000).await;
    reach_signer_behind(&institution).await;
    assert_stopped(&institution).await;
    institution.reopened().await.execute(institution.transfer(50)).await.unwrap();
}

#[tokio::test]
async fn running_requests_fail_when_the_bus_stops() {
    let institution = Institution::with_funds(memory(), 100_000).await;
    reach_signer_behind(&institution).await;
    let head = institution.log.head();
    let bus = &institution.bus;
    let answers = join_all((0..16).map(|_| bus.execute(institution.transfer(50)))).await;
    for answer in answers {
        assert!(matches!(answer, Err(CommandError::Corrupt { .. })), "{answer:?}");
    }
    assert_stopped(&institution).await;
    assert_eq!(institution.log.head(), head, "each entry names one that the log doesn't have");
}

/// Appends an entry with an event that doesn't follow from its command, and returns why a bus doesn't
/// open this log.
async fn refused_with(institution: &Institution, event: &str) -> String {
    let last = institution.log.head();
    let payload = format!("[\"open-reserves\",{event}]").into_bytes();
    let entry = EntryRef {
        position: last.position.next().unwrap(),
        time: institution.bus.now(),
        actor: "stranger",
        payload_root: Payload::parse(&payload).unwrap().root(),
        prev: last.leaf,
    };
    let entries = vec![Pair { entry: entry.encode().unwrap(), payload }];
    institution.log.append(Append { entries, idempotency: None }).await.unwrap();
    let opened = Bus::open(Arc::clone(&institution.log), clock).await.map(drop);
    let Err(LoadError::Unreadable { position, reason }) = opened else { panic!("{opened:?}") };
    assert_eq!(position, institution.log.head().position.get());
    reason
}

#[tokio::test]
async fn a_log_that_cannot_be_applied_is_not_served() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let account = institution.account;
    let transfer = Uuid::now_v7();
    let event =
        format!("[\"account-{account}\",\"account.hold-voided\",{{\"transfer\":\"{transfer}\"}}]");
    let reason = refused_with(&institution, &event).await;
    assert!(reason.contains("the log is damaged"), "{reason}");
}

/// For example after an update was rolled back.
#[tokio::test]
async fn a_log_with_an_event_of_a_newer_build_is_not_served() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let reason = refused_with(&institution, r#"["charter","charter.amended",{}]"#).await;
    let newer = "event charter.amended is unknown to this build: use a newer one";
    assert!(reason.contains(newer), "{reason}");
}
