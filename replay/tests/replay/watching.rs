//! Tests `strongroom-replay witness` over HTTP (C2SP tlog-witness). A *witness*, run by a third
//! party such as a regulator, cosigns a log's *checkpoint* (its signed size and Merkle root) only
//! if that extends the last one it saw.
//!
//! A request contains a checkpoint, the size `old` that the witness should have seen last, and a
//! consistency proof between the two. The witness responds with 409 if it last saw a different
//! size, and with 422 if the proof is invalid.

use crate::{
    log_dir::LogDir,
    proofs::{path as audit_path, request, root, signed},
    run,
};
use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::{Child, Command, Stdio},
};
use strongroom_chains_testkit::witnesses::witness_policy;
use strongroom_domain_testkit::checkpoints::tree_head;
use strongroom_eventlog::{
    AddCheckpoint, Digest, NoteSignature, TreeHead, VerifierKey, export::RawEntry, leaf_hash,
};

/// The exit code of `Fault::Unreadable`: a file can't be used.
const UNREADABLE: i32 = 3;

struct Served {
    program: Child,
    address: String,
}

impl Drop for Served {
    /// Kills the process, as a power cut would.
    fn drop(&mut self) {
        self.program.kill().unwrap();
        self.program.wait().unwrap();
    }
}

fn served(directory: &Path) -> Served {
    let path = |name: &str| directory.join(name).to_str().unwrap().to_owned();
    std::fs::write(path("logs"), witness_policy().to_string()).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_strongroom-replay"))
        .args(["witness", "run", "--key", &path("key"), "--state", &path("state")])
        .args(["--log-policy", &path("logs"), "--listen", "127.0.0.1:0"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(program.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let address = line.trim().strip_prefix("listening on http://").unwrap().to_owned();
    Served { program, address }
}

impl Served {
    fn request(&self, method: &str, path: &str, body: &str) -> (u16, String, String) {
        let mut stream = std::net::TcpStream::connect(&self.address).unwrap();
        let length = body.len();
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nHost: w\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, head.to_lowercase(), body.to_owned())
    }

    fn add(&self, old: u64, proof: Vec<Digest>, head: TreeHead) -> (u16, String, String) {
        let request = AddCheckpoint { old, proof, checkpoint: signed(head) };
        self.request("POST", "/add-checkpoint", &request.to_string())
    }
}

/// Computes `PROOF` exactly as specified in RFC 6962, section 2.1.2.
fn consistency(leaves: &[Digest], old: usize, whole: bool) -> Vec<Digest> {
    if old == leaves.len() {
        return if whole { Vec::new() } else { vec![root(leaves)] };
    }
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    let (mut proof, other) = if old <= left.len() {
        (consistency(left, old, whole), right)
    } else {
        (consistency(right, old - left.len(), false), left)
    };
    proof.push(root(other));
    proof
}

fn leaves(pairs: &[RawEntry]) -> Vec<Digest> {
    pairs.iter().map(|pair| leaf_hash(&pair.entry)).collect()
}

#[tokio::test]
async fn a_witness_cosigns_only_what_continues_what_it_saw() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let leaves = leaves(&pairs);
    let directory = dir.path();
    let key = directory.join("key");
    let init = ["witness", "init", "--key", key.to_str().unwrap(), "--name", "regulator.example/w"];
    let (code, public) = run(&init);
    assert_eq!(code, 0, "{public}");
    let public: VerifierKey = public.trim().parse().unwrap();
    assert_eq!(std::fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(run(&init).0, UNREADABLE, "a key is never made over");

    let witness = served(directory);
    let hash = strongroom_eventlog::Digest::sha256(
        witness_policy().logs()[0].origin().as_str().as_bytes(),
    );
    let monitored = format!("/{hash}/checkpoint");
    assert_eq!(witness.request("GET", &monitored, "").0, 404, "nothing was cosigned");
    let first = tree_head(&pairs[..10]);
    let (status, _, lines) = witness.add(0, Vec::new(), first);
    assert_eq!(status, 200, "{lines}");
    let lines = NoteSignature::parse_lines(&lines).unwrap();
    let note = signed(first);
    assert!(public.verify(note.text(), &lines[0]).unwrap() > 0, "with its own time");
    // A conflict's response contains the size that the witness has seen.
    let (status, head, body) = witness.add(0, Vec::new(), tree_head(&pairs));
    assert_eq!((status, body.as_str()), (409, "10\n"));
    assert!(head.contains("content-type: text/x.tlog.size"), "{head}");
    // The proof must be present and valid.
    let proof = consistency(&leaves, 10, true);
    assert_eq!(witness.add(10, Vec::new(), tree_head(&pairs)).0, 422);
    assert_eq!(witness.add(10, audit_path(&leaves, 3), tree_head(&pairs)).0, 422);
    let forged = TreeHead { root: Digest::ZERO, ..tree_head(&pairs) };
    assert_eq!(witness.add(10, proof.clone(), forged).0, 422);
    assert_eq!(witness.add(10, Vec::new(), TreeHead { root: Digest::ZERO, ..first }).0, 422);
    assert_eq!(witness.add(11, Vec::new(), first).0, 400);

    // A witness keeps its state across a kill and restart. While it runs, no second process can use
    // its directory.
    let state = directory.join("state");
    let policy_file = directory.join("logs");
    let arguments = ["witness", "run", "--key", key.to_str().unwrap(), "--listen", "127.0.0.1:0"];
    let rest = ["--state", state.to_str().unwrap(), "--log-policy", policy_file.to_str().unwrap()];
    assert_eq!(
        run(&[arguments.as_slice(), &rest].concat()).0,
        UNREADABLE,
        "one process for each directory"
    );
    drop(witness);
    let witness = served(directory);
    let other = TreeHead { root: Digest::ZERO, ..first };
    assert_eq!(witness.add(10, Vec::new(), other).0, 422);
    assert_eq!(witness.add(0, Vec::new(), other).0, 409);
    assert_eq!(witness.add(10, proof, tree_head(&pairs)).0, 200);
    let (status, _, shown) = witness.request("GET", &monitored, "");
    assert_eq!(status, 200);
    let shown: strongroom_eventlog::Note = shown.parse().unwrap();
    assert_eq!(witness_policy().logs()[0].verify(&shown).unwrap().head(), tree_head(&pairs));
    assert!(public.signed(&shown).unwrap().is_some());

    // Malformed requests, and logs that it doesn't watch.
    let (status, _, _) = witness.request("POST", "/add-checkpoint", "old x\n");
    assert_eq!(status, 400);
    let request = request(first).to_string();
    let stranger = request.replace("\nstrongroom/", "\nelsewhere/");
    assert_eq!(witness.request("POST", "/add-checkpoint", &stranger).0, 404);
    let last = request.trim_end().len() - 8;
    let unsigned = format!("{}AAAA{}", &request[..last], &request[last + 4..]);
    assert_eq!(witness.request("POST", "/add-checkpoint", &unsigned).0, 403);
    assert_eq!(witness.request("GET", "/add-checkpoint", "").0, 404);
    assert_eq!(witness.request("PUT", "/add-checkpoint", "").0, 405);
    let (status, _, _) = witness.request("POST", "/add-checkpoint", &"x".repeat(2_000_000));
    assert_eq!(status, 413);
}

#[tokio::test]
async fn false_proofs_for_public_checkpoints_leave_room_for_evidence_of_a_fork() {
    let dir = LogDir::sample().await;
    let (pairs, directory) = (dir.pairs(), dir.path());
    let key = directory.join("key");
    assert_eq!(
        run(&["witness", "init", "--key", key.to_str().unwrap(), "--name", "w.example"]).0,
        0
    );
    let witness = served(directory);
    let cosigned = tree_head(&pairs[..10]);
    assert_eq!(witness.add(0, Vec::new(), cosigned).0, 200);
    for n in 0..40 {
        let newer = TreeHead { size: 11 + u64::from(n), ..tree_head(&pairs) };
        for head in [cosigned, newer] {
            assert_eq!(witness.add(10, vec![Digest([n; 32])], head).0, 422);
        }
    }

    let fork = TreeHead { root: Digest::ZERO, ..cosigned };
    assert_eq!(witness.add(10, Vec::new(), fork).0, 422);
    let files = std::fs::read_dir(directory.join("state/evidence")).unwrap();
    let kept: Vec<_> =
        files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    assert!(kept.iter().any(|request| request.contains(signed(fork).text())), "{kept:?}");
}

/// SIGTERM, as service managers send it.
#[tokio::test]
async fn a_witness_stops_cleanly_on_sigterm() {
    let dir = LogDir::sample().await;
    let directory = dir.path();
    let key = directory.join("key");
    assert_eq!(run(&["witness", "init", "--key", key.to_str().unwrap(), "--name", "w"]).0, 0);
    let mut witness = served(directory);
    let head = tree_head(&dir.pairs());
    assert_eq!(witness.add(0, Vec::new(), head).0, 200);
    let kill_status = Command::new("kill").arg(witness.program.id().to_string()).status().unwrap();
    assert!(kill_status.success());
    assert_eq!(witness.program.wait().unwrap().code(), Some(0));
    let again = served(directory);
    assert_eq!(again.add(0, Vec::new(), head).0, 409);
}

#[test]
fn a_witness_refuses_a_directory_that_others_can_write() {
    let directory = tempfile::tempdir().unwrap();
    let state = directory.path().join("state");
    std::fs::create_dir(&state).unwrap();
    std::fs::write(state.join("checkpoint"), "").unwrap();
    std::fs::set_permissions(&state, std::fs::Permissions::from_mode(0o770)).unwrap();
    let arguments = ["--key", "key", "--state", state.to_str().unwrap(), "--log-policy", "logs"];
    let (code, output) = run(&[["witness", "run"].as_slice(), &arguments].concat());
    assert_eq!(code, UNREADABLE, "{output}");
    assert!(output.contains("mode 0770") && output.contains("chmod 700"), "{output}");
}

/// A witness refuses to start if its stored checkpoint is corrupt.
#[tokio::test]
async fn a_corrupt_checkpoint_file_is_an_error() {
    let dir = LogDir::sample().await;
    let directory = dir.path();
    let key = directory.join("key");
    let init = ["witness", "init", "--key", key.to_str().unwrap(), "--name", "w", "--algorithm"];
    assert_eq!(run(&[init.as_slice(), &["ed25519"]].concat()).0, 0);
    let witness = served(directory);
    let head = tree_head(&dir.pairs());
    assert_eq!(witness.add(0, Vec::new(), head).0, 200);
    drop(witness);
    let hash = strongroom_eventlog::Digest::sha256(
        witness_policy().logs()[0].origin().as_str().as_bytes(),
    );
    let memory = directory.join(format!("state/{hash}.checkpoint"));
    let text = std::fs::read_to_string(&memory).unwrap();
    let size = format!("\n{}\n", head.size);
    let other = format!("\n{}\n", head.size + 1);
    assert!(text.contains(&size), "{text}");
    std::fs::write(&memory, text.replacen(&size, &other, 1)).unwrap();
    let state = directory.join("state");
    let logs = directory.join("logs");
    let (code, output) = run(&[
        "witness",
        "run",
        "--key",
        key.to_str().unwrap(),
        "--state",
        state.to_str().unwrap(),
        "--log-policy",
        logs.to_str().unwrap(),
        "--listen",
        "127.0.0.1:0",
    ]);
    assert_eq!(code, UNREADABLE, "{output}");
    assert!(output.contains("last checkpoint is corrupt"), "{output}");
}
