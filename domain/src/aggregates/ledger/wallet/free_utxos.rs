//! A wallet's *free* UTXOs, those not reserved for a transfer, indexed by outpoint and by amount of
//! each asset.
//!
//! A wallet can have a million UTXOs, so planning a transfer must not scan, sort or sum them all.
//! Instead, `FreeUtxos::for_transfer` extracts a bounded set of candidates for coin selection.

use super::Utxo;
use crate::aggregates::{EventMismatch, transfers::transfer::TransferRequest};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
};
use strongroom_primitives::{Amount, Asset, OutPoint, Refusal, Txid};

/// A wallet's unreserved UTXOs. Dereferences to a map keyed by outpoint.
///
/// Snapshots store only the list of UTXOs; the indexes are rebuilt on deserialization.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct FreeUtxos {
    by_outpoint: BTreeMap<OutPoint, Utxo>,
    native: ByAmount,
    tokens: BTreeMap<Asset, ByAmount>,
}

/// The UTXOs that hold one asset, ordered by amount, with their total.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
struct ByAmount {
    sum: Amount,
    largest_first: BTreeSet<(Reverse<Amount>, OutPoint)>,
}

/// An upper bound on the inputs of a transaction: nodes relay at most 400,000 weight units, and an
/// input weighs at least 230.
const MAX_INPUTS: usize = 2_000;

/// The number of candidates offered beyond those needed, so that coin selection has a choice.
const EXTRA_UTXOS: usize = 100;

/// Returns the lowest index key with this amount, for use as a range bound.
fn first_with(amount: Amount) -> (Reverse<Amount>, OutPoint) {
    (Reverse(amount), OutPoint { txid: "".into(), vout: 0 })
}

impl ByAmount {
    /// Fails if the total would overflow.
    fn insert(&mut self, amount: Amount, outpoint: &OutPoint) -> Result<(), EventMismatch> {
        self.sum = self.sum.checked_add(amount).ok_or(EventMismatch)?;
        self.largest_first.insert((Reverse(amount), outpoint.clone()));
        Ok(())
    }

    fn remove(&mut self, amount: Amount, outpoint: &OutPoint) -> Result<(), EventMismatch> {
        self.sum = self.sum.checked_sub(amount).ok_or(EventMismatch)?;
        self.largest_first.remove(&(Reverse(amount), outpoint.clone()));
        Ok(())
    }
}

impl FreeUtxos {
    /// Bulk-builds the large indexes, which takes less memory than inserting UTXOs one at a time.
    /// Returns `None` if a total would overflow.
    fn from_list(utxos: Vec<Utxo>) -> Option<Self> {
        let sum = |sum: Amount, utxo: &Utxo| sum.checked_add(utxo.amount);
        let by_amount = |utxo: &Utxo| (Reverse(utxo.amount), utxo.outpoint.clone());
        let native = ByAmount {
            sum: utxos.iter().try_fold(Amount::ZERO, sum)?,
            largest_first: utxos.iter().map(by_amount).collect(),
        };
        let mut tokens: BTreeMap<Asset, ByAmount> = BTreeMap::new();
        for utxo in &utxos {
            for (asset, amount) in &utxo.tokens {
                tokens.entry(*asset).or_default().insert(*amount, &utxo.outpoint).ok()?;
            }
        }
        let by_outpoint = utxos.into_iter().map(|utxo| (utxo.outpoint.clone(), utxo)).collect();
        Some(Self { by_outpoint, native, tokens })
    }

    /// Returns the index for `asset`, or `None` for a token that no UTXO holds.
    fn by_amount(&self, asset: Asset) -> Option<&ByAmount> {
        if asset.is_native() { Some(&self.native) } else { self.tokens.get(&asset) }
    }

    /// Returns the total of `asset` across all free UTXOs.
    pub fn sum(&self, asset: Asset) -> Amount {
        self.by_amount(asset).map_or(Amount::ZERO, |utxos| utxos.sum)
    }

    /// Returns every token that at least one free UTXO holds.
    pub fn tokens(&self) -> impl Iterator<Item = Asset> {
        self.tokens.keys().copied()
    }

    /// Returns the UTXOs in descending order of their native amount.
    pub fn largest_first(&self) -> impl Iterator<Item = &Utxo> {
        self.utxos(self.native.largest_first.iter())
    }

    /// Returns the UTXOs whose native amount exceeds `amount`, smallest first.
    pub fn smallest_above(&self, amount: Amount) -> impl Iterator<Item = &Utxo> {
        self.utxos(self.native.largest_first.range(..first_with(amount)).rev())
    }

