//! `deadline` returns when the server must end a proposal, and with which command. A proposal about a transfer ends
//! with its time, or at once if an approval doesn't count any more.

use crate::founding::public;
use crate::house::{clock, signing_key};
use crate::institution::Institution;
use strongroom_commands::deadlines::deadline;
use strongroom_domain::{
    Command, Network, ProposalId, approval_key::ApprovalKey, charter::PeopleChange,
    proposal::Subject,
};
use uuid::Uuid;

const ETH: Network = Network::ETHEREUM_DEV;

#[tokio::test]
async fn open_and_approved_transfers_have_a_deadline() {
    let institution = Institution::found().await;
    let desk = institution.funded(ETH, &[1_000]).await;
    let house = &institution.house;
    let open = house.intent(&desk, 10, 5);
    let approved = house.intent(&desk, 20, 5);
    let soon = clock().plus_seconds(60);
    let first = house.request(open.clone(), soon).await;
    let second = house.request(approved.clone(), soon.plus_seconds(60)).await;
    house.approve(second).await;
    for (proposal, at) in [(first, soon), (second, soon.plus_seconds(60))] {
        let expires = house.bus.read(|state| deadline(state, proposal));
        assert_eq!(expires, Some((at, Command::ExpireProposal { proposal })));
    }
}

#[tokio::test]
async fn a_transfer_ends_at_once_when_an_approval_no_longer_counts() {
    let institution = Institution::found().await;
    let desk = institution.funded(ETH, &[1_000]).await;
    let house = &institution.house;
    let intent = house.intent(&desk, 10, 5);
    let transfer = intent.transfer;
    let later = clock().plus_seconds(600);
    let proposal = house.request(intent, later).await;
    house.approve(proposal).await;
    let (person, old) = house.bus.read(|state| {
        let people = &state.charter.in_force().unwrap().people;
        let approver = people.values().find(|person| !person.approval_keys.is_empty()).unwrap();
        (approver.id, approver.approval_keys[0].public().clone())
    });
    let new = ApprovalKey::Ed25519 { key: public(&signing_key()) };
    let added = PeopleChange::AddKey { person, key: new };
    for change in [added, PeopleChange::RemoveKey { person, key: old }] {
        let proposal = ProposalId(Uuid::now_v7());
        let maker = house.maker;
        let subject = Subject::People(change);
        house.run(Command::Propose { proposal, subject, maker, expires_at: later }).await;
        house.approve(proposal).await;
    }
    let (ends, now) = house.bus.read(|state| (deadline(state, proposal), state.time));
    let expire = Command::ExpireProposal { proposal };
    assert_eq!(ends, Some((now, expire.clone())));
    house.run(expire).await;
    assert_eq!(house.state_of(transfer), "expired");
}

#[tokio::test]
async fn a_closed_proposal_has_no_deadline() {
    let institution = Institution::found().await;
    let desk = institution.funded(ETH, &[1_000]).await;
    let house = &institution.house;
    let intent = house.intent(&desk, 10, 5);
    let transfer = intent.transfer;
    let later = clock().plus_seconds(600);
    let proposal = house.request(intent, later).await;
    house.run(Command::CancelProposal { proposal, person: house.maker }).await;
    assert_eq!(house.state_of(transfer), "cancelled");
    assert_eq!(house.bus.read(|state| deadline(state, proposal)), None);
}
