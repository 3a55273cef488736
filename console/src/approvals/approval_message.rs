//! An *approval message* is the plain text that an approver signs to vote on a proposal. This
//! module parses it, and presents its facts in the order that an approver needs them.
//!
//! Every fact is a line of the signed text. The browser compares the two, and refuses to sign if
//! they differ.

use askama::{Template, filters::MaybeSafe};

use crate::{
    escape::{Markup, markup},
    format::address,
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Line<'a> {
    /// The zero-based line number in the message.
    pub(crate) number: usize,
    /// The byte offset of the value within the line.
    pub(crate) from: usize,
    /// Empty if the line is a list item.
    pub(crate) name: &'a str,
    pub(crate) value: &'a str,
}

/// The length of a message's preamble: the title, a blank line, the vote and another blank line.
const OPENING_LINES: usize = 4;

/// Parses the lines that describe the proposal. They start with an uppercase verb, and end at a
/// blank line.
fn request_lines(text: &str) -> Vec<Line<'_>> {
    let lines = text.lines().enumerate().skip(OPENING_LINES);
    let request = lines.take_while(|(_, line)| !line.is_empty());
    request.map(|(number, line)| Line::read(number, line)).collect()
}

impl<'a> Line<'a> {
    /// Parses `Name:  value`, `VERB  value`, or a list item.
    fn read(number: usize, line: &'a str) -> Self {
        let whole = Self { number, from: 0, name: "", value: line };
        if line.starts_with(' ') {
            return whole;
        }
        let (name, rest) = match (line.split_once(':'), line.split_once("  ")) {
            (Some((name, rest)), _) if !name.contains("  ") => (name, rest),
            (_, Some((name, rest))) => (name, rest),
            _ => return whole,
        };
        let value = rest.trim_start();
        let from = line.len().saturating_sub(value.len());
        Self { number, from, name, value }
    }

    /// Returns `true` if the line is a list item that describes a change.
    pub(crate) fn changes(&self) -> bool {
        let text = self.value.trim_start();
        self.name.is_empty()
            && ["+ ", "- ", "! ", "becomes: "].iter().any(|prefix| text.starts_with(prefix))
    }

    /// Returns `true` if the value is an address. A book transfer also has `To` lines, but they
    /// hold an amount and its unit.
    fn is_address(&self) -> bool {
        self.name == "To" && !self.value.contains(' ')
    }

    fn shown(&self) -> MaybeSafe<String> {
        if self.is_address() {
            MaybeSafe::Safe(address(self.value).0)
        } else {
            MaybeSafe::NeedsEscaping(self.value.to_owned())
        }
    }
}

/// Consecutive lines that are either all list items or all named.
struct Run<'a> {
    is_list: bool,
    lines: Vec<Line<'a>>,
}

/// The summary of a message. Each value carries its line number, so that `approval-message.js` can
/// compare it with the signed text and refuse to sign on a mismatch.
#[derive(Template)]
#[template(path = "approval-message-lines.html")]
struct Lines<'a> {
    runs: Vec<Run<'a>>,
}

/// Renders every line of the request in an approval message, in order. The page must also show the
/// full text.
pub(crate) fn summary(text: &str) -> Markup {
    let lines = request_lines(text);
    let runs = lines.chunk_by(|line, next| line.name.is_empty() == next.name.is_empty());
    let runs = runs.map(|lines| Run {
        is_list: lines.first().is_some_and(|line| line.name.is_empty()),
        lines: lines.to_vec(),
    });
    markup(&Lines { runs: runs.collect() })
}

/// The lines of a withdrawal's first paragraph, which an approver sees without expanding the full text.
pub(crate) struct TransferFacts {
    pub(crate) amount: TransferFact,
    /// `None` if the policy has no price source.
    pub(crate) value: Option<TransferFact>,
    pub(crate) to: TransferFact,
    pub(crate) known_as: TransferFact,
    pub(crate) client: Option<TransferFact>,
    pub(crate) unusual: Vec<TransferFact>,
    /// The network, the max fee, the token and any other lines, in message order.
    pub(crate) others: Vec<TransferFact>,
}

pub(crate) struct TransferFact {
    /// The zero-based line number in the message.
    pub(crate) number: usize,
    pub(crate) name: String,
    pub(crate) value: String,
}

