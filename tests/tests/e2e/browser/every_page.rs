//! Opens every page as a user who may see them all, with labels that contain markup, many clients,
//! long names and long amounts. With `STRONGROOM_PICTURES=DIRECTORY`, the test saves a screenshot
//! of each page there.

use std::path::PathBuf;

use serde_json::json;
use strongroom_harness::browser::{Browser, Key, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, Withdrawal, text};

use super::approving::ONE_ALGORITHM;
use super::{NETWORK, ODD_AMOUNT, add_many_clients};

#[test]
#[ignore = "slow"]
fn every_page_is_accessible_and_shows_labels_as_text() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    strongroom.restart_server(|stopped| stopped.server.allow_local_webhooks());
    let staff = &strongroom.staff;
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).with_amount(ODD_AMOUNT);
    add_many_clients(&strongroom);
    let custody = &payment.custody;
    let label = |begin: &str| {
        let markup = format!("{begin} <script>document.title = 'owned'</script> & \"שלום\" '");
        // The longest label that is allowed has 200 characters.
        let rest = 200_usize.checked_sub(markup.chars().count()).unwrap();
        markup + &"x".repeat(rest)
    };
    staff.label_wallet(custody, &label("wallet"));
    staff.label_client(custody, &label("client"));
    let stranger = strongroom.unlisted_address(NETWORK);
    let stranger = Withdrawal { destination: stranger, ..payment.clone() };
    let refused = staff.initiator().post("/transactions", &staff.request(&stranger));
    assert_eq!(refused.refused(), "destination_allowlist");
    let (transfer, proposal) = staff.request_withdrawal(&payment);

    let endpoint = json!({ "url": "http://127.0.0.1:9/hooks", "events": ["approval.updated"] });
    let endpoint = text(&staff.initiator().post("/webhook-endpoints", &endpoint).ok(), "id");

    let user = &staff.institution.approvers[0].id;
    let roles = ["approver", "compliance", "initiator", "security_officer"];
    let rights = json!({"user": user, "roles": roles, "groups": ["approvers"]});
    staff.change_users(&json!({ "change_rights": rights }));
    let secret = staff.invite(user);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "eve");
    browser.register_approval_key(&strongroom);

    staff.initiator().wait("/controls", TIMEOUT, |report| report["controls"].is_array());

    let example = |path: &str| match path {
        "/withdrawals/{id}" => format!("/withdrawals/{transfer}"),
        "/deposits/{id}" => {
            let deposits =
                staff.initiator().get(&format!("/deposits?account_id={}", custody.account)).ok();
            format!("/deposits/{}", deposits["data"][0]["id"].as_str().unwrap())
        }
        "/clients/{id}" => format!("/clients/{}", staff.client_id(custody)),
        "/clients/{id}/statement" => format!("/clients/{}/statement", staff.client_id(custody)),
        "/wallets/{id}" => format!("/wallets/{}", custody.wallet),
        "/wallets/{id}/move" => format!("/wallets/{}/move", custody.wallet),
        "/security/keys/{id}" => format!("/security/keys/{}", custody.key),
        "/approvals/{proposal}" => format!("/approvals/{proposal}"),
        "/users/{id}" => format!("/users/{user}"),
        "/compliance/controls/{id}" => "/compliance/controls/transfers-are-cleared".to_owned(),
        "/developers/webhooks/{id}" => format!("/developers/webhooks/{endpoint}"),
        "/receipts/{position}" => "/receipts/1".to_owned(),
        _ => {
            assert!(!path.contains('{'), "{path} needs an example here");
            path.to_owned()
        }
    };
    let mut findings = Vec::new();
    for (device, window) in [("desktop", Window::DESKTOP), ("phone", Window::PHONE)] {
        browser.resize(window);
        for path in strongroom_console::paths() {
            browser.goto(&strongroom.server.page(&example(path)));
            findings.extend(check_page(&browser, path, device));
        }
        browser.goto(&strongroom.server.page("/"));
        browser.tab_to("button[data-open='freeze']");
        browser.press(Key::Enter);
        browser.await_shown("#freeze");
        findings.extend(check_page(&browser, "/freeze-dialog", device));
    }
    findings.extend(browser.unexpected_messages(&[ONE_ALGORITHM]));
    assert!(findings.is_empty(), "{} findings:\n{}", findings.len(), findings.join("\n"));
    browser.close(&[ONE_ALGORITHM]);
    strongroom.audit_and_stop();
}

/// Returns everything that is wrong with the page that is shown.
pub(super) fn check_page(browser: &Browser, path: &str, device: &str) -> Vec<String> {
    save_picture(browser, path, device);
    let mut faults = browser.accessibility_faults();
    faults.extend(browser.horizontal_overflow());
    if !browser.find("h1").is_some_and(|heading| heading.is_shown()) {
        faults.push("It shows no h1.".to_owned());
    }
    if browser.evaluate("return document.title.includes('owned')") == true {
        faults.push("A label ran as a script.".to_owned());
    }
    let findings: Vec<_> =
        faults.iter().map(|fault| format!("{path} ({device}): {fault}")).collect();
    // Printed now, so that they appear even if a later step panics.
    for finding in &findings {
        println!("{finding}");
    }
    findings
}

/// Saves `/clients/{id}` as `clients-id-phone.png`, if screenshots are enabled.
pub(crate) fn save_picture(browser: &Browser, path: &str, device: &str) {
    let Some(directory) = std::env::var_os("STRONGROOM_PICTURES").map(PathBuf::from) else {
        return;
    };
    let name = if path == "/" { "overview" } else { path.trim_start_matches('/') };
    let file = format!("{name}-{device}.png").replace('/', "-").replace(['{', '}'], "");
    std::fs::create_dir_all(&directory).unwrap();
    std::fs::write(directory.join(file), browser.picture_of_whole_page()).unwrap();
}
