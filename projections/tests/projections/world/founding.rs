//! The house's charter and policy.

use super::{APPROVERS, ETH, LOG, LTC, MAKER, OFFICER, Side, World, key_of, shared, signer};
use ed25519_dalek::{Signer as _, SigningKey};
use strongroom_domain::{
    Bytes, Command,
    charter::{CharterText, Enrolment, Role},
    policy::{Destination, Policy},
    signer::{ProgramReport, Running},
    statement,
};
use strongroom_store::ledger::{KeyName, LogKeys};

pub(crate) fn log_keys() -> LogKeys {
    let origin = KeyName::new(&format!("strongroom/{LOG}")).unwrap();
    LogKeys::from_seeds(&origin, &key_of(LOG.0).to_bytes(), &[4; 32]).unwrap()
}

/// The key with which signer `n` cosigns checkpoints.
pub(crate) fn witness_key(n: u8) -> SigningKey {
    key_of(uuid::Uuid::from_u128(0xa000 + u128::from(n)))
}

impl World {
    pub(crate) async fn found(&mut self) {
        let keys = APPROVERS.map(|person| (person, key_of(person.0)));
        let approvers = keys.iter().map(|(person, key)| (*person, key));
        self.act(shared::founded(self.charter(), approvers)).await.unwrap();
    }

    /// Signer `n` says what it runs, and the server records that.
    pub(crate) async fn report_program(&mut self, n: u8, running: Running, enclave: Option<Bytes>) {
        let at = self.now();
        let text = statement::program(LOG, signer(n), &running, at);
        let signature = Bytes(key_of(signer(n).0).sign(text.as_bytes()).to_bytes().to_vec());
        let report = ProgramReport { running, enclave, at, signature };
        self.act(Command::ReachSigner { signer: signer(n), report }).await.unwrap();
    }

    fn charter(&self) -> CharterText {
        let mut people =
            vec![shared::person(MAKER, Role::Initiator), shared::person(OFFICER, Role::Officer)];
        people.extend(APPROVERS.map(|id| shared::approver(id, &key_of(id.0))));
        let enrolment = |n: u8| Enrolment {
            link: shared::link(&witness_key(n)),
            label: None,
            ..shared::signer(signer(n), &key_of(signer(n).0))
        };
        let signers = (1..=4).map(enrolment).collect();
        CharterText {
            log_key_ml_dsa_44: Bytes(log_keys().verifier().keys()[1].bytes().to_vec()),
            ..shared::charter(LOG, people, signers, self.policy(1))
        }
    }

    pub(crate) fn policy(&self, version: u32) -> Policy {
        let to = |side: Side, name: &str| Destination {
            network: side.network,
            address: self.facts(side).destination.clone(),
            label: shared::label(name),
            calls: Vec::new(),
        };
        Policy {
            version,
            destinations: vec![to(LTC, "exchange-ltc"), to(ETH, "exchange-eth")],
            confirmations: [LTC, ETH].map(|side| (side.network, 2)).into(),
            bookings: shared::board(2),
            proposal_lifetime_s: 86_400,
            ..shared::policy([LTC, ETH].map(|side| (side.asset(), 10_u128.pow(17))))
        }
    }
}
