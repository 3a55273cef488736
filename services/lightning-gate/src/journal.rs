//! The journal of the gate, our service in front of the Lightning node lnd. It holds accepted
//! orders, issued invoices and events.
//!
//! An *order* is a signed instruction to pay, or to open or close a channel. It is journaled before
//! it is sent to lnd, so after a crash the gate knows what to look up.
//!
//! An event is a change in the node's funds (an incoming payment or a completed order), a failed
//! transfer, or a heartbeat. Events are numbered and each references the hash of its predecessor,
//! like the blocks of a chain.

use rusqlite::{
    Connection, Error, OptionalExtension as _, Result, Row, params,
    types::{Assign, FromSql, FromSqlResult, ToSql, Type, ValueRef},
};
use serde::{Serialize, de::DeserializeOwned};
use sha2::{Digest as _, Sha256};
use std::{
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};
use strongroom_chains::lightning::gate::InstructionProgress;
use strongroom_domain::{
    Address, Amount, BlockHash, Timestamp, TransferId,
    deposit::BlockRef,
    gate::{GateDeposit, GateEvent, GateEventKind, HEARTBEAT_INTERVAL_S, genesis_block},
};

use crate::now;

const SCHEMA: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS settings (name TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
    CREATE TABLE IF NOT EXISTS events (
        number INTEGER PRIMARY KEY,
        hash TEXT NOT NULL,
        time TEXT NOT NULL,
        -- A `GateEventKind` (JSON).
        kind TEXT NOT NULL,
        -- The locator of an arrival, or an order's id. Each has one event. NULL if no funds moved.
        cause TEXT UNIQUE,
        -- Who gets an arrival. NULL for any other event.
        address TEXT,
        -- What arrived, or what an order cost.
        amount INTEGER NOT NULL,
        -- The sum of all changes up to this event. It is negative once the node has spent funds
        -- that it had before this journal.
        total INTEGER NOT NULL,
        -- How many events up to this one have a cause.
        changes INTEGER NOT NULL,
        -- The payment hash by which lnd knows the payment. NULL if it made none.
        payment TEXT
    ) STRICT;
    CREATE INDEX IF NOT EXISTS payments ON events (address IS NULL, number)
        WHERE payment IS NOT NULL;
    CREATE TABLE IF NOT EXISTS orders (
        id TEXT PRIMARY KEY,
        raw BLOB NOT NULL,
        transfer TEXT NOT NULL,
        -- What happens at most once: the payment hash, or the transfer.
        receipt TEXT NOT NULL,
        event INTEGER REFERENCES events,
        -- Why it came to nothing (JSON).
        failed TEXT,
        -- What a channel had before it was closed.
        channel_balance INTEGER,
        -- Whether lnd has known its payment. It must never forget one.
        in_lnd INTEGER NOT NULL DEFAULT 0,
        -- A `ManualResolution`: the preimage, or '' if the payee wasn't paid. NULL if there is none.
        manual_preimage TEXT
    ) STRICT;
    CREATE UNIQUE INDEX IF NOT EXISTS once ON orders (receipt) WHERE failed IS NULL;
    CREATE INDEX IF NOT EXISTS under_way ON orders (id) WHERE event IS NULL AND failed IS NULL;
    CREATE INDEX IF NOT EXISTS orders_of_transfer ON orders (transfer);
    -- The transfers of which no order may begin, each with the last event that reports this.
    CREATE TABLE IF NOT EXISTS failures (
        transfer TEXT PRIMARY KEY,
        event INTEGER NOT NULL REFERENCES events
    ) STRICT;
    CREATE TABLE IF NOT EXISTS invoices (
        hash TEXT PRIMARY KEY,
        address TEXT NOT NULL,
        is_open INTEGER NOT NULL
    ) STRICT;
    CREATE INDEX IF NOT EXISTS open_invoices ON invoices (hash) WHERE is_open;
";

const IS_KNOWN: &str = "SELECT EXISTS (SELECT 1 FROM events WHERE cause = ?1)";

/// An operator's finding about a payment whose result lnd has lost.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ManualResolution {
    /// The payee was paid, as the hex-encoded `preimage` proves.
    Paid { preimage: String },
    /// The payee was not paid.
    NotPaid,
}

