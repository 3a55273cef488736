//! Browser tests: real Chromium or Firefox with a virtual authenticator, against a real server,
//! signers and nodes. A test fails if the browser logs an unexpected error.

mod addresses;
mod alerts;
mod approver_at_night;
mod approving;
mod auditing;
mod bulk_approval;
mod calls;
mod clients;
mod compliance;
mod custody;
mod developers;
pub(crate) mod every_page;
mod frame;
mod keycloak;
mod keys;
mod mirror;
mod move_funds;
mod new_wallet;
mod newcomer;
mod officer;
mod officers;
mod policy;
mod report;
mod reserves;
mod review;
mod routine;
mod security;
mod sso;
mod stuck;
mod users;
mod withdrawals;

use strongroom_domain::{Network, key::Protocol};
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, text};

const NETWORK: Network = Network::ETHEREUM_DEV;

/// An amount in wei that needs all 18 decimals.
const ODD_AMOUNT: u128 = 512_345_678_901_234_567;

/// Adds 35 clients with 40-character names and 18-decimal balances.
fn add_many_clients(strongroom: &Deployment) {
    let Deployment { staff, networks, .. } = strongroom;
    let places =
        ["Aurora", "Zürcher", "Nordatlantische", "São Paulo", "Harbour", "Øresund", "Kyoto"];
    let trades = ["Pensionskasse", "Capital", "Vermögensverwaltung", "Exchange", "Müller & Söhne"];
    let names = places.iter().flat_map(|place| trades.map(|trade| format!("{place} {trade}")));
    // With an MPC key, each client has an address of their own.
    let first = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), NETWORK);
    staff.label_wallet(&first, "Omnibus wallet for institutional clients");
    let mut accounts = Vec::new();
    for (number, name) in (0_u128..).zip(names) {
        let custody = if number == 0 { first.clone() } else { staff.open_another_account(&first) };
        let long_name = format!("{name} Beteiligungsgesellschaften International");
        staff.label_client(&custody, &format!("{long_name:.39}."));
        let wei = ODD_AMOUNT + number * 10_u128.pow(19);
        networks.ethereum.transfer(0, &custody.address, wei);
        accounts.push(custody.account);
    }
    // All deposits are confirmed by the same blocks, which saves time.
    networks.mine(NETWORK, CONFIRMED_DEPTH);
    for account in accounts {
        let path = format!("/accounts/{account}");
        staff.initiator().wait(&path, TIMEOUT, |account| text(account, "available") != "0");
    }
}

/// Waits for the overview of a solvent deployment. The first on-chain comparison can finish at any
/// point of a test, so the summary is either of two.
fn await_overview(browser: &strongroom_harness::browser::Browser) {
    let summary = browser.await_text("#summary", "chain");
    let expected = ["Balances are not verified on chain", "All client assets are covered."];
    assert!(expected.iter().any(|start| summary.starts_with(start)), "{summary}");
}
