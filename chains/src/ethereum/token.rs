//! Token transfers on EVM networks: ERC-20, the identical BEP-20, ERC-721 and ERC-1155.
//!
//! A token payment calls one of three functions, which this module encodes and decodes. Other
//! contract calls are in `call.rs`. An *item* is one token ID within an NFT collection.

use super::{
    BuildError, Chain, Eip1559Fields, Gas, UnsignedTx,
    address::{self, Account},
    right_aligned, unsigned,
};
use crate::{AddressError, Payment};
use strongroom_domain::{Address, Amount, Asset, Intent, Network, NftId, Token, TokenId, Tokens};

/// The selector of ERC-20's `transfer(address,uint256)`: the first four bytes of its Keccak-256.
pub(super) const TRANSFER: [u8; 4] = [0xa9, 0x05, 0x9c, 0xbb];
/// The selector of ERC-721's `safeTransferFrom(address,address,uint256)`.
const TRANSFER_ITEM: [u8; 4] = [0x42, 0x84, 0x2e, 0x0e];
/// The selector of ERC-1155's `safeTransferFrom(address,address,uint256,uint256,bytes)`.
const TRANSFER_UNITS: [u8; 4] = [0xf2, 0x42, 0x43, 0x2a];

/// The standard of a transferred token and, for NFTs, the item.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MovedToken {
    /// A fungible token.
    Erc20,
    /// A unique item.
    Erc721(NftId),
    /// An item that can exist in several copies.
    Erc1155(NftId),
}

/// A decoded token transfer call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transfer {
    /// The token standard and item.
    pub moved: MovedToken,
    /// The owner. `None` for ERC-20, whose `transfer` always debits the caller.
    pub from: Option<Address>,
    /// The recipient.
    pub to: Address,
    /// The amount in base units. Always 1 for ERC-721.
    pub amount: Amount,
}

impl MovedToken {
    /// Classifies a token. Returns `None` if the standard is unsupported, or if `item` is missing
    /// for a collection or present for a fungible token.
    pub fn from_id(id: &TokenId, item: Option<NftId>) -> Option<Self> {
        match (id.standard(), item) {
            ("erc20" | "bep20", None) => Some(Self::Erc20),
            ("erc721", Some(item)) => Some(Self::Erc721(item)),
            ("erc1155", Some(item)) => Some(Self::Erc1155(item)),
            _ => None,
        }
    }

    const fn item(self) -> Option<NftId> {
        match self {
            Self::Erc20 => None,
            Self::Erc721(item) | Self::Erc1155(item) => Some(item),
        }
    }
}

/// Encodes the call by which `from` makes `payment`. Returns the token's contract address and the
/// call data.
pub fn transfer(
    from: &Address,
    token: &Token,
    payment: &Payment,
) -> Result<(Address, Vec<u8>), AddressError> {
    let network = payment.asset.network();
    let id = parse_token(network, &token.id)?;
    let moved = MovedToken::from_id(&id, payment.asset.item());
    let moved = moved.ok_or_else(|| wrong_standard(network, &token.id))?;
    let to = address::account(network, payment.to.as_str())?;
    let from = address::account(network, from.as_str())?;
    Ok((id.contract().clone(), encode(moved, from, to, payment.amount)))
}

/// Decodes the call data of a supported token transfer. Returns `None` for any other call.
pub fn read_transfer(data: &[u8]) -> Option<Transfer> {
    let (moved, from, to, amount) = decode(data)?;
    let from = match moved {
        MovedToken::Erc20 => None,
        MovedToken::Erc721(_) | MovedToken::Erc1155(_) => Some(address::encode(from).ok()?),
    };
    Some(Transfer { moved, from, to: address::encode(to).ok()?, amount })
}

/// Encodes the call data, with 32 bytes per argument (Solidity ABI specification, "Formal
/// Specification of the Encoding"). ERC-20 ignores `from`, and ERC-721 ignores `amount`.
pub(crate) fn encode(moved: MovedToken, from: Account, to: Account, amount: Amount) -> Vec<u8> {
    let from: [u8; 32] = right_aligned(&from);
    let to: [u8; 32] = right_aligned(&to);
    let number = |number: u128| right_aligned::<32>(&number.to_be_bytes());
    let amount = number(amount.units());
    let (function, arguments) = match moved {
        MovedToken::Erc20 => (TRANSFER, vec![to, amount]),
        MovedToken::Erc721(item) => (TRANSFER_ITEM, vec![from, to, item.0]),
        // The last argument is an empty `bytes`: its offset after five words, then its length.
        MovedToken::Erc1155(item) => {
            (TRANSFER_UNITS, vec![from, to, item.0, amount, number(5 * 32), number(0)])
        }
    };
    [function.as_slice(), &arguments.concat()].concat()
}

