//! Forges the event log that a simulated compromised server shows to a mirror, which is a read
//! replica that must detect the forgery.
//!
//! A forged history has a valid hash chain, and checkpoints that the log's real keys have signed.
//! All that it lacks is the witnesses' cosignatures.

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_commands::checkpoints::CheckpointSigner as _;
use strongroom_domain::ClientId;
use strongroom_eventlog::{
    Checkpoint, Digest, Entry, Frontier, KeyName, LogVerifier, Note, Payload, Position, TreeHead,
    export::RawEntry, leaf_hash,
};
use strongroom_follower::{AskError, PAGE};
use strongroom_secrets::read_secret;
use strongroom_server::data_directory::{DataDirectory, OpenLogKeys};

use super::{
    LiarResponse, Lie, Shared,
    writes::{ACCOMPLICE, accomplice},
};
use crate::deployment::ServerProcess;

/// The external ID of the client whose creation is invented.
const INVENTED: &str = "invented";

/// A change to the log, after a number of genuine entries.
#[derive(Clone, Copy)]
enum Forgery {
    Amounts(usize),
    Omission(usize),
    Insertion(usize),
}

/// The real log, and the current forgery of it.
pub(super) struct History {
    real: Vec<RawEntry>,
    forgery: Option<Forgery>,
    data: DataDirectory,
    passphrase_file: PathBuf,
    /// Decrypted on first use, which is slow.
    keys: Option<OpenLogKeys>,
}

impl History {
    pub(super) fn new(server: &ServerProcess) -> Self {
        Self {
            real: Vec::new(),
            forgery: None,
            data: DataDirectory::at(&server.data),
            passphrase_file: server.directory.join("passphrase"),
            keys: None,
        }
    }

    /// Chooses the forgery for a lie. The mirror has at least `followed` entries.
    pub(super) async fn prepare(
        &mut self,
        shared: &Shared,
        lie: Lie,
        followed: u64,
    ) -> Result<(), AskError> {
        self.forgery = None;
        if !lie.stops_mirror() || lie == Lie::Frozen {
            return Ok(());
        }
        if matches!(lie, Lie::InventedEntry | Lie::Fork) {
            accomplice(shared).await?;
        }
        self.refresh(shared).await?;
        let size = self.real.len();
        self.forgery = Some(if lie == Lie::Amount {
            Forgery::Amounts(size)
        } else if lie == Lie::HiddenEntry {
            Forgery::Omission(size)
        } else if lie == Lie::InventedEntry {
            Forgery::Insertion(size)
        } else {
            Forgery::Insertion(index(followed).saturating_sub(1).max(1))
        });
        Ok(())
    }

    /// Returns a page of the forged log.
    pub(super) async fn page(
        &mut self,
        shared: &Shared,
        after: u64,
    ) -> Result<LiarResponse, AskError> {
        self.refresh(shared).await?;
        let entries = self.forged(self.real.len()).into_iter().skip(index(after)).take(PAGE);
        let item =
            |raw: RawEntry| json!({ "entry": utf8(&raw.entry), "payload": utf8(&raw.payload) });
        Ok(LiarResponse::ok(json!({ "items": entries.map(item).collect::<Vec<Value>>() })))
    }

    /// Returns a checkpoint of the forged log, with the cosignatures of the genuine `note`. Returns
    /// `None` if the mirror should get the genuine one.
    pub(super) async fn checkpoint(
        &mut self,
        shared: &Shared,
        note: &str,
    ) -> Result<Option<String>, AskError> {
        // Changed amounts come with the genuine checkpoint, so that only its root exposes them.
        if matches!(self.forgery, None | Some(Forgery::Amounts(_))) {
            return Ok(None);
        }
        self.refresh(shared).await?;
        let note: Note = note.parse().expect("a note");
        let genuine: Checkpoint = note.text().parse().expect("a checkpoint");
        let mut tree = Frontier::new();
        for raw in self.forged(index(genuine.head().size)) {
            tree.push(leaf_hash(&raw.entry), |_, _, _| ());
        }
        if tree.head() == genuine.head() {
            return Ok(None);
        }
        let mut forged = self.sign(genuine.origin(), tree.head());
        for line in note.signatures().iter().filter(|line| line.name() != genuine.origin()) {
            forged.add(line.clone()).expect("room for a cosignature");
        }
        Ok(Some(forged.to_string()))
    }

