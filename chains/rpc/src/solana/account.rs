//! Reads accounts. An address has its coins in the account of that address, and each token in another one, its token
//! account. A token itself is an account too, the mint. Newer mints can have extensions, such as interest or a fee for
//! each transfer. Some of them are a reason not to hold a token, or not to pay with it now.

use super::{At, SolanaNode};
use crate::{
    NodeError, ScanScope,
    collector::PaymentCollector,
    port::{OnChainBalance, OnChainBalances},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::json;
use std::{collections::BTreeSet, ops::Range};
use strongroom_chains::{
    Estimate, Payment,
    solana::{encode, mint_of, parse, program, token_account},
};
use strongroom_domain::{Address, Amount, Asset, Tokens, deposit::BlockRef};

/// The most accounts that nodes return together.
const MAX_ACCOUNTS: usize = 100;

/// Extensions of Token-2022 (`ExtensionType`) that can be a reason not to pay a token, depending on what they say. All
/// others are harmless, such as a name or a permanent delegate.
const TRANSFER_FEE: u16 = 1;
const NON_TRANSFERABLE: u16 = 9;
const INTEREST: u16 = 10;
const TRANSFER_HOOK: u16 = 14;
const SCALED_AMOUNT: u16 = 25;

/// 1 as a number with 64 bits and a floating point (IEEE 754).
const FACTOR_ONE: [u8; 8] = [0, 0, 0, 0, 0, 0, 0xf0, 0x3f];

/// All of Solana's networks have epochs of this length.
const SLOTS_IN_EPOCH: u64 = 432_000;

/// More than the 150 blocks for which a transaction is valid, because some slots have no block.
const VALID_FOR_SLOTS: u64 = 1_000;

fn is_zero(data: &[u8], range: Range<usize>) -> bool {
    data.get(range).is_some_and(|part| part.iter().all(|byte| *byte == 0))
}

#[derive(Deserialize)]
struct Response {
    lamports: u64,
    owner: Address,
    /// In base64, and the name of this encoding.
    data: (String, String),
}

struct Account {
    lamports: u64,
    owner: Address,
    data: Vec<u8>,
}

impl Account {
    /// The balance of a token account: 8 bytes after the mint and the owner.
    fn tokens(&self) -> Option<Amount> {
        let amount = self.data.get(64..72)?.try_into().ok()?;
        Some(Amount::new(u64::from_le_bytes(amount).into()))
    }

    /// Whether the token's issuer has frozen this token account. Its state comes after the balance and an optional
    /// delegate (`AccountState::Frozen` of spl-token).
    fn is_frozen(&self) -> bool {
        self.data.get(108) == Some(&2)
    }

    /// The types and the data of a mint's extensions. They follow the 165 bytes that a token account has without them,
    /// and a byte for the kind of account. Each has a type, a length, and so many bytes.
    fn extensions(&self) -> Vec<(u16, &[u8])> {
        let mut rest = self.data.get(166..).unwrap_or_default();
        let mut extensions = Vec::new();
        while let Some((header, more)) = rest.split_first_chunk::<4>() {
            let [kind_0, kind_1, length_0, length_1] = *header;
            let length = usize::from(u16::from_le_bytes([length_0, length_1])).min(more.len());
            let (data, next) = more.split_at(length);
            extensions.push((u16::from_le_bytes([kind_0, kind_1]), data));
            rest = next;
        }
        extensions
    }

    /// Why we can't hold a token with this mint. An extension that does nothing now is no reason, because issuers add
    /// those that they may need one day, and can't add them later.
    fn unsupported(&self) -> Option<&'static str> {
        self.extensions().into_iter().find_map(|(kind, data)| match kind {
            NON_TRANSFERABLE => Some("it can't be transferred"),
            // The rates before and after the last change.
            INTEREST if !is_zero(data, 40..42) || !is_zero(data, 50..52) => {
                Some("its amounts bear interest")
            }
            TRANSFER_HOOK if !is_zero(data, 32..64) => Some("its transfers call another program"),
            // The factors before and after the next change.
            SCALED_AMOUNT
                if [32..40, 48..56].map(|at| data.get(at)) != [Some(&FACTOR_ONE[..]); 2] =>
            {
                Some("its amounts are scaled")
            }
            _ => None,
        })
    }

    /// Whether the payee gets less than is paid, while a transaction is valid that is planned at this slot. A mint has
    /// its last two fees. Each has the epoch in which it begins, the most that it takes, and its rate.
    fn charges(&self, slot: u64) -> bool {
        let epoch = |slot: u64| slot.checked_div(SLOTS_IN_EPOCH).unwrap_or_default();
        self.extensions().into_iter().filter(|(kind, _)| *kind == TRANSFER_FEE).any(|(_, data)| {
            let older = !is_zero(data, 80..88) && !is_zero(data, 88..90);
            let newer = !is_zero(data, 98..106) && !is_zero(data, 106..108);
            let begins = data.get(90..98).and_then(|bytes| bytes.try_into().ok());
            let begins = begins.map_or(0, u64::from_le_bytes);
            let last = epoch(slot.saturating_add(VALID_FOR_SLOTS));
            (older && epoch(slot) < begins) || (newer && last >= begins)
        })
    }
}

