//! `/security/exposure`: the most that one compromised party can take, as a bar chart. The custody
//! report has the same tables.

use askama::Template;
use strongroom_api::{
    application::views::{ExposedAmount, ExposureFigure},
    failure::ApiError,
    op::Op,
    rest::Problem,
};
use strongroom_domain::UserId;

use crate::{
    escape::{Markup, markup},
    format::{asset_name, bound_text, capitalized, plain, short_id, thousandths},
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "exposure.html")]
struct ExposurePage {
    tables: Markup,
}

#[derive(Template)]
#[template(path = "exposure-tables.html")]
struct ExposureTables {
    tables: Vec<FigureTable>,
    advice: Vec<String>,
    caveats: Vec<String>,
    position: Markup,
}

struct FigureTable {
    title: &'static str,
    if_empty: &'static str,
    groups: Vec<AssetGroup>,
}

/// The figures of one asset.
struct AssetGroup {
    name: String,
    balance: String,
    lines: Vec<FigureLine>,
}

struct FigureLine {
    parties: Vec<String>,
    is_rubber_stamped: bool,
    at_once: Bar,
    per_day: Bar,
    terms: Vec<String>,
}

struct Bar {
    amount: String,
    /// Empty without a price.
    value: String,
    /// The share of the asset's balance, in thousandths.
    share: u128,
    /// That share in percent, rounded up.
    percent: u64,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    context.page("Exposure", &ExposurePage { tables: tables(&context)? })
}

/// Renders the current exposure, or nothing if the user may not read it.
pub(crate) fn tables(context: &PageContext) -> Result<Markup, ApiError> {
    if !context.may(Op::ReadExposure) {
        return Ok(plain(""));
    }
    let report = context.application.exposure()?;
    let tables = report.tables().map(|(title, figures, if_empty)| {
        let by_asset = figures.chunk_by(|figure, next| figure.asset == next.asset);
        let groups = by_asset.filter_map(|figures| AssetGroup::new(context, figures)).collect();
        FigureTable { title, if_empty, groups }
    });
    Ok(markup(&ExposureTables {
        tables: tables.into(),
        advice: report.advice(&|id| user_name(context, id)),
        caveats: report.caveats.clone(),
        position: context.entry(report.position),
    }))
}

/// Names a user or a service account. The report says which of the two it is.
fn user_name(context: &PageContext, id: UserId) -> String {
    context.names.get(&id).map_or_else(|| format!("…{}", short_id(id)), ToString::to_string)
}

impl AssetGroup {
    fn new(context: &PageContext, figures: &[ExposureFigure]) -> Option<Self> {
        let first = figures.first()?;
        let asset = first.asset;
        let bar = |exposed: &ExposedAmount| Bar {
            amount: bound_text(&context.tokens, exposed.amount, asset),
            value: exposed
                .rounded_value()
                .map_or_else(String::new, |value| context.with_currency(value)),
            share: thousandths(exposed.amount, first.balance),
            percent: (0..100)
                .find(|percent| {
                    exposed.amount.saturating_mul(100) <= first.balance.saturating_mul(*percent)
                })
                .unwrap_or(100),
        };
        let line = |figure: &ExposureFigure| FigureLine {
            parties: figure
                .party_names(&|id| user_name(context, id))
                .iter()
                .map(|name| capitalized(name))
                .collect(),
            is_rubber_stamped: figure.rubber_stamped,
            at_once: bar(&figure.at_once),
            per_day: bar(&figure.per_day),
            terms: figure.terms.iter().map(|term| capitalized(&term.summary(asset))).collect(),
        };
        Some(Self {
            name: asset_name(asset),
            balance: bound_text(&context.tokens, first.balance, asset),
            lines: figures.iter().map(line).collect(),
        })
    }
}
