//! The handlers of the `/sandbox` routes, and the automatic mining and approvals between requests.
//!
//! The routes fund addresses, mine, cause reorgs and change fees. A visitor can also choose a
//! `Lie`: a way in which the custody server pretends to be compromised. That tests the mirror,
//! which is the read replica that verifies the server's log.

use std::time::{Duration, Instant};

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_api_types::objects::{Address, Deposit, Transaction, Wallet};
use strongroom_api_types::responses::{
    AssetLiquidity, LiquidityActionKind, ListPage, MirrorReport, MirrorState,
};
use strongroom_api_types::{DepositOriginKind, DepositState, WalletState};
use strongroom_chains::parse_address;
use strongroom_domain::{Amount, Asset, DepositId, MAX_DEPOSIT, Network, Rounding, reasons};
use strongroom_sandbox::deployment::demo::requests::{
    Batching, Fees, Fund, InvitationLinks, Mine, Reorg, Settings,
};
use strongroom_sandbox::deployment::demo::{
    BITCOIN, Demo, ETHEREUM, FEE_CACHE_MS, LITECOIN, NETWORKS, SANCTIONED_ACCOUNT, TOKEN,
};
use strongroom_sandbox::deployment::{Client, Deployment, Lie};
use strongroom_sandbox::journey::CONFIRMED_DEPTH;
use strongroom_sandbox::regtest::BitcoinRegtest as _;
use strongroom_sandbox::timeouts::scaled;
use strongroom_store_testkit::postgres::Cluster;

use crate::approvers::{Approvers, Ballot};
use crate::lifecycle;
use crate::problem::{Problem, parse_body, parse_network, require_local, require_within};

const TOKEN_DECIMALS: u8 = 6;
const GWEI: u128 = 1_000_000_000;
const MAX_BLOCKS: u32 = 200;
const MAX_BATCH_MS: u32 = 60_000;
/// litecoind returns the transactions of at most this many disconnected blocks to its mempool.
const MAX_REORG_DEPTH: u32 = 10;
/// How long a route waits until the server reflects its change.
const ROUTE_TIMEOUT: Duration = Duration::from_secs(50);

/// The handler of a route under `/sandbox`, which gets the request's body.
pub(crate) type Control = fn(&mut Sandbox, &[u8]) -> Result<Value, Problem>;

/// The routes under `/sandbox`, by name.
pub(crate) const CONTROLS: [(&str, Control); 9] = [
    ("fund", Sandbox::fund),
    ("mine", Sandbox::mine),
    ("reorg", Sandbox::reorg),
    ("fees", Sandbox::fees),
    ("batching", Sandbox::batching),
    ("offline-session", Sandbox::offline_session),
    ("settings", Sandbox::settings),
    ("invite", Sandbox::invite),
    ("regulator", Sandbox::regulator),
];

/// The body of a route that has no parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoFields {}

/// The response of `/sandbox/fund`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Funding {
    txid: String,
    deposit_id: DepositId,
    pub(crate) state: DepositState,
    /// The sender, if the request asked for one on the sanctions list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sanctioned_address: Option<String>,
}

// The script in `pages/home.html` reads these fields.
strongroom_api_types::pin_fields! {
    Funding { deposit_id, state }
    InvitationLinks { approval_url, compliance_url, console_url }
}

/// The response of `/sandbox/regulator`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Regulator {
    /// The URL of an empty PostgreSQL database.
    pub(crate) database: String,
}

/// A deployment with sample data. One thread owns it, so no block is mined while a route waits for
/// the server.
pub(crate) struct Sandbox {
    pub(crate) demo: Demo,
    /// Reads from the custody server, because a lie can stop the mirror.
    client: Client,
    mirror_client: Client,
    approvers: Approvers,
    /// Each network's height after the sample data. A reorg below it would remove the token's
    /// contract.
    first_heights: [(Network, u64); 3],
    /// The base fee during a spike on Ethereum, in gwei. Empty blocks would lower it otherwise.
    base_fee: Option<u32>,
    auto_mine: bool,
    auto_approve: bool,
    lie: Lie,
    /// The txids of the deposits that stay pending: the invented and the sanctioned ones.
    held_payments: Vec<String>,
    /// The regulator's PostgreSQL, once it was requested.
    regulator: Option<Cluster>,
}