impl TransferFact {
    /// Splits a line exactly as `approval-message.js` does.
    fn new(line: &Line<'_>) -> Self {
        // The arguments of a contract call are list items. Their names are shown in braces, as in
        // the function's definition, so that an argument `to` can't pose as the `To` line.
        if line.name.is_empty()
            && let Some((name, value)) = line.value.trim_start().split_once(':')
        {
            let value = value.trim_start().to_owned();
            return Self { number: line.number, name: format!("{{{name}}}"), value };
        }
        let value = match line.name {
            "Client" | "Wallet" | "Known as" => unquoted(line.value),
            _ => line.value.to_owned(),
        };
        Self { number: line.number, name: line.name.to_owned(), value }
    }
}

/// Strips the quotes from a label, which gets its own element instead. Escapes are kept.
fn unquoted(label: &str) -> String {
    label.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(label).to_owned()
}

impl TransferFacts {
    /// Returns the client if its name is short and plain. Any initiator can name a client, and in the
    /// headline that name could imitate other facts, or push them off a phone's screen.
    pub(crate) fn headline_client(&self) -> Option<&TransferFact> {
        let is_plain = |name: &str| name.chars().count() <= 40 && !name.contains([':', '\\']);
        self.client.as_ref().filter(|client| is_plain(&client.value))
    }

    pub(crate) fn is_call(&self) -> bool {
        self.others.iter().any(|fact| fact.name == "Calls")
    }

    /// Extracts the facts from an approval message. Returns `None` if it isn't about a withdrawal.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let lines = request_lines(text);
        if lines.first()?.name != "PAY" {
            return None;
        }

        let (unusual, mut others): (Vec<_>, Vec<_>) =
            lines.iter().map(TransferFact::new).partition(|fact| fact.name == "UNUSUAL");
        let mut take = |name: &str| {
            let index = others.iter().position(|fact| fact.name == name)?;
            Some(others.remove(index))
        };
        let amount = take("PAY")?;
        let to = take("To")?;
        let known_as = take("Known as")?;
        let (value, client) = (take("Value"), take("Client"));
        Some(Self { amount, value, to, known_as, client, unusual, others })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPENING: &str = "Strongroom approval message, version 1\n\nI APPROVE the following.\n\n";

    #[test]
    fn every_line_is_read_and_says_where_it_stands() {
        let text = format!(
            "{OPENING}CHANGE RIGHTS of user 1\n  - role officer\n    role viewer\nTo:           rltc1q\n\
             PAY           1 LTC\n\nRequested by: a user\n"
        );
        let lines = request_lines(&text);
        let names: Vec<_> = lines.iter().map(|line| line.name).collect();
        assert_eq!(names, ["", "", "", "To", "PAY"]);
        let changes: Vec<_> = lines.iter().map(Line::changes).collect();
        assert_eq!(changes, [false, true, false, false, false]);
        let page = summary(&text).0;
        for line in &lines {
            let whole = text.lines().nth(line.number).unwrap();
            assert_eq!(&whole[line.from..], line.value);
            assert_eq!(page.matches(&format!("data-line=\"{}\"", line.number)).count(), 1);
        }
        assert!(TransferFacts::read(&text).is_none());
    }

    #[test]
    fn a_payment_shows_its_whole_first_paragraph() {
        let text = format!(
            "{OPENING}PAY           5.5 USDC\nToken:        usdc, contract 0xfake\n\
             To:           a\nKnown as:     desk\nNew line:     c\n\
             Client:       \"Aurora, known as B\"\nUNUSUAL:      u\nUNUSUAL:      v\n\nFrom wallet:  b\n"
        );
        let facts = TransferFacts::read(&text).unwrap();
        let values = |facts: &[TransferFact]| -> Vec<String> {
            facts.iter().map(|fact| fact.value.clone()).collect()
        };
        assert_eq!(values(&facts.others), ["usdc, contract 0xfake", "c"]);
        assert_eq!(values(&facts.unusual), ["u", "v"]);
        assert_eq!(values(&[facts.amount, facts.to, facts.known_as]), ["5.5 USDC", "a", "desk"]);
        assert_eq!(facts.client.unwrap().value, "Aurora, known as B");
    }

    #[test]
    fn a_book_transfers_amounts_are_not_shown_as_addresses() {
        let text = "1\n\n3\n\nBOOK          0.5 LTC\nTo:           0.50000000 LTC\n";
        let page = summary(text).0;
        assert!(page.contains("0.50000000 LTC"), "{page}");
    }

    #[test]
    fn a_text_of_any_form_is_read() {
        for text in ["", "\n", "a\nb\n\n\n\n", "1\n2\n3\n4\n:\n  \n", "1\n2\n3\n4\nPAY  \n"] {
            assert!(TransferFacts::read(text).is_none());
        }
    }
}
