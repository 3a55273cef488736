//! Payments, and what approvers read about one that is under way.

use super::prelude::*;
use crate::{
    Amount, Date, Intent, PaymentRequest, Timestamp, TransferId, charter::CharterInForce,
    decision::holds, policy::Label, proposal::Proposal, transfer::BatchPayout, transfer::Command,
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProposedTransfer {
    pub intent: Intent,
    /// The allowlist's name for the destination.
    pub known_as: Label,
    /// How long the transfer waits after its approval.
    pub delay_s: u64,
    /// The rules that it has passed.
    pub rules: Vec<Label>,
    pub unusual: Vec<Unusual>,
}

/// What approvers should notice about a transfer, by what the log knew when it was requested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Unusual {
    /// Nothing was ever paid to this destination.
    FirstPayment,
    /// It is more than was ever paid to this destination.
    LargestAmount {
        /// The highest amount until now.
        so_far: Amount,
    },
    /// It was paid before, but without being on the allowlist itself. So the amounts are forgotten, and may have been tiny.
    UnknownAmounts,
    /// The destination came onto the allowlist recently.
    NewDestination { since: Timestamp },
}

impl Question for ProposedTransfer {
    fn delay_s(&self, _: &CharterInForce) -> u64 {
        self.delay_s
    }

    fn carry_out(&self, state: &State, _: &ApprovedProposal<'_>) -> Decided {
        state.ask_transfer(self.intent.transfer, Command::Approve)
    }

    fn stays_approved(&self) -> bool {
        true
    }

    fn call_off(&self, state: &State, end: Command, _: &str) -> Decided {
        Ok(state.ask_transfer(self.intent.transfer, end)?.and(holds::void(state, &self.intent)?))
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let rules: Vec<_> = self.rules.iter().map(ToString::to_string).collect();
        let payment = payment(state, names, &self.intent, &self.known_as);
        let unusual = unusual_facts(state, &self.intent, &self.unusual);
        format!("{payment}Rules passed: {}\n{unusual}", rules.join(", "))
    }
}

fn payment(state: &State, names: Names<'_>, intent: &Intent, known_as: &Label) -> String {
    let contract = match (intent.to_contract && intent.call.is_none(), intent.asset.is_native()) {
        (false, _) => "",
        (true, true) => {
            "Contract:     yes, says the server's node, so its code runs when it is paid\n"
        }
        (true, false) => {
            "Contract:     yes, says the server's node, and not every contract can pay tokens on\n"
        }
    };
    let invoice = intent.request.as_ref().map_or_else(String::new, |request| {
        let PaymentRequest { id, expires_at, .. } = request;
        format!("Invoice:      valid until {expires_at}, payment hash {id}\n")
    });
    let (token, fees_from) = token_and_fee_payer(state, names, intent);
    let client = labelled_client(state, names, intent);
    let call = call_lines(state, intent);
    let order = intent.reference.as_ref().zip(intent.ordered());
    let order = order.map_or_else(String::new, |(reference, day)| order_lines(reference, day));
    format!(
        "PAY           {}\n\
         {token}\
         {}\
         To:           {}\n\
         {invoice}\
         {call}\
         {contract}\
         Known as:     {known_as}\n\
         On:           {}\n\
         Fee at most:  {}\n\
         {fees_from}\
         From wallet:  {}\n\
         For account:  {}\n\
         {client}\
         {order}\
         Transfer:     {}\n",
        quantity(state, intent.amount, intent.asset),
        least_arrival(state, intent),
        intent.destination,
        intent.network(),
        quantity(state, intent.fee_cap, intent.network().native_asset()),
        names.id(Labelled::Wallet(intent.wallet)),
        names.id(Labelled::Account(intent.account)),
        intent.transfer,
    )
}

/// Returns the function, and each value that the maker has chosen. These are indented, so none can pass for another line.
fn call_lines(state: &State, intent: &Intent) -> String {
    let Some(call) = &intent.call else { return String::new() };
    let mut text = format!("Calls:        {}\n", call.function);
    for (name, value) in call.readable_values(intent.network, &state.tokens()) {
        // Writing to a String doesn't fail.
        let _ = writeln!(text, "  {:<11} {value}", format!("{name}:"));
    }
    text
}

/// The maker has chosen the reference, so it is in quotes, where it can't pass for something that the log has checked.
pub(super) fn order_lines(reference: &Label, ordered: Date) -> String {
    format!("Reference:    \"{reference}\"\nOrdered on:   {ordered}\n")
}

