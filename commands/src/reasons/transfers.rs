//! Messages for users (see `reasons/mod.rs`) that say why a transfer waits, is stuck, or can't be
//! planned.

use strongroom_domain::{
    BlockHash, Network, Reason, Timestamp, TransferId, Txid, WalletId,
    reason::{AssetAmount, ReasonParam},
    wallet::OutPoint,
};

strongroom_domain::define_reasons! {
    transfer_frozen(cause: Reason) =
        "{cause}",
        next "Investigate, and propose to lift the freeze only once its cause is resolved";
    transfer_unfunded(cause: Reason) =
        "{cause}",
        next "Repay the overdraft, or cancel the transfer";
    refill_unapproved(cause: Reason, amount: AssetAmount, from: WalletId) =
        "{cause}",
        next "Approve the refill of {amount} from wallet {from}";
    refill_unsigned(cause: Reason, amount: AssetAmount, from: WalletId) =
        "{cause}",
        next "Hold an offline signing session for the refill of {amount} from wallet {from}";
    refill_unrequested(cause: Reason, amount: AssetAmount, from: WalletId) =
        "{cause}, but no refill is open",
        next "Move {amount} to it from wallet {from}";
    transfer_key_unusable(cause: &Reason) =
        "{cause}",
        next "Propose to release the key, or to rotate the wallet";
    withdrawal_fees_high(network: Network, spent: AssetAmount, budget: AssetAmount) =
        "withdrawals on {network} have cost {spent} in fees today, of a daily budget of {budget}",
        next "Check that they are genuine. If so, propose a higher `withdrawal_fees_per_day`";
    awaiting_time_lock(ends_at: Timestamp) =
        "waiting for the time lock to end at {ends_at}";
    awaiting_reorg_attestation(network: Network) =
        "waiting for observers to attest a reorg on {network}";
    node_tip_unknown(network: Network) =
        "the {network} node hasn't responded yet, or is behind";
    confirmation_reverted(block: &BlockHash, height: u64, cause: Reason) =
        "a reorg reverted the transfer, which was in block {block} at height {height}; {cause}",
        next "Notify the recipient. If the transfer doesn't confirm again, propose to cancel it";
    awaiting_batch() =
        "waiting for other withdrawals to batch with";
    awaiting_batch_transaction(batch: TransferId) =
        "waiting for batch {batch}, which pays this withdrawal";
    batch_plan_without_utxos() =
        "the batch's plan spends no UTXOs, which is a bug";
    fee_unknown_request_refused() =
        "the transfer would be refused";
    fee_depends_on_route() =
        "the fee depends on the route, which the Lightning node finds only when it pays";
    fee_needs_allowance() =
        "the call can't be simulated until it is approved and has its allowance";
    fee_unknown_funds_reserved() =
        "the wallet's funds aren't available at the moment";
    fee_estimate_unavailable() =
        "the network's node or the wallet's key is unavailable";
    too_few_admitted_builds(needed: usize, admitted: usize) =
        "{needed} of the key's participants must sign, but only {admitted} run an admitted build",
        next "Install an admitted build, or propose to admit this one (docs/operate/hardening.md)";
    transfer_too_large(cause: Reason) =
        "{cause}",
        next "Cancel it and request several smaller withdrawals, or add the network under \
         `gas_station` in the policy so that small UTXOs are consolidated";
    allowance_would_fail(cause: Reason) =
        "the token would reject the allowance: {cause}",
        next "Contact the token's issuer, who may have paused it. The server retries \
         automatically";
    call_would_fail(cause: Reason) =
        "the contract call would fail: {cause}",
        next "Cancel the call, or fix the cause. The server retries automatically";
    withdrawal_would_fail(cause: Reason) =
        "the withdrawal would fail: {cause}",
        next "Ask the recipient to accept it, or cancel the withdrawal";
    // It has the next step of `stuck_at_max_fee`, so that the alert stays the same one if a dip in
    // fees lets the withdrawal be signed.
    withdrawal_max_fee_too_low(cause: Reason, sufficient_max_fee: AssetAmount) =
        "{cause}",
        next "Propose a max fee of {sufficient_max_fee}, unless it can wait for lower fees";
    withdrawal_fee_unaffordable(cause: Reason) =
        "{cause}, and it can't be raised that far",
        next "Cancel the withdrawal, unless it can wait for lower fees";
    max_fee_above_policy(cause: Reason, sufficient_max_fee: AssetAmount, rule: ReasonParam) =
        "{cause}, and policy rule {rule} doesn't allow a sufficient max fee",
        next "Propose a policy whose rule {rule} allows a max fee of {sufficient_max_fee}, and \
         then propose that max fee. Or wait for lower fees";
    max_fee_unfunded(cause: Reason, sufficient_max_fee: AssetAmount, obstacle: Reason) =
        "{cause}, and the funds don't cover a sufficient max fee: {obstacle}",
        next "Add the missing funds, and then propose a max fee of {sufficient_max_fee}. Or wait \
         for lower fees";
    gas_funding_blocked(cause: Reason) =
        "{cause}",
        next "Send the native asset to the wallet's omnibus address";
    internal_transfer_would_fail(cause: Reason) =
        "the internal transfer would fail: {cause}",
        next "Find out why. The server retries automatically";
    token_sweep_blocked(cause: Reason) =
        "{cause}",
        next "Fix the cause, or close the token in the policy. The server retries automatically";
    awaiting_inclusion() =
        "waiting for a block to include the transaction";
    awaiting_node_acceptance() =
        "waiting for the node to accept the transaction, which needs the earlier nonces and room \
         in the mempool";
    transaction_search_unfinished() =
        "the server is still looking for the transaction on chain";
    transaction_not_indexed(txid: &Txid) =
        "transaction {txid} is in a block, but the node's transaction index lacks it";
    retrying_rejected_transaction() =
        "the node has rejected the transaction, but may only be lagging, so the server retries";
    awaiting_own_node() =
        "waiting for the Lightning node";
    awaiting_gate_event() =
        "waiting for the log to record the Lightning gate's report of the outcome";
    own_node_intervention_needed(advice: &str) =
        "the Lightning node needs manual intervention",
        next "Follow the Lightning gate's advice: {advice}";
    stuck_after_reorg() =
        "the transaction is stuck, and can't be replaced safely after a reorg";
    stuck_output_spent(utxo: &OutPoint) =
        "waiting for lower fees, because a fee bump would invalidate the transfer that spends {utxo}";
    awaiting_reverted_input(utxo: &OutPoint) =
        "waiting for input {utxo}, which a reorg removed, to confirm again",
        next "If a conflicting transaction has confirmed instead, propose to cancel the transfer \
         with that transaction's ID and this UTXO";
    replacement_lacks_signers() =
        "too few signers are reachable to sign a replacement transaction";
    stuck_replacement_would_fail(cause: Reason) =
        "the transaction is stuck, and its replacement would fail: {cause}",
        next "Fix the cause, or propose to cancel the transfer";
    stuck_not_replaceable(cause: Reason) =
        "the transaction is stuck: {cause}",
        next "Wait for lower fees, or propose to cancel the transfer";
    // It has the next step of `stuck_at_max_fee`, so that the alert stays the same one when other
    // transfers start to queue behind the transaction.
    stuck_without_subsidy(cause: Reason, obstacle: Reason, sufficient_max_fee: AssetAmount) =
        "the transaction is stuck ({cause}), and the gas station can't subsidize it: {obstacle}",
        next "Propose a max fee of {sufficient_max_fee}, unless it can wait for lower fees";
    stuck_until_subsidized(cause: Reason, obstacle: Reason, sufficient_subsidy: AssetAmount) =
        "the transaction is stuck ({cause}), its max fee can't be raised, and the gas station \
         can't subsidize it: {obstacle}",
        next "Make sure that the gas station's max fee, daily budget and funds allow a subsidy of \
         {sufficient_subsidy}";
    awaiting_earlier_nonce(transfer: TransferId) =
        "waiting for transfer {transfer}, which has an earlier nonce";
    stuck_at_max_fee(cause: Reason, sufficient_max_fee: AssetAmount) =
        "the transaction is stuck: {cause}",
        next "Propose a max fee of {sufficient_max_fee}, unless it can wait for lower fees";
    stuck_at_fixed_max_fee(cause: Reason) =
        "the transaction is stuck: {cause}",
        next "Propose to cancel the transfer, unless it can wait for lower fees";
    speed_up_above_max_fee(cause: Reason, sufficient_max_fee: AssetAmount) =
        "the transaction can't be sped up: {cause}",
        next "Speed it up with a max fee of {sufficient_max_fee}";
    speed_up_impossible(cause: Reason) =
        "the transaction can't be sped up: {cause}";
    speed_up_unsupported(network: Network) =
        "a pending transaction on {network} can't be sped up",
        next "Wait. The server makes another attempt if this one can't confirm";
    speed_up_needs_cpfp(network: Network) =
        "{network} nodes don't relay replacements, and a multisig transaction, a cancellation or \
         one that subtracts its fee can't have a CPFP child",
        next "Wait. If the node evicts the transaction, the server offers a higher fee";
    speed_up_pending() =
        "the fee bump of the last speed-up is still pending",
        next "Wait for that attempt, and then speed it up again if necessary";
    awaiting_transaction_expiry(expires_at: Timestamp) =
        "waiting for an earlier transaction to expire at {expires_at}";
    signature_due(cause: Reason, expires_at: Timestamp) =
        "{cause}; the transfer fails unless its signature is imported before {expires_at}";
    expired_attempt_on_chain(attempt: u32, txid: &Txid) =
        "attempt {attempt} is on chain as transaction {txid}",
        next "If this persists, look up the transaction, because the log doesn't record it as \
         signed";
    own_node_payment_undeliverable() =
        "the Lightning node has so far failed to deliver the transfer",
        next "Open a channel, or wait. A retry can still succeed, so don't pay in another way until \
         the transfer has ended, which it does automatically";
    stuck_rejected_by_node(rejection: &str) =
        "the transaction is stuck, because the node rejects it ({rejection})",
        next "Find out why, or propose to cancel the transfer. If another transaction spent its \
         UTXOs, include that transaction's ID";
    broadcast_keeps_failing(transfer: TransferId, cause: Reason) =
        "the node responds, but keeps failing to broadcast transfer {transfer}: {cause}",
        next "Fix the error, or switch to another node. If it concerns only this transfer, have \
         an initiator propose to cancel it";
    sweep_rejected_by_node(rejection: &str) =
        "the node rejects the sweep ({rejection})",
        next "If this persists, check reconciliation for a shortfall, or propose to cancel it";
    stuck_behind_mempool_conflict() =
        "the node rejects the latest attempt at any fee, because of other transactions in its \
         mempool",
        next "Wait until they confirm or are dropped. The server retries automatically";
    foreign_transaction_confirmed() =
        "the transfer can no longer confirm, because a conflicting transaction created outside \
         Strongroom did",
        next "Find out who else has the wallet's key. Look up that transaction on your own node, \
         and propose to cancel the transfer with its ID";
    awaiting_confirmations(confirmed_height: u64) =
        "the transaction is in a block, and will be confirmed at height {confirmed_height}";
    awaiting_cancellation_outcome(confirmed_height: u64) =
        "the payment or its cancellation is in a block, and will be confirmed at height \
         {confirmed_height}";
    failed_in_finalized_block(cause: Reason, fee: AssetAmount) =
        "{cause}. The recipient got nothing, and the fee was {fee}. The funds have been released",
        next "Request it again, unless that has already been done. This alert closes by itself";
    awaiting_retry_after_failure(cause: Reason, fee: AssetAmount) =
        "{cause}. The recipient got nothing, and the fee was {fee}. Another attempt follows once it has \
         expired";
    cpfp_child_unsignable(cause: Reason) =
        "signers won't sign a CPFP child: {cause}",
        next "Propose to cancel the transfer. If the payment confirms anyway, the transfer then ends as \
              confirmed";
    cpfp_child_rejected() =
        "the node rejects the CPFP child",
        next "Check the node's mempool limits, or switch nodes. The server keeps rebroadcasting it";
    awaiting_earlier_revocation(call: TransferId) =
        "waiting for the allowance of call {call} to be revoked";
    awaiting_allowance(grant: TransferId) =
        "waiting for transfer {grant} to grant the call's allowance";
    awaiting_earlier_call(call: TransferId) =
        "waiting for the wallet's previous call, transfer {call}, to be included in a block";
    call_took_unapproved_tokens(taken: Vec<AssetAmount>, approved: Vec<AssetAmount>) =
        "the tokens that the call took ({taken}) differ from those approved ({approved})",
        next "Freeze the contract, and investigate. After more blocks, the call is booked as \
         approved, and reconciliation records the discrepancy";
}
