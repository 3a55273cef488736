//! A deployment, and the steps after which its people can use a browser.

use strongroom_domain::{Network, key::Protocol};
use strongroom_sandbox::browser::{Browser, Key};
use strongroom_sandbox::deployment::{Deployment, Networks, Person};
use strongroom_sandbox::journey::{FINAL, Payment, TIMEOUT, amounts};

/// The network of all payments.
pub(super) const NETWORK: Network = Network::ETHEREUM_DEV;

/// In wei. It needs all 18 decimals.
pub(super) const ODD_AMOUNT: u128 = 512_345_678_901_234_567;

/// Lives in a temporary folder.
pub(super) struct House {
    pub(super) strongroom: Deployment,
    // Declared last, because the processes write to it until they end.
    _root: tempfile::TempDir,
}

impl House {
    pub(super) fn found() -> Self {
        let root = tempfile::tempdir().unwrap();
        let strongroom = Deployment::start(root.path(), Networks::without_bitcoin());
        Self { strongroom, _root: root }
    }

    /// With the host `localhost`, to which the passkeys are bound.
    pub(super) fn at(&self, path: &str) -> String {
        self.strongroom.server.page(path)
    }

    pub(super) fn initiator_id(&self) -> &str {
        &self.strongroom.desk.institution.initiator.id
    }

    pub(super) fn approver(&self, index: usize) -> &Person {
        &self.strongroom.desk.institution.approvers[index]
    }

    /// Invites a person of the charter and returns the secret.
    pub(super) fn invite(&self, person: &str) -> String {
        self.strongroom.desk.invite(person)
    }

    /// Uses an invitation in the browser, with the keyboard alone.
    pub(super) fn enrol(&self, browser: &Browser, secret: &str, name: &str) {
        browser.enrol(&self.at(&format!("/enrol#{secret}")), name);
        let codes = browser.look("return document.querySelectorAll('#codes li').length");
        assert_eq!(codes, 10);
        assert_fits(browser);
        let next = browser.look("return document.querySelector('#on').pathname");
        browser.tab_to("#on");
        browser.press(Key::Enter);
        browser.await_path(next.as_str().unwrap());
    }

    /// Signs in with the passkey, with the keyboard alone.
    pub(super) fn sign_in(&self, browser: &Browser, name: &str) {
        browser.goto(&self.at("/sign-in"));
        browser.tab_to("#name");
        browser.type_text(name);
        browser.press(Key::Enter);
        browser.await_path("/");
    }

    /// Makes a passkey for approvals, to which others agree. Returns its public key.
    pub(super) fn approval_key(&self, browser: &Browser) -> String {
        browser.goto(&self.at("/passkey"));
        assert_fits(browser);
        let key = browser.create_approval_key();
        self.strongroom.desk.agree_to_keys().unwrap();
        key
    }

    /// Creates a funded wallet, and a payment that the policy allows.
    pub(super) fn payment(&self) -> Payment {
        let destination = self.strongroom.outside_address(NETWORK);
        self.strongroom.desk.allow(&[(NETWORK, destination.clone())]);
        let custody = self.strongroom.desk.custody(NETWORK);
        let (deposit, amount, fee_cap) = amounts(NETWORK);
        self.strongroom.deposit(&custody, deposit);
        Payment { custody, destination, amount: amount / 4, fee_cap }
    }

    /// Adds 35 clients to that of [`Self::payment`]. They have names of 40 characters, and balances with 18 decimals.
    pub(super) fn add_many_clients(&self) {
        let Deployment { desk, networks, .. } = &self.strongroom;
        let places =
            ["Aurora", "Zürcher", "Nordatlantische", "São Paulo", "Harbour", "Øresund", "Kyoto"];
        let trades =
            ["Pensionskasse", "Capital", "Vermögensverwaltung", "Exchange", "Müller & Söhne"];
        let names = places.iter().flat_map(|place| trades.map(|trade| format!("{place} {trade}")));
        // With a key in shares, each client has an address of their own.
        let first = desk.custody_with(desk.key_of(Protocol::Dkls23Secp256k1), NETWORK);
        desk.label_wallet(&first, "Omnibus wallet for institutional clients");
        let mut accounts = Vec::new();
        for (number, name) in (0_u128..).zip(names) {
            let custody = if number == 0 { first.clone() } else { desk.neighbour(&first) };
            let long_name = format!("{name} Beteiligungsgesellschaften International");
            desk.label_client(&custody, &format!("{long_name:.39}."));
            let wei = ODD_AMOUNT + number * 10_u128.pow(19);
            networks.ethereum.transfer(0, &custody.address, wei);
            accounts.push(custody.account);
        }
        // All deposits are confirmed by the same blocks, which saves time.
        networks.mine(NETWORK, FINAL);
        for account in accounts {
            let path = format!("/accounts/{account}");
            desk.initiator().wait(&path, TIMEOUT, |answer| answer["account"]["available"] != "0");
        }
    }

    pub(super) fn close(mut self) {
        super::super::spine::the_audit_agrees(&self.strongroom);
        self.strongroom.stop();
    }
}

/// Checks that the page isn't wider than its window.
pub(super) fn assert_fits(browser: &Browser) {
    assert_eq!(sideways_scrolling(browser), None, "at {}", browser.url());
}

/// Says how wide the page is and which elements stick out, if it is wider than its window.
pub(super) fn sideways_scrolling(browser: &Browser) -> Option<String> {
    let script = "
        const { scrollWidth, clientWidth } = document.documentElement;
        if (scrollWidth === clientWidth) return null;
        const sticksOut = (element) => element.getBoundingClientRect().right > clientWidth + 0.5;
        const outermost = [...document.body.querySelectorAll('*')]
            .filter((element) => sticksOut(element) && !sticksOut(element.parentElement));
        const shown = outermost.slice(0, 5).map((element) => element.outerHTML.slice(0, 120));
        return `It scrolls sideways (${scrollWidth} px in ${clientWidth}): ${shown.join(' ')}`;";
    browser.look(script).as_str().map(str::to_owned)
}
