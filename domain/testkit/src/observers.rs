//! Enrolls observers and signs their attestations and scans.
//!
//! These observers see no chain: they attest whatever the log records. The free functions need at
//! most a [`State`], so they also serve a running command bus.

use crate::{
    TestLedger,
    builders::log_id,
    genesis::user,
    institution::no_signature,
    ledger::active_policy,
    names::{ANN, BEN, CAT, COM, INITIATOR, key_of, public, sign},
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    ChainEvidence, Command, LogId, Network, ProposalId, State, Timestamp, TransferId, UserId,
    approval_message,
    attestation::{Attestation, AttestedFact, ObservedBy},
    check_transfer_scanned,
    deposit::BlockRef,
    evidence_for, fact_content,
    governance::{GovernanceQuorums, Role, ServiceAccount, ServiceAccountSignature, UserChange},
    missing_observers,
    proposal::Subject,
    scan::{Heights, Scan, SignedScans},
    transfer::Transfer,
};
use uuid::Uuid;

/// The first of the two observers that [`TestLedger::attest`] signs as.
pub const FIRST: UserId = UserId(Uuid::from_u128(0xd1));
/// The second of the two observers that [`TestLedger::attest`] signs as.
pub const SECOND: UserId = UserId(Uuid::from_u128(0xd2));
/// An observer that is enrolled, but attests only if a test names it.
pub const THIRD: UserId = UserId(Uuid::from_u128(0xd3));

