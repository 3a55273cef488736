//! Aggregates over all rows: the counters that reconciliation compares with the log, and the trial
//! balance, in which total debits must equal total credits.

use crate::{BALANCES, BalanceRow, Sides, View, error::QueryError};
use std::collections::BTreeMap;
use strongroom_domain::{Amount, Asset, wallet::Tier};

/// The counted tables that grow with the history. See [`create_row_counts`].
const GROWING_TABLES: [&str; 3] = ["transfers", "proposals", "deposits"];

/// Each counter's name and query. The names must match those in
/// `strongroom_commands::reconciliation::counters`, with which they are compared.
const COUNTS: [(&str, &str); 9] = [
    ("accounts", "SELECT count(*) FROM accounts"),
    ("wallets", "SELECT count(*) FROM wallets WHERE state IN ('active', 'retired', 'archived')"),
    ("transfers", "SELECT transfers FROM row_counts"),
    // The state keeps a blocked book transfer among its proposals, although none was opened.
    (
        "proposals",
        "SELECT proposals + (SELECT count(*) FROM book_transfers WHERE state = 'blocked') FROM row_counts",
    ),
    ("proposals_open", "SELECT count(*) FROM proposals WHERE state = 'pending'"),
    ("deposits", "SELECT deposits FROM row_counts"),
    ("keys", "SELECT count(*) FROM keys"),
    ("signers", "SELECT count(*) FROM signers"),
    ("freezes_active", "SELECT count(*) FROM freezes WHERE state = 'in_force'"),
];

/// Returns the SQL that creates the view `row_counts`, which has the size of each of the
/// [`GROWING_TABLES`] without reading it.
///
/// SQLite numbers their rows consecutively, so the last number counts the insertions. No event
/// deletes one of these rows, but a person might, so a trigger counts that too.
pub(crate) fn create_row_counts() -> String {
    let triggers = GROWING_TABLES.map(|table| {
        format!(
            "CREATE TRIGGER {table}_count_deletion AFTER DELETE ON {table} BEGIN
               INSERT INTO deletions VALUES ('{table}', 1) ON CONFLICT DO UPDATE SET count = count + 1;
             END;"
        )
    });
    let sizes = GROWING_TABLES.map(|table| {
        format!(
            "ifnull((SELECT seq FROM sqlite_sequence WHERE name = '{table}'), 0)
             - ifnull((SELECT count FROM deletions WHERE name = '{table}'), 0) AS {table}"
        )
    });
    format!(
        "CREATE TABLE deletions (name TEXT PRIMARY KEY, count INTEGER NOT NULL) STRICT;
         {}
         CREATE VIEW row_counts AS SELECT {};",
        triggers.join("\n"),
        sizes.join(", ")
    )
}

/// The trial balance of one asset.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Balance {
    /// What wallets hold: debits minus credits.
    pub custody: Sides,
    /// The part of `custody` that is in warm wallets.
    pub warm: Sides,
    /// The part of `custody` that is in cold wallets.
    pub cold: Sides,
    /// What clients are owed: credits minus debits.
    pub clients: Sides,
    /// The institution's own funds in house accounts: credits minus debits.
    pub house: Sides,
    /// What clients owe after a reorg: debits minus credits.
    pub overdraft: Sides,
    /// Network fees that the institution paid itself: debits minus credits.
    pub fees: Sides,
}

impl Balance {
    /// Returns the debits and credits of all ledger accounts. If they differ, the ledger is wrong.
    pub fn all(&self) -> Sides {
        Sides::sum(&[self.custody, self.clients, self.overdraft, self.fees, self.house])
    }
}

impl View<'_> {
    /// Returns the counters that reconciliation compares with the log: row counts, and the sums of
    /// account balances (`claimed-<asset>`), locked funds (`held-<asset>`) and overdrafts
    /// (`owed-<asset>`).
    pub fn counters(&self) -> Result<BTreeMap<String, Amount>, QueryError> {
        let mut counters = BTreeMap::new();
        for (name, sql) in COUNTS {
            let count: i64 = self.db().query_row(sql, [], |row| row.get(0))?;
            counters.insert(name.to_owned(), Amount::new(count.unsigned_abs().into()));
        }
        let sql = "SELECT asset, total, locked, overdraft FROM accounts";
        let mut accounts = self.db().prepare_cached(sql)?;
        let mut rows = accounts.query([])?;
        while let Some(row) = rows.next()? {
            let asset: Asset = parse(&row.get::<_, String>("asset")?)?;
            let asset = asset.without_item().to_string().replace('/', "-");
            for (name, column) in [("claimed", "total"), ("held", "locked"), ("owed", "overdraft")]
            {
                let amount: Amount = parse(&row.get::<_, String>(column)?)?;
                let sum = counters.entry(format!("{name}-{asset}")).or_default();
                *sum = sum.checked_add(amount).unwrap_or(Amount::new(u128::MAX));
            }
        }
        Ok(counters)
    }

    /// Returns the trial balance of every asset that has postings.
    pub fn balances(&self) -> Result<BTreeMap<Asset, Balance>, QueryError> {
        let mut balances = BTreeMap::new();
        self.each(&BALANCES, |row| {
            let BalanceRow { asset, custody, clients, house, overdraft, fees, .. } =
                row.clone().parse()?;
            balances.insert(
                asset,
                Balance { custody, clients, house, overdraft, fees, ..Balance::default() },
            );
            Ok(())
        })?;
        // Most wallets are hot, so only warm and cold holdings are summed.
        let sql = "SELECT asset, custody, tier FROM holdings JOIN wallets USING (wallet) \
                   WHERE tier <> 'hot'";
        let mut holdings = self.db().prepare_cached(sql)?;
        let mut rows = holdings.query([])?;
        while let Some(row) = rows.next()? {
            let balance: &mut Balance =
                balances.entry(parse(&row.get::<_, String>("asset")?)?).or_default();
            let is_cold = row.get::<_, String>("tier")? == Tier::Cold.name();
            let sum = if is_cold { &mut balance.cold } else { &mut balance.warm };
            add_booked(sum, &row.get::<_, String>("custody")?)?;
        }
        Ok(balances)
    }
}

fn add_booked(sum: &mut Sides, booked: &str) -> Result<(), QueryError> {
    let corrupt = |reason: String| QueryError::Corrupt(format!("`{booked}`: {reason}"));
    let sides: Sides = serde_json::from_str(booked).map_err(|error| corrupt(error.to_string()))?;
    *sum = Sides::sum(&[*sum, sides]);
    Ok(())
}

pub(crate) fn parse<T: std::str::FromStr<Err: std::fmt::Display>>(
    text: &str,
) -> Result<T, QueryError> {
    text.parse().map_err(|error| QueryError::Corrupt(format!("`{text}`: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema;

    #[test]
    fn no_counter_scans_a_table_that_grows_with_the_history() {
        let db = schema::temporary().unwrap();
        for (name, sql) in COUNTS {
            let mut plan = db.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
            for step in plan.query_map([], |step| step.get::<_, String>("detail")).unwrap() {
                let step = step.unwrap();
                let mut tables = GROWING_TABLES.into_iter().chain(["book_transfers"]);
                let scans = |table| step.starts_with(&format!("SCAN {table}"));
                assert!(!tables.any(scans), "{name}: {step}");
            }
        }
    }
}