impl Sandbox {
    pub(crate) fn new(demo: Demo) -> Self {
        let deployment = &demo.deployment;
        Self {
            mirror_client: demo.mirror.client(),
            client: deployment.staff.initiator(),
            approvers: Approvers::new(&deployment.staff),
            first_heights: NETWORKS.map(|network| (network, node_height(deployment, network))),
            demo,
            base_fee: None,
            auto_mine: true,
            auto_approve: true,
            lie: Lie::None,
            held_payments: Vec::new(),
            regulator: None,
        }
    }

    /// Casts the automatic votes, and mines a block on each network that has a transaction or
    /// deposit awaiting confirmation.
    pub(crate) fn attend(&self) {
        if self.auto_mine {
            let transactions = self.client.list::<Transaction>("/transactions?state=broadcast");
            let unconfirmed = transactions.iter().filter(|row| !awaits_observers(row));
            let mut waiting: Vec<_> = unconfirmed.map(|row| row.asset).collect();
            waiting.extend(self.deposits(DepositState::Confirming).iter().map(|row| row.asset));
            for network in NETWORKS {
                if waiting.iter().any(|asset| asset.network() == network) {
                    // This lie reports withdrawals as failed, and the server accepts a failure only
                    // after 100 blocks.
                    let is_hurried = self.lie == Lie::Confirmation && network == ETHEREUM;
                    self.mine_blocks(network, if is_hurried { 10 } else { 1 });
                }
            }
        }
        if self.auto_approve {
            self.approvers.vote_on_all();
        }
    }

    fn deposits(&self, state: DepositState) -> Vec<Deposit> {
        self.client.list(&format!("/deposits?state={state}"))
    }

    /// Signs the vote in a request's body with the key that it names.
    pub(crate) fn sign_vote(&self, proposal: &str, body: &[u8]) -> Result<Ballot, Problem> {
        self.approvers.sign_for_caller(proposal, body, self.auto_approve)
    }

    /// Approves a new wallet, and returns it once it is active or has failed. While approvals are
    /// paused, returns it at once.
    pub(crate) fn await_wallet(&self, wallet: &str) -> Result<Value, Problem> {
        let path = format!("/wallets/{wallet}");

        if self.auto_approve {
            wait_until("the active wallet", || {
                self.approvers.vote_on_all();
                match self.client.read::<Wallet>(&path).state {
                    WalletState::PendingApproval | WalletState::Generating => false,
                    WalletState::Active
                    | WalletState::Failed
                    | WalletState::Retired
                    | WalletState::Archived => true,
                }
            })?;
        }
        let wallet = self.client.get(&path).ok();
        self.await_mirror().map(|()| wallet)
    }

    /// Waits until the mirror has the server's whole log, unless the current lie prevents that.
    pub(crate) fn await_mirror(&self) -> Result<(), Problem> {
        if self.lie.stops_mirror() {
            return Ok(());
        }
        self.await_head_at(&self.mirror_client)
    }

    fn await_head_at(&self, mirror: &Client) -> Result<(), Problem> {
        let head = self.client.log_head();
        wait_until("it through the mirror", || {
            let status: MirrorReport = mirror.read("/mirror");
            status.state == MirrorState::Current && status.log_position >= head
        })
    }

    /// Replaces the server's lie. If the last one has halted the mirror, resumes it.
    fn tell(&mut self, lie: Lie) -> Result<(), Problem> {
        let is_halted =
            || self.mirror_client.read::<MirrorReport>("/mirror").state == MirrorState::Halted;
        if lie != self.lie {
            self.lie = Lie::None;
            self.demo.nodes.tell(Lie::None);
            self.demo.mirror.liar().tell(Lie::None);
            if is_halted() {
                self.demo.mirror.resume();
            }
            self.await_mirror()?;
            self.lie = lie;
            self.demo.nodes.tell(lie);
            self.demo.mirror.liar().tell(lie);
        }
        wait_until("the halted mirror", || lie != Lie::Fork || is_halted())
    }

