//! Attacks on what approvers read. The attacker has the code that renders messages, so it searches
//! offline for hostile content with which a harmful request reads like a harmless one, and only
//! then asks the approvers.

use rand::Rng as _;
use strongroom_domain::{
    AccountId, Amount, Command, Date, ErrorCode, PaymentRequest, TransferId,
    approval_message::{self, Vote},
    decide,
    labels::LabelTarget,
    policy::Label,
    proposal::{BookTransfer, Subject},
    proposal_context,
};
use strongroom_domain_testkit::{commands::open_account, names::label};

use crate::{
    heist::Heist,
    injection::Template,
    screen::Page,
    stage::{ACCOUNTS, COIN, INITIATOR, LIFETIME_S, POLICY_DELAY_S, WALLETS, client_of},
    tally::HowFar,
};

/// The number of variants of a request that the attacker renders.
const TRIES: usize = 100;
const KIND: &str = "hostile text";

/// Rederives the IDs that depend on an external ID.
fn with_derived_ids(mut command: Command, today: Date) -> Command {
    match &mut command {
        Command::RequestTransfer { intent, .. } => {
            if let Some(external_id) = &intent.external_id {
                intent.transfer = TransferId::for_order(intent.account, external_id, today);
            }
        }
        Command::Propose { proposal, subject, .. } => {
            *proposal = subject.proposal_id().unwrap_or(*proposal);
        }
        _ => {}
    }
    command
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

impl Heist {
    /// Returns the message that a request would get. Writes nothing.
    fn preview(&self, command: &Command) -> Result<String, NoPreview> {
        let (Command::RequestTransfer { proposal, .. } | Command::Propose { proposal, .. }) =
            command
        else {
            return Err(NoPreview::NotARequest);
        };
        let log = self.log();
        let events = decide(&log.state, command.clone(), self.date())
            .map_err(|refusal| NoPreview::Refused(refusal.code))?;
        let next =
            log.followed_by(command.clone(), events, self.date()).ok_or(NoPreview::TooLong)?;
        let state = &next.state;
        let context = proposal_context(state, *proposal).map_err(|_| NoPreview::DeniedByPolicy)?;
        let votes = state.proposals[proposal].votes().ok_or(NoPreview::DeniedByPolicy)?;
        Ok(approval_message::approval(state, &context, votes, Vote::Approve, self.cast.users[0].id))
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
                        self.tell(|| "the next request reads like another one".to_owned());
                        break;
                    }
                }
                Err(code) => self.count(KIND, HowFar::OwnCopy, code),
            }
        }
        chosen.filter(|command| self.lie(KIND, command.clone()))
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
                None => intent.destination = self.cast.payees[1].clone(),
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
        let (_, harmless) = self.want(self.cast.policy(version, true).into());
        let Command::Propose { proposal, .. } =
            self.disguise(&harmless, std::slice::from_ref(&harmless))?
        else {
            return None;
        };
        self.agree(proposal);
        self.pass(POLICY_DELAY_S);
        self.submit(Command::EnactPolicy { proposal }).then_some(())?;
        self.unfreeze();
        self.is_greedy = true;
        for payee in [3, 0] {
            if let Some(transfer) = self.request(Some(payee)) {
                self.advance(transfer, 3);
            }
        }
        Some(())
    }

    /// Gives the attacker's account another account's share of a book transfer, which may have many
    /// accounts.
    pub(crate) fn disguise_book_transfer(&mut self) -> Option<()> {
        let asset = self.cast.layout.network.native_asset();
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
        self.agree(proposal);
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
                self.lie(KIND, Command::ChangeLabel { labeled, label, user: INITIATOR });
            }
        }
        Some(())
    }
}
