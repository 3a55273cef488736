//! Checks deposits in both directions: the chain must have each deposit that the log reports as
//! confirmed, and the log must have each payment to a deposit address.
//!
//! This is part of the observer, which checks the custody server's log against its own nodes.
//! `agree` queues a signed attestation, and `disagree` schedules another check and raises an alert
//! if the mismatch persists. An *item* is a unit of work that the job's worker schedules
//! separately.

use super::{
    ObservedLog, Observer, ObserverItem, ObserverScratch,
    balance_deposits::SurplusBasis,
    chain::{BlockDeposits, Chain},
};
use crate::reasons;
use strongroom_domain::{
    AssetAmounts, Command, DepositId, Digest, Network, Reason, State,
    attestation::AttestedFact,
    decide,
    deposit::{Deposit, DepositOrigin, DepositSeen},
    fact_content, is_from_unrecorded_payment, utxo_tokens,
};
use strongroom_rpc::is_worth_sweeping;
use strongroom_worker::{Next, StateReason, StepError};
use tokio::time::Instant;

/// A deposit that the log reports as confirmed.
struct ConfirmedDeposit {
    seen: DepositSeen,
    /// The tokens that the log has in the same UTXO, if this deposit has yet to add it to a wallet.
    utxo_tokens: Option<AssetAmounts>,
    confirmations: u32,
    content: Digest,
    is_credited: bool,
    is_awaited: bool,
    /// Set for an awaited balance deposit whose amount the log still allows.
    basis: Option<SurplusBasis>,
}

impl<L: ObservedLog> Observer<L> {
    /// Returns the deposits in a confirmed block that the log lacks or doesn't report as confirmed.
    pub(super) fn unrecorded_deposits(&self, deposits: &BlockDeposits) -> Vec<DepositSeen> {
        self.custody.read_state(|state| {
            let unrecorded =
                deposits.by_id.iter().filter(|(id, seen)| is_unrecorded(state, **id, seen));
            unrecorded.map(|(_, seen)| seen.clone()).collect()
        })
    }

    /// Waits until the log has all deposits of a block.
    pub(super) async fn look_at_block(
        &self,
        chain: &Chain,
        height: u64,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        // The chain's item will read the block once it is confirmed.
        let confirmations = self.custody.read_state(|state| chain.required_confirmations(state));
        if chain.confirmed_height(confirmations.unwrap_or(u32::MAX)).await? < Some(height) {
            return Ok(Next::Done);
        }
        let deposits = chain.deposits(&self.custody, height).await?;
        let unrecorded = self.unrecorded_deposits(&deposits);
        let Some(DepositSeen { amount, asset, address, locator, .. }) = unrecorded.first() else {
            return Ok(Next::Done);
        };
        self.request_rescan(chain.network, height, scratch.looks).await;
        let reason = reasons::unrecorded_deposit(locator, asset.amount(*amount), address);
        Ok(self.disagree(reason, scratch))
    }

    /// Requests that the server read a block again, after `looks` checks have found a mismatch.
    async fn request_rescan(&self, network: Network, height: u64, looks: u32) {
        // During the first checks, the server is probably still reading the block. After that, its
        // node may have hidden or misreported the deposit.
        if looks > 1
            && let Err(error) = self.custody.report_unread(network, height).await
        {
            tracing::warn!(height, %error, "can't request a block rescan from the custody server");
        }
    }

    /// Returns whether an honest server would correct or revert an uncredited deposit if it read the
    /// block again. Other objections, such as those of a lagging node, would only keep it busy.
    fn needs_rescan(&self, objection: &Reason, scratch: &mut ObserverScratch) -> bool {
        match objection.code() {
            reasons::deposit_details_differ::CODE | reasons::source_addresses_differ::CODE => true,
            // An invented deposit is a sign of a compromise, so its alert must open first.
            reasons::deposit_not_in_block::CODE => {
                let since = scratch.missing_since.get_or_insert_with(Instant::now);
                since.elapsed() >= self.settings.alert_after().saturating_mul(2)
            }
            _ => false,
        }
    }

