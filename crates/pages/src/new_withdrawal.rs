//! `/withdrawals/new`: the form for a withdrawal. It shows the policy's answer before anything is requested.

use askama::Template;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{application::RequestTransaction, failure::Failure, rest::Problem};
use strongroom_domain::{Amount, Asset, Network};
use strongroom_projections::{ACCOUNTS, Filter, Row, WALLETS};
use uuid::Uuid;

use crate::{
    escape::Markup,
    format::{address, amount, duration, full_amount, short_id, words},
    frame::{Page, PageContext},
    withdrawal::rules,
};

/// What the person has typed so far.
#[derive(Default, Deserialize)]
#[serde(default)]
struct FormValues {
    account: String,
    wallet: String,
    destination: String,
    amount: String,
    fee_cap: String,
    /// The idempotency key. It is in the URL, so going back and sending again does nothing twice.
    key: String,
}

#[derive(Template)]
#[template(path = "new-withdrawal.html")]
struct NewWithdrawal {
    form: FormValues,
    payer: Option<Payer>,
    preview: Option<Preview>,
    /// Why there is no preview.
    problem: Option<String>,
    /// The idempotency key for the next preview, if the person changes the form.
    key: Uuid,
}

/// The account that pays, and the wallets from which it can.
struct Payer {
    asset: Asset,
    available: Markup,
    symbol: String,
    fee_symbol: String,
    /// The wallets that can hold the asset.
    wallets: Vec<Choice>,
    /// Whether one of them can pay invoices.
    pays_invoices: bool,
}

struct Choice {
    id: String,
    name: String,
    is_chosen: bool,
}

struct Preview {
    /// Why the policy forbids the withdrawal.
    reason: Option<String>,
    approvals: u64,
    time_lock: String,
    rules: Option<Markup>,
    amount: Markup,
    destination: Markup,
    /// The estimate, if there is one.
    fee: Option<Markup>,
    fee_cap: Markup,
    /// The request, in JSON.
    body: String,
    key: String,
}

/// The most wallets that the form offers on each network.
const WALLETS_SHOWN: u32 = 100;

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let mut form: FormValues = context.query()?;
    if form.key.is_empty() {
        form.key = Uuid::now_v7().to_string();
    }
    let payer = if form.account.is_empty() { None } else { Some(payer(&context, &form).await?) };
    let is_complete = !form.destination.is_empty() && !form.amount.is_empty();
    let mut preview = None;
    let mut problem = None;
    if let Some(payer) = payer.as_ref().filter(|_| is_complete) {
        match preview_withdrawal(&context, &form, payer.asset).await {
            Ok(answer) => preview = Some(answer),
            Err(failure @ Failure::Corrupt(_)) => return Err(failure.into()),
            Err(failure) => problem = Some(failure.to_string()),
        }
    }
    let page = NewWithdrawal { form, payer, preview, problem, key: Uuid::now_v7() };
    Ok(context.page("New withdrawal", &page).narrow())
}

async fn payer(context: &PageContext, form: &FormValues) -> Result<Payer, Failure> {
    let account = context.application.row(&context.caller, &ACCOUNTS, &form.account).await?;
    let asset: Asset = account.read("asset")?;
    let mut wallets = Vec::new();
    let mut pays_invoices = false;
    for network in Network::ALL {
        if !network.holds(asset) {
            continue;
        }
        let network_wallets =
            context.newest(&WALLETS, Filter::equals("network", network), WALLETS_SHOWN).await?;
        pays_invoices |= network.has_own_node() && !network_wallets.is_empty();
        wallets.extend(network_wallets.iter().map(|row| choice(row, &form.wallet)));
    }
    Ok(Payer {
        asset,
        available: amount(&context.tokens, account.read("available")?, asset),
        symbol: asset.symbol(),
        fee_symbol: asset.network().symbol().to_owned(),
        wallets,
        pays_invoices,
    })
}

