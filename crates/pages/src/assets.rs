//! The files that pages load. They are compiled in, and load nothing from other servers.

use axum::{
    extract::Path,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

/// The name, media type and content of each file.
const FILES: &[(&str, &str, &[u8])] = &[
    ("strongroom.css", "text/css; charset=utf-8", include_bytes!("assets/strongroom.css")),
    ("strongroom.js", SCRIPT, include_bytes!("assets/strongroom.js")),
    ("server.js", SCRIPT, include_bytes!("assets/server.js")),
    ("passkey.js", SCRIPT, include_bytes!("assets/passkey.js")),
    ("statement.js", SCRIPT, include_bytes!("assets/statement.js")),
    ("receipt.js", SCRIPT, include_bytes!("assets/receipt.js")),
    ("icon.svg", "image/svg+xml", include_bytes!("assets/icon.svg")),
    ("plex-sans.woff2", FONT, include_bytes!("assets/plex-sans.woff2")),
    ("plex-mono.woff2", FONT, include_bytes!("assets/plex-mono.woff2")),
];

/// The page with which clients check a proof of reserves. Our own page about reserves uses its script, too.
const CLIENTS_PAGE: &str = include_str!("../../../docs/audit/check_reserves.html");

fn reserves_script() -> &'static str {
    let script = CLIENTS_PAGE.split_once("<script>");
    let script = script.and_then(|(_, rest)| rest.split_once("</script>"));
    script.map_or("", |(script, _)| script)
}

const SCRIPT: &str = "text/javascript; charset=utf-8";
const FONT: &str = "font/woff2";

pub async fn serve(Path(name): Path<String>) -> Response {
    if name == "reserves.js" {
        return ([(header::CONTENT_TYPE, SCRIPT)], reserves_script()).into_response();
    }
    let Some((_, media_type, content)) = FILES.iter().find(|(file, ..)| *file == name) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let content_type = (header::CONTENT_TYPE, *media_type);
    if *media_type == FONT {
        // Fonts are large and never change, so browsers keep them for a week.
        let cache_control = (header::CACHE_CONTROL, "max-age=604800");
        return ([content_type, cache_control], *content).into_response();
    }
    ([content_type], *content).into_response()
}

#[cfg(test)]
mod tests {
    use super::{FILES, FONT, SCRIPT, reserves_script};

    #[test]
    fn no_file_asks_another_server_for_anything() {
        let reserves = ("reserves.js", SCRIPT, reserves_script().as_bytes());
        assert!(reserves_script().contains("client-result"));
        for (name, _, content) in
            FILES.iter().chain([&reserves]).filter(|(_, kind, _)| *kind != FONT)
        {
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
