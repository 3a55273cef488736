//! `/`: how much is held, whether it covers what clients are owed, and what waits for whom.

use std::{
    cmp::{Ordering, Reverse},
    collections::BTreeSet,
};

use askama::Template;
use strongroom_api::{application::views::TrialBalance, failure::Failure, rest::Problem};
use strongroom_domain::{Amount, Asset, Timestamp, freeze::FreezeScope, labels::Labelled};
use strongroom_projections::{DEPOSITS, FREEZES, Filter, Row};

use crate::{
    chart::chart,
    deposits::is_held,
    escape::{Markup, markup},
    format::{
        Figure, Tone, ago, asset_name, figures, full_amount, link, list_amount, name, plain,
        state_as, thousandths, time, value,
    },
    frame::{Page, PageContext},
    limits::limits,
    withdrawals::{InState, destination_name, in_progress, stopping_freeze, transfer_state},
};

/// The most deposits and freezes that are counted. At this number the page adds a `+`.
const MAX_COUNTED: u32 = 500;
/// The most withdrawals that are listed.
const MAX_WITHDRAWALS: usize = 5;

/// The stages of a withdrawal, and their states. A stage links to the first of them.
const STAGES: [(&str, &[&str]); 5] = [
    ("Checks", &["checking"]),
    ("To approve", &["awaiting-approval"]),
    ("Time lock", &["approved"]),
    ("Signing", &["signing"]),
    ("Sent", &["broadcast", "signed"]),
];

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview {
    /// The assets of which less is held than owed.
    uncovered: String,
    /// Whether debits equal credits in each asset.
    is_balanced: bool,
    /// The sentence about freezes. Empty if there are none.
    frozen: String,
    can_request: bool,
    /// Empty once all are done, or something was deposited.
    first_steps: Vec<FirstStep>,
    figures: Markup,
    currency: String,
    assets: Vec<HeldLine>,
    chart: Option<Markup>,
    stages: Vec<StageCount>,
    withdrawals: Vec<OpenWithdrawal>,
    limits: Option<Markup>,
}

struct FirstStep {
    title: &'static str,
    text: &'static str,
    tone: Tone,
    /// The page that does it. Only the next step has one, and only for people who may take it.
    path: Option<&'static str>,
}

struct HeldLine {
    asset: String,
    held: Markup,
    value: String,
    /// In thousandths of the value of all assets that have a price.
    share: Option<u128>,
    colder: String,
    is_balanced: bool,
    /// Exactly how much less is held than owed.
    missing: Option<Markup>,
}

struct StageCount {
    title: &'static str,
    state: &'static str,
    count: usize,
    is_more: bool,
}

struct OpenWithdrawal {
    id: String,
    client: Markup,
    destination: Markup,
    amount: Markup,
    state: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let totals = asset_totals(&context).await?;
    let freezes = freezes_in_force(&context).await?;
    let states = in_progress(&context).await?;
    let withdrawals = newest_withdrawals(&context, &states)?;
    // Items count with their collection.
    let charted: BTreeSet<_> = totals.iter().map(|total| total.asset.without_item()).collect();
    let chart = chart(&context, &charted).await?;
    let deposits = deposits_figure(&context).await?;
    let lines: Vec<_> = totals.iter().map(|total| asset_line(&context, total)).collect();
    let page = Overview {
        uncovered: uncovered(&lines),
        is_balanced: totals.iter().all(|total| total.is_balanced),
        frozen: frozen_sentence(&freezes),
        can_request: context.may("request-transfer"),
        first_steps: if totals.is_empty() { first_steps(&context) } else { Vec::new() },
        figures: figures(&[
            held_figure(&context, &totals),
            approvals_figure(&context)?,
            deposits,
            freezes_figure(&context, &freezes),
        ]),
        currency: context.currency(),
        assets: held_lines(&context, &totals),
        chart,
        stages: stage_counts(&states),
        withdrawals,
        limits: limits(&context, None)?,
    };
    Ok(context.page("Overview", &page))
}

