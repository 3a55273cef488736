//! Encoding, strict parsing and hashing of unsigned Starknet transactions (version 3, SNIP-8).
//!
//! We sign only two kinds of `INVOKE`: a single call to a token's `transfer` (STRK is a token too),
//! and a cancellation, which makes no call. Anything else, such as a second call or an account
//! upgrade, can't be represented, so signers reject it.
//!
//! An account must be deployed before it can pay, so an address's first payment is signed together
//! with the deployment, which uses nonce 0. The *ledger nonce* counts only payments, and is
//! therefore the on-chain nonce minus 1.

use super::{
    address::{Account, SALT, is_address},
    hash::{Word, ZERO, keccak, low, number, poseidon, word},
};
use crate::{TransactionError, family::bad};
use strongroom_domain::Amount;

const VERSION: u128 = 3;

/// A resource bound: the maximum amount of one kind of gas, and the maximum price per unit in fri.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Bound {
    pub(super) max_amount: u64,
    pub(super) price: u128,
}

/// The bounds for L1 gas, L2 gas and L1 data gas, in that order.
pub(super) type Bounds = [Bound; 3];

/// The resources' names in the transaction hash, in the order of [`Bounds`].
const RESOURCES: [&[u8]; 3] = [b"L1_GAS", b"L2_GAS", b"L1_DATA"];

/// An unsigned `INVOKE` transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Transaction {
    /// The on-chain nonce. At least 1 for a payment or a cancellation, because the deployment uses
    /// 0.
    pub(super) nonce: u64,
    pub(super) bounds: Bounds,
    /// The priority fee, in fri per unit of L2 gas. It is charged on top of the bound's price.
    pub(super) tip: u64,
    /// The payment, or `None` for a cancellation, which makes no call.
    pub(super) pays: Option<TokenTransfer>,
}

/// A call to an ERC-20 contract's `transfer`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct TokenTransfer {
    /// The token's contract.
    pub(super) token: Word,
    pub(super) to: Word,
    /// In base units.
    pub(super) amount: Amount,
}

impl Bound {
    /// Packs the resource's name, the 64-bit amount and the 128-bit price into one word.
    fn encode(self, name: &[u8]) -> Word {
        word(&[name, &self.max_amount.to_be_bytes(), &self.price.to_be_bytes()].concat())
    }

    fn read(word: &Word) -> Option<Self> {
        let (rest, price) = word.split_last_chunk()?;
        let max_amount = u64::from_be_bytes(*rest.last_chunk()?);
        Some(Self { max_amount, price: u128::from_be_bytes(*price) })
    }
}

impl Transaction {
    /// Parses a transaction of `account`. Rejects any bytes that [`Self::encode`] would not
    /// produce.
    pub(super) fn parse(account: &Account, bytes: &[u8]) -> Result<Self, TransactionError> {
        let (words, _) = bytes.as_chunks::<32>();
        Self::read(words).filter(|read| read.encode(account) == bytes).ok_or_else(|| {
            bad("expected one call to a token's `transfer` from this wallet's account, on its \
            network and in Strongroom's canonical encoding")
        })
    }

    /// Extracts the variable fields and ignores the rest, which [`Self::parse`] checks by
    /// re-encoding.
    fn read(words: &[Word]) -> Option<Self> {
        // The fields are in the order that `encode` writes them.
        let [_, _, _, tip, l1, l2, data, _, nonce, _, calls @ ..] = words else { return None };
        let pays = match calls {
            [_] => None,
            [_, token, _, _, to, amount, _] if is_address(token) && is_address(to) => {
                Some(TokenTransfer { token: *token, to: *to, amount: Amount::new(low(amount)) })
            }
            _ => return None,
        };
        let nonce = u64::from_be_bytes(*nonce.last_chunk()?);
        let bounds = [Bound::read(l1)?, Bound::read(l2)?, Bound::read(data)?];
        let tip = u64::from_be_bytes(*tip.last_chunk()?);
        (nonce > 0).then_some(Self { nonce, bounds, tip, pays })
    }

    /// Returns the fee fields of the transaction hash: the tip and the resource bounds.
    fn fee_fields(&self) -> Vec<Word> {
        let bounds = self.bounds.iter().zip(RESOURCES).map(|(bound, name)| bound.encode(name));
        [number(self.tip.into())].into_iter().chain(bounds).collect()
    }