/// Returns a line about the token, and one about who pays the network. The first has the whole
/// contract address, because symbols can be alike.
fn token_and_fee_payer(state: &State, names: Names<'_>, intent: &Intent) -> (String, String) {
    if intent.asset.is_native() {
        return (String::new(), String::new());
    }
    let account = state.claim(intent.fees_from).ok();
    let client = account.map_or_else(String::new, |claim| {
        format!(" of client {}", names.id(Labelled::Client(claim.client)))
    });
    let token = format!("Token:        {}\n", state.tokens().identify(intent.asset));
    (token, format!("Fee from:     account {}{client}\n", intent.fees_from))
}

/// Returns a line about the client, if it has a label. Its id alone says no more than the account's.
fn labelled_client(state: &State, names: Names<'_>, intent: &Intent) -> String {
    let claim = state.claim(intent.account).ok();
    let client = claim.map(|claim| Labelled::Client(claim.client));
    let client = client.filter(|client| !names.label(*client).is_empty());
    client.map_or_else(String::new, |client| format!("Of client:    {}\n", names.id(client)))
}

/// States the least amount that arrives, if the fee comes out of the amount.
pub(super) fn least_arrival(state: &State, intent: &Intent) -> String {
    if !intent.includes_fee {
        return String::new();
    }
    let least = intent.amount_after_fee(intent.fee_cap).unwrap_or_default();
    let least = quantity(state, least, intent.asset);
    format!("Arrives:      {least} or more, because the fee comes out of the amount\n")
}

fn unusual_facts(state: &State, intent: &Intent, unusual: &[Unusual]) -> String {
    let mut text = String::new();
    if unusual.is_empty() {
        text.push_str("Unusual:      nothing that the log knows of\n");
    }
    for fact in unusual {
        let words = match fact {
            Unusual::FirstPayment => "nothing was ever paid to this destination".to_owned(),
            Unusual::LargestAmount { so_far } => format!(
                "more than was ever paid to this destination, {} at most",
                quantity(state, *so_far, intent.asset.without_item())
            ),
            Unusual::UnknownAmounts => {
                "no quorum had listed this destination when it was paid, perhaps much less"
                    .to_owned()
            }
            Unusual::NewDestination { since } => {
                format!("the destination is on the allowlist only since {since}")
            }
        };
        // Writing to a String doesn't fail.
        let _ = writeln!(text, "UNUSUAL:      {words}");
    }
    text
}

/// Describes a payment that people have approved before.
pub(super) fn payment_under_way(state: &State, names: Names<'_>, id: TransferId) -> String {
    let Some(request) = state.transfer(id).request() else {
        return format!("Transfer:     {id}\n");
    };
    let intent = &request.intent;
    let (token, fees_from) = token_and_fee_payer(state, names, intent);
    let payout = |payout: &BatchPayout| {
        let amount = quantity(state, payout.amount, intent.asset);
        format!("\n              {amount} to {}, transfer {}", payout.destination, payout.transfer)
    };
    let to = if request.is_batch() {
        let payouts: String = request.payouts().iter().map(payout).collect();
        format!("all payees of a batch{payouts}")
    } else {
        intent.destination.to_string()
    };
    let call = call_lines(state, intent);
    format!(
        "Payment of:   {}\n{token}To:           {to}\n{call}On:           {}\n{fees_from}From wallet:  {}\n\
         Transfer:     {id}\n",
        quantity(state, intent.amount, intent.asset),
        intent.network(),
        names.id(Labelled::Wallet(intent.wallet)),
    )
}

/// Returns who decides about a transfer under way: the quorums that approved it. Nobody approved a
/// sweep, a payment's approvals are used up after its first confirmation, and programs decide only
/// whether to pay. Then those of the charter's governance decide.
pub(super) fn quorums_under_way(
    state: &State,
    id: TransferId,
    governance: Quorums,
) -> Result<Quorums, Refusal> {
    let unknown = || Refusal::new(Rule::TransferState, "there is no such transfer under way");
    let request = state.transfer(id).request().ok_or_else(unknown)?;
    let proposal = request.proposal.and_then(|id| state.proposals.get(&id));
    let charter = state.charter.in_force()?;
    if let Some(answers) = proposal.and_then(Proposal::answers)
        && !answers.opened.quorums.people().into_iter().any(|person| charter.is_program(person))
    {
        return Ok(answers.opened.quorums.clone());
    }
    Ok(governance)
}
