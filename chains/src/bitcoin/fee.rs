//! Computes transaction weights, fees and dust limits for coin selection and fee bumps. Fees are
//! rounded up, so that they never fall below the requested rate.

use super::{Chain, SatPerKvb};
use bitcoin::{Script, VarInt};
use strongroom_domain::Amount;

/// Transaction weight (BIP 141): 1 unit per witness byte, and 4 per other byte.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct WeightUnits(pub u64);

/// The weight of a Taproot key-path input: 41 bytes (outpoint 36, empty script 1, sequence 4), plus
/// a witness with two length bytes and a 64-byte signature (BIP 341, default sighash).
pub const KEY_PATH_INPUT: WeightUnits = WeightUnits(4 * 41 + 66);

/// The script length assumed for the change output of a CPFP child, which is that of P2TR. P2WSH is
/// equally long, and Bitcoin Cash's P2PKH is shorter.
pub(super) const CHANGE_SCRIPT: usize = 34;

/// The maximum weight of a transaction that nodes relay: Bitcoin Core's `MAX_STANDARD_TX_WEIGHT`.
pub(super) const MAX_STANDARD: WeightUnits = WeightUnits(400_000);

/// Returns a transaction's fee rate, rounded down.
pub(super) fn rate(weight: WeightUnits, fee: Amount) -> Option<SatPerKvb> {
    let scaled = fee.units().checked_mul(1_000)?;
    let rate = scaled.checked_div(u128::from(weight.0.div_ceil(4)))?;
    u64::try_from(rate).ok().map(SatPerKvb)
}

/// Returns the weight of a transaction with `inputs` Taproot key-path inputs, and outputs with
/// these script lengths. `None` on overflow.
pub fn weight(inputs: usize, output_scripts: &[usize]) -> Option<WeightUnits> {
    weight_with(KEY_PATH_INPUT, inputs, output_scripts)
}

/// Returns the weight of a transaction with `inputs` inputs of weight `input` each, and outputs
/// with these script lengths. `None` on overflow.
pub fn weight_with(
    input: WeightUnits,
    inputs: usize,
    output_scripts: &[usize],
) -> Option<WeightUnits> {
    let counts = compact_size(inputs).checked_add(compact_size(output_scripts.len()))?;
    // The version and lock time take 4 bytes each. The segwit marker and flag count as witness
    // bytes.
    let mut total = 8u64.checked_add(counts)?.checked_mul(4)?.checked_add(2)?;
    total = u64::try_from(inputs).ok()?.checked_mul(input.0)?.checked_add(total)?;
    for script in output_scripts {
        total = total.checked_add(output_weight(*script)?)?;
    }
    Some(WeightUnits(total))
}

pub(super) fn output_weight(script_bytes: usize) -> Option<u64> {
    // The amount takes 8 bytes.
    let bytes = u64::try_from(script_bytes).ok()?.checked_add(8)?;
    bytes.checked_add(compact_size(script_bytes))?.checked_mul(4)
}

/// Returns the fee in base units, rounded up so that it never falls below `rate`. `None` on
/// overflow.
///
/// The virtual size is `weight / 4`, rounded up: BIP 141, "Transaction size calculations".
pub fn fee(weight: WeightUnits, rate: SatPerKvb) -> Option<u64> {
    Some(weight.0.div_ceil(4).checked_mul(rate.0)?.div_ceil(1_000))
}

/// Returns the smallest amount that isn't dust for an output with this script, in base units.
///
/// Follows Bitcoin Core's `GetDustThreshold`, which assumes 67 bytes to spend a segwit output and
/// 148 for any other.
pub fn dust_limit(chain: &Chain, script: &Script) -> Option<u64> {
    let length = script.len();
    let spending_bytes: u64 = if script.is_witness_program() { 67 } else { 148 };
    let size = u64::try_from(length).ok()?.checked_add(8)?.checked_add(compact_size(length))?;
    size.checked_add(spending_bytes)?.checked_mul(chain.dust_rate.0)?.checked_div(1_000)
}

/// Returns the encoded size of a length prefix (Bitcoin Core's `CompactSize`).
fn compact_size(length: usize) -> u64 {
    u64::try_from(VarInt::from(length).size()).unwrap_or(u64::MAX)
}

pub(super) fn amount(units: u64) -> Amount {
    Amount::new(units.into())
}
