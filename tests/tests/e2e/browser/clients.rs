//! Day-to-day work with clients, by a user who knows only what the console shows.

use std::collections::BTreeSet;

use strongroom_domain::key::Protocol;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};

use super::{NETWORK, ODD_AMOUNT};

/// The width of one module of a QR code, in pixels.
const SQUARE: usize = 6;
/// The quiet zone around a QR code, in modules.
const MARGIN: usize = 4;

#[test]
#[ignore = "slow"]
fn a_newcomer_adds_a_client_and_reads_its_statement() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    // With an MPC key, each client has an address of their own.
    let custody = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), NETWORK);
    staff.label_client(&custody, "Aurora Capital");
    strongroom.deposit(&custody, ODD_AMOUNT);
    let secret = staff.invite(&staff.institution.initiator.id);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "ian");
    browser.take_clicks();

    browser.click_on("Clients");
    browser.click_on("New client");
    browser.fill("Name", "Müller & Söhne");
    browser.click_on("Add client");
    browser.await_text("h1", "Müller & Söhne");
    browser.click_on("Create address");
    browser.await_shown(".qr");
    println!("clicks: new-client-with-address {}", browser.take_clicks());
    let address = browser.evaluate("return document.querySelector('main .address').textContent");
    assert_eq!(address, scan_qr_code(&browser).as_str());
    let addresses = staff.initiator().get("/addresses?order=desc").ok();
    assert_eq!(addresses["data"][0]["address"], address);
    browser.assert_accessible();

    browser.click_on("Rename");
    browser.fill("New name", "Müller & Töchter");
    browser.click_on("Save name");
    browser.await_text("h1", "Müller & Töchter");
    browser.click_on("New account");
    browser.fill("Purpose", "Own funds");
    browser.click_on("Open account");
    browser.await_text("main table", "Own funds");
    browser.take_clicks();

    browser.click_on("Clients");
    browser.click_on("Aurora Capital");
    browser.click_on("Statement");
    browser.await_text(".wide tbody", "+0.512345678901234567");
    println!("clicks: statement {}", browser.take_clicks());
    browser.resize(Window::PHONE);
    browser.assert_fits();
    browser.click_on("Month before");
    browser.await_text(".wide tfoot", "0.000000000000000000");
    browser.close(&[]);
    strongroom.audit_and_stop();
}

/// Renders the page's QR code from its SVG path, and decodes it with an independent library.
fn scan_qr_code(browser: &Browser) -> String {
    let script = r"
        const path = document.querySelector('.qr path').getAttribute('d');
        return [...path.matchAll(/M(\d+) (\d+)h1v1h-1z/g)].map(([, x, y]) => [Number(x), Number(y)]);";
    let squares: Vec<(usize, usize)> = serde_json::from_value(browser.evaluate(script)).unwrap();
    let dark: BTreeSet<_> = squares.iter().map(|(x, y)| (x + MARGIN, y + MARGIN)).collect();
    let pixels = (dark.last().unwrap().0 + 1 + MARGIN) * SQUARE;
    let brightness =
        |x: usize, y: usize| if dark.contains(&(x / SQUARE, y / SQUARE)) { 20 } else { 230 };
    let mut image = rqrr::PreparedImage::prepare_from_greyscale(pixels, pixels, brightness);
    let grids = image.detect_grids();
    grids[0].decode().unwrap().1
}
