//! Tests the rules that a configuration must meet once its policy admits a network with real funds.

use crate::{
    commands::*,
    genesis::*,
    governance::{apply_user_change, proposal_id, refused},
    institution::*,
    ledger::*,
    names::*,
    policy::{enact, propose},
};
use strongroom_domain::{
    AccountId, Amount, Command, ErrorCode, KeyId, Network, Pool, Reason, SignatureKind, UserId,
    WalletId,
    approval_message::Vote,
    check_mainnet_rules,
    governance::{GovernanceConfig, Role, UserChange},
    key::{CeremonyPlan, Protocol},
    policy::{
        LimitPer, MaxFee, Policy, PolicyRule, RuleEffect, Scope, Threshold, Velocity, VelocityLimit,
    },
    proposal::{ClosedProposal, ExtendWallet, Proposal},
    reasons,
    wallet::Tier,
};
use strongroom_domain_testkit::{
    mainnet::{comply, comply_policy, waived_token_plan},
    observers::service_account,
    passkeys::{MIRROR_ORIGIN, ORIGIN, list_origins, passkey_for, passkey_vote},
    subsidies::gas_station,
};
use uuid::Uuid;

const BITCOIN: Network = Network::BITCOIN;

/// Admits `network` as the rules require, and allows withdrawals to one address on it.
fn admit(policy: &mut Policy, network: Network) {
    let (asset, max) = (network.native_asset(), Amount::new(10_000));
    policy.confirmations.insert(network, 1);
    policy.destinations.push(allowlisted(network, address("payee"), "payee"));
    policy.rules.push(rule("fee-real", MaxFee { asset, max }));
    comply_policy(policy);
}

/// A configuration that could admit a network with real funds.
fn prepared() -> GovernanceConfig {
    comply(governance_with_officers())
}

fn on_bitcoin() -> GovernanceConfig {
    let mut config = prepared();
    admit(&mut config.policy, BITCOIN);
    config
}

#[track_caller]
fn assert_breaks(ledger: &mut TestLedger, command: Command, reason: &Reason) {
    let refusal = ledger.execute(command).map(drop).unwrap_err();
    assert_eq!((refusal.code, &refusal.reason), (ErrorCode::MainnetRule, reason));
}

/// Asserts that a compliant policy with `edit` applied is refused: at genesis, as the policy that
/// admits the network, and as a later change.
#[track_caller]
fn assert_policy_breaks(edit: impl Fn(&mut Policy), reason: &Reason) {
    let mut config = on_bitcoin();
    edit(&mut config.policy);
    assert_eq!(check_mainnet_rules(&config).unwrap_err().reason, *reason);
    assert_breaks(&mut TestLedger::empty(), genesis_command(config.clone()), reason);
    for mut ledger in [prepared(), on_bitcoin()].map(TestLedger::new) {
        let next = Policy { version: 2, ..config.policy.clone() };
        let command = propose(&ledger, proposal_id(1), |policy| *policy = next);
        assert_breaks(&mut ledger, command, reason);
    }
}

/// Generates the key of `plan`, and builds the command that creates its wallet.
fn create_wallet(ledger: &mut TestLedger, plan: CeremonyPlan, network: Network) -> Command {
    let key = plan.key;
    ledger.generate_key(plan, key.0.as_u128() + 0x1000);
    Command::CreateWallet {
        wallet: WalletId(key.0),
        network,
        key,
        tier: Tier::Hot,
        user: INITIATOR,
        pool: Pool::Omnibus,
    }
}

#[test]
fn every_network_with_real_funds_can_be_admitted_and_get_a_wallet() {
    let networks = Network::ALL.into_iter().chain(["evm-777-tst".parse().unwrap()]);
    for network in networks.filter(|network| network.may_have_real_funds()) {
        let mut ledger = TestLedger::new(prepared());
        enact(&mut ledger, proposal_id(1), |policy| admit(policy, network));
        let protocol = match network.signs() {
            SignatureKind::Taproot => Protocol::FrostSecp256k1Tr,
            SignatureKind::Ecdsa => Protocol::Dkls23Secp256k1,
            SignatureKind::Ed25519 => Protocol::FrostEd25519,
        };
        let plan = CeremonyPlan { key: KeyId(Uuid::from_u128(0xc00)), protocol, ..frost_plan() };
        let create = create_wallet(&mut ledger, plan, network);
        ledger.execute(create).unwrap_or_else(|refusal| panic!("{network}: {refusal}"));
    }
}