impl SolanaNode {
    /// The accounts at these addresses, and the slot after which they are so.
    async fn accounts(
        &self,
        addresses: &[Address],
    ) -> Result<(u64, Vec<Option<Account>>), NodeError> {
        const METHOD: &str = "getMultipleAccounts";
        let request = json!([addresses, { "commitment": "finalized", "encoding": "base64" }]);
        let result: At<Vec<Option<Response>>> = self.rpc.request(METHOD, request).await?;
        if result.value.len() != addresses.len() {
            return Err(self.rpc.malformed(METHOD, "another number of accounts"));
        }
        let read = |Response { lamports, owner, data: (text, _) }| {
            let data = STANDARD.decode(text);
            let data = data.map_err(|_| self.rpc.malformed(METHOD, "the data is not base64"))?;
            Ok::<_, NodeError>(Account { lamports, owner, data })
        };
        let accounts = result.value.into_iter().map(|response| response.map(&read).transpose());
        Ok((result.context.slot, accounts.collect::<Result<_, _>>()?))
    }

    async fn account(&self, address: &Address) -> Result<Option<Account>, NodeError> {
        let (_, accounts) = self.accounts(std::slice::from_ref(address)).await?;
        Ok(accounts.into_iter().next().flatten())
    }

    /// Whether an account belongs to a program, and not to whoever has its key.
    pub(super) async fn is_of_program(&self, address: &Address) -> Result<bool, NodeError> {
        let account = self.account(address).await?;
        Ok(account.is_some_and(|account| !is(&account.owner, &program::SYSTEM)))
    }

