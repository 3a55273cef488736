//! The console's static files. They are compiled into the binary, and load nothing from other
//! servers.

use std::sync::LazyLock;

use axum::{
    extract::Path,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use sha2::{Digest as _, Sha256};

/// The name, media type and content of each file.
const FILES: &[(&str, &str, &[u8])] = &[
    ("strongroom.css", STYLE, include_bytes!("assets/strongroom.css")),
    ("components.css", STYLE, include_bytes!("assets/components.css")),
    ("strongroom.js", SCRIPT, include_bytes!("assets/strongroom.js")),
    ("live.js", SCRIPT, include_bytes!("assets/live.js")),
    ("server.js", SCRIPT, include_bytes!("assets/server.js")),
    ("passkey.js", SCRIPT, include_bytes!("assets/passkey.js")),
    ("approval-message.js", SCRIPT, include_bytes!("assets/approval-message.js")),
    ("policy-draft.js", SCRIPT, include_bytes!("assets/policy-draft.js")),
    ("receipt.js", SCRIPT, include_bytes!("assets/receipt.js")),
    ("case-file.js", SCRIPT, include_bytes!("assets/case-file.js")),
    ("icon.svg", "image/svg+xml", include_bytes!("assets/icon.svg")),
    ("plex-sans.woff2", FONT, include_bytes!("assets/plex-sans.woff2")),
    ("plex-mono.woff2", FONT, include_bytes!("assets/plex-mono.woff2")),
];

const STYLE: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const FONT: &str = "font/woff2";

/// Browsers cache a file for one day. Caching for longer would save little, and would prolong the
/// life of a script served by an attacker.
const CACHE_CONTROL: &str = "max-age=86400, immutable";

/// The cache-busting prefix of every file name. It is a single hash of all files, because they
/// reference each other.
static PREFIX: LazyLock<String> = LazyLock::new(|| {
    let hash = FILES.iter().fold(Sha256::new(), |hash, (_, _, content)| hash.chain_update(content));
    format!("{:.12}-", hex::encode(hash.finalize()))
});

/// Returns the URL path of a static file such as `strongroom.css`, including its content hash.
pub fn path(name: &str) -> String {
    format!("/static/{}{name}", *PREFIX)
}

/// Handles `/static/{name}`. Returns 404 unless the name has the current hash prefix, as [`path`]
/// produces it.
pub async fn serve(Path(name): Path<String>) -> Response {
    let name = name.strip_prefix(PREFIX.as_str());
    let Some((_, media_type, content)) =
        FILES.iter().copied().find(|(file, ..)| Some(*file) == name)
    else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let headers = [(header::CONTENT_TYPE, media_type), (header::CACHE_CONTROL, CACHE_CONTROL)];
    if media_type == FONT {
        return (headers, content).into_response();
    }
    // Scripts and the stylesheet reference other files as `"./name"`, which needs the prefix too.
    let text = String::from_utf8_lossy(content).replace("\"./", &format!("\"./{}", *PREFIX));
    (headers, text).into_response()
}

#[cfg(test)]
mod tests {
    use super::{FILES, FONT};

    #[test]
    fn no_file_asks_another_server_for_anything() {
        for (name, _, content) in FILES.iter().filter(|(_, kind, _)| *kind != FONT) {
            let content = std::str::from_utf8(content).unwrap();
            let content = content.replace("http://www.w3.org/2000/svg", "");
            for word in
                ["http:", "https:", "//cdn", "eval(", "innerHTML", "document.write", "@import"]
            {
                assert!(!content.contains(word), "{name} has {word}");
            }
        }
    }
}
