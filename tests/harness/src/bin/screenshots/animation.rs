//! Combines screenshots into a looping animation. It is an SVG with embedded frames and CSS
//! keyframes, which needs no image encoder, and plays in an `<img>` because it has no script.

use std::{path::Path, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};

/// What precedes the width and the height in every PNG file (RFC 2083 §3.1 and §4.1.1).
const PNG_PREFIX: &[u8] = b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR";

/// A sequence of opaque frames. Viewers who prefer reduced motion see only the last one.
#[derive(Default)]
pub(crate) struct Animation {
    /// Each frame's start time and PNG file.
    frames: Vec<(Duration, Vec<u8>)>,
    /// The width and the height of all frames, in pixels.
    size: Option<(u32, u32)>,
    duration: Duration,
}

impl Animation {
    /// Appends a frame. Panics unless it is a PNG file with the dimensions of the others.
    pub(crate) fn add(&mut self, png: &[u8], shown_for: Duration) {
        let size = dimensions(png).expect("a PNG file");
        assert_eq!(*self.size.get_or_insert(size), size, "all frames must have the same size");
        self.frames.push((self.duration, png.to_vec()));
        self.duration += shown_for;
    }

    /// Writes the SVG file, which is a third larger than its frames. Panics if there are none.
    pub(crate) fn save(&self, path: &Path) {
        let (width, height) = self.size.expect("a frame");
        let size = format!(r#"width="{width}" height="{height}""#);
        let total_ms = self.duration.as_millis();
        let mut lines = vec![format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {width} {height}">"#
        )];
        // A frame appears at its start time and covers the earlier ones, so there is never a gap.
        for (index, (start, png)) in self.frames.iter().enumerate() {
            let percent = start.as_millis() * 100 / total_ms;
            lines.push(format!(
                "<style>@media (prefers-reduced-motion: no-preference) {{ \
                 #f{index} {{ animation: f{index} {total_ms}ms step-end infinite }} \
                 @keyframes f{index} {{ 0% {{ opacity: 0 }} {percent}% {{ opacity: 1 }} }} }}</style>"
            ));
            let url = format!("data:image/png;base64,{}", STANDARD.encode(png));
            lines.push(format!(r#"<image id="f{index}" {size} href="{url}"/>"#));
        }
        lines.push("</svg>\n".to_owned());
        std::fs::write(path, lines.join("\n")).expect("a file");
    }
}

fn dimensions(png: &[u8]) -> Option<(u32, u32)> {
    let (width, rest) = png.strip_prefix(PNG_PREFIX)?.split_first_chunk()?;
    Some((u32::from_be_bytes(*width), u32::from_be_bytes(*rest.first_chunk()?)))
}
