//! Pins the exact text of the messages that users and signers sign, mostly with golden files
//! (`same_text`). Any change to a message invalidates the signatures over its old text in existing
//! logs.

use crate::{
    commands::{frost_plan, txid},
    genesis::*,
    golden::same_text,
    governance::{new_log_keys, proposal_id, propose},
    institution::*,
    ledger::*,
    names::*,
};
use strongroom_domain::{
    Amount, Bytes, Command, Digest, FreezeId, Head, Intent, KeyId, Network, PaymentRequest,
    Position, UserId,
    approval_key::ApprovalKey,
    approval_message::{self, Vote},
    freeze::{self, FreezeScope},
    governance::{
        GovernanceConfig, GovernanceQuorums, Role, Rollback, ServiceAccount, User, UserChange,
    },
    key::{CeremonyPlan, Halted},
    labels::LabelTarget,
    policy::{
        Allowlist, Destination, MaxFee, OfflineSessionLimits, Policy, PolicyRule, RuleEffect, Scope,
    },
    proposal::{
        CancelOnChain, ForeignTransaction, LiftUnrecordedHalts, ProveReserves, RaiseMaxFee,
        Reinstate, ReleaseKey, Subject, Unfreeze,
    },
};
use uuid::Uuid;

/// An ID that isn't enrolled yet.
const EVA: UserId = UserId(Uuid::from_u128(0xe1));

/// Proposes `subject`, and returns the message that `ANN` would sign to approve it.
fn propose_and_render(ledger: &mut TestLedger, subject: Subject) -> String {
    let command = propose(ledger, 1, subject);
    ledger.execute(command).unwrap();
    ledger.approval_message(proposal_id(1), ANN, Vote::Approve)
}

/// A copy of the policy in force, with the next version number.
fn next_policy(ledger: &TestLedger) -> Policy {
    let mut policy = ledger.state.governance.in_force().unwrap().policy.clone();
    policy.version += 1;
    policy
}

#[test]
fn golden_message_for_an_evidence_report_contains_its_hash() {
    same_text("evidence-report.v1.txt", &approval_message::evidence(LOG, Digest([7; 32])));
}

/// The amount is above the threshold, so the message also shows the time lock.
#[test]
fn golden_withdrawal_approval_message_highlights_what_is_unusual() {
    let mut ledger = TestLedger::with_officers();
    let request = ledger.request(1, LTC_WALLET, WAITS_ABOVE + 1);
    ledger.execute(request).unwrap();
    same_text(
        "approve-transfer.v1.txt",
        &ledger.approval_message(transfer_proposal(1), BEN, Vote::Approve),
    );
    same_text(
        "reject-transfer.v1.txt",
        &ledger.approval_message(transfer_proposal(1), BEN, Vote::Reject),
    );
}

/// An approver reads the first paragraph, which has names instead of IDs.
#[test]
fn a_withdrawal_approval_message_leads_with_what_an_approver_checks() {
    let mut ledger = TestLedger::with_officers();
    for (labeled, name) in
        [(LabelTarget::Wallet(LTC_WALLET), "Hot LTC"), (LabelTarget::Client(CLIENT), "Aurora")]
    {
        ledger.run(Command::ChangeLabel { labeled, label: label(name), user: INITIATOR });
    }
    ledger.run(Command::QuotePrice(quoted(ledger.now, 200_000_000)));
    ledger.run(ledger.request(1, LTC_WALLET, 90_000));
    let text = ledger.approval_message(transfer_proposal(1), BEN, Vote::Approve);
    let expected = r#"PAY           0.0009 LTC
Value:        1,800.00 USD when requested
To:           rltc1qexchange
Known as:     exchange-ltc
Client:       "Aurora"
UNUSUAL:      nothing was ever paid to this destination
Network:      litecoin-regtest
Wallet:       "Hot LTC"
Max fee:      0.00001 LTC"#;
    assert_eq!(text.split("\n\n").nth(2), Some(expected));
}

/// With `subtract_fee`, the message shows the minimum that arrives. It also flags a destination
/// that is a contract.
#[test]
fn a_withdrawal_approval_message_shows_the_net_amount() {
    let mut ledger = TestLedger::with_officers();
    let Command::RequestTransfer { intent, proposal, initiator, expires_at } =
        ledger.request(1, ETH_WALLET, 5_000)
    else {
        unreachable!()
    };
    let intent = Intent { subtract_fee: true, to_contract: true, ..intent };
    ledger.execute(Command::RequestTransfer { intent, proposal, initiator, expires_at }).unwrap();
    let text = ledger.approval_message(proposal, BEN, Vote::Approve);
    let arrives = "4 ETH or more, because the fee comes out of the amount\n";
    for part in ["\nArrives:      0.00", arrives, "\nContract:     yes, says the server's node"] {
        assert!(text.contains(part), "{text}");
    }
}

