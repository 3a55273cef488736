//! Queries on projections. All results of a [`View`] come from the same snapshot.
//!
//! Projections can have millions of rows, and callers choose the filters and sort order. Where
//! SQLite might pick an index that reads too many rows, a page's query therefore pins a better one.
//! A query that still takes too many steps is aborted.

use crate::{
    Filter, Kind, Owner, Projection, Row, apply,
    column::StoredColumn as _,
    error::QueryError,
    projection::{FIRST_OWN_COLUMN, stored_number},
    search::Narrowing,
    step_limit::StepLimit,
};
use rusqlite::{
    Connection, ErrorCode, OptionalExtension as _, params_from_iter, types::Value as Cell,
};
use serde_json::Value;
use std::fmt::Write as _;
use strongroom_domain::{Head, Timestamp};

/// The maximum number of rows per page.
pub const PAGE_LIMIT: u32 = 500;

/// The maximum number of rows that a query sorts. If a filter matches more, SQLite fills a page
/// faster by walking the sort column's index.
const MAX_SORTED_ROWS: i64 = 20_000;
/// A query's budget of SQLite virtual machine steps, in thousands. Sorting [`MAX_SORTED_ROWS`] rows
/// stays within it.
const MAX_THOUSAND_STEPS: u32 = 5_000;

/// A request for one page of a list, using keyset pagination.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Page {
    /// The maximum number of rows. It is clamped to between 1 and [`PAGE_LIMIT`].
    pub limit: u32,
    /// The cursor: the number of the previous page's last row, as returned by [`View::page`].
    pub after: Option<u64>,
    /// Whether the order is descending.
    pub newest_first: bool,
}

impl Page {
    /// Requests the first page in ascending order.
    pub const fn oldest(limit: u32) -> Self {
        Self { limit, after: None, newest_first: false }
    }

    /// Requests the first page in descending order.
    pub const fn newest(limit: u32) -> Self {
        Self { limit, after: None, newest_first: true }
    }

    /// Requests the page that follows the row with this number.
    #[must_use]
    pub const fn after(self, row: u64) -> Self {
        Self { after: Some(row), ..self }
    }

    /// Requests one extra row, which reveals whether another page follows. [`Self::cut`] removes
    /// it.
    #[must_use]
    pub const fn and_one_more(self) -> Self {
        Self { limit: self.limit.saturating_add(1), ..self }
    }

    /// Removes the additional row of [`Self::and_one_more`]. Returns whether there was one.
    pub fn cut<T>(self, rows: &mut Vec<T>) -> bool {
        let limit = usize::try_from(self.limit).unwrap_or(usize::MAX);
        let has_more = rows.len() > limit;
        rows.truncate(limit);
        has_more
    }
}

/// The rows of a [`Page`].
#[derive(Clone, PartialEq, Debug)]
pub struct RowPage {
    /// The rows, in the requested order.
    pub rows: Vec<Row>,
    /// The number of the last row, for [`Page::after`]. `None` if the page is empty.
    pub last: Option<u64>,
    /// Whether more rows follow in this snapshot.
    pub has_more: bool,
}

impl RowPage {
    /// Returns the rows, and the cursor for the next page if there is one.
    pub fn into_parts(self) -> (Vec<Row>, Option<u64>) {
        (self.rows, self.last.filter(|_| self.has_more))
    }
}

/// A snapshot of a read model.
pub struct View<'a> {
    db: &'a Connection,
}

impl<'a> View<'a> {
    pub(crate) const fn new(db: &'a Connection) -> Self {
        Self { db }
    }

    pub(crate) const fn db(&self) -> &Connection {
        self.db
    }

    /// Returns the last entry that the snapshot contains.
    pub fn head(&self) -> Result<Head, QueryError> {
        Ok(apply::head(self.db)?)
    }

    /// Reads a page. Returns its rows, and the cursor for the next page if there is one.
    pub fn page(
        &self,
        projection: &'static Projection,
        filter: &Filter,
        page: Page,
    ) -> Result<(Vec<Row>, Option<u64>), QueryError> {
        self.row_page(projection, filter, page).map(RowPage::into_parts)
    }

