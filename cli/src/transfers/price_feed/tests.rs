//! Tests of `strongroom price-feed`, with a source on this host.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
};

use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_domain::{approval_message, price::Quoted};
use strongroom_secrets::{IfExists, Secret, write_durably};

use super::*;

const PRICES: &str = r#"{"a/b": [0, {"usd": 1.1}], "text": "2.5e3", "time": 1700000000}"#;

/// Starts a source whose paths fail in different ways, and returns its URL.
fn serve() -> String {
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let mut was_asked_once = false;
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(std::io::Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let path = head[0].split(' ').nth(1).unwrap();
            let status = match path {
                "/once" if std::mem::replace(&mut was_asked_once, true) => "503 Unavailable",
                "/private" if !head.iter().any(|line| line == "x-api-key: sesame") => "403 No",
                "/moved" => "302 Found\r\nLocation: /",
                _ => "200 OK",
            };
            let padding = " ".repeat(if path == "/long" { MAX_RESPONSE_BYTES } else { 0 });
            let response =
                format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{PRICES}{padding}");
            // The write fails if the client has already hung up.
            let _ = stream.write_all(response.as_bytes());
        }
    });
    url
}

fn open_feed(directory: &Path, assets: &str) -> Result<PriceFeed> {
    let path = directory.join("prices.toml");
    let config = format!("currency = 'usd'\nevery_s = 60\nout = 'out'\n[assets]\n{assets}");
    fs::write(&path, config).unwrap();
    PriceFeed::open(&path)
}

fn written(directory: &Path) -> BTreeMap<String, Quoted> {
    let text = fs::read_to_string(directory.join("out")).unwrap();
    assert_eq!(super::FeedHeartbeat::read(&text).unwrap().version, env!("CARGO_PKG_VERSION"));
    let quotes = text.lines().skip(1).map(|line| serde_json::from_str::<Quoted>(line).unwrap());
    quotes.map(|quoted| (quoted.asset.to_string(), quoted)).collect()
}

#[tokio::test]
async fn a_bad_source_gets_no_new_price_and_stops_no_other() {
    let temporary = tempfile::tempdir().unwrap();
    let directory = temporary.path();
    let passphrase = Secret::new(b"correct horse battery staple".to_vec());
    let public = ApprovalKey::create(&directory.join("key"), &passphrase).unwrap().public_key;
    let key = ApprovalKey::open(&directory.join("key"), &passphrase).unwrap();
    let key = OpenApprovalKey::File(Box::new(key));
    write_durably(&directory.join("api-key"), b"sesame\n", IfExists::Keep).unwrap();
    let url = serve();
    let assets = format!(
        "'ethereum/good' = {{ url = '{url}/private', pointer = '/a~1b/1/usd', header_files.x-api-key = 'api-key' }}
         'ethereum/once' = {{ url = '{url}/once', pointer = '/text' }}
         'ethereum/dated' = {{ url = '{url}', pointer = '/text', time_pointer = '/time' }}
         'ethereum/zero' = {{ url = '{url}', pointer = '/a~1b/0' }}
         'ethereum/absent' = {{ url = '{url}', pointer = '/nothing' }}
         'ethereum/moved' = {{ url = '{url}/moved', pointer = '/text' }}
         'ethereum/long' = {{ url = '{url}/long', pointer = '/text' }}"
    );
    let mut feed = open_feed(directory, &assets).unwrap();

    feed.renew(&key).await.unwrap();
    let first = written(directory);
    let priced: Vec<_> = first.keys().map(String::as_str).collect();
    assert_eq!(priced, ["ethereum/dated", "ethereum/good", "ethereum/once"]);
    let good = &first["ethereum/good"];
    assert_eq!(good.minor_units, Amount::new(110));
    assert!(approval_message::verify(
        &public,
        &approval_message::price(&Quote::from(good)),
        &good.signature
    ));
    assert!(first["ethereum/dated"].at.to_string().starts_with("2023-11-14T22:13:20"));

    feed.renew(&key).await.unwrap();
    let second = written(directory);
    assert!(second["ethereum/good"].at > good.at);
    assert_eq!(second["ethereum/once"], first["ethereum/once"]);
    assert_eq!(second["ethereum/dated"], first["ethereum/dated"]);
}

#[test]
fn a_source_elsewhere_needs_https() {
    let directory = tempfile::tempdir().unwrap();
    let assets = "'ethereum/eth' = { url = 'http://example.com', pointer = '/usd' }";
    let error = open_feed(directory.path(), assets).err().unwrap();
    assert!(error.to_string().contains("ethereum/eth: the url must begin with https://"));
}

#[test]
fn prices_are_exact_and_rounded_up_to_cents() {
    for (text, units) in [
        ("84", 8_400),
        ("1.1", 110),
        ("0.07", 7),
        ("84.250000", 8_425),
        ("84.2500000000000000001", 8_426),
        ("8.425E+1", 8_425),
        ("1.2e-9", 1),
        ("90071992547409.93", 9_007_199_254_740_993),
    ] {
        assert_eq!(cents(text), Some(Amount::new(units)), "{text}");
    }
    for text in ["0", "0.00e5", "-1", "+1", "", "null", "NaN", "1,5", "1e", "1e99", "1e999", "[1]"]
    {
        assert_eq!(cents(text), None, "{text}");
    }
}
