//! The demo scenarios of a compromised signer, a failed HSM, and an emergency halt. Each returns
//! the path of the console page that shows its result.

use std::fs;

use strongroom_api_types::responses::{Alert, EmergencyHalt, ListPage};
use strongroom_api_types::{FreezeRow, KeyProofState, KeyRow, SignerRow, TransferState};
use strongroom_commands::reasons;
use strongroom_domain::{FreezeId, key::KeyScheme};
use strongroom_sandbox::deployment::demo::{HSM_WALLET, SIGNERS};
use strongroom_sandbox::reasons::{involves, is_waiting_for};
use strongroom_sandbox::timeouts::wait_until;

use super::LTC_WITHDRAWAL;
use crate::stage::{AS_OFFICER, Order, Stage, short};

/// Where a signer's SoftHSM token is while it counts as failed.
const FAILED_HSM: &str = "failed-hsm";

/// Ends the incidents that the visitor or an interrupted scenario has left open.
pub(super) fn end_all(stage: &Stage<'_>) {
    for signer in SIGNERS {
        if stage.demo.root.join(signer).join(FAILED_HSM).exists() {
            stage.step("An HSM is still unplugged from earlier");
            repair_hsm(stage, signer);
        }
    }
    if !halts(stage).is_empty() {
        stage.step("The signers are still halted from earlier");
        lift_halts(stage);
    }
    let freezes = || stage.api.list::<FreezeRow>("/freezes?state=in_force");
    for freeze in freezes() {
        stage.step("A freeze is still in force from earlier");
        stage.run(&format!("strongroom freeze lift {}", short(&freeze.freeze)));
    }
    wait_until("the end of all freezes", || freezes().is_empty());
    for signer in stage.api.list::<SignerRow>("/signers") {
        if signer.quarantined_by.is_some() && !signer.retired {
            stage.step("A signer is still quarantined from earlier");
            release(stage, signer.label.expect("a label").as_str());
        }
    }
}

pub(super) fn compromised_signer(stage: &Stage<'_>) -> String {
    let ids = &stage.demo.staff.signers;
    let is_held_by = |key: &KeyRow, signer: usize| {
        key.participants.iter().any(|id| id.to_string() == ids[signer])
    };
    // The victim has no HSM. The first two signers replace each other from one run to the next.
    let paying_key = stage.demo.wallet(LTC_WITHDRAWAL.wallet).key_id;
    let victim = usize::from(!is_held_by(&stage.api.read(&format!("/keys/{paying_key}")), 0));
    let name = SIGNERS[victim];

    stage.step(&format!("An attacker has copied the disk of {name}, with its key shares"));
    stage.run("strongroom key list");
    stage.note("One security officer can quarantine it, without an approval.");
    stage.run(&format!(
        "strongroom signer quarantine {name} --reason \"Host breached\" {AS_OFFICER}"
    ));

    stage.step("Withdrawals continue");
    stage.deposit(LTC_WITHDRAWAL, "0.6 LTC");
    let signers = stage.pay(LTC_WITHDRAWAL);
    stage.check(
        !signers.contains(&name),
        &format!("Paid, and signed by {}.", signers.join(" and ")),
    );

    stage.step("Reshare each of its keys, so that the stolen shares become useless");
    let mut keys = stage.api.list::<KeyRow>("/keys?state=active");
    keys.retain(|key| key.protocol.scheme() == KeyScheme::Threshold && is_held_by(key, victim));
    // An interrupted run has already proposed the others.
    for key in keys.iter().filter(|key| key.change.is_none()) {
        let spare = (0..SIGNERS.len()).find(|signer| !is_held_by(key, *signer));
        let add = spare.map_or_default(|spare| format!(" --add {}", SIGNERS[spare]));
        stage.run(&format!("strongroom key reshare {} --remove {name}{add}", short(&key.key)));
    }
    stage.note("The two approval bots approve, and the other signers generate new shares.");
    let are_unchanged = keys.iter().all(|old| {
        let is_reshared =
            |key: &KeyRow| !is_held_by(key, victim) && key.proof == KeyProofState::Given;
        stage.api.wait_for(&format!("/keys/{}", old.key), is_reshared).public_key == old.public_key
    });
    stage.run("strongroom key list");
    stage.check(
        are_unchanged,
        &format!("{name} is in no active key. No address changed, and no funds moved."),
    );
    let signers = stage.pay(Order { amount: "0.05 LTC", ..LTC_WITHDRAWAL });
    stage.check(!signers.contains(&name), "Paid with the new shares.");

    if stage.api.list::<KeyRow>("/keys?state=retired").iter().any(|key| is_held_by(key, victim)) {
        stage
            .note("It keeps its share of a retired key, whose wallet only forwards late deposits.");
    }

    stage.step("Clean up");
    stage
        .note("The key custodians back up the new shares. An audit control lists the old backups.");
    stage.demo.back_up_shares();
    stage.note("You would retire a breached signer. The sandbox keeps it as the next run's spare.");
    release(stage, name);
    "/security/keys".to_owned()
}

