//! Why the server can't build a transfer's next transaction. The next step depends on the kind of
//! transfer, so callers add it.

use crate::{Network, Reason, Timestamp, Txid, reason::AssetAmount, OutPoint};

crate::define_reasons! {
    // Fees.
    plan_above_max_fee(fee: AssetAmount, max_fee: AssetAmount) =
        "the network fee would be {fee}, but the max fee allows only {max_fee}";
    plan_max_fee_lacks_headroom(max_fee: AssetAmount) =
        "the max fee of {max_fee} doesn't cover twice the current base fee plus the priority fee, \
         and a stuck transaction would block the wallet's later nonces";
    plan_energy_above_max_fee(energy: AssetAmount, bandwidth: AssetAmount, max_fee: AssetAmount) =
        "the token contract needs {energy} of energy, plus up to {bandwidth} for bandwidth, but \
         the max fee is {max_fee} and must also cover rented energy";
    plan_fee_rate_too_low(rate: AssetAmount, minimum: AssetAmount) =
        "the fee rate of {rate}/kvB is below the minimum relay rate of {minimum}/kvB";

    // Funds.
    plan_balance_insufficient(needed: AssetAmount, available: AssetAmount, total: AssetAmount) =
        "the transfer needs {needed}, but only {available} of the wallet's {total} is available \
         at the sending address";
    plan_utxos_insufficient(needed: AssetAmount, available: AssetAmount) =
        "the transfer needs {needed}, but the UTXOs that are economical to spend hold only \
         {available}";
    plan_awaiting_lower_fees(cause: Reason) =
        "waiting for lower network fees: at the current ones, {cause}";
    plan_utxos_below_amount() =
        "the unreserved UTXOs don't cover the amount";
    plan_too_many_utxos() =
        "the transfer needs more UTXOs than one transaction can spend";
    plan_psbt_too_large(utxos: usize, bytes: usize, limit: usize) =
        "the {utxos} UTXOs and their previous transactions take {bytes} bytes, but the log allows \
         {limit} per transaction",
        next "Spend fewer UTXOs at a time";
    plan_cancellation_output_unavailable(txid: &Txid) =
        "an earlier withdrawal from this account was canceled, so this one must spend an output \
         of transaction {txid}, and none is available yet";
    plan_amount_below_dust(amount: AssetAmount, minimum: AssetAmount) =
        "the destination would receive {amount}, below its dust limit of {minimum}";
    plan_amount_after_fee_too_small(fee: AssetAmount, minimum: AssetAmount) =
        "after a fee of {fee}, the destination would receive less than the minimum of {minimum}";
    plan_surplus_too_small(surplus: AssetAmount) =
        "the UTXOs exceed the amount by only {surplus}, too little for the fee and a change \
         output";
    plan_change_too_small() =
        "the change would be below the minimum output value";
    plan_remainder_below_rent(remainder: AssetAmount, minimum: AssetAmount) =
        "the sending address would be left with {remainder}, but must be emptied or keep at least \
         {minimum}",
        next "Send {minimum} to the wallet's omnibus address";
    plan_amount_out_of_range() =
        "an amount or fee is too large for the network";

    // Nodes.
    plan_node_params_invalid() =
        "the node returned invalid fee parameters";
    plan_node_block_hash_invalid() =
        "the node returned an invalid block hash";
    plan_previous_transaction_missing(utxo: &OutPoint) =
        "the node didn't return the transaction that created UTXO {utxo}";
    plan_too_much_gas(needed: u64, max: u64) =
        "the transaction needs {needed} gas, but may use at most {max}";
    plan_simulation_failed(message: &str) =
        "the simulation returned {message}";

    // Building.
    plan_key_unsupported(network: Network) =
        "wallets on {network} don't support this type of key";
    plan_destination_invalid() =
        "the destination is not a valid address on the network";
    plan_build_failed() =
        "the transaction can't be built";
    plan_invoice_expired(expired_at: Timestamp) =
        "the invoice expired at {expired_at}, before it was paid";

    // Replacing a stuck transaction.
    plan_nothing_to_replace() =
        "there is no earlier attempt to replace";
    plan_fee_bump_unsupported(network: Network) =
        "{network} doesn't support fee bumps";
    plan_cpfp_unsupported() =
        "this wallet doesn't support CPFP";
    plan_fee_bump_unfunded(needed: AssetAmount, available: AssetAmount) =
        "the higher fee needs {needed}, but the transaction has only {available} to fund it";
    plan_replacement_out_of_range() =
        "the replacement is too large for nodes to relay, or an amount exceeds the network's \
         total supply";
    plan_earlier_attempt_live() =
        "an earlier attempt can still confirm, because no finalized block is past its expiry";
    plan_lightning_not_cancelable() =
        "a signed Lightning instruction can't be canceled";
    plan_awaiting_expiry(cause: Reason, until: Timestamp) =
        "{cause}; the funds will be released at {until}";
    plan_attempts_expired() =
        "all of the transfer's transactions have expired";
}
