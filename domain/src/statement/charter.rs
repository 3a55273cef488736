//! People, governance and witnesses in words.

use super::approval::duration;
use crate::{
    Digest,
    approval_key::ApprovalKey,
    charter::{CharterInForce, Cosignatures, Enrolment, Governance, Person, WitnessAlgorithm},
    policy::Requirement,
    signer::Running,
};
use std::fmt::Write as _;

pub(crate) fn describe_person(person: &Person) -> String {
    let Person { id, roles, groups, approval_keys, invitation, program } = person;
    let mut text = format!("person {id}\n");
    if *program {
        text.push_str("  a program, which decides only about transfers\n");
    }
    for role in roles {
        let _ = writeln!(text, "  role {}", role.name());
    }
    for group in groups {
        let _ = writeln!(text, "  in group {group}");
    }
    for key in approval_keys {
        text.push_str(&describe_key(key));
    }
    if let Some(invitation) = invitation {
        let _ = writeln!(text, "  may sign in first with the invitation of SHA-256 {invitation}");
    }
    text
}

pub(crate) fn describe_key(key: &ApprovalKey) -> String {
    let kind = key.kind();
    let public = key.public();
    match key {
        ApprovalKey::Ed25519 { .. } | ApprovalKey::P256 { .. } => {
            format!("  approves with {kind} {public}\n")
        }
        ApprovalKey::WebAuthn { credential, rp_id, origin, .. } => format!(
            "  approves with {kind} {public}\n    credential {credential}\n    \
             on pages of {origin} for {rp_id}\n"
        ),
    }
}

pub(crate) fn describe_running(running: &Running) -> String {
    let Running { program, hsm } = running;
    let hsm = hsm.as_ref().map_or_else(String::new, |hsm| format!(", with the HSM {hsm}"));
    format!("SHA-256 {program}{hsm}")
}

pub(crate) fn governance(governance: &Governance) -> String {
    let mut text = String::new();
    for (what, list) in [
        ("another policy", &governance.policy),
        ("people, machines, signers, witnesses and this", &governance.people),
        ("key ceremonies", &governance.keys),
        ("letting go on what was stopped", &governance.release),
    ] {
        let _ = writeln!(text, "  {what} needs {}", requirements(list));
    }
    if !governance.compliance.is_empty() {
        let needs = requirements(&governance.compliance);
        let _ = writeln!(text, "  clearing what compliance checks leave open needs {needs}");
    }
    let _ = writeln!(text, "  another policy waits {}", duration(governance.policy_delay_s));
    text
}

pub(crate) fn witnesses(charter: &CharterInForce) -> String {
    let has_offline = charter.signers.values().any(Enrolment::is_offline);
    let connected = if has_offline { "connected " } else { "" };
    let mut text = format!("  every {connected}signer\n");
    for witness in &charter.witnessing.outside {
        let name = &witness.name;
        let _ = match witness.algorithm {
            WitnessAlgorithm::Ed25519 => {
                writeln!(text, "  outside witness {name} with ed25519 {}", witness.key)
            }
            WitnessAlgorithm::MlDsa44 => {
                let key = Digest::of(witness.key.as_slice());
                writeln!(text, "  outside witness {name} with ml-dsa-44 SHA-256 {key}")
            }
        };
    }
    text.push_str(&cosignatures(charter));
    let _ = writeln!(text, "  cosignatures count for {}", duration(charter.witnessing.max_age_s));
    text
}

/// States how many cosignatures a key needs, for every threshold that the signers could meet.
pub(crate) fn cosignatures(charter: &CharterInForce) -> String {
    let mut text = String::new();
    for Cosignatures { threshold, needed, spare } in charter.cosignatures_by_threshold() {
        let witnesses = charter.witnesses();
        let _ = writeln!(
            text,
            "  keys with threshold {threshold}: {needed} of {witnesses} must cosign, {spare} may be missing"
        );
    }
    text
}

/// Such as `2 of treasury and 1 of compliance`.
fn requirements(list: &[Requirement]) -> String {
    let parts: Vec<_> = list.iter().map(ToString::to_string).collect();
    if parts.is_empty() { "nobody".to_owned() } else { parts.join(" and ") }
}
