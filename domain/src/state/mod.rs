//! [`State`], the in-memory result of applying the event log.
//!
//! The server, signers and auditors all compute it in the same way. This module only applies
//! events; the business rules are enforced in `rules/`.
//!
//! Besides the aggregates, the state has many secondary indexes, so that no operation scans
//! millions of accounts or transfers. Finished transfers, proposals and deposits are pruned after
//! about a week, which the `prune` functions do (see `pruning.rs`).

mod allowances;
mod balances;
pub(crate) mod claims;
mod command;
pub(crate) mod epoch_claims;
mod event;
mod finality;
mod order;
pub(crate) mod pruning;
pub(crate) mod recorded;
mod rendering;
pub mod snapshot;
mod stream;
mod withdrawal_fees;
mod witnessing;

pub use command::Command;
pub use event::{DecodeError, Event};
pub use pruning::{ClosedItems, RETENTION_S};
pub use recorded::{RecordedEntry, RecordedEvent, Unreadable, UnreadableEntry};
pub use stream::Stream;

use crate::{
    aggregates::{
        Aggregate as _, Corrupt,
        approvals::proposal::{BookTransfer, Opened, Proposal, ProposalEvent, Subject, Votes},
        assurance::{
            attestation::AttestedFact,
            reconciliation::{Reconciliation, ReconciliationEvent},
            reserves::{Reserves, ReservesEvent},
        },
        compliance::{
            clients::Clients,
            counterparties::Counterparties,
            data_subjects::DataSubjects,
            sanctions_lists::SanctionsLists,
            screening::{Screening, ScreeningSubject},
        },
        governance::{Governance, GovernanceEvent, TlsPublicKey},
        keys::{
            key::{ActiveKey, Key, KeyEvent},
            signer::Signer,
        },
        ledger::{
            account::{Account, AccountEvent, AccountKind, AccountTotals, ActiveAccount},
            deposit::{Deposit, DepositEvent, DepositReversal},
            labels::Labels,
            wallet::{ActiveWallet, PlannedWallet, Tier, UtxoSet, Wallet, WalletEvent},
        },
        packed,
        policy::{BookDebit, Policy},
        transfers::{
            budget::FeeBudget,
            call::Allowance,
            cancellation::Cancellations,
            freeze::Freezes,
            intent::PaymentRequest,
            price::Prices,
            transfer::{
                AttemptFound, AttemptSigned, Attempts, PaidDestinations, Transfer, TransferEvent,
                TransferOrder, TransferRequest,
            },
            usage::{self, Usage},
        },
    },
    state::{
        order::RecentOrders,
        pruning::{ClosedItem, MAX_PRUNED_AT_ONCE},
    },
};
use balances::BalanceIndex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    AccountId, Address, Amount, Asset, ClientId, DepositId, Digest, Head, KeyId, Network, Pool,
    Position, ProposalId, Refusal, ScreeningId, SignerId, Timestamp, Tokens, TransferId, UserId,
    WalletId,
};
use uuid::Uuid;

