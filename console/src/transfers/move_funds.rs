//! `/wallets/{id}/move`: moves house funds to another wallet.
//!
//! Only the server requests internal transfers. This page therefore prepares an ordinary
//! withdrawal from a house account to its own address in the other wallet, where it is credited as
//! a deposit. The whole policy applies, including the allowlist. Clients' accounts aren't offered,
//! because a client's balance would be missing while the funds are in transit.

use askama::Template;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{
    failure::ApiError,
    op::Op,
    rest::{Id, Problem, encoded},
};
use strongroom_api_types::requests::DeriveAddress;
use strongroom_domain::{
    Address, AddressPath, Asset, Network, ProposalId, State, TransferId, WalletId, max_balance_of,
    policy::{Destination, Label},
    proposal::Subject,
};
use strongroom_projections::{
    AccountRow, AddressRow, ApprovalState, Page as RowRange, ProposalRow, WalletRow, WalletState,
};
use uuid::Uuid;

use crate::{
    format::{self, amount_text, asset_name},
    frame::{Page, PageContext},
    keys::{
        rotation::{MAX_CHOICES, account_choice, active_wallet, house_accounts, wallet_choice},
        wallet_name,
    },
    list::Choice,
    transfers::new_withdrawal::{OrderBody, Preview, preview_withdrawal, read_amount},
};

/// The most assets that the form offers. Each item of a collection is one.
const MAX_ASSETS: usize = 100;
/// How many of the newest policy changes are searched for one that is pending.
const MAX_POLICY_CHANGES: u32 = 5;

/// The values that a link has prefilled, or that the user has entered so far.
#[derive(Default, Deserialize)]
#[serde(default)]
struct MoveQuery {
    /// The receiving wallet's ID.
    to: String,
    asset: String,
    /// In whole units, such as `0.5`.
    amount: String,
    account: String,
}

#[derive(Template)]
#[template(path = "move-funds.html")]
struct MoveFunds<'a> {
    context: &'a PageContext,
    wallet: WalletId,
    name: String,
    network: Network,
    form: MoveQuery,
    targets: Vec<Choice>,
    assets: Vec<Choice>,
    accounts: Vec<Choice>,
    step: MoveStep,
    /// Describes the max balance rule that connects the two wallets.
    rebalancing: Option<String>,
    /// The open refill of the receiving wallet from this one.
    refill: Option<TransferId>,
}

/// What the user has to do next.
enum MoveStep {
    Incomplete,
    Impossible(String),
    NeedsAccount,
    /// Holds the body of the request that creates the address.
    NeedsAddress(Value),
    /// `policy` is the next version of the policy, with the address on its allowlist.
    NeedsAllowlisting {
        address: String,
        policy: Value,
        /// The ID of a pending proposal for the same version. Only one can come into force.
        rival: Option<ProposalId>,
    },
    Ready(Box<Preview>),
}

impl MoveFunds<'_> {
    /// Returns this page with the form's values, to which the preparatory steps lead back.
    fn url(&self) -> String {
        let MoveQuery { to, asset, amount, account } = &self.form;
        let [to, asset, amount, account] = [to, asset, amount, account].map(|it| encoded(it));
        format!(
            "/wallets/{}/move?to={to}&asset={asset}&amount={amount}&account={account}",
            self.wallet
        )
    }
}

