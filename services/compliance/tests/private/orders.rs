//! Several compliance officers together decide who gets personal data, and what is kept for longer.

use crate::{
    Token, add, day, founding,
    founding::{board, evidence, public},
    open, subject,
};
use ed25519_dalek::SigningKey;
use strongroom_compliance::private::{Kind, Order, OrderSignature, StoreError};
use strongroom_domain::{
    Digest, LogId, Network, PersonId, SignerId, State, charter::Role, decide, subjects::Purpose,
};
use uuid::Uuid;

const LOG: LogId = LogId(Uuid::from_u128(0x60));
const OFFICERS: [PersonId; 3] =
    [PersonId(Uuid::from_u128(2)), PersonId(Uuid::from_u128(3)), PersonId(Uuid::from_u128(4))];

fn key_of(person: PersonId) -> SigningKey {
    SigningKey::from_bytes(&Digest::of(person.0.as_bytes()).0)
}

/// A log whose charter lets two of three people decide for compliance.
fn state() -> State {
    let keys = OFFICERS.map(|person| (person, key_of(person)));
    let mut people = vec![
        founding::person(PersonId(Uuid::from_u128(1)), Role::Initiator),
        founding::person(PersonId(Uuid::from_u128(5)), Role::Officer),
    ];
    people.extend(keys.iter().map(|(person, key)| founding::approver(*person, key)));
    let signer = |n: u8| {
        let id = SignerId(Uuid::from_u128(0x400 + u128::from(n)));
        founding::signer(id, &SigningKey::from_bytes(&[n; 32]))
    };
    let signers = (1..=4).map(signer).collect();
    let policy = founding::policy([(Network::LITECOIN_REGTEST.native_asset(), 1_000_000)]);
    let mut charter = founding::charter(LOG, people, signers, policy);
    charter.governance.compliance = board(2);
    let command = founding::founded(charter, keys.iter().map(|(person, key)| (*person, key)));
    let mut state = State::default();
    for (stream, event) in decide(&state, command, day(0)).unwrap() {
        state.apply(stream, &event, day(0)).unwrap();
    }
    state
}

fn signed(order: &Order, person: PersonId) -> OrderSignature {
    let key = key_of(person);
    let evidence = evidence(&key, &order.text(LOG, person));
    OrderSignature { person, key: public(&key), evidence }
}

#[test]
fn one_officer_alone_cannot_disclose_or_keep_personal_data() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let state = state();
    let store = open(home.path(), &token, Vec::new());
    let record = add(&store, 1, Purpose::Identity, "Somebody");
    let to = "the auditor".to_owned();
    let reason = "the yearly audit".to_owned();
    let disclose = Order::Disclose { records: [record].into(), to, reason, is_secret: false };
    let law = "a court order".to_owned();
    let much_later = day(900);
    let hold = Order::Hold { subject: subject(1), law, until: much_later };
    let out = home.path().join("out");
    let carry_out = |order: &Order, signatures: &[OrderSignature]| {
        order.carry_out(&store, &state, signatures, &out, day(1))
    };
    for (order, other) in [(&disclose, &hold), (&hold, &disclose)] {
        let [first, second, _] = OFFICERS.map(|person| signed(order, person));
        let of_another = signed(other, OFFICERS[1]);
        for few in [
            vec![],
            vec![first.clone()],
            vec![first.clone(), first.clone()],
            vec![first.clone(), of_another],
        ] {
            let refused = carry_out(order, &few);
            assert!(matches!(refused, Err(StoreError::Refused(_))), "{refused:?}");
        }
        carry_out(order, &[first, second]).unwrap();
    }
    assert!(out.join(record.to_string()).exists());
    let records = store.records(subject(1), Purpose::Identity).unwrap();
    assert!(records.iter().any(|(_, record)| record.head.kind == Kind::Hold));
}
