//! Tests of the exposure report. The property tests let a greedy initiator attack random policies
//! through `decide`, and compare its takings with the figure.

use crate::{
    book_transfers, commands, compliance, fixed,
    genesis::*,
    governance,
    ledger::*,
    lightning::{self, LIGHTNING},
    max_balances,
    names::*,
    policy,
    signed_orders::add_mainnet_wallet,
};
use proptest::{prelude::*, sample::select};
use std::{collections::BTreeSet, sync::LazyLock};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, ClientId, Command, Event, KeyId, Network, Pool,
    PoolKind, ProposalId, State, Stream, Timestamp, TransferId, UserId, WalletId,
    account::AccountKind,
    approval_message::Vote,
    decide,
    deposit::DepositSeen,
    exposure::{Approvers, Exposure, Loss, LossCause, LossPart, Party},
    gas_station_account,
    governance::{GovernanceConfig, PolicyChanged, Role, User, UserChange},
    key::{CeremonyPlan, Key, Protocol},
    labels::LabelTarget,
    max_balance_of,
    policy::{
        ApprovalTier, Approvals, BookVelocity, GasStation, LimitPer, MaxBalance, MaxFee, Measure,
        Policy, PolicyRule, RuleEffect, Scope, Threshold, Tiers, Velocity, VelocityLimit,
    },
    transfer::Transfer,
    wallet::{AddressDerived, Tier},
};
use strongroom_domain_testkit::{
    builders::{self, withdrawal_intent},
    observers::FIRST,
    passkeys::{MIRROR_ORIGIN, list_origins, passkey_for},
    signed_orders::BACKEND,
};
use uuid::Uuid;

const BOTS: [UserId; 2] = [UserId(Uuid::from_u128(0xf1)), UserId(Uuid::from_u128(0xf2))];
const PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(0x9b));
const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 86_400;
/// The balance of each wallet of a funded ledger.
const BALANCE: u128 = 1_800_000;
const MAX_FEE: u128 = 1_000;

fn velocity(window_s: u64, per: LimitPer, units: u128) -> Velocity {
    Velocity { window_s, per, max: VelocityLimit::Amount { asset: LTC, units: Amount::new(units) } }
}

const fn count(window_s: u64, per: LimitPer, transfers: u32) -> Velocity {
    Velocity { window_s, per, max: VelocityLimit::Count { transfers } }
}

fn approvals(group: &str) -> Approvals {
    Approvals { require: quorum(2, group) }
}

/// A configuration with the auto-approvers [`BOTS`], whose policy permits LTC withdrawals to an
/// exchange. It has no approval rule besides those in `rules`.
fn configuration(rules: Vec<PolicyRule>) -> GovernanceConfig {
    let mut config = crate::genesis::governance();
    let bot = |id| User { auto_approver: true, ..user(id, &[Role::Approver], &["bots"]) };
    config.users.extend(BOTS.map(bot));
    config.policy.rules = vec![
        rule("permitted", RuleEffect::Permit),
        rule("fee", MaxFee { asset: LTC, max: Amount::new(MAX_FEE) }),
    ];
    config.policy.rules.extend(rules);
    for rule in &mut config.policy.rules {
        rule.scope.assets = [LTC].into();
    }
    config
}

fn funded(rules: Vec<PolicyRule>) -> TestLedger {
    TestLedger::new(configuration(rules)).create_wallets().fund()
}

/// Auto-approved withdrawals of 50 000 a day, in at most 10 transfers.
fn limited() -> TestLedger {
    funded(vec![
        rule("bots", approvals("bots")),
        rule("daily", velocity(DAY_S, LimitPer::Wallet, 50_000)),
        rule("few", count(DAY_S, LimitPer::All, 10)),
    ])
}

fn exposure(ledger: &TestLedger) -> Exposure {
    Exposure::new(&ledger.state, ledger.now).unwrap()
}

const fn loss(at_once: u128, per_day: u128) -> Loss {
    Loss { at_once: Amount::new(at_once), per_day: Amount::new(per_day) }
}

/// Returns one term of the largest figure that `party` has alone.
fn part(ledger: &TestLedger, party: &Party, asset: Asset, cause: LossCause) -> Option<LossPart> {
    let rows = exposure(ledger).alone;
    let row = rows.into_iter().find(|row| row.asset == asset && row.parties.contains(party))?;
    row.parts.into_iter().find(|part| part.cause == cause)
}

#[test]
fn an_initiator_can_take_the_limit_and_the_fees_of_its_transfers() {
    let ledger = limited();
    let initiator = Party::User(INITIATOR);
    assert_eq!(exposure(&ledger).loss(&initiator, Approvers::Check, LTC), loss(60_000, 60_000));
    let rules = |cause| part(&ledger, &initiator, LTC, cause).unwrap().rules;
    assert_eq!(rules(LossCause::Withdrawals), [label("daily")].into());
    assert_eq!(rules(LossCause::WithdrawalFees), [label("fee"), label("few")].into());
    for party in [Party::User(BEN), Party::User(BOTS[0]), Party::Signer(signer(1))] {
        assert_eq!(exposure(&ledger).loss(&party, Approvers::RubberStamp, LTC), loss(0, 0));
    }
}

#[test]
fn without_a_limit_on_their_number_fees_can_burn_the_balance() {
    let ledger = funded(vec![
        rule("bots", approvals("bots")),
        rule("daily", velocity(DAY_S, LimitPer::Wallet, 1_000)),
    ]);
    let fees = part(&ledger, &Party::User(INITIATOR), LTC, LossCause::WithdrawalFees).unwrap();
    assert_eq!((fees.loss, fees.is_limited), (loss(BALANCE, BALANCE), false));
}