    /// Finds payments from which the payee would get nothing, or not what was approved.
    pub(super) async fn try_payment(
        &self,
        from: &Address,
        payment: &Payment,
        tokens: &Tokens,
    ) -> Result<Estimate, NodeError> {
        let payee = self.account(&payment.to).await?;
        let is_token =
            |owner: &Address| is(owner, &program::TOKEN) || is(owner, &program::TOKEN_2022);
        if payee.is_some_and(|payee| is_token(&payee.owner)) {
            let reason = "it is a token's account or mint, from which nobody could spend: expected the \
                          address that owns the account";
            return Ok(Estimate::Fails { reason: reason.to_owned() });
        }
        if let Some(token) = tokens.get(payment.asset) {
            let (slot, mint) = self.accounts(std::slice::from_ref(token.id.contract())).await?;
            let mint = mint.into_iter().next().flatten();
            let charges = mint.as_ref().is_some_and(|mint| mint.charges(slot));
            let why = charges.then_some("its issuer keeps a part of each payment now");
            if let Some(why) = why.or_else(|| why_unsupported(mint.as_ref())) {
                return Ok(Estimate::Fails { reason: format!("the token isn't supported: {why}") });
            }
        }
        if !payment.asset.is_native() && self.is_frozen(from, payment, tokens).await? {
            let reason = "the token's issuer has frozen the account that pays, or the payee's";
            return Ok(Estimate::Fails { reason: reason.to_owned() });
        }
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn is_frozen(
        &self,
        from: &Address,
        payment: &Payment,
        tokens: &Tokens,
    ) -> Result<bool, NodeError> {
        let token_accounts =
            [from, &payment.to].into_iter().flat_map(|owner| self.places(owner, tokens));
        let paid = token_accounts.filter(|(_, asset, _)| *asset == payment.asset);
        let places: Vec<_> = paid.map(|(_, _, place)| place).collect();
        let (_, accounts) = self.accounts(&places).await?;
        Ok(accounts.iter().flatten().any(Account::is_frozen))
    }

    pub(super) async fn why_unsupported(
        &self,
        mint: &Address,
    ) -> Result<Option<&'static str>, NodeError> {
        Ok(why_unsupported(self.account(mint).await?.as_ref()))
    }

    /// Leaves out deposits of tokens that have an extension which we don't support. Reconciliation shows
    /// them as a discrepancy. A fee is no reason, because the client gets what has arrived.
    pub(super) async fn drop_unsupported(
        &self,
        payments: &mut PaymentCollector<'_>,
    ) -> Result<(), NodeError> {
        let PaymentCollector { tokens, arrivals, ignored, .. } = payments;
        let arrived: BTreeSet<Asset> = arrivals.iter().map(|arrival| arrival.asset).collect();
        for asset in arrived {
            let Some(token) = tokens.get(asset) else { continue };
            let Some(why) = self.why_unsupported(token.id.contract()).await? else { continue };
            tracing::error!(%asset, why, "deposits of this token are not credited");
            arrivals.retain(|arrival| arrival.asset != asset);
            ignored.insert(token.id.contract().clone());
        }
        Ok(())
    }

    /// The present balances of these addresses. Nodes don't know earlier states.
    pub(super) async fn balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        let ScanScope { addresses, tokens, .. } = scope;
        let wanted: Vec<_> =
            addresses.iter().flat_map(|owner| self.places(owner, tokens)).collect();
        let mut height = self.last_slot().await?;
        let mut held = Vec::new();
        for (number, part) in wanted.chunks(MAX_ACCOUNTS).enumerate() {
            self.progress.set(number.saturating_mul(MAX_ACCOUNTS), wanted.len());
            let places: Vec<_> = part.iter().map(|(_, _, place)| place.clone()).collect();
            let (slot, accounts) = self.accounts(&places).await?;
            height = slot;
            for ((address, asset, _), account) in part.iter().zip(accounts) {
                let amount = account.and_then(|account| {
                    let native = Amount::new(account.lamports.into());
                    if asset.is_native() { Some(native) } else { account.tokens() }
                });
                held.push(OnChainBalance::balance(address, *asset, amount.unwrap_or_default()));
            }
        }
        let missing_block = || self.rpc.unavailable("it lacks the block of these balances");
        let hash = self.hash_at(height).await?.ok_or_else(missing_block)?;
        Ok(Some(OnChainBalances { held, ..OnChainBalances::at(BlockRef { height, hash }) }))
    }

    /// The accounts in which an address has its coins and each token: owner, asset, and the account's address.
    fn places(&self, owner: &Address, tokens: &Tokens) -> Vec<(Address, Asset, Address)> {
        let native = (owner.clone(), self.network.native_asset(), owner.clone());
        let of_token = tokens.on(self.network).filter_map(|(asset, token)| {
            let (program, mint) = mint_of(self.network, token)?;
            let key = parse(self.network, owner.as_str()).ok()?;
            let place = encode(&token_account(&key, &program, &mint).ok()?).ok()?;
            Some((owner.clone(), asset, place))
        });
        std::iter::once(native).chain(of_token).collect()
    }
}

