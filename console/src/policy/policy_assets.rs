//! `/policy/assets`: the networks and tokens that the policy admits.

use askama::Template;
use strongroom_api::rest::Problem;
use strongroom_domain::{Network, NetworkClass, policy::Policy};

use crate::{
    format,
    frame::{Page, PageContext},
    policy::{governance, policy_editor::may_edit},
};

#[derive(Template)]
#[template(path = "policy-assets.html")]
struct AssetsPage<'a> {
    policy: &'a Policy,
    may_edit: bool,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let policy = governance(&context)?.policy;
    context.page("Assets", &AssetsPage { policy: &policy, may_edit: may_edit(&context) })
}

fn class_name(network: Network) -> &'static str {
    match network.class() {
        NetworkClass::Mainnet => "Mainnet",
        NetworkClass::Testnet => "Testnet",
        NetworkClass::Local => "Local chain",
        NetworkClass::Custom => "Custom network",
    }
}
