//! Approved withdrawals that exceed the spending limits in a signer's own configuration, with MPC
//! and multisig keys.

use strongroom_domain::{key::Protocol, protocol::SignerResponse};
use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::wallet::FEE;

use super::catalog::{assert_response, case};
use super::cluster::{Cluster, OFFLINE};
use super::cosigners::NETWORK;

/// Allows exactly two withdrawals with their fees.
const LIMITS: &str = "[spending_limits.litecoin-regtest]\nper_day = '0.0082 LTC'";

#[test]
fn a_session_counts_from_its_first_round() {
    let mut cluster = Cluster::start(clock());
    cluster.set_spending_limits(0, LIMITS);
    let wallet = cluster.create_wallet(NETWORK);
    cluster.assert_signs_withdrawal(&wallet);
    let unfinished = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let response = cluster.synced_signer(0).start_signing(unfinished, 1);
    assert!(matches!(response, SignerResponse::Stepped { .. }), "{response:?}");
    let third = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    assert_response(
        case!("more than the limit, while a session is unfinished", Refused(SignerSpendingLimit)),
        &cluster.synced_signer(0).start_signing(third, 1),
    );
    cluster.restart(0);
    assert_response(
        case!("more than the limit, after a restart", Refused(SignerSpendingLimit)),
        &cluster.synced_signer(0).start_signing(third, 1),
    );
    // What was counted can still be signed.
    cluster.sign(&wallet, unfinished);
}

#[test]
fn connected_and_air_gapped_cosigners_enforce_their_limits() {
    for signer in [0, OFFLINE] {
        let mut cluster = Cluster::start(clock());
        cluster.cosigners = [signer, 1];
        cluster.set_spending_limits(signer, LIMITS);
        let mut multisig = cluster.create_multisig_wallet(Protocol::MultisigP2wsh);
        for _ in 0..2 {
            cluster.assert_signs_multisig_withdrawal(&mut multisig);
        }
        let utxo = multisig.fund(&mut cluster.ledger);
        let request = multisig.wallet.request_and_approve(&mut cluster.ledger);
        let attempt = multisig.wallet.attempt(multisig.honest_psbt(&request.intent, &utxo), FEE);
        multisig.authorize(&mut cluster.ledger, &request, attempt, &utxo);
        assert_response(
            case!("more than a cosigner's limit", Refused(SignerSpendingLimit)),
            &cluster.synced_signer(signer).sign_alone(request.intent.transfer, 1),
        );
    }
}
