//! Tests the authenticated encryption (*sealing*) of private messages between signers. A message
//! must decrypt only for its receiver, from its sender, and in its original context: protocol,
//! session, round and direction.

use strongroom_secrets::Secret;
use uuid::Uuid;

use super::{ChannelKey, ChannelPublicKey, KeyExchange, MessageContext, MessageError, NONCE_BYTES};
use crate::threshold::RoundError;

fn context() -> MessageContext<'static> {
    MessageContext {
        protocol: "dkg",
        session: Uuid::from_u128(1),
        round: 2,
        sender: Uuid::from_u128(10),
        receiver: Uuid::from_u128(11),
    }
}

fn secret() -> Secret {
    Secret::new(b"a dealt share".to_vec())
}

#[test]
fn a_message_opens_for_its_receiver() {
    let alice = ChannelKey::generate();
    let bob = ChannelKey::generate();
    let sealed = alice.seal(&bob.public(), &context(), &secret()).unwrap();
    assert!(!sealed.windows(5).any(|window| window == b"dealt"));
    assert!(bob.open(&alice.public(), &context(), &sealed).unwrap() == secret());
    let again = ChannelKey::from_bytes(bob.to_secret().expose()).unwrap();
    assert!(again.open(&alice.public(), &context(), &sealed).unwrap() == secret());
}

/// Both directions share one symmetric key, so per-sender counters would repeat nonces.
#[test]
fn no_nonce_is_used_twice_in_either_direction() {
    let alice = ChannelKey::generate();
    let bob = ChannelKey::generate();
    let mut nonces = std::collections::BTreeSet::new();
    for (sender, receiver) in [(&alice, &bob), (&bob, &alice), (&alice, &bob), (&bob, &alice)] {
        let sealed = sender.seal(&receiver.public(), &context(), &secret()).unwrap();
        assert!(nonces.insert(sealed[..NONCE_BYTES].to_vec()));
    }
}

#[test]
fn a_message_with_another_context_is_refused() {
    let alice = ChannelKey::generate();
    let bob = ChannelKey::generate();
    let sealed = alice.seal(&bob.public(), &context(), &secret()).unwrap();
    let others = [
        MessageContext { protocol: "refresh", ..context() },
        MessageContext { session: Uuid::from_u128(2), ..context() },
        MessageContext { round: 1, ..context() },
        MessageContext { sender: Uuid::from_u128(12), ..context() },
        MessageContext { receiver: Uuid::from_u128(12), ..context() },
    ];
    for other in others {
        assert_eq!(bob.open(&alice.public(), &other, &sealed).err(), Some(MessageError::Refused));
    }
}

#[test]
fn a_message_is_bound_to_its_sender_and_receiver() {
    let alice = ChannelKey::generate();
    let bob = ChannelKey::generate();
    let eve = ChannelKey::generate();
    let sealed = alice.seal(&bob.public(), &context(), &secret()).unwrap();
    assert!(eve.open(&alice.public(), &context(), &sealed).is_err());
    assert!(bob.open(&eve.public(), &context(), &sealed).is_err());
    // A reflection attack: both directions share one symmetric key, so only the context stops Alice
    // from accepting her own message as Bob's reply.
    let reply =
        MessageContext { sender: context().receiver, receiver: context().sender, ..context() };
    assert!(alice.open(&bob.public(), &reply, &sealed).is_err());
}

#[test]
fn a_changed_or_truncated_message_is_refused() {
    let alice = ChannelKey::generate();
    let bob = ChannelKey::generate();
    let sealed = alice.seal(&bob.public(), &context(), &secret()).unwrap();
    for place in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[place] ^= 1;
        assert!(bob.open(&alice.public(), &context(), &changed).is_err(), "byte {place}");
        assert!(bob.open(&alice.public(), &context(), &sealed[..place]).is_err(), "length {place}");
    }
}

/// A small-order public key would make the X25519 shared secret predictable.
#[test]
fn points_of_small_order_are_refused_as_keys() {
    // The points of order 1, 2 and 4 in Montgomery form, and p itself (RFC 7748, section 6.1).
    let mut one = [0; 32];
    one[0] = 1;
    let mut minus_one = [0xff; 32];
    (minus_one[0], minus_one[31]) = (0xec, 0x7f);
    let mut p = minus_one;
    p[0] = 0xed;
    // One of the two points of order 8.
    let eight = hex::decode("e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800");
    for bytes in [vec![0; 32], one.to_vec(), minus_one.to_vec(), p.to_vec(), eight.unwrap()] {
        assert_eq!(ChannelPublicKey::from_bytes(&bytes), Err(MessageError::PublicKey));
    }
    assert_eq!(ChannelPublicKey::from_bytes(&[9; 31]), Err(MessageError::PublicKey));
    for _ in 0..20 {
        let public = ChannelKey::generate().public();
        assert_eq!(ChannelPublicKey::from_bytes(&public.to_bytes()).as_ref(), Ok(&public));
    }
}

#[test]
fn a_key_exchange_identifies_the_sender_of_an_invalid_key() {
    let valid = KeyExchange::generate().broadcast();
    let key = &valid[..32];
    for invalid in [
        Vec::new(),
        key.to_vec(),
        [key, &[0; 32]].concat(),
        [&[0; 32], key].concat(),
        key.repeat(3),
    ] {
        let exchange = KeyExchange::generate();
        let broadcasts = [(1, exchange.broadcast()), (2, valid.clone()), (3, invalid)].into();
        assert_eq!(exchange.finish(1, &broadcasts).err(), Some(RoundError::Malformed(3)));
    }
}
