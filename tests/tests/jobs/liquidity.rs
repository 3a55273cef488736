//! Withdrawals that wait for a refill, with real signers. The client's funds are in a warm wallet, and
//! it withdraws them from a hot one.

use super::cluster::{SignerCluster, proven_epoch};
use super::faults::FaultyLog;
use super::gas_station::{admit, token};
use super::nodes::{CoreNode, ETHEREUM, EvmNode, LITECOIN, client};
use super::signers::NewSigner;
use super::transfers::{Node, pay_through};
use super::{STEP, advance, simulate, until};
use std::sync::Arc;
use std::time::Duration;
use strongroom_commands::internal_transfers::InternalTransfers;
use strongroom_commands::liquidity::{
    NextAction, Refill, RefillStep, next_action, receiving_address,
};
use strongroom_commands::transfer::{Transfers, check_payment, default_max_fee};
use strongroom_commands::worker::{Job as _, Worker};
use strongroom_commands::{Bus, ChainNodes, reasons};
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::approval_message::Vote;
use strongroom_domain::deposit::DepositSeen;
use strongroom_domain::freeze::{self, FreezeScope};
use strongroom_domain::governance::{Role, UserChange};
use strongroom_domain::key::Protocol;
use strongroom_domain::policy::{
    GasStation, LimitPer, MaxBalance, MaxFee, PolicyRule, RuleEffect, Scope, Velocity,
    VelocityLimit,
};
use strongroom_domain::proposal::{Subject, Unfreeze};
use strongroom_domain::transfer::Transfer;
use strongroom_domain::wallet::{Rotation, Tier};
use strongroom_domain::{
    AccountId, Amount, Command, ErrorCode, FreezeId, Intent, Network, ProposalId, State,
    TransferId, WalletId,
};
use strongroom_domain_testkit::builders::vote;
use strongroom_domain_testkit::genesis::{rule, user};
use strongroom_domain_testkit::names::{ANN, INITIATOR, OLA};
use uuid::Uuid;

/// The max fee of every transfer on Litecoin.
const FEE: u128 = 50_000;
/// What the client has in the warm wallet.
const SAVINGS: u128 = 20_000_000;

/// A running server with three signers.
struct Server {
    bus: Bus,
    network: Network,
    cluster: SignerCluster,
    litecoin: Arc<CoreNode>,
    nodes: Arc<ChainNodes>,
    worker: Worker,
}

impl Server {
    async fn start(network: Network, batch_delay: Option<Duration>) -> Self {
        let log = FaultyLog::new(&Arc::default());
        let litecoin = Arc::new(CoreNode::for_network(LITECOIN));
        let node = if network == ETHEREUM {
            let chain = EvmNode::for_network(network);
            Node::start(&log, move |request| chain.respond(request)).await
        } else {
            let chain = Arc::clone(&litecoin);
            Node::start(&log, move |request| chain.respond(request)).await
        };
        let signers = ["signer 1", "signer 2", "signer 3"].map(NewSigner::create).into();
        let cluster = SignerCluster::with_signers(&log, signers, Vec::new()).await;
        let mut nodes = client(network, node.address);
        let delays = &mut Arc::get_mut(&mut nodes).unwrap().batch_delays;
        delays.extend(batch_delay.map(|delay| (network, delay)));
        let bus = cluster.bus.clone();
        let mut worker = Worker::new(&bus);
        pay_through(&cluster, Arc::clone(&nodes), &node, &bus, &mut worker);
        Self { bus, network, cluster, litecoin, nodes, worker }
    }

    async fn until(&self, what: &str, holds: impl Fn() -> bool) {
        until(&what, &self.worker.handle(), holds).await;
    }

    /// Creates a wallet with these deposits. A warm one needs a signer that hot ones don't have.
    async fn wallet(&self, tier: Tier, deposits: &[u128]) -> TestWallet {
        let signers = self.cluster.signers().into_iter().skip(usize::from(tier == Tier::Warm));
        let protocol = if self.network == ETHEREUM {
            Protocol::Dkls23Secp256k1
        } else {
            Protocol::FrostSecp256k1Tr
        };
        let key = self.bus.approve_key(protocol, signers.take(2).collect()).await;
        self.until("the key", || proven_epoch(&self.bus, key).is_some()).await;
        let wallet = self.bus.create_wallet(self.network, key, tier).await;
        for amount in deposits {
            self.deposit(&wallet, *amount).await;
        }
        wallet
    }