    /// Like [`Self::page`], but also returns where the last page ends, so that a reader can resume.
    ///
    /// All filtering happens in SQL. If rows were dropped afterwards, a page could be empty even
    /// though more rows follow.
    pub fn row_page(
        &self,
        projection: &'static Projection,
        filter: &Filter,
        page: Page,
    ) -> Result<RowPage, QueryError> {
        let (rows, has_more) = self.numbered_page(projection, filter, page)?;
        let last = rows.last().map(|(number, _)| *number);
        Ok(RowPage { rows: rows.into_iter().map(|(_, row)| row).collect(), last, has_more })
    }

    /// Reads a page's rows with their numbers, and returns whether more follow.
    pub(crate) fn numbered_page(
        &self,
        projection: &'static Projection,
        filter: &Filter,
        page: Page,
    ) -> Result<(Vec<(u64, Row)>, bool), QueryError> {
        let page = Page { limit: page.limit.clamp(1, PAGE_LIMIT), ..page };
        let narrowing =
            Self::with_step_limit(MAX_THOUSAND_STEPS, || self.narrowing(projection, filter, page))?;
        let index = if narrowing.is_few {
            " NOT INDEXED".to_owned()
        } else {
            self.index(projection, filter)?
        };
        // One extra row shows whether there is another page.
        let limit = usize::try_from(page.and_one_more().limit).unwrap_or(usize::MAX);
        let mut rows = Vec::new();
        for (part, part_values) in page_parts(projection, filter, page)? {
            let left = limit.saturating_sub(rows.len());
            if left == 0 {
                break;
            }
            let mut condition = index.clone();
            let mut values = add_conditions(projection, filter, &mut condition)?;
            condition.push_str(&narrowing.sql);
            values.extend(narrowing.values.iter().cloned().chain(part_values));
            // Writing to a `String` can't fail.
            let _ = write!(condition, "{part} LIMIT {left}");
            let select = || self.select(projection, &condition, values);
            rows.extend(Self::with_step_limit(MAX_THOUSAND_STEPS, select)?);
        }
        let has_more = page.cut(&mut rows);
        Ok((rows, has_more))
    }

    /// Returns the conditions for a filter's search and date range.
    fn narrowing(
        &self,
        projection: &Projection,
        filter: &Filter,
        page: Page,
    ) -> Result<Narrowing, QueryError> {
        let mut narrowing = Narrowing::default();
        if !filter.search.is_empty() {
            let max_rows = usize::try_from(MAX_SORTED_ROWS).unwrap_or(usize::MAX);
            narrowing = self.narrow_to_texts(projection, &filter.search, max_rows)?;
        }
        narrowing.is_few |= filter.cells.iter().any(|(name, _)| {
            projection.column(name).is_some_and(|column| column.filtered_among().is_some())
        });
        if filter.since.is_none() && filter.until.is_none() {
            return Ok(narrowing);
        }
        let (mut start, mut end) = self.rows_of_period(projection, filter.since, filter.until)?;
        // SQLite uses only one bound per side to search an index, so the range and the cursor must
        // agree.
        match page.after {
            _ if filter.sort.is_some() => {
                narrowing.is_few |= stored_number(end.saturating_sub(start)) < MAX_SORTED_ROWS;
            }
            Some(after) if page.newest_first => end = end.min(after.saturating_sub(1)),
            Some(after) => start = start.max(after),
            None => {}
        }
        narrowing.sql.push_str(" AND row > ? AND row <= ?");
        narrowing.values.extend([start, end].map(|number| Cell::Integer(stored_number(number))));
        Ok(narrowing)
    }

    /// Returns the numbers of the last row before a period and of the last row up to its end.
    /// Log timestamps never decrease, so a period is a contiguous range of rows.
    fn rows_of_period(
        &self,
        projection: &Projection,
        since: Option<Timestamp>,
        until: Option<Timestamp>,
    ) -> Result<(u64, u64), QueryError> {
        let table = projection.name;
        let undated = || QueryError::Filter(format!("{table} can't be filtered by days"));
        let column = projection.days_column().ok_or_else(undated)?.name;
        let mut query = self.db.prepare_cached(&format!(
            "SELECT row FROM [{table}] INDEXED BY [{table}_sorted_by_{column}]
             WHERE [{column}] < ? ORDER BY [{column}] DESC, row DESC LIMIT 1"
        ))?;
        let mut last_row_before = |time: String| {
            let number = query.query_row([time], |row| row.get::<_, i64>(0)).optional()?;
            Ok::<_, QueryError>(number.unwrap_or_default().unsigned_abs())
        };
        // The empty string sorts before every timestamp, and a letter after. Appending a letter to
        // a timestamp gives a string between it and the next one.
        let start = last_row_before(since.map_or_else(String::new, |time| time.to_string()))?;
        let end = last_row_before(until.map_or_else(|| "Z".to_owned(), |time| format!("{time}Z")))?;
        Ok((start, end))
    }