pub(crate) async fn page(context: PageContext, Id(wallet): Id<WalletId>) -> Result<Page, Problem> {
    let mut form: MoveQuery = context.query()?;
    let network = context.row::<WalletRow>(wallet).await?.network;
    let mut others: Vec<WalletRow> =
        context.readable(WalletRow::network.equals(network), MAX_CHOICES).await?;
    others.retain(|other| other.state == WalletState::Active && other.wallet != wallet);
    if others.iter().all(|other| other.wallet.to_string() != form.to) {
        form.to.clear();
    }
    let to: Option<WalletId> = form.to.parse().ok();
    let asset = form.asset.parse().ok().filter(|asset| network.holds(*asset));
    let asset = asset.unwrap_or(network.native_asset());
    form.asset = asset.to_string();

    let accounts = house_accounts(&context, asset).await?;
    let account = accounts.iter().find(|account| account.account.to_string() == form.account);
    let account = account.or_else(|| default_account(&context, &accounts, to));
    form.account = account.map_or_else(String::new, |account| account.account.to_string());
    let step = match (account, to) {
        _ if !context.may(Op::RequestTransfer) => {
            MoveStep::Impossible("Moving funds takes the initiator role.".to_owned())
        }
        (None, _) => MoveStep::NeedsAccount,
        (Some(_), None) => MoveStep::Incomplete,
        (Some(account), Some(to)) => {
            let route = Route { from: wallet, to, network, asset };
            route.next_step(&context, account, &form.amount).await?
        }
    };
    let accounts = accounts.iter().map(|account| account_choice(&context, account));
    let page = MoveFunds {
        context: &context,
        wallet,
        name: wallet_name(&context, wallet),
        network,
        form,
        targets: others.iter().map(wallet_choice).collect(),
        assets: asset_choices(&context, wallet, asset),
        accounts: accounts.collect(),
        step,
        rebalancing: to.and_then(|to| {
            describe_rebalancing(&context, to, wallet, asset)
                .or_else(|| describe_rebalancing(&context, wallet, to, asset))
        }),
        refill: context.state(|state| open_refill(state, wallet, to?, asset)),
    };
    context.page("Move funds", &page)
}

/// Prefers the funded account that owns the receiving wallet's omnibus address, where the funds
/// are usable without a sweep.
fn default_account<'a>(
    context: &PageContext,
    accounts: &'a [AccountRow],
    to: Option<WalletId>,
) -> Option<&'a AccountRow> {
    let owner = context.state(|state| {
        let (_, owner) = active_wallet(state, to?)?.address_at(AddressPath::OMNIBUS)?;
        Some(state.accounts.get(&owner?)?.active().ok()?.client)
    });
    let is_owner = |it: &&AccountRow| Some(it.client) == owner && !it.available.is_zero();
    accounts.iter().find(is_owner).or(accounts.first())
}

/// Returns the wallet's assets with their balances, always including the chosen one.
fn asset_choices(context: &PageContext, wallet: WalletId, chosen: Asset) -> Vec<Choice> {
    let choices = context.state(|state| {
        let active = active_wallet(state, wallet)?;
        let held = active.funds.assets(active.network.native_asset());
        let others = held.into_iter().filter(|asset| *asset != chosen).take(MAX_ASSETS);
        let choice = |asset: Asset| {
            let free = amount_text(&context.tokens, active.funds.free(asset), asset);
            Choice::new(&asset.to_string(), &format!("{}: {free} available", asset_name(asset)))
        };
        Some([chosen].into_iter().chain(others).map(choice).collect())
    });
    choices.unwrap_or_default()
}

/// What moves between which wallets.
struct Route {
    from: WalletId,
    to: WalletId,
    network: Network,
    asset: Asset,
}

impl Route {
    async fn next_step(
        &self,
        context: &PageContext,
        account: &AccountRow,
        typed_amount: &str,
    ) -> Result<MoveStep, ApiError> {
        let mut mistake = String::new();
        let Some(amount) = read_amount(context, typed_amount, self.asset, &mut mistake) else {
            let is_empty = mistake.is_empty();
            return Ok(if is_empty { MoveStep::Incomplete } else { MoveStep::Impossible(mistake) });
        };
        let available = account.available;
        if amount > available {
            let available = amount_text(&context.tokens, available, self.asset);
            return Ok(MoveStep::Impossible(format!(
                "The house account has only {available}. Move less, or use a max balance rule."
            )));
        }
        let Some(address) = self.receiving_address(context, account).await? else {
            return Ok(MoveStep::NeedsAddress(address_request(account)));
        };
        if let Some(policy) = self.policy_listing(context, &address) {
            let rival = rival_change(context).await?;
            return Ok(MoveStep::NeedsAllowlisting { address: address.to_string(), policy, rival });
        }
        // Each preview has its own external ID, so resubmitting it can't move the funds twice.
        let order = OrderBody {
            account_id: account.account.to_string(),
            wallet_id: self.from.to_string(),
            asset: self.asset,
            amount,
            destination: address.to_string(),
            max_fee: None,
            external_id: format!("console-move-{}", Uuid::now_v7()),
            options: None,
        };
        match preview_withdrawal(context, order).await {
            Ok(Preview { reason: Some(reason), .. }) => {
                Ok(MoveStep::Impossible(format!("The policy forbids this: {reason}.")))
            }
            Ok(preview) => Ok(MoveStep::Ready(Box::new(preview))),
            Err(failure @ ApiError::Corrupt(_)) => Err(failure),
            Err(failure) => {
                Ok(MoveStep::Impossible(format::capitalized(&context.explain(&failure))))
            }
        }
    }

