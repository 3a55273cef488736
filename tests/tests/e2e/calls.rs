//! Contract calls through REST, with real binaries (docs/integrate/contracts.md). A fund and a bank
//! each have their own wallet. The bank issues a token, and pays for allowances. Every test ends by
//! reconciling the books with the chain.
//!
//! A call that spends tokens is bracketed by two transfers: the *grant* of an ERC-20 allowance, and
//! its *revocation*.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_domain::{AccountId, Asset, Network};
use strongroom_harness::{
    prelude::*,
    real_contracts,
    steps::{FINALIZED_DEPTH, ISSUED_COIN, Mode, ROUTER, STAKING_POOL, VAULT, WRAPPED_ETHER},
};
use strongroom_sandbox::{
    deployment::{Deployment, Networks, Staff},
    journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, text},
    regtest::{Anvil, COIN},
};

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

/// Deploys and calls the test contracts for a fund and a bank, and compares their balances with the
/// chain.
struct Contracts {
    staff: Staff,
    node: Anvil,
    /// Starts with 5 ether and 1,000 USDC.
    fund: CustodyAccount,
    bank: CustodyAccount,
    /// The addresses on the allowlist and those of the tokens, by their labels and symbols.
    addresses: BTreeMap<&'static str, String>,
}

impl Contracts {
    fn deploy(strongroom: &Deployment) -> Self {
        let node = &strongroom.networks.ethereum;
        Self::deploy_with(strongroom, [COIN, WRAPPED_ETHER, ROUTER].map(|code| node.deploy(code)))
    }

    fn deploy_with(strongroom: &Deployment, [usdc, weth, router]: [String; 3]) -> Self {
        let staff = &strongroom.staff;
        let fund = staff.open_account(NETWORK);
        let bank = staff.open_account(NETWORK);
        let node = &strongroom.networks.ethereum;
        let addresses = BTreeMap::from([
            ("vault", node.deploy_for(VAULT, &usdc)),
            ("usdc", usdc),
            ("weth", weth),
            ("pool", node.deploy(STAKING_POOL)),
            ("router", router),
            ("usdx", node.deploy_for(ISSUED_COIN, &bank.address)),
            ("payee", strongroom.external_address(NETWORK)),
        ]);
        for (symbol, decimals) in TOKENS {
            staff.admit_with_decimals(
                asset(symbol),
                &format!("erc20:{}", addresses[symbol]),
                decimals,
            );
        }
        staff.set_gas_station(&bank);
        // The test router pays from its own ether.
        let router = (node.balance(&addresses["weth"]) == 0).then_some(&addresses["router"]);
        for address in [&fund.address, &bank.address].into_iter().chain(router) {
            node.fund(address, 5 * ETHER);
            node.mine(1);
        }
        node.pay_token(&addresses["usdc"], &fund.address, 1_000 * DOLLAR);
        node.mine(CONFIRMED_DEPTH);
        let contracts = Self { staff: staff.clone(), node: node.shared(), fund, bank, addresses };
        contracts.admit_functions();
        contracts.await_books();
        contracts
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
        let mut policy = self.staff.policy();
        policy["destinations"] = destinations.collect();
        self.staff.enact(policy);
    }

    /// Returns a client's account in a token, which the server opens on the first deposit of that
    /// token.
    fn account(&self, owner: &CustodyAccount, symbol: &str) -> String {
        if asset(symbol).is_native() {
            return owner.account.clone();
        }
        let client = self.staff.client_id(owner).parse().unwrap();
        AccountId::derive(client, asset(symbol)).to_string()
    }

    /// Returns a request for a target such as `vault.deposit`. One without a function is a plain
    /// payment.
    fn request(&self, owner: &CustodyAccount, target: &str, amount: u128, symbol: &str) -> Value {
        let mut names = target.split('.');
        json!({
            "external_id": strongroom_sandbox::journey::new_idempotency_key(),
            "account_id": self.account(owner, symbol), "wallet_id": owner.wallet,
            "asset": asset(symbol), "amount": amount.to_string(),
            "destination": self.addresses[names.next().unwrap()],
            "call": names.next().map(|function| json!({ "function": function })),
        })
    }