    /// Runs a query and aborts it after too many steps. If two filters each match many rows but
    /// hardly any match both, SQLite would read nearly the whole table.
    fn with_step_limit<T>(
        thousand_steps: u32,
        query: impl FnOnce() -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let _limit = StepLimit::new(thousand_steps);
        let result = query();
        if let Err(QueryError::Database(error)) = &result
            && error.sqlite_error_code() == Some(ErrorCode::OperationInterrupted)
        {
            let reason = "this would read too many rows: add a filter, or choose another order";
            return Err(QueryError::Filter(reason.to_owned()));
        }
        result
    }

    /// Returns an `INDEXED BY` clause if SQLite might otherwise pick an index that reads too many
    /// rows.
    fn index(
        &self,
        projection: &'static Projection,
        filter: &Filter,
    ) -> Result<String, QueryError> {
        // Finds the rows of a few clients without reading those of all others.
        if let (Some(_), Some(owner)) = (&filter.clients, projection.owner) {
            return Ok(format!(" INDEXED BY [{}_by_{}]", projection.name, owner.column()));
        }
        // With a single filter and no sort column, SQLite picks the right index by itself.
        if (filter.cells.len() > 1 || filter.sort.is_some())
            && let Some((count, column)) = self.narrowest_filter(projection, filter)?
            && (count < MAX_SORTED_ROWS || filter.sort.is_none())
        {
            return Ok(format!(" INDEXED BY [{}_by_{column}]", projection.name));
        }
        Ok(filter.sort.as_ref().map_or_else(String::new, |sort| {
            let within = projection.column(sort.column).and_then(|column| column.sorted_within);
            let is_within = filter.cells.iter().any(|(name, _)| Some(*name) == within);
            let suffix = if is_within { "_within" } else { "" };
            format!(" INDEXED BY [{}_sorted_by_{}{suffix}]", projection.name, sort.column)
        }))
    }

    /// Returns the most selective filter's row count, capped at [`MAX_SORTED_ROWS`], and its
    /// column. SQLite doesn't know the counts, and might read all confirmed transfers to find those
    /// of a small client. If all filters reach the cap, the one whose column is declared first
    /// wins.
    fn narrowest_filter(
        &self,
        projection: &'static Projection,
        filter: &Filter,
    ) -> Result<Option<(i64, &'static str)>, QueryError> {
        let mut narrowest_filter: Option<(i64, &str)> = None;
        let columns = projection.columns.iter();
        for column in columns.filter(|column| column.filterable && column.is_stored()) {
            let Some(cell) = filter.cells.iter().find(|(name, _)| *name == column.name) else {
                continue;
            };
            let single_filter = Filter { cells: vec![cell.clone()], ..Filter::default() };
            let mut condition = format!(" INDEXED BY [{}_by_{}]", projection.name, column.name);
            let values = add_conditions(projection, &single_filter, &mut condition)?;
            let name = projection.name;
            let sql = format!(
                "SELECT count(*) FROM (SELECT 1 FROM [{name}]{condition} LIMIT {MAX_SORTED_ROWS})"
            );
            let mut statement = self.db.prepare_cached(&sql)?;
            let count: i64 = statement.query_row(params_from_iter(values), |row| row.get(0))?;
            if narrowest_filter.is_none_or(|(fewest, _)| count < fewest) {
                narrowest_filter = Some((count, column.name));
            }
        }
        Ok(narrowest_filter)
    }

    /// Reads the row that matches `filter`, if any. The filter should match at most one.
    pub fn find(
        &self,
        projection: &'static Projection,
        filter: &Filter,
    ) -> Result<Option<Row>, QueryError> {
        let mut condition = String::new();
        let values = add_conditions(projection, filter, &mut condition)?;
        condition.push_str(" LIMIT 1");
        Ok(self.select(projection, &condition, values)?.pop().map(|(_, row)| row))
    }

