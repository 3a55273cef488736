//! Why a transaction, or other chain data in a log entry, failed verification. All chain families
//! share these codes, and add the details of their own formats as diagnostics.

use crate::{
    Address, AddressPath, Asset, Label, Network, OutPoint, Reason, Timestamp, Txid, WalletId,
    reason::AssetAmount,
};

crate::define_reasons! {
    // Decoding.
    network_not_in_build(network: Network) =
        "this binary was built without support for {network}";
    transaction_invalid() =
        "the transaction is malformed or uses an unsupported feature";
    transaction_wallet_missing(wallet: WalletId) =
        "wallet {wallet} or its key is not in the log";
    transaction_not_planned() =
        "the transfer has no attempt yet";
    transaction_network_mismatch(expected: Network) =
        "the transaction is not for {expected}";
    transaction_transfer_mismatch() =
        "the transaction belongs to another transfer";
    transaction_sender_mismatch() =
        "the transaction's sender or fee payer is not the transfer's source address";
    transaction_descriptor_mismatch() =
        "the transaction's descriptor is not the wallet's";
    transaction_token_not_admitted() =
        "the transaction moves a token that the policy doesn't admit";
    transaction_item_owner_mismatch(owner: &Address, sender: &Address) =
        "the transaction moves an item owned by {owner}, not by the sender {sender}";

    // Recipients.
    transaction_recipient_count_mismatch(actual: usize, approved: usize) =
        "the transaction's number of recipients is {actual}, but the approved number is \
         {approved}";
    transaction_destination_mismatch(actual: &Address, approved: &Address) =
        "the transaction pays {actual}, but the approved destination is {approved}";
    transaction_asset_mismatch(actual: Asset, approved: Asset) =
        "the transaction moves {actual}, but the approved asset is {approved}";
    transaction_amount_mismatch(actual: AssetAmount, approved: AssetAmount) =
        "the transaction pays {actual}, but the approved amount is {approved}";
    transaction_unapproved_recipient(amount: AssetAmount, destination: &Address) =
        "the transaction also pays {amount} to {destination}, which was not approved";
    transaction_call_mismatch() =
        "the transaction's contract, native amount or call data differ from the approved call";
    transaction_invoice_mismatch() =
        "the Lightning instruction and the approved transfer don't have the same invoice";
    transaction_destination_not_ours(destination: &Address) =
        "the destination {destination} is not an address of the receiving wallet";
    transaction_must_return_funds() =
        "a cancellation or CPFP child must return everything to the wallet, but this one has \
         another recipient";
    transaction_change_split(outputs: usize) =
        "the transaction has {outputs} change outputs, but only a fan-out may have more than one";
    transaction_fan_out_mismatch(outputs: usize) =
        "a fan-out must have {outputs} equal change outputs above the dust limit";
    transaction_change_required() =
        "the cancellation of a batch must have a change output";

    // Fees and funds.
    transaction_fee_mismatch(actual: AssetAmount, recorded: AssetAmount) =
        "the transaction's fee can be up to {actual}, but the log records {recorded}";
    transaction_above_max_fee(fee: AssetAmount, max_fee: AssetAmount) =
        "the transfer's fees could total {fee}, above the max fee of {max_fee}";
    transaction_input_foreign(input: usize) =
        "input {input} of the transaction doesn't belong to the wallet";
    transaction_input_not_reserved(utxo: &OutPoint) =
        "the transaction spends UTXO {utxo}, which is not reserved for the transfer";
    transaction_inputs_mismatch() =
        "the transaction's inputs or their amounts differ from the UTXOs reserved for the \
         transfer";
    transaction_nonce_not_reserved(nonce: u64) =
        "the transaction uses nonce {nonce}, which is not reserved for the transfer";
    transaction_funds_not_reserved() =
        "the transaction spends funds that are not reserved for the transfer";
    transaction_parent_unsigned(parent: u32) =
        "the CPFP child's parent, attempt {parent}, is not signed";
    transaction_change_is_dust() =
        "the cancellation returns less than nodes relay";
    transaction_not_cancelable(utxos: usize) =
        "no cancellation could spend the {utxos} reserved UTXOs together";
    partial_signatures_invalid(cosigner: u16) =
        "the signatures of the cosigner at position {cosigner} are invalid";
    transaction_cpfp_impossible(parent: u32, fee: AssetAmount) =
        "attempt {parent} can't have a CPFP child that pays {fee}: the wallet doesn't support CPFP, \
         the fee is too low, or the change can't cover it";
    transaction_cpfp_inputs_mismatch() =
        "a CPFP child must spend its parent's change and nothing else";

    // Mutual exclusion of attempts.
    earlier_attempt_still_valid(attempt: u32, until: Timestamp) =
        "attempt {attempt} may have been signed, and can still confirm until {until}";
    earlier_attempt_not_excluded(attempt: u32) =
        "attempt {attempt} may have been signed and doesn't conflict with this one, so both could \
         confirm";
    transaction_expiry_too_late(expires: Timestamp, latest: Timestamp) =
        "the transaction expires at {expires}, but must expire by {latest}";
    transaction_expiry_required() =
        "the transaction has no expiry, which is allowed only for cold wallets";
    transaction_still_valid(until: Timestamp) =
        "one of the transfer's transactions can still confirm until {until}";
    transaction_never_expires() =
        "one of the transfer's transactions never expires";

    // Chain data that the server records.
    signed_transaction_invalid(attempt: u32, cause: Reason) =
        "the signed transaction of attempt {attempt} is invalid: {cause}";
    signed_transaction_missing() =
        "the log has no signed transaction for the attempt";
    signed_transaction_unexpected() =
        "the transfer's state doesn't allow a signed transaction";
    transaction_id_mismatch(actual: &Txid, recorded: &Txid) =
        "the txid is {actual}, but the log records {recorded}";
    transaction_change_mismatch(attempt: u32) =
        "the reported change UTXOs are not those of attempt {attempt}";
    transaction_arrival_mismatch(vout: u32) =
        "output {vout} doesn't pay the wallet that receives the internal transfer";
    transaction_preimage_missing() =
        "the log has no preimage that proves that the invoice was paid";
    address_derivation_mismatch(address: &Address, wallet: WalletId, path: AddressPath) =
        "{address} is not the address that the key of wallet {wallet} derives at {path}";
    ownership_signature_rejected(address: &Address) =
        "the proof of ownership for {address} is invalid";
    reserve_signature_rejected(wallet: WalletId) =
        "the signature of wallet {wallet} for the proof of reserves is invalid";
    allowlist_function_unsupported(destination: &Label) =
        "allowlist entry {destination} permits a function that can't be called";
}
