//! Forward secrecy. The server records every ceremony, and an attacker steals signers' files before
//! and after one. If any private message of a refresh decrypted, shares of different epochs could
//! be combined into the key.

use crypto_box::{ChaChaBox, PublicKey, SecretKey, aead::Aead as _};
use strongroom_domain::{
    Bytes, Command, KeyId, Network,
    key::{Joining, KeyChange, Protocol},
    protocol::{PrivateMessage, SessionPurpose, SignerResponse},
};
use strongroom_domain_testkit::names::clock;
use strongroom_harness::custodian::quick_key;
use strongroom_signer::identity::Identity;

use super::{
    cluster::Cluster,
    proofs::prove_possession,
    protocols::{PARTICIPANTS, PROTOCOLS, ProtocolMessages, SIGNERS, random_session},
};

/// Everything that the attacker has collected.
#[derive(Default)]
struct Loot {
    public_keys: Vec<[u8; 32]>,
    secret_keys: Vec<[u8; 32]>,
    ceremony_messages: Vec<PrivateMessage>,
}

impl Loot {
    /// Runs a ceremony honestly, and records its traffic.
    fn record(&mut self, cluster: &mut Cluster, work: SessionPurpose, participants: &[usize]) {
        let (SessionPurpose::Ceremony { key } | SessionPurpose::Change { key, .. }) = work else {
            panic!("{work:?}")
        };
        let mut messages = ProtocolMessages::default();
        let mut ended = Vec::new();
        let mut round = 0;
        while ended.is_empty() {
            round += 1;
            (messages, ended) =
                cluster.run_round(participants, work, &Bytes::default(), round, &messages);
            cluster.publish(key, round, &messages);
            for broadcast in messages.broadcasts.iter().filter(|_| round == 1) {
                self.public_keys.extend(broadcast.message.0.as_chunks::<32>().0);
            }
            self.ceremony_messages.extend(messages.private_messages.clone());
        }
        for (_, response) in ended {
            cluster.ledger.run(match response {
                SignerResponse::Confirmed { confirmed } => Command::ConfirmKey { key, confirmed },
                SignerResponse::EpochConfirmed { confirmed } => {
                    Command::ConfirmEpoch { key, confirmed }
                }
                other => panic!("{other:?}"),
            });
        }
    }

    /// Decrypts a signer's identity and its current share of `key`, and takes the keys in them.
    fn breach(&mut self, cluster: &Cluster, signer: usize, key: KeyId) {
        let data = &cluster.signers[signer].data;
        let (_, sealer) = Identity::open_under(data, &quick_key()).unwrap();
        let open = |name: &str, context: &str| sealer.open_file(&data.join(name), context).unwrap();
        let identity = open("identity.sealed", "strongroom/signer-identity/v1");
        self.secret_keys.extend(identity.expose().as_rchunks::<32>().1);
        let active = cluster.ledger.state.keys[&key].existing().unwrap();
        let (protocol, epoch, id) = (active.plan.protocol.name(), active.epoch, cluster.id(signer));
        let context =
            format!("strongroom/share/v1 protocol:{protocol} key:{key} signer:{id} epoch:{epoch}");
        let share = open(&format!("share-{key}-{epoch}.sealed"), &context);
        self.secret_keys.extend(share.expose().first_chunk::<32>());
    }

    /// Counts the messages that any stolen key decrypts. It uses the cipher directly, so that a
    /// wrong guess of a message's context can't hide a success.
    fn readable(&self, messages: &[PrivateMessage]) -> usize {
        let secrets = || self.secret_keys.iter().copied().map(SecretKey::from);
        let published = self.public_keys.iter().copied().map(PublicKey::from);
        let ciphers: Vec<_> = published
            .chain(secrets().map(|secret| secret.public_key()))
            .flat_map(|public| secrets().map(move |secret| ChaChaBox::new(&public, &secret)))
            .collect();
        let is_readable = |message: &&PrivateMessage| {
            let (nonce, ciphertext) = message.ciphertext.0.split_at(24);
            ciphers.iter().any(|cipher| cipher.decrypt(nonce.into(), ciphertext).is_ok())
        };
        messages.iter().filter(is_readable).count()
    }
}

/// Returns the first private messages of a signing session. Only threshold ECDSA has any.
fn signing_messages(cluster: &Cluster, key: KeyId, epoch: u32) -> Vec<PrivateMessage> {
    let work = SessionPurpose::Proof { key, epoch };
    cluster
        .run_round(&SIGNERS, work, &random_session(), 1, &cluster.first_round_input(&SIGNERS))
        .0
        .private_messages
}

#[test]
fn stolen_disks_decrypt_no_recorded_ceremony() {
    const REPLACED: usize = 2;
    const AFTER: [usize; 3] = [0, 1, 3];
    let mut cluster = Cluster::start(clock());
    for protocol in PROTOCOLS {
        let name = protocol.name();
        let mut loot = Loot::default();
        let key = cluster.request_key(protocol, &PARTICIPANTS, true);
        loot.record(&mut cluster, SessionPurpose::Ceremony { key }, &PARTICIPANTS);
        let old_session = signing_messages(&cluster, key, 1);
        loot.breach(&cluster, REPLACED, key);

        let helpers = SIGNERS.map(|signer| cluster.id(signer)).to_vec();
        let refresh = KeyChange { key, dropped: [].into(), joining: None, helpers };
        let joining = Some(Joining { signer: cluster.id(3), index: 3 });
        let reshare =
            KeyChange { dropped: [cluster.id(REPLACED)].into(), joining, ..refresh.clone() };
        for (change, breached) in [(reshare, 0), (refresh, 1)] {
            let epoch = cluster.approve_key_change(change);
            loot.record(&mut cluster, SessionPurpose::Change { key, epoch }, &AFTER);
            loot.breach(&cluster, breached, key);
        }

        assert!(loot.ceremony_messages.len() >= 18, "{name}");
        assert_eq!(loot.readable(&loot.ceremony_messages), 0, "{name}");
        assert_eq!(loot.readable(&old_session), 0, "{name}");
        // The attack itself works: a disk does decrypt the signing sessions of its own epoch.
        let expected = if protocol == Protocol::Dkls23Secp256k1 { 2 } else { 0 };
        assert_eq!(old_session.len(), expected, "{name}");
        assert_eq!(loot.readable(&signing_messages(&cluster, key, 3)), expected, "{name}");
    }
}

#[test]
fn an_old_share_survives_in_no_draft_or_stalled_session() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let key = wallet.key;
    let share = cluster.signers[0].data.join(format!("share-{key}-1.sealed"));
    let draft = share.with_file_name(format!(".share-{key}-1.sealed.0123456789abcdef.draft"));
    std::fs::copy(&share, &draft).unwrap();
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let (work, session) = (SessionPurpose::Attempt { transfer, attempt: 1 }, random_session());
    let (stalled, _) = cluster.run_round(&SIGNERS, work, &session, 1, &ProtocolMessages::default());

    let helpers = wallet.signers.clone();
    let epoch =
        cluster.approve_key_change(KeyChange { key, dropped: [].into(), joining: None, helpers });
    super::host_commands::run_key_change(&mut cluster, &wallet, epoch);
    prove_possession(&mut cluster, key);

    let (_, responses) = cluster.run_round(&[0], work, &session, 2, &stalled);
    let [(_, SignerResponse::Refused(refusal))] = &responses[..] else { panic!("{responses:?}") };
    assert_eq!(refusal.reason.code(), "mpc_session_round_unexpected");
    assert!(!share.exists() && !draft.exists());
}
