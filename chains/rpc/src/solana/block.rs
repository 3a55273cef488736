//! Finds Solana deposits in finalized blocks.
//!
//! A deposit is the increase in an account's balance across a transaction, regardless of which
//! programs ran.
//!
//! Heights are slot numbers. A skipped slot is presented as an empty block with the hash of the
//! preceding block.

use super::{ANY_VERSION, SolanaNode};
use crate::{
    NodeError,
    collector::PaymentCollector,
    port::{IsOurs, ScannedBlock, TraceGap},
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use strongroom_chains::{
    Payment,
    solana::{asset_of, encode, parse, program, token_account},
};
use strongroom_domain::{Address, Amount, BlockHash, Network, Tokens, deposit::BlockRef};

/// Error codes for a slot that was skipped by its leader, or is missing from the node. The second
/// is used for old slots.
const SKIPPED: [i64; 2] = [-32_007, -32_009];
/// Error codes for a slot that isn't finalized yet, as far as the node knows.
const NOT_YET: [i64; 2] = [-32_004, -32_014];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    blockhash: BlockHash,
    previous_blockhash: BlockHash,
    /// The slot of the parent block.
    parent_slot: u64,
    /// Absent if the request's `transactionDetails` is `none`.
    transactions: Option<Vec<ListedTransaction>>,
}

/// A transaction of a block. `meta` is null if the node didn't record its effects.
#[derive(Deserialize)]
struct ListedTransaction {
    transaction: Accounts,
    meta: Option<Meta>,
}

#[derive(Deserialize)]
struct Transaction {
    transaction: Accounts,
    meta: Meta,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Accounts {
    signatures: Vec<String>,
    account_keys: Vec<Account>,
}

#[derive(Deserialize)]
struct Account {
    pubkey: Address,
    signer: bool,
}

/// A transaction's effects. The fee and balances are in lamports, and balances are in the order of
/// the transaction's accounts.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Meta {
    err: Value,
    pub(super) fee: u64,
    pre_balances: Vec<u64>,
    post_balances: Vec<u64>,
    pre_token_balances: Option<Vec<TokenBalance>>,
    post_token_balances: Option<Vec<TokenBalance>>,
}

/// The balances of a transaction's token accounts. An account that the transaction creates or
/// closes is in only one of the lists.
#[derive(Clone, Copy)]
struct TokenBalances<'a> {
    before: &'a [TokenBalance],
    after: &'a [TokenBalance],
}

/// The balance of a token account.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TokenBalance {
    account_index: usize,
    mint: Address,
    owner: Option<Address>,
    program_id: Option<Address>,
    ui_token_amount: TokenAmount,
}

#[derive(Deserialize)]
struct TokenAmount {
    /// In base units.
    amount: Amount,
}

impl Meta {
    /// Returns the increase in each account's balance, in lamports. 0 if it decreased. Ends at the
    /// first account for which the node omitted a balance.
    pub(super) fn received(&self) -> impl ExactSizeIterator<Item = u64> {
        let balances = self.pre_balances.iter().zip(&self.post_balances);
        balances.map(|(before, after)| after.saturating_sub(*before))
    }

    /// Returns `None` unless the node recorded both lists. Old ledgers have neither.
    fn token_balances(&self) -> Option<TokenBalances<'_>> {
        let before = self.pre_token_balances.as_deref()?;
        Some(TokenBalances { before, after: self.post_token_balances.as_deref()? })
    }
}

impl TokenBalances<'_> {
    fn received(self, after: &TokenBalance) -> Amount {
        let is_same_account =
            |balance: &&TokenBalance| balance.account_index == after.account_index;
        let before = self.before.iter().find(is_same_account);
        let before = before.map_or(Amount::ZERO, |before| before.ui_token_amount.amount);
        after.ui_token_amount.amount.checked_sub(before).unwrap_or_default()
    }

    /// Returns the owners of the accounts that lost this token, including closed ones. `None` if the
    /// node omits an owner.
    fn payers(self, mint: &Address) -> Option<BTreeSet<Address>> {
        let has_paid = |before: &&TokenBalance| {
            let mut balances = self.after.iter();
            let after = balances
                .find(|after| after.account_index == before.account_index && after.mint == *mint);
            let left = after.map_or(Amount::ZERO, |after| after.ui_token_amount.amount);
            before.mint == *mint && left < before.ui_token_amount.amount
        };
        self.before.iter().filter(has_paid).map(|payer| payer.owner.clone()).collect()
    }
}

