//! Key rotation on a key's page: the progress of its wallets, and the form that proposes it.
//!
//! A *rotation* moves a wallet's funds to a *successor* wallet that has another key. A *house
//! account* holds the institution's own funds, and can pay the fees of the move.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, op::Op};
use strongroom_domain::{
    AccountId, AddressPath, Amount, Asset, Network, Pool, ProposalId, State, WalletId,
    account::AccountKind,
    gas_station_account,
    policy::{PolicyRule, RuleEffect, format_amount},
    proposal::Subject,
    wallet::{ActiveWallet, Tier},
};
use strongroom_projections::{AccountRow, KeyRow, ProposalRow, WalletRow, WalletState};

use crate::{
    format::{amount_text, network_name, short_id},
    frame::PageContext,
    keys::wallet_name,
    list::Choice,
};

/// The most wallets and house accounts that a form offers.
pub(crate) const MAX_CHOICES: u32 = 200;
/// The most assets that the form lists as to be moved.
const MAX_ASSETS: usize = 5;

/// A wallet for which a key signs.
pub(crate) struct KeyWallet {
    pub(crate) id: WalletId,
    pub(crate) name: String,
    pub(crate) network: String,
    pub(crate) tier: Tier,
    /// The ID and name of the wallet's successor, once a rotation is approved.
    pub(crate) successor: Option<(WalletId, String)>,
    /// The ID of the open proposal to rotate the wallet.
    pub(crate) proposal: Option<ProposalId>,
}

impl KeyWallet {
    /// Returns the wallets of a key, or none if the user may not read wallets.
    pub(crate) fn list(context: &PageContext, key: &KeyRow) -> Vec<Self> {
        let readable = key.wallets.iter().filter(|_| context.may(Op::ReadWallets));
        readable.filter_map(|id| Self::new(context, *id)).collect()
    }

    fn new(context: &PageContext, id: WalletId) -> Option<Self> {
        let (network, tier, successor) = context.state(|state| {
            let wallet = active_wallet(state, id)?;
            Some((wallet.network, wallet.tier, successor_of(wallet)))
        })?;
        let rotates =
            |row: &&ProposalRow| matches!(&row.subject, Subject::Rotate(it) if it.wallet == id);
        let proposal = context.proposals.iter().find(rotates);
        Some(Self {
            id,
            name: wallet_name(context, id),
            network: network_name(network),
            tier,
            successor: successor.map(|successor| (successor, wallet_name(context, successor))),
            proposal: proposal.map(|row| row.proposal),
        })
    }
}

pub(crate) fn active_wallet(state: &State, id: WalletId) -> Option<&ActiveWallet> {
    state.wallets.get(&id)?.active().ok()
}

fn successor_of(wallet: &ActiveWallet) -> Option<WalletId> {
    Some(wallet.rotation.as_ref()?.rotation.successor)
}

/// The form that proposes the rotation of one wallet.
pub(crate) struct RotationForm {
    pub(crate) wallet: WalletId,
    pub(crate) name: String,
    pub(crate) network: Network,
    pub(crate) is_repeated: bool,
    /// Whether policy rules name the wallet. They don't carry over to its successor.
    pub(crate) has_rules: bool,
    /// The proposal's fields that the form doesn't ask for, as JSON. A `fee_total` of 0 makes the
    /// server suggest one.
    pub(crate) question: Value,
    pub(crate) successors: Vec<Choice>,
    /// The preselected successor. Empty unless the user has chosen one before, because a wrong
    /// default would send the funds to an unrelated wallet.
    pub(crate) successor: String,
    /// The network's wallets that aren't active yet.
    pub(crate) pending: Vec<Choice>,
    /// The wallet that the user has just proposed as the successor.
    pub(crate) proposed: Option<WalletRow>,
    pub(crate) fee_accounts: Vec<Choice>,
    /// The suggested max fee, in whole units. Empty if the policy has none for the network.
    pub(crate) max_fee: String,
    pub(crate) to_move: String,
}

impl RotationForm {
    /// Returns `None` if the user may not propose a rotation, or the wallet can't have one.
    pub(crate) async fn read(
        context: &PageContext,
        wallet: WalletId,
        proposed: Option<WalletId>,
    ) -> Result<Option<Self>, ApiError> {
        let known = context.state(|state| {
            let active = active_wallet(state, wallet).filter(|it| !it.network.has_own_node())?;
            let assets = active.funds.assets(active.network.native_asset()).into_iter();
            let funds: Vec<_> = assets.map(|asset| (asset, active.funds.total(asset))).collect();
            Some((active.network, active.pool, successor_of(active), funds))
        });
        let Some((network, pool, current, funds)) =
            known.filter(|_| context.may(Op::ProposeRotate))
        else {
            return Ok(None);
        };
        let mut others: Vec<WalletRow> =
            context.readable(WalletRow::network.equals(network), MAX_CHOICES).await?;
        others.retain(|row| row.wallet != wallet && row.pool == pool);
        let (mut successors, mut pending) = (Vec::new(), Vec::new());
        for row in &others {
            match row.state {
                WalletState::Active => successors.push(wallet_choice(row)),
                WalletState::PendingApproval | WalletState::Generating => {
                    pending.push(wallet_choice(row));
                }
                WalletState::Archived | WalletState::Retired | WalletState::Failed => {}
            }
        }
        let is_proposed = |row: &WalletRow| Some(row.wallet) == proposed;
        let max_fee = suggested_max_fee(context, network);
        Ok(Some(Self {
            wallet,
            name: wallet_name(context, wallet),
            network,
            is_repeated: current.is_some(),
            has_rules: has_rules(context, wallet),
            question: json!({
                (api_field!(Rotation.wallet)): wallet,
                (api_field!(Rotation.fee_total)): Amount::ZERO,
            }),
            successors,
            successor: proposed.or(current).map_or_default(|id| id.to_string()),
            pending,
            proposed: others.into_iter().find(is_proposed).filter(|_| current != proposed),
            fee_accounts: fee_accounts(context, wallet, network, pool).await?,
            max_fee: max_fee.map_or_default(|fee| format_amount(fee, network.decimals())),
            to_move: describe_funds(context, funds),
        }))
    }

