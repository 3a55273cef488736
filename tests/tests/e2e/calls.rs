//! Calls of contracts by REST, with real programs (docs/operate/calls.md). A fund and a bank each have a wallet of their
//! own. The bank issues a token, and pays for allowances. Every test ends by comparing the books with the chain.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};
use strongroom_domain::{AccountId, Asset, Network};
use strongroom_sandbox::deployment::{Client, Deployment, Networks};
use strongroom_sandbox::journey::{Custody, FINAL, SETTLED, TIMEOUT, text};
use strongroom_sandbox::regtest::{
    Anvil, COIN, ISSUED_COIN, Mode, ROUTER, STAKING_POOL, VAULT, WRAPPED_ETHER,
};

use super::spine::the_audit_agrees;

const NETWORK: Network = Network::ETHEREUM_DEV;
const ETHER: u128 = 1_000_000_000_000_000_000;
const DOLLAR: u128 = 1_000_000;
/// The symbols and decimals. `vault` is the vault's share.
const TOKENS: [(&str, u8); 5] =
    [("usdc", 6), ("vault", 6), ("weth", 18), ("pool", 18), ("usdx", 6)];

fn asset(symbol: &str) -> Asset {
    format!("{NETWORK}/{symbol}").parse().unwrap()
}

fn units(value: &Value, field: &str) -> u128 {
    text(value, field).parse().unwrap()
}

/// Mines until `is_reached` accepts the transfers of a wallet. Each transaction causes only the blocks that make it
/// final, because otherwise a slow server would fall so far behind that the node forgets the balances.
fn mine_until(strongroom: &Deployment, wallet: &str, is_reached: impl Fn(&[Value]) -> bool) {
    let mined = RefCell::new(BTreeSet::new());
    let path = format!("/transactions?wallet={wallet}&limit=100");
    strongroom.desk.initiator().wait(&path, TIMEOUT, |page| {
        let transfers = page["items"].as_array().unwrap();
        for transfer in transfers.iter().filter(|transfer| transfer["state"] == "broadcast") {
            if mined.borrow_mut().insert(text(transfer, "txid")) {
                strongroom.networks.mine(NETWORK, FINAL);
            }
        }
        is_reached(transfers)
    });
}

/// Mines until a call has this state, and its grant and revocation are confirmed if it has any.
fn finish_call(strongroom: &Deployment, call: &str, state: &str) {
    let path = format!("/transactions/{call}");
    let story = strongroom.desk.initiator().wait(&path, TIMEOUT, |_| true);
    mine_until(strongroom, &text(&story["transaction"], "wallet"), |transfers| {
        let has_state =
            |transfer: &Value| transfer["transaction"] == call && transfer["state"] == state;
        let moves: Vec<_> =
            transfers.iter().filter(|transfer| transfer["allows"] == call).collect();
        transfers.iter().any(has_state)
            && matches!(moves.len(), 0 | 2)
            && moves.iter().all(|transfer| transfer["state"] == "confirmed")
    });
}

struct Market {
    strongroom: Deployment,
    /// It begins with 5 ether and 1 000 USDC.
    fund: Custody,
    bank: Custody,
    /// The addresses on the allowlist and those of the tokens, by their labels and symbols.
    addresses: BTreeMap<&'static str, String>,
}

impl Market {
    fn open(root: &Path) -> Self {
        let strongroom = Deployment::start(root, Networks::without_bitcoin());
        let desk = &strongroom.desk;
        let fund = desk.custody(NETWORK);
        let bank = desk.custody(NETWORK);
        let node = &strongroom.networks.ethereum;
        let usdc = node.deploy(COIN);
        let addresses = BTreeMap::from([
            ("vault", node.deploy_for(VAULT, &usdc)),
            ("usdc", usdc),
            ("weth", node.deploy(WRAPPED_ETHER)),
            ("pool", node.deploy(STAKING_POOL)),
            ("router", node.deploy(ROUTER)),
            ("usdx", node.deploy_for(ISSUED_COIN, &bank.address)),
            ("payee", strongroom.outside_address(NETWORK)),
        ]);
        for (symbol, decimals) in TOKENS {
            desk.admit_with_decimals(
                asset(symbol),
                &format!("erc20:{}", addresses[symbol]),
                decimals,
            );
        }
        desk.keep_up(&bank);
        for address in [&fund.address, &bank.address, &addresses["router"]] {
            node.fund(address, 5 * ETHER);
            node.mine(1);
        }
        node.pay_token(&addresses["usdc"], &fund.address, 1_000 * DOLLAR);
        node.mine(FINAL);
        let market = Self { strongroom, fund, bank, addresses };
        market.admit_functions();
        market.await_books();
        market
    }

