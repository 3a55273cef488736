//! What approvers sign to found a log, or to let it go on from an earlier entry.

use super::{
    charter::{describe_person, governance, witnesses},
    policy,
};
use crate::{
    Digest, PersonId,
    charter::{CharterInForce, CharterText, Enrolment, Link, Resumption},
};
use std::fmt::Write as _;

pub fn founding(charter: &CharterText) -> String {
    let mut text = format!(
        "Strongroom founding statement, version 1\n\n\
         I agree to found the log {} ({}) under the rules of edition {}, with keys\n  ed25519 {}\n  ml-dsa-44 SHA-256 {}\n\n",
        charter.log,
        charter.name,
        charter.edition,
        charter.log_key,
        Digest::of(charter.log_key_ml_dsa_44.as_slice())
    );
    for person in &charter.people {
        text.push_str(&describe_person(person));
    }
    signers(&mut text, &charter.signers);
    let _ = write!(text, "who cosigns the log:\n{}", witnesses(&CharterInForce::from(charter)));
    let _ = write!(text, "who must agree:\n{}", governance(&charter.governance));
    let _ = write!(
        text,
        "policy with SHA-256 {}:\n{}",
        policy::hash(&charter.policy),
        policy::whole(&charter.policy)
    );
    text
}

fn signers(text: &mut String, signers: &[Enrolment]) {
    for signer in signers {
        let _ = writeln!(
            text,
            "signer {}\n  identity {}\n  sealing {}",
            signer.id, signer.identity_key, signer.sealing_key
        );
        if let Some(running) = &signer.running {
            let _ = writeln!(text, "  says it runs {}", super::charter::describe_running(running));
        }
        let _ = match &signer.link {
            Link::Connected { witness_key } => writeln!(text, "  witness {witness_key}"),
            Link::Offline => writeln!(text, "  offline"),
        };
        if let Some(label) = &signer.label {
            let _ = writeln!(text, "  known as {label}");
        }
    }
}

/// What each approver of the governance quorum signs, so that the log may go on from an earlier
/// entry.
pub fn resumption(resumption: &Resumption, approver: PersonId) -> String {
    let Resumption { log, number, abandoned, from } = resumption;
    format!(
        "Strongroom resumption statement, version 1\n\n\
         I, approver {approver},\nAGREE that this log goes on from an earlier entry, and that all \
         entries behind it are given up.\n\n\
         Log:          {log}\n\
         Resumption:   number {number}\n\
         Given up:     up to entry {} with hash {}\n\
         Goes on from: entry {} with hash {}\n",
        abandoned.position, abandoned.leaf, from.position, from.leaf,
    )
}
