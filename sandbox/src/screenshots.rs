//! Takes the documentation's screenshots, as the approver and the compliance officer whom the quick
//! start has invited.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "a failed step ends the program"
)]

use std::{
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::{
    animation::Animation,
    browser::{Browser, Window},
    deployment::Deployment,
    invitations::Newcomers,
    journey::TIMEOUT,
};

const LIGHT: Window = Window::DESK;
const DARK: Window = Window { dark: true, ..LIGHT };
const PHONE: Window = Window { width: 390, height: 844, dark: false };

/// The file name, console path and window of each screenshot.
const SCREENSHOTS: &[(&str, &str, Window)] = &[
    ("overview-light", "/", LIGHT),
    ("overview-dark", "/", DARK),
    ("withdrawals", "/withdrawals", LIGHT),
    ("security-light", "/security", LIGHT),
    ("policy", "/policy", LIGHT),
    ("report", "/reports?period=quarter_to_date", LIGHT),
    ("compliance-light", "/compliance", LIGHT),
    ("approval-phone", "/approvals/{proposal}", PHONE),
];

impl Deployment {
    /// Accepts the invitations of the approver and of the compliance officer, and replaces the
    /// files in `directory`.
    pub fn take_screenshots(&self, newcomers: &Newcomers, officer_link: &str, directory: &Path) {
        std::fs::create_dir_all(directory).expect("a directory");
        self.picture_custody(newcomers, directory);
        self.picture_decision(officer_link, directory);
    }

    fn picture_custody(&self, newcomers: &Newcomers, directory: &Path) {
        let browser = Browser::open(LIGHT);
        let _authenticator = browser.authenticator();
        browser.enroll(&newcomers.approver, "newcomer");
        browser.goto(&self.server.page("/passkey"));
        browser.create_approval_key();
        self.desk.approve_keys().expect("an approved key");
        let is_checked = |report: &Value| report["controls"].is_array();
        self.desk.initiator().wait("/controls", TIMEOUT, is_checked);
        for (name, path, window) in SCREENSHOTS {
            browser.resize(*window);
            let path = path.replace("{proposal}", &newcomers.proposal);
            browser.goto(&self.server.page(&path));
            std::fs::write(directory.join(format!("{name}.png")), browser.picture())
                .expect("a file");
        }
    }

    /// Captures the review of the held deposit. The compliance officer gets an approval key first,
    /// so that the page doesn't prompt for one.
    fn picture_decision(&self, officer_link: &str, directory: &Path) {
        let (pages, _) = officer_link.split_once("/enroll").expect("an invitation's link");
        let browser = Browser::open(LIGHT);
        let _authenticator = browser.authenticator();
        browser.enroll(officer_link, "officer");
        let keys_page = format!("{pages}/passkey");
        browser.goto(&keys_page);
        browser.create_approval_key();
        self.desk.approve_keys().expect("an approved key");
        let began = Instant::now();
        while browser.await_text(".head", "You have").contains("no key") {
            assert!(began.elapsed() < TIMEOUT, "the compliance server must learn of the key");
            sleep(Duration::from_millis(200));
            browser.goto(&keys_page);
        }
        browser.goto(&format!("{pages}/reviews"));
        browser.await_shown("main tbody a").click();
        browser.await_text("#decision", "Your decision");
        std::fs::write(directory.join("compliance-decision.png"), browser.picture())
            .expect("a file");
    }
}

/// Casts the last vote on a withdrawal, and records it up to its confirmation in `withdrawal.svg`.
///
/// `browser` must be signed in at the origin `console` as an approver with an approval key, and
/// another thread must mine blocks meanwhile.
fn animate_withdrawal(browser: &Browser, console: &str, transfer: &str, directory: &Path) {
    const FORM: &str = "form.vote[data-vote='approve']";
    let mut animation = Animation::default();
    let mut capture = |top: &str, seconds: u64| {
        browser.look(&format!(
            "return document.fonts.ready.then(() => document.querySelector({top:?}).scrollIntoView())"
        ));
        animation.add(&browser.picture(), Duration::from_secs(seconds));
    };
    let withdrawal_page = format!("{console}/withdrawals/{transfer}");
    browser.resize(Window { width: 1100, height: 700, dark: false });
    browser.goto(&withdrawal_page);
    let approval_path = browser.await_shown(".head a[href^='/approvals/']").attribute("href");
    capture("body", 3);

    browser.goto(&format!("{console}{}", approval_path.expect("a link")));
    let message = browser.await_shown(&format!("{FORM} summary"));
    capture("body", 3);
    message.click();
    capture(FORM, 4);
    message.click();
    browser.await_shown(&format!("{FORM} button")).click();
    browser.await_text("#result.good", "The quorum is reached.");
    capture("body", 2);

    let began = Instant::now();
    browser.goto(&withdrawal_page);
    while !browser.await_shown(".steps").text().contains("In block") {
        assert!(began.elapsed() < TIMEOUT, "the withdrawal must confirm");
        sleep(Duration::from_millis(500));
        browser.goto(&withdrawal_page);
    }
    capture("body", 5);
    animation.save(&directory.join("withdrawal.svg"));
}