impl Transaction {
    /// Returns the accounts that lost lamports other than the fee, which the first account pays.
    fn native_payers(&self) -> BTreeSet<Address> {
        let Meta { fee, pre_balances, post_balances, .. } = &self.meta;
        let fees = std::iter::once(*fee).chain(std::iter::repeat(0));
        let balances = pre_balances.iter().zip(post_balances).zip(fees);
        let accounts = self.transaction.account_keys.iter().zip(balances);
        let payers =
            accounts.filter(|(_, ((before, after), fee))| before.saturating_sub(**after) > *fee);
        payers.map(|(account, _)| account.pubkey.clone()).collect()
    }

    /// Returns the source addresses of a deposit from `payers`. Unless they all signed, a program or
    /// delegate moved the funds on behalf of any of the signers, so those are added.
    fn source_addresses(&self, mut payers: BTreeSet<Address>) -> BTreeSet<Address> {
        let signers = self.transaction.account_keys.iter().filter(|account| account.signer);
        let signers: BTreeSet<_> = signers.map(|account| account.pubkey.clone()).collect();
        if payers.is_empty() || !payers.is_subset(&signers) {
            payers.extend(signers);
        }
        payers
    }
}

enum Slot {
    Block(Response),
    Skipped,
    NotYet,
}

impl SolanaNode {
    /// Fetches a finalized slot. `details` is the `transactionDetails` level of `getBlock`.
    async fn slot(&self, slot: u64, details: &str) -> Result<Slot, NodeError> {
        let options = json!({
            "commitment": "finalized", "transactionDetails": details, "rewards": false,
            "maxSupportedTransactionVersion": ANY_VERSION,
        });
        let response: Result<Option<Response>, _> =
            self.rpc.request("getBlock", json!([slot, options])).await;
        match response {
            Ok(Some(block)) => Ok(Slot::Block(block)),
            Ok(None) => Ok(Slot::NotYet),
            Err(NodeError::Rejected { code, .. }) if SKIPPED.contains(&code) => Ok(Slot::Skipped),
            Err(NodeError::Rejected { code, .. }) if NOT_YET.contains(&code) => Ok(Slot::NotYet),
            Err(error) => Err(error),
        }
    }

    /// Returns the hash of the block at this slot, or of the preceding block if it was skipped.
    /// `None` if the slot isn't finalized.
    pub(super) async fn hash_at(&self, slot: u64) -> Result<Option<BlockHash>, NodeError> {
        match self.slot(slot, "none").await? {
            Slot::Block(block) => Ok(Some(block.blockhash)),
            Slot::NotYet => Ok(None),
            Slot::Skipped => self.hash_before(slot).await.map(Some),
        }
    }

    /// Returns the hash of the last block before a skipped slot.
    ///
    /// The next block's parent slot proves that the slot really was skipped. A node restarted from
    /// a snapshot reports missing blocks the same way, and their deposits would never be credited.
    async fn hash_before(&self, slot: u64) -> Result<BlockHash, NodeError> {
        let lacks = || self.rpc.unavailable(format!("it lacks the block at slot {slot}"));
        let request = json!([slot, 1, { "commitment": "finalized" }]);
        let next: Vec<u64> = self.rpc.request("getBlocksWithLimit", request).await?;
        match self.slot(*next.first().ok_or_else(lacks)?, "none").await? {
            Slot::Block(next) if next.parent_slot < slot => Ok(next.previous_blockhash),
            Slot::Block(_) | Slot::Skipped | Slot::NotYet => Err(lacks()),
        }
    }