    fn admit_functions(&self) {
        let swap = format!(
            "exactInputSingle((address {{token}}, address {}, uint24 500, address {{wallet}}, \
             uint256 {{amount}}, uint256 {{least in weth}}, uint160 0))",
            self.addresses["weth"]
        );
        let functions = json!({
            "vault": [
                "deposit(uint256 {amount in usdc}, address {wallet})",
                "redeem(uint256 {amount in vault}, address {wallet}, address {wallet})",
            ],
            "router": [swap],
            "weth": ["deposit()", "withdraw(uint256 {amount in weth})"],
            "pool": ["receive()"],
            "usdx": [
                "mint(address {wallet}, uint256 {new in usdx})",
                "burn(uint256 {amount in usdx})",
                "blacklist(address {whom})",
            ],
            "payee": [],
        });
        let destinations = functions.as_object().unwrap().iter().map(|(label, calls)| {
            let address = &self.addresses[label.as_str()];
            json!({ "network": NETWORK, "address": address, "label": label, "calls": calls })
        });
        let mut policy = self.officer().get("/policy").ok()["policy"].take();
        policy["destinations"] = destinations.collect();
        self.strongroom.desk.enact(policy);
    }

    fn node(&self) -> &Anvil {
        &self.strongroom.networks.ethereum
    }

    fn officer(&self) -> Client {
        self.strongroom.desk.client(&self.strongroom.desk.institution.officer)
    }

    /// The server opens a client's account in a token when the first one arrives.
    fn account(&self, owner: &Custody, symbol: &str) -> String {
        if asset(symbol).is_native() {
            return owner.account.clone();
        }
        let client = self.strongroom.desk.client_id(owner).parse().unwrap();
        AccountId::of(client, asset(symbol)).to_string()
    }

    /// Returns a request for a target such as `vault.deposit`. One without a function is a plain payment.
    fn request(&self, owner: &Custody, target: &str, amount: u128, symbol: &str) -> Value {
        let mut names = target.split('.');
        json!({
            "account": self.account(owner, symbol), "wallet": owner.wallet,
            "asset": asset(symbol), "amount": amount.to_string(),
            "destination": self.addresses[names.next().unwrap()],
            "call": names.next().map(|function| json!({ "function": function })),
        })
    }

    fn deposit_request(&self) -> Value {
        self.request(&self.fund, "vault.deposit", 100 * DOLLAR, "usdc")
    }

    /// Sends a request and approves it. Returns the transfer.
    fn order(&self, request: &Value) -> String {
        let answer = self.strongroom.desk.initiator().post("/transactions", request).ok();
        self.strongroom.desk.approve(&text(&answer, "proposal"));
        text(&answer, "transaction")
    }

    /// Makes a whole call, and waits until the books have what it brought.
    fn call(&self, request: &Value) {
        finish_call(&self.strongroom, &self.order(request), "confirmed");
        self.await_books();
    }

    /// Orders a deposit into the vault, and waits until the node has its grant, which no block has yet.
    fn begin_deposit(&self) -> String {
        let call = self.order(&self.deposit_request());
        self.officer().wait("/transactions?state=broadcast", TIMEOUT, |page| {
            page["items"].as_array().unwrap().iter().any(|transfer| transfer["allows"] == call)
        });
        call
    }

    /// Orders a deposit that waits with an alarm while its allowance stands.
    fn deposit_into_paused_vault(&self) -> String {
        self.node().behave(&self.addresses["vault"], Mode::Paused);
        let call = self.begin_deposit();
        self.node().mine(FINAL);
        self.strongroom.desk.waits_for(&call, "the vault is paused");
        self.await_alarm("the vault is paused");
        assert_eq!(self.allowance("vault"), 100 * DOLLAR);
        call
    }

    fn await_alarm(&self, words: &str) {
        self.officer().wait("/alarms", TIMEOUT, |alarms| alarms.to_string().contains(words));
    }

    fn allowance(&self, spender: &str) -> u128 {
        self.node().allowance(&self.addresses["usdc"], &self.fund.address, &self.addresses[spender])
    }

    fn on_chain(&self, owner: &Custody, symbol: &str) -> u128 {
        if asset(symbol).is_native() {
            return self.node().balance(&owner.address);
        }
        self.node().token_balance(&self.addresses[symbol], &owner.address)
    }

