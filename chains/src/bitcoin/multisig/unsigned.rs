//! The unsigned transaction of a multisig wallet, and its PSBT encoding (BIP 174, BIP 371).
//!
//! The event log stores the transaction as a canonical PSBT with the wallet's descriptor in a
//! proprietary field. [`UnsignedTx::parse`] accepts only that form; [`PartlySigned::read`] handles
//! PSBTs from other software.

use super::{
    super::{Chain, DecodeError, Destination, Ownership, decode, outpoint, psbt::check_form},
    Descriptor, PartlySigned, ReadError, ScriptType,
    script::Scripts,
};
use bitcoin::{
    Psbt, Transaction, TxOut,
    psbt::{self, Input, raw::ProprietaryKey},
    sighash::{EcdsaSighashType, TapSighashType},
    taproot::{LeafVersion, TapTree, TaprootBuilder},
};
use strongroom_domain::{Address, AddressPath, Amount, Bytes, Txid, wallet::OutPoint};

/// The size limit for an external PSBT. Larger than any of ours with all cosigners' signatures.
pub(super) const MAX_BYTES: usize = 4_000_000;

/// The size limit for a transaction in the event log, which hex-encodes bytes in entries of at most
/// 1 MiB.
pub(crate) const MAX_LOGGED_BYTES: usize = 515_000;

/// An unsigned multisig transaction whose inputs all belong to its descriptor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsignedTx {
    pub(super) chain: &'static Chain,
    pub(super) descriptor: Descriptor,
    pub(super) transaction: Transaction,
    /// The UTXO spent by each input, in input order.
    pub(super) spent: Vec<Spent>,
    /// For each output, its path and scripts if it pays back to the wallet, and `None` otherwise.
    pub(super) own_outputs: Vec<Option<(AddressPath, Scripts)>>,
}

/// The UTXO that an input spends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Spent {
    pub(super) output: TxOut,
    pub(super) path: AddressPath,
    pub(super) scripts: Scripts,
    /// The transaction that created the UTXO. Needed only for P2WSH, where a signature commits only
    /// to its own input's amount: an attacker could understate the other inputs and make the signer
    /// overpay the fee. A proof of possession always has it.
    pub(super) previous: Option<Transaction>,
}

impl UnsignedTx {
    /// Parses a transaction from the event log.
    ///
    /// # Errors
    ///
    /// Fails unless `bytes` are in the canonical form that [`build`](fn@super::build) produces.
    pub fn parse(chain: &'static Chain, bytes: &[u8]) -> Result<Self, ReadError> {
        if bytes.len() > MAX_LOGGED_BYTES {
            return Err(DecodeError::TooLong { actual: bytes.len() }.into());
        }
        let (psbt, _) = super::reading::deserialize(bytes)?;
        let named = psbt.proprietary.get(&descriptor_field()).ok_or(ReadError::NoDescriptor)?;
        let text = std::str::from_utf8(named).map_err(|_| ReadError::NoDescriptor)?;
        let descriptor: Descriptor = text.parse()?;
        let offered = PartlySigned::read(chain, &descriptor, bytes)?;
        let unsigned = offered.unsigned;
        if unsigned.to_bytes().as_slice() != bytes {
            return Err(ReadError::Decode(DecodeError::NotCanonical));
        }
        check_form(&unsigned.transaction)?;
        Ok(unsigned)
    }

    /// Returns whether `bytes` from the event log are a multisig PSBT rather than a single-key one.
    pub fn is_multisig(bytes: &[u8]) -> bool {
        Psbt::deserialize(bytes)
            .is_ok_and(|psbt| psbt.proprietary.contains_key(&descriptor_field()))
    }

    /// Serializes the transaction as a canonical PSBT without signatures.
    pub fn to_bytes(&self) -> Bytes {
        self.psbt().serialize().into()
    }

