//! Weights, fees and dust limits. Fees are rounded up, so that they never fall below the fee rate.

use super::{Chain, SatPerKvb};
use bitcoin::{Script, VarInt};
use strongroom_domain::Amount;

/// Transaction weight (BIP 141): a byte counts 4, or 1 in the witness.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct WeightUnits(pub u64);

/// A Taproot key-path input: 41 bytes (outpoint 36, empty script 1, sequence 4), and in the witness
/// one item of 64 bytes with two length bytes (BIP 341, default sighash).
pub const KEY_PATH_INPUT: WeightUnits = WeightUnits(4 * 41 + 66);

/// The length of a Taproot script, with which the change of a child (CPFP) is weighed. Other wallets have other change:
/// P2WSH is as long, and Bitcoin Cash's P2PKH is shorter.
pub(super) const CHANGE_SCRIPT: usize = 34;

/// The heaviest transaction that nodes relay: Bitcoin Core's `MAX_STANDARD_TX_WEIGHT`.
pub(super) const MAX_STANDARD: WeightUnits = WeightUnits(400_000);

/// The fee rate of a transaction, rounded down.
pub(super) fn rate(weight: WeightUnits, fee: Amount) -> Option<SatPerKvb> {
    let scaled = fee.units().checked_mul(1_000)?;
    let rate = scaled.checked_div(u128::from(weight.0.div_ceil(4)))?;
    u64::try_from(rate).ok().map(SatPerKvb)
}

/// The weight of a transaction with key-path inputs, and outputs whose scripts have these lengths.
pub fn weight(inputs: usize, output_scripts: &[usize]) -> Option<WeightUnits> {
    weight_with(KEY_PATH_INPUT, inputs, output_scripts)
}

/// The weight of a transaction whose inputs weigh `input` each, and whose output scripts have these
/// lengths.
pub fn weight_with(
    input: WeightUnits,
    inputs: usize,
    output_scripts: &[usize],
) -> Option<WeightUnits> {
    let counts = compact_size(inputs).checked_add(compact_size(output_scripts.len()))?;
    // Version and lock time have 4 bytes each. Segwit's marker and flag count as witness.
    let mut total = 8u64.checked_add(counts)?.checked_mul(4)?.checked_add(2)?;
    total = u64::try_from(inputs).ok()?.checked_mul(input.0)?.checked_add(total)?;
    for script in output_scripts {
        total = total.checked_add(output_weight(*script)?)?;
    }
    Some(WeightUnits(total))
}

pub(super) fn output_weight(script_bytes: usize) -> Option<u64> {
    // The amount has 8 bytes.
    let bytes = u64::try_from(script_bytes).ok()?.checked_add(8)?;
    bytes.checked_add(compact_size(script_bytes))?.checked_mul(4)
}

/// The fee in base units, rounded up so that it never falls below `rate`. `None` on overflow.
///
/// The virtual size is `weight / 4`, rounded up: BIP 141, "Transaction size calculations".
pub fn fee(weight: WeightUnits, rate: SatPerKvb) -> Option<u64> {
    Some(weight.0.div_ceil(4).checked_mul(rate.0)?.div_ceil(1_000))
}

/// The smallest amount of an output that nodes don't regard as dust: Bitcoin Core's
/// `GetDustThreshold`, which assumes 67 bytes to spend a segwit output and 148 bytes for others.
pub fn dust_limit(chain: &Chain, script: &Script) -> Option<u64> {
    let length = script.len();
    let spending_bytes: u64 = if script.is_witness_program() { 67 } else { 148 };
    let size = u64::try_from(length).ok()?.checked_add(8)?.checked_add(compact_size(length))?;
    size.checked_add(spending_bytes)?.checked_mul(chain.dust_rate.0)?.checked_div(1_000)
}

/// The bytes that a length takes in a transaction (Bitcoin Core's `CompactSize`).
fn compact_size(length: usize) -> u64 {
    u64::try_from(VarInt::from(length).size()).unwrap_or(u64::MAX)
}

pub(super) fn amount(units: u64) -> Amount {
    Amount::new(units.into())
}
