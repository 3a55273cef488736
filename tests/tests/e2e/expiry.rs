//! Tests an approval that expires while its transfer is being signed.
//!
//! No signer has signed yet, because all of them are paused. Once resumed, they *abstain* (promise
//! never to sign it), so the transfer can fail and its locked funds are released.

use std::time::Duration;

use serde_json::json;
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::amounts;

#[test]
fn an_unsigned_transfer_that_expires_releases_its_hold() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    for network in [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV] {
        let payment = strongroom.prepare_withdrawal(network, 1);
        let mut request = strongroom.staff.request(&payment);
        request["expires_in_s"] = json!(6);
        strongroom.signal_signers("STOP");
        let transfer = strongroom.staff.start_transfer(&request);
        strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
        std::thread::sleep(Duration::from_secs(7));
        strongroom.signal_signers("CONT");
        let failed = strongroom.staff.await_state(&transfer, &[TransferState::Failed]);
        assert_eq!(failed.transaction.txid, None);
        strongroom.staff.await_available(&payment.custody.account, amounts(network).0);
        // The funds are free again, so the next payment can use them.
        strongroom.withdraw(&payment);
    }
    strongroom.audit_and_stop();
}
