//! An *approval message* is the plain text that an approver signs to vote on a proposal. This
//! module parses it, and presents its facts in the order that an approver needs them.
//!
//! Every fact is a line of the signed text. The browser compares the two, and refuses to sign if
//! they differ.

use askama::{Template, filters::MaybeSafe};

use crate::{
    escape::{Markup, markup},
    format::{address, with_commas},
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

/// The length of a message's preamble: the title, a blank line, the approver, the vote and another
/// blank line.
const OPENING_LINES: usize = 5;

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

/// The lines of a withdrawal that appear only in the collapsed full text. `approval-message.js` has
/// the same list, and requires all other lines to be visible.
const FOLDED: &[&str] = &[
    "Invoice text",
    "Fee account",
    "From wallet",
    "For account",
    "Order date",
    "Transfer",
    "Rules passed",
    "Unusual",
];

/// The lines of a withdrawal that an approver sees without expanding the full text.
pub(crate) struct TransferFacts {
    pub(crate) amount: TransferFact,
    pub(crate) to: TransferFact,
    pub(crate) known_as: TransferFact,
    /// `None` if the client has no label.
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
    /// Shortens amounts, times and the client exactly as `approval-message.js` does.
    fn new(line: &Line<'_>) -> Self {
        // The arguments of a contract call are list items. Their names are shown in braces, as in
        // the function's definition, so that an argument `to` can't pose as the `To` line.
        if line.name.is_empty()
            && let Some((name, value)) = line.value.trim_start().split_once(':')
        {
            let value = short_value(value.trim_start());
            return Self { number: line.number, name: format!("{{{name}}}"), value };
        }
        let value = match line.name {
            "PAY" | "Fee at most" => short_amount(line.value),
            "UNUSUAL" => short_time(line.value).unwrap_or_else(|| line.value.to_owned()),
            "Of client" => {
                let id_and_label = line.value.split_once(", known as ");
                unquoted(id_and_label.map_or(line.value, |(_, label)| label))
            }
            "Known as" => unquoted(line.value),
            _ => line.value.to_owned(),
        };
        Self { number: line.number, name: line.name.to_owned(), value }
    }
}

/// Strips the quotes from a label, which gets its own element instead. Escapes are kept.
fn unquoted(label: &str) -> String {
    label.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(label).to_owned()
}

/// Shortens an argument of a contract call if it is an amount.
pub(crate) fn short_value(value: &str) -> String {
    if value.contains(" (") { short_amount(value) } else { value.to_owned() }
}

/// Shortens `1250.50000000 LTC (125050000000 litoshi)` to `1,250.5 LTC`, without rounding.
fn short_amount(quantity: &str) -> String {
    let brief = quantity.split(" (").next().unwrap_or_default();
    let (padded, unit) = brief.split_once(' ').unwrap_or((brief, ""));
    let has_decimals = padded.contains('.');
    let number =
        if has_decimals { padded.trim_end_matches('0').trim_end_matches('.') } else { padded };
    format!("{} {unit}", with_commas(number))
}

/// Shortens `… only since 2026-12-26T11:00:11.505126Z` to `… only since 2026-12-26 11:00 UTC`.
/// Returns `None` for other facts.
fn short_time(fact: &str) -> Option<String> {
    let (words, time) = fact.split_once(" only since ")?;
    let minute = time.get(.."2026-12-26T11:00".len())?.replace('T', " ");
    Some(format!("{words} only since {minute} UTC"))
}

impl TransferFacts {
    pub(crate) fn is_call(&self) -> bool {
        self.others.iter().any(|fact| fact.name == "Calls")
    }

    /// Extracts the facts from an approval message. Returns `None` if it isn't about a withdrawal.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let lines = request_lines(text);
        if lines.first()?.name != "PAY" {
            return None;
        }
        let shown = lines.iter().filter(|line| !FOLDED.contains(&line.name));
        let (unusual, mut others): (Vec<_>, Vec<_>) =
            shown.map(TransferFact::new).partition(|fact| fact.name == "UNUSUAL");
        let mut take = |name: &str| {
            let index = others.iter().position(|fact| fact.name == name)?;
            Some(others.remove(index))
        };
        let amount = take("PAY")?;
        let to = take("To")?;
        let known_as = take("Known as")?;
        let client = take("Of client");
        Some(Self { amount, to, known_as, client, unusual, others })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPENING: &str =
        "Strongroom approval message, version 1\n\nI, approver x,\nAPPROVE the following.\n\n";

    #[test]
    fn every_line_is_read_and_says_where_it_stands() {
        let text = format!(
            "{OPENING}CHANGE RIGHTS of user 1\n  - role officer\n    role viewer\nTo:           rltc1q\n\
             PAY           1.0 LTC (100000000 litoshi)\n\nAsked by:     user 2\n"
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
    fn a_payment_shows_all_lines_that_are_not_listed() {
        let text = format!(
            "{OPENING}PAY           5.50 USDC (550 base units)\nToken:        usdc, contract 0xfake\n\
             To:           a\nKnown as:     desk\nFrom wallet:  b\nNew line:     c\n\
             Of client:    1, known as \"Aurora, known as B\"\nUNUSUAL:      u\nUNUSUAL:      v\n"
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
    fn an_amount_loses_only_its_last_zeros_and_its_bracket() {
        for (quantity, short) in [
            ("12.750000000000000000 ETH (12750000000000000000 wei)", "12.75 ETH"),
            ("0.000000000000000001 ETH (1 wei)", "0.000000000000000001 ETH"),
            ("250000.000000 USDC (250000000000 base units)", "250,000 USDC"),
            ("100 of item 70 of PUNK", "100 of item 70 of PUNK"),
        ] {
            assert_eq!(short_amount(quantity), short);
        }
    }

    #[test]
    fn a_book_transfers_amounts_are_not_shown_as_addresses() {
        let text =
            "1\n\n3\n4\n\nBOOK          from 1 accounts to 1\nTo:           0.50000000 LTC\n";
        let page = summary(text).0;
        assert!(page.contains("0.50000000 LTC"), "{page}");
    }

    #[test]
    fn a_text_of_any_form_is_read() {
        for text in ["", "\n", "a\nb\n\n\n\n", "1\n2\n3\n4\n5\n:\n  \n", "1\n2\n3\n4\n5\nPAY  \n"] {
            assert!(TransferFacts::read(text).is_none());
        }
    }
}
