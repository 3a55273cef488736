//! From an empty directory to a served log. Its first entry is the governance configuration, signed
//! by the board members.

use std::path::Path;

use strongroom_api::config::Config;
use strongroom_cli::genesis::DraftFile;
use strongroom_server::Server;

use crate::home::{ServerHome, admin, cli, key_config, user};

#[tokio::test]
async fn the_log_begins_with_what_genesis_printed() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let governance = server.get(&home.token("eve"), "/governance").await;
    assert_eq!(governance.text("genesis"), home.genesis);
    assert_eq!(governance.body["governance"]["name"], "test-house");
    assert_eq!(
        governance.body["protocol_version"],
        strongroom_domain::governance::NEWEST_PROTOCOL_VERSION
    );
    assert_eq!(governance.body["governance"]["users"].as_array().unwrap().len(), 6);
    // The names of users aren't in the log.
    assert!(!governance.body.to_string().contains("\"ada\""));
    server.stop().await;
}

#[test]
fn a_log_can_be_initialized_only_once() {
    let home = ServerHome::new();
    let path = |name: &str| home.path(name).to_str().unwrap().to_owned();
    let signatures = ["ada.signature", "bob.signature", "cyd.signature"].map(path);
    let config = path("genesis.toml");
    let draft = path("draft.json");
    let command = ["genesis", "apply", "--config", &config, "--draft", &draft];
    let signatures: Vec<_> = signatures.iter().map(String::as_str).collect();
    let refused = admin(&[&command[..], &signatures].concat()).unwrap_err();
    assert!(refused.to_string().contains("governance_state"), "{refused}");
}

/// The deployment settings aren't in the genesis message, and no user compares them.
#[test]
fn a_courier_cannot_show_an_approver_another_key_for_the_server() {
    let home = ServerHome::new();
    let path = |name: &str| home.path(name).to_str().unwrap().to_owned();
    let [config, draft, forged, ada, bob, cyd] =
        ["genesis.toml", "draft.json", "forged", "forged.out", "bob.signature", "cyd.signature"]
            .map(path);
    let mut file: DraftFile = serde_json::from_slice(&std::fs::read(&draft).unwrap()).unwrap();
    file.deployment.server_key.0 = [7; 32];
    std::fs::write(&forged, serde_json::to_vec(&file).unwrap()).unwrap();
    let ada_config = key_config(&home.path(""), "ada");
    cli(&["genesis", "sign", &forged, "--yes", "--config", &ada_config, "--out", &ada]).unwrap();
    let command = ["genesis", "apply", "--config", &config, "--draft", &draft, &ada, &bob, &cyd];
    let refused = admin(&command).unwrap_err();
    assert!(refused.to_string().contains("governance_signature"), "{refused}");
}

/// Also checks that `genesis show` prints the message, so that users can read it before signing.
#[test]
fn only_its_users_can_sign_the_genesis_message() {
    let home = ServerHome::new();
    let path = |name: &str| home.path(name).to_str().unwrap().to_owned();
    let shown = admin(&["genesis", "show", &path("draft.json")]).unwrap();
    let shown = shown["message"].as_str().unwrap();
    assert!(shown.starts_with("Strongroom genesis message, version 1\n"));
    assert!(shown.contains("the keys quorum is 2 of board"));
    assert!(shown.contains("WARNING: the outside witness \"one.example\""), "{shown}");
    let public = cli(&["approval-key", "show", &path("ada.key")]).unwrap();
    assert!(shown.contains(public["public_key"].as_str().unwrap()));
    let bob = key_config(&home.path(""), "bob");
    let command = ["genesis", "sign", &path("draft.json"), "--yes", "--config", &bob];
    let refused = cli(&[&command[..], &["--out", &path("forged")]].concat());
    assert!(refused.unwrap_err().to_string().contains("approval_key_unknown"));
}

