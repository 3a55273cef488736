//! Tests the rules that a configuration must meet once its policy admits a network with real funds.

use crate::{
    commands::*,
    genesis::*,
    governance::proposal_id,
    institution::*,
    ledger::*,
    names::*,
    policy::{enact, propose},
};
use strongroom_domain::{
    Amount, Command, ErrorCode, KeyId, Network, Reason, SignatureKind, WalletId,
    check_mainnet_rules,
    governance::GovernanceConfig,
    key::{CeremonyPlan, Protocol},
    policy::{MaxFee, Policy},
    reasons,
    wallet::Tier,
};
use strongroom_domain_testkit::mainnet::{comply, comply_policy};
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
