//! Golden-file and strict-parsing tests for the transparency log formats: notes, checkpoints,
//! cosignatures, witness policies, `add-checkpoint` requests and receipts.
//!
//! A *note* is a text followed by signature lines. A *checkpoint* is a note that states the log's
//! size and Merkle root. A *witness* cosigns a checkpoint after verifying that it extends the last
//! one it saw. A *receipt* proves that an entry is included in a witnessed checkpoint.
//!
//! Each format has exactly one valid encoding. `golden/make_proofs.py` generated the golden files
//! from the specifications.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helpers of tests fail as tests do"
)]

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use strongroom_eventlog::export::ExportReader;
use strongroom_eventlog::tree::{prove_consistency, prove_inclusion};
use strongroom_eventlog::witness::{SIZE_CONTENT_TYPE, accept};
use strongroom_eventlog::{
    AddCheckpoint, Checkpoint, Digest, Frontier, KeyName, LogKeys, LogSignatureError, LogVerifier,
    Note, NoteError, Payload, ProofError, Receipt, ReceiptError, RequestError, Tile, Tiles,
    Timestamp, TreeHead, UnprovenReceipt, WitnessKey, WitnessPolicy, WitnessRefusal,
    WitnessedCheckpointError, cosignature, leaf_hash,
};

const CHECKPOINT: &str = include_str!("golden/checkpoint.txt");
const POLICY: &str = include_str!("golden/policy.txt");
const ADD_CHECKPOINT: &str = include_str!("golden/add-checkpoint.txt");
const RECEIPT: &str = include_str!("golden/receipt.tlog-proof");
const RECEIPT_OF_EVENT: &str = include_str!("golden/receipt-of-event.tlog-proof");
const LOG: &str = include_str!("golden/log.jsonl");
const ORIGIN: &str = "strongroom/01936b0a-7c00-7000-8000-0000000000ff";
/// Time of the golden signatures, in seconds since the Unix epoch.
const TIME: u64 = 1_795_367_890;

fn name(text: &str) -> KeyName {
    KeyName::new(text).unwrap()
}

fn now() -> Timestamp {
    Timestamp::from_micros(TIME * 1_000_000)
}

/// The log's signing keys.
fn log() -> LogKeys {
    LogKeys::from_seeds(&name(ORIGIN), &[1; 32], &[2; 32]).unwrap()
}

fn witnesses() -> [WitnessKey; 3] {
    let signer = |last| name(&format!("{ORIGIN}/signer/01936b0a-7c00-7000-8000-00000000000{last}"));
    [
        WitnessKey::ed25519(signer(1), &[3; 32]).unwrap(),
        WitnessKey::ed25519(signer(2), &[4; 32]).unwrap(),
        WitnessKey::ml_dsa_44(name("witness.example/w1"), &[5; 32]).unwrap(),
    ]
}

/// A policy that requires cosignatures from two of the three witnesses.
fn policy() -> WitnessPolicy {
    let keys = witnesses().map(|witness| witness.verifier().clone()).to_vec();
    WitnessPolicy::majority(log().verifier(), keys, 2).unwrap()
}

/// The golden log's five entries, each as `(encoded entry, payload)`.
fn pairs() -> Vec<(Vec<u8>, Vec<u8>)> {
    let pairs = ExportReader::new(LOG.as_bytes()).map(Result::unwrap);
    pairs.map(|pair| (pair.entry, pair.payload)).collect()
}

fn leaves() -> Vec<Digest> {
    pairs().iter().map(|(entry, _)| leaf_hash(entry)).collect()
}

/// The tree head over the first `size` golden entries.
fn head(size: usize) -> TreeHead {
    let mut frontier = Frontier::new();
    leaves().into_iter().take(size).for_each(|leaf| frontier.push(leaf, |_, _, _| ()));
    frontier.head()
}

/// The golden log's Merkle tree, which fits in one tile.
fn tiles() -> Tiles {
    [(Tile::in_tree(0, 0, 5).unwrap(), leaves())].into_iter().collect()
}

fn golden_note() -> Note {
    CHECKPOINT.parse().unwrap()
}

