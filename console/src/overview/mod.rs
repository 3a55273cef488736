//! `/`: the overview of holdings, their coverage of client liabilities, and pending work.

pub(super) mod asset_coverage;
pub(super) mod figures;
pub(super) mod hot_wallets;
pub(super) mod trends;

use axum::response::{IntoResponse as _, Redirect, Response};
use std::cmp::{Ordering, Reverse};
use strongroom_domain::governance::Role;

use askama::Template;
use strongroom_api::{application::views::TrialBalance, failure::ApiError, op::Op, rest::Problem};
use strongroom_domain::{
    Amount, Asset, State, freeze::FreezeScope, labels::LabelTarget, reserves::Total,
};
use strongroom_projections::{
    DepositRow, DepositState, FreezeRow, FreezeState, TransferRow, TransferState,
};

use crate::{
    assurance::coverage::coverage_sentence,
    escape::{Markup, markup},
    format::{self, Tone, joined, link, plain, state_as, thousandths, value},
    frame::PageContext,
    ledger::{deposits::is_held, liquidity::waiting_sentence},
    overview::{
        asset_coverage::AssetCoverage,
        figures::{Figure, coverage_percent},
        hot_wallets::hot_wallets,
        trends::trends,
    },
    policy::limits::limits,
    transfers::withdrawals::{
        InState, awaits_my_vote, destination_name, in_progress, is_withdrawal, stopping_freeze,
        transfer_state,
    },
};

/// The most deposits and freezes that are counted.
const MAX_COUNTED: u32 = 500;
/// With this many open approval requests, [`PageContext`] may not have loaded them all.
const MAX_PROPOSALS: usize = 100;
/// The most withdrawals that are listed.
const MAX_WITHDRAWALS: usize = 5;

/// The stages of a withdrawal: the title, the state to which it links, and any further states.
const STAGES: [(&str, TransferState, &[TransferState]); 5] = [
    ("Pending screening", TransferState::PendingScreening, &[]),
    ("Pending approval", TransferState::PendingApproval, &[]),
    ("Approved", TransferState::Approved, &[]),
    ("Signing", TransferState::Signing, &[]),
    ("Broadcast", TransferState::Broadcast, &[TransferState::Signed]),
];

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview<'a> {
    context: &'a PageContext,
    /// The sentence that states whether client assets are covered.
    coverage: Markup,
    /// The sentence about freezes. Empty if there are none.
    frozen: String,
    /// The sentence about withdrawals that wait for a refill, if there are any.
    waiting: Option<String>,
    /// Whether a proof of reserves only waits for this user to seal it.
    can_seal: bool,
    /// Empty once all steps are done, or after the first deposit.
    first_steps: Vec<FirstStep>,
    figures: [Figure; 4],
    has_assets: bool,
    trends: Option<Markup>,
    asset_coverage: Markup,
    hot_wallets: Option<Markup>,
    /// The deposits that screening hasn't released yet. Empty if there are none.
    screened_deposits: String,
    stages: Vec<StageCount>,
    withdrawals: Vec<&'a TransferRow>,
    limits: Option<Markup>,
}

struct FirstStep {
    title: &'static str,
    text: &'static str,
    tone: Tone,
    /// The page for this step. Set only for the next step, and only if the user may take it.
    path: Option<&'static str>,
}

struct StageCount {
    title: &'static str,
    state: TransferState,
    count: usize,
    is_more: bool,
}

pub(super) async fn page(context: PageContext) -> Result<Response, Problem> {
    // A regulator has no part in daily operations.
    let roles = &context.caller.roles;
    let only_reads = roles.iter().all(|role| matches!(role, Role::Regulator | Role::Viewer));
    if only_reads && roles.contains(&Role::Regulator) {
        return Ok(Redirect::to("/holdings").into_response());
    }
    let totals = asset_totals(&context).await?;
    let in_force = FreezeRow::state.equals(FreezeState::InForce);
    let freezes = context.readable(in_force, MAX_COUNTED).await?;
    let states = in_progress(&context).await?;
    let asset_coverage = AssetCoverage::new(&context, &totals);
    let page = Overview {
        context: &context,
        coverage: coverage_sentence(&context, &totals),
        frozen: frozen_sentence(&context, &freezes),
        waiting: waiting_sentence(&context),
        can_seal: context.may(Op::SealReserves)
            && context.state(|state| {
                state
                    .reserves
                    .open()
                    .is_some_and(|open| !open.trees.is_empty() && open.unproven() == 0)
            }),
        first_steps: if totals.is_empty() { first_steps(&context) } else { Vec::new() },
        figures: [
            value_figure(&context, "Client assets", "Owed to clients", &totals, |total| total.owed),
            value_figure(&context, "Own funds", "In house accounts", &totals, |total| total.house),
            asset_coverage.figure(),
            approvals_figure(&context),
        ],
        has_assets: !totals.is_empty(),
        trends: trends(&context).await?,
        asset_coverage: markup(&asset_coverage),
        hot_wallets: hot_wallets(&context).await?,
        screened_deposits: screened_deposits(&context).await?,
        stages: stage_counts(&states),
        withdrawals: newest_withdrawals(&states),
        limits: limits(&context, None)?,
    };
    Ok(context.page("Overview", &page)?.into_response())
}

