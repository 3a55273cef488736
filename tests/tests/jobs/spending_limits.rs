//! What the `transfers` job does when a signer's spending limit doesn't allow a withdrawal.

use super::cluster::{SignerCluster, proven_epoch};
use super::faults::FaultyLog;
use super::nodes::{CoreNode, LITECOIN};
use super::signers::NewSigner;
use super::transfers::{Node, pay};
use super::{advance, clock, simulate, until};
use std::sync::Arc;
use std::time::Duration;
use strongroom_commands::worker::{Worker, WorkerHandle};
use strongroom_commands::{Bus, reasons};
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::key::{CeremonyPlan, Protocol};
use strongroom_domain::{Command, KeyId, ProposalId, TransferId, governance::Role};
use strongroom_domain_testkit::names::INITIATOR;
use uuid::Uuid;

/// Running jobs, and a wallet that two of its signers sign for.
struct Payer {
    log: FaultyLog,
    bus: Bus,
    wallet: TestWallet,
    worker: Worker,
    _cluster: SignerCluster,
}

impl Payer {
    /// Starts `count` signers. The first has a limit of 200,000 base units.
    async fn start(count: usize) -> Self {
        let log = FaultyLog::new(&Arc::default());
        let chain = CoreNode::for_network(LITECOIN);
        let node = Node::start(&log, move |request| chain.respond(request)).await;
        let signers: Vec<_> =
            (1..=count).map(|number| NewSigner::create(&format!("signer {number}"))).collect();
        signers[0]
            .set_spending_limits(&format!("[spending_limits.{LITECOIN}]\nper_day = '0.002 LTC'"));
        let cluster = SignerCluster::with_signers(&log, signers, Vec::new()).await;
        let wallet = cluster.wallet(key_of_two(&cluster).await).await;
        cluster.bus.fund(&wallet, &[1_000_000; 3]).await;
        let log = log.reopen();
        let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
        let mut worker = Worker::new(&bus);
        let signers = pay(&cluster, LITECOIN, &node, &bus, &mut worker);
        until(&"connections", &worker.handle(), || signers.connected_signers().len() == count)
            .await;
        Self { log, bus, wallet, worker, _cluster: cluster }
    }

    /// Approves a withdrawal for 50 minutes.
    async fn withdraw(&self, amount: u128) -> TransferId {
        let intent = self.wallet.intent(amount, 50_000);
        let transfer = intent.transfer;
        let proposal =
            self.bus.request_withdrawal(intent, self.bus.now().plus_seconds(3_000)).await;
        self.bus.approve(proposal).await;
        transfer
    }

    async fn confirmed(&self, transfer: TransferId) {
        let is_confirmed = || self.bus.state_of(transfer) == "confirmed";
        until(&transfer, &self.worker.handle(), is_confirmed).await;
    }
}

/// Has all signers generate a key with a threshold of 2.
async fn key_of_two(cluster: &SignerCluster) -> KeyId {
    let (bus, key, proposal) = (&cluster.bus, KeyId(Uuid::now_v7()), ProposalId(Uuid::now_v7()));
    let (protocol, participants) = (Protocol::FrostSecp256k1Tr, cluster.signers());
    let plan = CeremonyPlan { key, protocol, threshold: 2, participants, waivers: [].into() };
    let (cosigners, expires_at) = (Vec::new(), bus.now().plus_seconds(600));
    bus.run(Command::RequestKey { proposal, plan, cosigners, initiator: INITIATOR, expires_at })
        .await;
    bus.approve(proposal).await;
    let mut worker = Worker::new(bus);
    cluster.start(bus, &mut worker);
    until(&"the key", &worker.handle(), || proven_epoch(bus, key) == Some(1)).await;
    key
}

/// Returns the role and the number of waiting items of each alert about spending limits.
fn limit_alerts(worker: &WorkerHandle) -> Vec<(Role, usize)> {
    let alerts = worker.alerts().into_values();
    let alerts = alerts.filter(|open| open.reason.code() == reasons::spending_limit_reached::CODE);
    alerts.map(|open| (open.alert.role, open.items)).collect()
}

#[test]
fn a_refused_withdrawal_waits_with_one_alert_until_the_limit_has_room() {
    simulate(async {
        let payer = Payer::start(2).await;
        let handle = payer.worker.handle();
        payer.confirmed(payer.withdraw(100_000).await).await;
        advance(Duration::from_mins(23 * 60 + 30)).await;
        // A signer's status that was in flight during the jump holds the log's clock back until the next.
        let caught_up = clock().plus_seconds(60);
        until(&"the log's clock", &handle, || payer.bus.now() >= caught_up).await;
        let refused = payer.withdraw(100_000).await;
        // The items are the signer and the transfer.
        until(&"the alert", &handle, || limit_alerts(&handle) == [(Role::SecurityOfficer, 2)])
            .await;
        payer.confirmed(payer.withdraw(10_000).await).await;
        assert_eq!(payer.bus.state_of(refused), "signing");
        advance(Duration::from_mins(30)).await;
        payer.confirmed(refused).await;
        payer.log.assert_counts(&[("transfer.attempt_authorized", 3)]).await;
        advance(Duration::from_hours(1)).await;
        until(&"the alert's end", &handle, || limit_alerts(&handle).is_empty()).await;
    });
}

#[test]
fn a_refusal_raises_the_alert_even_if_other_signers_sign() {
    simulate(async {
        let payer = Payer::start(3).await;
        let handle = payer.worker.handle();
        payer.confirmed(payer.withdraw(250_000).await).await;
        until(&"the alert", &handle, || limit_alerts(&handle) == [(Role::SecurityOfficer, 1)])
            .await;
        payer.log.assert_counts(&[("transfer.attempt_authorized", 2)]).await;
    });
}
