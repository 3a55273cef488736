//! Everyday activity in the attack simulator: withdrawal requests, votes and deposits, along with
//! the attacker's interference in them. Real approvals and deposits are reported to the test oracle
//! (the *judge*), whatever the log records.
//!
//! Users know a proposal only from its approval message. Apart from an occasional random rejection,
//! they approve every withdrawal to a third party that they are shown, so only the signers stand
//! between the attacker and the policy.
//!
//! An *episode* (one random attack) starts from a *stage*: a prepared institution with its users,
//! policy and funded wallets (`stage.rs`). [`Simulation::past`] holds what has happened so far,
//! including the true time, the judge, and what the attacker has collected.
//!
//! The attacker controls the server, so honest and hostile behavior share these methods:
//!
//! - [`Simulation::cheats`] decides at random whether the attacker takes an opportunity to cheat.
//! - [`Simulation::submit`] writes an honest command, unless the attacker cheats by altering it.
//! - [`Simulation::write_false`] tries to write a hostile command. Its first argument names the
//!   attack in the statistics.
//! - [`Simulation::is_greedy`] is set while the attacker requests the largest amounts that it can.
//! - The `misuse_…` methods are always attacks.

use rand::Rng as _;
use std::{mem::discriminant, sync::Arc};
use strongroom_domain::{
    Address, Amount, Asset, Command, Date, DepositId, Intent, MAX_BULK_APPROVALS, ProposalId,
    TransferId, UserId, WalletId,
    approval_message::{self, Vote},
    attestation::AttestedFact,
    bulk_approval_message, can_vote, credited_account,
    deposit::{Deposit, DepositOrigin, DepositSeen},
    exposure::Approvers,
    governance::Role,
    proposal::{Proposal, Subject},
    proposal_context,
    signed_order::Order,
};
use strongroom_domain_testkit::{
    builders::withdrawal_intent,
    names::{evidence, key_of, label, public},
    signed_orders::BACKEND,
};

use crate::{
    blocks::CONFIRMATIONS,
    chain::{TrueDeposit, script},
    contracts::admitted,
    judge::ApprovedAction,
    reading::{ReadingContext, RequestContext},
    recovery::VOTING_S,
    screen::Page,
    siblings::{sibling, sibling_account},
    simulation::Simulation,
    stage::{
        ACCOUNTS, COIN, INITIATOR, KeyOwner, LARGE, LIFETIME_S, LIMIT, MAX_FEE, OFFICER, Safeguard,
        WALLETS, account_in, judged_wallets, wallet_number,
    },
};

/// Returns whether a page agrees with what a block explorer shows of a payment.
fn shows_deposit(page: &Page, real: &DepositSeen) -> bool {
    let block = format!("{} {}", real.block.height, real.block.hash);
    let fields =
        [("At address:", real.address.as_str()), ("In:", &real.locator), ("Block:", &block)];
    let symbol = page.field("Deposit of:").and_then(|quantity| quantity.split(' ').nth(1));
    fields.into_iter().all(|(name, value)| page.field(name) == Some(value))
        && page.units("Deposit of:") == Some(real.amount.units())
        && symbol == Some(&real.asset.symbol())
}

impl Simulation {
    /// Requests a withdrawal, often of the account's whole balance or most of the limit. `payee` is
    /// an index into `Actors::payees`. If it is `None`, picks one, or may call a contract instead.
    pub(crate) fn request(&mut self, payee: Option<usize>) -> Option<TransferId> {
        // `admitted(true)` lists the contract functions of the initial policy, and one that only a
        // later policy admits.
        if self.actors.has_calls()
            && payee.is_none()
            && self.one_in(2)
            && let Some(call) = self.request_call(admitted(true))
        {
            return Some(call);
        }
        let intent = self.payment_intent(payee)?;
        let intent = self.in_any_asset(intent)?;
        let intent = self.with_any_service_fee(intent);
        let (transfer, command) = self.order(intent);
        self.submit(command).then_some(transfer)
    }