#[test]
fn real_funds_need_an_observer() {
    assert_policy_breaks(|policy| policy.observers.clear(), &reasons::mainnet_unobserved(BITCOIN));
}

type LimitEdit<'a> = &'a dyn Fn(&mut Scope, &mut Velocity);

/// Returns the limit on withdrawals of bitcoin.
fn limit(policy: &mut Policy) -> (&mut Scope, &mut Velocity) {
    let rule = policy.rules.iter_mut().find(|rule| rule.id == label("limit-bitcoin-btc")).unwrap();
    let RuleEffect::Velocity(velocity) = &mut rule.effect else { panic!("not a limit") };
    (&mut rule.scope, velocity)
}

#[test]
fn withdrawals_need_a_limit_that_no_attacker_can_avoid() {
    let asset = BITCOIN.native_asset();
    let unlimited = |tier| reasons::mainnet_withdrawals_unlimited(BITCOIN, asset, tier);
    let units = Amount::new(1_000);
    let edits: [LimitEdit<'_>; 8] = [
        &|_, velocity| velocity.per = LimitPer::Client,
        &|_, velocity| velocity.per = LimitPer::Destination,
        &|_, velocity| velocity.max = VelocityLimit::Value { minor_units: units },
        &|_, velocity| velocity.max = VelocityLimit::Count { transfers: 1 },
        &|scope, _| scope.clients = [CLIENT].into(),
        &|scope, _| scope.initiators = [INITIATOR].into(),
        &|scope, _| scope.wallets = [LTC_WALLET].into(),
        &|scope, _| scope.over = Some(Threshold::Amount { asset, units }),
    ];
    for edit in edits {
        let weaken = |policy: &mut Policy| {
            let (scope, velocity) = limit(policy);
            edit(scope, velocity);
        };
        assert_policy_breaks(weaken, &unlimited("hot"));
    }
    let except_cold =
        |policy: &mut Policy| limit(policy).0.wallet_tiers = [Tier::Hot, Tier::Warm].into();
    assert_policy_breaks(except_cold, &unlimited("cold"));

    let mut config = on_bitcoin();
    except_cold(&mut config.policy);
    let scope = Scope { wallet_tiers: [Tier::Cold].into(), ..Scope::default() };
    config.policy.rules.push(PolicyRule { scope, ..rule("cold", RuleEffect::OwnWallets) });
    assert_eq!(check_mainnet_rules(&config), Ok(()));
}

#[test]
fn book_transfers_need_a_limit() {
    let enable = |policy: &mut Policy| policy.book_transfers = quorum(2, "treasury");
    let reason = reasons::mainnet_book_transfers_unlimited(BITCOIN.native_asset());
    assert_policy_breaks(enable, &reason);
    enact(&mut TestLedger::new(on_bitcoin()), proposal_id(1), |policy| {
        enable(policy);
        comply_policy(policy);
    });
}

#[test]
fn withdrawals_need_a_fee_budget() {
    let reason = reasons::mainnet_fees_unlimited(BITCOIN);
    assert_policy_breaks(|policy| policy.withdrawal_fees_per_day.clear(), &reason);
}

#[test]
fn a_gas_station_must_be_a_house_account() {
    let with = |account| {
        move |policy: &mut Policy| _ = policy.gas_station.insert(BITCOIN, gas_station(account))
    };
    // The account doesn't exist yet, so it could be opened for a client.
    let reason = reasons::mainnet_gas_station_not_house(BITCOIN, LTC_ACCOUNT);
    assert_policy_breaks(with(LTC_ACCOUNT), &reason);

    let mut ledger = TestLedger::new(on_bitcoin());
    ledger.run(open_account(LTC_ACCOUNT, CLIENT, BITCOIN.native_asset()));
    ledger.run(open_house_account(HOUSE_LTC, HOUSE_CLIENT, BITCOIN.native_asset()));
    let command = propose(&ledger, proposal_id(1), with(LTC_ACCOUNT));
    assert_breaks(&mut ledger, command, &reason);
    enact(&mut ledger, proposal_id(1), with(HOUSE_LTC));
    enact(&mut ledger, proposal_id(2), with(AccountId::default_gas_station(BITCOIN)));
}