    fn fund(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let request: Fund = parse_body(body)?;
        let asset = Self::asset(&request)?;
        let network = asset.network();
        let units = Self::amount(&request, asset)?;
        let confirmations = request.confirmations.unwrap_or(CONFIRMED_DEPTH);
        require_within("confirmations", confirmations, 1..=MAX_BLOCKS)?;
        let fix = format!(
            "must be a deposit address on {network}: create one with `POST /api/v1/wallets/{{id}}/addresses`"
        );
        let address = parse_address(network, &request.address).ok();
        let address = (address.map(|address| address.to_string()))
            .filter(|address| {
                !self.client.list::<Address>(&format!("/addresses?address={address}")).is_empty()
            })
            .ok_or_else(|| Problem::invalid("address", &fix))?;

        let is_sanctioned = request.sanctioned;
        if is_sanctioned && asset != ETHEREUM.native_asset() {
            return Err(Problem::invalid("sanctioned", "needs the asset ethereum-dev/eth"));
        }
        let is_invented = self.lie == Lie::Deposit && network != BITCOIN;
        let attacker =
            is_invented.then(|| self.demo.nodes.disguise(&self.demo.deployment, network, &address));
        let payee = attacker.as_ref().unwrap_or(&address);
        let nodes = &self.demo.deployment.networks;
        let txid = if network != ETHEREUM {
            nodes.utxo(network).fund(payee, units.try_into().expect("a limited amount"))
        } else if asset.is_native() {
            nodes.ethereum.transfer(
                if is_sanctioned { SANCTIONED_ACCOUNT } else { 0 },
                payee,
                units,
            )
        } else {
            nodes.ethereum.pay_token(&self.demo.token_contract, payee, units)
        };
        let hash = txid.trim_start_matches("0x");
        let is_held = is_invented || is_sanctioned;
        if is_held {
            self.held_payments.push(hash.to_owned());
        }
        self.mine_blocks(network, confirmations);
        self.await_scan(network)?;
        let find = || {
            let deposits = self.client.list::<Deposit>(&format!("/deposits?address={address}"));
            deposits.into_iter().find(|row| row.locator.contains(hash))
        };
        let last_state =
            if is_held { DepositState::PendingScreening } else { DepositState::Credited };
        let is_final = |row: Deposit| confirmations < CONFIRMED_DEPTH || row.state == last_state;
        wait_until("the deposit", || find().is_some_and(is_final))?;
        let row = find().expect("the deposit");
        let sanctioned_address =
            is_sanctioned.then(|| nodes.ethereum.account(SANCTIONED_ACCOUNT).to_string());
        Ok(json!(Funding { txid, deposit_id: row.id, state: row.state, sanctioned_address }))
    }

    fn mine(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let Mine { network, blocks } = parse_body(body)?;
        let network = parse_network(&network)?;
        self.mine_blocks(network, require_within("blocks", blocks.unwrap_or(1), 1..=MAX_BLOCKS)?);
        Ok(json!({ "network": network, "height": self.await_scan(network)? }))
    }

    fn reorg(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let Reorg { network, depth } = parse_body(body)?;
        let network = except_bitcoin(parse_network(&network)?)?;
        require_within("depth", depth, 1..=MAX_REORG_DEPTH)?;
        let tip = node_height(&self.demo.deployment, network);
        let first = self.first_heights.iter().find(|(other, _)| *other == network);
        let mined = tip.saturating_sub(first.expect("a local network").1);
        if u64::from(depth) > mined {
            let fix = format!("exceeds the {mined} blocks since the start: mine more first");
            return Err(Problem::invalid("depth", &fix));
        }
        let nodes = &self.demo.deployment.networks;
        if network == LITECOIN {
            nodes.litecoin.take_back(depth);
            nodes.litecoin.mine_empty(depth + 1);
        } else {
            nodes.ethereum.reorg(depth);
            self.mine_blocks(network, 1);
        }
        let height = self.await_scan(network)?;
        // Ethereum's last block isn't necessarily empty, so only the replaced heights count.
        let replaced = tip - u64::from(depth) + 1..=tip;
        let is_stale =
            |row: &Deposit| row.asset.network() == network && replaced.contains(&row.block_height);
        wait_until("the reorg", || {
            let states = [DepositState::Confirming, DepositState::Credited];
            !states.into_iter().any(|state| self.deposits(state).iter().any(is_stale))
        })?;
        Ok(json!({ "network": network, "height": height }))
    }

    fn fees(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let Fees { network, fee_rate } = parse_body(body)?;
        let network = except_bitcoin(parse_network(&network)?)?;
        require_within("fee_rate", fee_rate, 1..=1_000)?;
        if network == LITECOIN {
            // A regtest node has no fee estimates, so the server follows its minimum relay fee. The
            // empty block shows when the server has reconnected.
            self.demo.deployment.networks.litecoin.set_min_relay_fee(fee_rate);
            self.demo.deployment.networks.litecoin.mine_empty(1);
            self.await_scan(network)?;
        } else {
            self.base_fee = (fee_rate > 1).then_some(fee_rate);
            self.set_base_fee(fee_rate);
        }
        std::thread::sleep(Duration::from_millis(FEE_CACHE_MS));
        Ok(json!({ "network": network, "fee_rate": fee_rate }))
    }