/// Lists what a new institution must do before clients can use it. Empty if all of it is done.
fn first_steps(context: &PageContext) -> Vec<FirstStep> {
    let are_done = context.application.bus().read(|state| {
        let charter = state.charter.in_force();
        let has_destination = charter.is_ok_and(|charter| !charter.policy.destinations.is_empty());
        [!state.wallets.is_empty(), !state.account_holders.is_empty(), has_destination]
    });
    let Some(next) = are_done.iter().position(|is_done| !is_done) else { return Vec::new() };
    let mut steps = Vec::new();
    for (index, (wording, is_done)) in FIRST_STEPS.into_iter().zip(are_done).enumerate() {
        let [title, text, path, operation] = wording;
        let tone = match (is_done, index == next) {
            (true, _) => Tone::Paid,
            (false, true) => Tone::Going,
            (false, false) => Tone::Waits,
        };
        let path = (index == next && context.may(operation)).then_some(path);
        steps.push(FirstStep { title, text, tone, path });
    }
    steps
}

/// The title and text of each step, its page, and the operation that it needs.
const FIRST_STEPS: [[&str; 4]; 3] = [
    [
        "Create a wallet",
        "Signers make its key together, after a quorum has approved it.",
        "/wallets/new",
        "request-key",
    ],
    ["Add a client", "The client gets an address for deposits.", "/clients/new", "open-account"],
    [
        "Name the first destination",
        "A quorum agrees on the addresses to which withdrawals may go.",
        "/destinations",
        "propose-policy-change",
    ],
];

// ---- The four numbers ----

#[derive(Template)]
#[template(ext = "html", source = "{{ start }}{{ words }}{{ end }}")]
struct FigureNote<'a> {
    start: Markup,
    words: &'a str,
    end: Markup,
}

fn note(start: Markup, words: &str, end: Markup) -> Markup {
    markup(&FigureNote { start, words, end })
}

fn counted(title: &str, count: usize, tone: Tone, note: Markup) -> Figure {
    let tone = (count > 0).then_some(tone);
    Figure { title: title.to_owned(), tone, number: count.to_string(), unit: String::new(), note }
}

/// The value of the assets that have a price. `None` if none has.
fn priced_value(context: &PageContext, totals: &[AssetTotals]) -> Option<Amount> {
    let mut values = totals.iter().filter_map(|total| context.valuation(total.held, total.asset));
    let first = values.next()?;
    values.try_fold(first, Amount::checked_add)
}

fn held_figure(context: &PageContext, totals: &[AssetTotals]) -> Figure {
    let coverage = if totals.iter().any(|total| total.held < total.owed) {
        "Wallets hold less than is owed."
    } else if totals.iter().all(|total| total.held == total.owed) {
        "Wallets hold exactly what is owed."
    } else {
        "Wallets hold more than is owed."
    };
    let held: Vec<_> = totals.iter().filter(|total| !total.held.is_zero()).collect();
    let unpriced = held.iter().filter(|total| context.valuation(total.held, total.asset).is_none());
    let unpriced = unpriced.count();
    let held_value = priced_value(context, totals).filter(|_| unpriced < held.len());
    let prices = match (held_value, unpriced) {
        (_, 0) => String::new(),
        (None, _) => " There is no sum without current prices.".to_owned(),
        (Some(_), _) => format!(" Assets without a price, and so not in the sum: {unpriced}."),
    };
    let assets_unit = if held.len() == 1 { "asset" } else { "assets" };
    Figure {
        title: "Held for clients".to_owned(),
        tone: None,
        number: held_value.map_or_else(|| held.len().to_string(), value),
        unit: held_value.map_or_else(|| assets_unit.to_owned(), |_| context.currency()),
        note: plain(&format!("{coverage}{prices}")),
    }
}

fn approvals_figure(context: &PageContext) -> Result<Figure, Failure> {
    let proposals = context.proposals_to_answer();
    let note = match proposals.iter().min_by_key(|proposal| proposal.position()) {
        Some(oldest) => {
            let opened = ago(oldest.read("opened_at")?, context.now);
            note(link("/approvals", "Answer them"), ", oldest ", opened)
        }
        None => plain("Nothing waits for you."),
    };
    Ok(counted("For you to approve", context.to_answer.len(), Tone::Waits, note))
}

