//! A holder that doesn't answer during a key change. The change fails after a time limit, names the
//! missing signer and says what to do. Payments continue meanwhile.

use super::House;
use serde_json::json;
use strongroom_sandbox::journey::text;

#[test]
fn a_key_change_with_a_silent_holder_fails_with_its_name() {
    let mut house = House::furnished();
    // Signers get a minute to restart by default; here none does.
    house.strongroom.server.set_pace("key_change_timeout_ms = 4000");
    house.strongroom.server.stop();
    house.strongroom.server.start();

    let silent = house.strongroom.signers[2].id.clone();
    house.strongroom.signers[2].signal("STOP");
    let proposal = house.ask(&json!({}));
    house.strongroom.desk.approve(&proposal);
    assert!(!house.pay().contains(&silent), "payments need two, and two are there");
    assert_eq!(house.changed(), 1, "the shares of before stay");
    let reason = text(&house.key(), "change_reason");
    for part in ["waited 4 s", silent.as_str(), "request one that drops it"] {
        assert!(reason.contains(part), "no {part} in {reason}");
    }
    assert_eq!(house.events("key.change-failed"), 1);

    // If two holders are silent, the reason names both.
    house.strongroom.signers[1].signal("STOP");
    let proposal = house.ask(&json!({}));
    house.strongroom.desk.approve(&proposal);
    assert_eq!(house.changed(), 1);
    let reason = text(&house.key(), "change_reason");
    for missing in [&house.strongroom.signers[1].id, &silent] {
        assert!(reason.contains(missing.as_str()), "all who are missing are named: {reason}");
    }
    house.strongroom.signers[1].signal("CONT");

    // The change works without the missing signer, which holds no share when it is back.
    assert!(house.change(&json!({"dropped": [silent.clone()]})) > 1);
    assert!(!house.holders().contains(&silent));
    house.pay();
    house.strongroom.signers[2].signal("CONT");
    assert!(house.change(&json!({"joining": silent.clone()})) > 1);
    assert!(house.holders().contains(&silent), "it joins again, with a share of now");
    house.strongroom.signers[0].signal("STOP");
    assert!(house.pay().contains(&silent));
    house.strongroom.signers[0].signal("CONT");
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}