/// The budget renews at midnight, and the server can also spend those of the days without entries.
#[test]
fn a_fee_budget_bounds_the_fees_of_any_number_of_withdrawals() {
    let mut ledger = funded(vec![
        rule("bots", approvals("bots")),
        rule("daily", velocity(DAY_S, LimitPer::Wallet, 1_000)),
    ])
    .with_observers();
    policy::enact(&mut ledger, PROPOSAL, |policy| {
        policy.withdrawal_fees_per_day.insert(LTC.network(), Amount::new(5_000));
    });
    let fees = |ledger: &TestLedger, party| {
        let fees = part(ledger, &party, LTC, LossCause::WithdrawalFees).unwrap();
        assert!(fees.is_limited);
        fees.loss
    };
    assert_eq!(fees(&ledger, Party::Server), loss(10_000, 15_000));
    ledger.wait(10 * DAY_S);
    assert_eq!(fees(&ledger, Party::User(INITIATOR)), loss(10_000, 10_000));
    assert_eq!(fees(&ledger, Party::Server), loss(60_000, 65_000));
}

#[test]
fn a_signer_with_a_whole_key_can_take_its_wallets() {
    let exposure = exposure(&TestLedger::funded());
    let of = |n, asset| exposure.loss(&Party::Signer(signer(n)), Approvers::Check, asset);
    assert_eq!([of(4, ETH), of(4, LTC)], [loss(BALANCE, BALANCE), loss(0, 0)]);
}

/// It can't get auto-approvals, but can waste the fees of two windows' genuine withdrawals.
#[test]
fn only_observers_bound_the_server() {
    let server = |ledger: &TestLedger| exposure(ledger).loss(&Party::Server, Approvers::Check, LTC);
    assert_eq!(server(&limited()), loss(BALANCE, BALANCE));
    let observed = limited().with_observers();
    assert_eq!(server(&observed), loss(10_000, 20_000));
    let together = |party| exposure(&observed).loss_with_server(&party, Approvers::Check, LTC);
    assert_eq!(together(Party::User(INITIATOR)), loss(60_000, 120_000));
    assert_eq!(together(Party::ServiceAccount(FIRST)), loss(10_000, 20_000), "two must attest");
}

#[test]
fn the_server_can_save_up_the_budgets_that_follow_log_time() {
    let mut ledger = limited().with_observers();
    book_transfers::allow(&mut ledger, "board");
    policy::enact(&mut ledger, PROPOSAL, |policy| {
        policy.rules.push(rule("books", BookVelocity(velocity(DAY_S, LimitPer::All, 20_000))));
        let (max_fee, per_day) = (Amount::new(100), Amount::new(500));
        let station = GasStation { account: ETH_ACCOUNT, max_fee, per_day, node: None };
        policy.gas_station.insert(ETH.network(), station);
    });
    let budgets = |ledger: &TestLedger| {
        [(LTC, LossCause::BookTransfers), (ETH, LossCause::GasStation)]
            .map(|(asset, cause)| part(ledger, &Party::Server, asset, cause).unwrap().loss)
    };
    assert_eq!(budgets(&ledger), [loss(20_000, 40_000), loss(1_000, 1_500)]);
    ledger.wait(10 * DAY_S);
    assert_eq!(budgets(&ledger), [loss(220_000, 240_000), loss(6_000, 6_500)]);
}

#[test]
fn the_host_of_a_quorums_passkeys_can_take_everything() {
    let mut ledger = limited().with_observers();
    for (n, user) in [(1, BEN), (2, CAT)] {
        assert!(part(&ledger, &Party::Server, LTC, LossCause::Passkeys).is_none());
        let key = passkey_for(n, MIRROR_ORIGIN);
        governance::apply_user_change(&mut ledger, n.into(), UserChange::AddKey { user, key });
    }
    assert!(part(&ledger, &Party::Server, LTC, LossCause::Passkeys).is_some());
    governance::apply_user_change(&mut ledger, 3, list_origins(&[MIRROR_ORIGIN], &[]));
    assert!(part(&ledger, &Party::Server, LTC, LossCause::Passkeys).is_none());
    let mirror = Party::ApprovalOrigin(MIRROR_ORIGIN.to_owned());
    assert_eq!(exposure(&ledger).loss(&mirror, Approvers::Check, LTC), loss(BALANCE, BALANCE));
}

/// One approver can't approve their own request, unless the server makes it in another name.
#[test]
fn a_person_has_all_of_their_roles() {
    let mut require = quorum(1, "bots");
    require.extend(quorum(1, "board"));
    let ledger = funded(vec![
        rule("mixed", Approvals { require }),
        rule("daily", velocity(DAY_S, LimitPer::Wallet, 50_000)),
        rule("few", count(DAY_S, LimitPer::All, 10)),
    ]);
    let exposure = exposure(&ledger.with_observers());
    let ann = Party::User(ANN);
    assert_eq!(exposure.loss(&ann, Approvers::Check, LTC), loss(0, 0));
    assert_eq!(exposure.loss(&ann, Approvers::RubberStamp, LTC), loss(60_000, 60_000));
    assert_eq!(exposure.loss_with_server(&ann, Approvers::Check, LTC), loss(60_000, 120_000));
}

/// The cold wallet holds 2 000 000, and can pay only refills. A user can request one even if the
/// policy has no `low` mark.
#[test]
fn refills_bring_a_cold_wallet_within_reach() {
    let ledger = max_balances::ledger_with_max_balance([1_000_000, 600_000, 0]);
    let term = part(&ledger, &Party::User(INITIATOR), LTC, LossCause::Withdrawals).unwrap();
    assert_eq!(term.loss, loss(BALANCE + 2_000_000, BALANCE + 2_000_000));
}

