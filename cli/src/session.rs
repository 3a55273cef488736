//! A command's connection to the server: blocking requests, lists, and approval requests.

use std::{
    cell::{OnceCell, RefCell},
    collections::BTreeMap,
};

use anyhow::{Context as _, Result, bail};
use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use strongroom_terminal::{CliOutput, Table};
use tokio::runtime::Runtime;

use crate::{ServerClient, UserConfigFile, connection::next_cursor, fields::Fields as _};

/// The API's largest page.
const PAGE_ROWS: usize = 500;
/// The most rows that a command reads from one list, so that a server can't keep it paging forever.
pub(crate) const MAX_ROWS: usize = 100_000;

/// The `--limit` option of the commands that list objects.
#[derive(Args)]
pub(crate) struct ListLimit {
    /// The maximum number of rows, newest first.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) limit: u32,
}

/// The filters of a list request. Those without a value are left out.
pub(crate) type Filters<'a> = &'a [(&'a str, Option<String>)];

/// Sends a command's requests. It reads the configuration on first use, so that commands that work
/// offline need none.
pub(crate) struct Session {
    pub(crate) config: UserConfigFile,
    connection: OnceCell<(ServerClient, Runtime)>,
    /// The responses from which names are displayed, by path. Null if the request failed.
    cache: RefCell<BTreeMap<String, Value>>,
}

impl Session {
    pub(crate) fn new(config: UserConfigFile) -> Self {
        Self { config, connection: OnceCell::new(), cache: RefCell::default() }
    }

    /// Runs requests to completion.
    pub(crate) fn call<T>(&self, work: impl AsyncFnOnce(&ServerClient) -> Result<T>) -> Result<T> {
        let (server, runtime) = if let Some(connection) = self.connection.get() {
            connection
        } else {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let connection = (self.config.connect()?, runtime.context("can't start the runtime")?);
            self.connection.get_or_init(|| connection)
        };
        runtime.block_on(work(server))
    }

    /// Sends a GET request. `path` is relative to `/api/v1`.
    pub(crate) fn get(&self, path: &str) -> Result<Value> {
        self.call(async |server| server.get(path).await)
    }

    /// Sends a POST request. Fields of `body` that are null are left out.
    pub(crate) fn post(&self, path: &str, mut body: Value) -> Result<Value> {
        if let Some(fields) = body.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        self.call(async |server| server.post(path, &body).await)
    }

    /// Like [`Self::get`], for data that only decorates a result. It is fetched once, and is null if
    /// the request fails, so that a missing name never hides the outcome of a command.
    pub(crate) fn get_for_display(&self, path: &str) -> Value {
        let mut cache = self.cache.borrow_mut();
        cache.entry(path.to_owned()).or_insert_with(|| self.get(path).unwrap_or_default()).clone()
    }

    /// Returns up to `limit` rows of a list, and the last page that was read.
    pub(crate) fn pages(
        &self,
        path: &str,
        filters: Filters<'_>,
        limit: usize,
    ) -> Result<(Vec<Value>, Value)> {
        let mut rows = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let mut query = form_urlencoded::Serializer::new(String::new());
            query
                .append_pair("limit", &limit.saturating_sub(rows.len()).min(PAGE_ROWS).to_string());
            query.extend_pairs(
                filters.iter().filter_map(|(name, value)| Some((name, value.as_ref()?))),
            );
            query.extend_pairs(cursor.iter().map(|cursor| ("cursor", cursor)));
            let page = self.get(&format!("{path}?{}", query.finish()))?;
            rows.extend_from_slice(page.items("data"));
            cursor =
                next_cursor(&page).filter(|_| !page.items("data").is_empty()).map(str::to_owned);
            if cursor.is_none() || rows.len() >= limit {
                return Ok((rows, page));
            }
        }
    }

    /// Returns up to `limit` rows of a list, and whether it has more.
    pub(crate) fn rows(
        &self,
        path: &str,
        filters: Filters<'_>,
        limit: usize,
    ) -> Result<(Vec<Value>, bool)> {
        let (rows, last_page) = self.pages(path, filters, limit)?;
        Ok((rows, last_page.is("has_more")))
    }

    /// Returns all rows of a list, oldest first.
    pub(crate) fn all_rows(&self, path: &str, filters: Filters<'_>) -> Result<Vec<Value>> {
        let (rows, has_more) = self.rows(path, filters, MAX_ROWS)?;
        if has_more {
            bail!("more than {MAX_ROWS} rows of {path} match: use a complete ID");
        }
        Ok(rows)
    }

    /// Returns the newest rows of a list, and tells the user if there are more.
    pub(crate) fn newest_rows(
        &self,
        path: &str,
        filters: Filters<'_>,
        limit: &ListLimit,
        stdout: &CliOutput<'_>,
    ) -> Result<Vec<Value>> {
        let filters = [filters, &[("order", Some("desc".to_owned()))]].concat();
        let (rows, has_more) = self.rows(path, &filters, limit.limit as usize)?;
        if has_more {
            stdout.hint(format_args!("Only the newest {} are shown: see --limit.", rows.len()));
        }
        Ok(rows)
    }

    /// Opens an approval request, and returns it.
    pub(crate) fn open_approval(&self, subject: &impl Serialize) -> Result<Value> {
        self.post("/approvals", json!({ "subject": subject }))
    }

    /// Opens an approval request, and reports it. `action` completes the sentence "Proposed to …".
    pub(crate) fn propose(
        &self,
        subject: &impl Serialize,
        action: &str,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let approval = self.open_approval(subject)?;
        stdout.report(&approval, format_args!("Proposed to {action}.\n{}", next_step(&approval)))
    }

    /// Like [`next_step`], for the approval request whose ID is at `path` of `object`.
    pub(crate) fn next_step_of(&self, object: &Value, path: &str) -> String {
        let Ok(id) = object.parse::<uuid::Uuid>(path) else { return String::new() };
        let approval = self.get_for_display(&format!("/approvals/{id}"));
        next_step(&if approval.is_null() { json!({ "id": id }) } else { approval })
    }
}

/// Tells the initiator what a new approval request waits for.
pub(crate) fn next_step(approval: &Value) -> String {
    let command = format!("Approvers run: strongroom approval approve {}", approval.suffix("id"));
    match approval.items("approver_ids").len() {
        0 => command,
        of => {
            format!("It needs {} of {of} approvals. {command}", approval.text("approvals_needed"))
        }
    }
}

/// Reports a list: as a JSON array, or as a table with the cells that `row` returns for each item.
/// `plural` names the items if there are none.
pub(crate) fn report_list<const COLUMNS: usize>(
    stdout: &mut CliOutput<'_>,
    items: &[Value],
    plural: &str,
    headings: [&str; COLUMNS],
    row: impl Fn(&Value) -> [String; COLUMNS],
) -> Result<()> {
    let mut table = Table::new(&headings);
    // Rendering a row can take requests for names, which JSON output doesn't need.
    if !stdout.is_json() {
        for item in items {
            table.row(row(item));
        }
        if items.is_empty() {
            stdout.hint(format_args!("No {plural}."));
        }
    }
    stdout.report(&items, table)
}
