//! `/reconciliation`: the discrepancies between the ledger and the chains, the form that resolves
//! each, and the state of each network's node.

use askama::Template;
use strongroom_api::{
    application::views::{Comparison, ReconciliationStatus, Surplus},
    op::Op,
    rest::Problem,
};
use strongroom_domain::{
    Amount, Asset, DiscrepancyId, KeyId, Network, WalletId,
    labels::LabelTarget,
    reconciliation::{Discrepancy, DiscrepancyKind},
};
use strongroom_projections::{DiscrepancyRow, Filter};

use crate::{
    escape::Markup,
    format::{self, amount_text, network_name, short_id, words},
    frame::{Page, PageContext},
    security::readable_rows,
};

/// The most surpluses that the page lists.
const MAX_SURPLUSES: usize = 50;

#[derive(Template)]
#[template(path = "reconciliation.html")]
struct ReconciliationPage<'a> {
    context: &'a PageContext,
    /// Read from the in-memory state, because the projections can be what differs.
    open: Vec<(DiscrepancyId, Discrepancy)>,
    resolved: Vec<DiscrepancyRow>,
    status: ReconciliationStatus,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let open = context.state(|state| {
        state.reconciliation.open().map(|(id, discrepancy)| (id, discrepancy.clone())).collect()
    });
    let mut resolved = readable_rows::<DiscrepancyRow>(&context, Filter::default()).await?;
    resolved.retain(|row| row.resolved_at.is_some());
    let mut status = context.application.reconciliation_status(&context.presenter)?;
    status.surpluses.truncate(MAX_SURPLUSES);
    context
        .page("Reconciliation", &ReconciliationPage { context: &context, open, resolved, status })
}

/// Summarizes a discrepancy: `1,250 USDC shortfall in Hot Ethereum`.
pub(crate) fn summary(context: &PageContext, kind: &DiscrepancyKind) -> String {
    match kind {
        DiscrepancyKind::Balance { wallet, asset, ledger, chain, .. } => {
            let gap = Amount::new(ledger.units().abs_diff(chain.units()));
            let direction = if chain < ledger { "shortfall" } else { "surplus" };
            let wallet = wallet_name(context, *wallet);
            format!("{} {direction} in {wallet}", amount_text(&context.tokens, gap, *asset))
        }
        DiscrepancyKind::ReadModel { counter, .. } => {
            format!("The projections differ from the ledger in {counter}")
        }
    }
}

fn wallet_name(context: &PageContext, wallet: WalletId) -> String {
    let label = context.label(LabelTarget::Wallet(wallet));
    label.unwrap_or_else(|| format!("wallet …{}", short_id(wallet)))
}

fn amount(context: &PageContext, amount: &Amount, asset: &Asset) -> Markup {
    format::full_amount(&context.tokens, *amount, *asset)
}

fn surplus_amount(context: &PageContext, surplus: &Surplus) -> String {
    match (surplus.amount.parse(), surplus.asset.parse()) {
        (Ok(amount), Ok(asset)) => amount_text(&context.tokens, amount, asset),
        _ => format!("{} base units of {}", surplus.amount, surplus.asset),
    }
}

fn wallet_key(context: &PageContext, wallet: &WalletId) -> Option<KeyId> {
    context.state(|state| Some(state.wallets.get(wallet)?.active().ok()?.key))
}

fn can_resolve(context: &PageContext, discrepancy: &Discrepancy) -> bool {
    context.may(Op::ResolveDiscrepancy)
        && (context.is_officer() || discrepancy.owner == context.caller.user)
}

fn comparison_name(comparison: &Comparison) -> String {
    comparison.subject.parse().map_or_else(|_| words(&comparison.subject), network_name)
}

/// Describes how far the deposit scan has got, or returns `None` for the projections.
fn scan_progress(context: &PageContext, comparison: &Comparison) -> Option<String> {
    let network: Network = comparison.subject.parse().ok()?;
    Some(match context.application.scan_progress(network) {
        None => "The node hasn’t responded".to_owned(),
        Some((tip, 0)) => format!("In sync at block {}", format::with_commas(&tip.to_string())),
        Some((tip, behind)) => {
            format!("{behind} blocks behind block {}", format::with_commas(&tip.to_string()))
        }
    })
}