    fn await_available(&self, owner: &Custody, symbol: &str, amount: u128) {
        let path = format!("/accounts/{}", self.account(owner, symbol));
        if amount > 0 || self.officer().get(&path).status != 404 {
            self.officer()
                .wait(&path, TIMEOUT, |page| units(&page["account"], "available") == amount);
        }
    }

    fn await_holding(&self, owner: &Custody, symbol: &str) {
        let expected = self.on_chain(owner, symbol);
        self.officer().wait(&format!("/wallets?key={}", owner.key), TIMEOUT, |page| {
            let mut holdings = page["items"][0]["holdings"].as_array().unwrap().iter();
            let holding = holdings.find(|holding| holding["asset"] == json!(asset(symbol)));
            let sums = holding.map(|holding| &holding["custody"]);
            sums.map_or(0, |sums| units(sums, "debits") - units(sums, "credits")) == expected
        });
    }

    /// Waits until all wallets and accounts have what the chain has.
    fn await_books(&self) {
        let Self { fund, bank, .. } = self;
        for owner in [fund, bank] {
            self.await_holding(owner, "eth");
            for (symbol, _) in TOKENS {
                self.await_holding(owner, symbol);
                self.await_available(owner, symbol, self.on_chain(owner, symbol));
            }
        }
        // The gas for allowances leaves the fund's wallet, but the bank's account.
        let moves = self.officer().get("/transactions?state=confirmed&limit=100").ok();
        let upkeep: u128 = moves["items"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|transfer| transfer["allows"].is_string())
            .map(|transfer| units(transfer, "fee"))
            .sum();
        self.await_available(fund, "eth", self.on_chain(fund, "eth") + upkeep);
        self.await_available(bank, "eth", self.on_chain(bank, "eth") - upkeep);
    }

    fn assert_refused(&self, request: &Value, rule: &str, words: &str) {
        let answer = self.strongroom.desk.initiator().post("/transactions", request);
        assert_eq!(answer.refused(), rule, "{answer:?}");
        assert!(answer.body.to_string().contains(words), "{answer:?}");
    }

    fn close(mut self) {
        self.await_books();
        assert_eq!([self.allowance("vault"), self.allowance("router")], [0, 0]);
        self.strongroom.stop();
        the_audit_agrees(&self.strongroom);
    }
}

fn with_values(mut request: Value, values: Value) -> Value {
    request["call"]["values"] = values;
    request
}

/// `scripts/test` also runs this on geth.
#[test]
fn a_fund_and_an_issuer_use_contracts() {
    let root = tempfile::tempdir().unwrap();
    let mut market = Market::open(root.path());
    market.strongroom.enrol_observer("");
    market.strongroom.observer().start();
    the_fund_invests(&market);
    the_bank_issues(&market);
    market.strongroom.agrees_with_its_chain(NETWORK);
    the_reserves_have_the_positions(&market.strongroom);
    market.close();
}

fn the_fund_invests(market: &Market) {
    let fund = &market.fund;
    market.call(&market.deposit_request());
    assert_eq!(market.on_chain(fund, "vault"), 100 * DOLLAR);

    // The vault gains a tenth, and rounds in its own favour.
    market.node().pay_token(&market.addresses["usdc"], &market.addresses["vault"], 10 * DOLLAR);
    market.node().mine(1);
    market.call(&market.request(fund, "vault.redeem", 60 * DOLLAR, "vault"));
    assert_eq!(market.on_chain(fund, "usdc"), 966 * DOLLAR - 1);

    let swap = market.request(fund, "router.exactInputSingle", 500 * DOLLAR, "usdc");
    market.call(&with_values(swap, json!({ "least": (ETHER / 2).to_string() })));
    market.call(&market.request(fund, "weth.deposit", ETHER, "eth"));
    market.call(&market.request(fund, "weth.withdraw", ETHER / 4, "weth"));
    market.call(&market.request(fund, "pool", 2 * ETHER, "eth"));
}

fn the_bank_issues(market: &Market) {
    let bank = &market.bank;
    let mint = market.request(bank, "usdx.mint", 0, "eth");
    market.call(&with_values(mint, json!({ "new": (900 * DOLLAR).to_string() })));
    market.call(&market.request(bank, "usdx.burn", 200 * DOLLAR, "usdx"));
    let freeze = market.request(bank, "usdx.blacklist", 0, "eth");
    market.call(&with_values(freeze, json!({ "whom": market.addresses["payee"] })));
    let payment = market.request(bank, "payee", DOLLAR, "usdx");
    market.assert_refused(&payment, "destination-rejects", "the issuer has frozen");
}

