//! A participant that doesn't respond during a key change. The change times out with a reason that
//! names the missing signer and the remedy. Withdrawals continue meanwhile.

use super::start;
use serde_json::json;
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::has_reason;

#[test]
#[ignore = "slow"]
fn a_key_change_with_a_silent_participant_fails_with_its_name() {
    let (mut strongroom, payment, key) = start();
    // Signers get a minute to restart by default; here none does.
    strongroom.server.set_timing("key_change_timeout_ms = 4000");
    strongroom.server.stop();
    strongroom.server.start();

    let silent = strongroom.signers[2].id.clone();
    strongroom.signers[2].signal("STOP");
    let proposal = key.propose_change(&json!({}));
    strongroom.staff.approve(&proposal);
    assert!(
        !strongroom.withdraw_and_list_signers(&payment).contains(&silent),
        "payments need two, and two are there"
    );
    assert_eq!(key.await_change(), 1, "the shares of before stay");
    let reason = key.details()["change_reason"].take();
    assert!(has_reason(&reason, "key_change_timed_out", &json!({ "timeout": 4 })), "{reason}");
    assert!(reason.to_string().contains(&silent), "{reason}");
    assert_eq!(key.events("key.change_failed"), 1);

    // If two participants are silent, the reason names both.
    strongroom.signers[1].signal("STOP");
    let proposal = key.propose_change(&json!({}));
    strongroom.staff.approve(&proposal);
    assert_eq!(key.await_change(), 1);
    let reason = key.details()["change_reason"].to_string();
    for missing in [&strongroom.signers[1].id, &silent] {
        assert!(reason.contains(missing.as_str()), "all who are missing are named: {reason}");
    }
    strongroom.signers[1].signal("CONT");

    // The change works without the missing signer, which holds no share when it is back.
    assert!(key.change(&json!({"dropped": [silent.clone()]})) > 1);
    assert!(!key.participants().contains(&silent));
    strongroom.withdraw(&payment);
    strongroom.signers[2].signal("CONT");
    assert!(key.change(&json!({"joining": silent.clone()})) > 1);
    assert!(key.participants().contains(&silent), "it joins again, with a share of now");
    strongroom.signers[0].signal("STOP");
    assert!(strongroom.withdraw_and_list_signers(&payment).contains(&silent));
    strongroom.signers[0].signal("CONT");
    strongroom.audit_and_stop();
}
