//! `/wallets/new`: a user chooses a network and proposes a wallet. The server chooses the key's participants, and the
//! wallet's own page shows its progress.

use askama::Template;
use serde::Deserialize;
use strongroom_api::rest::Problem;
use strongroom_domain::Network;

use crate::{
    format::network_name,
    frame::{Page, PageContext},
};

#[derive(Default, Deserialize)]
#[serde(default)]
struct NewWalletQuery {
    network: Option<Network>,
}

#[derive(Template)]
#[template(path = "new-wallet.html")]
struct NewWallet<'a> {
    context: &'a PageContext,
    /// The networks for which the policy has confirmations. The server refuses wallets on others.
    networks: Vec<NetworkChoice>,
    chosen: Option<NetworkChoice>,
}

struct NetworkChoice {
    id: Network,
    name: String,
}

impl NetworkChoice {
    fn new(id: Network) -> Self {
        Self { id, name: network_name(id) }
    }
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let NewWalletQuery { network } = context.query()?;
    let mut networks = context.networks();
    networks.retain(|network| !network.has_own_node());
    let chosen = network.filter(|network| networks.contains(network)).map(NetworkChoice::new);
    let networks = networks.into_iter().map(NetworkChoice::new).collect();
    let page = NewWallet { context: &context, networks, chosen };
    Ok(context.page("New wallet", &page)?.narrow())
}
