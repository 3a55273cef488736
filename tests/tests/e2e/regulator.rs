//! The regulator's mirror, which reads the institution's log into the regulator's own database. It
//! keeps responding when the institution doesn't, and detects when the institution shows it a
//! different log.

use strongroom_domain::{Network, Timestamp};
use strongroom_harness::prelude::*;
use strongroom_harness::regulator::Regulator;
use strongroom_sandbox::deployment::{Deployment, MirrorCredential, Networks};
use strongroom_sandbox::journey::amounts;
use strongroom_store_testkit::postgres::Cluster;

const NETWORK: Network = Network::LITECOIN_REGTEST;
const POSITIONS: &str = "SELECT account, amount, entry FROM positions ORDER BY account";
const STATUS: &str = "SELECT trouble, complete_until IS NOT NULL, age IS NOT NULL FROM status";

/// An auditor generates a report from the log with a tool other than the server, and gets identical
/// bytes.
fn an_auditor_makes_the_same_report_from_the_log(strongroom: &Deployment) {
    let staff = &strongroom.staff;
    let root = &strongroom.root;
    let now = Timestamp::from(std::time::SystemTime::now()).to_string();
    let controls = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/controls");
    let user_config = staff.institution.approvers[0].config(&staff.url);
    let theirs = root.join("report");
    let ours = root.join("report-again");
    let options = ["--from", "2026-01-01", "--to", &now, "--controls", controls, "--out"];
    let mut export = staff.binaries.server();
    export.args(["report", "export"]).args(options).arg(&theirs).arg("--config");
    export.arg(strongroom.server.config()).arg("--user-config").arg(user_config);
    let exported = export.output().unwrap();
    assert!(exported.status.success(), "{exported:?}");
    let mut again = staff.binaries.replay();
    again.arg("report").arg(strongroom.log_file()).args(options).arg(&ours);
    let made = again.arg("--signature").arg(theirs.join("report.signature")).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let stdout = String::from_utf8(made.stdout).unwrap();
    assert!(stdout.contains(&staff.institution.approvers[0].id), "{stdout}");
    for file in ["report.json", "report.html"] {
        let [theirs, ours] = [&theirs, &ours].map(|directory| std::fs::read(directory.join(file)));
        assert!(theirs.unwrap() == ours.unwrap(), "{file} differs");
    }
}

/// A database can also be filled from a mirror, with the checkpoints that receipts need.
fn analysts_follow_a_mirror(strongroom: &Deployment, cluster: &Cluster, paid: &str) {
    let mirror = strongroom.start_mirror(|setup| setup.credential = MirrorCredential::AuditorToken);
    let analysts =
        Regulator::follow_at(strongroom, &mirror.url(), &mirror.token_file, &cluster.database());
    analysts.wait(POSITIONS, |response| response.contains(paid));
    let is_witnessed = "SELECT witnessed_size > 0 AND trouble IS NULL FROM status";
    analysts.wait(is_witnessed, |response| response.ends_with("\nt\n"));
}

#[test]
fn a_regulator_notices_a_rewound_log() {
    let cluster = Cluster::start();
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let custody = strongroom.staff.open_account(NETWORK);
    strongroom.server.stop();
    let log = strongroom.log_file();
    let old = strongroom.root.join("old.db");
    std::fs::copy(&log, &old).unwrap();
    strongroom.server.start();
    let amount = amounts(NETWORK).0;
    strongroom.deposit(&custody, amount);

    let regulator = Regulator::follow(&strongroom, &cluster.database());
    let paid = format!("{},{amount},", custody.account);
    regulator.wait(POSITIONS, |response| response.contains(&paid));
    regulator.wait("SELECT same_log FROM integrity", |response| response.ends_with("t\n"));
    let staff = &strongroom.staff;
    let mut ask = staff.binaries.mirror();
    ask.args(["ask-name", &custody.account, "--reason", "case 7", "--server", &staff.url]);
    let status = ask.arg("--token-file").arg(&staff.institution.auditor.token_file).status();
    assert!(status.unwrap().success());
    regulator.wait("SELECT reason FROM projections.name_requests", |rows| rows.contains("case 7"));

    an_auditor_makes_the_same_report_from_the_log(&strongroom);
    analysts_follow_a_mirror(&strongroom, &cluster, &paid);

    // The mirror still responds, and reports how old its data is.
    let before = regulator.query(POSITIONS);
    strongroom.server.stop();
    let status = regulator.wait(STATUS, |response| response.contains("doesn't respond"));
    assert!(status.ends_with(",t,t\n"), "{status}");
    assert_eq!(regulator.query(POSITIONS), before);

    // The institution continues from an older copy of its log.
    for name in ["log.db-wal", "log.db-shm", "checkpoint"] {
        let _ = std::fs::remove_file(strongroom.server.data.join(name));
    }
    std::fs::copy(&old, &log).unwrap();
    // The signers have later entries and would keep the server from starting, so the institution
    // removes them from the configuration.
    let config_file = strongroom.server.config();
    let mut config: toml::Table = std::fs::read_to_string(&config_file).unwrap().parse().unwrap();
    config.remove("signers").expect("signers");
    std::fs::write(&config_file, config.to_string()).unwrap();
    strongroom.server.start();
    // Which of the two is found depends on how much the institution has written since.
    let is_found =
        |response: &str| ["rewound", "forked"].iter().any(|word| response.contains(word));
    regulator.wait(STATUS, is_found);
    assert_eq!(regulator.query(POSITIONS), before);
    strongroom.stop();
}
