//! The programs that signers run, and the list that a quorum admits.

use crate::{
    questions::{read_model, request, row},
    world::{MAKER, question, signer},
};
use serde_json::json;
use strongroom_domain::{
    Command, Digest, charter::PeopleChange, proposal::Subject, signer::Running, statement::Answer,
};
use strongroom_projections::SIGNERS;

#[tokio::test]
async fn a_signers_program_has_the_name_that_the_quorum_gave() {
    let (mut world, ..) = request().await;
    let release = Digest::of(b"the release");
    world.report_program(1, Running { program: release, hsm: None }, None).await;
    world.report_program(2, Running { program: Digest::of(b"another"), hsm: None }, None).await;
    let programs = [(release, "1.0.0".to_owned().try_into().unwrap())].into();
    let subject = Subject::People(PeopleChange::ChangePrograms { programs });
    let proposal = question(199);
    let expires_at = world.now().plus_seconds(600);
    world.act(Command::Propose { proposal, subject, maker: MAKER, expires_at }).await.unwrap();
    for approver in 0..2 {
        world.answer(proposal, approver, Answer::Approve).await.unwrap();
    }

    let (projections, _directory) = read_model(&world).await;
    let shown = |number| {
        let signer = row(&projections, &SIGNERS, signer(number));
        json!([signer.get("program_name"), signer.get("admitted")])
    };
    assert_eq!(shown(1), json!(["1.0.0", true]));
    assert_eq!(shown(2), json!([null, false]));
    // It has never said what it runs.
    assert_eq!(shown(3), json!([null, false]));
}
