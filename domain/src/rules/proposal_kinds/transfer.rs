//! The `transfer` proposal, which approves a transfer that has passed the policy.
//!
//! This file also has the functions with which other proposal kinds describe a transfer *under
//! way*, meaning one that has been requested but isn't yet confirmed or closed.

use super::prelude::*;
use crate::{
    aggregates::{
        approvals::proposal::{ProposedTransfer, TransferAnomaly},
        ledger::account::ActiveAccount,
        transfers::{
            intent::{Intent, PaymentRequest},
            transfer::{BatchWithdrawal, Command},
        },
    },
    rules::{
        approval_message::{house_mark, is_confirmed_house},
        ledger::holds,
    },
};
use strongroom_primitives::{AccountId, Digest, Label, Reason, TransferId};

impl ProposalAction for ProposedTransfer {
    fn execute(&self, state: &State, _: &ApprovedProposal) -> DecisionResult {
        state.decide_transfer(self.intent.transfer, Command::Approve)
    }

    fn stays_approved(&self) -> bool {
        true
    }

    fn on_abort(&self, state: &State, end: Command, _: &Reason) -> DecisionResult {
        Ok(state.decide_transfer(self.intent.transfer, end)?.and(holds::void(state, &self.intent)?))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        // The common part of the approval message already shows the delay as the proposal's time
        // lock.
        let Self { intent, known_as, delay_s: _, waits_until, unusual } = self;
        let wait =
            waits_until.map(|until| phrase!("waits for a refill until {}", Phrase::time(until)));
        let service_fee = intent.service_fee.as_ref().map(|fee| {
            phrase!("{} on top, to a house account", quantity(state, fee.amount, intent.asset))
        });
        let external_id = intent.external_id.as_ref().map(|id| Phrase::quoted(id.as_str()));
        Message::default()
            .field("PAY", quantity(state, intent.amount, intent.asset))
            .and(value(state, intent))
            .fields("Token:", token(state, intent))
            .field("To:", &intent.destination)
            .field("Known as:", known_as)
            .fields("To wallet:", receiving_wallet(state, names, known_as))
            .and(call_lines(state, intent))
            .fields("Client:", client(state, intent).map(|client| names.name(client)))
            .fields("Funds:", whose_funds(state, intent, known_as))
            .fields("UNUSUAL:", unusual.iter().map(|fact| fact.describe(state, intent)))
            .fields("Contract:", contract_warning(intent))
            .fields("Service fee:", service_fee)
            .fields("Arrives:", min_arrival(state, intent))
            .field("Network:", intent.network())
            .field("Wallet:", names.name(LabelTarget::Wallet(intent.wallet)))
            .field("Max fee:", quantity(state, intent.max_fee, intent.network().native_asset()))
            .fields("Priority:", (!intent.priority.is_default()).then_some(intent.priority.name()))
            .and(intent.request.as_ref().map_or_default(invoice_lines))
            .fields("If short:", wait)
            .fields("External ID:", external_id)
            .identified_by(identifiers(state, names, intent))
    }
}

fn identifiers(state: &State, names: LabelResolver<'_>, intent: &Intent) -> Message {
    Message::default()
        .field("Base units:", intent.amount)
        .field("From wallet:", intent.wallet)
        .fields("For account:", intent.account.map(|id| names.id(LabelTarget::Account(id))))
        .fields("Client ID:", client(state, intent).map(LabelTarget::id))
        .fields("Fee account:", fee_payer(state, names, intent))
        .fields("Revenue to:", intent.service_fee.as_ref().map(|fee| fee.account))
        .fields("Order date:", intent.external_id.as_ref().and(intent.order_date()))
        .field("Transfer:", intent.transfer)
}

/// Shows the value by which the policy judged the transfer.
fn value(state: &State, intent: &Intent) -> Message {
    let Some(request) = state.transfer(intent.transfer).request() else {
        return Message::default();
    };
    value_line(state, request.priced.as_ref().map(|priced| (priced.value, &priced.currency)))
}

