//! Parses and formats a [`WitnessPolicy`] as C2SP tlog-policy text.
//!
//! Each line defines a log key, a witness (a party that cosigns the log's checkpoints), a threshold
//! group of witnesses or groups, or the quorum: the witness or group that must have cosigned. Keys
//! are written as *vkeys*, the text form of a [`VerifierKey`].

use std::fmt;
use std::str::FromStr;

use crate::checkpoint::decimal;
use crate::log_keys::LogVerifier;
use crate::policy::{Group, Member, POLICY_LIMIT, PolicyError, Witness, WitnessPolicy};
use crate::verifier_key::KeyName;
use crate::verifier_key::{KeyError, VerifierKey};

/// The maximum size of a policy in bytes, enough for 64 ML-DSA-44 keys and their names.
const TEXT_LIMIT: usize = 256 * 1024;
const NONE: &str = "none";

/// Why a string is not a usable witness policy. Line numbers start at 1.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PolicyTextError {
    /// The text is too long, contains control characters, or lacks the final newline.
    #[error(
        "a policy must be text of at most {TEXT_LIMIT} bytes, with each line ending in a newline"
    )]
    Shape,
    /// A line has an unknown keyword or the wrong number of words.
    #[error(
        "line {line} of the policy: expected 'log <vkey> [<url>]', 'witness <name> <vkey> [<url>]', \
         'group <name> all|any|<k> <name>...' or 'quorum <name>'"
    )]
    Line { line: usize },
    /// A line contains an invalid key.
    #[error("line {line} of the policy: {source}")]
    Key { line: usize, source: KeyError },
    /// A witness is invalid, or the policy exceeds [`POLICY_LIMIT`].
    #[error("line {line} of the policy: {source}")]
    Witness { line: usize, source: PolicyError },
    /// A name is undefined, redefined, or used as a group member more than once.
    #[error("line {line} of the policy: the name {name} must be {rule}")]
    Name { line: usize, name: String, rule: &'static str },
    /// A group's threshold is invalid.
    #[error(
        "line {line} of the policy: the group's threshold must be 1 to {members}, the number of its \
         members"
    )]
    Threshold { line: usize, members: usize },
    /// The `quorum` line is missing or repeated.
    #[error("a policy must have exactly one quorum line")]
    Quorum,
    /// A log doesn't have exactly one Ed25519 key and one ML-DSA-44 key, or a log key is repeated.
    #[error("the log {name} needs two keys, one of type 0x01 and one of type 0x06")]
    LogKeys { name: KeyName },
    /// The policy has no `log` line.
    #[error("the policy names no log: add two lines 'log <vkey>'")]
    NoLog,
    /// The policy requires no witnesses. C2SP allows that, but Strongroom doesn't.
    #[error("the policy has no witnesses ('quorum none'), so no checkpoint would be accepted")]
    Unwitnessed,
}

// Values of `PolicyTextError::Name::rule`, which complete "the name … must be".
const DEFINED_BEFORE: &str = "that of a witness or group on a line before this one";
const NOT_DEFINED_BEFORE: &str = "a new one, and not 'none'";
const IN_ONE_GROUP: &str = "a member of one group, once";

/// The definitions parsed so far.
#[derive(Default)]
struct Reader {
    log_keys: Vec<VerifierKey>,
    /// Each witness with its line number, for error messages.
    witnesses: Vec<(usize, Witness)>,
    groups: Vec<Group>,
    quorum: Option<Member>,
}

impl Reader {
    fn read_line(&mut self, line: usize, words: &[&str]) -> Result<(), PolicyTextError> {
        match words {
            ["log", vkey] | ["log", vkey, _] => self.add_log_key(line, vkey),
            ["witness", name, vkey] => self.add_witness(line, name, vkey, None),
            ["witness", name, vkey, url] => self.add_witness(line, name, vkey, Some(*url)),
            ["group", name, threshold, members @ ..] if !members.is_empty() => {
                self.add_group(line, name, threshold, members)
            }
            ["quorum", name] => self.set_quorum(line, name),
            _ => Err(PolicyTextError::Line { line }),
        }
    }

    fn add_log_key(&mut self, line: usize, vkey: &str) -> Result<(), PolicyTextError> {
        let key: VerifierKey =
            vkey.parse().map_err(|source| PolicyTextError::Key { line, source })?;
        if self.log_keys.iter().any(|other| other.bytes() == key.bytes()) {
            return Err(PolicyTextError::LogKeys { name: key.name().clone() });
        }
        // Each log has two keys.
        if self.log_keys.len() >= 2 * POLICY_LIMIT {
            return Err(PolicyTextError::Witness { line, source: PolicyError::TooLong });
        }
        self.log_keys.push(key);
        Ok(())
    }

    fn add_witness(
        &mut self,
        line: usize,
        name: &str,
        vkey: &str,
        url: Option<&str>,
    ) -> Result<(), PolicyTextError> {
        self.check_new_name(line, name)?;
        let key = vkey.parse().map_err(|source| PolicyTextError::Key { line, source })?;
        if self.witnesses.len() >= POLICY_LIMIT {
            return Err(PolicyTextError::Witness { line, source: PolicyError::TooLong });
        }
        let witness = Witness { label: name.to_owned(), key, url: url.map(str::to_owned) };
        self.witnesses.push((line, witness));
        Ok(())
    }

