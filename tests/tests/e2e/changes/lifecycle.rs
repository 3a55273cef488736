//! Refreshes the shares of a key, replaces a dead signer, and drops a quarantined one.
//!
//! A *refresh* gives all participants new shares of the same key, with which the old ones don't
//! combine. Every change of participants ends with one. Otherwise the share of a dropped
//! participant would still be valid.

use super::{enroll_signer, start};
use serde_json::json;
use std::time::{Duration, Instant};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{TIMEOUT, text};

#[test]
fn a_key_is_refreshed_and_a_new_signer_replaces_a_dead_one() {
    let (mut strongroom, payment, key) = start();
    let path = format!("/wallets/{}/details", payment.custody.wallet);
    let addresses =
        |strongroom: &Deployment| strongroom.staff.initiator().get(&path).ok()["addresses"].clone();
    // The first withdrawal gives the wallet its change address.
    strongroom.withdraw(&payment);
    let before = addresses(&strongroom);
    assert_eq!(key.change(&json!({})), 2);
    strongroom.withdraw(&payment);
    for signer in &strongroom.signers[..3] {
        assert!(key.shares(signer).contains(&2), "{:?}", key.shares(signer));
    }

    // The change doesn't wait for the dead signer, and the new one gets its share.
    strongroom.signers[1].kill();
    let new = enroll_signer(&mut strongroom);
    let dead = strongroom.signers[1].id.clone();
    let joins = strongroom.signers[new].id.clone();
    let epoch = key.change(&json!({"dropped": [dead.clone()], "joining": joins.clone()}));
    assert_eq!(key.shares(&strongroom.signers[new]), [epoch]);
    let participants = key.participants();
    assert!(participants.contains(&joins) && !participants.contains(&dead), "{participants:?}");
    // Once retired, the dead signer is no longer a witness, so three of the other four are enough.
    strongroom.staff.retire_signer(&dead);
    // With another signer down, the new one must sign.
    strongroom.signers[0].kill();
    assert!(strongroom.withdraw_and_list_signers(&payment).contains(&joins));
    strongroom.signers[0].start();
    assert_eq!(addresses(&strongroom), before, "the address stays");
    strongroom.withdraw(&payment);
    let log = strongroom.log_file().display().to_string();
    let (code, printed) = strongroom.staff.replay(&["explain", &format!("key-{}", key.id), &log]);
    assert_eq!(code, 0, "{printed}");
    for expected_text in [dead.as_str(), joins.as_str(), "epoch 2", "no longer holds", "joins"] {
        assert!(printed.contains(expected_text), "no {expected_text} in {printed}");
    }
    strongroom.audit_and_stop();
}

#[test]
fn a_quarantined_signer_loses_its_share_at_a_refresh() {
    let (mut strongroom, payment, key) = start();
    let attacker = strongroom.signers[0].id.clone();
    let officer = strongroom.staff.security_officer();
    let reason = json!({"reason": "its machine was stolen"});
    // An initiator can't quarantine a signer, but an officer can do it alone.
    let path = format!("/signers/{attacker}/quarantine");
    strongroom.staff.initiator().post(&path, &reason).refused();
    officer.post(&path, &reason).ok();
    let signers = strongroom.staff.initiator().get("/signers").ok();
    let shown = signers["data"]
        .as_array()
        .unwrap()
        .iter()
        .find(|signer| signer["signer"] == attacker.as_str());
    let shown = shown.unwrap();
    assert_eq!(text(shown, "quarantined_reason"), "its machine was stolen");
    assert_eq!(text(shown, "quarantined_by"), strongroom.staff.institution.officer.id);
    assert_eq!(shown["keys"], json!([key.id]));
    // The quarantined signer still responds, but isn't asked to sign.
    assert!(!strongroom.withdraw_and_list_signers(&payment).contains(&attacker));
    // No new key can include it.
    let keys = json!({"protocol": "frost-secp256k1-tr/1", "threshold": 2,
        "participants": strongroom.staff.signers.iter().take(3).collect::<Vec<_>>()});
    let refused = strongroom.staff.initiator().post("/keys", &keys);
    assert_eq!(refused.refused(), "signer_quarantined");
    let path = format!("/keys/{}/changes", key.id);
    let refused = strongroom.staff.initiator().post(&path, &json!({}));
    assert_eq!(refused.refused(), "signer_quarantined");

    key.change(&json!({"dropped": [attacker.clone()]}));
    assert_eq!(key.participants().len(), 2);
    strongroom.withdraw(&payment);
    // The quarantined signer is honest, so it destroys its old share once a checkpoint includes the
    // change.
    let started = Instant::now();
    while !key.shares(&strongroom.signers[0]).is_empty() {
        assert!(started.elapsed() < TIMEOUT, "{:?}", key.shares(&strongroom.signers[0]));
        std::thread::sleep(Duration::from_millis(100));
    }
    let log = strongroom.log_file().display().to_string();
    let (code, printed) =
        strongroom.staff.replay(&["explain", &format!("signer-{attacker}"), &log]);
    assert_eq!(code, 0, "{printed}");
    let held = format!("participants of key {} of wallet {}", key.id, payment.custody.wallet);
    for expected_text in ["its machine was stolen", "quarantined", &held] {
        assert!(printed.contains(expected_text), "no {expected_text} in {printed}");
    }
    strongroom.audit_and_stop();
}