    async fn deposit(&self, wallet: &TestWallet, amount: u128) {
        let output = if self.network == ETHEREUM { "" } else { ":0" };
        let locator = format!("{:064x}{output}", Uuid::now_v7().as_u128());
        self.bus.credit(wallet.deposit(locator, amount)).await;
    }

    async fn set_gas_station(&self, account: AccountId) {
        let [max_fee, per_day] = [FEE, 100 * FEE].map(Amount::new);
        let station = GasStation { account, max_fee, per_day, node: None };
        self.bus.change_policy(|policy| policy.gas_station = [(LITECOIN, station)].into()).await;
    }

    async fn add_rule(&self, id: &str, wallet: WalletId, effect: RuleEffect) {
        let scope = Scope { wallets: [wallet].into(), ..Scope::default() };
        let added = PolicyRule { scope, ..rule(id, effect) };
        self.bus.change_policy(|policy| policy.rules.push(added)).await;
    }

    async fn limit_velocity(&self, wallet: WalletId, units: u128) {
        let max =
            VelocityLimit::Amount { asset: LITECOIN.native_asset(), units: Amount::new(units) };
        let daily = Velocity { window_s: 86_400, per: LimitPer::Wallet, max };
        self.add_rule("daily", wallet, RuleEffect::Velocity(daily)).await;
    }

    async fn freeze(&self, wallet: WalletId) -> FreezeId {
        let (freeze, scope) = (FreezeId(Uuid::now_v7()), FreezeScope::Wallet(wallet));
        let reason = "an investigation".to_owned();
        self.bus.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason })).await;
        freeze
    }

    fn next_action(&self, wallet: WalletId) -> Option<NextAction> {
        let (asset, now) = (self.network.native_asset(), self.bus.now());
        self.bus.read(|state| next_action(state, wallet, asset, now))
    }

    /// Returns the code of what blocks a wallet's refill. Asserts that the reason says what to do.
    fn blocker(&self, wallet: WalletId) -> String {
        let action = self.next_action(wallet).unwrap();
        let RefillStep::Blocked(reason) = action.step else { panic!("{action:?}") };
        assert!(reason.next_step_template().is_some(), "{reason}");
        reason.cause().unwrap().code().to_owned()
    }

    /// Waits until a refill of `wallet` awaits approval, and returns its proposal and its amount.
    async fn proposed_refill(&self, wallet: WalletId) -> (ProposalId, u128) {
        let proposed = || {
            let NextAction { step, amount, .. } = self.next_action(wallet)?;
            let RefillStep::Approve(id) = step else { return None };
            Some((ProposalId(id.0), amount.units()))
        };
        self.until("a refill", || proposed().is_some()).await;
        proposed().unwrap()
    }

    async fn approve_refill(&self, wallet: WalletId) -> u128 {
        let (proposal, amount) = self.proposed_refill(wallet).await;
        self.bus.approve(proposal).await;
        amount
    }

    async fn transfer_request(
        &self,
        from: WalletId,
        to: WalletId,
        units: u128,
    ) -> (Command, Intent) {
        let amount = Amount::new(units);
        let (transfer, now) = (TransferId(self.bus.new_id()), self.bus.now());
        let asset = self.network.native_asset();
        let refill = Refill { transfer, from, to, asset, amount, initiator: INITIATOR };
        let (destination, derive) = self.bus.read(|state| receiving_address(state, to)).unwrap();
        if let Some(derive) = derive {
            self.bus.run(derive).await;
        }
        self.bus.read(|state| refill.request(state, destination, now)).unwrap()
    }

    async fn propose_transfer(&self, from: WalletId, to: WalletId, units: u128) -> TransferId {
        let (request, intent) = self.transfer_request(from, to, units).await;
        self.bus.run(request).await;
        intent.transfer
    }

    /// Requests and approves the refill that is suggested. Returns the wallet that pays.
    async fn follow_suggestion(&self, to: WalletId) -> WalletId {
        let NextAction { step, from, amount } = self.next_action(to).unwrap();
        assert_eq!(step, RefillStep::Request);
        self.propose_transfer(from, to, amount.units()).await;
        self.approve_refill(to).await;
        from
    }

    async fn until_waiting(&self, id: TransferId) {
        let waits = |transfer: &Transfer| transfer.request().is_some_and(|it| it.awaits_liquidity);
        self.until("the wait", || self.bus.read(|state| waits(&state.transfers[&id]))).await;
    }

    async fn until_alert(&self, job: &str, code: &str) {
        let is_open = || {
            let mut alerts = self.worker.handle().alerts().into_iter();
            alerts.any(|((owner, _), alert)| owner == job && alert.reason.code() == code)
        };
        self.until(code, is_open).await;
    }

    /// Waits until a withdrawal is confirmed, and returns its txid.
    async fn until_paid(&self, id: TransferId) -> String {
        self.until("the payment", || self.bus.state_of(id) == "confirmed").await;
        self.bus.read(|state| {
            let Transfer::Confirmed(payment) = &state.transfers[&id] else { unreachable!() };
            payment.confirmed.transaction.to_string()
        })
    }

    fn request(&self, intent: Intent) -> Command {
        let (proposal, expires_at) =
            (ProposalId(intent.transfer.0), self.bus.now().plus_seconds(600));
        Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at }
    }

    fn available(&self, account: AccountId) -> u128 {
        self.bus.read(|state| state.accounts[&account].active().unwrap().available().units())
    }
}

