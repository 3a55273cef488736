//! Stopping a withdrawal on a suspicion, which only compliance officers may know about. It must be
//! indistinguishable from the *sample*: withdrawals without a finding that compliance officers
//! review anyway. Everything that the custody server knows is in its log, so if the log doesn't
//! reveal the suspicion, neither do the API, the console or the webhooks.
//!
//! `VaspServers::open` sets up an institution with the given LEI and client name, and `work` runs
//! its Travel Rule job.

use crate::{travel::signed, vasp::VaspServers};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, SECURITY_OFFICER},
    scenario::{self, HALF},
};
use strongroom_compliance::{cases::Cases, for_officers, travel::Holder};
use strongroom_domain::{
    Digest,
    screening::{Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
};
use strongroom_domain_testkit::names::{CLIENT, INITIATOR, clock};

/// Sets up a transfer that awaits compliance review, either on a suspicion or as part of the
/// sample.
async fn stopped(is_suspicious: bool) -> (VaspServers, ScreeningSubject) {
    let vasp =
        VaspServers::open("529900T8BM49AURSDO55", "Smith, Alice", scenario::unfunded()).await;
    if !is_suspicious {
        vasp.sample_all().await;
    }
    let transfer = vasp.pay("Jones, Bob", Holder::Payee).await;
    if is_suspicious {
        vasp.catch_up().await;
        vasp.custody.review(transfer.clone()).await.unwrap();
    }
    vasp.work().await;
    (vasp, transfer)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspicion_is_indistinguishable_from_the_sample() {
    let (suspicious, transfer) = stopped(true).await;
    let (sampled, _) = stopped(false).await;
    let waits = Some(ScreeningVerdict::Waiting(Party::Human));
    assert_eq!(suspicious.verdict(&transfer, &ScreeningCheck::TravelRule), waits);
    assert_eq!(suspicious.results().await, sampled.results().await);
    // Later findings don't clear it; two compliance officers do.
    suspicious.work().await;
    assert_eq!(suspicious.verdict(&transfer, &ScreeningCheck::TravelRule), waits);
    for check in [ScreeningCheck::TravelRule, ScreeningCheck::Ownership] {
        let record = suspicious
            .custody
            .read(|state| state.screenings[&transfer.id()].newest(&check).unwrap().record.unwrap());
        suspicious.clear(transfer.clone(), check, record).await;
    }
    suspicious.work().await;
    suspicious.execute().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_can_still_be_stopped_after_it_was_cleared() {
    let vasp =
        VaspServers::open("529900T8BM49AURSDO55", "Smith, Alice", scenario::unfunded()).await;
    let transfer = vasp.pay("Jones, Bob", Holder::Payee).await;
    vasp.work().await;
    assert_eq!(vasp.verdict(&transfer, &ScreeningCheck::TravelRule), Some(ScreeningVerdict::Clear));
    vasp.custody.review(transfer.clone()).await.unwrap();
    assert_eq!(
        vasp.verdict(&transfer, &ScreeningCheck::TravelRule),
        Some(ScreeningVerdict::Waiting(Party::Human))
    );
}

/// The ownership proof covers every withdrawal to the address, but doesn't override a suspicion.
#[tokio::test(flavor = "multi_thread")]
async fn a_payment_to_a_clients_own_address_can_be_stopped() {
    let vasp =
        VaspServers::open("529900T8BM49AURSDO55", "Smith, Alice", scenario::unfunded()).await;
    let transfer = vasp.pay("Smith, Alice", Holder::Client).await;
    let address = vasp.ledger.lock().await.destination(ETH);
    let own_address = (CLIENT, ETH.network, &address);
    let text = vasp.store().challenge(own_address).unwrap();
    let signature = signed(&vasp, 8, &text).await;
    vasp.store().prove(own_address, &signature).unwrap();
    vasp.work().await;
    // Compliance officers have cleared the other check, so nothing else can stop the withdrawal.
    vasp.clear(transfer.clone(), ScreeningCheck::TravelRule, Digest([6; 32])).await;
    vasp.catch_up().await;
    vasp.custody.review(transfer.clone()).await.unwrap();
    let waits = Some(ScreeningVerdict::Waiting(Party::Human));
    assert_eq!(vasp.verdict(&transfer, &ScreeningCheck::Ownership), waits);
    vasp.work().await;
    assert_eq!(vasp.verdict(&transfer, &ScreeningCheck::Ownership), waits);
}

/// A copy restored from a backup doesn't reflect later erasures.
#[tokio::test(flavor = "multi_thread")]
async fn the_whole_log_is_read_before_personal_data_is_used() {
    let vasp =
        VaspServers::open("529900T8BM49AURSDO55", "Smith, Alice", scenario::unfunded()).await;
    vasp.custody.catch_up().unwrap();
    let newest = vasp.ledger.lock().await.state.head.position;
    assert_eq!(vasp.custody.read(|state| state.head.position), newest);
}

/// Only compliance officers can resolve the deposit.
#[tokio::test(flavor = "multi_thread")]
async fn officers_see_a_deposit_that_a_check_refuses() {
    let vasp =
        VaspServers::open("529900T8BM49AURSDO55", "Smith, Alice", scenario::unfunded()).await;
    let from = "0x0000000000000000000000000000000000000011".parse().unwrap();
    let deposit = vasp.receive(&"5".repeat(64), HALF, &from).await;
    vasp.catch_up().await;
    let check = ScreeningCheck::TravelRule;
    let until = "2100-01-01T00:00:00.000000Z".parse().unwrap();
    vasp.custody
        .record_verdict(deposit.clone(), check.clone(), ScreeningVerdict::Refuse, None, until)
        .await
        .unwrap();
    let open = vasp.custody.read(|state| for_officers(state, &deposit, until));
    assert_eq!(open, [(check, None)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_about_a_case_need_the_role_compliance() {
    let vasp =
        VaspServers::open("529900T8BM49AURSDO55", "Smith, Alice", scenario::unfunded()).await;
    vasp.catch_up().await;
    let directory = tempfile::tempdir().unwrap();
    let letter = directory.path().join("letter.txt").display().to_string();
    std::fs::write(&letter, "a letter of the police").unwrap();
    let out = directory.path().join("export").display().to_string();
    // Each is assigned to a case, but only the initiator has the role.
    for user in [SECURITY_OFFICER, INITIATOR] {
        let cases = Cases { store: vasp.store(), user, now: clock() };
        let case = cases.open(CLIENT, "pays in circles").unwrap().to_string();
        for command in [
            ["case", "attach", &case, &letter].as_slice(),
            &["case", "export", &case, "--out", &out],
        ] {
            let (code, output) =
                vasp.run(&[command, &["--user", &user.to_string()]].concat()).await;
            assert_eq!(code == 0, user == INITIATOR, "{output}");
            assert_eq!(output.contains("role_missing"), user == SECURITY_OFFICER, "{output}");
        }
    }
}
