//! The pool is two signers whose HSMs have the same key, so that either can sign alone. Here one
//! signer's HSM or process fails in many ways, and the other must sign meanwhile. Then the first is
//! repaired, and must sign when the other fails.
//!
//! The key was created in the HSM of signer [`CREATOR`], and copied to that of signer [`COPY`]. The
//! HSMs are SoftHSM tokens, which are directories. To unplug one, a test moves its directory away.

use std::fs;
use std::path::{Path, PathBuf};

use strongroom_api_types::TransferState;
use strongroom_harness::hsm_hang::Hang;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::Withdrawal;

use super::pool::{COPY, CREATOR, pays_by, prepare_pool, token};

/// The token's files that contain keys.
fn objects(token: &Path) -> Vec<PathBuf> {
    let mut objects: Vec<_> = token
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| {
            path.extension().is_some_and(|extension| extension == "object")
                && !path.ends_with("token.object")
        })
        .collect();
    objects.sort();
    objects
}

#[derive(Clone, Copy, PartialEq)]
enum Corruption {
    Deleted,
    CutInHalf,
}

/// Corrupts the key's files in the copy, whose token still responds, and then repairs them.
fn pays_while_key_files_are_corrupt(
    strongroom: &mut Deployment,
    payment: &Withdrawal,
    corruption: Corruption,
) {
    let files = objects(&token(strongroom, COPY));
    let whole: Vec<_> = files.iter().map(|path| (path, fs::read(path).unwrap())).collect();
    assert!(!whole.is_empty());
    for (path, bytes) in &whole {
        match corruption {
            Corruption::Deleted => fs::remove_file(path).unwrap(),
            Corruption::CutInHalf => fs::write(path, &bytes[..bytes.len() / 2]).unwrap(),
        }
    }
    if corruption == Corruption::CutInHalf {
        // SoftHSM reads a changed file only when it is initialized, so the corruption needs a
        // restart. The repair below needs none, because a signer that can't find its key
        // initializes SoftHSM again.
        strongroom.signers[COPY].kill();
        strongroom.signers[COPY].start();
    }
    pays_by(strongroom, payment, CREATOR);
    for (path, bytes) in &whole {
        fs::write(path, bytes).unwrap();
    }
    let creator = token(strongroom, CREATOR);
    let away = strongroom.signers[CREATOR].directory.join("away");
    fs::rename(&creator, &away).unwrap();
    pays_by(strongroom, payment, COPY);
    fs::rename(&away, &creator).unwrap();
}

#[test]
#[ignore = "slow"]
fn if_one_member_of_a_pool_fails_the_other_pays() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = prepare_pool(&mut strongroom);
    pays_by(&strongroom, &payment, CREATOR);

    // Each is unplugged in turn. The one that pays was unplugged before, so it must have recovered.
    for (failing, paying) in [(CREATOR, COPY), (COPY, CREATOR), (CREATOR, COPY)] {
        let there = token(&strongroom, failing);
        let away = strongroom.signers[failing].directory.join("away");
        fs::rename(&there, &away).unwrap();
        pays_by(&strongroom, &payment, paying);
        fs::rename(&away, &there).unwrap();
    }

    for corruption in [Corruption::Deleted, Corruption::CutInHalf] {
        pays_while_key_files_are_corrupt(&mut strongroom, &payment, corruption);
    }

    // A call into the HSM's library hangs.
    let hang = Hang::begin(&token(&strongroom, CREATOR));
    pays_by(&strongroom, &payment, COPY);
    drop(hang);

    // A signer that starts meanwhile is up, and can sign when the calls return.
    let hang = Hang::begin(&token(&strongroom, CREATOR));
    strongroom.signers[CREATOR].kill();
    strongroom.signers[CREATOR].start();
    pays_by(&strongroom, &payment, COPY);
    drop(hang);
    strongroom.signers[COPY].kill();
    pays_by(&strongroom, &payment, CREATOR);
    strongroom.signers[COPY].start();

    // The process with the token is stopped, continued, and killed.
    strongroom.signers[COPY].signal("STOP");
    pays_by(&strongroom, &payment, CREATOR);
    strongroom.signers[COPY].signal("CONT");
    strongroom.signers[CREATOR].kill();
    pays_by(&strongroom, &payment, COPY);
    strongroom.signers[CREATOR].start();
    strongroom.audit();
}

#[test]
fn no_payment_is_lost_while_members_of_a_pool_fail_in_turn() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = prepare_pool(&mut strongroom);
    let staff = &strongroom.staff;
    let mut transfers = Vec::new();
    let faults = [None, Some(CREATOR), None, Some(COPY), Some(CREATOR), None];
    for failing in faults {
        let moved = failing.map(|failing| {
            let there = token(&strongroom, failing);
            let away = strongroom.signers[failing].directory.join("away");
            (there, away)
        });
        // Some payments are in progress when the token is removed, others when it is back.
        let first = staff.start_withdrawal(&payment);
        if let Some((there, away)) = &moved {
            fs::rename(there, away).unwrap();
        }
        let second = staff.start_withdrawal(&payment);
        staff.await_state(&first, &[TransferState::Broadcast, TransferState::Confirmed]);
        if let Some((there, away)) = &moved {
            fs::rename(away, there).unwrap();
        }
        transfers.extend([first, second]);
    }
    for transfer in &transfers {
        strongroom.settle(super::pool::NETWORK, transfer);
    }
    strongroom.audit();
}
