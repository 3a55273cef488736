//! Finds equivalent addresses, and diagnoses input that is not an address.
//!
//! Sanctions screening needs every address that pays the same key, because a sanctioned party can
//! supply a different encoding of a listed address, or its counterpart on another network.
//! Cardano is an exception: a payment key can be combined with any stake credential or Byron
//! attributes, so its addresses can't be enumerated, and only the listed one is found.
//!
//! Separately, [`explain`] improves the parse error when a recipient sends something else, such as
//! a payment link or an IBAN.

use crate::{AddressError, bitcoin::Destination, family};
use ::bitcoin::NetworkKind;
use std::collections::BTreeSet;
use strongroom_domain::{Address, Network};

/// The length of the shortest Base58 address.
const MIN_ADDRESS_LENGTH: usize = 26;

/// The key, script or account that an address pays, regardless of encoding and network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Payee {
    /// A key or script in the Bitcoin family. Mainnets and testnets are kept apart.
    Output(Destination, NetworkKind),
    /// An EVM or Tron account: the last 20 bytes of a secp256k1 key's hash, or a contract.
    Account([u8; 20]),
}

/// Returns every address, on any network, that pays the same key or script as `text`.
///
/// `text` may use any valid encoding. The result is empty if it is not an address on any network.
/// Custom networks are covered, because all EVM networks share one address format. For Cardano, the
/// result is only the address itself.
pub fn equivalent_addresses(text: &str) -> BTreeSet<Address> {
    let mut forms = BTreeSet::new();
    for network in Network::ALL {
        let Some(address) = read(network, text) else { continue };
        let payee = family(network).ok().and_then(|family| family.payee(network, &address));
        forms.insert(address);
        let Some(payee) = payee else { continue };
        for other in Network::ALL {
            forms.extend(family(other).into_iter().flat_map(|family| family.forms(other, &payee)));
        }
    }
    forms
}

fn read(network: Network, text: &str) -> Option<Address> {
    family(network).ok()?.parse_address(network, text).ok()
}

/// Replaces `error` with a more specific one if `text` is recognizably something other than a
/// mistyped address. `wanted` describes what the recipient should have provided.
pub(crate) fn explain(text: &str, wanted: &str, error: AddressError) -> AddressError {
    let lower = text.trim().to_lowercase();
    let lower = lower.strip_prefix("lightning:").unwrap_or(&lower);
    let is_unknown = matches!(error, AddressError::NotAnAddress { .. });
    let scheme = lower.split_once(':').map(|(scheme, _)| scheme);
    if lower.contains('?')
        || lower.contains("://")
        || Network::ALL.iter().any(|network| Some(network.name()) == scheme)
    {
        let right = "enter only the address or invoice in it".to_owned();
        return AddressError::NoAddress { description: "a payment link".to_owned(), right };
    }
    let after_prefix = text.rsplit_once(':').map(|(_, rest)| rest);
    // A CashAddr has a prefix of its own.
    if is_unknown
        && network_of(text.trim()).is_none()
        && after_prefix.and_then(network_of).is_some()
    {
        let description = "an address with a prefix".to_owned();
        let right =
            "check that the prefix means this network, and enter only the address".to_owned();
        return AddressError::NoAddress { description, right };
    }
    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| lower.starts_with(prefix));
    // A mistyped Base58 address can start with any letters, but is shorter.
    let is_long = lower.len() > 100;
    // All but the last of these can look like an address or invoice with a bad checksum, so they
    // are checked regardless of the error.
    let names = [
        (lower.starts_with("lno1"), "a BOLT 12 offer"),
        (lower.starts_with("lnurl"), "an LNURL"),
        (lower.contains('@'), "a Lightning address or one for e-mail"),
        (lower.contains('.'), "a name, which can lead to another address tomorrow"),
        (is_iban(text), "an IBAN, the number of a bank account"),
        (
            has_prefix(&["ltcmweb1", "tmweb1"]),
            "a Litecoin MWEB address, which Strongroom can't pay",
        ),
        (
            is_long && has_prefix(&["sp1", "tsp1", "sprt1"]),
            "a silent payment address (BIP 352), which Strongroom can't pay",
        ),
        (is_long && has_prefix(&["pm8t"]), "a payment code (BIP 47), which Strongroom can't pay"),
        (is_long && has_prefix(&["lq1", "tlq1"]), "an address on Liquid"),
        (is_long && matches!(lower.get(1..4), Some("pub" | "tub")), "an extended public key"),
        (is_unknown && has_prefix(&["lnbc", "lntb"]), "a Lightning invoice"),
    ];
    let name = names.into_iter().find(|(matches, _)| *matches).map(|(_, name)| name.to_owned());
    // Another network's Base58 address fails this network's checksum.
    let may_be_foreign =
        is_unknown || (error == AddressError::Checksum && text.contains(char::is_uppercase));
    let description = name.or_else(|| {
        let network = may_be_foreign.then_some(text).and_then(network_of)?;
        Some(format!("an address on {network}"))
    });
    let Some(description) = description else { return stray_character(text).unwrap_or(error) };
    AddressError::NoAddress { description, right: format!("ask the payee for {wanted}") }
}

