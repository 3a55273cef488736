//! Renders parts of the governance configuration (users, approval keys, quorums and witnesses) for
//! the genesis message and for proposals that change them.
//!
//! A *witness* cosigns the log's checkpoints. Every connected signer is one, and the configuration
//! can add external ones. The output is signed, so any change to the wording invalidates existing
//! signatures.

use super::{Message, Phrase, duration, phrase};
use crate::aggregates::{
    approvals::approval_key::ApprovalKey,
    governance::{
        ActiveGovernance, Cosignatures, Enrollment, GovernanceQuorums, ServiceAccount, User,
        WitnessAlgorithm,
    },
    keys::signer::SignerBuild,
};
use std::collections::BTreeSet;
use strongroom_primitives::Digest;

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

/// Lists a service account's key, roles and restrictions.
pub(crate) fn describe_service_account(service_account: &ServiceAccount) -> Message {
    let ServiceAccount { id, key, roles, scopes, networks, expires_at } = service_account;
    Message::default()
        .line(phrase!("service account {}", id))
        .line(phrase!("  signs with ed25519 {}", key))
        .line(phrase!("  roles {}", Phrase::join(", ", roles.iter().map(|role| role.name()))))
        .line(phrase!("  operations {}", Phrase::join(", ", scopes).or("all of its roles")))
        .line(phrase!("  from {}", Phrase::join(", ", networks).or("anywhere")))
        .line(phrase!("  until {}", Phrase::time(*expires_at)))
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

/// Lists each governance quorum with everything that it can approve, and the veto period.
pub(crate) fn quorums(quorums: &GovernanceQuorums) -> Message {
    let GovernanceQuorums { policy, users, keys, release, compliance, policy_delay_s } = quorums;
    let lists = [
        ("policy", policy, POLICY_POWERS),
        ("users", users, USERS_POWERS),
        ("keys", keys, KEYS_POWERS),
        ("release", release, RELEASE_POWERS),
        ("compliance", compliance, COMPLIANCE_POWERS),
    ];
    let mut message = Message::default();
    for (name, list, powers) in lists.into_iter().filter(|(_, list, _)| !list.is_empty()) {
        message = message
            .line(phrase!("  the {} quorum is {}, and can", name, Phrase::join(" and ", list)))
            .lines(powers.iter().map(|power| phrase!("    {}", *power)));
    }
    message.line(phrase!("  the veto period is {}", duration(*policy_delay_s)))
}

const POLICY_POWERS: &[&str] = &[
    "change the policy, write off balances and open proofs of reserves",
    "rotate real funds to a less protected wallet, if it is larger than the keys quorum",
    "roll back the log, unless the users quorum is larger",
];
const USERS_POWERS: &[&str] = &[
    "change every quorum, its members, their approval keys and origins, and the veto period",
    "enroll, remove and reinstate users and service accounts, including observers",
    "change signers, witnesses, admitted builds, the log's keys and its protocol version",
    "roll back the log, if it is larger than the policy quorum",
];
const KEYS_POWERS: &[&str] = &[
    "generate and reshare keys, and move all of a wallet's funds to another by rotation",
    "extend wallets to other networks, and change the labels that approvers see",
];
const RELEASE_POWERS: &[&str] = &[
    "lift freezes, halts and quarantines, and release balances that an issuer froze",
    "clear, hold or pay out deposits from sanctioned senders",
    "cancel, refund or raise the max fee of transfers that have no human quorum of their own",
];
const COMPLIANCE_POWERS: &[&str] = &[
    "stand in for observers, by confirming deposits and the outcomes of transfers",
    "clear screening checks, hold deposits and choose where they are paid",
    "set clients' status, admit counterparties and accept older or shorter sanctions lists",
];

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
