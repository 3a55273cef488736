//! `strongroom policy`, as a risk officer uses it before a quorum votes.

use std::{fs, path::Path};

use crate::house::{House, payment, say};

const POLICY: &str = include_str!("../../src/policy_file/tests/full.toml");
const EXAMPLES: &str = include_str!("../../src/policy_file/tests/full.examples.toml");

fn text(path: &Path) -> String {
    path.to_str().unwrap().to_owned()
}

fn folder() -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let policy = folder.path().join("policy.toml");
    fs::write(&policy, POLICY).unwrap();
    fs::write(folder.path().join("policy.examples.toml"), EXAMPLES).unwrap();
    let policy = text(&policy);
    (folder, policy)
}

#[test]
fn examples_beside_a_policy_are_run_and_failures_are_reported() {
    let (folder, policy) = folder();
    let result = say(&["policy", "test", &policy]).unwrap();
    assert!(result.as_str().unwrap().contains("all met"), "{result}");
    fs::write(&policy, POLICY.replace("up-to = \"5\"", "up-to = \"4\"")).unwrap();
    let error = say(&["policy", "test", &policy]).unwrap_err().to_string();
    assert!(error.contains("otherwise than expected"), "{error}");
    fs::remove_file(folder.path().join("policy.examples.toml")).unwrap();
    let error = say(&["policy", "test", &policy]).unwrap_err().to_string();
    assert!(error.contains("policy.examples.toml"), "{error}");
}

#[test]
fn the_policy_for_exchanges_passes_linter_and_examples() {
    let policy = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operate/exchange.toml");
    let lint = say(&["policy", "lint", policy, "--group", "programs=3", "--group", "desk=3"]);
    assert_eq!(lint.unwrap(), "no findings\n");
    let result = say(&["policy", "test", policy]).unwrap();
    assert!(result.as_str().unwrap().contains("12 examples, all met"), "{result}");
}

#[test]
fn the_linter_finds_a_rule_that_never_applies() {
    let (_folder, policy) = folder();
    // An error begins with the number of findings.
    let lint = ["policy", "lint", &policy, "--group", "treasury=3", "--group", "board=3"];
    let before = say(&lint).map_or_else(
        |error| error.to_string().split(' ').next().unwrap().parse::<usize>().unwrap(),
        |_| 0,
    );
    let never = "[[rule]]\nid = \"of-nobody\"\nassets = [\"litecoin/ltc\"]\ndelay = \"1h\"\n";
    fs::write(&policy, format!("{POLICY}\n{never}")).unwrap();
    let error = say(&lint).unwrap_err().to_string();
    assert_eq!(error.split(' ').next().unwrap().parse::<usize>().unwrap(), before + 1, "{error}");
}

#[tokio::test]
async fn a_dry_run_decides_about_all_past_requests() {
    let house = House::new();
    let server = house.serve().await;
    let ian = house.token("ian");
    let good = payment(house.account, house.wallet, 1_000_000, &house.allowed);
    assert_eq!(server.post(&ian, "/transactions", "a", &good).await.status, 202);
    let refused = payment(house.account, house.wallet, 5_000, &house.stranger);
    assert_eq!(server.post(&ian, "/transactions", "b", &refused).await.status, 422);
    let policy = house.path("proposed.toml");
    let proposed = "schema = 1\nproposals-stay-open = \"1h\"\n[confirmations]\nlitecoin-regtest = 6\n\
                    [[rule]]\nid = \"nothing-large\"\npermit = true\n\
                    [[rule]]\nid = \"small\"\nover = \"0.005 litecoin-regtest/ltc\"\nforbid = true\n\
                    [[rule]]\nid = \"desk\"\napprovals = [\"2 of desk\"]\n\
                    [[rule]]\nid = \"fees\"\nfee-cap = { max = \"0.001 litecoin-regtest/ltc\" }\n";
    fs::write(&policy, proposed).unwrap();
    let policy = text(&policy);
    let config = house.server_config();
    // While the server runs.
    let result = say(&["policy", "dry-run", &policy, "--config", &config]).unwrap();
    let result = result.as_str().unwrap();
    assert!(result.contains("would have been refused: small: "), "{result}");
    assert!(result.contains("1 of 2 requests"), "{result}");
    assert!(result.contains("0.01000000 LTC"), "{result}");
    server.stop().await;
}

#[tokio::test]
async fn a_policy_file_is_proposed_as_the_next_version() {
    let house = House::new();
    let server = house.serve().await;
    let config = house.server_config();
    let in_force = say(&["policy", "show", "--config", &config]).unwrap();
    let more = "[[rule]]\nid = \"pause\"\ndelay = \"1h\"\n";
    let policy = house.path("proposed.toml");
    fs::write(&policy, format!("{}\n{more}", in_force.as_str().unwrap())).unwrap();
    let policy = text(&policy);
    let user_config = text(&house.user_config("ian", &server.url));
    let propose = ["policy", "propose", &policy, "--config", &user_config];
    let proposal = say(&propose).unwrap()["proposal"].as_str().unwrap().to_owned();
    let approval = server.get(&house.token("bob"), &format!("/approvals/{proposal}")).await;
    let statement = approval.text("statement");
    assert!(statement.contains("pause"), "{statement}");
    server.stop().await;
}
