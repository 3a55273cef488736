//! Tests the limits on reasons in commands. A reason can come from a malicious signer, which must
//! be able neither to make an entry unreadable nor to keep a failure from being recorded.

use crate::{commands::block, ledger::*, names::*};
use serde_json::json;
use strongroom_domain::{
    Amount, Command, ErrorCode, Reason, key::Quarantined, reasons, transfer::AttemptRefused,
};

fn nested(depth: usize) -> Reason {
    let wrap = |cause, _| json!({ "code": "outer", "params": { "cause": { "reason": cause } } });
    serde_json::from_value((1..depth).fold(json!({ "code": "inner" }), wrap)).unwrap()
}

fn oversized() -> [Reason; 2] {
    [nested(9), reasons::stopped_by_security_officer(OLA, &"x".repeat(2048))]
}

fn commands_with(reason: &Reason) -> [Command; 9] {
    let reason = || reason.clone();
    let (key, signer, transfer, attempt) = (FROST_KEY, signer(1), transfer(1), 1);
    let refused = AttemptRefused { attempt, signer, code: ErrorCode::MaxFee, reason: reason() };
    let (block, fee) = (block(1), Amount::ZERO);
    [
        Command::RetryCeremony { key, reason: reason() },
        Command::FailCeremony { key, reason: reason() },
        Command::RetryKeyChange { key, helpers: Vec::new(), reason: reason() },
        Command::FailKeyChange { key, reason: reason() },
        Command::QuarantineKey {
            key,
            quarantined: Quarantined { reason: reason(), culprit: None },
        },
        Command::LoseSigner { signer, reason: reason() },
        Command::RecordRefusal { transfer, refused },
        Command::FailTransfer { transfer, reason: reason(), abstentions: Vec::new() },
        Command::FailTransferOnChain { transfer, attempt, block, fee, reason: reason() },
    ]
}

#[test]
fn a_command_with_an_oversized_reason_is_refused() {
    let mut ledger = TestLedger::initialized();
    for command in oversized().iter().flat_map(commands_with) {
        ledger.refused(command, ErrorCode::EntrySize);
    }
}

#[test]
fn truncated_reasons_and_unknown_codes_are_recorded() {
    for reason in oversized().map(Reason::truncated_for_log).into_iter().chain([nested(8)]) {
        let lose = Command::LoseSigner { signer: signer(1), reason };
        assert_eq!(TestLedger::initialized().execute(lose).unwrap().len(), 1);
    }
}