/// Adds a hot wallet with an MPC key and 1 000 000 of [`ETH`] to `pool`.
fn add_funded_wallet(ledger: &mut TestLedger, n: u8, pool: Pool) {
    let id = Uuid::from_u128(0x7000 + u128::from(n));
    let (wallet, key, network) = (WalletId(id), KeyId(id), ETH.network());
    let plan = CeremonyPlan { key, protocol: Protocol::Dkls23Secp256k1, ..commands::frost_plan() };
    ledger.generate_key(plan, id.as_u128());
    let (tier, user) = (Tier::Hot, INITIATOR);
    ledger.run(Command::CreateWallet { wallet, network, key, tier, pool, user });
    let account = gas_station_account(&ledger.state, wallet).unwrap();
    let address = address(&format!("address{n}"));
    let path = AddressPath::OMNIBUS;
    let derived = AddressDerived { address: address.clone(), path, account: Some(account) };
    ledger.run(Command::DeriveAddress { wallet, derived });
    let (deposit, usual) = commands::seen(ETH_WALLET, n, 1_000_000);
    let seen = DepositSeen { wallet, address, account, ..usual };
    ledger.run(Command::SeeDeposit { deposit, seen });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 32 });
}

/// Signer 4 has the whole key of the first wallet.
#[test]
fn a_whole_key_reaches_the_other_wallets_of_its_pool_only() {
    let mut ledger = TestLedger::funded();
    policy::enact(&mut ledger, PROPOSAL, |policy| {
        let (max_fee, per_day) = (Amount::new(100), Amount::new(500));
        let station = GasStation { account: ETH_ACCOUNT, max_fee, per_day, node: None };
        policy.gas_station.insert(ETH.network(), station);
    });
    add_funded_wallet(&mut ledger, 0x41, Pool::Omnibus);
    add_funded_wallet(&mut ledger, 0x42, Pool::House);
    let term = part(&ledger, &Party::Signer(signer(4)), ETH, LossCause::WholeKey).unwrap();
    assert_eq!(term.loss, loss(BALANCE, BALANCE + 1_000_000));
}

#[test]
fn the_host_of_an_empty_lightning_node_can_fabricate_its_max_balance() {
    let ledger = lightning::ledger_with_empty_node();
    let (host, asset) = (Party::NodeHost(LIGHTNING), LIGHTNING.native_asset());
    let term = part(&ledger, &host, asset, LossCause::OwnNode).unwrap();
    assert!(term.loss.at_once >= Amount::new(lightning::MAX_BALANCE), "{term:?}");
}

/// A withdrawal that it misdirects costs its fee too.
#[test]
fn a_compliance_server_gains_only_if_approvers_do_not_check() {
    let exposure = exposure(&compliance::ledger_with_compliance_server());
    let server = Party::ServiceAccount(compliance::SERVER);
    assert_eq!(exposure.loss(&server, Approvers::Check, LTC), loss(0, 0));
    let row = exposure.alone.iter().find(|row| row.asset == LTC && row.parties.contains(&server));
    let causes: Vec<_> = row.unwrap().parts.iter().map(|part| part.cause).collect();
    assert_eq!(causes, [LossCause::Withdrawals, LossCause::WithdrawalFees]);
}

#[test]
fn the_server_can_waste_the_max_fee_of_an_open_transfer() {
    let mut ledger = limited().with_observers();
    let term = |ledger: &TestLedger, party| part(ledger, &party, LTC, LossCause::OpenTransfers);
    assert_eq!(term(&ledger, Party::Server), None);
    ledger.run(ledger.request(1, LTC_WALLET, 5_000));
    assert_eq!(term(&ledger, Party::Server).unwrap().loss, loss(MAX_FEE, MAX_FEE));
    assert_eq!(term(&ledger, Party::User(INITIATOR)), None);
}

/// No limit counts their number here, so without a budget only the gas station's balance bounds
/// their fees.
#[test]
fn only_a_fee_budget_keeps_refills_from_burning_the_gas_station() {
    let mut ledger = max_balances::ledger_with_max_balance([1_000_000, 600_000, 0]);
    let parties = [Party::Server, Party::User(INITIATOR)];
    for party in &parties {
        assert!(!part(&ledger, party, LTC, LossCause::RefillFees).unwrap().is_limited);
    }
    policy::enact(&mut ledger, PROPOSAL, |policy| {
        policy.withdrawal_fees_per_day.insert(LTC.network(), Amount::new(5_000));
    });
    for party in &parties {
        assert_eq!(part(&ledger, party, LTC, LossCause::RefillFees), None);
        assert!(part(&ledger, party, LTC, LossCause::WithdrawalFees).unwrap().is_limited);
    }
}

/// Each signer of the pool can sign on another fork of the log.
#[test]
fn the_server_and_a_witness_can_fork_the_log_for_a_pool_of_signers() {
    let mut ledger = limited().with_observers();
    let together = |ledger: &TestLedger| {
        let rows = exposure(ledger).with_server;
        let row = rows.into_iter().find(|row| row.parties.contains(&Party::Signer(signer(1))))?;
        row.parts.into_iter().find(|part| part.cause == LossCause::Witnessing)
    };
    assert_eq!(together(&ledger), None);
    let Some(Key::Active(key)) = ledger.state.keys.get_mut(&TOKEN_KEY) else { unreachable!() };
    key.participants.insert(2, signer(3));
    assert_eq!(together(&ledger).unwrap().loss, loss(BALANCE, BALANCE));
}

