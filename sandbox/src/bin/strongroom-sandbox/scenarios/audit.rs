//! Demo scenarios that show what outsiders can verify: the log, the reserves, and a regulator's
//! copy of the books. Each returns the path of the console page that shows its result.

use std::fs;

use serde_json::json;
use strongroom_api_types::ReservesRow;
use strongroom_api_types::objects::Transaction;
use strongroom_api_types::responses::ListPage;
use strongroom_sandbox::deployment::parse;
use strongroom_sandbox::journey::can_be_sealed;
use strongroom_sandbox::timeouts::wait_until;

use super::LTC_WITHDRAWAL;
use crate::controls::Regulator;
use crate::stage::{AS_OFFICER, Stage};

/// Exports the log to a new directory, with a checkpoint that covers a new withdrawal. Returns that
/// withdrawal.
fn pay_and_export(stage: &Stage<'_>, directory: &str) -> Transaction {
    stage.step("The institution pays a withdrawal, and exports its log");
    stage.deposit(LTC_WITHDRAWAL, "0.6 LTC");
    let paid = stage.await_paid(&stage.request(LTC_WITHDRAWAL, ""));
    // The server responds once the witnesses have cosigned this entry.
    let receipt = format!("/receipts/{}", paid.log_position);
    wait_until("a checkpoint", || stage.api.get(&receipt).status == 200);
    stage.empty_directory(directory);
    let file = format!("{directory}/checkpoint");
    fs::write(stage.demo.root.join(&file), stage.api.page("/checkpoint")).expect("a file");
    stage.note(&format!("{file} is from $API/checkpoint. The signers have cosigned it."));
    stage.run(&format!("strongroom-replay export server/data/log.db {directory}/log.jsonl"));
    paid
}

pub(super) fn tampered_log(stage: &Stage<'_>) -> String {
    let paid = pay_and_export(stage, "audit");
    let verify = |file: &str| {
        format!(
            "strongroom-replay verify audit/{file} --genesis $GENESIS \\\n    \
             --checkpoint audit/checkpoint --policy audit/witnesses"
        )
    };
    stage.step("An auditor replays it offline: every hash, signature, policy decision and balance");
    stage.run("strongroom-replay policy audit/log.jsonl --genesis $GENESIS > audit/witnesses");
    stage.run(&verify("log.jsonl"));

    let external_id = String::from(paid.external_id.expect("an external ID"));
    stage.step("An insider changes the withdrawal's amount from 0.5 to 0.1 LTC");
    stage.run(&format!(
        "sed '/{external_id}/s/\"50000000\"/\"10000000\"/' audit/log.jsonl > audit/edited.jsonl"
    ));
    let report = stage.run_refused(&verify("edited.jsonl"));
    // Each entry has a line for its header, and one for its payload.
    let log = fs::read_to_string(stage.demo.root.join("audit/log.jsonl")).expect("the export");
    let before = log.lines().position(|line| line.contains(&external_id)).expect("its entry") / 2;
    let entry = before + 1;
    stage
        .check(report.contains(&entry.to_string()), &format!("The replay stops at entry {entry}."));

    stage.step("The insider cuts the log off before it instead, which leaves a valid hash chain");
    stage.run(&format!("head -n {} audit/log.jsonl > audit/truncated.jsonl", 2 * before));
    stage.run_refused(&verify("truncated.jsonl"));
    stage.check(true, "The cosigned checkpoint exposes that too.");
    stage.note("To try the same against the live signers, see docs/start/attack.md.");
    "/security/log".to_owned()
}

pub(crate) fn prove_reserves(stage: &Stage<'_>) -> String {
    let open = |page: &ListPage<ReservesRow>| {
        page.data.iter().find(|proof| proof.closed_at.is_none()).cloned()
    };
    stage.step("Commit to what each client is owed, and have every wallet's key sign");
    if open(&stage.api.read("/reserves?order=desc")).is_none() {
        stage.run(&format!("strongroom reserves start {AS_OFFICER}"));
    }
    stage.note("The two approval bots approve it. The cold wallet signs in offline sessions.");
    let page = stage.demo.hold_offline_sessions_until("/reserves?order=desc", |page| {
        open(page).is_some_and(|proof| can_be_sealed(&proof))
    });
    let epoch = open(&page).expect("a proof").epoch;
    stage.run(&format!("strongroom reserves seal {epoch} {AS_OFFICER}"));

    stage.step("Export the public totals, and a private file for each client");
    stage.run(
        "strongroom-server reserves export --config server/strongroom.toml --user-config users/officer.toml",
    );

    stage.step(&format!("{} checks its file, with a short Python script", LTC_WITHDRAWAL.client));
    let (proof, client) =
        (format!("server/data/reserves/{epoch}"), stage.demo.client(LTC_WITHDRAWAL.client));
    stage.run(&format!(
        "(cd {proof} && python3 public/check.py \\\n    clients/*/{client}.jsonl public/epoch.receipt)"
    ));
    stage.check(true, "Its balances are in the totals, and the wallets cover them.");
    "/compliance/reserves".to_owned()
}

pub(super) fn regulator(stage: &Stage<'_>) -> String {
    let paid = pay_and_export(stage, "regulator");
    stage.step("The regulator verifies every entry, and loads it into its own PostgreSQL");
    let response: Regulator = parse(&stage.demo.control("regulator", &json!({})));
    let database = format!("--database {}", response.database);
    stage.run(&format!(
        "strongroom-mirror postgres read regulator/log.jsonl --checkpoint regulator/checkpoint \\\n    \
         --genesis $GENESIS {database}"
    ));

    stage.step("Its analysts use plain SQL, which never reaches the institution");
    let query = |sql: &str| {
        stage.run(&format!("strongroom-mirror postgres query {sql:?} \\\n    {database}"))
    };
    query("SELECT asset, owed, held, ratio FROM coverage");
    let movements = query(
        "SELECT asset, amount, state, approvals_given, checks, address FROM movements \
         WHERE kind = 'withdrawal' ORDER BY begun_at DESC LIMIT 3",
    );
    let findings = query("SELECT count(*) AS findings FROM findings");
    stage.check(
        movements.contains(paid.destination.as_str()) && findings.ends_with("\n0\n"),
        "The database has the withdrawal, and no findings. It runs until the sandbox stops.",
    );
    "/reports".to_owned()
}
