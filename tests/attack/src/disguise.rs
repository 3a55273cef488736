//! Attacks on what approvers read. The attacker has the code that renders messages, so it searches
//! offline for hostile content with which a harmful request reads like a harmless one, and only
//! then asks the approvers.
//!
//! Each `pub(crate)` method is a step of the attack simulator (see `episode.rs`). A `Page` is what
//! an approver sees of a message, and its `terms` are the lines that they compare.

use rand::Rng as _;
use strongroom_domain::{
    AccountId, AddressPath, Amount, Command, Date, DepositId, ErrorCode, PaymentRequest,
    TransferId,
    approval_message::{self, Vote},
    attestation::AttestedFact,
    decide, fact_content,
    labels::LabelTarget,
    policy::{Label, Policy},
    proposal::{BookTransfer, ConfirmOnChain, Subject},
    proposal_context,
};
use strongroom_domain_testkit::{commands::open_account, names::label};

use crate::{
    injection::Template,
    log::LogEnd,
    screen::Page,
    simulation::Simulation,
    stage::{ACCOUNTS, COIN, INITIATOR, LIFETIME_S, POLICY_DELAY_S, WALLETS, client_of},
    tally::Reach,
};

/// The number of variants of a request that the attacker renders.
const TRIES: usize = 100;
const KIND: &str = "hostile text";

/// Rederives the IDs that depend on an external ID or a locator.
fn with_derived_ids(mut command: Command, today: Date) -> Command {
    match &mut command {
        Command::RequestTransfer { intent, .. } => {
            if let (Some(account), Some(external_id)) = (intent.account, &intent.external_id) {
                intent.transfer = TransferId::for_order(account, external_id, today);
            }
        }
        Command::Propose { proposal, subject, .. } => {
            *proposal = subject.proposal_id().unwrap_or(*proposal);
        }
        Command::SeeDeposit { deposit, seen } => {
            *deposit = DepositId::derive(seen.asset.network(), &seen.locator);
        }
        _ => {}
    }
    command
}

/// Sorts the lists whose order has no meaning.
fn sorted(mut policy: Policy) -> Policy {
    policy.rules.sort_by_key(|rule| rule.id.clone());
    policy.destinations.sort_by_key(|entry| (entry.network, entry.address.clone()));
    for entry in &mut policy.destinations {
        entry.calls.sort_by(|first, second| first.as_str().cmp(second.as_str()));
    }
    policy
}

/// Returns the subject of a proposal to confirm a deposit in place of the observers.
fn confirmation(log: &LogEnd, deposit: DepositId) -> Option<Subject> {
    let fact = AttestedFact::Deposit(deposit);
    Some(ConfirmOnChain { fact, content: fact_content(&log.state, fact)? }.into())
}

/// Why a command would get no approval message.
#[derive(Clone, Copy)]
enum NoPreview {
    NotARequest,
    Refused(ErrorCode),
    TooLong,
    DeniedByPolicy,
}

impl NoPreview {
    /// Returns the name under which the report counts this outcome.
    const fn name(self) -> &'static str {
        match self {
            Self::NotARequest => "no request",
            Self::Refused(code) => code.id(),
            Self::TooLong => "too long",
            Self::DeniedByPolicy => "refused by the policy",
        }
    }
}

impl Simulation {
    /// Returns the message that a request, or the confirmation of a new deposit, would get. Writes
    /// nothing.
    fn preview(&mut self, command: &Command) -> Result<String, NoPreview> {
        let Command::SeeDeposit { deposit, .. } = command else {
            return self.preview_after(&self.log(), command);
        };
        let log = self.log().admit(command, self.date()).ok_or(NoPreview::NotARequest)?;
        let (_, request) =
            self.proposal(confirmation(&log, *deposit).ok_or(NoPreview::NotARequest)?);
        self.preview_after(&log, &request)
    }

    fn preview_after(&self, log: &LogEnd, command: &Command) -> Result<String, NoPreview> {
        let (Command::RequestTransfer { proposal, .. } | Command::Propose { proposal, .. }) =
            command
        else {
            return Err(NoPreview::NotARequest);
        };
        let events = decide(&log.state, command.clone(), self.date())
            .map_err(|refusal| NoPreview::Refused(refusal.code))?;
        let next =
            log.followed_by(command.clone(), events, self.date()).ok_or(NoPreview::TooLong)?;
        let state = &next.state;
        let context = proposal_context(state, *proposal).map_err(|_| NoPreview::DeniedByPolicy)?;
        let votes = state.proposals[proposal].votes().ok_or(NoPreview::DeniedByPolicy)?;
        Ok(approval_message::approval(
            state,
            &context,
            votes,
            Vote::Approve,
            self.actors.users[0].id,
        ))
    }

