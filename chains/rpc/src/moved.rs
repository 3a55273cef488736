//! Interprets what contracts of tokens say. They are strangers' programs, so they can say anything.

use strongroom_domain::Amount;

/// Why wallets can't hold a token such as stETH. A payment of it moves shares, so a wei more or less arrives than the
/// contract logs, and the balance grows by itself.
pub(crate) const HAS_SHARES: &str = "its balances are shares of a pool, so they never agree with the log. Admit a form \
                                     whose balances stay the same, such as wstETH for stETH";

/// A number that a contract or a stranger chose, in up to 64 hexadecimal digits. `None` if it isn't a number.
///
/// One above 2^128 counts as 2^128 - 1: anybody can make so many items of some collections, and nobody can have so much
/// of anything else.
pub(crate) fn units(digits: &str) -> Option<u128> {
    let is_number = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let is_number = is_number && (1..=64).contains(&digits.len());
    is_number.then(|| u128::from_str_radix(digits, 16).unwrap_or(u128::MAX))
}

/// Decides whether a payment succeeded, by what the token's contract logged. What the call returned says nothing: some
/// contracts return `false` instead of reverting, and Tether's returns it on Tron in any case.
///
/// `logged` has each amount that left the payer, and whether the payee got it.
///
/// A contract may keep a part of the amount as its fee. One that takes another amount, or gives it to others only, is
/// an error: users must look at it.
pub(crate) fn has_moved(
    expected: Amount,
    logged: impl Iterator<Item = (Amount, bool)>,
) -> Result<bool, String> {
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
        (sent, 1..) if sent == expected.units() => Ok(true),
        _ => Err(format!(
            "asked for {expected} base units of a token, whose contract took {sent} and paid {received}"
        )),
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
            ("7".to_owned(), Some(7)),
            (word(u128::MAX), Some(u128::MAX)),
            (format!("1{}", "0".repeat(32)), Some(u128::MAX)),
            ("f".repeat(64), Some(u128::MAX)),
            ("0".repeat(65), None),
            (String::new(), None),
            ("+1".to_owned(), None),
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
            (&[(97, true)], Err(())),
            (&[(100, false)], Err(())),
            (&[(100, true), (3, false)], Err(())),
        ] {
            let logged = logged.iter().map(|(units, is_payees)| (Amount::new(*units), *is_payees));
            assert_eq!(has_moved(Amount::new(100), logged).map_err(drop), expected);
        }
    }
}
