//! A compromised server forges, alters or replays an order that a backend's service account signs.

use strongroom_domain::protocol::LogEntry;
use strongroom_domain::signed_order::{Order, SignedOrder};
use strongroom_domain::{Amount, Command, LogId, Network, ProposalId};
use strongroom_domain_testkit::{
    TestLedger, institution::no_signature, names::clock, signed_orders::signed_for,
};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};
use uuid::Uuid;

use super::catalog::{Attack, attack};
use super::cluster::Cluster;
use super::entries::{ForgeEntries, entries_since, run_log_attacks_on};
use super::forgery::Forgery as _;

fn genuine(ledger: &TestLedger, wallet: &TestWallet) -> SignedOrder {
    ledger.sign_order(ledger.withdrawal_order(wallet.intent()), ProposalId(Uuid::now_v7()))
}

/// Writes the command that `forge` makes of a genuine order, with that order's events.
fn force_order(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    forge: fn(SignedOrder) -> Command,
) -> Vec<LogEntry> {
    let (before, signed) = (ledger.head(), genuine(ledger, wallet));
    let events = ledger.decide(Command::PlaceSignedOrder(signed.clone()));
    ledger.force(forge(signed), events);
    entries_since(ledger, before)
}

fn forged_orders() -> Vec<Attack<ForgeEntries>> {
    vec![
        attack!("an order with a blank signature", Stops(OrderSignature), |ledger, wallet| {
            force_order(ledger, wallet, |signed| {
                Command::PlaceSignedOrder(SignedOrder { signature: no_signature(), ..signed })
            })
        }),
        attack!("an unsigned order recorded as signed", Stops(LogUnlawful), |ledger, wallet| {
            force_order(ledger, wallet, |signed| {
                Command::PlaceSignedOrder(signed).without_order_signature()
            })
        }),
        attack!("a signed order with another amount", Stops(OrderSignature), |ledger, wallet| {
            force_order(ledger, wallet, |mut signed| {
                let Order::Withdrawal { intent, .. } = &mut signed.order else { panic!() };
                intent.amount = Amount::new(intent.amount.units() + 1);
                Command::PlaceSignedOrder(signed)
            })
        }),
        attack!("an order signed for another log", Stops(OrderSignature), |ledger, wallet| {
            force_order(ledger, wallet, |signed| {
                Command::PlaceSignedOrder(signed_for(LogId(Uuid::now_v7()), signed))
            })
        }),
        attack!("a signed order placed twice", Stops(ExternalIdConflict), |ledger, wallet| {
            let (before, command) =
                (ledger.head(), Command::PlaceSignedOrder(genuine(ledger, wallet)));
            let events = ledger.decide(command.clone());
            ledger.run(command.clone());
            ledger.force(command, events);
            entries_since(ledger, before)
        }),
    ]
}

#[test]
fn signers_stop_at_a_forged_altered_or_replayed_order() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.ledger.enroll_backend();
    run_log_attacks_on(cluster, &wallet, forged_orders());
}
