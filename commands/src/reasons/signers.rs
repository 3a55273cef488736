//! Messages for users (see `reasons/mod.rs`) that say why a job waits for signers or cosigners, and
//! alerts about their health.

use std::time::Duration;
use strongroom_domain::{Reason, SignerId, Timestamp, policy::Label};

strongroom_domain::define_reasons! {
    awaiting_offline_session(signers: Vec<SignerId>, cause: Reason) =
        "{cause}",
        next "Hold an offline signing session with {signers}, starting with \
         `strongroom signer airgap export --out DIRECTORY` (docs/wallets/offline-session.md)";
    signer_withholds_entries(after: u64) =
        "the signer didn't return the entries after {after}";
    build_report_not_sent() =
        "the signer sent none";
    build_report_missing(cause: Reason) =
        "the signer's build report isn't in the log: {cause}",
        next "Check the signer's clock and process log (docs/operate/hardening.md)";
    admitted_build_needed(cause: Reason) =
        "{cause}",
        next "Install an admitted build, or propose to admit this one (docs/operate/hardening.md)";
    signer_too_old_for_protocol(signer: SignerId, version: u32) =
        "signer {signer} doesn't support protocol version {version}",
        next "Update it to release {version}.0 first";
    signer_protocol_version_unknown(signer: SignerId) =
        "signer {signer} hasn't reported which protocol versions it supports",
        next "Connect or quarantine it";
    journal_not_compacted(signer: SignerId) =
        "signer {signer} can't compact its journal, so each of its restarts will take longer",
        next "Check its disk and its process log, and then restart it";
    mnemonic_seal_changed(seal: &Label, previous: &Label) =
        "the seal on the signer's mnemonic has number {seal}, but had {previous} at the previous \
         offline session",
        next "Find out who opened it, and quarantine the signer if that was unauthorized \
         (docs/wallets/cold.md)";
    offline_session_overdue(last_session: Timestamp) =
        "no offline session has tested the signer's keys since {last_session}",
        next "Hold an offline signing session even if nothing needs signing, starting with \
         `strongroom signer airgap export --out DIRECTORY`, or retire the signer \
         (docs/wallets/offline-session.md)";
    signer_clock_behind(offset: Duration) =
        "the signer's clock is {offset} behind the server's",
        next "Correct whichever clock is wrong (docs/operate/troubleshooting.md)";
    server_clock_behind(offset: Duration) =
        "the server's clock is {offset} behind most signers' clocks",
        next "Correct the server's clock (docs/operate/troubleshooting.md)";
    signer_clock_ahead(offset: Duration) =
        "the signer's clock is {offset} ahead of the server's",
        next "Correct whichever clock is wrong (docs/operate/troubleshooting.md)";
    server_clock_ahead(offset: Duration) =
        "the server's clock is {offset} ahead of most signers' clocks",
        next "Correct the server's clock (docs/operate/troubleshooting.md)";
    proof_construction_failed() =
        "the proof can't be built or verified";
    proof_lacks_signers(threshold: usize, available: usize) =
        "{threshold} participants must sign the proof, but only {available} are reachable and run \
         an admitted build";
    no_signer_selected() =
        "no signer was selected to sign";
    signature_not_returned() =
        "no signature was returned";
    proof_needs_external_cosigners(cause: Reason) =
        "{cause}",
        next "Have these cosigners sign the proof, and import their signatures";
    awaiting_possession_proofs(cosigners: Vec<Reason>) =
        "waiting for proof of possession from {cosigners}";
    proof_signer_failed(progress: Reason, cause: Reason) =
        "{progress} ({cause})";
    proof_lacks_cosigners(threshold: u16, count: usize) =
        "{threshold} cosigners must sign, but only {count} did";
    external_cosigner(name: &Label) =
        "cosigner {name}";
    own_cosigner(signer: SignerId) =
        "signer {signer}";
    unnamed_cosigner(position: u16) =
        "the cosigner at position {position}";
    too_many_signers_quarantined(threshold: usize, trusted: usize) =
        "{threshold} of the key's participants must sign, but only {trusted} aren't quarantined",
        next "Propose to release signers, or to reshare the key";
    awaiting_attempt_signers(unavailable: Vec<Reason>) =
        "waiting for the attempt's signers ({unavailable})";
    signer_did_not_sign(signer: SignerId, cause: Reason) =
        "signer {signer} didn't sign: {cause}";
    spending_limit_reached(signer: SignerId, cause: Reason) =
        "signer {signer} refused to sign: {cause}",
        next "Check that the last day's transfers are legitimate, and halt the signers if they \
         aren't. Otherwise wait, or have the signer's operator raise its spending limits \
         (docs/wallets/spending-limits.md)";
    cancellation_unsignable(cause: Reason) =
        "{cause}",
        next "Propose to cancel the transfer again";
    replacement_unsignable(cause: Reason) =
        "{cause}",
        next "Find out why the signers refuse this attempt";
    awaiting_abstentions(signers: Vec<SignerId>, until: Timestamp, cause: Reason) =
        "{cause}; the transfer will be canceled on chain at {until}, or when a security officer \
         quarantines the following signers, unless they abstain first: {signers}";
    psbt_needs_multisig_wallet() =
        "the transfer has no PSBT, because its wallet isn't a multisig wallet";
    signer_position_invalid(signer: SignerId) =
        "signer {signer} has an invalid position in the descriptor";
    awaiting_external_cosigners(cause: Reason) =
        "{cause}",
        next "Export the PSBT, have a cosigner sign it, and import it";
    multisig_unsignable(cause: Reason) =
        "{cause}",
        next "Propose to cancel the transfer";
    external_broadcast_invalid(attempt: u32) =
        "attempt {attempt} was broadcast outside Strongroom, but the node's copy fails \
         verification";
}
