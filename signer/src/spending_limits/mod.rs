//! Spending limits: whatever the log authorizes, this signer signs away at most a configured amount
//! of each asset in any 24 hours.
//!
//! The limits come from the signer's host, so neither the server nor a quorum can change them. They
//! count each transaction's [`Outflow`]. What was counted is stored with the attempt in the
//! [signing history](crate::signing_history), and is never credited back, because only the log
//! could report that a payment has failed.

mod config;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use strongroom_chains::Outflow;
use strongroom_domain::{
    Address, Amount, Asset, Digest, ErrorCode, Network, Refusal, Timestamp, TokenId, Tokens,
    reasons,
};

pub use config::{AIR_GAPPED_FILE, NetworkLimitsConfig, TokenLimitConfig};

/// How long a transaction counts, in seconds.
const WINDOW_S: u64 = 24 * 3_600;

/// A signer's limits. Without any it counts nothing. With any, it refuses every asset that has none.
#[derive(Clone, Default, Debug)]
pub struct SpendingLimits(BTreeMap<Network, NetworkLimits>);

#[derive(Clone, Debug)]
struct NetworkLimits {
    native: AssetLimit,
    /// By contract.
    tokens: BTreeMap<Address, AssetLimit>,
    exempt: BTreeSet<Address>,
    callable: BTreeSet<Address>,
}

#[derive(Clone, Debug)]
struct AssetLimit {
    /// Names the asset in messages.
    asset: Asset,
    token: Option<TokenId>,
    decimals: u8,
    per_day: Amount,
}

/// The most that a group of mutually exclusive transactions can take of one asset.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spending {
    network: Network,
    /// `None` for the native asset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contract: Option<Address>,
    /// [`Outflow::conflict`], or [`Outflow::transaction`] for a fee that no conflict rules out.
    group: Digest,
    amount: Amount,
    /// When the amount was counted, by the signer's clock.
    at: Timestamp,
}

impl Spending {
    /// A time in the future counts too, so setting the clock back frees nothing.
    pub(crate) fn counts_at(&self, now: Timestamp) -> bool {
        now < self.at.plus_seconds(WINDOW_S)
    }
}

/// The latest [`Spending`] of each group, by network and contract.
#[derive(Default, Debug)]
pub struct SpendingUsage {
    groups: BTreeMap<(Network, Option<Address>), BTreeMap<Digest, Spending>>,
    evicted_at: Timestamp,
}

impl SpendingUsage {
    /// Adds spending in any order. Adding it again changes nothing.
    pub(crate) fn add(&mut self, spending: &[Spending]) {
        for new in spending {
            let groups = self.groups.entry((new.network, new.contract.clone())).or_default();
            let kept = groups.entry(new.group).or_insert_with(|| new.clone());
            if (new.at, new.amount) > (kept.at, kept.amount) {
                *kept = new.clone();
            }
        }
    }

    /// Evicts what no longer counts. Witnesses must have confirmed `now`, or a clock that is
    /// briefly ahead would reset the limits.
    pub(crate) fn evict(&mut self, now: Timestamp) {
        for groups in self.groups.values_mut() {
            groups.retain(|_, spending| spending.counts_at(now));
        }
        self.evicted_at = now;
    }

    /// Returns the time of the last [`Self::evict`], or the epoch if there was none since the start.
    pub(crate) const fn evicted_at(&self) -> Timestamp {
        self.evicted_at
    }

    fn groups(
        &self,
        network: Network,
        contract: Option<&Address>,
    ) -> Option<&BTreeMap<Digest, Spending>> {
        self.groups.get(&(network, contract.cloned()))
    }

    fn used(&self, network: Network, contract: Option<&Address>, now: Timestamp) -> Amount {
        let all = self.groups(network, contract).into_iter().flat_map(BTreeMap::values);
        let current = all.filter(|spending| spending.counts_at(now));
        current.fold(Amount::ZERO, |sum, spending| sum.saturating_add(spending.amount))
    }
}

/// One limit, and how much of it is used.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct LimitUsage {
    /// The network. On Lightning, it differs from the asset's.
    pub network: Network,
    /// The asset, under the symbol in the configuration.
    pub asset: Asset,
    /// The token's standard and contract, or `None` for the native asset.
    pub token: Option<TokenId>,
    /// The asset's number of decimal places.
    pub decimals: u8,
    /// The limit, in base units.
    pub per_day: Amount,
    /// What was counted in the last 24 hours, in base units.
    pub used: Amount,
}

