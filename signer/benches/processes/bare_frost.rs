//! Baseline for the FROST benchmarks: runs the `frost-secp256k1-tr` library directly, with all
//! parties on one thread and no message encoding.

use std::collections::BTreeMap;

use frost_secp256k1_tr::{
    self as frost, Identifier, SigningPackage,
    keys::{KeyPackage, PublicKeyPackage, dkg, refresh},
    round1::{SigningCommitments, SigningNonces},
};
use rand::rngs::OsRng;

/// All parties of a key, with their shares.
pub(crate) struct Parties {
    packages: BTreeMap<Identifier, KeyPackage>,
    public: PublicKeyPackage,
    threshold: u16,
}

fn identifiers(participants: u16) -> Vec<Identifier> {
    (1..=participants).map(|participant| Identifier::try_from(participant).unwrap()).collect()
}

/// Returns the broadcasts of all parties except `me`.
fn others<T: Clone>(sent: &BTreeMap<Identifier, T>, me: Identifier) -> BTreeMap<Identifier, T> {
    sent.iter().filter(|(id, _)| **id != me).map(|(id, package)| (*id, package.clone())).collect()
}

/// Returns the private packages addressed to `me`, by sender. `dealt` is by sender, then receiver.
fn addressed_to<T: Clone>(
    dealt: &BTreeMap<Identifier, BTreeMap<Identifier, T>>,
    me: Identifier,
) -> BTreeMap<Identifier, T> {
    dealt.iter().filter_map(|(from, packages)| Some((*from, packages.get(&me)?.clone()))).collect()
}

impl Parties {
    /// Runs the DKG among all parties.
    pub(crate) fn make(threshold: u16, participants: u16) -> Self {
        let mut first = BTreeMap::new();
        let mut broadcasts = BTreeMap::new();
        for id in identifiers(participants) {
            let (secret, package) = dkg::part1(id, participants, threshold, OsRng).unwrap();
            first.insert(id, secret);
            broadcasts.insert(id, package);
        }
        let mut second = BTreeMap::new();
        let mut dealt = BTreeMap::new();
        for (id, secret) in first {
            let (secret, packages) = dkg::part2(secret, &others(&broadcasts, id)).unwrap();
            second.insert(id, secret);
            dealt.insert(id, packages);
        }
        let mut packages = BTreeMap::new();
        let mut public = None;
        for (id, secret) in &second {
            let made =
                dkg::part3(secret, &others(&broadcasts, *id), &addressed_to(&dealt, *id)).unwrap();
            packages.insert(*id, made.0);
            public = Some(made.1);
        }
        Self { packages, public: public.unwrap(), threshold }
    }

    /// Refreshes all parties' shares.
    pub(crate) fn refresh(&self) -> Self {
        let participants = u16::try_from(self.packages.len()).unwrap();
        let mut first = BTreeMap::new();
        let mut broadcasts = BTreeMap::new();
        for id in identifiers(participants) {
            let begun =
                refresh::refresh_dkg_part1(id, participants, self.threshold, OsRng).unwrap();
            first.insert(id, begun.0);
            broadcasts.insert(id, begun.1);
        }
        let mut second = BTreeMap::new();
        let mut dealt = BTreeMap::new();
        for (id, secret) in first {
            let (secret, out) =
                refresh::refresh_dkg_part2(secret, &others(&broadcasts, id)).unwrap();
            second.insert(id, secret);
            dealt.insert(id, out);
        }
        let mut packages = BTreeMap::new();
        let mut public = None;
        for (id, secret) in &second {
            let broadcasts = others(&broadcasts, *id);
            let dealt = addressed_to(&dealt, *id);
            let old = self.public.clone();
            let own = self.packages[id].clone();
            let made = refresh::refresh_dkg_shares(secret, &broadcasts, &dealt, old, own).unwrap();
            packages.insert(*id, made.0);
            public = Some(made.1);
        }
        Self { packages, public: public.unwrap(), threshold: self.threshold }
    }

    fn commit(&self, id: Identifier) -> (SigningNonces, SigningCommitments) {
        frost::round1::commit(self.packages[&id].signing_share(), &mut OsRng)
    }

    /// Signs with the first `threshold` parties.
    pub(crate) fn sign(&self, message: &[u8; 32]) {
        let mut nonces = BTreeMap::new();
        let mut commitments = BTreeMap::new();
        for id in identifiers(self.threshold) {
            let drawn = self.commit(id);
            nonces.insert(id, drawn.0);
            commitments.insert(id, drawn.1);
        }
        let signing = SigningPackage::new(commitments, message);
        let mut shares = BTreeMap::new();
        for (id, nonces) in &nonces {
            let package = &self.packages[id];
            let share = frost::round2::sign_with_tweak(&signing, nonces, package, None);
            shares.insert(*id, share.unwrap());
        }
        frost::aggregate_with_tweak(&signing, &shares, &self.public, None).unwrap();
    }

    /// Precomputes the commitments of all signing parties but the first, for [`Self::sign_alone`].
    pub(crate) fn others_commitments(&self) -> BTreeMap<Identifier, SigningCommitments> {
        let ids = identifiers(self.threshold).into_iter().skip(1);
        ids.map(|id| (id, self.commit(id).1)).collect()
    }

    /// Does only the first party's work for one signature: its commitment and its signature share.
    pub(crate) fn sign_alone(
        &self,
        message: &[u8; 32],
        others: &BTreeMap<Identifier, SigningCommitments>,
    ) {
        let me = identifiers(1)[0];
        let (nonces, own) = self.commit(me);
        let mut commitments = others.clone();
        commitments.insert(me, own);
        let signing = SigningPackage::new(commitments, message);
        let package = &self.packages[&me];
        frost::round2::sign_with_tweak(&signing, &nonces, package, None).unwrap();
    }
}