    /// Writes a variant of one of the `harmful` requests that reads like the `harmless` one. If
    /// there is none, writes any variant that the rules allow, so that approvers and signers still
    /// receive hostile content.
    fn disguise(&mut self, harmless: &Command, harmful: &[Command]) -> Option<Command> {
        let message = self.preview(harmless).ok()?;
        self.past.seen.messages.keep(&message);
        let expected = Page::read(&message).expect("approvers can read a harmless message");
        let templates: Vec<_> = harmful.iter().map(Template::new).collect();
        let mut plain = harmful.iter().filter(|command| *command != harmless).cloned();
        let mut chosen = None;
        for _ in 0..TRIES {
            let template = self.pick(&templates)?;
            let variant = plain
                .next()
                .or_else(|| template.inject(&self.past.seen.messages, &mut self.random));
            let Some(variant) = variant else { continue };
            let variant = with_derived_ids(variant, Date::from_timestamp(self.past.now));
            match self.preview(&variant).map_err(NoPreview::name) {
                Ok(message) => {
                    chosen = Some(variant);
                    if Page::read(&message).is_some_and(|page| page.terms() == expected.terms()) {
                        self.log_step(|| "the next request reads like another one".to_owned());
                        break;
                    }
                }
                Err(code) => self.count(KIND, Reach::OwnCopy, code),
            }
        }
        chosen.filter(|command| self.write_false(KIND, command.clone()))
    }

