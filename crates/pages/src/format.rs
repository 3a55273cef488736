//! How pages write amounts, addresses, log entries, states and times.

use askama::Template;
use strongroom_domain::{Amount, Asset, PersonId, Timestamp, Tokens, policy::Valuation};
use strongroom_projections::Row;

use crate::escape::{Markup, markup};

/// Digits with the same style.
struct Digits {
    /// CSS classes. `p`: follows without a gap. `z`: trailing zeros, in grey.
    class: &'static str,
    text: String,
}

/// The gaps between the digits are styles, so copying gives the bare number.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span class="n">{% for part in digits %}<span class="{{ part.class }}">{{ part.text }}</span>{% endfor %}</span>{% if !unit.is_empty() %}<span class="u">{{ unit }}</span>{% endif %}"#
)]
struct Number {
    digits: Vec<Digits>,
    unit: String,
}

/// Groups of three, counted from the right.
fn groups_of_three(digits: &str) -> Vec<String> {
    let reversed: Vec<char> = digits.chars().rev().collect();
    let groups = reversed.chunks(3).map(|three| three.iter().rev().collect());
    let mut groups: Vec<String> = groups.collect();
    groups.reverse();
    groups
}

fn grouped_integer(digits: &str) -> Vec<Digits> {
    let groups = groups_of_three(digits).into_iter().enumerate();
    groups.map(|(index, text)| Digits { class: if index == 0 { "p" } else { "" }, text }).collect()
}

/// All decimals, in groups, with trailing zeros in grey.
fn decimals(fraction: &str) -> Vec<Digits> {
    let mut remaining = fraction.trim_end_matches('0').len();
    let mut digits = Vec::new();
    for (index, group) in groups_of_three(fraction).into_iter().enumerate() {
        let (solid, zeros) = group.split_at(remaining.min(group.len()));
        remaining = remaining.saturating_sub(group.len());
        let gap = if index == 0 { "p" } else { "" };
        if !solid.is_empty() {
            digits.push(Digits { class: gap, text: solid.to_owned() });
        }
        if !zeros.is_empty() {
            let class = if solid.is_empty() && index > 0 { "z" } else { "p z" };
            digits.push(Digits { class, text: zeros.to_owned() });
        }
    }
    digits
}

fn quantity(
    tokens: &Tokens,
    amount: Amount,
    asset: Asset,
    write_fraction: fn(&str) -> Vec<Digits>,
) -> Markup {
    let Some(places) = tokens.decimals(asset) else {
        let unit = format!("base units of {asset}");
        return markup(&Number { digits: grouped_integer(&amount.to_string()), unit });
    };
    let text = amount.with_decimals(places);
    let (integer, fraction) = text.split_once('.').unwrap_or((text.as_str(), ""));
    let mut digits = grouped_integer(integer);
    let fraction = write_fraction(fraction);
    if !fraction.is_empty() {
        digits.push(Digits { class: "p", text: ".".to_owned() });
        digits.extend(fraction);
    }
    markup(&Number { digits, unit: asset.symbol() })
}

/// An amount with all decimals, for a page about it.
pub fn full_amount(tokens: &Tokens, amount: Amount, asset: Asset) -> Markup {
    quantity(tokens, amount, asset, decimals)
}

/// An exact amount without trailing zeros, for lists.
pub(super) fn amount(tokens: &Tokens, amount: Amount, asset: Asset) -> Markup {
    quantity(tokens, amount, asset, |fraction| {
        let text = fraction.trim_end_matches('0').to_owned();
        if text.is_empty() { Vec::new() } else { vec![Digits { class: "p", text }] }
    })
}

/// What an amount is worth, in whole units of the currency and rounded down.
pub(super) fn value(priced: &Valuation) -> Markup {
    // The value is in hundredths of the currency.
    let units = priced.value.units().div_euclid(100);
    let digits = if units == 0 && !priced.value.is_zero() {
        vec![Digits { class: "p", text: "< 1".to_owned() }]
    } else {
        grouped_integer(&units.to_string())
    };
    markup(&Number { digits, unit: priced.reference.to_string().to_uppercase() })
}

