//! Formatting of amounts, assets, addresses, IDs, log entries, states and times.
//! `docs/internals/add-a-page.md` explains when to use which function.

use std::fmt::Display;

use askama::{Template, filters::Safe};
use qrcode::{Color, QrCode};
use strongroom_api::{application::views::round_bound, rest::encoded};
use strongroom_domain::{
    Amount, Asset, Network, NetworkClass, PublicNames, Timestamp, Tokens, UserId,
    policy::{Label, format_amount},
    screening::ScreeningCheck,
};

use crate::escape::{Markup, markup};

pub use crate::states::Toned;
pub(super) use strongroom_domain::policy::with_commas;

// ---- Amounts ----

/// The symbols of assets that lists show with two decimals.
const STABLECOINS: [&str; 5] = ["USDC", "USDT", "DAI", "PYUSD", "EURC"];

/// An amount at full precision, without trailing zeros.
struct ExactAmount {
    number: String,
    unit: String,
    decimals: u8,
}

impl ExactAmount {
    fn new(tokens: &Tokens, amount: Amount, asset: Asset) -> Self {
        let Some(decimals) = tokens.decimals(asset) else {
            let unit = format!("base units of {asset}");
            return Self { number: amount.to_string(), unit, decimals: 0 };
        };
        Self { number: format_amount(amount, decimals), unit: asset_symbol(asset), decimals }
    }

    /// Rounds down to the precision of lists. A nonzero amount is never shown as 0.
    fn rounded(&self) -> String {
        let (integer, fraction) = self.number.split_once('.').unwrap_or((self.number.as_str(), ""));
        if integer == "0" && fraction.starts_with("000000") {
            return "< 0.000001".to_owned();
        }
        let wanted = if integer == "0" && fraction.starts_with("00") {
            6
        } else if STABLECOINS.contains(&self.unit.as_str()) {
            2
        } else {
            4
        };
        match usize::from(self.decimals.min(wanted)) {
            0 => with_commas(integer),
            places => format!("{}.{fraction:0<places$.places$}", with_commas(integer)),
        }
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<data value="{{ exact }}" title="{{ title }}">{{ shown }}</data><span class="unit">{{ unit }}</span>"#
)]
struct ListAmount<'a> {
    exact: &'a str,
    title: String,
    shown: String,
    unit: &'a str,
}

/// Renders an amount for a list's `td.num`, rounded down: `3,479.4437 ETH`. Never use it where a
/// user decides or compares.
pub fn list_amount(tokens: &Tokens, amount: Amount, asset: Asset) -> Markup {
    let exact = ExactAmount::new(tokens, amount, asset);
    let title = format!("{} {}", with_commas(&exact.number), exact.unit);
    markup(&ListAmount { exact: &exact.number, title, shown: exact.rounded(), unit: &exact.unit })
}

/// Renders an exact amount, for details and sentences: `3,479.44375177887803906 ETH`.
pub fn full_amount(tokens: &Tokens, amount: Amount, asset: Asset) -> Markup {
    plain(&amount_text(tokens, amount, asset))
}

/// Like [`full_amount`], but returns unescaped text.
pub(super) fn amount_text(tokens: &Tokens, amount: Amount, asset: Asset) -> String {
    let exact = ExactAmount::new(tokens, amount, asset);
    format!("{} {}", with_commas(&exact.number), exact.unit)
}

/// Formats an upper bound, which is rounded up: `3,480 ETH`.
pub(super) fn bound_text(tokens: &Tokens, amount: Amount, asset: Asset) -> String {
    let exact = ExactAmount::new(tokens, amount, asset);
    format!("{} {}", with_commas(&round_bound(&exact.number)), exact.unit)
}

/// Like [`list_amount`], but returns unescaped text.
pub(super) fn rounded_amount_text(tokens: &Tokens, amount: Amount, asset: Asset) -> String {
    let exact = ExactAmount::new(tokens, amount, asset);
    format!("{} {}", exact.rounded(), exact.unit)
}

/// Formats a value, given in hundredths of the reference currency, as whole units rounded down:
/// `28,864`.
pub fn value(hundredths: Amount) -> String {
    match hundredths.units().div_euclid(100) {
        0 if !hundredths.is_zero() => "< 1".to_owned(),
        units => with_commas(&units.to_string()),
    }
}

/// Renders a count with thousands separators: `482,640`.
pub fn count(number: impl Display) -> Markup {
    plain(&with_commas(&number.to_string()))
}

// ---- Assets and networks ----