const fn contract_warning(intent: &Intent) -> Option<&'static str> {
    match (intent.to_contract, intent.call.is_some(), intent.asset.is_native()) {
        (false, false, _) | (true, true, _) => None,
        (false, true, _) => Some("NO, says the server's node, although this calls a function"),
        (true, false, true) => {
            Some("yes, says the server's node, so its code runs when it is paid")
        }
        (true, false, false) => {
            Some("yes, says the server's node, and not every contract can pay tokens on")
        }
    }
}

/// Names the wallet that a refill pays, and its tier. No allowlist entry can have such a label.
fn receiving_wallet(state: &State, names: LabelResolver<'_>, known_as: &Label) -> Option<Phrase> {
    if !known_as.is_own_wallet() {
        return None;
    }
    let (id, wallet) =
        state.active_wallets().find(|(id, _)| Label::own_wallet(*id) == *known_as)?;
    Some(phrase!("our {} wallet{}", wallet.tier.name(), names.label(LabelTarget::Wallet(id))))
}

/// Identifies a Lightning invoice by its payment hash and the hash of its text.
fn invoice_lines(PaymentRequest { text, id, expires_at }: &PaymentRequest) -> Message {
    let hash = phrase!("SHA-256 {}", Digest::sha256(text.as_bytes()));
    Message::default()
        .field(
            "Invoice:",
            phrase!("valid until {}, payment hash {}", Phrase::time(*expires_at), id),
        )
        .identified_by(Message::default().field("Invoice text:", hash))
}

/// Shows the contract function and each argument that the initiator chose. Arguments are indented
/// so that none can spoof another line of the message.
fn call_lines(state: &State, intent: &Intent) -> Message {
    let Some(call) = &intent.call else { return Message::default() };
    let mut message = Message::default().field("Calls:", &call.function);
    for (name, value) in call.value_phrases(intent.network, &state.tokens()) {
        message = message.field(phrase!("  {}:", Phrase::untrusted(name)), value);
    }
    message
}

/// Identifies a token by its full contract address, because symbols aren't unique. Returns `None`
/// for a native asset.
fn token(state: &State, intent: &Intent) -> Option<Phrase> {
    (!intent.asset.is_native()).then(|| Phrase::token(&state.tokens(), intent.asset))
}

/// Names the account that pays the network fee, unless it is the account that pays the amount.
fn fee_payer(state: &State, names: LabelResolver<'_>, intent: &Intent) -> Option<Phrase> {
    let fee_account = intent.fee_account.filter(|id| Some(*id) != intent.account)?;
    Some(describe_fee_account(state, names, fee_account, house_mark))
}

/// Names a fee account and its client. `mark` returns an optional note on the kind of account.
pub(super) fn describe_fee_account(
    state: &State,
    names: LabelResolver<'_>,
    account: AccountId,
    mark: fn(&State, &ActiveAccount) -> Option<&'static str>,
) -> Phrase {
    let active_account = state.active_account(account).ok();
    let client = active_account.map(|active_account| {
        phrase!(" of client {}", names.id(LabelTarget::Client(active_account.client)))
    });
    let mark = active_account.and_then(|active_account| mark(state, active_account));
    phrase!("account {}{}{}", account, mark, client)
}

/// Says whose funds move, unless they are one client's. This has a line of its own, because few
/// approvers read the line with the account's ID.
fn whose_funds(state: &State, intent: &Intent, known_as: &Label) -> Option<&'static str> {
    if known_as.is_own_wallet() {
        return Some("the wallet's, including clients' funds: the account pays only the fee");
    }
    let account = state.active_account(intent.account?).ok()?;
    if account.only_to.is_some() {
        return Some("a HELD DEPOSIT, which compliance officers decided to return or seize");
    }
    is_confirmed_house(state, account).then_some("the institution's own, from a house account")
}