/// Returns the first network on which `text` is an address.
fn network_of(text: &str) -> Option<Network> {
    Network::ALL.into_iter().find(|network| read(*network, text).is_some())
}

/// Reports the first character that no address has, such as whitespace or a look-alike letter.
/// Short text is left alone, because it is more likely a name than a corrupt address.
fn stray_character(text: &str) -> Option<AddressError> {
    let error = text.parse::<Address>().err().filter(|_| text.len() >= MIN_ADDRESS_LENGTH)?;
    // Invoices are longer than any address.
    let is_length = matches!(error, strongroom_domain::AddressError::Length { .. });
    (!is_length).then_some(AddressError::Text(error))
}

/// Returns whether `text` has the shape of an IBAN (ISO 13616): a country code, two check digits,
/// and an account number of 11 to 30 characters.
fn is_iban(text: &str) -> bool {
    let text: Vec<u8> = text.bytes().filter(|byte| *byte != b' ').collect();
    let [a, b, c, d, account @ ..] = text.as_slice() else { return false };
    [a, b].into_iter().all(u8::is_ascii_uppercase)
        && [c, d].into_iter().all(u8::is_ascii_digit)
        && (11..=30).contains(&account.len())
        && account.iter().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::equivalent_addresses;
    use crate::{parse_address, payable};
    use strongroom_domain::Network;

    #[test]
    fn a_text_that_is_no_address_is_called_by_its_name() {
        const OFFER: &str = "lno1pqps7sjqpgtyzm3qv4uxzmtsd3jjqer9wd3hy6tsw35k7msjzfpy7nz5yqcnygrfdej82um5wf5k2uckyypwa3eyt44h6txtxquqh7lz5djge4afgfjn7k4rgrkuag0jsd5xvxg";
        const URL: &str = "lnurl1dp68gurn8ghj7um9wfmxjcm99e3k7mf0v9cxj0m385ekvcenxc6r2c35xvukxefcv5mkvv34x5ekzd3ev56nyd3hxqurzepexejxxepnxscrvwfnv9nxzcn9xq6xyefhvgcxxcmyxymnserxfq5fns";
        let bitcoin = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4";
        let ethereum = "0x52908400098527886E0F7030069857D2E4169EE7";
        let link = format!("bitcoin:{bitcoin}?amount=0.1");
        for (network, text, says, right) in [
            (Network::LIGHTNING, OFFER, "a BOLT 12 offer", "a BOLT 11 invoice"),
            (Network::LIGHTNING, &format!("lightning:{OFFER}").to_uppercase(), "offer", "invoice"),
            (Network::LIGHTNING, URL, "an LNURL", "a BOLT 11 invoice"),
            (Network::LIGHTNING, "ann@example.com", "a Lightning address", "a BOLT 11 invoice"),
            (Network::LIGHTNING, ethereum, "an address on ethereum", "a BOLT 11 invoice"),
            (Network::BITCOIN, OFFER, "a BOLT 12 offer", "an address on bitcoin"),
            (Network::BITCOIN, &link, "a payment link", "enter only"),
            (Network::BITCOIN, &link[..50], "a payment link", "enter only"),
            (Network::BITCOIN, "DE89 3704 0044 0532 0130 00", "an IBAN", "an address on bitcoin"),
            (Network::BITCOIN, "DE12345678912345678912", "an IBAN", "an address on bitcoin"),
            (Network::BITCOIN, ethereum, "an address on ethereum", "an address on bitcoin"),
            (Network::ETHEREUM, bitcoin, "an address on bitcoin", "an address on ethereum"),
            (Network::ETHEREUM, "ann.eth", "a name", "an address on ethereum"),
            (Network::BITCOIN, "mqjsAm5L4wVq41BmCEwybSkAmKJjf4zMgD", "a testnet", "bc1"),
            (Network::BITCOIN, "LYW5o985ZgXDQXRR3u9fReeKhkcS11Hdur", "litecoin", "bc1"),
        ] {
            let error = payable(network, text).unwrap_err().to_string();
            assert!(error.contains(says) && error.contains(right), "{text} on {network}: {error}");
            assert!(!error.contains("mistyped"), "{error}");
        }
        let mistyped = bitcoin.replace("3t4", "3t5");
        let error = parse_address(Network::BITCOIN, &mistyped).unwrap_err().to_string();
        assert!(error.contains("mistyped"), "{error}");
    }

    #[test]
    fn an_unsupported_kind_of_address_is_named() {
        let long = |prefix: &str| format!("{prefix}{}", "q".repeat(112));
        let solana = "EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v";
        for (network, text, expected) in [
            (Network::LITECOIN, long("ltcmweb1"), "MWEB"),
            (Network::LITECOIN_REGTEST, long("tmweb1"), "MWEB"),
            (Network::BITCOIN, long("sp1"), "silent payment"),
            (Network::BITCOIN, long("PM8T"), "payment code"),
            (Network::BITCOIN, long("zpub"), "extended public key"),
            (Network::BITCOIN, solana.to_owned(), "an address on solana"),
            (Network::ETHEREUM, format!("eth:0x{}", "12".repeat(20)), "with a prefix"),
        ] {
            let error = payable(network, &text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_stray_character_is_pointed_out() {
        for (network, address) in [
            (Network::BITCOIN, "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"),
            (Network::ETHEREUM, "0x52908400098527886E0F7030069857D2E4169EE7"),
            (Network::SOLANA, "EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v"),
            (Network::TRON, "TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC"),
            (Network::CARDANO, "addr1vyqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqkdl5mw"),
        ] {
            let (start, end) = address.split_at(9);
            for (text, expected) in [
                (format!(" {address}"), "(U+0020) at position 1"),
                (format!("{address}\n"), "whitespace"),
                (format!("{start}\u{200b}{end}"), "(U+200B) at position 10"),
                (format!("{start}\u{430}{end}"), "position 10 (U+0430)"),
            ] {
                let error = payable(network, &text).unwrap_err().to_string();
                assert!(error.contains(expected), "{text:?}: {error}");
            }
        }
    }

    fn forms(text: &str) -> Vec<String> {
        equivalent_addresses(text).into_iter().map(String::from).collect()
    }

    /// Uses the key from BIP 173's examples. The expected addresses come from BIP 173, the cashaddr
    /// specification's tools and Litecoin Core.
    #[test]
    fn a_bitcoin_key_is_found_in_every_script_and_on_every_network() {
        let addresses = forms("1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMH");
        for form in [
            "1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMH",
            "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4",
            "3JvL6Ymt8MVWiCNHC7oWU6nLeHNJKLZGLN",
            "ltc1qw508d6qejxtdg4y5r3zarvary0c5xw7kgmn4n9",
        ] {
            assert!(
                addresses.iter().any(|address| address == form),
                "{form} is missing in {addresses:?}"
            );
        }
        assert!(
            addresses.iter().any(|address| address.starts_with("bitcoincash:q")),
            "{addresses:?}"
        );
        assert!(addresses.iter().any(|address| address.starts_with('L')), "{addresses:?}");
        assert!(
            !addresses.iter().any(|address| address.starts_with("bcrt1")),
            "a testnet: {addresses:?}"
        );
        assert_eq!(forms("BC1QW508D6QEJXTDG4Y5R3ZARVARY0C5XW7KV8F3T4"), addresses);
    }

    #[test]
    fn an_account_is_found_on_all_evm_networks_and_on_tron() {
        let addresses = forms("0x098b716b8aaf21512996dc57eb0615e2383e2f96");
        assert!(addresses.contains(&"0x098B716B8Aaf21512996dC57EB0615e2383E2f96".to_owned()));
        assert_eq!(addresses.len(), 2, "{addresses:?}");
        let tron =
            addresses.iter().find(|address| address.starts_with('T')).expect("an address on Tron");
        assert_eq!(forms(tron), addresses);
    }

    #[test]
    fn other_texts_have_no_form() {
        for text in
            ["", "t1Kxbt2cfPfQrVbBWAqPbVcX5XvVhJ9XtKh", "1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMI"]
        {
            assert_eq!(forms(text), Vec::<String>::new(), "{text}");
        }
    }
}
