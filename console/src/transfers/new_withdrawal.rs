//! `/withdrawals/new`: the withdrawal form. It previews the policy's decision before anything is
//! requested.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use serde::{Deserialize, Serialize};
use serde_json::json;
use strongroom_api::{failure::ApiError, op::Op, rest::Problem};
use strongroom_api_types::RequestTransaction;
use strongroom_domain::{
    Amount, Asset, ClientId, Network, Pool, Priority, UserId,
    account::AccountKind,
    call::{Call, CallParameter, Function},
    policy::{Destination, Quorum, format_amount},
};
use strongroom_projections::{
    AccountRow, AddressRow, ClientRow, Filter, RenderedDecision, TransferRow, TransferState,
    WalletRow, fold_for_search,
};
use uuid::Uuid;

use crate::{
    escape::Markup,
    format::{
        address, amount_text, asset_name, duration, full_amount, label, network_name, short_id,
    },
    frame::{Page, PageContext},
    list::{Choice, Named, datalist},
    transfers::{
        calls,
        withdrawal::{asset_and_value, rules},
    },
};

/// The most accounts of a client, and the most wallets on a network, that the form offers.
const MAX_OPTIONS: u32 = 100;
/// The number of the account's newest withdrawals whose destinations are offered first.
const RECENT_WITHDRAWALS: u32 = 30;

/// The values that the user has entered so far.
#[derive(Default, Deserialize)]
#[serde(default)]
struct FormValues {
    /// A name, part of a name, or an ID.
    client: String,
    account: String,
    wallet: String,
    /// One of the policy's destinations.
    destination: String,
    /// An address or an invoice that the user has typed instead.
    address: String,
    /// The full text of one of the destination's functions.
    function: String,
    amount: String,
    service_fee: String,
    max_fee: String,
    /// Not empty if the network fee comes out of the amount.
    subtract_fee: String,
    priority: Priority,
    external_id: String,
    /// The idempotency key. It is in the URL, so going back and resubmitting can't create a
    /// duplicate.
    key: String,
    /// The values of the function, each as `value-NAME`.
    #[serde(flatten)]
    values: BTreeMap<String, String>,
}

impl FormValues {
    /// Returns the external ID. The default derives from the idempotency key, so that resubmitting
    /// the form repeats the same order.
    fn external_id_or_default(&self) -> String {
        match (self.external_id.trim(), self.key.as_str()) {
            ("", "") => format!("console-{}", Uuid::now_v7()),
            ("", key) => format!("console-{key}"),
            (typed, _) => typed.to_owned(),
        }
    }

    fn value(&self, name: &str) -> &str {
        self.values.get(&format!("value-{name}")).map_or("", |value| value.trim())
    }
}

#[derive(Template)]
#[template(path = "new-withdrawal.html")]
struct NewWithdrawal {
    form: FormValues,
    clients: Markup,
    payer: Option<Payer>,
    preview: Option<Preview>,
    mistakes: FormMistakes,
    /// The idempotency key for the next preview, if the user changes the form.
    key: Uuid,
}

/// The validation errors that prevent a preview, by field. An empty string means no error.
#[derive(Default)]
struct FormMistakes {
    client: String,
    address: String,
    amount: String,
    service_fee: String,
    max_fee: String,
    request: String,
}

impl FormMistakes {
    fn first(&self) -> Option<&str> {
        let Self { client, address, amount, service_fee, max_fee, request } = self;
        let mistakes = [client, address, amount, service_fee, max_fee, request];
        mistakes.into_iter().map(String::as_str).find(|mistake| !mistake.is_empty())
    }
}

/// The paying account, and the choices that depend on it.
struct Payer {
    client: Markup,
    /// Whether the client has a freeze of its own.
    is_frozen: bool,
    /// Whether the account contains a held deposit.
    is_restricted: bool,
    asset: Asset,
    available: Amount,
    /// The highest service fee, if the policy allows one for this account.
    max_service_fee: Option<Markup>,
    accounts: Vec<Choice>,
    wallets: Vec<Choice>,
    /// The allowlisted destinations that the account has paid recently.
    used_destinations: Vec<Choice>,
    other_destinations: Vec<Choice>,
    /// The policy's destination that the user has chosen.
    destination: Option<Destination>,
}

impl Payer {
    /// Returns the functions of the chosen destination.
    fn functions(&self) -> &[Function] {
        self.destination.as_ref().map_or(&[], |destination| &destination.calls)
    }