impl ToSql for ManualResolution {
    fn to_sql(&self, target: Assign) -> Result<()> {
        match self {
            Self::Paid { preimage } => preimage.to_sql(target),
            Self::NotPaid => "".to_sql(target),
        }
    }
}

impl FromSql for ManualResolution {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        Ok(match value.as_str()? {
            "" => Self::NotPaid,
            preimage => Self::Paid { preimage: preimage.to_owned() },
        })
    }
}

/// The gate's SQLite database. Calls block on the disk for a few milliseconds.
pub struct Journal(Mutex<Connection>);

/// An order that the gate has accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TakenOrder {
    /// The signed order, exactly as it was submitted.
    pub raw: Vec<u8>,
    /// The outcome, or `None` while the order is in progress.
    pub ended: Option<InstructionProgress>,
    /// Our balance in the channel before the order closed it, in satoshis.
    pub channel_balance: Option<Amount>,
}

/// The result of [`Journal::begin`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Admission {
    /// The order is in progress.
    Begun,
    /// The order with this ID has the same effect, and is in progress or done.
    Duplicate(String),
    /// An event has reported that the order's transfer failed.
    TransferFailed,
}

/// A change in the node's funds, which [`Journal::record`] turns into an event.
#[derive(Clone, Copy, Debug)]
pub struct BalanceChange<'a> {
    /// The event's hash: the payment's preimage, or the id of the Bitcoin transaction.
    pub hash: &'a str,
    /// What caused the change.
    pub kind: ChangeKind<'a>,
    /// The payment hash, if lnd made or received a payment.
    pub payment: Option<&'a str>,
}

/// The cause of a [`BalanceChange`]. Amounts are in satoshis.
#[derive(Clone, Copy, Debug)]
pub enum ChangeKind<'a> {
    /// An incoming payment or refill.
    Arrival(&'a GateDeposit),
    /// A completed order.
    Order {
        /// The order's ID.
        id: &'a str,
        /// The transfer that the order belongs to.
        transfer: TransferId,
        /// The routing or on-chain fee.
        cost: Amount,
        /// The amount that left the node, excluding `cost`.
        paid: Amount,
    },
}

/// Converts satoshis for SQLite. All bitcoin that will ever exist fits in 51 bits.
fn sat(amount: Amount) -> i64 {
    i64::try_from(amount.units()).unwrap_or(i64::MAX)
}

/// Reads an integer that is negative only in a corrupt journal.
fn unsigned(row: &Row<'_>, column: usize) -> Result<u64> {
    let value: i64 = row.get(column)?;
    u64::try_from(value).map_err(|_| Error::IntegralValueOutOfRange(column, value))
}

fn amount(row: &Row<'_>, column: usize) -> Result<Amount> {
    Ok(Amount::new(unsigned(row, column)?.into()))
}

/// Reads an event's number and hash, which form a chain like blocks.
fn block(row: &Row<'_>, column: usize) -> Result<BlockRef> {
    let height = unsigned(row, column)?;
    let hash: String = row.get(column.saturating_add(1))?;
    Ok(BlockRef { height, hash: hash.into() })
}

