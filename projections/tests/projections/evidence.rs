//! Evidence reports for auditors, using this repository's controls.
//!
//! A control is a pair of SQL queries: its *population* is everything that it applies to, and its
//! *exceptions* are the violations. The test logs begin on 2026-11-22.

use crate::{
    histories::base_ledger,
    questions::{four_transfers, memory_log, open_epoch, read_model},
};
use serde_json::Value;
use std::{collections::BTreeSet, fs};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{LTC, SECURITY_OFFICER, signer, transfer},
};
use strongroom_domain::{
    Bytes, Command, Digest, Event, Head, RecordedEntry, Stream, UserId,
    key::{BackedUp, EpochAdvanced, KeyEvent, Retired},
    reserves::Aborted,
    signer::SignerBuild,
};
use strongroom_domain_testkit::{TestLedger, builders::reach_signer, names::LOG};
use strongroom_projections::evidence::{
    AuditEvidence, Clause, Control, ControlDefect as Defect, EvidenceReport, Period, Standard,
    parse_moment, read_controls, report_page,
};
use strongroom_testkit::golden::Golden;
use uuid::Uuid;

const CONTROLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/controls");
const GUIDE: &str = include_str!("../../../docs/security/evidence.md");
const MAPPINGS: &str = include_str!("../../../docs/security/ccss-dora.md");
/// The standards that have a table in [`MAPPINGS`] instead of rows in [`GUIDE`].
const MAPPED: [Standard; 2] = [Standard::Ccss, Standard::Dora];

const READS: &str = "SELECT position, kind AS subject FROM entries";
const DELETES: &str = "DELETE FROM entries";

pub(crate) fn controls() -> Vec<Control> {
    let (controls, errors) = read_controls(None);
    assert!(errors.is_empty(), "{errors:?}");
    controls
}

fn evidence(ledger: &TestLedger, from: &str, to: &str) -> AuditEvidence {
    let period = Period { from: parse_moment(from).unwrap(), to: parse_moment(to).unwrap() };
    let mut evidence = AuditEvidence::new(period).unwrap();
    for recorded in &ledger.history {
        evidence.push(recorded, ledger.actor).unwrap();
    }
    evidence
}

fn report(ledger: &TestLedger, from: &str, to: &str) -> EvidenceReport {
    evidence(ledger, from, to).report(controls(), None, None).unwrap()
}

/// Drops the lines that contain a log hash, which changes whenever an event's format does.
fn without_hashes(page: &str) -> Vec<&str> {
    let has_hash = |line: &str| line.split_whitespace().any(|word| word.len() == 64);
    page.lines().filter(|line| !has_hash(line)).collect()
}

fn control<'a>(report: &'a Value, id: &str) -> &'a Value {
    report["controls"].as_array().unwrap().iter().find(|control| control["id"] == id).unwrap()
}

#[test]
fn a_report_has_each_controls_population_exceptions_and_samples() {
    let ledger = four_transfers();
    let report = report(&ledger, "2026-11-22", "2026-11-23");
    let json: Value = serde_json::from_str(&report.json().unwrap()).unwrap();
    assert_eq!(json["log"]["after"]["size"], ledger.state.head.position.get());
    assert_eq!(json["log"]["before"]["size"], 0);
    let whole = control(&json, "the-log-has-no-gaps");
    let size = ledger.state.head.position.get();
    assert_eq!((&whole["size"], &whole["positions"]), (&size.into(), &format!("1-{size}").into()));
    assert_eq!(whole["samples"].as_array().unwrap().len(), 25);
    assert_eq!(whole["exceptions_found"], Value::Array(Vec::new()));
    // The withdrawal was paid without being cleared by compliance.
    let cleared = control(&json, "transfers-are-cleared");
    assert_eq!(cleared["exceptions_found"][0]["subject"], transfer(1).to_string());
    assert_eq!(cleared["exceptions_found"].as_array().unwrap().len(), 1);
    let page = report_page(&report).unwrap();
    for (word, there) in [("Not covered", true), ("compliant", false), ("certified", false)] {
        assert_eq!(page.contains(word), there, "{word}");
    }
}

fn unfinished_proofs(ledger: &TestLedger, to: &str) -> Value {
    let report = report(ledger, "2026-11-22", to).json().unwrap();
    let report: Value = serde_json::from_str(&report).unwrap();
    control(&report, "reserves-cover-claims")["exceptions_found"].clone()
}

