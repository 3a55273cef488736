//! Renders parts of the governance configuration (users, approval keys, quorums and witnesses) for
//! the genesis message and for proposals that change them.
//!
//! A *witness* cosigns the log's checkpoints. Every connected signer is one, and the configuration
//! can add external ones. The output is signed, so any change to the wording invalidates existing
//! signatures.

use super::{Message, Phrase, duration, phrase};
use crate::{
    Digest,
    approval_key::ApprovalKey,
    governance::{
        ActiveGovernance, Cosignatures, Enrollment, GovernanceQuorums, User, WitnessAlgorithm,
    },
    policy::Requirement,
    signer::SignerBuild,
};
use std::collections::BTreeSet;

/// Lists a user's roles, groups, approval keys and invitation.
pub(crate) fn describe_user(user: &User) -> Message {
    let User { id, roles, groups, approval_keys, invitation, auto_approver } = user;
    let invited = |hash| phrase!("  first sign-in uses the invitation with SHA-256 {}", hash);
    Message::default()
        .line(phrase!("user {}", id))
        .lines(auto_approver.then_some("  an auto-approver, which votes only on transfers"))
        .lines(roles.iter().map(|role| phrase!("  role {}", role.name())))
        .lines(groups.iter().map(|group| phrase!("  in group {}", group)))
        .and(approval_keys.iter().map(describe_key).collect())
        .lines(invitation.map(invited))
}

/// Describes an approval key, including a passkey's credential ID and origin.
pub(crate) fn describe_key(key: &ApprovalKey) -> Message {
    let message =
        Message::default().line(phrase!("  approves with {} {}", key.kind(), key.public()));
    match key {
        ApprovalKey::Ed25519 { .. } | ApprovalKey::P256 { .. } => message,
        ApprovalKey::WebAuthn { credential, rp_id, origin, .. } => message
            .line(phrase!("    credential {}", credential))
            .line(phrase!("    origin {}, relying party {}", origin, rp_id)),
    }
}

/// Lists the origins whose passkeys may vote.
pub(crate) fn origins(approval: &BTreeSet<String>, compliance: &BTreeSet<String>) -> Message {
    let limited = |origin| phrase!("  {}, only for compliance officers' decisions", origin);
    Message::default()
        .lines(approval.is_empty().then_some("  any origin, including the custody server's"))
        .lines(approval.iter().map(|origin| phrase!("  {}", origin)))
        .lines(compliance.iter().map(limited))
}

/// Describes the build that a signer reports running, and its HSM if it has one.
pub(crate) fn describe_build(running: &SignerBuild) -> Phrase {
    let SignerBuild { build, hsm, sealing_waivers } = running;
    let hsm = hsm.as_ref().map(|hsm| phrase!(", with the HSM {}", hsm));
    let waivers =
        sealing_waivers.iter().map(|waiver| phrase!(", sealing waiver {}", waiver.name()));
    phrase!("SHA-256 {}{}{}", build, hsm, Phrase::join("", waivers))
}

/// Lists the quorum for each kind of governance change, and the time lock on policy changes.
pub(crate) fn quorums(quorums: &GovernanceQuorums) -> Message {
    let GovernanceQuorums { policy, users, keys, release, compliance, policy_delay_s } = quorums;
    let needs = |what: &'static str, list: &[Requirement]| {
        phrase!("  {} needs {}", what, Phrase::join(" and ", list).or("no approval"))
    };
    let clearing = "clearing a compliance review";
    Message::default()
        .line(needs("a policy change", policy))
        .line(needs("a change to users, service accounts, signers, witnesses or quorums", users))
        .line(needs("a key ceremony", keys))
        .line(needs("releasing anything frozen, quarantined or stopped", release))
        .lines((!compliance.is_empty()).then(|| needs(clearing, compliance)))
        .line(phrase!("  a policy change is time-locked for {}", duration(*policy_delay_s)))
}

/// Lists the witnesses, how many of them must cosign, and how long a cosignature stays valid.
pub(crate) fn witnesses(governance: &ActiveGovernance) -> Message {
    let has_offline = governance.signers.values().any(Enrollment::is_offline);
    let outside = governance.witnessing.outside.iter().map(|witness| {
        let key = match witness.algorithm {
            WitnessAlgorithm::Ed25519 => phrase!("ed25519 {}", witness.key),
            WitnessAlgorithm::MlDsa44 => {
                phrase!("ml-dsa-44 SHA-256 {}", Digest::sha256(witness.key.as_slice()))
            }
        };
        phrase!("  outside witness {} with {}", witness.name, key)
    });
    Message::default()
        .line(phrase!("  every {}signer", has_offline.then_some("connected ")))
        .lines(outside)
        .and(cosignatures(governance))
        .line(phrase!("  cosignatures are valid for {}", duration(governance.witnessing.max_age_s)))
}

/// Lists how many witness cosignatures a key needs, for every key threshold that the signers could
/// meet.
pub(crate) fn cosignatures(governance: &ActiveGovernance) -> Message {
    let mut message = Message::default();
    for Cosignatures { threshold, needed, spare } in governance.cosignatures_by_threshold() {
        let cosign = phrase!("{} of {} must cosign", needed, governance.witnesses());
        let line =
            phrase!("  keys with threshold {}: {}, {} may be missing", threshold, cosign, spare);
        message = message.line(line);
    }
    message
}
