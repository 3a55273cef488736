//! Reconfigures, starts and pauses a deployment's processes.

use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Mirror, MirrorSetup, ServerProcess};
use strongroom_sandbox::journey::TIMEOUT;
use strongroom_sandbox::regtest::process::responds;
use strongroom_sandbox::timeouts::wait_for;

/// Operates a deployment's processes.
pub trait ProcessSteps {
    /// Restarts the server with batching on this network: a withdrawal waits up to `batch_ms`
    /// milliseconds for others to share its transaction.
    fn batch(&mut self, network: Network, batch_ms: u64);

    /// Restarts the server with an additional setting in this network's `[[nodes]]` entry.
    fn configure_node(&mut self, network: Network, setting: &str);

    /// Sends a signal, such as `STOP` or `CONT`, to every signer.
    fn signal_signers(&self, signal: &str);

    /// Starts a mirror, waits until it has caught up, and issues its API token.
    fn start_mirror(&self, configure: impl FnOnce(&mut MirrorSetup)) -> Mirror;
}

impl ProcessSteps for Deployment {
    fn batch(&mut self, network: Network, batch_ms: u64) {
        self.configure_node(network, &format!("batch_ms = {batch_ms}"));
    }

    fn configure_node(&mut self, network: Network, setting: &str) {
        let path = self.server.config();
        let text = std::fs::read_to_string(&path).expect("a configuration");
        let node = format!("[[nodes]]\nnetwork = \"{network}\"\n");
        assert!(text.contains(&node), "{network} has no node");
        let text = text.replace(&node, &format!("{node}{setting}\n"));
        self.restart_server(|_| std::fs::write(&path, text).expect("a configuration"));
    }

    fn signal_signers(&self, signal: &str) {
        for signer in &self.signers {
            signer.signal(signal);
        }
    }

    fn start_mirror(&self, configure: impl FnOnce(&mut MirrorSetup)) -> Mirror {
        let mut mirror = self.configure_mirror(configure);
        mirror.start_with_token();
        mirror
    }
}

/// Follows a standby server until it takes over.
pub trait StandbySteps {
    /// Returns `strongroom_standby_entries_behind`, or `None` unless this is a standby that can read
    /// the log. Requires [`ServerProcess::monitor`].
    fn entries_behind(&self) -> Option<u64>;

    /// Waits until a standby reports that it has applied the whole log.
    fn await_caught_up(&self);

    /// Waits until a standby has taken over.
    fn await_service(&self);
}

impl StandbySteps for ServerProcess {
    fn entries_behind(&self) -> Option<u64> {
        let metrics = self.metrics()?;
        let mut lines = metrics.lines();
        lines.find_map(|line| line.strip_prefix("strongroom_standby_entries_behind ")?.parse().ok())
    }

    fn await_caught_up(&self) {
        wait_for("the standby to catch up", || self.entries_behind().filter(|behind| *behind == 0));
    }

    fn await_service(&self) {
        let started = std::time::Instant::now();
        while !responds(self.port, "/readyz") {
            assert!(started.elapsed() < TIMEOUT, "the standby does not take over");
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    }
}
