//! Shows a statement in the order in which a person needs its facts. Every fact is a line of the text that is signed.
//! The browser compares the two, and refuses to sign if they differ.

use askama::{Template, filters::MaybeSafe};

use crate::{
    escape::{Markup, markup},
    format::address,
};

/// A statement's lines.
#[derive(Clone, Debug)]
pub(super) struct Statement<'a> {
    /// What the proposal does. It begins with a verb in capitals.
    pub(super) request: Vec<Line<'a>>,
    /// Who asks, who must approve, until when, and ids.
    pub(super) frame: Vec<Line<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Line<'a> {
    /// The line's number in the text, starting at 0.
    pub(super) number: usize,
    /// Where the value begins, in bytes.
    pub(super) from: usize,
    /// Empty: the line belongs to a list.
    pub(super) name: &'a str,
    pub(super) value: &'a str,
}

/// How many lines a text begins with: the title, an empty line, the approver, the answer and another empty line.
const OPENING_LINES: usize = 5;

impl<'a> Statement<'a> {
    pub(super) fn read(text: &'a str) -> Self {
        let lines: Vec<_> = text.lines().enumerate().skip(OPENING_LINES).collect();
        let end = lines.iter().position(|(_, line)| line.is_empty()).unwrap_or(lines.len());
        let (request, frame) = lines.split_at(end);
        let read = |lines: &[(usize, &'a str)]| {
            let full = lines.iter().filter(|(_, line)| !line.is_empty());
            full.map(|(number, line)| Line::read(*number, line)).collect()
        };
        Self { request: read(request), frame: read(frame) }
    }
}

impl<'a> Line<'a> {
    /// Reads `Name:  value`, `VERB  value`, or a line of a list.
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

    /// Whether it describes a change.
    pub(super) fn changes(&self) -> bool {
        let text = self.value.trim_start();
        self.name.is_empty()
            && ["+ ", "- ", "! ", "becomes: "].iter().any(|prefix| text.starts_with(prefix))
    }

    /// A booking has such lines too, but with an amount and its unit.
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

/// Lines about what is paid, the destination and the cost of a payment. Symbols of tokens can be alike.
const PAYMENT: &[&str] = &[
    "Token",
    "Arrives",
    "To",
    "Invoice",
    "Contract",
    "Known as",
    "On",
    "Of client",
    "Reference",
    "Ordered on",
    "Fee at most",
];
/// Lines about unusual facts.
const UNUSUAL: &[&str] = &["UNUSUAL"];
/// Lines about policy rules.
const RULES: &[&str] = &["Rules passed", "Unusual"];
/// Lines about people and times.
const PEOPLE: &[&str] = &["Asked by", "Needs", "and", "Time lock", "Valid until"];

/// Consecutive lines that are all items of a list, or all have names.
struct Run<'a> {
    is_list: bool,
    lines: Vec<Line<'a>>,
}

/// Each value has its line's number, so that `statement.js` can compare it with the text. If they differ, it refuses to
/// sign.
#[derive(Template)]
#[template(path = "statement-lines.html")]
struct Lines<'a> {
    runs: Vec<Run<'a>>,
}

fn lines(lines: &[Line<'_>]) -> Markup {
    let runs = lines.chunk_by(|line, next| line.name.is_empty() == next.name.is_empty());
    let runs = runs.map(|lines| Run {
        is_list: lines.first().is_some_and(|line| line.name.is_empty()),
        lines: lines.to_vec(),
    });
    markup(&Lines { runs: runs.collect() })
}

struct Section {
    id: &'static str,
    title: &'static str,
    lines: Markup,
}

#[derive(Template)]
#[template(path = "statement.html")]
struct Summary<'a> {
    first: Option<Line<'a>>,
    shown: Markup,
    unusual: Vec<Line<'a>>,
    sections: Vec<Section>,
    rest: Markup,
}

/// Removes the lines with these names, and returns them in the order of `names`.
fn take<'a>(lines: &mut Vec<Line<'a>>, names: &[&str]) -> Vec<Line<'a>> {
    let (mut taken, rest): (Vec<_>, Vec<_>) =
        lines.iter().partition(|line| names.contains(&line.name));
    *lines = rest;
    taken.sort_by_key(|line| names.iter().position(|name| *name == line.name));
    taken
}

