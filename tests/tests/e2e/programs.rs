//! The update of docs/operate/programs.md, after two signers were updated too early.

use crate::changes::House;
use serde_json::{Value, json};
use std::{fs, io::Write as _, path::Path};
use strongroom_domain::Digest;
use strongroom_sandbox::journey::TIMEOUT;

fn sha256(file: &Path) -> String {
    Digest::of(&fs::read(file).unwrap()).to_string()
}

fn admit(house: &House, programs: &Value) {
    house.strongroom.desk.change_people(&json!({"change-programs": {"programs": programs}}));
}

fn update(house: &mut House, index: usize, program: &Path) {
    let signer = &mut house.strongroom.signers[index];
    signer.stop();
    signer.program = Some(program.to_owned());
    signer.start();
}

/// Waits until exactly this many signers have an alarm about their program.
fn wait_for_alarms(house: &House, count: usize) -> Value {
    house.strongroom.desk.initiator().wait("/alarms", TIMEOUT, |alarms| {
        let is_about_program = |alarm: &&Value| alarm.to_string().contains("is not admitted");
        alarms.as_array().unwrap().iter().filter(is_about_program).count() == count
    })
}

#[test]
fn a_signer_with_another_program_works_once_it_is_admitted() {
    let mut house = House::furnished();
    let old_file = house.strongroom.desk.programs.signer().get_program().to_owned();
    let new_file = house.strongroom.root.join("strongroom-signer");
    fs::copy(&old_file, &new_file).unwrap();
    fs::File::options().append(true).open(&new_file).unwrap().write_all(&[0]).unwrap();
    let old = sha256(Path::new(&old_file));
    let new = sha256(&new_file);
    let ids: Vec<_> = house.strongroom.signers.iter().map(|signer| signer.id.clone()).collect();
    admit(&house, &json!({&old: "release 1"}));

    // The server would otherwise choose the first two holders.
    update(&mut house, 0, &new_file);
    let alarms = wait_for_alarms(&house, 1).to_string();
    assert!(alarms.contains(&ids[0]) && alarms.contains(&new), "{alarms}");
    assert!(!house.pay().contains(&ids[0]));
    let key =
        json!({"protocol": "frost-secp256k1-tr/1", "threshold": 2, "participants": &ids[..3]});
    let refused = house.strongroom.desk.initiator().post("/keys", &key);
    assert_eq!(refused.refused(), "program-not-admitted");

    // Now only one of the three holders is left, so a payment waits for the quorum.
    update(&mut house, 1, &new_file);
    wait_for_alarms(&house, 2);
    let (transfer, proposal) = house.strongroom.desk.ask(&house.payment());
    house.strongroom.desk.approve(&proposal);
    let names_too_few = |alarms: &Value| alarms.to_string().contains("only 1 run an admitted");
    house.strongroom.desk.initiator().wait("/alarms", TIMEOUT, names_too_few);

    admit(&house, &json!({&old: "release 1", &new: "release 2"}));
    house.strongroom.settle(house.custody.network, &transfer);
    wait_for_alarms(&house, 0);
    for index in 2..ids.len() {
        update(&mut house, index, &new_file);
    }
    admit(&house, &json!({&new: "release 2"}));
    wait_for_alarms(&house, 0);
    // This payment needs the signer that had no work before.
    house.strongroom.signers[1].kill();
    assert!(house.pay().contains(&ids[0]));
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}