fn choice(wallet: &Row, chosen: &str) -> Choice {
    let id = wallet.text("wallet");
    let network = wallet.text("network");
    let name = match wallet.text("label") {
        "" => format!("{} wallet {}", words(wallet.text("tier")), short_id(id)),
        label => label.to_owned(),
    };
    Choice { id: id.to_owned(), name: format!("{name} on {network}"), is_chosen: id == chosen }
}

/// Asks the policy about the withdrawal, without recording anything.
async fn preview_withdrawal(
    context: &PageContext,
    form: &FormValues,
    asset: Asset,
) -> Result<Preview, Failure> {
    let fee_asset = asset.network().native_asset();
    let parse_amount = |text: &str, asset| {
        let decimals = context.tokens.decimals(asset).unwrap_or_default();
        units(text, decimals).ok_or_else(|| {
            let reason = format!(
                "`{text}` isn't an amount: write it like 1234.56, with at most {decimals} decimals"
            );
            Failure::Malformed(reason)
        })
    };
    let amount = parse_amount(&form.amount, asset)?;
    let fee_cap = Some(form.fee_cap.trim()).filter(|text| !text.is_empty());
    let fee_cap = fee_cap.map(|text| parse_amount(text, fee_asset)).transpose()?;
    let destination = form.destination.trim();
    let body = |fee_cap: Option<Amount>| {
        json!({
            "account": form.account, "wallet": form.wallet, "asset": asset, "amount": amount,
            "destination": destination, "fee_cap": fee_cap,
        })
    };
    let request: RequestTransaction = serde_json::from_value(body(fee_cap))
        .map_err(|error| Failure::Malformed(error.to_string()))?;
    let answer = context.application.preview_transfer(&context.caller, request).await?;
    let decision = answer.decision.unwrap_or_default();
    let quorums = decision.get("quorums").and_then(Value::as_array).into_iter().flatten();
    let approvals: u64 = quorums.filter_map(|quorum| quorum.get("approvals")?.as_u64()).sum();
    let time_lock = decision.get("delay_s").and_then(Value::as_u64).unwrap_or_default();
    Ok(Preview {
        reason: answer.reason,
        approvals,
        time_lock: if time_lock == 0 { "none".to_owned() } else { duration(time_lock) },
        rules: rules(&decision),
        amount: full_amount(&context.tokens, amount, asset),
        destination: address(destination),
        fee: answer.fee.map(|fee| full_amount(&context.tokens, fee, fee_asset)),
        fee_cap: full_amount(&context.tokens, answer.fee_cap, fee_asset),
        // The request names the cap that the person has read, even if fees change meanwhile.
        body: body(Some(answer.fee_cap)).to_string(),
        key: form.key.clone(),
    })
}

/// Reads `1234.56` as an amount of the smallest unit. `None` if it has more decimals than the asset.
fn units(text: &str, decimals: u8) -> Option<Amount> {
    let text = text.trim();
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let places = usize::from(decimals);
    let digits = format!("{whole}{fraction:0<places$}");
    let is_number = !whole.is_empty() && digits.chars().all(|digit| digit.is_ascii_digit());
    let units = digits.parse().ok().filter(|_| is_number && fraction.len() <= places);
    units.map(Amount::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_read_exactly_or_not_at_all() {
        for (text, decimals, expected) in [
            ("1234.56", 8, Some(123_456_000_000)),
            (" 0.00000001 ", 8, Some(1)),
            ("7", 0, Some(7)),
            ("1.", 2, Some(100)),
            ("0.000000001", 8, None),
            ("1,5", 8, None),
            ("-1", 8, None),
            ("+1", 8, None),
            ("1e3", 8, None),
            (".5", 8, None),
            ("", 8, None),
            ("1.2.3", 8, None),
            ("999999999999999999999999999999999999999", 18, None),
        ] {
            assert_eq!(units(text, decimals), expected.map(Amount::new), "{text}");
        }
    }
}
