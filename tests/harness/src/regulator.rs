//! A regulator's mirror, which follows a deployment's log into its own database.

use std::{path::Path, time::Instant};

use uuid::Uuid;

use strongroom_sandbox::deployment::{Binaries, Deployment, run};
use strongroom_sandbox::journey::TIMEOUT;
use strongroom_sandbox::regtest::process::Process;

/// A running `strongroom-mirror postgres follow`, which is killed on drop.
pub struct Regulator {
    binaries: Binaries,
    database: String,
    _process: Process,
}

impl Regulator {
    /// Starts mirroring the deployment's log into `database`, which must be empty.
    pub fn follow(deployment: &Deployment, database: &str) -> Self {
        let staff = &deployment.staff;
        Self::follow_at(deployment, &staff.url, &staff.institution.auditor.token_file, database)
    }

    /// Like [`Self::follow`], from any server, such as a mirror, with one of its API tokens.
    pub fn follow_at(
        deployment: &Deployment,
        url: &str,
        token_file: &Path,
        database: &str,
    ) -> Self {
        let directory = deployment.root.join(format!("regulator-{}", Uuid::new_v4()));
        let staff = &deployment.staff;
        std::fs::create_dir_all(&directory).expect("a directory");
        let mut follow = staff.binaries.mirror();
        follow.args(["postgres", "follow", "--server", url, "--database", database]);
        follow.args(["--genesis", &staff.institution.genesis, "--token-file"]);
        follow.arg(token_file);
        let log = directory.join("strongroom-mirror.log");
        let ready = || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("following"));
        let process = Process::start(follow, &directory, ready);
        let binaries = staff.binaries.clone();
        Self { binaries, database: database.to_owned(), _process: process }
    }

    /// Runs an SQL query and returns CSV.
    pub fn query(&self, sql: &str) -> String {
        run(self.binaries.mirror().args(["postgres", "query", sql, "--database", &self.database]))
    }

    /// Repeats a query until `done` accepts the result. Panics with the last result on timeout.
    pub fn wait(&self, sql: &str, done: impl Fn(&str) -> bool) -> String {
        let started = Instant::now();
        loop {
            let response = self.query(sql);
            if done(&response) {
                return response;
            }
            assert!(started.elapsed() < TIMEOUT, "{sql}: {response}");
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
    }
}