fn client(state: &State, intent: &Intent) -> Option<LabelTarget> {
    Some(LabelTarget::Client(state.active_account(intent.account?).ok()?.client))
}

/// Describes the minimum amount that arrives, if the fee is subtracted from the amount.
pub(super) fn min_arrival(state: &State, intent: &Intent) -> Option<Phrase> {
    intent.subtract_fee.then(|| {
        let min = intent.amount_after_fee(intent.max_fee).unwrap_or_default();
        let min = quantity(state, min, intent.asset);
        phrase!("{} or more, because the fee comes out of the amount", min)
    })
}

impl TransferAnomaly {
    fn describe(&self, state: &State, intent: &Intent) -> Phrase {
        match self {
            Self::FirstWithdrawal => phrase!("nothing was ever paid to this destination"),
            Self::LargestAmount { so_far } => phrase!(
                "more than was ever paid to this destination, {} at most",
                quantity(state, *so_far, intent.asset.without_item())
            ),
            Self::NewDestination { since } => {
                phrase!("the destination is on the allowlist only since {}", Phrase::time(*since))
            }
        }
    }
}

/// Describes an existing transfer, for the approval message of another proposal about it.
pub(super) fn describe_transfer(
    state: &State,
    names: LabelResolver<'_>,
    id: TransferId,
) -> Message {
    let Some(request) = state.transfer(id).request() else {
        return Message::default().field("Transfer:", id);
    };
    let intent = &request.intent;
    let withdrawal = |withdrawal: &BatchWithdrawal| {
        let amount = quantity(state, withdrawal.amount, intent.asset);
        phrase!("{} to {}, transfer {}", amount, withdrawal.destination, withdrawal.transfer)
    };
    let message = Message::default()
        .field("Transfer of:", quantity(state, intent.amount, intent.asset))
        .fields("Token:", token(state, intent));
    let message = if request.is_batch() {
        message
            .field("To:", "all payees of a batch")
            .fields("", request.withdrawals().iter().map(withdrawal))
    } else {
        message.field("To:", &intent.destination)
    };
    message
        .and(call_lines(state, intent))
        .fields("Client:", client(state, intent).map(|client| names.name(client)))
        .field("Network:", intent.network())
        .field("Wallet:", names.name(LabelTarget::Wallet(intent.wallet)))
        .fields("Fee account:", fee_payer(state, names, intent))
        .identified_by(
            Message::default()
                .field("From wallet:", intent.wallet)
                .fields("Client ID:", client(state, intent).map(LabelTarget::id))
                .field("Transfer:", id),
        )
}

/// Returns the quorums for a proposal about a transfer under way: normally those that approved the
/// transfer.
///
/// Falls back to `default_quorums`, from the governance configuration, if the transfer needed no
/// approval (a sweep), or if its approvers include auto-approvers, which only decide whether to pay.
/// It also falls back once too many approvers have left, because their replacements couldn't vote.
/// A suspension doesn't count as leaving, or a security officer could choose the quorum.
pub(super) fn inherited_quorums(
    state: &State,
    id: TransferId,
    default_quorums: Quorums,
) -> Result<Quorums, Refusal> {
    let unknown = || Refusal::new(ErrorCode::TransferState, reasons::transfer_not_in_flight(id));
    let request = state.transfer(id).request().ok_or_else(unknown)?;
    let governance = state.governance.in_force()?;
    let Some(votes) = state.approval_of(request) else { return Ok(default_quorums) };
    let (quorums, users) = (&votes.opened.quorums, votes.opened.quorums.users());
    let absent = users.iter().copied().filter(|user| !governance.can_approve(*user));
    let is_usable = quorums.reachable_without(&absent.chain([votes.opened.initiator]).collect())
        && !users.iter().any(|user| governance.is_auto_approver(*user));
    Ok(if is_usable { quorums.clone() } else { default_quorums })
}
