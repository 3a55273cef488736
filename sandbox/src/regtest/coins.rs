//! Test tokens and other contracts for anvil, which `coins/compile.mjs` compiles from
//! `coins/Coins.sol`. Calldata starts with a 4-byte function selector, such as `a9059cbb` for
//! `transfer`.

#![allow(clippy::indexing_slicing, reason = "a missing member is null")]

use serde_json::json;
use strongroom_domain::NftId;

use super::{Anvil, bitcoin_regtest::text};

/// OpenZeppelin's ERC-20 with 6 decimals. Tests can change its [`Mode`].
pub const COIN: &str = include_str!("coins/Coin.hex");
/// A token whose `transfer` returns nothing, like Tether on Ethereum.
pub const SILENT_COIN: &str = include_str!("coins/SilentCoin.hex");
/// OpenZeppelin's ERC-721. The first account has items 7804 and 2^256 - 1.
pub const APES: &str = include_str!("coins/Apes.hex");
/// OpenZeppelin's ERC-1155. The first account has 1 000 of item 12.
pub const SWORDS: &str = include_str!("coins/Swords.hex");
/// OpenZeppelin's ERC-4626 vault, whose constructor takes its asset. Tests can change its [`Mode`].
pub const VAULT: &str = include_str!("coins/Vault.hex");
/// A token that logs no transfer when it wraps or unwraps ether, like WETH.
pub const WRAPPED_ETHER: &str = include_str!("coins/WrappedEther.hex");
/// A pool that gives four tokens for a plain payment of five ether, like wstETH.
pub const STAKING_POOL: &str = include_str!("coins/StakingPool.hex");
/// A router with Uniswap's `exactInputSingle`. It sells its ether as [`WRAPPED_ETHER`], at 1,000 of
/// a [`COIN`] per ether.
pub const ROUTER: &str = include_str!("coins/Router.hex");
/// A token with `mint`, `burn` and `blacklist`, whose constructor takes its issuer.
pub const ISSUED_COIN: &str = include_str!("coins/IssuedCoin.hex");

/// The behavior of `transfer` of a [`COIN`], or of `deposit` of a [`VAULT`].
#[derive(Clone, Copy, Debug)]
pub enum Mode {
    /// Moves the tokens.
    Usual,
    /// Returns `false` and moves nothing.
    ReturnsFalse,
    /// Reverts.
    Paused,
    /// Keeps 1% of the amount as a fee.
    KeepsHundredth,
    /// Takes half of the amount. Only a vault does this.
    TakesHalf,
}

impl Anvil {
    /// Deploys a contract in its own block, and returns its address. The first account gets
    /// 1,000,000,000 tokens.
    pub fn deploy(&self, code: &str) -> String {
        let id = self.call_contract(None, code.trim());
        self.mine(1);
        let receipt = self.must("eth_getTransactionReceipt", json!([id]));
        text(&receipt["contractAddress"])
    }

    /// Like [`Self::deploy`], for a contract whose constructor takes an address.
    pub fn deploy_for(&self, code: &str, address: &str) -> String {
        self.deploy(&format!("{}{}", code.trim(), word(address)))
    }

    /// Changes the mode of a [`COIN`] or a [`VAULT`] in a block of its own.
    pub fn behave(&self, coin: &str, mode: Mode) {
        // `behave(uint8)`
        self.call_contract(Some(coin), &format!("1ed22158{:064x}", mode as u8));
        self.mine(1);
    }

    /// Blocks transfers of a [`COIN`] from this address, in its own block.
    pub fn freeze(&self, coin: &str, account: &str) {
        // `freeze(address)`
        self.call_contract(Some(coin), &format!("8d1fdf2f{}", word(account)));
        self.mine(1);
    }

    /// Lifts a [`Self::freeze`] immediately, without a transaction.
    pub fn unfreeze(&self, coin: &str, account: &str) {
        self.clear_entry(coin, 6, account);
    }

    /// Destroys an address's balance of a [`COIN`] without a `Transfer` log, as Tether does.
    pub fn destroy_balance(&self, coin: &str, account: &str) {
        self.clear_entry(coin, 0, account);
    }

    /// Zeroes an address's entry in the Solidity mapping at `slot`.
    fn clear_entry(&self, contract: &str, slot: u8, account: &str) {
        let key = self.must("web3_sha3", json!([format!("0x{}{slot:064x}", word(account))]));
        self.must("anvil_setStorageAt", json!([contract, key, format!("0x{:064x}", 0)]));
    }