/// A Litecoin server. The hot wallet holds the 2 000 000 of the gas station.
struct Exchange {
    server: Server,
    hot: TestWallet,
    warm: TestWallet,
}

impl Exchange {
    async fn start(batch_delay: Option<Duration>) -> Self {
        let server = Server::start(LITECOIN, batch_delay).await;
        let hot = server.wallet(Tier::Hot, &[500_000; 4]).await;
        let warm = server.wallet(Tier::Warm, &[SAVINGS]).await;
        server.set_gas_station(hot.account).await;
        Self { server, hot, warm }
    }

    /// Has the server refill the hot wallet up to `max`.
    async fn with_refills(self, max: u128) -> Self {
        let [max, keep, low] = [max, max - 100_000, 100_000].map(Amount::new);
        let asset = LITECOIN.native_asset();
        let limit = MaxBalance { asset, max, keep, low, colder: self.warm.id };
        self.server.add_rule("hot", self.hot.id, RuleEffect::MaxBalance(limit)).await;
        self
    }

    async fn withdraw(&self, amount: u128) -> TransferId {
        let payer = TestWallet { account: self.warm.account, ..self.hot.clone() };
        self.server.bus.withdraw(&payer, amount, FEE).await
    }

    async fn waiting_withdrawal(&self, amount: u128) -> TransferId {
        let id = self.withdraw(amount).await;
        self.server.until_waiting(id).await;
        id
    }
}

#[test]
fn a_refill_shrinks_to_a_velocity_limit() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, warm } = &exchange;
        server.limit_velocity(warm.id, 1_500_000).await;
        let id = exchange.waiting_withdrawal(3_000_000).await;
        assert_eq!(server.approve_refill(hot.id).await, 1_500_000);
        server.until_paid(id).await;
    });
}

#[test]
fn a_denied_refill_is_proposed_as_soon_as_the_policy_would_allow_it() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, warm } = &exchange;
        server.limit_velocity(warm.id, 3_000_000).await;
        let in_the_way = server.propose_transfer(warm.id, hot.id, 3_000_000).await;
        exchange.waiting_withdrawal(3_000_000).await;
        server.until_alert(InternalTransfers::NAME, reasons::wallet_still_low::CODE).await;
        let proposal = ProposalId(in_the_way.0);
        server.bus.run(server.bus.read(|state| vote(state, proposal, ANN, Vote::Reject))).await;
        let freed_at = server.bus.now();
        server.proposed_refill(hot.id).await;
        assert!(server.bus.now() < freed_at.plus_seconds(600), "it paused as after a rejection");
    });
}

#[test]
fn an_unapproved_transfer_of_dust_does_not_hide_the_next_action() {
    simulate(async {
        let exchange = Exchange::start(None).await;
        let Exchange { server, hot, warm } = &exchange;
        let id = exchange.waiting_withdrawal(3_000_000).await;
        server.propose_transfer(warm.id, hot.id, 10_000).await;
        server.follow_suggestion(hot.id).await;
        server.until_paid(id).await;
    });
}

