//! The Bitcoin chain family: address handling, and building, checking and assembling transactions.
//!
//! Bitcoin and Litecoin support Taproot key-path wallets (BIP 86) and [`multisig`] wallets. The
//! differences of Bitcoin Cash are in `cash.rs`. The server and signers reach most of this through
//! [`Bitcoin`], the [`ChainFamily`] implementation.
//!
//! A transfer takes these steps: [`select`] UTXOs, [`build`] an [`UnsignedTx`] (both in
//! [`Planner::plan`](crate::Planner::plan)), [`check`](crate::check()) what it does, sign it, and
//! [`assemble`](UnsignedTx::assemble) the signed transaction.

mod address;
mod build;
mod bump_rate;
mod cash;
mod decode;
mod fan_out;
mod fee;
mod message;
pub mod multisig;
mod network;
mod outpoint;
mod plan;
mod psbt;
mod replace;
mod spend_condition;

mod selection;
mod signed;
mod spent;
#[cfg(test)]
pub(crate) mod tests;

pub use address::{Destination, address_of_script};
pub use build::{BuildError, build, build_batch};
pub use fan_out::fan_out;
pub use fee::{KEY_PATH_INPUT, WeightUnits, dust_limit, fee, weight, weight_with};
pub use network::{Chain, SatPerKvb};
pub use plan::{BitcoinTxParams, CHANGE};
pub use psbt::{DecodeError, UnsignedTx};
pub use replace::{FeeBump, FeeBumpError, cancel, cpfp, replace};
pub use selection::{CoinSelection, SelectionError, SelectionRequest, select};
pub use signed::{AssembleError, SignedView, decode_signed};
pub use spend_condition::SpendCondition;

pub(crate) use crate::frost::SECP;
use crate::{
    AddressError, ChainFamily, DecodedTx, KeyAddressError, KeyError, Payee, Sender, SignedTx,
    TransactionError, WalletContext, family::bad,
};
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Bytes, Network,
    key::{KeyScheme, Protocol},
    reasons,
    wallet::Utxo,
};

/// A lookup that returns the derivation path of one of the wallet's addresses, or `None` for a
/// foreign address.
pub type Ownership<'a> = &'a dyn Fn(&Address) -> Option<AddressPath>;

/// The [`ChainFamily`] of Bitcoin, Litecoin, Bitcoin Cash and their testnets.
#[derive(Clone, Copy, Debug)]
pub struct Bitcoin;

