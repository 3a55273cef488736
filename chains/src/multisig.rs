//! What all multisig keys have in common, whether they lock Bitcoin outputs or own a Safe.
//!
//! Each *cosigner* has a key of its own, and is known by its zero-based *key index*. The event log
//! numbers them from 1.

use crate::{
    Sender, SignedTx, TransactionError,
    bitcoin::{
        Chain,
        multisig::{
            CosignerSet, CosignerSetError, Descriptor, KeyExpression, PartialSignatures, UnsignedTx,
        },
    },
    ethereum::{
        safe::{Safe, SafeTx},
        statement_hash,
    },
    family::bad,
    proof_of_possession::{cosigner_transaction, digest},
};
use std::collections::BTreeMap;
use strongroom_domain::{
    Bytes, SignerId,
    key::{ActiveKey, Ceremony, Protocol},
    policy::Label,
    reasons,
    transfer::PartiallySigned,
};

pub(crate) use crate::ethereum::safe::check_submission;

/// Verifies a cosigner's signatures of `unsigned`, in the form that the log stores.
pub(crate) fn verify_logged_partial(
    sender: Sender<'_>,
    unsigned: &Bytes,
    partial: &PartiallySigned,
) -> Result<(), TransactionError> {
    let key_index = usize::from(partial.cosigner).checked_sub(1);
    let signatures: Option<_> = partial.signatures.iter().map(Bytes::array).collect();
    let (key_index, signatures) =
        key_index.zip(signatures).ok_or_else(reasons::partial_signatures_malformed)?;
    let payload = MultisigKey::from_key(sender.key).map_err(bad)?.transaction(sender, unsigned)?;
    payload.check_partial(&PartialSignatures { key_index, signatures })
}

/// The cosigners of a multisig key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MultisigKey {
    /// The key index of each Strongroom signer.
    pub signers: BTreeMap<SignerId, usize>,
    /// The key index of each external cosigner, by name.
    pub cosigners: BTreeMap<Label, usize>,
    wallet: Wallet,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Wallet {
    Script(Descriptor),
    Safe(Safe),
}

/// Something that each cosigner of a multisig key signs on its own.
#[derive(Clone, Debug)]
pub enum MultisigPayload {
    /// A Bitcoin transaction, which needs a signature for each input. Messages take this form too.
    Psbt(Box<UnsignedTx>),
    /// A Safe's transaction.
    SafeTx(Safe, SafeTx),
    /// The digest of a message from a Safe's owners.
    SafeMessage(Safe, [u8; 32]),
}

impl From<CosignerSet> for MultisigKey {
    fn from(CosignerSet { descriptor, signers, cosigners }: CosignerSet) -> Self {
        Self { signers, cosigners, wallet: Wallet::Script(descriptor) }
    }
}

impl From<Safe> for MultisigKey {
    fn from(safe: Safe) -> Self {
        let signers = safe.owners().iter().map(|owner| owner.signer).zip(0..).collect();
        Self { signers, cosigners: BTreeMap::new(), wallet: Wallet::Safe(safe) }
    }
}

impl MultisigKey {
    /// Builds the key from the public keys that a ceremony's participants `published`.
    pub fn from_ceremony(
        ceremony: &Ceremony,
        published: &BTreeMap<SignerId, Bytes>,
    ) -> Result<Self, CosignerSetError> {
        if ceremony.plan.protocol == Protocol::MultisigSafe {
            return Safe::from_ceremony(&ceremony.plan, published).map(Self::from);
        }
        CosignerSet::from_ceremony(&ceremony.plan, published, &ceremony.cosigners).map(Self::from)
    }

    /// Rebuilds an existing key, and verifies it against its public package in the event log.
    pub fn from_key(key: &ActiveKey) -> Result<Self, CosignerSetError> {
        if key.is_safe() {
            Safe::from_key(key).map(Self::from)
        } else {
            CosignerSet::from_key(key).map(Self::from)
        }
    }

    /// Returns the text that identifies the key: its descriptor, or its Safe's description.
    pub fn public_package(&self) -> Bytes {
        Bytes(match &self.wallet {
            Wallet::Script(descriptor) => descriptor.to_string().into_bytes(),
            Wallet::Safe(safe) => safe.description().into_bytes(),
        })
    }

    /// Returns the number of cosigners.
    pub fn count(&self) -> usize {
        self.signers.len().saturating_add(self.cosigners.len())
    }

    /// Returns the public key at `key_index`.
    pub fn key(&self, key_index: usize) -> Option<&KeyExpression> {
        match &self.wallet {
            Wallet::Script(descriptor) => descriptor.keys().get(key_index),
            Wallet::Safe(safe) => safe.owners().get(key_index).map(|owner| &owner.key),
        }
    }

    /// Returns the name of the external cosigner at `key_index`, if there is one.
    pub fn name(&self, key_index: usize) -> Option<&Label> {
        self.cosigners.iter().find(|(_, own)| **own == key_index).map(|(name, _)| name)
    }

    /// Returns the signer at `key_index`, if there is one.
    pub fn signer(&self, key_index: usize) -> Option<SignerId> {
        self.signers.iter().find(|(_, own)| **own == key_index).map(|(signer, _)| *signer)
    }

