//! Withdrawals on networks whose nodes don't support replacement by fee. A transaction that isn't
//! mined expires, and only then does another follow. On Cardano they spend the same UTXOs, so at
//! most one takes effect. On Tron both could, so signers sign the next only once all earlier ones
//! have expired by the signers' own clocks.
//!
//! An *attempt* is one of the transactions built for a withdrawal. While `hold(true)` is set, the
//! test node accepts transactions but doesn't mine them.

use strongroom_api_types::{AttemptPurpose, TransferState};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{AttemptStage, FINALIZED_DEPTH, fee_paid};
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::CONFIRMED_DEPTH;

use super::start;

/// Longer than a transaction is valid, in seconds.
const EXPIRED_ON_TRON: u32 = 3_700;
const EXPIRED_ON_CARDANO: u32 = 3 * 3_600;

/// The test node's clock is three hours behind, so to the signers each of its transactions expired
/// long ago, and they sign the next without waiting.
#[test]
#[ignore = "slow"]
fn an_expired_payment_is_made_again_unless_it_is_canceled_on_chain() {
    let network = Network::TRON_NILE;
    let (strongroom, payments) = start(Networks::with_tron(), network, 1);
    let staff = &strongroom.staff;
    let received = |at: usize| strongroom.networks.tron().balance(&payments[at].destination);
    let expire = || {
        strongroom.networks.tron().halt(EXPIRED_ON_TRON);
        strongroom.networks.mine(network, CONFIRMED_DEPTH);
    };

    strongroom.networks.tron().hold(true);
    let transfer = staff.start_withdrawal(&payments[0]);
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    expire();
    staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    strongroom.networks.tron().hold(false);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(received(0), payments[0].amount, "paid once");

    let before = staff.available(&payments[0].custody.account);
    strongroom.networks.tron().hold(true);
    let transfer = staff.start_withdrawal(&payments[1]);
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    staff.cancel_stuck(&transfer);
    staff.await_reason(&transfer, "plan_earlier_attempt_live");
    expire();
    staff.await_state(&transfer, &[TransferState::Failed]);
    strongroom.networks.tron().hold(false);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    assert_eq!(staff.available(&payments[0].custody.account), before, "it cost nothing");
    assert_eq!(received(1), 0);
    strongroom.audit();
}

#[test]
#[ignore = "slow"]
fn a_canceled_cardano_payment_spends_its_utxos() {
    let network = Network::CARDANO_PREPROD;
    let (strongroom, payments) = start(Networks::with_cardano(), network, 2);
    let staff = &strongroom.staff;
    let received =
        |at: usize| strongroom.networks.cardano().balance(&payments[at].destination, "lovelace");

    // Blocks are full until it has expired.
    strongroom.networks.cardano().hold(true);
    let transfer = staff.start_withdrawal(&payments[0]);
    let first = staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    let node = strongroom.networks.cardano();
    node.set_fee(60);
    node.mine_after(EXPIRED_ON_CARDANO);
    node.hold(false);
    let second = staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);

    assert!(second.fee > first.fee);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(fee_paid(&details), second.fee.units());
    assert_eq!(received(0), payments[0].amount, "paid once");

    // While the withdrawal is pending, nodes reject its cancellation.
    let before = staff.available(&payments[0].custody.account);
    strongroom.networks.cardano().hold(true);
    let transfer = staff.start_withdrawal(&payments[1]);
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    staff.cancel_stuck(&transfer);
    let refused = staff.await_attempt(&transfer, 2, AttemptStage::Signed);
    assert_eq!(refused.purpose, AttemptPurpose::Cancellation);
    let node = strongroom.networks.cardano();
    node.mine_after(EXPIRED_ON_CARDANO);
    node.hold(false);
    let canceled = staff.await_attempt(&transfer, 3, AttemptStage::Broadcast);
    assert_eq!(canceled.purpose, AttemptPurpose::Cancellation);
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::CanceledOnChain]);
    let left = staff.available(&payments[0].custody.account);
    assert_eq!(left, before - fee_paid(&details));
    assert_eq!(received(1), 0);
    strongroom.audit();
}