/// Decodes call data into the token, owner, recipient and amount. Accepts only what [`encode`]
/// produces, so amounts must be below 2^128. The owner is all zeros for ERC-20.
pub(crate) fn decode(data: &[u8]) -> Option<(MovedToken, Account, Account, Amount)> {
    let (function, arguments) = data.split_first_chunk::<4>()?;
    let (arguments, _) = arguments.as_chunks::<32>();
    // Both closures truncate the word. The final comparison rejects non-zero high bytes.
    let account = |word: &[u8; 32]| right_aligned::<20>(word);
    let amount = |word: &[u8; 32]| Amount::new(u128::from_be_bytes(right_aligned(word)));
    let (moved, from, to, amount) = match (*function, arguments) {
        (TRANSFER, [to, units]) => (MovedToken::Erc20, [0; 20], account(to), amount(units)),
        (TRANSFER_ITEM, [from, to, item]) => {
            (MovedToken::Erc721(NftId(*item)), account(from), account(to), Amount::new(1))
        }
        (TRANSFER_UNITS, [from, to, item, units, _, _]) => {
            (MovedToken::Erc1155(NftId(*item)), account(from), account(to), amount(units))
        }
        _ => return None,
    };
    (encode(moved, from, to, amount) == data).then_some((moved, from, to, amount))
}

/// Verifies that the token's standard is supported, and returns its ID with the contract address in
/// EIP-55 form.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    // Any item will do, because only the standard is checked.
    let item = id.is_collection().then_some(NftId([0; 32]));
    if MovedToken::from_id(id, item).is_none() {
        return Err(wrong_standard(network, id));
    }
    let contract = address::parse_address(network, id.contract().as_str())?;
    Ok(id.clone().with_contract(contract))
}

fn wrong_standard(network: Network, id: &TokenId) -> AddressError {
    AddressError::token_standard(
        network,
        id,
        "erc20 or bep20, or erc721 or erc1155 for a collection",
    )
}

/// Looks up the asset for a token contract and item. Returns `None` if the policy doesn't list the
/// token.
pub fn asset_of(
    tokens: &Tokens,
    network: Network,
    contract: &Address,
    moved: MovedToken,
) -> Option<Asset> {
    let item = moved.item();
    let is_moved_token = |token: &Token| {
        let token_contract = token.id.contract().as_str();
        // Letter case is only a checksum (EIP-55).
        token_contract.eq_ignore_ascii_case(contract.as_str())
            && MovedToken::from_id(&token.id, item) == Some(moved)
    };
    let (asset, _) = tokens.on(network).find(|(_, token)| is_moved_token(token))?;
    Some(item.map_or(asset, |item| asset.with_item(item)))
}

/// An approved token payment: the input to [`build_transfer`].
#[derive(Clone, Copy, Debug)]
pub struct TokenPayment<'a> {
    /// The paying address.
    pub from: &'a Address,
    /// The approved asset, amount, destination and max fee.
    pub intent: &'a Intent,
    /// The policy's entry for the intent's asset.
    pub token: &'a Token,
}