fn the_reserves_have_the_positions(strongroom: &Deployment) {
    strongroom.prove_reserves_into("reserves");
    let log = strongroom.log_file().display().to_string();
    let secret = strongroom.root.join("reserves.secret").display().to_string();
    let (code, report) =
        strongroom.desk.replay(&["reserves", "--epoch", "1", &log, "--secret", &secret]);
    assert_eq!(code, 0, "{report}");
    for position in [
        "465.999999 USDC",
        "40.000000 VAULT",
        "1.250000000000000000 WETH",
        "1.600000000000000000 POOL",
        "700.000000 USDX",
    ] {
        for side in ["owed", "held"] {
            assert!(report.contains(&format!("{side} {position}")), "{side} {position}: {report}");
        }
    }
}

#[test]
fn a_call_that_fails_leaves_no_allowance() {
    let root = tempfile::tempdir().unwrap();
    let market = Market::open(root.path());
    wrong_requests_are_refused(&market);
    a_reverted_call_costs_its_fee(&market);

    let cancelled = market.deposit_into_paused_vault();
    let path = format!("/transactions/{cancelled}/cancel");
    market.strongroom.desk.initiator().post(&path, &json!({})).ok();
    finish_call(&market.strongroom, &cancelled, "cancelled");
    assert_eq!(market.allowance("vault"), 0);

    a_freeze_of_everything_delays_the_revocation(&market);
    let frozen = market.deposit_into_paused_vault();
    let vault = json!({ "network": NETWORK, "address": market.addresses["vault"] });
    let freeze = json!({ "scope": { "destination": vault }, "reason": "the vault was hacked" });
    market.officer().post("/freezes", &freeze).ok();
    finish_call(&market.strongroom, &frozen, "failed");
    assert_eq!(market.on_chain(&market.fund, "usdc"), 1_000 * DOLLAR);
    market.close();
}

fn a_freeze_of_everything_delays_the_revocation(market: &Market) {
    let desk = &market.strongroom.desk;
    let call = market.deposit_into_paused_vault();
    let order = json!({ "scope": "everything", "reason": "a report of theft" });
    let freeze = text(&market.officer().post("/freezes", &order).ok(), "freeze");
    market.await_alarm("allowance can't be changed");
    let proposal = json!({ "subject": { "unfreeze": { "freezes": [freeze] } } });
    desk.approve(&text(&desk.initiator().post("/proposals", &proposal).ok(), "proposal"));
    finish_call(&market.strongroom, &call, "failed");
    assert_eq!(market.allowance("vault"), 0);
}

fn wrong_requests_are_refused(market: &Market) {
    let fund = &market.fund;
    let mint = market.request(fund, "usdx.mint", 0, "eth");
    market.assert_refused(&mint, "call-invalid", "`new` is missing");
    let whole_mint = with_values(mint, json!({ "new": "1" }));
    market.assert_refused(&whole_mint, "destination-rejects", "not the issuer");
    let other_client = Custody { wallet: fund.wallet.clone(), ..market.bank.clone() };
    let wrap = market.request(&other_client, "weth.deposit", ETHER, "eth");
    market.assert_refused(&wrap, "call-invalid", "a wallet of its own");
    let payment = market.request(fund, "vault", DOLLAR, "usdc");
    market.assert_refused(&payment, "destination-allowlist", "no plain payments");
    let unlisted = market.request(fund, "vault.mint", DOLLAR, "usdc");
    market.assert_refused(&unlisted, "destination-allowlist", "no such function");
}

fn a_reverted_call_costs_its_fee(market: &Market) {
    let desk = &market.strongroom.desk;
    let ether_before = desk.available(&market.fund.account);
    let call = market.begin_deposit();
    market.node().mine(1);
    desk.wait_for(&call, &["broadcast"]);
    market.node().behave_now(&market.addresses["vault"], Mode::Paused);
    // The allowance ends at once, although the call fails only when its block is settled.
    finish_call(&market.strongroom, &call, "broadcast");
    assert_eq!(market.allowance("vault"), 0);
    market.node().mine(SETTLED);
    desk.wait_for(&call, &["failed"]);
    market.await_books();
    assert!(desk.available(&market.fund.account) < ether_before);
}