    fn deposit_request(&self) -> Value {
        self.request(&self.fund, "vault.deposit", 100 * DOLLAR, "usdc")
    }

    /// Mines until `is_reached` accepts the transfers of a wallet. Mines only enough blocks to
    /// finalize each transaction, because a slow server would otherwise fall so far behind that the
    /// node prunes the balances.
    fn mine_until(&self, wallet: &str, is_reached: impl Fn(&[Value]) -> bool) {
        let mined = RefCell::new(BTreeSet::new());
        let path = format!("/transactions?wallet_id={wallet}&limit=100");
        self.staff.initiator().wait(&path, TIMEOUT, |page| {
            let transfers = page["data"].as_array().unwrap();
            for transfer in transfers.iter().filter(|transfer| transfer["state"] == "broadcast") {
                if mined.borrow_mut().insert(text(transfer, "txid")) {
                    self.node.mine(CONFIRMED_DEPTH);
                }
            }
            is_reached(transfers)
        });
    }

    /// Returns those of `transfers` that grant or revoke the allowance of a call.
    fn allowance_transfers<'a>(&self, transfers: &'a [Value], call: &str) -> Vec<&'a Value> {
        let client = self.staff.initiator();
        let is_for_call = |transfer: &&Value| {
            let path = format!("/transactions/{}/details", text(transfer, "id"));
            transfer["type"] == "allowance" && client.get(&path).ok()["allows"] == call
        };
        transfers.iter().filter(is_for_call).collect()
    }

    /// Mines until a call has this state, and its grant and revocation are confirmed if it has any.
    fn finish_call(&self, call: &str, state: &str) {
        let path = format!("/transactions/{call}");
        let transaction = self.staff.initiator().wait(&path, TIMEOUT, |_| true);
        self.mine_until(&text(&transaction, "wallet_id"), |transfers| {
            let has_state = |transfer: &Value| transfer["id"] == call && transfer["state"] == state;
            if !transfers.iter().any(has_state) {
                return false;
            }
            let moves = self.allowance_transfers(transfers, call);
            matches!(moves.len(), 0 | 2)
                && moves.iter().all(|transfer| transfer["state"] == "confirmed")
        });
    }

    /// Makes a call from start to finish, and waits until the books reflect its proceeds.
    fn call(&self, request: &Value) {
        self.finish_call(&self.staff.start_transfer(request), "confirmed");
        self.await_books();
    }

    /// Orders a deposit into the vault, and waits until its grant is in the node's mempool.
    fn begin_deposit(&self) -> String {
        let call = self.staff.start_transfer(&self.deposit_request());
        self.staff.security_officer().wait("/transactions?state=broadcast", TIMEOUT, |page| {
            !self.allowance_transfers(page["data"].as_array().unwrap(), &call).is_empty()
        });
        call
    }

    /// Orders a deposit that waits with an alert while its allowance stands.
    fn deposit_into_paused_vault(&self) -> String {
        self.node.behave(&self.addresses["vault"], Mode::Paused);
        let call = self.begin_deposit();
        self.node.mine(CONFIRMED_DEPTH);
        self.staff.await_reason_mentioning(&call, "the vault is paused");
        assert!(self.staff.await_alert("call_would_fail").message.contains("the vault is paused"));
        assert_eq!(self.allowance("vault"), 100 * DOLLAR);
        call
    }

    fn allowance(&self, spender: &str) -> u128 {
        self.node.allowance(&self.addresses["usdc"], &self.fund.address, &self.addresses[spender])
    }

    fn on_chain(&self, owner: &CustodyAccount, symbol: &str) -> u128 {
        if asset(symbol).is_native() {
            return self.node.balance(&owner.address);
        }
        self.node.token_balance(&self.addresses[symbol], &owner.address)
    }

    fn await_available(&self, owner: &CustodyAccount, symbol: &str, amount: u128) {
        let path = format!("/accounts/{}", self.account(owner, symbol));
        if amount > 0 || self.staff.security_officer().get(&path).status != 404 {
            self.staff
                .security_officer()
                .wait(&path, TIMEOUT, |account| units(account, "available") == amount);
        }
    }

    fn await_holding(&self, owner: &CustodyAccount, symbol: &str) {
        let expected = self.on_chain(owner, symbol);
        let path = format!("/wallets/{}/balances", owner.wallet);
        self.staff.security_officer().wait(&path, TIMEOUT, |page| {
            let mut balances = page["data"].as_array().unwrap().iter();
            let balance = balances.find(|balance| balance["asset"] == json!(asset(symbol)));
            balance.map_or(0, |balance| units(balance, "amount")) == expected
        });
    }

    /// Waits until all wallets and accounts match the chain.
    fn await_books(&self) {
        let Self { fund, bank, .. } = self;
        for owner in [fund, bank] {
            self.await_holding(owner, "eth");
            for (symbol, _) in TOKENS {
                self.await_holding(owner, symbol);
                self.await_available(owner, symbol, self.on_chain(owner, symbol));
            }
        }
        // The gas for allowances is paid from the fund's wallet, but charged to the bank's account.
        let moves =
            self.staff.security_officer().get("/transactions?state=confirmed&limit=100").ok();
        let gas_station: u128 = moves["data"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|transfer| transfer["type"] == "allowance")
            .map(|transfer| units(transfer, "fee"))
            .sum();
        self.await_available(fund, "eth", self.on_chain(fund, "eth") + gas_station);
        self.await_available(bank, "eth", self.on_chain(bank, "eth") - gas_station);
    }

    fn assert_refused(&self, request: &Value, code: &str, words: &str) {
        let response = self.staff.initiator().post("/transactions", request);
        assert_eq!(response.refused(), code, "{response:?}");
        assert!(response.body.to_string().contains(words), "{response:?}");
    }

    /// Asserts that the ledger matches the chain and that no allowance remains.
    fn assert_reconciled(&self) {
        self.await_books();
        assert_eq!([self.allowance("vault"), self.allowance("router")], [0, 0]);
    }
}

