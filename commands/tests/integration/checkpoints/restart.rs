//! The server saves its latest cosigned checkpoint on disk. On startup, `load_saved` checks the log
//! against it, so that the server never serves a restored older copy or a fork. The server also
//! saves some earlier checkpoints, which only prove the age of entries.

use super::publisher::{PublisherParts, append, on_demand, witnessed_bus};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use strongroom_commands::checkpoints::{
    CheckpointCache, LogRollbackError, load_saved, load_saved_earlier,
};
use strongroom_eventlog::{Note, NoteSignature};

#[tokio::test]
async fn a_checkpoint_is_saved_before_it_is_published() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    *parts.store.broken.lock().unwrap() = Some("the disk is full".to_owned());
    let position = append(&parts.bus).await;
    // Signers receive it anyway, because they save what they cosigned.
    publisher.wait_until_witnessed(position, 1).await.unwrap();
    assert_eq!(publisher.published(), None);
    while publisher.health().trouble.is_none() {
        tokio::task::yield_now().await;
    }
    let trouble = publisher.health().trouble.unwrap();
    assert_eq!(
        (trouble.code(), trouble.diagnostic()),
        ("checkpoint_write_failed", Some("the disk is full"))
    );
    *parts.store.broken.lock().unwrap() = None;
    let shown = publisher.publish(position).await.unwrap();
    assert!(shown.head.size >= position);
    assert_eq!(publisher.health().trouble, None);
    let kept = parts.store.kept().unwrap();
    assert!(kept.contains(&format!("\n{}\n", shown.head.size)), "{kept}");
}

#[tokio::test]
async fn a_log_that_differs_from_the_saved_checkpoint_is_not_served() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    let start = append(&parts.bus).await;
    let end = append(&parts.bus).await;
    let shown = publisher.publish(end).await.unwrap();
    drop(publisher);
    let kept = parts.store.kept().unwrap();
    let recalled = load_saved(&parts.bus, &kept).await.unwrap().unwrap();
    assert_eq!((recalled.head, &recalled.origin), (shown.head, &shown.origin));

    // An older copy of the log, one entry shorter.
    let older = witnessed_bus().await;
    assert_eq!(append(&older).await, start);
    let error = load_saved(&older, &kept).await.unwrap_err();
    let LogRollbackError::Older { end: ends, cosigned } = error else { panic!("{error}") };
    assert_eq!((ends, cosigned), (start, end));
    assert!(error.to_string().contains("strongroom-server log recover"), "{error}");

    // A copy from before a rollback, of any length. The rollback changed the name under which
    // witnesses know the log.
    let rolled_back = kept.replacen('\n', "/3\n", 1);
    let error = load_saved(&parts.bus, &rolled_back).await.unwrap_err();
    assert!(
        matches!(error, LogRollbackError::BeforeRollback { rollbacks: 0, cosigned: 3 }),
        "{error}"
    );

    // A log of the same length, with different entries.
    append(&older).await;
    let error = load_saved(&older, &kept).await.unwrap_err();
    assert!(matches!(error, LogRollbackError::Other(size) if size == end), "{error}");
}

#[tokio::test]
async fn an_altered_saved_checkpoint_is_refused() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    publisher.publish(1).await.unwrap();
    let kept = parts.store.kept().unwrap();
    let size = parts.checkpoint_cache.size();
    let other = parts.checkpoint_cache.size() + 1;
    let larger = kept.replace(&format!("\n{size}\n"), &format!("\n{other}\n"));
    for bad in [larger, String::new(), "text\n".to_owned()] {
        let error = load_saved(&parts.bus, &bad).await.unwrap_err();
        assert!(matches!(error, LogRollbackError::Corrupt(_)), "{bad}: {error}");
    }
}

/// A quorum may have changed the witnesses since. The server must still start, but doesn't publish
/// the checkpoint.
#[tokio::test]
async fn a_saved_checkpoint_that_no_longer_counts_is_only_compared() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    publisher.publish(1).await.unwrap();
    let note: Note = parts.store.kept().unwrap().parse().unwrap();
    // Both signatures of the log, and only one cosignature.
    let fewer = note.signatures().iter().take(3).map(NoteSignature::to_string);
    let short = format!("{}\n{}", note.text(), fewer.collect::<String>());
    assert_eq!(load_saved(&parts.bus, &short).await.unwrap(), None);
    let error = load_saved(&witnessed_bus().await, &short).await.unwrap_err();
    assert!(matches!(error, LogRollbackError::Other(_)), "{error}");
}

/// Otherwise a withdrawal's time lock would restart at an air-gapped signer's next offline signing
/// session.
#[tokio::test]
async fn a_restarted_server_can_still_prove_how_old_entries_are() {
    let parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    publisher.publish(1).await.unwrap();
    while parts.store.earlier.lock().unwrap().is_empty() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    drop(publisher);
    let saved = parts.store.earlier.lock().unwrap().clone();
    let earlier = load_saved_earlier(&parts.bus, &saved);
    assert_eq!(earlier.len(), 1);
    let at = earlier[0].cosigners.iter().map(|cosigner| cosigner.at).max().unwrap();
    assert_eq!(earlier[0].since, UNIX_EPOCH + Duration::from_secs(at));
    assert!(load_saved_earlier(&witnessed_bus().await, &["text".to_owned()]).is_empty());
}

#[tokio::test]
async fn a_restarted_publisher_continues_from_the_saved_checkpoint() {
    let mut parts = PublisherParts::new().await;
    let publisher = parts.publish(on_demand());
    publisher.publish(1).await.unwrap();
    drop(publisher);
    let kept = load_saved(&parts.bus, &parts.store.kept().unwrap()).await.unwrap();
    parts.checkpoint_cache = CheckpointCache::new(kept.map(Arc::new));
    let publisher = parts.publish(on_demand());
    let signed = parts.keys.signature_count();
    publisher.wait_until_witnessed(1, 1).await.unwrap();
    assert!(publisher.published().is_some());
    assert_eq!(parts.keys.signature_count(), signed, "it is covered already");
    let position = append(&parts.bus).await;
    publisher.wait_until_witnessed(position, 1).await.unwrap();
    assert_eq!(parts.checkpoint_cache.size(), position);
}
