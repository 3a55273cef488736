//! A thief's copies of share files from before a refresh. Any two shares of one epoch give the key,
//! but an old and a current one don't. A signer with an old file in place of its own doesn't sign.

use super::House;
use crate::spine::{Opened, shares};
use k256::elliptic_curve::{PrimeField as _, sec1::ToEncodedPoint as _};
use k256::{ProjectivePoint, Scalar};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use strongroom_sandbox::deployment::SignerProcess;
use strongroom_sandbox::journey::{FINAL, TIMEOUT, text};

/// Combines two shares by Shamir's scheme (interpolation at 0) and returns x of the public key.
fn key_of(shares: [&Opened; 2]) -> Vec<u8> {
    let number = |opened: &Opened| Scalar::from(u64::from(opened.holder));
    let share = |opened: &Opened| {
        let bytes: [u8; 32] = opened.share.as_slice().try_into().unwrap();
        Scalar::from_repr(bytes.into()).unwrap()
    };
    let [first, second] = shares;
    let x1 = number(first);
    let x2 = number(second);
    let l1 = x2 * (x2 - x1).invert().unwrap();
    let l2 = x1 * (x1 - x2).invert().unwrap();
    let secret = share(first) * l1 + share(second) * l2;
    let point = (ProjectivePoint::GENERATOR * secret).to_affine().to_encoded_point(true);
    point.as_bytes()[1..].to_vec()
}

fn path(signer: &SignerProcess, key: &str, epoch: u64) -> PathBuf {
    signer.data.join(format!("share-{key}-{epoch}.sealed"))
}

/// A signer's share of an epoch, decrypted with the signer's passphrase.
fn opened(signer: &SignerProcess, file: &Path) -> Opened {
    let opened = shares(signer).into_iter().find(|share| share.file == file);
    opened.unwrap_or_else(|| panic!("no {}", file.display()))
}

#[test]
fn a_share_file_from_before_a_refresh_is_useless() {
    let mut house = House::furnished();
    let key = house.custody.key.clone();
    let public = hex::decode(text(&house.key(), "public_key")).unwrap()[1..].to_vec();
    let old: Vec<Vec<u8>> = (0..3)
        .map(|signer| fs::read(path(&house.strongroom.signers[signer], &key, 1)).unwrap())
        .collect();
    // Before the refresh, the files of two signers give the key.
    let share = |house: &House, signer: usize, epoch: u64| {
        let signer = &house.strongroom.signers[signer];
        opened(signer, &path(signer, &key, epoch))
    };
    let first = share(&house, 0, 1);
    assert_eq!(key_of([&first, &share(&house, 1, 1)]), public);

    let thief = house.strongroom.signers[0].id.clone();
    let officer = house.strongroom.desk.client(&house.strongroom.desk.institution.officer);
    let reason = json!({"reason": "its disk was copied"});
    officer.post(&format!("/signers/{thief}/quarantine"), &reason).ok();
    assert_eq!(house.change(&json!({"dropped": [thief]})), 2);
    house.pay();
    old_shares_are_destroyed(&house);
    let second = share(&house, 1, 2);
    let third = share(&house, 2, 2);
    assert_eq!(key_of([&second, &third]), public, "the shares of now are the key");
    for current in [&second, &third] {
        assert_ne!(key_of([&first, current]), public, "t shares, one of them of before");
    }

    // Old files are copied back, both to the dropped signer and to a current holder. Neither signs
    // with them.
    let now = fs::read(path(&house.strongroom.signers[1], &key, 2)).unwrap();
    for signer in [0, 1] {
        house.strongroom.signers[signer].kill();
        fs::write(path(&house.strongroom.signers[signer], &key, 1), &old[signer]).unwrap();
    }
    fs::write(path(&house.strongroom.signers[1], &key, 2), &old[1]).unwrap();
    house.strongroom.signers[0].start();
    house.strongroom.signers[1].start();
    let (transfer, proposal) = house.strongroom.desk.ask(&house.payment());
    house.strongroom.desk.approve(&proposal);
    let story = format!("/transactions/{transfer}");
    let holder = house.strongroom.signers[1].id.clone();
    let waiting = house.strongroom.desk.initiator().wait(&story, TIMEOUT, |story| {
        story["transaction"]["waiting"]
            .as_str()
            .is_some_and(|why| why.contains("can't use this signer's key share"))
    });
    assert!(text(&waiting["transaction"], "waiting").contains(&holder), "{waiting}");
    let attempts = waiting["attempts"].as_array().unwrap();
    assert!(attempts.iter().all(|attempt| attempt["raw"].is_null()), "{waiting}");

    // With its own file the holder signs, and the old file is destroyed.
    house.strongroom.signers[1].kill();
    fs::write(path(&house.strongroom.signers[1], &key, 2), now).unwrap();
    house.strongroom.signers[1].start();
    house.strongroom.desk.wait_for(&transfer, &["broadcast", "confirmed"]);
    house.strongroom.networks.mine(house.custody.network, FINAL);
    house.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    old_shares_are_destroyed(&house);
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

/// Waits until no signer has a share file from before the refresh.
fn old_shares_are_destroyed(house: &House) {
    let started = Instant::now();
    let have = || (0..3).map(|signer| house.shares(signer)).collect::<Vec<_>>();
    while have() != [vec![], vec![2], vec![2]] {
        assert!(started.elapsed() < TIMEOUT, "{:?}", have());
        std::thread::sleep(Duration::from_millis(100));
    }
}
