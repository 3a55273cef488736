//! Transaction planning for Solana: the server's [`Planner`] implementation, which chooses the fee
//! payer and the priority fee.
//!
//! Every *attempt* (candidate transaction) of a transfer creates the same account, the transfer's
//! *receipt*. It can be created only once, so at most one attempt can succeed. An attempt that
//! expires is followed by another with a fresh blockhash.
//!
//! The wallet's omnibus address (`own`) always signs, because only it can create the receipt. In an
//! internal transfer, the funds may come `from` a client's deposit address. The sending address
//! pays the fee of a SOL payment, and the omnibus address that of a token payment.

use super::{
    Key, MIN_BALANCE, Solana, address, signed_message, token,
    transaction::{MAX_RECEIPT_RENT, Mint, SolanaPayment, Transaction, cost},
};
use crate::{
    Estimate, Payer, PlanError, PlannedTx, Planner, StuckTransfer, WalletContext, ed25519::key_at,
    family::bad,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    AddressPath, Amount, BlockHash, Bytes, Intent, Network, Spends, Tokens, TransferId,
    key::ActiveKey, reasons, transfer::TransferRequest,
};

/// The current blockhash and prices, as reported by a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SolanaTxParams {
    /// A recent blockhash, in base58. A transaction that uses it is valid for the next 150 blocks.
    pub blockhash: BlockHash,
    /// The market price per compute unit, in micro-lamports.
    pub unit_price: u64,
    /// The rent-exempt minimum of an account with one byte of data, in lamports.
    pub rent: u64,
}

/// The compute unit limit for a SOL payment, which uses 750.
const NATIVE_UNITS: u32 = 1_500;

/// The compute unit limit for a token payment. Most use less than 30,000, but creating the
/// associated token account can take more, because its program searches for the address.
const TOKEN_UNITS: u32 = 100_000;

/// The cap on a retry's compute unit price, as a multiple of the market price. It doesn't apply if
/// there is evidence that the last attempt paid too little (an `Escalation`). Then only the max fee
/// limits the price.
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
        payer.check_balances(request)?;
        estimate.gas()?;
        let keys = Keys::derive(&payer.key, from)?;
        let draft = keys.draft(intent.transfer, mint(intent, &payer.tokens)?, tx_params)?;
        let market_price = tx_params.unit_price;
        let fee_params = FeeParams {
            network: intent.network(),
            price: market_price,
            market_price,
            max_fee: intent.max_fee,
        };
        let planned = pay(draft, intent, keys.from, &fee_params)?;
        check_remainder(payer, request, planned.fee)?;
        Ok((planned, Spends::Balance))
    }

    /// Plans an attempt that creates the same receipt as the earlier ones.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let escalates = tx_params.escalation().is_some();
        let tx_params: &SolanaTxParams = &tx_params.read()?;
        let intent = &stuck.attempts.request.intent;
        let keys = Keys::derive(context.key, context.from)?;
        let earlier =
            stuck.earlier(|bytes| Transaction::parse(bytes, keys.own, intent.transfer))?;
        // The last attempt may have failed because its price was too low, so double it.
        let highest = earlier.iter().map(|earlier| earlier.unit_price).max().unwrap_or_default();
        let market_price = tx_params.unit_price;
        let max_price =
            if escalates { u64::MAX } else { market_price.saturating_mul(MAX_MARKET_PRICES) };
        let price = market_price.max(highest.saturating_mul(2).min(max_price));
        let fee_params =
            FeeParams { network: intent.network(), price, market_price, max_fee: stuck.max_fee };
        let draft = keys.draft(intent.transfer, mint(intent, context.tokens)?, tx_params)?;
        if stuck.cancels()? {
            planned(&fee_params.add_to(Transaction { units: NATIVE_UNITS, pays: None, ..draft })?)
        } else {
            pay(draft, intent, keys.from, &fee_params)
        }
    }

    /// The receipt names the transfer.
    fn named_attempt(&self, raw: &Bytes) -> Option<Bytes> {
        signed_message(raw.as_slice()).map(|message| Bytes(message.to_vec()))
    }

    /// A sweep's amount is fixed. If it emptied the address, anyone could block it by sending one
    /// lamport, which would then be a remainder below the rent-exempt minimum.
    fn sweep_remainder(&self) -> Amount {
        Amount::new(MIN_BALANCE)
    }

    fn has_fee_market(&self) -> bool {
        true
    }

    /// A sweep has two signatures: the deposit address's and the omnibus address's.
    fn sweep_fee(&self, _: &ActiveKey, _: usize, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: SolanaTxParams = tx_params.read().ok()?;
        Some(cost(2, NATIVE_UNITS, tx_params.unit_price, tx_params.rent, false))
    }

    fn simulated_fee(&self, _: u64, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: SolanaTxParams = tx_params.read().ok()?;
        Some(cost(2, TOKEN_UNITS, tx_params.unit_price, tx_params.rent, true))
    }
}

