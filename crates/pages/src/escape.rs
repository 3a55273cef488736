//! Escapes text for pages. `askama.toml` names the escaper, so each `{{ }}` of each template uses it.

use std::fmt::{self, Write};

use askama::{
    Template,
    filters::{Escaper, Safe},
};
use strongroom_domain::policy::is_hidden;

/// Escapes text for between tags, and for inside the quotes of an attribute.
#[derive(Clone, Copy, Debug)]
pub struct PageText;

impl Escaper for PageText {
    fn write_escaped_str<W: Write>(&self, mut dest: W, text: &str) -> fmt::Result {
        text.chars().try_for_each(|character| match character {
            '&' => dest.write_str("&amp;"),
            '<' => dest.write_str("&lt;"),
            '>' => dest.write_str("&gt;"),
            '"' => dest.write_str("&quot;"),
            '\'' => dest.write_str("&#39;"),
            '\n' => dest.write_char('\n'),
            character if is_hidden(character) => dest.write_char('\u{fffd}'),
            character => dest.write_char(character),
        })
    }
}

/// HTML from a template. Other templates don't escape it again.
pub type Markup = Safe<String>;

pub(super) fn markup(template: &impl Template) -> Markup {
    // Writing to a String doesn't fail.
    Safe(template.render().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::{Template, markup};

    #[derive(Template)]
    #[template(ext = "html", source = "<p title=\"{{ text }}\">{{ text }}")]
    struct Shown<'a> {
        text: &'a str,
    }

    #[test]
    fn text_is_never_markup() {
        let text = "</pre><script src=\"//x\">'&\u{202e}\u{7}\u{61c}\u{feff}";
        let escaped = "&lt;/pre&gt;&lt;script src=&quot;//x&quot;&gt;&#39;&amp;\u{fffd}\u{fffd}\u{fffd}\u{fffd}";
        assert_eq!(markup(&Shown { text }).0, format!("<p title=\"{escaped}\">{escaped}"));
    }

    #[test]
    fn a_statement_is_shown_byte_by_byte() {
        let text = "PAY  1 <LTC> & \"more\"\nTo: 'x'\n";
        let shown = markup(&Shown { text }).0;
        let read = shown
            .replace("&lt;", "<")
            .replace("&gt;", ">")
            .replace("&quot;", "\"")
            .replace("&#39;", "'")
            .replace("&amp;", "&");
        assert!(read.ends_with(text), "{read}");
    }
}
