//! Message signing on Starknet, which proves control of an address, as in a proof of reserves.
//!
//! Messages are SNIP-12 typed data, which wallets can display. The hash commits to the name of the
//! type, so a signature can never be replayed as a transaction or as an outside execution (SNIP-9),
//! which would let a third party spend.

use super::{
    Starknet, account,
    address::{Account, Chain, parse},
    encode,
    hash::{Word, keccak, number, poseidon, word},
};
use crate::{
    Message, MessageScheme, Sender, SigningPayload, TransactionError,
    ethereum::{SignatureWithParity, signer_of},
    family::bad,
};
use serde_json::{Value, json};
use strongroom_domain::{Address, Network};

/// The `name` in the SNIP-12 domain separator.
const DOMAIN: &str = "Strongroom";

impl MessageScheme for Starknet {
    fn message(&self, sender: Sender<'_>, text: &str) -> Result<Message, TransactionError> {
        let account = account(sender)?;
        let hash = hash(&account.chain, &account.address, text);
        let sign = SigningPayload::from_hash(sender.child(), hash);
        let address = encode(&account.address).map_err(bad)?;
        Ok(Message { address, exported_text: typed_data(sender.network, text).to_string(), sign })
    }

    fn candidate_encodings(&self, _: Sender<'_>, _: &str, signature: &[u8; 64]) -> Vec<String> {
        SignatureWithParity::candidate_encodings(signature)
    }

    fn is_signed(&self, network: Network, address: &Address, text: &str, signature: &str) -> bool {
        let Ok(chain) = Chain::for_network(network) else { return false };
        let Ok(parsed) = parse(network, address.as_str()) else { return false };
        let signature = SignatureWithParity::parse(signature);
        let key = signature.and_then(|signed| signer_of(&hash(&chain, &parsed, text), &signed));
        key.is_some_and(|key| {
            Account::from_public_key(network, &key).is_ok_and(|own| own.address == parsed)
        })
    }

    fn message_standard(&self) -> &'static str {
        "SNIP-12"
    }
}

/// Computes the SNIP-12 (revision 1) hash of [`typed_data`] for the account at `address`.
fn hash(chain: &Chain, address: &Word, text: &str) -> Word {
    let domain = [
        keccak(
            br#""StarknetDomain"("name":"shortstring","version":"shortstring","chainId":"shortstring","revision":"shortstring")"#,
        ),
        word(DOMAIN.as_bytes()),
        word(b"v1"),
        chain.id,
        number(1),
    ];
    let lines: Vec<Word> = text.split('\n').map(|line| poseidon(&encode_line(line))).collect();
    let statement = [keccak(br#""Statement"("Lines":"string*")"#), poseidon(&lines)];
    poseidon(&[word(b"StarkNet Message"), poseidon(&domain), *address, poseidon(&statement)])
}

/// Encodes a line as a SNIP-12 `string`: the number of full 31-byte chunks, the chunks, the
/// remainder, and the remainder's length. A felt holds only 31 whole bytes, because it must be
/// below the field's prime.
fn encode_line(line: &str) -> Vec<Word> {
    let (parts, rest) = line.as_bytes().as_chunks::<31>();
    let length = |bytes: usize| word(&bytes.to_be_bytes());
    let part_words = parts.iter().map(|part| word(part));
    let end = [word(rest), length(rest.len())];
    [length(parts.len())].into_iter().chain(part_words).chain(end).collect()
}

/// Returns the typed data that wallets display and sign. The text is an array of lines, because
/// most wallets can't display a multi-line string.
fn typed_data(network: Network, text: &str) -> Value {
    let field = |name: &str, kind: &str| json!({ "name": name, "type": kind });
    let domain = ["name", "version", "chainId", "revision"].map(|name| field(name, "shortstring"));
    json!({
        "types": { "StarknetDomain": domain, "Statement": [field("Lines", "string*")] },
        "primaryType": "Statement",
        "domain": { "name": DOMAIN, "version": "v1", "chainId": network.reference(), "revision": "1" },
        "message": { "Lines": text.split('\n').collect::<Vec<_>>() },
    })
}