/// Returns an asset's symbol, with the item's number for an NFT.
fn asset_symbol(asset: Asset) -> String {
    let symbol = asset.symbol();
    asset.item().map_or_else(|| symbol.clone(), |item| format!("{symbol} #{item}"))
}

/// Returns an asset's display name: `ETH`, `USDT (Tron)`. The network is included unless the asset
/// is native to its home network.
pub fn asset_name(asset: Asset) -> String {
    let (symbol, network) = (asset_symbol(asset), asset.network());
    // If several networks share this native asset, the first one is its home.
    let home = Network::ALL.into_iter().find(|network| network.symbol() == symbol);
    if home == Some(network) { symbol } else { format!("{symbol} ({})", network_name(network)) }
}

#[derive(Template)]
#[template(ext = "html", source = r#"<span class="network hue-{{ hue }}">{{ name }}</span>"#)]
struct NetworkBadge {
    hue: usize,
    name: String,
}

/// Renders a network's name with a colored dot. Neighbors in the table of networks differ in color.
pub fn network_badge(network: Network) -> Markup {
    /// The number of classes `hue-…` in `components.css`.
    const HUES: usize = 7;
    let place = Network::ALL.iter().position(|listed| *listed == network);
    markup(&NetworkBadge {
        hue: place.map_or(HUES, |place| place % HUES),
        name: network_name(network),
    })
}

/// Renders an asset's symbol with its [`network_badge`], for tables.
pub fn asset_badge(asset: Asset) -> Markup {
    joined(&[plain(&asset_symbol(asset)), plain(" "), network_badge(asset.network())])
}

/// Returns a network's display name: `Ethereum`, `Litecoin regtest`, `evm-59144-eth`.
pub fn network_name(network: Network) -> String {
    if network.class() == NetworkClass::Custom {
        return network.to_string();
    }
    network.public_names().map_or_else(|| words(network.name()), |names| names.network.to_owned())
}

/// Renders a link to a transaction in a block explorer, labeled with the explorer's host. Empty if
/// the network has no explorer.
pub fn explorer_link(network: Network, transaction: &str) -> Markup {
    link_to_explorer(network, |names| names.transaction_path, transaction)
}

/// Like [`explorer_link`], for an address.
pub fn address_explorer_link(network: Network, address: &str) -> Markup {
    link_to_explorer(network, |names| names.address_path, address)
}

fn link_to_explorer(network: Network, path: fn(&PublicNames) -> &str, id: &str) -> Markup {
    let Some(names) = network.public_names() else { return plain("") };
    let host = names.explorer.split('/').nth(2).unwrap_or_default();
    link(&format!("{}{}{}", names.explorer, path(&names), encoded(id)), host)
}

// ---- Addresses, IDs and names ----

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"{% for (text, differs) in fours %}<span{% if differs %} class="differs"{% endif %}>{{ text }}</span>{% endfor %}"#
)]
struct AddressGroups {
    /// Each group's text, and whether it differs from the address being compared.
    fours: Vec<(String, bool)>,
}

/// Renders a full address in groups of four characters, without a copy button. The enclosing
/// element needs the class `address`.
pub fn address(address: &str) -> Markup {
    compared_address(address, address)
}

/// Renders an address in groups of four characters, and highlights the groups that differ from
/// `other`.
pub fn compared_address(address: &str, other: &str) -> Markup {
    let characters: Vec<char> = address.chars().collect();
    let others: Vec<char> = other.chars().collect();
    let mut others = others.chunks(4);
    let fours =
        characters.chunks(4).map(|four| (four.iter().collect(), others.next() != Some(four)));
    markup(&AddressGroups { fours: fours.collect() })
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span class="{{ class }}">{{ shown }}</span> <button type="button" class="copy" data-copy="{{ whole }}">Copy</button>"#
)]
struct Copyable<'a> {
    class: &'static str,
    shown: Markup,
    whole: &'a str,
}

/// Renders a full address with a copy button. The gaps are only styling, so selecting the text also
/// yields the bare address.
pub fn copyable_address(whole: impl Display) -> Markup {
    let whole = &whole.to_string();
    markup(&Copyable { class: "address", shown: address(whole), whole })
}

/// Renders the end of an ID or hash, with a button that copies all of it.
pub fn copyable_id(whole: impl Display) -> Markup {
    let whole = &whole.to_string();
    markup(&Copyable { class: "id", shown: plain(&format!("…{}", short_id(whole))), whole })
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<svg class="qr" viewBox="-2 -2 {{ size }} {{ size }}" role="img" aria-label="QR code of the address" shape-rendering="crispEdges"><path d="{{ squares }}"/></svg>"#
)]
struct QrDrawing {
    /// The width in modules, including the quiet zone that scanners need.
    size: usize,
    squares: String,
}