    /// Encodes the fields that the transaction hash covers, in the same order. Omits the paymaster
    /// data and the account deployment data, which are always empty.
    pub(super) fn encode(&self, account: &Account) -> Vec<u8> {
        let begin = [word(b"invoke"), number(VERSION), account.address];
        let end = [account.chain.id, number(self.nonce.into()), ZERO];
        let words: Vec<Word> = [begin.as_slice(), &self.fee_fields(), &end, &self.calls()].concat();
        words.concat()
    }

    /// Returns the calldata: the number of calls, then each call's contract, selector, argument
    /// count and arguments. The amount is a `u256`, so it takes two arguments, and the high half is
    /// always 0.
    pub(super) fn calls(&self) -> Vec<Word> {
        let Some(TokenTransfer { token, to, amount }) = self.pays else { return vec![ZERO] };
        let amount = number(amount.units());
        vec![number(1), token, keccak(b"transfer"), number(3), to, amount, ZERO]
    }

    /// Returns the transaction hash, which the account's key signs and which is also the
    /// transaction's ID.
    pub(super) fn hash(&self, account: &Account) -> Word {
        // `account_deployment_data` is empty, because a separate transaction deploys the account.
        let more = [poseidon(&[]), poseidon(&self.calls())];
        hash(account, &self.fee_fields(), b"invoke", self.nonce, &more)
    }

    /// Returns the nonce as the ledger counts it, from 0 for the first payment.
    pub(super) const fn ledger_nonce(&self) -> u64 {
        self.nonce.saturating_sub(1)
    }

    pub(super) const fn l2_gas(&self) -> Bound {
        let [_, l2_gas, _] = self.bounds;
        l2_gas
    }

    /// Returns whether this is the account's first payment.
    pub(super) const fn is_first(&self) -> bool {
        self.nonce == 1
    }

    /// Returns a transaction that consumes nonce 0 and makes no call. Deployment is permissionless,
    /// so this is needed if a third party has deployed the account first.
    pub(super) const fn noop_at_nonce_zero(&self) -> Self {
        Self { nonce: 0, pays: None, ..*self }
    }

    /// Returns the hashes that the account's key must sign, starting with this transaction's own.
    ///
    /// A first payment adds two: the account's deployment and [`Self::noop_at_nonce_zero`]. Both
    /// use nonce 0, so at most one of them can take effect.
    pub(super) fn messages(&self, account: &Account) -> Vec<Word> {
        let mut messages = vec![self.hash(account)];
        if self.is_first() {
            let more = [poseidon(&account.constructor), account.chain.class, SALT];
            messages.push(hash(account, &self.fee_fields(), b"deploy_account", 0, &more));
            messages.push(self.noop_at_nonce_zero().hash(account));
        }
        messages
    }

    /// Returns the maximum fee in fri, including the deployment for a first payment, or `None` on
    /// overflow.
    pub(super) fn cost(&self) -> Option<Amount> {
        let [l1_gas, l2_gas, data_gas] = self.bounds;
        let with_tip = Bound { price: l2_gas.price.checked_add(self.tip.into())?, ..l2_gas };
        cost(&[l1_gas, with_tip, data_gas], self.is_first())
    }
}

/// Extracts the resource bounds from an unsigned transaction, without validating the rest.
pub(super) fn bounds(unsigned: &[u8]) -> Option<Bounds> {
    let (words, _) = unsigned.as_chunks::<32>();
    Transaction::read(words).map(|read| read.bounds)
}

/// Returns the maximum fee that `bounds` allow, in fri, or `None` on overflow.
pub(super) fn cost(bounds: &Bounds, is_first: bool) -> Option<Amount> {
    let each = |bound: &Bound| u128::from(bound.max_amount).checked_mul(bound.price);
    let fee = bounds.iter().try_fold(0_u128, |sum, bound| sum.checked_add(each(bound)?))?;
    // The deployment that precedes a first payment has the same bounds, which doubles the cost.
    fee.checked_mul(if is_first { 2 } else { 1 }).map(Amount::new)
}

/// Computes a version 3 transaction hash. `more` holds the fields that are specific to `kind`.
fn hash(account: &Account, fee_fields: &[Word], kind: &[u8], nonce: u64, more: &[Word]) -> Word {
    let fields = [
        word(kind),
        number(VERSION),
        account.address,
        poseidon(fee_fields),
        // The paymaster data is empty, because the account pays its own fee.
        poseidon(&[]),
        account.chain.id,
        number(nonce.into()),
        // The data availability modes: L1 for both the nonce and the fee.
        ZERO,
    ];
    poseidon(&[fields.as_slice(), more].concat())
}