    fn batching(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let Batching { network, batch_ms } = parse_body(body)?;
        let network = parse_network(&network)?;
        if network == ETHEREUM {
            return Err(Problem::invalid("network", "must be bitcoin-regtest or litecoin-regtest"));
        }
        require_within("batch_ms", batch_ms, 0..=MAX_BATCH_MS)?;
        // A restart would break that setup, which in turn needs this thread.
        self.require_cold_wallet()?;
        let server = &mut self.demo.deployment.server;
        server.stop();
        server.set_batching(network, (batch_ms > 0).then_some(batch_ms.into()));
        server.start();
        self.await_scan(network)?;
        Ok(json!(Batching { network: network.to_string(), batch_ms }))
    }

    /// Fails while the setup in the background is still creating the cold wallet.
    fn require_cold_wallet(&self) -> Result<(), Problem> {
        if lifecycle::is_completing(&self.demo.staff) {
            let detail =
                "the sandbox is still creating its cold wallet: try again in a few seconds";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "sandbox_starting", detail));
        }
        Ok(())
    }

    /// Has the custodians of the cold wallet sign everything that awaits them.
    fn offline_session(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let NoFields {} = parse_body(body)?;
        self.require_cold_wallet()?;
        // The bots vote on this thread, so they may not have approved a new refill yet.
        wait_until("the approved refill", || {
            self.attend();
            let assets = self.client.read::<ListPage<AssetLiquidity>>("/liquidity").data;
            let mut actions = assets.iter().flat_map(|row| &row.next_actions);
            !self.auto_approve || actions.all(|it| it.action != LiquidityActionKind::ApproveRefill)
        })?;
        let medium = tempfile::tempdir().expect("a directory");
        let vaults = &self.demo.staff.vaults;
        let sessions = self.demo.deployment.staff.hold_offline_sessions(vaults, medium.path());
        Ok(json!({ "sessions": sessions }))
    }

    fn settings(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let Settings { auto_mine, auto_approve, lie } = parse_body(body)?;
        let lie = lie.unwrap_or(self.lie);
        self.auto_approve = auto_approve.unwrap_or(self.auto_approve);
        self.auto_mine = auto_mine.unwrap_or(self.auto_mine);
        self.tell(lie)?;
        Ok(json!({ "auto_mine": self.auto_mine, "auto_approve": self.auto_approve, "lie": lie }))
    }

    fn invite(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let NoFields {} = parse_body(body)?;
        let staff = &self.demo.deployment.staff;
        let secrets = staff.invite_everywhere(&staff.institution.approvers[2].id);
        self.await_head_at(&self.demo.approval_mirror.client())?;
        let demo = &self.demo.staff;
        let approval_url = format!("{}/enroll#{}", demo.approval_origin, secrets.mirror);
        let compliance_url = format!("{}/enroll#{}", demo.compliance_origin, secrets.compliance);
        let others =
            format!("mirror={approval_url}&compliance={compliance_url}").replace('#', "%23");
        let console_url = format!("{}/enroll#{}&{others}", demo.origin, secrets.custody);
        Ok(json!(InvitationLinks { approval_url, compliance_url, console_url }))
    }

    fn regulator(&mut self, body: &[u8]) -> Result<Value, Problem> {
        let NoFields {} = parse_body(body)?;
        let database = self.regulator.get_or_insert_with(Cluster::start).database();
        Ok(json!(Regulator { database }))
    }

    fn asset(request: &Fund) -> Result<Asset, Problem> {
        let fix = "must be bitcoin-regtest/btc, litecoin-regtest/ltc, ethereum-dev/eth or ethereum-dev/usdx";
        let asset = request.asset.parse::<Asset>().ok();
        let asset = asset.ok_or_else(|| Problem::invalid("asset", fix))?;
        let native = require_local(asset.network(), "asset")?.native_asset();
        if asset == native || asset.to_string() == TOKEN {
            Ok(asset)
        } else {
            Err(Problem::invalid("asset", fix))
        }
    }

    /// Returns `amount` or `amount_decimal` in base units. The limit keeps the faucet from running
    /// dry.
    fn amount(request: &Fund, asset: Asset) -> Result<u128, Problem> {
        let (decimals, max) = if asset.is_native() {
            (asset.network().decimals(), 500_u128)
        } else {
            (TOKEN_DECIMALS, 1_000_000)
        };
        let (field, amount) = match (&request.amount, &request.amount_decimal) {
            (Some(units), None) => ("amount", units.parse::<Amount>().ok()),
            (None, Some(number)) => {
                ("amount_decimal", Amount::from_json_number(number, decimals, Rounding::Refuse))
            }
            (None, None) => ("amount_decimal", None),
            (Some(_), Some(_)) => {
                return Err(Problem::invalid("amount", "and `amount_decimal` exclude each other"));
            }
        };
        let whole = 10_u128.pow(decimals.into());
        let allowed = whole / 100..=whole * max;
        amount.map(Amount::units).filter(|units| allowed.contains(units)).ok_or_else(|| {
            let symbol = asset.symbol();
            let fix = format!("must be from 0.01 to {max} {symbol}, which has {decimals} decimals");
            Problem::invalid(field, &fix)
        })
    }

    fn mine_blocks(&self, network: Network, blocks: u32) {
        self.demo.deployment.networks.mine(network, blocks);
        if let Some(gwei) = self.base_fee.filter(|_| network == ETHEREUM) {
            self.set_base_fee(gwei);
        }
    }

    fn set_base_fee(&self, gwei: u32) {
        let wei = format!("{:#x}", u128::from(gwei) * GWEI);
        self.demo
            .deployment
            .networks
            .ethereum
            .must("anvil_setNextBlockBaseFeePerGas", json!([wei]));
    }

    /// Waits until the server has scanned the node's last block, and has credited the deposits that
    /// it confirms. Returns the block's height.
    fn await_scan(&self, network: Network) -> Result<u64, Problem> {
        let height = node_height(&self.demo.deployment, network);
        let expected = [
            format!("\nstrongroom_chain_height{{network=\"{network}\"}} {height}\n"),
            format!("\nstrongroom_scan_blocks_behind{{network=\"{network}\"}} 0\n"),
        ];
        let is_due = |row: &Deposit| {
            row.asset.network() == network
                && row.block_height + u64::from(CONFIRMED_DEPTH) <= height + 1
        };
        let stays_pending = |row: &Deposit| {
            // A balance deposit has no sender to screen, so it may wait for manual review.
            row.amount > MAX_DEPOSIT
                || row.origin == DepositOriginKind::Balance
                || self.held_payments.iter().any(|hash| row.locator.contains(hash.as_str()))
        };
        wait_until("the last block", || {
            let metrics = self.demo.deployment.server.metrics().unwrap_or_default();
            expected.iter().all(|line| metrics.contains(line.as_str()))
                && !self.deposits(DepositState::Confirming).iter().any(is_due)
                && self.deposits(DepositState::PendingScreening).iter().all(stays_pending)
        })?;
        Ok(height)
    }
}

