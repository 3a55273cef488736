//! Compares a client's verified proof-of-reserves file with the balances that the client expects.
//!
//! A valid file proves only the *claims* (amounts owed to the client) that it lists. An institution
//! that books a client's funds as its own, in a *house account*, can hand out a valid file that
//! lacks them. Only this comparison reveals that.

use crate::{ClientProof, Fault, LogFinding};
use std::str::FromStr;
use strongroom_domain::{
    Asset,
    policy::{format_amount, parse_amount},
};

/// A balance that a client expects to be owed, written `ASSET=AMOUNT` in whole units, such as
/// `bitcoin/btc=0.5`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExpectedBalance {
    asset: Asset,
    /// A decimal number without padding, because a token's decimals are known only from the
    /// client's file.
    amount: String,
}

/// A string that isn't an [`ExpectedBalance`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("expected ASSET=AMOUNT in whole units, such as bitcoin/btc=0.5")]
pub struct ExpectedBalanceError;

impl FromStr for ExpectedBalance {
    type Err = ExpectedBalanceError;

    fn from_str(text: &str) -> Result<Self, ExpectedBalanceError> {
        let (asset, amount) = text.split_once('=').ok_or(ExpectedBalanceError)?;
        Ok(Self {
            asset: asset.parse().map_err(|_| ExpectedBalanceError)?,
            amount: without_padding(amount).ok_or(ExpectedBalanceError)?,
        })
    }
}

impl ExpectedBalance {
    /// Checks that the proof has exactly this balance. An asset without a claim counts as zero.
    ///
    /// # Errors
    ///
    /// [`Fault::BadReserves`] if the balance is missing or differs.
    pub fn check(&self, proof: &ClientProof) -> Result<(), LogFinding> {
        let Self { asset, amount } = self;
        let name = asset.to_string();
        // A token's name is followed by its contract.
        let claim =
            proof.owed.iter().find(|(claimed, _)| claimed.split(' ').next() == Some(name.as_str()));
        let proven = claim.map_or("0", |(_, proven)| proven.as_str());
        if without_padding(proven).as_ref() == Some(amount) {
            return Ok(());
        }
        let message = format!(
            "you expect {amount} {asset}, but the liabilities include {proven} for you; if your \
             statement of that time agrees with you, tell the auditor"
        );
        Err(LogFinding::from_fault(Fault::BadReserves, message))
    }
}

/// Strips a decimal number's leading and trailing zeros. Returns `None` if it isn't a number.
fn without_padding(number: &str) -> Option<String> {
    let places = number.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let places = u8::try_from(places).ok()?;
    Some(format_amount(parse_amount(number, places).ok()?, places))
}
