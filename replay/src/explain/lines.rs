//! Describes the events of a transfer's history in sentences for non-technical readers.

use super::{TransferStory, label_and_id};
use strongroom_domain::{
    Amount, Asset, Bytes, Event, Intent, Network, PersonId, RecordedEvent, State,
    approval_key::ApprovalKey,
    charter::CharterInForce,
    clearance::{Author, ClearanceEvent, Verdict},
    deposit::BlockRef,
    freeze::FreezeEvent,
    labels::Labelled,
    policy::Quorum,
    proposal::{Opened, ProposalEvent, ProposedTransfer, Subject, Unusual},
    statement::{self, Answer, ProposalContext},
    transfer::{Failed, Move, MoveRequested, Requested, TransferEvent},
};

/// The lines about an event, and the statement that was signed with it.
type Description = (Vec<String>, Option<String>);

impl TransferStory {
    /// `state` is the one after the event's entry.
    pub(super) fn describe(
        &self,
        state: &State,
        charter: &CharterInForce,
        recorded_event: RecordedEvent<'_>,
    ) -> Description {
        match recorded_event.event {
            Event::Transfer(event) => (self.describe_transfer(state, charter, event), None),
            Event::Proposal(event) => self.describe_proposal(state, charter, event),
            Event::Account(event) => {
                (self.describe_account(state, recorded_event.stream, event), None)
            }
            Event::Wallet(event) => (self.describe_wallet(recorded_event.stream, event), None),
            Event::Freeze(event) => (describe_freeze(charter, event), None),
            Event::Clearance(event) => (describe_clearance(event), None),
            Event::Charter(_)
            | Event::Deposit(_)
            | Event::Key(_)
            | Event::Signer(_)
            | Event::Price(_)
            | Event::List(_)
            | Event::Client(_)
            | Event::Counterparty(_)
            | Event::Subject(_)
            | Event::Reconciliation(_)
            | Event::Reserves(_)
            | Event::Label(_) => (Vec::new(), None),
        }
    }

    fn describe_proposal(
        &self,
        state: &State,
        charter: &CharterInForce,
        event: &ProposalEvent,
    ) -> Description {
        let plain = |text: &str| (vec![text.to_owned()], None);
        match event {
            ProposalEvent::Opened(opened) => (describe_opened_proposal(charter, opened), None),
            ProposalEvent::Vetoed(vetoed) => {
                (vec![format!("{} vetoed it.", person(charter, vetoed.person))], None)
            }
            ProposalEvent::Approved(approved) => {
                let signature = approved.evidence.signature();
                self.describe_answer(
                    state,
                    charter,
                    Answer::Approve,
                    approved.approver,
                    &approved.key,
                    signature,
                )
            }
            ProposalEvent::Declined(declined) => {
                let signature = declined.evidence.signature();
                self.describe_answer(
                    state,
                    charter,
                    Answer::Decline,
                    declined.approver,
                    &declined.key,
                    signature,
                )
            }
            ProposalEvent::QuorumReached(reached) => {
                let count = reached.approvers.len();
                (vec![format!("The quorum was reached by {count} approvals.")], None)
            }
            ProposalEvent::Rejected(_) => {
                plain("So many people declined that the quorum can't be reached any more.")
            }
            ProposalEvent::Expired(_) => plain("The time to answer ran out."),
            ProposalEvent::Cancelled(_) => plain("The person who asked cancelled the proposal."),
            ProposalEvent::Fulfilled(_) => {
                plain("What was approved has happened. The approvals can't be used again.")
            }
            ProposalEvent::Burnt(burnt) => {
                (vec![format!("The approvals can't be used any more: {}", burnt.reason)], None)
            }
        }
    }

    /// Describes an answer and adds the statement that was signed. The log has only the signature, which
    /// the verifier has already checked, so the statement is written again.
    fn describe_answer(
        &self,
        state: &State,
        charter: &CharterInForce,
        answer: Answer,
        approver: PersonId,
        key: &Bytes,
        signature: &Bytes,
    ) -> Description {
        let word = match answer {
            Answer::Approve => "approved",
            Answer::Decline => "declined",
        };
        let enrolled = charter.people.get(&approver).and_then(|person| person.approval_key(key));
        let kind = match enrolled {
            None | Some(ApprovalKey::Ed25519 { .. }) => "Ed25519",
            Some(ApprovalKey::P256 { .. }) => "P-256",
            Some(ApprovalKey::WebAuthn { .. }) => "passkey's P-256",
        };
        let lines = vec![
            format!("{} {word}.", person(charter, approver)),
            format!("The charter lists {kind} key {key} for this person."),
            format!("Verified signature: {signature}"),
        ];
        let text = self.opened.as_ref().zip(self.proposal).map(|((head, answers), proposal)| {
            let context = ProposalContext { log: charter.log, proposal, opened_at: *head };
            statement::approval(state, &context, answers, answer, approver)
        });
        (lines, text)
    }
}