#[test]
fn real_funds_need_approval_origins() {
    let reason = reasons::mainnet_origins_unrestricted();
    let config = GovernanceConfig { approval_origins: [].into(), ..on_bitcoin() };
    assert_breaks(&mut TestLedger::empty(), genesis_command(config), &reason);
    refused(&TestLedger::new(on_bitcoin()), list_origins(&[], &[]), ErrorCode::MainnetRule);
}

#[test]
fn the_users_quorum_needs_a_spare_member_but_can_lose_it() {
    let mut config = on_bitcoin();
    config.users.iter_mut().for_each(|user| {
        user.roles.retain(|role| user.id != ANN || *role == Role::Approver);
    });
    let mut quorums = config.quorums.clone();
    quorums.users = quorum(4, "treasury");
    let unanimous = GovernanceConfig { quorums: quorums.clone(), ..config.clone() };
    assert_eq!(
        check_mainnet_rules(&unanimous).unwrap_err().reason,
        reasons::mainnet_member_indispensable(ANN)
    );
    let mut ledger = TestLedger::new(config);
    refused(&ledger, UserChange::ChangeQuorums(quorums), ErrorCode::MainnetRule);
    for (n, user) in [(1, CAT), (2, DAN)] {
        apply_user_change(&mut ledger, n, UserChange::Remove { user });
    }
}

/// Once rules name too many destinations, the analysis no longer sees that the limit covers each.
#[test]
fn a_tightening_always_passes_and_blocks_no_change_of_users() {
    let names: Vec<_> = (0..70).map(|n| format!("payee{n}")).collect();
    let mut config = on_bitcoin();
    let payees = names.iter().map(|name| allowlisted(BITCOIN, address(name), name));
    config.policy.destinations.extend(payees);
    limit(&mut config.policy).0.destinations =
        ["allowlisted".to_owned().try_into().unwrap()].into();
    let mut ledger = TestLedger::new(config);

    let mut policy = Policy { version: 2, ..active_policy(&ledger) };
    let mut forbid = rule("blocked", RuleEffect::Forbid);
    forbid.scope.destinations = names.iter().map(|name| label(name)).collect();
    policy.rules.push(forbid);
    let proposed = crate::governance::propose(&ledger, 1, policy.clone().into());
    ledger.refused(proposed, ErrorCode::MainnetRule);
    ledger.run(Command::TightenPolicy { policy, user: OLA });
    apply_user_change(&mut ledger, 2, UserChange::Remove { user: DAN });
}

#[test]
fn a_change_is_checked_again_when_it_takes_effect() {
    let proposal = proposal_id(1);
    let mut start = TestLedger::new(prepared());
    start.run(propose(&start, proposal, |policy| admit(policy, BITCOIN)));
    start.approve(proposal, &[ANN, BEN]);

    let mut ledger = start.clone();
    apply_user_change(&mut ledger, 2, list_origins(&[], &[]));
    ledger.run(Command::EnactProposal { proposal });
    assert_eq!(ledger.state.proposals[&proposal], Proposal::Closed(ClosedProposal::Voided));

    let mut ledger = start;
    ledger.run(crate::governance::propose(&ledger, 2, list_origins(&[], &[]).into()));
    ledger.approve(proposal_id(2), &[ANN]);
    ledger.run(Command::EnactProposal { proposal });
    let last_vote = ledger.vote(proposal_id(2), BEN, Vote::Approve);
    ledger.refused(last_vote, ErrorCode::MainnetRule);
}

const MIRROR: UserId = UserId(Uuid::from_u128(0xf1));

/// Enrolls [`MIRROR`], and passkeys 1, 2 and 5 of Ben, Cat and Ann for its origin. Cat's passkey 3 is
/// for another one.
fn with_mirror(mut config: GovernanceConfig) -> TestLedger {
    config.approval_origins.insert(ORIGIN.to_owned());
    config.service_accounts.push(service_account(MIRROR, &[Role::Relay], TestLedger::empty().now));
    let mut ledger = TestLedger::new(config);
    for (user, n) in [(BEN, 1), (CAT, 2), (CAT, 3), (ANN, 5)] {
        let key = passkey_for(n, if n == 3 { ORIGIN } else { MIRROR_ORIGIN });
        apply_user_change(&mut ledger, (10 + n).into(), UserChange::AddKey { user, key });
    }
    ledger
}