#[test]
fn a_refill_is_postponed_until_paid_withdrawals_have_made_room() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(2_200_000).await;
        let Exchange { server, hot, .. } = &exchange;
        server.bus.change_policy(|policy| policy.confirmations.extend([(LITECOIN, 2)])).await;
        let first = exchange.withdraw(1_600_000).await;
        server.until("the broadcast", || server.bus.state_of(first) == "broadcast").await;
        let second = exchange.waiting_withdrawal(2_000_000).await;
        // Every job looks for new work once a minute. Only 200 000 would fit now.
        for _ in 0..310 {
            advance(STEP).await;
        }
        assert_eq!(server.next_action(hot.id), None);
        server.litecoin.mine_empty_block();
        assert!(server.approve_refill(hot.id).await > 1_800_000);
        let is_paid = || {
            server.litecoin.mine_empty_block();
            server.bus.state_of(second) == "confirmed"
        };
        server.until("the payment", is_paid).await;
    });
}

#[test]
fn a_refill_that_an_empty_gas_station_blocks_is_requested_once_that_is_funded() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, .. } = &exchange;
        let account = server.bus.open_account(LITECOIN).await;
        server.set_gas_station(account).await;
        let id = exchange.waiting_withdrawal(3_000_000).await;
        assert_eq!(server.blocker(hot.id), reasons::wallet_transfer_fee_unfunded::CODE);
        server.until_alert(Transfers::NAME, reasons::refill_blocked::CODE).await;
        server.until_alert(InternalTransfers::NAME, reasons::internal_transfer_refused::CODE).await;

        // The deposit goes to the other wallet, so nothing about the hot one changes.
        let address = server.bus.next_address(exchange.warm.id, Some(account)).await;
        server.deposit(&TestWallet { account, address, ..exchange.warm.clone() }, 500_000).await;
        server.approve_refill(hot.id).await;
        server.until_paid(id).await;
    });
}

#[test]
fn a_rejected_refill_is_proposed_again_an_hour_later() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, .. } = &exchange;
        let id = exchange.waiting_withdrawal(3_000_000).await;
        let (rejected, _) = server.proposed_refill(hot.id).await;
        server.bus.run(server.bus.read(|state| vote(state, rejected, ANN, Vote::Reject))).await;
        server.until_alert(InternalTransfers::NAME, reasons::wallet_still_low::CODE).await;
        assert_eq!(server.next_action(hot.id).unwrap().step, RefillStep::Request);
        advance(Duration::from_hours(1)).await;
        server.approve_refill(hot.id).await;
        server.until_paid(id).await;
    });
}

#[test]
fn a_batch_leaves_without_the_member_for_which_its_wallet_is_short() {
    simulate(async {
        let delay = Some(Duration::from_secs(5));
        let exchange = Exchange::start(delay).await.with_refills(10_000_000).await;
        let Exchange { server, hot, .. } = &exchange;
        let large = exchange.withdraw(3_000_000).await;
        let small = [exchange.withdraw(300_000).await, exchange.withdraw(400_000).await];
        assert_eq!(server.until_paid(small[0]).await, server.until_paid(small[1]).await);
        server.approve_refill(hot.id).await;
        server.until_paid(large).await;
    });
}

#[test]
fn a_rotation_fails_waiting_withdrawals_and_releases_their_funds() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, warm } = &exchange;
        let successor = server.wallet(Tier::Hot, &[]).await.id;
        let id = exchange.waiting_withdrawal(3_000_000).await;
        let (refill, _) = server.proposed_refill(hot.id).await;
        let (max_fee, fee_account) = (Amount::new(FEE), hot.account);
        let rotation =
            Rotation { wallet: hot.id, successor, fee_account, max_fee, fee_total: max_fee };
        server.bus.propose_and_approve(Subject::Rotate(rotation)).await;
        server.until("the failure", || server.bus.state_of(id) == "failed").await;
        assert_eq!(server.available(warm.account), SAVINGS);
        let is_retired = || {
            server.bus.read(|state| {
                let key = state.wallets[&hot.id].active().unwrap().key;
                state.keys[&key].active().unwrap().retired
            })
        };
        server.until("the retirement", is_retired).await;

        // The old wallet's refill is never paid, even if its quorum approves it.
        assert_eq!(server.next_action(hot.id), None);
        server.bus.approve(refill).await;
        let refill = TransferId(refill.0);
        let is_over = || server.bus.read(|state| state.transfers[&refill].is_over());
        server.until("the refill's end", is_over).await;
        assert_eq!(server.bus.state_of(refill), "failed");
    });
}

