//! The Starknet chain family: payments of STRK and ERC-20 tokens.
//!
//! The server plans and assembles transactions with this module, and signers decode them with it
//! before they sign. It holds no private keys and does no I/O. All attempts (candidate
//! transactions) of a transfer use the same account nonce, so at most one can take effect. Fees are
//! in fri, the base unit of STRK.
//!
//! Every Starknet account is a contract. Ours verifies secp256k1 signatures, because neither our
//! threshold protocols nor HSMs support the STARK curve. See `docs/internals/decisions/0053-starknet.md`.

mod address;
mod hash;
mod message;
mod plan;
mod signed;
#[cfg(test)]
pub(crate) mod tests;
mod token;
mod transaction;

pub use address::{account_class, encode, parse};
pub use hash::{Word, keccak};
pub use plan::StarknetTxParams;
pub use signed::{
    AccountDeployment, Submission, deployment_data, felt, simulation_request, submission,
};
pub use token::{asset_of, contract};

use crate::{
    AddressError, ChainFamily, DecodedTx, KeyError, Payment, Sender, SignedTx, SigningPayload,
    TransactionError, WalletContext,
    ethereum::with_parity,
    family::{bad, check_count},
};
use address::Account;
use strongroom_domain::{Address, Bytes, Network, TokenId, Tokens, reasons, wallet::ConflictKey};
use transaction::{TokenTransfer, Transaction};

/// The [`ChainFamily`] of Starknet's mainnet and testnets.
#[derive(Clone, Copy, Debug)]
pub struct Starknet;

impl ChainFamily for Starknet {
    fn namespace(&self) -> &'static str {
        "starknet"
    }

    fn is_burn_address(&self, network: Network, address: &Address) -> bool {
        address::is_burn_address(network, address)
    }

    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        let address = parse(network, text)?;
        // `domain` rejects payments to the token contracts that the policy lists. STRK is not
        // listed, so its contract is rejected here.
        if contract(network.native_asset(), &Tokens::default()) == Some(address) {
            return Err(AddressError::TokenContract);
        }
        encode(&address)
    }

    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        token::parse_token(network, id)
    }

    fn address_of(&self, network: Network, key: &[u8]) -> Result<Address, KeyError> {
        encode(&Account::from_public_key(network, key)?.address).map_err(|_| KeyError)
    }

    fn coin_type(&self, _: Network) -> u32 {
        9004
    }

    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError> {
        let network = context.active_wallet.network;
        let account = account(context.sender())?;
        let transaction = Transaction::parse(&account, unsigned.as_slice())?;
        let overflow = || bad("the amount plus the fee exceeds 2^128 fri");
        let cost = transaction.cost().ok_or_else(overflow)?;
        let mut payments = Vec::new();
        let mut strk_spent = cost;
        if let Some(TokenTransfer { token, to, amount }) = transaction.pays {
            let asset = asset_of(context.tokens, network, &token)
                .ok_or_else(reasons::transaction_token_not_admitted)?;
            if asset.is_native() {
                strk_spent = strk_spent.checked_add(amount).ok_or_else(overflow)?;
            }
            payments.push(Payment { asset, to: encode(&to).map_err(bad)?, amount });
        }
        let sign = |hash| SigningPayload::from_hash(context.sender().child(), hash);
        Ok(DecodedTx {
            payments,
            cost,
            takes: [(ConflictKey::Nonce(transaction.ledger_nonce()), strk_spent)].into(),
            sign: transaction.messages(&account).into_iter().map(sign).collect(),
            id: Some(hex::encode(transaction.hash(&account)).into()),
            ..DecodedTx::default()
        })
    }

    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        let account = account(sender)?;
        let transaction = Transaction::parse(&account, unsigned.as_slice())?;
        check_count(signatures, transaction.messages(&account).len())?;
        self.assemble_published(sender, unsigned, signatures)
    }

    fn assemble_published(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        let account = account(sender)?;
        let transaction = Transaction::parse(&account, unsigned.as_slice())?;
        let messages = transaction.messages(&account);
        // An account's first payment normally has three signatures: its own, and two for the
        // alternative transactions with nonce 0 (see `AccountDeployment`). If it was recovered from
        // the chain, it has only its own. The account is deployed by then, and only one of the
        // alternatives was ever published.
        if signatures.len() != 1 {
            check_count(signatures, messages.len())?;
        }
        let mut raw = account.key.to_vec();
        raw.push(u8::try_from(signatures.len()).map_err(bad)?);
        for (message, signature) in messages.iter().zip(signatures) {
            let signature = with_parity(&account.key, message, signature).map_err(bad)?;
            raw.extend(signature.to_bytes());
        }
        raw.extend(unsigned.as_slice());
        Ok(SignedTx { raw: raw.into(), id: hex::encode(transaction.hash(&account)).into() })
    }

    /// A first payment is useless without the signatures of its account's deployment.
    fn lacks_signatures(&self, sender: Sender<'_>, unsigned: &Bytes, raw: &Bytes) -> bool {
        let parsed = account(sender).and_then(|it| Transaction::parse(&it, unsigned.as_slice()));
        parsed.is_ok_and(|transaction| transaction.is_first())
            && self.signatures(raw).is_some_and(|signatures| signatures.len() == 1)
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        let (_, signatures, _) = signed::split(raw.as_slice())?;
        signatures.iter().map(|signature| signature.first_chunk().copied()).collect()
    }
}

/// Derives the account contract that pays.
fn account(sender: Sender<'_>) -> Result<Account, TransactionError> {
    Account::from_public_key(sender.network, &sender.point()?).map_err(bad)
}