#[test]
fn golden_files_parse_and_print_unchanged() {
    assert_eq!(CHECKPOINT.parse::<Note>().unwrap().to_string(), CHECKPOINT);
    assert_eq!(POLICY.parse::<WitnessPolicy>().unwrap().to_string(), POLICY);
    assert_eq!(ADD_CHECKPOINT.parse::<AddCheckpoint>().unwrap().to_string(), ADD_CHECKPOINT);
    for text in [RECEIPT, RECEIPT_OF_EVENT] {
        assert_eq!(text.parse::<Receipt>().unwrap().to_string(), text);
    }
    let note = golden_note();
    let checkpoint: Checkpoint = note.text().parse().unwrap();
    assert_eq!(checkpoint.to_string(), note.text());
}

#[test]
fn this_crate_writes_the_golden_files() {
    assert_eq!(policy().to_string(), POLICY);
    // The ML-DSA-44 signatures are randomized, so only the Ed25519 ones are compared.
    let signed = log().sign(head(5), now()).unwrap();
    let golden = golden_note();
    assert_eq!(signed.note().text(), golden.text());
    assert_eq!(signed.note().signatures()[0], golden.signatures()[0]);
    let request: AddCheckpoint = ADD_CHECKPOINT.parse().unwrap();
    assert_eq!((request.old, request.origin()), (3, Some(ORIGIN)));
    assert_eq!(request.proof, prove_consistency(3, 5, &tiles()).unwrap());
    let accepted = accept(Some(head(3)), &log().verifier(), &request).unwrap();
    let cosignature = witnesses()[1].cosign(&accepted, now()).unwrap();
    assert_eq!(cosignature, golden.signatures()[2]);
    let (entry, payload) = pairs()[2].clone();
    let path = prove_inclusion(2, 5, &tiles()).unwrap();
    let receipt = Receipt::new(entry, payload, 2, path, golden).unwrap();
    assert_eq!(receipt.to_string(), RECEIPT);
    assert_eq!(receipt.disclose_only(2).unwrap().to_string(), RECEIPT_OF_EVENT);
}

#[test]
fn the_golden_checkpoint_satisfies_the_witness_policy() {
    let witnessed =
        POLICY.parse::<WitnessPolicy>().unwrap().witnessed_checkpoint(&golden_note()).unwrap();
    assert_eq!((witnessed.origin(), witnessed.head()), (ORIGIN, head(5)));
    assert_eq!(witnessed.signed().signed_at(), TIME);
    let cosigners: Vec<_> =
        witnessed.cosigners().iter().map(|cosigner| cosigner.name.as_str()).collect();
    assert_eq!(cosigners[1], "witness.example/w1");
    assert!(
        witnessed.cosigners().iter().all(|cosigner| cosigner.at == TIME) && cosigners.len() == 2
    );
}

#[test]
fn the_golden_receipt_proves_its_entry() {
    let checked = RECEIPT.parse::<Receipt>().unwrap().verify(&policy()).unwrap();
    assert_eq!(checked.position().get(), 3);
    assert!(checked.is_fully_disclosed());
    assert_eq!(checked.elements(), Payload::parse(&pairs()[2].1).unwrap().elements());
    assert_eq!(checked.checkpoint().head(), head(5));
}

#[test]
fn a_receipt_can_show_the_command_or_one_event_alone() {
    let whole: Receipt = RECEIPT.parse().unwrap();
    let elements = whole.verify(&policy()).unwrap().elements().to_vec();
    assert_eq!(elements.len(), 5);
    for (number, element) in elements.iter().enumerate() {
        let receipt = whole.disclose_only(number).unwrap();
        assert_eq!(receipt.to_string().parse(), Ok(receipt.clone()));
        let checked = receipt.verify(&policy()).unwrap();
        assert_eq!((checked.position().get(), checked.is_fully_disclosed()), (3, false));
        assert_eq!(checked.elements(), std::slice::from_ref(element));
        assert_eq!(
            receipt.disclose_only(0),
            None,
            "a single-element receipt omits the other elements"
        );
    }
    assert_eq!(whole.disclose_only(5), None);
}