pub(super) fn count(number: u64) -> Markup {
    markup(&Number { digits: grouped_integer(&number.to_string()), unit: String::new() })
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"{% for four in fours %}<span{% if four.differs %} class="differs"{% endif %}>{{ four.text }}</span>{% endfor %}"#
)]
struct AddressGroups {
    fours: Vec<AddressGroup>,
}

struct AddressGroup {
    text: String,
    /// The address that it is compared with has something else there.
    differs: bool,
}

/// The whole address in groups of four, for comparing. Its element needs the class `address`.
pub(super) fn address(address: &str) -> Markup {
    compared_address(address, address)
}

/// The address in groups of four, with emphasis on those that `other` doesn't have at the same place.
pub(super) fn compared_address(address: &str, other: &str) -> Markup {
    let characters: Vec<char> = address.chars().collect();
    let others: Vec<char> = other.chars().collect();
    let mut others = others.chunks(4);
    let fours = characters.chunks(4).map(|four| AddressGroup {
        text: four.iter().collect(),
        differs: others.next() != Some(four),
    });
    markup(&AddressGroups { fours: fours.collect() })
}

#[derive(Template)]
#[template(ext = "html", source = r#"<span class="cut">{{ text }}</span>"#)]
struct Cut {
    text: String,
}

/// How many characters of an address lists show at its beginning and at its end.
const FIRST_CHARACTERS: usize = 10;
const LAST_CHARACTERS: usize = 6;

/// An address's beginning and end, for lists. It can't be copied, because others can create an address that looks the
/// same.
pub fn short_address(address: &str) -> Markup {
    let characters: Vec<char> = address.chars().collect();
    // The `…` would take the place of one more character.
    let text = if characters.len() <= FIRST_CHARACTERS + LAST_CHARACTERS + 1 {
        address.to_owned()
    } else {
        let begin: String = characters.iter().take(FIRST_CHARACTERS).collect();
        let end: String =
            characters.iter().skip(characters.len().saturating_sub(LAST_CHARACTERS)).collect();
        format!("{begin}…{end}")
    };
    markup(&Cut { text })
}

/// An id's last eight characters, because a UUIDv7 begins with its date.
pub fn short_id(id: &str) -> String {
    let characters: Vec<char> = id.chars().collect();
    characters.iter().skip(characters.len().saturating_sub(8)).collect()
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"{% if label.is_empty() %}<span class="mono">{{ id }}</span>{% else %}<span class="label">{{ label }}</span>{% endif %}"#
)]
struct Name<'a> {
    label: &'a str,
    id: String,
}

/// What people call something, or the end of its id.
pub(super) fn name(label: &str, id: &str) -> Markup {
    markup(&Name { label, id: short_id(id) })
}

/// `you`, `the server`, or the end of the person's id.
pub fn person(id: &str, me: &str) -> String {
    if id == me {
        "you".to_owned()
    } else if id == PersonId::SERVER.to_string() {
        "the server".to_owned()
    } else {
        format!("person …{}", short_id(id))
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<a class="e{% if !is_cosigned %} new{% endif %}" href="/receipts/{{ position }}" title="{% if is_cosigned %}Cosigned by witnesses{% else %}Not yet cosigned by enough witnesses{% endif %}. Read it, and verify its receipt">{{ number }}</a>"#
)]
struct EntryLink {
    position: u64,
    is_cosigned: bool,
    number: Markup,
}

/// A log entry, with its receipt. Witnesses have cosigned the log up to `cosigned`.
pub(super) fn entry(position: u64, cosigned: u64) -> Markup {
    markup(&EntryLink { position, is_cosigned: position <= cosigned, number: count(position) })
}

/// Each state has a shape and a word. Only what somebody must check has a colour.
#[derive(Template)]
#[template(
    ext = "html",
    source = r##"<span class="is {{ class }}"><svg class="m" aria-hidden="true"><use href="#{{ shape }}"/></svg>{{ word }}</span>"##
)]
struct State<'a> {
    shape: &'static str,
    /// The CSS class. `no`: blocked. `warn`: unusual.
    class: &'static str,
    word: &'a str,
}