    /// Reads the rows whose `column` has one of `values`, oldest first. Only the newest
    /// [`PAGE_LIMIT`] rows are returned.
    pub fn matching(
        &self,
        projection: &'static Projection,
        column: &str,
        values: &[String],
    ) -> Result<Vec<Row>, QueryError> {
        let marks = vec!["?"; values.len()].join(", ");
        let condition =
            format!(" WHERE [{column}] IN ({marks}) ORDER BY row DESC LIMIT {PAGE_LIMIT}");
        let values = values.iter().cloned().map(Cell::Text).collect();
        let rows = self.select(projection, &condition, values)?;
        Ok(rows.into_iter().rev().map(|(_, row)| row).collect())
    }

    /// Calls `each` with every row of a projection, oldest first.
    pub fn each(
        &self,
        projection: &'static Projection,
        mut each: impl FnMut(&Row) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        let mut page = Page::oldest(PAGE_LIMIT);
        loop {
            let (rows, next) = self.page(projection, &Filter::default(), page)?;
            rows.iter().try_for_each(&mut each)?;
            let Some(last) = next else { return Ok(()) };
            page = page.after(last);
        }
    }

    /// Reads rows, each with its number.
    pub(crate) fn select(
        &self,
        projection: &'static Projection,
        condition: &str,
        values: Vec<Cell>,
    ) -> Result<Vec<(u64, Row)>, QueryError> {
        let mut sql = "SELECT row, position".to_owned();
        for column in projection.columns {
            let _ = match (column.sql, column.kind) {
                (_, Kind::Rows(_)) => Ok(()),
                (Some(computed), _) => write!(sql, ", ({computed}) AS [{}]", column.name),
                (None, _) => write!(sql, ", [{}]", column.name),
            };
        }
        let _ = write!(sql, " FROM [{}]{condition}", projection.name);
        let mut statement = self.db.prepare_cached(&sql)?;
        let mut stored_rows = statement.query(params_from_iter(values))?;
        let mut rows = Vec::new();
        while let Some(stored) = stored_rows.next()? {
            rows.push((
                stored.get::<_, i64>("row")?.unsigned_abs(),
                self.read(projection, stored)?,
            ));
        }
        Ok(rows)
    }

    fn read(
        &self,
        projection: &'static Projection,
        stored: &rusqlite::Row<'_>,
    ) -> Result<Row, QueryError> {
        let mut row = Row::default();
        row.set("position", stored.get::<_, i64>("position")?);
        let mut index = FIRST_OWN_COLUMN;
        for column in projection.columns {
            let value = if let Kind::Rows(others) = column.kind {
                let key = projection.key.first().copied().unwrap_or_default();
                let rows = self.matching(others, key, &[row.text(key).to_owned()])?;
                rows.into_iter().map(|row| Value::Object(row.0)).collect()
            } else {
                let cell = stored.get(index)?;
                index += 1;
                column.to_json(cell).map_err(|error| QueryError::Corrupt(error.to_string()))?
            };
            row.set(column.name, value);
        }
        Ok(row)
    }

    /// Reads up to `limit` rows after row number `after`, each with its number. They are returned
    /// as stored, with JSON unparsed and no computed columns, for comparing read models.
    pub fn stored_rows(
        &self,
        projection: &Projection,
        after: u64,
        limit: u32,
    ) -> Result<Vec<(u64, Row)>, QueryError> {
        let name = projection.name;
        let sql = format!("SELECT * FROM [{name}] WHERE row > ? ORDER BY row LIMIT ?");
        let mut statement = self.db.prepare_cached(&sql)?;
        // The first column is the row's number.
        let columns = statement.column_names().skip(1);
        let columns: Vec<_> = columns.map(str::to_owned).collect();
        let mut stored_rows = statement.query((stored_number(after), limit))?;
        let mut rows = Vec::new();
        while let Some(stored) = stored_rows.next()? {
            let mut row = Row::default();
            for column in &columns {
                let cell = match stored.get::<_, Cell>(column.as_str())? {
                    Cell::Null => Value::Null,
                    Cell::Integer(number) => number.into(),
                    Cell::Text(text) => text.into(),
                    other @ (Cell::Real(_) | Cell::Blob(_)) => format!("{other:?}").into(),
                };
                row.set(column, cell);
            }
            rows.push((stored.get::<_, i64>("row")?.unsigned_abs(), row));
        }
        Ok(rows)
    }
}