    /// Verifies a deposit against its block once the log reports it as confirmed. One that was
    /// credited without observers is checked too, so that a mismatch raises an alert.
    pub(super) async fn look_at_deposit(
        &self,
        chain: &Chain,
        id: DepositId,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let Some(deposit) =
            self.custody.read_state(|state| self.confirmed_deposit(state, chain, id))
        else {
            return Ok(Next::Done);
        };
        if scratch.confirmed_content != Some(deposit.content) {
            if let DepositOrigin::Balance(reported) = deposit.seen.origin {
                let ConfirmedDeposit { seen, confirmations, .. } = &deposit;
                if let Some(wait) =
                    self.verify_balance(chain, seen, reported, *confirmations, scratch).await?
                {
                    return Ok(wait);
                }
            } else if let Some(objection) = self.objection_to(chain, id, &deposit).await? {
                let DepositSeen { amount, asset, address, block, .. } = &deposit.seen;
                if !deposit.is_credited && self.needs_rescan(&objection, scratch) {
                    self.request_rescan(chain.network, block.height, scratch.looks).await;
                }
                let amount = asset.amount(*amount);
                let reason =
                    reasons::deposit_contradicted(amount, address, block.height, objection);
                return Ok(self.disagree(reason, scratch));
            }
            scratch.confirmed_content = Some(deposit.content);
        }
        if deposit.is_awaited {
            let ConfirmedDeposit { seen, basis, .. } = &deposit;
            if seen.origin.is_balance()
                && let Some(wait) =
                    self.verify_surplus(chain, seen, basis.as_ref(), scratch).await?
            {
                return Ok(wait);
            }
            self.agree(AttestedFact::Deposit(id), deposit.content);
        }
        // The item stays while the deposit waits, so that its block isn't read again each minute.
        Ok(if deposit.is_credited {
            Next::Done
        } else {
            Next::Wait(StateReason::new(reasons::awaiting_deposit_credit()))
        })
    }

    /// Returns the deposit if the log reports it as confirmed. If the log reports it as reverted,
    /// requests a rescan of its block.
    fn confirmed_deposit(
        &self,
        state: &State,
        chain: &Chain,
        id: DepositId,
    ) -> Option<ConfirmedDeposit> {
        let deposit = state.deposits.get(&id)?;
        match deposit {
            // Its block's state may be pruned. If it was invented, it shows up as a shortfall.
            Deposit::Credited(seen) if seen.origin.is_balance() => None,
            Deposit::PendingScreening { seen, .. } | Deposit::Credited(seen) => {
                let is_awaited = self.is_awaited(state, AttestedFact::Deposit(id));
                let is_credited = matches!(deposit, Deposit::Credited(_));
                Some(ConfirmedDeposit {
                    seen: seen.as_ref().clone(),
                    utxo_tokens: if is_credited {
                        None
                    } else {
                        Some(utxo_tokens(state, seen).ok()?)
                    },
                    confirmations: seen.required(chain.required_confirmations(state)?),
                    content: fact_content(state, AttestedFact::Deposit(id))?,
                    is_credited,
                    is_awaited,
                    basis: if is_awaited { SurplusBasis::from_state(state, seen) } else { None },
                })
            }
            Deposit::Reverted(seen) => {
                self.request(ObserverItem::Block(chain.network, seen.block.height));
                None
            }
            Deposit::Unknown | Deposit::Confirming(_) | Deposit::Finalized => None,
        }
    }

