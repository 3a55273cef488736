//! Renders an evidence report for auditors as a printable HTML page. The page is self-contained, so
//! it looks the same wherever the file is copied.

use super::{CheckedControl, Clause, ControlResult, EvidenceReport, Module, Standard};
use std::fmt::{self, Display, Formatter, Write as _};

const STYLE: &str = "body{font:11pt/1.4 serif;max-width:46em;margin:2em auto;padding:0 1em}\
h1,h2,h3{font-family:sans-serif;line-height:1.2}h2{border-bottom:1px solid;margin-top:2em}\
table{border-collapse:collapse;width:100%;font-size:9pt}td,th{border:1px solid #999;padding:.2em .4em;\
text-align:left;vertical-align:top;overflow-wrap:anywhere}thead{display:table-header-group}\
h2,h3{break-after:avoid}tr{break-inside:avoid}@page{margin:2cm}";

/// A string that is HTML-escaped when displayed.
struct Text<'a>(&'a str);

impl Display for Text<'_> {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        for character in self.0.chars() {
            match character {
                '&' => out.write_str("&amp;")?,
                '<' => out.write_str("&lt;")?,
                '>' => out.write_str("&gt;")?,
                character if character.is_control() => out.write_char('\u{fffd}')?,
                character => out.write_char(character)?,
            }
        }
        Ok(())
    }
}

/// Renders the report as a self-contained HTML document.
pub fn report_page(report: &EvidenceReport) -> Result<String, fmt::Error> {
    let mut page = String::new();
    let from = report.period.from;
    let to = report.period.to;
    let standards = report.standard.map_or("all standards", Standard::name);
    let before = report.log.before;
    let after = report.log.after;
    let genesis = report.log.genesis;
    write!(
        page,
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>Evidence</title>\
             <style>{STYLE}</style>\n<h1>Evidence for auditors</h1>\n\
             <p>From {from} to {to}, {standards}. Made by Strongroom {} from its log.</p>\n\
             <p>This report shows evidence. It doesn't judge whether a standard is met. Numbers of entries lead \
             to receipts, which can be verified independently. An auditor can reproduce this report from the log.</p>\n\
             <table><tr><th>Log<td>first entry {genesis}\n\
             <tr><th>Before<td>{} entries, root {}\n<tr><th>After<td>{} entries, root {}\n\
             <tr><th>Samples<td>the entries with the lowest SHA-256 of <i>seed/control/entry</i>; the seed is {}\n\
             </table>\n<h2>Not covered</h2>\n<ul>\n",
        report.version,
        before.size,
        before.root,
        after.size,
        after.root,
        Text(&report.seed)
    )?;
    for topic in &report.not_covered {
        writeln!(page, "<li>{topic}")?;
    }
    page.push_str("</ul>\n");
    let mut last_section = None;
    for checked in &report.controls {
        let section = checked.control.section;
        if last_section.replace(section) != Some(section) {
            writeln!(page, "<h2>{section:?}</h2>")?;
        }
        control(&mut page, checked)?;
    }
    modules(&mut page, &report.modules)?;
    Ok(page)
}

fn control(page: &mut String, checked: &CheckedControl) -> fmt::Result {
    let CheckedControl { control, size, samples, exceptions_found, .. } = checked;
    let clause = |Clause { standard, clause, checked }: &Clause| {
        let note = if *checked { "" } else { " (not checked)" };
        format!("{} {}{note}", standard.name(), Text(clause))
    };
    let clauses = control.clauses.iter().map(clause).collect::<Vec<_>>().join(", ");
    let samples = samples.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    write!(
        page,
        "<h3>{}</h3>\n<p>{}</p>\n<p>Asked for by: {clauses}</p>\n\
         <p>Applied to {size}, with {} exceptions. Entries to look at: {}</p>\n",
        Text(&control.id),
        Text(&control.requires),
        exceptions_found.len(),
        if samples.is_empty() { "none" } else { &samples }
    )?;
    if let Some(not_shown) = &control.not_shown {
        writeln!(page, "<p>Not shown: {}</p>", Text(not_shown))?;
    }
    if exceptions_found.is_empty() {
        return Ok(());
    }
    page.push_str("<table><thead><tr><th>Entry<th>Exception<th>Owner<th>Remediation</thead>\n");
    for ControlResult { position, subject, reason, owner, remediation } in exceptions_found {
        writeln!(
            page,
            "<tr><td>{position}<td>{}: {}<td>{}<td>{}",
            Text(subject),
            Text(reason.as_deref().unwrap_or_default()),
            Text(owner.as_ref().unwrap_or(&control.owner)),
            Text(remediation.as_ref().unwrap_or(&control.remediation))
        )?;
    }
    page.push_str("</table>\n");
    Ok(())
}

fn modules(page: &mut String, modules: &[Module]) -> fmt::Result {
    page.push_str(
        "<h2>Cryptographic modules</h2>\n<table><thead><tr><th>Module<th>Version<th>Used for\
         <th>FIPS 140 certificate<th>Self-test</thead>\n",
    );
    for Module { name, versions, used_for, certificate, self_test } in modules {
        let versions = versions.join(", ");
        writeln!(
            page,
            "<tr><td>{name}<td>{versions}<td>{used_for}<td>{certificate}<td>{self_test}"
        )?;
    }
    page.push_str("</table>\n");
    Ok(())
}
