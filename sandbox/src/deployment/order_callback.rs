//! Starts auto-approvers that check each withdrawal against an integrator's orders.

use super::{Deployment, User, write_private};
use crate::regtest::process::Process;

/// The integrator's order callback, against which auto-approvers check each order.
#[derive(Clone)]
pub struct OrderCallback {
    /// The URL to which `/EXTERNAL_ID` is appended.
    pub url: String,
    /// The bearer token that it requires.
    pub token: Option<String>,
}

impl OrderCallback {
    /// Enrolls `auto-approver-NUMBER`, and starts it in a directory of that name.
    pub fn start_auto_approver(&self, deployment: &Deployment, number: u8) -> (User, Process) {
        self.start_auto_approver_for(&deployment.staff.url, deployment, number)
    }

    /// Like [`Self::start_auto_approver`], with another URL of the server, such as its proxy's.
    pub fn start_auto_approver_for(
        &self,
        server: &str,
        deployment: &Deployment,
        number: u8,
    ) -> (User, Process) {
        let (staff, name) = (&deployment.staff, format!("auto-approver-{number}"));
        let directory = deployment.root.join(&name);
        std::fs::create_dir_all(&directory).expect("a directory");
        let user = User::auto_approver(deployment, &name);
        let mut command = user.follow(&staff.binaries, server, &self.url);
        if let Some(token) = &self.token {
            let file = directory.join("orders.token");
            write_private(&file, token);
            command.arg("--orders-token-file").arg(file);
        }
        (user, Process::start(command, &directory, || true))
    }
}
