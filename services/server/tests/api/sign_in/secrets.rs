//! Searches for every sign-in secret in all files that a server process wrote, and in its whole
//! log.

use std::{
    fs::File,
    path::Path,
    process::{Child, Command},
    time::Duration,
};

use serde_json::Value;

use crate::home::{Browser, ServerHome};

/// A process that is killed when this is dropped.
pub(super) struct Served(Child);

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts the binary with the most verbose logging, and returns its URL. Its configuration begins
/// with `more`.
pub(super) async fn serve(home: &ServerHome, more: &str) -> (Served, String) {
    let config = home.write_config(&format!(
        "{more}[log]\nformat = \"json\"\nfilter = \"debug,strongroom=trace\"\n\
         [sign_in]\norigin = \"http://localhost:3008\"\n",
    ));
    let log = File::create(home.path("server.log")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom-server"));
    let command = command.args(["run", "--config"]).arg(config).stderr(log);
    let served = Served(command.spawn().unwrap());
    for _ in 0..600 {
        let server_log = std::fs::read_to_string(home.path("server.log")).unwrap();
        let lines = server_log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let address = lines.into_iter().find_map(|line| {
            let fields = &line["fields"];
            (fields["message"] == "serving").then(|| fields["address"].as_str().map(str::to_owned))
        });
        if let Some(Some(address)) = address {
            return (served, format!("http://{address}"));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!(
        "the server did not start: {}",
        std::fs::read_to_string(home.path("server.log")).unwrap()
    );
}

/// Maps each byte to a character, because the standard library searches strings much faster than
/// bytes.
fn text(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

fn files(directory: &Path, contents: &mut Vec<String>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, contents);
        } else {
            contents.push(text(&std::fs::read(path).unwrap()));
        }
    }
}

#[tokio::test]
async fn no_secret_of_signing_in_is_in_a_file_or_in_the_servers_log() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let of_bob = home.invite("bob");
    let (server, url) = serve(&home, "").await;
    let (mut ada, name) = (Browser::at(&url), "ada.of.the.test");
    let reply = ada.enroll_passkey(&invitation, name).await;
    let enrolled_session = ada.adopt_session(reply);
    let mut canaries = vec![invitation, of_bob.clone()];
    let mut note = |browser: &Browser| {
        // The part before the dot is the user's ID.
        let cookie = browser.cookie.as_ref().unwrap();
        canaries.extend([cookie.split_once('.').unwrap().1.to_owned(), browser.csrf.clone()]);
    };
    note(&ada);
    let guess = "not the code of any user";
    ada.by_recovery_code(name, guess).await.is_problem(401, "sign-in-refused");
    let code = enrolled_session["recovery_codes"][0].as_str().unwrap();
    let reply = ada.by_recovery_code(name, code).await;
    ada.adopt_session(reply);
    note(&ada);
    let mut bob = Browser::at(&url);
    let reply = bob.enroll_passkey(&of_bob, "bob").await;
    bob.adopt_session(reply);
    note(&bob);
    let reply = bob.step_up().await;
    bob.adopt_session(reply);
    note(&bob);
    drop(server);
    canaries.push(guess.to_owned());
    for codes in enrolled_session["recovery_codes"].as_array().unwrap() {
        let code = codes.as_str().unwrap();
        canaries.extend([code.to_owned(), code.replace('-', "")]);
    }
    let mut written = Vec::new();
    files(&home.path("data"), &mut written);
    let server_log = text(&std::fs::read(home.path("server.log")).unwrap());
    assert!(server_log.contains("signing in failed"), "the test has the server's log");
    assert!(!server_log.contains(name), "a name is personal");
    for canary in &canaries {
        assert!(!server_log.contains(canary), "{canary} is in the server's log");
        assert!(!written.iter().any(|file| file.contains(canary)), "{canary} is in a file");
    }
}
