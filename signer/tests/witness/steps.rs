//! [`Steps`], the shorthands with which the tests in this directory build logs, witnessed
//! checkpoints and rollback certificates.

use strongroom_domain::{
    AccountId, ClientId, Command, Head, KeyId, Network, ProposalId, SignerId, Timestamp,
    governance::{LogRolledBack, Rollback},
    key::{CeremonyPlan, Cosigner, Protocol},
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::rollback_certificate,
    checkpoints::externally_cosigned,
    commands::open_account,
    names::{ANN, BEN, INITIATOR, LOG, clock, label},
};
use uuid::Uuid;

/// Extends [`TestLedger`] with what the server, the approvers and the external witnesses would do.
pub(crate) trait Steps {
    /// Appends filler entries. They contain random IDs, so growing two clones of a log creates a
    /// fork.
    fn grow(&mut self, entries: u8);

    /// The same log with only its first `size` entries.
    fn rewound(&self, size: u64) -> Self;

    /// A checkpoint of the head that external witnesses cosigned at these times.
    fn witnessed_at(&self, times: &[Timestamp]) -> String;

    /// A checkpoint of the head that this many external witnesses cosigned just now.
    fn witnessed_by(&self, witnesses: usize) -> String {
        self.witnessed_at(&vec![clock(); witnesses])
    }

    /// A quorum's certificate that rolls the log back from the head `abandoned` to entry `from`,
    /// with the next sequence number.
    fn rollback(&self, from: u64, abandoned: Head) -> LogRolledBack;

    /// Like [`Self::rollback`], with any sequence number.
    fn numbered_rollback(&self, number: u32, from: u64, abandoned: Head) -> LogRolledBack;

    /// Requests a key and approves it.
    fn approve_key(&mut self, plan: CeremonyPlan, cosigners: Vec<Cosigner>) -> KeyId;

    /// Requests and approves an HSM key that this signer holds alone.
    fn request_key(&mut self, me: SignerId) -> KeyId {
        let key = KeyId(Uuid::now_v7());
        let protocol = Protocol::Pkcs11Secp256k1;
        let plan = CeremonyPlan {
            key,
            protocol,
            threshold: 1,
            participants: vec![me],
            waivers: [].into(),
        };
        self.approve_key(plan, Vec::new())
    }

    /// Requests and approves a 2-of-3 multisig key of this signer and two devices.
    fn request_multisig(&mut self, me: SignerId) -> KeyId {
        let key = KeyId(Uuid::now_v7());
        let protocol = Protocol::MultisigP2wsh;
        let plan = CeremonyPlan {
            key,
            protocol,
            threshold: 2,
            participants: vec![me],
            waivers: [].into(),
        };
        let device = |name: &str| Cosigner { name: label(name), key: name.to_owned() };
        self.approve_key(plan, vec![device("vault-1"), device("vault-2")])
    }
}

impl Steps for TestLedger {
    fn grow(&mut self, entries: u8) {
        for _ in 0..entries {
            let account = AccountId(Uuid::now_v7());
            let client = ClientId(Uuid::now_v7());
            let asset = Network::BITCOIN.native_asset();
            self.run(open_account(account, client, asset));
        }
    }

    fn rewound(&self, size: u64) -> Self {
        let mut ledger = Self::unchecked(self.now);
        for entry in &self.entries[..usize::try_from(size).unwrap()] {
            ledger.apply(entry.clone());
        }
        ledger
    }

    fn witnessed_at(&self, times: &[Timestamp]) -> String {
        externally_cosigned(&self.state, &self.entries, times.iter().copied().enumerate())
            .to_string()
    }

    fn rollback(&self, from: u64, abandoned: Head) -> LogRolledBack {
        let number = self.state.governance.in_force().unwrap().rollbacks + 1;
        self.numbered_rollback(number, from, abandoned)
    }

    fn numbered_rollback(&self, number: u32, from: u64, abandoned: Head) -> LogRolledBack {
        let from = self.history[usize::try_from(from).unwrap() - 1].head;
        let abandoned = abandoned.position;
        let rollback = Rollback { log: LOG, number, abandoned, from, abandons_witnessed: false };
        rollback_certificate(rollback, &[ANN, BEN])
    }

    fn approve_key(&mut self, plan: CeremonyPlan, cosigners: Vec<Cosigner>) -> KeyId {
        let key = plan.key;
        let proposal = ProposalId(Uuid::now_v7());
        let expires_at = self.in_an_hour();
        self.run(Command::RequestKey {
            proposal,
            plan,
            cosigners,
            initiator: INITIATOR,
            expires_at,
        });
        self.approve(proposal, &[ANN, BEN]);
        key
    }
}
