//! The overview's table of hot wallets, with their balance thresholds and velocity limits.

use std::collections::BTreeMap;

use askama::Template;
use strongroom_api::{application::views::LimitUsed, failure::ApiError, op::Op};
use strongroom_domain::{
    Amount, Asset, TransferId, WalletId,
    freeze::FreezeScope,
    max_balance_of,
    policy::LimitPer,
    policy::{MaxBalance, format_amount},
    wallet::Tier,
};
use strongroom_projections::{WalletRow, WalletState};

use crate::{
    escape::{Markup, markup},
    format::{self, Tone, state_as, thousandths, with_commas},
    frame::PageContext,
    ledger::wallets::holdings,
    policy::limits::{NEARLY_FULL, quantity},
    transfers::move_funds::open_refill,
};

/// The most active wallets that are read, and the most lines that are shown.
const MAX_WALLETS: u32 = 100;
const MAX_LINES: usize = 12;

#[derive(Template)]
#[template(path = "hot-wallets.html")]
struct HotWallets<'a> {
    context: &'a PageContext,
    lines: Vec<HotBalance<'a>>,
    is_partial: bool,
}

/// One asset in one hot wallet.
struct HotBalance<'a> {
    row: &'a WalletRow,
    asset: Asset,
    balance: Amount,
    thresholds: Option<MaxBalance>,
    /// The fullest of the wallet's own velocity limits.
    limit: Option<LimitUse>,
    /// The open transfer that refills the wallet, if it is short or below its minimum.
    refill: Option<TransferId>,
    is_frozen: bool,
    is_halted: bool,
    /// Whether withdrawals of the asset wait for a refill.
    is_short: bool,
}

struct LimitUse {
    used: Markup,
    max: Markup,
    window: String,
    /// In thousandths.
    share: u128,
    /// Whether the real usage is higher, because some transfers have no price.
    is_incomplete: bool,
}

/// Renders the table, with the balances that need attention first. Returns `None` if there are no
/// hot wallets, or if the user may not read them.
pub(crate) async fn hot_wallets(context: &PageContext) -> Result<Option<Markup>, ApiError> {
    let rows: Vec<WalletRow> =
        context.readable(WalletRow::state.equals(WalletState::Active), MAX_WALLETS).await?;
    let mut limits = if context.may(Op::ReadLimits) {
        context.application.limits_used(None)?
    } else {
        Vec::new()
    };
    limits.retain(|limit| limit.per == LimitPer::Wallet);
    let mut lines = Vec::new();
    for row in rows.iter().filter(|row| row.tier == Tier::Hot) {
        let id = row.wallet;
        let native_asset = row.network.native_asset();
        let freezes = context.freezes(&[FreezeScope::Everything, FreezeScope::Wallet(id)]);
        let is_frozen = !freezes.is_empty();
        let is_halted = freezes.iter().any(|freeze| freeze.id.is_halt());
        // A wallet that has never received its native asset has no holding for it.
        let mut balances = BTreeMap::from([(native_asset, Amount::ZERO)]);
        balances.extend(holdings(row).into_iter().filter(|(asset, _)| asset.item().is_none()));
        for (asset, balance) in balances {
            let thresholds = context.state(|state| max_balance_of(state, id, asset).ok().flatten());
            let is_short = context
                .state(|state| state.awaiting_liquidity(id).any(|it| it.intent.asset == asset));
            let low = thresholds.filter(|thresholds| is_short || balance < thresholds.low);
            let refill = low
                .and_then(|low| context.state(|state| open_refill(state, low.colder, id, asset)));
            let limit = fullest_limit(context, &limits, id, asset);
            lines.push(HotBalance {
                row,
                asset,
                balance,
                thresholds,
                limit,
                refill,
                is_frozen,
                is_halted,
                is_short,
            });
        }
    }
    lines.sort_by_key(|line| (line.status().0 != Tone::Warning, line.balance.is_zero()));
    let is_partial = lines.len() > MAX_LINES || u32::try_from(rows.len()) == Ok(MAX_WALLETS);
    lines.truncate(MAX_LINES);
    Ok((!lines.is_empty()).then(|| markup(&HotWallets { context, lines, is_partial })))
}

/// Returns the wallet's velocity limit that is closest to being used up. It considers the limits in
/// this asset, in the reference currency and by count.
fn fullest_limit(
    context: &PageContext,
    limits: &[LimitUsed],
    wallet: WalletId,
    asset: Asset,
) -> Option<LimitUse> {
    let wallet = wallet.to_string();
    let own = limits.iter().filter(|limit| {
        limit.subject.as_ref() == Some(&wallet)
            && limit.unit.parse::<Asset>().ok().is_none_or(|limited| limited == asset)
    });
    let uses = own.map(|limit| LimitUse {
        used: quantity(&context.tokens, limit.used, &limit.unit),
        max: quantity(&context.tokens, limit.max, &limit.unit),
        window: format::duration(limit.window_s),
        share: thousandths(limit.used, limit.max),
        is_incomplete: limit.is_incomplete,
    });
    uses.max_by_key(|limit| limit.share)
}

impl HotBalance<'_> {
    fn status(&self) -> (Tone, &'static str) {
        match self.thresholds {
            _ if self.is_halted => (Tone::Stopped, "Halted"),
            _ if self.is_frozen => (Tone::Stopped, "Frozen"),
            _ if self.is_short => (Tone::Warning, "Withdrawals wait"),
            Some(thresholds) if self.balance < thresholds.low => (Tone::Warning, "Below minimum"),
            Some(thresholds) if self.balance > thresholds.max => (Tone::Warning, "Above maximum"),
            Some(_) => (Tone::Success, "In range"),
            None => (Tone::Success, "Active"),
        }
    }

    fn status_markup(&self) -> Markup {
        let (tone, word) = self.status();
        state_as(tone, word)
    }

    /// Formats the thresholds as `1 / 4 / 6 BTC`.
    fn range(&self, context: &PageContext) -> String {
        let Some(MaxBalance { low, keep, max, .. }) = self.thresholds else {
            return "Not set".to_owned();
        };
        let decimals = context.tokens.decimals(self.asset).unwrap_or(0);
        let number = |amount| with_commas(&format_amount(amount, decimals));
        format!(
            "{} / {} / {}",
            number(low),
            number(keep),
            format::amount_text(&context.tokens, max, self.asset)
        )
    }
}