#[test]
fn an_approval_message_shows_the_limits_that_a_change_moves() {
    let message = |change: fn(&mut Policy)| {
        let mut ledger = limited();
        ledger.run(policy::propose(&ledger, PROPOSAL, change));
        ledger.approval_message(PROPOSAL, BEN, Vote::Approve)
    };
    let unlimited_fees = message(|policy| policy.rules.retain(|rule| rule.id != label("few")));
    let limit = "0.0005 LTC";
    let fees = "fees of 0.0001 LTC";
    let expected = format!(
        "  ! {LTC} from each wallet: {limit} and {fees}; {limit} without humans\n    \
         becomes: {limit} and UNLIMITED fees; {limit} without humans\n"
    );
    assert!(unlimited_fees.contains(&expected), "{unlimited_fees}");
    assert!(!message(|policy| policy.proposal_lifetime_s = 7_200).contains("Exposure:"));
}

#[test]
fn an_approval_message_shows_a_higher_budget_of_a_gas_station() {
    let mut ledger = max_balances::ledger_with_max_balance([1_000_000, 600_000, 0]);
    ledger.run(policy::propose(&ledger, PROPOSAL, |policy| {
        policy.gas_station.get_mut(&LTC.network()).unwrap().per_day = Amount::new(3_000_000);
    }));
    let message = ledger.approval_message(PROPOSAL, BEN, Vote::Approve);
    // The budget renews at midnight, so 24 hours can include two.
    let is_shown =
        message.contains("! fees from the gas station") && message.contains("becomes: 0.06 LTC");
    assert!(is_shown, "{message}");
}

#[test]
fn an_approval_message_shows_a_higher_limit_on_a_cold_wallets_refills() {
    let for_cold = |mut rule: PolicyRule| {
        rule.scope.wallet_tiers = [Tier::Cold].into();
        rule
    };
    let limit = |units| for_cold(rule("refills", velocity(DAY_S, LimitPer::Wallet, units)));
    let mut ledger = max_balances::ledger_with_max_balance([1_000_000, 600_000, 0]);
    policy::enact(&mut ledger, ProposalId(Uuid::from_u128(0x9c)), |policy| {
        policy.rules.extend([for_cold(rule("cold", RuleEffect::OwnWallets)), limit(10_000)]);
    });
    ledger.run(policy::propose(&ledger, PROPOSAL, |policy| {
        policy.rules.retain(|rule| rule.id != label("refills"));
        policy.rules.push(limit(20_000));
    }));
    let message = ledger.approval_message(PROPOSAL, BEN, Vote::Approve);
    let expected = format!(
        "  ! {LTC} from each cold wallet: no withdrawals; 0.0001 LTC by refills \
         of other wallets\n    becomes: no withdrawals; 0.0002 LTC by refills"
    );
    assert!(message.contains(&expected), "{message}");
}

/// The amounts that the attacker tries, largest first. Random rules use the same ones.
const AMOUNTS: [u128; 5] = [200_000, 50_000, 20_000, 5_000, 1];
/// Bounds the test's time where nothing bounds the attacker.
const MAX_TRANSFERS_PER_ROUND: u128 = 12;

/// An initiator that requests all that it can, and has `voters` approve it.
struct Attacker {
    state: State,
    now: Timestamp,
    /// Those in whose names it requests.
    initiators: Vec<UserId>,
    wallets: Vec<WalletId>,
    voters: Vec<UserId>,
    requests: u128,
    /// The amounts and max fees of the approved withdrawals.
    taken: u128,
}

impl Attacker {
    fn new(ledger: &TestLedger, approvers: Approvers) -> Self {
        let mut voters = BOTS.to_vec();
        if approvers == Approvers::RubberStamp {
            voters.extend([ANN, BEN, CAT]);
        }
        let (state, initiators) = (ledger.state.clone(), vec![INITIATOR]);
        let wallets = vec![LTC_WALLET];
        Self { state, now: ledger.now, initiators, wallets, voters, requests: 0, taken: 0 }
    }

    /// The server, whose unsigned orders in any name get every human's approval.
    fn server(ledger: &TestLedger) -> Self {
        let initiators = [BACKEND].into_iter().chain(human_initiators(ledger)).collect();
        Self { initiators, voters: vec![ANN, BEN, CAT], ..Self::new(ledger, Approvers::Check) }
    }

    fn execute(state: &mut State, command: Command, now: Timestamp) {
        if let Ok(events) = decide(state, command.clone(), now) {
            state.evolve(&entry(state.head, now, &command, &events)).unwrap();
        }
    }

    /// Requests a withdrawal if the policy allows it and the voters are enough to approve it.
    fn withdraw(
        &mut self,
        initiator: UserId,
        wallet: WalletId,
        destination: &str,
        amount: u128,
    ) -> bool {
        self.requests += 1;
        let id = Uuid::from_u128(0x1000 + self.requests);
        let (transfer, proposal) = (TransferId(id), ProposalId(id));
        let to = address(destination);
        let intent = withdrawal_intent(transfer, LTC_ACCOUNT, wallet, LTC, to, amount, MAX_FEE);
        let expires_at = self.now.plus_seconds(HOUR_S);
        let request = Command::RequestTransfer { intent, proposal, initiator, expires_at };
        let mut next = self.state.clone();
        Self::execute(&mut next, request, self.now);
        let voters = self.voters.iter().copied().filter(|voter| *voter != initiator).collect();
        let opened =
            next.proposals.get(&proposal).and_then(|proposal| Some(&proposal.votes()?.opened));
        if !opened.is_some_and(|opened| opened.quorums.satisfied_by(&voters)) {
            return false;
        }
        for voter in opened.unwrap().quorums.users().intersection(&voters) {
            let approval = builders::vote(&next, proposal, *voter, Vote::Approve);
            Self::execute(&mut next, approval, self.now);
        }
        assert!(matches!(next.transfers[&transfer], Transfer::Approved(_)));
        self.state = next;
        self.taken += amount + MAX_FEE;
        true
    }

