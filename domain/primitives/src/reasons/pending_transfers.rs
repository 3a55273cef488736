//! Why a transfer that was broadcast still waits, in the cases that clients act on. The server's
//! other state reasons are defined with its jobs.

use crate::{Reason, TransferId, reason::AssetAmount};

crate::define_reasons! {
    awaiting_observers(cause: Reason) =
        "{cause}",
        next "If this persists, contact the observers' operators, or check the chain yourself and \
         propose `confirm_on_chain`";
    batch_at_max_fee(cause: Reason, sufficient_max_fee: AssetAmount, withdrawal: TransferId) =
        "the batch's fee can't be bumped: {cause}",
        next "Propose a max fee of {sufficient_max_fee} for its withdrawal {withdrawal}, or \
         propose to cancel the batch";
    failed_in_block(cause: Reason, fee: AssetAmount) =
        "{cause}. The recipient got nothing, and the fee was {fee}. The funds are released once its block \
         is finalized",
        next "Wait until its state is `failed`, and then request it again. If the cause persists, \
         the new request is refused";
    internal_transfer_failed_in_block(cause: Reason, fee: AssetAmount) =
        "{cause}. It moved nothing, and cost a fee of {fee}. The funds are released once its block \
         is finalized";
    awaiting_losing_attempts() =
        "the transaction is confirmed, but another attempt can still cost a fee until it expires, \
         in about a minute";
    awaiting_cpfp_child() =
        "the transaction is confirmed, but its CPFP child isn't yet";
}
