//! Single sign-on with Keycloak in production mode: its login form, step-up, and a disabled user.

use std::{
    fs::{self, OpenOptions},
    io::Write as _,
    os::unix::fs::PermissionsExt as _,
    process::Command,
};

use serde_json::{Value, json};
use strongroom_harness::{
    browser::{Browser, Window},
    prelude::*,
};
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    installed::repository_file,
    journey::text,
    regtest::{
        ports::free_port,
        process::{Process, responds},
    },
};
use strongroom_server_testkit::{CLIENT_SECRET, configure_sso};

const OLGA: &str = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6";
const PASSWORD: &str = "correct-horse";

struct Keycloak {
    url: String,
    _process: Process,
}

impl Keycloak {
    /// Starts it with the realm `bank`, in which Olga and Mallory can sign in to this console.
    fn start(strongroom: &Deployment) -> Self {
        let port = free_port();
        let url = format!("http://127.0.0.1:{port}");
        let mut command = Command::new(repository_file(".tools/keycloak/bin/kc.sh"));
        // `kc.sh` forks the JVM, which would outlive it.
        let java = strongroom.root.join("java");
        fs::write(&java, "#!/bin/sh\nexec setpriv --pdeathsig KILL -- java \"$@\"\n").unwrap();
        fs::set_permissions(&java, fs::Permissions::from_mode(0o755)).unwrap();
        command.env("JAVA", java);
        command.args([
            "start",
            "--optimized",
            "--cache=local",
            "--http-enabled=true",
            "--http-host=127.0.0.1",
        ]);
        command.args([format!("--http-port={port}"), format!("--hostname={url}")]);
        command.envs([
            ("KC_BOOTSTRAP_ADMIN_USERNAME", "admin"),
            ("KC_BOOTSTRAP_ADMIN_PASSWORD", PASSWORD),
        ]);
        let process =
            Process::start(command, &strongroom.root, || responds(port, "/realms/master"));
        let user = |id: &str, name: &str| {
            json!({
                "id": id, "username": name, "firstName": name, "lastName": "Berger", "enabled": true,
                "email": format!("{name}@bank.example"), "credentials": [{ "type": "password", "value": PASSWORD }],
            })
        };
        let client = json!({
            "clientId": "strongroom", "secret": CLIENT_SECRET, "redirectUris": [strongroom.server.page("/sign-in")],
            "attributes": { "pkce.code.challenge.method": "S256" },
        });
        let users = [user(OLGA, "olga"), user("unmapped", "mallory")];
        let keycloak = Self { url, _process: process };
        let realm =
            json!({ "realm": "bank", "enabled": true, "clients": [client], "users": users });
        keycloak.administer("POST", "", &realm);
        keycloak
    }

    fn administer(&self, method: &str, path: &str, body: &Value) {
        let curl = |path: &str, arguments: &[&str]| {
            let mut curl = Command::new("curl");
            let response = curl
                .arg("--fail-with-body")
                .args(arguments)
                .arg(format!("{}{path}", self.url))
                .output()
                .unwrap();
            assert!(response.status.success(), "{response:?}");
            serde_json::from_slice::<Value>(&response.stdout).unwrap_or_default()
        };
        let form =
            format!("grant_type=password&client_id=admin-cli&username=admin&password={PASSWORD}");
        let token = text(
            &curl("/realms/master/protocol/openid-connect/token", &["-d", &form]),
            "access_token",
        );
        curl(
            &format!("/admin/realms{path}"),
            &["-X", method, "--oauth2-bearer", &token, "--json", &body.to_string()],
        );
    }
}

fn log_in(browser: &Browser, page: &str, name: &str) {
    browser.goto(page);
    browser.click_on("Sign in with single sign-on");
    browser.await_shown("#username").write(name);
    browser.await_shown("#password").write(PASSWORD);
    browser.await_shown("#kc-login").click();
}

#[test]
#[ignore = "needs keycloak"]
fn keycloak_opens_a_read_only_session_until_the_passkey_and_none_for_a_disabled_user() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let keycloak = Keycloak::start(&strongroom);
    let officer = strongroom.staff.institution.officer.id.clone();
    strongroom.restart_server(|strongroom| {
        let (server, issuer) = (&strongroom.server, format!("{}/realms/bank", keycloak.url));
        let settings = configure_sso(&issuer, &server.directory, &[(OLGA, officer.clone())]);
        let mut config = OpenOptions::new().append(true).open(server.config()).unwrap();
        write!(config, "\n[sign_in.sso]\n{settings}required = true\n").unwrap();
    });
    let queue = strongroom.server.page("/queue");
    let stranger = Browser::open(Window::DESKTOP);
    log_in(&stranger, &queue, "mallory");
    stranger.await_text("#result.bad", "unmapped");
    stranger.close(&["403"]);

    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    log_in(&browser, &queue, "olga");
    browser.await_path("/queue");
    browser.accept_invitation(&strongroom, &strongroom.staff.invite(&officer), "olga");
    browser.forget_cookies();
    browser.goto(&queue);
    browser.click_on("Sign in with single sign-on");
    browser.await_path("/queue");
    let without_passkey = "return (async () => {
        const { csrf } = await (await fetch('/api/v1/session')).json();
        const headers = { 'Content-Type': 'application/json', 'X-CSRF-Token': csrf };
        const body = JSON.stringify({ scope: 'everything', reason: 'no passkey' });
        return (await (await fetch('/api/v1/freezes', { method: 'POST', headers, body })).json()).code;
    })();";
    assert_eq!(browser.evaluate(without_passkey), "step_up_needed");
    super::sso::freeze_everything(&browser);

    keycloak.administer("PUT", &format!("/bank/users/{OLGA}"), &json!({ "enabled": false }));
    browser.forget_cookies();
    log_in(&browser, &queue, "olga");
    browser.await_text("body", "Account is disabled");
    browser.goto(&queue);
    browser.await_path("/sign-in");
    browser.close(&["403"]);
    strongroom.stop();
}