    fn function(&self, form: &FormValues) -> Option<&Function> {
        self.functions().iter().find(|function| function.as_str() == form.function)
    }
}

/// What the policy requires of a withdrawal that hasn't been requested yet.
struct Preview {
    /// The reason why the policy forbids the withdrawal.
    reason: Option<String>,
    approvals: u64,
    /// The names of those who can approve, as far as the user may read them.
    approvers: String,
    time_lock: String,
    rules: Option<Markup>,
    amount: Markup,
    asset: String,
    destination: Markup,
    /// The function and the values of a call.
    call: Option<Markup>,
    service_fee: Option<Markup>,
    subtract_fee: bool,
    /// The estimated fee, if available.
    fee: Option<Markup>,
    max_fee: Markup,
    /// The request body, as JSON.
    body: String,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let mut form: FormValues = context.query()?;
    if form.key.is_empty() {
        form.key = Uuid::now_v7().to_string();
    }
    // A link may name only the account.
    if form.client.is_empty() && !form.account.is_empty() {
        form.client = context.row::<AccountRow>(&form.account).await?.client.to_string();
    }
    let clients = context.named::<ClientRow>().await?;
    if let Some(client) = clients.iter().find(|client| client.id == form.client) {
        form.client.clone_from(&client.name);
    }
    let mut mistakes = FormMistakes::default();
    let mut payer = None;
    let candidates = read_candidates(&context, &clients, form.client.trim()).await?;
    match find_client(&candidates, form.client.trim()) {
        Ok(Some(client)) => {
            payer = read_payer(&context, &mut form, client).await?;
            if payer.is_none() {
                "This client has no account yet.".clone_into(&mut mistakes.client);
            }
        }
        Ok(None) => {}
        Err(error) => error.hint().clone_into(&mut mistakes.client),
    }
    let preview = match &payer {
        Some(payer) => check_form(&context, &form, payer, &mut mistakes).await?,
        None => None,
    };
    let clients = datalist("clients", &clients);
    let page = NewWithdrawal { form, clients, payer, preview, mistakes, key: Uuid::now_v7() };
    context.page("New withdrawal", &page)
}

/// Returns the clients that `text` may refer to. The form offers only the newest, so any other text
/// is searched for in the projection.
pub(super) async fn read_candidates(
    context: &PageContext,
    offered: &[Named],
    text: &str,
) -> Result<Vec<Named>, ApiError> {
    if text.is_empty() || offered.iter().any(|client| client.name == text) {
        return Ok(offered.to_vec());
    }
    let filter = Filter { search: vec![text.to_owned()], ..Filter::default() };
    context.named_where::<ClientRow>(filter).await
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ClientLookupError {
    NotFound,
    Ambiguous,
}

impl ClientLookupError {
    pub(super) const fn hint(self) -> &'static str {
        match self {
            Self::NotFound => {
                "No client has this name. Type another part of it, or the client’s ID."
            }
            Self::Ambiguous => "Several clients fit. Type more, or choose one from the list.",
        }
    }
}

/// Returns the ID of the one client that matches `text`. Never guesses between several.
pub(super) fn find_client(
    clients: &[Named],
    text: &str,
) -> Result<Option<ClientId>, ClientLookupError> {
    if text.is_empty() {
        return Ok(None);
    }
    if let Ok(id) = text.parse::<ClientId>() {
        return Ok(Some(id));
    }
    let part = fold_for_search(text);
    let matches: Vec<_> =
        clients.iter().filter(|client| fold_for_search(&client.name).contains(&part)).collect();
    match matches.as_slice() {
        [client] => client.id.parse().map(Some).map_err(|_| ClientLookupError::NotFound),
        [] => Err(ClientLookupError::NotFound),
        _ => Err(ClientLookupError::Ambiguous),
    }
}

