//! Fuzz harness for the strings that API callers type: addresses, payment links, Lightning
//! invoices, amounts, assets and dates. Accepted values must round-trip.
//!
//! The input is a network's name, a space and a destination, or else one of the other values.

use std::{
    fmt::{Debug, Display},
    str::FromStr,
};

use bitcoin::{
    base58,
    bech32::{Bech32, Bech32m, Checksum, Fe32, Fe32IterExt as _, Hrp},
};
use strongroom_chains::{equivalent_addresses, min_payment, parse_address, parse_token, payable};
use strongroom_domain::{
    Amount, Asset, Date, Network, Rounding, Timestamp, TokenId, wallet::OutPoint,
};

pub(super) fn read(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    let Some((Ok(network), text)) = text.split_once(' ').map(|(name, rest)| (name.parse(), rest))
    else {
        return value(text);
    };
    // A mutation breaks the checksum, which an attacker would compute again.
    let repaired = [with_bech32::<Bech32>(text), with_bech32::<Bech32m>(text), with_base58(text)];
    for text in repaired.into_iter().flatten() {
        destination(network, &text);
    }
    destination(network, text) || text.parse().is_ok_and(|id| parse_token(network, &id).is_ok())
}

fn destination(network: Network, text: &str) -> bool {
    let Ok(payable) = payable(network, text) else { return false };
    let _ = min_payment(network, network.native_asset(), &payable.to);
    if payable.requested_payment.is_none() {
        assert_eq!(parse_address(network, payable.to.as_str()).as_ref(), Ok(&payable.to));
        // Otherwise a sanctions list with this spelling wouldn't match the address.
        assert!(equivalent_addresses(text).contains(&payable.to));
    }
    true
}

fn value(text: &str) -> bool {
    let mut accepted = round_trips::<Amount>(text)
        | round_trips::<Asset>(text)
        | round_trips::<TokenId>(text)
        | round_trips::<Network>(text)
        | round_trips::<OutPoint>(text)
        | round_trips::<Date>(text)
        | round_trips::<Timestamp>(text);
    // Nodes, price feeds and counterparty VASPs state amounts in this form too.
    for decimals in [0, 8, 18] {
        let Some(amount) = Amount::from_json_number(text, decimals, Rounding::Up) else { continue };
        let shown = amount.with_decimals(decimals);
        assert_eq!(Amount::from_json_number(&shown, decimals, Rounding::Refuse), Some(amount));
        accepted = true;
    }
    accepted
}

fn round_trips<T: FromStr + Display + Debug + PartialEq>(text: &str) -> bool {
    let Ok(read) = text.parse::<T>() else { return false };
    assert_eq!(read.to_string().parse().ok(), Some(read));
    true
}

/// Replaces the last six characters with a valid checksum.
fn with_bech32<Variant: Checksum>(text: &str) -> Option<String> {
    let (prefix, data) = text.rsplit_once('1')?;
    let prefix = Hrp::parse(prefix).ok()?;
    let data = data.get(..data.len().checked_sub(6)?)?;
    let data: Vec<_> = data.chars().map(Fe32::from_char).collect::<Result<_, _>>().ok()?;
    Some(data.into_iter().with_checksum::<Variant>(&prefix).chars().collect())
}

/// Replaces the last four bytes with a valid checksum.
fn with_base58(text: &str) -> Option<String> {
    let bytes = base58::decode(text).ok()?;
    Some(base58::encode_check(bytes.split_last_chunk::<4>()?.0))
}
