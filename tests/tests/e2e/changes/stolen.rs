//! Tests that share files which an attacker copied before a refresh are useless after it.
//!
//! Any two shares of one *epoch* (generation of shares) reconstruct the key, but an old and a
//! current share don't. A signer whose file was replaced by an old one doesn't sign.

use super::{ThresholdKey, start};
use k256::elliptic_curve::{PrimeField as _, sec1::ToEncodedPoint as _};
use k256::{ProjectivePoint, Scalar};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, SignerProcess};
use strongroom_sandbox::journey::{TIMEOUT, text};
use strongroom_sandbox::reasons::state_reason;
use strongroom_signer_testkit::shares::{Opened, open_shares};

/// Combines two Shamir shares (interpolation at 0) and returns the x coordinate of the public key.
fn key_of(shares: [&Opened; 2]) -> Vec<u8> {
    let number = |opened: &Opened| Scalar::from(u64::from(opened.participant));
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
    let shares = open_shares(&signer.id, &signer.data, &signer.directory.join("passphrase"));
    let opened = shares.into_iter().find(|share| share.file == file);
    opened.unwrap_or_else(|| panic!("no {}", file.display()))
}

#[test]
#[ignore = "slow"]
fn a_share_file_from_before_a_refresh_is_useless() {
    let (mut strongroom, payment, key) = start();
    let public = hex::decode(text(&key.details(), "public_key")).unwrap()[1..].to_vec();
    let old: Vec<Vec<u8>> = (0..3)
        .map(|signer| fs::read(path(&strongroom.signers[signer], &key.id, 1)).unwrap())
        .collect();
    // Before the refresh, the files of two signers reconstruct the key.
    let share = |strongroom: &Deployment, signer: usize, epoch: u64| {
        let signer = &strongroom.signers[signer];
        opened(signer, &path(signer, &key.id, epoch))
    };
    let first = share(&strongroom, 0, 1);
    assert_eq!(key_of([&first, &share(&strongroom, 1, 1)]), public);

    let attacker = strongroom.signers[0].id.clone();
    let officer = strongroom.staff.security_officer();
    let reason = json!({"reason": "its disk was copied"});
    officer.post(&format!("/signers/{attacker}/quarantine"), &reason).ok();
    assert_eq!(key.change(&json!({"dropped": [attacker]})), 2);
    strongroom.withdraw(&payment);
    old_shares_are_destroyed(&strongroom, &key);
    let second = share(&strongroom, 1, 2);
    let third = share(&strongroom, 2, 2);
    assert_eq!(key_of([&second, &third]), public, "the shares of now are the key");
    for current in [&second, &third] {
        assert_ne!(key_of([&first, current]), public, "t shares, one of them of before");
    }

    // Old files are copied back, both to the dropped signer and to a current participant. Neither
    // signs with them.
    let now = fs::read(path(&strongroom.signers[1], &key.id, 2)).unwrap();
    for signer in [0, 1] {
        strongroom.signers[signer].kill();
        fs::write(path(&strongroom.signers[signer], &key.id, 1), &old[signer]).unwrap();
    }
    fs::write(path(&strongroom.signers[1], &key.id, 2), &old[1]).unwrap();
    strongroom.signers[0].start();
    strongroom.signers[1].start();
    let transfer = strongroom.staff.start_withdrawal(&payment);
    let participant = strongroom.signers[1].id.clone();
    let waiting = strongroom.staff.await_reason(&transfer, "signer_share_unusable");
    let reason = state_reason(&waiting.transaction).unwrap();
    assert!(json!(reason.params).to_string().contains(&participant), "{reason:?}");
    assert!(waiting.attempts.iter().all(|attempt| attempt.raw.is_none()));

    // With its own file the participant signs, and the old file is destroyed.
    strongroom.signers[1].kill();
    fs::write(path(&strongroom.signers[1], &key.id, 2), now).unwrap();
    strongroom.signers[1].start();
    strongroom.settle(payment.custody.network, &transfer);
    old_shares_are_destroyed(&strongroom, &key);
    strongroom.audit_and_stop();
}

/// Waits until no signer has a share file from before the refresh.
fn old_shares_are_destroyed(strongroom: &Deployment, key: &ThresholdKey) {
    let started = Instant::now();
    let have = || (0..3).map(|signer| key.shares(&strongroom.signers[signer])).collect::<Vec<_>>();
    while have() != [vec![], vec![2], vec![2]] {
        assert!(started.elapsed() < TIMEOUT, "{:?}", have());
        std::thread::sleep(Duration::from_millis(100));
    }
}
