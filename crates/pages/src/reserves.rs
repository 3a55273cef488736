//! `/compliance/reserves`: whether wallets held what clients were owed, according to the proofs that anybody can check.
//!
//! Each proof is an epoch: the server counts balances, the wallets' keys sign, and a person seals the result. Remarks
//! say what happened to a sealed proof: clients got their files, or somebody confirmed or disputed it.

use std::collections::BTreeMap;

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::{Asset, reserves::Total};
use strongroom_projections::{Filter, RESERVE_REMARKS, RESERVES, Row};

use crate::{
    escape::Markup,
    format::{Tone, full_amount, full_time, state, state_as, time},
    frame::{Page, PageContext},
    overview::{AssetLine, uncovered},
};

/// How many proofs and remarks a page shows.
const MAX_ROWS: u32 = 50;

#[derive(Template)]
#[template(path = "reserves.html")]
struct Reserves<'a> {
    /// The newest proof that is sealed.
    sealed: Option<Sealed<'a>>,
    /// What was held and owed of each asset, according to that proof.
    assets: Vec<AssetLine>,
    /// The proof that isn't finished yet.
    open: Option<Open<'a>>,
    proofs: Vec<Proof>,
}

/// A proof of reserves that has been published.
pub(super) struct Sealed<'a> {
    pub(super) epoch: u64,
    /// When the balances were counted.
    pub(super) counted: Markup,
    pub(super) entry: Markup,
    pub(super) root: &'a str,
    /// The assets of which less was held than owed.
    pub(super) uncovered: String,
    /// What was in wallets whose keys haven't signed for this proof.
    pub(super) unproven: Vec<Markup>,
}

struct Open<'a> {
    epoch: u64,
    waiting: &'a str,
    unproven: u64,
}

struct Proof {
    epoch: u64,
    counted: Markup,
    state: Markup,
    remarks: Vec<RemarkLine>,
    reason: String,
}

struct RemarkLine {
    remark: Markup,
    person: String,
    reason: String,
    entry: Markup,
}

/// A proof in this state has been published.
const SEALED: &str = "sealed";

impl<'a> Sealed<'a> {
    /// Also returns what was held and owed of each asset.
    pub(super) fn new(
        context: &PageContext,
        row: &'a Row,
    ) -> Result<(Self, Vec<AssetLine>), Failure> {
        let totals: BTreeMap<Asset, Total> = row.read("totals")?;
        let assets = totals
            .iter()
            .map(|(asset, total)| AssetLine::new(context, *asset, total.held, total.owed));
        let assets: Vec<_> = assets.collect();
        let unproven = totals.iter().filter(|(_, total)| !total.unproven.is_zero());
        let sealed = Self {
            epoch: epoch(row),
            counted: full_time(row.read("opened_at")?),
            entry: context.entry(row.read("closed_entry")?),
            root: row.text("root"),
            uncovered: uncovered(&assets),
            unproven: unproven
                .map(|(asset, total)| full_amount(&context.tokens, total.unproven, *asset))
                .collect(),
        };
        Ok((sealed, assets))
    }
}

fn epoch(row: &Row) -> u64 {
    row.get("epoch").as_u64().unwrap_or_default()
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let rows = context.newest(&RESERVES, Filter::default(), MAX_ROWS).await?;
    let remarks = context.newest(&RESERVE_REMARKS, Filter::default(), MAX_ROWS).await?;
    let sealed = rows.iter().find(|row| row.text("state") == SEALED);
    let (sealed, assets) = match sealed.map(|row| Sealed::new(&context, row)).transpose()? {
        Some((sealed, assets)) => (Some(sealed), assets),
        None => (None, Vec::new()),
    };
    let open = rows.iter().find(|row| ["open", "committed"].contains(&row.text("state")));
    let open = open.map(|row| Open {
        epoch: epoch(row),
        waiting: row.text("waiting"),
        unproven: row.get("unproven").as_u64().unwrap_or_default(),
    });
    let proofs = rows.iter().map(|row| proof(&context, row, &remarks));
    let page = Reserves { sealed, assets, open, proofs: proofs.collect::<Result<_, _>>()? };
    Ok(context.page("Proof of reserves", &page))
}

fn proof(context: &PageContext, row: &Row, remarks: &[Row]) -> Result<Proof, Failure> {
    let own_remarks = remarks.iter().filter(|remark| epoch(remark) == epoch(row));
    let remarks = own_remarks.map(|remark| RemarkLine {
        remark: match remark.text("remark") {
            "disputed" => state_as(Tone::Held, "Disputed"),
            "confirmed" => state_as(Tone::Paid, "Confirmed"),
            _ => state_as(Tone::Paid, "Delivered to clients"),
        },
        person: context.person(remark.text("remarked_by")),
        reason: remark.text("reason").to_owned(),
        entry: context.entry(remark.position()),
    });
    Ok(Proof {
        epoch: epoch(row),
        counted: time(row.read("opened_at")?, context.now),
        state: if row.text("state") == SEALED {
            // Being published doesn't mean that it is good.
            match Sealed::new(context, row)?.0.uncovered.as_str() {
                "" => state_as(Tone::Paid, "Covered"),
                assets => state_as(Tone::Stopped, &format!("Not covered: {assets}")),
            }
        } else {
            state(row.text("state"))
        },
        remarks: remarks.collect(),
        reason: row.text("reason").to_owned(),
    })
}
