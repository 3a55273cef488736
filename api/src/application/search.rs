//! Search across object types, by ID, address, txid or label.

use std::collections::BTreeSet;

use serde::Deserialize;
use strongroom_chains::parse_address;
use strongroom_domain::{Network, State, Tokens, UserId, policy::Destination};
use strongroom_projections::{
    CellError, DEPOSITS, DepositRow, Projection, Row, TRANSFERS, TransferRow, fold_for_search,
};

use super::{
    ApiError, Application, Call, Caller, OnMirror, Operation, details::key_column,
    operation::get_with_query, views,
};
use crate::op::{Audience, Op};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get_with_query(
            Op::SearchCustody,
            "/api/v1/search",
            Audience::Internal,
            OnMirror::Verified,
            |application, call: Call<LookFor>| async move {
                application.search(&call.caller, &call.request).await
            },
        )
        .describe(
            "Finds transfers, deposits, accounts, clients, wallets, keys, signers, proposals, \
             freezes, destinations and users.",
            "It returns at most 20 of them. Use a list with filters to get more.",
        )
        .for_one_client()
        .pages(&["/search"])
        .list_of::<views::SearchResult>(),
    ]
}

/// The maximum number of results. A caller who gets this many should narrow the query.
const MAX_RESULTS: usize = 20;

/// A search query.
#[derive(Clone, Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct LookFor {
    /// An ID or its last 8 characters, an address or a txid or at least its first 8 characters, or any
    /// part of a name or an external ID.
    pub text: String,
}

impl Application {
    /// Returns up to 20 matching objects that the caller may see.
    pub async fn search(
        &self,
        caller: &Caller,
        request: &LookFor,
    ) -> Result<Vec<views::SearchResult>, ApiError> {
        let texts = as_written(request.text.trim());
        let clients = caller.clients.clone();
        // Destinations belong to no client, so callers that are limited to some clients don't find
        // them.
        let mut results = if clients.is_none() { self.destinations(&texts) } else { Vec::new() };
        if clients.is_none() && self.authorization().permits(caller, Op::ReadUsers) {
            results.extend(self.users_named(request.text.trim()).await);
        }
        let rows = self.read(move |view| {
            let mut rows = Vec::new();
            for text in &texts {
                rows.extend(view.search(text, clients.as_ref(), MAX_RESULTS)?);
            }
            Ok(rows)
        });
        let rows = rows.await?;
        let tokens = self.bus().read(State::tokens);
        for (projection, row) in rows {
            let labels = ["label", "client_label", "destination_label"];
            let label = labels.iter().find_map(|column| row.get(column).as_str());
            results.push(views::SearchResult {
                kind: projection.row.to_owned(),
                id: row.text(key_column(projection)).to_owned(),
                label: label.map(str::to_owned),
                movement: self.movement(caller, projection, &row, &tokens)?,
            });
        }
        // Several spellings of an address can match the same object.
        let mut seen = BTreeSet::new();
        results.retain(|result| seen.insert((result.kind.clone(), result.id.clone())));
        results.truncate(MAX_RESULTS);
        Ok(results)
    }

    /// Describes a row that is a transfer or a deposit, if the caller may read it.
    fn movement(
        &self,
        caller: &Caller,
        projection: &Projection,
        row: &Row,
        tokens: &Tokens,
    ) -> Result<Option<views::FoundMovement>, CellError> {
        let is_readable = |table: &Projection, op| {
            projection.name == table.name && self.authorization().permits(caller, op)
        };
        let (asset, amount, state, created_at) = if is_readable(&TRANSFERS, Op::ReadTransfer) {
            let state = row.cell(TransferRow::state)?.to_string();
            let created_at = row.cell(TransferRow::requested_at)?;
            (row.cell(TransferRow::asset)?, row.cell(TransferRow::amount)?, state, created_at)
        } else if is_readable(&DEPOSITS, Op::ReadDeposits) {
            let state = row.cell(DepositRow::state)?.to_string();
            let created_at = row.cell(DepositRow::seen_at)?;
            (row.cell(DepositRow::asset)?, row.cell(DepositRow::amount)?, state, created_at)
        } else {
            return Ok(None);
        };
        let amount_decimal = tokens.decimals(asset).map(|places| amount.with_decimals(places));
        Ok(Some(views::FoundMovement { asset, amount, amount_decimal, state, created_at }))
    }

