//! Stores the verified log in the database, along with the rows derived from it.
//!
//! At startup, the follower re-verifies and re-adds all stored entries, which rebuilds the tree and
//! the projections in memory. `discard_unstored` then keeps those entries from being stored twice.

use super::database::{self, Batch, Database, integer};
use std::{cmp::Reverse, mem};
use strongroom_domain::Digest;
use strongroom_eventlog::{
    Frontier, WitnessPolicy, WitnessedCheckpoint, export::RawEntry, leaf_hash,
};
use strongroom_follower::{CopyStorage, Verified};
use strongroom_projections::Changes;
use strongroom_replay::LogFinding;

/// How many entries to read at once.
const BATCH: u64 = 500;

pub(crate) struct Records {
    database: Database,
    tree: Frontier,
    projections: Changes,
    /// Verified entries that aren't stored yet.
    batch: Batch,
}

impl Records {
    pub(crate) fn open(url: &str) -> Result<Self, LogFinding> {
        Ok(Self {
            database: Database::writer(url)?,
            tree: Frontier::new(),
            projections: Changes::new().map_err(LogFinding::unreadable)?,
            batch: Batch::default(),
        })
    }
}

impl CopyStorage for Records {
    fn stored_entries(&mut self, after: u64) -> Result<Vec<RawEntry>, LogFinding> {
        let stored = self.database.entries(after, BATCH)?.into_iter();
        let pair = |(entry, payload): (String, String)| RawEntry {
            entry: entry.into_bytes(),
            payload: payload.into_bytes(),
        };
        Ok(stored.map(pair).collect())
    }

    fn add(&mut self, entry: Verified) -> Result<(), LogFinding> {
        let Verified { recorded, actor, entry, payload, tree, findings } = entry;
        let batch = &mut self.batch;
        let position = recorded.head.position.get();
        self.tree.push(leaf_hash(entry.as_bytes()), |level, number, hash| {
            batch.subtree(level, number, hash);
        });
        let changes = self.projections.apply(recorded, actor);
        for change in changes.map_err(LogFinding::unreadable)? {
            batch.change(change, position);
        }
        batch.findings.extend(findings);
        batch.entry(entry, payload, tree);
        Ok(())
    }

    fn unstored(&self) -> usize {
        self.batch.len()
    }

    fn store(&mut self) -> Result<(), LogFinding> {
        let batch = mem::take(&mut self.batch);
        self.database.run(async |db| database::store(db, batch).await)
    }

    fn discard_unstored(&mut self) {
        self.batch = Batch::default();
    }

    fn root(&mut self, size: u64) -> Result<Option<Digest>, LogFinding> {
        let query = sqlx::query_scalar("SELECT root FROM log.entries WHERE position = $1")
            .bind(integer(size));
        let root: Option<Vec<u8>> = self.database.run(async |db| query.fetch_optional(db).await)?;
        Ok(root.and_then(|root| root.try_into().ok()).map(Digest))
    }

    fn witnessed(
        &mut self,
        checkpoint: &WitnessedCheckpoint,
        policy: &WitnessPolicy,
    ) -> Result<(), LogFinding> {
        let head = checkpoint.head();
        let names = checkpoint.cosigners().iter().map(|cosigner| cosigner.name.to_string());
        let mut times: Vec<u64> =
            checkpoint.cosigners().iter().map(|cosigner| cosigner.at).collect();
        times.sort_unstable_by_key(|at| Reverse(*at));
        // More than half of the witnesses have signed at this time or later.
        let signed_at = times.get(policy.witnesses().len() / 2).copied().unwrap_or_default();
        let query = sqlx::query(
            "INSERT INTO log.checkpoints AS known (size, root, note, policy, witnesses, signed_at)
             VALUES ($1, $2, $3, $4, $5, to_timestamp($6)) ON CONFLICT (size, root)
             DO UPDATE SET signed_at = greatest(known.signed_at, excluded.signed_at)",
        )
        .bind(integer(head.size))
        .bind(head.root.as_bytes().as_slice())
        .bind(checkpoint.note().to_string())
        .bind(policy.to_string())
        .bind(names.collect::<Vec<_>>())
        .bind(integer(signed_at));
        self.database.execute(query)
    }

    fn confirmed(&mut self) -> Result<(), LogFinding> {
        let sql = "UPDATE log.contact SET confirmed_at = now(), trouble = NULL, since = NULL";
        self.database.execute(sqlx::query(sql))
    }

    fn clear_trouble(&mut self) -> Result<(), LogFinding> {
        // An export can't prove that there is no newer entry, so this isn't a confirmation.
        self.database.execute(sqlx::query("UPDATE log.contact SET trouble = NULL, since = NULL"))
    }

    fn record_trouble(&mut self, reason: &str) -> Result<(), LogFinding> {
        let sql = "UPDATE log.contact SET trouble = $1, since = coalesce(since, now())";
        self.database.execute(sqlx::query(sql).bind(reason))
    }
}
