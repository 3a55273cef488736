//! Background for a compliance officer's decision: the sanctions list entry that names an address,
//! and the client's usual activity.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use strongroom_api_types::DepositState;
use strongroom_chains::equivalent_addresses;
use strongroom_console::{
    escape::Markup,
    format::{asset_name, full_amount, full_time},
};
use strongroom_domain::{Address, Amount, Date, Digest, State, Tokens, policy::Label};
use strongroom_sanctions::{Entry, File};

use super::{Site, reported::ReportedPayment, reviews::WaitingPayment};
use crate::names::{read_list_file, rules};

/// How many of the client's latest deposits or withdrawals are summarized.
const MAX_PAST_PAYMENTS: usize = 50;

/// A cache of each list's entries by address, because parsing a large list takes seconds.
#[derive(Default)]
pub(crate) struct ListEntries(Mutex<BTreeMap<Label, EntriesOfFile>>);

struct EntriesOfFile {
    sha256: Digest,
    by_address: BTreeMap<Address, String>,
}

impl EntriesOfFile {
    fn new(file: &File) -> Self {
        let mut by_address = BTreeMap::new();
        for entry in &file.entries {
            let addresses = entry.addresses.iter().flat_map(|text| equivalent_addresses(text));
            by_address.extend(addresses.map(|address| (address, describe(entry))));
        }
        Self { sha256: file.sha256, by_address }
    }
}

/// Describes a list entry. The names come first, because officers recognize a party by them.
fn describe(entry: &Entry) -> String {
    let parts = entry.names.iter().chain([&entry.reason, &entry.id]);
    parts.filter(|part| !part.is_empty()).cloned().collect::<Vec<_>>().join(" · ")
}

/// An address of the payment that is on a sanctions list.
pub(super) struct ListedAddress {
    pub(super) address: Address,
    pub(super) list: Label,
    pub(super) published: Markup,
    /// The entry's names, reason and ID, or why they can't be shown.
    pub(super) entry: String,
}

/// Returns a list that the policy requires and that contains this address, if any.
pub(super) fn list_naming(site: &Site, address: &Address) -> Option<Label> {
    site.custody.read(|state| state.lists.list_containing(address, &rules(state)?.lists).cloned())
}

/// Finds an address's entry in the list file whose hash the log records. Blocks.
pub(super) fn listed_address(site: &Site, address: &Address) -> Option<ListedAddress> {
    let list = list_naming(site, address)?;
    let last_read = site.custody.read(|state| state.lists.known().get(&list).cloned())?;
    let mut files = site.list_entries.0.lock().unwrap_or_else(PoisonError::into_inner);
    if files.get(&list).is_none_or(|file| file.sha256 != last_read.sha256) {
        files.remove(&list);
        match read_list_file(&site.store.directory.join("lists"), &list, last_read.sha256) {
            Ok(file) => drop(files.insert(list.clone(), EntriesOfFile::new(&file))),
            Err(error) => tracing::error!(%error, "can't show the entry of a list"),
        }
    }
    let entry = files.get(&list).and_then(|file| file.by_address.get(address)).cloned();
    let entry = entry.unwrap_or_else(|| "It can’t be read from the list’s file.".to_owned());
    let published = full_time(last_read.published);
    Some(ListedAddress { address: address.clone(), list, published, entry })
}

/// Summarizes the client's recent payments of this kind. They are fetched from the custody server,
/// because this server prunes finalized payments.
pub(super) async fn usual_payments(site: &Site, payment: &WaitingPayment) -> String {
    let client = payment.details.client;
    let query = format!("client_id={client}&order=desc&limit={MAX_PAST_PAYMENTS}");
    let past = if payment.is_deposit() {
        decided_deposits(site, &query).await
    } else {
        site.reported_withdrawals(&format!("state=confirmed&{query}")).await
    };
    let Some(past) = past else {
        return "Unknown, because the custody server didn’t respond.".to_owned();
    };
    summarize(&site.custody.read(State::tokens), payment, &past)
}

/// Fetches the deposits that were credited, returned or seized, newest first. Each state has its own
/// query, so that many ordinary deposits can't crowd out one that was withheld.
async fn decided_deposits(site: &Site, query: &str) -> Option<Vec<ReportedPayment>> {
    let mut deposits = Vec::new();
    for state in [DepositState::Credited, DepositState::Returned, DepositState::Seized] {
        deposits.extend(site.reported_deposits(&format!("state={state}&{query}")).await?);
    }
    deposits.sort_by_key(|deposit| std::cmp::Reverse(deposit.created_at));
    Some(deposits)
}

/// Returns the summary sentence. `rows` are newest first.
fn summarize(tokens: &Tokens, payment: &WaitingPayment, rows: &[ReportedPayment]) -> String {
    let (kind, direction) = if payment.is_deposit() {
        ("deposit", "from this sender")
    } else {
        ("withdrawal", "to this address")
    };
    let Some(oldest) = rows.last() else { return format!("No {kind} before.") };
    let since = Date::from_timestamp(oldest.created_at);
    let is_same_party = |row: &&ReportedPayment| {
        row.outside_addresses.iter().any(|past| payment.details.outside_addresses.contains(past))
    };
    let same_party = rows.iter().filter(is_same_party).count();
    let count = rows.len();
    let plural = if count == 1 { "" } else { "s" };
    let at_least = if count >= MAX_PAST_PAYMENTS { "At least " } else { "" };
    let mut text =
        format!("{at_least}{count} {kind}{plural} since {since}, {same_party} {direction}.");
    let withheld = rows.iter().filter(|row| row.was_withheld).count();
    if withheld > 0 {
        text = format!("{text} Compliance officers returned or seized {withheld} of the {count}.");
    }
    let in_asset = rows.iter().filter(|row| row.asset == payment.details.asset);
    let mut units: Vec<_> = in_asset.map(|row| row.amount).collect();
    units.sort_unstable();
    let (Some(median), Some(largest)) = (units.get(units.len() / 2), units.last()) else {
        return format!("{text} None in {}.", asset_name(payment.details.asset));
    };
    // The template escapes the whole sentence, and symbols have no characters that would be escaped
    // twice.
    let amount = |units: &Amount| full_amount(tokens, *units, payment.details.asset).0;
    format!("{text} Typically {}, at most {}.", amount(median), amount(largest))
}
