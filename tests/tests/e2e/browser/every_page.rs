//! Every page, for somebody who may open all of them, with labels that try to be markup.

use serde_json::json;
use strongroom_tests::browser::{Browser, Key, Window};
use strongroom_tests::journey::{Payment, TIMEOUT};

use super::approving::ONE_ALGORITHM;
use super::house::{House, NETWORK, assert_fits};

#[test]
fn every_page_is_accessible_and_shows_labels_as_text() {
    let house = House::found();
    let desk = &house.strongroom.desk;
    let payment = house.payment();
    let custody = &payment.custody;
    let label = |begin: &str| {
        let markup = format!("{begin} <script>document.title = 'owned'</script> & \"שלום\" '");
        // The longest label that is allowed has 200 characters.
        let rest = 200_usize.checked_sub(markup.chars().count()).unwrap();
        markup + &"x".repeat(rest)
    };
    desk.label_wallet(custody, &label("wallet"));
    desk.label_client(custody, &label("client"));
    let stranger = house.strongroom.stranger_address(NETWORK);
    let stranger = Payment { destination: stranger, ..payment.clone() };
    let refused = desk.initiator().post("/transactions", &desk.request(&stranger));
    assert_eq!(refused.refused(), "destination-allowlist");
    let (transfer, proposal) = desk.ask(&payment);

    let person = &house.approver(0).id;
    let roles = ["approver", "compliance", "initiator", "officer"];
    let rights = json!({"person": person, "roles": roles, "groups": ["approvers"]});
    desk.change_people(&json!({ "change-rights": rights }));
    let secret = house.invite(person);
    let browser = Browser::open(Window::DESK);
    let _authenticator = browser.authenticator();
    house.enrol(&browser, &secret, "eve");
    house.approval_key(&browser);

    desk.initiator().wait("/controls", TIMEOUT, |report| report["controls"].is_array());

    let example = |path: &str| match path {
        "/withdrawals/{id}" => format!("/withdrawals/{transfer}"),
        "/clients/{id}" => format!("/clients/{}", desk.client_id(custody)),
        "/wallets/{id}" => format!("/wallets/{}", custody.wallet),
        "/approvals/{proposal}" => format!("/approvals/{proposal}"),
        "/compliance/controls/{id}" => "/compliance/controls/payments-are-cleared".to_owned(),
        "/receipts/{position}" => "/receipts/1".to_owned(),
        _ => {
            assert!(!path.contains('{'), "{path} needs an example here");
            path.to_owned()
        }
    };
    for window in [Window::DESK, Window::PHONE] {
        browser.resize(window);
        for path in strongroom_pages::paths() {
            browser.goto(&house.at(&example(path)));
            browser.await_shown("h1");
            assert_fits(&browser);
            browser.assert_accessible();
            assert_eq!(browser.look("return document.title.includes('owned')"), false, "{path}");
        }
        browser.goto(&house.at("/"));
        browser.tab_to("button[data-open='freeze']");
        browser.press(Key::Enter);
        browser.await_shown("#freeze");
        browser.assert_accessible();
    }
    browser.close(&[ONE_ALGORITHM]);
    house.close();
}
