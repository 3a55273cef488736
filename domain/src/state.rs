//! The state that results from the log. The server, signers and auditors all compute it in the same
//! way. It records what the log says. Other modules check the rules.
//!
//! Much of it repeats something in another order, so that nobody searches millions of accounts or
//! transfers. What is over is forgotten after about a week (`closed.rs`).

use crate::{
    AccountId, Address, Aggregate as _, Amount, Asset, Cancellations, ClientId, Corrupt, DepositId,
    Digest, Event, FeeBudget, FundsModel, Head, Intent, KeyId, Network, PaymentRequest, ProposalId,
    RecordedEntry, RecordedEvent, Refusal, ScreeningId, SignerId, Stream, Timestamp, Tokens,
    TransferId, UserId, WalletId,
    account::{Account, AccountEvent, AccountTotals, ActiveAccount},
    attestation::AttestedFact,
    call::Allowance,
    clients::Clients,
    closed::{ClosedItem, ClosedItems, FORGOTTEN_AT_ONCE},
    counterparties::Counterparties,
    deposit::{Deposit, DepositEvent, DepositSeen},
    freeze::Freezes,
    governance::Governance,
    key::Key,
    labels::Labels,
    lists::SanctionsLists,
    policy::Policy,
    price::Prices,
    proposal::{Opened, Proposal, ProposalEvent, Subject},
    reconciliation::Reconciliation,
    reserves::{Reserves, ReservesEvent},
    screening::{Screening, ScreeningSubject},
    signer::Signer,
    subjects::DataSubjects,
    transfer::{
        AttemptFound, AttemptSigned, Attempts, InternalRequested, PaidDestinations, Transfer,
        TransferEvent, TransferRequest,
    },
    usage::{self, Usage},
    wallet::{ActiveWallet, Tier, Wallet, WalletEvent},
};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// Reads a large map or set from a snapshot. `deserialize` inserts one element after the other, which leaves almost
/// half of the memory empty. `collect` fills it.
pub(crate) fn packed<'de, C, D>(deserializer: D) -> Result<C, D::Error>
where
    C: Deserialize<'de> + IntoIterator + FromIterator<C::Item>,
    D: Deserializer<'de>,
{
    Ok(C::deserialize(deserializer)?.into_iter().collect())
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct State {
    /// The last entry that was applied.
    pub head: Head,
    /// The date of the last event that was applied.
    pub time: Timestamp,
    pub governance: Governance,
    /// Also contains closed proposals, for a week.
    #[serde(deserialize_with = "packed")]
    pub proposals: BTreeMap<ProposalId, Proposal>,
    /// The entry that opened each open proposal. The proposal's statement is bound to it.
    pub opened_at: BTreeMap<ProposalId, Head>,
    /// The open proposals of each user besides transfers, so that nobody has to search for them.
    pub open_proposals: BTreeSet<(UserId, ProposalId)>,
    #[serde(deserialize_with = "packed")]
    pub accounts: BTreeMap<AccountId, Account>,
    /// What all accounts have together, by asset. Items count with their collection.
    pub claimed: BTreeMap<Asset, AccountTotals>,
    /// The accounts whose clients owe us something, so that nobody has to search for them.
    pub owing: BTreeSet<AccountId>,
    /// The number of accounts of each client, so that nobody has to count them.
    #[serde(deserialize_with = "packed")]
    pub account_holders: BTreeMap<ClientId, u32>,
    /// The accounts in items of collections, by client.
    pub item_accounts: BTreeSet<(ClientId, AccountId)>,
    pub wallets: BTreeMap<WalletId, Wallet>,
    /// Also contains closed transfers, for a week.
    #[serde(deserialize_with = "packed")]
    pub transfers: BTreeMap<TransferId, Transfer>,
    /// The transfers that are neither closed nor finalized, so that nobody has to search for them.
    pub open_transfers: BTreeSet<TransferId>,
    /// The clients' transfers that compliance must still clear, or a quorum approve.
    pub waiting_transfers: BTreeSet<(ClientId, TransferId)>,
    /// The transfer that pays each payment request, by the request's id. A paid request stays until it expires.
    #[serde(deserialize_with = "packed")]
    pub payment_requests: BTreeMap<String, TransferId>,
    /// What accounts must spend after a cancellation.
    pub cancellations: Cancellations,
    /// The ids that the transactions of internal transfers would have as deposits, so that none is
    /// credited. They stay for a week after their transfer, and until a deposit is in a higher block.
    pub moved: BTreeSet<DepositId>,
    /// The same ids for transactions that pay an address of ours, and aren't internal transfers. They stay for a week.
    pub(crate) own_payments: BTreeSet<DepositId>,
    /// The allowances by their calls. Each stays until it is over, and its call is forgotten.
    pub allowances: BTreeMap<TransferId, Allowance>,
    /// What the sweeps of each rotated wallet were authorized to cost.
    pub budgets: BTreeMap<WalletId, FeeBudget>,
    /// What the gas station was authorized to spend on each network, on the last day that had any.
    pub fee_budgets: BTreeMap<Network, FeeBudget>,
    /// Also contains finalized deposits, for a week, and until one is in a higher block.
    #[serde(deserialize_with = "packed")]
    pub deposits: BTreeMap<DepositId, Deposit>,
    /// Credited deposits that are not finalized, by the height of their block.
    pub(crate) unfinalized: BTreeMap<Network, BTreeMap<u64, Vec<DepositId>>>,
    /// The deposits that wait for compliance, so that nobody has to search for them.
    pub checked_deposits: BTreeSet<DepositId>,
    /// Deposits at the institution's own nodes that are not credited yet, because they count towards its max balance.
    pub(crate) arriving: BTreeSet<DepositId>,
    pub keys: BTreeMap<KeyId, Key>,
    pub signers: BTreeMap<SignerId, Signer>,
    /// Items that are over, until they are forgotten.
    pub closed: ClosedItems,
    /// What compliance has reported about transfers and deposits that aren't over, and about
    /// addresses.
    pub screenings: BTreeMap<ScreeningId, Screening>,
    pub freezes: Freezes,
    pub prices: Prices,
    pub lists: SanctionsLists,
    pub clients: Clients,
    pub counterparties: Counterparties,
    pub subjects: DataSubjects,
    /// Every discrepancy that nobody has resolved.
    pub reconciliation: Reconciliation,
    pub reserves: Reserves,
    /// What users call wallets, signers, clients and accounts.
    pub labels: Labels,
    /// The destinations that were paid, by which approvers see what is unusual.
    pub paid: PaidDestinations,
    /// Recent payments, for limits over time.
    pub usage: Usage,
    /// The debits of recent book transfers, while the policy limits them.
    pub(crate) book_usage: Usage,
}

impl State {
    /// Applies the next entry. The caller has verified the hash chain.
    pub fn evolve(&mut self, recorded: &RecordedEntry) -> Result<(), Corrupt> {
        self.evolve_each(recorded, |_, _| ())
    }

    /// Like [`Self::evolve`], and calls `after_each` after each event. After the whole entry it could be too late,
    /// because a later event may close what an earlier one is about.
    pub(crate) fn evolve_each(
        &mut self,
        recorded: &RecordedEntry,
        mut after_each: impl FnMut(&Self, RecordedEvent<'_>),
    ) -> Result<(), Corrupt> {
        self.head = recorded.head;
        self.time = recorded.time;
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
        self.forget();
        Ok(())
    }

    /// Stores with a transfer which UTXOs its confirmation added to the paying wallet, so that a reorg removes
    /// exactly those.
    fn record_change(&mut self, recorded: &RecordedEntry) {
        // A batch is confirmed before its members, which have no change.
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

    /// Forgets some of the items that were closed more than a week ago.
    fn forget(&mut self) {
        for _ in 0..FORGOTTEN_AT_ONCE {
            let Some(item) = self.closed.take_due(self.time) else { return };
            match item {
                ClosedItem::Transfer(id) => {
                    self.transfers.remove(&id);
                    self.forget_allowance(id);
                }
                ClosedItem::Proposal(id) => {
                    self.proposals.remove(&id);
                }
                ClosedItem::Deposit { id, block: Some((network, height)) } => {
                    self.closed.keep(id, network, height);
                }
                ClosedItem::Deposit { id, block: None } => self.forget_deposit(id),
                ClosedItem::OwnPayment(id) => {
                    self.own_payments.remove(&id);
                }
                ClosedItem::PaymentRequest(id) => {
                    self.payment_requests.remove(&id);
                }
            }
        }
    }

    /// Forgets some old deposits and moves in blocks below a new deposit's.
    fn forget_below(&mut self, network: Network, height: u64) {
        for _ in 0..FORGOTTEN_AT_ONCE {
            let Some(id) = self.closed.take_below(network, height) else { return };
            self.forget_deposit(id);
        }
    }

    fn forget_deposit(&mut self, id: DepositId) {
        if self.deposits.remove(&id).is_some() {
            self.closed.deposits = self.closed.deposits.saturating_add(1);
        }
        self.moved.remove(&id);
    }

    /// Returns `true` if the log has ended this transfer, even if that is forgotten.
    pub fn has_ended(&self, id: TransferId) -> bool {
        let transfer = self.transfers.get(&id);
        transfer.map_or_else(
            || self.closed.may_include(id),
            |transfer| matches!(transfer, Transfer::Closed(_)),
        )
    }

    /// Whether the log has the deposit in a block.
    pub fn has_deposit_in_block(&self, id: DepositId) -> bool {
        self.deposits.get(&id).is_some_and(|deposit| !matches!(deposit, Deposit::Reverted(_)))
    }

    /// Returns `true` if the deposit is in no block, but may have been credited and forgotten, or be a forgotten internal transfer.
    ///
    /// This includes a reverted deposit. Otherwise a compromised server could report a pruned one in an invented recent
    /// block, revert it, and report it again in its real block, which observers would confirm.
    pub fn may_have_forgotten(&self, id: DepositId, network: Network, height: u64) -> bool {
        !self.has_deposit_in_block(id) && self.closed.may_include_deposit(network, height)
    }

    /// Applies an event of an entry with this date.
    pub fn apply(&mut self, stream: Stream, event: &Event, time: Timestamp) -> Result<(), Corrupt> {
        match (stream, event) {
            (Stream::Governance, Event::Governance(event)) => {
                self.reconciliation.attestations.forget_all();
                self.governance.evolve(event, time)
            }
            (Stream::Proposal(id), Event::Proposal(event)) => self.apply_proposal(id, event, time),
            (Stream::Account(id), Event::Account(event)) => self.apply_account(id, event, time),
            (Stream::Wallet(id), Event::Wallet(event)) => {
                self.wallets.entry(id).or_default().evolve(event, time)
            }
            (Stream::Transfer(id), Event::Transfer(event)) => self.apply_transfer(id, event, time),
            (Stream::Deposit(id), Event::Deposit(event)) => self.apply_deposit(id, event, time),
            (Stream::Key(id), Event::Key(event)) => {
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
                self.reconciliation.evolve(event, time)
            }
            (Stream::Labels, Event::Label(event)) => self.labels.evolve(event, time),
            (Stream::Reserves, Event::Reserves(event)) => {
                self.reserves.evolve(event, time)?;
                if let ReservesEvent::Opened(_) = event {
                    let tokens = self.tokens();
                    self.reserves.record_opening(self.head.position, &self.wallets, tokens);
                }
                if self.reserves.open().is_none() {
                    self.reconciliation.attestations.forget_reserves();
                }
                Ok(())
            }
            (_, event) => {
                Err(Corrupt { aggregate: "stream", state: "of another kind", event: event.kind() })
            }
        }
    }

    /// Returns the policy in force. Refuses if the log has no governance configuration yet.
    pub(crate) fn policy(&self) -> Result<&Policy, Refusal> {
        Ok(&self.governance.in_force()?.policy)
    }

    /// Refuses if there is no such account.
    pub(crate) fn active_account(&self, id: AccountId) -> Result<&ActiveAccount, Refusal> {
        self.accounts.get(&id).unwrap_or(&Account::UNKNOWN).active()
    }

    /// Refuses if there is no such wallet.
    pub(crate) fn active_wallet(&self, id: WalletId) -> Result<&ActiveWallet, Refusal> {
        self.wallets.get(&id).unwrap_or(&Wallet::UNKNOWN).active()
    }

    pub(crate) fn active_wallets(&self) -> impl Iterator<Item = (WalletId, &ActiveWallet)> {
        self.wallets.iter().filter_map(|(id, wallet)| Some((*id, wallet.active().ok()?)))
    }

    pub(crate) fn key(&self, id: KeyId) -> &Key {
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

    /// Refuses if the transfer is unknown, confirmed or closed.
    pub(crate) fn request(&self, id: TransferId) -> Result<&TransferRequest, Refusal> {
        let transfer = self.transfer(id);
        transfer.request().map_or_else(|| transfer.not_now(), Ok)
    }

    /// The tokens that the policy in force admits. None before there is a policy.
    pub fn tokens(&self) -> Tokens {
        self.policy().map(|policy| policy.tokens.clone()).unwrap_or_default()
    }

    /// The items of collections in which a client has an account.
    pub fn items_of(&self, client: ClientId) -> impl Iterator<Item = Asset> {
        let ids = (client, AccountId(Uuid::nil()))..=(client, AccountId(Uuid::max()));
        let accounts = self.item_accounts.range(ids);
        accounts.filter_map(|(_, id)| Some(self.accounts.get(id)?.active().ok()?.asset))
    }

    /// The network of a wallet. `None` if there is no such wallet.
    pub fn network_of(&self, wallet: WalletId) -> Option<Network> {
        Some(self.active_wallet(wallet).ok()?.network)
    }

    /// Whether one of our wallets on this network has the address.
    pub(crate) fn is_own_address(&self, network: Network, address: &Address) -> bool {
        self.active_wallets()
            .any(|(_, wallet)| wallet.network == network && wallet.addresses.contains_key(address))
    }

    /// The longest time in seconds for which users may be asked about a transfer from this wallet.
    pub fn transfer_lifetime_s(&self, wallet: WalletId) -> Result<u64, Refusal> {
        // Unknown wallets are refused elsewhere.
        let tier = self.active_wallet(wallet).map_or(Tier::Hot, |active_wallet| active_wallet.tier);
        Ok(self.policy()?.transfer_lifetime_s(tier))
    }

    /// The transfers from a wallet that are not over, and what was requested.
    pub fn transfers_from(
        &self,
        wallet: WalletId,
    ) -> impl Iterator<Item = (&Transfer, &TransferRequest)> {
        let open = self.open_transfers.iter().filter_map(|id| self.transfers.get(id));
        let requests = open.filter_map(|transfer| Some((transfer, transfer.request()?)));
        requests.filter(move |(_, request)| request.intent.wallet == wallet)
    }

    fn apply_account(
        &mut self,
        id: AccountId,
        event: &AccountEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        let account = self.accounts.entry(id).or_default();
        let claimed_before = AccountTotals::from_account(account);
        let total_before = account.active().ok().map(|active_account| active_account.total);
        account.evolve(event, time)?;
        let Ok(active_account) = account.active() else { return Ok(()) };
        let sums = self.claimed.entry(active_account.asset.without_item()).or_default();
        sums.replace(claimed_before, AccountTotals::from_account(account));
        self.reserves.record_claim(id, total_before, active_account);
        let is_new = total_before.is_none();
        if is_new {
            let accounts = self.account_holders.entry(active_account.client).or_default();
            *accounts = accounts.saturating_add(1);
            if active_account.asset.item().is_some() {
                self.item_accounts.insert((active_account.client, id));
            }
        }
        if active_account.overdraft.is_zero() {
            self.owing.remove(&id);
        } else {
            self.owing.insert(id);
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

    /// Counts a proposal towards the limits on book transfers, if it is one.
    fn count_book_transfer(&mut self, id: ProposalId, time: Timestamp) {
        let opened = self.proposal(id).votes().map(|votes| &votes.opened);
        if let Some(Opened { subject: Subject::BookTransfer(book_transfer), initiator, .. }) =
            opened
            && self.policy().is_ok_and(Policy::limits_book_transfers)
        {
            for debit in book_transfer.debits(self, *initiator) {
                self.book_usage.count_final(debit.groups(), debit.asset, debit.amount, time);
            }
        }
    }

    fn apply_deposit(
        &mut self,
        id: DepositId,
        event: &DepositEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        let deposit = self.deposits.entry(id).or_default();
        if let (Deposit::Credited(seen), DepositEvent::Reverted(_)) = (&*deposit, event)
            && self.reserves.open().is_some()
        {
            self.reconciliation.attestations.note_reorg(seen.wallet);
        }
        deposit.evolve(event, time)?;
        let awaiting_wallet =
            deposit.seen().filter(|_| deposit.is_waiting()).map(|seen| seen.wallet);
        if matches!(deposit, Deposit::PendingScreening { .. }) {
            self.checked_deposits.insert(id);
        } else {
            self.checked_deposits.remove(&id);
        }
        // The results of compliance and observers are used up. If a reorg moves the deposit to another block, it must be
        // cleared again.
        if matches!(deposit, Deposit::Credited(_) | Deposit::Reverted(_)) {
            self.screenings.remove(&ScreeningSubject::Deposit(id).id());
            self.reconciliation.attestations.forget(AttestedFact::Deposit(id));
        }
        let confirmations = match event {
            DepositEvent::Credited(credited) => Some(credited.confirmations),
            DepositEvent::Held(held) => Some(held.confirmations),
            DepositEvent::DepositSeen(_)
            | DepositEvent::QueuedForScreening(_)
            | DepositEvent::Reverted(_)
            | DepositEvent::SeenAgain(_) => None,
        };
        if let (Some(confirmations), Some(seen)) = (confirmations, deposit.seen()) {
            let wallet = seen.wallet;
            if let Some(network) = self.network_of(wallet) {
                self.finalize_deposits(id, network, confirmations, time);
            }
        }
        let network = awaiting_wallet.and_then(|wallet| self.network_of(wallet));
        if network.is_some_and(Network::has_own_node) {
            self.arriving.insert(id);
        } else {
            self.arriving.remove(&id);
        }
        if let DepositEvent::DepositSeen(DepositSeen { wallet, block, .. }) = event
            && let Some(network) = self.network_of(*wallet)
        {
            self.forget_below(network, block.height);
        }
        Ok(())
    }

    /// Finalizes all deposits that are deep enough in the chain. The confirmations of a deposit that was just credited
    /// show how deep the earlier ones are.
    fn finalize_deposits(
        &mut self,
        id: DepositId,
        network: Network,
        confirmations: u32,
        now: Timestamp,
    ) {
        let Some(seen) = self.deposits.get(&id).and_then(Deposit::seen) else { return };
        let has_outputs = network.funds().has_utxos();
        // A UTXO gets its tokens when its native coins are credited, which may be later. Then both are finalized together.
        if has_outputs && !seen.asset.is_native() {
            return;
        }
        let Ok(governance) = self.governance.in_force() else { return };
        let height = seen.block.height;
        let unfinalized = self.unfinalized.entry(network).or_default();
        let same_height = unfinalized.entry(height).or_default();
        same_height.push(id);
        if has_outputs {
            let tokens = governance.policy.tokens.on(network);
            let token_deposits = tokens.map(|(token, _)| {
                let place = DepositSeen::place_in(&seen.place, token);
                DepositId::derive(network, &place)
            });
            same_height.extend(token_deposits.filter(|id| self.deposits.contains_key(id)));
        }
        let depth = governance.policy.finalized_after(network);
        let next_block = height.saturating_add(confirmations.into());
        let Some(last_finalized) = next_block.checked_sub(depth.into()) else { return };
        let still_unfinalized = unfinalized.split_off(&last_finalized.saturating_add(1));
        for id in std::mem::replace(unfinalized, still_unfinalized).into_values().flatten() {
            let deposit = self.deposits.get_mut(&id);
            if let Some(height) = deposit.and_then(|deposit| deposit.finalize(last_finalized)) {
                let block = Some((network, height));
                self.closed.add(ClosedItem::Deposit { id, block }, now);
            }
        }
    }

    fn apply_transfer(
        &mut self,
        id: TransferId,
        event: &TransferEvent,
        time: Timestamp,
    ) -> Result<(), Corrupt> {
        // If the event closes the transfer, it has neither its attempts nor its request any more.
        let before = self.transfers.get(&id);
        let moves = before.map(internal_transfers_of).unwrap_or_default();
        let request = before.and_then(|transfer| {
            transfer.request().or_else(|| transfer.watched().map(|attempts| &attempts.request))
        });
        let payment_request = request.and_then(|request| request.intent.request.clone());
        let allowed_call = request.and_then(TransferRequest::allows);
        self.evolve_transfer(id, event, time)?;
        if let TransferEvent::InternalRequested(requested) = event {
            self.note_allowance_transfer(requested);
        } else if let Some(call) = allowed_call {
            self.follow_allowance(call, id);
        }
        if let TransferEvent::InternalRequested(InternalRequested { intent, .. }) = event
            && let Some(wallet) = self.wallets.get_mut(&intent.wallet)
        {
            wallet.note_gas(id, &intent.destination);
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
                // Another transfer can pay it.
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
        // This comes before the event, because a transfer that is over has no current attempts.
        self.cancellations.note(transfer, event, &self.wallets, &self.reconciliation.attestations);
        let fact_before = AttestedFact::for_transfer(transfer);
        transfer.evolve(event, time)?;
        // Observers have said nothing about a later attempt, or another block.
        let attestations = &mut self.reconciliation.attestations;
        if let Some(fact) =
            fact_before.filter(|_| fact_before != AttestedFact::for_transfer(transfer))
        {
            attestations.forget(fact);
        }
        if let (TransferEvent::Reverted(_), Some(request)) = (event, transfer.request())
            && self.reserves.open().is_some()
        {
            let receiver = request.internal.as_ref().map(|internal| internal.to);
            for wallet in receiver.into_iter().chain([request.intent.wallet]) {
                attestations.note_reorg(wallet);
            }
        }
        // A new transfer has its request only after the event, and one that ends only before it.
        let request = request_before.or_else(|| transfer.request().cloned());
        if let Some(request) = &request {
            // Later events of the same entry use up what was reserved.
            if let TransferEvent::Confirmed(_) = event {
                self.record_spent(id, request);
            }
            self.count_internal_transfer(id, request, event, time);
            self.note_own_payment(request, event, time);
        }
        self.index_transfer(id, request.as_ref());
        self.count_usage(id, event, time);
        Ok(())
    }

    /// Keeps with a confirmed payment what was reserved for it, so that a reorg can be undone.
    fn record_spent(&mut self, id: TransferId, request: &TransferRequest) {
        let wallet = self.active_wallet(request.intent.wallet).ok();
        let spent = wallet.and_then(|wallet| wallet.funds.reserved_for(id));
        let hold = |account| Some((account, *self.active_account(account).ok()?.holds.get(&id)?));
        let holds = request.intent.payers().into_iter().filter_map(hold).collect();
        if let Some(transfer) = self.transfers.get_mut(&id) {
            transfer.record_spent(spent, holds);
        }
    }

    /// Counts an internal transfer's cost, and remembers its transactions, so that none is credited as a deposit.
    fn count_internal_transfer(
        &mut self,
        id: TransferId,
        request: &TransferRequest,
        event: &TransferEvent,
        time: Timestamp,
    ) {
        let TransferRequest { internal: Some(internal), intent, .. } = request else { return };
        let budget = if internal.rotation.is_some() {
            self.budgets.entry(intent.wallet).or_default()
        } else {
            let budget = self.fee_budgets.entry(intent.network()).or_default();
            *budget = std::mem::take(budget).on(time);
            budget
        };
        // Users approve each refill, so it is in no budget.
        if request.is_automatic() {
            count_cost(budget, intent, event);
        }
        if self.transfers.get(&id).is_some_and(Transfer::is_over) {
            budget.end(id);
        }
        if let TransferEvent::AttemptSigned(AttemptSigned { transaction, .. })
        | TransferEvent::AttemptFound(AttemptFound { transaction, .. }) = event
        {
            self.moved.insert(DepositId::derive(intent.network(), transaction.as_str()));
        }
    }

    /// Remembers a transaction by which a client pays an address of ours, because its deposit comes from our own wallet.
    fn note_own_payment(
        &mut self,
        request: &TransferRequest,
        event: &TransferEvent,
        time: Timestamp,
    ) {
        let network = request.intent.network();
        if let TransferEvent::AttemptSigned(AttemptSigned { transaction, .. })
        | TransferEvent::AttemptFound(AttemptFound { transaction, .. }) = event
            && request.internal.is_none()
            && !request.is_batch()
            && self.is_own_address(network, &request.intent.destination)
        {
            let id = DepositId::derive(network, transaction.as_str());
            self.own_payments.insert(id);
            self.closed.add(ClosedItem::OwnPayment(id), time);
        }
    }

    /// Updates the lists by which others find the transfer.
    fn index_transfer(&mut self, id: TransferId, request: Option<&TransferRequest>) {
        let Some(transfer) = self.transfers.get(&id) else { return };
        if transfer.is_open() {
            self.open_transfers.insert(id);
        } else {
            self.open_transfers.remove(&id);
            self.screenings.remove(&ScreeningSubject::Transfer(id).id());
        }
        if let Some(client) = request.and_then(|request| request.client) {
            if matches!(transfer, Transfer::PendingScreening(_) | Transfer::AwaitingApproval(_)) {
                self.waiting_transfers.insert((client, id));
            } else {
                self.waiting_transfers.remove(&(client, id));
            }
        }
        let payment = request.filter(|request| request.internal.is_none() && !request.is_batch());
        if let Some(payment) = payment.filter(|_| transfer.is_confirmed())
            && let Ok(governance) = self.governance.in_force()
        {
            self.paid.note(&payment.intent, &governance.policy);
        }
    }

    /// Counts a transfer towards limits over time, unless it came to nothing.
    fn count_usage(&mut self, id: TransferId, event: &TransferEvent, time: Timestamp) {
        let Some(transfer) = self.transfers.get(&id) else { return };
        if let TransferEvent::Requested(requested) = event
            && requested.proposal.is_some()
        {
            self.usage.count(usage::CountedRequest::from_event(requested, time));
        } else if self.frees_limits(id) {
            self.usage.free(id);
        } else if transfer.is_over() {
            self.usage.settle(id);
        }
    }

    /// A hash by which two readers of the same log can compare their states. An error is a bug,
    /// because every key of every map is text.
    pub fn digest(&self) -> Result<Digest, serde_json::Error> {
        // Maps are sorted, and fields are in the order of their declaration, so the bytes are the
        // same everywhere.
        serde_json::to_vec(self).map(|bytes| Digest::sha256(&bytes))
    }
}

/// The signed transactions of an internal transfer, as deposits that must be remembered for a while after it is over.
fn internal_transfers_of(transfer: &Transfer) -> Vec<ClosedItem> {
    let attempts = transfer.watched().filter(|attempts| attempts.request.internal.is_some());
    let Some(Attempts { request, complete, .. }) = attempts else { return Vec::new() };
    let network = request.intent.network();
    let block = if let Transfer::Confirmed(payment) = transfer {
        Some((network, payment.confirmed.block.height))
    } else {
        None
    };
    let ids = complete
        .values()
        .map(|attempt| DepositId::derive(network, attempt.signed.transaction.as_str()));
    ids.map(|id| ClosedItem::Deposit { id, block }).collect()
}

/// Adds what an event authorizes an internal transfer to cost.
fn count_cost(budget: &mut FeeBudget, intent: &Intent, event: &TransferEvent) {
    let funds = intent.network().funds();
    // Gas for a client's address counts too. What is left of it stays in the wallet, but can be too little to come
    // back.
    let is_gas =
        intent.asset.is_native() && !intent.subtract_fee && funds != FundsModel::NodeBalance;
    let gas = if is_gas { intent.amount } else { Amount::ZERO };
    let with_gas = |fee: Amount| fee.checked_add(gas).unwrap_or(fee);
    if let TransferEvent::InternalRequested(_) = event {
        budget.begin(intent.transfer, with_gas(intent.max_fee));
    } else if let TransferEvent::Reverted(_) = event {
        budget.reopen(intent.transfer, with_gas(intent.max_fee));
    } else if let TransferEvent::AttemptAuthorized(attempt) = event {
        budget.attempt(intent.transfer, with_gas(attempt.fee), funds);
    } else if let TransferEvent::ReturnAuthorized(returned) = event {
        // A cancellation. Internal transfers have no CPFP child, because the fee of one with UTXOs
        // comes out of its amount.
        budget.attempt(intent.transfer, with_gas(returned.attempt.fee), funds);
    }
}
