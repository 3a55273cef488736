//! Builds the output script and the witness script or tapscript of a multisig address.
//!
//! [`super::Descriptor`] derives the cosigners' keys for an address, and passes them to
//! [`scripts`].

use super::{super::SECP, ScriptType};
use bitcoin::{
    ScriptBuf, TapLeafHash, XOnlyPublicKey,
    opcodes::all as op,
    script::Builder,
    secp256k1::PublicKey,
    taproot::{ControlBlock, LeafVersion, TaprootBuilder},
};

/// BIP 341's "nothing up my sleeve" point H: the SHA-256 of the generator's uncompressed encoding.
/// Its discrete logarithm is unknown, so using it as the internal key disables key-path spending.
pub(super) const NUMS: &str = "50929b74c1a04954b78b4b6035e97a5e078a5a0f28ec96d547bfee9ace803ac0";

/// The scripts and keys of one multisig address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Scripts {
    /// The `scriptPubKey`.
    pub(super) output: ScriptBuf,
    /// The witness script or tapscript that enforces the threshold.
    pub(super) script: ScriptBuf,
    /// `Some` only for Taproot.
    pub(super) leaf: Option<Leaf>,
    /// The address's public keys, in descriptor order.
    pub(super) keys: Vec<PublicKey>,
}

/// The single leaf of a Taproot output's script tree.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Leaf {
    pub(super) internal: XOnlyPublicKey,
    pub(super) hash: TapLeafHash,
    pub(super) control: ControlBlock,
}

/// Builds the scripts of an address that `threshold` of `keys` can spend from. `keys` must be in
/// descriptor order. Never returns `None` within the limits that [`super::Descriptor`] enforces.
pub(super) fn scripts(
    script_type: ScriptType,
    threshold: u8,
    keys: Vec<PublicKey>,
) -> Option<Scripts> {
    match script_type {
        ScriptType::P2wsh => {
            let mut sorted: Vec<[u8; 33]> = keys.iter().map(PublicKey::serialize).collect();
            sorted.sort_unstable();
            let mut script = Builder::new().push_int(threshold.into());
            for key in sorted {
                script = script.push_slice(key);
            }
            let count = i64::try_from(keys.len()).ok()?;
            let script = script.push_int(count).push_opcode(op::OP_CHECKMULTISIG).into_script();
            Some(Scripts { output: script.to_p2wsh(), script, leaf: None, keys })
        }
        ScriptType::P2tr => {
            let mut script = Builder::new();
            for (key_index, key) in keys.iter().enumerate() {
                let check = if key_index == 0 { op::OP_CHECKSIG } else { op::OP_CHECKSIGADD };
                script = script.push_x_only_key(&key.x_only_public_key().0).push_opcode(check);
            }
            let script =
                script.push_int(threshold.into()).push_opcode(op::OP_NUMEQUAL).into_script();
            let internal: XOnlyPublicKey = NUMS.parse().ok()?;
            let tree = TaprootBuilder::new().add_leaf(0, script.clone()).ok()?;
            let info = tree.finalize(&*SECP, internal).ok()?;
            let control = info.control_block(&(script.clone(), LeafVersion::TapScript))?;
            let hash = TapLeafHash::from_script(&script, LeafVersion::TapScript);
            let output = ScriptBuf::new_p2tr_tweaked(info.output_key());
            Some(Scripts { output, script, leaf: Some(Leaf { internal, hash, control }), keys })
        }
    }
}