    /// Fetches the block at this slot and extracts its payments to our addresses.
    pub(super) async fn incoming_payments(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let mut payments = PaymentCollector::new(self.network, tokens, is_ours);
        let response = match self.slot(height, "accounts").await? {
            Slot::Block(response) => response,
            Slot::NotYet => return Ok(None),
            Slot::Skipped => {
                let hash = self.hash_before(height).await?;
                let previous = Some(hash.clone());
                return Ok(Some(payments.into_block(BlockRef { height, hash }, previous)));
            }
        };
        let missing = || self.rpc.malformed("getBlock", "the field `transactions` is missing");
        let transactions = response.transactions.ok_or_else(missing)?;
        let mut trace_gap = None;
        for ListedTransaction { transaction, meta } in transactions {
            let accounts = transaction.account_keys.len();
            let Some(meta) = meta.filter(|meta| meta.received().len() >= accounts) else {
                trace_gap = Some(TraceGap::MissingMetadata);
                // If it paid us, reconciliation finds the funds.
                tracing::debug!(slot = height, "skipping a transaction without complete metadata");
                continue;
            };
            if meta.err.is_null() {
                let transaction = Transaction { transaction, meta };
                add_native_payments(&mut payments, &transaction);
                if let Some(balances) = transaction.meta.token_balances() {
                    add_tokens(&mut payments, &transaction, balances);
                } else {
                    trace_gap = Some(TraceGap::MissingMetadata);
                    tracing::debug!(slot = height, "a transaction has no token balances");
                }
            }
        }
        self.drop_unsupported(&mut payments).await?;
        let at = BlockRef { height, hash: response.blockhash };
        let previous = (height > 0).then_some(response.previous_blockhash);
        Ok(Some(ScannedBlock { trace_gap, ..payments.into_block(at, previous) }))
    }
}

fn add_native_payments(payments: &mut PaymentCollector<'_>, transaction: &Transaction) {
    let accounts = transaction.transaction.account_keys.iter().zip(transaction.meta.received());
    for (index, (Account { pubkey, .. }, lamports)) in accounts.enumerate() {
        if lamports > 0 && (payments.is_ours)(pubkey) {
            let amount = Amount::new(lamports.into());
            let asset = payments.network.native_asset();
            let payment = Payment { asset, to: pubkey.clone(), amount };
            add(payments, transaction, index, payment, Some(transaction.native_payers()));
        }
    }
}

/// Adds a transaction's token deposits. Only associated token accounts count, because wallets never
/// spend from any other.
fn add_tokens(
    payments: &mut PaymentCollector<'_>,
    transaction: &Transaction,
    balances: TokenBalances<'_>,
) {
    for after in balances.after {
        let amount = balances.received(after);
        let Some(owner) = after.owner.as_ref().filter(|_| !amount.is_zero()) else { continue };
        if !(payments.is_ours)(owner) {
            continue;
        }
        let is_spendable = is_associated_token_account(payments.network, transaction, after, owner);
        match asset_of(payments.tokens, payments.network, &after.mint).filter(|_| is_spendable) {
            Some(asset) => {
                let payment = Payment { asset, to: owner.clone(), amount };
                let payers = balances.payers(&after.mint);
                add(payments, transaction, after.account_index, payment, payers);
            }
            None => drop(payments.ignored.insert(after.mint.clone())),
        }
    }
}

/// Returns whether a token account is its owner's associated token account.
fn is_associated_token_account(
    network: Network,
    transaction: &Transaction,
    balance: &TokenBalance,
    owner: &Address,
) -> bool {
    let key = |address: &Address| parse(network, address.as_str()).ok();
    let main = || {
        let program = match &balance.program_id {
            Some(program) => key(program)?,
            None => program::TOKEN,
        };
        encode(&token_account(&key(owner)?, &program, &key(&balance.mint)?).ok()?).ok()
    };
    let account = transaction.transaction.account_keys.get(balance.account_index);
    account.is_some_and(|account| main().as_ref() == Some(&account.pubkey))
}