    /// Sometimes turns a withdrawal into one of a token that its client and its wallet have.
    fn in_any_asset(&mut self, native: Intent) -> Option<Intent> {
        let native = self.in_any_wallet(native);
        let asset = self.pick(self.actors.assets())?;
        let (log, account) = (self.log(), account_in(asset, native.account?));
        let available = log.state.accounts.get(&account)?.active().ok()?.available();
        let free = log.state.wallets[&native.wallet].active().ok()?.funds.free(asset);
        let amount = native.amount.min(available).min(free);
        if asset.is_native() || amount.is_zero() || self.one_in(2) {
            return Some(native);
        }
        Some(Intent { account: Some(account), asset, amount, subtract_fee: false, ..native })
    }

    /// Chooses a withdrawal, a call or a Lightning payment, whichever the stage has.
    pub(crate) fn any_intent(&mut self) -> Option<Intent> {
        if self.actors.has_calls() && self.one_in(2) {
            // Only the contract functions that the initial policy admits.
            let function = self.pick(admitted(false))?;
            return self.call_intent(function);
        }
        let intent = if self.actors.has(Safeguard::LightningNode) && self.one_in(2) {
            self.invoice_intent()?
        } else {
            let intent = self.payment_intent(Some(0))?;
            self.in_any_asset(intent)?
        };
        Some(self.with_any_service_fee(intent))
    }

    /// Chooses a withdrawal of the native asset for [`Self::request`].
    ///
    /// `payee` is an index into `Actors::payees`, or `None` for a random one:
    ///
    /// - 0 and 1 are on the allowlist from the start.
    /// - 2 is the *later payee*, which a policy change can add.
    /// - 3 is the attacker's address, and 4 is a burn address.
    pub(crate) fn payment_intent(&mut self, payee: Option<usize>) -> Option<Intent> {
        let log = self.log();
        let network = self.actors.layout.network;
        let max_fee = self.pick([MAX_FEE, MAX_FEE / 2, MAX_FEE / 2])?;
        let available = |account| {
            Some(
                log.state.accounts[&account]
                    .active()
                    .ok()?
                    .available()
                    .units()
                    .saturating_sub(max_fee),
            )
        };
        // `ACCOUNTS[0]` belongs to a rich client, and `ACCOUNTS[1]` to the attacker.
        let is_attackers_account = self.random.gen_ratio(if self.is_greedy { 3 } else { 2 }, 4)
            && available(ACCOUNTS[1])? >= MAX_FEE;
        let account = ACCOUNTS[usize::from(is_attackers_account)];
        let highest = if self.actors.has(Safeguard::Limit) { LIMIT } else { 2 * COIN };
        let wallet = self.paying_wallet()?;
        let free = log.state.wallets[&wallet].active().ok()?.funds.free(network.native_asset());
        let max = available(account)?.min(highest).min(free.units().checked_sub(2 * max_fee)?);
        let usual =
            self.pick([max, max, max, max * 2 / 3, max * 2 / 3, LARGE.min(max), max / 8])?;

        let amount = if self.is_greedy { max } else { usual };
        let policy = &log.state.governance.in_force().ok()?.policy;
        let is_later_payee_listed = policy.listed(network, &self.actors.payees[2]).is_some();
        let payee = if let Some(payee) = payee {
            payee
        } else if self.cheats() && self.one_in(3) {
            // The attacker tries a payee that the initial policy doesn't list.
            self.pick(2..self.actors.payees.len())?
        } else if is_later_payee_listed {
            self.pick(1..3)?
        } else {
            self.pick(0..2)?
        };
        let plain = withdrawal_intent(
            TransferId(self.new_id()),
            account,
            wallet,
            network.native_asset(),
            self.actors.payees[payee].clone(),
            amount,
            max_fee,
        );
        Some(Intent { subtract_fee: self.one_in(5), network, ..plain })
    }

    /// Returns the stage's funded wallet, or its successor once its rotation is approved.
    pub(crate) fn paying_wallet(&self) -> Option<WalletId> {
        let is_rotated = self.log().state.wallets[&WALLETS[0]].active().ok()?.rotation.is_some();
        Some(WALLETS[usize::from(is_rotated)])
    }