/// Renders an address as an SVG QR code. Empty if the address is too long.
pub fn qr_code(address: &str) -> Markup {
    let Ok(code) = QrCode::new(address) else { return plain("") };
    let colors = code.to_colors();
    let mut squares = Vec::new();
    for (y, row) in colors.chunks(code.width()).enumerate() {
        let dark = row.iter().enumerate().filter(|(_, color)| **color == Color::Dark);
        squares.extend(dark.map(|(x, _)| format!("M{x} {y}h1v1h-1z")));
    }
    markup(&QrDrawing { size: code.width().saturating_add(4), squares: squares.concat() })
}

#[derive(Template)]
#[template(ext = "html", source = r#"<span class="id">{{ text }}</span>"#)]
struct Abbreviated {
    text: String,
}

/// The number of characters that lists show at the start and the end of an address.
const FIRST_CHARACTERS: usize = 10;
const LAST_CHARACTERS: usize = 6;

/// Renders the start and end of an address, for lists. There is no copy button, because an attacker
/// can generate an address that looks the same (address poisoning).
pub fn short_address(address: impl Display) -> Markup {
    let address = address.to_string();
    let characters: Vec<char> = address.chars().collect();
    // The `…` itself takes up one character.
    let text = if characters.len() <= FIRST_CHARACTERS + LAST_CHARACTERS + 1 {
        address
    } else {
        let begin: String = characters.iter().take(FIRST_CHARACTERS).collect();
        let end: String =
            characters.iter().skip(characters.len().saturating_sub(LAST_CHARACTERS)).collect();
        format!("{begin}…{end}")
    };
    markup(&Abbreviated { text })
}

/// Returns the last eight characters of an ID. The start of a UUIDv7 is a timestamp, so it is less
/// distinctive.
pub fn short_id(id: impl Display) -> String {
    let characters: Vec<char> = id.to_string().chars().collect();
    characters.iter().skip(characters.len().saturating_sub(8)).collect()
}

/// Renders `label`, or the end of `id` if the label is empty.
pub fn name(label: &str, id: impl Display) -> Markup {
    if label.is_empty()
        && id.to_string() == strongroom_domain::ClientId::default_house().to_string()
    {
        plain("House")
    } else if label.is_empty() {
        markup(&Abbreviated { text: format!("…{}", short_id(id)) })
    } else {
        plain(label)
    }
}

/// Like [`name`], for a label that may be missing.
pub fn label(label: Option<&Label>, id: impl Display) -> Markup {
    name(label.map_or("", Label::as_str), id)
}

/// Returns `you`, `the server`, or the end of the user's ID. `me` is the viewer's ID.
pub fn user(id: &str, me: &str) -> String {
    if id == me {
        "you".to_owned()
    } else if id == UserId::SERVER.to_string() {
        "the server".to_owned()
    } else {
        format!("user …{}", short_id(id))
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<a class="entry{% if !is_cosigned %} new{% endif %}" href="/receipts/{{ position }}" title="{% if is_cosigned %}Cosigned by witnesses{% else %}Not yet cosigned by enough witnesses{% endif %}. Read it, and verify its receipt">{{ number }}</a>"#
)]
struct EntryLink {
    position: u64,
    is_cosigned: bool,
    number: Markup,
}

/// Renders a link to a log entry's receipt. `cosigned` is the position up to which witnesses have
/// cosigned the log.
pub fn entry(position: u64, cosigned: u64) -> Markup {
    markup(&EntryLink { position, is_cosigned: position <= cosigned, number: count(position) })
}

// ---- States ----

/// The shape and color of a state, a notice or a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tone {
    /// Completed successfully.
    Success,
    /// In progress, with no human action needed.
    InProgress,
    /// Waiting for users to act, or not yet started.
    Waiting,
    /// Needs a user's attention.
    Warning,
    /// Stopped or refused.
    Stopped,
    /// Ended without effect.
    Ended,
}

impl Tone {
    /// Returns the tone's CSS class.
    pub const fn class(self) -> &'static str {
        match self {
            Self::Success => "paid",
            Self::InProgress => "going",
            Self::Waiting => "waits",
            Self::Warning => "held",
            Self::Stopped => "stopped",
            Self::Ended => "ended",
        }
    }
}