/// Lists what a new institution must do before clients can use it. Empty if all of it is done.
fn first_steps(context: &PageContext) -> Vec<FirstStep> {
    let are_done = context.state(|state| {
        let governance = state.governance.in_force();
        let has_destination =
            governance.is_ok_and(|governance| !governance.policy.destinations.is_empty());
        let has_client = state.account_holders.len() > state.house_clients.len();
        [!state.wallets.is_empty(), has_client, has_destination]
    });
    let Some(next) = are_done.iter().position(|is_done| !is_done) else { return Vec::new() };
    let mut steps = Vec::new();
    for (index, (wording, is_done)) in FIRST_STEPS.into_iter().zip(are_done).enumerate() {
        let (title, text, path, operation) = wording;
        let tone = match (is_done, index == next) {
            (true, _) => Tone::Success,
            (false, true) => Tone::InProgress,
            (false, false) => Tone::Waiting,
        };
        let path = (index == next && context.may(operation)).then_some(path);
        steps.push(FirstStep { title, text, tone, path });
    }
    steps
}

/// The title and text of each step, its page, and the operation that it needs.
const FIRST_STEPS: [(&str, &str, &str, Op); 3] = [
    (
        "Create a wallet",
        "Signers make its key together, after a quorum has approved it.",
        "/wallets/new",
        Op::CreateWallet,
    ),
    ("Add a client", "The client gets an address for deposits.", "/clients/new", Op::OpenAccount),
    (
        "Name the first destination",
        "A quorum agrees on the addresses to which withdrawals may go.",
        "/destinations",
        Op::ProposePolicyChange,
    ),
];

// ---- The headline numbers ----

/// Shows the value of `part` in the assets that have a price, or else the number of assets.
fn value_figure(
    context: &PageContext,
    title: &'static str,
    meaning: &str,
    totals: &[AssetTotals],
    part: fn(&AssetTotals) -> Amount,
) -> Figure {
    let nonzero: Vec<_> = totals.iter().filter(|total| !part(total).is_zero()).collect();
    let values = nonzero.iter().filter_map(|total| context.valuation(part(total), total.asset));
    let values: Vec<_> = values.collect();
    let (number, unit, caveat) = match (values.len(), nonzero.len() - values.len()) {
        (0, 0) => ("0".to_owned(), context.currency.as_str(), String::new()),
        (0, 1) => ("1".to_owned(), "asset", ". No current price".to_owned()),
        (0, assets) => (assets.to_string(), "assets", ". No current prices".to_owned()),
        (_, unpriced) => {
            let sum = values.into_iter().fold(Amount::ZERO, Amount::saturating_add);
            let caveat = (unpriced > 0).then(|| format!(". Excludes {unpriced} without a price"));
            (value(sum), context.currency.as_str(), caveat.unwrap_or_default())
        }
    };
    Figure {
        unit: unit.to_owned(),
        ..Figure::new(title, number, plain(&format!("{meaning}{caveat}")))
    }
}

fn approvals_figure(context: &PageContext) -> Figure {
    const TITLE: &str = "Pending approvals";
    if !context.may(Op::ReadProposals) {
        return Figure::new(TITLE, "–", plain("Your role can’t read approval requests"));
    }
    let mine = context.proposals_awaiting_vote();
    let note = match mine.iter().min_by_key(|proposal| proposal.position) {
        Some(oldest) => joined(&[
            link("/approvals", &format!("{} for you to approve", context.awaiting_vote.len())),
            plain(", oldest "),
            context.ago(oldest.opened_at),
        ]),
        None if context.proposals.is_empty() => plain("No open requests"),
        None => link("/approvals", "Waiting for others"),
    };
    let open = context.proposals.len().max(context.awaiting_vote.len());
    let number = format!("{open}{}", if open >= MAX_PROPOSALS { "+" } else { "" });
    Figure { tone: (!mine.is_empty()).then_some(Tone::Waiting), ..Figure::new(TITLE, number, note) }
}