#[test]
fn a_passphrase_that_others_can_read_is_refused() {
    use std::os::unix::fs::PermissionsExt as _;
    let home = ServerHome::new();
    let file = home.path("passphrase");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644)).unwrap();
    let out = home.path("other");
    let file = file.to_str().unwrap().to_owned();
    let out = out.to_str().unwrap();
    let refused =
        cli(&["approval-key", "create", "--out", out, "--passphrase-file", &file]).unwrap_err();
    assert!(refused.to_string().contains("chmod 600"), "{refused}");
}

/// Returns the startup error of a server that reads its passphrase from a file, as in production.
async fn refusal(config: &Path) -> String {
    Server::open(Config::read(config).unwrap()).await.err().unwrap().to_string()
}

#[tokio::test]
async fn a_server_does_not_start_if_others_can_read_its_data() {
    use std::os::unix::fs::PermissionsExt as _;
    let home = ServerHome::new();
    let open = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(home.path("data"), open).unwrap();
    let refused = refusal(&home.write_config("")).await;
    assert!(refused.contains("mode 0755") && refused.contains("chmod 700"), "{refused}");
}

#[test]
fn a_token_gives_only_roles_that_the_governance_config_gives() {
    use std::os::unix::fs::PermissionsExt as _;
    let home = ServerHome::new();
    let path = |name: &str| home.path(name).to_str().unwrap().to_owned();
    let issue = |user: &str, role: &str, out: &str| {
        home.api_token_command("create", &["--user", user, "--role", role, "--out", &path(out)])
    };
    let ian = &user("ian").to_string();
    let refused = issue(ian, "approver", "a").unwrap_err();
    assert!(refused.to_string().contains("role_missing"), "{refused}");
    assert!(issue("00000000-0000-4000-8000-00000000ffff", "auditor", "b").is_err());
    assert!(!home.path("a").exists(), "a refused command leaves no file");
    issue(ian, "initiator", "c").unwrap();
    let mode = std::fs::metadata(path("c")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    // An existing file isn't overwritten, and no API token is created that can't be delivered.
    assert!(issue(ian, "initiator", "c").is_err());
    let listed = home.api_token_command("list", &[]).unwrap();
    let listed = listed.as_array().unwrap();
    let in_force = listed.iter().filter(|token| token["revoked_at"].is_null()).count();
    // Each of the six users had one before.
    assert_eq!((listed.len(), in_force), (7, 7));
    std::fs::rename(path("data/log.db"), path("elsewhere.db")).unwrap();
    let refused = home.api_token_command("list", &[]).unwrap_err();
    assert!(refused.to_string().contains("[log_store]"), "{refused}");
}

#[tokio::test]
async fn a_missing_governance_config_or_an_unknown_setting_prevents_the_start() {
    let home = ServerHome::new();
    std::fs::remove_file(home.path("data/log.db")).unwrap();
    for leftover in ["data/log.db-wal", "data/log.db-shm"] {
        let _ = std::fs::remove_file(home.path(leftover));
    }
    let file = home.path("strongroom.toml");
    let text = "listen = \"127.0.0.1:0\"\ndata = \"data\"\npassphrase_file = \"passphrase\"\n";
    std::fs::write(&file, text).unwrap();
    let refused = refusal(&file).await;
    assert!(refused.contains("no governance configuration yet"), "{refused}");
    std::fs::write(&file, format!("{text}color = \"red\"\n")).unwrap();
    assert!(Config::read(&file).unwrap_err().to_string().contains("unknown field `color`"));
}

#[tokio::test]
async fn a_server_that_cannot_write_in_its_data_directory_says_so() {
    let home = ServerHome::new();
    // On startup, the server writes a file named `room` to check for free disk space.
    std::fs::create_dir_all(home.path("data/room/taken")).unwrap();
    let refused = refusal(&home.write_config("")).await;
    assert!(refused.starts_with("cannot put in place"), "{refused}");
}