fn text<T: std::str::FromStr>(row: &Row<'_>, column: usize) -> Result<Option<T>>
where
    T::Err: std::error::Error + Send + Sync + 'static,
{
    let value: Option<String> = row.get(column)?;
    let unreadable = |error| Error::FromSqlConversionFailure(column, Type::Text, Box::new(error));
    value.map(|text| text.parse().map_err(unreadable)).transpose()
}

fn from_json<T: DeserializeOwned>(json: &str, column: usize) -> Result<T> {
    serde_json::from_str(json)
        .map_err(|error| Error::FromSqlConversionFailure(column, Type::Text, Box::new(error)))
}

fn to_json(value: &impl Serialize) -> Result<String> {
    serde_json::to_string(value).map_err(|error| Error::ToSqlConversionFailure(Box::new(error)))
}

/// Reads the columns that [`Journal::order`] selects.
fn taken_order(row: &Row<'_>) -> Result<TakenOrder> {
    let failed: Option<String> = row.get(2)?;
    let number: Option<i64> = row.get(3)?;
    let ended = match (number, failed) {
        (Some(_), _) => {
            Some(InstructionProgress::Done { at: block(row, 3)?, cost: amount(row, 5)? })
        }
        (None, Some(failed)) => Some(from_json(&failed, 2)?),
        (None, None) => None,
    };
    let channel_balance: Option<i64> = row.get(1)?;
    let channel_balance = channel_balance.map(|_| amount(row, 1)).transpose()?;
    Ok(TakenOrder { raw: row.get(0)?, ended, channel_balance })
}

/// Reads the columns that [`Journal::event`] selects. The last one is the previous event's hash.
fn event(row: &Row<'_>) -> Result<GateEvent> {
    let time = text(row, 2)?.ok_or(Error::InvalidColumnIndex(2))?;
    let kind: String = row.get(3)?;
    let previous: Option<String> = row.get(4)?;
    let previous = previous.map_or_else(|| genesis_block().hash, BlockHash::from);
    Ok(GateEvent { at: block(row, 0)?, previous, time, kind: from_json(&kind, 3)? })
}

/// Appends an event, and returns its number. `change` is its effect on the node's funds, if any.
fn append(
    db: &Connection,
    kind: &GateEventKind,
    time: Timestamp,
    change: Option<&BalanceChange<'_>>,
) -> Result<i64> {
    // An arrival adds to the node's funds, so its decrease is negative.
    let (to, amount, decrease) = match change.map(|change| change.kind) {
        Some(ChangeKind::Arrival(GateDeposit { to, amount, .. })) => {
            (Some(to.as_str()), sat(*amount), sat(*amount).saturating_neg())
        }
        Some(ChangeKind::Order { cost, paid, .. }) => {
            (None, sat(cost), sat(cost).saturating_add(sat(paid)))
        }
        None => (None, 0, 0),
    };
    let (kind, time) = (to_json(kind)?, time.to_string());
    // The time keeps these hashes apart from those of a journal that was restored from a copy.
    let arbitrary = || hex::encode(Sha256::digest(format!("{time} {kind}")));
    let hash = change.map_or_else(arbitrary, |change| change.hash.to_owned());
    let cause = change.map(|change| change.kind.cause());
    let payment = change.and_then(|change| change.payment);
    let sql = "INSERT INTO events
            (number, hash, time, kind, cause, address, amount, total, changes, payment)
        SELECT COALESCE(MAX(number), 0) + 1, ?1, ?2, ?3, ?4, ?5, ?6,
            COALESCE((SELECT total FROM events ORDER BY number DESC LIMIT 1), 0) - ?7,
            COALESCE((SELECT changes FROM events ORDER BY number DESC LIMIT 1), 0) + (?4 IS NOT NULL),
            ?8
        FROM events";
    db.execute(sql, params![hash, time, kind, cause, to, amount, decrease, payment])?;
    Ok(db.last_insert_rowid())
}

impl<'a> ChangeKind<'a> {
    /// Returns what identifies the change: an arrival's locator, or an order's ID.
    fn cause(self) -> &'a str {
        match self {
            Self::Arrival(deposit) => &deposit.locator,
            Self::Order { id, .. } => id,
        }
    }

    fn into_event(self) -> GateEventKind {
        match self {
            Self::Arrival(deposit) => GateEventKind::Received(deposit.clone()),
            Self::Order { id, transfer, cost, .. } => {
                GateEventKind::Completed { transfer, instruction: id.to_owned().into(), cost }
            }
        }
    }
}