fn with_values(mut request: Value, values: Value) -> Value {
    request["call"]["values"] = values;
    request
}

/// `scripts/test` also runs this on geth.
#[test]
#[ignore = "slow"]
fn a_fund_and_an_issuer_use_contracts() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let contracts = Contracts::deploy(&strongroom);
    strongroom.enroll_observer("");
    strongroom.observer().start();
    the_fund_invests(&contracts);
    the_bank_issues(&contracts);
    strongroom.assert_reconciles(NETWORK);
    the_reserves_have_the_positions(&strongroom);
    contracts.assert_reconciled();
    strongroom.stop();
    strongroom.audit();
}

#[test]
#[ignore = "needs uniswap"]
fn a_fund_swaps_usdc_on_uniswap() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let node = &strongroom.networks.ethereum;
    let usdc = real_contracts::deploy_usdc(node);
    let [weth, router] = real_contracts::deploy_uniswap(node, &usdc);
    let contracts = Contracts::deploy_with(&strongroom, [usdc, weth, router]);
    let swap = |least: u128| {
        let swap =
            contracts.request(&contracts.fund, "router.exactInputSingle", 500 * DOLLAR, "usdc");
        with_values(swap, json!({ "least": least.to_string() }))
    };
    contracts.call(&swap(ETHER / 8));
    let [usdc, weth] = ["usdc", "weth"].map(|symbol| contracts.on_chain(&contracts.fund, symbol));
    assert!(usdc == 500 * DOLLAR && (ETHER / 8..ETHER / 7).contains(&weth), "{usdc} {weth}");

    // The pool can't meet this minimum, so the call waits until it is canceled.
    let greedy = contracts.staff.start_transfer(&swap(ETHER));
    contracts.mine_until(&contracts.fund.wallet, |transfers| {
        transfers
            .iter()
            .any(|it| it["id"] == greedy && it.to_string().contains("Too little received"))
    });
    let officer = contracts.staff.security_officer();
    officer
        .post(&format!("/transactions/{greedy}/stop"), &json!({ "reason": "the price moved" }))
        .ok();
    contracts.finish_call(&greedy, "stopped");
    contracts.assert_reconciled();
    strongroom.assert_reconciles(NETWORK);
    strongroom.audit_and_stop();
}

