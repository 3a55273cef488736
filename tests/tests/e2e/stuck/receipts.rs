//! Solana: expired transactions are followed by new ones. At most one can pay, because they all
//! create the same on-chain account, the transfer's *receipt*, which can exist only once.

use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Networks, fee_paid};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, FINALIZED_DEPTH, text};

use super::start;

/// More blocks than a transaction is valid for.
const EXPIRED: u32 = 151;

#[test]
#[ignore = "slow"]
fn an_expired_solana_payment_is_made_again_unless_canceled() {
    let network = Network::SOLANA_DEVNET;
    let (strongroom, payments) = start(Networks::with_solana(), network, 1);
    let desk = &strongroom.desk;
    let received = |at: usize| strongroom.networks.solana().balance(&payments[at].destination);

    // It waits, because others offer ten times as much.
    let transfer = desk.start_withdrawal(&payments[0]);
    let first = desk.await_attempt(&transfer, 1, "broadcast_at");
    strongroom.networks.solana().set_price(1_000_000);
    strongroom.networks.mine(network, EXPIRED);
    assert_eq!(received(0), 0);
    let second = desk.await_attempt(&transfer, 2, "broadcast_at");
    let offered = |attempt| text(attempt, "fee").parse::<u128>().unwrap();
    assert!(offered(&second) > offered(&first));
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let story = desk.wait_for(&transfer, &["confirmed"]);
    assert!(fee_paid(&story) >= offered(&second));
    assert_eq!(received(0), payments[0].amount, "paid once");

    // Canceled: only the receipt is created.
    let before = desk.available(&payments[0].custody.account);
    let transfer = desk.start_withdrawal(&payments[1]);
    desk.await_attempt(&transfer, 1, "broadcast_at");
    strongroom.networks.solana().set_price(100_000_000);
    desk.cancel_stuck(&transfer);
    let canceled = desk.await_attempt(&transfer, 2, "broadcast_at");
    assert_eq!(canceled["purpose"], "cancellation");
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    let story = desk.wait_for(&transfer, &["canceled_on_chain"]);
    let left = desk.available(&payments[0].custody.account);
    assert_eq!(left, before - fee_paid(&story));
    assert_eq!(received(1), 0);
    strongroom.audit();
}