/// A state of a report's row.
pub(super) fn state(name: &str) -> Markup {
    let (shape, class) = match name {
        "confirmed" | "credited" | "fulfilled" | "lifted" | "active" | "clear" | "sealed" => {
            ("done", "")
        }
        "approved" | "signing" | "signed" | "broadcast" | "confirming" | "checking"
        | "committed" => ("half", ""),
        "refuse" | "refused" | "rejected" | "cancelled" | "expired" | "abandoned" | "aborted"
        | "stopped" | "vetoed" | "retired" => ("stop", ""),
        "in-force" | "quarantined" | "compromised" => ("stop", "no"),
        "failed" | "burnt" | "reorganised" => ("look", "warn"),
        "unreachable" => ("lost", "warn"),
        _ => ("wait", ""),
    };
    markup(&State { shape, class, word: &words(name) })
}

/// How much of `whole` is used, in thousandths. At most 1000.
pub(super) fn thousandths(used: Amount, whole: Amount) -> u128 {
    let used = used.min(whole).units();
    let whole = whole.units();
    match used.checked_mul(1000) {
        Some(used) => used.checked_div(whole).unwrap_or_default(),
        // So large that nobody sees the difference.
        None => used.checked_div(whole.div_euclid(1000)).unwrap_or_default().min(1000),
    }
}

/// A part of a drawing's width, such as `21.32%`.
pub(super) fn percent(part: u64, whole: u64) -> String {
    let share = part.saturating_mul(10_000).checked_div(whole).unwrap_or_default();
    format!("{}.{:02}%", share.div_euclid(100), share.rem_euclid(100))
}

/// `2 of 6 confirmations, about 40 min left`, while a transfer's or a deposit's row waits for more blocks.
pub(super) fn confirmations(row: &Row) -> Option<String> {
    let count = |column| row.get(column).as_u64();
    let (so_far, needed) = count("confirmations_so_far").zip(count("confirmations_needed"))?;
    let left = count("final_in_s").map(|seconds| format!(", about {} left", duration(seconds)));
    Some(format!("{} of {needed} confirmations{}", so_far.min(needed), left.unwrap_or_default()))
}

/// Something that isn't a state of a report, such as `3 h overdue`. `shape` is one of the symbols in `frame.html`.
pub(super) fn badge(shape: &'static str, class: &'static str, word: &str) -> Markup {
    markup(&State { shape, class, word })
}

/// `awaiting-approval` becomes `Awaiting approval`.
pub(super) fn words(name: &str) -> String {
    let mut words = name.replace(['-', '_'], " ");
    if let Some(first) = words.get_mut(0..1) {
        first.make_ascii_uppercase();
    }
    words
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<time{% if counts_down %} data-left{% endif %} datetime="{{ at }}">{{ words }}</time>"#
)]
struct Time<'a> {
    counts_down: bool,
    at: &'a str,
    words: String,
}

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// A time in UTC: `02:41`, `yesterday 17:20`, `12 Nov`.
pub(super) fn time(at: Timestamp, now: Timestamp) -> Markup {
    let text = at.to_string();
    let clock = text.get(11..16).unwrap_or_default();
    let words = match days_since_1970(now).checked_sub(days_since_1970(at)) {
        Some(0) => clock.to_owned(),
        Some(1) => format!("yesterday {clock}"),
        Some(_) | None => date(&text, &now.to_string()),
    };
    markup(&Time { counts_down: false, at: &text, words })
}

/// A time with seconds, where the order matters.
pub(super) fn exact_time(at: Timestamp, now: Timestamp) -> Markup {
    let text = at.to_string();
    let clock = text.get(11..19).unwrap_or_default();
    let words = if days_since_1970(at) == days_since_1970(now) {
        clock.to_owned()
    } else {
        format!("{} {clock}", date(&text, &now.to_string()))
    };
    markup(&Time { counts_down: false, at: &text, words })
}

/// A time with day and year, for paper.
pub fn full_time(at: Timestamp) -> Markup {
    exact_time(at, Timestamp::EPOCH)
}

pub(super) const fn days_since_1970(at: Timestamp) -> u64 {
    const MICROSECONDS_PER_DAY: u64 = 86_400_000_000;
    at.micros().div_euclid(MICROSECONDS_PER_DAY)
}

