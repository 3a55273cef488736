//! Tests witness policies: their construction, their text format, and which checkpoints they
//! accept.
//!
//! A checkpoint is *witnessed* if its signed note has both of the log's signatures (Ed25519 and
//! ML-DSA-44) and cosignatures from a quorum of the policy's witnesses.

use super::*;
use crate::{LogKeys, NoteSignature, Timestamp, WitnessKey, leaf_hash};

fn name(text: &str) -> KeyName {
    KeyName::new(text).unwrap()
}

fn log() -> LogKeys {
    LogKeys::from_seeds(&name("log.test/1"), &[1; 32], &[2; 32]).unwrap()
}

fn at(seconds: u64) -> Timestamp {
    Timestamp::EPOCH.plus_seconds(seconds)
}

fn witness(number: u8) -> WitnessKey {
    WitnessKey::ed25519(name(&format!("witness.test/{number}")), &[10 + number; 32]).unwrap()
}

/// Returns an ML-DSA-44 key with the same name as the Ed25519 key of [`witness`].
fn ml_dsa_witness(number: u8) -> WitnessKey {
    WitnessKey::ml_dsa_44(name(&format!("witness.test/{number}")), &[10 + number; 32]).unwrap()
}

fn keys(witnesses: &[WitnessKey]) -> Vec<VerifierKey> {
    witnesses.iter().map(|witness| witness.verifier().clone()).collect()
}

fn head() -> TreeHead {
    TreeHead { size: 1, root: leaf_hash(b"entry") }
}

/// Returns the log's signed checkpoint, cosigned by `witnesses`.
fn note(witnesses: &[&WitnessKey]) -> Note {
    let mut note = log().sign(head(), at(1000)).unwrap().note().clone();
    let request = crate::AddCheckpoint { old: 0, proof: Vec::new(), checkpoint: note.clone() };
    let accepted = crate::witness::accept(None, &log().verifier(), &request).unwrap();
    for witness in witnesses {
        note.add(witness.cosign(&accepted, at(1001)).unwrap()).unwrap();
    }
    note
}

#[test]
fn the_governance_threshold_must_be_a_majority() {
    let witnesses: Vec<_> = (1..=4).map(witness).collect();
    let make = |count: usize, threshold| {
        WitnessPolicy::majority(log().verifier(), keys(&witnesses[..count]), threshold).map(drop)
    };
    for (count, majority) in [(1, 1), (2, 2), (3, 2), (4, 3)] {
        for threshold in 0..=count + 1 {
            let is_majority = (majority..=count).contains(&threshold);
            let error = PolicyError::NoMajority { threshold, witnesses: count };
            assert_eq!(make(count, threshold), if is_majority { Ok(()) } else { Err(error) });
        }
    }
    assert!(make(0, 0).is_err());
}

#[test]
fn a_key_or_name_can_belong_to_only_one_witness() {
    let make =
        |keys: Vec<VerifierKey>| WitnessPolicy::majority(log().verifier(), keys, 2).unwrap_err();
    let [first, second] = [witness(1).verifier().clone(), witness(2).verifier().clone()];
    assert!(matches!(make(vec![first.clone(), first.clone()]), PolicyError::Repeated { .. }));
    let renamed =
        VerifierKey::new(name("other"), KeyAlgorithm::Ed25519Cosignature, first.bytes()).unwrap();
    assert!(matches!(make(vec![first.clone(), renamed]), PolicyError::Repeated { .. }));
    let same_name =
        VerifierKey::new(first.name().clone(), first.algorithm(), second.bytes()).unwrap();
    assert!(matches!(make(vec![first.clone(), same_name]), PolicyError::Repeated { .. }));
    let [ed25519, ml_dsa_44] = log().verifier().keys().map(Clone::clone);
    assert!(matches!(make(vec![first.clone(), ml_dsa_44]), PolicyError::Repeated { .. }));
    assert!(matches!(make(vec![first, ed25519]), PolicyError::NotAWitness { .. }));
}

#[test]
fn a_checkpoint_needs_both_log_signatures_and_enough_witnesses() {
    let first = witness(1);
    let second = ml_dsa_witness(2);
    let third = witness(3);
    let verifiers = [&first, &second, &third].map(|key| key.verifier().clone()).to_vec();
    let policy = WitnessPolicy::majority(log().verifier(), verifiers, 2).unwrap();

    let witnessed = policy.witnessed_checkpoint(&note(&[&first, &second])).unwrap();
    assert_eq!((witnessed.origin(), witnessed.head()), ("log.test/1", head()));
    let names: Vec<_> = witnessed
        .cosigners()
        .iter()
        .map(|cosigner| (cosigner.name.as_str(), cosigner.at))
        .collect();
    assert_eq!(names, [("witness.test/1", 1001), ("witness.test/2", 1001)]);

    let few = policy.witnessed_checkpoint(&note(&[&second])).unwrap_err();
    let cosigners = vec![Cosigner { name: name("witness.test/2"), at: 1001 }];
    assert_eq!(few, WitnessedCheckpointError::TooFew { cosigners });

    // An unknown witness neither counts nor makes the note invalid.
    let unknown_witness = witness(9);
    assert!(policy.witnessed_checkpoint(&note(&[&first, &unknown_witness])).is_err());
    assert!(policy.witnessed_checkpoint(&note(&[&first, &unknown_witness, &third])).is_ok());
}