/// A service account that signs with its [`key_of`]. It is valid for at least a day after `now`,
/// which may be the fixture's clock or the system's.
pub fn service_account(id: UserId, roles: &[Role], now: Timestamp) -> ServiceAccount {
    let usual_expiry: Timestamp = "2027-01-01T00:00:00.000000Z".parse().unwrap();
    ServiceAccount {
        id,
        key: public(&key_of(id.0)),
        roles: roles.iter().copied().collect(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: usual_expiry.max(now.plus_seconds(86_400)),
    }
}

/// Signature metadata with a placeholder for the signature itself.
pub fn unsigned(observer: UserId, at: Timestamp) -> ServiceAccountSignature {
    ServiceAccountSignature { service_account: observer, at, signature: no_signature() }
}

/// The message that an observer signs to attest `facts` as `state` records them, for the log with
/// ID `log`.
pub fn attestation_text(
    state: &State,
    log: LogId,
    signed: &ServiceAccountSignature,
    facts: &[AttestedFact],
) -> String {
    let with_content = |fact: &AttestedFact| (*fact, fact_content(state, *fact).unwrap());
    let contents: BTreeMap<_, _> = facts.iter().map(with_content).collect();
    approval_message::attestation(log, signed, &contents)
}

/// Signs an attestation with an explicit log ID and metadata, so that tests can falsify either.
pub fn sign_facts(
    state: &State,
    log: LogId,
    signed: ServiceAccountSignature,
    facts: &[AttestedFact],
) -> Attestation {
    let text = attestation_text(state, log, &signed, facts);
    let signature = sign(&key_of(signed.service_account.0), &text);
    Attestation {
        facts: facts.iter().copied().collect(),
        signed: ServiceAccountSignature { signature, ..signed },
    }
}

/// A scan of all blocks up to `height`, except those at the heights `gaps`.
pub fn scan_up_to(height: u64, gaps: &[u64]) -> Scan {
    let block = BlockRef { height, hash: format!("{height:064x}").into() };
    let gaps = gaps.iter().map(|gap| *gap..=*gap).collect();
    Scan { first: 0, block, gaps, unaccounted: Heights::default() }
}

/// Signs `scans` as compared with all of `state`. They are dated `now`, or just after the observer's
/// last scan if that is later, because the fixture's clock stands still.
pub fn sign_scans(
    state: &State,
    observer: UserId,
    now: Timestamp,
    scans: BTreeMap<Network, Scan>,
) -> SignedScans {
    let earlier = scans.keys().flat_map(|on| state.reconciliation.scans.signing_times(*on));
    let own = earlier.filter(|(author, _)| *author == ObservedBy::Observer(observer));
    let at = own.map(|(_, last)| Timestamp::from_micros(last.micros() + 1)).fold(now, Ord::max);
    let (signed, log) = (unsigned(observer, at), state.head.position);
    let text = approval_message::scans(state.governance.in_force().unwrap(), &signed, &scans, log);
    let signature = sign(&key_of(observer.0), &text);
    SignedScans { scans, log, signed: ServiceAccountSignature { signature, ..signed } }
}

/// The command that records all of `scans`.
pub const fn record_scans(scans: SignedScans) -> Command {
    Command::RecordScans { scans, skipped: BTreeSet::new() }
}

impl TestLedger {
    /// Enrolls three observers, and requires two of them on every admitted network but Lightning.
    #[track_caller]
    pub fn with_observers(self) -> Self {
        let admitted = active_policy(&self).confirmations.into_keys();
        self.with_observers_on(admitted.filter(|network| !network.has_own_node()))
    }

    /// Enrolls three observers, and requires two of them on `networks`. Also adds a compliance
    /// officer and quorum if missing, so that they can confirm facts instead.
    #[track_caller]
    pub fn with_observers_on(mut self, networks: impl IntoIterator<Item = Network>) -> Self {
        for (number, observer) in [(0xd1, FIRST), (0xd2, SECOND), (0xd3, THIRD)] {
            let account = service_account(observer, &[Role::Observer], self.now);
            self.pass_setup(number, UserChange::EnrollServiceAccount(account).into(), BEN);
        }
        let governance = self.state.governance.in_force().unwrap().clone();
        if !governance.users.contains_key(&COM) {
            let officer = user(COM, &[Role::Compliance], &[]);
            self.pass_setup(0xd4, UserChange::Enroll(officer).into(), BEN);
        }
        if governance.quorums.compliance.is_empty() {
            let compliance = governance.quorums.users.clone();
            let quorums = GovernanceQuorums { compliance, ..governance.quorums };
            self.pass_setup(0xd5, UserChange::ChangeQuorums(quorums).into(), BEN);
        }
        let mut policy = active_policy(&self);
        policy.version += 1;
        policy.observers.extend(networks.into_iter().map(|network| (network, 2)));
        let proposal = self.pass_setup(0xd6, Subject::PolicyChange(policy), CAT);
        self.run(Command::EnactProposal { proposal });
        self
    }

    /// Opens a proposal with a fixed ID, and has [`ANN`] and `second` approve it.
    #[track_caller]
    pub(crate) fn pass_setup(
        &mut self,
        number: u128,
        subject: Subject,
        second: UserId,
    ) -> ProposalId {
        let proposal = ProposalId(Uuid::from_u128(0xa000 + number));
        let expires_at = self.in_an_hour();
        self.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
        self.approve(proposal, &[ANN, second]);
        proposal
    }

    /// The observer's signed attestation that its nodes confirm `facts` as this log records them.
    pub fn attestation(&self, observer: UserId, facts: &[AttestedFact]) -> Attestation {
        sign_facts(&self.state, log_id(&self.state), unsigned(observer, self.now), facts)
    }

    /// Records an attestation of `fact` from each observer.
    #[track_caller]
    pub fn attest_by(&mut self, fact: AttestedFact, observers: &[UserId]) {
        for observer in observers {
            self.run(Command::Observe(self.attestation(*observer, &[fact])));
        }
    }

    /// Records attestations of `fact` from [`FIRST`] and [`SECOND`].
    #[track_caller]
    pub fn attest(&mut self, fact: AttestedFact) {
        self.attest_by(fact, &[FIRST, SECOND]);
    }

    /// The observer's signed `scan` of `network`, as compared with all of this log.
    pub fn signed_scan(&self, observer: UserId, network: Network, scan: Scan) -> SignedScans {
        sign_scans(&self.state, observer, self.now, [(network, scan)].into())
    }

    /// Records `scan` from each observer.
    #[track_caller]
    pub fn scan_by(&mut self, network: Network, scan: &Scan, observers: &[UserId]) {
        for observer in observers {
            self.run(record_scans(self.signed_scan(*observer, network, scan.clone())));
        }
    }

    /// Records scans of all blocks up to `height` from [`FIRST`] and [`SECOND`].
    #[track_caller]
    pub fn scan(&mut self, network: Network, height: u64) {
        self.scan_by(network, &scan_up_to(height, &[]), &[FIRST, SECOND]);
    }

    /// Records scans up to the block of a confirmed transfer, if it needs them to be finalized. They
    /// cover no deposits.
    #[track_caller]
    pub fn scan_transfer(&mut self, id: TransferId) {
        if let Some(Transfer::Confirmed(payment)) = self.state.transfers.get(&id)
            && check_transfer_scanned(&self.state, id).is_err()
        {
            let network = payment.attempts.request.intent.network();
            let scan = Scan { first: u64::MAX, ..scan_up_to(payment.confirmed.block.height, &[]) };
            self.scan_by(network, &scan, &[FIRST, SECOND]);
        }
    }

    /// Opens the claim that `command` needs, and returns its fact. `None` if it needs none, or if
    /// the claim is refused.
    pub fn claim(&mut self, command: &Command) -> Option<AttestedFact> {
        let ChainEvidence::AttestedClaim(claim) = evidence_for(&self.state, command) else {
            return None;
        };
        let fact = claim.fact();
        self.execute(Command::RecordClaims(vec![claim])).ok().map(|_| fact)
    }

    /// Opens and attests the claim that `command` needs, if any.
    #[track_caller]
    pub fn attest_claim(&mut self, command: &Command) {
        if let Some(fact) = self.claim(command) {
            self.attest(fact);
        }
    }

    /// Records the evidence that `command` lacks, if any, and runs it. Tokens in a deposit's UTXO
    /// are deposits of their own, which the caller must attest.
    #[track_caller]
    pub fn run_attested(&mut self, command: Command) {
        let fact = match evidence_for(&self.state, &command) {
            ChainEvidence::Attested(fact) => Some(fact),
            ChainEvidence::AttestedDeposit(id) => Some(AttestedFact::Deposit(id)),
            ChainEvidence::AttestedClaim(_) => self.claim(&command),
            ChainEvidence::Final(ids) => {
                for id in ids {
                    self.scan_transfer(id);
                }
                None
            }
            ChainEvidence::NotNeeded | ChainEvidence::Unattested(_) => None,
        };
        if let Some(fact) = fact
            && missing_observers(&self.state, fact) > 0
        {
            self.attest(fact);
        }
        self.run(command);
    }
}
