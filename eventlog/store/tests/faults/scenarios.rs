//! Faults that the histories found, as separate tests, and the simplest cases.

use std::sync::Arc;

use strongroom_store::{AppendError, AppendLog, OpenError, ReadLog, SqliteLog, StoreOptions};
use strongroom_store_testkit::BlockingLog as _;
use strongroom_store_testkit::append_after;
use tempfile::TempDir;

use crate::disk::{End, Fault};
use crate::vfs::Host;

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

    /// The log is dropped after its host ended, so later writes are lost.
    fn end(&self, log: SqliteLog, end: End) {
        self.host.restart(end, Vec::new());
        drop(log);
    }
}

impl Drop for Setup {
    fn drop(&mut self) {
        self.host.scrap();
    }
}

#[test]
fn a_failed_sync_stops_the_log_for_good() {
    let setup = Setup::new();
    let log = setup.open();
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.arm(Fault::SyncFails { at: 1, forgotten: true });
    for _ in 0..3 {
        // The disk works again at the second sync, but the log doesn't try.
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

/// SQLite reports "wal" before it commits the change, which is the first sync of a new log.
#[test]
fn a_log_that_could_not_be_made_write_ahead_is_not_served() {
    for forgotten in [true, false] {
        let setup = Setup::new();
        setup.arm(Fault::SyncFails { at: 1, forgotten });
        let refused = setup.host.open(&StoreOptions::default()).map(|_| ());
        assert!(matches!(refused, Err(OpenError::Unavailable(_))), "{refused:?}");
        // No call has this number, so nothing fails from now on.
        setup.arm(Fault::Kill { at: u64::MAX });
        let log = setup.open();
        log.append_blocking(append_after(log.head(), &["a"])).unwrap();
        setup.end(log, End::PowerCut);
        assert_eq!(setup.open().head().position.get(), 1);
    }
}

/// After the restart the system shows the commit whose sync failed, but will never write it.
#[test]
fn commits_after_a_forgotten_one_survive() {
    let setup = Setup::new();
    let log = setup.open();
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.arm(Fault::SyncFails { at: 1, forgotten: true });
    log.append_blocking(append_after(log.head(), &["b"])).unwrap_err();
    setup.end(log, End::Kill);
    let log = setup.open();
    let shown = log.head().position.get();
    assert_eq!(shown, 2, "the system still shows it");
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.end(log, End::PowerCut);
    let log = setup.open();
    assert_eq!(log.head().position.get(), 3);
    assert_eq!(log.verify_all().unwrap(), log.head());
}

/// After the restart the log shows the commit whose sync failed, so it must be durable.
#[test]
fn what_a_restart_shows_is_durable() {
    let setup = Setup::new();
    let log = setup.open();
    log.append_blocking(append_after(log.head(), &["a"])).unwrap();
    setup.arm(Fault::SyncFails { at: 1, forgotten: true });
    log.append_blocking(append_after(log.head(), &["b"])).unwrap_err();
    setup.end(log, End::Kill);
    let log = setup.open();
    assert_eq!(log.head().position.get(), 2);
    // Nothing is appended, so no later sync makes it durable.
    setup.end(log, End::PowerCut);
    assert_eq!(setup.open().head().position.get(), 2);
}