/// Reads the choices for a client, and sets the form's account and wallet to valid ones. Returns
/// `None` if the client has no accounts.
async fn read_payer(
    context: &PageContext,
    form: &mut FormValues,
    client: ClientId,
) -> Result<Option<Payer>, ApiError> {
    let mut accounts: Vec<AccountRow> =
        context.newest(AccountRow::client.equals(client), MAX_OPTIONS).await?;
    // A held deposit's page links here with its account. No other account is offered then, because
    // the form has the third party's address.
    let is_chosen = |account: &AccountRow| account.account.to_string() == form.account;
    let is_held = accounts.iter().any(|account| account.restricted && is_chosen(account));
    accounts.retain(|account| if is_held { is_chosen(account) } else { !account.restricted });
    let chosen = accounts.iter().find(|account| account.account.to_string() == form.account);
    // The user must not pay the destination that was chosen for the previous client.
    if chosen.is_none() && !form.account.is_empty() {
        form.wallet.clear();
        form.destination.clear();
    }
    let Some(account) = chosen.or(accounts.last()) else { return Ok(None) };
    form.account = account.account.to_string();
    let asset = account.asset;
    fill_in_held_deposit(context, form, account);
    let filter = TransferRow::account.equals(account.account);
    let mut paid: Vec<TransferRow> = context.newest(filter, RECENT_WITHDRAWALS).await?;
    paid.retain(|row| row.state == TransferState::Confirmed);

    // The funds are most likely in the wallet that paid last, or else in the one with the account's
    // address.
    let wallets =
        read_wallets(context, context.state(|state| state.pool_of(client)), asset).await?;
    let addresses: Vec<AddressRow> =
        context.newest(AddressRow::account.equals(account.account), 1).await?;
    let usual_wallets =
        paid.iter().map(|row| row.wallet).chain(addresses.iter().map(|row| row.wallet));
    let wallet = form
        .wallet
        .parse()
        .ok()
        .into_iter()
        .chain(usual_wallets)
        .find_map(|id| wallets.iter().find(|wallet| wallet.wallet == id))
        .or(wallets.first());
    form.wallet = wallet.map_or_else(String::new, |wallet| wallet.wallet.to_string());

    // Only destinations on the wallet's network can be paid.
    let listed = wallet.map_or_else(Vec::new, |wallet| destinations(context, wallet.network));
    let (used_destinations, other_destinations) = listed
        .iter()
        .map(|Destination { address, label, .. }| {
            Choice::new(address.as_str(), &format!("{label}: {address}"))
        })
        .partition(|option| paid.iter().any(|row| row.destination.as_str() == option.value));
    let account_options = accounts.iter().rev().map(|row| account_option(context, row));
    Ok(Some(Payer {
        client: label(account.client_label.as_ref(), client),
        is_frozen: context.is_client_frozen(client),
        is_restricted: account.restricted,
        asset,
        available: account.available,
        max_service_fee: context
            .policy(|policy| Some(policy.service_fees.get(&asset)?.max_fee))
            .filter(|_| account.kind == AccountKind::Client && !account.restricted)
            .map(|max| full_amount(&context.tokens, max, asset)),
        accounts: account_options.collect(),
        wallets: wallets.iter().map(wallet_option).collect(),
        used_destinations,
        other_destinations,
        destination: listed.into_iter().find(|listed| listed.address.as_str() == form.destination),
    }))
}

/// If the account contains a held deposit, fills an empty form with the withdrawal that pays all of
/// it to the address that compliance officers chose.
fn fill_in_held_deposit(context: &PageContext, form: &mut FormValues, account: &AccountRow) {
    let only_to =
        context.state(|state| state.accounts.get(&account.account)?.active().ok()?.only_to.clone());
    let is_empty = [&form.amount, &form.address, &form.destination].iter().all(|it| it.is_empty());
    if let (Some(to), Some(decimals), true) =
        (only_to, context.tokens.decimals(account.asset), is_empty)
    {
        form.address = to.to_string();
        form.amount = format_amount(account.available, decimals);
        "on".clone_into(&mut form.subtract_fee);
    }
}

/// Reads the pool's wallets that can hold the asset.
async fn read_wallets(
    context: &PageContext,
    pool: Pool,
    asset: Asset,
) -> Result<Vec<WalletRow>, ApiError> {
    let mut wallets = Vec::new();
    for network in context.networks().into_iter().filter(|network| network.holds(asset)) {
        for state in crate::ledger::wallets::USABLE_STATES {
            let filter = WalletRow::network.equals(network).and(WalletRow::state, state);
            let filter = filter.and(WalletRow::pool, pool);
            wallets.extend(context.newest::<WalletRow>(filter, MAX_OPTIONS).await?);
        }
    }
    Ok(wallets)
}

fn account_option(context: &PageContext, account: &AccountRow) -> Choice {
    let asset = asset_name(account.asset);
    let available = amount_text(&context.tokens, account.available, account.asset);
    let words = match &account.label {
        _ if account.restricted => format!("Held deposit, {asset}: {available}"),
        None => format!("{asset}: {available}"),
        Some(label) => format!("{label}, {asset}: {available}"),
    };
    Choice { value: account.account.to_string(), words }
}

