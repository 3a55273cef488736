//! Test tokens and other contracts for anvil, which `coins/compile.mjs` compiles from
//! `coins/Coins.sol`. Calldata starts with a 4-byte function selector, such as `a9059cbb` for
//! `transfer`.

use serde_json::{Value, json};
use strongroom_domain::NftId;
use strongroom_sandbox::regtest::{Anvil, word};

use super::anvil::number;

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
/// a `COIN` per ether.
pub const ROUTER: &str = include_str!("coins/Router.hex");
/// A token with `mint`, `burn` and `blacklist`, whose constructor takes its issuer.
pub const ISSUED_COIN: &str = include_str!("coins/IssuedCoin.hex");

/// The behavior of `transfer` of a `COIN`, or of `deposit` of a [`VAULT`].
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

/// Deploys and calls the test contracts.
pub trait ContractSteps {
    /// Like [`Anvil::deploy`], for a contract whose constructor takes an address.
    fn deploy_for(&self, code: &str, address: &str) -> String;

    /// Changes the mode of a `COIN` or a [`VAULT`] in a block of its own.
    fn behave(&self, coin: &str, mode: Mode);

    /// Changes the mode immediately, so that it also affects pending transactions.
    fn behave_now(&self, coin: &str, mode: Mode);

    /// Blocks transfers of a `COIN` from this address, in its own block.
    fn freeze(&self, coin: &str, account: &str);

    /// Lifts a [`Self::freeze`] immediately, without a transaction.
    fn unfreeze(&self, coin: &str, account: &str);

    /// Destroys an address's balance of a `COIN` without a `Transfer` log, as Tether does.
    fn destroy_balance(&self, coin: &str, account: &str);

    /// Returns an ERC-20 balance, in base units.
    fn token_balance(&self, coin: &str, owner: &str) -> u128;

    /// Returns the spender's ERC-20 allowance over the owner's tokens, in base units.
    fn allowance(&self, coin: &str, owner: &str, spender: &str) -> u128;

    /// Sends an [`APES`] item, or `units` of a [`SWORDS`] item, from the first account with
    /// `safeTransferFrom`.
    fn pay_item(&self, collection: &str, to: &str, item: NftId, units: Option<u128>) -> String;

    /// Sends an [`APES`] item from the first account with plain `transferFrom`, which the
    /// recipient's code can't reject.
    fn pay_item_unsafely(&self, apes: &str, to: &str, item: NftId) -> String;

    /// Sends one each of 300 new [`SWORDS`] items in one transaction, numbered from `first`.
    fn scatter(&self, swords: &str, to: &str, first: u32);

    /// Returns how many units of an ERC-721 or ERC-1155 item an address holds.
    fn item_balance(&self, collection: &str, holder: &str, item: NftId) -> u128;
}

impl ContractSteps for Anvil {
    fn deploy_for(&self, code: &str, address: &str) -> String {
        self.deploy(&format!("{}{}", code.trim(), word(address)))
    }

    fn behave(&self, coin: &str, mode: Mode) {
        // `behave(uint8)`
        self.call_contract(Some(coin), &format!("1ed22158{:064x}", mode as u8));
        self.mine(1);
    }

    fn behave_now(&self, coin: &str, mode: Mode) {
        // `mode` is in slot 5, because OpenZeppelin's ERC-20 has five variables before it.
        let value = format!("0x{:064x}", mode as u8);
        self.must("anvil_setStorageAt", json!([coin, format!("0x{:064x}", 5), value]));
    }

    fn freeze(&self, coin: &str, account: &str) {
        // `freeze(address)`
        self.call_contract(Some(coin), &format!("8d1fdf2f{}", word(account)));
        self.mine(1);
    }

    fn unfreeze(&self, coin: &str, account: &str) {
        clear_entry(self, coin, 6, account);
    }

    fn destroy_balance(&self, coin: &str, account: &str) {
        clear_entry(self, coin, 0, account);
    }

    fn token_balance(&self, coin: &str, owner: &str) -> u128 {
        number(&ask_contract(self, coin, &format!("70a08231{}", word(owner))))
    }

    fn allowance(&self, coin: &str, owner: &str, spender: &str) -> u128 {
        number(&ask_contract(self, coin, &format!("dd62ed3e{}{}", word(owner), word(spender))))
    }

    fn pay_item(&self, collection: &str, to: &str, item: NftId, units: Option<u128>) -> String {
        let (function, rest) = match units {
            None => ("42842e0e", String::new()),
            // The last argument is empty `bytes`, encoded as its offset and length.
            Some(units) => ("f242432a", format!("{units:064x}{:064x}{:064x}", 5 * 32, 0)),
        };
        self.call_contract(Some(collection), &format!("{function}{}{rest}", moves(self, to, item)))
    }

    fn pay_item_unsafely(&self, apes: &str, to: &str, item: NftId) -> String {
        self.call_contract(Some(apes), &format!("23b872dd{}", moves(self, to, item)))
    }

    fn scatter(&self, swords: &str, to: &str, first: u32) {
        let call = format!("e9ab4665{}{first:064x}{:064x}", word(to), 300);
        self.call_with(Some(swords), &call, 15_000_000);
    }

    fn item_balance(&self, collection: &str, holder: &str, item: NftId) -> u128 {
        let account = word(holder);
        let item = hex::encode(item.0);
        let call = json!({ "to": collection, "data": format!("0x6352211e{item}") });
        match self.rpc("eth_call", json!([call, "latest"])) {
            Ok(holder) => u128::from(holder.as_str().expect("a word").ends_with(&account)),
            // ERC-1155 has no `ownerOf`.
            Err(_) => number(&ask_contract(self, collection, &format!("00fdd58e{account}{item}"))),
        }
    }
}

/// Zeroes an address's entry in the Solidity mapping at `slot`.
fn clear_entry(node: &Anvil, contract: &str, slot: u8, account: &str) {
    let key = node.must("web3_sha3", json!([format!("0x{}{slot:064x}", word(account))]));
    node.must("anvil_setStorageAt", json!([contract, key, format!("0x{:064x}", 0)]));
}

/// Encodes the arguments that transfer an item from the first account.
fn moves(node: &Anvil, to: &str, item: NftId) -> String {
    format!("{}{}{}", word(node.account(0).as_str()), word(to), hex::encode(item.0))
}

/// Calls a contract without a transaction, and returns the result.
fn ask_contract(node: &Anvil, contract: &str, data: &str) -> Value {
    let call = json!({ "to": contract, "data": format!("0x{data}") });
    node.must("eth_call", json!([call, "latest"]))
}