/// Parses the golden single-event receipt after replacing `from` with `to` in its base64-encoded
/// `extra` line.
fn receipt_of_event(from: &str, to: &str) -> Result<Receipt, ReceiptError> {
    let line = RECEIPT_OF_EVENT.lines().nth(1).unwrap();
    let extra = STANDARD.decode(line.strip_prefix("extra ").unwrap()).unwrap();
    let extra = String::from_utf8(extra).unwrap();
    assert!(extra.contains(from), "{from}");
    let changed = format!("extra {}", STANDARD.encode(extra.replacen(from, to, 1)));
    RECEIPT_OF_EVENT.replacen(line, &changed, 1).parse()
}

#[test]
fn a_receipt_of_one_event_with_any_change_is_refused() {
    receipt_of_event("", "").unwrap().verify(&policy()).unwrap();
    let changes = [("hold-placed", "hold-posted"), ("\nright ", "\nleft "), ("left h", "left i")];
    for (from, to) in changes {
        let error = receipt_of_event(from, to).unwrap().verify(&policy()).unwrap_err();
        assert!(matches!(error, UnprovenReceipt::Payload { .. }), "{error}");
    }
    let malformed = [
        ("left ", "Left "),
        ("left ", "left  "),
        ("left ", ""),
        ("\nleft ", "\n\nleft "),
        ("=\nleft", "\nleft"),
        ("=\nleft", "=\r\nleft"),
    ];
    for (from, to) in malformed {
        assert_eq!(receipt_of_event(from, to), Err(ReceiptError::Extra), "{to:?}");
    }
}

/// Builds the receipt for the third entry after `change` has tampered with its entry, payload,
/// index or inclusion path.
fn receipt(change: impl FnOnce(&mut Vec<u8>, &mut Vec<u8>, &mut u64, &mut Vec<Digest>)) -> Receipt {
    let (mut entry, mut payload) = pairs()[2].clone();
    let mut index = 2;
    let mut path = prove_inclusion(2, 5, &tiles()).unwrap();
    change(&mut entry, &mut payload, &mut index, &mut path);
    Receipt::new(entry, payload, index, path, golden_note()).unwrap()
}

#[test]
fn a_receipt_with_any_change_is_refused() {
    let policy = policy();
    let unproven = |receipt: Receipt| receipt.verify(&policy).unwrap_err();
    receipt(|_, _, _, _| ()).verify(&policy).unwrap();
    let error = unproven(receipt(|entry, _, _, _| *entry = pairs()[3].0.clone()));
    assert!(matches!(error, UnprovenReceipt::Position { index: 2, .. }), "{error}");
    let error = unproven(receipt(|_, _, index, _| *index = 1));
    assert!(matches!(error, UnprovenReceipt::Position { index: 1, .. }), "{error}");
    let error = unproven(receipt(|_, payload, _, _| payload[10] ^= 1));
    assert!(matches!(error, UnprovenReceipt::Payload { .. }), "{error}");
    let error = unproven(receipt(|_, payload, _, _| payload[0] = b'{'));
    assert!(matches!(error, UnprovenReceipt::MalformedPayload(_)), "{error}");
    let error = unproven(receipt(|entry, _, _, _| entry[0] = b'['));
    assert!(matches!(error, UnprovenReceipt::Entry(_)), "{error}");
    let error = unproven(receipt(|_, _, _, path| path.truncate(2)));
    assert!(matches!(error, UnprovenReceipt::Inclusion(ProofError::Length { .. })), "{error}");
    let error = unproven(receipt(|_, _, _, path| path.swap(0, 1)));
    assert!(matches!(error, UnprovenReceipt::Inclusion(ProofError::Root { .. })), "{error}");
    // A fork that the log signed, with the witnesses' cosignatures copied from the real checkpoint.
    let mut other =
        log().sign(TreeHead { size: 5, root: Digest::ZERO }, now()).unwrap().note().clone();
    let (entry, payload) = pairs()[2].clone();
    for line in &golden_note().signatures()[2..] {
        other.add(line.clone()).unwrap();
    }
    let receipt = Receipt::new(entry, payload, 2, Vec::new(), other).unwrap();
    assert!(matches!(
        unproven(receipt),
        UnprovenReceipt::Checkpoint(WitnessedCheckpointError::Wrong(_))
    ));
}