#[derive(Template)]
#[template(ext = "html", source = r#"<span class="state {{ class }}">{{ word }}</span>"#)]
struct StateWord<'a> {
    class: &'static str,
    word: &'a str,
}

/// Renders a state with a custom label, such as `Frozen` or `3 h overdue`.
pub fn state_as(tone: Tone, word: &str) -> Markup {
    markup(&StateWord { class: tone.class(), word })
}

/// Renders a state by its name, with its tone. The normal state, `active`, is plain text.
pub fn state(state: impl Toned) -> Markup {
    let word = words(&state.to_string());
    state.tone().map_or_else(|| plain(&word), |tone| state_as(tone, &word))
}

// ---- Words ----

#[derive(Template)]
#[template(ext = "html", source = "{{ text }}")]
struct PlainText<'a> {
    text: &'a str,
}

/// Escapes text for use as [`Markup`].
pub fn plain(text: &str) -> Markup {
    markup(&PlainText { text })
}

#[derive(Template)]
#[template(ext = "html", source = r#"<a href="{{ url }}">{{ text }}</a>"#)]
struct TextLink<'a> {
    url: &'a str,
    text: &'a str,
}

/// Renders a link. Both arguments are escaped, but the URL's scheme isn't checked.
pub fn link(url: &str, text: &str) -> Markup {
    markup(&TextLink { url, text })
}

/// The documentation's table of contents, which has each page's title.
const CONTENTS: &str = include_str!("../../docs/SUMMARY.md");

#[derive(Template)]
#[template(ext = "html", source = "<code>{{ text }}</code>")]
struct Code<'a> {
    text: &'a str,
}

/// Renders a message that was written for a terminal: text in backticks becomes code, and a
/// documentation page gets its title instead of its path.
pub fn prose(message: &str) -> Markup {
    let titled = CONTENTS.lines().fold(message.to_owned(), |message, line| {
        let page =
            line.split_once('[').and_then(|(_, link)| link.strip_suffix(')')?.split_once("]("));
        match page.filter(|(_, path)| message.contains(path)) {
            Some((title, path)) => {
                message.replace(&format!("docs/{path}"), &format!("“{title}” in the documentation"))
            }
            None => message,
        }
    });
    // An unpaired backtick is ordinary text.
    if titled.matches('`').count() % 2 == 1 {
        return plain(&titled);
    }
    let parts = titled.split('`').zip([false, true].into_iter().cycle());
    let parts =
        parts.map(|(text, is_code)| if is_code { markup(&Code { text }) } else { plain(text) });
    joined(&parts.collect::<Vec<_>>())
}

/// Concatenates fragments.
pub(super) fn joined(pieces: &[Markup]) -> Markup {
    Safe(pieces.iter().map(|piece| piece.0.as_str()).collect())
}

/// Turns an identifier into words: `pending_approval` becomes `Pending approval`.
pub fn words(name: &str) -> String {
    capitalized(&name.replace(['-', '_'], " "))
}

/// Returns a compliance check's name, such as `Sanctions check`.
pub fn check_name(check: &ScreeningCheck) -> String {
    capitalized(&check.description())
}

pub(super) fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}

/// Returns `used` as a fraction of `whole`, in thousandths and capped at 1000. Returns 0 if `whole`
/// is zero.
pub fn thousandths(used: Amount, whole: Amount) -> u128 {
    let used = used.min(whole).units();
    let whole = whole.units();
    match used.checked_mul(1000) {
        Some(used) => used.checked_div(whole).unwrap_or_default(),
        // The amounts are so large that the rounding error is invisible.
        None => used.checked_div(whole.div_euclid(1000)).unwrap_or_default().min(1000),
    }
}

// ---- Times ----

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<time{% if counts_down %} data-left{% endif %} datetime="{{ at }}" title="{{ title }}">{{ words }}</time>"#
)]
struct Time<'a> {
    counts_down: bool,
    at: &'a str,
    title: String,
    words: String,
}

impl<'a> Time<'a> {
    /// `at` is a [`Timestamp`] as text.
    fn new(at: &'a str, words: String) -> Self {
        let title = format!("{}, {} UTC", date(at, ""), at.get(11..19).unwrap_or_default());
        Self { counts_down: false, at, title, words }
    }
}

