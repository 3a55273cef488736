//! Plans transactions: which address pays, and what is offered for their execution.
//!
//! Every attempt of a transfer creates the same account, which is called the transfer's receipt. It can exist only
//! once, so at most one attempt can take effect. A transaction that took too long expires, and another one with a recent
//! blockhash follows.
//!
//! The wallet's `own` address always signs, because only it can create the receipt. In an internal transfer, the money can
//! come `from` a client's address. The address that pays SOL also pays the network. For tokens the `own` address does.

use super::{
    Key, MIN_BALANCE, Solana, address, token,
    transaction::{Mint, Pays, Transaction, cost},
};
use crate::{
    Estimate, Payer, PlanError, PlannedTx, Planner, StuckTransfer, WalletContext, ed25519::key_at,
    family::bad,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    AddressPath, Amount, BlockHash, Intent, Spends, Tokens, TransferId, key::ActiveKey,
    transfer::TransferRequest,
};

/// A node's response about the present, from which transactions are planned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SolanaTxParams {
    /// A recent block, in base58. A transaction that names it is valid for 150 blocks after it.
    pub blockhash: BlockHash,
    /// The price that transactions offer now for each unit of execution, in millionths of a lamport.
    pub unit_price: u64,
    /// The least balance of an account with one byte of data, in lamports.
    pub rent: u64,
}

/// More than a payment of coins uses, which is 750 units.
const NATIVE_UNITS: u32 = 1_500;

/// Most payments of tokens use less than 30 000 units. Opening an account can take more, because its
/// program searches for the address.
const TOKEN_UNITS: u32 = 100_000;

/// After others have expired, an attempt offers at most this many times the market's price.
const MAX_MARKET_PRICES: u64 = 8;

impl Planner for Solana {
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: &SolanaTxParams = &tx_params.read()?;
        let intent = &request.intent;
        let from = request.sender();
        let own_pays_fee = !intent.asset.is_native() && from != AddressPath::OMNIBUS;
        payer.check_balances(request, own_pays_fee)?;
        estimate.gas()?;
        let keys = Keys::derive(&payer.key, from)?;
        let draft = keys.draft(intent.transfer, mint(intent, &payer.tokens)?, tx_params)?;
        let market_price = tx_params.unit_price;
        let offer = Offer { price: market_price, market_price, max_fee: intent.max_fee };
        let planned = pay(draft, intent, keys.from, &offer)?;
        check_remainder(payer, request, planned.fee)?;
        Ok((planned, Spends::Balance { own_pays_fee }))
    }

    /// Plans an attempt that creates the same receipt as the earlier ones.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let tx_params: &SolanaTxParams = &tx_params.read()?;
        let intent = &stuck.attempts.request.intent;
        let keys = Keys::derive(context.key, context.from)?;
        let earlier =
            stuck.earlier(|bytes| Transaction::parse(bytes, keys.own, intent.transfer))?;
        // Too low a price may be the reason why the last one came to nothing.
        let highest = earlier.iter().map(|earlier| earlier.unit_price).max().unwrap_or_default();
        let market_price = tx_params.unit_price;
        let max_price = market_price.saturating_mul(MAX_MARKET_PRICES);
        let price = market_price.max(highest.saturating_mul(2).min(max_price));
        let offer = Offer { price, market_price, max_fee: stuck.max_fee };
        let draft = keys.draft(intent.transfer, mint(intent, context.tokens)?, tx_params)?;
        if stuck.cancels()? {
            planned(&offer.add_to(Transaction { units: NATIVE_UNITS, pays: None, ..draft })?)
        } else {
            pay(draft, intent, keys.from, &offer)
        }
    }

    /// A sweep has two signatures: that of the client's address, and that of the wallet's own.
    fn sweep_fee(&self, _: &ActiveKey, _: usize, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: SolanaTxParams = tx_params.read().ok()?;
        Some(cost(2, NATIVE_UNITS, tx_params.unit_price, tx_params.rent, false))
    }

    fn token_sweep_fee(&self, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: SolanaTxParams = tx_params.read().ok()?;
        Some(cost(2, TOKEN_UNITS, tx_params.unit_price, tx_params.rent, true))
    }
}

/// The keys of the wallet's omnibus address, and of the one that the money comes from.
struct Keys {
    own: Key,
    from: Key,
}