/// The public keys of the wallet's omnibus address (`own`) and of the sending address (`from`).
struct Keys {
    own: Key,
    from: Key,
}

impl Keys {
    fn derive(key: &ActiveKey, from: AddressPath) -> Result<Self, PlanError> {
        let key_at = |path| key_at(key.plan.protocol, key.public_key.as_slice(), path).map_err(bad);
        Ok(Self { own: key_at(AddressPath::OMNIBUS)?, from: key_at(from)? })
    }

    /// Builds a zero-amount payment to the omnibus address with no priority fee, for the caller to
    /// fill in.
    fn draft(
        &self,
        transfer: TransferId,
        token: Option<Mint>,
        tx_params: &SolanaTxParams,
    ) -> Result<Transaction, PlanError> {
        let blockhash = address::decode(tx_params.blockhash.as_str());
        let blockhash =
            blockhash.ok_or_else(|| PlanError::NotYet(reasons::plan_node_block_hash_invalid()))?;
        Ok(Transaction {
            transfer,
            own: self.own,
            payer: if token.is_some() { self.own } else { self.from },
            blockhash,
            units: if token.is_some() { TOKEN_UNITS } else { NATIVE_UNITS },
            unit_price: 0,
            // Signers refuse more, so a node that overstates the rent would block the transfer.
            rent: tx_params.rent.min(MAX_RECEIPT_RENT),
            pays: Some(SolanaPayment { from: self.from, to: self.own, amount: 0, token }),
        })
    }
}

/// Returns the mint of the token being paid, or `None` for SOL.
fn mint(intent: &Intent, tokens: &Tokens) -> Result<Option<Mint>, PlanError> {
    if intent.asset.is_native() {
        return Ok(None);
    }
    let mint = tokens.get(intent.asset).and_then(|token| token::mint(intent.network(), token));
    let unknown = || PlanError::Impossible(reasons::token_not_in_policy(intent.asset));
    mint.map(Some).ok_or_else(unknown)
}

/// The priority fee that an attempt aims to pay. Prices are in micro-lamports per compute unit.
struct FeeParams {
    network: Network,
    price: u64,
    market_price: u64,
    /// The limit on the total cost, in lamports.
    max_fee: Amount,
}

impl FeeParams {
    /// Sets the transaction's price, lowered if necessary to fit the max fee. Fails if even the
    /// market price doesn't fit.
    fn add_to(&self, draft: Transaction) -> Result<Transaction, PlanError> {
        let Self { network, price, market_price, max_fee } = *self;
        let needed = Transaction { unit_price: price, ..draft.clone() }.cost()?;
        let offered = draft.with_capped_price(price, max_fee)?;
        offered
            .filter(|offered| offered.unit_price >= market_price)
            .ok_or_else(|| PlanError::above_max_fee(network, needed, max_fee))
    }
}

/// Prices `draft`, and fills in the intent's destination and amount.
fn pay(
    draft: Transaction,
    intent: &Intent,
    from: Key,
    fee_params: &FeeParams,
) -> Result<PlannedTx, PlanError> {
    let offered = fee_params.add_to(draft)?;
    let arrives = intent.amount_after_fee(offered.cost()?)?;
    let amount = u64::try_from(arrives.units()).map_err(|_| PlanError::out_of_range())?;
    let to = address::parse(intent.network(), intent.destination.as_str())
        .map_err(PlanError::invalid_destination)?;
    let token = offered.pays.as_ref().and_then(|pays| pays.token);
    planned(&Transaction { pays: Some(SolanaPayment { from, to, amount, token }), ..offered })
}

fn planned(transaction: &Transaction) -> Result<PlannedTx, PlanError> {
    Ok(PlannedTx { unsigned: transaction.encode()?.into(), fee: transaction.cost()? })
}

/// Checks that the fee payer is left with either nothing or at least the rent-exempt minimum,
/// whatever its pending transfers end up costing.
fn check_remainder(payer: &Payer, request: &TransferRequest, fee: Amount) -> Result<(), PlanError> {
    let intent = &request.intent;
    let native = request.intent.network().native_asset();
    let fee_path = if intent.asset == native { request.sender() } else { AddressPath::OMNIBUS };
    let balance = payer.funds.balance()?.at(fee_path).balance_in(native);
    let spent = intent.outflows(intent.amount_after_fee(fee)?, fee)?;
    // `check_balances` has already rejected an insufficient balance, so 0 means fully spent.
    let remainder = spent.get(&native).and_then(|spent| balance.free().checked_sub(*spent));
    let remainder = remainder.unwrap_or_default().units();
    let is_alone = balance.held().is_zero();
    if (remainder == 0 && is_alone) || remainder >= MIN_BALANCE {
        return Ok(());
    }
    let sol = |lamports| native.amount(Amount::new(lamports));
    let reason = reasons::plan_remainder_below_rent(sol(remainder), sol(MIN_BALANCE));
    Err(if is_alone { PlanError::WouldFail(reason) } else { PlanError::NotYet(reason) })
}