#[test]
fn an_unpayable_withdrawal_gives_its_funds_to_those_behind_it() {
    simulate(async {
        let exchange = Exchange::start(None).await;
        let Exchange { server, hot, warm } = &exchange;
        let payer = TestWallet { account: warm.account, ..hot.clone() };
        let unpayable = server.bus.withdraw(&payer, 3_000_000, 1).await;
        server.until_waiting(unpayable).await;
        server.deposit(hot, 1_500_000).await;
        server.until_alert(Transfers::NAME, reasons::withdrawal_max_fee_too_low::CODE).await;
        // These couldn't be paid in its place, so a quorum can still raise its max fee.
        let too_large = exchange.waiting_withdrawal(9_000_000).await;
        let as_cheap = server.bus.withdraw(&payer, 1_000_000, 1).await;
        server.until_waiting(as_cheap).await;
        advance(Duration::from_hours(1)).await;
        advance(STEP).await;
        assert_eq!(server.bus.state_of(unpayable), "approved");

        let honest = exchange.withdraw(1_000_000).await;
        server.until_paid(honest).await;
        assert_eq!(server.bus.state_of(unpayable), "failed");
        assert_eq!(server.bus.state_of(too_large), "approved");
    });
}

#[test]
fn a_short_wallet_refuses_a_max_fee_that_no_refill_would_make_enough() {
    simulate(async {
        let exchange = Exchange::start(None).await;
        let Exchange { server, hot, warm } = &exchange;
        let payer = TestWallet { account: warm.account, ..hot.clone() };
        for (max_fee, refusal) in [(1, Some(ErrorCode::MaxFee)), (FEE, None)] {
            let request = server.request(payer.intent(3_000_000, max_fee));
            let checked = check_payment(&server.bus, &server.nodes, &request).await;
            assert_eq!(checked.err().map(|refusal| refusal.code), refusal);
        }
    });
}

#[test]
fn a_transfer_whose_max_fee_is_too_low_names_the_gas_station() {
    simulate(async {
        let Exchange { server, hot, warm } = &Exchange::start(None).await;
        let (mut request, _) = server.transfer_request(warm.id, hot.id, 3_000_000).await;
        let Command::RequestRefill { intent, .. } = &mut request else { unreachable!() };
        intent.max_fee = Amount::new(1);
        let refusal = check_payment(&server.bus, &server.nodes, &request).await.unwrap_err();
        assert_eq!(refusal.reason.code(), reasons::wallet_transfer_max_fee_too_low::CODE);
    });
}

#[test]
fn a_deposit_above_the_max_balance_pays_the_queue_before_it_is_rebalanced() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(4_000_000).await;
        let Exchange { server, hot, .. } = &exchange;
        let first = exchange.waiting_withdrawal(3_000_000).await;
        let second = exchange.waiting_withdrawal(3_000_000).await;
        server.deposit(hot, 12_000_000).await;
        server.until_paid(first).await;
        server.until_paid(second).await;
        let total = || {
            let funds = |state: &State| state.wallets[&hot.id].active().unwrap().funds.clone();
            server.bus.read(funds).total(LITECOIN.native_asset()).units()
        };
        server.until("the rebalance", || total() <= 4_000_000).await;
    });
}

#[test]
fn gas_that_a_sweep_left_behind_is_not_part_of_the_default_max_fee() {
    simulate(async {
        let server = Server::start(ETHEREUM, None).await;
        let bus = &server.bus;
        let hot = server.wallet(Tier::Hot, &[200_000]).await;
        let address = bus.next_address(hot.id, Some(hot.account)).await;
        server.deposit(&TestWallet { address, ..hot.clone() }, 1_000).await;
        let mut intent = hot.intent(1_000, 0);
        intent.max_fee = default_max_fee(bus, &server.nodes, &intent, INITIATOR).await;
        let id = intent.transfer;
        bus.approve(bus.request_withdrawal(intent, bus.now().plus_seconds(600)).await).await;
        server.until_paid(id).await;
    });
}

