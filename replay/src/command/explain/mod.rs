//! `explain`: narrates the history of a transfer, key, signer or wallet for non-technical readers,
//! citing the entry that proves each step. A history spans several streams. A *story* selects and
//! describes its events while the log is being verified.

mod custody;
mod narrator;
mod transfer;
mod transfer_narrator;

use crate::output::{CommandOutput, print_line, warn_if_unpinned};
use crate::pins::PinnedLog;
use clap::Args;
use custody::CustodyStory;
use narrator::Narrator;
use serde::Serialize;
use std::collections::BTreeMap;
use strongroom_domain::{Digest, Event, Head, RecordedEvent, State, Stream, TextError, Timestamp};
use strongroom_eventlog::TreeHead;
use strongroom_replay::{Fault, LogFinding};
use transfer::TransferStory;

#[derive(Args)]
pub(crate) struct Explain {
    /// A transfer's ID, `key-<id>`, `signer-<id>` or `wallet-<id>`
    #[arg(value_name = "TRANSFER", value_parser = parse_subject)]
    subject: Stream,
    #[command(flatten)]
    log: PinnedLog,
}

fn parse_subject(text: &str) -> Result<Stream, TextError> {
    match text.parse() {
        Ok(
            stream @ (Stream::Key(_) | Stream::Signer(_) | Stream::Wallet(_) | Stream::Transfer(_)),
        ) => Ok(stream),
        _ => text.parse().map(Stream::Transfer),
    }
}

trait Story {
    /// Describes an event, or returns `None` if it is unrelated. Must be called with every event of
    /// the log, in order.
    fn tell(&mut self, narrator: Narrator<'_>, recorded_event: RecordedEvent<'_>) -> Option<Fact>;

    /// Returns the subject's state at the end of the log, or `None` if the log doesn't contain the
    /// subject.
    fn subject_state(&self, state: &State) -> Option<SubjectState>;
}

#[derive(Serialize)]
struct SubjectState {
    /// One word, such as `confirmed`.
    state: &'static str,
    label: Option<String>,
    /// The compliance check that a transfer is waiting for.
    waiting: Option<String>,
}

#[derive(Serialize)]
struct Explanation {
    subject: Stream,
    #[serde(flatten)]
    subject_state: SubjectState,
    log: String,
    /// The log's name in checkpoints and receipts.
    origin: String,
    /// The leaf of entry 1.
    genesis: Digest,
    /// The last entry that was verified.
    head: Head,
    tree: TreeHead,
    chapters: Vec<Chapter>,
}

/// The chapter titles, in display order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ChapterTitle {
    Request,
    Approval,
    Transaction,
    End,
    Custody,
}

impl ChapterTitle {
    const fn text(self) -> &'static str {
        match self {
            Self::Request => "Request and policy",
            Self::Approval => "Approvals",
            Self::Transaction => "Transactions and their signers",
            Self::End => "Outcome",
            Self::Custody => "Who could sign, and who approved",
        }
    }
}

#[derive(Serialize)]
struct Chapter {
    title: &'static str,
    decisions: Vec<Decision>,
}

/// A log entry, with those of its events that belong to the history.
#[derive(Serialize)]
struct Decision {
    /// The entry's position. The server proves the entry at `GET /api/v1/receipts/{position}`.
    position: u64,
    leaf: Digest,
    /// The entry's timestamp, by the server's clock.
    time: Timestamp,
    /// The name of the command that was decided.
    command: String,
    facts: Vec<Fact>,
}

/// The description of one event.
#[derive(Serialize)]
struct Fact {
    /// The stored type of the event.
    event: &'static str,
    /// A summary line, followed by details.
    lines: Vec<String>,
    /// The exact text that a user signed.
    approval_message: Option<String>,
    /// The event's JSON in the log.
    fields: serde_json::Value,
    #[serde(skip)]
    chapter: ChapterTitle,
}

impl Fact {
    fn new(chapter: ChapterTitle, event: &Event, text: &str) -> Self {
        let fields = event.encode().and_then(|fields| serde_json::from_slice(&fields));
        let lines = text.lines().map(str::to_owned).collect();
        Self {
            event: event.kind(),
            lines,
            approval_message: None,
            fields: fields.unwrap_or_default(),
            chapter,
        }
    }
}

