//! Tests of API tokens, sessions, stored credentials and IP ranges.

use std::collections::BTreeSet;

use strongroom_credentials::TokenParts;
use strongroom_domain::{Timestamp, UserId, governance::Role};
use strongroom_service::state::StateError;
use uuid::Uuid;

use super::{
    ApiTokenScope, ApiTokens, Credentials, Grant, IDLE_S, MAX_S, Method, Users, allows, network,
};

const NOW: Timestamp = Timestamp::from_micros(1_795_367_880_000_000);
const USER: UserId = UserId(Uuid::from_u128(1));

fn grant() -> Grant {
    let roles = BTreeSet::from([Role::Initiator, Role::Auditor]);
    Grant { user: USER, roles, bounds: ApiTokenScope::default() }
}

#[tokio::test]
async fn a_token_has_its_users_roles_until_it_is_revoked() {
    let directory = tempfile::tempdir().unwrap();
    let (state, _) = crate::test_state(directory.path()).await;
    let tokens = ApiTokens(state);
    let (text, id) = tokens.issue(grant(), None, NOW).await.unwrap();
    let presented = TokenParts::read(text.expose()).unwrap();
    assert_eq!(tokens.find(&presented).await.unwrap().map(|record| record.grant), Some(grant()));
    let forged = format!("sr1_{id}_{}", "0".repeat(64));
    assert_eq!(tokens.find(&TokenParts::read(&forged).unwrap()).await.unwrap(), None);
    for text in ["", "sr1_", "sr2_0011223344556677_00", "sr1_XX_00"] {
        assert!(TokenParts::read(text).is_none(), "{text}");
    }
    tokens.revoke(id.as_str(), NOW).await.unwrap();
    assert_eq!(tokens.find(&presented).await.unwrap(), None);
    assert!(tokens.revoke(id.as_str(), NOW).await.is_err());
    assert_eq!(tokens.list().await.unwrap()[0].record.revoked_at, Some(NOW));
}

#[tokio::test]
async fn a_session_ends_unless_it_is_used_and_cannot_go_on_for_ever() {
    let directory = tempfile::tempdir().unwrap();
    let (state, _) = crate::test_state(directory.path()).await;
    let users = Users(state);
    let from = "192.0.2.1".parse().unwrap();
    let begin = |credentials: &mut Credentials| {
        Ok::<_, StateError>(credentials.begin_session(USER, Method::Passkey, None, None, from, NOW))
    };
    let used = users.change(USER, NOW, begin).await.unwrap().secret;
    let unused = users.change(USER, NOW, begin).await.unwrap().secret;
    let mut now = NOW;
    while now < NOW.plus_seconds(MAX_S) {
        assert!(users.session(USER, &used, now).await.unwrap().is_some(), "{now}");
        now = now.plus_seconds(IDLE_S / 2);
    }
    assert!(users.session(USER, &used, now).await.unwrap().is_none());
    let idle = NOW.plus_seconds(IDLE_S);
    assert!(users.session(USER, &unused, idle).await.unwrap().is_none());
}

#[test]
fn setting_the_clock_back_extends_no_session_and_revives_no_assertion() {
    let mut credentials = Credentials::default();
    let (from, ahead) = ("192.0.2.1".parse().unwrap(), NOW.plus_seconds(3_600));
    let secret = credentials.begin_session(USER, Method::Passkey, None, None, from, ahead).secret;
    assert!(credentials.session(&secret, NOW).is_none());
    for (id, now, is_new) in [(1, NOW, true), (2, ahead, true), (1, NOW, false)] {
        assert_eq!(
            credentials.accept_proof(Uuid::from_u128(id), now.plus_seconds(300), now),
            is_new
        );
    }
}

#[tokio::test]
async fn no_concurrent_change_is_lost() {
    let directory = tempfile::tempdir().unwrap();
    let (state, _) = crate::test_state(directory.path()).await;
    let users = Users(state);
    let proof = Uuid::from_u128(7);
    let until = NOW.plus_seconds(300);
    let accept = || {
        users.change(USER, NOW, |credentials| {
            Ok::<_, StateError>(credentials.accept_proof(proof, until, NOW))
        })
    };
    let accepted = futures::future::join_all((0..20).map(|_| accept())).await;
    assert_eq!(accepted.into_iter().filter(|accepted| *accepted.as_ref().unwrap()).count(), 1);
}

#[test]
fn a_network_has_one_spelling_and_an_address_one_family() {
    assert_eq!(network("10.0.0.0/8").unwrap().to_string(), "10.0.0.0/8");
    assert_eq!(network("192.0.2.7").unwrap().to_string(), "192.0.2.7/32");
    for wrong in ["", "10.0.0.1/8", "10.0.0.0/33", "example", "10.0.0.0/8/8"] {
        assert!(network(wrong).is_err(), "{wrong}");
    }
    let ours = [network("10.0.0.0/8").unwrap()];
    for (address, inside) in [("10.1.2.3", true), ("::ffff:10.1.2.3", true), ("11.0.0.1", false)] {
        assert_eq!(allows(&ours, address.parse().unwrap()), inside, "{address}");
    }
    assert!(allows(&[], "11.0.0.1".parse().unwrap()));
}

#[tokio::test]
async fn only_tokens_in_use_are_watched_for_expiry() {
    use strongroom_domain_testkit::{ledger::TestLedger, names::ANN};
    let directory = tempfile::tempdir().unwrap();
    let tokens = ApiTokens(crate::test_state(directory.path()).await.0);
    let expires_at = NOW.plus_seconds(60);
    let issue = async |user, expires_at| {
        let bounds = ApiTokenScope { expires_at, ..ApiTokenScope::default() };
        tokens.issue(Grant { user, bounds, ..grant() }, None, NOW).await.unwrap().1
    };
    let in_use = issue(ANN, Some(expires_at)).await;
    let _endless = issue(ANN, None).await;
    let _of_a_former_user = issue(UserId(Uuid::max()), Some(expires_at)).await;
    let revoked = issue(ANN, Some(expires_at)).await;
    tokens.revoke(revoked.as_str(), NOW).await.unwrap();
    tokens.retire(revoked.as_str(), &in_use, NOW).await.unwrap_err();
    let rotated = issue(ANN, Some(expires_at)).await;
    let until = tokens.retire(rotated.as_str(), &in_use, NOW.plus_seconds(3600)).await.unwrap();
    assert_eq!(until, expires_at, "a rotation must not prolong the old token");

    let ledger = TestLedger::with_officers();
    let governance = ledger.state.governance.in_force().unwrap();
    let lifetimes = super::token_lifetimes(&tokens.list().await.unwrap(), governance, "binary");
    let ids: Vec<_> = lifetimes.iter().map(|lifetime| lifetime.subject.id()).collect();
    assert_eq!(ids, [in_use.to_string()]);
}