#[test]
fn several_receipts_can_be_in_one_file() {
    let receipt: Receipt = RECEIPT.parse().unwrap();
    let receipts = Receipt::read_all(&RECEIPT.repeat(3)).unwrap();
    assert_eq!(receipts, [receipt.clone(), receipt.clone(), receipt]);
    assert!(Receipt::read_all("").is_err());
    assert!(Receipt::read_all(&format!("{RECEIPT}{}", &RECEIPT[..100])).is_err());
}

#[test]
fn non_canonical_receipts_are_rejected() {
    let error = |from: &str, to: &str| {
        assert!(RECEIPT.contains(from), "{from}");
        RECEIPT.replacen(from, to, 1).parse::<Receipt>().unwrap_err()
    };
    assert_eq!(error("@v1", "@v2"), ReceiptError::Header);
    assert_eq!(error("extra ", ""), ReceiptError::Extra);
    assert_eq!(error("extra ", "extra  "), ReceiptError::Extra);
    assert_eq!(error("index 2", "index 02"), ReceiptError::Index);
    assert_eq!(error("index 2", "index -2"), ReceiptError::Index);
    assert_eq!(error("index 2\n", "index 2\nAAAA\n"), ReceiptError::Path { line: 1 });
    assert_eq!(error("\n\n", "\n"), ReceiptError::Path { line: 4 });
    assert_eq!(error("\n\u{2014}", "\u{2014}"), ReceiptError::Note(NoteError::Shape));
    assert_eq!("".parse::<Receipt>(), Err(ReceiptError::Header));
    let long =
        RECEIPT.replacen("index 2\n", &format!("index 2\n{}", line_of_zeros().repeat(64)), 1);
    assert_eq!(long.parse::<Receipt>(), Err(ReceiptError::Path { line: 64 }));
    let new = |entry: &[u8], payload: &[u8]| {
        Receipt::new(entry.to_vec(), payload.to_vec(), 0, Vec::new(), golden_note())
    };
    assert_eq!(new(b"a\nb", b""), Err(ReceiptError::Extra));
    assert_eq!(new(b"a", b"b\nc"), Err(ReceiptError::Extra));
}

/// An all-zero hash as a line of base64.
fn line_of_zeros() -> String {
    format!("{}=\n", "A".repeat(43))
}

#[test]
fn non_canonical_notes_are_rejected() {
    let error = |note: &str| note.parse::<Note>().unwrap_err();
    let line = "\u{2014} name AAAAAAA=\n";
    assert!(format!("text\n\n{line}").parse::<Note>().is_ok());
    assert_eq!(format!("a\n\n\n{line}").parse::<Note>().unwrap().text(), "a\n\n");
    for shape in ["", "text\n", "text\n\n", &format!("text\n{line}"), &format!("\n{line}")] {
        assert_eq!(error(shape), NoteError::Shape, "{shape:?}");
    }
    assert_eq!(error(&format!("text\n\n{}", line.trim_end())), NoteError::Shape);
    assert_eq!(error(&format!("te\txt\n\n{line}")), NoteError::Control);
    for wrong in [
        "- name AAAAAAA=\n",
        "\u{2014} name  AAAAAAA=\n",
        "\u{2014}  AAAAAAA=\n",
        "\u{2014} na+me AAAAAAA=\n",
        "\u{2014} name AAAAAAA= \n",
        "\u{2014} name AAAAAAA\n",
        "\u{2014} name AAAAAAB=\n",
        "\u{2014} name AAAAAA==\n",
        "\u{2014} name\n",
    ] {
        assert_eq!(error(&format!("text\n\n{line}{wrong}")), NoteError::Signature { line: 2 });
    }
    assert_eq!(error(&format!("text\n\n{}", line.repeat(65))), NoteError::TooLong);
    assert_eq!(error(&format!("{}\n\n{line}", "a".repeat(300_000))), NoteError::TooLong);
}

