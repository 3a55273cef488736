//! `/wallets/new`: a user chooses a network, proposes a key, and creates the wallet when signers have made the key.
//!
//! The page remembers nothing. It continues with the newest key that fits the network and has no wallet, so users can
//! leave while a quorum decides.

use askama::Template;
use serde::Deserialize;
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_domain::{Network, key::Protocol};
use strongroom_projections::{Filter, KEYS, PROPOSALS, Row, SIGNERS};

use crate::{
    cells,
    format::network_name,
    frame::{Page, PageContext},
    wallets::key_participants,
};

/// The signers that are chosen at first. With a fourth as witness, any one can be away.
const DEFAULT_PARTICIPANTS: usize = 3;
/// The most keys and signers that are read.
const MAX_ROWS: u32 = 100;

#[derive(Default, Deserialize)]
#[serde(default)]
struct NewWalletQuery {
    network: Option<Network>,
}

#[derive(Template)]
#[template(path = "new-wallet.html")]
struct NewWallet<'a> {
    context: &'a PageContext,
    /// The networks for which the policy has confirmations. On others, users would approve a key of no use.
    networks: Vec<NetworkChoice>,
    chosen: Option<NetworkChoice>,
    key: Option<SpareKey>,
    signers: Vec<Row>,
}

struct NetworkChoice {
    id: Network,
    name: String,
    protocol: &'static str,
}

impl NetworkChoice {
    fn new(id: Network) -> Self {
        Self { id, name: network_name(id), protocol: Protocol::default_mpc(id.signs()).name() }
    }
}

/// A key without a wallet.
struct SpareKey {
    row: Row,
    progress: KeyProgress,
}

enum KeyProgress {
    AwaitsApproval,
    Generating,
    Ready,
    /// No wallet can use the key, for this reason.
    Unusable(String),
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let NewWalletQuery { network } = context.query()?;
    let mut networks = context.networks();
    networks.retain(|network| !network.has_own_node());
    let chosen = network.filter(|network| networks.contains(network)).map(NetworkChoice::new);
    let key = match &chosen {
        Some(chosen) => spare_key(&context, chosen.protocol).await?,
        None => None,
    };
    let signers = signer_choices(&context).await?;
    let page = NewWallet {
        context: &context,
        networks: networks.into_iter().map(NetworkChoice::new).collect(),
        chosen,
        key,
        signers,
    };
    Ok(context.page("New wallet", &page)?.narrow())
}

async fn spare_key(context: &PageContext, protocol: &str) -> Result<Option<SpareKey>, ApiError> {
    if !context.may("read_keys") || !context.may("read_proposals") {
        return Ok(None);
    }
    let keys = context.newest(&KEYS, Filter::default(), MAX_ROWS).await?;
    let is_spare = |key: &Row| key.text("protocol") == protocol && key.texts("wallets").is_empty();
    let Some(row) = keys.into_iter().find(is_spare) else { return Ok(None) };
    let proposal = context.row(&PROPOSALS, row.text("proposal")).await?;
    let progress =
        progress(row.text("state"), proposal.text("state"), cells::reason(&row, "reason"));
    Ok(Some(SpareKey { row, progress }))
}

fn progress(key_state: &str, proposal_state: &str, reason: &str) -> KeyProgress {
    match (key_state, proposal_state) {
        ("active", _) => KeyProgress::Ready,
        ("awaiting_approval", "open") => KeyProgress::AwaitsApproval,
        ("awaiting_approval", "approved" | "fulfilled") | ("generating" | "unproven", _) => {
            KeyProgress::Generating
        }
        ("awaiting_approval", _) => {
            KeyProgress::Unusable(format!("Its proposal is {proposal_state}."))
        }
        _ => KeyProgress::Unusable(format!("Its state is “{key_state}”. {reason}")),
    }
}

/// The signers that can hold a share, by their names.
async fn signer_choices(context: &PageContext) -> Result<Vec<Row>, ApiError> {
    let mut rows = context.readable(&SIGNERS, Filter::default(), MAX_ROWS).await?;
    rows.retain(|row| {
        let is_set = |column: &str| row.get(column).as_bool() == Some(true);
        !is_set("offline") && !is_set("retired") && row.get("quarantined_by").is_null()
    });
    // Signers without a name stay in the order in which they were enrolled.
    rows.reverse();
    rows.sort_by(|left, right| left.text("label").cmp(right.text("label")));
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_does_not_wait_for_a_key_that_will_never_be_made() {
        let is_unusable = |key_state, proposal_state| {
            matches!(progress(key_state, proposal_state, ""), KeyProgress::Unusable(_))
        };
        assert!(is_unusable("awaiting_approval", "rejected"));
        assert!(is_unusable("failed", "fulfilled"));
        assert!(is_unusable("quarantined", "fulfilled"));
        assert!(!is_unusable("awaiting_approval", "open"));
    }
}