impl Keys {
    fn derive(key: &ActiveKey, from: AddressPath) -> Result<Self, PlanError> {
        let key_at = |path| key_at(key.plan.protocol, key.public_key.as_slice(), path).map_err(bad);
        Ok(Self { own: key_at(AddressPath::OMNIBUS)?, from: key_at(from)? })
    }

    /// A payment of nothing to the wallet itself, which offers nothing yet.
    fn draft(
        &self,
        transfer: TransferId,
        token: Option<Mint>,
        tx_params: &SolanaTxParams,
    ) -> Result<Transaction, PlanError> {
        let blockhash = address::decode(tx_params.blockhash.as_str());
        let blockhash = blockhash
            .ok_or_else(|| PlanError::not_yet("the node's blockhash doesn't have 32 bytes"))?;
        Ok(Transaction {
            transfer,
            own: self.own,
            payer: if token.is_some() { self.own } else { self.from },
            blockhash,
            units: if token.is_some() { TOKEN_UNITS } else { NATIVE_UNITS },
            unit_price: 0,
            rent: tx_params.rent,
            pays: Some(Pays { from: self.from, to: self.own, amount: 0, token }),
        })
    }
}

/// The token that is paid. `None` for coins.
fn mint(intent: &Intent, tokens: &Tokens) -> Result<Option<Mint>, PlanError> {
    if intent.asset.is_native() {
        return Ok(None);
    }
    let mint = tokens.get(intent.asset).and_then(|token| token::mint(intent.network(), token));
    Ok(Some(mint.ok_or_else(|| bad(format!("the policy has no token {}", intent.asset)))?))
}

/// The price that an attempt offers for its execution. Prices are for each unit, in millionths of a lamport.
struct Offer {
    price: u64,
    market_price: u64,
    /// The maximum fee.
    max_fee: Amount,
}

impl Offer {
    /// Adds the price to a transaction. Fails if the max fee has no room for the market's price.
    fn add_to(&self, draft: Transaction) -> Result<Transaction, PlanError> {
        let Self { price, market_price, max_fee } = *self;
        let market_cost = Transaction { unit_price: market_price, ..draft.clone() }.cost()?;
        let offered = draft.offering(price, max_fee)?;
        offered.filter(|offered| offered.unit_price >= market_price).ok_or_else(|| {
            PlanError::above_max_fee(format!(
                "it costs {market_cost} lamports now, and {max_fee} are left of the max fee"
            ))
        })
    }
}

fn pay(
    draft: Transaction,
    intent: &Intent,
    from: Key,
    offer: &Offer,
) -> Result<PlannedTx, PlanError> {
    let offered = offer.add_to(draft)?;
    let arrives = intent.amount_after_fee(offered.cost()?)?;
    let amount = u64::try_from(arrives.units())
        .map_err(|_| PlanError::impossible("no account can hold more than 2^64 base units"))?;
    let to = address::parse(intent.network(), intent.destination.as_str()).map_err(bad)?;
    let token = offered.pays.as_ref().and_then(|pays| pays.token);
    planned(&Transaction { pays: Some(Pays { from, to, amount, token }), ..offered })
}

fn planned(transaction: &Transaction) -> Result<PlannedTx, PlanError> {
    Ok(PlannedTx { unsigned: transaction.encode()?.into(), fee: transaction.cost()? })
}

/// Checks that the address that pays the network keeps either nothing or what each account must have.
fn check_remainder(payer: &Payer, request: &TransferRequest, fee: Amount) -> Result<(), PlanError> {
    let intent = &request.intent;
    let native = request.intent.network().native_asset();
    let fee_path = if intent.asset == native { request.sender() } else { AddressPath::OMNIBUS };
    let balance = payer.funds.balance()?.at(fee_path).balance_in(native).amount;
    let spent = intent.leaves(intent.amount_after_fee(fee)?, fee)?;
    // `check_balances` has refused what the balance doesn't cover, so 0 means that nothing is left.
    let remainder = spent.get(&native).and_then(|spent| balance.checked_sub(*spent));
    let remainder = remainder.unwrap_or_default().units();
    if remainder == 0 || remainder >= MIN_BALANCE {
        return Ok(());
    }
    Err(PlanError::WouldFail(format!(
        "{remainder} lamports would be left at the address that pays, which must keep {MIN_BALANCE} or \
         nothing"
    )))
}