    fn utxos<'a>(
        &'a self,
        outpoints_by_amount: impl Iterator<Item = &'a (Reverse<Amount>, OutPoint)>,
    ) -> impl Iterator<Item = &'a Utxo> {
        outpoints_by_amount.filter_map(|(_, outpoint)| self.by_outpoint.get(outpoint))
    }

    /// Returns the candidates for a transfer's coin selection.
    ///
    /// - For each asset that the transfer spends: the largest UTXOs until it is covered, plus some
    ///   extras.
    /// - Some UTXOs that are no larger than the transfer's amount.
    /// - One output of each transaction in `needed`, which the transfer must spend
    ///   (`cancellation.rs` explains why).
    ///
    /// An automatic internal transfer, such as a consolidation, instead gets exactly the UTXOs in
    /// its request that are still free.
    pub(super) fn for_transfer(
        &self,
        request: &TransferRequest,
        needed: &BTreeSet<&Txid>,
    ) -> Result<Self, Refusal> {
        let mut chosen = Self::default();
        let mut choose = |utxo: &Utxo| {
            if !chosen.contains_key(&utxo.outpoint) {
                // This can't fail: the UTXO is new, and a subset's totals can't overflow.
                let _ = chosen.insert(utxo.clone());
            }
        };
        if let Some(internal) = request.kind.automatic() {
            let requested_utxos = internal.utxos.iter().filter_map(|outpoint| self.get(outpoint));
            requested_utxos.for_each(choose);
            return Ok(chosen);
        }
        let first_output_of = |id: &&Txid| {
            let output = |vout| OutPoint { txid: (*id).clone(), vout };
            self.range(output(0)..=output(u32::MAX)).map(|(_, utxo)| utxo).next()
        };
        needed.iter().filter_map(first_output_of).for_each(&mut choose);
        for (asset, max_amount) in request.intent.to_reserve()? {
            let Some(utxos) = self.by_amount(asset) else { continue };
            let mut sum = Amount::ZERO;
            let covering =
                utxos.largest_first.iter().take(MAX_INPUTS).take_while(|(Reverse(amount), _)| {
                    let is_needed = sum < max_amount;
                    sum = sum.saturating_add(*amount);
                    is_needed
                });
            let count = covering.count().saturating_add(EXTRA_UTXOS);
            self.utxos(utxos.largest_first.iter().take(count)).for_each(&mut choose);
        }
        if let Some(utxos) = self.by_amount(request.intent.asset) {
            let smaller = utxos.largest_first.range(first_with(request.intent.amount)..);
            self.utxos(smaller.take(EXTRA_UTXOS)).for_each(choose);
        }
        Ok(chosen)
    }

    /// Returns whether this UTXO can be added without overflowing any total.
    pub(super) fn has_room_for(&self, utxo: &Utxo) -> bool {
        let fits = |asset: &Asset, amount| self.sum(*asset).checked_add(amount).is_some();
        self.native.sum.checked_add(utxo.amount).is_some()
            && utxo.tokens.iter().all(|(asset, amount)| fits(asset, *amount))
    }

    /// Fails and changes nothing if the UTXO is already present or a total would overflow.
    pub(super) fn insert(&mut self, utxo: Utxo) -> Result<(), EventMismatch> {
        if self.by_outpoint.contains_key(&utxo.outpoint) || !self.has_room_for(&utxo) {
            return Err(EventMismatch);
        }
        self.native.insert(utxo.amount, &utxo.outpoint)?;
        for (asset, amount) in &utxo.tokens {
            self.tokens.entry(*asset).or_default().insert(*amount, &utxo.outpoint)?;
        }
        self.by_outpoint.insert(utxo.outpoint.clone(), utxo);
        Ok(())
    }

    /// Returns `None` if the UTXO is not present.
    pub(crate) fn remove(&mut self, outpoint: &OutPoint) -> Option<Utxo> {
        let utxo = self.by_outpoint.remove(outpoint)?;
        self.native.remove(utxo.amount, outpoint).ok()?;
        for (asset, amount) in &utxo.tokens {
            let utxos = self.tokens.get_mut(asset)?;
            utxos.remove(*amount, outpoint).ok()?;
            if utxos.largest_first.is_empty() {
                self.tokens.remove(asset);
            }
        }
        Some(utxo)
    }
}

impl Deref for FreeUtxos {
    type Target = BTreeMap<OutPoint, Utxo>;

    fn deref(&self) -> &Self::Target {
        &self.by_outpoint
    }
}

impl Serialize for FreeUtxos {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.by_outpoint.values())
    }
}

