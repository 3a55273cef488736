//! A signer that is killed after each log entry, and in each round of every protocol: before a
//! request, during it, and after its response. It restarts unaided. Lost work is retried or
//! refused, but nothing is done twice.

mod ceremonies;
mod changes;
mod life;
mod signing;

use std::collections::BTreeSet;
use std::time::Duration;

use strongroom_domain::Bytes;
use strongroom_domain::{
    Refusal,
    protocol::{SessionPurpose, SignerRequest, SignerResponse},
};
use strongroom_testkit::golden::Golden;
use strongroom_testkit::repetitions::is_exhaustive;

use super::cluster::Cluster;
use super::protocols::ProtocolMessages;

/// The size in bytes above which messages aren't saved as fuzzer seeds.
const LONG: usize = 32 * 1024;

/// When a signer is killed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Moment {
    /// Before it receives the request.
    Before,
    /// This many microseconds after the request was sent. The request is then sent again.
    During(u64),
    /// After its response.
    After,
}

/// Which signer is killed, and when.
#[derive(Clone, Copy, Debug)]
struct Kill {
    /// An index among the participants.
    victim: usize,
    round: u16,
    moment: Moment,
}

/// Returns three kills for each round, each with a different victim and delay.
///
/// Without `STRONGROOM_ALL_FAULTS`, only the last round gets all three, because that is when
/// signers write shares and produce signatures. In earlier rounds the signer is killed only after
/// its response, because a kill before the next request loses the same state. A kill during a
/// request needs a process, which is slow to start.
fn kills(rounds: u16, parts: usize) -> Vec<Kill> {
    let moments = |round: u16| {
        let race = 200 + 1_700 * u64::from(round);
        [Moment::Before, Moment::During(race), Moment::After].map(|moment| (round, moment))
    };
    let numbered = (1..=rounds).flat_map(moments).enumerate();
    let kills =
        numbered.map(|(number, (round, moment))| Kill { victim: number % parts, round, moment });
    kills
        .filter(|kill| is_exhaustive() || kill.round == rounds || kill.moment == Moment::After)
        .collect()
}

impl Kill {
    /// Returns whether the kill must make the signer lose a session in progress.
    fn ends_session(&self, rounds: u16) -> bool {
        match self.moment {
            Moment::Before => self.round > 1,
            Moment::During(_) => self.round > 1 && self.round < rounds,
            Moment::After => self.round < rounds,
        }
    }

    /// Whether the signer can't have lost any response that it had given.
    fn loses_nothing(&self) -> bool {
        self.round == 1 && self.moment == Moment::Before
    }
}

/// Saves a real message as a seed of `tests/fuzz`, when regenerating fixtures.
fn save_fuzz_seed(name: &str, bytes: &[u8]) {
    Golden::new(format!("tests/fuzz/seeds/{name}")).record(|| bytes);
}

/// Saves a request and its response as they are sent, one of each kind.
fn save_exchange(signer_request: &SignerRequest, response: &SignerResponse) {
    let request = serde_json::to_vec(signer_request).unwrap();
    let result = serde_json::to_vec(response).unwrap();
    let kind = |bytes: &[u8], tag: &str| {
        let json: serde_json::Value = serde_json::from_slice(bytes).unwrap();
        json[tag].as_str().unwrap().to_owned()
    };
    // Shorter messages cover the same kinds as the long ones.
    if request.len() < LONG {
        save_fuzz_seed(&format!("request-{}", kind(&request, "request")), &request);
    }
    if result.len() < LONG {
        save_fuzz_seed(&format!("response-{}", kind(&result, "response")), &result);
    }
}

/// A round, and the messages of the one before it.
struct SessionRound<'a> {
    work: SessionPurpose,
    session: &'a Bytes,
    round: u16,
    before: &'a ProtocolMessages,
}

impl Cluster {
    /// Sends a request to a signer that has the honest log, and kills the signer at the given
    /// moment.
    fn request_with_kill(
        &mut self,
        signer: usize,
        request: &SignerRequest,
        kill: Option<Moment>,
    ) -> SignerResponse {
        if kill == Some(Moment::Before) {
            self.synced_signer(signer);
            self.restart(signer);
        }
        if let Some(Moment::During(race)) = kill {
            let mut link = self.synced_signer(signer);
            let body = serde_json::to_vec(request).unwrap();
            let length = u32::try_from(body.len()).unwrap().to_be_bytes();
            link.send(&[length.as_slice(), &[0; 8], &body].concat()).unwrap();
            std::thread::sleep(Duration::from_micros(race));
            self.restart(signer);
        }
        let response = self.synced_signer(signer).request(request);
        save_exchange(request, &response);
        if kill == Some(Moment::After) {
            self.restart(signer);
        }
        response
    }

    /// Runs a round with all these signers, like [`Cluster::run_round`]. It ends at the first
    /// refusal.
    fn round_with_kill(
        &mut self,
        signers: &[usize],
        step: &SessionRound<'_>,
        kill: Option<Kill>,
    ) -> Result<(ProtocolMessages, Vec<(usize, SignerResponse)>), Refusal> {
        let SessionRound { work, session, round, before } = *step;
        // Only a process can be killed while it works. Moving a signer later would end its session.
        if let Some(Kill { victim, moment: Moment::During(_), .. }) = kill
            && round == 1
        {
            self.signers[signers[victim]].move_to_process();
        }
        let mut after = ProtocolMessages::default();
        let mut others = Vec::new();
        for (index, signer) in signers.iter().copied().enumerate() {
            let ProtocolMessages { broadcasts, private_messages } =
                self.messages_for(signer, before);
            let request = SignerRequest::Step {
                work,
                session: session.clone(),
                round,
                broadcasts,
                private_messages,
            };
            let here = kill.filter(|kill| kill.victim == index && kill.round == round);
            let response = self.request_with_kill(signer, &request, here.map(|kill| kill.moment));
            match after.add(self.id(signer), response) {
                Some(SignerResponse::Refused(refusal)) => return Err(refusal),
                other => others.extend(other.map(|other| (signer, other))),
            }
        }
        Ok((after, others))
    }
}

/// Checks that no random value is used twice: the commitments and first messages of all sessions.
#[derive(Default)]
struct SeenRandomness(BTreeSet<Vec<u8>>);

impl SeenRandomness {
    #[track_caller]
    fn assert_new(&mut self, message: &Bytes) {
        assert!(self.0.insert(message.0.clone()), "the same was said in two sessions");
    }
}

/// How many rounds continued after the restart, and how many had to start again.
#[derive(Default, Debug, PartialEq, Eq)]
struct Tally {
    continued: usize,
    retried: usize,
}

impl Tally {
    /// Counts the result after a restart. A refusal must have an error code.
    #[track_caller]
    fn count<T>(&mut self, kill: Kill, ended: Result<T, Refusal>) -> Option<T> {
        match ended {
            Ok(done) => {
                self.continued += 1;
                Some(done)
            }
            Err(refusal) => {
                assert!(!kill.loses_nothing(), "{kill:?}: {refusal:?}");
                self.retried += 1;
                None
            }
        }
    }

    fn all(&self) -> usize {
        self.continued + self.retried
    }
}
