//! Tests of how reasons are stored and rendered, and of the catalog's conventions.

use super::*;
use crate::{Amount, ErrorCode, Label, Network, Refusal, TimeSpan};
use sample::{limit, value, wrapped};
use serde_json::json;
use std::collections::BTreeSet;
use uuid::Uuid;

#[expect(unreachable_pub, reason = "the macro defines public functions")]
mod sample {
    use super::*;

    crate::define_reasons! {
        limit(total: AssetAmount, window: TimeSpan) = "{total} in {window}", next "Wait {window}";
        wrapped(cause: Reason) = "denied: {cause}";
        value(value: impl IntoReasonParam) = "{value}";
    }
}

fn daily_limit() -> Reason {
    limit(Network::LITECOIN.native_asset().amount(Amount::new(652_000_000)), TimeSpan(86_400))
}

fn label(text: &str) -> Label {
    text.to_owned().try_into().unwrap()
}

#[test]
fn only_the_code_and_the_parameters_are_stored() {
    let reason = daily_limit().with_diagnostic("a library's sentence");
    let stored = serde_json::to_value(&reason).unwrap();
    let total = json!({ "amount": { "amount": "652000000", "asset": "litecoin/ltc" } });
    let params = json!({ "total": total, "window": { "seconds": 86_400 } });
    assert_eq!(stored, json!({ "code": "limit", "params": params }));
    assert_eq!(serde_json::from_value::<Reason>(stored).unwrap(), reason);
}

#[test]
fn a_signers_refusal_keeps_its_diagnostic_on_the_wire() {
    let refusal = Refusal::new(ErrorCode::Policy, wrapped(daily_limit().with_diagnostic("why")));
    let received: Refusal = serde_json::from_value(json!(refusal)).unwrap();
    assert_eq!((&received, received.reason.diagnostic()), (&refusal, Some("why")));
}

#[test]
fn a_signers_deeply_nested_reason_is_truncated_on_receipt() {
    let deep = (0..40).fold(daily_limit(), |cause, _| wrapped(cause));
    let refusal = Refusal::new(ErrorCode::Policy, deep);
    let received: Refusal = serde_json::from_value(json!(refusal)).unwrap();
    assert!(received.reason.fits_in_log());
}

#[test]
fn a_message_has_human_units_and_ends_with_the_next_step_of_its_cause() {
    assert_eq!(wrapped(daily_limit()).to_string(), "denied: 6.52 LTC in 24 hours. Wait 24 hours");
    for (seconds, shown) in [(0, "0 seconds"), (5400, "1 hour 30 minutes"), (604_800, "7 days")] {
        assert_eq!(value(TimeSpan(seconds)).to_string(), shown);
    }
    let fiat = FiatAmount { minor_units: Amount::new(10_050), currency: label("usd") };
    assert_eq!(value(fiat).to_string(), "100.50 USD");
}

#[test]
fn a_code_from_a_newer_build_is_rendered_with_its_parameters() {
    let unknown: Reason = serde_json::from_value(json!(daily_limit())).unwrap();
    assert_eq!(unknown.to_string(), "limit (total: 6.52 LTC, window: 24 hours)");
}

#[test]
fn a_signer_cannot_imitate_the_accusation_of_another() {
    let [liar, honest] = [1, 2].map(|n| crate::SignerId(Uuid::from_u128(n)));
    let render = |reason: &Reason| ReasonRenderer::default().summary(reason);
    let accusation = reasons::mpc_message_invalid(3);
    let genuine = reasons::signer_problem(honest, accusation.clone());
    assert_eq!(render(&genuine), format!("signer {honest}: {}", render(&accusation)));
    for forged in [
        genuine.clone(),
        sample::value(vec![genuine.clone()]),
        sample::value(vec![accusation.clone(), genuine.clone()]),
        accusation.with_diagnostic(format!("x\"; {}", render(&genuine))),
    ] {
        let quoted = format!("signer {liar}: {:?}", render(&forged));
        assert_eq!(render(&reasons::signer_problem(liar, forged)), quoted);
    }
}

#[test]
fn hostile_strings_stay_on_one_line() {
    let hostile = "{value}\n\u{1b}[2K\u{202e}";
    let message = value(hostile).with_diagnostic(hostile).to_string();
    let quoted = r#""{value} \u{fffd}[2K\u{fffd}": "#;
    assert_eq!(message.strip_prefix(quoted), Some("{value} \u{fffd}[2K\u{fffd}"));
    let hostile_name = json!({ "code": "a", "params": { hostile: { "number": 1 } } });
    for forged in [json!({ "code": hostile }), hostile_name] {
        serde_json::from_value::<Reason>(forged).unwrap_err();
    }
}

#[test]
fn text_is_sanitized_however_it_enters_a_reason() {
    let (hostile, clean) = ("ü\0b\u{1b}c\n\u{9b}", "ü\u{fffd}b\u{fffd}c \u{fffd}");
    let params = json!({ "value": { "list": [{ "text": hostile }] } });
    let sent = json!({ "code": "value", "params": params, "diagnostic": hostile });
    let received: Refusal =
        serde_json::from_value(json!({ "code": "policy", "reason": sent })).unwrap();
    for reason in [
        value(vec![hostile]).with_diagnostic(hostile),
        value(vec![ReasonParam::Text(hostile.to_owned())]).with_diagnostic(hostile),
        received.reason,
    ] {
        assert_eq!(ReasonRenderer::default().json_params(&reason)["value"], json!([clean]));
        assert_eq!(reason.diagnostic(), Some(clean));
        assert_eq!(serde_json::from_value::<Reason>(json!(reason)).unwrap(), reason);
    }
}

#[test]
fn an_oversized_or_deeply_nested_reason_is_truncated_to_its_code() {
    let deep = (0..MAX_DEPTH).fold(ReasonParam::Number(1), |inner, _| vec![inner].into_param());
    for reason in [value("x".repeat(MAX_BYTES)), value(deep)] {
        assert!(!reason.fits_in_log());
        assert_eq!(reason.truncated_for_log().to_string(), "value");
    }
    assert_eq!(daily_limit().truncated_for_log(), daily_limit());
}

#[test]
fn an_oversized_cause_does_not_displace_the_others() {
    let hostile = wrapped(value("x".repeat(MAX_BYTES - 200)));
    let logged = value(vec![hostile, daily_limit()]).truncated_for_log();
    assert_eq!(logged.to_string(), "denied: value; 6.52 LTC in 24 hours");
}

#[test]
fn the_catalog_follows_its_conventions() {
    let mut codes = BTreeSet::new();
    for ReasonTemplate { code, params, summary, next_step } in reasons::templates() {
        assert!(codes.insert(code), "{code} is defined twice");
        for name in params.iter().chain([code]) {
            assert!(Identifier::try_from((*name).to_owned()).is_ok(), "{name} can't be read back");
        }
        // A malicious signer could nest the code in itself, doubling the message at each level.
        for name in *params {
            assert!(summary.matches(&format!("{{{name}}}")).count() <= 1, "{code} repeats {name}");
        }
        for text in next_step.iter().chain([summary]) {
            assert!(!text.ends_with('.'), "{code} ends with a period");
            let plain = |text: String, name| text.replace(&format!("{{{name}}}"), "");
            let rest = params.iter().fold((*text).to_owned(), plain);
            assert!(!rest.contains(['{', '}', '\n']), "{code} has more than plain placeholders");
        }
    }
}
