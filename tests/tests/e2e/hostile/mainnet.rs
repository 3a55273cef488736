//! A compromised server records what the mainnet rules forbid, with the events of a similar command
//! that they allow.

use strongroom_domain::{
    AccountId, Amount, Command, KeyId, Network, ProposalId, UserId,
    approval_message::Vote,
    governance::{Role, UserChange},
    key::{CeremonyPlan, Protocol},
    policy::{MaxFee, Policy, RuleEffect},
    wallet::{PlannedWallet, Tier},
};
use strongroom_domain_testkit::{
    TestLedger,
    genesis::{allowlisted, quorum, rule},
    ledger::active_policy,
    mainnet::{comply_policy, prerequisites},
    names::{ANN, BEN, CAT, INITIATOR, clock},
    observers::service_account,
    passkeys::{MIRROR_ORIGIN, ORIGIN, list_origins, passkey_for, passkey_vote},
    subsidies::gas_station,
};
use strongroom_signer_testkit::wallet::{ETHER, allowlisted_address};
use uuid::Uuid;

use super::catalog::{Attack, attack, case};
use super::cluster::{Cluster, HSM};
use super::forgery::Forgery as _;
use super::governed::{change_policy, propose, propose_and_approve};

const NETWORK: Network = Network::ETHEREUM;

/// Starts signers whose policy admits [`NETWORK`].
fn start() -> Cluster {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let ledger = &mut cluster.ledger;
    for change in prerequisites(ledger.now) {
        propose_and_approve(ledger, change.into());
    }
    change_policy(ledger, |policy| {
        let (asset, max) = (NETWORK.native_asset(), Amount::new(ETHER / 100));
        policy.confirmations.insert(NETWORK, 3);
        policy.destinations.push(allowlisted(NETWORK, allowlisted_address(NETWORK), "real"));
        policy.rules.push(rule("fee-real", MaxFee { asset, max }));
        comply_policy(policy);
    });
    cluster
}

fn force_policy(ledger: &mut TestLedger, edit: impl FnOnce(&mut Policy)) {
    let mut policy = active_policy(ledger);
    policy.version += 1;
    let events = ledger.decide(propose(ledger, policy.clone().into()).1);
    edit(&mut policy);
    ledger.force(propose(ledger, policy.into()).1, events);
}

/// A mirror proposes a passkey, and has its users' passkeys approve it.
fn force_relayed_passkey(ledger: &mut TestLedger) {
    let (initiator, proposal) = (UserId(Uuid::now_v7()), ProposalId(Uuid::now_v7()));
    let add = |user, n| UserChange::AddKey { user, key: passkey_for(n, MIRROR_ORIGIN) };
    let mirror = service_account(initiator, &[Role::Relay], ledger.now);
    for change in [UserChange::EnrollServiceAccount(mirror), add(BEN, 1), add(CAT, 2)] {
        propose_and_approve(ledger, change.into());
    }
    let (subject, expires_at) = (add(ANN, 3).into(), ledger.in_an_hour());
    ledger.run(Command::Propose { proposal, subject, initiator, expires_at });
    ledger.run(passkey_vote(&ledger.state, proposal, BEN, 1, MIRROR_ORIGIN));
    let events = ledger.decide(ledger.vote(proposal, CAT, Vote::Approve));
    ledger.force(passkey_vote(&ledger.state, proposal, CAT, 2, MIRROR_ORIGIN), events);
}

#[test]
fn signers_stop_at_each_broken_mainnet_rule() {
    let mut cluster = start();
    let attacks: Vec<Attack<fn(&mut TestLedger)>> = vec![
        attack!("a mainnet without an observer", Stops(MainnetRule), |ledger| {
            force_policy(ledger, |policy| policy.observers.clear());
        }),
        attack!("unlimited withdrawals on a mainnet", Stops(MainnetRule), |ledger| {
            force_policy(ledger, |policy| {
                policy.rules.retain(|rule| !matches!(rule.effect, RuleEffect::Velocity(_)));
            });
        }),
        attack!("unlimited book transfers on a mainnet", Stops(MainnetRule), |ledger| {
            force_policy(ledger, |policy| policy.book_transfers = quorum(2, "board"));
        }),
        attack!("unlimited withdrawal fees on a mainnet", Stops(MainnetRule), |ledger| {
            force_policy(ledger, |policy| policy.withdrawal_fees_per_day.clear());
        }),
        attack!("a mainnet gas station that isn't a house account", Stops(MainnetRule), |ledger| {
            let station = gas_station(AccountId(Uuid::now_v7()));
            force_policy(ledger, |policy| _ = policy.gas_station.insert(NETWORK, station));
        }),
        attack!("passkeys for any origin on a mainnet", Stops(MainnetRule), |ledger| {
            let list = |origins: &[&str]| propose(ledger, list_origins(origins, &[]).into()).1;
            let (command, events) = (list(&[]), ledger.decide(list(&[ORIGIN])));
            ledger.force(command, events);
        }),
        attack!(
            "a passkey that one mirror proposes and approves",
            Stops(MainnetRule),
            force_relayed_passkey
        ),
    ];
    for Attack { case, tamper } in attacks {
        cluster.assert_rejects_fork(case, tamper);
    }
    let plan = CeremonyPlan {
        key: KeyId(Uuid::now_v7()),
        protocol: Protocol::Pkcs11Secp256k1,
        threshold: 1,
        participants: vec![cluster.id(HSM)],
        waivers: [].into(),
    };
    let case = case!("a mainnet wallet with a single signer and no waiver", Stops(MainnetRule));
    cluster.assert_rejects_fork(case, |ledger| {
        let request = |network| Command::RequestWallet {
            proposal: ProposalId(Uuid::now_v7()),
            plan: plan.clone(),
            wallet: PlannedWallet { network, tier: Tier::Hot, label: None },
            initiator: INITIATOR,
            expires_at: ledger.in_an_hour(),
        };
        let (command, events) = (request(NETWORK), ledger.decide(request(Network::ETHEREUM_DEV)));
        ledger.force(command, events);
    });
}