/// Returns the start condition and ordering of each query that makes up a page, with its
/// parameters. A sorted page after a cursor takes two queries: first the remaining rows with the
/// cursor's value, then the rows beyond it. SQLite can seek directly to each in an index.
fn page_parts(
    projection: &'static Projection,
    filter: &Filter,
    page: Page,
) -> Result<Vec<(String, Vec<Cell>)>, QueryError> {
    let (comparison, order) = if page.newest_first { ("<", "DESC") } else { (">", "ASC") };
    let after = page.after.map(|after| Cell::Integer(stored_number(after)));
    let Some(sort) = &filter.sort else {
        let start =
            if after.is_some() { format!(" AND row {comparison} ?") } else { String::new() };
        let values = after.into_iter().collect();
        return Ok(vec![(format!("{start} ORDER BY row {order}"), values)]);
    };
    let column = projection.column(sort.column).filter(|column| column.sortable);
    let wrong =
        || QueryError::Filter(format!("{} can't be sorted by {}", projection.name, sort.column));
    let column = column.ok_or_else(wrong)?;
    let key = column.sort_key(&format!("[{}]", column.name));
    let last_key = column.sort_key("?");
    let order_by = format!("ORDER BY {key} {order}, row {order}");
    let Some(after) = after else { return Ok(vec![(format!(" {order_by}"), Vec::new())]) };
    let value = sort.after.clone().ok_or_else(|| {
        QueryError::Filter(format!("the last value of {} is missing", sort.column))
    })?;
    let value = column.to_cell(value).map_err(|error| QueryError::Filter(error.to_string()))?;
    Ok(vec![
        (
            format!(" AND {key} = {last_key} AND row {comparison} ? ORDER BY row {order}"),
            vec![value.clone(), after],
        ),
        (format!(" AND {key} {comparison} {last_key} {order_by}"), vec![value]),
    ])
}

