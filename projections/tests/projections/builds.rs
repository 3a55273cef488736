//! The builds that signers run, and the list of builds that a quorum has approved.

use crate::questions::{four_transfers, read_model, row};
use serde_json::json;
use strongroom_chains_testkit::{Steps as _, ids::signer};
use strongroom_domain::{Digest, governance::UserChange, proposal::Subject, signer::SignerBuild};
use strongroom_projections::SIGNERS;

#[tokio::test]
async fn a_signers_build_has_the_name_that_the_quorum_gave() {
    let mut ledger = four_transfers();
    let release = Digest::sha256(b"the release");
    ledger.report_build(1, SignerBuild::new(release), None);
    ledger.report_build(2, SignerBuild::new(Digest::sha256(b"another")), None);
    let builds = [(release, "1.0.0".to_owned().try_into().unwrap())].into();
    let subject = Subject::Users(UserChange::ChangeBuilds { builds });
    ledger.pass_proposal(subject);

    let (projections, _directory) = read_model(&ledger).await;
    let shown = |number| {
        let signer = row(&projections, &SIGNERS, signer(number));
        json!([signer.get("build_name"), signer.get("admitted")])
    };
    assert_eq!(shown(1), json!(["1.0.0", true]));
    assert_eq!(shown(2), json!([null, false]));
    // This signer has never reported its build.
    assert_eq!(shown(3), json!([null, false]));
}
