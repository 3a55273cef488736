//! The schedule of a soak test's *storm*, its period of injected failures: which processes fail,
//! when, and for how long. The same seed always gives the same schedule. A *token* here is an HSM.

use std::fmt;
use std::time::Duration;

use super::random::Random;

/// Signers with shares of the FROST key and the ECDSA key. Any two of them can sign.
pub const PARTICIPANTS: [usize; 3] = [0, 1, 2];
/// Signers whose HSMs hold the same key, so that either can sign. The first generated the key, and
/// the second has a copy.
pub const POOL: [usize; 2] = [3, 2];
/// The index of the wallet whose key is in the pool.
pub const POOL_WALLET: usize = 2;
/// Number of signers. Three of them must cosign a checkpoint.
pub const SIGNERS: usize = 4;

/// A fault to inject. The fields are indexes of signers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// A signer is killed with SIGKILL, and later restarted.
    SignerKilled(usize),
    /// A signer is paused with SIGSTOP: its connections stay open, but it doesn't respond.
    SignerHangs(usize),
    /// A signer's connection is closed, and new ones are refused.
    ConnectionCut(usize),
    /// A signer's connections stay open, but carry no data.
    ConnectionSilent(usize),
    /// Two MPC participants are killed at once, so that the remaining signers can neither sign with
    /// MPC keys nor witness checkpoints.
    TwoKilled(usize, usize),
    /// A signer's HSM is unplugged.
    TokenGone(usize),
    /// Calls to a signer's PKCS#11 library hang.
    TokenHangs(usize),
    /// Both HSMs of the pool are unplugged, so that no signer can sign with their key.
    PoolGone,
    /// The server is killed with SIGKILL, and later restarted.
    ServerKilled,
    /// The server is paused with SIGSTOP.
    ServerHangs,
}

impl Fault {
    /// Returns the kind of fault, without the affected signer.
    pub const fn name(self) -> &'static str {
        match self {
            Self::SignerKilled(_) => "signer killed",
            Self::SignerHangs(_) => "signer hangs",
            Self::ConnectionCut(_) => "connection cut",
            Self::ConnectionSilent(_) => "connection silent",
            Self::TwoKilled(..) => "two participants killed",
            Self::TokenGone(_) => "token gone",
            Self::TokenHangs(_) => "token hangs",
            Self::PoolGone => "both tokens gone",
            Self::ServerKilled => "server killed",
            Self::ServerHangs => "server hangs",
        }
    }

    /// Returns the signers that are unreachable during this fault.
    pub fn away(self) -> Vec<usize> {
        match self {
            Self::SignerKilled(signer)
            | Self::SignerHangs(signer)
            | Self::ConnectionCut(signer)
            | Self::ConnectionSilent(signer) => vec![signer],
            Self::TwoKilled(first, second) => vec![first, second],
            Self::TokenGone(_)
            | Self::TokenHangs(_)
            | Self::PoolGone
            | Self::ServerKilled
            | Self::ServerHangs => Vec::new(),
        }
    }

    fn tokens(self) -> Vec<usize> {
        match self {
            Self::TokenGone(signer) | Self::TokenHangs(signer) => vec![signer],
            Self::PoolGone => POOL.to_vec(),
            Self::SignerKilled(_)
            | Self::SignerHangs(_)
            | Self::ConnectionCut(_)
            | Self::ConnectionSilent(_)
            | Self::TwoKilled(..)
            | Self::ServerKilled
            | Self::ServerHangs => Vec::new(),
        }
    }

    /// Returns whether the fault takes the server down.
    pub const fn is_of_server(self) -> bool {
        matches!(self, Self::ServerKilled | Self::ServerHangs)
    }

    /// Returns whether both faults affect the same process or HSM.
    fn meets(self, other: Self) -> bool {
        let common =
            |ours: Vec<usize>, theirs: Vec<usize>| ours.iter().any(|index| theirs.contains(index));
        self.is_of_server() && other.is_of_server()
            || common(self.away(), other.away())
            || common(self.tokens(), other.tokens())
    }

    fn drawn(random: &mut Random) -> Self {
        let signer = random.below(SIGNERS);
        let member = POOL[random.below(POOL.len())];
        let participant = random.below(PARTICIPANTS.len());
        match random.below(14) {
            0 | 1 => Self::SignerKilled(signer),
            2 | 3 => Self::SignerHangs(signer),
            4 => Self::ConnectionCut(signer),
            5 | 6 => Self::ConnectionSilent(signer),
            7 => Self::TwoKilled(
                PARTICIPANTS[participant],
                PARTICIPANTS[(participant + 1) % PARTICIPANTS.len()],
            ),
            8 | 9 => Self::TokenGone(member),
            10 => Self::TokenHangs(member),
            11 => Self::PoolGone,
            12 => Self::ServerKilled,
            _ => Self::ServerHangs,
        }
    }
}