/// Adds the conditions of `filter` to a query, and returns their values.
fn add_conditions(
    projection: &'static Projection,
    filter: &Filter,
    sql: &mut String,
) -> Result<Vec<Cell>, QueryError> {
    let mut values = Vec::new();
    sql.push_str(" WHERE TRUE");
    for (name, value) in &filter.cells {
        let column = projection.column(name);
        let missing = || QueryError::Filter(format!("{} have no column {name}", projection.name));
        let column = column.ok_or_else(missing)?;
        let value = match value.as_str() {
            Some(text) => column.parse(text),
            None => Ok(value.clone()),
        };
        let cell = value.and_then(|value| column.to_cell(value));
        values.push(cell.map_err(|error| QueryError::Filter(error.to_string()))?);
        let _ = match column.filtered_among() {
            Some(children) => {
                let (table, key) = (projection.name, projection.key.join("], ["));
                let keys = format!("SELECT [{key}] FROM [{}] WHERE [{name}] = ?", children.name);
                write!(sql, " AND row IN (SELECT row FROM [{table}] WHERE ([{key}]) IN ({keys}))")
            }
            None => write!(sql, " AND [{name}] = ?"),
        };
    }
    let Some(clients) = &filter.clients else { return Ok(values) };
    // What belongs to no client is only for callers who may see all of them.
    let Some(owner) = projection.owner else {
        sql.push_str(" AND FALSE");
        return Ok(values);
    };
    sql.push_str(match owner {
        Owner::Client => " AND client IN (SELECT value FROM json_each(?))",
        Owner::Account => {
            " AND account IN (SELECT account FROM accounts
              WHERE client IN (SELECT value FROM json_each(?)))"
        }
    });
    let clients: Vec<_> = clients.iter().map(ToString::to_string).collect();
    values.push(Cell::Text(Value::from(clients).to_string()));
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ADDRESSES, Column, DEPOSITS, PROJECTIONS, REFUSALS, TRANSFERS, schema};
    use serde_json::json;

    /// Returns SQLite's query plan for each part of a page.
    fn plan(
        view: &View<'_>,
        projection: &'static Projection,
        filter: &Filter,
        index: &str,
    ) -> Vec<String> {
        let mut steps = Vec::new();
        for page in [Page::newest(100), Page::newest(100).after(7)] {
            for (part, part_values) in page_parts(projection, filter, page).unwrap() {
                let mut condition = index.to_owned();
                let mut values = add_conditions(projection, filter, &mut condition).unwrap();
                values.extend(part_values);
                let name = projection.name;
                let sql =
                    format!("EXPLAIN QUERY PLAN SELECT * FROM [{name}]{condition}{part} LIMIT 100");
                let mut statement = view.db.prepare(&sql).unwrap();
                let details =
                    statement.query_map(params_from_iter(values), |step| step.get("detail"));
                steps.extend(details.unwrap().map(Result::<String, _>::unwrap));
            }
        }
        steps
    }

    /// Returns a valid value for the column.
    fn value(column: &Column) -> Value {
        match column.kind {
            Kind::Id => "00000000-0000-4000-8000-000000000007".into(),
            Kind::OneOf(values) => values[0].into(),
            Kind::Integer => 7.into(),
            Kind::Boolean => true.into(),
            Kind::Text | Kind::Amount | Kind::Time => "7".into(),
            Kind::Ids
            | Kind::Reason
            | Kind::Json
            | Kind::Object(_)
            | Kind::Objects(_)
            | Kind::Rows(_) => {
                panic!("{} can't be filtered or sorted", column.name)
            }
        }
    }

    /// Returns `filter` unsorted, and in every sort order that the projection offers.
    fn sorted(projection: &'static Projection, filter: &Filter) -> Vec<Filter> {
        let sorts = projection.columns.iter().filter(|column| column.sortable);
        let sorts = sorts.map(|column| filter.clone().sorted_by(column.name, Some(value(column))));
        std::iter::once(filter.clone()).chain(sorts).collect()
    }

    /// With a million rows, sorting or reading all of them would take seconds.
    #[test]
    fn every_list_is_read_in_the_order_of_an_index() {
        let db = schema::temporary().unwrap();
        let view = View::new(&db);
        for projection in PROJECTIONS.iter().copied() {
            for filter in sorted(projection, &Filter::default()) {
                let index = view.index(projection, &filter).unwrap();
                let steps = plan(&view, projection, &filter, &index);
                let sorts = steps.iter().any(|step| step.contains("TEMP B-TREE"));
                assert!(!sorts, "{} {filter:?}: {steps:?}", projection.name);
            }
        }
    }

    #[test]
    fn every_combination_of_filters_finds_its_rows_in_an_index() {
        let db = schema::temporary().unwrap();
        let view = View::new(&db);
        for projection in PROJECTIONS.iter().copied() {
            let filters: Vec<_> = projection
                .columns
                .iter()
                .filter(|column| column.filterable && column.is_stored())
                .collect();
            let pairs =
                filters.iter().flat_map(|first| filters.iter().map(move |second| [first, second]));
            for [first, second] in pairs {
                let mut filter =
                    Filter { cells: vec![(first.name, value(first))], ..Filter::default() };
                if first.name != second.name {
                    filter.cells.push((second.name, value(second)));
                }
                for filter in sorted(projection, &filter) {
                    // No row matches, so the filter counts as selective.
                    let index = view.index(projection, &filter).unwrap();
                    let steps = plan(&view, projection, &filter, &index);
                    let scans = steps.iter().any(|step| step.contains("SCAN"));
                    let sorts = steps.iter().any(|step| step.contains("TEMP B-TREE"));
                    let is_sorted = filter.sort.is_some();
                    assert!(
                        !scans && (!sorts || is_sorted),
                        "{} {filter:?}: {steps:?}",
                        projection.name
                    );
                }
            }
        }
    }

    #[test]
    fn a_txid_is_found_in_an_index() {
        let db = schema::temporary().unwrap();
        let view = View::new(&db);
        let filter = Filter::equals("txid", "ab").for_clients(Some([].into()));
        for filter in sorted(&TRANSFERS, &filter) {
            assert!(view.narrowing(&TRANSFERS, &filter, Page::newest(1)).unwrap().is_few);
            let steps = plan(&view, &TRANSFERS, &filter, " NOT INDEXED");
            let is_scan = |step: &String| step.contains("SCAN") && !step.contains("json_each");
            assert!(!steps.iter().any(is_scan), "{steps:?}");
        }
    }

    #[test]
    fn a_query_that_reads_too_much_is_refused() {
        let db = schema::temporary().unwrap();
        let count = |to: u32| {
            let sql = "WITH RECURSIVE numbers(n) AS
                       (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < ?)
                       SELECT count(*) FROM numbers";
            View::with_step_limit(10, || Ok(db.query_row(sql, [to], |row| row.get::<_, u32>(0))?))
        };
        assert_eq!(count(100).unwrap(), 100);
        assert!(
            matches!(count(10_000), Err(QueryError::Filter(reason)) if reason.contains("add a filter"))
        );
        assert_eq!(count(100).unwrap(), 100);
    }

    /// Sorts as many rows as [`View::index`] allows, in the projection with the most columns.
    #[test]
    fn a_list_that_the_server_decides_to_sort_is_not_refused() {
        let db = schema::temporary().unwrap();
        let mut names = String::new();
        let mut values = String::new();
        for column in TRANSFERS.columns.iter().filter(|column| column.is_stored()) {
            let _ = write!(names, ", [{}]", column.name);
            let _ = match column.kind {
                _ if column.name == "transaction" => {
                    write!(values, ", printf('00000000-0000-4000-8000-%012d', n)")
                }
                Kind::Integer | Kind::Boolean => write!(values, ", 7"),
                Kind::Ids
                | Kind::Reason
                | Kind::Json
                | Kind::Object(_)
                | Kind::Objects(_)
                | Kind::Rows(_) => {
                    write!(values, ", '[]'")
                }
                Kind::Id | Kind::OneOf(_) | Kind::Text | Kind::Amount | Kind::Time => {
                    write!(values, ", '{}'", value(column).as_str().unwrap())
                }
            };
        }
        let numbers = "WITH RECURSIVE numbers(n) AS
                       (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n + 1 < ?)";
        let sql = format!(
            "INSERT INTO transfers (position{names}) {numbers} SELECT n{values} FROM numbers"
        );
        assert_eq!(db.execute(&sql, [MAX_SORTED_ROWS]).unwrap(), 19_999);
        let cells = ["client", "state"].map(|name| (name, value(TRANSFERS.column(name).unwrap())));
        let filter = Filter { cells: cells.into(), ..Filter::default() }.sorted_by("value", None);
        let (rows, _) = View::new(&db).page(&TRANSFERS, &filter, Page::newest(100)).unwrap();
        assert_eq!(rows.len(), 100);
    }

    #[test]
    fn an_address_does_not_read_all_deposits_of_its_wallet() {
        let db = schema::temporary().unwrap();
        for sql in ADDRESSES.columns.iter().filter_map(|column| column.sql) {
            let query = format!("EXPLAIN QUERY PLAN SELECT ({sql}) FROM addresses");
            let mut statement = db.prepare(&query).unwrap();
            let steps = statement.query_map([], |row| row.get::<_, String>("detail")).unwrap();
            for step in steps.map(Result::unwrap).filter(|step| step.contains("deposits")) {
                assert!(step.contains("deposits_by_address (address=?)"), "{step}");
            }
        }
    }

    #[test]
    fn rows_without_a_value_come_after_the_lowest() {
        let db = schema::temporary().unwrap();
        for (position, value) in (1..).zip([Some("9"), None, Some("100"), Some("0"), None]) {
            let sql = "INSERT INTO deposits (position, deposit, value, seen_at, wallet, account, address, asset,
                         amount, origin, locator, block_height, block_hash, state, changed_at, client, updated_at, log_position,
                         attestations, attested_by, disputed)
                       VALUES (?1, ?1, ?2, '', '', '', '', '', '', '', '', 0, '', '', '', '', '', ?1, 0, '[]', 0)";
            db.execute(sql, (position, value)).unwrap();
        }
        let filter = Filter::default().sorted_by("value", None);
        let (rows, _) = View::new(&db).page(&DEPOSITS, &filter, Page::newest(9)).unwrap();
        assert_eq!(rows.iter().map(Row::position).collect::<Vec<_>>(), [3, 1, 4, 5, 2]);
    }

    #[test]
    fn the_most_selective_filter_is_looked_up() {
        let db = schema::temporary().unwrap();
        let id = |number: u32| format!("00000000-0000-4000-8000-{number:012}");
        for number in 1..=9 {
            // One signer refused them all.
            let values = (number, id(number), id(0));
            let sql = "INSERT INTO refusals (position, [transaction], refused_at, attempt, signer, code, reason)
                       VALUES (?, ?, '', 1, ?, '', '{}')";
            db.execute(sql, values).unwrap();
        }
        let view = View::new(&db);
        let cells = vec![("signer", json!(id(0))), ("transaction", json!(id(7)))];
        let filter = Filter { cells, ..Filter::default() };
        let index = view.index(&REFUSALS, &filter).unwrap();
        assert_eq!(index, " INDEXED BY [refusals_by_transaction]");
        let (rows, _) = view.page(&REFUSALS, &filter, Page::newest(100)).unwrap();
        assert_eq!(rows.iter().map(Row::position).collect::<Vec<_>>(), [7]);
    }
}
