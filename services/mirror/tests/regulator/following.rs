//! Tests how many signers must cosign a checkpoint of the log before a mirror (a read replica)
//! publishes its entries.

use std::{future::ready, sync::Arc};
use strongroom_chains_testkit::{
    ids::{LTC, transfer_proposal},
    signing::{compressed_key, prove_possession, secret_key},
};
use strongroom_commands::{LogClock, bus::Replica};
use strongroom_domain::{
    Bytes, Command, Pool, Timestamp,
    key::{CeremonyPlan, Protocol},
    wallet::Tier,
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::confirm_key,
    checkpoints::{cosigned, log_keys, signer_witness, tree_head},
    commands::open_account,
    genesis::{governance_for, policy_for, simulated_signer},
    names::{ANN, BEN, CLIENT, INITIATOR, LOG, signer},
};
use strongroom_eventlog::{Note, export::RawEntry, leaf_hash};
use strongroom_follower::AskError;
use strongroom_mirror::{DataDirectory, LogFeed, LogFollower};
use strongroom_store_testkit::MemoryLog;

struct ServedLog<'a>(&'a [RawEntry], Note);

impl LogFeed for ServedLog<'_> {
    fn next_checkpoint(&self, _: u64, _: u64) -> impl Future<Output = Result<String, AskError>> {
        ready(Ok(self.1.to_string()))
    }

    fn entries(&self, after: u64) -> impl Future<Output = Result<Vec<RawEntry>, AskError>> {
        ready(Ok(self.0[usize::try_from(after).unwrap()..].to_vec()))
    }
}

/// Starts a mirror on its `copy` of the log, and returns whether it publishes all of `entries`.
pub(crate) async fn publishes(
    copy: &Arc<MemoryLog>,
    entries: &[RawEntry],
    checkpoint: Note,
) -> bool {
    let home = tempfile::tempdir().unwrap();
    let clock = LogClock::new(|| Timestamp::EPOCH);
    let replica = Replica::open(Arc::<MemoryLog>::clone(copy), clock, None, &|_| ()).await.unwrap();
    let directory = DataDirectory::open(home.path()).unwrap();
    let (feed, genesis) = (ServedLog(entries, checkpoint), leaf_hash(&entries[0].entry));
    let mut follower = LogFollower::open(feed, replica, directory, genesis).await.unwrap();
    follower.step(0).await.unwrap();
    follower.bus().log().head().position.get() == entries.len() as u64
}

/// Creates a wallet whose key all `signers` share.
fn create_wallet(ledger: &mut TestLedger, threshold: u16, signers: u8) {
    let (key, proposal, initiator) = (LTC.key(), transfer_proposal(1), INITIATOR);
    let (protocol, participants) =
        (Protocol::FrostSecp256k1Tr, (1..=signers).map(signer).collect());
    let plan = CeremonyPlan { key, protocol, threshold, participants, waivers: [].into() };
    let expires_at = ledger.in_an_hour();
    ledger.run(Command::RequestKey { proposal, plan, cosigners: vec![], initiator, expires_at });
    ledger.approve(proposal, &[ANN, BEN]);
    let public_key = Bytes(compressed_key(&secret_key(1)).into());
    for n in 1..=signers {
        ledger.run(confirm_key(LOG, key, signer(n), public_key.clone(), Bytes::default()));
    }
    ledger.run(prove_possession(LOG, key, protocol, &secret_key(1)));
    let (wallet, network) = (LTC.wallet(), LTC.network);
    ledger.run(Command::CreateWallet {
        wallet,
        network,
        key,
        tier: Tier::Hot,
        user: initiator,
        pool: Pool::Omnibus,
    });
}

/// A simple majority of cosignatures isn't always enough. With a 3-of-5 key, two malicious signers
/// and one honest one could cosign the mirror's history, while the same two and the other two
/// honest ones sign a payment on a fork. So the mirror needs four.
#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_publishes_nothing_that_signers_could_contradict_on_a_fork() {
    for (threshold, signers, needed) in [(3, 5, 4), (2, 3, 2)] {
        let mut policy = policy_for(Vec::new(), []);
        policy.confirmations.insert(LTC.network, 3);
        let enrolled = (1..=signers).map(simulated_signer).collect();
        let mut ledger = TestLedger::new(governance_for(LOG, enrolled, policy));
        let copy = Arc::default();
        let accepts = async |ledger: &TestLedger, cosigners: u8| {
            let keys: Vec<_> = (1..=cosigners).map(|n| signer_witness(LOG, n)).collect();
            let (head, now) = (tree_head(&ledger.entries), ledger.now);
            let note = cosigned(&log_keys(LOG, 0), head, now, keys.iter().map(|key| (key, now)));
            publishes(&copy, &ledger.entries, note).await
        };
        assert!(accepts(&ledger, signers / 2 + 1).await, "a majority is enough without a key");
        create_wallet(&mut ledger, threshold, signers);
        assert!(!accepts(&ledger, needed - 1).await, "the key is among the new entries");
        assert!(accepts(&ledger, needed).await);
        ledger.run(open_account(LTC.account(), CLIENT, LTC.network.native_asset()));
        assert!(!accepts(&ledger, needed - 1).await);
        assert!(accepts(&ledger, needed).await);
    }
}