/// Regression test: a compromised server could hide an entire forged message in the payment hash of
/// a Bitcoin withdrawal.
#[test]
fn only_lightning_has_invoices() {
    let mut ledger = TestLedger::with_officers();
    for id in ["ab".repeat(32), "\n".repeat(20_000) + "PAY           0.001 BTC"] {
        let mut command = ledger.request(1, LTC_WALLET, 5_000);
        let Command::RequestTransfer { intent, expires_at, .. } = &mut command else {
            unreachable!()
        };
        intent.request = Some(PaymentRequest { text: String::new(), id, expires_at: *expires_at });
        ledger.refused(command, strongroom_domain::ErrorCode::PaymentRequest);
    }
}

#[test]
fn golden_approval_message_for_a_policy_shows_what_would_change() {
    let mut ledger = TestLedger::with_officers();
    let mut policy = next_policy(&ledger);
    let network = Network::LITECOIN_REGTEST;
    let address = address("rltc1qnew");
    let label = label("new-desk");
    policy.destinations.remove(0);
    policy.destinations.push(Destination { network, address, label, calls: Vec::new() });
    policy.rules.retain(|rule| !matches!(rule.effect, RuleEffect::Delay(_)));
    for rule in &mut policy.rules {
        if let RuleEffect::Allowlist(Allowlist { cooling_off_s }) = &mut rule.effect {
            *cooling_off_s = 7_200;
        }
    }
    let id = crate::names::label("no-ether");
    let scope = Scope { assets: [ETH].into(), ..Scope::default() };
    policy.rules.push(PolicyRule { id, scope, effect: RuleEffect::Forbid });
    policy.prices = None;
    same_text(
        "approve-policy-change.v1.txt",
        &propose_and_render(&mut ledger, Subject::PolicyChange(policy)),
    );
}

#[test]
fn golden_approval_message_for_a_ceremony_names_the_key_and_its_participants() {
    let mut ledger = TestLedger::with_officers();
    let plan = CeremonyPlan { key: KeyId(Uuid::from_u128(0x49)), ..frost_plan() };
    let proposal = proposal_id(1);
    let cosigners = Vec::new();
    let expires_at = ledger.in_an_hour();
    let request =
        Command::RequestKey { proposal, plan, cosigners, initiator: INITIATOR, expires_at };
    ledger.execute(request).unwrap();
    same_text(
        "approve-key-ceremony.v1.txt",
        &ledger.approval_message(proposal, ANN, Vote::Approve),
    );
}

#[test]
fn golden_approval_message_for_a_ceremony_warns_of_each_waiver() {
    use strongroom_domain::key::{Protocol, Waiver};
    let mut ledger = TestLedger::with_officers();
    let plan = CeremonyPlan {
        key: KeyId(Uuid::from_u128(0x49)),
        protocol: Protocol::Pkcs11Secp256k1,
        threshold: 1,
        waivers: Waiver::ALL.into(),
        ..frost_plan()
    };
    let proposal = proposal_id(1);
    let cosigners = Vec::new();
    let expires_at = ledger.in_an_hour();
    let request =
        Command::RequestKey { proposal, plan, cosigners, initiator: INITIATOR, expires_at };
    ledger.execute(request).unwrap();
    same_text(
        "approve-key-ceremony-with-waivers.v1.txt",
        &ledger.approval_message(proposal, ANN, Vote::Approve),
    );
}

/// One `UserChange` of each kind that is valid in a fresh `TestLedger::with_officers()`.
pub(crate) fn users_changes() -> Vec<UserChange> {
    let groups = || [label("treasury")].into();
    let key = ApprovalKey::Ed25519 { key: public(&key_of(EVA.0)) };
    let eva = User {
        id: EVA,
        roles: [Role::Approver, Role::Initiator].into(),
        groups: groups(),
        approval_keys: vec![key],
        invitation: Some(Digest([8; 32])),
        auto_approver: false,
    };
    let point: Bytes =
        "036b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296".parse().unwrap();
    let passkey = ApprovalKey::WebAuthn {
        key: point,
        credential: Bytes(vec![1; 16]),
        rp_id: "custody.example".to_owned(),
        origin: "https://custody.example".to_owned(),
    };
    let service_account = ServiceAccount {
        id: EVA,
        key: public(&key_of(EVA.0)),
        roles: [Role::Initiator].into(),
        scopes: [label("request_transfer")].into(),
        networks: vec!["192.0.2.0/24".to_owned()],
        expires_at: "2027-01-01T00:00:00.000000Z".parse().unwrap(),
    };
    let quorums = GovernanceQuorums {
        policy: quorum(3, "treasury"),
        policy_delay_s: 86_400,
        ..quorums(2, "treasury")
    };
    let roles = [Role::Approver, Role::SecurityOfficer].into();
    let mut witnessing = governance_with_officers().witnessing;
    witnessing.outside[0].key = public(&witness_key_of(9));
    vec![
        UserChange::Enroll(eva),
        UserChange::Remove { user: DAN },
        UserChange::ChangeRights { user: CAT, roles, groups: groups() },
        UserChange::AddKey { user: CAT, key: passkey },
        UserChange::RemoveKey { user: DAN, key: public(&key_of(DAN.0)) },
        UserChange::Invite { user: CAT, invitation: Digest([9; 32]) },
        UserChange::EnrollServiceAccount(service_account),
        UserChange::ChangeQuorums(quorums),
        UserChange::ChangeWitnesses(witnessing),
        crate::signer_builds::admit(&[Digest([1; 32])]),
        new_log_keys(),
        strongroom_domain_testkit::passkeys::list_origins(
            &["https://approve.example"],
            &["https://compliance.example"],
        ),
    ]
}

