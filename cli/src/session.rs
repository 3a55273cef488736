//! A command's connection to the server: blocking requests, lists, and approval requests.

use std::{
    cell::{OnceCell, RefCell},
    collections::BTreeMap,
    fmt::Display,
};

use anyhow::{Context as _, Result, bail};
use clap::Args;
use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::Value;
use strongroom_api_types::{
    objects::Approval, queries, requests::OpenProposal, responses::ListPage,
};
use strongroom_domain::{ProposalId, proposal::Subject};
use strongroom_terminal::{CliOutput, Lines, Table};
use tokio::runtime::Runtime;

use crate::{
    Received, ServerClient, UserConfigFile,
    connection::{next_cursor, parse_response},
    display::suffix,
};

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

/// A query parameter of a list request. It is left out if it has no value.
pub(crate) type Filter = (&'static str, Option<String>);

/// Selects the rows that have `value`.
pub(crate) fn filter(name: &'static str, value: impl Display) -> Filter {
    (name, Some(value.to_string()))
}

/// Like [`filter`], for an optional argument.
pub(crate) fn optional_filter(name: &'static str, value: Option<impl Display>) -> Filter {
    (name, value.map(|value| value.to_string()))
}

/// Appends the parameters that have a value to `path`.
pub(crate) fn with_query(path: &str, parameters: &[Filter]) -> String {
    let pairs = parameters.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

/// The body of a request that has no parameters.
#[derive(Serialize)]
pub(crate) struct EmptyBody {}

/// Sends a command's requests. It reads the configuration on first use, so that commands that work
/// offline need none.
pub(crate) struct Session {
    pub(crate) config: UserConfigFile,
    connection: OnceCell<(ServerClient, Runtime)>,
    /// The responses from which names are displayed, by path. `None` if the request failed.
    cache: RefCell<BTreeMap<String, Option<Value>>>,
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
    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.call(async |server| server.get(path).await)
    }

    /// Sends a POST request.
    pub(crate) fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Received<T>> {
        self.call(async |server| server.post(path, body).await)
    }

    /// Like [`Self::get`], for data that only decorates a result. It is fetched once, and is `None`
    /// if the request fails, so that a missing name never hides the outcome of a command.
    pub(crate) fn get_for_display<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let mut cache = self.cache.borrow_mut();
        let response = cache.entry(path.to_owned()).or_insert_with(|| self.get(path).ok());
        T::deserialize(response.as_ref()?).ok()
    }

    /// Returns up to `limit` rows of a list, and the last page that was read, as a `P`.
    pub(crate) fn pages<T: DeserializeOwned, P: DeserializeOwned>(
        &self,
        path: &str,
        filters: &[Filter],
        limit: usize,
    ) -> Result<(Vec<T>, P)> {
        let mut rows = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let mut query = form_urlencoded::Serializer::new(String::new());
            query.append_pair(
                queries::LIMIT,
                &limit.saturating_sub(rows.len()).min(PAGE_ROWS).to_string(),
            );
            query.extend_pairs(
                filters.iter().filter_map(|(name, value)| Some((name, value.as_ref()?))),
            );
            query.extend_pairs(cursor.iter().map(|cursor| (queries::CURSOR, cursor)));
            let response: Value = self.get(&format!("{path}?{}", query.finish()))?;
            let page: ListPage<T> = parse_response(response.clone())?;
            cursor = next_cursor(&page).filter(|_| !page.data.is_empty()).map(str::to_owned);
            rows.extend(page.data);
            if cursor.is_none() || rows.len() >= limit {
                return Ok((rows, parse_response(response)?));
            }
        }
    }

    /// Returns up to `limit` rows of a list, and whether it has more.
    pub(crate) fn rows<T: DeserializeOwned>(
        &self,
        path: &str,
        filters: &[Filter],
        limit: usize,
    ) -> Result<(Vec<T>, bool)> {
        let (rows, last_page): (_, ListPage<IgnoredAny>) = self.pages(path, filters, limit)?;
        Ok((rows, last_page.has_more))
    }

    /// Returns all rows of a list, oldest first.
    pub(crate) fn all_rows<T: DeserializeOwned>(
        &self,
        path: &str,
        filters: &[Filter],
    ) -> Result<Vec<T>> {
        let (rows, has_more) = self.rows(path, filters, MAX_ROWS)?;
        if has_more {
            bail!("more than {MAX_ROWS} rows of {path} match: use a complete ID");
        }
        Ok(rows)
    }

    /// Returns the newest rows of a list, and tells the user if there are more.
    pub(crate) fn newest_rows<T: DeserializeOwned>(
        &self,
        path: &str,
        filters: &[Filter],
        limit: &ListLimit,
        stdout: &CliOutput<'_>,
    ) -> Result<Vec<Received<T>>> {
        let filters = [filters, &[filter(queries::ORDER, "desc")]].concat();
        let (rows, has_more) = self.rows(path, &filters, limit.limit as usize)?;
        if has_more {
            stdout.hint(format_args!("Only the newest {} are shown: see --limit.", rows.len()));
        }
        Ok(rows)
    }

    /// Opens an approval request, and returns it.
    pub(crate) fn open_approval(&self, subject: impl Into<Subject>) -> Result<Received<Approval>> {
        self.post("/approvals", &OpenProposal { subject: subject.into(), expires_in_s: None })
    }

    /// Opens an approval request, and reports it. `action` completes the sentence "Proposed to …".
    pub(crate) fn propose(
        &self,
        subject: impl Into<Subject>,
        action: &str,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let approval = self.open_approval(subject)?;
        stdout.report(&approval, proposed(action, &approval))
    }

    /// Returns an approval request that only decorates a result.
    pub(crate) fn approval_for_display(&self, id: ProposalId) -> Option<Approval> {
        self.get_for_display(&format!("/approvals/{id}"))
    }

    /// Like [`next_step`], for the approval request with this ID. It has no lines without one.
    pub(crate) fn next_step_of(&self, id: Option<ProposalId>) -> Lines {
        let step = |id| {
            let approval = self.approval_for_display(id);
            approval.map_or_else(|| approve_command(id), |approval| next_step(&approval))
        };
        id.map(step).into_iter().collect()
    }
}

/// Reports a new approval request. `action` completes the sentence "Proposed to …".
pub(crate) fn proposed(action: &str, approval: &Approval) -> Lines {
    Lines::from(format_args!("Proposed to {action}.")).and(next_step(approval))
}

/// Tells the initiator what a new approval request waits for.
pub(crate) fn next_step(approval: &Approval) -> String {
    let command = approve_command(approval.id);
    match approval.approver_ids.len() {
        0 => command,
        of => format!("It needs {} of {of} approvals. {command}", approval.approvals_needed),
    }
}

fn approve_command(id: ProposalId) -> String {
    format!("Approvers run: strongroom approval approve {}", suffix(id))
}

/// Reports a list: as a JSON array, or as a table with the cells that `row` returns for each item.
/// `plural` names the items if there are none.
pub(crate) fn report_list<T: Serialize, const COLUMNS: usize>(
    stdout: &mut CliOutput<'_>,
    items: &[T],
    plural: &str,
    headings: [&str; COLUMNS],
    row: impl Fn(&T) -> [String; COLUMNS],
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