    /// Searches the enrolled users and service accounts, by a part of their name or the end of their ID.
    async fn users_named(&self, text: &str) -> Vec<views::SearchResult> {
        let (names, part) = (self.names().await, fold_for_search(text.trim_start_matches('…')));
        self.bus().read(|state| {
            let Ok(governance) = state.governance.in_force() else { return Vec::new() };
            let users = governance.users.keys().map(|id| ("user", id));
            let accounts = governance.service_accounts.keys().map(|id| ("service_account", id));
            let result = |(kind, id): (&str, &UserId)| {
                let label = names.get(id).map(ToString::to_string);
                let has_name =
                    label.as_ref().is_some_and(|name| fold_for_search(name).contains(&part));
                let has_id = part.len() >= 8 && id.to_string().ends_with(&part);
                let (kind, id) = (kind.to_owned(), id.to_string());
                let result = views::SearchResult { kind, id, label, movement: None };
                (!part.is_empty() && (has_name || has_id)).then_some(result)
            };
            users.chain(accounts).filter_map(result).take(MAX_RESULTS).collect()
        })
    }

    /// Searches the allowlist of the current policy.
    fn destinations(&self, texts: &[String]) -> Vec<views::SearchResult> {
        let is_meant = |destination: &&Destination| {
            let label = fold_for_search(destination.label.as_str());
            let is_part = |text: &String| label.contains(&fold_for_search(text));
            let is_start = |text: &String| {
                let address = destination.address.as_str();
                let start = address.get(..text.len()).filter(|_| text.len() >= 8);
                address == text || start.is_some_and(|start| start.eq_ignore_ascii_case(text))
            };
            texts.iter().any(|text| !text.is_empty() && (is_part(text) || is_start(text)))
        };
        self.bus().read(|state| {
            let governance = state.governance.in_force().ok();
            let destinations =
                governance.iter().flat_map(|governance| &governance.policy.destinations);
            let results = destinations.filter(is_meant).take(MAX_RESULTS);
            let results = results.map(|destination| views::SearchResult {
                kind: strongroom_projections::DESTINATIONS.row.to_owned(),
                id: destination.address.to_string(),
                label: Some(destination.label.to_string()),
                movement: None,
            });
            results.collect()
        })
    }
}

/// Returns the spellings that the log could use for `text`: itself, its canonical forms as an
/// address, and a txid or its start without `0x`.
pub(crate) fn as_written(text: &str) -> Vec<String> {
    let hex = text.strip_prefix("0x").unwrap_or(text);
    let mut texts = vec![text.to_owned()];
    if (8..=64).contains(&hex.len()) && hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        texts.push(hex.to_ascii_lowercase());
    }
    let addresses =
        Network::ALL.into_iter().filter_map(|network| parse_address(network, text).ok());
    texts.extend(addresses.map(|address| address.to_string()));
    texts.sort();
    texts.dedup();
    texts
}

/// Returns the log's spelling of a filter's value, which callers copy from block explorers: a txid
/// without `0x`, and an EVM address with its checksum. Any other value is unchanged.
pub(crate) fn filter_spelling(column: &str, text: &str) -> String {
    let hex = text.strip_prefix("0x").unwrap_or(text);
    match column {
        // Solana's txids are in base58, which is case-sensitive.
        "txid" if hex.bytes().all(|byte| byte.is_ascii_hexdigit()) => hex.to_ascii_lowercase(),
        "address" | "destination" if hex.len() == 40 && hex != text => {
            let evm = Network::ALL.into_iter().find(|network| network.chain_id().is_some());
            let address = evm.and_then(|network| parse_address(network, text).ok());
            address.map_or_else(|| text.to_owned(), |address| address.to_string())
        }
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{as_written, filter_spelling};

    #[test]
    fn filters_accept_a_block_explorer_s_spelling() {
        let address = "0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359";
        assert_eq!(filter_spelling("address", &address.to_lowercase()), address);
        assert_eq!(
            ["0xAB12", "AB12", "5VERv8"].map(|txid| filter_spelling("txid", txid)),
            ["ab12", "ab12", "5VERv8"]
        );
        assert_eq!(filter_spelling("external_id", "0xAB12"), "0xAB12");
    }

    #[test]
    fn addresses_and_transactions_are_found_in_any_spelling() {
        let address = "0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359";
        assert!(as_written(&address.to_lowercase()).contains(&address.to_owned()));
        let transaction = "ab".repeat(32);
        assert!(as_written(&format!("0x{}", transaction.to_uppercase())).contains(&transaction));
    }
}
