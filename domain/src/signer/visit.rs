//! A visit to an offline signer. Two custodians unlocked it, it did what its own copy of the log
//! asked of it, and they brought its answers to the server.

use super::Running;
use crate::{
    Bytes, Head, PersonId, SignerId, Timestamp,
    policy::Label,
    protocol::{Order, Reply},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How many custodians it takes to unlock an offline signer. One isn't enough, and three would be locked out more
/// often.
pub const CUSTODIANS: usize = 2;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Visited {
    pub signer: SignerId,
    /// The visit's number, counted from 1. If a visit's answers got lost, its number is missing.
    pub number: u32,
    /// The last entry that the signer had verified.
    pub head: Head,
    /// By the signer's clock, which the custodians confirmed.
    pub at: Timestamp,
    pub custodians: BTreeSet<PersonId>,
    /// The number on the sealed bag with the signer's seed words, as the custodians read it.
    pub seal: Label,
    /// What the signer ran at this visit.
    pub running: Running,
    /// What the signer did by itself, as if the server had ordered it.
    pub answers: Vec<(Order, Reply)>,
    /// Ed25519 of the signer's identity key over [`crate::statement::visit`].
    pub signature: Bytes,
}

impl Visited {
    /// Returns the signer's answer to an order. `None` if it has to be asked at its next visit.
    pub fn answer(&self, order: &Order) -> Option<&Reply> {
        self.answers.iter().find(|(answered, _)| is_same(answered, order)).map(|(_, reply)| reply)
    }
}

/// Whether both orders ask for the same. The server chooses a session and repeats broadcasts, which
/// change nothing in the rounds that an offline signer takes part in.
fn is_same(answered: &Order, order: &Order) -> bool {
    match (answered, order) {
        (
            Order::Step { work: before, round: earlier, .. },
            Order::Step { work: now, round: later, .. },
        ) => before == now && earlier == later,
        (answered, order) => answered == order,
    }
}