fn why_unsupported(mint: Option<&Account>) -> Option<&'static str> {
    let Some(mint) = mint else { return Some("it has no mint") };
    if is(&mint.owner, &program::TOKEN_2022) { mint.unsupported() } else { None }
}

fn is(address: &Address, program: &strongroom_chains::solana::Key) -> bool {
    encode(program).is_ok_and(|program| program == *address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mint(extensions: &[(u16, Vec<u8>)]) -> Account {
        let extensions = extensions.iter().flat_map(|(kind, data)| {
            let length = u16::try_from(data.len()).unwrap();
            [&kind.to_le_bytes()[..], &length.to_le_bytes(), data].concat()
        });
        let data = [0; 165].into_iter().chain([1]).chain(extensions).collect();
        Account { lamports: 1, owner: "1".parse().unwrap(), data }
    }

    /// Data of this length with these bytes in it.
    fn data(length: usize, at: usize, bytes: &[u8]) -> Vec<u8> {
        let mut data = vec![0; length];
        data[at..at + bytes.len()].copy_from_slice(bytes);
        data
    }

    #[test]
    fn a_frozen_token_account_is_recognized() {
        for (state, is_frozen) in [(1, false), (2, true)] {
            let data = [&[0; 108][..], &[state], &[0; 56]].concat();
            let account = Account { lamports: 1, owner: "1".parse().unwrap(), data };
            assert_eq!(account.is_frozen(), is_frozen, "{state}");
        }
    }

    /// As in PYUSD's mint, where neither a fee nor a program is set.
    #[test]
    fn an_extension_counts_only_if_it_does_something() {
        let unscaled = [FACTOR_ONE, [0; 8], FACTOR_ONE].concat();
        let harmless = [
            (TRANSFER_FEE, vec![0; 108]),
            (4, vec![7; 65]),
            (12, vec![7; 32]),
            (TRANSFER_HOOK, data(64, 0, &[7; 32])),
            (16, vec![7; 129]),
            (INTEREST, data(52, 42, &[7; 8])),
            (SCALED_AMOUNT, data(56, 32, &unscaled)),
        ];
        assert_eq!(mint(&harmless).unsupported(), None);
        assert!(!mint(&harmless).charges(0));
        for harmful in [
            (NON_TRANSFERABLE, vec![]),
            (INTEREST, data(52, 50, &[1])),
            (TRANSFER_HOOK, data(64, 32, &[7; 32])),
            (SCALED_AMOUNT, data(56, 32, &FACTOR_ONE)),
            (TRANSFER_HOOK, vec![]),
        ] {
            let mint = mint(&[&harmless[..], std::slice::from_ref(&harmful)].concat());
            assert!(mint.unsupported().is_some(), "{harmful:?}");
        }
    }

    #[test]
    fn a_transfer_fee_counts_from_its_epoch_on() {
        let fee = |epoch: u64, rate: u16| {
            [&epoch.to_le_bytes()[..], &u64::MAX.to_le_bytes(), &rate.to_le_bytes()].concat()
        };
        let mint = |older, newer| {
            let fees = [fee(0, older), fee(5, newer)].concat();
            mint(&[(TRANSFER_FEE, data(108, 72, &fees))])
        };
        let begins = 5 * SLOTS_IN_EPOCH;
        for (older, newer, slot, expected) in [
            (0, 0, begins, false),
            (0, 100, begins - VALID_FOR_SLOTS - 1, false),
            (0, 100, begins - VALID_FOR_SLOTS, true),
            (0, 100, begins, true),
            (100, 0, begins - 1, true),
            (100, 0, begins, false),
        ] {
            assert_eq!(mint(older, newer).charges(slot), expected, "{older} {newer} {slot}");
        }
    }
}