    /// Changes the mode immediately, so that it also affects pending transactions.
    pub fn behave_now(&self, coin: &str, mode: Mode) {
        // `mode` is in slot 5, because OpenZeppelin's ERC-20 has five variables before it.
        let value = format!("0x{:064x}", mode as u8);
        self.must("anvil_setStorageAt", json!([coin, format!("0x{:064x}", 5), value]));
    }

    /// Sends tokens from the first account and returns the transaction's hash. The next block
    /// includes it.
    pub fn pay_token(&self, coin: &str, to: &str, units: u128) -> String {
        let call = format!("a9059cbb{}{units:064x}", word(to));
        self.call_contract(Some(coin), &call)
    }

    /// Returns an ERC-20 balance, in base units.
    pub fn token_balance(&self, coin: &str, owner: &str) -> u128 {
        number(&self.ask_contract(coin, &format!("70a08231{}", word(owner))))
    }

    /// Returns the spender's ERC-20 allowance over the owner's tokens, in base units.
    pub fn allowance(&self, coin: &str, owner: &str, spender: &str) -> u128 {
        number(&self.ask_contract(coin, &format!("dd62ed3e{}{}", word(owner), word(spender))))
    }

    /// Returns an address's ether balance, in wei.
    pub fn balance(&self, owner: &str) -> u128 {
        number(&text(&self.must("eth_getBalance", json!([owner, "latest"]))))
    }

    /// Sends an [`APES`] item, or `units` of a [`SWORDS`] item, from the first account with
    /// `safeTransferFrom`.
    pub fn pay_item(&self, collection: &str, to: &str, item: NftId, units: Option<u128>) -> String {
        let (function, rest) = match units {
            None => ("42842e0e", String::new()),
            // The last argument is empty `bytes`, encoded as its offset and length.
            Some(units) => ("f242432a", format!("{units:064x}{:064x}{:064x}", 5 * 32, 0)),
        };
        self.call_contract(Some(collection), &format!("{function}{}{rest}", self.moves(to, item)))
    }

    /// Sends an [`APES`] item from the first account with plain `transferFrom`, which the
    /// recipient's code can't reject.
    pub fn pay_item_unsafely(&self, apes: &str, to: &str, item: NftId) -> String {
        self.call_contract(Some(apes), &format!("23b872dd{}", self.moves(to, item)))
    }

    /// Encodes the arguments that transfer an item from the first account.
    fn moves(&self, to: &str, item: NftId) -> String {
        format!("{}{}{}", word(self.account(0).as_str()), word(to), hex::encode(item.0))
    }

    /// Sends one each of 300 new [`SWORDS`] items in one transaction, numbered from `first`.
    pub fn scatter(&self, swords: &str, to: &str, first: u32) {
        let call = format!("e9ab4665{}{first:064x}{:064x}", word(to), 300);
        self.call_with(Some(swords), &call, 15_000_000);
    }

    /// Returns how many units of an ERC-721 or ERC-1155 item an address holds.
    pub fn item_balance(&self, collection: &str, holder: &str, item: NftId) -> u128 {
        let account = word(holder);
        let item = hex::encode(item.0);
        let call = json!({ "to": collection, "data": format!("0x6352211e{item}") });
        match self.rpc("eth_call", json!([call, "latest"])) {
            Ok(holder) => u128::from(text(&holder).ends_with(&account)),
            // ERC-1155 has no `ownerOf`.
            Err(_) => number(&self.ask_contract(collection, &format!("00fdd58e{account}{item}"))),
        }
    }

    fn ask_contract(&self, contract: &str, data: &str) -> String {
        let call = json!({ "to": contract, "data": format!("0x{data}") });
        text(&self.must("eth_call", json!([call, "latest"])))
    }

    fn call_contract(&self, to: Option<&str>, data: &str) -> String {
        // Under EIP-8037, each byte of a new contract costs about 1,500 gas.
        self.call_with(to, data, if to.is_some() { 2_000_000 } else { 10_000_000 })
    }

    fn call_with(&self, to: Option<&str>, data: &str, gas: u64) -> String {
        let from = self.account(0).to_string();
        let data = format!("0x{data}");
        let gas = format!("{gas:#x}");
        let mut call = json!({ "from": from, "data": data, "gas": gas });
        if let Some(to) = to {
            call["to"] = json!(to);
        }
        text(&self.must("eth_sendTransaction", json!([call])))
    }
}

fn number(response: &str) -> u128 {
    u128::from_str_radix(response.trim_start_matches("0x"), 16).expect("a number")
}

/// Encodes an address as an argument of a call.
fn word(address: &str) -> String {
    format!("{:0>64}", address.trim_start_matches("0x").to_lowercase())
}