/// The state of every aggregate as of one log entry, with the indexes derived from it.
///
/// Field order is significant, because [`Self::digest`] hashes the serialized form.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct State {
    /// The last entry that was applied.
    pub head: Head,
    /// The timestamp of the last entry that was applied.
    pub time: Timestamp,
    /// The users, signers, quorums and policy.
    pub governance: Governance,
    /// All proposals, including closed ones for a week.
    #[serde(deserialize_with = "packed")]
    pub proposals: BTreeMap<ProposalId, Proposal>,
    /// The entry that opened each proposal that isn't closed. The approval message is bound to it.
    pub opened_at: BTreeMap<ProposalId, Head>,
    /// An index of the proposals that aren't closed, by initiator, excluding transfers.
    pub open_proposals: BTreeSet<(UserId, ProposalId)>,
    /// The ledger accounts, each with one client's balance of one asset.
    #[serde(deserialize_with = "packed")]
    pub accounts: BTreeMap<AccountId, Account>,
    /// The totals of all accounts, including house accounts, by asset. NFTs count toward their
    /// collection.
    pub account_totals: BTreeMap<Asset, AccountTotals>,
    /// The same by pool and kind of account, omitting zeros. Each NFT is an asset of its own.
    #[serde(with = "strongroom_primitives::as_list")]
    pub(crate) pool_totals: BTreeMap<(Pool, Asset, AccountKind), AccountTotals>,
    /// An index of the accounts that have an overdraft.
    pub overdrawn_accounts: BTreeSet<AccountId>,
    /// The number of accounts of each client.
    #[serde(deserialize_with = "packed")]
    pub account_holders: BTreeMap<ClientId, u32>,
    /// The client IDs that own house accounts.
    pub house_clients: BTreeSet<ClientId>,
    /// An index of the accounts that hold NFTs, by client.
    pub item_accounts: BTreeSet<(ClientId, AccountId)>,
    /// The wallets, with their addresses and on-chain funds.
    pub wallets: BTreeMap<WalletId, Wallet>,
    /// The wallets that were requested together with a key that is not yet proven, by that key.
    pub planned_wallets: BTreeMap<KeyId, PlannedWallet>,
    /// All transfers, including closed ones for a week.
    #[serde(deserialize_with = "packed")]
    pub transfers: BTreeMap<TransferId, Transfer>,
    /// An index of the transfers that are neither closed nor finalized.
    pub open_transfers: BTreeSet<TransferId>,
    /// An index of the transfers that are pending screening or approval, by client.
    pub waiting_transfers: BTreeSet<(ClientId, TransferId)>,
    /// An index of the withdrawals that wait for a refill, by wallet and oldest first.
    pub(crate) liquidity_queue: BTreeSet<(WalletId, Position, TransferId)>,
    /// The transfer that pays each payment request (Lightning invoice), by the request's id. A paid
    /// request is kept until it expires.
    #[serde(deserialize_with = "packed")]
    pub payment_requests: BTreeMap<String, TransferId>,
    /// The external IDs of the last week's orders.
    pub(crate) orders: RecentOrders,
    /// The outputs that each account must spend next after a cancellation.
    pub cancellations: Cancellations,
    /// The deposit ids that the transactions of internal transfers would have, so that none is
    /// credited as a deposit. Each is kept for a week after its transfer ends, and until the scan
    /// cursor covers its block.
    pub internal_deposit_ids: BTreeSet<DepositId>,
    /// Likewise, the deposit ids of withdrawals that pay one of our own addresses. Each is kept for
    /// a week.
    pub(crate) own_payments: BTreeSet<DepositId>,
    /// Token allowances, by the contract call that needs them. Each is kept until it has ended and
    /// its call is pruned.
    pub allowances: BTreeMap<TransferId, Allowance>,
    /// The fees authorized so far for each rotated wallet's rotation transfers.
    pub rotation_fee_budgets: BTreeMap<WalletId, FeeBudget>,
    /// The fees authorized for each network's gas station, on the last day that had any.
    pub fee_budgets: BTreeMap<Network, FeeBudget>,
    /// The fees of each network's withdrawals and contract calls, on the last day that had any.
    pub withdrawal_fees: BTreeMap<Network, FeeBudget>,
    /// All deposits. A finalized one is kept for a week.
    #[serde(deserialize_with = "packed")]
    pub deposits: BTreeMap<DepositId, Deposit>,
    /// An index of the credited deposits that aren't finalized, by network and block height, each
    /// with the entry that credited it.
    pub(crate) unfinalized: BTreeMap<Network, BTreeMap<u64, Vec<(DepositId, Position)>>>,
    /// The last reversal of each deposit that has had one. Pruned with the deposit.
    pub(crate) deposit_reversals: BTreeMap<DepositId, DepositReversal>,
    /// An index of the deposits that are pending screening.
    pub deposits_pending_screening: BTreeSet<DepositId>,
    /// The uncredited deposits at the institution's own Lightning nodes, which count toward a
    /// node's max balance.
    pub(crate) uncredited_node_deposits: BTreeSet<DepositId>,
    /// The per-address records that balance deposits rely on.
    pub(crate) balance_index: BalanceIndex,
    /// The signing keys and their ceremonies. Contains only public data.
    pub keys: BTreeMap<KeyId, Key>,
    /// The reachability, build and quarantine status of each signer.
    pub signers: BTreeMap<SignerId, Signer>,
    /// The finished items that are waiting to be pruned.
    pub closed: ClosedItems,
    /// The screening results for unfinished transfers and deposits, and for addresses.
    pub screenings: BTreeMap<ScreeningId, Screening>,
    /// The freezes in force.
    pub freezes: Freezes,
    /// The latest reference price of each asset.
    pub prices: Prices,
    /// The sanctions lists.
    pub lists: SanctionsLists,
    /// The compliance status of each client.
    pub clients: Clients,
    /// The admitted counterparty VASPs.
    pub counterparties: Counterparties,
    /// The erasures of personal data, and the seals of the compliance server's access log.
    pub subjects: DataSubjects,
    /// The open discrepancies, and the observers' attestations and scans.
    pub reconciliation: Reconciliation,
    /// The proofs of reserves and the running total of liabilities.
    pub reserves: Reserves,
    /// The display names of wallets, signers, clients and accounts.
    pub labels: Labels,
    /// The history of paid destinations, used to warn approvers about unusual transfers.
    pub paid: PaidDestinations,
    /// Recent transfers, for velocity limits.
    pub usage: Usage,
    /// The debits of recent book transfers, tracked only while the policy limits them.
    pub(crate) book_usage: Usage,
}

impl State {
    /// Applies the next entry. The caller must have verified the hash chain.
    ///
    /// # Errors
    ///
    /// [`Corrupt`] if an event is impossible in the current state. The entry may then be partly
    /// applied.
    pub fn evolve(&mut self, recorded: &RecordedEntry) -> Result<(), Corrupt> {
        self.evolve_each(recorded, |_, _| ())
    }

