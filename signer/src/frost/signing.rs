//! A FROST signing session, which can sign several payloads. In round 1, each signer commits to a pair of nonces for
//! each payload. In round 2, it signs with them.

use std::collections::BTreeSet;

use frost_core::{keys::KeyPackage, round1, round2};
use rand::rngs::OsRng;
use strongroom_chains::threshold::frost::{encode_list, participants, signing_packages};

use super::{FrostShare, Suite, damaged};
use crate::threshold::{
    ByParticipant, ExpectedSenders, KeyShare as _, Output, Received, Round, RoundError,
    RoundOutcome, SigningPayload, SigningSession,
};

/// A session after round 1. It waits for the commitments of all signers.
pub(super) struct Signing<C: Suite> {
    own_id: u16,
    signers: BTreeSet<u16>,
    /// The broadcast of this signer. The server must return it unchanged.
    own_commitments: Vec<u8>,
    payloads: Vec<SigningPayload>,
    /// One for each payload. They can't be cloned and are never stored, because nonces that sign twice reveal the key
    /// share.
    secrets: Vec<PayloadSecrets<C>>,
}

/// The secrets with which this signer signs one payload.
struct PayloadSecrets<C: Suite> {
    key_package: KeyPackage<C>,
    nonces: round1::SigningNonces<C>,
}

impl<C: Suite> Signing<C> {
    pub(super) fn start(
        share: &FrostShare<C>,
        session: &SigningSession,
    ) -> Result<(Box<dyn Round>, Output), RoundError> {
        let threshold = *share.key_package.min_signers();
        session.check(share.participant(), threshold, &participants(&share.public))?;
        let mut secrets = Vec::new();
        let mut commitments = Vec::new();
        for payload in &session.payloads {
            let key_package = share.child_key_package(payload.path)?;
            let (nonces, commitment) = round1::commit(key_package.signing_share(), &mut OsRng);
            commitments.push(commitment.serialize().map_err(damaged)?);
            secrets.push(PayloadSecrets { key_package, nonces });
        }
        let broadcast = encode_list(&commitments);
        let round = Self {
            own_id: share.participant(),
            signers: session.signers.clone(),
            own_commitments: broadcast.clone(),
            payloads: session.payloads.clone(),
            secrets,
        };
        let output = Output { broadcast, private_messages: ByParticipant::new() };
        Ok((Box::new(round), output))
    }
}

impl<C: Suite> Round for Signing<C> {
    fn expected_senders(&self) -> ExpectedSenders {
        ExpectedSenders { broadcasts: self.signers.clone(), private_messages: BTreeSet::new() }
    }

    fn finish(self: Box<Self>, received: &Received<'_>) -> Result<RoundOutcome, RoundError> {
        self.expected_senders().check(received)?;
        if received.broadcasts.get(&self.own_id) != Some(&self.own_commitments) {
            return Err(RoundError::OwnMessageAltered);
        }
        let packages = signing_packages::<C>(received.broadcasts, &self.payloads)?;
        let mut partial_signatures = Vec::with_capacity(packages.len());
        for (PayloadSecrets { key_package, nonces }, package) in
            self.secrets.into_iter().zip(&packages)
        {
            let partial_signature = round2::sign(package, &nonces, &key_package)?;
            // Others would mistake the invalid signature of a damaged key share for cheating, so it isn't sent.
            frost_core::verify_signature_share(
                *key_package.identifier(),
                key_package.verifying_share(),
                &partial_signature,
                package,
                key_package.verifying_key(),
            )
            .map_err(|_invalid| damaged("its partial signature is invalid"))?;
            partial_signatures.push(partial_signature.serialize());
        }
        Ok(RoundOutcome::PartialSignatures(encode_list(&partial_signatures)))
    }
}
