//! The policy commands that need a server or its log.

use std::{fs, path::Path};

use crate::home::{ServerHome, admin_text, cli, cli_text, payment};

fn text(path: &Path) -> String {
    path.to_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_backtest_decides_about_all_past_requests() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let good = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    assert_eq!(server.post(&ian, "/transactions", "a", &good).await.status, 202);
    let refused = payment(home.account, home.wallet, 5_000, &home.stranger);
    assert_eq!(server.post(&ian, "/transactions", "b", &refused).await.status, 422);
    let policy = home.path("proposed.toml");
    let proposed = "schema = 1\nproposals_stay_open = \"1h\"\n[confirmations]\nlitecoin-regtest = 6\n\
                    [[rule]]\nid = \"nothing-large\"\npermit = true\n\
                    [[rule]]\nid = \"small\"\nover = \"0.005 litecoin-regtest/ltc\"\nforbid = true\n\
                    [[rule]]\nid = \"desk\"\napprovals = [\"2 of desk\"]\n\
                    [[rule]]\nid = \"fees\"\nmax_fee = { max = \"0.001 litecoin-regtest/ltc\" }\n";
    fs::write(&policy, proposed).unwrap();
    let policy = text(&policy);
    let config = home.server_config();
    // While the server runs.
    let result = admin_text(&["policy", "backtest", &policy, "--config", &config]).unwrap();
    assert!(result.contains("would have been refused: small: "), "{result}");
    assert!(result.contains("1 of 2 requests"), "{result}");
    assert!(result.contains("0.01000000 LTC"), "{result}");
    server.stop().await;
}

#[tokio::test]
async fn a_policy_file_is_proposed_as_the_next_version() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let user_config = text(&home.user_config("ian", &server.url));
    let in_force = cli_text(&["policy", "show", "--config", &user_config]).unwrap();
    let more = "[[rule]]\nid = \"pause\"\ndelay = \"1h\"\n";
    let policy = home.path("proposed.toml");
    fs::write(&policy, format!("{in_force}\n{more}")).unwrap();
    let policy = text(&policy);
    let propose = ["policy", "propose", &policy, "--config", &user_config];
    let proposal = cli(&propose).unwrap()["id"].as_str().unwrap().to_owned();
    let approval = server.get(&home.token("bob"), &format!("/approvals/{proposal}/message")).await;
    let approval_message = approval.text("message");
    assert!(approval_message.contains("pause"), "{approval_message}");
    server.stop().await;
}