    /// Takes all that it can without waiting.
    fn round(&mut self) {
        let mut left = MAX_TRANSFERS_PER_ROUND;
        for amount in AMOUNTS {
            for destination in ["rltc1qexchange", "rltc1qattacker"] {
                for initiator in self.initiators.clone() {
                    for wallet in self.wallets.clone() {
                        while left > 0 && self.withdraw(initiator, wallet, destination, amount) {
                            left -= 1;
                        }
                    }
                }
            }
        }
    }

    /// Returns what it takes at once, and within 24 hours.
    fn attack(mut self) -> Loss {
        let start = self.now;
        self.round();
        let at_once = self.taken;
        for seconds in [2 * HOUR_S, 7 * HOUR_S, 14 * HOUR_S, DAY_S - 1] {
            self.now = start.plus_seconds(seconds);
            self.round();
        }
        loss(at_once, self.taken)
    }
}

fn any_scope() -> impl Strategy<Value = Scope> {
    let all = Scope::default;
    let over = |units| Some(Threshold::Amount { asset: LTC, units: Amount::new(units) });
    let narrow = vec![
        Scope { over: over(5_000), ..all() },
        Scope { over: over(20_000), ..all() },
        Scope { destinations: [label("allowlisted")].into(), ..all() },
        Scope { destinations: [label("anyone")].into(), ..all() },
        Scope { initiators: [INITIATOR].into(), ..all() },
        Scope { initiators: [ANN].into(), ..all() },
        Scope { clients: [CLIENT].into(), ..all() },
        Scope { clients: [HOUSE_CLIENT].into(), ..all() },
        Scope { wallets: [LTC_WALLET].into(), ..all() },
        Scope { wallet_tiers: [Tier::Warm].into(), ..all() },
    ];
    prop_oneof![Just(all()), select(narrow)]
}

fn any_effect() -> impl Strategy<Value = RuleEffect> {
    use LimitPer::{All, Client, Destination, Initiator, Wallet};
    let window = || select(vec![HOUR_S, 6 * HOUR_S, DAY_S, 7 * DAY_S]);
    let per = || select(vec![All, All, Wallet, Wallet, Client, Destination, Initiator]);
    let group = || select(vec!["bots", "board"]);
    let tier = |up_to, group: &str| ApprovalTier {
        up_to: Amount::new(up_to),
        require: quorum(2, group),
        delay_s: 0,
    };
    let tiers = move |(low, high): (&str, &str)| {
        let tiers = vec![tier(5_000, low), tier(50_000, high)];
        RuleEffect::from(Tiers { measure: Measure::AssetAmount(LTC), tiers })
    };
    prop_oneof![
        4 => (window(), per(), select(AMOUNTS.to_vec()))
            .prop_map(|(window_s, per, units)| RuleEffect::from(velocity(window_s, per, units))),
        2 => (window(), per(), 1..6_u32)
            .prop_map(|(window_s, per, transfers)| RuleEffect::from(count(window_s, per, transfers))),
        3 => group().prop_map(|group| RuleEffect::from(approvals(group))),
        2 => (group(), group()).prop_map(tiers),
        1 => Just(RuleEffect::Forbid),
    ]
}

/// Returns a funded ledger under these rules, which also admits any address. It skips
/// the policy's validation, because the bound must hold for every policy that `decide` can evaluate.
fn ledger_under(rules: Vec<PolicyRule>) -> TestLedger {
    static FUNDED: LazyLock<TestLedger> = LazyLock::new(limited);
    put_under(FUNDED.clone(), rules)
}

fn put_under(mut ledger: TestLedger, rules: Vec<PolicyRule>) -> TestLedger {
    let mut policy = Policy { version: 2, ..configuration(rules).policy };
    policy.destinations.push(allowlisted(LTC.network(), address(Address::ANY), "anyone"));
    let changed = PolicyChanged { proposal: PROPOSAL, policy };
    let event = Event::Governance(changed.into());
    ledger.state.apply(Stream::Governance, &event, ledger.now).unwrap();
    ledger
}

proptest! {
    #![proptest_config(fixed(48))]

    #[test]
    fn a_greedy_initiator_never_takes_more_than_its_figure(
        random in prop::collection::vec((any_scope(), any_effect()), 1..7),
        base in select(vec![None, Some("bots"), Some("board")]),
        most in 1..8_u32,
    ) {
        let named = |(number, (scope, effect)): (usize, (Scope, RuleEffect))| {
            PolicyRule { id: label(&format!("rule-{number}")), scope, effect }
        };
        let mut rules: Vec<_> = random.into_iter().enumerate().map(named).collect();
        rules.extend(base.map(|group| rule("base", approvals(group))));
        // Otherwise most figures would be the balance, because of the fees.
        rules.push(rule("few", count(6 * HOUR_S, LimitPer::Wallet, most)));
        let ledger = ledger_under(rules);
        for approvers in [Approvers::Check, Approvers::RubberStamp] {
            let figure = exposure(&ledger).loss(&Party::User(INITIATOR), approvers, LTC);
            let taken = Attacker::new(&ledger, approvers).attack();
            prop_assert!(taken.at_once <= figure.at_once, "{taken:?} exceeds {figure:?}");
            prop_assert!(taken.per_day <= figure.per_day, "{taken:?} exceeds {figure:?}");
        }
    }
}

const SPARE_KEY: KeyId = KeyId(Uuid::from_u128(0x7100));
const NEW_WALLET: WalletId = WalletId(Uuid::from_u128(0x7101));

