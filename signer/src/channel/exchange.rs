//! The ephemeral Diffie-Hellman key exchange in round 1 of every DKG, refresh and reshare.
//!
//! A refresh's private messages contain the difference between a participant's old and new share.
//! If a key on its disk decrypted them, an attacker could turn the new share back into the old one,
//! and combine that with a share that was stolen earlier. So each participant generates two
//! independent keys:
//!
//! - The *ceremony key* encrypts this ceremony's messages. It is never stored.
//! - The *epoch key* encrypts the messages of signing sessions with the new shares. It is stored
//!   and destroyed with the share, which saves every session a round.
//!
//! The log authenticates the public keys: it accepts only broadcasts that the participant's
//! identity key has signed for this log, key, epoch and round.

use strongroom_secrets::Secret;

use super::{ChannelKey, ChannelPublicKey};
use crate::threshold::{ByParticipant, RoundError};

const KEY_BYTES: usize = 32;

/// A participant's fresh keys, while it waits for those of the others.
pub struct KeyExchange {
    ceremony: ChannelKey,
    epoch: ChannelKey,
}

/// The result of a [`KeyExchange`].
pub struct CeremonyChannels {
    /// For the rest of the ceremony. Must be dropped when it ends.
    pub ceremony: Channels,
    /// For signing sessions with the new shares.
    pub epoch: Channels,
}

/// The keys with which one participant exchanges private messages with the others.
pub struct Channels {
    /// This participant's secret key.
    pub own: ChannelKey,
    /// The public keys of the other participants.
    pub peers: ByParticipant<ChannelPublicKey>,
}

impl KeyExchange {
    /// Generates both keys.
    pub fn generate() -> Self {
        Self { ceremony: ChannelKey::generate(), epoch: ChannelKey::generate() }
    }

    /// Returns the round 1 broadcast: public ceremony key ‖ public epoch key.
    pub fn broadcast(&self) -> Vec<u8> {
        [self.ceremony.public().to_bytes(), self.epoch.public().to_bytes()].concat()
    }

    /// Completes the exchange with the broadcasts of all participants, including `own_id`.
    pub fn finish(
        self,
        own_id: u16,
        broadcasts: &ByParticipant<Vec<u8>>,
    ) -> Result<CeremonyChannels, RoundError> {
        if broadcasts.get(&own_id) != Some(&self.broadcast()) {
            return Err(RoundError::OwnMessageAltered);
        }
        let mut ceremony = Channels { own: self.ceremony, peers: ByParticipant::new() };
        let mut epoch = Channels { own: self.epoch, peers: ByParticipant::new() };
        for (&sender, bytes) in broadcasts.iter().filter(|(sender, _)| **sender != own_id) {
            let malformed = || RoundError::Malformed(sender);
            let parse = |key| ChannelPublicKey::from_bytes(key).map_err(|_invalid| malformed());
            let (first, second) = bytes.split_at_checked(KEY_BYTES).ok_or_else(malformed)?;
            ceremony.peers.insert(sender, parse(first)?);
            epoch.peers.insert(sender, parse(second)?);
        }
        Ok(CeremonyChannels { ceremony, epoch })
    }
}

impl Channels {
    /// Encodes the keys for storage: secret key ‖ (participant number ‖ public key)* ‖ 0. Numbers
    /// are big-endian u16, and no participant has number 0.
    pub(crate) fn encode(&self) -> Secret {
        let mut peers = Vec::new();
        for (number, key) in &self.peers {
            peers.extend(number.to_be_bytes());
            peers.extend(key.to_bytes());
        }
        Secret::new([self.own.to_secret().expose(), &peers, &[0, 0]].concat())
    }

    /// Decodes the output of [`Self::encode`], and returns the bytes that follow it.
    pub(crate) fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let (own, mut rest) = bytes.split_at_checked(KEY_BYTES)?;
        let own = ChannelKey::from_bytes(own).ok()?;
        let mut peers = ByParticipant::new();
        loop {
            let number = u16::from_be_bytes(*rest.split_off(..2)?.first_chunk()?);
            if number == 0 {
                return Some((Self { own, peers }, rest));
            }
            peers.insert(number, ChannelPublicKey::from_bytes(rest.split_off(..KEY_BYTES)?).ok()?);
        }
    }
}