fn release(stage: &Stage<'_>, label: &str) {
    stage.run(&format!("strongroom signer release {label:?}"));
    wait_until("the signer's release", || {
        let is_released = |row: &SignerRow| {
            row.label.as_ref().is_some_and(|own| own.as_str() == label)
                && row.quarantined_by.is_none()
        };
        stage.api.list::<SignerRow>("/signers").iter().any(is_released)
    });
}

pub(super) fn hsm_failure(stage: &Stage<'_>) -> String {
    let order = Order { amount: "1 ETH", wallet: HSM_WALLET, client: "Müller & Söhne" };
    stage.step("Two HSMs hold this wallet's key, and either can sign");
    stage.deposit(order, "2.1 ETH");
    stage.run(&format!("strongroom wallet show {HSM_WALLET:?}"));
    let signers = stage.pay(order);
    let failing = signers[0];
    stage.check(signers.len() == 1, &format!("Paid, and signed by the HSM of {failing}."));

    stage.step("That HSM fails");
    stage.note("These HSMs are SoftHSM tokens, so moving a directory unplugs one.");
    stage.run(&format!("mv {failing}/tokens {failing}/{FAILED_HSM}"));
    let other = stage.pay(order)[0];
    stage.check(other != failing, &format!("Paid by the HSM of {other}, without an operator."));
    stage.await_signer(failing, |signer| !signer.unusable.is_empty());
    stage.run("strongroom signer list");

    stage.step("It is repaired");
    repair_hsm(stage, failing);
    "/security".to_owned()
}

fn repair_hsm(stage: &Stage<'_>, signer: &str) {
    // SoftHSM may have created an empty directory in its place.
    drop(fs::remove_dir(stage.demo.root.join(signer).join("tokens")));
    stage.run(&format!("mv {signer}/{FAILED_HSM} {signer}/tokens"));
    stage.await_signer(signer, |signer| signer.unusable.is_empty());
    stage.check(true, &format!("{signer} is back in the pool, without a restart."));
}

pub(super) fn halt(stage: &Stage<'_>) -> String {
    stage.step("A withdrawal is approved, but not yet signed");
    stage.deposit(LTC_WITHDRAWAL, "0.6 LTC");
    let approved = stage.request(LTC_WITHDRAWAL, "--no-auto-sign");
    let pending = stage.follow(&approved, |row| row.state != TransferState::PendingScreening);
    stage.note("The two approval bots approve it.");
    stage.demo.staff.approve(&pending.approval_id.expect("an approval request").to_string());
    stage.await_state(&approved, TransferState::Approved);

    stage.step("A security officer suspects the server, and contacts each signer directly");
    // It fails if a signer on a busy host responds late. That signer then reads the halt in the log.
    stage
        .execute(&format!("strongroom halt --reason \"Suspected server compromise\" {AS_OFFICER}"));
    stage.demo.staff.await_alert(reasons::signers_halted::CODE);
    for signer in SIGNERS {
        stage.await_signer(signer, |signer| signer.halted);
    }
    let listed = stage.run("strongroom signer list");
    let is_first = stage.api.read::<ListPage<Alert>>("/alerts").data[0].job == "emergencies";
    stage.check(is_first && listed.contains("halted"), "The halt is the console's first alert.");

    stage.step("Nothing can be paid");
    stage.run(&format!("strongroom transaction sign {}", approved.name));
    let held =
        stage.follow(&approved, |row| is_waiting_for(row, reasons::emergency_halt_in_force::CODE));
    stage.run("strongroom transaction list --open");
    stage.run_refused(&stage.withdrawal_command(LTC_WITHDRAWAL, "order-").0);
    stage.check(
        held.txid.is_none(),
        "The approved withdrawal is unsigned, and a new one is refused.",
    );

    stage.step("The server is clean. Only a quorum can lift the halt");
    lift_halts(stage);
    stage.await_paid(&approved);
    stage.check(true, "The approved withdrawal has resumed, and is paid.");
    "/security".to_owned()
}

/// Returns the IDs of the halts in force.
fn halts(stage: &Stage<'_>) -> Vec<FreezeId> {
    stage.api.read::<Vec<EmergencyHalt>>("/halts").iter().map(|halt| halt.halt).collect()
}

fn lift_halts(stage: &Stage<'_>) {
    for halt in halts(stage) {
        stage.run(&format!("strongroom halt lift {} {AS_OFFICER}", short(&halt)));
    }
    stage.note("The two approval bots approve it.");
    wait_until("the end of the halt", || {
        let is_halt =
            |alert: &Alert| involves(&alert.unverified.reason, reasons::signers_halted::CODE);
        halts(stage).is_empty()
            && !stage.api.read::<ListPage<Alert>>("/alerts").data.iter().any(is_halt)
    });
}