    /// Parses an unsigned transaction, which must be from this key's wallet. `sender` has this key.
    pub fn transaction(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
    ) -> Result<MultisigPayload, TransactionError> {
        let Wallet::Script(descriptor) = &self.wallet else {
            let (safe, unsigned) = SafeTx::for_sender(sender, unsigned)?;
            return Ok(MultisigPayload::SafeTx(safe, unsigned));
        };
        let unsigned = UnsignedTx::parse(Chain::for_network(sender.network)?, unsigned.as_slice())
            .map_err(bad)?;
        if unsigned.descriptor() != descriptor {
            return Err(reasons::transaction_descriptor_mismatch().into());
        }
        Ok(MultisigPayload::Psbt(unsigned.into()))
    }

    /// Returns what each cosigner signs in a proof of possession of `text`.
    ///
    /// A Safe also accepts a signature of its transaction's hash as an EIP-191 message. Its owners
    /// never sign in that format, so neither this nor [`Self::message`] can authorize a payment.
    pub fn possession(&self, text: &str) -> Result<MultisigPayload, TransactionError> {
        Ok(match &self.wallet {
            Wallet::Script(descriptor) => {
                MultisigPayload::Psbt(cosigner_transaction(descriptor, text).map_err(bad)?.into())
            }
            Wallet::Safe(safe) => MultisigPayload::SafeMessage(safe.clone(), digest(text)),
        })
    }

    /// Returns what cosigners sign for a message from their wallet (BIP 322 or EIP-712). `sender` has
    /// this key.
    pub fn message(
        &self,
        sender: Sender<'_>,
        text: &str,
    ) -> Result<MultisigPayload, TransactionError> {
        Ok(match &self.wallet {
            Wallet::Script(_) => {
                MultisigPayload::Psbt(UnsignedTx::for_message(sender, text).map_err(bad)?.into())
            }
            Wallet::Safe(safe) => {
                MultisigPayload::SafeMessage(safe.clone(), statement_hash(sender.network, text)?)
            }
        })
    }
}

impl MultisigPayload {
    /// Returns the Bitcoin transaction, unless the payload is a Safe's.
    pub fn psbt(&self) -> Option<&UnsignedTx> {
        if let Self::Psbt(unsigned) = self { Some(unsigned) } else { None }
    }

    /// Returns the digests that the cosigner at `key_index` signs, in order.
    pub fn digests(&self, key_index: usize) -> Vec<[u8; 32]> {
        match self {
            Self::Psbt(unsigned) => {
                unsigned.payloads(key_index).iter().map(|input| input.digest).collect()
            }
            Self::SafeTx(_, unsigned) => vec![unsigned.hash()],
            Self::SafeMessage(_, digest) => vec![*digest],
        }
    }

    /// Verifies one cosigner's signatures.
    pub fn check_partial(&self, partial: &PartialSignatures) -> Result<(), TransactionError> {
        match self {
            Self::Psbt(unsigned) => unsigned.check_partial(partial).map_err(bad),
            Self::SafeTx(safe, unsigned) => safe.check_partial(&unsigned.hash(), partial).map(drop),
            Self::SafeMessage(safe, digest) => safe.check_partial(digest, partial).map(drop),
        }
    }

    /// Like [`Self::check_partial`], for a message, which needs only one signature.
    pub fn check_one(
        &self,
        key_index: usize,
        signature: &Bytes,
    ) -> Result<PartialSignatures, TransactionError> {
        let partial =
            PartialSignatures { key_index, signatures: signature.array().into_iter().collect() };
        self.check_partial(&partial).map(|()| partial)
    }

    /// Combines enough cosigners' signatures into the signed transaction.
    pub fn combine(&self, partials: &[PartialSignatures]) -> Result<SignedTx, TransactionError> {
        match self {
            Self::Psbt(unsigned) => unsigned.combine(partials).map_err(bad),
            Self::SafeTx(safe, unsigned) => unsigned.combine(safe, partials),
            Self::SafeMessage(..) => Err(bad("a message is not a transaction")),
        }
    }

    /// Combines enough cosigners' signatures of a message, in the form that other software verifies.
    pub fn combine_message(
        &self,
        partials: &[PartialSignatures],
    ) -> Result<String, TransactionError> {
        match self {
            Self::Psbt(unsigned) => unsigned.combine_message(partials).map_err(bad),
            Self::SafeMessage(safe, digest) => {
                Ok(format!("0x{}", hex::encode(safe.combine(digest, partials)?)))
            }
            Self::SafeTx(..) => Err(bad("a transaction is not a message")),
        }
    }
}

/// Verifies what [`MultisigPayload::combine_message`] returns for a message from a Safe.
pub(crate) fn check_safe_message(
    sender: Sender<'_>,
    text: &str,
    combined: &str,
) -> Result<(), TransactionError> {
    let signatures = combined.strip_prefix("0x").and_then(|digits| hex::decode(digits).ok());
    let signatures = signatures.ok_or_else(|| bad("the signatures are not hexadecimal"))?;
    let digest = statement_hash(sender.network, text)?;
    Safe::from_key(sender.key).map_err(bad)?.check_combined(&digest, &signatures)
}