async fn screened_deposits(context: &PageContext) -> Result<String, ApiError> {
    let pending = DepositRow::state.equals(DepositState::PendingScreening);
    let rows = context.readable::<DepositRow>(pending, MAX_COUNTED).await?;
    let held = rows.iter().filter(|row| is_held(context, row)).count();
    let more = if u32::try_from(rows.len()) == Ok(MAX_COUNTED) { "+" } else { "" };
    Ok(match (rows.len(), held) {
        (0, _) => String::new(),
        (all, 0) => format!("Deposits pending screening: {all}{more}"),
        (all, held) => format!(
            "Deposits pending screening: {all}{more}, of which held for review: {held}{more}"
        ),
    })
}

// ---- Freezes and withdrawals ----

fn frozen_sentence(context: &PageContext, freezes: &[FreezeRow]) -> String {
    let scopes: Vec<FreezeScope> = freezes.iter().map(|row| row.scope.clone()).collect();
    let label = match scopes.as_slice() {
        _ if freezes.is_empty() => return String::new(),
        _ if scopes.contains(&FreezeScope::Everything) => {
            return "All withdrawals are frozen.".to_owned();
        }
        [FreezeScope::Wallet(wallet)] => context.label(LabelTarget::Wallet(*wallet)),
        [FreezeScope::Client(client)] => context.label(LabelTarget::Client(*client)),
        _ => None,
    };
    label.map_or_else(
        || "Some withdrawals are frozen.".to_owned(),
        |label| format!("{label} is frozen."),
    )
}

fn stage_counts(states: &[InState]) -> Vec<StageCount> {
    let mut counts = Vec::new();
    for (title, state, further) in STAGES {
        let included: Vec<_> =
            states.iter().filter(|it| it.state == state || further.contains(&it.state)).collect();
        counts.push(StageCount {
            title,
            state,
            count: included.iter().copied().map(InState::withdrawals).sum(),
            is_more: included.iter().any(|state| state.is_more),
        });
    }
    counts
}

/// Returns the newest withdrawals in progress, excluding internal transfers.
fn newest_withdrawals(states: &[InState]) -> Vec<&TransferRow> {
    let mut rows: Vec<&TransferRow> = states.iter().flat_map(|state| &state.rows).collect();
    rows.retain(|row| is_withdrawal(row));
    rows.sort_by_key(|row| Reverse(row.position));
    rows.truncate(MAX_WITHDRAWALS);
    rows
}

fn open_state(context: &PageContext, row: &TransferRow) -> Markup {
    if awaits_my_vote(context, row) && stopping_freeze(context, row).is_none() {
        state_as(Tone::Waiting, "Waits for you")
    } else {
        transfer_state(context, row)
    }
}

// ---- What is held and owed ----

/// The totals of one asset, according to the log.
pub(super) struct AssetTotals {
    pub(super) asset: Asset,
    pub(super) held: Amount,
    /// The parts of `held` that are in cold and in warm wallets.
    pub(super) cold: Amount,
    warm: Amount,
    pub(super) owed: Amount,
    /// The institution's own funds, which are not a part of `owed`.
    pub(super) house: Amount,
    /// How much less single pools hold than their clients are owed, whatever `held` is.
    pub(super) pool_shortfall: Amount,
    /// Whether all debits equal all credits. If not, the books are wrong.
    pub(super) is_balanced: bool,
}

impl AssetTotals {
    fn read(balance: &TrialBalance) -> Result<Self, ApiError> {
        let corrupt = || ApiError::Corrupt(format!("the balance of {} is corrupt", balance.asset));
        let read = |text: &str| text.parse::<Amount>().map_err(|_| corrupt());
        let subtract = |more: &str, less: &str| {
            Ok::<_, ApiError>(read(more)?.checked_sub(read(less)?).unwrap_or(Amount::ZERO))
        };
        Ok(Self {
            asset: balance.asset.parse().map_err(|_| corrupt())?,
            held: subtract(&balance.custody.debits, &balance.custody.credits)?,
            cold: subtract(&balance.cold.debits, &balance.cold.credits)?,
            warm: subtract(&balance.warm.debits, &balance.warm.credits)?,
            owed: subtract(&balance.clients.credits, &balance.clients.debits)?,
            house: subtract(&balance.house.credits, &balance.house.debits)?,
            pool_shortfall: Amount::ZERO,
            is_balanced: balance.balanced,
        })
    }

