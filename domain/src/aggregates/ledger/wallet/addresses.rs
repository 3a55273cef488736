//! A wallet's derived addresses, indexed by address and by derivation path.
//!
//! A wallet can have a million addresses, so no lookup may scan them all.

use super::DerivedAddress;
use crate::aggregates::packed;
use serde::{Deserialize, Deserializer, Serialize};
use std::{collections::BTreeMap, ops::Deref};
use strongroom_primitives::{Address, AddressPath, Branch};

/// The addresses of one wallet. Dereferences to a map from each address to its derivation.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize)]
#[serde(transparent)]
pub struct Addresses {
    by_text: BTreeMap<Address, DerivedAddress>,
    /// The reverse index, rebuilt on deserialization.
    #[serde(skip)]
    by_path: BTreeMap<AddressPath, Address>,
}

impl Addresses {
    /// Adds an address, and returns its previous derivation if it was already present.
    pub fn insert(&mut self, address: Address, derived: DerivedAddress) -> Option<DerivedAddress> {
        self.by_path.insert(derived.path, address.clone());
        self.by_text.insert(address, derived)
    }

    /// Returns the address derived at `path`, if there is one.
    pub fn at(&self, path: AddressPath) -> Option<&Address> {
        self.by_path.get(&path)
    }

    /// Returns the deposit addresses with their indexes, in ascending order starting at `index`.
    pub fn deposits_from(&self, index: u32) -> impl Iterator<Item = (u32, &Address)> {
        let range = AddressPath::deposit(index)..=AddressPath::deposit(u32::MAX);
        self.by_path.range(range).map(|(path, address)| (path.index, address))
    }

    /// Returns the change addresses.
    pub fn change(&self) -> impl Iterator<Item = &Address> {
        let at = |index| AddressPath { branch: Branch::Change, index };
        self.by_path.range(at(0)..=at(u32::MAX)).map(|(_, address)| address)
    }

    /// Returns the index of the next address to derive on `branch`.
    pub(crate) fn next_index(&self, branch: Branch) -> u32 {
        let at = |index| AddressPath { branch, index };
        let last = self.by_path.range(at(0)..=at(u32::MAX)).next_back();
        last.map_or(0, |(path, _)| path.index.saturating_add(1))
    }
}

impl Deref for Addresses {
    type Target = BTreeMap<Address, DerivedAddress>;

    fn deref(&self) -> &Self::Target {
        &self.by_text
    }
}

impl FromIterator<(Address, DerivedAddress)> for Addresses {
    fn from_iter<I: IntoIterator<Item = (Address, DerivedAddress)>>(derived_addresses: I) -> Self {
        let mut addresses = Self::default();
        for (address, derived) in derived_addresses {
            addresses.insert(address, derived);
        }
        addresses
    }
}

impl<'de> Deserialize<'de> for Addresses {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let by_text: BTreeMap<Address, DerivedAddress> = packed(deserializer)?;
        let by_path = by_text.iter().map(|(address, derived)| (derived.path, address.clone()));
        Ok(Self { by_path: by_path.collect(), by_text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_found_by_path_and_each_branch_counts_its_own() {
        let at = |branch, index| AddressPath { branch, index };
        let paths = [at(Branch::Deposit, 0), at(Branch::Change, 0), at(Branch::Deposit, 1)];
        let text = |path: AddressPath| format!("a{}b{}", path.branch.number(), path.index);
        let derived = |path| DerivedAddress { path, account: None };
        let derived_addresses = paths.map(|path| (text(path).parse().unwrap(), derived(path)));
        let addresses: Addresses = derived_addresses.into_iter().collect();
        for path in paths {
            assert_eq!(addresses.at(path).unwrap().as_str(), text(path));
        }
        assert_eq!(addresses.at(at(Branch::Change, 1)), None);
        assert_eq!(addresses.deposits_from(1).map(|(index, _)| index).collect::<Vec<_>>(), [1]);
        let next = [Branch::Deposit, Branch::Change].map(|branch| addresses.next_index(branch));
        assert_eq!(next, [2, 1]);
    }
}