    /// Returns why the chain contradicts a deposit, or `None` if the chain confirms it.
    async fn objection_to(
        &self,
        chain: &Chain,
        id: DepositId,
        deposit: &ConfirmedDeposit,
    ) -> Result<Option<Reason>, StepError> {
        let ConfirmedDeposit { seen, utxo_tokens, confirmations, .. } = deposit;
        let height = seen.block.height;
        if chain.confirmed_height(*confirmations).await? < Some(height) {
            return Ok(Some(reasons::block_unconfirmed(*confirmations)));
        }
        let deposits = chain.deposits(&self.custody, height).await?;
        Ok(match deposits.by_id.get(&id) {
            None if deposits.lacks_traces && seen.is_contract_payment() => {
                Some(reasons::contract_payment_not_traced())
            }
            None => Some(reasons::deposit_not_in_block()),
            Some(on_chain)
                if self.custody.read_state(|state| is_from_unrecorded_payment(state, on_chain)) =>
            {
                Some(reasons::deposit_source_unrecorded())
            }
            Some(on_chain) => mismatch(chain.network, seen, on_chain).or_else(|| {
                let tokens = tokens_in_output(deposits.by_id.values(), &on_chain.locator);
                (*utxo_tokens.as_ref()? != tokens).then(reasons::deposit_details_differ)
            }),
        })
    }
}

/// Returns the tokens that a block's `deposits` have in the UTXO with this locator.
fn tokens_in_output<'a>(
    deposits: impl Iterator<Item = &'a DepositSeen>,
    outpoint: &str,
) -> AssetAmounts {
    deposits
        .filter(|seen| seen.is_utxo_token() && DepositSeen::transaction(&seen.locator) == outpoint)
        .map(|token| (token.asset, token.amount))
        .collect()
}

/// Whether the log should report this confirmed payment, and doesn't. Those that the rules reject,
/// such as internal transfers and unadmitted tokens, are rightly absent.
fn is_unrecorded(state: &State, id: DepositId, seen: &DepositSeen) -> bool {
    if seen.origin == DepositOrigin::Payment
        && matches!(state.deposits.get(&id), Some(Deposit::Confirming(_)))
    {
        return true;
    }
    // An honest server can lack a trace, and a third party's dust must not raise an alert then.
    if seen.is_contract_payment() && !is_worth_sweeping(state, seen.asset, seen.amount) {
        return false;
    }
    let command = Command::SeeDeposit { deposit: id, seen: seen.clone() };
    decide(state, command, state.time).is_ok_and(|events| !events.is_empty())
}

/// Whether a scan can vouch for this on-chain payment: the log has it, and the server can't revert
/// it without evidence, or else the rules reject it.
pub(super) fn is_accounted_for(state: &State, id: DepositId, on_chain: &DepositSeen) -> bool {
    // A reorg may have been attested before the block returned, and the server can hold that
    // attestation back. It could then revert the deposit once its block is pruned.
    if state.reconciliation.attestations.claim(AttestedFact::DepositOrphaned(id)).is_some() {
        return false;
    }
    match state.deposits.get(&id) {
        Some(Deposit::Finalized) => true,
        Some(Deposit::Credited(recorded)) => is_same_payment(recorded, on_chain),
        Some(Deposit::PendingScreening { seen, .. }) => {
            state.reconciliation.attestations.was_attested(id) && is_same_payment(seen, on_chain)
        }
        Some(Deposit::Confirming(_)) => false,
        Some(Deposit::Reverted(_) | Deposit::Unknown) | None => !is_unrecorded(state, id, on_chain),
    }
}

/// Whether two deposits with the same ID are equal, except for their accounts and source addresses.
/// Another observer may have attested source addresses that this one's node can't determine.
pub(super) fn is_same_payment(recorded: &DepositSeen, on_chain: &DepositSeen) -> bool {
    let DepositSeen { wallet, address, asset, amount, origin, block, .. } = on_chain;
    (recorded.wallet, recorded.asset, recorded.amount) == (*wallet, *asset, *amount)
        && (&recorded.address, &recorded.origin, &recorded.block) == (address, origin, block)
}

