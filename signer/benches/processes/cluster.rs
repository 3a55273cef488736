//! Runs real signers and stands in for the server: builds a valid event log, and sends the signers
//! its new entries along with requests.
//!
//! Signers are addressed by their index in [`Cluster::ids`]. `sessions.rs` and `withdrawal.rs` add
//! methods for protocol rounds and for withdrawals.

use std::path::Path;

use strongroom_domain::protocol::{SignerRequest, SignerResponse};
use strongroom_domain::{Position, SignerId, Timestamp};
use strongroom_domain_testkit::TestLedger;
use strongroom_signer::handlers::Signer;
use strongroom_signer_testkit::{LedgerExt as _, ledger_for};

use super::cost::{Cost, Meter};
use super::process::{Coordinator, Link, Process};

/// A signer: either a child process reached over TLS, or an instance in this process.
enum Peer {
    Process(Box<Link>),
    InProcess(Box<Signer>),
}

/// Whether signers run in their own processes or all in this one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    Processes,
    InProcess,
}

/// Running signers, and the log that they follow.
pub(crate) struct Cluster {
    pub(crate) ledger: TestLedger,
    processes: Vec<Process>,
    pub(crate) ids: Vec<SignerId>,
    peers: Vec<Peer>,
    coordinator: Coordinator,
    /// Position of the last entry that was sent to the signers.
    sent_until: Position,
    /// Accumulated cost of building checkpoints, which must not be attributed to the signers.
    checkpoint_cost: Cost,
}

impl Cluster {
    /// Initializes a log that begins at `time`, and starts its signers.
    pub(crate) fn start(root: &Path, participants: u16, at: Placement, time: Timestamp) -> Self {
        let coordinator = Coordinator::new();
        let mut processes: Vec<_> =
            (1..=usize::from(participants)).map(|number| Process::make(root, number)).collect();
        let ledger = ledger_for(processes.iter().map(Process::enrollment).collect(), time);
        let genesis = ledger.genesis();
        let mut peers = Vec::new();
        for process in &mut processes {
            process.pin(genesis, &coordinator);
            peers.push(match at {
                Placement::Processes => Peer::Process(Box::new(process.start(&coordinator))),
                Placement::InProcess => Peer::InProcess(Box::new(process.in_process(genesis))),
            });
        }
        let ids = processes.iter().map(|signer| signer.enrollment().id).collect();
        let checkpoint_cost = Cost::default();
        let mut cluster = Self {
            ledger,
            processes,
            ids,
            peers,
            coordinator,
            sent_until: Position::START,
            checkpoint_cost,
        };
        cluster.update_signers();
        cluster
    }

    /// Returns the PIDs of the signers that run as child processes.
    pub(crate) fn process_ids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Process::id).collect()
    }

    /// Returns the cost of building checkpoints since the last call.
    pub(crate) fn take_checkpoint_cost(&mut self) -> Cost {
        std::mem::take(&mut self.checkpoint_cost)
    }

    /// Sends requests to several signers at once. Returns their responses in the same order.
    pub(crate) fn request(&mut self, requests: Vec<(usize, SignerRequest)>) -> Vec<SignerResponse> {
        // Send all requests before reading any response, so that the processes work in parallel.
        let mut responses = Vec::new();
        for (signer, request) in requests {
            let body = serde_json::to_vec(&request).unwrap();
            match &mut self.peers[signer] {
                Peer::Process(link) => {
                    link.send(&body);
                    responses.push((signer, None));
                }
                Peer::InProcess(in_process) => {
                    responses.push((signer, Some(in_process.respond(&body))));
                }
            }
        }
        let response = |(signer, response): (usize, Option<Vec<u8>>)| {
            let response = response.unwrap_or_else(|| match &mut self.peers[signer] {
                Peer::Process(link) => link.receive(),
                Peer::InProcess(_) => Vec::new(),
            });
            serde_json::from_slice(&response).unwrap()
        };
        responses.into_iter().map(response).collect()
    }

    /// Sends the same request to all signers.
    pub(crate) fn request_all(&mut self, request: &SignerRequest) -> Vec<SignerResponse> {
        self.request((0..self.peers.len()).map(|signer| (signer, request.clone())).collect())
    }

    /// Builds the requests that bring signers up to date: the new entries, a checkpoint to cosign,
    /// and a checkpoint cosigned by the external witnesses. Signers require these before they use a
    /// key.
    pub(crate) fn updates(&mut self) -> Vec<SignerRequest> {
        let entries = self.ledger.after(self.sent_until);
        let meter = Meter::start(&[]);
        let cosign = self.ledger.cosign(self.sent_until.get());
        let checkpoint = self.ledger.fully_witnessed();
        self.checkpoint_cost += meter.stop();
        self.sent_until = self.ledger.head().position;
        vec![
            SignerRequest::Extend { entries, signed_head: None },
            cosign,
            SignerRequest::Checkpoint { checkpoint },
        ]
    }

    /// Like [`Self::updates`], but skips cosigning, whose proof is slow to build for a long log.
    pub(crate) fn updates_without_cosigning(&mut self) -> Vec<SignerRequest> {
        let entries = self.ledger.after(self.sent_until);
        self.sent_until = self.ledger.head().position;
        let checkpoint = self.ledger.fully_witnessed();
        vec![
            SignerRequest::Extend { entries, signed_head: None },
            SignerRequest::Checkpoint { checkpoint },
        ]
    }

    /// Sends restarted signers the latest checkpoint.
    pub(crate) fn send_checkpoint(&mut self) {
        let checkpoint = self.ledger.fully_witnessed();
        self.send_to_all(vec![SignerRequest::Checkpoint { checkpoint }]);
    }

    /// Brings all signers up to date.
    pub(crate) fn update_signers(&mut self) {
        let requests = self.updates();
        self.send_to_all(requests);
    }

    /// Sends each request to all signers, and asserts that they accept it.
    pub(crate) fn send_to_all(&mut self, requests: Vec<SignerRequest>) {
        for request in requests {
            for response in self.request_all(&request) {
                assert!(
                    matches!(
                        response,
                        SignerResponse::Status { .. }
                            | SignerResponse::Cosigned { .. }
                            | SignerResponse::Witnessed { .. }
                    ),
                    "{response:?}"
                );
            }
        }
    }

    /// Like [`Self::updates_without_cosigning`], but in chunks, because a long log exceeds one
    /// frame.
    pub(crate) fn updates_in_parts(&mut self) -> Vec<SignerRequest> {
        let entries = self.ledger.after(self.sent_until);
        self.sent_until = self.ledger.head().position;
        let checkpoint = self.ledger.fully_witnessed();
        let parts = entries
            .chunks(1000)
            .map(|part| SignerRequest::Extend { entries: part.to_vec(), signed_head: None });
        parts.chain([SignerRequest::Checkpoint { checkpoint }]).collect()
    }

    /// Stops a signer's process and starts it again.
    pub(crate) fn restart(&mut self, signer: usize) {
        self.processes[signer].stop();
        self.peers[signer] =
            Peer::Process(Box::new(self.processes[signer].start(&self.coordinator)));
    }
}