#[test]
fn a_token_withdrawal_waits_for_gas() {
    simulate(async {
        let server = Server::start(ETHEREUM, None).await;
        let bus = &server.bus;
        let hot = server.wallet(Tier::Hot, &[]).await;
        let warm = server.wallet(Tier::Warm, &[1_000_000_000]).await;
        admit(bus, warm.account).await;
        let client = bus.read(|state| state.accounts[&hot.account].active().unwrap().client);
        let (account, asset) = (AccountId::derive(client, token()), token());
        let deposit = hot.deposit(format!("{:064x}#0", 1), 1_000);
        bus.credit(DepositSeen { account, asset, ..deposit }).await;
        let (account, fee_account) = (Some(account), Some(warm.account));
        let intent = Intent { account, asset, fee_account, ..hot.intent(1_000, 1_000_000) };
        let id = intent.transfer;
        bus.approve(bus.request_withdrawal(intent, bus.now().plus_seconds(600)).await).await;
        server.until_waiting(id).await;
        server.follow_suggestion(hot.id).await;
        server.until_paid(id).await;
    });
}

#[test]
fn only_a_refill_that_would_succeed_is_suggested() {
    simulate(async {
        let exchange = Exchange::start(None).await;
        let Exchange { server, hot, warm } = &exchange;
        let officer = user(OLA, &[Role::SecurityOfficer], &[]);
        server.bus.propose_and_approve(Subject::Users(UserChange::Enroll(officer))).await;
        let id = exchange.waiting_withdrawal(3_000_000).await;
        for frozen in [hot.id, warm.id] {
            let freezes = [server.freeze(frozen).await].into();
            if frozen == hot.id {
                assert_eq!(server.next_action(hot.id), None, "a refill wouldn't let it leave");
            } else {
                assert_eq!(server.blocker(hot.id), reasons::wallet_frozen::CODE);
            }
            server.bus.propose_and_approve(Unfreeze { freezes }.into()).await;
            assert_eq!(server.next_action(hot.id).unwrap().step, RefillStep::Request);
        }
        server.limit_velocity(warm.id, 1).await;
        assert_eq!(server.blocker(hot.id), reasons::refill_denied::CODE);

        // A hot wallet would come first, but it is frozen.
        let frozen = server.wallet(Tier::Hot, &[500_000; 4]).await;
        server.freeze(frozen.id).await;
        let usable = server.wallet(Tier::Warm, &[SAVINGS]).await;
        assert_eq!(server.follow_suggestion(hot.id).await, usable.id);
        server.until_paid(id).await;
    });
}

#[test]
fn an_approved_refill_reports_the_freeze_that_stops_it() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, warm } = &exchange;
        let officer = user(OLA, &[Role::SecurityOfficer], &[]);
        server.bus.propose_and_approve(Subject::Users(UserChange::Enroll(officer))).await;
        let id = exchange.waiting_withdrawal(3_000_000).await;
        let (refill, _) = server.proposed_refill(hot.id).await;
        let freezes = [server.freeze(warm.id).await].into();
        server.bus.approve(refill).await;

        let step = server.next_action(hot.id).unwrap().step;
        let RefillStep::Stopped(stopped, reason) = &step else { panic!("{step:?}") };
        assert_eq!(*stopped, TransferId(refill.0));
        assert_eq!(reason.cause().unwrap().code(), reasons::wallet_frozen::CODE);
        server.until_alert(Transfers::NAME, reasons::refill_blocked::CODE).await;
        server.bus.propose_and_approve(Unfreeze { freezes }.into()).await;
        server.until_paid(id).await;
    });
}

#[test]
fn a_low_wallet_reports_that_no_other_has_funds_to_spare() {
    simulate(async {
        let server = Server::start(LITECOIN, None).await;
        let hot = server.wallet(Tier::Hot, &[FEE]).await;
        // The fee of a refill could take all of this.
        let warm = server.wallet(Tier::Warm, &[FEE]).await;
        server.set_gas_station(hot.account).await;
        let exchange = Exchange { server, hot, warm }.with_refills(10_000_000).await;
        assert_eq!(exchange.server.blocker(exchange.hot.id), reasons::nothing_to_spare::CODE);
    });
}

