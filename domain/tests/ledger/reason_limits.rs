//! Tests the limits on the `Reason` in a command, the structured explanation of a failure (a code
//! and parameters, which can include another reason). It can come from a malicious signer, which
//! must not be able to make an entry unreadable or to keep a failure from being recorded.

use crate::{commands::block, ledger::*, names::*};
use serde_json::json;
use strongroom_domain::{
    Amount, Command, ErrorCode, Reason, State, decide, key::Quarantined, reasons,
    transfer::AttemptRefused,
};

/// Builds a chain of `depth` reasons, each the cause of the one around it.
fn nested(depth: usize) -> Reason {
    let wrap = |cause, _| json!({ "code": "outer", "params": { "cause": { "reason": cause } } });
    serde_json::from_value((1..depth).fold(json!({ "code": "inner" }), wrap)).unwrap()
}

/// Returns a reason that is nested too deeply (the limit is 8), and one that is too long.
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

/// A block hash stands for any string that no rule restricts.
#[test]
fn no_string_in_a_command_can_contain_nul() {
    let mut state = State::default();
    for recorded in TestLedger::funded().history {
        if let Command::SeeDeposit { deposit, seen } = &recorded.command {
            for hash in ["a\0", "\\\0", r"\u0000", r"\\u0000"] {
                let mut seen = seen.clone();
                seen.block.hash = hash.into();
                let command = Command::SeeDeposit { deposit: *deposit, seen };
                let reason =
                    decide(&state, command, recorded.time).err().map(|refusal| refusal.reason);
                assert_eq!(
                    reason,
                    hash.contains('\0').then(reasons::text_contains_nul),
                    "{hash:?}"
                );
            }
            return;
        }
        state.evolve(&recorded).unwrap();
    }
    panic!("the ledger has no deposit");
}

#[test]
fn a_halt_that_the_log_cannot_record_is_invalid() {
    let halt = TestLedger::with_officers().signed_halt(OLA, "a\0b");
    assert_eq!(halt.check_size().unwrap_err().reason, reasons::text_contains_nul());
}