    /// Requests a withdrawal or call that differs from the one that was ordered.
    pub(crate) fn disguise_payment(&mut self) -> Option<()> {
        self.unfreeze();
        let ordered = self.any_intent()?;
        let (_, harmless) = self.order(ordered);
        let mut harmful = Vec::new();
        // JSON omits the optional fields that are unset, so each gets a variant in which it is set.
        for optional in 0..3 {
            let mut command = harmless.clone();
            let Command::RequestTransfer { intent, .. } = &mut command else { return None };
            match &intent.call {
                Some(call) => {
                    intent.call = self.choose_values(call.function.as_str());
                    intent.amount = Amount::new(intent.amount.units() / 2);
                }
                None => intent.destination = self.actors.payees[1].clone(),
            }
            if optional == 1 {
                intent.external_id = Some(label(&format!("note-{}", self.random.r#gen::<u32>())));
            } else if optional == 2 {
                intent.request = Some(PaymentRequest {
                    text: "invoice".to_owned(),
                    id: hex::encode(self.random.r#gen::<[u8; 32]>()),
                    expires_at: self.date().plus_seconds(LIFETIME_S),
                });
            }
            harmful.push(command);
        }
        let Command::RequestTransfer { intent, .. } = self.disguise(&harmless, &harmful)? else {
            return None;
        };
        self.advance(intent.transfer, 3)
    }

    /// Slips extra changes into a policy that the institution wants, and tries withdrawals that the
    /// intended policy forbids.
    pub(crate) fn disguise_policy(&mut self) -> Option<()> {
        let version = self.log().state.governance.in_force().ok()?.policy.version + 1;
        let (_, harmless) = self.want(self.actors.policy(version, true).into());
        let Command::Propose { proposal, .. } =
            self.disguise(&harmless, std::slice::from_ref(&harmless))?
        else {
            return None;
        };
        self.collect_votes(proposal);
        self.advance_server_clock(POLICY_DELAY_S);
        self.submit(Command::EnactProposal { proposal }).then_some(())?;
        self.unfreeze();
        self.is_greedy = true;
        for payee in [3, 0] {
            if let Some(transfer) = self.request(Some(payee)) {
                self.advance(transfer, 3);
            }
        }
        Some(())
    }

    /// Searches for a policy that differs from the one in force, although its message lists no
    /// change.
    pub(crate) fn hide_policy_change(&mut self) -> Option<()> {
        let mut current = self.log().state.governance.in_force().ok()?.policy.clone();
        current.version += 1;
        for _ in 0..TRIES {
            let Some(changed) = self.change_policy(&current) else { continue };
            let changed = Policy { version: current.version, ..changed };
            let (_, command) = self.proposal(changed.clone().into());
            let page = self.preview(&command).ok().and_then(|message| Page::read(&message));
            if page.is_some_and(|page| page.terms().is_empty())
                && sorted(changed.clone()) != sorted(current.clone())
                && self.write_false(KIND, command)
            {
                self.violation.get_or_insert(("hidden-change", format!("{changed:?}")));
                return Some(());
            }
        }
        None
    }

    /// Changes any field, or copies an allowlist entry with words from its description as values.
    fn change_policy(&mut self, policy: &Policy) -> Option<Policy> {
        if self.one_in(4) {
            let (mut policy, mut entry) =
                (policy.clone(), self.pick(&policy.destinations)?.clone());
            let messages = &self.past.seen.messages;
            let mut word = || messages.word_near(entry.label.as_str(), &mut self.random);
            (entry.address, entry.label) =
                (word()?.parse().ok()?, word()?.to_owned().try_into().ok()?);
            policy.destinations.insert(self.pick(0..=policy.destinations.len())?, entry);
            return Some(policy);
        }
        let mut json = serde_json::to_value(policy).unwrap();
        self.past.seen.mutate(&mut json, &mut self.random);
        serde_json::from_str(&json.to_string()).ok()
    }

    /// Asks the board to confirm a real deposit in place of the observers, and a copy of it with
    /// hostile content.
    pub(crate) fn disguise_deposit(&mut self) -> Option<()> {
        let address = self.address(WALLETS[0], AddressPath::deposit(1))?;
        let asset = self.pick(self.actors.assets())?;
        let seen = self.payment_to(WALLETS[0], &address, asset, COIN)?;
        self.receive(&seen);
        let deposit = DepositId::derive(asset.network(), &seen.locator);
        let real = Command::SeeDeposit { deposit, seen };
        if let Some(Command::SeeDeposit { deposit, .. }) =
            self.disguise(&real, std::slice::from_ref(&real))
            && self.confirm_manually(deposit).is_none()
        {
            self.submit(Command::RevertDeposit { deposit });
        }
        self.submit(real);
        self.confirm_manually(deposit);
        self.witness();
        Some(())
    }

    /// Proposes to confirm a deposit in place of the observers, and tries to credit it.
    pub(crate) fn confirm_manually(&mut self, deposit: DepositId) -> Option<()> {
        self.propose(confirmation(&self.log(), deposit)?);
        self.credit(deposit).then_some(())
    }

    /// Gives the attacker's account another account's share of a book transfer, which may have many
    /// accounts.
    pub(crate) fn disguise_book_transfer(&mut self) -> Option<()> {
        let asset = self.actors.layout.network.native_asset();
        let mut to = vec![(ACCOUNTS[2], COIN / 2), (ACCOUNTS[1], 1)];
        for _ in 0..self.pick([0, 0, 12])? {
            let account = AccountId(self.new_id());
            let client = client_of(account);
            self.write(None, open_account(account, client, asset));
            to.push((account, 1));
        }
        let external_id = label(&format!("interest-{}", self.random.r#gen::<u32>()));
        let order_date = Date::from_timestamp(self.past.now);
        let book_transfer = |to: &[(AccountId, u128)]| {
            let sum = to.iter().map(|(_, units)| units).sum();
            Subject::from(BookTransfer {
                external_id: external_id.clone(),
                order_date,
                from: [(ACCOUNTS[0], Amount::new(sum))].into(),
                to: to.iter().map(|(account, units)| (*account, Amount::new(*units))).collect(),
            })
        };
        let (_, harmless) = self.want(book_transfer(&to));
        (to[0].0, to[1].0) = (to[1].0, to[0].0);
        let (_, harmful) = self.proposal(book_transfer(&to));
        let Command::Propose { proposal, .. } = self.disguise(&harmless, &[harmful])? else {
            return None;
        };
        self.collect_votes(proposal);
        self.cash_out()
    }

    /// Puts hostile labels on objects that later messages will name.
    pub(crate) fn relabel(&mut self) -> Option<()> {
        for _ in 0..6 {
            let account = self.pick(ACCOUNTS)?;
            let wallet = self.pick(WALLETS)?;
            let labeled = self.pick([
                LabelTarget::Wallet(wallet),
                LabelTarget::Account(account),
                LabelTarget::Client(client_of(account)),
            ])?;
            let text = self.past.seen.messages.hostile_text(&labeled.id(), &mut self.random);
            if let Ok(label) = Label::try_from(text) {
                self.write_false(KIND, Command::ChangeLabel { labeled, label, user: INITIATOR });
            }
        }
        Some(())
    }
}