/// Otherwise an institution could abandon any proof that shows a shortfall, or leave it open.
#[test]
fn a_proof_of_reserves_that_was_not_finished_is_an_exception() {
    let mut ledger = four_transfers();
    open_epoch(&mut ledger);
    assert_eq!(unfinished_proofs(&ledger, "2026-11-23"), Value::Array(Vec::new()));
    let late = unfinished_proofs(&ledger, "2026-12-10");
    assert_eq!(late[0]["reason"], "not finished after a week");
    let reason = "the node was behind".to_owned();
    ledger.run(Command::AbortReserves(Aborted { epoch: 1, user: SECURITY_OFFICER, reason }));
    let given_up = unfinished_proofs(&ledger, "2026-11-23");
    assert_eq!(given_up[0]["reason"], "given up: the node was behind");
}

#[test]
fn an_approver_has_a_year_to_vote() {
    let silent_approvers = |ledger: &TestLedger, to: &str| {
        let report = report(ledger, "2026-11-22", to).json().unwrap();
        let report: Value = serde_json::from_str(&report).unwrap();
        control(&report, "key-holders-vote")["exceptions_found"].as_array().unwrap().len()
    };
    // The same two of the three approvers cast every vote.
    let mut ledger = base_ledger();
    ledger.wait(30 * 86_400);
    let policy = ledger.next_policy();
    ledger.pass_policy(policy);
    assert_eq!(silent_approvers(&ledger, "2027-11-21"), 0);
    assert_eq!(silent_approvers(&ledger, "2027-11-24"), 1);
    assert_eq!(silent_approvers(&ledger, "2028-01-01"), 3);
}

#[test]
fn golden_documentation_has_a_sample_of_todays_reports() {
    let ledger = four_transfers();
    let evidence = evidence(&ledger, "2026-11-22", "2026-11-23");
    let report = evidence.report(controls(), None, Some("sample".to_owned())).unwrap();
    let page = report_page(&report).unwrap();
    Golden::new("docs/security/sample-report.html")
        .check_normalized(&page, |text| without_hashes(text).join("\n"));
}

/// Covers only the clauses that are marked `checked`, because a reviewer has read them.
#[test]
fn the_documentation_says_what_each_clause_asks_for() {
    for control in controls() {
        for Clause { standard, clause, checked } in control.clauses {
            let row = format!("| {} {clause} |", standard.name());
            let is_expected = checked && !MAPPED.contains(&standard);
            assert_eq!(GUIDE.contains(&row), is_expected, "{}: {row}", control.id);
        }
    }
}

#[test]
fn the_documented_mappings_are_those_of_each_standards_report() {
    let evidence = evidence(&four_transfers(), "2026-11-22", "2026-11-23");
    for standard in MAPPED {
        let heading = format!("{}\n", standard.name().to_uppercase());
        let section = MAPPINGS.split("\n## ").find(|section| section.starts_with(&heading));
        let mut documented = BTreeSet::new();
        for row in section.unwrap().lines().filter(|line| line.starts_with("| ")) {
            let cells: Vec<_> = row.split('|').map(str::trim).collect();
            // Of the code spans, only commands contain spaces.
            let ids = cells[3].split('`').skip(1).step_by(2).filter(|span| !span.contains(' '));
            documented.extend(ids.map(|id| (cells[1], id)));
        }
        let selected = standard.name().parse().unwrap();
        let report = evidence.report(controls(), Some(selected), None).unwrap();
        let mut cited = BTreeSet::new();
        for control in report.controls.iter().map(|checked| &checked.control) {
            assert!(control.belongs_to(standard), "{}", control.id);
            let clauses = control.clauses.iter().filter(|clause| clause.standard == standard);
            cited.extend(clauses.map(|clause| (clause.clause.as_str(), control.id.as_str())));
        }
        assert!(!cited.is_empty());
        assert_eq!(documented, cited);
    }
}

