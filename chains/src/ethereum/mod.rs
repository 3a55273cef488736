//! The EVM chain family: native payments, token payments and contract calls, as EIP-1559
//! transactions. This module handles no private keys and does no I/O.
//!
//! All attempts (candidate transactions) of a transfer use the same account nonce, so at most one
//! can confirm. An *intent* is the approved description of a transfer, and an *item* is an NFT.

mod address;
mod assemble;
mod bump;
mod call;
mod encoding;
mod message;
mod plan;
pub mod safe;
#[cfg(test)]
mod tests;
mod token;
mod unsigned;

pub(crate) use address::account_of;
#[cfg(feature = "starknet")]
pub(crate) use address::with_checksum;
pub use address::{SYSTEM_ADDRESS, address_of, parse_address};
pub use assemble::{AssembleError, SignedView, decode_signed};
pub(crate) use assemble::{SignatureWithParity, signer_of, with_parity};
pub use call::{WrittenCall, write_call};
pub(crate) use message::statement_hash;
pub use plan::EthereumTxParams;
pub use token::{
    MovedToken, TokenPayment, Transfer, asset_of, build_transfer, read_transfer, transfer,
};
pub(crate) use token::{decode as decode_call, encode as encode_call};
pub use unsigned::{BuildError, Chain, DecodeError, Gas, MIN_GAS, UnsignedTx, build, cancel};

use self::safe::SafeTx;
use crate::{
    AddressError, ChainFamily, DecodedTx, KeyError, Payee, Payment, Sender, SignedTx,
    SigningPayload, TransactionEffects, TransactionError, WalletContext, family::bad, key_address,
};
use encoding::Eip1559Fields;
use sha3::{Digest as _, Keccak256};
use strongroom_domain::{Address, Amount, Bytes, Network, TokenId, reasons, wallet::ConflictKey};

pub(crate) fn keccak256(bytes: impl AsRef<[u8]>) -> [u8; 32] {
    Keccak256::digest(bytes).into()
}

/// Returns the last `N` bytes of `bytes`, left-padded with zeros if there are fewer.
pub(crate) fn right_aligned<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let mut aligned = [0; N];
    for (target, byte) in aligned.iter_mut().rev().zip(bytes.iter().rev()) {
        *target = *byte;
    }
    aligned
}

/// The [`ChainFamily`] for networks that run the Ethereum Virtual Machine.
#[derive(Clone, Copy, Debug)]
pub struct Ethereum;

impl ChainFamily for Ethereum {
    fn namespace(&self) -> &'static str {
        "eip155"
    }

    fn is_burn_address(&self, network: Network, address: &Address) -> bool {
        address::is_burn_address(network, address)
    }

    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        parse_address(network, text)
    }

    fn payee(&self, network: Network, address: &Address) -> Option<Payee> {
        let account = address::account(network, address.as_str()).ok()?;
        Some(Payee::Account(account))
    }

    fn forms(&self, _: Network, payee: &Payee) -> Vec<Address> {
        let Payee::Account(account) = payee else { return Vec::new() };
        address::encode(*account).into_iter().collect()
    }

    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        token::parse_token(network, id)
    }

    fn address_of(&self, _: Network, key: &[u8]) -> Result<Address, KeyError> {
        address_of(key.try_into().map_err(|_length| KeyError)?)
    }

    /// All EVM networks use Ethereum's coin type, because wallets use the same keys on all of them.
    fn coin_type(&self, _: Network) -> u32 {
        60
    }

    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError> {
        if context.key.is_safe() {
            return SafeTx::for_sender(context.sender(), unsigned)?.1.decode(context);
        }
        let unsigned = parse_unsigned(context.sender(), unsigned)?;
        let payment = payment_of(context, &unsigned)?;
        let cost = unsigned.fee().map_err(bad)?;
        let native = Amount::new(unsigned.payment.value);
        let max_spent = native.checked_add(cost).ok_or_else(|| bad(DecodeError::Money))?;
        Ok(DecodedTx {
            payments: payment.into_iter().collect(),
            cost,
            takes: [(ConflictKey::Nonce(unsigned.account_nonce()), max_spent)].into(),
            sign: vec![SigningPayload::from_hash(
                context.sender().child(),
                unsigned.signing_hash(),
            )],
            ..DecodedTx::default()
        })
    }

    fn effects(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
        _: &DecodedTx,
    ) -> Result<TransactionEffects, TransactionError> {
        if context.key.is_safe() {
            return SafeTx::parse(unsigned)?.effects();
        }
        let fields = parse_unsigned(context.sender(), unsigned)?.payment;
        let target = address::encode(fields.to).map_err(bad)?;
        let mut effects = call::effects(target, Amount::new(fields.value), &fields.input);
        effects.calls.take_if(|_| safe::is_submission(fields.to, &fields.input));
        Ok(effects)
    }

    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        let unsigned = parse_unsigned(sender, unsigned)?;
        let [signature] = signatures else { return Err(bad("a transaction has one signature")) };
        unsigned.assemble(&sender.point()?, signature).map_err(bad)
    }

    fn check_signed(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        raw: &Bytes,
    ) -> Result<SignedTx, TransactionError> {
        if sender.key.is_safe() {
            let (safe, unsigned) = SafeTx::for_sender(sender, unsigned)?;
            return unsigned.check_signed(&safe, raw);
        }
        parse_unsigned(sender, unsigned)?.check_signed(&sender.point()?, raw).map_err(bad)
    }

    fn without_signatures(&self, sender: Sender<'_>, unsigned: &Bytes) -> Option<SignedTx> {
        let (_, unsigned) =
            SafeTx::for_sender(sender, unsigned).ok().filter(|_| sender.key.is_safe())?;
        Some(SignedTx { raw: unsigned.call(&[]), id: unsigned.id() })
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        match Eip1559Fields::decode_signed(raw.as_slice()) {
            Ok((_, signature)) => Some(vec![signature.r_and_s]),
            Err(_) => safe::signatures_of(raw.as_slice()),
        }
    }
}

