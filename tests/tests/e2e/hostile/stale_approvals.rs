//! A compromised server runs key ceremonies whose approval no longer counts, or that rest on a
//! backdated policy change. Signers must refuse to begin them.

use strongroom_domain::{
    Bytes, Command, ErrorCode,
    governance::{GovernanceQuorums, UserChange},
    key::{Joining, KeyChange, Protocol},
    protocol::{SessionPurpose, SignerResponse},
};
use strongroom_domain_testkit::{
    institution::suspend,
    names::{BEN, OLA, any_failure, clock},
};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};

use super::{
    cluster::Cluster,
    governed::{next_policy, open_proposal, propose_and_approve, start_with_policy, two_hours_ago},
    protocols::{PARTICIPANTS, ProtocolMessages},
};

/// Returns why the first signer refuses to begin a ceremony, if it does.
fn refusal(cluster: &Cluster, work: SessionPurpose) -> Option<ErrorCode> {
    match &cluster.run_round(&[0], work, &Bytes::default(), 1, &ProtocolMessages::default()).1[..] {
        [] => None,
        [(_, SignerResponse::Refused(refusal))] => Some(refusal.code),
        other => panic!("{other:?}"),
    }
}

/// Approves a refresh, or a reshare if a signer is `joining`.
fn change(cluster: &mut Cluster, wallet: &TestWallet, joining: Option<Joining>) -> SessionPurpose {
    let (key, helpers) = (wallet.key, wallet.signers.clone());
    let epoch = cluster.approve_key_change(KeyChange { key, dropped: [].into(), joining, helpers });
    SessionPurpose::Change { key, epoch }
}

#[test]
fn no_ceremony_runs_on_a_suspended_approvers_vote() {
    let (mut cluster, wallet, _) = start_with_policy(clock(), |_| ());
    let key = cluster.request_key(Protocol::FrostSecp256k1Tr, &PARTICIPANTS, true);
    let refresh = change(&mut cluster, &wallet, None);
    cluster.ledger.run(suspend(OLA, BEN));
    for work in [SessionPurpose::Ceremony { key }, refresh] {
        assert_eq!(refusal(&cluster, work), Some(ErrorCode::SignerQuorum));
    }
}

/// The veto period is the delay before an approved policy takes effect. Here it is over only by the
/// log's timestamps, and not by the signer's own clock.
#[test]
fn a_backdated_veto_period_delays_a_new_share_but_no_refresh() {
    let (mut cluster, wallet, _) = start_with_policy(two_hours_ago(), |_| ());
    let ledger = &mut cluster.ledger;
    let quorums = ledger.state.governance.in_force().unwrap().quorums.clone();
    let quorums = GovernanceQuorums { policy_delay_s: 3_600, ..quorums };
    propose_and_approve(ledger, UserChange::ChangeQuorums(quorums).into());
    let proposal = open_proposal(ledger, next_policy(ledger).into());
    ledger.reach_quorum(proposal);
    ledger.now = clock();
    ledger.run(Command::EnactProposal { proposal });

    let refresh = change(&mut cluster, &wallet, None);
    assert_eq!(refusal(&cluster, refresh), None);
    let (key, reason) = (wallet.key, any_failure());
    cluster.ledger.run(Command::FailKeyChange { key, reason });
    let joining = Joining { signer: cluster.id(3), index: 4 };
    let reshare = change(&mut cluster, &wallet, Some(joining));
    assert_eq!(refusal(&cluster, reshare), Some(ErrorCode::TimeLock));
}