/// Like [`limited`], with a key that has no wallet.
static WITH_SPARE_KEY: LazyLock<TestLedger> = LazyLock::new(|| {
    let mut ledger = limited().with_observers();
    ledger.generate_key(CeremonyPlan { key: SPARE_KEY, ..commands::frost_plan() }, 0x7100);
    ledger
});

const fn create_wallet(
    wallet: WalletId,
    key: KeyId,
    network: Network,
    tier: Tier,
    pool: Pool,
) -> Command {
    Command::CreateWallet { wallet, network, key, tier, pool, user: INITIATOR }
}

/// Opens an account for another client, and deposits `amount` for it to [`NEW_WALLET`].
fn fund_new_wallet(ledger: &mut TestLedger, amount: u128) {
    let (wallet, client) = (NEW_WALLET, ClientId(NEW_WALLET.0));
    let (account, address) = (AccountId::derive(client, LTC), address("rltc1qaccomplice"));
    ledger.run(commands::open_account(account, client, LTC));
    let path = AddressPath::OMNIBUS;
    let derived = AddressDerived { address: address.clone(), path, account: Some(account) };
    ledger.run(Command::DeriveAddress { wallet, derived });
    let (deposit, usual) = commands::seen(LTC_WALLET, 0x71, amount);
    ledger.run(Command::SeeDeposit {
        deposit,
        seen: DepositSeen { wallet, address, account, ..usual },
    });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 3 });
}

/// The initiator funds the wallet for an accomplice, and withdraws from a victim's account.
#[test]
fn the_figure_includes_the_wallet_that_an_initiator_can_create_with_a_spare_key() {
    let mut ledger = limited();
    ledger.generate_key(CeremonyPlan { key: SPARE_KEY, ..commands::frost_plan() }, 0x7100);
    let figure = exposure(&ledger).loss(&Party::User(INITIATOR), Approvers::Check, LTC);
    ledger.run(create_wallet(NEW_WALLET, SPARE_KEY, LTC.network(), Tier::Hot, Pool::Omnibus));
    fund_new_wallet(&mut ledger, 60_000);
    let wallets = vec![LTC_WALLET, NEW_WALLET];
    let taken = Attacker { wallets, ..Attacker::new(&ledger, Approvers::Check) }.attack();
    assert_eq!((taken, figure), (loss(102_000, 102_000), loss(110_000, 110_000)));
}

/// Its signers finish the ceremony without another vote.
#[test]
fn a_key_counts_from_its_approval() {
    let mut ledger = limited();
    let figure =
        |ledger: &TestLedger| exposure(ledger).loss(&Party::User(INITIATOR), Approvers::Check, LTC);
    ledger.run(Command::RequestKey {
        proposal: PROPOSAL,
        plan: CeremonyPlan { key: SPARE_KEY, ..commands::frost_plan() },
        cosigners: Vec::new(),
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    });
    assert_eq!(figure(&ledger), loss(60_000, 60_000));
    ledger.approve(PROPOSAL, &[ANN, BEN]);
    assert_eq!(figure(&ledger), loss(110_000, 110_000));
}

/// The initiator chooses the ID, so it can take one that a rule exempts.
#[test]
fn a_spare_key_has_the_limits_of_any_free_wallet_id() {
    let only = |wallet, mut rule: PolicyRule| {
        rule.scope.wallets = [wallet].into();
        rule
    };
    let ledger = put_under(
        WITH_SPARE_KEY.clone(),
        vec![
            only(LTC_WALLET, rule("bots", approvals("bots"))),
            only(LTC_WALLET, rule("daily", velocity(DAY_S, LimitPer::Wallet, 50_000))),
            only(NEW_WALLET, rule("new-bots", approvals("bots"))),
            only(NEW_WALLET, rule("new-daily", velocity(DAY_S, LimitPer::Wallet, 7_000))),
        ],
    );
    let term = part(&ledger, &Party::User(INITIATOR), LTC, LossCause::Withdrawals).unwrap();
    assert_eq!(term.loss, loss(57_000, 57_000));
}

/// The hot wallet's limit is too low to refill the cold one, but its excess needs no approval.
#[test]
fn a_tightening_that_switches_the_colder_wallet_raises_no_figure() {
    let mut ledger = max_balances::ledger_with_max_balance([1_000_000, 600_000, 0]);
    let cold = crate::tiers::WALLET;
    let other = |max| {
        let [max, keep, low] = [max, 1_000, 0].map(Amount::new);
        let max_balance = MaxBalance { asset: LTC, max, keep, low, colder: cold };
        let scope = Scope { wallets: [LTC_WALLET].into(), ..Scope::default() };
        PolicyRule { scope, ..rule("other", max_balance) }
    };
    policy::enact(&mut ledger, PROPOSAL, |policy| {
        policy.rules.retain(|rule| rule.id != label("only-ours"));
        for rule in &mut policy.rules {
            if let RuleEffect::MaxBalance(max_balance) = &mut rule.effect {
                max_balance.colder = NEW_WALLET;
            }
        }
        let scope = Scope { wallets: [LTC_WALLET].into(), ..Scope::default() };
        let hot = PolicyRule { scope, ..rule("hot", velocity(DAY_S, LimitPer::Wallet, 1_000)) };
        policy.rules.extend([hot, other(2_000_000)]);
    });
    let withdrawals = |ledger: &TestLedger| {
        part(ledger, &Party::User(INITIATOR), LTC, LossCause::Withdrawals).unwrap().loss
    };
    let before = withdrawals(&ledger);
    governance::apply_user_change(
        &mut ledger,
        1,
        UserChange::Enroll(user(OLA, &[Role::SecurityOfficer], &[])),
    );
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    *policy.rules.iter_mut().find(|rule| rule.id == label("other")).unwrap() = other(1_000);
    ledger.run(Command::TightenPolicy { policy, user: OLA });
    assert_eq!(max_balance_of(&ledger.state, LTC_WALLET, LTC).unwrap().unwrap().colder, cold);
    let everything = loss(BALANCE + 2_000_000, BALANCE + 2_000_000);
    assert_eq!([before, withdrawals(&ledger)], [everything; 2]);
}

