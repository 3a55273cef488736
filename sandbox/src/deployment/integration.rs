//! The services that the sandbox runs beside the custody server: a mirror, a compliance server that
//! is also the observer, and optionally two auto-approvers.

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::{
    Deployment, Mirror, MirrorSetup, SampleToken, User,
    compliance::{enroll_service_account, serve},
    write_private,
};
use crate::regtest::process::{Process, free_port};

/// How long a new server refuses signed requests as possible replays, plus the second by which a
/// signature's time is rounded down.
const REPLAY_WINDOW: Duration = Duration::from_secs(11);

/// How often the observer polls its nodes, in milliseconds. It attests at most every fifth poll, and
/// every deposit waits for that.
const OBSERVER_POLL_MS: u64 = 100;

/// The integrator's order callback, against which auto-approvers check each order.
#[derive(Clone)]
pub struct OrderCallback {
    /// The URL to which `/EXTERNAL_ID` is appended.
    pub url: String,
    /// The bearer token that it requires.
    pub token: Option<String>,
}

/// The running services, which are killed on drop, and what the sample data has created.
pub struct Integration {
    /// The integration mirror, behind a [`Liar`](super::Liar).
    pub mirror: Mirror,
    /// The sample data's ERC-20 token.
    pub token: SampleToken,
    /// From when the compliance server accepts identities and payees.
    pub intake_opens: Instant,
    /// The compliance server and the auto-approvers.
    _processes: Vec<Process>,
}

impl Integration {
    /// Enrolls and starts the services, and adds the sample data.
    pub fn start(
        deployment: &Deployment,
        orders: Option<&OrderCallback>,
        configure: impl FnOnce(&mut MirrorSetup),
    ) -> Self {
        let binaries = &deployment.desk.binaries;
        // Enrollments come first and in turn, because each one outdates the others' approval messages.
        let (compliance, origin) = configure_compliance(deployment);
        let mut mirror = deployment.configure_mirror(|setup| {
            setup.has_liar = true;
            setup.compliance = Some(origin);
            configure(setup);
        });
        let mut processes = Vec::new();
        if let Some(orders) = orders {
            let names = ["auto-approver-1", "auto-approver-2"];
            processes.extend(names.map(|name| start_auto_approver(deployment, name, orders)));
        }
        let (token, (compliance, started)) = std::thread::scope(|scope| {
            let compliance = scope.spawn(|| (serve(binaries, &compliance), Instant::now()));
            let mirror = scope.spawn(|| mirror.start_with_token());
            let token = deployment.add_sample_data(orders.is_some());
            mirror.join().unwrap_or_else(|panic| resume_unwind(panic));
            (token, compliance.join().unwrap_or_else(|panic| resume_unwind(panic)))
        });
        processes.push(compliance);
        mirror.await_head();
        Self { mirror, token, intake_opens: started + REPLAY_WINDOW, _processes: processes }
    }
}

/// Enrolls and configures the compliance server. Returns its directory and its origin.
fn configure_compliance(deployment: &Deployment) -> (PathBuf, String) {
    let directory = deployment.root.join("compliance");
    let identity = enroll_service_account(deployment, &directory, &["compliance", "observer"]);
    let (port, nodes) = (free_port(), deployment.networks.configuration());
    let config = format!(
        "{identity}\n[console]\nlisten = \"127.0.0.1:{port}\"\n\n[observer]\npoll_ms = {OBSERVER_POLL_MS}\n{nodes}"
    );
    std::fs::write(directory.join("compliance.toml"), config).expect("a file");
    (directory, format!("http://localhost:{port}"))
}

/// Enrolls an auto-approver, and starts it in a directory named after it.
pub(super) fn start_auto_approver(
    deployment: &Deployment,
    name: &str,
    orders: &OrderCallback,
) -> Process {
    let desk = &deployment.desk;
    let directory = deployment.root.join(name);
    std::fs::create_dir_all(&directory).expect("a directory");
    let user = User::auto_approver(deployment, name);
    let mut command = user.follow(&desk.binaries, &desk.url, &orders.url);
    if let Some(token) = &orders.token {
        let file = directory.join("orders.token");
        write_private(&file, token);
        command.arg("--orders-token-file").arg(file);
    }
    Process::start(command, &directory, || true)
}
