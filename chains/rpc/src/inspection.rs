//! What a chain reports about a token, for comparison with its entry in the policy.

use crate::{
    NodeError,
    abi::{IERC20, IERC165, IERC1155},
    issuer_freeze::UNRELATED_ACCOUNT,
};
use alloy_primitives::{Address as EvmAddress, FixedBytes, U256};
use alloy_sol_types::SolCall;
use strongroom_domain::TokenId;

const ERC721_INTERFACE: u32 = 0x80ac_58cd;
const ERC1155_INTERFACE: u32 = 0xd9b6_7a26;
/// A contract that claims this interface doesn't implement ERC-165.
const INVALID_INTERFACE: u32 = 0xffff_ffff;

/// The result of [`ChainNode::inspect_token`](crate::ChainNode::inspect_token).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenInspection {
    /// The chain has no such contract, mint or asset.
    Missing,
    /// It exists, but implements another standard or returns no balances.
    OtherStandard,
    /// It implements the standard.
    Found {
        /// `None` for a collection, and for a token that doesn't publish its decimals.
        decimals: Option<u128>,
    },
}

/// A read-only call of a Solidity contract.
pub(crate) struct Getter {
    pub(crate) signature: &'static str,
    pub(crate) selector: [u8; 4],
    pub(crate) arguments: Vec<u8>,
}

impl Getter {
    fn new<Call: SolCall>(call: &Call) -> Self {
        let mut arguments = Vec::new();
        call.abi_encode_raw(&mut arguments);
        Self { signature: Call::SIGNATURE, selector: Call::SELECTOR, arguments }
    }

    fn supports(interface: u32) -> Self {
        Self::new(&IERC165::supportsInterfaceCall { id: FixedBytes::new(interface.to_be_bytes()) })
    }
}

/// Inspects a deployed Solidity contract. `read` returns the first word of a getter's result, or
/// `None` if the contract reverts or returns less.
pub(crate) async fn inspect_contract<Read>(
    id: &TokenId,
    read: impl Fn(Getter) -> Read,
) -> Result<TokenInspection, NodeError>
where
    Read: Future<Output = Result<Option<u128>, NodeError>>,
{
    let has_erc165 = read(Getter::supports(INVALID_INTERFACE)).await? == Some(0);
    let is_erc721 = has_erc165 && read(Getter::supports(ERC721_INTERFACE)).await? == Some(1);
    let owner = EvmAddress::new(UNRELATED_ACCOUNT);
    let conforms = match id.standard() {
        // `ownerOf` can't be tried, because it needs an item that exists.
        "erc721" => is_erc721,
        "erc1155" => {
            let balance = Getter::new(&IERC1155::balanceOfCall { owner, id: U256::ZERO });
            has_erc165
                && read(Getter::supports(ERC1155_INTERFACE)).await? == Some(1)
                && read(balance).await?.is_some()
        }
        _ => {
            // ERC-721 has the same `balanceOf`.
            let balance = Getter::new(&IERC20::balanceOfCall { owner });
            !is_erc721 && read(balance).await?.is_some()
        }
    };
    if !conforms {
        return Ok(TokenInspection::OtherStandard);
    }
    let getter = Getter::new(&IERC20::decimalsCall {});
    let decimals = if id.is_collection() { None } else { read(getter).await? };
    Ok(TokenInspection::Found { decimals })
}