#[test]
fn golden_approval_messages_about_users_name_them_and_their_rights() {
    for change in users_changes() {
        let name = format!("approve-{}.v1.txt", change.name().replace('_', "-"));
        same_text(
            &name,
            &propose_and_render(&mut TestLedger::with_officers(), Subject::Users(change)),
        );
    }
}

/// Returns a ledger with observers, and the renewal of two of them.
pub(crate) fn renewal() -> (TestLedger, Subject) {
    use strongroom_domain_testkit::observers::{FIRST, SECOND};
    let expires_at = "2028-01-01T00:00:00.000000Z".parse().unwrap();
    let change = crate::governance::renew(&[FIRST, SECOND], expires_at);
    (crate::observers::observed_ledger(), change.into())
}

#[test]
fn golden_approval_message_for_a_renewal_shows_each_service_account() {
    let (mut ledger, subject) = renewal();
    same_text("approve-renew-service-accounts.v1.txt", &propose_and_render(&mut ledger, subject));
}

#[test]
fn golden_approval_messages_for_releases_name_what_was_stopped() {
    let mut ledger = TestLedger::with_officers();
    let freeze = FreezeId(Uuid::from_u128(0xf1));
    let reason = "a report".to_owned();
    let scope = FreezeScope::Everything;
    ledger
        .execute(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason: reason.clone() }))
        .unwrap();
    let halted = Halted { user: OLA, reason };
    ledger.execute(Command::HaltKey { key: FROST_KEY, halted }).unwrap();
    let mut other = ledger.clone();
    same_text(
        "approve-unfreeze.v1.txt",
        &propose_and_render(&mut ledger, Unfreeze { freezes: [freeze].into() }.into()),
    );
    let key = ReleaseKey { key: FROST_KEY }.into();
    same_text("approve-release-key.v1.txt", &propose_and_render(&mut other, key));
}

#[test]
fn golden_messages_about_halts_and_suspensions_name_the_officer_and_the_reason() {
    let start = TestLedger::with_officers();
    let signed = start.signed_halt(OLA, "the server lies");
    let id = signed.halt.id(LOG);
    same_text("halt.v1.txt", &approval_message::halt(LOG, &signed.halt));
    same_text("halt-drill.v1.txt", &approval_message::halt_drill(LOG, &signed.halt));
    same_text("halt-receipt.v1.txt", &approval_message::halt_receipt(LOG, signer(1), id, false));
    let cases: [(_, _, Subject); 3] = [
        (
            "lift-halt",
            Some(Command::RecordHalt(signed.clone())),
            Unfreeze { freezes: [id].into() }.into(),
        ),
        ("lift-unrecorded-halts", None, LiftUnrecordedHalts { halts: vec![signed] }.into()),
        ("reinstate", Some(suspend(OLA, DAN)), Reinstate::new([suspension_of(DAN)].into()).into()),
    ];
    for (name, before, subject) in cases {
        let mut ledger = start.clone();
        if let Some(command) = before {
            ledger.run(command);
        }
        same_text(&format!("approve-{name}.v1.txt"), &propose_and_render(&mut ledger, subject));
    }
}

#[test]
fn golden_approval_messages_about_stuck_withdrawals_name_them() {
    let mut ledger = TestLedger::with_officers();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let mut other = ledger.clone();
    let transfer = transfer(1);
    let raise = RaiseMaxFee { transfer, max_fee: Amount::new(10_000) }.into();
    same_text("approve-raise-max-fee.v1.txt", &propose_and_render(&mut ledger, raise));
    let cancel_on_chain = CancelOnChain { transfer, excluded_by: None }.into();
    same_text("approve-cancel-on-chain.v1.txt", &propose_and_render(&mut other, cancel_on_chain));
    let mut foreign = TestLedger::with_officers();
    foreign.start_signing(1, ETH_WALLET, 1_000);
    let transaction = txid(9);
    let no_utxos = Vec::new();
    let foreign_transaction =
        ForeignTransaction { transaction, utxos: no_utxos, next_nonce: Some(4) };
    let excluded = CancelOnChain { transfer, excluded_by: Some(foreign_transaction) }.into();
    let text = propose_and_render(&mut foreign, excluded);
    assert!(text.contains("\nUNVERIFIED: "), "{text}");
    same_text("approve-excluded.v1.txt", &text);
}

