//! Reads Solana accounts, for reconciliation and for checks before a payment is planned.
//!
//! An address holds SOL in its own account, and each token in a separate associated token account.
//! A token is defined by its mint account. Token-2022 mints can have extensions, such as interest
//! or a transfer fee, some of which prevent us from holding the token or from sending it at
//! present.

use super::{At, SolanaNode};
use crate::{
    FreezeQuery, NodeError, ScanScope, TokenInspection,
    collector::PaymentCollector,
    port::{OnChainBalance, OnChainBalances},
    progress::PARALLEL_READS,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::json;
use std::{collections::BTreeSet, ops::Range};
use strongroom_chains::{
    Estimate, Payment,
    solana::{encode, mint_of, parse, program, token_account},
};
use strongroom_domain::{Address, Amount, Asset, Token, Tokens, deposit::BlockRef};

const STALE_READ_ATTEMPTS: usize = 4;
/// About one slot.
const STALE_READ_PAUSE: std::time::Duration = std::time::Duration::from_millis(400);
/// The maximum number of accounts in one `getMultipleAccounts` call.
const MAX_ACCOUNTS: usize = 100;

/// The owners of all accounts that hold a program's code.
const LOADERS: [&str; 5] = [
    "NativeLoader1111111111111111111111111111111",
    "BPFLoader1111111111111111111111111111111111",
    "BPFLoader2111111111111111111111111111111111",
    "BPFLoaderUpgradeab1e11111111111111111111111",
    "LoaderV411111111111111111111111111111111111",
];

// The Token-2022 extensions (`ExtensionType`) that can rule out a token, depending on their
// settings. All others, such as metadata or a permanent delegate, are accepted.
const TRANSFER_FEE: u16 = 1;
const NON_TRANSFERABLE: u16 = 9;
const INTEREST: u16 = 10;
const TRANSFER_HOOK: u16 = 14;
const SCALED_AMOUNT: u16 = 25;

/// 1.0 as a little-endian IEEE 754 double.
const FACTOR_ONE: [u8; 8] = [0, 0, 0, 0, 0, 0, 0xf0, 0x3f];

/// The epoch length on all Solana networks.
const SLOTS_IN_EPOCH: u64 = 432_000;

/// An upper estimate of a transaction's lifetime in slots. It exceeds the 150 blocks of validity,
/// because some slots have no block.
const VALID_FOR_SLOTS: u64 = 1_000;

fn is_zero(data: &[u8], range: Range<usize>) -> bool {
    data.get(range).is_some_and(|part| part.iter().all(|byte| *byte == 0))
}

#[derive(Deserialize)]
struct Response {
    lamports: u64,
    owner: Address,
    /// The base64 data, and the name of its encoding.
    data: (String, String),
}

struct Account {
    lamports: u64,
    owner: Address,
    data: Vec<u8>,
}

impl Account {
    /// Returns a token account's balance: the 8 bytes after the mint and the owner.
    fn tokens(&self) -> Option<Amount> {
        let amount = self.data.get(64..72)?.try_into().ok()?;
        Some(Amount::new(u64::from_le_bytes(amount).into()))
    }

    /// Returns whether the issuer has frozen this token account (`AccountState::Frozen` in
    /// spl-token). The state follows the balance and the optional delegate.
    fn is_frozen(&self) -> bool {
        self.data.get(108) == Some(&2)
    }

    /// Returns the decimals of an initialized mint, or `None` for a token program's other accounts.
    /// A mint has 82 bytes, or else extensions, which follow the account type 1.
    fn mint_decimals(&self) -> Option<u8> {
        let is_mint = self.data.len() == 82 || self.data.get(165) == Some(&1);
        let is_initialized = self.data.get(45) == Some(&1);
        self.data.get(44).copied().filter(|_| is_mint && is_initialized)
    }

    /// Returns the type and data of each extension of a mint. Extensions are TLV entries that
    /// follow the 165 bytes of a base token account and one byte for the account type.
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

    /// Returns why wallets can't hold this mint's token, if so. Inactive extensions are accepted:
    /// issuers can't add extensions later, so they include any that they might need.
    fn unsupported(&self) -> Option<&'static str> {
        self.extensions().into_iter().find_map(|(kind, data)| match kind {
            NON_TRANSFERABLE => Some("it can't be transferred"),
            // The interest rates before and after the last update.
            INTEREST if !is_zero(data, 40..42) || !is_zero(data, 50..52) => {
                Some("its amounts bear interest")
            }
            TRANSFER_HOOK if !is_zero(data, 32..64) => Some("its transfers call another program"),
            // The current multiplier and the next one.
            SCALED_AMOUNT
                if [32..40, 48..56].map(|at| data.get(at)) != [Some(&FACTOR_ONE[..]); 2] =>
            {
                Some("its amounts are scaled")
            }
            _ => None,
        })
    }

    /// Returns whether a transfer fee could apply during the lifetime of a transaction planned at
    /// `slot`. A mint stores its older and newer fee, each as a starting epoch, a maximum and a
    /// rate.
    fn charges_transfer_fee(&self, slot: u64) -> bool {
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
    /// Fetches the finalized accounts at these addresses, and the slot as of which they were read.
    async fn accounts(
        &self,
        addresses: &[Address],
    ) -> Result<(u64, Vec<Option<Account>>), NodeError> {
        const METHOD: &str = "getMultipleAccounts";
        let request = json!([addresses, { "commitment": "finalized", "encoding": "base64" }]);
        let result: At<Vec<Option<Response>>> = self.rpc.request(METHOD, request).await?;
        if result.value.len() != addresses.len() {
            return Err(self.rpc.malformed(METHOD, "wrong number of accounts"));
        }
        let read = |Response { lamports, owner, data: (text, _) }| {
            let data = STANDARD.decode(text);
            let data = data.map_err(|_| self.rpc.malformed(METHOD, "the data is not base64"))?;
            Ok::<_, NodeError>(Account { lamports, owner, data })
        };
        let accounts = result.value.into_iter().map(|response| response.map(&read).transpose());
        Ok((result.context.slot, accounts.collect::<Result<_, _>>()?))
    }

    /// Reads accounts as of `min_slot` or later. Behind a load balancer, a lagging node may respond
    /// with a balance from before a sweep, which would look like a surplus.
    async fn accounts_since(
        &self,
        min_slot: u64,
        addresses: &[Address],
    ) -> Result<(u64, Vec<Option<Account>>), NodeError> {
        for _ in 0..STALE_READ_ATTEMPTS {
            let (slot, accounts) = self.accounts(addresses).await?;
            if slot >= min_slot {
                return Ok((slot, accounts));
            }
            tokio::time::sleep(STALE_READ_PAUSE).await;
        }
        Err(self.rpc.unavailable("its balances lag behind its newest block"))
    }

    async fn account(&self, address: &Address) -> Result<Option<Account>, NodeError> {
        let (_, accounts) = self.accounts(std::slice::from_ref(address)).await?;
        Ok(accounts.into_iter().next().flatten())
    }

    /// Returns whether an account is owned by a program other than the System Program, and so isn't
    /// controlled by its key.
    pub(super) async fn is_program_owned(&self, address: &Address) -> Result<bool, NodeError> {
        let account = self.account(address).await?;
        Ok(account.is_some_and(|account| !is(&account.owner, &program::SYSTEM)))
    }

    /// Checks a payment for conditions under which the payee would receive nothing, or less than
    /// was approved.
    pub(super) async fn simulate_payment(
        &self,
        from: &Address,
        payment: &Payment,
        tokens: &Tokens,
    ) -> Result<Estimate, NodeError> {
        let payee = self.account(&payment.to).await?;
        let is_token =
            |owner: &Address| is(owner, &program::TOKEN) || is(owner, &program::TOKEN_2022);
        if payee.as_ref().is_some_and(|payee| LOADERS.contains(&payee.owner.as_str())) {
            let reason = "it is a program, from which the funds could not be spent";
            return Ok(Estimate::Fails { reason: reason.to_owned() });
        }
        if payee.is_some_and(|payee| is_token(&payee.owner)) {
            let reason = "it is a token's account or mint, from which the funds could not be spent: \
            expected the address that owns the account";
            return Ok(Estimate::Fails { reason: reason.to_owned() });
        }
        if let Some(token) = tokens.get(payment.asset) {
            let (slot, mint) = self.accounts(std::slice::from_ref(token.id.contract())).await?;
            let mint = mint.into_iter().next().flatten();
            let charges_transfer_fee =
                mint.as_ref().is_some_and(|mint| mint.charges_transfer_fee(slot));
            let why = charges_transfer_fee.then_some("its issuer keeps a part of each payment now");
            if let Some(why) = why.or_else(|| unsupported_reason(mint.as_ref())) {
                return Ok(Estimate::Fails { reason: format!("the token isn't supported: {why}") });
            }
        }
        if !payment.asset.is_native()
            && self.is_any_frozen(&[from, &payment.to], payment.asset, tokens).await?
        {
            let reason = "the token's issuer has frozen the account that pays, or the payee's";
            return Ok(Estimate::Fails { reason: reason.to_owned() });
        }
        Ok(Estimate::Succeeds { gas: 0 })
    }

    /// See [`ChainNode::is_frozen`](crate::ChainNode::is_frozen).
    pub(super) async fn detect_freeze(&self, query: FreezeQuery<'_>) -> Result<bool, NodeError> {
        self.is_any_frozen(&[query.holder], query.asset, query.tokens).await
    }

    /// Returns whether the token account of any of these owners is frozen.
    async fn is_any_frozen(
        &self,
        owners: &[&Address],
        token: Asset,
        tokens: &Tokens,
    ) -> Result<bool, NodeError> {
        let token_accounts = owners.iter().flat_map(|owner| self.asset_accounts(owner, tokens));
        let paid = token_accounts.filter(|(_, asset, _)| *asset == token);
        let asset_accounts: Vec<_> = paid.map(|(_, _, place)| place).collect();
        let (_, accounts) = self.accounts(&asset_accounts).await?;
        Ok(accounts.iter().flatten().any(Account::is_frozen))
    }

    /// See [`ChainNode::inspect_token`](crate::ChainNode::inspect_token).
    pub(super) async fn inspect(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        let Some(mint) = self.account(token.id.contract()).await? else {
            return Ok(TokenInspection::Missing);
        };
        let has_program =
            mint_of(self.network, token).is_some_and(|(program, _)| is(&mint.owner, &program));
        Ok(match mint.mint_decimals().filter(|_| has_program) {
            Some(decimals) => TokenInspection::Found { decimals: Some(decimals.into()) },
            None => TokenInspection::OtherStandard,
        })
    }

    pub(super) async fn unsupported_reason(
        &self,
        mint: &Address,
    ) -> Result<Option<&'static str>, NodeError> {
        Ok(unsupported_reason(self.account(mint).await?.as_ref()))
    }

    /// Drops deposits of tokens with an unsupported extension. Reconciliation later reports them as
    /// a surplus. A transfer fee is acceptable here, because the client is credited with the
    /// amount actually received.
    pub(super) async fn drop_unsupported(
        &self,
        payments: &mut PaymentCollector<'_>,
    ) -> Result<(), NodeError> {
        let PaymentCollector { tokens, arrivals, ignored, .. } = payments;
        let arrived: BTreeSet<Asset> = arrivals.iter().map(|arrival| arrival.asset).collect();
        for asset in arrived {
            let Some(token) = tokens.get(asset) else { continue };
            let Some(why) = self.unsupported_reason(token.id.contract()).await? else { continue };
            tracing::error!(%asset, why, "deposits of this token are not credited");
            arrivals.retain(|arrival| arrival.asset != asset);
            ignored.insert(token.id.contract().clone());
        }
        Ok(())
    }

    /// Returns the current balances of these addresses. Nodes have no historical state.
    pub(super) async fn balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        let ScanScope { addresses, tokens, .. } = scope;
        let min_slot = self.last_slot().await?.max(scope.height);
        let mut height = min_slot;
        let accounts_per_owner = tokens.on(self.network).count().saturating_add(1);
        let owners_per_request = MAX_ACCOUNTS.checked_div(accounts_per_owner).unwrap_or(0).max(1);
        let batches: Vec<_> = addresses.chunks(owners_per_request).collect();
        let read = |&owners| self.balances_of(owners, tokens, min_slot);
        let mut held = Vec::new();
        for (_, (slot, balances)) in self.progress.read_all(&batches, PARALLEL_READS, read).await? {
            height = height.max(slot);
            held.extend(balances);
        }
        let missing_block = || self.rpc.unavailable("it lacks the block of these balances");
        let hash = self.hash_at(height).await?.ok_or_else(missing_block)?;
        Ok(Some(OnChainBalances { held, ..OnChainBalances::at(BlockRef { height, hash }) }))
    }

    /// Returns the balances of a few addresses, and the newest slot as of which any was read.
    async fn balances_of(
        &self,
        owners: &[Address],
        tokens: &Tokens,
        min_slot: u64,
    ) -> Result<(u64, Vec<OnChainBalance>), NodeError> {
        let wanted: Vec<_> =
            owners.iter().flat_map(|owner| self.asset_accounts(owner, tokens)).collect();
        let mut newest_slot = 0;
        let mut held = Vec::new();
        for part in wanted.chunks(MAX_ACCOUNTS) {
            let asset_accounts: Vec<_> = part.iter().map(|(_, _, place)| place.clone()).collect();
            let (slot, accounts) = self.accounts_since(min_slot, &asset_accounts).await?;
            newest_slot = slot.max(newest_slot);
            for ((address, asset, _), account) in part.iter().zip(accounts) {
                let amount = account.and_then(|account| {
                    let native = Amount::new(account.lamports.into());
                    if asset.is_native() { Some(native) } else { account.tokens() }
                });
                held.push(OnChainBalance::balance(address, *asset, amount.unwrap_or_default()));
            }
        }
        Ok((newest_slot, held))
    }

    /// Returns `(owner, asset, account address)` for the accounts that hold an owner's SOL and each
    /// token.
    fn asset_accounts(&self, owner: &Address, tokens: &Tokens) -> Vec<(Address, Asset, Address)> {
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

fn unsupported_reason(mint: Option<&Account>) -> Option<&'static str> {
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
        assert!(!mint(&harmless).charges_transfer_fee(0));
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
            assert_eq!(
                mint(older, newer).charges_transfer_fee(slot),
                expected,
                "{older} {newer} {slot}"
            );
        }
    }
}