    /// Returns the first address of the account's client in the receiving wallet, so that every
    /// move uses the same allowlist entry.
    async fn receiving_address(
        &self,
        context: &PageContext,
        account: &AccountRow,
    ) -> Result<Option<Address>, ApiError> {
        // Tokens arrive at the address of the client's account in the native asset.
        let filter = if self.asset.is_native() {
            AddressRow::account.equals(account.account)
        } else {
            AddressRow::client.equals(account.client)
        };
        let filter = filter.and(AddressRow::wallet, self.to);
        let (mut rows, _) = context.rows::<AddressRow>(filter, RowRange::oldest(1)).await?;
        Ok(rows.pop().map(|row| row.address))
    }

    /// Returns the policy that adds `address` to the allowlist, or `None` if it is already there.
    fn policy_listing(&self, context: &PageContext, address: &Address) -> Option<Value> {
        let name = format!("House funds in {:.180}", wallet_name(context, self.to));
        let label = Label::try_from(name.trim_end().to_owned()).ok()?;
        let mut policy = context.policy(|policy| {
            policy.listed(self.network, address).is_none().then(|| policy.clone())
        })?;
        policy.version = policy.version.saturating_add(1);
        let (network, address) = (self.network, address.clone());
        policy.destinations.push(Destination { network, address, label, calls: Vec::new() });
        context.may(Op::ReadPolicy).then(|| json!(policy))
    }
}

/// Returns the body of the request that creates an address for the account's client.
fn address_request(account: &AccountRow) -> Value {
    let request = DeriveAddress { client_id: Some(account.client), account_id: None, amount: None };
    let mut body = json!(request);
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    body
}

/// Returns the ID of a proposal for the next policy version that awaits votes or its veto period.
async fn rival_change(context: &PageContext) -> Result<Option<ProposalId>, ApiError> {
    let next = context.policy(|policy| policy.version.checked_add(1));
    let filter = ProposalRow::kind.equals("policy_change");
    let changes: Vec<ProposalRow> = context.readable(filter, MAX_POLICY_CHANGES).await?;
    let rival = changes.iter().find(|row| {
        matches!(row.state, ApprovalState::Pending | ApprovalState::Approved)
            && matches!(&row.subject, Subject::PolicyChange(policy) if Some(policy.version) == next)
    });
    Ok(rival.map(|row| row.proposal))
}

/// Describes the max balance of `warmer`, if `colder` is the wallet that the rule names.
fn describe_rebalancing(
    context: &PageContext,
    warmer: WalletId,
    colder: WalletId,
    asset: Asset,
) -> Option<String> {
    let rule = context.state(|state| max_balance_of(state, warmer, asset)).ok()??;
    if rule.colder != colder || !context.may(Op::ReadPolicy) {
        return None;
    }
    let [max, keep, low] =
        [rule.max, rule.keep, rule.low].map(|amount| amount_text(&context.tokens, amount, asset));
    let [warmer, colder] = [warmer, colder].map(|wallet| wallet_name(context, wallet));
    let excess = format!("Above {max}, {warmer} sends all but {keep} to {colder}.");
    if rule.low.is_zero() {
        return Some(excess);
    }
    Some(format!("{excess} Below {low}, the server proposes a refill up to {keep}."))
}

/// Returns the open transfer that refills `to` from the colder wallet `from`.
pub(crate) fn open_refill(
    state: &State,
    from: WalletId,
    to: WalletId,
    asset: Asset,
) -> Option<TransferId> {
    let mut requests = state.transfers_from(from).map(|(_, request)| request);
    let refill = requests.find(|request| request.refills(to) && request.intent.asset == asset);
    refill.map(|request| request.intent.transfer)
}