impl Explain {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        let explanation = if let Stream::Transfer(id) = self.subject {
            self.explain(TransferStory::new(id))?
        } else {
            self.explain(CustodyStory::new(self.subject))?
        };
        output.print(&explanation, || {
            print_explanation(&explanation);
            warn_if_unpinned(&self.log.pins);
        });
        Ok(0)
    }

    fn explain(&self, mut story: impl Story) -> Result<Explanation, LogFinding> {
        let subject = self.subject;
        let mut genesis = None;
        let mut chapters = BTreeMap::<ChapterTitle, Vec<Decision>>::new();
        let verifier = self.log.walk_all(|checked| {
            let leaf = checked.recorded.head.leaf;
            genesis.get_or_insert(leaf);
            let narrator = Narrator {
                state: checked.verifier.state(),
                governance: checked.verifier.governance()?,
                command: &checked.recorded.command,
            };
            let mut chapter = None;
            let mut facts = Vec::new();
            for recorded_event in checked.recorded.each() {
                let Some(fact) = story.tell(narrator, recorded_event) else { continue };
                // An entry's facts stay together, in the chapter of the subject's own event if
                // there is one.
                if chapter.is_none() || recorded_event.stream == subject {
                    chapter = Some(fact.chapter);
                }
                facts.push(fact);
            }
            if let Some(chapter) = chapter {
                let position = checked.position();
                let command = checked.command_name().to_owned();
                let decision =
                    Decision { position, leaf, time: checked.recorded.time, command, facts };
                chapters.entry(chapter).or_default().push(decision);
            }
            Ok(())
        })?;
        let not_there =
            || LogFinding::from_fault(Fault::NotThere, format!("{subject} is not in this log"));
        let governance = verifier.governance()?;
        let chapters = chapters
            .into_iter()
            .map(|(title, decisions)| Chapter { title: title.text(), decisions });
        Ok(Explanation {
            subject,
            subject_state: story.subject_state(verifier.state()).ok_or_else(not_there)?,
            log: governance.log.to_string(),
            origin: governance.origin(),
            genesis: genesis.ok_or_else(not_there)?,
            head: verifier.head(),
            tree: verifier.tree(),
            chapters: chapters.collect(),
        })
    }
}

fn print_explanation(explanation: &Explanation) {
    let Explanation { subject, subject_state, log, origin, genesis, head, tree, chapters } =
        explanation;
    match &subject_state.label {
        Some(label) => print_line(&format!("# {label} ({subject})\n")),
        None => print_line(&format!("# {subject}\n")),
    }
    print_line(&format!("State: **{}**\n", subject_state.state));
    if let Some(waiting) = &subject_state.waiting {
        print_line(&format!("Waiting: {waiting}\n"));
    }
    print_line(&format!(
        "Every line below is in the log of {origin}. Before this page was written, the whole log was \
         verified: every signature, quorum and rule, as of its time. A number in brackets is an \
         entry's position. Its time and command follow, and below what happened. Its receipt \
         (`/api/v1/receipts/<number>`) proves the entry to anyone, without this program. Times are \
         from the server's clock. Users are known by id, because the log contains no names.\n\n\
         Approvals have the approvers' own signatures, transactions those of the wallet's key, and \
         shares those of their signers. Nothing can prove that a signer destroyed an old share. Only \
         the server says who requested something, when, and what happened on the blockchain. This \
         program doesn't query a blockchain, but anyone can look up a transaction."
    ));
    for chapter in chapters {
        print_line(&format!("\n## {}\n", chapter.title));
        chapter.decisions.iter().for_each(print_decision);
    }
    print_line("\n## What was verified\n");
    print_line(&format!("- log {log}, entry 1 has leaf {genesis}"));
    print_line(&format!("- verified up to entry {} with leaf {}", head.position, head.leaf));
    print_line(&format!("- Merkle tree of {} entries with root {}", tree.size, tree.root));
}

fn print_decision(decision: &Decision) {
    print_line(&format!("[{}] {}  {}", decision.position, decision.time, decision.command));
    for fact in &decision.facts {
        print_line(&format!("    {}", fact.lines.join("\n        ")));
        if let Some(approval_message) = &fact.approval_message {
            print_line("        The signed message, word for word:\n");
            approval_message.lines().for_each(|line| print_line(&format!("            > {line}")));
            print_line("");
        }
    }
}