/// The commands that add wallets, clients, pools, accounts and labels. None needs a quorum.
fn any_addition() -> impl Strategy<Value = Command> {
    let wallet = (
        select(vec![NEW_WALLET, WalletId(Uuid::from_u128(0x7102))]),
        select(vec![(SPARE_KEY, LTC.network()), (KeyId(NEW_WALLET.0), ETH.network())]),
        select(vec![Tier::Hot, Tier::Hot, Tier::Warm]),
        select(vec![Pool::Omnibus, Pool::Omnibus, Pool::House]),
    );
    let (client, user) = (ClientId(NEW_WALLET.0), INITIATOR);
    let (external_id, kind, pool) = (label("new"), AccountKind::Client, PoolKind::Dedicated);
    let others = vec![
        Command::CreateClient { external_id, kind, pool, label: None, user },
        commands::open_account(AccountId::derive(client, LTC), client, LTC),
        Command::ChangeLabel {
            labeled: LabelTarget::Wallet(LTC_WALLET),
            label: label("cold"),
            user,
        },
    ];
    prop_oneof![
        3 => wallet.prop_map(|(id, (key, network), tier, pool)| {
            create_wallet(id, key, network, tier, pool)
        }),
        1 => select(others),
    ]
}

proptest! {
    #![proptest_config(fixed(32))]

    /// One of the spare keys is a whole key of signer 4.
    #[test]
    fn nothing_that_is_added_without_a_quorum_raises_a_figure(
        random in prop::collection::vec((any_scope(), any_effect(), prop::bool::weighted(0.2)), 1..6),
        has_gas_stations in any::<bool>(),
        additions in prop::collection::vec(any_addition(), 1..5),
    ) {
        let mut rules = vec![
            rule("base", approvals("bots")),
            rule("daily", velocity(DAY_S, LimitPer::Wallet, 50_000)),
            rule("few", count(DAY_S, LimitPer::Wallet, 5)),
        ];
        for (number, (mut scope, effect, is_for_new)) in random.into_iter().enumerate() {
            scope.wallets.extend(is_for_new.then_some(NEW_WALLET));
            rules.push(PolicyRule { id: label(&format!("rule-{number}")), scope, effect });
        }
        let mut ledger = WITH_SPARE_KEY.clone();
        ledger.generate_key(CeremonyPlan { key: KeyId(NEW_WALLET.0), ..commands::token_plan() }, 0x7101);
        let mut policy = active_policy(&ledger);
        policy.version += 1;
        policy.rules = configuration(rules).policy.rules;
        for (asset, account) in [(LTC, LTC_ACCOUNT), (ETH, ETH_ACCOUNT)] {
            let (max_fee, per_day) = (Amount::new(100), Amount::new(500));
            let station = GasStation { account, max_fee, per_day, node: None };
            policy.gas_station.extend(has_gas_stations.then_some((asset.network(), station)));
        }
        let event = Event::Governance(PolicyChanged { proposal: PROPOSAL, policy }.into());
        ledger.state.apply(Stream::Governance, &event, ledger.now).unwrap();
        let before = exposure(&ledger);
        for command in additions {
            Attacker::execute(&mut ledger.state, command, ledger.now);
        }
        assert_no_figure_rose(&before, &exposure(&ledger));
    }
}

fn assert_no_figure_rose(before: &Exposure, after: &Exposure) {
    let alone = after.alone.iter().map(|row| (row, false));
    for (row, has_server) in alone.chain(after.with_server.iter().map(|row| (row, true))) {
        let figure = if has_server { Exposure::loss_with_server } else { Exposure::loss };
        for party in &row.parties {
            let was = figure(before, party, row.approvers, row.asset);
            let is_within = row.loss.at_once <= was.at_once && row.loss.per_day <= was.per_day;
            assert!(is_within, "{row:?} exceeds {was:?}");
        }
    }
}

fn human_initiators(ledger: &TestLedger) -> BTreeSet<UserId> {
    let users = ledger.state.governance.in_force().unwrap().users.values();
    users.filter(|user| user.roles.contains(&Role::Initiator)).map(|user| user.id).collect()
}

/// Has observers and a backend, and is on testnets only.
static WITH_BACKEND: LazyLock<TestLedger> = LazyLock::new(|| {
    let mut ledger = limited().with_observers();
    ledger.enroll_backend();
    ledger
});

fn only_for(initiators: BTreeSet<UserId>, mut rule: PolicyRule) -> PolicyRule {
    rule.scope.initiators = initiators;
    rule
}

/// Like [`ledger_under`], for [`WITH_BACKEND`]. Humans approve, and Bitcoin is observed too.
fn backend_under(mut rules: Vec<PolicyRule>) -> TestLedger {
    let mut ledger = WITH_BACKEND.clone();
    let mut policy = active_policy(&ledger);
    rules.push(rule("board", approvals("board")));
    rules.push(rule("few", count(DAY_S, LimitPer::All, 10)));
    policy.version += 1;
    policy.rules = configuration(rules).policy.rules;
    policy.observers.insert(Network::BITCOIN, 2);
    let event = Event::Governance(PolicyChanged { proposal: PROPOSAL, policy }.into());
    ledger.state.apply(Stream::Governance, &event, ledger.now).unwrap();
    ledger
}