fn the_fund_invests(contracts: &Contracts) {
    let fund = &contracts.fund;
    contracts.call(&contracts.deposit_request());
    assert_eq!(contracts.on_chain(fund, "vault"), 100 * DOLLAR);

    // The vault gains a tenth, and rounds in its own favor.
    contracts.node.pay_token(
        &contracts.addresses["usdc"],
        &contracts.addresses["vault"],
        10 * DOLLAR,
    );
    contracts.node.mine(1);
    contracts.call(&contracts.request(fund, "vault.redeem", 60 * DOLLAR, "vault"));
    assert_eq!(contracts.on_chain(fund, "usdc"), 966 * DOLLAR - 1);

    let swap = contracts.request(fund, "router.exactInputSingle", 500 * DOLLAR, "usdc");
    contracts.call(&with_values(swap, json!({ "least": (ETHER / 2).to_string() })));
    contracts.call(&contracts.request(fund, "weth.deposit", ETHER, "eth"));
    contracts.call(&contracts.request(fund, "weth.withdraw", ETHER / 4, "weth"));
    contracts.call(&contracts.request(fund, "pool", 2 * ETHER, "eth"));
}

fn the_bank_issues(contracts: &Contracts) {
    let bank = &contracts.bank;
    let mint = contracts.request(bank, "usdx.mint", 0, "eth");
    contracts.call(&with_values(mint, json!({ "new": (900 * DOLLAR).to_string() })));
    contracts.call(&contracts.request(bank, "usdx.burn", 200 * DOLLAR, "usdx"));
    let freeze = contracts.request(bank, "usdx.blacklist", 0, "eth");
    contracts.call(&with_values(freeze, json!({ "whom": contracts.addresses["payee"] })));
    let payment = contracts.request(bank, "payee", DOLLAR, "usdx");
    contracts.assert_refused(&payment, "destination_rejects", "the issuer has frozen");
}

fn the_reserves_have_the_positions(strongroom: &Deployment) {
    strongroom.prove_reserves_into("reserves");
    let log = strongroom.log_file().display().to_string();
    let secret = strongroom.root.join("reserves.secret").display().to_string();
    let (code, report) =
        strongroom.staff.replay(&["reserves", "--epoch", "1", &log, "--secret", &secret]);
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
#[ignore = "slow"]
fn a_call_that_fails_leaves_no_allowance() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let contracts = Contracts::deploy(&strongroom);
    wrong_requests_are_refused(&contracts);
    a_reverted_call_costs_its_fee(&contracts);

    let canceled = contracts.deposit_into_paused_vault();
    let path = format!("/transactions/{canceled}/cancel");
    contracts.staff.initiator().post(&path, &json!({})).ok();
    contracts.finish_call(&canceled, "canceled");
    assert_eq!(contracts.allowance("vault"), 0);

    a_freeze_of_everything_delays_the_revocation(&contracts);
    let frozen = contracts.deposit_into_paused_vault();
    let vault = json!({ "network": NETWORK, "address": contracts.addresses["vault"] });
    let freeze = json!({ "scope": { "destination": vault }, "reason": "the vault was hacked" });
    contracts.staff.security_officer().post("/freezes", &freeze).ok();
    contracts.finish_call(&frozen, "failed");
    assert_eq!(contracts.on_chain(&contracts.fund, "usdc"), 1_000 * DOLLAR);
    contracts.assert_reconciled();
    strongroom.stop();
    strongroom.audit();
}