#[test]
fn non_canonical_checkpoints_are_rejected() {
    let root = line_of_zeros();
    let good = format!("origin\n7\n{root}");
    let checkpoint: Checkpoint = good.parse().unwrap();
    assert_eq!(checkpoint.head(), TreeHead { size: 7, root: Digest::ZERO });
    let extended: Checkpoint = format!("{good}ext\n").parse().unwrap();
    assert_eq!((extended.extensions(), extended.to_string()), ("ext\n", format!("{good}ext\n")));
    for wrong in [
        String::new(),
        "origin\n7\n".to_owned(),
        format!("\n7\n{root}"),
        format!("origin\n07\n{root}"),
        format!("origin\n+7\n{root}"),
        format!("origin\n\n{root}"),
        format!("origin\n9223372036854775808\n{root}"),
        format!("{good}\n"),
        good.trim_end().to_owned(),
        good.replace('=', "B"),
        good.replace("A=", "B="),
        good.replace("AAAA", ""),
    ] {
        assert!(wrong.parse::<Checkpoint>().is_err(), "{wrong:?}");
    }
}

/// The checkpoint format allows extension lines after the root, and other software could sign one.
#[test]
fn our_checkpoints_have_no_extension_lines() {
    let extended = CHECKPOINT.replacen("\n\n", "\nextension\n\n", 1);
    let error = policy().witnessed_checkpoint(&extended.parse().unwrap()).unwrap_err();
    assert_eq!(error, WitnessedCheckpointError::Log(LogSignatureError::Extensions));
}

#[test]
fn signed_messages_match_the_specification() {
    // C2SP tlog-cosignature, "Ed25519 signed message".
    let text = "example.com/behind-the-sofa\n20852163\n\
                CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=\n";
    let message = cosignature::cosignature_v1(1_679_315_147, text);
    assert_eq!(message, format!("cosignature/v1\ntime 1679315147\n{text}").into_bytes());
    let head = text.parse::<Checkpoint>().unwrap().head();
    let message = cosignature::cosigned_message(&name("w"), 1, "log", head).unwrap();
    let expected = [
        b"subtree/v1\n\0\x01w\0\0\0\0\0\0\0\x01\x03log\0\0\0\0\0\0\0\0\0\0\0\0\x01\x3e\x2d\xc3"
            .as_slice(),
        head.root.as_bytes(),
    ]
    .concat();
    assert_eq!(message, expected);
    assert_eq!(cosignature::cosigned_message(&name("w"), 1, &"a".repeat(256), head), None);
    assert_eq!(cosignature::cosigned_message(&name("w"), 1, "", head), None);
}

/// The golden `add-checkpoint` request, which advances a witness from size 3 to size 5.
fn request() -> AddCheckpoint {
    ADD_CHECKPOINT.parse().unwrap()
}

/// Returns why a witness whose latest tree head is `last` rejects `request`.
fn refusal(last: Option<TreeHead>, log: &LogVerifier, request: &AddCheckpoint) -> WitnessRefusal {
    accept(last, log, request).unwrap_err()
}

#[test]
fn a_witness_responds_with_the_statuses_of_the_protocol() {
    let ours = log().verifier();
    let accepted = accept(Some(head(3)), &ours, &request()).unwrap();
    assert_eq!(accepted.head(), head(5));
    // A retry after the first request was stored. The consistency proof from 5 to 5 is empty.
    let again = AddCheckpoint { old: 5, proof: Vec::new(), ..request() };
    accept(Some(head(5)), &ours, &again).unwrap();
    let first = AddCheckpoint { old: 0, proof: Vec::new(), ..request() };
    accept(None, &ours, &first).unwrap();

    let text = ADD_CHECKPOINT.replacen(ORIGIN, &format!("{ORIGIN}\nx"), 1);
    assert_eq!(refusal(None, &ours, &text.parse().unwrap()).status(), 400);
    let other = LogKeys::from_seeds(&name("other"), &[1; 32], &[2; 32]).unwrap().verifier();
    assert_eq!(refusal(None, &other, &first).status(), 404);
    let other = LogKeys::from_seeds(&name(ORIGIN), &[1; 32], &[9; 32]).unwrap().verifier();
    assert_eq!(refusal(None, &other, &first).status(), 403);
    let larger = AddCheckpoint { old: 6, ..request() };
    assert_eq!(refusal(Some(head(3)), &ours, &larger).status(), 400);
    let conflict = refusal(Some(head(4)), &ours, &request());
    assert_eq!((conflict.status(), conflict.body()), (409, "4\n".to_owned()));
    assert_eq!(refusal(None, &ours, &request()).body(), "0\n");
    assert_eq!(SIZE_CONTENT_TYPE, "text/x.tlog.size");

    let fork = TreeHead { size: 3, root: Digest::ZERO };
    assert_eq!(refusal(Some(fork), &ours, &request()).status(), 422);
    let fork = TreeHead { size: 5, root: Digest::ZERO };
    assert_eq!(refusal(Some(fork), &ours, &again).status(), 422);
    let with_needless_proof = AddCheckpoint { old: 0, ..request() };
    assert_eq!(refusal(None, &ours, &with_needless_proof).status(), 422);
    let without_proof = AddCheckpoint { proof: Vec::new(), ..request() };
    assert_eq!(refusal(Some(head(3)), &ours, &without_proof).status(), 422);
    for (root, status) in [(TreeHead::EMPTY.root, None), (Digest::ZERO, Some(422))] {
        let empty = log().sign(TreeHead { size: 0, root }, now()).unwrap().note().clone();
        let empty = AddCheckpoint { old: 0, proof: Vec::new(), checkpoint: empty };
        assert_eq!(accept(None, &ours, &empty).err().map(|error| error.status()), status);
    }
}

