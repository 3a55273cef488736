//! Renders the messages that approvers sign to initialize a log or to roll it back.
//!
//! The *genesis* entry is the log's first, and sets the initial governance configuration and
//! policy. A *rollback* is a quorum's decision to continue the log from an earlier entry after
//! later ones were lost.

use super::{
    Message, exposure,
    governance::{
        describe_build, describe_service_account, describe_user, origins, quorums, witnesses,
    },
    phrase, policy,
};
use crate::aggregates::governance::{
    ActiveGovernance, Enrollment, GovernanceConfig, Rollback, SignerConnectivity,
};
use strongroom_primitives::{Digest, UserId};

/// Returns the message that every initial approver signs to initialize a log. It lists the entire
/// governance configuration and policy.
pub fn genesis(governance: &GovernanceConfig) -> String {
    let log = phrase!("{} ({})", governance.log, governance.name);
    let protocol_version = governance.protocol_version;
    Message::titled("Strongroom genesis message, version 1")
        .line(phrase!(
            "I agree to initialize the log {} under protocol version {}, with keys",
            log,
            protocol_version
        ))
        .line(phrase!("  ed25519 {}", governance.log_key))
        .line(phrase!(
            "  ml-dsa-44 SHA-256 {}",
            Digest::sha256(governance.log_key_ml_dsa_44.as_slice())
        ))
        .line("")
        .and(governance.users.iter().map(describe_user).collect())
        .and(governance.service_accounts.iter().map(describe_service_account).collect())
        .and(governance.signers.iter().map(describe_signer).collect())
        .line("who cosigns the log:")
        .and(witnesses(&ActiveGovernance::from(governance)))
        .line("who must approve:")
        .and(quorums(&governance.quorums))
        .and(describe_origins(governance))
        .line(phrase!("policy with SHA-256 {}:", policy::hash(&governance.policy)))
        .and(policy::whole(&governance.policy))
        .and(exposure::whole(&ActiveGovernance::from(governance)))
        .to_string()
}

fn describe_origins(governance: &GovernanceConfig) -> Message {
    let GovernanceConfig { approval_origins, compliance_origins, .. } = governance;
    if approval_origins.is_empty() {
        return Message::default();
    }
    Message::default()
        .line("where passkeys may sign:")
        .and(origins(approval_origins, compliance_origins))
}

fn describe_signer(signer: &Enrollment) -> Message {
    let Enrollment { id, identity_key, link, label, running } = signer;
    let link = match link {
        SignerConnectivity::Connected { witness_key } => phrase!("  witness {}", witness_key),
        SignerConnectivity::Offline => phrase!("  offline"),
        SignerConnectivity::SimulatedAirGap => {
            phrase!("  SIMULATED air gap: for test networks only")
        }
    };
    Message::default()
        .line(phrase!("signer {}", id))
        .line(phrase!("  identity {}", identity_key))
        .lines(running.iter().map(|running| phrase!("  says it runs {}", describe_build(running))))
        .line(link)
        .lines(label.iter().map(|label| phrase!("  known as {}", label)))
}

/// Returns the message that each approver in the governance quorum signs to let the log continue
/// from an earlier entry.
pub fn rollback(rollback: &Rollback, approver: UserId) -> String {
    let Rollback { log, number, abandoned, from, abandons_witnessed } = rollback;
    let witnessed = if *abandons_witnessed {
        Message::default()
            .line("WARNING: this is an OVERRIDE, which also abandons WITNESSED entries.")
            .line("Withdrawals in them may have been paid, and can then be paid again.")
    } else {
        Message::default().line("Witnessed entries are kept: signers refuse to abandon them.")
    };
    Message::titled("Strongroom rollback message, version 1")
        .line(phrase!("I, approver {},", approver))
        .line("AGREE that this log resumes from an earlier entry, and that all later entries are abandoned.")
        .line("")
        .field("Log:", log)
        .field("Rollback:", phrase!("number {}", number))
        .field("Abandoned:", phrase!("all other entries, up to position {}", abandoned))
        .field("Resumes from:", phrase!("entry {} with hash {}", from.position, from.leaf))
        .line("")
        .and(witnessed)
        .line("All transfers are frozen until a quorum lifts the freeze.")
        .to_string()
}
