//! Browser test of a web console that is served at three URLs: the main one, a separate one for its
//! Security section, and the compliance server's. A user who enrolled through the invitation links
//! must be able to open all three.

use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::compliance::ComplianceServer;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::regtest::ports::port_or_another;

use super::NETWORK;

#[test]
#[ignore = "slow"]
fn invitation_links_open_all_three_addresses() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let taken_port = strongroom.server.port;
    let security = strongroom.serve_security_at(port_or_another(taken_port));
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    // The development account with this index is on the sanctions list, so its deposit waits for a
    // compliance officer.
    let sender = 9;
    let listed = strongroom.networks.ethereum.account(sender).to_string();
    let compliance = ComplianceServer::start(&strongroom, "529900T8BM49AURSDO55", &listed);
    strongroom.held_deposit(&payment.custody, sender);
    let officer_link = compliance.invite_officer(&strongroom.staff);
    let newcomers = strongroom.invite_new_users(&payment);

    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.enroll(&newcomers.approver, "nia");
    browser.enroll(&officer_link, "olga");
    browser.goto(&compliance.console);
    // The amount of the deposit that waits for a decision.
    browser.await_text("main", "0.001");
    browser.goto(&security);
    browser.await_path("/security");
    assert_eq!(browser.url(), format!("{security}/security"));
    browser.goto(&strongroom.server.page("/"));
    browser.await_path("/");
    browser.close(&[]);
    drop(compliance);
    strongroom.audit_and_stop();
}