/// Builds the unsigned transaction for a token payment.
///
/// # Errors
///
/// Fails if the token, an address or `gas` is invalid, the intent is for another network, or the
/// fee could exceed the intent's max fee.
pub fn build_transfer(
    chain: Chain,
    token_payment: &TokenPayment<'_>,
    account_nonce: u64,
    gas: Gas,
) -> Result<UnsignedTx, BuildError> {
    let TokenPayment { from, intent, token } = *token_payment;
    let payment =
        Payment { asset: intent.asset, to: intent.destination.clone(), amount: intent.amount };
    let (contract, data) = transfer(from, token, &payment)?;
    let contract = address::account(chain.network, contract.as_str())?;
    unsigned::check_fee(chain, intent, gas)?;
    let empty = Eip1559Fields::empty(chain, contract, account_nonce, gas);
    Ok(UnsignedTx::validated(chain, Eip1559Fields { input: data, ..empty })?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 250 USDC.
    const CALL: &str = "a9059cbb0000000000000000000000005aaeb6053f3e94c9b9a09f33669435e7ef1beaed\
                        000000000000000000000000000000000000000000000000000000000ee6b280";

    #[test]
    fn a_transfer_has_one_form_and_no_other_call_is_read() {
        let data = hex::decode(CALL).unwrap();
        let (moved, from, to, amount) = decode(&data).unwrap();
        assert_eq!((moved, amount), (MovedToken::Erc20, Amount::new(250_000_000)));
        assert_eq!(encode(moved, from, to, amount), data);
        let approve = CALL.replacen("a9059cbb", "095ea7b3", 1);
        let permit = CALL.replacen("a9059cbb", "d505accf", 1);
        let bad_address = CALL.replacen("00000000", "00000001", 1);
        let too_much = CALL.replacen("0000000ee6b280", "0000000ee6b280ff", 1);
        let above_128_bits = format!("{}01{}", &CALL[..102], &CALL[104..]);
        assert_eq!(decode(&hex::decode(above_128_bits).unwrap()), None);
        for wrong in [approve.as_str(), &permit, &bad_address, &too_much, &CALL[..134], ""] {
            assert_eq!(decode(&hex::decode(wrong).unwrap()), None, "{wrong}");
        }
    }

    /// Item 7804, as ethers 6 encodes `safeTransferFrom(address,address,uint256)`.
    const ITEM: &str = "42842e0e0000000000000000000000009d8a62f656a8d1615c1294fd71e9cfb3e4855a4f\
                        0000000000000000000000005aaeb6053f3e94c9b9a09f33669435e7ef1beaed\
                        0000000000000000000000000000000000000000000000000000000000001e7c";
    /// Five copies of item 7804, as ethers 6 encodes
    /// `safeTransferFrom(address,address,uint256,uint256,bytes)` with empty `bytes`.
    const UNITS: &str = "f242432a0000000000000000000000009d8a62f656a8d1615c1294fd71e9cfb3e4855a4f\
                         0000000000000000000000005aaeb6053f3e94c9b9a09f33669435e7ef1beaed\
                         0000000000000000000000000000000000000000000000000000000000001e7c\
                         0000000000000000000000000000000000000000000000000000000000000005\
                         00000000000000000000000000000000000000000000000000000000000000a0\
                         0000000000000000000000000000000000000000000000000000000000000000";

    #[test]
    fn items_are_paid_by_safe_transfers_only_each_with_one_form() {
        let ape: Asset = "ethereum/bayc#7804".parse().unwrap();
        let item = ape.item().unwrap();
        for (call, moved, amount) in
            [(ITEM, MovedToken::Erc721(item), 1), (UNITS, MovedToken::Erc1155(item), 5)]
        {
            let data = hex::decode(call).unwrap();
            let read = read_transfer(&data).unwrap();
            assert_eq!((read.moved, read.amount), (moved, Amount::new(amount)));
            let from = read.from.unwrap();
            assert_eq!(from.as_str(), "0x9d8A62f656a8d1615C1294fd71e9CFb3E4855A4F");
            let standard = if amount == 1 { "erc721" } else { "erc1155" };
            let id = format!("{standard}:{}", read.to).parse().unwrap();
            let token = Token { id, decimals: 0, min_sweep: Amount::new(1), closed: false };
            let payment = Payment { asset: ape, to: read.to, amount: read.amount };
            assert_eq!(transfer(&from, &token, &payment).unwrap().1, data);
        }
        let unsafely = ITEM.replacen("42842e0e", "23b872dd", 1);
        let with_data = format!("b88d4fde{}{:064x}{:064x}", &ITEM[8..], 128, 0);
        let for_all = format!("a22cb465{}", &ITEM[72..]);
        let more = format!("{ITEM}00");
        let elsewhere = UNITS.replacen("000000a0", "000000c0", 1);
        let longer = format!("{}01{}", &UNITS[..UNITS.len() - 2], "ff".repeat(32));
        for wrong in [unsafely, with_data, for_all, more, elsewhere, longer] {
            assert_eq!(read_transfer(&hex::decode(&wrong).unwrap()), None, "{wrong}");
        }
    }

    #[test]
    fn a_contract_is_found_in_any_spelling_on_its_own_network_only() {
        let contract = "0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359";
        let token = |id: String| Token {
            id: id.parse().unwrap(),
            decimals: 6,
            min_sweep: Amount::new(1),
            closed: false,
        };
        let usdc: Asset = "polygon/usdc".parse().unwrap();
        let tokens = Tokens([(usdc, token(format!("erc20:{}", contract.to_lowercase())))].into());
        let contract = contract.parse().unwrap();
        let asset = |tokens, network, moved| asset_of(tokens, network, &contract, moved);
        assert_eq!(asset(&tokens, Network::POLYGON, MovedToken::Erc20), Some(usdc));
        assert_eq!(asset(&tokens, Network::ETHEREUM, MovedToken::Erc20), None);
        let nft = Tokens([(usdc, token(format!("erc721:{contract}")))].into());
        let item = NftId([7; 32]);
        assert_eq!(asset(&nft, Network::POLYGON, MovedToken::Erc20), None);
        assert_eq!(asset(&nft, Network::POLYGON, MovedToken::Erc1155(item)), None);
        assert_eq!(
            asset(&nft, Network::POLYGON, MovedToken::Erc721(item)),
            Some(usdc.with_item(item))
        );
    }
}