fn a_freeze_of_everything_delays_the_revocation(contracts: &Contracts) {
    let staff = &contracts.staff;
    let call = contracts.deposit_into_paused_vault();
    let order = json!({ "scope": "everything", "reason": "a report of theft" });
    let freeze = text(&contracts.staff.security_officer().post("/freezes", &order).ok(), "freeze");
    contracts.staff.await_alert("allowance_change_refused");
    let proposal = json!({ "subject": { "unfreeze": { "freezes": [freeze] } } });
    staff.post_and_approve("/approvals", &proposal);
    contracts.finish_call(&call, "failed");
    assert_eq!(contracts.allowance("vault"), 0);
}

fn wrong_requests_are_refused(contracts: &Contracts) {
    let fund = &contracts.fund;
    let mint = contracts.request(fund, "usdx.mint", 0, "eth");
    contracts.assert_refused(&mint, "call_invalid", "call_value_missing");
    let whole_mint =
        with_values(contracts.request(fund, "usdx.mint", 0, "eth"), json!({ "new": "1" }));
    contracts.assert_refused(&whole_mint, "destination_rejects", "not the issuer");
    let other_client = CustodyAccount { wallet: fund.wallet.clone(), ..contracts.bank.clone() };
    let wrap = contracts.request(&other_client, "weth.deposit", ETHER, "eth");
    contracts.assert_refused(&wrap, "call_invalid", "call_requires_omnibus_owner");
    let payment = contracts.request(fund, "vault", DOLLAR, "usdc");
    contracts.assert_refused(&payment, "destination_rejects", "destination_is_token_contract");
    let payment = contracts.request(fund, "router", DOLLAR, "usdc");
    contracts.assert_refused(&payment, "destination_allowlist", "only for function calls");
    let unlisted = contracts.request(fund, "vault.mint", DOLLAR, "usdc");
    contracts.assert_refused(&unlisted, "destination_allowlist", "call_function_not_found");
}

fn a_reverted_call_costs_its_fee(contracts: &Contracts) {
    let staff = &contracts.staff;
    let ether_before = staff.available(&contracts.fund.account);
    let call = contracts.begin_deposit();
    contracts.node.mine(1);
    staff.await_state(&call, &[TransferState::Broadcast]);
    contracts.node.behave_now(&contracts.addresses["vault"], Mode::Paused);
    // The allowance ends at once, although the call fails only when its block is finalized.
    contracts.finish_call(&call, "broadcast");
    assert_eq!(contracts.allowance("vault"), 0);
    staff.await_reason(&call, "execution_rejected");
    contracts.node.mine(FINALIZED_DEPTH);
    staff.await_state(&call, &[TransferState::Failed]);
    contracts.await_books();
    assert!(staff.available(&contracts.fund.account) < ether_before);
}

#[test]
#[ignore = "slow"]
fn what_a_contract_did_not_take_returns_as_a_balance_deposit() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let contracts = Contracts::deploy(&strongroom);
    contracts.node.behave(&contracts.addresses["vault"], Mode::TakesHalf);
    let call = contracts.begin_deposit();
    contracts.finish_call(&call, "broadcast");
    let alert = contracts.staff.await_alert("call_took_unapproved_tokens");
    assert_eq!(alert.params["taken"][0]["amount"], (50 * DOLLAR).to_string());
    assert_eq!(contracts.allowance("vault"), 0);

    contracts.node.behave(&contracts.addresses["vault"], Mode::Usual);
    contracts
        .finish_call(&contracts.staff.start_transfer(&contracts.deposit_request()), "confirmed");
    contracts.await_available(&contracts.fund, "vault", 150 * DOLLAR);
    contracts.staff.await_reason_with_params(
        &call,
        "call_took_unapproved_tokens",
        &json!(alert.params),
    );

    contracts.node.mine(FINALIZED_DEPTH);
    contracts.staff.await_state(&call, &[TransferState::Confirmed]);
    strongroom.reconcile();
    contracts.await_available(&contracts.fund, "usdc", 850 * DOLLAR);
    contracts.assert_reconciled();
    strongroom.stop();
    strongroom.audit();
}