impl TransferStory {
    /// In the transfer's asset.
    pub(super) fn amount(&self, amount: Amount) -> String {
        self.quantity(amount, self.intent.as_ref().map(|intent| intent.asset))
    }

    /// In the network's own currency, in which fees are paid.
    pub(super) fn fee(&self, amount: Amount) -> String {
        let network = self.intent.as_ref().map(Intent::network);
        self.quantity(amount, network.map(Network::native_asset))
    }

    pub(super) fn quantity(&self, amount: Amount, asset: Option<Asset>) -> String {
        match asset {
            Some(asset) => self.tokens.quantity(amount, asset),
            None => format!("{amount} base units"),
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each event, and nothing else")]
    fn describe_transfer(
        &self,
        state: &State,
        charter: &CharterInForce,
        event: &TransferEvent,
    ) -> Vec<String> {
        match event {
            TransferEvent::Requested(request) => describe_request(state, charter, request),
            TransferEvent::MoveRequested(request) => describe_move(state, charter, request),
            TransferEvent::Refused(refused) => {
                vec![format!("It was refused: rule {}: {}", refused.rule, refused.reason)]
            }
            TransferEvent::Cleared(_) => vec![
                "Every check of compliance was clear, so people were asked to approve it."
                    .to_owned(),
            ],
            TransferEvent::Approved(_) => vec!["The transfer is approved.".to_owned()],
            TransferEvent::AttemptAuthorised(attempt) => self.describe_attempt(state, attempt),
            TransferEvent::AttemptRefused(refusal) => vec![Self::describe_refusal(state, refusal)],
            TransferEvent::PartiallySigned(partial) => vec![
                format!(
                    "Cosigner {} of the wallet signed attempt {}.",
                    partial.place, partial.attempt
                ),
                "Its signature was verified over exactly the authorised transaction.".to_owned(),
            ],
            TransferEvent::AttemptSigned(signed) => vec![
                format!(
                    "Attempt {} is signed: transaction {}.",
                    signed.attempt, signed.transaction
                ),
                "Its signatures were verified over exactly the authorised transaction.".to_owned(),
            ],
            TransferEvent::AttemptFound(discovered) => Self::describe_found_attempt(discovered),
            TransferEvent::AttemptBroadcast(broadcast) => {
                vec![format!(
                    "According to the server, a node accepted attempt {}.",
                    broadcast.attempt
                )]
            }
            TransferEvent::ReturnAuthorised(authorised) => self.describe_return(state, authorised),
            TransferEvent::FeeCapRaised(raised) => {
                let fee_cap = self.fee(raised.fee_cap);
                vec![format!(
                    "Its quorum raised the highest fee to {fee_cap}: proposal {}.",
                    raised.proposal
                )]
            }
            TransferEvent::AbandonmentApproved(approved) => vec![format!(
                "Its quorum wants the transfer cancelled on the blockchain: proposal {}.",
                approved.proposal
            )],
            TransferEvent::Confirmed(confirmed) => {
                let mut lines = vec![format!(
                    "The blockchain confirmed attempt {}: transaction {}.",
                    confirmed.attempt, confirmed.transaction
                )];
                lines.extend(
                    confirmed
                        .child
                        .map(|child| format!("Attempt {child} paid a higher fee for it (CPFP).")),
                );
                lines.extend(self.describe_final_block(
                    &confirmed.block,
                    confirmed.paid,
                    confirmed.fee,
                ));
                lines
            }
            TransferEvent::Reorganised(reorganised) => describe_reorganisation(&reorganised.block),
            TransferEvent::Settled(_) => {
                vec!["No reorganisation should undo it: enough blocks follow.".to_owned()]
            }
            TransferEvent::Abandoned(abandoned) => {
                let mut lines = vec![format!(
                    "Attempt {} cancelled it on the blockchain: the payment can't happen any more.",
                    abandoned.attempt
                )];
                lines.extend(self.describe_final_block(
                    &abandoned.block,
                    Amount::ZERO,
                    abandoned.fee,
                ));
                lines
            }
            TransferEvent::Lapsed(expired) => describe_lapse(&expired.block),
            TransferEvent::Failed(failure) => describe_failure(state, failure),
            TransferEvent::Rejected(_) => vec!["Its quorum rejected it.".to_owned()],
            TransferEvent::Cancelled(_) => {
                vec!["The person who requested it cancelled it.".to_owned()]
            }
            TransferEvent::Expired(_) => vec![
                "It expired: time ran out, or too few people could still approve it.".to_owned(),
            ],
            TransferEvent::Stopped(stopped) => {
                vec![format!("{} stopped it: {}", person(charter, stopped.person), stopped.reason)]
            }
        }
    }

    fn describe_final_block(&self, block: &BlockRef, paid: Amount, fee: Amount) -> Vec<String> {
        vec![
            format!(
                "Final on the blockchain, according to the server: block {} at height {}.",
                block.hash, block.height
            ),
            format!(
                "{} reached the destination; the network took {}.",
                self.amount(paid),
                self.fee(fee)
            ),
        ]
    }
}

/// Describes an answer of compliance. The log never says why it was given.
fn describe_clearance(event: &ClearanceEvent) -> Vec<String> {
    let ClearanceEvent::Answered(answered) = event;
    let check = &answered.check;
    let mut lines = vec![match answered.answer {
        Verdict::Clear => format!("Compliance cleared it: {check}."),
        Verdict::Refuse => format!("Compliance refused it: {check}."),
        Verdict::Waiting(on) => format!("The check {check} waited for {}.", on.described()),
    }];
    match &answered.author {
        Author::Server { until, signed } => {
            lines.push(format!("Signed by machine {}, and counted until {until}.", signed.machine));
        }
        Author::Officers { proposal } => {
            lines.push(format!("Compliance officers decided this by hand: proposal {proposal}."));
        }
    }
    if let Some(record) = answered.record {
        lines.push(format!("Commitment to the evidence: {record}."));
    }
    lines
}

fn describe_reorganisation(block: &BlockRef) -> Vec<String> {
    vec![format!(
        "According to the server, a reorganisation undid it: block {} at height {} is no longer on \
         the blockchain.",
        block.hash, block.height
    )]
}

fn describe_lapse(block: &BlockRef) -> Vec<String> {
    vec![format!(
        "All of its transactions have expired. According to the server, none is on the blockchain up \
         to block {} at height {}.",
        block.hash, block.height
    )]
}

fn describe_failure(state: &State, failed: &Failed) -> Vec<String> {
    let mut lines = vec![format!("It failed: {}", failed.reason)];
    lines.extend(failed.abstentions.iter().map(|abstention| {
        let signer = label_and_id(state, Labelled::Signer(abstention.signer));
        format!("Signer {signer} promised that it has signed no payment of it and never will.")
    }));
    lines
}

/// The log contains no names, only ids and roles.
pub(super) fn person(charter: &CharterInForce, id: PersonId) -> String {
    let roles = charter.people.get(&id).map(|person| {
        if person.program {
            return "a program".to_owned();
        }
        let names: Vec<_> = person.roles.iter().map(|role| format!("{role:?}")).collect();
        names.join(", ").to_lowercase()
    });
    match roles {
        Some(roles) => format!("Person {id} ({roles})"),
        None => format!("Person {id} (no role in the charter)"),
    }
}

fn describe_quorum(quorum: &Quorum) -> String {
    let people: Vec<_> = quorum.group.iter().map(ToString::to_string).collect();
    format!("{} of these {} people: {}", quorum.approvals, people.len(), people.join(", "))
}

fn describe_move(
    state: &State,
    charter: &CharterInForce,
    requested: &MoveRequested,
) -> Vec<String> {
    let MoveRequested { intent, internal: Move { from, to, rotation, coins } } = requested;
    let mut lines = describe_intent(state, charter, intent, "The server");
    let wallet = intent.wallet;
    let to = label_and_id(state, Labelled::Wallet(*to));
    lines.push(format!("Address {from} of the wallet pays an address of wallet {to}."));
    lines.push(match rotation {
        Some(proposal) => format!(
            "Wallet {wallet} was given up. The quorum of proposal {proposal} approved all moves out of it."
        ),
        None => "The policy lets upkeep pay for it. Its cost counts on the day of this entry.".into(),
    });
    lines.push("This account pays the fee.".into());
    for coin in coins {
        lines.push(format!("- it spends UTXO {coin}"));
    }
    lines
}

fn describe_request(state: &State, charter: &CharterInForce, requested: &Requested) -> Vec<String> {
    let Requested { intent, maker, decision, client, .. } = requested;
    let mut lines = describe_intent(state, charter, intent, &person(charter, *maker));
    let client = label_and_id(state, Labelled::Client(*client));
    lines.push(format!("The account belongs to client {client}."));
    lines.push(format!("Decision of policy version {}:", decision.policy_version));
    for verdict in &decision.verdicts {
        let word = if verdict.passed { "passed" } else { "FORBIDS IT" };
        let rule = &verdict.rule;
        let kind = verdict.kind;
        lines.push(format!("- rule {rule} ({kind}): {word}: {}", verdict.reason));
    }
    let allowed = decision.allowed();
    lines.push(match allowed {
        Ok(quorums) => {
            let groups: Vec<_> = quorums.0.iter().map(describe_quorum).collect();
            format!("It needs {}.", groups.join(", and "))
        }
        Err(_) => "So nobody was asked.".to_owned(),
    });
    if allowed.is_ok() && decision.delay_s > 0 {
        lines.push(format!("After the approval it waits {} s.", decision.delay_s));
    }
    lines
}

fn describe_intent(
    state: &State,
    charter: &CharterInForce,
    intent: &Intent,
    maker: &str,
) -> Vec<String> {
    let tokens = &charter.policy.tokens;
    let native = intent.network().native_asset();
    let mut lines = vec![
        format!(
            "{maker} asked to pay {} to {} on {}.",
            tokens.quantity(intent.amount, intent.asset),
            intent.destination,
            intent.network()
        ),
        format!(
            "Account {}, wallet {}.",
            label_and_id(state, Labelled::Account(intent.account)),
            label_and_id(state, Labelled::Wallet(intent.wallet))
        ),
        format!("The fee may be at most {}.", tokens.quantity(intent.fee_cap, native)),
    ];
    if let Some((reference, day)) = intent.reference.as_ref().zip(intent.ordered()) {
        lines.push(format!("It was ordered on {day}, with the reference \"{reference}\"."));
    }
    if !intent.asset.is_native() {
        lines.push(format!("{}.", tokens.identify(intent.asset)));
    }
    if intent.fees_from != intent.account {
        lines.push(format!("Account {} pays the fee.", intent.fees_from));
    }
    if intent.includes_fee {
        lines.push("The destination receives the amount minus the fee.".to_owned());
    }
    if intent.to_contract {
        lines.push("According to the server, the destination is a contract.".to_owned());
    }
    lines
}

/// Freezes and unfreezes that affect the transfer.
fn describe_freeze(charter: &CharterInForce, event: &FreezeEvent) -> Vec<String> {
    match event {
        FreezeEvent::Set(set) => vec![
            format!("{} froze {}: {}", person(charter, set.person), set.scope, set.reason),
            "No signer signs the transfer until a quorum lifts the freeze.".to_owned(),
        ],
        FreezeEvent::Lifted(lifted) => {
            vec![format!("A quorum lifted freeze {}.", lifted.freeze)]
        }
    }
}

fn describe_opened_proposal(charter: &CharterInForce, opened: &Opened) -> Vec<String> {
    let parts: Vec<_> = opened.quorums.0.iter().map(describe_quorum).collect();
    let mut lines = vec![
        format!("{} opened the proposal.", person(charter, opened.maker)),
        format!("It needs {}.", parts.join(", and ")),
        format!(
            "Policy version {}. Answers count until {}.",
            opened.policy_version, opened.expires_at
        ),
    ];
    if let Subject::Transfer(ProposedTransfer { known_as, rules, unusual, .. }) = &opened.subject {
        let rules: Vec<_> = rules.iter().map(ToString::to_string).collect();
        lines.push(format!("The destination is known as {known_as}."));
        lines.push(format!("Rules that were checked: {}.", rules.join(", ")));
        lines.extend(unusual.iter().map(|what| match what {
            Unusual::FirstPayment => "Unusual: the first payment to this destination.".to_owned(),
            Unusual::LargestAmount { so_far } => {
                format!("Unusual: the largest payment there so far was {so_far} base units.")
            }
            Unusual::UnknownAmounts => {
                "Unusual: earlier payments there went to an unlisted address.".to_owned()
            }
            Unusual::NewDestination { since } => {
                format!("Unusual: the destination has been on the allowlist only since {since}.")
            }
        }));
    }
    if opened.delay_s > 0 {
        lines.push(format!(
            "After the approval it waits {} s, and officers can stop it.",
            opened.delay_s
        ));
    }
    lines
}