#[test]
fn a_report_doesnt_depend_on_what_happened_after_its_period() {
    let mut ledger = four_transfers();
    let before = report(&ledger, "2026-11-22", "2026-11-23").json().unwrap();
    ledger.wait(86_400);
    ledger.see_deposit(LTC, 77, 5).unwrap();
    let after = report(&ledger, "2026-11-22", "2026-11-23").json().unwrap();
    assert_eq!(before, after);
    assert_ne!(before, report(&ledger, "2026-11-23", "2026-11-24").json().unwrap());
}

#[tokio::test]
async fn a_server_makes_the_same_report_from_its_own_tables() {
    let mut ledger = four_transfers();
    ledger.wait(86_400);
    ledger.see_deposit(LTC, 77, 5).unwrap();
    let (projections, _directory) = read_model(&ledger).await;
    let to = "2026-11-25";
    // The period has all of the entries, the last one, and none.
    for from in ["2026-11-22", "2026-11-23", "2026-11-24"] {
        let [start, end] = [from, to].map(|day| parse_moment(day).unwrap());
        let own = projections.evidence(memory_log(&ledger).await, start, end, controls()).await;
        assert_eq!(own.unwrap().json().unwrap(), report(&ledger, from, to).json().unwrap());
    }
}

/// A control skips earlier rows by their number, which must select the same rows as their time.
#[test]
fn the_first_row_of_a_period_is_found_wherever_the_period_starts() {
    let ledger = four_transfers();
    let times: BTreeSet<_> = ledger.history.iter().map(|recorded| recorded.time).collect();
    let to = ledger.now.plus_seconds(1);
    let template = controls().remove(0);
    for from in times.into_iter().chain([to]) {
        let mut evidence = AuditEvidence::new(Period { from, to }).unwrap();
        ledger
            .history
            .iter()
            .try_for_each(|recorded| evidence.push(recorded, ledger.actor))
            .unwrap();
        let selecting = |condition: &str| Control {
            population: format!(
                "SELECT position, approver AS subject FROM votes WHERE {condition}"
            ),
            ..template.clone()
        };
        let controls = ["row > :votes_before", "voted_at >= :from"].map(selecting).into();
        let checked = evidence.report(controls, None, None).unwrap().controls;
        assert_eq!(checked[0].positions, checked[1].positions, "{from}");
    }
}

#[test]
fn a_wrong_control_is_named_with_what_is_wrong() {
    let directory = tempfile::tempdir().unwrap();
    let right = fs::read_to_string(format!("{CONTROLS}/the-log-has-no-gaps.toml")).unwrap();
    let defect_in = |name: &str, text: &str| {
        let file = directory.path().join(format!("{name}.toml"));
        fs::write(&file, text).unwrap();
        let (_, mut errors) = read_controls(Some(directory.path()));
        fs::remove_file(file).unwrap();
        assert_eq!(errors.len(), 1, "{errors:?}");
        errors.remove(0).defect
    };
    let edited =
        |from: &str, to: &str| defect_in("the-log-has-no-gaps", &right.replacen(from, to, 1));
    assert!(matches!(defect_in("other", &right), Defect::FileName { .. }));
    assert!(matches!(edited("FROM entries", "FROM entry"), Defect::InvalidSql { .. }));
    assert!(matches!(
        edited("AS subject", "AS what"),
        Defect::MissingColumn { column: "subject", .. }
    ));
    assert!(matches!(
        edited("time < :to", "time < datetime('now')"),
        Defect::Irreproducible { .. }
    ));
    assert!(matches!(
        edited("Every entry", "Certified: every entry"),
        Defect::ForbiddenClaim { .. }
    ));
    assert!(matches!(edited("time < :to", "row < :entry_before"), Defect::UnknownParameter { .. }));
    assert!(matches!(edited("owner", "ownr"), Defect::Toml(_)));
    assert!(matches!(edited(READS, DELETES), Defect::NotReadOnly { .. }));
    assert_eq!(
        read_controls(Some(directory.path())).1.len(),
        1,
        "an empty directory is a wrong one"
    );
}

