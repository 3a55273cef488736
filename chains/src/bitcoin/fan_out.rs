//! Builds fan-outs, which split one UTXO into equal change outputs.

use super::{
    BuildError, Chain, FeeBump, FeeBumpError, SpendCondition, UnsignedTx,
    build::{build_with, output, spend_condition_at, total},
    fee::amount,
};
use strongroom_domain::{AddressPath, fan_out_amounts, wallet::Utxo};

/// Builds a transaction that splits `utxos`, minus the fee, into equal outputs to the wallet's
/// `change` address. With [`FeeBump::replaced`], it is an RBF replacement of an earlier fan-out.
pub fn fan_out<K: Into<SpendCondition>>(
    chain: &'static Chain,
    utxos: &[Utxo],
    change: AddressPath,
    key_of: impl Fn(AddressPath) -> Option<K>,
    bump: FeeBump,
) -> Result<UnsignedTx, FeeBumpError> {
    let with_fee = |fee| {
        let script = spend_condition_at(&key_of, change)?.destination(chain)?.script();
        let rest = total(utxos).and_then(|sum| sum.checked_sub(amount(fee)));
        let shares = fan_out_amounts(rest.ok_or(BuildError::Unbalanced)?);
        let outputs = shares.into_iter().map(|share| output(share, script.clone()));
        build_with(chain, utxos, outputs.collect::<Result<_, _>>()?, &key_of)
    };
    // The fee depends on the weight, so build a zero-fee draft first.
    let weight = with_fee(0)?.weight().ok_or(FeeBumpError::OutOfRange)?;
    Ok(with_fee(bump.fee(chain, weight)?)?)
}
