//! Restoring a lost share from the officers' backup shards while the server is compromised. A
//! backup contains a secret, but it can't sign until all shares are refreshed.
//!
//! Operators run commands on the signer's host (`run_on_host`). These read the log from the
//! signer's disk, so `flush_log_to_disk` first has the signers write it there.

use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::{Command, Network};
use strongroom_domain_testkit::names::{any_failure, clock};

use super::cluster::Cluster;
use super::host_commands::{
    OFFICERS, approve_restore, assert_fails, assert_succeeds, back_up, run_key_change, run_on_host,
};

const PARTICIPANTS: [usize; 3] = [0, 1, 2];

#[test]
#[ignore = "slow"]
fn a_lost_ecdsa_share_is_restored_from_its_backup() {
    let mut cluster = Cluster::start(clock());
    let network = Network::ETHEREUM_DEV;
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let wallet =
        cluster.create_wallet_with(network, Protocol::Dkls23Secp256k1, &PARTICIPANTS, &[0, 1]);
    let key = wallet.key;
    cluster.signers[0].move_to_process();
    cluster.flush_log_to_disk(&PARTICIPANTS);
    let shards = back_up(&mut cluster, 0, key, &OFFICERS);
    let typed = |numbers: [u16; 2]| numbers.map(|number| shards.line(number)).concat();
    cluster.flush_log_to_disk(&PARTICIPANTS);

    // The signer's disk is lost, and only an approved proposal allows restoring the share.
    let share = cluster.signers[0].data.join(format!("share-{key}-1.sealed"));
    cluster.signers[0].stop();
    std::fs::remove_file(&share).unwrap();
    let key_text = key.to_string();
    let restore = ["share", "restore", "--key", &key_text];
    assert_fails(&run_on_host(&cluster, 0, &restore, &typed([1, 2])), "no quorum has approved");
    cluster.signers[0].start();
    let epoch = approve_restore(&mut cluster, key);
    cluster.flush_log_to_disk(&PARTICIPANTS);
    cluster.signers[0].stop();
    assert_succeeds(&run_on_host(&cluster, 0, &restore, &typed([3, 1])));
    assert!(assert_succeeds(&run_on_host(&cluster, 0, &restore, "")).contains("has that share"));
    cluster.signers[0].start();
    run_key_change(&mut cluster, &wallet, epoch);
    let active = cluster.ledger.state.keys[&key].existing().unwrap();
    assert_eq!((active.epoch, active.public_key.array()), (epoch, Some(wallet.public_key)));

    // The signer signs with its new share, for the same address.
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let signatures = cluster.threshold_sign(&wallet, transfer);
    cluster.assemble(transfer, &signatures);
    // The shards belong to an old epoch.
    cluster.flush_log_to_disk(&[0]);
    let drill_file = cluster.signers[0].process().directory.join("drill.json");
    let drill = ["share", "drill", "--key", &key_text, "--out", drill_file.to_str().unwrap()];
    assert_fails(
        &run_on_host(&cluster, 0, &drill, &typed([1, 2])),
        "no backup of this signer's share",
    );
}

/// The host may have an older journal, without the transfers from which the signer abstained, so a
/// restored share must not sign before it is refreshed.
#[test]
fn a_restored_share_signs_nothing_before_it_is_renewed() {
    let mut cluster = Cluster::start(clock());
    let mut wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let key = wallet.key;
    cluster.signers[0].move_to_process();
    cluster.flush_log_to_disk(&PARTICIPANTS);
    let shards = back_up(&mut cluster, 0, key, &OFFICERS);
    cluster.flush_log_to_disk(&PARTICIPANTS);
    let share = cluster.signers[0].data.join(format!("share-{key}-1.sealed"));
    cluster.signers[0].stop();
    std::fs::remove_file(&share).unwrap();
    cluster.signers[0].start();
    let failed_epoch = approve_restore(&mut cluster, key);
    cluster.flush_log_to_disk(&PARTICIPANTS);
    cluster.signers[0].stop();
    let key_text = key.to_string();
    let restore = ["share", "restore", "--key", &key_text];
    assert_succeeds(&run_on_host(
        &cluster,
        0,
        &restore,
        &[shards.line(1), shards.line(3)].concat(),
    ));
    cluster.signers[0].start();
    let reason = any_failure();
    cluster.ledger.run(Command::FailKeyChange { key, reason });

    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let response = cluster.synced_signer(0).start_signing(transfer, 1);
    let SignerResponse::Unavailable { reason } = response else { panic!("{response:?}") };
    assert!(reason.contains("from a backup"), "{reason}");
    // The restored share is still there for the next change, without typing the shards again.
    let epoch = approve_restore(&mut cluster, key);
    cluster.flush_log_to_disk(&PARTICIPANTS);
    assert!(epoch > failed_epoch && share.exists());
    run_key_change(&mut cluster, &wallet, epoch);
    let active = cluster.ledger.state.keys[&key].existing().unwrap();
    assert_eq!(active.epoch, epoch);
    wallet.package = active.public_package.clone();
    cluster.assert_signs_withdrawal(&wallet);
}
