//! `/`: whether clients' assets are covered, and what waits for whom.

use std::{cmp::Ordering, collections::BTreeSet};

use askama::Template;
use serde::Deserialize;
use strongroom_api::{application::views::TrialBalance, failure::Failure, rest::Problem};
use strongroom_domain::{Amount, Asset};
use strongroom_projections::{FREEZES, Filter};

use crate::{
    approvals::proposals,
    chart::chart,
    escape::Markup,
    format::{amount, state, thousandths},
    frame::{Page, PageContext},
    limits::limits,
    queue::{Freeze, freeze},
    withdrawals::in_progress,
};

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview<'a> {
    /// The assets of which less is held than owed.
    uncovered: String,
    mine: Option<Markup>,
    states: Vec<StateCount>,
    freezes: Vec<Freeze<'a>>,
    assets: Vec<AssetLine>,
    chart: Option<Markup>,
    limits: Option<Markup>,
}

/// The parameters of the page's URL.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ChartQuery {
    /// The asset whose chart is shown.
    asset: Option<Asset>,
}

struct StateCount {
    name: &'static str,
    state: Markup,
    count: usize,
    is_more: bool,
}

/// A line of `assets.html`.
pub(super) struct AssetLine {
    pub(super) asset: Asset,
    /// Whether all debits equal all credits. If not, the books are wrong.
    pub(super) is_balanced: bool,
    pub(super) held: Markup,
    /// What `held` is worth now. `None` for what was held at another time.
    pub(super) worth: Option<Markup>,
    /// Which part of it is in cold and in warm wallets.
    pub(super) colder: String,
    /// How `held` compares with `owed`.
    pub(super) sign: &'static str,
    pub(super) owed: Markup,
}

impl AssetLine {
    pub(super) fn new(context: &PageContext, asset: Asset, held: Amount, owed: Amount) -> Self {
        Self {
            asset,
            is_balanced: true,
            held: amount(&context.tokens, held, asset),
            worth: None,
            colder: String::new(),
            sign: match held.cmp(&owed) {
                Ordering::Less => "<",
                Ordering::Equal => "=",
                Ordering::Greater => ">",
            },
            owed: amount(&context.tokens, owed, asset),
        }
    }
}

/// The assets of which less is held than owed.
pub(super) fn uncovered(assets: &[AssetLine]) -> String {
    let uncovered = assets.iter().filter(|line| line.sign == "<").map(|line| line.asset.symbol());
    uncovered.collect::<Vec<_>>().join(", ")
}

/// The most freezes that are shown.
const FREEZES_SHOWN: u32 = 5;

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let in_force = Filter::equals("state", "in-force");
    let freezes = context.newest(&FREEZES, in_force, FREEZES_SHOWN).await?;
    let states = in_progress(&context).await?.into_iter().map(|group| StateCount {
        name: group.name,
        state: state(group.name),
        count: group.withdrawals(),
        is_more: group.is_more,
    });
    let assets = assets(&context).await?;
    let ChartQuery { asset } = context.query()?;
    // Items count with their collection.
    let charted: BTreeSet<_> = assets.iter().map(|line| line.asset.without_item()).collect();
    let chart = chart(&context, asset, charted.into_iter().collect()).await?;
    let page = Overview {
        uncovered: uncovered(&assets),
        mine: proposals(&context, &context.proposals_to_answer()),
        states: states.collect(),
        freezes: freezes.iter().map(|row| freeze(row, context.now)).collect(),
        assets,
        chart,
        limits: limits(&context, None)?,
    };
    Ok(context.page("Custody", &page))
}

/// What wallets hold and what clients are owed now, according to the log.
pub(super) async fn assets(context: &PageContext) -> Result<Vec<AssetLine>, Failure> {
    let balances = context.application.balances().await?;
    balances.iter().map(|balance| asset_line(context, balance)).collect()
}

fn asset_line(context: &PageContext, balance: &TrialBalance) -> Result<AssetLine, Failure> {
    let damaged = || Failure::Corrupt(format!("the balance of {} is damaged", balance.asset));
    let read = |text: &str| text.parse::<Amount>().map_err(|_| damaged());
    let subtract = |more: &str, less: &str| {
        Ok::<_, Failure>(read(more)?.checked_sub(read(less)?).unwrap_or(Amount::ZERO))
    };
    let asset: Asset = balance.asset.parse().map_err(|_| damaged())?;
    let held = subtract(&balance.custody.debits, &balance.custody.credits)?;
    let owed = subtract(&balance.clients.credits, &balance.clients.debits)?;
    let mut colder = Vec::new();
    for (tier, part) in [("cold", &balance.cold), ("warm", &balance.warm)] {
        colder.extend(share(subtract(&part.debits, &part.credits)?, held, tier));
    }
    let line = AssetLine::new(context, asset, held, owed);
    Ok(AssetLine {
        is_balanced: balance.balanced,
        colder: colder.join(", "),
        worth: Some(context.worth(held, asset)),
        ..line
    })
}

/// Says which part of what is held is in wallets of a tier. Rounded down, because some institutions
/// must keep a certain part offline. `None` if nothing is there.
fn share(part: Amount, held: Amount, tier: &str) -> Option<String> {
    let percent = Amount::new(thousandths(part, held)).with_decimals(1);
    (!part.is_zero()).then(|| format!("{percent} % {tier}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_part_in_colder_wallets_is_never_rounded_up() {
        let share = |part, held| share(Amount::new(part), Amount::new(held), "cold");
        for (part, held, expected) in [
            (97_999, 100_000, Some("97.9 % cold")),
            (5, 5, Some("100.0 % cold")),
            (1, 1_001, Some("0.0 % cold")),
            (0, 5, None),
            (0, 0, None),
        ] {
            assert_eq!(share(part, held).as_deref(), expected, "{part} of {held}");
        }
    }
}