#[test]
fn a_delisted_origin_is_no_second_one_where_funds_are_real() {
    for (config, has_real_funds) in [(on_bitcoin(), true), (prepared(), false)] {
        let (mut ledger, proposal) = (with_mirror(config), proposal_id(9));
        let subject = UserChange::AddKey { user: DAN, key: passkey_for(4, MIRROR_ORIGIN) }.into();
        let expires_at = ledger.in_an_hour();
        ledger.run(Command::Propose { proposal, subject, initiator: MIRROR, expires_at });
        ledger.run(passkey_vote(&ledger.state, proposal, CAT, 3, ORIGIN));
        apply_user_change(&mut ledger, 1, list_origins(&[MIRROR_ORIGIN], &[]));
        ledger.run(passkey_vote(&ledger.state, proposal, BEN, 1, MIRROR_ORIGIN));
        let last = passkey_vote(&ledger.state, proposal, ANN, 5, MIRROR_ORIGIN);
        let expected = if has_real_funds { Err(ErrorCode::MainnetRule) } else { Ok(()) };
        assert_eq!(ledger.execute(last).map(drop).map_err(|refusal| refusal.code), expected);
    }
}

#[test]
fn a_passkey_that_a_mirror_proposes_needs_a_vote_from_a_second_origin() {
    let (mirror, proposal, start) = (MIRROR, proposal_id(9), with_mirror(on_bitcoin()));
    let opened_by = |initiator| {
        let mut ledger = start.clone();
        // The mirror claims that the passkey is for the other origin.
        let subject = UserChange::AddKey { user: ANN, key: passkey_for(4, ORIGIN) }.into();
        let expires_at = ledger.in_an_hour();
        ledger.run(Command::Propose { proposal, subject, initiator, expires_at });
        ledger.run(passkey_vote(&ledger.state, proposal, BEN, 1, MIRROR_ORIGIN));
        let same_origin = passkey_vote(&ledger.state, proposal, CAT, 2, MIRROR_ORIGIN);
        (ledger, same_origin)
    };
    let (mut ledger, same_origin) = opened_by(INITIATOR);
    ledger.run(same_origin);

    let (mut ledger, same_origin) = opened_by(mirror);
    let reason = reasons::mainnet_passkey_needs_second_origin(MIRROR_ORIGIN);
    assert_breaks(&mut ledger, same_origin, &reason);
    let other_origin = passkey_vote(&ledger.state, proposal, CAT, 3, ORIGIN);
    for vote in [other_origin, ledger.vote(proposal, CAT, Vote::Approve)] {
        let mut ledger = ledger.clone();
        ledger.run(vote);
        assert_eq!(ledger.state.proposals[&proposal], Proposal::Closed(ClosedProposal::Fulfilled));
    }
    apply_user_change(&mut ledger, 4, UserChange::RemoveServiceAccount { service_account: mirror });
    let same_origin = passkey_vote(&ledger.state, proposal, CAT, 2, MIRROR_ORIGIN);
    assert_breaks(&mut ledger, same_origin, &reason);
}

#[test]
fn a_single_signer_holds_real_funds_only_with_a_waiver() {
    let (network, wallet) = (Network::ETHEREUM, WalletId(TOKEN_KEY.0));
    let mut config = prepared();
    admit(&mut config.policy, network);
    for plan in [token_plan(), waived_token_plan()] {
        let is_waived = !plan.waivers.is_empty();
        let mut direct = TestLedger::new(config.clone());
        let mut extended = direct.clone();
        let create = create_wallet(&mut direct, plan.clone(), network);
        let on_testnet = create_wallet(&mut extended, plan, Network::ETHEREUM_DEV);
        extended.run(on_testnet);
        let extend = ExtendWallet { wallet, network }.into();
        let extend = crate::governance::propose(&extended, 1, extend);
        for (mut ledger, command) in [(direct, create), (extended, extend)] {
            if is_waived {
                ledger.run(command);
            } else {
                assert_breaks(&mut ledger, command, &reasons::mainnet_single_signer(network));
            }
        }
    }
}
