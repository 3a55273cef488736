//! Builds Markdown, and compares it with the generated blocks of a page.

use std::{
    fs,
    path::{Path, PathBuf},
};

use strongroom_testkit::golden::Golden;

/// Resolves a path relative to the repository's root.
pub(crate) fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(path)
}

/// Reads a file, given its path relative to the repository's root.
pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(in_repository(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Asserts that the block `name` of a reference page holds `content`. Under
/// `make regenerate`, rewrites the block instead, so only one test may own each page.
pub(crate) fn check_block(page: &str, name: &str, content: &Markdown) {
    let path = format!("docs/reference/{page}");
    let begin = format!("<!-- Generated from the code, don't edit: {name} -->\n");
    let end = "<!-- End of generated text -->\n";
    Golden::new(path).check_block(&begin, end, &format!("\n{}", content.0));
}

/// A sequence of Markdown blocks.
#[derive(Default)]
pub(crate) struct Markdown(String);

impl Markdown {
    pub(crate) fn heading(&mut self, level: usize, title: &str) {
        self.push(&format!("{} {title}", "#".repeat(level)));
    }

    /// Appends prose, unless it is empty.
    pub(crate) fn text(&mut self, text: &str) {
        if !text.trim().is_empty() {
            self.push(&prose(text.trim()));
        }
    }

    pub(crate) fn code(&mut self, language: &str, code: &str) {
        self.push(&format!("```{language}\n{}\n```", code.trim_end()));
    }

    /// Appends a table, unless it has no rows.
    pub(crate) fn table<const N: usize>(
        &mut self,
        header: [&str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        let cell = |text: String| {
            prose(&text.split_whitespace().collect::<Vec<_>>().join(" ")).replace('|', "\\|")
        };
        let rows: Vec<_> =
            rows.into_iter().map(|row| format!("| {} |", row.map(cell).join(" | "))).collect();
        if !rows.is_empty() {
            let rule = "---|".repeat(N);
            self.push(&format!("| {} |\n|{rule}\n{}", header.join(" | "), rows.join("\n")));
        }
    }

    fn push(&mut self, block: &str) {
        self.0.push_str(block);
        self.0.push_str("\n\n");
    }
}

/// Outside code spans, escapes HTML and turns paths such as `docs/operate/ha.md` into links.
fn prose(text: &str) -> String {
    let plain = |text: &str| {
        let text = text.replace('<', "&lt;");
        let mut parts = text.split("docs/");
        let first = parts.next().unwrap().to_owned();
        parts.fold(first, |linked, part| match part.split_once(".md") {
            Some((page, rest)) if !page.contains(' ') => {
                format!("{linked}[{page}](../{page}.md){rest}")
            }
            _ => format!("{linked}docs/{part}"),
        })
    };
    let spans = text.split('`').enumerate();
    let spans = spans.map(|(index, span)| if index % 2 == 0 { plain(span) } else { span.into() });
    spans.collect::<Vec<_>>().join("`")
}

/// Returns the anchor that mdBook and GitHub give a heading.
pub(crate) fn anchor(title: &str) -> String {
    let is_kept = |letter: &char| letter.is_alphanumeric() || matches!(letter, '-' | '_');
    title.to_lowercase().replace(' ', "-").chars().filter(is_kept).collect()
}

/// Formats names as a comma-separated list of code spans.
pub(crate) fn code_list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    names.into_iter().map(|name| format!("`{}`", name.as_ref())).collect::<Vec<_>>().join(", ")
}

/// Turns an identifier such as `book-transfers` or `signer_log` into a heading.
pub(crate) fn title(identifier: &str) -> String {
    if ["api", "cli"].contains(&identifier) {
        return identifier.to_uppercase();
    }
    let (first, rest) = identifier.split_at(1);
    first.to_uppercase() + &rest.replace(['-', '_'], " ")
}
