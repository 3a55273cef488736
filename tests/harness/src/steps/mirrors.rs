//! Starts a mirror and reads its status.

use strongroom_api_types::responses::{MirrorReport, MirrorState};
use strongroom_sandbox::deployment::Mirror;
use strongroom_sandbox::regtest::process::{Process, request};

/// Operates a mirror.
pub trait MirrorSteps {
    /// Returns the URL of a page. Its host is `localhost`, because passkeys need a domain name.
    fn page(&self, path: &str) -> String;

    /// Starts the mirror without waiting until it serves the API.
    fn launch(&mut self);

    /// Fetches a path from the `monitor` address. Returns `None` unless the status is 200.
    fn monitor(&self, path: &str) -> Option<String>;

    /// Returns the response to `GET /api/v1/mirror`.
    fn status(&self) -> MirrorReport;

    /// Waits until the mirror is in this state, and returns its status.
    fn await_state(&self, state: MirrorState) -> MirrorReport;
}

impl MirrorSteps for Mirror {
    fn page(&self, path: &str) -> String {
        format!("http://localhost:{}{path}", self.port)
    }

    fn launch(&mut self) {
        self.process = Some(Process::start(self.command(&["run"]), &self.directory, || true));
    }

    fn monitor(&self, path: &str) -> Option<String> {
        request(self.monitor_port, "GET", path, "")
    }

    fn status(&self) -> MirrorReport {
        self.client().read("/mirror")
    }

    fn await_state(&self, state: MirrorState) -> MirrorReport {
        self.client().wait_for("/mirror", |status: &MirrorReport| status.state == state)
    }
}