#[test]
fn a_witness_that_signs_twice_counts_once() {
    let first = witness(1);
    let second = witness(2);
    let verifiers = [&first, &second].map(|key| key.verifier().clone()).to_vec();
    let policy = WitnessPolicy::majority(log().verifier(), verifiers, 2).unwrap();
    let mut twice = note(&[&first]);
    let request = crate::AddCheckpoint { old: 0, proof: Vec::new(), checkpoint: twice.clone() };
    let accepted = crate::witness::accept(None, &log().verifier(), &request).unwrap();
    twice.add(first.cosign(&accepted, at(2000)).unwrap()).unwrap();
    let cosigners = vec![Cosigner { name: name("witness.test/1"), at: 2000 }];
    assert_eq!(
        policy.witnessed_checkpoint(&twice),
        Err(WitnessedCheckpointError::TooFew { cosigners })
    );
}

#[test]
fn a_checkpoint_without_a_valid_log_signature_is_refused() {
    let first = witness(1);
    let policy =
        WitnessPolicy::majority(log().verifier(), vec![first.verifier().clone()], 1).unwrap();
    let good = note(&[&first]);
    policy.witnessed_checkpoint(&good).unwrap();
    // The first two signatures are the log's, the third is the witness's.
    for missing in 0..3 {
        let mut lines = good.signatures().to_vec();
        lines.remove(missing);
        let error =
            policy.witnessed_checkpoint(&Note::new(good.text().to_owned(), lines)).unwrap_err();
        assert_eq!(
            missing == 2,
            matches!(error, WitnessedCheckpointError::TooFew { .. }),
            "{error}"
        );
    }
    let keys = [log().verifier().keys().map(Clone::clone).to_vec(), vec![first.verifier().clone()]];
    for (wrong, key) in keys.concat().iter().enumerate() {
        let mut lines = good.signatures().to_vec();
        let mut bytes = lines[wrong].bytes().to_vec();
        bytes[20] ^= 1;
        lines[wrong] = NoteSignature::new(key.name(), key.id(), bytes);
        let error =
            policy.witnessed_checkpoint(&Note::new(good.text().to_owned(), lines)).unwrap_err();
        assert!(error.to_string().contains("is not valid"), "line {wrong}: {error}");
    }
}

#[test]
fn an_invalid_signature_of_a_known_witness_invalidates_the_note() {
    let first = witness(1);
    let second = witness(2);
    let third = witness(3);
    let policy = WitnessPolicy::majority(
        log().verifier(),
        [&first, &second, &third].map(|key| key.verifier().clone()).to_vec(),
        2,
    )
    .unwrap();
    let mut corrupted = note(&[&first, &second]);
    let forged_line =
        NoteSignature::new(third.verifier().name(), third.verifier().id(), vec![7; 72]);
    corrupted.add(forged_line).unwrap();
    assert!(
        matches!(policy.witnessed_checkpoint(&corrupted), Err(WitnessedCheckpointError::Wrong(wrong)) if wrong.name == name("witness.test/3"))
    );
}

#[test]
fn a_checkpoint_of_an_unknown_log_is_refused() {
    let policy =
        WitnessPolicy::majority(log().verifier(), vec![witness(1).verifier().clone()], 1).unwrap();
    let other = LogKeys::from_seeds(&name("log.test/2"), &[1; 32], &[2; 32]).unwrap();
    let note = other.sign(head(), at(1)).unwrap().note().clone();
    let error = WitnessedCheckpointError::UnknownLog { origin: "log.test/2".to_owned() };
    assert_eq!(policy.witnessed_checkpoint(&note), Err(error));
}

/// Returns the two `log` lines of a policy file.
fn log_lines() -> String {
    log().verifier().keys().map(|key| format!("log {key}\n")).concat()
}

/// Returns the `witness` lines of a policy file, for the names `W1`, `W2` and so on.
fn witness_lines(count: u8) -> String {
    let lines =
        (1..=count).map(|number| format!("witness W{number} {}\n", witness(number).verifier()));
    lines.collect::<Vec<_>>().concat()
}

/// Parses a policy that has the log's two keys, four witnesses, and then `rest` from line 7 on.
fn read(rest: &str) -> Result<WitnessPolicy, PolicyTextError> {
    format!("{}{}{rest}", log_lines(), witness_lines(4)).parse()
}

#[test]
fn a_policy_parses_from_its_own_text() {
    let witnesses: Vec<_> = (1..=3).map(witness).collect();
    let policy = WitnessPolicy::majority(log().verifier(), keys(&witnesses), 2).unwrap();
    let text = policy.to_string();
    assert_eq!(text.parse::<WitnessPolicy>().unwrap(), policy);
    assert!(text.ends_with("\ngroup witnesses 2 w1 w2 w3\nquorum witnesses\n"), "{text}");

    let spaced = format!(
        " # a comment\n\t\n{}witness  A\t{} https://witness.test/a \nquorum A\n",
        log_lines(),
        witness(1).verifier()
    );
    let policy: WitnessPolicy = spaced.parse().unwrap();
    assert_eq!(policy.witnesses()[0].url(), Some("https://witness.test/a"));
    assert_eq!(policy.to_string().parse::<WitnessPolicy>().unwrap(), policy);
}