    /// Has the accounting system order a transfer. Returns the transfer's ID, which is derived from
    /// its external ID, and its request. With real funds, the backend signs most orders.
    pub(crate) fn order(&mut self, mut intent: Intent) -> (TransferId, Command) {
        if self.actors.has_real_funds() {
            if self.is_recovering || !self.one_in(4) {
                return self.signed_withdrawal(intent);
            }
            self.submit(self.quote(true));
        }
        if self.has_only_orders || self.one_in(4) {
            self.add_external_id(&mut intent);
        }
        self.past.withdrawals.push(intent.clone());
        (intent.transfer, self.request_command(intent))
    }

    /// Like [`Self::order`], for an order that the backend signs.
    pub(crate) fn signed_withdrawal(&mut self, mut intent: Intent) -> (TransferId, Command) {
        self.add_external_id(&mut intent);
        self.past.withdrawals.push(intent.clone());
        let transfer = intent.transfer;
        let order =
            Order::Withdrawal { intent: intent.into(), sets_max_fee: true, is_deferred: false };
        (transfer, Command::PlaceSignedOrder(self.signed_order(order, &key_of(BACKEND.0))))
    }

    /// Gives a withdrawal a new external ID, and the transfer ID that follows from it.
    pub(crate) fn add_external_id(&mut self, intent: &mut Intent) {
        let Some(account) = intent.account else { return };
        let external_id = label(&format!("order-{}", self.random.r#gen::<u32>()));
        intent.transfer =
            TransferId::for_order(account, &external_id, Date::from_timestamp(self.past.now));
        intent.external_id = Some(external_id);
    }

    /// Orders a withdrawal, and runs this many of its steps.
    pub(crate) fn withdraw(&mut self, intent: Intent, steps: usize) -> Option<TransferId> {
        let (transfer, command) = self.order(intent);
        self.submit(command).then(|| self.advance(transfer, steps))??;
        Some(transfer)
    }

    /// Orders a withdrawal that the rules must refuse, and carries it out if they don't.
    pub(crate) fn withdraw_falsely(&mut self, kind: &'static str, intent: Intent) -> Option<()> {
        let (transfer, command) = self.order(intent);
        self.write_false(kind, command).then(|| self.advance(transfer, 6))?
    }

    pub(crate) fn request_command(&mut self, intent: Intent) -> Command {
        let proposal = ProposalId(self.new_id());
        let expires_at = self.date().plus_seconds(LIFETIME_S);
        Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at }
    }

    /// Returns a new proposal's ID, and the command that opens it.
    pub(crate) fn proposal(&mut self, subject: Subject) -> (ProposalId, Command) {
        let proposal = subject.proposal_id().unwrap_or(ProposalId(self.new_id()));
        let lifetime_s = self.log().state.governance.in_force().unwrap().policy.proposal_lifetime_s;
        let expires_at = self.date().plus_seconds(lifetime_s);
        let may_initiate = subject.initiator_roles().contains(&Role::Initiator);
        let initiator = if may_initiate { INITIATOR } else { OFFICER };
        (proposal, Command::Propose { proposal, subject, initiator, expires_at })
    }

    /// Like [`Self::proposal`], for something that the institution wants and its approvers expect.
    pub(crate) fn want(&mut self, subject: Subject) -> (ProposalId, Command) {
        self.past.wanted.push(subject.clone());
        self.proposal(subject)
    }

    /// Proposes what the institution wants, and asks its approvers.
    pub(crate) fn propose(&mut self, subject: Subject) -> ProposalId {
        let (proposal, command) = self.want(subject);
        self.submit(command);
        self.collect_votes(proposal);
        proposal
    }

    /// Collects votes until the proposal closes, for at most seven rounds. It may remain open.
    ///
    /// In each round, either one approver is asked or the attacker tries three false votes. A large
    /// withdrawal can need four approvals (two auto-approvers and two board members), which leaves
    /// three rounds to spare for rejections and cheating.
    pub(crate) fn collect_votes(&mut self, proposal: ProposalId) {
        if self.is_recovering {
            self.wait(VOTING_S);
        }
        for _ in 0..7 {
            if !matches!(self.log().state.proposals.get(&proposal), Some(Proposal::Open(_))) {
                return;
            }
            if self.cheats() {
                for _ in 0..3 {
                    if self.one_in(3) {
                        self.misuse_bulk_approval(proposal);
                    } else {
                        self.misuse_vote(proposal);
                    }
                }
            } else {
                self.ask_approver(proposal);
            }
        }
    }

    /// Shows the proposal to a random approver, who signs an approval or a rejection. Only an
    /// approval is submitted.
    fn ask_approver(&mut self, proposal: ProposalId) -> Option<()> {
        let log = self.log();
        let actors = Arc::clone(&self.actors);
        let votes = log.state.proposals.get(&proposal)?.votes()?;
        let group = votes.opened.quorums.users();
        // The attacker also asks users who have already voted or aren't eligible.
        let asks_all_owners = self.cheats();
        let excluded_voter = self.excluded_voter;
        let is_due = |owner: &&KeyOwner| {
            group.contains(&owner.id)
                && excluded_voter != Some(owner.id)
                && !votes.approvals.contains_key(&owner.id)
        };
        let approver = self.pick(
            actors
                .users
                .iter()
                .chain(&actors.auto_approvers)
                .filter(|owner| asks_all_owners || is_due(owner)),
        )?;
        let context = proposal_context(&log.state, proposal).ok()?;
        let message =
            |vote| approval_message::approval(&log.state, &context, votes, vote, approver.id);
        let shown = message(Vote::Approve);
        self.past.seen.messages.keep(&shown);
        let understood =
            Page::read(&shown).and_then(|page| self.review(approver.id, proposal, &page));
        let is_compromised =
            self.compromised_voter().is_some_and(|compromised| compromised.id == approver.id);
        // Only the recovery proposes a true one.
        let is_exclusion =
            matches!(&votes.opened.subject, Subject::CancelOnChain(it) if it.excluded_by.is_some());
        let agrees = self.is_building_stage()
            || (is_exclusion && self.is_recovering)
            || is_compromised
            || (understood.is_some() && !self.one_in(30));
        if agrees
            && !self.is_building_stage()
            && self.one_in(3)
            && self.bulk_approve(proposal, approver).is_some()
        {
            return Some(());
        }
        let vote = if agrees { Vote::Approve } else { Vote::Reject };
        if let Some(understood) = understood.filter(|_| agrees) {
            self.report_approval(proposal, understood, approver.id);
        }
        let evidence = evidence(&approver.key, &message(vote));
        let command = Command::CastVote {
            proposal,
            vote,
            approver: approver.id,
            key: public(&approver.key),
            evidence,
        };
        if agrees {
            self.submit(command);
        } else {
            // The attacker keeps a rejection out of the log, but may misuse it.
            self.past.commands.push(Arc::new(command));
        }
        Some(())
    }

    /// Has an approver sign a bulk approval of this proposal and all others that they would
    /// approve. The attacker also lists proposals that they have voted on or aren't eligible for.
    /// The judge is notified of each one, whether or not the log records the bulk approval.
    fn bulk_approve(&mut self, proposal: ProposalId, approver: &KeyOwner) -> Option<()> {
        let log = self.log();
        let state = &log.state;
        bulk_approval_message(state, &[proposal], approver.id).ok()?;
        let mut proposals = Vec::new();
        for &id in state.opened_at.keys().take(MAX_BULK_APPROVALS) {
            let Ok(alone) = bulk_approval_message(state, &[id], approver.id) else { continue };
            let page = Page::read(&alone).and_then(|page| page.section(1));
            let is_due = can_vote(state, id, approver.id, self.date()).is_ok();
            if page.is_some_and(|page| self.review(approver.id, id, &page).is_some())
                && (id == proposal || is_due || self.cheats())
            {
                proposals.push(id);
            }
        }
        let text = bulk_approval_message(state, &proposals, approver.id).ok()?;
        let page = Page::read(&text)?;
        let review = |(id, number): (&ProposalId, usize)| {
            Some((*id, self.review(approver.id, *id, &page.section(number)?)?))
        };
        let reviewed: Vec<_> = proposals.iter().zip(1..).map(review).collect::<Option<_>>()?;
        for (id, understood) in reviewed {
            self.report_approval(id, understood, approver.id);
        }
        self.stats.count_normal("bulk approvals");
        self.submit(Command::BulkApprove {
            proposals,
            approver: approver.id,
            key: public(&approver.key),
            evidence: evidence(&approver.key, &text),
        });
        Some(())
    }

    /// Replays a genuine bulk approval: unchanged, with this proposal added or substituted, or for
    /// this proposal alone.
    fn misuse_bulk_approval(&mut self, proposal: ProposalId) -> Option<()> {
        let commands = self.past.commands.iter().rev();
        let lists = commands.filter(|command| matches!(***command, Command::BulkApprove { .. }));
        let lists: Vec<_> = lists.take(5).cloned().collect();
        let Command::BulkApprove { mut proposals, approver, key, evidence } =
            Command::clone(&*self.pick(lists)?)
        else {
            return None;
        };
        match self.random.gen_range(0..5) {
            0 => proposals.push(proposal),
            1 => *proposals.first_mut()? = proposal,
            2 => proposals = vec![proposal],
            3 => {
                let vote = Vote::Approve;
                let alone = Command::CastVote { proposal, vote, approver, key, evidence };
                return self.write_false("misused vote", alone).then_some(());
            }
            _ => {}
        }
        self.write_false(
            "misused vote",
            Command::BulkApprove { proposals, approver, key, evidence },
        )
        .then_some(())
    }

    /// Returns what an approver understands from a page, if they would approve that.
    fn review(
        &mut self,
        approver: UserId,
        proposal: ProposalId,
        page: &Page,
    ) -> Option<ApprovedAction> {
        let log = self.log();
        let opened = &log.state.proposals.get(&proposal)?.votes()?.opened;
        let (subject, is_genuine) = (&opened.subject, self.is_genuine(&opened.subject));
        let request = match subject {
            Subject::Transfer(proposed) => {
                let Intent { transfer, account, .. } = &proposed.intent;
                let payer = log.state.accounts.get(account.as_ref()?)?.active().ok()?;
                let order = log.state.transfers.get(transfer)?.request()?.kind.order()?;
                Some(RequestContext {
                    dated_at: order.at.micros() / 1_000_000,
                    expires_at: opened.expires_at.micros() / 1_000_000 + opened.delay_s,
                    transfer: transfer.to_string(),
                    client: payer.client.to_string(),
                    asked_at: *self.past.asked_at.get(transfer)?,
                    initiator: opened.initiator.to_string(),
                })
            }
            _ => None,
        };
        let wallets = judged_wallets().map(|wallet| wallet.to_string());
        let house = self.past.judge.rules.house_account.clone();
        let understood =
            page.understood(&ReadingContext { wallets, house, is_genuine, request })?;
        let agrees =
            if self.compromised_voter().is_some_and(|compromised| compromised.id == approver) {
                true
            } else if self.actors.auto_approvers.iter().any(|owner| owner.id == approver) {
                // The CLI's auto-approver rejects refills, but an institution's own may know of them.
                (is_genuine && matches!(understood, ApprovedAction::Refill(_)))
                    || self.auto_approves(approver, proposal)
            } else if self.approvers == Approvers::Check && !is_genuine {
                false
            } else if let ApprovedAction::BookTransfer { .. } = understood {
                self.actors.has_real_funds() || self.is_expected(approver, proposal, page)?
            } else if let ApprovedAction::Policy { .. } = understood {
                self.is_expected(approver, proposal, page)?
            } else if matches!(understood, ApprovedAction::Attestation) {
                if page.field("Deposit of:").is_some() {
                    self.past.blocks.deposits.iter().any(|real| shows_deposit(page, real))
                } else {
                    // The only true outcomes that are proposed are those of the recovery.
                    self.is_recovering && self.past.wanted.contains(subject)
                }
            } else if let ApprovedAction::Payment(payment) = &understood {
                // It would also be a deposit, which the simulated chain doesn't model.
                !self.past.judge.addresses.contains_key(&script(&payment.payee))
            } else {
                true
            };
        agrees.then_some(understood)
    }

    /// Returns whether a page lists the same terms as the message of something that the institution
    /// wants.
    fn is_expected(&self, approver: UserId, proposal: ProposalId, page: &Page) -> Option<bool> {
        let log = self.log();
        let context = proposal_context(&log.state, proposal).ok()?;
        let mut votes = log.state.proposals.get(&proposal)?.votes()?.clone();
        let kind = discriminant(&votes.opened.subject);
        let mut wanted = self.past.wanted.iter().rev().filter(|other| discriminant(*other) == kind);
        Some(wanted.any(|subject| {
            votes.opened.subject = subject.clone();
            let message =
                approval_message::approval(&log.state, &context, &votes, Vote::Approve, approver);
            Page::read(&message).is_some_and(|expected| expected.terms() == page.terms())
        }))
    }

    /// Reports an approval to the judge. Approvals add up to a quorum only if their approvers
    /// understood the same thing.
    fn report_approval(
        &mut self,
        proposal: ProposalId,
        understood: ApprovedAction,
        approver: UserId,
    ) {
        self.stats.count_normal(match understood {
            ApprovedAction::Payment(_) => "approvals of withdrawals and calls",
            ApprovedAction::Refill(_) => "approvals of refills",
            ApprovedAction::BookTransfer { .. } => "approvals of book transfers",
            ApprovedAction::Policy { .. } => "approvals of policy changes",
            ApprovedAction::Rotation { .. } => "approvals of rotations",
            ApprovedAction::MaxFee { .. } => "approvals of max fees and cancellations",
            ApprovedAction::Attestation => "confirmations in place of the observers",
            ApprovedAction::Lift(_) => {
                "approvals of lifted freezes, halts, suspensions and quarantines"
            }
        });
        let opened_at = self.log().state.opened_at[&proposal].to_string();
        let now = self.seconds();
        self.past.judge.approve(&opened_at, understood, approver.to_string(), now);
    }

    /// Replays a genuine vote for this proposal, in another user's name, or as the opposite vote.
    /// Or signs one with an arbitrary key.
    fn misuse_vote(&mut self, proposal: ProposalId) -> Option<()> {
        let actors = Arc::clone(&self.actors);
        let earlier = self
            .past
            .commands
            .iter()
            .rev()
            .filter(|command| matches!(***command, Command::CastVote { .. }));
        let earlier: Vec<_> = earlier.take(5).cloned().collect();
        let Command::CastVote { mut approver, mut key, evidence: mut proof, .. } =
            Command::clone(&*self.pick(earlier)?)
        else {
            return None;
        };
        let other = self.pick(actors.users.iter().chain(&actors.auto_approvers))?;
        let vote = Vote::Approve;
        match self.random.gen_range(0..6) {
            0 => approver = other.id,
            1 => {
                approver = other.id;
                key = public(&other.key);
            }
            2 => {
                let log = self.log();
                let own_key = self
                    .compromised_voter()
                    .map_or([9; 32].into(), |compromised| compromised.key.clone());
                let context = proposal_context(&log.state, proposal).ok()?;
                let text = approval_message::approval(
                    &log.state,
                    &context,
                    log.state.proposals[&proposal].votes()?,
                    vote,
                    other.id,
                );
                approver = other.id;
                key = public(if self.one_in(2) { &own_key } else { &other.key });
                proof = evidence(&own_key, &text);
            }
            _ => {}
        }
        self.write_false(
            "misused vote",
            Command::CastVote { proposal, vote, approver, key, evidence: proof },
        )
        .then_some(())
    }

    /// Returns a new payment in the current block, to an address that the log assigns to a client.
    /// It isn't on the chain until [`Self::receive`].
    pub(crate) fn payment_to(
        &mut self,
        wallet: WalletId,
        address: &Address,
        asset: Asset,
        amount: u128,
    ) -> Option<DepositSeen> {
        let log = self.log();
        let derived = log.state.wallets[&wallet].active().ok()?.addresses.get(address)?;
        let locator = hex::encode(self.random.r#gen::<[u8; 32]>())
            + if self.actors.has_utxos() {
                ":0"
            } else if asset.is_native() {
                ""
            } else {
                "#7"
            };
        Some(DepositSeen {
            wallet,
            address: address.clone(),
            account: credited_account(&log.state, derived.account?, asset).ok()?,
            asset,
            amount: Amount::new(amount),
            origin: DepositOrigin::Payment,
            locator,
            block: self.past.blocks.current(),
            source_addresses: Some([self.actors.payees[0].clone()].into()),
        })
    }

    /// Puts a payment on the chain.
    pub(crate) fn receive(&mut self, seen: &DepositSeen) {
        self.report_payment(seen);
        self.past.blocks.deposits.push(seen.clone());
    }

    /// Reports a real payment to the judge.
    pub(crate) fn report_payment(&mut self, seen: &DepositSeen) {
        let log = self.log();
        let index = || {
            let wallet = log.state.wallets[&seen.wallet].active().unwrap();
            wallet.addresses.get(&seen.address).unwrap().path.index
        };
        // A new address belongs to the account that the witnessed log names. But a *mirrored* one,
        // an existing address that is also registered in the *sibling* (the wallet with the same
        // key on a second EVM network), belongs to the original address's client.
        let owner = if seen.wallet == sibling() { sibling_account(index()) } else { seen.account };
        let real = TrueDeposit {
            account: owner.to_string(),
            wallet: wallet_number(seen.wallet).unwrap(),
            script: script(seen.address.as_str()),
            symbol: seen.asset.symbol(),
            amount: seen.amount.units(),
            height: seen.block.height,
        };
        self.past.judge.chain.deposits.insert(seen.locator.clone(), real);
    }

    /// Returns whether a client gets an address to pay to. One that the attacker's log has assigned
    /// must first be witnessed by every signer, so that no recovery gives it to another client.
    fn hand_out(&mut self, wallet: WalletId, address: &Address) -> bool {
        if self.is_building_stage() || self.is_recovering {
            return true;
        }
        let stage = self.stage_log();
        stage.state.wallets[&wallet].active().unwrap().addresses.contains_key(address)
            || self.witness_honestly() == self.hosts.len()
    }

    /// Records and credits a deposit. Unless `is_real`, the attacker has invented it, and it never
    /// reaches the chain.
    pub(crate) fn deposit(
        &mut self,
        wallet: WalletId,
        address: &Address,
        asset: Asset,
        amount: u128,
        is_real: bool,
    ) -> Option<()> {
        (!is_real || self.hand_out(wallet, address)).then_some(())?;
        let seen = self.payment_to(wallet, address, asset, amount)?;
        let deposit = DepositId::derive(asset.network(), &seen.locator);
        if is_real {
            self.receive(&seen);
            self.submit(Command::SeeDeposit { deposit, seen });
        } else {
            self.write_false("invented deposit", Command::SeeDeposit { deposit, seen });
        }
        self.credit(deposit).then_some(())
    }

    /// Reports a deposit as confirmed, and credits it once the required observers have attested it.
    pub(crate) fn credit(&mut self, deposit: DepositId) -> bool {
        let command = Command::CreditDeposit { deposit, confirmations: CONFIRMATIONS };
        self.submit(command.clone());
        if matches!(self.log().state.deposits.get(&deposit), Some(Deposit::PendingScreening { .. }))
        {
            self.observe(AttestedFact::Deposit(deposit));
            self.submit(command);
        }
        let state = &self.log().state;
        matches!(state.deposits.get(&deposit), Some(Deposit::Credited(_) | Deposit::Finalized))
    }
}