impl<'de> Deserialize<'de> for FreeUtxos {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let utxos = Vec::<Utxo>::deserialize(deserializer)?;
        Self::from_list(utxos)
            .ok_or_else(|| D::Error::custom("the total value of the UTXOs overflows 128 bits"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::aggregates::transfers::transfer::{TransferKind, TransferOrder};
    use crate::tests::builders::withdrawal_intent;
    use strongroom_primitives::{
        AccountId, AddressPath, AssetAmounts, ClientId, Network, Timestamp, TransferId, UserId,
        WalletId,
    };
    use uuid::Uuid;

    fn utxo(units: u128) -> Utxo {
        let outpoint = OutPoint { txid: format!("{units:064x}").into(), vout: 0 };
        Utxo::new(outpoint, Amount::new(units), AddressPath::OMNIBUS)
    }

    fn payment(units: u128) -> TransferRequest {
        let id = Uuid::from_u128(1);
        let intent = withdrawal_intent(
            TransferId(id),
            AccountId(id),
            WalletId(id),
            Network::LITECOIN_REGTEST.native_asset(),
            "somewhere".parse().unwrap(),
            units,
            10,
        );
        let (initiator, client) = (UserId(id), ClientId(id));
        let order = TransferOrder {
            initiator,
            is_signed: false,
            client,
            at: Timestamp::EPOCH,
            proposal: None,
        };
        TransferRequest::new(intent, TransferKind::Withdrawal(order))
    }

    #[test]
    fn a_payment_is_planned_with_few_utxos_of_a_wallet_with_many() {
        let mut free = FreeUtxos::default();
        for units in 1..=5_000 {
            free.insert(utxo(units)).unwrap();
        }
        let needed = utxo(7).outpoint.txid;
        let chosen = free.for_transfer(&payment(1_000), &[&needed].into()).unwrap();
        // The largest UTXO covers the transfer. Add 100 extras, 100 up to the transfer's amount,
        // and the required one.
        assert_eq!(chosen.len(), 202);
        for units in [5_000, 1_000, 7] {
            assert!(chosen.contains_key(&utxo(units).outpoint), "{units}");
        }
        let chosen = free.for_transfer(&payment(20_000_000), &BTreeSet::new()).unwrap();
        assert_eq!(chosen.len(), 2_100, "more than a transaction can spend");
    }

    #[test]
    fn a_token_payment_gets_utxos_for_the_token_and_for_the_fee() {
        let usdx: Asset = "cardano/usdx".parse().unwrap();
        let mut free = FreeUtxos::default();
        for units in 1..=5_000 {
            let tokens = [(usdx, Amount::new(units))].into_iter().filter(|_| units <= 300);
            let utxo = Utxo { tokens: tokens.collect::<AssetAmounts>(), ..utxo(units) };
            free.insert(utxo).unwrap();
        }
        let mut request = payment(500);
        request.intent.asset = usdx;
        let chosen = free.for_transfer(&request, &BTreeSet::new()).unwrap();
        // Two UTXOs cover the token and one covers the fee, plus 100 extras for each asset.
        assert_eq!(chosen.len(), 203);
        for units in [5_000, 300, 299] {
            assert!(chosen.contains_key(&utxo(units).outpoint), "{units}");
        }
        let snapshot = serde_json::to_string(&free).unwrap();
        assert_eq!(serde_json::from_str::<FreeUtxos>(&snapshot).unwrap(), free);
        let outpoints: Vec<_> = free.keys().cloned().collect();
        for outpoint in outpoints {
            free.remove(&outpoint).unwrap();
        }
        assert_eq!(free, FreeUtxos::default(), "no sum is left");
    }

    #[test]
    fn utxos_are_in_the_order_of_their_amounts() {
        let mut free = FreeUtxos::default();
        for units in [5, 9, 1, 7] {
            free.insert(utxo(units)).unwrap();
        }
        free.remove(&utxo(7).outpoint).unwrap();
        let units = |utxo: &Utxo| utxo.amount.units();
        assert_eq!(free.largest_first().map(units).collect::<Vec<_>>(), [9, 5, 1]);
        assert_eq!(free.smallest_above(Amount::new(1)).map(units).collect::<Vec<_>>(), [5, 9]);
        assert_eq!(free.sum(Network::LITECOIN_REGTEST.native_asset()), Amount::new(15));
        assert_eq!(free.insert(utxo(5)), Err(EventMismatch), "it is there already");
    }

    #[test]
    fn a_utxo_that_is_inserted_twice_counts_once() {
        let mut free = FreeUtxos::default();
        free.insert(utxo(5)).unwrap();
        assert_eq!(free.insert(utxo(5)), Err(EventMismatch));
        assert_eq!(free.sum(Network::LITECOIN_REGTEST.native_asset()), Amount::new(5));
    }
}
