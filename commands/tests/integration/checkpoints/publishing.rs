//! Tests the checkpoint publisher. In each round, it signs a checkpoint of the log and asks every
//! witness to cosign it. Jobs wait until enough witnesses have cosigned a checkpoint that covers
//! their entry. Many tests make one of the three witnesses silent, slow or malicious, and the
//! others must be enough.
//!
//! The second argument of `wait_until_witnessed` is how many witnesses any two checkpoints must
//! have in common. Here 1 means that two of the three must cosign, and 2, for a key that two
//! signers use together, that all three must.

use super::publisher::{PublisherParts, append, on_demand};
use super::witness::Behavior;
use std::time::Duration;
use strongroom_chains_testkit::signing::{compressed_key, generator_key, prove_possession};
use strongroom_commands::{
    checkpoints::{CheckpointSettings, Witness as _},
    reasons,
};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::{Bytes, Network, Reason, key::Protocol, reason::ReasonParam, wallet::Tier};
use strongroom_domain_testkit::{
    builders::confirm_key,
    names::{LOG, signer},
};
use strongroom_eventlog::{Digest, TreeHead};
use strongroom_store::tree_head;

/// Returns settings with a short interval between rounds, so that callers get fresh cosignatures
/// quickly.
fn often() -> CheckpointSettings {
    CheckpointSettings { every: Duration::from_millis(10), ..on_demand() }
}

/// For tests that wait out a timeout. A round must still succeed within it on a busy machine.
const SHORT_TIMEOUT: Duration = Duration::from_secs(3);

#[tokio::test]
async fn a_majority_of_the_witnesses_is_enough_and_fewer_are_not() {
    let parts = PublisherParts::new().await;
    let publisher =
        parts.publish(CheckpointSettings { witness_timeout: SHORT_TIMEOUT, ..on_demand() });
    parts.witnesses[0].set_behavior(Behavior::Unreachable);
    let position = append(&parts.bus).await;
    publisher.wait_until_witnessed(position, 1).await.unwrap();
    let shown = parts.checkpoint_cache.newest().unwrap();
    assert_eq!((shown.head.size, shown.cosigners.len()), (position, 2));
    parts.witnesses[1].set_behavior(Behavior::Unreachable);
    let next = append(&parts.bus).await;
    let unwitnessed = publisher.wait_until_witnessed(next, 1).await.unwrap_err();
    assert_witnesses_unreachable(&unwitnessed.reason, 1, 2);
    assert_eq!(parts.checkpoint_cache.size(), position, "what counted before still does");
    let health = publisher.health();
    assert!(health.failed > 0 && health.trouble.is_some(), "{health:?}");
    assert_eq!(health.silent.len(), 2);
    // The publisher retries automatically.
    parts.witnesses[1].set_behavior(Behavior::Honest);
    parts.changes.send_modify(|count| *count += 1);
    parts.wait_until_shown(|shown| shown.head.size == next).await;
    publisher.wait_until_witnessed(next, 1).await.unwrap();
    while publisher.health().trouble.is_some() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_key_with_threshold_two_needs_one_more_witness() {
    let parts = PublisherParts::new().await;
    let publisher =
        parts.publish(CheckpointSettings { witness_timeout: SHORT_TIMEOUT, ..on_demand() });
    parts.witnesses[0].set_behavior(Behavior::Unreachable);
    let position = append(&parts.bus).await;
    publisher.wait_until_witnessed(position, 1).await.unwrap();
    let unwitnessed = publisher.wait_until_witnessed(position, 2).await.unwrap_err();
    assert_witnesses_unreachable(&unwitnessed.reason, 2, 3);
    drop(publisher);
    let publisher = parts.publish(often());
    parts.witnesses[0].set_behavior(Behavior::Honest);
    publisher.wait_until_witnessed(position, 2).await.unwrap();
}

/// This needs no new entry. An idle log triggers no rounds.
#[tokio::test]
async fn a_checkpoint_that_is_too_old_for_a_request_is_cosigned_again() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(often());
    let set_back =
        |seconds| parts.witnesses.iter().for_each(|witness| witness.set_clock_back(seconds));
    set_back(3_000);
    let position = append(&parts.bus).await;
    let old = publisher.publish(position).await.unwrap();
    let signed = parts.keys.signature_count();
    set_back(0);
    publisher.wait_until_witnessed(position, 2).await.unwrap();
    let newest = parts.checkpoint_cache.newest().unwrap();
    assert_eq!((newest.head, parts.bus.log().head().position.get()), (old.head, position));
    assert!(parts.keys.signature_count() > signed);
    tokio::time::pause();
    let idle = || tokio::time::sleep(Duration::from_mins(30));
    // Lets any running round finish.
    idle().await;
    let signed = parts.keys.signature_count();
    idle().await;
    assert_eq!(parts.keys.signature_count(), signed);
}

