//! Tests of the coldest tier (hot, warm or cold) that a key's participants permit, and of the
//! witness overlap that a key requires.
//!
//! A *blind* participant is a cosigner that doesn't read the log, such as a hardware wallet.
//! *Witnesses* cosign checkpoints of the event log, so that it can't be forked. The *overlap* is
//! the number of witnesses that any two accepted checkpoints must have in common.

use super::*;

/// A key with threshold `needed`, whose connected signers all hold a hot wallet's key too.
fn counts(needed: usize, connected: usize, blind: usize, offline: usize) -> ParticipantCounts {
    let all = connected + blind + offline;
    ParticipantCounts { needed, all, connected, blind, also_hot: connected }
}

#[test]
fn a_wallet_is_cold_if_no_connected_or_blind_devices_can_sign() {
    // The arguments are the threshold, then the connected, blind and air-gapped participants.
    for (counts, tier) in [
        (counts(2, 3, 0, 0), Tier::Hot),
        (counts(2, 1, 0, 2), Tier::Cold),
        (counts(2, 2, 0, 1), Tier::Hot),
        (counts(3, 1, 1, 3), Tier::Cold),
        (counts(3, 2, 2, 1), Tier::Warm),
        (counts(3, 2, 2, 0), Tier::Warm),
        (counts(2, 1, 1, 1), Tier::Warm),
        (counts(2, 0, 2, 1), Tier::Hot),
        (counts(1, 0, 0, 1), Tier::Cold),
        (counts(1, 1, 0, 0), Tier::Hot),
        (ParticipantCounts { also_hot: 1, ..counts(2, 3, 0, 0) }, Tier::Warm),
        (ParticipantCounts { also_hot: 1, ..counts(2, 2, 2, 0) }, Tier::Hot),
    ] {
        assert_eq!(counts.coldest(), tier, "{counts:?}");
        for claimed in Tier::ALL {
            assert_eq!(counts.check(claimed).is_ok(), claimed <= tier, "{counts:?} as {claimed:?}");
        }
    }
}

#[test]
fn a_refusal_reports_the_participant_counts() {
    let refused = counts(2, 2, 0, 1).check(Tier::Cold).unwrap_err();
    assert_eq!(refused.code, ErrorCode::WalletTier);
    assert_eq!(refused.reason, reasons::tier_too_many_connected_signers(2, 3, 2));
}

/// Forking the log to get a transfer paid twice must take at least as many malicious parties as the
/// signing threshold. Connected signers are both witnesses and participants, so the attacker can
/// use them in both roles.
#[test]
fn paying_twice_takes_as_many_malicious_parties_as_signatures() {
    for all in 1..=7 {
        for needed in 1..=all {
            for connected in 0..all {
                let counts = counts(needed, connected, 0, all - connected);
                for witnesses in connected..=connected + 4 {
                    let overlap = counts.overlap(witnesses);
                    // An honest participant signs on only one fork, so signing on both takes this
                    // many malicious ones.
                    let participants = (2 * needed).saturating_sub(all);
                    let counted_twice = connected.min(participants).min(overlap);
                    let malicious = overlap + participants - counted_twice;
                    assert!(malicious >= needed, "{counts:?}");
                }
            }
        }
    }
}