/// Returns the payment that a transaction makes or, for a contract call, the amount that the
/// approved call may spend. Returns `None` for a cancellation.
fn payment_of(
    context: &WalletContext<'_>,
    unsigned: &UnsignedTx,
) -> Result<Option<Payment>, TransactionError> {
    let network = context.active_wallet.network;
    let fields = &unsigned.payment;
    // A cancellation is a self-send with no value and no data.
    if fields.value == 0
        && fields.input.is_empty()
        && context.path_of(&address::encode(fields.to).map_err(bad)?).is_some()
    {
        return Ok(None);
    }
    // Call data is never decoded: it must equal the encoding of the intent. This also rejects a
    // plain payment of the same amount.
    if let Some(intent) =
        context.intent.filter(|intent| intent.call.is_some() || context.submits.is_some())
    {
        let wallet = key_address(context.key, network, context.from).map_err(bad)?;
        let actual =
            WrittenCall { contract: fields.to, wei: fields.value, data: fields.input.clone() };
        if actual != call::approved_call(intent, context.submits, &wallet, context.tokens)? {
            return Err(reasons::transaction_call_mismatch().into());
        }
        let to = intent.destination.clone();
        return Ok(Some(Payment { asset: intent.asset, to, amount: intent.amount }));
    }
    let (to, amount) = unsigned.pays().map_err(bad)?;
    let asset = match unsigned.token().map_err(bad)? {
        None => network.native_asset(),
        Some((contract, Transfer { moved, from, .. })) => {
            check_owner(context, from.as_ref())?;
            asset_of(context.tokens, network, &contract, moved).ok_or_else(|| {
                reasons::transaction_token_not_admitted().with_diagnostic(&contract)
            })?
        }
    };
    Ok(Some(Payment { asset, to, amount }))
}

fn parse_unsigned(sender: Sender<'_>, unsigned: &Bytes) -> Result<UnsignedTx, TransactionError> {
    sender.check_account()?;
    UnsignedTx::parse(Chain::for_network(sender.network)?, unsigned.as_slice()).map_err(|error| {
        if let DecodeError::ChainId { .. } = error {
            reasons::transaction_network_mismatch(sender.network).with_diagnostic(error).into()
        } else {
            bad(error)
        }
    })
}

/// Rejects a transfer of an NFT that another address owns, which the contract would execute if that
/// owner had approved the wallet.
fn check_owner(
    context: &WalletContext<'_>,
    owner: Option<&Address>,
) -> Result<(), TransactionError> {
    let Some(owner) = owner else { return Ok(()) };
    let own = key_address(context.key, context.active_wallet.network, context.from).map_err(bad)?;
    if *owner == own {
        Ok(())
    } else {
        Err(reasons::transaction_item_owner_mismatch(owner, &own).into())
    }
}
