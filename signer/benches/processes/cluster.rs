//! Runs real signers with a valid log, and plays the server: it sends them the log's new entries and
//! requests.

use std::path::Path;

use strongroom_domain::protocol::{SignerRequest, SignerResponse};
use strongroom_domain::{Position, SignerId, Timestamp};
use strongroom_domain_testkit::TestLedger;
use strongroom_signer::handlers::Signer;
use strongroom_signer_testkit::{LedgerExt as _, ledger_for};

use super::cost::{Cost, Meter};
use super::process::{Coordinator, Link, Process};

enum Peer {
    Process(Box<Link>),
    Here(Box<Signer>),
}

/// Whether signers run in their own processes or all in this one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Where {
    Processes,
    Here,
}

/// Running signers, and the log that they follow.
pub(crate) struct Cluster {
    pub(crate) ledger: TestLedger,
    processes: Vec<Process>,
    pub(crate) ids: Vec<SignerId>,
    peers: Vec<Peer>,
    coordinator: Coordinator,
    /// The last entry that was sent to all signers.
    sent_until: Position,
    /// Time spent on making checkpoints, which is not the signers' work.
    checkpoint_cost: Cost,
}

impl Cluster {
    /// Initializes a log that begins at `time`, and starts its signers.
    pub(crate) fn start(root: &Path, participants: u16, at: Where, time: Timestamp) -> Self {
        let coordinator = Coordinator::new();
        let mut processes: Vec<_> =
            (1..=usize::from(participants)).map(|number| Process::make(root, number)).collect();
        let ledger = ledger_for(processes.iter().map(Process::enrollment).collect(), time);
        let genesis = ledger.genesis();
        let mut peers = Vec::new();
        for process in &mut processes {
            process.pin(genesis, &coordinator);
            peers.push(match at {
                Where::Processes => Peer::Process(Box::new(process.start(&coordinator))),
                Where::Here => Peer::Here(Box::new(process.here(genesis))),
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

    /// The ids of the signers' processes.
    pub(crate) fn process_ids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Process::id).collect()
    }

    /// Returns the time spent on making checkpoints since the last call.
    pub(crate) fn take_checkpoint_cost(&mut self) -> Cost {
        std::mem::take(&mut self.checkpoint_cost)
    }

    /// Sends requests to several signers at once. Returns their responses in the same order.
    pub(crate) fn ask(&mut self, requests: Vec<(usize, SignerRequest)>) -> Vec<SignerResponse> {
        // Processes get all requests before the first response is read, so they work at the same time.
        let mut responses = Vec::new();
        for (signer, request) in requests {
            let body = serde_json::to_vec(&request).unwrap();
            match &mut self.peers[signer] {
                Peer::Process(link) => {
                    link.send(&body);
                    responses.push((signer, None));
                }
                Peer::Here(here) => responses.push((signer, Some(here.respond(&body)))),
            }
        }
        let response = |(signer, response): (usize, Option<Vec<u8>>)| {
            let response = response.unwrap_or_else(|| match &mut self.peers[signer] {
                Peer::Process(link) => link.receive(),
                Peer::Here(_) => Vec::new(),
            });
            serde_json::from_slice(&response).unwrap()
        };
        responses.into_iter().map(response).collect()
    }

    /// Sends the same request to all signers.
    pub(crate) fn ask_all(&mut self, request: &SignerRequest) -> Vec<SignerResponse> {
        self.ask((0..self.peers.len()).map(|signer| (signer, request.clone())).collect())
    }

    /// The requests that bring signers up to date: the new entries, a checkpoint to cosign, and one
    /// with the outside witnesses' cosignatures. Without these, signers don't use a key.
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

    /// Like [`Self::updates`], without cosigning, because its proof takes long in a long log.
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

    /// Sends these requests to all signers.
    pub(crate) fn send_to_all(&mut self, requests: Vec<SignerRequest>) {
        for request in requests {
            for response in self.ask_all(&request) {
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

    /// Like [`Self::updates_without_cosigning`], in parts, because a long log does not fit into one frame.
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