#[test]
fn each_call_is_booked_once_whatever_else_happens() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let contracts = Contracts::deploy(&strongroom);
    simultaneous_calls_take_turns(&contracts);
    an_unwrap_shares_its_block(&contracts);
    a_reorg_moves_an_unwrap(&contracts);
    the_server_is_killed_while_an_allowance_stands(&mut strongroom, &contracts);
    strongroom.assert_reconciles(NETWORK);
    contracts.assert_reconciled();
    strongroom.stop();
    strongroom.audit();
}

/// Both deposits need the same allowance. The effects of the other two calls would cancel out in
/// one block.
fn simultaneous_calls_take_turns(contracts: &Contracts) {
    let wrap = || contracts.request(&contracts.fund, "weth.deposit", ETHER, "eth");
    contracts.call(&wrap());
    let unwrap = contracts.request(&contracts.fund, "weth.withdraw", ETHER, "weth");
    let requests = [contracts.deposit_request(), contracts.deposit_request(), wrap(), unwrap];
    for call in requests.map(|request| contracts.staff.start_transfer(&request)) {
        contracts.finish_call(&call, "confirmed");
    }
    contracts.await_books();
    assert_eq!(contracts.on_chain(&contracts.fund, "vault"), 200 * DOLLAR);
}

fn an_unwrap_shares_its_block(contracts: &Contracts) {
    let fund = &contracts.fund;
    let mut token_payment = contracts.request(fund, "payee", ETHER / 5, "weth");
    token_payment["fee_account_id"] = json!(fund.account);
    let transfers = [
        contracts.staff.start_transfer(&contracts.request(
            fund,
            "weth.withdraw",
            ETHER / 2,
            "weth",
        )),
        contracts.staff.start_transfer(&contracts.request(fund, "payee", ETHER / 3, "eth")),
        contracts.staff.start_transfer(&token_payment),
    ];
    for transfer in &transfers {
        contracts.staff.await_state(transfer, &[TransferState::Broadcast]);
    }
    contracts.node.fund(&fund.address, ETHER / 7);
    contracts.node.mine(1);
    assert_eq!(
        contracts.node.must("eth_getBlockTransactionCountByNumber", json!(["latest"])),
        "0x4"
    );
    contracts.node.mine(CONFIRMED_DEPTH);
    contracts.await_books();
}

fn a_reorg_moves_an_unwrap(contracts: &Contracts) {
    let call = contracts.staff.start_transfer(&contracts.request(
        &contracts.fund,
        "weth.withdraw",
        ETHER / 10,
        "weth",
    ));
    contracts.finish_call(&call, "confirmed");
    contracts.await_books();
    contracts.node.reorg(CONFIRMED_DEPTH);
    // The server reverses the ether credit, and resubmits the call.
    contracts.staff.await_alert("confirmation_reverted");
    contracts.finish_call(&call, "confirmed");
    contracts.await_books();
}

fn the_server_is_killed_while_an_allowance_stands(
    strongroom: &mut Deployment,
    contracts: &Contracts,
) {
    let call = contracts.begin_deposit();
    strongroom.server.kill();
    contracts.node.mine(CONFIRMED_DEPTH);
    assert_eq!(contracts.allowance("vault"), 100 * DOLLAR);
    strongroom.server.start();
    contracts.staff.await_state(
        &call,
        &[TransferState::Signing, TransferState::Signed, TransferState::Broadcast],
    );
    strongroom.server.kill();
    contracts.node.mine(CONFIRMED_DEPTH);
    strongroom.server.start();
    contracts.finish_call(&call, "confirmed");
    contracts.await_books();
    assert_eq!(contracts.on_chain(&contracts.fund, "vault"), 300 * DOLLAR);
}
