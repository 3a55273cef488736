//! Why a mirror can't follow the log, or has halted. None of them is ever stored in the log.
//!
//! A mirror is a read replica that accepts only *witnessed* entries: those in a checkpoint that
//! enough witnesses have cosigned.

use strongroom_domain::{Digest, Network, Reason};

strongroom_domain::define_reasons! {
    mirror_current() = "the mirror is up to date";
    no_order_repeated() = "no order has recently repeated an external ID";
    order_repeated(repetition: &str, original: &str) =
        "order {repetition} repeats the external ID of order {original}, which an honest custody \
         server never accepts",
        next "Reject or stop it, and treat the custody server as compromised";
    scans_current() = "every network that requires them has recent scans or gate events";
    scans_stopped(networks: Vec<Network>) =
        "too few observers have recently scanned {networks}, so the log may omit deposits or reorgs",
        next "Ask the observers' operators. If their observers are running, the custody server's \
              node may be down or far behind. Otherwise the server may be withholding their scans: \
              stop trading, and treat it as compromised";
    gate_events_stopped(networks: Vec<Network>) =
        "the log has no recent event from the gate of {networks}, or a payment that the gate has \
         signed is still not a deposit",
        next "Check that the gate is running, and that the node is below its max balance. If so, the \
              custody server may be withholding payments: treat it as compromised";
    no_contradiction() = "the log has recently contradicted nothing";
    served_entries_false(cause: Reason) = "the mirror has discarded log entries: {cause}",
        next "Unless the mirror needs an upgrade, treat the custody server as compromised";

    // The mirror retries, and becomes stale if these last.
    upstream_unavailable() = "the custody server is unavailable";
    served_checkpoint_malformed() = "the custody server's checkpoint is malformed";
    served_checkpoint_unwitnessed(cause: Reason) =
        "the custody server's checkpoint isn't witnessed: {cause}";
    served_checkpoint_outdated(size: u64, own: u64) =
        "the custody server's checkpoint covers {size} entries, but the mirror already has {own}";
    served_entries_missing(size: u64, served: u64) =
        "the checkpoint covers {size} entries, but the custody server serves only {served}";
    served_entry_invalid() = "the custody server serves an entry that can't be accepted";
    served_entries_unwitnessed(size: u64) =
        "the entries that the custody server serves don't match its checkpoint of {size} entries";
    served_history_abandoned(rollback: u32) =
        "it belongs to a history without rollback {rollback}, which this mirror has accepted";
    mirror_disk_full(downloaded: u64, size: u64) =
        "the mirror's disk is nearly full after {downloaded} of the checkpoint's {size} entries";
    served_genesis_differs(served: Digest) =
        "the custody server serves another log, whose genesis hash is {served}";

    // The mirror halts.
    witnessed_fork(size: u64) = "witnesses have cosigned two different histories of {size} entries";
    served_fork(position: u64) =
        "the custody server now serves a history without the witnessed entry {position}";
    witnessed_entry_unlawful() = "witnesses have cosigned an entry that breaks a rule";
    halted_before_restart() = "it was halted before this start";
}