fn add(
    payments: &mut PaymentCollector<'_>,
    transaction: &Transaction,
    index: usize,
    payment: Payment,
    payers: Option<BTreeSet<Address>>,
) {
    let Some(signature) = transaction.transaction.signatures.first() else { return };
    let locator = format!("{signature}#{index}");
    payments.add(payment, locator, payers.map(|payers| transaction.source_addresses(payers)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::{Asset, Token};

    const OWN: &str = "FVen3X669xLzsi6N2V91DoiyzHzg1uAgqiT8jZ9nS96Z";
    const MINT: &str = "EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGkGZwyTDt1v";
    const PAYER: &str = "7v91N7iZ9mNicL8WfG6cgSCKyRXydQjLh6UYBWwm6y1Q";

    fn main_account() -> String {
        let [own, mint] = [OWN, MINT].map(|text| parse(Network::SOLANA, text).unwrap());
        encode(&token_account(&own, &program::TOKEN, &mint).unwrap()).unwrap().to_string()
    }

    /// A transaction that pays 5 lamports, and 7 base units to this token account of ours.
    fn transaction(token_account: &str) -> Transaction {
        let token = |amount: &str| {
            json!({
                "accountIndex": 2, "mint": MINT, "owner": OWN, "programId": "TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA",
                "uiTokenAmount": { "amount": amount, "decimals": 6, "uiAmount": null, "uiAmountString": "" },
            })
        };
        let keys = [PAYER, OWN, token_account].map(|key| json!({ "pubkey": key, "signer": false }));
        serde_json::from_value(json!({
            "transaction": { "signatures": ["5signature"], "accountKeys": keys },
            "meta": {
                "err": null, "fee": 5_000, "preBalances": [9_000, 10, 1], "postBalances": [3_995, 15, 1],
                "preTokenBalances": [token("3")], "postTokenBalances": [token("10")],
            },
        }))
        .unwrap()
    }

    fn actual(token_account: &str, tokens: &Tokens) -> (Vec<(Asset, u128, String)>, usize) {
        let mut is_ours = |address: &Address| address.as_str() == OWN;
        let network = Network::SOLANA;
        let mut payments = PaymentCollector::new(network, tokens, &mut is_ours);
        let transaction = transaction(token_account);
        add_native_payments(&mut payments, &transaction);
        add_tokens(&mut payments, &transaction, transaction.meta.token_balances().unwrap());
        let arrivals = payments.arrivals.into_iter();
        let arrivals =
            arrivals.map(|arrival| (arrival.asset, arrival.amount.units(), arrival.locator));
        (arrivals.collect(), payments.ignored.len())
    }

    #[test]
    fn the_source_is_the_debited_owner_rather_than_the_fee_payer() {
        for (has_owner_signed, expected) in [(true, &["owner"][..]), (false, &["owner", "relayer"])]
        {
            let keys =
                [("relayer", true), ("owner", has_owner_signed), (OWN, false), ("closed", false)];
            let keys = keys.map(|(key, signer)| json!({ "pubkey": key, "signer": signer }));
            let closed = json!({ "accountIndex": 3, "mint": MINT, "owner": "owner", "uiTokenAmount": { "amount": "7" } });
            let transaction: Transaction = serde_json::from_value(json!({
                "transaction": { "signatures": [], "accountKeys": keys },
                "meta": {
                    "err": null, "fee": 10, "preBalances": [30, 9, 0, 0], "postBalances": [20, 4, 5, 0],
                    "preTokenBalances": [closed], "postTokenBalances": [],
                },
            }))
            .unwrap();
            let balances = transaction.meta.token_balances().unwrap();
            let token_payers = balances.payers(&MINT.parse().unwrap()).unwrap();
            for payers in [transaction.native_payers(), token_payers] {
                assert_eq!(json!(transaction.source_addresses(payers)), json!(expected));
            }
        }
    }

    #[test]
    fn what_an_account_has_more_after_a_transaction_is_a_deposit() {
        let native = Network::SOLANA.native_asset();
        let usdc = "solana/usdc".parse().unwrap();
        let id = format!("token:{MINT}").parse().unwrap();
        let token = Token { id, decimals: 6, min_sweep: Amount::new(1), closed: false };
        let tokens = Tokens([(usdc, token)].into());
        let in_native = (native, 5, "5signature#1".to_owned());
        let in_token = (usdc, 7, "5signature#2".to_owned());
        assert_eq!(actual(&main_account(), &tokens), (vec![in_native.clone(), in_token], 0));
        assert_eq!(actual(&main_account(), &Tokens::default()), (vec![in_native.clone()], 1));
        // Another token account of the same owner, from which we never spend.
        assert_eq!(actual(PAYER, &tokens), (vec![in_native], 1));
    }
}