impl ChainFamily for Bitcoin {
    fn namespace(&self) -> &'static str {
        "bip122"
    }

    fn is_burn_address(&self, network: Network, address: &Address) -> bool {
        address::is_burn_address(network, address)
    }

    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        let chain =
            Chain::for_network(network).map_err(|_| AddressError::NotAnAddress { network })?;
        Destination::parse(chain, text)?.address(chain)
    }

    fn payee(&self, network: Network, address: &Address) -> Option<Payee> {
        let chain = Chain::for_network(network).ok()?;
        let destination = Destination::parse(chain, address.as_str()).ok()?;
        Some(Payee::Output(destination, chain.key_kind))
    }

    fn forms(&self, network: Network, payee: &Payee) -> Vec<Address> {
        let (Payee::Output(destination, kind), Ok(chain)) = (payee, Chain::for_network(network))
        else {
            return Vec::new();
        };
        let outputs =
            if *kind == chain.key_kind { destination.same_key_outputs() } else { Vec::new() };
        // Skips segwit addresses on Bitcoin Cash, which has none.
        outputs.iter().filter_map(|output| output.address(chain).ok()).collect()
    }

    /// P2TR by key path (BIP 86), or P2PKH on Bitcoin Cash.
    fn address_of(&self, network: Network, key: &[u8]) -> Result<Address, KeyError> {
        let chain = Chain::for_network(network).map_err(|_| KeyError)?;
        let key = key.try_into().map_err(|_length| KeyError)?;
        SpendCondition::Key(key).destination(chain)?.address(chain).map_err(|_| KeyError)
    }

    fn address_at(
        &self,
        network: Network,
        protocol: Protocol,
        key: &[u8],
        path: AddressPath,
    ) -> Result<Address, KeyAddressError> {
        let chain = Chain::for_network(network).map_err(|_| KeyError)?;
        let destination = SpendCondition::at(chain, protocol, key, path)?.destination(chain)?;
        Ok(destination.address(chain).map_err(|_| KeyError)?)
    }

    fn coin_type(&self, network: Network) -> u32 {
        // All testnets use coin type 1 (SLIP 44).
        Chain::for_network(network).map_or(1, |chain| chain.coin_type)
    }

    fn min_payment(&self, asset: Asset, to: &Address) -> Result<Amount, AddressError> {
        let network = asset.network();
        let chain =
            Chain::for_network(network).map_err(|_| AddressError::NotAnAddress { network })?;
        let script = Destination::parse(chain, to.as_str())?.script();
        let min = dust_limit(chain, &script);
        Ok(Amount::new(min.unwrap_or(chain.max_money).into()))
    }

    fn min_payment_anywhere(&self, asset: Asset) -> Option<Amount> {
        let chain = Chain::for_network(asset.network()).ok()?;
        let costliest =
            if chain.cash { Destination::P2sh32([0; 32]) } else { Destination::P2pkh([0; 20]) };
        Some(Amount::new(dust_limit(chain, &costliest.script())?.into()))
    }

    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError> {
        let owns = |address: &Address| context.path_of(address);
        match parse_unsigned(context.sender(), unsigned)? {
            AnyUnsignedTx::OneKey(unsigned) => unsigned.decode(&owns),
            AnyUnsignedTx::Cosigners(unsigned) => unsigned.decode(&owns),
        }
        .map_err(|error| {
            if let DecodeError::ForeignInput { input } = error {
                reasons::transaction_input_foreign(input).into()
            } else {
                bad(error)
            }
        })
    }

    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        match parse_unsigned(sender, unsigned)? {
            AnyUnsignedTx::OneKey(unsigned) => unsigned.assemble(signatures).map_err(bad),
            AnyUnsignedTx::Cosigners(_) => {
                Err(bad("cosigners' signatures are combined, not assembled"))
            }
        }
    }

    fn check_signed(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        raw: &Bytes,
    ) -> Result<SignedTx, TransactionError> {
        match parse_unsigned(sender, unsigned)? {
            AnyUnsignedTx::OneKey(unsigned) => unsigned.check_signed(raw).map_err(bad),
            AnyUnsignedTx::Cosigners(unsigned) => unsigned.check_signed(raw).map_err(bad),
        }
    }

    fn without_signatures(&self, sender: Sender<'_>, unsigned: &Bytes) -> Option<SignedTx> {
        match parse_unsigned(sender, unsigned).ok()? {
            AnyUnsignedTx::OneKey(_) => None,
            AnyUnsignedTx::Cosigners(unsigned) => Some(unsigned.without_signatures()),
        }
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        signed::signatures(raw)
    }

    fn change_path(&self) -> Option<AddressPath> {
        Some(CHANGE)
    }

    fn change(
        &self,
        context: &WalletContext<'_>,
        raw: &Bytes,
    ) -> Result<Vec<Utxo>, TransactionError> {
        signed::change(context.active_wallet, raw)
    }

    fn allows_cancellation(&self, context: &WalletContext<'_>, utxos: &[&Utxo]) -> bool {
        plan::can_spend_together(context.key, utxos.len())
    }

    fn allows_child(&self, context: &WalletContext<'_>, ancestors: &[&Bytes], fee: Amount) -> bool {
        // The planner builds no child for a multisig wallet, or on Bitcoin Cash.
        let parse = |unsigned: &&Bytes| match parse_unsigned(context.sender(), unsigned).ok()? {
            AnyUnsignedTx::OneKey(unsigned) => (!unsigned.chain().cash).then_some(unsigned),
            AnyUnsignedTx::Cosigners(_) => None,
        };
        let ancestors: Option<Vec<_>> = ancestors.iter().map(parse).collect();
        let owns = |address: &Address| context.path_of(address);
        let fees = ancestors.and_then(|ancestors| replace::child_fees(&ancestors, &owns));
        fees.is_some_and(|fees| replace::sats(fee).is_ok_and(|fee| fees.contains(&fee)))
    }

    fn has_contracts(&self) -> bool {
        false
    }
}

/// An unsigned transaction of a single-key or threshold wallet (`OneKey`), or of a multisig wallet
/// (`Cosigners`).
enum AnyUnsignedTx {
    OneKey(UnsignedTx),
    Cosigners(multisig::UnsignedTx),
}

/// Parses an unsigned transaction in the format for the sender's key scheme.
fn parse_unsigned(
    Sender { network, key, .. }: Sender<'_>,
    unsigned: &Bytes,
) -> Result<AnyUnsignedTx, TransactionError> {
    let chain = Chain::for_network(network)?;
    match key.plan.protocol.scheme() {
        KeyScheme::Threshold | KeyScheme::SingleKey => {
            UnsignedTx::parse(chain, unsigned.as_slice()).map(AnyUnsignedTx::OneKey).map_err(bad)
        }
        KeyScheme::Multisig => {
            multisig::for_wallet(chain, key, unsigned).map(AnyUnsignedTx::Cosigners)
        }
    }
}