    async fn refresh(&mut self, shared: &Shared) -> Result<(), AskError> {
        loop {
            let after = self.real.len().try_into().expect("a position");
            let page = shared.server.entries(after, 0).await?;
            if page.is_empty() {
                return Ok(());
            }
            self.real.extend(page);
        }
    }

    /// Applies the forgery to the first `size` real entries, and rebuilds the hash chain.
    fn forged(&self, size: usize) -> Vec<RawEntry> {
        let mut entries: Vec<_> = self.real.iter().take(size).cloned().collect();
        match self.forgery {
            Some(Forgery::Amounts(genuine)) => {
                for raw in entries.iter_mut().skip(genuine) {
                    raw.payload = times_ten(&utf8(&raw.payload)).into_bytes();
                }
            }
            Some(Forgery::Omission(genuine)) if genuine < size => drop(entries.remove(genuine)),
            Some(Forgery::Insertion(genuine)) if genuine <= size => {
                let invented = self.invented_after(entries[..genuine].last().expect("an entry"));
                entries.insert(genuine, invented);
            }
            Some(Forgery::Omission(_) | Forgery::Insertion(_)) | None => {}
        }
        let mut prev = Digest::ZERO;
        for (raw, position) in entries.iter_mut().zip(1..) {
            let entry = Entry {
                position: Position::new(position).expect("a position"),
                payload_root: Payload::parse(&raw.payload).expect("a payload").root(),
                prev,
                ..Entry::parse(&raw.entry).expect("an entry")
            };
            raw.entry = entry.encode().expect("a valid entry");
            prev = leaf_hash(&raw.entry);
        }
        entries
    }

    /// Returns an invented entry that creates a client. It replays without error, because it is a
    /// copy of the entry that created the server's accomplice, with other IDs.
    fn invented_after(&self, previous: &RawEntry) -> RawEntry {
        let id = |external_id: &str| {
            let external_id = serde_json::from_value(json!(external_id)).expect("an external ID");
            ClientId::derive(&external_id).to_string()
        };
        let accomplice = id(ACCOMPLICE);
        let model = self.real.iter().find(|raw| utf8(&raw.payload).contains(&accomplice));
        let model = model.expect("the accomplice's first entry");
        let payload =
            utf8(&model.payload).replace(&accomplice, &id(INVENTED)).replace(ACCOMPLICE, INVENTED);
        let time = Entry::parse(&previous.entry).expect("an entry").time;
        let entry = Entry { time, ..Entry::parse(&model.entry).expect("an entry") };
        RawEntry { entry: entry.encode().expect("a valid entry"), payload: payload.into_bytes() }
    }

    fn sign(&mut self, origin: &str, head: TreeHead) -> Note {
        let identity = self.data.identity().expect("the server's public keys");
        let log = LogVerifier::new(
            &KeyName::new(origin).expect("a name"),
            identity.log_key.as_slice(),
            identity.log_key_ml_dsa_44.as_slice(),
        );
        let keys = self.keys.get_or_insert_with(|| {
            let passphrase = read_secret(&self.passphrase_file).expect("a passphrase");
            self.data.keys(&passphrase).expect("the log's keys").1
        });
        let note = keys.sign(&log.expect("valid keys"), head).expect("a signature");
        note.parse().expect("a note")
    }
}

fn index(position: u64) -> usize {
    position.try_into().expect("a short log")
}

fn utf8(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Appends a zero to every `amount` in a payload, so that its command and events still agree.
fn times_ten(payload: &str) -> String {
    const FIELD: &str = "\"amount\":\"";
    let mut parts = payload.split(FIELD);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| [&text, FIELD, &part.replacen('"', "0\"", 1)].concat())
}