impl Journal {
    /// Opens the journal, creating the file if necessary. Fails if a newer release wrote it.
    pub fn open(path: &Path) -> Result<Self> {
        let db = Connection::open(path)?;
        db.busy_timeout(std::time::Duration::from_secs(5))?;
        // The first format leaves this at 0. A release that changes the schema increments it.
        let format: i64 = db.pragma_query_value(None, "user_version", |row| row.get(0))?;
        if format != 0 {
            let reason = "a newer release wrote it: update the gate".to_owned();
            let code = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_CANTOPEN);
            return Err(rusqlite::Error::SqliteFailure(code, Some(reason)));
        }
        db.execute_batch(SCHEMA)?;
        Ok(Self(Mutex::new(db)))
    }

    /// Locks the connection, which is still usable after a panic.
    fn db(&self) -> MutexGuard<'_, Connection> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the address stored under `name`, if any.
    pub fn setting(&self, name: &str) -> Result<Option<Address>> {
        let sql = "SELECT value FROM settings WHERE name = ?1";
        let value = self.db().query_row(sql, [name], |row| text(row, 0)).optional()?;
        Ok(value.flatten())
    }

    /// Stores an address under `name`. Settings are write-once, so this fails if it already exists.
    pub fn set(&self, name: &str, value: &Address) -> Result<()> {
        let sql = "INSERT INTO settings (name, value) VALUES (?1, ?2)";
        self.db().execute(sql, [name, value.as_str()]).map(drop)
    }

    /// Returns the order with this ID, or `None` if the gate never accepted it.
    pub fn order(&self, id: &str) -> Result<Option<TakenOrder>> {
        let sql = "SELECT raw, channel_balance, failed, number, hash, amount
            FROM orders LEFT JOIN events ON number = event WHERE id = ?1";
        self.db().query_row(sql, [id], taken_order).optional()
    }

    /// Marks an order as in progress, even if it failed before.
    ///
    /// `unique_id` identifies the effect that must happen at most once: the payment hash or the
    /// transfer ID. Changes nothing unless it returns [`Admission::Begun`].
    pub fn begin(
        &self,
        id: &str,
        raw: &[u8],
        transfer: TransferId,
        unique_id: &str,
    ) -> Result<Admission> {
        let mut db = self.db();
        let transaction = db.transaction()?;
        let transfer = transfer.to_string();
        let sql = "SELECT EXISTS (SELECT 1 FROM failures WHERE transfer = ?1)";
        if transaction.query_row(sql, [&transfer], |row| row.get(0))? {
            return Ok(Admission::TransferFailed);
        }
        let sql = "SELECT id FROM orders WHERE receipt = ?1 AND failed IS NULL AND id <> ?2";
        let other = transaction.query_row(sql, [unique_id, id], |row| row.get(0)).optional()?;
        if let Some(other) = other {
            return Ok(Admission::Duplicate(other));
        }
        let sql = "INSERT INTO orders (id, raw, transfer, receipt) VALUES (?1, ?2, ?3, ?4)
            ON CONFLICT (id) DO UPDATE SET failed = NULL, manual_preimage = NULL";
        transaction.execute(sql, params![id, raw, transfer, unique_id])?;
        transaction.commit()?;
        Ok(Admission::Begun)
    }

    /// Returns the signed bytes of every order of a transfer that the gate has accepted.
    pub fn orders_of(&self, transfer: TransferId) -> Result<Vec<Vec<u8>>> {
        let sql = "SELECT raw FROM orders WHERE transfer = ?1";
        self.db()
            .prepare_cached(sql)?
            .query_map([transfer.to_string()], |row| row.get(0))?
            .collect()
    }

    /// Ensures that an event with a number above `after` reports the transfer's failure. From then
    /// on, none of its orders can begin.
    ///
    /// Returns `false` and changes nothing unless the transfer has exactly the number of orders that
    /// the caller has `checked`, and all have failed.
    pub fn fail_transfer(&self, transfer: TransferId, checked: usize, after: u64) -> Result<bool> {
        let mut db = self.db();
        let transaction = db.transaction()?;
        let id = transfer.to_string();
        let checked = i64::try_from(checked).unwrap_or(i64::MAX);
        let sql = "SELECT COUNT(*) = ?2 AND COUNT(failed) = ?2 FROM orders WHERE transfer = ?1";
        let have_failed: bool =
            transaction.query_row(sql, params![id, checked], |row| row.get(0))?;
        if !have_failed {
            return Ok(false);
        }
        let sql = "SELECT event FROM failures WHERE transfer = ?1";
        let reported = transaction.query_row(sql, [&id], |row| unsigned(row, 0)).optional()?;
        if reported.is_none_or(|number| number <= after) {
            let number = append(&transaction, &GateEventKind::Failed(transfer), now(), None)?;
            let sql = "INSERT OR REPLACE INTO failures (transfer, event) VALUES (?1, ?2)";
            transaction.execute(sql, params![id, number])?;
        }
        transaction.commit()?;
        Ok(true)
    }

    /// Appends a heartbeat, unless there is an event from the last [`HEARTBEAT_INTERVAL_S`].
    pub fn heartbeat(&self, now: Timestamp) -> Result<()> {
        let db = self.db();
        let sql = "SELECT time FROM events ORDER BY number DESC LIMIT 1";
        let last: Option<Timestamp> =
            db.query_row(sql, [], |row| text(row, 0)).optional()?.flatten();
        // An event from the future means that the clock was set back since.
        if last.is_some_and(|last| (last..last.plus_seconds(HEARTBEAT_INTERVAL_S)).contains(&now)) {
            return Ok(());
        }
        append(&db, &GateEventKind::Heartbeat, now, None).map(drop)
    }

    /// Records our balance in a channel before an order closes it.
    pub fn before_closing(&self, id: &str, channel_balance: Amount) -> Result<()> {
        let sql = "UPDATE orders SET channel_balance = ?2 WHERE id = ?1";
        self.db().execute(sql, params![id, sat(channel_balance)]).map(drop)
    }

    /// Records that lnd knows an order's payment.
    pub fn found_in_lnd(&self, id: &str) -> Result<()> {
        let sql = "UPDATE orders SET in_lnd = 1 WHERE id = ?1 AND NOT in_lnd";
        self.db().execute(sql, [id]).map(drop)
    }

    /// Returns the payment hashes of the in-progress orders that lnd has been seen to know.
    pub fn payments_in_lnd(&self) -> Result<Vec<String>> {
        let sql = "SELECT receipt FROM orders WHERE event IS NULL AND failed IS NULL AND in_lnd";
        self.db().prepare_cached(sql)?.query_map([], |row| row.get(0))?.collect()
    }

    /// Records an operator's finding. Returns `false` if no payment with this hash is in progress.
    pub fn settle(&self, hash: &str, resolution: &ManualResolution) -> Result<bool> {
        // lnd has one state per hash, so the earlier orders for this invoice would look lost too.
        let sql = "UPDATE orders SET manual_preimage = ?2 WHERE receipt = ?1 AND EXISTS
            (SELECT 1 FROM orders WHERE receipt = ?1 AND event IS NULL AND failed IS NULL)";
        self.db().execute(sql, params![hash, resolution]).map(|changed| changed > 0)
    }

    /// Returns what an operator recorded with `strongroom-lightning-gate settle`, if anything.
    pub fn manual_resolution(&self, id: &str) -> Result<Option<ManualResolution>> {
        let sql = "SELECT manual_preimage FROM orders WHERE id = ?1";
        Ok(self.db().query_row(sql, [id], |row| row.get(0)).optional()?.flatten())
    }

    /// Records that an order failed. Has no effect if it has completed.
    pub fn fail(&self, id: &str, failed: &InstructionProgress) -> Result<()> {
        let json = to_json(failed)?;
        let sql = "UPDATE orders SET failed = ?2 WHERE id = ?1 AND event IS NULL";
        self.db().execute(sql, [id, json.as_str()]).map(drop)
    }

    /// Returns the ID and signed bytes of each order that is still in progress.
    pub fn under_way(&self) -> Result<Vec<(String, Vec<u8>)>> {
        let sql = "SELECT id, raw FROM orders WHERE event IS NULL AND failed IS NULL";
        let read = |row: &Row<'_>| Ok((row.get(0)?, row.get(1)?));
        self.db().prepare_cached(sql)?.query_map([], read)?.collect()
    }

    /// Appends events atomically. Changes nothing if one of them is already recorded, so callers
    /// can repeat this after a crash.
    pub fn record(&self, changes: &[BalanceChange<'_>]) -> Result<()> {
        let mut db = self.db();
        let transaction = db.transaction()?;
        for change in changes {
            let cause = change.kind.cause();
            if transaction.query_row(IS_KNOWN, [cause], |row| row.get(0))? {
                return Ok(());
            }
            let number = append(&transaction, &change.kind.into_event(), now(), Some(change))?;
            let sql = "UPDATE orders SET event = ?2, failed = NULL WHERE id = ?1";
            transaction.execute(sql, params![cause, number])?;
            transaction.execute("UPDATE invoices SET is_open = 0 WHERE hash = ?1", [cause])?;
        }
        transaction.commit()
    }

    /// Returns the event with this number, or `None` if it doesn't exist yet.
    pub fn event(&self, number: u64) -> Result<Option<GateEvent>> {
        let sql = "SELECT number, hash, time, kind,
                (SELECT hash FROM events AS before WHERE before.number = events.number - 1)
            FROM events WHERE number = ?1";
        let number = i64::try_from(number).unwrap_or(i64::MAX);
        self.db().query_row(sql, [number], event).optional()
    }

    /// Returns the latest event and the funds that the events account for, in satoshis. The node has
    /// more if it was funded before the journal began. An empty journal yields the genesis block.
    pub fn last(&self) -> Result<(BlockRef, Amount)> {
        let sql = "SELECT number, hash, MAX(total, 0) FROM events ORDER BY number DESC LIMIT 1";
        let read = |row: &Row<'_>| Ok((block(row, 0)?, amount(row, 2)?));
        let last = self.db().query_row(sql, [], read).optional()?;
        Ok(last.unwrap_or_else(|| (genesis_block(), Amount::ZERO)))
    }

    /// Returns how many events have changed the node's funds.
    pub fn changes(&self) -> Result<u64> {
        let sql = "SELECT changes FROM events ORDER BY number DESC LIMIT 1";
        Ok(self.db().query_row(sql, [], |row| unsigned(row, 0)).optional()?.unwrap_or(0))
    }

    /// Returns whether the arrival with this locator, or the order with this ID, has an event.
    pub fn has(&self, cause: &str) -> Result<bool> {
        self.db().query_row(IS_KNOWN, [cause], |row| row.get(0))
    }

    /// Returns the payment hash of the latest payment that lnd sent (if `is_ours`) or received.
    pub fn last_payment(&self, is_ours: bool) -> Result<Option<String>> {
        let sql = "SELECT payment FROM events WHERE payment IS NOT NULL AND (address IS NULL) = ?1
            ORDER BY number DESC LIMIT 1";
        self.db().query_row(sql, [is_ours], |row| row.get(0)).optional()
    }

    /// Records an open invoice with the payment hash `hash`, to be credited to the address `to`.
    pub fn add_invoice(&self, hash: &str, to: &Address) -> Result<()> {
        let sql = "INSERT INTO invoices (hash, address, is_open) VALUES (?1, ?2, 1)";
        self.db().execute(sql, [hash, to.as_str()]).map(drop)
    }

    /// Returns the client address for which an invoice was issued, or `None` if the gate didn't
    /// issue it.
    pub fn payee(&self, hash: &str) -> Result<Option<Address>> {
        let sql = "SELECT address FROM invoices WHERE hash = ?1";
        let address = self.db().query_row(sql, [hash], |row| text(row, 0)).optional()?;
        Ok(address.flatten())
    }

    /// Returns the payment hashes of the invoices that can still be paid.
    pub fn open_invoices(&self) -> Result<Vec<String>> {
        let sql = "SELECT hash FROM invoices WHERE is_open";
        self.db().prepare_cached(sql)?.query_map([], |row| row.get(0))?.collect()
    }

    /// Marks an invoice as no longer payable, so that the gate stops polling it.
    pub fn close_invoice(&self, hash: &str) -> Result<()> {
        self.db().execute("UPDATE invoices SET is_open = 0 WHERE hash = ?1", [hash]).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_chains::lightning::gate::InstructionFailure;

    fn journal() -> (tempfile::TempDir, Journal) {
        let directory = tempfile::tempdir().unwrap();
        let journal = Journal::open(&directory.path().join("journal.db")).unwrap();
        (directory, journal)
    }

    fn transfer() -> TransferId {
        "01890a5d-ac96-774b-bcce-b302099a8057".parse().unwrap()
    }

    fn no_route() -> InstructionProgress {
        let message = "no route".to_owned();
        InstructionProgress::Failed { reason: InstructionFailure::NoRoute, message }
    }

    fn arrival(locator: &str, amount: u128) -> GateDeposit {
        let to = "ab".repeat(32).parse().unwrap();
        GateDeposit { to, amount: Amount::new(amount), locator: locator.to_owned() }
    }

    fn paid(id: &str, paid: u128, cost: u128) -> BalanceChange<'_> {
        let paid = Amount::new(paid);
        let cost = Amount::new(cost);
        BalanceChange {
            hash: "preimage",
            kind: ChangeKind::Order { id, transfer: transfer(), cost, paid },
            payment: Some("hash"),
        }
    }

    #[test]
    fn a_journal_of_a_newer_format_is_refused() {
        let (directory, journal) = journal();
        journal.db().pragma_update(None, "user_version", 1).unwrap();
        let error = Journal::open(&directory.path().join("journal.db")).err().unwrap();
        assert!(error.to_string().contains("a newer release"), "{error}");
    }

    #[test]
    fn an_event_is_written_once_and_names_the_one_before() {
        let (directory, journal) = journal();
        assert_eq!(journal.last().unwrap(), (genesis_block(), Amount::ZERO));
        let first = arrival("hash-1", 500);
        let second = arrival("txid:0", 70);
        for _ in 0..2 {
            for (hash, arrival, payment) in [("aa", &first, Some("hash-1")), ("bb", &second, None)]
            {
                let kind = ChangeKind::Arrival(arrival);
                journal.record(&[BalanceChange { hash, kind, payment }]).unwrap();
            }
        }
        drop(journal);
        let journal = Journal::open(&directory.path().join("journal.db")).unwrap();
        let event = |number| journal.event(number).unwrap();
        assert_eq!(event(1).unwrap().previous, genesis_block().hash);
        let at = BlockRef { height: 2, hash: "bb".into() };
        let (time, kind) = (event(2).unwrap().time, GateEventKind::Received(second));
        let expected = GateEvent { at: at.clone(), previous: "aa".into(), time, kind };
        assert_eq!((event(2), event(3)), (Some(expected), None));
        assert_eq!(journal.last().unwrap(), (at, Amount::new(570)));
        assert_eq!(journal.last_payment(false).unwrap().as_deref(), Some("hash-1"));
        assert_eq!(journal.last_payment(true).unwrap(), None);
    }

    #[test]
    fn a_second_order_for_a_payment_waits_until_the_first_failed() {
        let (_directory, journal) = journal();
        let begin = |id: &str| journal.begin(id, id.as_bytes(), transfer(), "hash").unwrap();
        let duplicate = |id: &str| Admission::Duplicate(id.to_owned());
        assert_eq!(begin("first"), Admission::Begun);
        assert_eq!(begin("first"), Admission::Begun, "it can be repeated");
        assert_eq!(begin("second"), duplicate("first"));
        assert_eq!(journal.order("second").unwrap(), None);
        let first = ("first".to_owned(), b"first".to_vec());
        assert_eq!(journal.under_way().unwrap(), [first]);
        assert!(journal.payments_in_lnd().unwrap().is_empty());
        journal.found_in_lnd("first").unwrap();
        assert_eq!(journal.payments_in_lnd().unwrap(), ["hash"], "lnd must not forget it");
        assert_eq!(journal.manual_resolution("first").unwrap(), None);
        for resolution in
            [ManualResolution::NotPaid, ManualResolution::Paid { preimage: "preimage".to_owned() }]
        {
            assert!(journal.settle("hash", &resolution).unwrap());
            assert!(!journal.settle("another", &resolution).unwrap());
            assert_eq!(journal.manual_resolution("first").unwrap(), Some(resolution));
        }

        journal.fail("first", &no_route()).unwrap();
        assert_eq!(journal.order("first").unwrap().unwrap().ended, Some(no_route()));
        assert_eq!(begin("second"), Admission::Begun);
        assert_eq!(begin("first"), duplicate("second"));

        journal.record(&[paid("second", 0, 0)]).unwrap();
        assert_eq!(begin("first"), duplicate("second"), "a payment is made once");
        assert!(!journal.fail_transfer(transfer(), 2, 0).unwrap(), "and never reported as failed");
        assert!(journal.under_way().unwrap().is_empty());
        assert!(journal.payments_in_lnd().unwrap().is_empty());
    }

    #[test]
    fn a_transfer_fails_only_after_its_orders_and_for_good() {
        let (_directory, journal) = journal();
        let begin = |id: &str| journal.begin(id, id.as_bytes(), transfer(), "hash").unwrap();
        let fail = |checked, after| journal.fail_transfer(transfer(), checked, after).unwrap();
        begin("first");
        assert!(!fail(1, 0), "the order is in progress");
        journal.fail("first", &no_route()).unwrap();
        assert!(!fail(0, 0), "the caller hasn't checked it in lnd");
        assert!(fail(1, 0) && fail(1, 0));
        assert_eq!(journal.event(1).unwrap().unwrap().kind, GateEventKind::Failed(transfer()));
        assert_eq!(journal.event(2).unwrap(), None, "the log can still record the first");
        for order in ["first", "second"] {
            assert_eq!(begin(order), Admission::TransferFailed);
        }
        assert!(fail(1, 1));
        assert_eq!(journal.event(2).unwrap().unwrap().kind, GateEventKind::Failed(transfer()));
    }

    #[test]
    fn an_idle_journal_gets_heartbeats_that_change_no_funds() {
        let (_directory, journal) = journal();
        let deposit = arrival("hash-1", 1_000);
        let kind = ChangeKind::Arrival(&deposit);
        journal.record(&[BalanceChange { hash: "aa", kind, payment: Some("hash-1") }]).unwrap();
        let start = journal.event(1).unwrap().unwrap().time;
        for (seconds, events) in [(599, 1), (600, 2), (601, 2), (1_200, 3), (0, 4)] {
            journal.heartbeat(start.plus_seconds(seconds)).unwrap();
            let (at, total) = journal.last().unwrap();
            assert_eq!((at.height, total), (events, Amount::new(1_000)));
        }
        assert_eq!(journal.changes().unwrap(), 1);
    }

    #[test]
    fn the_journal_adds_up_what_the_log_has() {
        let (_directory, journal) = journal();
        let deposit = arrival("hash-1", 1_000);
        let kind = ChangeKind::Arrival(&deposit);
        journal.record(&[BalanceChange { hash: "aa", kind, payment: Some("hash-1") }]).unwrap();
        journal.begin("order", b"raw", transfer(), "hash-2").unwrap();
        journal.record(&[paid("order", 300, 2)]).unwrap();
        let (at, total) = journal.last().unwrap();
        assert_eq!(total, Amount::new(698));
        let done = InstructionProgress::Done { at, cost: Amount::new(2) };
        assert_eq!(journal.order("order").unwrap().unwrap().ended, Some(done));

        // One client pays another client's invoice: both events are recorded, or neither.
        journal.begin("inner", b"raw", transfer(), "hash-3").unwrap();
        let received = arrival("hash-3", 50);
        let arrives =
            BalanceChange { hash: "cc", kind: ChangeKind::Arrival(&received), payment: None };
        for _ in 0..2 {
            journal.record(&[arrives, paid("inner", 50, 0)]).unwrap();
        }
        let (at, total) = journal.last().unwrap();
        assert_eq!((at.height, total), (4, Amount::new(698)));
    }
}