/// Returns whether a transaction waits for attestations, rather than for blocks.
fn awaits_observers(transaction: &Transaction) -> bool {
    let reason = transaction.unverified.as_ref().and_then(|live| live.state_reason.as_ref());
    reason.is_some_and(|reason| reason.code == reasons::awaiting_observers::CODE)
}

/// btcd can neither mine a block without its mempool's transactions, nor restart with them.
fn except_bitcoin(network: Network) -> Result<Network, Problem> {
    let fix = "can't be bitcoin-regtest for this route: use litecoin-regtest or ethereum-dev";
    (network != BITCOIN).then_some(network).ok_or_else(|| Problem::invalid("network", fix))
}

fn node_height(deployment: &Deployment, network: Network) -> u64 {
    if network != ETHEREUM {
        return deployment.networks.utxo(network).height();
    }
    let number = deployment.networks.ethereum.must("eth_blockNumber", json!([]));
    let digits = number.as_str().expect("a quantity").trim_start_matches("0x");
    u64::from_str_radix(digits, 16).expect("a height")
}

fn wait_until(what: &str, is_done: impl Fn() -> bool) -> Result<(), Problem> {
    let started = Instant::now();
    while !is_done() {
        if started.elapsed() > scaled(ROUTE_TIMEOUT) {
            let detail = format!(
                "the request took effect, but the server doesn't show {what} yet: see `GET /api/v1/alerts`"
            );
            return Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, "server_behind", detail));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}
