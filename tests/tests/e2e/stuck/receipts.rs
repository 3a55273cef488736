//! Solana: transactions that expire are followed by others, of which one at most can pay, because all of them create
//! the same account on the chain, which can exist only once: the transfer's *receipt*.

use strongroom_domain::Network;
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::{amounts, text};

use super::{Desk, fee};

/// More blocks than a transaction is valid for.
const EXPIRED: u32 = 151;

#[test]
fn an_expired_solana_payment_is_made_again_unless_cancelled() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::SOLANA_DEVNET;
    let mut desk = Desk::found(root.path(), Networks::with_solana(), network, 1);
    let (_, amount, cap) = amounts(network);
    // The first payment goes to the last destination, the second to the one before.
    let destinations = desk.destinations.clone();
    let received =
        |desk: &Desk, at: usize| desk.strongroom.networks.solana().balance(&destinations[at]);

    // It waits, because others offer ten times as much.
    let transfer = desk.pay(cap);
    let first = desk.attempt(&transfer, 1, "broadcast_at");
    desk.strongroom.networks.solana().set_price(1_000_000);
    desk.strongroom.networks.mine(network, EXPIRED);
    assert_eq!(received(&desk, 3), 0);
    let second = desk.attempt(&transfer, 2, "broadcast_at");
    let offered = |attempt| text(attempt, "fee").parse::<u128>().unwrap();
    assert!(offered(&second) > offered(&first));
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert!(fee(&story) >= offered(&second));
    assert_eq!(received(&desk, 3), amount / 10, "paid once");

    // Abandoned: only the receipt is created.
    let before = desk.strongroom.desk.available(&desk.custody.account);
    let transfer = desk.pay(cap);
    desk.attempt(&transfer, 1, "broadcast_at");
    desk.strongroom.networks.solana().set_price(100_000_000);
    desk.abandon(&transfer);
    let cancelled = desk.attempt(&transfer, 2, "broadcast_at");
    assert_eq!(cancelled["purpose"], "cancellation");
    desk.mine_until_settled();
    let story = desk.strongroom.desk.wait_for(&transfer, &["abandoned"]);
    let left = desk.strongroom.desk.available(&desk.custody.account);
    assert_eq!(left, before - fee(&story));
    assert_eq!(received(&desk, 2), 0);
    desk.audit();
}