fn wallet_option(wallet: &WalletRow) -> Choice {
    let name = match &wallet.label {
        None => format!("Wallet …{}", short_id(wallet.wallet)),
        Some(label) => label.to_string(),
    };
    let words = format!("{name}: {}, {}", wallet.tier.name(), network_name(wallet.network));
    Choice { value: wallet.wallet.to_string(), words }
}

/// Returns the allowlisted destinations on a network, sorted by name. Empty if the user may not
/// read the policy.
fn destinations(context: &PageContext, network: Network) -> Vec<Destination> {
    let listed = context.policy(|policy| Some(policy.destinations.clone()));
    let mut listed = listed.filter(|_| context.may(Op::ReadPolicy)).unwrap_or_default();
    listed.retain(|destination| destination.network == network && !destination.address.is_any());
    listed.sort_by_cached_key(|destination| destination.label.to_string().to_lowercase());
    listed
}

/// Validates each field into `mistakes`. If the form is complete and valid, returns the policy's
/// preview.
async fn check_form(
    context: &PageContext,
    form: &FormValues,
    payer: &Payer,
    mistakes: &mut FormMistakes,
) -> Result<Option<Preview>, ApiError> {
    let asset = payer.asset;
    let amount = read_amount(context, &form.amount, asset, &mut mistakes.amount);
    let fee_asset = asset.network().native_asset();
    let max_fee = read_amount(context, &form.max_fee, fee_asset, &mut mistakes.max_fee);
    let service_fee = read_amount(context, &form.service_fee, asset, &mut mistakes.service_fee);
    let debited = amount.map(|amount| amount.saturating_add(service_fee.unwrap_or_default()));
    if debited.is_some_and(|debited| debited > payer.available) {
        "The account doesn’t have this much available.".clone_into(&mut mistakes.amount);
    }
    // The page must not choose between two destinations.
    let typed = Some(form.address.trim()).filter(|text| !text.is_empty());
    let listed = payer.destination.as_ref().map(|listed| listed.address.as_str());
    if typed.is_some() && listed.is_some() {
        "Choose a destination or type an address, but not both.".clone_into(&mut mistakes.address);
    }
    let call = read_call(context, form, payer, &mut mistakes.request);
    if call.is_none() && !payer.functions().is_empty() {
        return Ok(None);
    }
    let complete = amount.zip(typed.or(listed)).filter(|_| mistakes.first().is_none());
    let Some((amount, destination)) = complete else { return Ok(None) };
    let order = OrderBody {
        account_id: form.account.clone(),
        wallet_id: form.wallet.clone(),
        asset,
        amount,
        destination: destination.to_owned(),
        max_fee,
        external_id: form.external_id_or_default(),
        options: Some(OrderOptions {
            call,
            priority: form.priority,
            service_fee,
            // A token's fee is paid in another asset.
            subtract_fee: !form.subtract_fee.is_empty() && asset.is_native(),
        }),
    };
    // A refusal is shown in the form, but corruption must fail the page.
    match preview_withdrawal(context, order).await {
        Ok(preview) => return Ok(Some(preview)),
        Err(failure @ ApiError::Corrupt(_)) => return Err(failure),
        Err(ApiError::Address(reason)) => mistakes.address = reason,
        Err(failure) => mistakes.request = context.explain(&failure),
    }
    Ok(None)
}

/// Builds the call. Returns `None` until the user has chosen a function and entered all of its
/// values.
fn read_call(
    context: &PageContext,
    form: &FormValues,
    payer: &Payer,
    mistake: &mut String,
) -> Option<Call> {
    let function = payer.function(form)?;
    let mut values = BTreeMap::new();
    for CallParameter { name, asset, .. } in function.parameters(payer.asset.network()) {
        let mut value = Some(form.value(name)).filter(|text| !text.is_empty())?.to_owned();
        if let Some(asset) = asset {
            let Some(amount) = read_amount(context, &value, asset, mistake) else {
                *mistake = format!("The value “{name}”: {mistake}");
                return None;
            };
            value = amount.to_string();
        }
        values.insert(name.to_owned(), value);
    }
    Some(Call { function: function.clone(), values })
}

/// Parses an amount field. Returns `None` if it is empty or invalid, and in the latter case sets
/// `mistake`.
pub(crate) fn read_amount(
    context: &PageContext,
    text: &str,
    asset: Asset,
    mistake: &mut String,
) -> Option<Amount> {
    if text.trim().is_empty() {
        return None;
    }
    let Some(decimals) = context.tokens.decimals(asset) else {
        *mistake = format!("The policy doesn’t admit {}.", asset_name(asset));
        return None;
    };
    let amount = units(text, decimals);
    if amount.is_none() {
        *mistake =
            format!("Write it like 1234.56, without commas and with at most {decimals} decimals.");
    }
    amount
}

