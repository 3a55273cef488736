//! An unsigned transaction of a multisig wallet, and its PSBT (BIP 174, BIP 371). All inputs of an
//! [`UnsignedTx`] belong to its descriptor.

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

/// More than a transaction of ours with the signatures of all cosigners.
pub(super) const MAX_BYTES: usize = 4_000_000;

/// The limit for a transaction in the log, which writes bytes as hex in an entry of at most 1 MiB.
pub(crate) const MAX_LOGGED_BYTES: usize = 515_000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsignedTx {
    pub(super) chain: &'static Chain,
    pub(super) descriptor: Descriptor,
    pub(super) transaction: Transaction,
    /// In the order of the inputs.
    pub(super) spent: Vec<Spent>,
    /// In the order of the outputs. `None` for an output that doesn't return to the wallet.
    pub(super) returns: Vec<Option<(AddressPath, Scripts)>>,
}

/// A spent UTXO.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Spent {
    pub(super) output: TxOut,
    pub(super) path: AddressPath,
    pub(super) scripts: Scripts,
    /// The transaction that created the UTXO. Only for P2WSH, whose signatures commit only to the
    /// amount of their own input, so a signer could be lied to about the others and pay them as a
    /// fee.
    pub(super) previous: Option<Transaction>,
}

impl UnsignedTx {
    /// Reads a transaction from the log. Refuses everything that [`super::build`] would not have
    /// written.
    pub fn parse(chain: &'static Chain, bytes: &[u8]) -> Result<Self, ReadError> {
        if bytes.len() > MAX_LOGGED_BYTES {
            return Err(DecodeError::TooLong { actual: bytes.len() }.into());
        }
        let psbt = super::reading::deserialize(bytes)?;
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

    /// Whether bytes from the log are a multisig transaction, and not one of a single key.
    pub fn is_multisig(bytes: &[u8]) -> bool {
        Psbt::deserialize(bytes)
            .is_ok_and(|psbt| psbt.proprietary.contains_key(&descriptor_field()))
    }

    /// The PSBT without signatures.
    pub fn to_bytes(&self) -> Bytes {
        self.psbt().serialize().into()
    }

    pub const fn chain(&self) -> &'static Chain {
        self.chain
    }

    pub const fn descriptor(&self) -> &Descriptor {
        &self.descriptor
    }

    /// The transaction's id. Signatures don't change it (BIP 141).
    pub fn id(&self) -> Txid {
        self.transaction.compute_txid().to_string().into()
    }

    /// The UTXOs that the transaction spends, in the order of its inputs.
    pub fn spends(&self) -> impl Iterator<Item = OutPoint> + '_ {
        self.transaction.input.iter().map(|input| outpoint::from_bitcoin(input.previous_output))
    }

    pub(in super::super) const fn transaction(&self) -> &Transaction {
        &self.transaction
    }

    /// The outputs that the transaction spends, in the order of its inputs.
    pub(in super::super) fn utxos_spent(&self) -> impl Iterator<Item = &TxOut> {
        self.spent.iter().map(|spent| &spent.output)
    }

    /// The block from which on the transaction can confirm. 0 for all that Strongroom builds.
    pub fn lock_time(&self) -> u32 {
        self.transaction.lock_time.to_consensus_u32()
    }

    /// The PSBT with everything that devices need to find their keys and recognize change.
    pub(super) fn psbt(&self) -> Psbt {
        let keys = self.descriptor.keys().iter();
        Psbt {
            unsigned_tx: self.transaction.clone(),
            version: 0,
            xpub: keys.filter_map(|key| key.global(self.chain.key_kind)).collect(),
            proprietary: [(descriptor_field(), self.descriptor.to_string().into_bytes())].into(),
            unknown: [].into(),
            inputs: self.spent.iter().map(|spent| self.input_fields(spent)).collect(),
            outputs: self.returns.iter().map(|own| self.output_fields(own.as_ref())).collect(),
        }
    }

    /// The fields that show an address of the wallet: its script, and its keys with their origins and paths, by which a
    /// device finds its own.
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
        own.map(|(path, scripts)| self.address_fields(*path, scripts)).unwrap_or_default()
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

    /// Whether signatures commit only to their own input's amount (segwit version 0), so that
    /// signers need the previous transactions.
    pub(super) fn needs_previous(script_type: ScriptType) -> bool {
        script_type == ScriptType::P2wsh
    }
}

/// The field with the descriptor in our PSBTs. Other software ignores it (BIP 174, "Proprietary use
/// type").
pub(super) fn descriptor_field() -> ProprietaryKey {
    ProprietaryKey { prefix: b"strongroom".to_vec(), subtype: 0, key: Vec::new() }
}

/// An output as humans read it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Output {
    pub address: Address,
    pub amount: Amount,
    pub kind: OutputKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OutputKind {
    /// Pays somebody. Every output counts as a payment unless it is proven to return to the wallet.
    Payment,
    /// Returns to the wallet. The address was derived again from the descriptor.
    Own(AddressPath),
}

impl UnsignedTx {
    /// All outputs in the transaction's order. Fails if one has no address on this network.
    pub fn outputs(&self) -> Result<Vec<Output>, DecodeError> {
        let each = self.transaction.output.iter().zip(&self.returns).enumerate();
        let each = each.map(|(output, (paid, own))| {
            let address = Destination::from_script(&paid.script_pubkey)
                .and_then(|destination| destination.address(self.chain).ok())
                .ok_or(DecodeError::UnknownScript { output })?;
            let amount = Amount::new(paid.value.to_sat().into());
            let kind = own.as_ref().map_or(OutputKind::Payment, |(path, _)| OutputKind::Own(*path));
            Ok(Output { address, amount, kind })
        });
        each.collect()
    }

    /// The inputs' sum less the outputs' sum.
    pub fn fee(&self) -> Result<Amount, DecodeError> {
        decode::fee(self.utxos_spent(), &self.transaction)
    }

    /// Checks that the log has each spent address with the path in the descriptor.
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