    fn add_group(
        &mut self,
        line: usize,
        name: &str,
        threshold: &str,
        names: &[&str],
    ) -> Result<(), PolicyTextError> {
        self.check_new_name(line, name)?;
        if self.groups.len() >= POLICY_LIMIT {
            return Err(PolicyTextError::Witness { line, source: PolicyError::TooLong });
        }
        let mut members = Vec::new();
        for name in names {
            let member = self.existing_member(line, name)?;
            let mut others = self.groups.iter().flat_map(|group| &group.members).chain(&members);
            if others.any(|other| *other == member) {
                let name = (*name).to_owned();
                return Err(PolicyTextError::Name { line, name, rule: IN_ONE_GROUP });
            }
            members.push(member);
        }
        let threshold = match threshold {
            "all" => Some(members.len()),
            "any" => Some(1),
            _ => decimal(threshold).and_then(|threshold| usize::try_from(threshold).ok()),
        };
        let count = members.len();
        let threshold = threshold.filter(|threshold| (1..=count).contains(threshold));
        let threshold = threshold.ok_or(PolicyTextError::Threshold { line, members: count })?;
        self.groups.push(Group { label: name.to_owned(), threshold, members });
        Ok(())
    }

    fn set_quorum(&mut self, line: usize, name: &str) -> Result<(), PolicyTextError> {
        if name == NONE {
            return Err(PolicyTextError::Unwitnessed);
        }
        let quorum = self.existing_member(line, name)?;
        if self.quorum.replace(quorum).is_some() {
            return Err(PolicyTextError::Quorum);
        }
        Ok(())
    }

    fn find_member(&self, name: &str) -> Option<Member> {
        let witness = self.witnesses.iter().position(|(_, witness)| witness.label == name);
        let group = || self.groups.iter().position(|group| group.label == name);
        witness.map(Member::Witness).or_else(|| group().map(Member::Group))
    }

    fn existing_member(&self, line: usize, name: &str) -> Result<Member, PolicyTextError> {
        let error = || PolicyTextError::Name { line, name: name.to_owned(), rule: DEFINED_BEFORE };
        self.find_member(name).ok_or_else(error)
    }

    fn check_new_name(&self, line: usize, name: &str) -> Result<(), PolicyTextError> {
        if name == NONE || self.find_member(name).is_some() {
            return Err(PolicyTextError::Name {
                line,
                name: name.to_owned(),
                rule: NOT_DEFINED_BEFORE,
            });
        }
        Ok(())
    }

    fn finish(self) -> Result<WitnessPolicy, PolicyTextError> {
        let quorum = self.quorum.ok_or(PolicyTextError::Quorum)?;
        let logs = logs_from_keys(self.log_keys)?;
        let mut witnesses = Vec::new();
        for (line, witness) in self.witnesses {
            let checked = witness.check(&witnesses, &logs);
            checked.map_err(|source| PolicyTextError::Witness { line, source })?;
            witnesses.push(witness);
        }
        Ok(WitnessPolicy { logs, witnesses, groups: self.groups, quorum })
    }
}

/// Pairs up the log keys by name. Each log needs exactly one key of each algorithm.
fn logs_from_keys(mut keys: Vec<VerifierKey>) -> Result<Vec<LogVerifier>, PolicyTextError> {
    let mut logs: Vec<LogVerifier> = Vec::new();
    while !keys.is_empty() {
        let first = keys.remove(0);
        let name = first.name().clone();
        let error = PolicyTextError::LogKeys { name: name.clone() };
        let index = keys.iter().position(|key| *key.name() == name);
        let second = keys.remove(index.ok_or_else(|| error.clone())?);
        if keys.iter().any(|key| *key.name() == name) {
            return Err(error);
        }
        logs.push(LogVerifier::from_keys(first, second).ok_or(error)?);
    }
    if logs.is_empty() { Err(PolicyTextError::NoLog) } else { Ok(logs) }
}

impl FromStr for WitnessPolicy {
    type Err = PolicyTextError;

    /// Parses a C2SP tlog-policy. Comments, extra whitespace and log URLs are discarded.
    fn from_str(text: &str) -> Result<Self, PolicyTextError> {
        // Control characters other than tabs and newlines.
        let forbidden = |byte: u8| matches!(byte, 0..=8 | 11..=31 | 127);
        if text.len() > TEXT_LIMIT || text.bytes().any(forbidden) {
            return Err(PolicyTextError::Shape);
        }
        let mut reader = Reader::default();
        let lines = text.strip_suffix('\n').ok_or(PolicyTextError::Shape)?;
        for (line, text) in (1..).zip(lines.split('\n')) {
            let words: Vec<_> = text.split([' ', '\t']).filter(|word| !word.is_empty()).collect();
            if !words.first().is_none_or(|word| word.starts_with('#')) {
                reader.read_line(line, &words)?;
            }
        }
        reader.finish()
    }
}

/// Formats the policy as C2SP tlog-policy text.
impl fmt::Display for WitnessPolicy {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for key in self.logs.iter().flat_map(LogVerifier::keys) {
            writeln!(out, "log {key}")?;
        }
        for Witness { label, key, url } in &self.witnesses {
            match url {
                Some(url) => writeln!(out, "witness {label} {key} {url}")?,
                None => writeln!(out, "witness {label} {key}")?,
            }
        }
        for group in &self.groups {
            write!(out, "group {} {}", group.label, group.threshold)?;
            group.members.iter().try_for_each(|member| write!(out, " {}", self.label(*member)))?;
            writeln!(out)?;
        }
        writeln!(out, "quorum {}", self.label(self.quorum))
    }
}

impl WitnessPolicy {
    fn label(&self, member: Member) -> &str {
        let label = match member {
            Member::Witness(index) => self.witnesses.get(index).map(|witness| &witness.label),
            Member::Group(index) => self.groups.get(index).map(|group| &group.label),
        };
        label.map_or("", String::as_str)
    }
}
