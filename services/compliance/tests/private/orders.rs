//! Tests that disclosing personal data, or placing a legal hold on it, takes the signatures of a
//! quorum of compliance officers.

use crate::{Token, add, day, open, subject};
use strongroom_compliance::private::{DirectiveSignature, Kind, OfficerDirective, StoreError};
use strongroom_domain::{State, UserId, data_subjects::Purpose};
use strongroom_domain_testkit::{
    TestLedger,
    genesis::{self, governance_for, quorum, simulated_signer},
    names::{ANN, BEN, CAT, LOG, evidence, key_of, public},
};

const OFFICERS: [UserId; 3] = [ANN, BEN, CAT];

/// A log whose governance configuration lets two of three users decide for compliance.
fn state() -> State {
    let mut governance =
        governance_for(LOG, (1..=4).map(simulated_signer).collect(), genesis::policy());
    governance.quorums.compliance = quorum(2, "board");
    TestLedger::starting_at(day(0), governance).state
}

fn signed(order: &OfficerDirective, user: UserId) -> DirectiveSignature {
    let key = key_of(user.0);
    let evidence = evidence(&key, &order.text(LOG, user));
    DirectiveSignature { user, key: public(&key), evidence }
}

#[test]
fn one_officer_alone_cannot_disclose_or_keep_personal_data() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let state = state();
    let store = open(home.path(), &token, Vec::new());
    let record = add(&store, 1, Purpose::Identity, "Jane Doe");
    let to = "the auditor".to_owned();
    let reason = "the yearly audit".to_owned();
    let disclose =
        OfficerDirective::Disclose { records: [record].into(), to, reason, is_secret: false };
    let law = "a court order".to_owned();
    let much_later = day(900);
    let hold = OfficerDirective::Hold { subject: subject(1), law, until: much_later };
    let out = home.path().join("out");
    let execute = |order: &OfficerDirective, signatures: &[DirectiveSignature]| {
        order.execute(&store, &state, signatures, &out, day(1))
    };
    for (order, other) in [(&disclose, &hold), (&hold, &disclose)] {
        let [first, second, _] = OFFICERS.map(|user| signed(order, user));
        let of_another = signed(other, OFFICERS[1]);
        for few in [
            vec![],
            vec![first.clone()],
            vec![first.clone(), first.clone()],
            vec![first.clone(), of_another],
        ] {
            let refused = execute(order, &few);
            assert!(matches!(refused, Err(StoreError::Refused(_))), "{refused:?}");
        }
        execute(order, &[first, second]).unwrap();
    }
    assert!(out.join(record.to_string()).exists());
    let records = store.records(subject(1), Purpose::Identity).unwrap();
    assert!(records.iter().any(|(_, record)| record.head.kind == Kind::Hold));
}