#[test]
fn a_withdrawal_that_a_new_policy_denies_causes_no_refill() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, warm } = &exchange;
        let denied = exchange.waiting_withdrawal(5_000_000).await;
        let (refill, _) = server.proposed_refill(hot.id).await;
        server.limit_velocity(hot.id, 4_000_000).await;
        server.until("the refill's end", || server.next_action(hot.id).is_none()).await;
        assert_eq!(server.bus.state_of(denied), "failed");
        assert_eq!(server.bus.state_of(TransferId(refill.0)), "canceled");
        assert_eq!(server.available(warm.account), SAVINGS);

        let allowed = exchange.waiting_withdrawal(3_000_000).await;
        let waits_since = server.bus.now();
        server.approve_refill(hot.id).await;
        assert!(server.bus.now() < waits_since.plus_seconds(600), "it paused as after a rejection");
        server.until_paid(allowed).await;
    });
}

#[test]
fn a_withdrawal_that_is_denied_before_it_waits_causes_no_refill() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(10_000_000).await;
        let Exchange { server, hot, warm } = &exchange;
        let payer = TestWallet { account: warm.account, ..hot.clone() };
        let intent = payer.intent(5_000_000, FEE);
        let (id, expires_at) = (intent.transfer, server.bus.now().plus_seconds(600));
        let proposal = server.bus.request_withdrawal(intent, expires_at).await;
        server.limit_velocity(hot.id, 4_000_000).await;
        server.bus.approve(proposal).await;
        server.until("the failure", || server.bus.state_of(id) == "failed").await;
        assert_eq!(server.next_action(hot.id), None);
    });
}

#[test]
fn one_refill_pays_a_withdrawal_near_the_max_balance_of_a_busy_wallet() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(8_000_000).await;
        let Exchange { server, hot, .. } = &exchange;
        server.bus.change_policy(|policy| policy.confirmations.extend([(LITECOIN, 2)])).await;
        let first = exchange.withdraw(700_000).await;
        server.until("the broadcast", || server.bus.state_of(first) == "broadcast").await;
        let large = exchange.waiting_withdrawal(7_500_000).await;
        // The wallet has enough for this one, which would take the room that the first one makes.
        let later = exchange.waiting_withdrawal(700_000).await;
        for _ in 0..310 {
            advance(STEP).await;
        }
        assert_eq!(server.next_action(hot.id), None);
        server.litecoin.mine_empty_block();
        server.approve_refill(hot.id).await;
        let is_paid = || {
            server.litecoin.mine_empty_block();
            let total = |state: &State| {
                state.wallets[&hot.id].active().unwrap().funds.total(LITECOIN.native_asset())
            };
            assert!(server.bus.read(total).units() <= 8_000_000);
            server.bus.state_of(large) == "confirmed"
        };
        server.until("the payment", is_paid).await;
        assert_eq!(server.bus.state_of(later), "approved");
    });
}

#[test]
fn a_rejected_refill_does_not_hold_up_smaller_withdrawals() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(8_000_000).await;
        let Exchange { server, hot, .. } = &exchange;
        exchange.waiting_withdrawal(7_500_000).await;
        let (rejected, _) = server.proposed_refill(hot.id).await;
        let later = exchange.waiting_withdrawal(700_000).await;
        server.bus.run(server.bus.read(|state| vote(state, rejected, ANN, Vote::Reject))).await;
        server.until_paid(later).await;
    });
}

#[test]
fn the_default_max_fee_shrinks_to_what_refills_could_leave() {
    simulate(async {
        let exchange = Exchange::start(None).await.with_refills(3_000_000 + FEE).await;
        let Exchange { server, hot, warm } = &exchange;
        let Server { bus, nodes, .. } = server;
        let limit = MaxFee { asset: LITECOIN.native_asset(), max: Amount::new(8 * FEE) };
        server.add_rule("fee", hot.id, RuleEffect::MaxFee(limit)).await;
        let mut intent = TestWallet { account: warm.account, ..hot.clone() }.intent(3_000_000, 0);
        intent.max_fee = default_max_fee(bus, nodes, &intent, INITIATOR).await;
        check_payment(bus, nodes, &server.request(intent.clone())).await.unwrap();
        let id = intent.transfer;
        bus.approve(bus.request_withdrawal(intent, bus.now().plus_seconds(600)).await).await;
        server.approve_refill(hot.id).await;
        server.until_paid(id).await;
    });
}
