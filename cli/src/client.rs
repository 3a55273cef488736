//! `strongroom client`: the institution's clients, who own accounts.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::{IdOrLabel, account::AccountKind, policy::Label};
use strongroom_terminal::{CliOutput, Table, parse_label};

use crate::{
    account::balance_table,
    fields::Fields as _,
    lookup::CLIENT,
    session::{ListLimit, Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum ClientCommand {
    /// Create a client.
    ///
    /// Repeating the command is safe: the same external ID returns the original client.
    #[command(after_help = "Example:\n  \
        strongroom client create \"Aurora Capital\" --external-id crm-1042")]
    Create {
        /// A company name or a number. Omit personal data: it can't be deleted from the log.
        #[arg(value_parser = parse_label)]
        label: Label,
        /// The client's ID in your own systems. Default: the label.
        #[arg(long, value_name = "ID")]
        external_id: Option<String>,
        /// Create the institution itself, whose house accounts are not liabilities in proofs of
        /// reserves. This can't be changed later.
        #[arg(long)]
        house: bool,
    },
    /// List clients.
    #[command(after_help = "Example:\n  strongroom client list --search aurora")]
    List {
        /// Only those whose label or external ID contains this text.
        #[arg(long, value_name = "TEXT")]
        search: Option<String>,
        #[command(flatten)]
        limit: ListLimit,
    },
    /// Show a client and its balances.
    #[command(after_help = "Example:\n  strongroom client show \"Aurora Capital\"")]
    Show {
        /// The client's label, external ID or ID.
        client: IdOrLabel,
    },
    /// Change a client's label.
    #[command(after_help = "Example:\n  strongroom client rename crm-1042 \"Aurora Partners\"")]
    Rename {
        /// The client's label, external ID or ID.
        client: IdOrLabel,
        /// The new label. Omit personal data: it can't be deleted from the log.
        #[arg(value_parser = parse_label)]
        label: Label,
    },
}

impl ClientCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Create { label, external_id, house } => {
                let kind = if *house { AccountKind::House } else { AccountKind::Client };
                let external_id = external_id.clone().unwrap_or_else(|| label.to_string());
                session.check_client_label(label, ("external_id", &external_id))?;
                let earlier =
                    session.all_rows("/clients", &[("external_id", Some(external_id.clone()))])?;
                let verb = if earlier.is_empty() { "Created" } else { "Found the existing" };
                let request = json!({ "label": label, "external_id": external_id, "kind": kind });
                let client = session.post("/clients", request)?;
                stdout.report(
                    &client,
                    format_args!("{verb} client {}.", session.describe_client(client.at("id"))),
                )
            }
            Self::List { search, limit } => {
                let rows =
                    session.newest_rows("/clients", &[("q", search.clone())], limit, stdout)?;
                let headings = ["ID", "LABEL", "EXTERNAL ID", "KIND", "DUE DILIGENCE"];
                report_list(stdout, &rows, "clients", headings, |client| {
                    let [label, external_id, kind, state] =
                        ["label", "external_id", "kind", "state"].map(|path| client.text(path));
                    [client.short_id("id"), label, external_id, kind, state]
                })
            }
            Self::Show { client } => show(session, client, stdout),
            Self::Rename { client, label } => session.rename(&CLIENT, client, label, stdout),
        }
    }
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, client) = session.fetch(&CLIENT, reference)?;
    let accounts = session.all_rows("/accounts", &[("client_id", Some(id.to_string()))])?;
    let freezes = session.all_rows("/freezes", &[("state", Some("in_force".to_owned()))]);
    let freezes = freezes.unwrap_or_default();
    let freezes = freezes.iter().filter(|freeze| freeze.at("scope.client") == client.at("id"));
    let fields = [
        ("ID", id.to_string()),
        ("Label", client.text("label")),
        ("Former labels", client.text("former_labels")),
        ("External ID", client.text("external_id")),
        ("Kind", client.text("kind")),
        ("Due diligence", client.text("state")),
        ("Class", client.text("class")),
        ("Review by", client.time("review_by")),
    ];
    let freezes = freezes.map(|freeze| {
        ("Frozen", format!("{} (freeze {})", freeze.text("reason"), freeze.short_id("freeze")))
    });
    let fields = Table::fields(fields.into_iter().chain(freezes));
    stdout.report(&client, format!("{fields}\n{}", balance_table(session, &accounts)).trim_end())
}
