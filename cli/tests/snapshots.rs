//! Snapshots of the help, and of the errors that users meet first. After an intended change, run
//! `make regenerate`, and review the difference.

#![expect(
    clippy::unwrap_used,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::Command,
    thread,
};

use serde_json::{Value, json};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_testkit::golden::Golden;

/// Runs command lines whose arguments are separated by `|`, and returns a transcript of them.
fn transcript(home: &Path, lines: &[&str]) -> String {
    let run = |line: &&str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom"));
        command.args(line.split('|')).env_clear().env("HOME", home).current_dir(home);
        let output = command.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let code = output.status.code().unwrap();
        format!("$ strongroom {}\n{printed}[exit code {code}]\n", line.replace('|', " "))
    };
    lines.iter().map(run).collect::<Vec<_>>().join("\n").replace(home.to_str().unwrap(), "~")
}

/// Returns a home directory whose configuration names `server`.
fn home(server: &str) -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    let directory = home.path().join(".config");
    fs::create_dir(&directory).unwrap();
    fs::write(
        directory.join("strongroom.toml"),
        format!("server = {server:?}\ntoken_file = 'token'"),
    )
    .unwrap();
    fs::write(directory.join("token"), "sr1_token").unwrap();
    fs::set_permissions(directory.join("token"), fs::Permissions::from_mode(0o600)).unwrap();
    home
}

#[test]
fn golden_help() {
    let lines =
        ["--help", "transaction|--help", "transaction|create|--help", "freeze|create|--help"];
    Golden::new("cli/tests/snapshots/help.txt")
        .check(&transcript(tempfile::tempdir().unwrap().path(), &lines));
}

#[test]
fn golden_errors_before_any_request() {
    let unconfigured = transcript(tempfile::tempdir().unwrap().path(), &["status"]);
    let lines = [
        "status",
        "frezee",
        "freeze|create|--reason|Incident",
        "transaction|create|0.5|--to|desk|--wallet|Hot|--client|Aurora|--external-id|1",
        "transaction|create|0.5 BTC|--to|desk|--wallet|Hot|--client|Aurora",
        "approval|approve|c341d03f|--yes",
    ];
    let configured = transcript(home("http://127.0.0.1:1").path(), &lines);
    Golden::new("cli/tests/snapshots/errors_before_any_request.txt")
        .check(&format!("{unconfigured}\n{configured}"));
}

const HOSTILE: &str = "a\u{1b}[2J\nforged";
const ID_PREFIX: &str = "0193a5b0-0000-7000-8000-0000";
const TIME: &str = "2026-01-31T12:00:00.000000Z";

/// A compromised server, which puts escape sequences and line breaks into every free text.
fn hostile_response(request: &str) -> (u16, Value) {
    let reason = json!({ "code": "x", "params": {}, "message": HOSTILE });
    let wallet = |id: &str, label: &str| {
        json!({
            "id": format!("{ID_PREFIX}{id}"), "label": label, "network": "bitcoin", "tier": "hot",
            "state": "active", "key_id": format!("{ID_PREFIX}00000001"), "failure": reason,
            "created_at": TIME, "updated_at": TIME, "log_position": 1,
        })
    };
    let wallets =
        [wallet("dc78800d", "Hot"), wallet("c341d03f", "Twin"), wallet("5e9f0a1b", "twin")];
    let list = |data| (200, json!({ "object": "list", "data": data, "has_more": false }));
    let asset = |symbol: &str| json!({ "id": "", "object": "asset", "network": "bitcoin", "symbol": symbol, "decimals": 8 });
    match request.split([' ', '?']).take(2).collect::<Vec<_>>().as_slice() {
        ["GET", "/api/v1/wallets"] => list(json!(wallets)),
        ["GET", path] if path.ends_with("dc78800d") => (200, wallet("dc78800d", "Hot")),
        ["GET", path] if path.ends_with("c341d03f") => {
            let mut wallet = wallet("c341d03f", "Twin");
            wallet.as_object_mut().unwrap().insert("tier".to_owned(), HOSTILE.into());
            (200, wallet)
        }
        ["GET", path] if path.ends_with("/balances") => list(json!([{
            "object": "wallet_balance", "wallet_id": format!("{ID_PREFIX}dc78800d"),
            "asset": "bitcoin/btc", "amount": "1", "amount_decimal": HOSTILE,
        }])),
        ["GET", path] if path.ends_with("/descriptor") => (
            200,
            json!({ "wallet": "", "network": "", "descriptor": HOSTILE, "deposit": "", "change": "" }),
        ),
        ["GET", "/api/v1/assets"] => list(json!([asset("BTC"), asset(HOSTILE)])),
        ["GET", _] => list(json!([])),
        ["POST", "/api/v1/freezes"] => problem(403, "forbidden", "not\u{9b}2J yours"),
        _ => problem(422, "policy", "denied\nerror: forged"),
    }
}

fn problem(status: u16, code: &str, detail: &str) -> (u16, Value) {
    let (code, detail) = (code.to_owned(), detail.to_owned());
    (status, json!(ProblemDocument { status, detail, code, ..ProblemDocument::default() }))
}

#[test]
fn golden_errors_and_output_from_a_hostile_server() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let home = home(&format!("http://{}", listener.local_addr().unwrap()));
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let mut lines = (&mut stream).lines().map(Result::unwrap);
            let (status, body) = hostile_response(&lines.next().unwrap());
            let body = body.to_string();
            let head = format!(
                "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}",
                body.len()
            );
            write!(stream.get_mut(), "{head}\r\n\r\n{body}").unwrap();
            // Closing with unread data would reset the connection.
            let _ = std::io::copy(&mut stream, &mut std::io::sink());
        }
    });
    let lines = [
        "wallet|list",
        "wallet|show|Hot",
        "wallet|descriptor|Hot",
        "wallet|show|c341d03f",
        "wallet|show|Cold",
        "wallet|show|Twin",
        "transaction|create|0.5 LTC|--to|desk|--wallet|Hot|--client|Aurora|--external-id|1",
        "transaction|create|0.5 BTC|--to|desk|--wallet|Hot|--client|Aurora|--external-id|1",
        "freeze|create|--everything|--reason|Incident",
        "reserves|start",
    ];
    Golden::new("cli/tests/snapshots/errors_and_output_from_a_hostile_server.txt")
        .check(&transcript(home.path(), &lines));
}

#[test]
fn a_rollback_is_signed_only_after_its_message_is_confirmed() {
    let home = home("http://127.0.0.1:1");
    let path = |name: &str| home.path().join(name);
    let id = "0193a5b0-0000-7000-8000-000000000001";
    let config = format!("user = '{id}'\nkey_file = 'key'\npassphrase_file = 'token'");
    fs::write(path(".config/strongroom.toml"), config).unwrap();
    fs::write(path(".config/token"), "a passphrase that is long enough").unwrap();
    let from = json!({ "position": 7, "leaf": "ab".repeat(32) });
    let draft = json!({
        "log": id, "number": 1, "abandoned": 4711, "from": from, "abandons_witnessed": false,
    });
    fs::write(path("draft"), draft.to_string()).unwrap();
    let create = "approval-key|create|--out|.config/key|--passphrase-file|.config/token";
    let declined = transcript(home.path(), &[create, "log|rollback|sign|draft|--out|signed"]);
    assert!(declined.contains(&"ab".repeat(32)) && !path("signed").exists(), "{declined}");
    let confirmed = transcript(home.path(), &["log|rollback|sign|draft|--out|signed|--yes"]);
    assert!(path("signed").exists(), "{confirmed}");
}