#[test]
fn non_canonical_witness_requests_are_rejected() {
    let wrong = |from: &str, to: &str| {
        assert!(ADD_CHECKPOINT.contains(from), "{from}");
        ADD_CHECKPOINT.replacen(from, to, 1).parse::<AddCheckpoint>().unwrap_err()
    };
    assert_eq!(wrong("old 3", "old 03"), RequestError::Old);
    assert_eq!(wrong("old 3", "3"), RequestError::Old);
    assert_eq!(wrong("old 3\n", "old 3\nAAAA\n"), RequestError::Proof { line: 1 });
    assert!(matches!(wrong("\n\n", "\n"), RequestError::Proof { .. }));
    let lines = format!("old 3\n{}", line_of_zeros().repeat(60));
    assert_eq!(wrong("old 3\n", &lines), RequestError::TooLong);
    assert!(RequestError::TooLong.to_string().contains("63"), "the limit of C2SP tlog-witness");
    assert!("old 3\n".parse::<AddCheckpoint>().is_err());
    assert!("old 3\n\n".parse::<AddCheckpoint>().is_err());
}

#[test]
fn a_checkpoint_needs_a_time_and_may_have_the_longest_origin() {
    let log = log();
    assert!(log.sign(head(5), Timestamp::EPOCH).is_err());
    let widest = name(&"o".repeat(255));
    let keys = LogKeys::from_seeds(&widest, &[1; 32], &[2; 32]).unwrap();
    keys.verifier().verify(keys.sign(head(5), now()).unwrap().note()).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn display_and_parse_round_trip(
        size in 0..=i64::MAX.unsigned_abs(),
        root in any::<[u8; 32]>(),
        old in 0..=i64::MAX.unsigned_abs(),
        proof in proptest::collection::vec(any::<[u8; 32]>(), 0..=63),
        payload in "[^\n]{0,200}",
        origin in "[!-*,-~]{1,255}",
    ) {
        let head = TreeHead { size, root: Digest(root) };
        let checkpoint = Checkpoint::new(&name(&origin), head);
        prop_assert_eq!(checkpoint.to_string().parse(), Ok(checkpoint.clone()));
        let lines = golden_note().signatures().iter().map(ToString::to_string).collect::<Vec<_>>();
        let note: Note = format!("{checkpoint}\n{}", lines.concat()).parse().unwrap();
        let proof: Vec<_> = proof.into_iter().map(Digest).collect();
        let request = AddCheckpoint { old, proof: proof.clone(), checkpoint: note.clone() };
        prop_assert_eq!(request.to_string().parse(), Ok(request.clone()));
        let entry = origin.into_bytes();
        let receipt = Receipt::new(entry, payload.into_bytes(), old, proof, note).unwrap();
        prop_assert_eq!(receipt.to_string().parse(), Ok(receipt));
    }
}
