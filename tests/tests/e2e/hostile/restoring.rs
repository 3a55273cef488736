//! Restoring a lost share from the officers' backup pieces while the server is compromised. A
//! backup contains a secret, but it can't sign until all shares are renewed.
//!
//! Operators run commands on the signer's machine (`desk`). These read the log from the signer's disk,
//! so `settle` first lets signers write it there.

use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::Reply;
use strongroom_domain::{Command, Network};

use super::desk::{ask_restore, back_up, change, desk, done, officers, refused};
use super::forge::clock;
use super::world::World;

const HOLDERS: [usize; 3] = [0, 1, 2];

#[test]
fn a_lost_ecdsa_share_is_restored_from_its_backup() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let network = Network::ETHEREUM_DEV;
    world.payer = Some(world.custody(Network::LITECOIN_REGTEST));
    let custody = world.custody_of(network, Protocol::Dkls23Secp256k1, &HOLDERS, &[0, 1]);
    let key = custody.key;
    world.signers[0].move_to_process();
    world.settle(&HOLDERS);
    let officers = officers(&world);
    let pieces = back_up(&mut world, 0, key, &officers);
    let typed = |numbers: [u16; 2]| numbers.map(|number| pieces.line(number)).concat();
    world.settle(&HOLDERS);

    // The signer's disk is lost, and only an approved proposal allows restoring the share.
    let share = world.signers[0].data.join(format!("share-{key}-1.sealed"));
    world.signers[0].stop();
    std::fs::remove_file(&share).unwrap();
    let key_text = key.to_string();
    let restore = ["restore", "--key", &key_text];
    refused(&desk(&world, 0, &restore, &typed([1, 2])), "no quorum has approved");
    world.signers[0].start();
    let epoch = ask_restore(&mut world, key);
    world.settle(&HOLDERS);
    world.signers[0].stop();
    done(&desk(&world, 0, &restore, &typed([3, 1])));
    assert!(done(&desk(&world, 0, &restore, "")).contains("has that share"));
    world.signers[0].start();
    change(&mut world, &custody, epoch);
    let active = world.forge.state.keys[&key].existing().unwrap();
    assert_eq!((active.epoch, active.public_key.array()), (epoch, Some(custody.public_key)));

    // The signer signs with its new share, for the same address.
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let signatures = world.signs(&custody, transfer);
    world.assemble(transfer, &signatures);
    // The pieces belong to an old epoch.
    world.settle(&[0]);
    let drill_file = world.signers[0].process().folder.join("drill.json");
    let drill = ["drill", "--key", &key_text, "--confirmation", drill_file.to_str().unwrap()];
    refused(&desk(&world, 0, &drill, &typed([1, 2])), "no backup of this signer's share");
}

/// The machine may have an older journal, without the transfers for which the signer abstained. So
/// a restored share must not sign before it is renewed.
#[test]
fn a_restored_share_signs_nothing_before_it_is_renewed() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let mut custody = world.custody(Network::LITECOIN_REGTEST);
    let key = custody.key;
    world.signers[0].move_to_process();
    world.settle(&HOLDERS);
    let officers = officers(&world);
    let pieces = back_up(&mut world, 0, key, &officers);
    world.settle(&HOLDERS);
    let share = world.signers[0].data.join(format!("share-{key}-1.sealed"));
    world.signers[0].stop();
    std::fs::remove_file(&share).unwrap();
    world.signers[0].start();
    let given_up = ask_restore(&mut world, key);
    world.settle(&HOLDERS);
    world.signers[0].stop();
    let key_text = key.to_string();
    let restore = ["restore", "--key", &key_text];
    done(&desk(&world, 0, &restore, &[pieces.line(1), pieces.line(3)].concat()));
    world.signers[0].start();
    let reason = "nobody came".to_owned();
    world.forge.run(Command::FailKeyChange { key, reason });

    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let reply = world.reader(0).commit(transfer, 1);
    let Reply::Unavailable { reason } = reply else { panic!("{reply:?}") };
    assert!(reason.contains("from a backup"), "{reason}");
    // The restored share is still there for the next change, without typing the pieces again.
    let epoch = ask_restore(&mut world, key);
    world.settle(&HOLDERS);
    assert!(epoch > given_up && share.exists());
    change(&mut world, &custody, epoch);
    let active = world.forge.state.keys[&key].existing().unwrap();
    assert_eq!(active.epoch, epoch);
    custody.package = active.public_package.clone();
    world.pays(&custody);
}