/// Shows a statement's important facts first, and the other lines folded.
pub(super) fn summary(text: &str) -> Markup {
    let Statement { mut request, mut frame } = Statement::read(text);
    let first = if request.is_empty() { None } else { Some(request.remove(0)) };
    let pays = first.is_some_and(|line| line.name == "PAY");
    let unusual = take(&mut request, UNUSUAL);
    let rules = take(&mut request, RULES);
    // Other proposals show every line in its order.
    let shown = if pays { take(&mut request, PAYMENT) } else { std::mem::take(&mut request) };
    let people = take(&mut frame, PEOPLE);
    request.append(&mut frame);
    let sections = [("who", "Who and when", people), ("rules", "Policy rules", rules)];
    let sections = sections.into_iter().filter(|(.., section_lines)| !section_lines.is_empty());
    let sections = sections.map(|(id, title, section_lines)| Section {
        id,
        title,
        lines: lines(&section_lines),
    });
    markup(&Summary {
        first,
        shown: lines(&shown),
        unusual,
        sections: sections.collect(),
        rest: lines(&request),
    })
}

#[cfg(test)]
mod tests {
    use super::{Statement, summary};

    const TEXT: &str = "Strongroom approval statement, version 1\n\nI, approver x,\nAPPROVE the \
    following.\n\nCHANGE RIGHTS of person 1\n  - role officer\n    role viewer\nTo:           rltc1q\n\
    PAY           1.0 LTC (100000000 litoshi)\n\nAsked by:     person 2\nNeeds:        2 of 3 \
    approvers\nand:          1 of 2 approvers\n";

    #[test]
    fn every_line_is_read_and_says_where_it_stands() {
        let statement = Statement::read(TEXT);
        let names = |lines: &[super::Line<'_>]| -> Vec<String> {
            lines.iter().map(|line| line.name.to_owned()).collect()
        };
        assert_eq!(names(&statement.request), ["", "", "", "To", "PAY"]);
        assert_eq!(names(&statement.frame), ["Asked by", "Needs", "and"]);
        let changes: Vec<_> = statement.request.iter().map(super::Line::changes).collect();
        assert_eq!(changes, [false, true, false, false, false]);
        for line in statement.request.iter().chain(&statement.frame) {
            let whole = TEXT.lines().nth(line.number).unwrap();
            assert_eq!(&whole[line.from..], line.value);
        }
    }

    #[test]
    fn a_payments_token_and_client_are_shown_at_once() {
        let text = "1\n\n3\n4\n\nPAY           5 USDC\nToken:        usdc, contract 0xfake\nTo:           a\n\
            From wallet:  b\nOf client:    Aurora\n";
        let page = summary(text).0;
        let (shown, folded) = page.split_once("Everything else").unwrap();
        assert!(shown.contains("0xfake") && shown.contains("Aurora"), "{shown}");
        assert!(folded.contains("From wallet"), "{folded}");
    }

    #[test]
    fn a_bookings_amounts_are_not_shown_as_addresses() {
        let text =
            "1\n\n3\n4\n\nBOOK          from 1 accounts to 1\nTo:           0.50000000 LTC\n";
        let page = summary(text).0;
        assert!(page.contains("0.50000000 LTC"), "{page}");
    }

    #[test]
    fn a_text_of_any_form_is_read() {
        for text in ["", "\n", "a\nb\n\n\n\n", "1\n2\n3\n4\n5\n:\n  \n"] {
            let _ = Statement::read(text);
        }
    }

    #[test]
    fn nothing_that_the_text_says_is_left_out_or_said_twice() {
        let opening = "Strongroom approval statement, version 1\n\nI, approver x,\nAPPROVE the following.\n\n";
        for body in [
            "PAY           1 LTC (100 litoshi)\nArrives:      0\nTo:           a\nInvoice:      i\nContract:     c\n\
         Rules passed: r\nUNUSUAL:      u\nTransfer:     t\n\nAsked by:     person 2\n\
         and:          b\nLog:          l\n",
            "CHANGE WHO MUST AGREE\ntoday:\n  one\nfrom then on:\n  two\n\nAsked by:     person 2\n",
            "PUT IN FORCE  policy version 2\n  + rule: x\n\nLog:          l\n",
        ] {
            let text = format!("{opening}{body}");
            let page = summary(&text).0;
            let statement = Statement::read(&text);
            for line in statement.request.iter().chain(&statement.frame) {
                let tied = format!("data-line=\"{}\"", line.number);
                assert_eq!(page.matches(&tied).count(), 1, "{}", line.value);
            }
        }
    }
}
