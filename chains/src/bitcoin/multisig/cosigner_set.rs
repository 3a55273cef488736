//! Finds out which signer or cosigner holds which key of a multisig wallet's descriptor. The
//! descriptor sorts its keys as text, so a key's place in it can be another than in the request.

use super::{
    super::Chain, Descriptor, DescriptorError, KeyExpression, KeyExpressionError, ScriptType,
    UnsignedTx,
};
use crate::{TransactionError, family::bad};
use std::collections::BTreeMap;
use strongroom_domain::{
    Bytes, SignerId,
    key::{ActiveKey, CeremonyPlan, Cosigner, Protocol},
    policy::Label,
};

/// The descriptor of a multisig key, and the holders of its keys by place. Places count from 0.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CosignerSet {
    pub descriptor: Descriptor,
    pub signers: BTreeMap<SignerId, usize>,
    /// Cosigners without a signer process.
    pub cosigners: BTreeMap<Label, usize>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CosignerSetError {
    #[error("a {} key has no cosigners", protocol.name())]
    Protocol { protocol: Protocol },
    #[error("signer {signer} published no valid key expression: {reason}")]
    Signer { signer: SignerId, reason: String },
    #[error("the key of cosigner {name}: {reason}")]
    Cosigner { name: Label, reason: KeyExpressionError },
    #[error("the key of cosigner {name} is not in its canonical form: write {right}")]
    NotCanonical { name: Label, right: Box<KeyExpression> },
    #[error(transparent)]
    Descriptor(#[from] DescriptorError),
    #[error("the descriptor in the log doesn't match the keys of the cosigners")]
    WrongDescriptor,
}

/// The kind of output of a multisig key.
pub const fn script_type(protocol: Protocol) -> Option<ScriptType> {
    match protocol {
        Protocol::MultisigP2wsh => Some(ScriptType::P2wsh),
        Protocol::MultisigP2tr => Some(ScriptType::P2tr),
        Protocol::FrostSecp256k1Tr
        | Protocol::FrostEd25519
        | Protocol::Dkls23Secp256k1
        | Protocol::Pkcs11Secp256k1
        | Protocol::Pkcs11P256
        | Protocol::Pkcs11Ed25519
        | Protocol::Pkcs11Rsa2048
        | Protocol::VaultEd25519 => None,
    }
}

impl CosignerSet {
    /// Builds the descriptor at the end of a ceremony, from the keys that its participants published, and those
    /// of the requested cosigners.
    pub fn from_ceremony(
        plan: &CeremonyPlan,
        published: &BTreeMap<SignerId, Bytes>,
        cosigners: &[Cosigner],
    ) -> Result<Self, CosignerSetError> {
        let protocol = plan.protocol;
        let script_type = script_type(protocol).ok_or(CosignerSetError::Protocol { protocol })?;
        let mut signer_keys = Vec::new();
        for signer in &plan.participants {
            let key = published_key(published.get(signer));
            signer_keys
                .push(key.map_err(|reason| CosignerSetError::Signer { signer: *signer, reason })?);
        }
        let cosigner_keys = cosigners.iter().map(expression).collect::<Result<Vec<_>, _>>()?;
        let keys = [signer_keys.as_slice(), &cosigner_keys].concat();
        let descriptor = Descriptor::new(script_type, plan.threshold.into(), keys)?;
        // The descriptor has every key, so no place is missing.
        let place = |key: &KeyExpression| descriptor.keys().iter().position(|other| other == key);
        let signers = plan.participants.iter().copied().zip(signer_keys.iter().filter_map(place));
        let names = cosigners.iter().map(|cosigner| cosigner.name.clone());
        let cosigners = names.zip(cosigner_keys.iter().filter_map(place)).collect();
        Ok(Self { signers: signers.collect(), cosigners, descriptor })
    }

    /// Builds the descriptor of an existing key again, and compares it with the one in the log.
    pub fn from_key(active: &ActiveKey) -> Result<Self, CosignerSetError> {
        let cosigner_set =
            Self::from_ceremony(&active.plan, &active.expressions, &active.cosigners)?;
        if cosigner_set.descriptor.to_string().as_bytes() == active.public_package.as_slice() {
            Ok(cosigner_set)
        } else {
            Err(CosignerSetError::WrongDescriptor)
        }
    }

    /// The name of the cosigner at a place, if no signer holds the key.
    pub fn name(&self, place: usize) -> Option<&Label> {
        self.cosigners.iter().find(|(_, own_place)| **own_place == place).map(|(name, _)| name)
    }

    pub fn signer(&self, place: usize) -> Option<SignerId> {
        self.signers.iter().find(|(_, own_place)| **own_place == place).map(|(signer, _)| *signer)
    }
}

/// Parses the key that a signer published. Refuses another spelling than the canonical one.
fn published_key(bytes: Option<&Bytes>) -> Result<KeyExpression, String> {
    let text = str::from_utf8(bytes.ok_or("nothing yet")?.as_slice())
        .map_err(|error| error.to_string())?;
    let key = text.parse::<KeyExpression>().map_err(|error| error.to_string())?;
    if key.to_string() == text { Ok(key) } else { Err("not in its canonical spelling".to_owned()) }
}

/// Parses a cosigner's key. Refuses another spelling than the canonical one.
pub fn expression(cosigner: &Cosigner) -> Result<KeyExpression, CosignerSetError> {
    let name = || cosigner.name.clone();
    let refuse = |reason| CosignerSetError::Cosigner { name: name(), reason };
    let right: KeyExpression = cosigner.key.parse().map_err(refuse)?;
    if right.to_string() == cosigner.key {
        Ok(right)
    } else {
        Err(CosignerSetError::NotCanonical { name: name(), right: Box::new(right) })
    }
}

/// Reads an unsigned transaction of this key's wallet. Builds the descriptor again from the keys in
/// the log, because the transaction could contain another one.
pub(in super::super) fn for_wallet(
    chain: &'static Chain,
    key: &ActiveKey,
    unsigned: &Bytes,
) -> Result<UnsignedTx, TransactionError> {
    let unsigned = UnsignedTx::parse(chain, unsigned.as_slice()).map_err(bad)?;
    if *unsigned.descriptor() != CosignerSet::from_key(key).map_err(bad)?.descriptor {
        return Err(bad("the transaction has another descriptor than the wallet"));
    }
    Ok(unsigned)
}