#[tokio::test]
async fn all_waiting_callers_share_a_round() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    for witness in &parts.witnesses {
        witness.set_responding(false);
    }
    let mut waiting = Vec::new();
    for _ in 0..50 {
        let publisher = publisher.clone();
        let position = append(&parts.bus).await;
        waiting
            .push(tokio::spawn(async move { publisher.wait_until_witnessed(position, 1).await }));
    }
    for witness in &parts.witnesses {
        witness.set_responding(true);
    }
    for wait_until_witnessed in waiting {
        wait_until_witnessed.await.unwrap().unwrap();
    }
    // One round was running when they arrived, and they share the next.
    assert!(parts.keys.signature_count() <= 3, "{} rounds", parts.keys.signature_count());
}

#[tokio::test]
async fn a_checkpoint_is_made_after_a_time_or_a_number_of_entries() {
    let parts = PublisherParts::new().await;
    let publisher =
        parts.publish(CheckpointSettings { every: Duration::from_millis(20), ..on_demand() });
    let position = append(&parts.bus).await;
    parts.wait_until_shown(|shown| shown.head.size == position).await;
    drop(publisher);
    let every = Duration::from_millis(100) * 1000;
    let _publisher = parts.publish(CheckpointSettings { entries: 3, every, ..on_demand() });
    for _ in 0..2 {
        append(&parts.bus).await;
    }
    let third = append(&parts.bus).await;
    tokio::time::pause();
    parts.wait_until_shown(|shown| shown.head.size == third).await;
}

#[tokio::test]
async fn a_witness_that_cosigned_another_size_gets_a_proof_from_there() {
    let parts = PublisherParts::new().await;
    let log = parts.bus.log();
    let early = tree_head(log.as_ref(), 1).await.unwrap();
    for witness in &parts.witnesses {
        witness.has_cosigned(early);
    }
    let position = append(&parts.bus).await;
    let publisher = parts.publish(on_demand());
    publisher.wait_until_witnessed(position, 1).await.unwrap();
    let head = tree_head(log.as_ref(), position).await.unwrap();
    parts.wait_until_shown(|shown| shown.cosigners.len() == 3).await;
    for witness in &parts.witnesses {
        assert_eq!((witness.last(), witness.request_count()), (Some(head), 2));
    }
    // Now the server knows the size that the witness cosigned.
    publisher.wait_until_witnessed(append(&parts.bus).await, 1).await.unwrap();
    parts
        .wait_until_shown(|shown| shown.head.size == position + 1 && shown.cosigners.len() == 3)
        .await;
    assert!(parts.witnesses.iter().all(|witness| witness.request_count() == 3));
}

