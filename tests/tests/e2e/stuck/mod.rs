//! Withdrawals that don't confirm because they are underpriced or dropped, and their RBF, CPFP or
//! cancellation. Uses real nodes with different relay rules, and kills the server between the
//! steps.

mod batches;
mod expiries;
mod fan_out;
mod fee_spikes;
mod nonces;
mod prices;
mod receipts;
mod utxos;

use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::Withdrawal;

/// Starts a deployment that treats any unconfirmed withdrawal as stuck almost immediately. Returns
/// it with four withdrawals from one funded account to distinct addresses.
fn start(networks: Networks, network: Network, deposits: usize) -> (Deployment, [Withdrawal; 4]) {
    let mut strongroom = Deployment::temporary(networks);
    let payments = strongroom.prepare_withdrawals(network, deposits);
    strongroom.server.kill();
    strongroom.server.set_timing(
        "block_poll_ms = 100\nstuck_after_ms = 300\ntransaction_poll_ms = 200\nfee_cache_ms = 100",
    );
    strongroom.server.start();
    (strongroom, payments.map(|payment| payment.divided_by(10)))
}
