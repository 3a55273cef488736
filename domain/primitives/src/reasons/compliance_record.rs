//! Refusals about screening results, sanctions lists, counterparty VASPs and personal data.

use crate::Timestamp;

crate::define_reasons! {
    counterparty_lei_invalid() =
        "the counterparty VASP's LEI must be 20 uppercase letters and digits, ending in two valid \
         check digits";
    counterparty_country_invalid() =
        "the counterparty VASP's country must be a two-letter uppercase code, such as AT";
    counterparty_host_invalid() =
        "the counterparty VASP's host must be lowercase and have no scheme or path, such as \
         travel.bank.example or travel.bank.example:8443";
    counterparty_key_or_host_taken() =
        "this TLS key or host already belongs to another counterparty VASP";

    sanctions_update_too_large(max: usize) =
        "a sanctions list update can contain at most {max} changes";
    sanctions_update_inconsistent() =
        "the update adds an address that is already on the sanctions list, or removes one that is \
         not";
    sanctions_update_out_of_sequence() =
        "the update does not directly follow the last recorded update of the sanctions list";
    sanctions_update_not_newer(latest: Timestamp) =
        "the update is not newer than the sanctions list's last import, at {latest}";
    sanctions_file_outdated(latest: Timestamp) =
        "a newer version of the sanctions list, published at {latest}, has already been imported",
        next "To import this file anyway, have two compliance officers accept it";
    sanctions_file_shrank(entries: u64, previous: u64) =
        "the sanctions list would shrink from {previous} entries to {entries}",
        next "If the file is complete, have two compliance officers accept it";

    screening_already_cleared_by_officers() =
        "compliance officers have already cleared this check, and only a refusal can override \
         them";
    screening_result_superseded() =
        "a newer screening result is already recorded";

    erasure_purpose_missing() =
        "an erasure must specify at least one processing purpose";
    erasure_reveals_case() =
        "an erasure of case data can't be recorded, because the log must not reveal whether a \
         case existed";
    erasure_superseded() =
        "a later erasure of this data is already recorded";
    oldest_backup_in_future() =
        "the oldest remaining backup can't be dated after the report of the key's destruction";
    access_log_day_not_over() =
        "the access log can't be sealed for a day that has not ended";
}
