//! Refreshes the shares of a key, replaces a dead signer, and drops a quarantined one.
//!
//! A *refresh* gives all holders new shares of the same key, with which the old ones don't combine.
//! Every change of holders ends with one. Otherwise the share of a dropped holder would still be
//! valid.

use super::House;
use serde_json::json;
use std::time::{Duration, Instant};
use strongroom_sandbox::journey::{TIMEOUT, text};

#[test]
fn a_key_is_refreshed_and_a_new_signer_replaces_a_dead_one() {
    let mut house = House::furnished();
    let path = format!("/wallets/{}", house.custody.wallet);
    let addresses =
        |house: &House| house.strongroom.desk.initiator().get(&path).ok()["addresses"].clone();
    // The first payment gives the wallet its address for change.
    house.pay();
    let before = addresses(&house);
    assert_eq!(house.change(&json!({})), 2);
    house.pay();
    for signer in 0..3 {
        assert!(house.shares(signer).contains(&2), "{:?}", house.shares(signer));
    }

    // The change doesn't wait for the dead signer, and the new one gets its share.
    house.strongroom.signers[1].kill();
    let new = house.enrol(5);
    let dead = house.strongroom.signers[1].id.clone();
    let joins = house.strongroom.signers[new].id.clone();
    let epoch = house.change(&json!({"dropped": [dead.clone()], "joining": joins.clone()}));
    assert_eq!(house.shares(new), [epoch]);
    let holders = house.holders();
    assert!(holders.contains(&joins) && !holders.contains(&dead), "{holders:?}");
    // After it retires, the dead signer is no witness any more, so three of the other four are
    // enough.
    house.retire(&dead);
    // With another signer away, the new one must sign.
    house.strongroom.signers[0].kill();
    assert!(house.pay().contains(&joins));
    house.strongroom.signers[0].start();
    assert_eq!(addresses(&house), before, "the address stays");
    house.pay();
    let log = house.strongroom.log_file().display().to_string();
    let (code, told) =
        house.strongroom.desk.replay(&["explain", &format!("key-{}", house.custody.key), &log]);
    assert_eq!(code, 0, "{told}");
    for told_of in [dead.as_str(), joins.as_str(), "epoch 2", "no longer holds", "joins"] {
        assert!(told.contains(told_of), "no {told_of} in {told}");
    }
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

#[test]
fn a_quarantined_signer_loses_its_share_at_a_refresh() {
    let mut house = House::furnished();
    let thief = house.strongroom.signers[0].id.clone();
    let officer = house.strongroom.desk.client(&house.strongroom.desk.institution.officer);
    let reason = json!({"reason": "its machine was stolen"});
    // An initiator can't quarantine a signer, but an officer can do it alone.
    let path = format!("/signers/{thief}/quarantine");
    house.strongroom.desk.initiator().post(&path, &reason).refused();
    officer.post(&path, &reason).ok();
    let signers = house.strongroom.desk.initiator().get("/signers").ok();
    let shown = signers["items"]
        .as_array()
        .unwrap()
        .iter()
        .find(|signer| signer["signer"] == thief.as_str());
    let shown = shown.unwrap();
    assert_eq!(text(shown, "quarantined_reason"), "its machine was stolen");
    assert_eq!(text(shown, "quarantined_by"), house.strongroom.desk.institution.officer.id);
    assert_eq!(shown["keys"], json!([house.custody.key]));
    // The quarantined signer still answers, but isn't asked to sign.
    assert!(!house.pay().contains(&thief));
    // No new key can include it.
    let keys = json!({"protocol": "frost-secp256k1-tr/1", "threshold": 2,
        "participants": house.strongroom.desk.signers.iter().take(3).collect::<Vec<_>>()});
    let refused = house.strongroom.desk.initiator().post("/keys", &keys);
    assert_eq!(refused.refused(), "signer-quarantined");
    let path = format!("/keys/{}/changes", house.custody.key);
    let refused = house.strongroom.desk.initiator().post(&path, &json!({}));
    assert_eq!(refused.refused(), "signer-quarantined");

    house.change(&json!({"dropped": [thief.clone()]}));
    assert_eq!(house.holders().len(), 2);
    house.pay();
    // The quarantined signer is honest, so it destroys its old share once a checkpoint includes the
    // change.
    let started = Instant::now();
    while !house.shares(0).is_empty() {
        assert!(started.elapsed() < TIMEOUT, "{:?}", house.shares(0));
        std::thread::sleep(Duration::from_millis(100));
    }
    let log = house.strongroom.log_file().display().to_string();
    let (code, told) = house.strongroom.desk.replay(&["explain", &format!("signer-{thief}"), &log]);
    assert_eq!(code, 0, "{told}");
    let held = format!("holders of key {} of wallet {}", house.custody.key, house.custody.wallet);
    for told_of in ["its machine was stolen", "quarantined", &held] {
        assert!(told.contains(told_of), "no {told_of} in {told}");
    }
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}
