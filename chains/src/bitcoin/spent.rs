//! Infers a deposit's source addresses from its inputs' `scriptSig` and witness.
//!
//! The Bitcoin Core block scanner uses this because a node without a transaction index can't look
//! up the outputs that a transaction spends.

use super::Destination;
use bitcoin::{
    PubkeyHash, Script, ScriptHash, WPubkeyHash, WScriptHash, hashes::Hash as _,
    script::Instruction,
};

impl Destination {
    /// Like [`Self::from_script`], but takes the output script as raw bytes.
    pub fn from_output_script(script: &[u8]) -> Option<Self> {
        Self::from_script(Script::from_bytes(script))
    }

    /// Infers the destination of the output that an input spends. Returns `None` if the input
    /// doesn't reveal it, as with Taproot (BIP 341) and pay-to-pubkey.
    pub fn spent_by(script_sig: &[u8], witness: &[Vec<u8>]) -> Option<Self> {
        if !script_sig.is_empty() {
            return spent_by_script(Script::from_bytes(script_sig), witness.is_empty());
        }
        let last = witness.last()?;
        match witness {
            [signature, key] if is_signature(signature) && is_key(key) => {
                Some(Self::P2wpkh(WPubkeyHash::hash(key).to_byte_array()))
            }
            // Taproot: a lone Schnorr signature, or a witness that ends in a control block or annex.
            [_] => None,
            _ if ends_taproot_witness(last) => None,
            _ => Some(Self::P2wsh(WScriptHash::hash(last).to_byte_array())),
        }
    }
}

/// Returns whether a witness's last item is an annex, or a control block: a leaf version, a 32-byte
/// key and 32 bytes per tree level (BIP 341). No valid script begins with either's first byte.
fn ends_taproot_witness(item: &[u8]) -> bool {
    match item.first() {
        Some(0x50) => true,
        Some(0xc0..) => item.len() % 32 == 1,
        Some(_) | None => false,
    }
}

/// Infers a P2PKH or P2SH destination from a non-empty `scriptSig`.
fn spent_by_script(script_sig: &Script, has_no_witness: bool) -> Option<Destination> {
    let mut pushed = Vec::new();
    for instruction in script_sig.instructions() {
        match instruction.ok()? {
            Instruction::PushBytes(bytes) => pushed.push(bytes.as_bytes()),
            // Some scripts take small integers, which are pushed by opcodes.
            Instruction::Op(_) => pushed.push(&[]),
        }
    }
    match pushed.as_slice() {
        [signature, key] if has_no_witness && is_signature(signature) && is_key(key) => {
            Some(Destination::P2pkh(PubkeyHash::hash(key).to_byte_array()))
        }
        // Consensus lets a P2PKH spend push extra items, which must not turn it into another address.
        [.., script] if !is_signature(script) && !is_key(script) => {
            Some(Destination::P2sh(ScriptHash::hash(script).to_byte_array()))
        }
        _ => None,
    }
}

/// Returns whether `bytes` look like a DER ECDSA signature with its sighash type, or a Bitcoin Cash
/// Schnorr signature.
fn is_signature(bytes: &[u8]) -> bool {
    (bytes.first() == Some(&0x30) && (9..=73).contains(&bytes.len())) || bytes.len() == 65
}

/// Returns whether `bytes` look like a public key, compressed or not (SEC 1, section 2.3.3).
fn is_key(bytes: &[u8]) -> bool {
    matches!((bytes.first(), bytes.len()), (Some(2 | 3), 33) | (Some(4), 65))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key of BIP 143's example "Native P2WPKH".
    const KEY: &str = "025476c2e83188368da1ff3e292e7acafcdb3566bb0ad253f62fc70f07aeee6357";
    const HASH: &str = "1d0f172a0ecb48aee1be1f2687d2963ae33f71a1";

    fn hash() -> [u8; 20] {
        hex::decode(HASH).unwrap().try_into().unwrap()
    }

    fn signature() -> Vec<u8> {
        [&[0x30][..], &[1; 70]].concat()
    }

    fn script(pushed: &[&[u8]]) -> Vec<u8> {
        pushed
            .iter()
            .flat_map(|bytes| [&[u8::try_from(bytes.len()).unwrap()][..], bytes].concat())
            .collect()
    }

    #[test]
    fn an_input_reveals_the_key_or_script_that_it_spends_from() {
        let key = hex::decode(KEY).unwrap();
        let wpkh = Destination::P2wpkh(hash());
        let signature = signature();
        assert_eq!(Destination::spent_by(&[], &[signature.clone(), key.clone()]), Some(wpkh));
        let plain = script(&[&signature, &key]);
        assert_eq!(Destination::spent_by(&plain, &[]), Some(Destination::P2pkh(hash())));
        let program = wpkh.script();
        let nested =
            Destination::spent_by(&script(&[program.as_bytes()]), &[signature.clone(), key]);
        let expected = ScriptHash::hash(program.as_bytes()).to_byte_array();
        assert_eq!(nested, Some(Destination::P2sh(expected)));
        let multisig = vec![0x51; 71];
        let spender = Destination::spent_by(&[], &[vec![], signature, multisig.clone()]);
        let expected = WScriptHash::hash(&multisig).to_byte_array();
        assert_eq!(spender, Some(Destination::P2wsh(expected)));
    }

    #[test]
    fn a_payer_cannot_disguise_an_input_as_another_address() {
        let annex = vec![0x50, 1];
        assert_eq!(Destination::spent_by(&[], &[vec![7; 64], annex]), None);
        let padded = script(&[&[9, 9], &signature(), &hex::decode(KEY).unwrap()]);
        assert_eq!(Destination::spent_by(&padded, &[]), None);
    }

    #[test]
    fn taproot_and_bare_keys_reveal_nothing() {
        assert_eq!(Destination::spent_by(&[], &[vec![7; 64]]), None);
        let control = [&[0xc0][..], &[7; 32]].concat();
        assert_eq!(Destination::spent_by(&[], &[vec![1], vec![0x51], control]), None);
        assert_eq!(Destination::spent_by(&script(&[&signature()]), &[]), None);
        assert_eq!(Destination::spent_by(&[], &[]), None);
    }
}
