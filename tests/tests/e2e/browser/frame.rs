//! Browser test of what all pages of the web console have in common: security headers, layout and
//! keyboard use. No user is signed in.

use strongroom_console::{assets, format::copyable_address};
use strongroom_harness::browser::{Browser, Key, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; \
    connect-src 'self'; img-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

#[test]
fn pages_fit_a_phone_and_load_nothing_external() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    headers(&strongroom);
    for window in [Window::PHONE, Window::DESKTOP] {
        let browser = Browser::open(window);
        // The authenticator has no passkey, and the page reports this at once.
        let _authenticator = browser.authenticator();
        browser.goto(&strongroom.server.page("/sign-in"));
        browser.assert_fits();
        assert_eq!(browser.evaluate("return document.documentElement.lang"), "en");
        browser.tab_to("#start");
        // Pages with content redirect to the sign-in page, whichever ID they name.
        let approval = format!("/approvals/{}", strongroom.staff.institution.initiator.id);
        for path in ["/", "/withdrawals", "/clients", "/approvals", "/queue", "/passkey", &approval]
        {
            browser.goto(&strongroom.server.page(path));
            browser.await_path("/sign-in");
        }
        links_survive_signing_in(&strongroom, &browser);
        addresses_are_copied_bare(&browser);
        browser.goto(&strongroom.server.page("/sign-in"));
        browser.tab_to("#name");
        browser.type_text("unknown");
        browser.press(Key::Enter);
        browser.await_text("#result.bad", "The passkey was not used");
        browser.goto(&strongroom.server.page("/enroll"));
        browser.assert_fits();
        browser.tab_to("#invitation");
        browser.type_text(&"0".repeat(64));
        browser.tab_to("#name");
        browser.type_text("stranger");
        browser.press(Key::Enter);
        browser.await_text("#result.bad", "invitation");
        // Chromium logs each response with an error status.
        browser.close(&["/api/v1/sign-in/invitation"]);
    }
    strongroom.audit_and_stop();
}

/// Checks that sign-in leads back to the requested page, but never to another site. After sign-in,
/// the script navigates to the target of `#start`.
fn links_survive_signing_in(strongroom: &Deployment, browser: &Browser) {
    let page = "/deposits?state=pending_screening&q=a%26b#main";
    for (opened, next) in [
        (page, page),
        ("/sign-in?to=//example.com", "/"),
        ("/sign-in?to=/\\example.com", "/"),
        ("/sign-in?to=https://example.com", "/"),
        ("/sign-in?to=javascript:alert(1)", "/"),
    ] {
        browser.goto(&strongroom.server.page(opened));
        browser.await_path("/sign-in");
        assert_eq!(
            browser.evaluate("return document.querySelector('#start').href"),
            strongroom.server.page(next)
        );
    }
}

/// Inserts an address that wraps over several lines, and copies it both by selection and with its
/// button.
fn addresses_are_copied_bare(browser: &Browser) {
    let address = "bc1p5d7rjq7g6rdk2yhzks9smlaqtedr4dekq08ge8ztwac72sfr9rusxg3297";
    let markup = serde_json::json!(copyable_address(address).0);
    let copied = browser.evaluate(&format!(
        "const box = document.querySelector('main').appendChild(document.createElement('p'));
         box.innerHTML = {markup};
         box.style.width = '10rem';
         getSelection().selectAllChildren(box.querySelector('.address'));
         const copied = [String(getSelection())];
         navigator.clipboard.writeText = async (text) => copied.push(text);
         box.querySelector('.copy').click();
         box.remove();
         return copied;"
    ));
    assert_eq!(copied, serde_json::json!([address, address]));
}

/// Checks the status and security headers of pages and static files.
fn headers(strongroom: &Deployment) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let http = reqwest::Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .build()
        .unwrap();
    let files = ["strongroom.js", "strongroom.css", "icon.svg"].map(assets::path);
    for (path, status) in [
        ("/", 303),
        ("/sign-in", 200),
        ("/enroll", 200),
        ("/approvals", 303),
        ("/queue", 303),
        ("/deposits", 303),
        ("/wallets", 303),
        ("/security", 303),
        ("/passkey", 303),
        (files[0].as_str(), 200),
        (files[1].as_str(), 200),
        (files[2].as_str(), 200),
        ("/static/nothing", 404),
    ] {
        let response = runtime.block_on(http.get(strongroom.server.page(path)).send()).unwrap();
        assert_eq!(response.status(), status, "{path}");
        let header = |name: &str| response.headers().get(name).map(|value| value.to_str().unwrap());
        assert_eq!(header("content-security-policy"), Some(POLICY), "{path}");
        let is_file = files.iter().any(|file| file == path);
        let caching = if is_file { "max-age=86400, immutable" } else { "no-store" };
        assert_eq!(header("cache-control"), Some(caching), "{path}");
        assert_eq!(header("x-content-type-options"), Some("nosniff"), "{path}");
        assert_eq!(header("referrer-policy"), Some("no-referrer"), "{path}");
        assert_eq!(header("x-frame-options"), Some("DENY"), "{path}");
        assert_eq!(header("cross-origin-opener-policy"), Some("same-origin"), "{path}");
        let permissions = header("permissions-policy").unwrap();
        assert!(permissions.starts_with("publickey-credentials-get=(self)"), "{path}");
        assert!(response.headers().get("set-cookie").is_none(), "{path}");
    }
}