async fn deposits_figure(context: &PageContext) -> Result<Figure, Failure> {
    let rows = context.newest(&DEPOSITS, Filter::equals("state", "checking"), MAX_COUNTED).await?;
    let held = rows.iter().filter(|row| is_held(context, row)).count();
    let path = "/deposits?state=checking";
    let note = match (held, rows.len()) {
        (_, 0) => plain("None is being checked."),
        (0, checked) => link(path, &format!("{checked} being checked")),
        _ => link(path, "Compliance decides"),
    };
    let mut figure = counted("Deposits held", held, Tone::Held, note);
    if u32::try_from(rows.len()) == Ok(MAX_COUNTED) {
        figure.number.push('+');
    }
    Ok(figure)
}

fn freezes_figure(context: &PageContext, freezes: &[FreezeInForce]) -> Figure {
    let note = freezes.first().map_or_else(
        || plain("Nothing is frozen."),
        |newest| note(link("/security", "See why"), ", since ", time(newest.since, context.now)),
    );
    let mut figure = counted("Frozen", freezes.len(), Tone::Stopped, note);
    if u32::try_from(freezes.len()) == Ok(MAX_COUNTED) {
        figure.number.push('+');
    }
    figure
}

// ---- Freezes and withdrawals ----

struct FreezeInForce {
    scope: FreezeScope,
    /// The label of the client or the wallet, if there is one.
    label: Option<String>,
    since: Timestamp,
}

/// Reads them, newest first. Empty if the person may not.
async fn freezes_in_force(context: &PageContext) -> Result<Vec<FreezeInForce>, Failure> {
    let mut freezes = Vec::new();
    if !context.may("read-freezes") {
        return Ok(freezes);
    }
    for row in context.newest(&FREEZES, Filter::equals("state", "in-force"), MAX_COUNTED).await? {
        let scope: FreezeScope = row.read("scope")?;
        let labelled = match &scope {
            FreezeScope::Wallet(wallet) => Some(Labelled::Wallet(*wallet)),
            FreezeScope::Client(client) => Some(Labelled::Client(*client)),
            FreezeScope::Destination { .. } | FreezeScope::Everything => None,
        };
        let bus = context.application.bus();
        let label = bus.read(|state| state.labels.of(labelled?).map(ToString::to_string));
        freezes.push(FreezeInForce { scope, label, since: row.read("set_at")? });
    }
    Ok(freezes)
}

fn frozen_sentence(freezes: &[FreezeInForce]) -> String {
    if freezes.iter().any(|freeze| freeze.scope == FreezeScope::Everything) {
        return "All withdrawals are frozen.".to_owned();
    }
    match freezes {
        [] => String::new(),
        [FreezeInForce { label: Some(label), .. }] => format!("{label} is frozen."),
        _ => "Some withdrawals are frozen.".to_owned(),
    }
}

fn stage_counts(states: &[InState]) -> Vec<StageCount> {
    let mut counts = Vec::new();
    for (title, names) in STAGES {
        let included: Vec<_> = states.iter().filter(|state| names.contains(&state.name)).collect();
        counts.push(StageCount {
            title,
            state: names.first().copied().unwrap_or_default(),
            count: included.iter().copied().map(InState::withdrawals).sum(),
            is_more: included.iter().any(|state| state.is_more),
        });
    }
    counts
}

/// Moves between our wallets are left out.
fn newest_withdrawals(
    context: &PageContext,
    states: &[InState],
) -> Result<Vec<OpenWithdrawal>, Failure> {
    let mut rows: Vec<&Row> = states.iter().flat_map(|state| &state.rows).collect();
    rows.retain(|row| !row.get("client").is_null());
    rows.sort_by_key(|row| Reverse(row.position()));
    rows.into_iter().take(MAX_WITHDRAWALS).map(|row| open_withdrawal(context, row)).collect()
}

fn open_withdrawal(context: &PageContext, row: &Row) -> Result<OpenWithdrawal, Failure> {
    Ok(OpenWithdrawal {
        id: row.text("transaction").to_owned(),
        client: name(row.text("client_label"), row.text("client")),
        destination: destination_name(row),
        amount: list_amount(&context.tokens, row.read("amount")?, row.read("asset")?),
        state: if context.waits_for_me(row) && stopping_freeze(context, row).is_none() {
            state_as(Tone::Waits, "Waits for you")
        } else {
            transfer_state(context, row)
        },
    })
}