    /// Returns the page that proposes a successor like the wallet, and then leads back here.
    pub(crate) fn new_successor_url(&self) -> String {
        format!("/wallets/new?replaces={}", self.wallet)
    }
}

/// Describes a wallet as an option: `Treasury (cold)`.
pub(crate) fn wallet_choice(row: &WalletRow) -> Choice {
    let name = match &row.label {
        Some(label) => label.to_string(),
        None => format!("Wallet …{}", short_id(row.wallet)),
    };
    Choice::new(&row.wallet.to_string(), &format!("{name} ({})", row.tier.name()))
}

fn has_rules(context: &PageContext, wallet: WalletId) -> bool {
    let names_wallet = |rule: &PolicyRule| {
        rule.scope.wallets.contains(&wallet)
            || matches!(&rule.effect, RuleEffect::MaxBalance(limit) if limit.colder == wallet)
    };
    context.policy(|policy| Some(policy.rules.iter().any(names_wallet))).unwrap_or_default()
}

/// Returns the max fee of the network's gas station (the policy's fee account and limits for
/// automatic transfers), or else the lowest that a rule allows on the network.
fn suggested_max_fee(context: &PageContext, network: Network) -> Option<Amount> {
    context.policy(|policy| {
        let limits = policy.rules.iter().filter_map(|rule| {
            let RuleEffect::MaxFee(limit) = &rule.effect else { return None };
            (limit.asset == network.native_asset()).then_some(limit.max)
        });
        policy.gas_station.get(&network).map(|station| station.max_fee).or(limits.min())
    })
}

fn describe_funds(context: &PageContext, mut funds: Vec<(Asset, Amount)>) -> String {
    funds.retain(|(_, amount)| !amount.is_zero());
    let shown = funds.iter().take(MAX_ASSETS);
    let shown = shown.map(|(asset, amount)| amount_text(&context.tokens, *amount, *asset));
    let shown = shown.collect::<Vec<_>>().join(", ");
    match funds.len().saturating_sub(MAX_ASSETS) {
        0 if shown.is_empty() => "Nothing".to_owned(),
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Returns the accounts that can pay the fees: the gas station's, the house accounts, and the owner
/// of the wallet's omnibus address, in that order.
async fn fee_accounts(
    context: &PageContext,
    wallet: WalletId,
    network: Network,
    pool: Pool,
) -> Result<Vec<Choice>, ApiError> {
    let read = async |id: Option<AccountId>| match id.filter(|_| context.may(Op::ReadAccount)) {
        Some(id) => context.row::<AccountRow>(id).await.map(Some),
        None => Ok(None),
    };
    let station = context.state(|state| gas_station_account(state, wallet).ok());
    let owner =
        context.state(|state| active_wallet(state, wallet)?.address_at(AddressPath::OMNIBUS)?.1);
    let mut rows = Vec::from_iter(read(station).await?);
    rows.extend(house_accounts(context, pool, network.native_asset()).await?);
    rows.extend(read(owner).await?);
    let mut seen = BTreeSet::new();
    rows.retain(|row| seen.insert(row.account));
    // A client must never pay the fees by default.
    let is_clients =
        station.is_none() && rows.first().is_some_and(|row| row.kind != AccountKind::House);
    let prompt = is_clients.then(|| Choice::new("", "Choose…"));
    Ok(prompt.into_iter().chain(rows.iter().map(|row| account_choice(context, row))).collect())
}

/// Reads the institution's own spendable accounts in a pool, with the largest balance first.
pub(crate) async fn house_accounts(
    context: &PageContext,
    pool: Pool,
    asset: Asset,
) -> Result<Vec<AccountRow>, ApiError> {
    // With the asset in the filter, SQLite could choose its index, and scan all clients' accounts.
    let filter = AccountRow::kind.equals(AccountKind::House);
    let mut rows: Vec<AccountRow> = context.readable(filter, MAX_CHOICES).await?;
    rows.retain(|row| row.asset == asset && !row.restricted);
    context.state(|state| rows.retain(|row| state.pool_of(row.client) == pool));
    rows.sort_by_key(|row| row.available);
    rows.reverse();
    Ok(rows)
}

/// Describes an account as an option: `Fees (house account): 0.5 BTC`.
pub(crate) fn account_choice(context: &PageContext, row: &AccountRow) -> Choice {
    let label = row.label.as_ref().or(row.client_label.as_ref());
    let name = label.map_or_else(|| format!("…{}", short_id(row.account)), ToString::to_string);
    let available = amount_text(&context.tokens, row.available, row.asset);
    let words = format!("{name} ({} account): {available}", row.kind.name());
    Choice::new(&row.account.to_string(), &words)
}