#[test]
fn a_quorum_credits_what_a_contract_did_not_take() {
    let root = tempfile::tempdir().unwrap();
    let mut market = Market::open(root.path());
    market.node().behave(&market.addresses["vault"], Mode::TakesHalf);
    let call = market.begin_deposit();
    finish_call(&market.strongroom, &call, "broadcast");
    market.await_alarm("the call took 50");
    assert_eq!(market.allowance("vault"), 0);

    market.node().behave(&market.addresses["vault"], Mode::Usual);
    finish_call(&market.strongroom, &market.order(&market.deposit_request()), "confirmed");
    market.await_available(&market.fund, "vault", 150 * DOLLAR);
    market.strongroom.desk.waits_for(&call, "the call took 50");

    market.node().mine(SETTLED);
    market.strongroom.desk.wait_for(&call, &["confirmed"]);
    market.await_available(&market.fund, "usdc", 800 * DOLLAR);
    market.strongroom.reconcile();
    let page = market.officer().wait("/differences", TIMEOUT, |page| page["items"][0].is_object());
    let difference = text(&page["items"][0], "difference");
    let credit = json!({ "difference": difference, "amount": (50 * DOLLAR).to_string() });
    let proposal = json!({ "subject": { "credit-difference": credit } });
    let answer = market.officer().post("/proposals", &proposal).ok();
    market.strongroom.desk.approve(&text(&answer, "proposal"));
    market.close();
}

#[test]
fn each_call_is_booked_once_whatever_else_happens() {
    let root = tempfile::tempdir().unwrap();
    let mut market = Market::open(root.path());
    simultaneous_calls_take_turns(&market);
    an_unwrap_shares_its_block(&market);
    a_reorganisation_moves_an_unwrap(&market);
    the_server_is_killed_while_an_allowance_stands(&mut market);
    market.strongroom.agrees_with_its_chain(NETWORK);
    market.close();
}

/// Both deposits need the same allowance. The effects of the other two calls would cancel out in one block.
fn simultaneous_calls_take_turns(market: &Market) {
    let wrap = market.request(&market.fund, "weth.deposit", ETHER, "eth");
    market.call(&wrap);
    let unwrap = market.request(&market.fund, "weth.withdraw", ETHER, "weth");
    let requests = [market.deposit_request(), market.deposit_request(), wrap, unwrap];
    for call in requests.map(|request| market.order(&request)) {
        finish_call(&market.strongroom, &call, "confirmed");
    }
    market.await_books();
    assert_eq!(market.on_chain(&market.fund, "vault"), 200 * DOLLAR);
}

fn an_unwrap_shares_its_block(market: &Market) {
    let fund = &market.fund;
    let mut token_payment = market.request(fund, "payee", ETHER / 5, "weth");
    token_payment["fees_from"] = json!(fund.account);
    let transfers = [
        market.order(&market.request(fund, "weth.withdraw", ETHER / 2, "weth")),
        market.order(&market.request(fund, "payee", ETHER / 3, "eth")),
        market.order(&token_payment),
    ];
    for transfer in &transfers {
        market.strongroom.desk.wait_for(transfer, &["broadcast"]);
    }
    market.node().fund(&fund.address, ETHER / 7);
    market.node().mine(1);
    assert_eq!(
        market.node().must("eth_getBlockTransactionCountByNumber", json!(["latest"])),
        "0x4"
    );
    market.node().mine(FINAL);
    market.await_books();
}

fn a_reorganisation_moves_an_unwrap(market: &Market) {
    let call = market.order(&market.request(&market.fund, "weth.withdraw", ETHER / 10, "weth"));
    finish_call(&market.strongroom, &call, "confirmed");
    market.await_books();
    market.node().reorganise(FINAL);
    // The server takes the ether back, and submits the call again.
    market.await_alarm("a reorganisation has undone the transfer");
    finish_call(&market.strongroom, &call, "confirmed");
    market.await_books();
}

fn the_server_is_killed_while_an_allowance_stands(market: &mut Market) {
    let call = market.begin_deposit();
    market.strongroom.server.kill();
    market.node().mine(FINAL);
    assert_eq!(market.allowance("vault"), 100 * DOLLAR);
    market.strongroom.server.start();
    market.strongroom.desk.wait_for(&call, &["signing", "signed", "broadcast"]);
    market.strongroom.server.kill();
    market.node().mine(FINAL);
    market.strongroom.server.start();
    finish_call(&market.strongroom, &call, "confirmed");
    market.await_books();
    assert_eq!(market.on_chain(&market.fund, "vault"), 300 * DOLLAR);
}