    /// Like [`Self::evolve`], but calls `after_each` after each event. Inspecting the state only
    /// after the whole entry could be too late, because a later event may close the item that an
    /// earlier one refers to.
    pub fn evolve_each(
        &mut self,
        recorded: &RecordedEntry,
        mut after_each: impl FnMut(&Self, RecordedEvent<'_>),
    ) -> Result<(), Corrupt> {
        self.head = recorded.head;
        self.time = recorded.time;
        self.index_closing_transfers(recorded);
        for recorded_event in recorded.each() {
            self.apply(recorded_event.stream, recorded_event.event, recorded.time)?;
            if let (Stream::Proposal(id), Event::Proposal(event)) =
                (recorded_event.stream, recorded_event.event)
            {
                if event.opens() {
                    self.opened_at.insert(id, recorded.head);
                }
                if matches!(self.proposals.get(&id), Some(Proposal::Closed(_)) | None) {
                    self.opened_at.remove(&id);
                }
            }
            after_each(self, recorded_event);
        }
        self.record_change(recorded);
        self.prune();
        Ok(())
    }

    /// Records on a confirmed transfer which change UTXOs it added to the paying wallet, so that a
    /// reorg removes exactly those.
    fn record_change(&mut self, recorded: &RecordedEntry) {
        // A batch is confirmed before its members, which have no change outputs.
        let confirmed = recorded.events.iter().find_map(|(stream, event)| match (stream, event) {
            (Stream::Transfer(id), Event::Transfer(TransferEvent::Confirmed(_))) => Some(id),
            (_, _) => None,
        });
        let Some(Transfer::Confirmed(payment)) =
            confirmed.and_then(|id| self.transfers.get_mut(id))
        else {
            return;
        };
        let payer = Stream::Wallet(payment.attempts.request.intent.wallet);
        for (_, event) in recorded.events.iter().filter(|(stream, _)| *stream == payer) {
            if let Event::Wallet(WalletEvent::UtxoAdded(added)) = event {
                payment.change.push(added.utxo.outpoint.clone());
            }
        }
    }

    /// Prunes a bounded number of the items that were closed more than a week ago.
    fn prune(&mut self) {
        for _ in 0..MAX_PRUNED_AT_ONCE {
            let Some(item) = self.closed.take_due(self.time) else { return };
            match item {
                ClosedItem::Transfer(id) => {
                    self.transfers.remove(&id);
                    self.prune_allowance(id);
                }
                ClosedItem::Proposal(id) => {
                    self.proposals.remove(&id);
                }
                ClosedItem::Deposit { id, block: Some((network, height)) } => {
                    if self.is_scanned(network, height) {
                        self.closed.record_pruned(network, height);
                        self.prune_deposit(id);
                    } else {
                        self.closed.keep(id, network, height);
                    }
                }
                ClosedItem::Deposit { id, block: None } => self.prune_deposit(id),
                ClosedItem::Order(key) => self.orders.remove(&key),
                ClosedItem::OwnPayment(id) => {
                    self.own_payments.remove(&id);
                }
                ClosedItem::PaymentRequest(id) => {
                    self.payment_requests.remove(&id);
                }
            }
        }
    }

    fn prune_deposit(&mut self, id: DepositId) {
        if self.deposits.remove(&id).is_some() {
            self.closed.deposits = self.closed.deposits.saturating_add(1);
        }
        self.deposit_reversals.remove(&id);
        self.internal_deposit_ids.remove(&id);
    }

    /// Returns whether the transfer is closed, or is unknown and may have been closed and pruned.
    pub fn has_ended(&self, id: TransferId) -> bool {
        let transfer = self.transfers.get(&id);
        transfer.map_or_else(
            || self.closed.may_include(id),
            |transfer| matches!(transfer, Transfer::Closed(_)),
        )
    }

    /// Returns whether the deposit is known and hasn't been reverted by a reorg.
    pub fn has_deposit_in_block(&self, id: DepositId) -> bool {
        self.deposits.get(&id).is_some_and(|deposit| !matches!(deposit, Deposit::Reverted(_)))
    }

    /// Returns whether a deposit that isn't currently in a block could be a pruned one that was
    /// already credited, or a pruned internal transfer.
    ///
    /// This includes a reverted deposit. Otherwise a compromised server could report a pruned one
    /// in an invented recent block, revert it, and report it again in its real block, which
    /// observers would confirm.
    ///
    /// Nothing is pruned from a block that the scan cursor doesn't cover, so a deposit that the server
    /// withholds can be reported at any later time.
    pub fn may_have_pruned(&self, id: DepositId, network: Network, height: u64) -> bool {
        !self.has_deposit_in_block(id)
            && self.closed.may_include_deposit(network, height)
            && self.is_scanned(network, height)
    }

    /// Applies one event. `time` is the timestamp of its entry.
    ///
    /// # Errors
    ///
    /// [`Corrupt`] if the event doesn't belong to `stream`, or is impossible in the aggregate's
    /// state.
    pub fn apply(&mut self, stream: Stream, event: &Event, time: Timestamp) -> Result<(), Corrupt> {
        if let Some(key) = self.orders.track(stream, event) {
            self.closed.add(ClosedItem::Order(key), time);
        }
        match (stream, event) {
            (Stream::Governance, Event::Governance(event)) => {
                // A renewal doesn't change whose signatures count, so no deposit has to wait for it.
                if !event.is_renewal() {
                    self.reconciliation.attestations.discard_all();
                    self.reconciliation.scans.discard_latest();
                }
                let gates_before = self.gates_of_attempts();
                self.governance.evolve(event, time)?;
                self.track_replaced_gates(gates_before);
                if let GovernanceEvent::UserSuspended(suspended) = event {
                    self.discard_votes(suspended.user);
                }
                Ok(())
            }
            (Stream::Proposal(id), Event::Proposal(event)) => self.apply_proposal(id, event, time),
            (Stream::Account(id), Event::Account(event)) => self.apply_account(id, event, time),
            (Stream::Wallet(id), Event::Wallet(event)) => self.apply_wallet(id, event, time),
            (Stream::Transfer(id), Event::Transfer(event)) => self.apply_transfer(id, event, time),
            (Stream::Deposit(id), Event::Deposit(event)) => self.apply_deposit(id, event, time),
            (Stream::Key(id), Event::Key(event)) => {
                if let KeyEvent::Assigned(_)
                | KeyEvent::WalletAbandoned(_)
                | KeyEvent::CeremonyFailed(_) = event
                {
                    self.planned_wallets.remove(&id);
                }
                self.keys.entry(id).or_default().evolve(event, time)
            }
            (Stream::Screening(id), Event::Screening(event)) => {
                self.screenings.entry(id).or_default().evolve(event, time)
            }
            (Stream::Signer(id), Event::Signer(event)) => {
                self.signers.entry(id).or_default().evolve(event, time)
            }
            (Stream::Freezes, Event::Freeze(event)) => self.freezes.evolve(event, time),
            (Stream::Prices, Event::Price(event)) => self.prices.evolve(event, time),
            (Stream::Lists, Event::List(event)) => self.lists.evolve(event, time),
            (Stream::Clients, Event::Client(event)) => self.clients.evolve(event, time),
            (Stream::Counterparties, Event::Counterparty(event)) => {
                self.counterparties.evolve(event, time)
            }
            (Stream::Subjects, Event::Subject(event)) => self.subjects.evolve(event, time),
            (Stream::Reconciliation, Event::Reconciliation(event)) => {
                self.apply_reconciliation(event, time)
            }
            (Stream::Labels, Event::Label(event)) => self.labels.evolve(event, time),
            (Stream::Reserves, Event::Reserves(event)) => {
                self.reserves.evolve(event, time)?;
                if let ReservesEvent::Opened(_) = event {
                    let tokens = self.tokens();
                    self.reserves.record_opening(self.head.position, &self.wallets, tokens);
                    if self.uses_pools() {
                        self.reserves.record_pools(&self.pool_totals);
                    }
                    self.record_unfinished_reorgs();
                }
                if self.reserves.open().is_none() {
                    self.reconciliation.attestations.discard_reserves();
                }
                Ok(())
            }
            (_, event) => {
                Err(Corrupt { aggregate: "stream", state: "of another kind", event: event.kind() })
            }
        }
    }

    fn apply_wallet(
        &mut self,
        id: WalletId,
        event: &WalletEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        if let WalletEvent::AddressDerived(_) = event {
            self.reconciliation.attestations.prune(AttestedFact::SafeDeployed(id));
        } else if let WalletEvent::BalanceWrittenOff(lost) = event
            && let Some(Ok(wallet)) = self.wallets.get(&id).map(Wallet::active)
            && let Some(address) = wallet.addresses.at(lost.path)
        {
            self.reconciliation.write_off(id, lost.asset, address, lost.amount);
        }
        self.wallets.entry(id).or_default().evolve(event, time)
    }

    /// Returns the open transfers that have an attempt at our own node, each with its gate's key.
    fn gates_of_attempts(&self) -> Vec<(TransferId, Network, TlsPublicKey)> {
        let with_gate = |id: &TransferId| {
            let network = self.transfer(*id).attempts()?.request.intent.network();
            Some((*id, network, self.gate_key(network)?))
        };
        self.open_transfers.iter().filter_map(with_gate).collect()
    }

    /// Marks the transfers whose gate has changed since [`Self::gates_of_attempts`] returned `before`.
    fn track_replaced_gates(&mut self, before: Vec<(TransferId, Network, TlsPublicKey)>) {
        for (id, network, gate) in before {
            if self.gate_key(network) != Some(gate) {
                self.reconciliation.gates.inherit(id);
            }
        }
    }

    fn apply_reconciliation(
        &mut self,
        event: &ReconciliationEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        self.reconciliation.evolve(event, time)?;
        if let ReconciliationEvent::Scanned(scanned) = event {
            self.follow_scans(scanned, time);
        } else if let ReconciliationEvent::Observed(observed) = event {
            for fact in &observed.facts {
                if let AttestedFact::Deposit(id) = *fact
                    && let Some(seen) = self.deposit(id).seen()
                    && let Some(network) = self.network_of(seen.wallet)
                {
                    let required = self.required_observers(network);
                    self.reconciliation.attestations.mark_if_attested(id, required);
                }
            }
        } else if let ReconciliationEvent::GateEventRecorded(recorded) = event
            && recorded.at.height == 1
        {
            self.balance_index.restart_heights(recorded.wallet);
        }
        Ok(())
    }

    /// Returns how many observers the policy in force requires on `network`.
    pub fn required_observers(&self, network: Network) -> u8 {
        self.policy().map_or(0, |policy| policy.observers(network))
    }

    /// Discards a suspended user's votes on open proposals, except recovery proposals. An attacker
    /// may have cast them, so they don't count again after a reinstatement.
    fn discard_votes(&mut self, user: UserId) {
        let Ok(governance) = self.governance.in_force() else { return };
        for id in self.opened_at.keys() {
            if let Some(Proposal::Open(votes)) = self.proposals.get_mut(id)
                && !governance.is_recovery(&votes.opened.subject)
            {
                votes.approvals.remove(&user);
                votes.rejections.remove(&user);
            }
        }
    }

    /// Whether a wallet exists on a network whose coins may have value. Wallets are never removed,
    /// so this stays true.
    pub fn may_have_real_funds(&self) -> bool {
        self.active_wallets().any(|(_, wallet)| wallet.network.may_have_real_funds())
    }

    /// Returns the policy in force. Refuses if the log has no governance configuration yet.
    pub(crate) fn policy(&self) -> Result<&Policy, Refusal> {
        Ok(&self.governance.in_force()?.policy)
    }

    /// Returns the account, or refuses if it doesn't exist.
    pub(crate) fn active_account(&self, id: AccountId) -> Result<&ActiveAccount, Refusal> {
        self.accounts.get(&id).unwrap_or(&Account::UNKNOWN).active()
    }

    /// Returns the wallet, or refuses if it doesn't exist.
    pub(crate) fn active_wallet(&self, id: WalletId) -> Result<&ActiveWallet, Refusal> {
        self.wallets.get(&id).unwrap_or(&Wallet::UNKNOWN).active()
    }

    /// Returns every wallet that has been created, including rotated ones.
    pub fn active_wallets(&self) -> impl Iterator<Item = (WalletId, &ActiveWallet)> {
        self.wallets.iter().filter_map(|(id, wallet)| Some((*id, wallet.active().ok()?)))
    }

    /// Returns a key, or [`Key::Unknown`] if the log lacks it.
    pub fn key(&self, id: KeyId) -> &Key {
        self.keys.get(&id).unwrap_or(&Key::Unknown)
    }

    pub(crate) fn proposal(&self, id: ProposalId) -> &Proposal {
        self.proposals.get(&id).unwrap_or(&Proposal::Unknown)
    }

    pub(crate) fn deposit(&self, id: DepositId) -> &Deposit {
        self.deposits.get(&id).unwrap_or(&Deposit::Unknown)
    }

    pub(crate) fn transfer(&self, id: TransferId) -> &Transfer {
        self.transfers.get(&id).unwrap_or(&Transfer::Unknown)
    }

    /// Returns the transfer's request, or refuses if the transfer is unknown, confirmed or closed.
    pub(crate) fn request(&self, id: TransferId) -> Result<&TransferRequest, Refusal> {
        let transfer = self.transfer(id);
        transfer.request().map_or_else(|| transfer.wrong_state(), Ok)
    }

    /// Returns the tokens that the policy in force admits. Empty before there is a policy.
    pub fn tokens(&self) -> Tokens {
        self.policy().map_or_default(|policy| policy.tokens.clone())
    }

    /// Returns whether anything depends on the definition of a token or collection.
    ///
    /// Every deposit, posting, transfer and book transfer needs an account, and accounts are never
    /// removed. Only a contract call can have an amount of a token without one.
    pub(crate) fn uses_token(&self, token: Asset) -> bool {
        let requests = self.open_transfers.iter().filter_map(|id| self.transfer(*id).request());
        let mut parameters = requests
            .filter_map(|request| Some((request.intent.call.as_ref()?, request.intent.network)))
            .flat_map(|(call, network)| call.function.parameters(network));
        self.account_totals.contains_key(&token)
            || parameters.any(|value| value.asset == Some(token))
    }

    /// Returns the kind of all the client's accounts, or `None` if it was never created and has no
    /// account. The default house clients always exist.
    pub fn account_kind(&self, client: ClientId) -> Option<AccountKind> {
        // Otherwise a compromised server could open the default gas station as a client account.
        if [ClientId::default_house(), ClientId::house_pool()].contains(&client)
            || self.house_clients.contains(&client)
        {
            return Some(AccountKind::House);
        }
        if self.account_holders.contains_key(&client) {
            return Some(AccountKind::Client);
        }
        self.clients.origin(client).map(|origin| origin.kind)
    }

    /// Returns the pool that holds the client's funds.
    pub fn pool_of(&self, client: ClientId) -> Pool {
        self.clients.pool(client)
    }

    /// Returns whether any wallet is outside the omnibus pool. If none is, reports omit pools.
    pub fn uses_pools(&self) -> bool {
        self.active_wallets().any(|(_, wallet)| !wallet.pool.is_omnibus())
    }

    /// Returns the NFTs for which a client has an account.
    pub fn items_of(&self, client: ClientId) -> impl Iterator<Item = Asset> {
        let ids = (client, AccountId(Uuid::nil()))..=(client, AccountId(Uuid::max()));
        let accounts = self.item_accounts.range(ids);
        accounts.filter_map(|(_, id)| Some(self.accounts.get(id)?.active().ok()?.asset))
    }

    /// Returns a wallet's network, or `None` if the wallet doesn't exist.
    pub fn network_of(&self, wallet: WalletId) -> Option<Network> {
        Some(self.active_wallet(wallet).ok()?.network)
    }

    /// Returns whether the wallet exists and is a Safe.
    pub fn is_safe(&self, wallet: WalletId) -> bool {
        let key = self.active_wallet(wallet).and_then(|wallet| self.key(wallet.key).existing());
        key.is_ok_and(ActiveKey::is_safe)
    }

    /// Returns whether the address belongs to one of our wallets on this network.
    pub(crate) fn is_own_address(&self, network: Network, address: &Address) -> bool {
        self.active_wallets()
            .any(|(_, wallet)| wallet.network == network && wallet.addresses.contains_key(address))
    }

    /// Returns the longest time that a transfer from this wallet may await approval, in seconds.
    ///
    /// # Errors
    ///
    /// Refuses if the log has no governance configuration yet.
    pub fn transfer_lifetime_s(&self, wallet: WalletId) -> Result<u64, Refusal> {
        // Unknown wallets are refused elsewhere.
        let tier = self.active_wallet(wallet).map_or(Tier::Hot, |active_wallet| active_wallet.tier);
        Ok(self.policy()?.transfer_lifetime_s(tier))
    }

    /// Returns a wallet's outgoing transfers that are neither confirmed nor closed, each with its
    /// request.
    pub fn transfers_from(
        &self,
        wallet: WalletId,
    ) -> impl Iterator<Item = (&Transfer, &TransferRequest)> {
        let open = self.open_transfers.iter().filter_map(|id| self.transfers.get(id));
        let requests = open.filter_map(|transfer| Some((transfer, transfer.request()?)));
        requests.filter(move |(_, request)| request.intent.wallet == wallet)
    }

    /// Returns the withdrawals that wait for a refill of `wallet`, oldest first.
    pub fn awaiting_liquidity(&self, wallet: WalletId) -> impl Iterator<Item = &TransferRequest> {
        let queue =
            self.liquidity_queue.range((wallet, Position::START, TransferId(Uuid::nil()))..);
        let own = queue.take_while(move |(payer, ..)| *payer == wallet);
        own.filter_map(|(.., id)| self.transfer(*id).request())
    }

    fn apply_account(
        &mut self,
        id: AccountId,
        event: &AccountEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        let account = self.accounts.entry(id).or_default();
        let counted = AccountTotals::from_account(account);
        let total_before = account.active().ok().map(|active_account| active_account.total);
        account.evolve(event, time)?;
        let Ok(active_account) = account.active() else { return Ok(()) };
        let sums = self.account_totals.entry(active_account.asset.without_item()).or_default();
        sums.replace(counted, AccountTotals::from_account(account));
        let ActiveAccount { client, asset, kind, .. } = *active_account;
        let key = (self.clients.pool(client), asset, kind);
        let sums = self.pool_totals.entry(key).or_default();
        sums.replace(counted, AccountTotals::from_account(account));
        if *sums == AccountTotals::default() {
            self.pool_totals.remove(&key);
        }
        self.reserves.record_balance_change(id, total_before, active_account);
        let is_new = total_before.is_none();
        if is_new {
            let accounts = self.account_holders.entry(active_account.client).or_default();
            *accounts = accounts.saturating_add(1);
            if active_account.kind == AccountKind::House {
                self.house_clients.insert(active_account.client);
            }
            if active_account.asset.item().is_some() {
                self.item_accounts.insert((active_account.client, id));
            }
        }
        if active_account.overdraft.is_zero() {
            self.overdrawn_accounts.remove(&id);
        } else {
            self.overdrawn_accounts.insert(id);
        }
        Ok(())
    }

    fn apply_proposal(
        &mut self,
        id: ProposalId,
        event: &ProposalEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        if let ProposalEvent::Fulfilled(_) = event {
            self.count_book_transfer(id, time);
        }
        if let ProposalEvent::Opened(opened) = event
            && let Subject::KeyCeremony(ceremony) = &opened.subject
            && let Some(wallet) = &ceremony.wallet
        {
            self.planned_wallets.insert(ceremony.plan.key, wallet.clone());
        }
        let proposal = self.proposals.entry(id).or_default();
        let initiator = proposal.votes().map(|votes| votes.opened.initiator);
        proposal.evolve(event, time)?;
        if matches!(proposal, Proposal::Closed(_)) {
            self.closed.add(ClosedItem::Proposal(id), time);
        }
        match (proposal.votes().map(|votes| &votes.opened), initiator) {
            (Some(Opened { subject: Subject::Transfer(_), .. }), _) | (None, None) => {}
            (Some(opened), _) => {
                self.open_proposals.insert((opened.initiator, id));
            }
            (None, Some(initiator)) => {
                self.open_proposals.remove(&(initiator, id));
            }
        }
        Ok(())
    }

    /// If the proposal is a book transfer, counts it toward the velocity limits for book transfers.
    fn count_book_transfer(&mut self, id: ProposalId, time: Timestamp) {
        let opened = self.proposal(id).votes().map(|votes| &votes.opened);
        if let Some(Opened { subject: Subject::BookTransfer(book_transfer), initiator, .. }) =
            opened
            && self.policy().is_ok_and(Policy::limits_book_transfers)
        {
            for debit in book_transfer.debits(self, *initiator) {
                self.book_usage.count_irrevocable(debit.groups(), debit.asset, debit.amount, time);
            }
        }
    }

    fn apply_deposit(
        &mut self,
        id: DepositId,
        event: &DepositEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        self.index_deposit(id, event);
        if let DepositEvent::Reverted(_) = event {
            self.record_reversal(id);
        }
        let deposit = self.deposits.entry(id).or_default();
        deposit.evolve(event, time)?;
        let awaiting_wallet =
            deposit.seen().filter(|_| deposit.is_waiting()).map(|seen| seen.wallet);
        if matches!(deposit, Deposit::PendingScreening { .. }) {
            self.deposits_pending_screening.insert(id);
        } else {
            self.deposits_pending_screening.remove(&id);
        }
        // Screening results and attestations are now consumed. If a reorg moves the deposit to
        // another block, it must be cleared again.
        if matches!(deposit, Deposit::Credited(_) | Deposit::Reverted(_)) {
            self.screenings.remove(&ScreeningSubject::Deposit(id).id());
            self.reconciliation.attestations.prune(AttestedFact::Deposit(id));
        }
        if matches!(
            event,
            DepositEvent::DepositSeen(_) | DepositEvent::SeenAgain(_) | DepositEvent::Reverted(_)
        ) && let Some(native) = self.native_deposit_of(id)
        {
            self.reconciliation.attestations.discard_utxo(native);
        }
        self.reconciliation.gates.prune_deposit(id);
        self.index_unfinalized(id, time);
        let network = awaiting_wallet.and_then(|wallet| self.network_of(wallet));
        if network.is_some_and(Network::has_own_node) {
            self.uncredited_node_deposits.insert(id);
        } else {
            self.uncredited_node_deposits.remove(&id);
        }
        Ok(())
    }

    /// Keeps wallets out of a new proof of reserves if the ledger has followed only part of a reorg.
    /// They can count both a reverted transfer's inputs, and what a later transfer made of its change.
    fn record_unfinished_reorgs(&mut self) {
        for (id, wallet) in &self.wallets {
            let utxos = wallet.active().and_then(|wallet| wallet.funds.utxos());
            if utxos.is_ok_and(UtxoSet::has_orphaned_spend) {
                self.reconciliation.attestations.record_reorg(*id);
            }
        }
    }

    /// Records what must outlast a deposit's reversal. Call it before the event is applied.
    fn record_reversal(&mut self, id: DepositId) {
        let attestations = &mut self.reconciliation.attestations;
        attestations.prune(AttestedFact::DepositOrphaned(id));
        let mut credited_to = self.deposit_reversals.get(&id).and_then(|last| last.credited_to);
        if let Some(Deposit::Credited(seen)) = self.deposits.get(&id) {
            credited_to = Some(seen.account).filter(|account| *account != AccountId::held(id));
            if self.reserves.open().is_some() {
                attestations.record_reorg(seen.wallet);
            }
        }
        let position = self.head.position;
        self.deposit_reversals.insert(id, DepositReversal { position, credited_to });
    }

    fn apply_transfer(
        &mut self,
        id: TransferId,
        event: &TransferEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        // Capture these first, because closing a transfer discards its attempts and its request.
        let before = self.transfers.get(&id);
        let moves = before.map_or_default(internal_deposit_ids);
        let request = before.and_then(|transfer| {
            transfer
                .request()
                .or_else(|| transfer.unfinalized_attempts().map(|attempts| &attempts.request))
        });
        let payment_request = request.and_then(|request| request.intent.request.clone());
        let allowed_call = request.and_then(TransferRequest::allows);
        self.evolve_transfer(id, event, time)?;
        if let TransferEvent::InternalRequested(requested) = event {
            self.track_allowance(requested);
        } else if let Some(call) = allowed_call {
            self.update_allowance(call, id);
        }
        if let TransferEvent::Requested(requested) = event
            && requested.proposal.is_some()
            && let Some(request) = &requested.intent.request
        {
            self.payment_requests.insert(request.id.clone(), id);
        }
        let Some(transfer @ Transfer::Closed(_)) = self.transfers.get(&id) else { return Ok(()) };
        if let Some(PaymentRequest { id, expires_at, .. }) = payment_request {
            if transfer.is_confirmed() {
                self.closed.add_until(ClosedItem::PaymentRequest(id), expires_at);
            } else {
                // The payment request wasn't paid, so another transfer may pay it.
                self.payment_requests.remove(&id);
            }
        }
        self.closed.add(ClosedItem::Transfer(id), time);
        for closed_transfer in moves {
            self.closed.add(closed_transfer, time);
        }
        Ok(())
    }

    fn evolve_transfer(
        &mut self,
        id: TransferId,
        event: &TransferEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        let transfer = self.transfers.entry(id).or_default();
        let request_before = transfer.request().cloned();
        // This must precede the event, because a finished transfer has no current attempts.
        self.cancellations.track(transfer, event, &self.wallets, &self.reconciliation.attestations);
        let fact_before = AttestedFact::unpaid(transfer);
        let is_new = matches!(transfer, Transfer::Unknown);
        transfer.evolve(event, time)?;
        if is_new {
            transfer.record_position(self.head.position);
        }
        // An attestation doesn't carry over to another attempt, transaction or block.
        let attestations = &mut self.reconciliation.attestations;
        if fact_before != AttestedFact::unpaid(transfer)
            || matches!(event, TransferEvent::AttemptFound(_))
        {
            let claimed = [AttestedFact::Outcome(id), AttestedFact::PaymentOrphaned(id)];
            for fact in fact_before.into_iter().chain(claimed) {
                attestations.prune(fact);
            }
        }
        if let (TransferEvent::Reverted(_), Some(request)) = (event, transfer.request())
            && self.reserves.open().is_some()
        {
            let receiver = request.kind.receiver();
            for wallet in receiver.into_iter().chain([request.intent.wallet]) {
                attestations.record_reorg(wallet);
            }
        }
        // A new transfer has a request only after the event, and an ending one only before it.
        let request = request_before.or_else(|| transfer.request().cloned());
        if let Some(request) = &request {
            // Later events in the same entry consume the reservation.
            if let TransferEvent::Confirmed(_) = event {
                self.record_spent(id, request);
            }
            if let TransferEvent::FeeSubsidized(subsidized) = event {
                let budget = self.fee_budgets.entry(request.intent.network()).or_default();
                *budget = std::mem::take(budget).on(time);
                budget.spend(subsidized.amount);
            }
            self.count_internal_transfer(id, request, event, time);
            self.count_withdrawal_fee(request, event, time);
            self.record_own_payment(request, event, time);
        }
        self.index_transfer(id, request.as_ref());
        self.count_usage(id, event, time);
        Ok(())
    }

    /// Returns the votes that approved an open transfer, even if a confirmation has closed its
    /// proposal. `None` if it isn't approved yet, or needs no approval.
    pub fn approval_of(&self, request: &TransferRequest) -> Option<&Votes> {
        let attempts = self.transfer(request.intent.transfer).unfinalized_attempts();
        let retained = attempts.and_then(|attempts| attempts.retained_votes.as_deref());
        retained.or_else(|| self.proposal(request.proposal()?).approved_votes())
    }

    /// Stores a confirmed transfer's reserved funds with it, so that they can be restored
    /// after a reorg, and the position of its confirmation.
    fn record_spent(&mut self, id: TransferId, request: &TransferRequest) {
        let wallet = self.active_wallet(request.intent.wallet).ok();
        let spent = wallet.and_then(|wallet| wallet.funds.reserved_for(id));
        let votes = self.approval_of(request).cloned().map(Box::new);
        if let Some(transfer) = self.transfers.get_mut(&id) {
            transfer.record_spent(spent, votes, self.head.position);
        }
    }

    /// Charges an internal transfer to its fee budget, and records its transactions so that none is
    /// credited as a deposit.
    fn count_internal_transfer(
        &mut self,
        id: TransferId,
        request: &TransferRequest,
        event: &TransferEvent,
        time: Timestamp,
    ) {
        if !request.is_internal() {
            return;
        }
        let intent = &request.intent;
        let budget = if request.has_rotation_budget() {
            self.rotation_fee_budgets.entry(intent.wallet).or_default()
        } else {
            let budget = self.fee_budgets.entry(intent.network()).or_default();
            *budget = std::mem::take(budget).on(time);
            budget
        };
        let before = budget.authorized();
        // Refills count toward the budget for withdrawal fees instead.
        if request.is_automatic() {
            count_cost(budget, request, event);
        }
        if self.transfers.get(&id).is_some_and(Transfer::is_over) {
            budget.end(id);
        }
        if request.is_gas_top_up()
            && let Some(wallet) = self.wallets.get_mut(&intent.wallet)
            && let Some(cost) = wallet.top_up_cost_mut(intent)
        {
            *cost = cost.saturating_add(budget.authorized()).saturating_sub(before);
        }
        // What a Safe pays has the Safe's own transaction ID, not its submitter's.
        if let TransferEvent::AttemptSigned(AttemptSigned { transaction, .. })
        | TransferEvent::AttemptFound(AttemptFound { transaction, .. }) = event
            && request.submits().is_none()
        {
            self.internal_deposit_ids
                .insert(DepositId::derive(intent.network(), transaction.as_str()));
        }
    }

    /// Records a withdrawal to one of our own addresses, because the resulting deposit originates
    /// from our own wallet.
    fn record_own_payment(
        &mut self,
        request: &TransferRequest,
        event: &TransferEvent,
        time: Timestamp,
    ) {
        let network = request.intent.network();
        if let TransferEvent::AttemptSigned(AttemptSigned { transaction, .. })
        | TransferEvent::AttemptFound(AttemptFound { transaction, .. }) = event
            && request.kind.payment().is_some()
            && self.is_own_address(network, &request.intent.destination)
        {
            let id = DepositId::derive(network, transaction.as_str());
            self.own_payments.insert(id);
            self.closed.add(ClosedItem::OwnPayment(id), time);
        }
    }

    /// Updates the secondary indexes after an event on a transfer.
    fn index_transfer(&mut self, id: TransferId, request: Option<&TransferRequest>) {
        let Some(transfer) = self.transfers.get(&id) else { return };
        if transfer.is_open() {
            self.open_transfers.insert(id);
        } else {
            self.open_transfers.remove(&id);
            self.screenings.remove(&ScreeningSubject::Transfer(id).id());
            self.reconciliation.gates.prune_transfer(id);
        }
        if let Some(&TransferOrder { client, .. }) =
            request.and_then(|request| request.kind.order())
        {
            if matches!(transfer, Transfer::PendingScreening(_) | Transfer::AwaitingApproval(_)) {
                self.waiting_transfers.insert((client, id));
            } else {
                self.waiting_transfers.remove(&(client, id));
            }
        }
        let payment = request.filter(|request| request.kind.payment().is_some());
        if let Some(key) = payment.map(|payment| (payment.intent.wallet, payment.position, id)) {
            if transfer.request().is_some_and(|request| request.awaits_liquidity) {
                self.liquidity_queue.insert(key);
            } else {
                self.liquidity_queue.remove(&key);
            }
        }
        if let Some(payment) = payment.filter(|_| transfer.is_confirmed())
            && let Ok(governance) = self.governance.in_force()
        {
            self.paid.track(&payment.intent, &governance.policy);
        }
    }

    /// Counts a new transfer toward velocity limits, and releases it if it ends without any
    /// possible effect.
    fn count_usage(&mut self, id: TransferId, event: &TransferEvent, time: Timestamp) {
        let Some(transfer) = self.transfers.get(&id) else { return };
        if let TransferEvent::Requested(requested) = event
            && requested.proposal.is_some()
        {
            self.usage.count(usage::CountedRequest::from_event(requested, time));
        } else if let TransferEvent::LiquidityAwaited(_) = event {
            self.usage.carry(id);
        } else if let TransferEvent::Confirmed(_) = event {
            self.usage.recount(id, time);
        } else if self.releases_velocity(id) {
            self.usage.free(id);
        } else if !transfer.is_open() {
            // Until it is finalized, signers may evaluate it again, without later requests.
            self.usage.recount(id, time);
            self.usage.settle(id);
        }
    }

    /// Returns a hash with which two readers of the same log can compare their states.
    ///
    /// # Errors
    ///
    /// A serialization error indicates a bug, because every map key serializes as a string.
    pub fn digest(&self) -> Result<Digest, serde_json::Error> {
        // Maps are sorted and fields are in declaration order, so the serialization is
        // deterministic.
        crate::state::snapshot::to_vec(self).map(|bytes| Digest::sha256(&bytes))
    }
}

/// Returns the deposit ids of an internal transfer's signed transactions, which must be retained
/// for a while after it ends.
fn internal_deposit_ids(transfer: &Transfer) -> Vec<ClosedItem> {
    let attempts =
        transfer.unfinalized_attempts().filter(|attempts| attempts.request.is_internal());
    let Some(Attempts { request, complete, .. }) = attempts else { return Vec::new() };
    let network = request.intent.network();
    // No scan covers our own node, whose gate never reports an instruction as a deposit.
    let block = if let Transfer::Confirmed(payment) = transfer
        && !network.has_own_node()
    {
        Some((network, payment.confirmed.block.height))
    } else {
        None
    };
    let ids = complete
        .values()
        .map(|attempt| DepositId::derive(network, attempt.signed.transaction.as_str()));
    ids.map(|id| ClosedItem::Deposit { id, block }).collect()
}

/// Charges `budget` with the cost that an event authorizes for an internal transfer.
fn count_cost(budget: &mut FeeBudget, request: &TransferRequest, event: &TransferEvent) {
    let intent = &request.intent;
    let funds = intent.network().funds();
    // A gas top-up's amount counts as cost too. Any remainder stays in the wallet, but may be too
    // small to recover.
    let gas = if request.is_gas_top_up() { intent.amount } else { Amount::ZERO };
    // Anything above the max fee is a subsidy, which was counted when it was granted.
    let with_gas = |fee: Amount| fee.min(intent.max_fee).saturating_add(gas);
    if let TransferEvent::InternalRequested(_) = event {
        budget.begin(intent.transfer, with_gas(intent.max_fee));
    } else if let TransferEvent::MaxFeeRaised(raised) = event {
        budget.raise(intent.transfer, raised.max_fee.saturating_add(gas));
    } else if let TransferEvent::Reverted(_) = event {
        budget.reopen(intent.transfer, with_gas(intent.max_fee));
    } else if let TransferEvent::AttemptAuthorized(attempt) = event {
        budget.attempt(intent.transfer, with_gas(attempt.fee), funds);
    } else if let TransferEvent::ReturnAuthorized(returned) = event {
        // This is a cancellation. Internal transfers never have a CPFP child, because on UTXO
        // networks their fee is subtracted from the amount.
        budget.attempt(intent.transfer, with_gas(returned.attempt.fee), funds);
    }
}

impl BookTransfer {
    /// Returns the debit of each account, for velocity limits.
    pub(crate) fn debits(&self, state: &State, initiator: UserId) -> Vec<BookDebit> {
        let debit = |(&account, &amount)| {
            let ActiveAccount { client, asset, .. } = *state.active_account(account).ok()?;
            Some(BookDebit { client, asset: asset.without_item(), amount, initiator })
        };
        self.from.iter().filter_map(debit).collect()
    }
}