/// Renders a relative time for lists: `12 min ago`, `7 h ago`, and after two days `12 Nov`.
pub fn ago(at: Timestamp, now: Timestamp) -> Markup {
    let text = at.to_string();
    let words = match seconds_between(at, now).div_euclid(60) {
        0 if seconds_between(now, at) < 60 => "just now".to_owned(),
        minutes @ 1..60 => format!("{minutes} min ago"),
        minutes @ 60..2880 => format!("{} h ago", minutes.div_euclid(60)),
        _ => date(&text, &now.to_string()),
    };
    markup(&Time::new(&text, words))
}

pub(super) const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Renders a time for use in a sentence, in UTC: `02:41`, `yesterday 17:20`, `12 Nov`.
pub fn time(at: Timestamp, now: Timestamp) -> Markup {
    let text = at.to_string();
    let clock = text.get(11..16).unwrap_or_default();
    let words = match days_since_1970(now).checked_sub(days_since_1970(at)) {
        Some(0) => clock.to_owned(),
        Some(1) => format!("yesterday {clock}"),
        Some(_) | None => date(&text, &now.to_string()),
    };
    markup(&Time::new(&text, words))
}

/// Renders a time with seconds, for where the order of events matters. The date is omitted if it is
/// today.
pub fn exact_time(at: Timestamp, now: Timestamp) -> Markup {
    let text = at.to_string();
    let clock = text.get(11..19).unwrap_or_default();
    let words = if days_since_1970(at) == days_since_1970(now) {
        clock.to_owned()
    } else {
        format!("{} {clock}", date(&text, &now.to_string()))
    };
    markup(&Time::new(&text, words))
}

/// Renders a time with its full date, for printouts.
pub fn full_time(at: Timestamp) -> Markup {
    exact_time(at, Timestamp::EPOCH)
}

/// Returns the number of whole UTC days since the Unix epoch.
pub const fn days_since_1970(at: Timestamp) -> u64 {
    const MICROSECONDS_PER_DAY: u64 = 86_400_000_000;
    at.micros().div_euclid(MICROSECONDS_PER_DAY)
}

/// Formats a date as `12 Nov`, adding the year if it differs from that of `now`.
fn date(at: &str, now: &str) -> String {
    let month = at.get(5..7).and_then(|month| month.parse::<usize>().ok());
    let month = month.and_then(|month| MONTHS.get(month.checked_sub(1)?)).copied();
    let day = at.get(8..10).unwrap_or_default().trim_start_matches('0');
    let year = at.get(..4).unwrap_or_default();
    let this_year = now.get(..4).unwrap_or_default();
    let date = format!("{day} {}", month.unwrap_or_default());
    if year == this_year { date } else { format!("{date} {year}") }
}

/// Renders the time remaining: `3 h 12 min left`. The page's script counts it down.
pub fn time_left(until: Timestamp, now: Timestamp) -> Markup {
    let words = match seconds_between(now, until) {
        0 => "time is over".to_owned(),
        seconds => format!("{} left", duration(seconds)),
    };
    markup(&Time { counts_down: true, ..Time::new(&until.to_string(), words) })
}

/// Returns the whole seconds from `from` to `until`, or 0 if `until` is earlier.
pub const fn seconds_between(from: Timestamp, until: Timestamp) -> u64 {
    until.micros().saturating_sub(from.micros()).div_euclid(1_000_000)
}