/// A fault with its planned times.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlannedFailure {
    /// When the fault starts, relative to the start of the storm.
    pub at: Duration,
    /// How long the fault lasts.
    pub lasts: Duration,
    /// What fails.
    pub fault: Fault,
}

impl PlannedFailure {
    /// Returns when the fault ends, relative to the start of the storm.
    pub fn until(&self) -> Duration {
        self.at + self.lasts
    }
}

impl fmt::Display for PlannedFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = self.at.as_secs_f64();
        let lasts = self.lasts.as_secs_f64();
        write!(f, "{at:7.1} s for {lasts:4.1} s  {}", self.fault.name())?;
        match self.fault {
            Fault::SignerKilled(signer)
            | Fault::SignerHangs(signer)
            | Fault::ConnectionCut(signer)
            | Fault::ConnectionSilent(signer)
            | Fault::TokenGone(signer)
            | Fault::TokenHangs(signer) => write!(f, ": signer {}", signer + 1),
            Fault::TwoKilled(first, second) => {
                write!(f, ": signers {} and {}", first + 1, second + 1)
            }
            Fault::PoolGone | Fault::ServerKilled | Fault::ServerHangs => Ok(()),
        }
    }
}

/// How often failures happen, and how long they last.
#[derive(Clone, Copy, Debug)]
pub struct FailureSettings {
    /// Shortest and longest time between the starts of two failures.
    pub gap: (Duration, Duration),
    /// Shortest and longest duration of a failure.
    pub lasts: (Duration, Duration),
    /// The length of the storm. Every failure ends within it.
    pub length: Duration,
}

/// Returns the failures for a seed. They may overlap, but never affect something that is already
/// down.
pub fn script(seed: u64, settings: FailureSettings) -> Vec<PlannedFailure> {
    let mut random = Random::new(seed);
    let mut failures: Vec<PlannedFailure> = Vec::new();
    let mut at = Duration::ZERO;
    loop {
        at += random.between(settings.gap.0, settings.gap.1);
        let fault = Fault::drawn(&mut random);
        let failure =
            PlannedFailure { at, lasts: random.between(settings.lasts.0, settings.lasts.1), fault };
        if at >= settings.length {
            return failures;
        }
        let taken = |other: &PlannedFailure| other.until() >= at && other.fault.meets(fault);
        // A killed server restarts only once a signer responds, so one signer always stays up.
        let lasting = failures.iter().filter(|other| other.until() >= at);
        let away =
            lasting.map(|other| other.fault.away().len()).sum::<usize>() + fault.away().len();
        if failure.until() <= settings.length && away < SIGNERS && !failures.iter().any(taken) {
            failures.push(failure);
        }
    }
}

/// Returns whether a withdrawal can complete during these faults. It needs the server, three
/// signers as witnesses, and either two MPC participants or, with `pool`, one HSM of the pool.
pub fn is_enough(on: &[Fault], pool: bool) -> bool {
    let away: Vec<_> = on.iter().flat_map(|fault| fault.away()).collect();
    let without: Vec<_> = on.iter().flat_map(|fault| fault.tokens()).collect();
    let token = POOL.iter().any(|signer| !away.contains(signer) && !without.contains(signer));
    // With one of four signers away, at least two of the three participants are left.
    away.len() <= 1 && (token || !pool) && !on.iter().any(|fault| fault.is_of_server())
}