/// Returns how the on-chain deposit differs from the recorded one, if it does.
fn mismatch(network: Network, recorded: &DepositSeen, on_chain: &DepositSeen) -> Option<Reason> {
    // The rules derive the account from the address, and officers can hold a deposit into another
    // one.
    let expected = DepositSeen {
        account: recorded.account,
        source_addresses: recorded.source_addresses.clone(),
        ..on_chain.clone()
    };
    // A Bitcoin node without an index can't determine the source addresses. The log then claims
    // none, and compliance refers the question to a human.
    let claims_no_source_addresses =
        recorded.source_addresses.is_none() && network.funds().has_utxos();
    if recorded.block != on_chain.block {
        Some(reasons::block_hash_differs())
    } else if *recorded != expected {
        Some(reasons::deposit_details_differ())
    } else if claims_no_source_addresses || recorded.source_addresses == on_chain.source_addresses {
        None
    } else if on_chain.source_addresses.is_none() {
        Some(reasons::source_addresses_unavailable())
    } else {
        Some(reasons::source_addresses_differ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::{AccountId, Amount, WalletId, deposit::BlockRef};
    use uuid::Uuid;

    fn deposit() -> DepositSeen {
        DepositSeen {
            wallet: WalletId(Uuid::from_u128(1)),
            address: "ours".parse().unwrap(),
            account: AccountId(Uuid::from_u128(2)),
            asset: Network::ETHEREUM_DEV.native_asset(),
            amount: Amount::new(5),
            origin: DepositOrigin::Payment,
            locator: "locator".to_owned(),
            block: BlockRef { height: 7, hash: "07".into() },
            source_addresses: Some(["payer".parse().unwrap()].into()),
        }
    }

    #[test]
    fn a_utxo_has_only_the_tokens_of_its_own_output() {
        let (ada, usdx) =
            (Network::CARDANO_PREPROD.native_asset(), "cardano-preprod/usdx".parse().unwrap());
        let block = [(ada, "aa:1"), (usdx, "aa:1#usdx"), (ada, "aa:10"), (usdx, "aa:11#usdx")].map(
            |(asset, locator)| DepositSeen { asset, locator: locator.to_owned(), ..deposit() },
        );
        assert_eq!(tokens_in_output(block.iter(), "aa:1"), [(usdx, Amount::new(5))].into());
        assert!(tokens_in_output(block.iter(), "aa:10").is_empty());
    }

    #[test]
    fn a_deposit_with_any_changed_field_is_a_mismatch() {
        let on_chain = deposit();
        assert_eq!(mismatch(Network::ETHEREUM_DEV, &deposit(), &on_chain), None);
        for recorded in [
            DepositSeen { wallet: WalletId(Uuid::from_u128(9)), ..deposit() },
            DepositSeen { address: "another".parse().unwrap(), ..deposit() },
            DepositSeen { asset: "ethereum-dev/usdc".parse().unwrap(), ..deposit() },
            DepositSeen { amount: Amount::new(6), ..deposit() },
            DepositSeen { origin: DepositOrigin::Coinbase, ..deposit() },
            DepositSeen { block: BlockRef { height: 7, hash: "08".into() }, ..deposit() },
            DepositSeen {
                source_addresses: Some(["harmless".parse().unwrap()].into()),
                ..deposit()
            },
            DepositSeen { source_addresses: None, ..deposit() },
        ] {
            assert!(
                mismatch(Network::ETHEREUM_DEV, &recorded, &on_chain).is_some(),
                "{recorded:?}"
            );
        }
    }

    #[test]
    fn only_the_server_may_not_know_the_source_addresses_of_a_utxo() {
        let without_source_addresses = DepositSeen { source_addresses: None, ..deposit() };
        assert_eq!(mismatch(Network::BITCOIN, &without_source_addresses, &deposit()), None);
        assert_eq!(
            mismatch(Network::BITCOIN, &deposit(), &without_source_addresses),
            Some(reasons::source_addresses_unavailable())
        );
    }
}
