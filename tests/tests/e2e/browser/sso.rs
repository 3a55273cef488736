//! Browser test of single sign-on, with a real identity provider on another site. It covers all
//! three web consoles: those of the custody server, a mirror (read replica) and the compliance
//! server. The server's API tests have the hostile cases.

use std::{fs::OpenOptions, io::Write as _};

use serde_json::Value;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::compliance::ComplianceServer;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, MirrorCredential, Networks};
use strongroom_sandbox::regtest::ports::free_port;
use strongroom_server_testkit::IdentityProvider;

const SIGN_IN: &str = "Sign in with single sign-on";

#[test]
#[ignore = "nightly"]
fn users_sign_in_at_their_identity_provider_and_act_with_their_passkey() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let ports = [strongroom.server.port, free_port(), free_port()];
    let origins = ports.map(|port| format!("http://localhost:{port}"));
    let provider = IdentityProvider::start(&origins.each_ref().map(String::as_str), &Value::Null);
    let officer = strongroom.staff.institution.officer.id.clone();
    strongroom.restart_server(|strongroom| {
        let server = &strongroom.server;
        let settings = provider.configure(&server.directory, &[("olga", officer.clone())]);
        let mut config = OpenOptions::new().append(true).open(server.config()).unwrap();
        write!(config, "\n[sign_in.sso]\n{settings}required = true\n").unwrap();
    });
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    an_officer_enrolls_and_freezes(&strongroom, &browser, &strongroom.staff.invite(&officer));

    // The provider remembers the user, so it redirects back at once.
    let subjects = [("olga", strongroom.staff.institution.approvers[1].id.clone())];
    let mirror = strongroom.start_mirror(|setup| {
        let directory = strongroom.root.join(&setup.name);
        std::fs::create_dir(&directory).unwrap();
        setup.port = ports[1];
        setup.credential = MirrorCredential::NewAccount(vec!["relay"]);
        setup.tables = format!("[sign_in.sso]\n{}", provider.configure(&directory, &subjects));
    });
    browser.goto(&mirror.page("/approvals"));
    browser.click_on(SIGN_IN);
    browser.await_path("/approvals");

    // The compliance server shows personal data, so even reading needs the passkey.
    let listed = strongroom.networks.ethereum.account(9).to_string();
    let mut compliance =
        ComplianceServer::start_at(ports[2], &strongroom, "529900T8BM49AURSDO55", &listed);
    let link = compliance.invite_officer(&strongroom.staff);
    let settings = provider.configure(&strongroom.root.join("compliance"), &subjects);
    compliance.restart_with(&format!("[console.sso]\n{settings}"));
    browser.enroll(&link, "olga");
    browser.goto(&format!("{}/sign-in?to=/cases", compliance.console));
    browser.assert_accessible();
    browser.click_on(SIGN_IN);
    browser.click_on("Continue with your passkey");
    browser.await_text("h1", "Cases");
    browser.close(&["401", "403"]);
    // Not earlier, because the mirror's page refreshes itself for as long as it is open.
    drop((mirror, compliance));
    strongroom.stop();
}

fn an_officer_enrolls_and_freezes(strongroom: &Deployment, browser: &Browser, invitation: &str) {
    let queue = strongroom.server.page("/queue");
    browser.goto(&queue);
    assert!(browser.find("#passkey").is_none());
    browser.click_on(SIGN_IN);
    browser.click_on("Deny");
    assert!(!browser.await_text("#result.bad", "denied").contains("555"));
    assert_eq!(browser.url(), strongroom.server.page("/sign-in"));
    browser.click_on(SIGN_IN);
    browser.fill("Subject", "olga");
    browser.click_on("Log in");
    browser.await_path("/queue");
    browser.accept_invitation(strongroom, invitation, "olga");

    browser.forget_cookies();
    browser.goto(&queue);
    browser.click_on(SIGN_IN);
    browser.await_path("/queue");
    freeze_everything(browser);
}

/// The console prompts for the user's passkey on the way.
pub(super) fn freeze_everything(browser: &Browser) {
    browser.click_on("Freeze…");
    browser.await_shown("#freeze-reason").write("keys were seen on the street");
    browser.await_shown("#freeze [type=submit]").click();
    browser.await_text("#freeze .good", "Frozen: every transfer.");
}