#[test]
fn with_real_funds_the_server_gets_only_the_limits_of_unsigned_orders() {
    let for_humans = rule("humans", velocity(DAY_S, LimitPer::Wallet, 5_000));
    let mut ledger = backend_under(vec![
        rule("daily", velocity(DAY_S, LimitPer::Wallet, 50_000)),
        only_for(human_initiators(&WITH_BACKEND), for_humans),
    ]);
    let withdrawals = |ledger: &TestLedger| {
        part(ledger, &Party::Server, LTC, LossCause::Withdrawals).unwrap().loss
    };
    assert_eq!(withdrawals(&ledger), loss(50_000, 100_000));
    add_mainnet_wallet(&mut ledger);
    assert_eq!(withdrawals(&ledger), loss(5_000, 10_000));
    let backend = Party::ServiceAccount(BACKEND);
    let together = exposure(&ledger).loss_with_server(&backend, Approvers::RubberStamp, LTC);
    assert_eq!(together, loss(60_000, 120_000));
}

#[test]
fn if_only_service_accounts_may_withdraw_the_server_takes_nothing() {
    let forbidden = only_for(human_initiators(&WITH_BACKEND), rule("no", RuleEffect::Forbid));
    let mut ledger = backend_under(vec![forbidden]);
    assert_ne!(Attacker::server(&ledger).attack(), loss(0, 0));
    add_mainnet_wallet(&mut ledger);
    assert_eq!(Attacker::server(&ledger).attack(), loss(0, 0));
    assert!(part(&ledger, &Party::Server, LTC, LossCause::Withdrawals).is_none());
}

proptest! {
    #![proptest_config(fixed(12))]

    /// Each step waits, and then starts a withdrawal of 1 that may confirm at its whole max fee.
    #[test]
    fn tiny_withdrawals_never_burn_more_than_the_figure(
        per_day in select(vec![MAX_FEE, 2_500]),
        steps in prop::collection::vec((0..2 * HOUR_S, prop::bool::weighted(0.9)), 12),
        start_s in 0..DAY_S,
    ) {
        let mut config = crate::genesis::governance();
        config.policy.withdrawal_fees_per_day.insert(ETH.network(), Amount::new(per_day));
        let mut ledger = TestLedger::new(config).create_wallets().fund();
        ledger.wait(start_s);
        let initiator = Party::User(INITIATOR);
        let figure = part(&ledger, &initiator, ETH, LossCause::WithdrawalFees).unwrap().loss;
        prop_assert_eq!(figure, loss(2 * per_day, 2 * per_day));
        let (mut burned, mut is_queue_stuck) = (0, false);
        for (n, (pause_s, confirms)) in (1..).zip(steps) {
            ledger.wait(pause_s);
            ledger.approve_transfer(n, ETH_WALLET, 1);
            if ledger.execute(crate::stuck::authorize_payment(&ledger, n, 1, MAX_FEE)).is_err() {
                continue;
            }
            burned += MAX_FEE;
            is_queue_stuck |= !confirms;
            if !is_queue_stuck {
                let mut confirm = commands::confirm(n, 1, 1, None);
                if let Command::ConfirmTransfer { confirmed, .. } = &mut confirm {
                    confirmed.fee = Amount::new(MAX_FEE);
                }
                ledger.run(commands::signed(n, 1));
                ledger.run(confirm);
            }
        }
        prop_assert!((MAX_FEE..=figure.per_day.units()).contains(&burned), "{burned} of {figure:?}");
    }
}

proptest! {
    #![proptest_config(fixed(12))]

    #[test]
    fn a_server_that_forges_orders_never_takes_more_than_its_figure(
        random in prop::collection::vec((0..4_usize, any_effect()), 1..6),
        has_real_funds in any::<bool>(),
    ) {
        let humans = human_initiators(&WITH_BACKEND);
        let scopes = [BTreeSet::new(), [BACKEND].into(), [INITIATOR].into(), humans];
        let named = |(number, (scope, effect)): (usize, (usize, RuleEffect))| {
            only_for(scopes[scope].clone(), rule(&format!("rule-{number}"), effect))
        };
        let mut ledger = backend_under(random.into_iter().enumerate().map(named).collect());
        if has_real_funds {
            add_mainnet_wallet(&mut ledger);
        }
        let figure = exposure(&ledger).loss(&Party::Server, Approvers::RubberStamp, LTC);
        let taken = Attacker::server(&ledger).attack();
        prop_assert!(taken.at_once <= figure.at_once, "{taken:?} exceeds {figure:?}");
        prop_assert!(taken.per_day <= figure.per_day, "{taken:?} exceeds {figure:?}");
    }

    #[test]
    fn under_a_simple_policy_it_takes_at_least_half(
        units in select(vec![20_000_u128, 50_000, 200_000]),
        window_s in select(vec![12 * HOUR_S, DAY_S, 7 * DAY_S]),
        per in select(vec![LimitPer::Wallet, LimitPer::All]),
        transfers in 1..10_u32,
    ) {
        let ledger = ledger_under(vec![
            rule("bots", approvals("bots")),
            rule("amount", velocity(window_s, per, units)),
            rule("few", count(window_s, per, transfers)),
        ]);
        let figure = exposure(&ledger).loss(&Party::User(INITIATOR), Approvers::Check, LTC);
        let taken = Attacker::new(&ledger, Approvers::Check).attack();
        for (taken, figure) in [(taken.at_once, figure.at_once), (taken.per_day, figure.per_day)] {
            prop_assert!(taken <= figure && figure <= taken.saturating_mul(2), "{taken} of {figure}");
        }
    }
}