    /// Returns the parameters of the transaction's network.
    pub const fn chain(&self) -> &'static Chain {
        self.chain
    }

    /// Returns the descriptor of the spending wallet.
    pub const fn descriptor(&self) -> &Descriptor {
        &self.descriptor
    }

    /// Returns the txid, which signing doesn't change (BIP 141).
    pub fn id(&self) -> Txid {
        self.transaction.compute_txid().to_string().into()
    }

    /// Returns the outpoints that the transaction spends, in input order.
    pub fn spends(&self) -> impl Iterator<Item = OutPoint> + '_ {
        self.transaction.input.iter().map(|input| outpoint::from_bitcoin(input.previous_output))
    }

    pub(in super::super) const fn transaction(&self) -> &Transaction {
        &self.transaction
    }

    /// Returns the outputs that the transaction spends, in input order.
    pub(in super::super) fn utxos_spent(&self) -> impl Iterator<Item = &TxOut> {
        self.spent.iter().map(|spent| &spent.output)
    }

    /// Returns the lock time as a block height. It is 0 for every transaction that Strongroom
    /// builds.
    pub fn lock_time(&self) -> u32 {
        self.transaction.lock_time.to_consensus_u32()
    }

    /// Builds the PSBT, with everything that a device needs to find its keys and recognize change.
    pub(super) fn psbt(&self) -> Psbt {
        let keys = self.descriptor.keys().iter();
        Psbt {
            unsigned_tx: self.transaction.clone(),
            version: 0,
            xpub: keys.filter_map(|key| key.global(self.chain.key_kind)).collect(),
            proprietary: [(descriptor_field(), self.descriptor.to_string().into_bytes())].into(),
            unknown: [].into(),
            inputs: self.spent.iter().map(|spent| self.input_fields(spent)).collect(),
            outputs: self.own_outputs.iter().map(|own| self.output_fields(own.as_ref())).collect(),
        }
    }

    /// Returns the PSBT fields that describe a wallet address: its script, and the key origins by
    /// which a device identifies its own key.
    fn address_fields(&self, path: AddressPath, scripts: &Scripts) -> psbt::Output {
        let keys = self.descriptor.keys().iter().filter_map(|key| key.at(path));
        let mut fields = psbt::Output::default();
        let Some(leaf) = &scripts.leaf else {
            fields.witness_script = Some(scripts.script.clone());
            fields.bip32_derivation = keys.collect();
            return fields;
        };
        fields.tap_internal_key = Some(leaf.internal);
        let tree = TaprootBuilder::new().add_leaf(0, scripts.script.clone()).ok();
        fields.tap_tree = tree.and_then(|tree| TapTree::try_from(tree).ok());
        let origins =
            keys.map(|(key, source)| (key.x_only_public_key().0, (vec![leaf.hash], source)));
        fields.tap_key_origins = origins.collect();
        fields
    }

    fn output_fields(&self, own: Option<&(AddressPath, Scripts)>) -> psbt::Output {
        own.map_or_default(|(path, scripts)| self.address_fields(*path, scripts))
    }

    fn input_fields(&self, spent: &Spent) -> Input {
        let address = self.address_fields(spent.path, &spent.scripts);
        let mut fields = Input {
            witness_utxo: Some(spent.output.clone()),
            non_witness_utxo: spent.previous.clone(),
            sighash_type: Some(EcdsaSighashType::All.into()),
            witness_script: address.witness_script,
            bip32_derivation: address.bip32_derivation,
            tap_internal_key: address.tap_internal_key,
            tap_key_origins: address.tap_key_origins,
            ..Input::default()
        };
        if let Some(leaf) = &spent.scripts.leaf {
            fields.sighash_type = Some(TapSighashType::Default.into());
            fields.tap_merkle_root = Some(leaf.hash.into());
            let script = (spent.scripts.script.clone(), LeafVersion::TapScript);
            fields.tap_scripts = [(leaf.control.clone(), script)].into();
        }
        fields
    }

    /// Returns whether signers need the full previous transactions. That is the case for SegWit v0,
    /// where a signature commits only to its own input's amount.
    pub(super) fn needs_previous(script_type: ScriptType) -> bool {
        script_type == ScriptType::P2wsh
    }
}

/// Returns the key of the PSBT field that holds the descriptor. Other software ignores the field
/// (BIP 174, "Proprietary use type").
pub(super) fn descriptor_field() -> ProprietaryKey {
    ProprietaryKey { prefix: b"strongroom".to_vec(), subtype: 0, key: Vec::new() }
}

/// A transaction output, decoded for display.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DecodedOutput {
    /// The address that the output pays.
    pub address: Address,
    /// The amount, in base units.
    pub amount: Amount,
    /// Whether the output leaves the wallet.
    pub kind: OutputKind,
}

/// Whether an output is a payment or returns to the wallet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OutputKind {
    /// A payment. This is the default for any output not proven to return to the wallet.
    Payment,
    /// An output to the wallet's address at this path, verified by rederiving it from the
    /// descriptor.
    Own(AddressPath),
}

impl UnsignedTx {
    /// Returns all outputs in transaction order.
    ///
    /// # Errors
    ///
    /// [`DecodeError::UnknownScript`] if an output has no address on this network.
    pub fn outputs(&self) -> Result<Vec<DecodedOutput>, DecodeError> {
        let each = self.transaction.output.iter().zip(&self.own_outputs).enumerate();
        let each = each.map(|(output, (paid, own))| {
            let address = Destination::from_script(&paid.script_pubkey)
                .and_then(|destination| destination.address(self.chain).ok())
                .ok_or(DecodeError::UnknownScript { output })?;
            let amount = Amount::new(paid.value.to_sat().into());
            let kind = own.as_ref().map_or(OutputKind::Payment, |(path, _)| OutputKind::Own(*path));
            Ok(DecodedOutput { address, amount, kind })
        });
        each.collect()
    }

    /// Returns the fee: the sum of the inputs minus the sum of the outputs.
    pub fn fee(&self) -> Result<Amount, DecodeError> {
        decode::fee(self.utxos_spent(), &self.transaction)
    }

    /// Verifies that the event log records each input's address as the wallet's, at the same path.
    pub(super) fn check_paths(&self, owns: Ownership<'_>) -> Result<(), DecodeError> {
        for (input, spent) in self.spent.iter().enumerate() {
            let address = self.descriptor.address(self.chain, spent.path);
            if address.and_then(|address| owns(&address)) != Some(spent.path) {
                return Err(DecodeError::ForeignInput { input });
            }
        }
        Ok(())
    }
}
