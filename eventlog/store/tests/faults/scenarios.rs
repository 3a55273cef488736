//! Hand-written disk fault scenarios: the simplest cases, and regression tests for bugs that the
//! randomized simulation found.

use std::sync::Arc;

use strongroom_store::{AppendError, AppendLog, OpenError, ReadLog, SqliteLog, StoreOptions};
use strongroom_store_testkit::BlockingLog as _;
use strongroom_store_testkit::append_after;
use tempfile::TempDir;

use crate::disk::{End, Fault};
use crate::vfs::Host;

/// A simulated host with one log.
struct Setup {
    host: Arc<Host>,
    _directory: TempDir,
}

impl Setup {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let host = Host::new(directory.path().to_str().unwrap(), 1);
        Self { host, _directory: directory }
    }

    fn open(&self) -> SqliteLog {
        self.host.open(&StoreOptions::default()).unwrap()
    }

    fn arm(&self, fault: Fault) {
        self.host.disk().arm(vec![fault]);
    }

    /// Crashes and restarts the host. The log is dropped only afterwards, so it cannot flush
    /// anything on close.
    fn end(&self, log: SqliteLog, end: End) {
        self.host.restart(end, Vec::new());
        drop(log);
    }
}

impl Drop for Setup {
    fn drop(&mut self) {
        self.host.unregister();
    }
}

#[test]
fn a_failed_sync_stops_the_log_permanently() {
    let setup = Setup::new();
    let log = setup.open();
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.arm(Fault::SyncFails { at: 1, drops_dirty: true });
    for _ in 0..3 {
        // Later syncs would succeed, but the log must not retry.
        let refused = log.append_blocking(append_after(log.head(), &["a"]));
        assert!(matches!(refused, Err(AppendError::Stopped { .. })), "{refused:?}");
    }
    assert!(log.stop_reason().unwrap().contains("disk I/O error"), "{:?}", log.stop_reason());
    assert_eq!(log.head().position.get(), 1);
}

#[test]
fn a_full_disk_stops_the_log_and_loses_nothing() {
    let setup = Setup::new();
    let log = setup.open();
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    let used = setup.host.disk().used();
    setup.arm(Fault::Full { bytes: used + 100 });
    let refused = log.append_blocking(append_after(log.head(), &["a"]));
    assert!(matches!(refused, Err(AppendError::Stopped { .. })), "{refused:?}");
    assert!(log.stop_reason().unwrap().contains("full"), "{:?}", log.stop_reason());
    setup.end(log, End::Kill);
    let log = setup.open();
    assert_eq!(log.head().position.get(), 1);
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    assert_eq!(log.verify_all().unwrap(), log.head());
}

/// SQLite reports journal mode "wal" before it commits that change, in a new log's first sync. If
/// that sync fails, opening must fail.
#[test]
fn opening_fails_if_wal_mode_cannot_be_persisted() {
    for drops_dirty in [true, false] {
        let setup = Setup::new();
        setup.arm(Fault::SyncFails { at: 1, drops_dirty });
        let refused = setup.host.open(&StoreOptions::default()).map(|_| ());
        assert!(matches!(refused, Err(OpenError::Unavailable(_))), "{refused:?}");
        // This fault is never reached, so it disarms the previous one.
        setup.arm(Fault::Kill { at: u64::MAX });
        let log = setup.open();
        log.append_blocking(append_after(log.head(), &["a"])).unwrap();
        setup.end(log, End::PowerCut);
        assert_eq!(setup.open().head().position.get(), 1);
    }
}

/// After a process restart, the OS cache still holds the commit whose sync failed, but the OS will
/// never write it. Later commits that build on it must survive a power cut anyway.
#[test]
fn commits_after_a_failed_sync_survive_a_power_cut() {
    let setup = Setup::new();
    let log = setup.open();
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.arm(Fault::SyncFails { at: 1, drops_dirty: true });
    log.append_blocking(append_after(log.head(), &["b"])).unwrap_err();
    setup.end(log, End::Kill);
    let log = setup.open();
    let shown = log.head().position.get();
    assert_eq!(shown, 2, "the OS cache still holds the commit");
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.end(log, End::PowerCut);
    let log = setup.open();
    assert_eq!(log.head().position.get(), 3);
    assert_eq!(log.verify_all().unwrap(), log.head());
}

/// A commit whose sync failed is visible after a process restart, so reopening must make it
/// durable.
#[test]
fn entries_visible_after_a_restart_are_durable() {
    let setup = Setup::new();
    let log = setup.open();
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.arm(Fault::SyncFails { at: 1, drops_dirty: true });
    log.append_blocking(append_after(log.head(), &["b"])).unwrap_err();
    setup.end(log, End::Kill);
    let log = setup.open();
    assert_eq!(log.head().position.get(), 2);
    // Append nothing, so that no later sync can persist it.
    setup.end(log, End::PowerCut);
    assert_eq!(setup.open().head().position.get(), 2);
}