#[test]
fn golden_approval_message_for_a_proof_of_reserves_matches_its_golden_file() {
    let mut ledger = TestLedger::with_officers();
    same_text(
        "approve-prove-reserves.v1.txt",
        &propose_and_render(&mut ledger, ProveReserves {}.into()),
    );
}

#[test]
fn golden_genesis_message_shows_the_whole_governance_config() {
    same_text("genesis.v1.txt", &approval_message::genesis(&governance_with_officers()));
}

/// Genesis signatures cover only the message, so changing any field must change the text. That
/// includes swapping a testnet for its mainnet, which has the same units.
#[test]
fn different_governance_configs_have_different_genesis_messages() {
    let network = Network::LITECOIN;
    let changes: [&dyn Fn(&mut GovernanceConfig); 22] = [
        &|config| config.policy.book_transfers = quorum(2, "treasury"),
        &|config| config.policy.offline_sessions = Some(OfflineSessionLimits::DEFAULT),
        &|config| config.policy.reserves_every_s = Some(86_400),
        &|config| config.log_key_ml_dsa_44 = Bytes(vec![6; 1312]),
        &|config| config.signers[0].link = link(&witness_key_of(9)),
        &|config| config.witnessing.max_age_s = 601,
        &|config| drop(config.witnessing.outside.pop()),
        &|config| config.witnessing.outside[0].name.push('x'),
        &|config| config.witnessing.outside[1].key = Bytes(vec![7; 1312]),
        &|config| config.users[1].groups = [label("other")].into(),
        &|config| config.users[1].roles.clear(),
        &|config| config.users[0].invitation = Some(Digest([1; 32])),
        &|config| config.quorums.users[0].approvals = 3,
        &|config| config.quorums.release[0].group = label("other"),
        &|config| config.quorums.policy_delay_s = 1,
        &|config| drop(config.policy.rules.pop()),
        &|config| {
            let asset = network.native_asset();
            let max = Amount::new(10_000);
            config.policy.rules[3].effect = MaxFee { asset, max }.into();
        },
        &|config| config.policy.destinations[0].network = network,
        &|config| config.policy.destinations[0].label = label("other"),
        &|config| {
            let blocks = config.policy.confirmations.remove(&Network::LITECOIN_REGTEST).unwrap();
            config.policy.confirmations.insert(network, blocks);
        },
        &|config| config.policy.proposal_lifetime_s += 1,
        &|config| config.policy.prices = None,
    ];
    for (n, change) in changes.into_iter().enumerate() {
        let mut other = governance_with_officers();
        change(&mut other);
        let original = approval_message::genesis(&governance_with_officers());
        assert_ne!(approval_message::genesis(&other), original, "change {n}");
    }
}

#[test]
fn golden_approval_message_for_a_rollback_shows_what_is_abandoned() {
    let from = Head { position: Position::new(100).unwrap(), leaf: Digest([1; 32]) };
    let abandoned = Position::new(120).unwrap();
    for (file, abandons_witnessed) in
        [("rollback.v1.txt", false), ("rollback-override.v1.txt", true)]
    {
        let rollback = Rollback { log: LOG, number: 1, abandoned, from, abandons_witnessed };
        same_text(file, &approval_message::rollback(&rollback, ANN));
    }
}

#[test]
fn golden_signers_confirmation_names_log_key_and_signer() {
    let key = Bytes(vec![2; 33]);
    let package = Bytes(vec![7; 4]);
    let text = approval_message::confirmation(LOG, FROST_KEY, 1, signer(1), &key, &package);
    same_text("confirmation.v1.txt", &text);
}

#[test]
fn golden_signers_abstention_names_log_transfer_and_signer() {
    same_text("abstention.v1.txt", &approval_message::abstention(LOG, transfer(1), signer(1)));
}

/// A terminal must show exactly what is signed.
#[test]
fn an_approval_message_is_printable_ascii() {
    let mut ledger = TestLedger::with_officers();
    let policy = next_policy(&ledger);
    let text = propose_and_render(&mut ledger, Subject::PolicyChange(policy));
    let text = text + &approval_message::genesis(&governance_with_officers());
    assert!(text.bytes().all(|byte| byte == b'\n' || (b' '..=b'~').contains(&byte)));
}
