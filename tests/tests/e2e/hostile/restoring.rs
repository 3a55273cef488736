//! Restoring a lost share from the officers' backup shards while the server is compromised. A
//! backup contains a secret, but it can't sign until all shares are refreshed.
//!
//! Operators run commands on the signer's host (`desk`). These read the log from the signer's disk,
//! so `settle` first has the signers write it there.

use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::{Command, Network};
use strongroom_domain_testkit::names::{any_failure, clock};

use super::cluster::Cluster;
use super::desk::{OFFICERS, ask_restore, back_up, change, desk, done, refused};

const PARTICIPANTS: [usize; 3] = [0, 1, 2];

#[test]
#[ignore = "slow"]
fn a_lost_ecdsa_share_is_restored_from_its_backup() {
    let mut cluster = Cluster::start(clock());
    let network = Network::ETHEREUM_DEV;
    cluster.payer = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let wallet =
        cluster.create_wallet_with(network, Protocol::Dkls23Secp256k1, &PARTICIPANTS, &[0, 1]);
    let key = wallet.key;
    cluster.signers[0].move_to_process();
    cluster.settle(&PARTICIPANTS);
    let shards = back_up(&mut cluster, 0, key, &OFFICERS);
    let typed = |numbers: [u16; 2]| numbers.map(|number| shards.line(number)).concat();
    cluster.settle(&PARTICIPANTS);

    // The signer's disk is lost, and only an approved proposal allows restoring the share.
    let share = cluster.signers[0].data.join(format!("share-{key}-1.sealed"));
    cluster.signers[0].stop();
    std::fs::remove_file(&share).unwrap();
    let key_text = key.to_string();
    let restore = ["share", "restore", "--key", &key_text];
    refused(&desk(&cluster, 0, &restore, &typed([1, 2])), "no quorum has approved");
    cluster.signers[0].start();
    let epoch = ask_restore(&mut cluster, key);
    cluster.settle(&PARTICIPANTS);
    cluster.signers[0].stop();
    done(&desk(&cluster, 0, &restore, &typed([3, 1])));
    assert!(done(&desk(&cluster, 0, &restore, "")).contains("has that share"));
    cluster.signers[0].start();
    change(&mut cluster, &wallet, epoch);
    let active = cluster.ledger.state.keys[&key].existing().unwrap();
    assert_eq!((active.epoch, active.public_key.array()), (epoch, Some(wallet.public_key)));

    // The signer signs with its new share, for the same address.
    let transfer = wallet.honest(&mut cluster.ledger).intent.transfer;
    let signatures = cluster.signs(&wallet, transfer);
    cluster.assemble(transfer, &signatures);
    // The shards belong to an old epoch.
    cluster.settle(&[0]);
    let drill_file = cluster.signers[0].process().directory.join("drill.json");
    let drill = ["share", "drill", "--key", &key_text, "--out", drill_file.to_str().unwrap()];
    refused(&desk(&cluster, 0, &drill, &typed([1, 2])), "no backup of this signer's share");
}

/// The host may have an older journal, without the transfers from which the signer abstained, so a
/// restored share must not sign before it is refreshed.
#[test]
fn a_restored_share_signs_nothing_before_it_is_renewed() {
    let mut cluster = Cluster::start(clock());
    let mut wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let key = wallet.key;
    cluster.signers[0].move_to_process();
    cluster.settle(&PARTICIPANTS);
    let shards = back_up(&mut cluster, 0, key, &OFFICERS);
    cluster.settle(&PARTICIPANTS);
    let share = cluster.signers[0].data.join(format!("share-{key}-1.sealed"));
    cluster.signers[0].stop();
    std::fs::remove_file(&share).unwrap();
    cluster.signers[0].start();
    let given_up = ask_restore(&mut cluster, key);
    cluster.settle(&PARTICIPANTS);
    cluster.signers[0].stop();
    let key_text = key.to_string();
    let restore = ["share", "restore", "--key", &key_text];
    done(&desk(&cluster, 0, &restore, &[shards.line(1), shards.line(3)].concat()));
    cluster.signers[0].start();
    let reason = any_failure();
    cluster.ledger.run(Command::FailKeyChange { key, reason });

    let transfer = wallet.honest(&mut cluster.ledger).intent.transfer;
    let response = cluster.reader(0).commit(transfer, 1);
    let SignerResponse::Unavailable { reason } = response else { panic!("{response:?}") };
    assert!(reason.contains("from a backup"), "{reason}");
    // The restored share is still there for the next change, without typing the shards again.
    let epoch = ask_restore(&mut cluster, key);
    cluster.settle(&PARTICIPANTS);
    assert!(epoch > given_up && share.exists());
    change(&mut cluster, &wallet, epoch);
    let active = cluster.ledger.state.keys[&key].existing().unwrap();
    assert_eq!(active.epoch, epoch);
    wallet.package = active.public_package.clone();
    cluster.pays(&wallet);
}
