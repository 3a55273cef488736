//! After a restart, the `Transfers` job finds all open transfers in the log. These tests give it no
//! signers or nodes, so each transfer waits, the job reports why, and nothing is appended.

use std::sync::Arc;
use std::time::Duration;
use strongroom_commands::deadlines::Deadlines;
use strongroom_commands::signers::SignerCallError;
use strongroom_commands::transfer::{TransferSettings, Transfers};
use strongroom_commands::worker::{Job as _, Worker};
use strongroom_commands::{Bus, ChainNodes, reasons};
use strongroom_commands_testkit::{BusExt as _, initialized_bus, unreachable_signers};
use strongroom_domain::protocol::SignerRequest;
use strongroom_domain::{Network, Reason, SignerId, TransferId};
use strongroom_domain_testkit::names::clock;

const ETH: Network = Network::ETHEREUM_DEV;

fn start(bus: &Bus) -> Worker {
    let mut worker = Worker::new(bus);
    let nodes = Arc::new(ChainNodes::new());
    let (signers, checkpoints) = unreachable_signers(bus);
    worker.start(Transfers::new(
        bus.clone(),
        signers,
        checkpoints,
        nodes,
        TransferSettings::default(),
    ));
    worker
}

/// Polls until the job reports that `transfer` is waiting, and returns the reason.
async fn reason(worker: &Worker, transfer: TransferId) -> Reason {
    loop {
        match worker.handle().waiting(Transfers::NAME, transfer) {
            Some(waiting) => return waiting.reason,
            None => tokio::time::sleep(Duration::from_millis(1)).await,
        }
    }
}

/// It also accepts new transfers.
#[tokio::test]
async fn the_job_continues_old_transfers_after_a_restart() {
    let bus = initialized_bus().await;
    let wallet = bus.funded_wallet(ETH, &[1_000]).await;
    let before = bus.withdraw(&wallet, 10, 5).await;
    let reopened = Bus::open(bus.log(), clock).await.unwrap();
    assert_eq!(reopened.log().head(), bus.log().head());
    let worker = start(&bus);
    let missing = reasons::node_not_configured(ETH);
    assert_eq!(reason(&worker, before).await, missing);
    let after = bus.withdraw(&wallet, 10, 5).await;
    assert_eq!(reason(&worker, after).await, missing);
    assert_eq!(worker.handle().all_waiting().len(), 2);
    let head = bus.log().head();
    worker.stop().await;
    let worker = start(&bus);
    assert_eq!(reason(&worker, before).await, missing);
    assert_eq!(reason(&worker, after).await, missing);
    assert_eq!(bus.log().head(), head);
}

#[tokio::test]
async fn a_waiting_transfer_expires_with_its_approval() {
    let bus = initialized_bus().await;
    let wallet = bus.funded_wallet(ETH, &[1_000]).await;
    let intent = wallet.intent(10, 5);
    let transfer = intent.transfer;
    // The approvals must come first, even on a busy machine.
    let expires_at = bus.now().plus_seconds(5);
    let proposal = bus.request_withdrawal(intent, expires_at).await;
    bus.approve(proposal).await;
    let mut worker = start(&bus);
    worker.start(Deadlines::new(bus.clone(), Box::new(|_| Ok(()))));
    while bus.state_of(transfer) != "expired" {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    while worker.handle().waiting(Transfers::NAME, transfer).is_some() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let free = bus.read(|state| {
        assert!(state.open_transfers.is_empty());
        let account = state.accounts[&wallet.account].active().unwrap();
        account.holds.is_empty()
    });
    assert!(free, "its hold is voided");
}

#[tokio::test]
async fn a_signer_without_an_address_is_not_asked() {
    let bus = initialized_bus().await;
    let signer = SignerId(uuid::Uuid::now_v7());
    let reply = unreachable_signers(&bus).0.request(signer, &SignerRequest::Status, 0).await;
    assert_eq!(reply, Err(SignerCallError::Unknown { signer }));
}
