//! Tests of the `Signer` aggregate, which records a signer's enrollment and whether the server can
//! reach it. `Reach` reports contact, along with the signer's build, and `Lose` reports that
//! contact was lost.

use super::*;
use crate::tests::scenario::given;
use strongroom_primitives::{Bytes, Digest, reasons};

fn enrolled() -> Enrolled {
    Enrolled {
        running: None,
        identity_key: Bytes(vec![1; 32]),
        offline: false,
        simulated_air_gap: false,
    }
}

fn report() -> BuildReport {
    let running = SignerBuild::new(Digest([3; 32]));
    BuildReport { running, enclave: None, at: Timestamp::default(), signature: Bytes::default() }
}

fn lose() -> Command {
    Command::Lose { reason: reasons::amount_overflow() }
}

fn lost() -> SignerEvent {
    Lost { reason: reasons::amount_overflow() }.into()
}

#[test]
fn a_signer_is_enrolled_once() {
    given::<Signer>([]).when(Command::Enroll(enrolled())).then([enrolled().into()]);
    given::<Signer>([enrolled().into()])
        .when(Command::Enroll(enrolled()))
        .then_refused(ErrorCode::SignerState);
}

#[test]
fn the_server_reports_only_on_enrolled_signers() {
    given::<Signer>([]).when(Command::Reach(report())).then_refused(ErrorCode::SignerState);
    given::<Signer>([]).when(lose()).then_refused(ErrorCode::SignerState);
}

#[test]
fn a_repeated_report_changes_nothing() {
    let reached = || SignerEvent::from(Reached { report: report() });
    given::<Signer>([enrolled().into()]).when(Command::Reach(report())).then([reached()]);
    given::<Signer>([enrolled().into(), reached()]).when(Command::Reach(report())).then_nothing();
    given::<Signer>([enrolled().into(), reached()]).when(lose()).then([lost()]);
    given::<Signer>([enrolled().into(), lost()]).when(lose()).then_nothing();
    given::<Signer>([enrolled().into(), lost()]).when(Command::Reach(report())).then([reached()]);
}

#[test]
fn a_log_that_mentions_a_signer_before_its_enrollment_is_corrupt() {
    given::<Signer>([]).cannot_be_followed_by(Reached { report: report() });
    given::<Signer>([enrolled().into(), lost()]).cannot_be_followed_by(lost());
}