    /// Converts the totals in a proof of reserves, which has no breakdown by tier.
    pub(super) const fn proven(asset: Asset, total: &Total) -> Self {
        let Total { held, owed, house, pool_shortfall, .. } = *total;
        Self { held, owed, house, pool_shortfall, ..Self::zero(asset) }
    }

    /// Returns whether wallets hold what clients are owed, overall and in each pool.
    pub(super) fn is_covered(&self) -> bool {
        self.held >= self.owed && self.pool_shortfall.is_zero()
    }

    /// Formats `held` as a percentage of `owed`, rounded down. Returns `None` if clients are owed
    /// nothing.
    pub(super) fn coverage(&self) -> Option<String> {
        coverage_percent(self.held, self.owed)
    }

    /// Returns the operator that compares `held` with `owed`.
    pub(super) fn sign(&self) -> &'static str {
        match self.held.cmp(&self.owed) {
            Ordering::Less => "<",
            Ordering::Equal => "=",
            Ordering::Greater => ">",
        }
    }

    /// Creates the totals of an asset without postings.
    pub(super) const fn zero(asset: Asset) -> Self {
        let zero = Amount::ZERO;
        Self {
            asset,
            held: zero,
            cold: zero,
            warm: zero,
            owed: zero,
            house: zero,
            pool_shortfall: zero,
            is_balanced: true,
        }
    }

    /// Adds the totals of an NFT to those of its collection.
    pub(super) const fn add(&mut self, item: &Self) {
        self.held = self.held.saturating_add(item.held);
        self.cold = self.cold.saturating_add(item.cold);
        self.warm = self.warm.saturating_add(item.warm);
        self.owed = self.owed.saturating_add(item.owed);
        self.house = self.house.saturating_add(item.house);
        self.pool_shortfall = self.pool_shortfall.saturating_add(item.pool_shortfall);
        self.is_balanced &= item.is_balanced;
    }

    /// Describes the percentages in cold and warm wallets.
    pub(super) fn colder(&self) -> String {
        let shares = [share(self.cold, self.held, "cold"), share(self.warm, self.held, "warm")];
        shares.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }
}

pub(super) async fn asset_totals(context: &PageContext) -> Result<Vec<AssetTotals>, ApiError> {
    let balances = context.application.balances().await?;
    let mut totals = balances.iter().map(AssetTotals::read).collect::<Result<Vec<_>, _>>()?;
    if context.state(State::uses_pools) {
        for status in context.application.pools().iter().filter(|it| !it.shortfall().is_zero()) {
            if let Some(total) = totals.iter_mut().find(|total| total.asset == status.asset) {
                total.pool_shortfall = total.pool_shortfall.saturating_add(status.shortfall());
            }
        }
    }
    Ok(totals)
}

/// Lists the assets of which less is held than owed, overall or in a pool.
pub(super) fn uncovered(assets: &[AssetTotals]) -> String {
    let uncovered =
        assets.iter().filter(|total| !total.is_covered()).map(|total| total.asset.symbol());
    uncovered.collect::<Vec<_>>().join(", ")
}

/// Formats the percentage of the holdings that is in one tier, or returns `None` if the tier is
/// empty. Rounds down, because some institutions must keep a minimum percentage offline.
fn share(part: Amount, held: Amount, tier: &str) -> Option<String> {
    let percent = Amount::new(thousandths(part, held)).with_decimals(1);
    (!part.is_zero()).then(|| format!("{percent} % {tier}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coverage_can_exceed_100_percent_and_is_never_rounded_up() {
        let asset = "bitcoin/btc".parse().unwrap();
        for (held, owed, expected) in [
            (1_053, 1_000, Some("105.3 %")),
            (99_999, 100_000, Some("99.9 %")),
            (u128::MAX, u128::MAX / 4 * 3, Some("133.3 %")),
            (5, 0, None),
        ] {
            let total =
                Total { held: Amount::new(held), owed: Amount::new(owed), ..Total::default() };
            assert_eq!(AssetTotals::proven(asset, &total).coverage().as_deref(), expected);
        }
    }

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
