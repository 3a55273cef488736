//! This server's copy of the log, in a SQLite file of its own. An authority that gets a case also gets the copy's
//! entries about the case's client, in which hashes replace whatever can be about others.

use rusqlite::{Connection, OptionalExtension as _, params};
use std::{
    collections::BTreeSet,
    mem,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use strongroom_domain::{
    AccountId, ClearanceId, ClientId, DepositId, Digest, Event, ProposalId, Recorded, Stream,
    TransferId,
    proposal::{ProposalEvent, SetClientStatus, Subject},
    reconciliation::ReconciliationEvent,
};
use strongroom_ledger::{EntryRef, Payload, export::Pair, leaf_hash};
use strongroom_replay::Finding;
use strongroom_verified_log::{CopyStorage, Verified, unreadable};
use tokio::sync::broadcast;
use uuid::Uuid;

/// How many entries are read at once.
const BATCH_ENTRIES: usize = 500;
const SCHEMA: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS entries (
        position INTEGER PRIMARY KEY,
        entry TEXT NOT NULL,
        payload TEXT NOT NULL,
        root TEXT NOT NULL
    ) STRICT;";

pub(crate) struct LogCopy {
    db: Connection,
    /// Entries that were verified, and aren't stored yet.
    batch: Vec<Verified>,
    /// Tells the jobs of each new event.
    streams: broadcast::Sender<Stream>,
    /// Whether it once had everything that the custody server showed.
    is_complete: Arc<AtomicBool>,
}

fn failed(error: &rusqlite::Error) -> Finding {
    unreadable(format!("the copy of the log: {error}"))
}

/// Positions end at 2^53 - 1, so all of them fit.
fn integer(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl LogCopy {
    pub(crate) fn open(path: &Path, streams: broadcast::Sender<Stream>) -> Result<Self, Finding> {
        let db = Connection::open(path).map_err(|error| failed(&error))?;
        db.execute_batch(SCHEMA).map_err(|error| failed(&error))?;
        Ok(Self { db, batch: Vec::new(), streams, is_complete: Arc::default() })
    }

    pub(crate) fn is_complete(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_complete)
    }

    fn read(&self, after: u64) -> Result<Vec<Pair>, rusqlite::Error> {
        let sql =
            "SELECT entry, payload FROM entries WHERE position > ?1 ORDER BY position LIMIT ?2";
        let mut statement = self.db.prepare_cached(sql)?;
        let limit = i64::try_from(BATCH_ENTRIES).unwrap_or(i64::MAX);
        let pairs = statement.query_map(params![integer(after), limit], |row| {
            let (entry, payload): (String, String) = (row.get(0)?, row.get(1)?);
            Ok(Pair { entry: entry.into_bytes(), payload: payload.into_bytes() })
        })?;
        pairs.collect()
    }

    fn write(&mut self, batch: &[Verified]) -> Result<(), rusqlite::Error> {
        let transaction = self.db.transaction()?;
        for Verified { entry, payload, tree, .. } in batch {
            let sql = "INSERT INTO entries VALUES (?1, ?2, ?3, ?4)";
            let root = tree.root.to_string();
            transaction.prepare_cached(sql)?.execute(params![
                integer(tree.size),
                entry,
                payload,
                root
            ])?;
        }
        transaction.commit()
    }
}

impl CopyStorage for LogCopy {
    fn stored_entries(&mut self, after: u64) -> Result<Vec<Pair>, Finding> {
        self.read(after).map_err(|error| failed(&error))
    }

    fn add(&mut self, entry: Verified) -> Result<(), Finding> {
        self.batch.push(entry);
        Ok(())
    }

    fn unstored(&self) -> usize {
        self.batch.len()
    }

    fn store(&mut self) -> Result<(), Finding> {
        let batch = mem::take(&mut self.batch);
        self.write(&batch).map_err(|error| failed(&error))?;
        for (stream, _) in batch.into_iter().flat_map(|entry| entry.recorded.events) {
            // Sending fails if no job listens, which is no error.
            drop(self.streams.send(stream));
        }
        Ok(())
    }

    fn discard_unstored(&mut self) {
        self.batch.clear();
    }

    fn confirmed(&mut self) -> Result<(), Finding> {
        self.is_complete.store(true, Ordering::Release);
        Ok(())
    }

    fn root(&mut self, size: u64) -> Result<Option<Digest>, Finding> {
        let sql = "SELECT root FROM entries WHERE position = ?1";
        let stored = self.db.query_row(sql, [integer(size)], |row| row.get::<_, String>(0));
        let root = stored.optional().map_err(|error| failed(&error))?;
        let root = root.map(|root| root.parse::<Digest>()).transpose();
        root.map_err(|_| unreadable(format!("the copy of the log: entry {size} has no root")))
    }
}

/// The ids in a text, such as those of an event or of a stream. Those in a reference don't count, because the reference
/// of one client's posting can name another client.
fn ids(text: &str) -> impl Iterator<Item = Uuid> {
    let is_part = |sign: char| sign.is_ascii_hexdigit() || sign == '-';
    let parts = text.split(r#""reference":"#).enumerate();
    let parts = parts.map(|(number, part)| if number == 0 { part } else { after_string(part) });
    // A stream's id follows its kind, so only the end of a word counts: `transfer-0199…`.
    parts.flat_map(move |part| part.split(move |sign| !is_part(sign))).filter_map(|word| {
        let start = word.len().checked_sub(ID_CHARACTERS)?;
        word.get(start..)?.parse().ok()
    })
}

/// Skips the JSON string with which the text begins.
fn after_string(text: &str) -> &str {
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    strings.next();
    text.get(strings.byte_offset()..).unwrap_or(text)
}

/// The length of a UUID as text.
const ID_CHARACTERS: usize = 36;

/// Reads every event about a client: accounts, payments, approvals and answers of compliance. Many events name only an
/// account or a payment. So the ids of those that belong to the client are collected on the way.
///
/// In the payloads, everything else is replaced by its hash, because it can be about other clients. The hashes are
/// leaves of the tree whose root the entry has, so the payload can still be verified.
pub fn entries_of(data: &Path, client: ClientId) -> Result<Vec<Pair>, Finding> {
    let copy = LogCopy::open(&data.join("log.db"), broadcast::Sender::new(1))?;
    let mut known_ids = BTreeSet::from([client.0]);
    let mut entries = Vec::new();
    let mut after = 0_u64;
    loop {
        let pairs = copy.read(after).map_err(|error| failed(&error))?;
        if pairs.is_empty() {
            return Ok(entries);
        }
        for Pair { entry, payload } in pairs {
            after = after.saturating_add(1);
            let fields = EntryRef::parse(&entry).map_err(|error| unreadable(error.to_string()))?;
            let recorded = Recorded::read(&fields, leaf_hash(&entry), &payload)?;
            if let Some(payload) = hide_others(&recorded, &payload, &mut known_ids)? {
                entries.push(Pair { entry, payload });
            }
        }
    }
}

/// Hides all elements of a payload but the events that name a known id. `None` if there are no such events.
fn hide_others(
    recorded: &Recorded,
    payload: &[u8],
    known_ids: &mut BTreeSet<Uuid>,
) -> Result<Option<Vec<u8>>, Finding> {
    let payload = Payload::parse(payload).map_err(|error| unreadable(error.to_string()))?;
    let hidden = |element: &[u8]| format!("\"{}\"", leaf_hash(element));
    let Some((&command, elements)) = payload.elements().split_first() else { return Ok(None) };
    let mut shown = vec![hidden(command)];
    let mut is_about_client = false;
    for (element, (stream, event)) in elements.iter().copied().zip(&recorded.events) {
        let text = String::from_utf8_lossy(element);
        if can_name_many_clients(event) || !ids(&text).any(|id| known_ids.contains(&id)) {
            shown.push(hidden(element));
            continue;
        }
        is_about_client = true;
        known_ids.extend(id_of_one_client(*stream));
        shown.push(text.into_owned());
    }
    Ok(is_about_client.then(|| format!("[{}]", shown.join(",")).into_bytes()))
}

/// Returns `true` if an event can name several clients, as a policy, a booking or an observation does.
fn can_name_many_clients(event: &Event) -> bool {
    let Event::Proposal(ProposalEvent::Opened(opened)) = event else {
        return matches!(
            event,
            Event::Charter(_) | Event::Reconciliation(ReconciliationEvent::Observed(_))
        );
    };
    matches!(&opened.subject, Subject::PolicyChange(_) | Subject::People(_) | Subject::Book(_))
        || matches!(&opened.subject, Subject::SetClientStatus(SetClientStatus { clients, .. }) if clients.len() > 1)
}

/// Returns the id of something that belongs to one client. `None` for wallets and keys, because they serve many clients.
const fn id_of_one_client(stream: Stream) -> Option<Uuid> {
    let (Stream::Account(AccountId(id))
    | Stream::Transfer(TransferId(id))
    | Stream::Deposit(DepositId(id))
    | Stream::Proposal(ProposalId(id))
    | Stream::Clearance(ClearanceId(id))) = stream
    else {
        return None;
    };
    Some(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::{
        AddressPath, Command, Network, Position, Timestamp, WalletId,
        account::{AccountEvent, Opened},
        observation::{ChainFact, Observed, ObservedBy},
        wallet::{AddressDerived, WalletEvent},
    };

    #[test]
    fn ids_are_found_in_streams_and_events() {
        let id = "0199c0d2-41e6-7d3a-9a77-04b219c5ef84";
        for text in [format!("transfer-{id}"), format!(r#"{{"account":"{id}","n":1}}"#)] {
            assert_eq!(ids(&text).collect::<Vec<_>>(), [id.parse::<Uuid>().unwrap()], "{text}");
        }
        assert_eq!(ids(r#"{"sha256":"9f2c","text":"é"}"#).count(), 0);
    }

    #[test]
    fn ids_in_references_are_ignored() {
        let id = Uuid::from_u128(1);
        let other = Uuid::from_u128(2);
        let text = format!(r#"{{"reference":"\"reference\": to {other}","account":"{id}"}}"#);
        assert_eq!(ids(&text).collect::<Vec<_>>(), [id]);
    }

    #[test]
    fn an_observation_is_hidden_in_a_clients_copy() {
        let author = ObservedBy::Officers(ProposalId(Uuid::nil()));
        let facts = [1, 2].map(|number| ChainFact::Deposit(DepositId(Uuid::from_u128(number))));
        let observed = ReconciliationEvent::from(Observed { author, facts: facts.into() });
        assert!(can_name_many_clients(&Event::from(observed)));
    }

    #[test]
    fn a_clients_copy_shows_no_event_of_other_clients() {
        let id = Uuid::from_u128;
        let client = ClientId(id(1));
        let other = ClientId(id(2));
        let own_account = AccountId(id(3));
        let other_account = AccountId(id(4));
        let opened = |account, client| {
            let asset = Network::LITECOIN_REGTEST.native_asset();
            let event = AccountEvent::Opened(Opened { client, asset });
            (Stream::Account(account), Event::from(event))
        };
        // Both clients have addresses of the same wallet.
        let derived = |account| {
            let address = "address".parse().unwrap();
            let event = WalletEvent::AddressDerived(AddressDerived {
                address,
                path: AddressPath::OWN,
                account: Some(account),
            });
            (Stream::Wallet(WalletId(id(5))), Event::from(event))
        };
        let decisions = [
            vec![opened(own_account, client), opened(other_account, other)],
            vec![derived(own_account)],
            vec![derived(other_account)],
        ];
        let data = tempfile::tempdir().unwrap();
        let path = data.path().join("log.db");
        let copy = LogCopy::open(&path, broadcast::Sender::new(1)).unwrap();
        let mut elements = Vec::new();
        for (events, number) in decisions.iter().zip(1_u64..) {
            let payload = Recorded::payload(&Command::OpenReserves, events).unwrap();
            let parts = Payload::parse(&payload).unwrap();
            let entry = EntryRef {
                position: Position::new(number).unwrap(),
                time: Timestamp::EPOCH,
                actor: "saga",
                payload_root: parts.root(),
                prev: Digest::ZERO,
            };
            let entry = String::from_utf8(entry.encode().unwrap()).unwrap();
            let texts = parts.elements().iter().map(|part| String::from_utf8(part.to_vec()));
            elements.push(texts.collect::<Result<Vec<_>, _>>().unwrap());
            let payload = String::from_utf8(payload).unwrap();
            let sql = "INSERT INTO entries VALUES (?1, ?2, ?3, '')";
            copy.db.execute(sql, params![integer(number), entry, payload]).unwrap();
        }
        let copied = entries_of(data.path(), client).unwrap();
        let copied = copied.into_iter().map(|pair| String::from_utf8(pair.payload).unwrap());
        let hidden = |element: &String| format!("\"{}\"", leaf_hash(element.as_bytes()));
        let [first, second, _] = &elements[..] else { panic!("{elements:?}") };
        let expected = [
            format!("[{},{},{}]", hidden(&first[0]), first[1], hidden(&first[2])),
            format!("[{},{}]", hidden(&second[0]), second[1]),
        ];
        assert_eq!(copied.collect::<Vec<_>>(), expected);
    }
}
