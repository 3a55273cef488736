//! Changes of people and machines that a quorum has approved, recorded while no server runs. Also a
//! clock that tests can set.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::SystemTime,
};

use ed25519_dalek::Signer as _;
use strongroom_api::sign_in::Clock;
use strongroom_commands::{Bus, Request};
use strongroom_credentials::{Invitation, Program};
use strongroom_domain::{
    Actor, Bytes, Command, ProposalId, Timestamp,
    approval_key::Evidence,
    charter::{PeopleChange, Role},
    proposal::Subject,
    statement::Answer,
};
use strongroom_store::SqliteLog;
use uuid::Uuid;

use super::{
    House,
    founding::{approval_key, person},
};

/// Stands still until a test lets time pass.
#[derive(Clone)]
pub(crate) struct TestClock {
    start: SystemTime,
    passed: Arc<AtomicU64>,
}

impl Default for TestClock {
    fn default() -> Self {
        Self { start: SystemTime::now(), passed: Arc::default() }
    }
}

impl TestClock {
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from(self.start).plus_seconds(self.passed.load(Ordering::SeqCst))
    }

    pub(crate) fn pass(&self, seconds: u64) {
        self.passed.fetch_add(seconds, Ordering::SeqCst);
    }

    pub(crate) fn clock(&self) -> Clock {
        let clock = self.clone();
        Arc::new(move || clock.now())
    }
}

impl House {
    /// Lets a quorum approve changes, one after the other.
    pub(crate) fn agree(&self, changes: Vec<PeopleChange>) {
        self.with_bus(async move |bus| {
            for change in changes {
                approve(bus, Subject::People(change)).await;
            }
        });
    }

    /// Works on the log while no server runs.
    pub(crate) fn with_bus<T: Send>(&self, work: impl AsyncFnOnce(&Bus) -> T + Send) -> T {
        let path = self.path("data/log.db");
        let run = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(async move {
                let log = SqliteLog::open(path).unwrap();
                let bus = Bus::open(Arc::new(log), strongroom_service::clock::now).await.unwrap();
                work(&bus).await
            })
        };
        // Tests have runtimes of their own.
        std::thread::scope(|scope| scope.spawn(run).join().unwrap())
    }

    /// Lets a quorum give Ian this role instead of his own, and returns a token for it.
    pub(crate) fn token_as(&self, role: Role) -> String {
        let ian = person("ian");
        let roles = BTreeSet::from([role]);
        let groups = BTreeSet::new();
        self.agree(vec![PeopleChange::ChangeRights { person: ian, roles, groups }]);
        let out = self.path(&format!("{}.token", role.name()));
        let person = ["--person", &ian.to_string()];
        let rest = ["--role", role.name(), "--out", out.to_str().unwrap()];
        self.say_token("issue", &[&person[..], &rest].concat()).unwrap();
        self.token(role.name())
    }

    /// Lets a quorum invite a person, and returns the invitation.
    pub(crate) fn invite(&self, name: &str) -> String {
        let [custody, _] = self.invite_to_both(name);
        custody
    }

    /// Returns the invitations to the custody server and to the compliance server.
    pub(crate) fn invite_to_both(&self, name: &str) -> [String; 2] {
        let invitations = Invitation::pair();
        let invitation = invitations[0].hash(Program::Custody);
        self.agree(vec![PeopleChange::Invite { person: person(name), invitation }]);
        invitations.map(|invitation| invitation.text().expose().to_owned())
    }
}

/// Lets Ian propose something, and a quorum approve it.
pub(crate) async fn approve(bus: &Bus, subject: Subject) -> ProposalId {
    let proposal = subject.proposal_id().unwrap_or_else(|| ProposalId(Uuid::now_v7()));
    let maker = person("ian");
    let expires_at = bus.now().plus_seconds(600);
    let command = Command::Propose { proposal, subject, maker, expires_at };
    bus.execute(Request::new(command, Actor::Person(maker))).await.unwrap();
    for name in ["bob", "cyd"] {
        let approver = person(name);
        let answer = Answer::Approve;
        let text = bus.statement(proposal, answer, approver).unwrap();
        let signing = approval_key(name);
        let signature = Bytes(signing.sign(text.as_bytes()).to_bytes().to_vec());
        let key = Bytes(signing.verifying_key().to_bytes().to_vec());
        let evidence = Evidence::Signature { signature };
        let answer = Command::AnswerProposal { proposal, answer, approver, key, evidence };
        bus.execute(Request::new(answer, Actor::Person(approver))).await.unwrap();
    }
    proposal
}