impl SpendingLimits {
    /// Returns whether the signer has no limits.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns every limit with its usage.
    pub fn report(&self, usage: &SpendingUsage, now: Timestamp) -> Vec<LimitUsage> {
        let mut report = Vec::new();
        for (&network, limits) in &self.0 {
            for limit in std::iter::once(&limits.native).chain(limits.tokens.values()) {
                let AssetLimit { asset, token, decimals, per_day } = limit.clone();
                let used = usage.used(network, token.as_ref().map(TokenId::contract), now);
                report.push(LimitUsage { network, asset, token, decimals, per_day, used });
            }
        }
        report
    }

    /// Checks that a transaction fits the limits, and returns the spending that covers it. The
    /// caller must add that to `usage`, and make it durable before signing.
    ///
    /// The policy's `tokens` serve only to detect a mistake in the configuration.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::SignerSpendingLimit`] if it exceeds a limit, or needs one that is missing.
    pub(crate) fn admit(
        &self,
        outflow: &Outflow,
        usage: &SpendingUsage,
        tokens: &Tokens,
        now: Timestamp,
    ) -> Result<Vec<Spending>, Refusal> {
        let refusal = |reason| Refusal::new(ErrorCode::SignerSpendingLimit, reason);
        let network = outflow.network;
        let limits = self.0.get(&network);
        let limits = limits.ok_or_else(|| refusal(reasons::signer_limit_missing(network)))?;
        if let Some(contract) = outflow.calls.as_ref().filter(|to| !limits.callable.contains(*to)) {
            return Err(refusal(reasons::signer_contract_not_callable(contract, network)));
        }
        let mut covering = Vec::new();
        for (contract, amounts) in limits.counted(outflow) {
            let limit = match &contract {
                None => &limits.native,
                Some(contract) => limits.tokens.get(contract).ok_or_else(|| {
                    refusal(reasons::signer_token_limit_missing(contract, network))
                })?,
            };
            // With too many decimal places, a limit would be too high by orders of magnitude.
            let mut admitted = tokens.on(network).map(|(_, token)| token);
            if let Some(token) = admitted.find(|token| Some(&token.id) == limit.token.as_ref())
                && token.decimals != limit.decimals
            {
                let (own, policy) = (limit.decimals, token.decimals);
                return Err(refusal(reasons::signer_limit_decimals_differ(&token.id, own, policy)));
            }
            let groups = usage.groups(network, contract.as_ref());
            let mut needed = Amount::ZERO;
            for (group, amount) in amounts {
                // An NFT's `approve` has an item's number in place of an amount, and that can be 0.
                let is_collection = limit.token.as_ref().is_some_and(TokenId::is_collection);
                let amount = amount.max(Amount::new(is_collection.into()));
                let earlier = groups.and_then(|groups| groups.get(&group));
                let earlier = earlier.filter(|earlier| earlier.counts_at(now));
                let counted = earlier.map_or(Amount::ZERO, |earlier| earlier.amount);
                needed = needed.saturating_add(amount.saturating_sub(counted));
                // A repeated request must not renew the time, or retries would occupy the limit
                // forever.
                covering.extend(if amount <= counted {
                    earlier.cloned()
                } else {
                    let at = earlier.map_or(now, |earlier| earlier.at.max(now));
                    Some(Spending { network, contract: contract.clone(), group, amount, at })
                });
            }
            let used = usage.used(network, contract.as_ref(), now);
            if !needed.is_zero() && used.checked_add(needed).is_none_or(|sum| sum > limit.per_day) {
                let [needed, used, per_day] =
                    [needed, used, limit.per_day].map(|amount| limit.asset.amount(amount));
                return Err(refusal(reasons::signer_limit_exceeded(
                    needed, used, per_day, network,
                )));
            }
        }
        // A transaction can expire while it waits for the limit. On Tron its replacement counts
        // anew, and would have to wait for another day.
        if outflow.final_expiry.is_some_and(|final_expiry| final_expiry <= now) {
            covering.clear();
        }
        Ok(covering)
    }
}

impl NetworkLimits {
    /// Sums what isn't exempt, by contract and group.
    fn counted(&self, outflow: &Outflow) -> BTreeMap<Option<Address>, BTreeMap<Digest, Amount>> {
        let mut sums = BTreeMap::new();
        sums.insert(None, BTreeMap::from([(outflow.transaction, outflow.lost_if_failed)]));
        for debit in &outflow.debits {
            if debit.to.as_ref().is_none_or(|to| !self.exempt.contains(to)) {
                let groups = sums.entry(debit.contract.clone()).or_default();
                let sum = groups.entry(outflow.conflict).or_default();
                *sum = sum.saturating_add(debit.amount);
            }
        }
        sums
    }
}