/// The JSON of a [`RequestTransaction`], as the page submits it. The strings aren't validated yet.
#[derive(Serialize)]
struct OrderBody {
    account_id: String,
    wallet_id: String,
    asset: Asset,
    amount: Amount,
    destination: String,
    max_fee: Option<Amount>,
    external_id: String,
    #[serde(flatten)]
    options: Option<OrderOptions>,
}

/// The fields that only the withdrawal form sets.
#[derive(Serialize)]
pub(crate) struct OrderOptions {
    call: Option<Call>,
    priority: Priority,
    service_fee: Option<Amount>,
    subtract_fee: bool,
}

/// Evaluates the withdrawal against the policy, without recording anything.
async fn preview_withdrawal(
    context: &PageContext,
    mut order: OrderBody,
) -> Result<Preview, ApiError> {
    let request: RequestTransaction = serde_json::from_value(json!(order))
        .map_err(|error| ApiError::Malformed(error.to_string()))?;
    let response = context.application.preview_transfer(&context.caller, request).await?;
    // Pin the max fee that the user saw, even if network fees change before they submit.
    order.max_fee = Some(response.max_fee);
    let OrderBody { asset, amount, .. } = order;
    let call = order.options.as_ref().and_then(|options| options.call.as_ref());
    let service_fee = order.options.as_ref().and_then(|options| options.service_fee);
    let fee_asset = asset.network().native_asset();
    // An order that is refused before the policy is evaluated has no decision.
    let decision = response.decision.map(RenderedDecision::deserialize).transpose();
    let decision = decision.map_err(|error| ApiError::Corrupt(error.to_string()))?;
    let quorums = decision.as_ref().map_or(&[][..], |decision| &decision.quorums.0);
    let time_lock = decision.as_ref().map_or(0, |decision| decision.delay_s);
    Ok(Preview {
        reason: response.reason.map(|reason| reason.message),
        approvals: quorums.iter().map(|quorum| u64::from(quorum.approvals)).sum(),
        approvers: approver_names(context, quorums),
        time_lock: if time_lock == 0 { "None".to_owned() } else { duration(time_lock) },
        rules: decision.as_ref().map(rules),
        amount: full_amount(&context.tokens, amount, asset),
        asset: asset_and_value(context, amount, asset),
        destination: address(&order.destination),
        call: call.map(|call| calls::facts(context, call, asset.network())),
        service_fee: service_fee.map(|fee| full_amount(&context.tokens, fee, asset)),
        subtract_fee: order.options.as_ref().is_some_and(|options| options.subtract_fee),
        fee: response.fee.map(|fee| full_amount(&context.tokens, fee, fee_asset)),
        max_fee: full_amount(&context.tokens, response.max_fee, fee_asset),
        body: json!(order).to_string(),
    })
}

/// Lists the eligible approvers, except the initiator, who can't approve their own withdrawal.
fn approver_names(context: &PageContext, quorums: &[Quorum]) -> String {
    let users: BTreeSet<UserId> =
        quorums.iter().flat_map(|quorum| &quorum.group).copied().collect();
    let others = users.iter().filter(|user| **user != context.caller.user);
    let names = others.filter_map(|user| context.names.get(user)).map(ToString::to_string);
    names.collect::<Vec<_>>().join(", ")
}

/// Parses `1234.56` into base units. Returns `None` if it is malformed or has more decimals than
/// the asset.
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
    fn a_client_is_found_only_by_an_unambiguous_name() {
        let id = |number| ClientId(Uuid::from_u128(number));
        let clients =
            [(1, "Müller AG"), (2, "Müller AG"), (3, "Kalmar")].map(|(number, label)| Named {
                id: id(number).to_string(),
                label: label.to_owned(),
                name: format!("{label} …{number}"),
            });
        assert_eq!(find_client(&clients, "kal"), Ok(Some(id(3))));
        assert_eq!(find_client(&clients, "Müller AG …2"), Ok(Some(id(2))));
        assert_eq!(find_client(&clients, "Müller AG"), Err(ClientLookupError::Ambiguous));
        assert_eq!(find_client(&clients, "Orion"), Err(ClientLookupError::NotFound));
    }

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
