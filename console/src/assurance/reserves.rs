//! `/compliance/reserves`: the publicly verifiable proofs that wallets held what clients were owed.
//!
//! Proofs are numbered, and the number is called the *epoch*. For each, the server totals the
//! balances, the wallets' keys sign, and a user *seals* the result, which publishes it. *Remarks*
//! record what happened to a sealed proof: it was delivered to clients, confirmed or disputed.

use askama::Template;
use strongroom_api::{application::ReservesExportState, failure::ApiError, op::Op, rest::Problem};
use strongroom_domain::{
    Amount,
    governance::Role,
    proposal::Subject,
    reserves::{Remark, Total},
};
use strongroom_projections::{Filter, ProposalRow, ReserveRemarkRow, ReservesRow, ReservesState};

use crate::{
    escape::Markup,
    format::{self, Tone, full_amount, full_time, state, state_as},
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
    /// The state of the newest sealed proof's export. `None` on a mirror.
    export: Option<ReservesExportState>,
    /// The proof in progress.
    open: Option<&'a ReservesRow>,
    /// The proposal to start a proof, while it awaits its quorum.
    proposed: Option<&'a ProposalRow>,
    proofs: &'a [ReservesRow],
    remarks: Vec<ReserveRemarkRow>,
}

impl Reserves<'_> {
    fn can_start(&self) -> bool {
        self.open.is_none() && self.proposed.is_none() && self.context.may(Op::ProposeProveReserves)
    }

    /// Returns the remarks that this user's roles may record, each with its label.
    fn remark_choices(&self) -> Vec<(&'static str, &'static str)> {
        let has_role =
            |roles: [Role; 2]| roles.iter().any(|role| self.context.caller.roles.contains(role));
        let mut choices = Vec::new();
        if has_role([Role::SecurityOfficer, Role::Initiator]) {
            choices.push(("delivered", "Every client has received their file"));
        }
        if has_role([Role::Auditor, Role::Regulator]) {
            choices.push(("confirmed", "I have recomputed the proof, and confirm it"));
            choices.push(("disputed", "I dispute the proof"));
        }
        choices.retain(|_| self.context.may(Op::RemarkReserves));
        choices
    }
}

/// Returns the number of wallets whose keys haven't signed for an open proof.
fn unsigned_wallets(proof: &ReservesRow) -> usize {
    // The count is missing if the proof has closed since the row was read.
    proof.unproven.unwrap_or(0)
}

/// A proof of reserves that has been published.
pub(crate) struct Sealed<'a> {
    pub(crate) row: &'a ReservesRow,
    /// The holdings and liabilities in each asset.
    pub(crate) assets: Vec<AssetTotals>,
    /// When the balances were counted.
    pub(crate) counted: Markup,
    pub(crate) entry: Markup,
    /// The assets of which less was held than owed.
    pub(crate) uncovered: String,
    /// The amounts in wallets whose keys didn't sign for this proof.
    pub(crate) unproven: Vec<Markup>,
    /// The amounts frozen by token issuers.
    pub(crate) frozen: Vec<Markup>,
    /// The table of each pool's coverage, if there were pools.
    pub(crate) pools: Option<Markup>,
}

impl<'a> Sealed<'a> {
    pub(crate) fn new(context: &PageContext, row: &'a ReservesRow) -> Result<Self, ApiError> {
        let (Some(totals), Some(closed_entry)) = (&row.totals, row.closed_entry) else {
            let reason = format!("sealed proof of reserves {} is incomplete", row.epoch);
            return Err(ApiError::Corrupt(reason));
        };
        let assets = totals.iter().map(|(asset, total)| AssetTotals::proven(*asset, total));
        let assets: Vec<_> = assets.collect();
        let nonzero = |part: fn(&Total) -> Amount| -> Vec<Markup> {
            let totals = totals.iter().filter(|(_, total)| !part(total).is_zero());
            totals.map(|(asset, total)| full_amount(&context.tokens, part(total), *asset)).collect()
        };
        Ok(Self {
            row,
            counted: full_time(row.opened_at),
            entry: context.entry(closed_entry),
            uncovered: uncovered(&assets),
            unproven: nonzero(|total| total.unproven),
            frozen: nonzero(|total| total.frozen),
            pools: super::pools::proven(context, row),
            assets,
        })
    }
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let rows: Vec<ReservesRow> = context.newest(Filter::default(), MAX_ROWS).await?;
    let remarks = context.newest(Filter::default(), MAX_ROWS).await?;
    let sealed = rows.iter().find(|row| row.state == ReservesState::Sealed);
    let sealed = sealed.map(|row| Sealed::new(&context, row)).transpose()?;
    let open = rows.iter().find(|row| match row.state {
        ReservesState::Open | ReservesState::Committed => true,
        ReservesState::Sealed | ReservesState::Aborted => false,
    });
    let proposed =
        context.proposals.iter().find(|row| matches!(row.subject, Subject::ProveReserves(_)));
    let mut export = None;
    if let Some(proof) = sealed.as_ref().filter(|_| !context.is_mirror()) {
        export = Some(context.application.reserves_export_state(proof.row.epoch).await?);
    }
    let page =
        Reserves { context: &context, sealed, export, open, proposed, proofs: &rows, remarks };
    context.page("Proof of reserves", &page)
}

fn remark_state(remark: &ReserveRemarkRow) -> Markup {
    match remark.remark {
        Remark::Disputed => state_as(Tone::Warning, "Disputed"),
        Remark::Confirmed => state_as(Tone::Success, "Confirmed"),
        Remark::Delivered => state_as(Tone::Success, "Delivered to clients"),
    }
}

/// Renders a proof's state. That of a sealed proof is whether it covers what clients are owed.
pub(crate) fn proof_state(context: &PageContext, row: &ReservesRow) -> Result<Markup, ApiError> {
    if row.state != ReservesState::Sealed {
        return Ok(state(row.state));
    }
    // A published proof can still show a shortfall.
    Ok(match Sealed::new(context, row)?.uncovered.as_str() {
        "" => state_as(Tone::Success, "Covered"),
        assets => state_as(Tone::Stopped, &format!("Not covered: {assets}")),
    })
}