#[test]
fn a_key_passes_if_its_hsm_has_a_listed_certificate() {
    const ID: &str = "keys-are-in-validated-modules";
    let mut ledger = four_transfers();
    // Signer 4 has Ethereum's key in its HSM. Signer 1 has an HSM too, but its share is in
    // software.
    for signer in [1, 4] {
        let hsm = Some("Manufacturer Model 7.8".to_owned().try_into().unwrap());
        let running = SignerBuild { hsm, ..SignerBuild::new(Digest::sha256(b"a program")) };
        ledger.report_build(signer, running, None);
    }
    let evidence = evidence(&ledger, "2026-11-22", "2026-11-23");
    let exceptions_with = |certificates: &str| -> Vec<String> {
        let mut control = controls().into_iter().find(|control| control.id == ID).unwrap();
        control.exceptions = control.exceptions.replace("(NULL, NULL)", certificates);
        let mut report = evidence.report(vec![control], None, None).unwrap();
        let exceptions = report.controls.remove(0).exceptions_found;
        exceptions.into_iter().map(|exception| exception.subject).collect()
    };
    assert_eq!(exceptions_with("(NULL, NULL)").len(), 2);
    assert_eq!(exceptions_with("('Manufacturer Model 7.7', '1234')").len(), 2);
    assert_eq!(exceptions_with("('Manufacturer Model 7.8', '1234')"), [LTC.key().to_string()]);
}

#[test]
fn backup_shards_count_until_their_key_is_retired() {
    let ledger = four_transfers();
    let mut evidence = evidence(&ledger, "2026-11-22", "2026-11-23");
    let mut head = ledger.state.head;
    // Appends an event of the 2-of-3 key, and returns how many exceptions the two controls then
    // have.
    let mut exceptions_after = |event: KeyEvent| {
        head = Head { position: head.position.next().unwrap(), ..head };
        let events = vec![(Stream::Key(LTC.key()), Event::Key(event))];
        // The key projections read only events, so any command will do.
        let command = reach_signer(LOG, signer(1), ledger.now);
        evidence.push(&RecordedEntry { head, time: ledger.now, command, events }, "test").unwrap();
        ["backup-shards-are-separated", "old-backup-shards-are-accounted-for"].map(|id| {
            let control = controls().into_iter().filter(|control| control.id == id).collect();
            evidence.report(control, None, None).unwrap().controls[0].exceptions_found.len()
        })
    };
    let backup = |participant: u8, epoch: u32, officers: [u128; 2]| {
        KeyEvent::from(BackedUp {
            signer: signer(participant),
            epoch,
            taken_at: ledger.now,
            threshold: 2,
            officers: officers.map(|id| UserId(Uuid::from_u128(id))).to_vec(),
            commitment: Vec::new(),
            signature: Bytes::default(),
        })
    };
    assert_eq!(exceptions_after(backup(1, 1, [1, 2])), [0, 0]);
    assert_eq!(exceptions_after(backup(1, 1, [2, 3])), [0, 0], "the same share again");
    assert_eq!(exceptions_after(backup(2, 1, [4, 5])), [0, 0]);
    assert_eq!(exceptions_after(backup(3, 1, [1, 6])), [1, 0], "a superseded backup counts");
    let participants =
        (1..=3).map(|participant| (participant.into(), signer(participant))).collect();
    let refreshed = EpochAdvanced { epoch: 2, participants, public_package: Bytes::default() };
    assert_eq!(exceptions_after(refreshed.into()), [1, 1], "a refresh revokes no shard");
    assert_eq!(exceptions_after(backup(1, 2, [4, 5])), [1, 1], "epochs don't combine");
    assert_eq!(exceptions_after(Retired {}.into()), [0, 0]);
}

/// A control that selects a renamed state would pass without checking anything.
#[test]
fn every_state_that_a_control_names_exists() {
    let columns =
        strongroom_projections::PROJECTIONS.iter().filter_map(|table| table.column("state"));
    let states = columns.filter_map(|column| {
        let strongroom_projections::Kind::OneOf(values) = column.kind else { return None };
        Some(values)
    });
    let known: Vec<_> = states.flatten().collect();
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/controls");
    let mut checked = 0;
    for file in std::fs::read_dir(directory).unwrap() {
        let path = file.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        for (operator, end) in [("state = '", '\''), ("state <> '", '\''), ("state IN (", ')')] {
            let lists = text.split(operator).skip(1).map(|rest| rest.split(end).next().unwrap());
            for state in
                lists.flat_map(|list| list.split(", ")).map(|state| state.trim_matches('\''))
            {
                assert!(known.contains(&&state), "{}: {state}", path.display());
                checked += 1;
            }
        }
    }
    assert!(checked > 0);
}
