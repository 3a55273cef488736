//! Payments on networks whose nodes replace no transaction by a dearer one. A transaction that gets into no block
//! expires, and only then another follows. Cardano's spend the same UTXOs, so at most one takes effect. Of Tron's both
//! could, so signers sign the next only when all before it have expired by their own clock.

use strongroom_domain::Network;
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::{amounts, text};

use super::{Desk, fee};

/// Longer than a transaction is valid, in seconds.
const EXPIRED_ON_TRON: u32 = 3_700;
const EXPIRED_ON_CARDANO: u32 = 3 * 3_600;

/// The test node's clock is three hours behind. So for signers each of its transactions has expired long ago, and they
/// sign the next without waiting.
#[test]
fn an_expired_payment_is_made_again_unless_it_is_abandoned() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::TRON_NILE;
    let mut desk = Desk::found(root.path(), Networks::with_tron(), network, 1);
    let (_, amount, cap) = amounts(network);
    // The first payment goes to the last destination, the second to the one before.
    let destinations = desk.destinations.clone();
    let received =
        |desk: &Desk, at: usize| desk.strongroom.networks.tron().balance(&destinations[at]);
    let expire = |desk: &Desk| {
        desk.strongroom.networks.tron().halt(EXPIRED_ON_TRON);
        desk.mine();
    };

    desk.strongroom.networks.tron().hold(true);
    let transfer = desk.pay(cap);
    desk.attempt(&transfer, 1, "broadcast_at");
    expire(&desk);
    desk.attempt(&transfer, 2, "broadcast_at");
    desk.strongroom.networks.tron().hold(false);
    desk.mine();
    desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(received(&desk, 3), amount / 10, "paid once");

    let before = desk.strongroom.desk.available(&desk.custody.account);
    desk.strongroom.networks.tron().hold(true);
    let transfer = desk.pay(cap);
    desk.attempt(&transfer, 1, "broadcast_at");
    desk.abandon(&transfer);
    desk.waits_for(&transfer, "no final block is later");
    expire(&desk);
    desk.strongroom.desk.wait_for(&transfer, &["failed"]);
    desk.strongroom.networks.tron().hold(false);
    desk.mine();
    assert_eq!(desk.strongroom.desk.available(&desk.custody.account), before, "it cost nothing");
    assert_eq!(received(&desk, 2), 0);
    desk.audit();
}

#[test]
fn a_cancelled_cardano_payment_spends_its_utxos() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::CARDANO_PREPROD;
    let mut desk = Desk::found(root.path(), Networks::with_cardano(), network, 2);
    let (_, amount, cap) = amounts(network);
    // The first payment goes to the last destination, the second to the one before.
    let destinations = desk.destinations.clone();
    let received = |desk: &Desk, at: usize| {
        desk.strongroom.networks.cardano().balance(&destinations[at], "lovelace")
    };

    // Blocks are full until it has expired.
    desk.strongroom.networks.cardano().hold(true);
    let transfer = desk.pay(cap);
    let first = desk.attempt(&transfer, 1, "broadcast_at");
    let node = desk.strongroom.networks.cardano();
    node.set_fee(60);
    node.mine_after(EXPIRED_ON_CARDANO);
    node.hold(false);
    let second = desk.attempt(&transfer, 2, "broadcast_at");
    let costs = |attempt| text(attempt, "fee").parse::<u128>().unwrap();
    assert!(costs(&second) > costs(&first));
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(fee(&story), costs(&second));
    assert_eq!(received(&desk, 3), amount / 10, "paid once");

    // While the payment waits, nodes don't take its cancellation.
    let before = desk.strongroom.desk.available(&desk.custody.account);
    desk.strongroom.networks.cardano().hold(true);
    let transfer = desk.pay(cap);
    desk.attempt(&transfer, 1, "broadcast_at");
    desk.abandon(&transfer);
    let refused = desk.attempt(&transfer, 2, "signed_at");
    assert_eq!(refused["purpose"], "cancellation");
    let node = desk.strongroom.networks.cardano();
    node.mine_after(EXPIRED_ON_CARDANO);
    node.hold(false);
    let cancelled = desk.attempt(&transfer, 3, "broadcast_at");
    assert_eq!(cancelled["purpose"], "cancellation");
    desk.mine_until_settled();
    let story = desk.strongroom.desk.wait_for(&transfer, &["abandoned"]);
    let left = desk.strongroom.desk.available(&desk.custody.account);
    assert_eq!(left, before - fee(&story));
    assert_eq!(received(&desk, 2), 0);
    desk.audit();
}
