//! Interprets the amounts and transfer events that token contracts report, for the EVM, Tron and
//! Starknet clients.
//!
//! Token contracts are third-party code, so their output is untrusted.

use strongroom_domain::Amount;

use crate::error::ResponseError;

/// The reason given for rejecting a rebasing token such as stETH. Its transfers move shares, so the
/// amount received can differ from the logged one by a wei, and balances grow without any transfer.
pub(crate) const REBASING_TOKEN: &str = "its balances are shares of a pool, so they never agree with the log. Admit a form \
                                     whose balances stay the same, such as wstETH for stETH";

/// Parses the first word of a contract's return data, in hex. Returns `None` if there is none. Like
/// Solidity, it ignores trailing data, which Vyper's forwarder proxies and some tokens return.
///
/// Saturates at 2^128 - 1. Some collections let an attacker mint that many units, and no other
/// asset has such a supply.
pub(crate) fn units(digits: &str) -> Option<u128> {
    let word = digits.get(..64)?;
    let is_number = word.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_number.then(|| u128::from_str_radix(word, 16).unwrap_or(u128::MAX))
}

/// Decides from a token contract's transfer events whether a payment succeeded. The call's return
/// value is unreliable: some contracts return `false` instead of reverting, and Tether on Tron
/// always returns `false`.
///
/// `logged` yields each amount that left the payer, and whether it went to the payee.
///
/// A contract may keep part of the amount as a fee. It is an error, which needs manual review, if
/// the contract debits a different total or pays nothing to the payee.
pub(crate) fn has_moved(
    expected: Amount,
    logged: impl Iterator<Item = (Amount, bool)>,
) -> Result<bool, ResponseError> {
    let mut sent = 0_u128;
    let mut received = 0_u128;
    for (amount, is_payees) in logged {
        sent = sent.saturating_add(amount.units());
        if is_payees {
            received = received.saturating_add(amount.units());
        }
    }
    match (sent, received) {
        (0, _) => Ok(false),
        _ if sent > expected.units() => Err(ResponseError::TokenDebitedMore),
        _ if sent < expected.units() => Err(ResponseError::TokenDebitedLess),
        (_, 0) => Err(ResponseError::TokenPayeeUnpaid),
        _ => Ok(true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_above_128_bits_is_the_highest_amount() {
        let word = |number: u128| format!("{number:064x}");
        for (digits, expected) in [
            (word(7), Some(7)),
            ("07".to_owned(), None),
            (word(u128::MAX), Some(u128::MAX)),
            (format!("{:032x}{:032x}", 1, 0), Some(u128::MAX)),
            ("f".repeat(64), Some(u128::MAX)),
            (word(7) + "ff", Some(7)),
            (String::new(), None),
            (format!("+{:063x}", 1), None),
        ] {
            assert_eq!(units(&digits), expected, "{digits}");
        }
    }

    #[test]
    fn a_payment_less_the_tokens_fee_has_succeeded() {
        for (logged, expected) in [
            (&[(100, true)][..], Ok(true)),
            (&[(97, true), (3, false)], Ok(true)),
            (&[], Ok(false)),
            (&[(97, true)], Err(ResponseError::TokenDebitedLess)),
            (&[(100, false)], Err(ResponseError::TokenPayeeUnpaid)),
            (&[(100, true), (3, false)], Err(ResponseError::TokenDebitedMore)),
        ] {
            let logged = logged.iter().map(|(units, is_payees)| (Amount::new(*units), *is_payees));
            assert_eq!(has_moved(Amount::new(100), logged), expected);
        }
    }
}