#[tokio::test]
async fn a_witness_that_is_ahead_of_the_log_raises_an_alert() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    let further = TreeHead { size: 1000, root: Digest([9; 32]) };
    parts.witnesses[2].has_cosigned(further);
    publisher.wait_until_witnessed(append(&parts.bus).await, 1).await.unwrap();
    let alert = loop {
        if let Some((_, alert)) = publisher.worker.handle().alerts().pop_first() {
            break alert;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(alert.reason.root_cause().code(), "witness_ahead_of_log");
    let name = publisher.health().forks.pop_first().unwrap();
    let shown = parts.checkpoint_cache.newest().unwrap();
    assert!(
        shown.cosigners.iter().all(|cosigner| cosigner.name.as_str() != name),
        "the others are enough"
    );
}

/// Even if the other witnesses form a quorum.
#[tokio::test]
async fn a_silent_witness_is_reported_until_it_is_back() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(often());
    parts.witnesses[0].set_behavior(Behavior::Unreachable);
    publisher.wait_until_witnessed(append(&parts.bus).await, 1).await.unwrap();
    let item = format!("witness {}", parts.witnesses[0].name());
    let reported = async |expected: bool| {
        let worker = publisher.worker.handle();
        while worker.waiting("checkpoints", &item).is_some() != expected {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::time::pause();
    tokio::time::timeout(Duration::from_mins(5), reported(true)).await.unwrap();
    // There is no new entry for the witness to cosign.
    parts.witnesses[0].set_behavior(Behavior::Honest);
    tokio::time::timeout(Duration::from_mins(5), reported(false)).await.unwrap();
}

/// Other outages raise an alert only after ten minutes.
#[tokio::test]
async fn too_few_witnesses_soon_raise_an_alert() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(CheckpointSettings { witness_timeout: SHORT_TIMEOUT, ..often() });
    parts.witnesses[0].set_behavior(Behavior::Unreachable);
    parts.witnesses[1].set_behavior(Behavior::Unreachable);
    publisher.wait_until_witnessed(append(&parts.bus).await, 1).await.unwrap_err();
    let subject = ("checkpoints", "all withdrawals".to_owned());
    let is_open = || publisher.worker.handle().alerts().contains_key(&subject);
    assert!(!is_open());
    let becomes = async |expected: bool| {
        while is_open() != expected {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::time::pause();
    tokio::time::timeout(Duration::from_mins(2), becomes(true)).await.unwrap();
    parts.witnesses[0].set_behavior(Behavior::Honest);
    tokio::time::timeout(Duration::from_mins(5), becomes(false)).await.unwrap();
}

#[tokio::test]
async fn a_false_cosignature_does_not_count() {
    let parts = PublisherParts::new().await;
    let publisher =
        parts.publish(CheckpointSettings { witness_timeout: SHORT_TIMEOUT, ..on_demand() });
    parts.witnesses[0].set_behavior(Behavior::WrongKey);
    parts.witnesses[1].set_behavior(Behavior::Unreachable);
    let position = append(&parts.bus).await;
    publisher.wait_until_witnessed(position, 1).await.unwrap_err();
    assert_eq!(parts.checkpoint_cache.size(), 0);
    parts.witnesses[1].set_behavior(Behavior::Honest);
    publisher.wait_until_witnessed(position, 1).await.unwrap();
    let shown = parts.checkpoint_cache.newest().unwrap();
    assert_eq!(shown.cosigners.len(), 2, "the others' cosignatures still count");
}

#[tokio::test]
async fn the_cosignature_of_a_slow_witness_is_added_later() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    parts.witnesses[0].set_responding(false);
    let first = append(&parts.bus).await;
    publisher.wait_until_witnessed(first, 1).await.unwrap();
    assert_eq!(parts.checkpoint_cache.newest().unwrap().cosigners.len(), 2);
    parts.witnesses[0].set_responding(true);
    let shown = parts.wait_until_shown(|shown| shown.cosigners.len() == 3).await;
    assert_eq!(shown.head.size, first);
    // It is sent only the latest checkpoint, not the rounds that it missed.
    parts.witnesses[0].set_responding(false);
    let mut last = first;
    for _ in 0..5 {
        last = append(&parts.bus).await;
        publisher.wait_until_witnessed(last, 1).await.unwrap();
    }
    let before = parts.witnesses[0].request_count();
    parts.witnesses[0].set_responding(true);
    parts.wait_until_shown(|shown| shown.head.size == last && shown.cosigners.len() == 3).await;
    assert!(
        parts.witnesses[0].request_count() <= before + 2,
        "{}",
        parts.witnesses[0].request_count()
    );
}

#[tokio::test]
async fn a_caller_does_not_wait_for_an_entry_that_does_not_exist() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    let position = append(&parts.bus).await;
    let reason = publisher.wait_until_witnessed(position + 1, 1).await.unwrap_err().reason;
    assert_eq!(reason, reasons::position_past_log_end(position));
}

#[tokio::test]
async fn a_witness_with_many_signatures_leaves_room_for_the_others() {
    let parts = PublisherParts::new().await;
    let publisher = parts
        .publish(CheckpointSettings { witness_timeout: Duration::from_secs(5), ..on_demand() });
    parts.witnesses[0].set_behavior(Behavior::Flooding);
    for slow in &parts.witnesses[1..] {
        slow.set_responding(false);
    }
    let position = append(&parts.bus).await;
    let waiting = publisher.clone();
    let first = parts.witnesses[0].clone();
    let covered = tokio::spawn(async move { waiting.wait_until_witnessed(position, 1).await });
    while first.last().is_none_or(|last| last.size < position) {
        tokio::task::yield_now().await;
    }
    for slow in &parts.witnesses[1..] {
        slow.set_responding(true);
    }
    covered.await.unwrap().unwrap();
    let shown = parts.wait_until_shown(|shown| shown.cosigners.len() == 3).await;
    // Each signature line starts with an em dash: two for the log's keys, and one per witness.
    assert_eq!(shown.text.matches('\u{2014}').count(), 2 + 3, "{}", shown.text);
}

#[test]
fn a_witness_cannot_choose_the_next_step() {
    let injected = reasons::signer_reports_corruption(reasons::response_unexpected());
    assert!(injected.next_step_template().is_some());
    for wrap in [reasons::witness_unavailable, reasons::witness_refused, reasons::witness_saw_fork]
    {
        assert_ne!(wrap(injected.clone()).next_step_template(), injected.next_step_template());
    }
}

fn assert_witnesses_unreachable(reason: &Reason, count: u64, needed: u64) {
    assert_eq!(reason.code(), "cosignatures_missing");
    assert_eq!(reason.param("count"), Some(&ReasonParam::Number(count)));
    assert_eq!(reason.param("needed"), Some(&ReasonParam::Number(needed)));
    let Some(ReasonParam::List(witnesses)) = reason.param("witnesses") else { panic!("{reason}") };
    let away = reasons::witness_unavailable(reasons::signer_reports_unavailable());
    let is_unreachable = |witness: &ReasonParam| matches!(witness, ReasonParam::Reason(cause) if cause.cause() == Some(&away));
    assert!(witnesses.iter().any(is_unreachable), "{reason}");
}

#[tokio::test]
async fn mirrors_get_the_newest_checkpoint_that_has_enough_cosignatures_for_them() {
    let parts = PublisherParts::new().await;
    let (bus, signers) = (&parts.bus, [1, 2, 3].map(signer));
    let network = Network::LITECOIN_REGTEST;
    bus.change_policy(|policy| policy.confirmations.extend([(network, 3)])).await;
    let key = bus.approve_key(Protocol::FrostSecp256k1Tr, signers.into()).await;
    for signer in signers {
        let public_key = Bytes(compressed_key(&generator_key()).into());
        bus.run(confirm_key(LOG, key, signer, public_key, Bytes::default())).await;
    }
    bus.run(prove_possession(LOG, key, Protocol::FrostSecp256k1Tr, &generator_key())).await;
    bus.create_wallet(network, key, Tier::Hot).await;
    let publisher = parts.publish(on_demand());
    let by_all = publisher.renew(3_600).await.unwrap();
    assert_eq!(by_all.cosigners.len(), 3, "the key is 3-of-3");

    parts.witnesses[0].set_behavior(Behavior::Unreachable);
    publisher.publish(append(bus).await).await.unwrap();
    tokio::time::pause();
    assert_eq!(publisher.renew(3_600).await, Some(by_all));
}