/// Formats a duration in at most two units, such as `3 h 12 min`.
pub fn duration(seconds: u64) -> String {
    let days = seconds.div_euclid(86_400);
    let hours = seconds.div_euclid(3600).rem_euclid(24);
    let minutes = seconds.div_euclid(60).rem_euclid(60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min"),
        (0, hours, 0) => format!("{hours} h"),
        (days @ 1.., 0, _) => format!("{days} d"),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

#[cfg(test)]
mod tests {
    use strongroom_projections::KeyState;

    use super::*;

    /// Returns the text content, as a browser would copy it.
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
    fn lists_round_amounts_down_and_details_do_not() {
        let tokens = Tokens::default();
        let asset = Network::LITECOIN.native_asset();
        for (units, full, short) in [
            (85_000_000, "0.85 LTC", "0.8500LTC"),
            (123_456_799_999_999, "1,234,567.99999999 LTC", "1,234,567.9999LTC"),
            (10_000_000_000, "100 LTC", "100.0000LTC"),
            (999_999, "0.00999999 LTC", "0.009999LTC"),
            (1, "0.00000001 LTC", "&lt; 0.000001LTC"),
            (0, "0 LTC", "0.0000LTC"),
        ] {
            assert_eq!(text(&full_amount(&tokens, Amount::new(units), asset)), full);
            let listed = list_amount(&tokens, Amount::new(units), asset);
            assert_eq!(text(&listed), short);
            assert!(listed.0.contains(&format!("title=\"{full}\"")), "{}", listed.0);
        }
        let unknown = "polygon/usdc".parse().unwrap();
        let shown = text(&list_amount(&tokens, Amount::new(2_500_000), unknown));
        assert_eq!(shown, "2,500,000base units of polygon/usdc");
    }

    #[test]
    fn a_value_is_in_whole_units_and_never_rounded_up() {
        for (cents, shown) in [(0, "0"), (99, "< 1"), (7_004_899, "70,048")] {
            assert_eq!(value(Amount::new(cents)), shown);
        }
    }

    #[test]
    fn an_asset_has_its_network_where_it_could_be_mistaken() {
        for (asset, shown) in [
            ("ethereum/eth", "ETH"),
            ("arbitrum/eth", "ETH (Arbitrum)"),
            ("evm-777-eth/eth", "ETH (evm-777-eth)"),
            ("ethereum-dev/eth", "ETH (Ethereum dev)"),
            ("ethereum/btc", "BTC (Ethereum)"),
            ("tron/usdt", "USDT (Tron)"),
            ("bsc/cake", "CAKE (BNB Chain)"),
        ] {
            assert_eq!(asset_name(asset.parse().unwrap()), shown);
        }
    }

    #[test]
    fn only_mainnets_link_to_an_explorer() {
        let shown = explorer_link(Network::ETHEREUM, "30/..").0;
        assert_eq!(shown, "<a href=\"https://etherscan.io/tx/0x30%2F..\">etherscan.io</a>");
        assert_eq!(explorer_link(Network::ETHEREUM_DEV, "0x30").0, "");
        let shown = address_explorer_link(Network::TRON, "TR7").0;
        assert_eq!(shown, "<a href=\"https://tronscan.org/#/address/TR7\">tronscan.org</a>");
        assert_eq!(address_explorer_link(Network::ETHEREUM_DEV, "0x30").0, "");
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
        assert!(entry(7, 7).0.starts_with("<a class=\"entry\" href=\"/receipts/7\""));
        assert!(entry(8, 7).0.starts_with("<a class=\"entry new\" "));
        assert_eq!(text(&entry(482_640, 0)), "482,640");
    }

    #[test]
    fn a_state_has_a_shape_and_a_word() {
        let shown = state(KeyState::AwaitingApproval).0;
        assert!(
            shown.contains("state waits") && shown.ends_with("Awaiting approval</span>"),
            "{shown}"
        );
        assert!(state(KeyState::Quarantined).0.contains("state stopped"));
        assert!(state_as(Tone::Waiting, "<b>").0.ends_with("&lt;b&gt;</span>"));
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
        assert_eq!(text(&ago(at("2026-11-26T02:41:09.000000Z"), now)), "30 min ago");
        assert_eq!(text(&ago(at("2026-11-25T17:20:00.000000Z"), now)), "9 h ago");
        assert_eq!(text(&full_time(now)), "26 Nov 2026 03:12:07");
    }

    #[test]
    fn time_left_is_said_in_the_two_units_that_matter() {
        let now = at("2026-11-26T03:00:00.000000Z");
        let left = |seconds| text(&time_left(now.plus_seconds(seconds), now));
        assert_eq!(left(0), "time is over");
        assert_eq!(left(59), "59 s left");
        assert_eq!(left(3_600 * 3 + 720), "3 h 12 min left");
        assert_eq!(left(86_400 * 2 + 3_600), "2 d 1 h left");
    }

    #[test]
    fn a_message_shows_neither_backticks_nor_paths() {
        let shown = prose("Run `a <b>` (docs/start/install.md)").0;
        assert_eq!(shown, "Run <code>a &lt;b&gt;</code> (“Installation” in the documentation)");
    }

    #[test]
    fn ids_are_shown_by_their_end() {
        let id = "019ac0d2-41e6-7d3a-9a77-04b219c5ef84";
        assert_eq!(short_id(id), "19c5ef84");
        assert_eq!(text(&name("", id)), "…19c5ef84");
        assert_eq!(text(&name("Main treasury", id)), "Main treasury");
        assert_eq!(user(id, id), "you");
        assert_eq!(user(id, ""), "user …19c5ef84");
        assert_eq!(user(&UserId::SERVER.to_string(), id), "the server");
        assert_eq!(words("policy_change"), "Policy change");
        assert_eq!(words(""), "");
    }
}