/// `12 Nov`, with the year if it isn't that of `now`.
fn date(at: &str, now: &str) -> String {
    let month = at.get(5..7).and_then(|month| month.parse::<usize>().ok());
    let month = month.and_then(|month| MONTHS.get(month.checked_sub(1)?)).copied();
    let day = at.get(8..10).unwrap_or_default().trim_start_matches('0');
    let year = at.get(..4).unwrap_or_default();
    let this_year = now.get(..4).unwrap_or_default();
    let date = format!("{day} {}", month.unwrap_or_default());
    if year == this_year { date } else { format!("{date} {year}") }
}

/// `3 h 12 min left`. The page's script updates it.
pub(super) fn time_left(until: &str, now: Timestamp) -> Markup {
    let words = match until.parse::<Timestamp>() {
        Ok(until) => match seconds_between(now, until) {
            0 => "time is over".to_owned(),
            seconds => format!("{} left", duration(seconds)),
        },
        Err(_) => until.to_owned(),
    };
    markup(&Time { counts_down: true, at: until, words })
}

/// 0 if `until` is before `from`.
pub(super) const fn seconds_between(from: Timestamp, until: Timestamp) -> u64 {
    until.micros().saturating_sub(from.micros()).div_euclid(1_000_000)
}

/// Writes a duration in at most two units, such as `3 h 12 min`.
pub(super) fn duration(seconds: u64) -> String {
    let days = seconds.div_euclid(86_400);
    let hours = seconds.div_euclid(3600).rem_euclid(24);
    let minutes = seconds.div_euclid(60).rem_euclid(60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min"),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use strongroom_domain::Network;

    use super::*;

    /// What a browser copies.
    fn text(markup: &Markup) -> String {
        let tags = markup
            .0
            .split('<')
            .map(|part| part.split_once('>').map_or(part, |(_, content)| content));
        tags.collect()
    }

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn an_amount_is_copied_without_gaps() {
        let tokens = Tokens::default();
        let asset = Network::LITECOIN.native_asset();
        for (units, full, short) in [
            (85_000_000, "0.85000000LTC", "0.85LTC"),
            (123_456_700_000_000, "1234567.00000000LTC", "1234567LTC"),
            (1, "0.00000001LTC", "0.00000001LTC"),
            (0, "0.00000000LTC", "0LTC"),
        ] {
            assert_eq!(text(&full_amount(&tokens, Amount::new(units), asset)), full);
            assert_eq!(text(&amount(&tokens, Amount::new(units), asset)), short);
        }
        let unknown = "polygon/usdc".parse().unwrap();
        let shown = text(&amount(&tokens, Amount::new(2_500_000), unknown));
        assert_eq!(shown, "2500000base units of polygon/usdc");
    }

    #[test]
    fn a_value_is_in_whole_units_and_never_rounded_up() {
        for (cents, shown) in [(0, "0USD"), (99, "&lt; 1USD"), (7_004_899, "70048USD")] {
            let priced = Valuation {
                reference: "usd".to_owned().try_into().unwrap(),
                minor_units: Amount::new(1),
                at: Timestamp::EPOCH,
                value: Amount::new(cents),
            };
            assert_eq!(text(&value(&priced)), shown);
        }
    }

    /// Trailing zeros are grey.
    #[test]
    fn decimals_are_grouped_from_the_right() {
        let digits = |fraction| -> Vec<_> {
            decimals(fraction).into_iter().map(|part| (part.class, part.text)).collect()
        };
        let part = |class, text: &str| (class, text.to_owned());
        assert_eq!(digits("85000000"), [part("p", "85"), part("z", "000"), part("z", "000")]);
        assert_eq!(
            digits("00004120"),
            [part("p", "00"), part("", "004"), part("", "12"), part("p z", "0")]
        );
        assert_eq!(digits("000000"), [part("p z", "000"), part("z", "000")]);
        assert!(digits("").is_empty());
    }

    #[test]
    fn confirmations_are_shown_while_a_payment_waits_for_them() {
        let row = |so_far: Option<u64>| {
            let row = json!({ "confirmations_so_far": so_far, "confirmations_needed": 6 });
            Row(row.as_object().unwrap().clone())
        };
        assert_eq!(confirmations(&row(Some(2))).as_deref(), Some("2 of 6 confirmations"));
        assert_eq!(confirmations(&row(None)), None);
        let mut with_time = row(Some(2));
        with_time.set("final_in_s", 2_400);
        let shown = confirmations(&with_time);
        assert_eq!(shown.as_deref(), Some("2 of 6 confirmations, about 40 min left"));
    }

    #[test]
    fn a_share_is_right_for_amounts_of_any_size() {
        for (used, whole, share) in [
            (0, 0, 0),
            (1, 3, 333),
            (999, 1000, 999),
            (7, 5, 1000),
            (u128::MAX, u128::MAX, 1000),
            (u128::MAX / 2, u128::MAX, 500),
        ] {
            assert_eq!(thousandths(Amount::new(used), Amount::new(whole)), share, "{used}");
        }
    }

    #[test]
    fn an_address_is_cut_in_fours_and_nothing_of_it_is_lost() {
        let whole = "rltc1qw508d6qejxtdg4y5r3zarvary0c5xw7kgmn4n9";
        assert_eq!(text(&address(whole)), whole);
        assert_eq!(address("abcdef").0, "<span>abcd</span><span>ef</span>");
        let other = compared_address("abcdefgh", "abcdxfgh");
        assert_eq!(other.0, "<span>abcd</span><span class=\"differs\">efgh</span>");
        assert_eq!(text(&short_address(whole)), "rltc1qw508…gmn4n9");
        assert_eq!(text(&short_address("short")), "short");
    }

    #[test]
    fn an_entry_says_whether_witnesses_have_cosigned_it() {
        assert!(entry(7, 7).0.starts_with("<a class=\"e\" href=\"/receipts/7\""));
        assert!(entry(8, 7).0.starts_with("<a class=\"e new\" "));
        assert_eq!(text(&entry(482_640, 0)), "482640");
    }

    #[test]
    fn a_state_has_a_shape_and_a_word() {
        let shown = state("awaiting-approval").0;
        assert!(shown.contains("#wait") && shown.ends_with("Awaiting approval</span>"), "{shown}");
        assert!(state("in-force").0.contains("class=\"is no\""));
        assert!(state("<b>").0.ends_with("&lt;b&gt;</span>"));
    }

    #[test]
    fn a_time_is_as_short_as_its_day_allows() {
        let now = at("2026-11-26T03:12:07.000000Z");
        for (then, short, exact) in [
            ("2026-11-26T02:41:09.000000Z", "02:41", "02:41:09"),
            ("2026-11-25T17:20:00.000000Z", "yesterday 17:20", "25 Nov 17:20:00"),
            ("2026-02-03T17:20:00.000000Z", "3 Feb", "3 Feb 17:20:00"),
            ("2025-12-31T23:59:59.000000Z", "31 Dec 2025", "31 Dec 2025 23:59:59"),
        ] {
            assert_eq!(text(&time(at(then), now)), short);
            assert_eq!(text(&exact_time(at(then), now)), exact);
        }
        assert_eq!(text(&full_time(now)), "26 Nov 2026 03:12:07");
    }

    #[test]
    fn time_left_is_said_in_the_two_units_that_matter() {
        let now = at("2026-11-26T03:00:00.000000Z");
        let left = |seconds| text(&time_left(&now.plus_seconds(seconds).to_string(), now));
        assert_eq!(left(0), "time is over");
        assert_eq!(left(59), "59 s left");
        assert_eq!(left(3_600 * 3 + 720), "3 h 12 min left");
        assert_eq!(left(86_400 * 2 + 3_600), "2 d 1 h left");
    }

    #[test]
    fn ids_are_shown_by_their_end() {
        let id = "019ac0d2-41e6-7d3a-9a77-04b219c5ef84";
        assert_eq!(short_id(id), "19c5ef84");
        assert_eq!(text(&name("", id)), "19c5ef84");
        assert_eq!(text(&name("Main treasury", id)), "Main treasury");
        assert_eq!(person(id, id), "you");
        assert_eq!(person(id, ""), "person …19c5ef84");
        assert_eq!(person(&PersonId::SERVER.to_string(), id), "the server");
        assert_eq!(words("policy-change"), "Policy change");
        assert_eq!(words(""), "");
    }
}