// ---- What is held and owed ----

/// The sums of one asset, according to the log.
pub(super) struct AssetTotals {
    pub(super) asset: Asset,
    pub(super) held: Amount,
    /// The parts of `held` that are in cold and in warm wallets.
    pub(super) cold: Amount,
    warm: Amount,
    owed: Amount,
    is_balanced: bool,
}

impl AssetTotals {
    fn read(balance: &TrialBalance) -> Result<Self, Failure> {
        let damaged = || Failure::Corrupt(format!("the balance of {} is damaged", balance.asset));
        let read = |text: &str| text.parse::<Amount>().map_err(|_| damaged());
        let subtract = |more: &str, less: &str| {
            Ok::<_, Failure>(read(more)?.checked_sub(read(less)?).unwrap_or(Amount::ZERO))
        };
        Ok(Self {
            asset: balance.asset.parse().map_err(|_| damaged())?,
            held: subtract(&balance.custody.debits, &balance.custody.credits)?,
            cold: subtract(&balance.cold.debits, &balance.cold.credits)?,
            warm: subtract(&balance.warm.debits, &balance.warm.credits)?,
            owed: subtract(&balance.clients.credits, &balance.clients.debits)?,
            is_balanced: balance.balanced,
        })
    }

    fn colder(&self) -> String {
        let shares = [share(self.cold, self.held, "cold"), share(self.warm, self.held, "warm")];
        shares.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }
}

pub(super) async fn asset_totals(context: &PageContext) -> Result<Vec<AssetTotals>, Failure> {
    context.application.balances().await?.iter().map(AssetTotals::read).collect()
}

/// Puts what is wrong first, and then what is worth most.
fn held_lines(context: &PageContext, totals: &[AssetTotals]) -> Vec<HeldLine> {
    let whole = priced_value(context, totals);
    let line = |total: &AssetTotals| {
        let missing = total.owed.checked_sub(total.held).filter(|missing| !missing.is_zero());
        let part = context.valuation(total.held, total.asset);
        HeldLine {
            asset: asset_name(total.asset),
            held: list_amount(&context.tokens, total.held, total.asset),
            value: context.value(total.held, total.asset),
            share: part.zip(whole).map(|(part, whole)| thousandths(part, whole)),
            colder: total.colder(),
            is_balanced: total.is_balanced,
            missing: missing.map(|missing| full_amount(&context.tokens, missing, total.asset)),
        }
    };
    let mut lines: Vec<_> = totals.iter().map(line).collect();
    lines.sort_by_key(|line| (line.is_balanced && line.missing.is_none(), Reverse(line.share)));
    lines
}

/// A line of `assets.html`, which has exact amounts.
pub(super) struct AssetLine {
    pub(super) asset: Asset,
    /// Whether all debits equal all credits. If not, the books are wrong.
    pub(super) is_balanced: bool,
    pub(super) held: Markup,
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
            held: full_amount(&context.tokens, held, asset),
            colder: String::new(),
            sign: match held.cmp(&owed) {
                Ordering::Less => "<",
                Ordering::Equal => "=",
                Ordering::Greater => ">",
            },
            owed: full_amount(&context.tokens, owed, asset),
        }
    }

    pub(super) fn name(&self) -> String {
        asset_name(self.asset)
    }
}

/// The assets of which less is held than owed.
pub(super) fn uncovered(assets: &[AssetLine]) -> String {
    let uncovered = assets.iter().filter(|line| line.sign == "<").map(|line| line.asset.symbol());
    uncovered.collect::<Vec<_>>().join(", ")
}

/// What wallets hold and what clients are owed now, according to the log.
pub(super) async fn assets(context: &PageContext) -> Result<Vec<AssetLine>, Failure> {
    Ok(asset_totals(context).await?.iter().map(|total| asset_line(context, total)).collect())
}

fn asset_line(context: &PageContext, total: &AssetTotals) -> AssetLine {
    let line = AssetLine::new(context, total.asset, total.held, total.owed);
    AssetLine { is_balanced: total.is_balanced, colder: total.colder(), ..line }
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
