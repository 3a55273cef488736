//! The two-round FROST signing protocol (RFC 9591), started through `KeyShare::start_signing`.
//!
//! A session can sign several payloads. In round 1, each signer broadcasts a commitment to one
//! nonce pair per payload. In round 2, it returns its partial signatures for the server to combine.

use std::collections::BTreeSet;

use frost_core::{SigningPackage, keys::KeyPackage, round1, round2};
use rand::rngs::OsRng;
use strongroom_chains::threshold::frost::{encode_list, participants, signing_packages};
use strongroom_eventlog::Digest;
use zeroize::Zeroizing;

use super::{FrostShare, Suite, corrupt};
use crate::threshold::{
    ByParticipant, ExpectedSenders, KeyShare as _, Round, RoundError, RoundInput, RoundOutcome,
    RoundOutput, SigningPayload, SigningSession,
};

/// A session that has sent its round 1 commitments and is waiting for those of all signers.
pub(super) struct Signing<C: Suite> {
    own_id: u16,
    signers: BTreeSet<u16>,
    /// This signer's broadcast, which the server must relay back unchanged.
    own_commitments: Vec<u8>,
    payloads: Vec<SigningPayload>,
    /// One per payload. Never cloned or persisted, because reusing a nonce reveals the key share.
    secrets: Vec<PayloadSecrets<C>>,
    /// Whether to verify each partial signature before returning it.
    verifies_own_part: bool,
}

/// The secrets with which this signer signs one payload.
struct PayloadSecrets<C: Suite> {
    key_package: KeyPackage<C>,
    nonces: round1::SigningNonces<C>,
    /// The result of [`checksum`] in round 1.
    checksum: Digest,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    PayloadSecrets<super::Taproot>: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Hashes a payload's secrets to detect memory corruption. A partial signature made after a bit
/// flip would leak the value of that bit, so it must not be sent.
fn checksum<C: Suite>(key_package: &KeyPackage<C>, nonces: &round1::SigningNonces<C>) -> Digest {
    let scalars = Zeroizing::new([
        key_package.signing_share().serialize(),
        nonces.hiding().serialize(),
        nonces.binding().serialize(),
    ]);
    Digest::sha256(&Zeroizing::new(scalars.concat()))
}

impl<C: Suite> PayloadSecrets<C> {
    /// Consumes the nonces to produce a partial signature, and verifies it if `verifies` is set.
    fn sign(self, package: &SigningPackage<C>, verifies: bool) -> Result<Vec<u8>, RoundError> {
        let partial_signature = round2::sign(package, &self.nonces, &self.key_package)?;
        if checksum(&self.key_package, &self.nonces) != self.checksum {
            return Err(corrupt("its secrets have changed in memory"));
        }
        // An invalid signature from faulty hardware would look like cheating, so withhold it.
        if verifies {
            frost_core::verify_signature_share(
                *self.key_package.identifier(),
                self.key_package.verifying_share(),
                &partial_signature,
                package,
                self.key_package.verifying_key(),
            )
            .map_err(|_invalid| corrupt("its partial signature is invalid"))?;
        }
        Ok(partial_signature.serialize())
    }
}

impl<C: Suite> Signing<C> {
    /// Validates the session, generates the nonces, and returns round 1 with their commitments.
    pub(super) fn start(
        share: &FrostShare<C>,
        session: &SigningSession,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        let threshold = *share.key_package.min_signers();
        session.check(share.participant(), threshold, &participants(&share.public))?;
        let mut secrets = Vec::new();
        let mut commitments = Vec::new();
        for payload in &session.payloads {
            let key_package = share.child_key_package(payload.path)?;
            let (nonces, commitment) = round1::commit(key_package.signing_share(), &mut OsRng);
            commitments.push(commitment.serialize().map_err(corrupt)?);
            let checksum = checksum(&key_package, &nonces);
            secrets.push(PayloadSecrets { key_package, nonces, checksum });
        }
        let broadcast = encode_list(&commitments);
        let round = Self {
            own_id: share.participant(),
            signers: session.signers.clone(),
            own_commitments: broadcast.clone(),
            payloads: session.payloads.clone(),
            secrets,
            verifies_own_part: session.verifies_own_part,
        };
        let output = RoundOutput { broadcast, private_messages: ByParticipant::new() };
        Ok((Box::new(round), output))
    }
}

impl<C: Suite> Round for Signing<C> {
    fn expected_senders(&self) -> ExpectedSenders {
        ExpectedSenders { broadcasts: self.signers.clone(), private_messages: BTreeSet::new() }
    }

    fn finish(self: Box<Self>, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError> {
        self.expected_senders().check(received)?;
        if received.broadcasts.get(&self.own_id) != Some(&self.own_commitments) {
            return Err(RoundError::OwnMessageAltered);
        }
        let packages = signing_packages::<C>(received.broadcasts, &self.payloads)?;
        let mut partial_signatures = Vec::with_capacity(packages.len());
        for (secrets, package) in self.secrets.into_iter().zip(&packages) {
            partial_signatures.push(secrets.sign(package, self.verifies_own_part)?);
        }
        Ok(RoundOutcome::PartialSignatures(encode_list(&partial_signatures)))
    }
}

#[cfg(test)]
mod tests {
    use frost_core::keys::{IdentifierList, SigningShare, generate_with_dealer};
    use strongroom_chains::threshold::frost::{Taproot, identifier};

    use super::*;

    /// Returns participant 1's secrets, and a signing package with both participants' commitments.
    fn after_round_1() -> (PayloadSecrets<Taproot>, SigningPackage<Taproot>) {
        let (shares, _) =
            generate_with_dealer::<Taproot, _>(2, 2, IdentifierList::Default, &mut OsRng).unwrap();
        let [own, other] = [1, 2].map(|participant| {
            let key_package =
                KeyPackage::try_from(shares[&identifier(participant).unwrap()].clone()).unwrap();
            let (nonces, _) = round1::commit(key_package.signing_share(), &mut OsRng);
            PayloadSecrets { checksum: checksum(&key_package, &nonces), key_package, nonces }
        });
        let commitments = [&own, &other]
            .map(|secrets| (*secrets.key_package.identifier(), *secrets.nonces.commitments()));
        (own, SigningPackage::new(commitments.into(), &[7; 32]))
    }

    fn flip_a_bit(secrets: &mut PayloadSecrets<Taproot>) {
        let own = &secrets.key_package;
        let mut bytes = own.signing_share().serialize();
        bytes[31] ^= 1;
        let share = SigningShare::deserialize(&bytes).unwrap();
        secrets.key_package = KeyPackage::new(
            *own.identifier(),
            share,
            *own.verifying_share(),
            *own.verifying_key(),
            2,
        );
    }

    #[test]
    fn intact_secrets_sign_with_and_without_verifying() {
        for verifies in [false, true] {
            let (secrets, package) = after_round_1();
            secrets.sign(&package, verifies).unwrap();
        }
    }

    #[test]
    fn secrets_that_changed_between_the_rounds_sign_nothing() {
        let (mut secrets, package) = after_round_1();
        flip_a_bit(&mut secrets);
        assert!(matches!(secrets.sign(&package, false), Err(RoundError::Corrupt(_))));
    }

    #[test]
    fn a_signer_that_verifies_finds_its_own_miscalculation() {
        let (mut secrets, package) = after_round_1();
        flip_a_bit(&mut secrets);
        secrets.checksum = checksum(&secrets.key_package, &secrets.nonces);
        assert!(matches!(secrets.sign(&package, true), Err(RoundError::Corrupt(_))));
    }
}
