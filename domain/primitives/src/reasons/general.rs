//! Reasons that apply to any kind of command.

crate::define_reasons! {
    amount_overflow() = "the total would exceed the largest amount that the ledger can record";
    reason_too_large() = "the command's reason is too long or too deeply nested for the log";
    text_contains_nul() = "the log can't store text that contains U+0000", next "Remove that character";
}