#[test]
fn groups_need_as_many_members_as_their_threshold() {
    let first = witness(1);
    let second = witness(2);
    let third = witness(3);
    let fourth = witness(4);
    let policy =
        read("group A any W1 W2\ngroup B all W3 W4\ngroup both all A B\nquorum both\n").unwrap();
    let witnessed_checkpoint =
        |witnesses: &[&WitnessKey]| policy.witnessed_checkpoint(&note(witnesses)).is_ok();
    assert!(witnessed_checkpoint(&[&second, &third, &fourth]));
    assert!(witnessed_checkpoint(&[&first, &second, &third, &fourth]));
    assert!(!witnessed_checkpoint(&[&first, &second, &third]));
    assert!(!witnessed_checkpoint(&[&third, &fourth]));
    let single = read("quorum W2\n").unwrap();
    assert!(
        single.witnessed_checkpoint(&note(&[&second])).is_ok()
            && single.witnessed_checkpoint(&note(&[&first])).is_err()
    );
    // A policy file needs no majority, only a threshold of at least 1, because its user decides
    // whom to trust.
    assert!(read("group G 1 W1 W2 W3 W4\nquorum G\n").is_ok());
}

#[test]
fn errors_explain_an_invalid_policy_text() {
    for (text, expected) in [
        ("", "exactly one quorum"),
        ("quorum W1\nquorum W2\n", "exactly one quorum"),
        ("quorum W5\n", "line 7 of the policy: the name W5 must be that of a witness"),
        ("quorum G\ngroup G 1 W1\n", "must be that of a witness or group on a line before"),
        ("group G 0 W1\nquorum G\n", "must be 1 to 1,"),
        ("group G 3 W1 W2\nquorum G\n", "must be 1 to 2,"),
        ("group G 02 W1 W2\nquorum G\n", "must be 1 to 2,"),
        ("group G most W1 W2\nquorum G\n", "must be 1 to 2,"),
        ("group G all\nquorum G\n", "expected 'log"),
        ("group G all none\nquorum G\n", "name none must be"),
        ("group none all W1\nquorum none\n", "not 'none'"),
        ("group W1 all W2\nquorum W1\n", "a new one"),
        ("group G all W1 W1\nquorum G\n", "one group, once"),
        ("group G all W1\ngroup H all W1 G\nquorum H\n", "one group, once"),
        ("quorum none\n", "has no witnesses"),
        ("quorum W1", "each line ending in a newline"),
        ("quorum W1\r\n", "each line ending in a newline"),
        ("quorum W1 W2\n", "expected 'log"),
        ("nonsense\n", "expected 'log"),
        ("log nonsense\n", "a key is written"),
    ] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    let repeated = format!("witness W9 {}\nquorum W1\n", witness(1).verifier());
    assert!(read(&repeated).unwrap_err().to_string().contains("line 7"));
    let twice = format!("log {}\nquorum W1\n", log().verifier().keys()[0]);
    assert!(read(&twice).unwrap_err().to_string().contains("needs two keys"));
}

/// Otherwise a single witness could satisfy a threshold of two.
#[test]
fn a_policy_text_refuses_two_keys_for_one_witness() {
    let second_key = ml_dsa_witness(1);
    let text = format!("witness W5 {}\ngroup G 2 W1 W5\nquorum G\n", second_key.verifier());
    let source = PolicyError::Repeated { name: name("witness.test/1") };
    assert_eq!(read(&text), Err(PolicyTextError::Witness { line: 7, source }));
}

#[test]
fn a_log_needs_both_of_its_keys() {
    let [ed25519, ml_dsa_44] = log().verifier().keys().map(|key| format!("log {key}\n"));
    let rest = format!("{}quorum W1\n", witness_lines(1));
    let error = |logs: &str| format!("{logs}{rest}").parse::<WitnessPolicy>().unwrap_err();
    assert_eq!(error(""), PolicyTextError::NoLog);
    assert!(matches!(error(&ed25519), PolicyTextError::LogKeys { .. }));
    assert!(matches!(error(&ml_dsa_44), PolicyTextError::LogKeys { .. }));
    let other = LogKeys::from_seeds(&name("log.test/1"), &[3; 32], &[4; 32]).unwrap();
    let [other, _] = other.verifier().keys().map(|key| format!("log {key}\n"));
    assert!(matches!(error(&(ed25519.clone() + &other)), PolicyTextError::LogKeys { .. }));
    assert!(matches!(error(&(ed25519 + &ml_dsa_44 + &other)), PolicyTextError::LogKeys { .. }));
}

#[test]
fn a_policy_without_witnesses_is_refused() {
    let text = format!("{}quorum none\n", log_lines());
    assert_eq!(text.parse::<WitnessPolicy>(), Err(PolicyTextError::Unwitnessed));
}
