//! `/compliance/reserves`: the publicly verifiable proofs that wallets held what clients were owed.
//!
//! Each proof is an epoch: the server totals the balances, the wallets' keys sign, and a user seals
//! the result. Remarks record what happened to a sealed proof: it was delivered to clients,
//! confirmed or disputed.

use std::collections::BTreeMap;

use askama::Template;
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_domain::{Amount, Asset, governance::Role, reserves::Total};
use strongroom_projections::{Filter, RESERVE_REMARKS, RESERVES, Row};

use crate::{
    escape::Markup,
    format::{self, Tone, full_amount, full_time, state_as, untyped_state},
    frame::{Page, PageContext},
    overview::{AssetTotals, uncovered},
};

/// How many proofs and remarks a page shows.
const MAX_ROWS: u32 = 50;

#[derive(Template)]
#[template(path = "reserves.html")]
struct Reserves<'a> {
    context: &'a PageContext,
    /// The newest proof that is sealed.
    sealed: Option<Sealed<'a>>,
    /// The proof in progress.
    open: Option<&'a Row>,
    /// The proposal to start a proof, while it awaits its quorum.
    proposed: Option<&'a Row>,
    proofs: &'a [Row],
    remarks: Vec<Row>,
}

impl Reserves<'_> {
    fn can_start(&self) -> bool {
        self.open.is_none() && self.proposed.is_none() && self.context.may("propose_prove_reserves")
    }

    /// Returns the remarks that this user's roles may record, each with its label.
    fn remark_choices(&self) -> Vec<(&'static str, &'static str)> {
        let has_role =
            |roles: [Role; 2]| roles.iter().any(|role| self.context.caller.roles.contains(role));
        let mut choices = Vec::new();
        if has_role([Role::Officer, Role::Initiator]) {
            choices.push(("delivered", "Every client has received their file"));
        }
        if has_role([Role::Auditor, Role::Regulator]) {
            choices.push(("confirmed", "I have recomputed the proof, and confirm it"));
            choices.push(("disputed", "I dispute the proof"));
        }
        choices.retain(|_| self.context.may("remark_reserves"));
        choices
    }
}

/// Returns the number of wallets whose keys haven't signed for an open proof.
fn unsigned_wallets(proof: &Row) -> u64 {
    proof.get("unproven").as_u64().unwrap_or_default()
}

/// A proof of reserves that has been published.
pub(super) struct Sealed<'a> {
    pub(super) row: &'a Row,
    /// The holdings and liabilities in each asset.
    pub(super) assets: Vec<AssetTotals>,
    /// When the balances were counted.
    pub(super) counted: Markup,
    pub(super) entry: Markup,
    /// The assets of which less was held than owed.
    pub(super) uncovered: String,
    /// The amounts in wallets whose keys didn't sign for this proof.
    pub(super) unproven: Vec<Markup>,
    /// The amounts frozen by token issuers.
    pub(super) frozen: Vec<Markup>,
}

/// A proof in this state has been published.
const SEALED: &str = "sealed";

impl<'a> Sealed<'a> {
    pub(super) fn new(context: &PageContext, row: &'a Row) -> Result<Self, ApiError> {
        let totals: BTreeMap<Asset, Total> = row.read("totals")?;
        let assets = totals.iter().map(|(asset, total)| AssetTotals::proven(*asset, total));
        let assets: Vec<_> = assets.collect();
        let nonzero = |part: fn(&Total) -> Amount| -> Vec<Markup> {
            let totals = totals.iter().filter(|(_, total)| !part(total).is_zero());
            totals.map(|(asset, total)| full_amount(&context.tokens, part(total), *asset)).collect()
        };
        Ok(Self {
            row,
            counted: full_time(row.read("opened_at")?),
            entry: context.entry(row.read("closed_entry")?),
            uncovered: uncovered(&assets),
            unproven: nonzero(|total| total.unproven),
            frozen: nonzero(|total| total.frozen),
            assets,
        })
    }
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let rows = context.untyped_newest(&RESERVES, Filter::default(), MAX_ROWS).await?;
    let remarks = context.untyped_newest(&RESERVE_REMARKS, Filter::default(), MAX_ROWS).await?;
    let sealed = rows.iter().find(|row| row.text("state") == SEALED);
    let sealed = sealed.map(|row| Sealed::new(&context, row)).transpose()?;
    let open = rows.iter().find(|row| ["open", "committed"].contains(&row.text("state")));
    let proposed = context.proposals.iter().find(|row| row.text("kind") == "prove_reserves");
    let page = Reserves { context: &context, sealed, open, proposed, proofs: &rows, remarks };
    context.page("Proof of reserves", &page)
}

fn remark_state(remark: &Row) -> Markup {
    match remark.text("remark") {
        "disputed" => state_as(Tone::Held, "Disputed"),
        "confirmed" => state_as(Tone::Paid, "Confirmed"),
        _ => state_as(Tone::Paid, "Delivered to clients"),
    }
}

fn proof_state(context: &PageContext, row: &Row) -> Result<Markup, ApiError> {
    if row.text("state") != SEALED {
        return Ok(untyped_state(row.text("state")));
    }
    // A published proof can still show a shortfall.
    Ok(match Sealed::new(context, row)?.uncovered.as_str() {
        "" => state_as(Tone::Paid, "Covered"),
        assets => state_as(Tone::Stopped, &format!("Not covered: {assets}")),
    })
}
