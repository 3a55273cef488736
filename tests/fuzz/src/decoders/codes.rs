//! Fuzz harness for reassembling animated QR codes (multi-part Uniform Resources), as scanned by an
//! air-gapped signer and its operator. No input may cause a panic.

use strongroom_transport::codes::{AnimatedQr, Content, Scan};
use ur::bytewords::{self, Style};

/// Returns two seeds per content type: the codes one per line, and the same codes in the
/// checksum-free `#` form that `scan` accepts.
pub fn seeds() -> Vec<Vec<u8>> {
    let data: Vec<u8> = (0..=u8::MAX).collect();
    let mut seeds = Vec::new();
    for content in [Content::Ours, Content::Psbt] {
        let mut codes = AnimatedQr::new(content, &data).unwrap();
        // Skipping the first code forces the scanner to use the fountain codes that mix several
        // parts.
        let texts: Vec<_> = (0..8).map(|_| codes.next_text().unwrap()).skip(1).collect();
        seeds.push(texts.join("\n").into_bytes());
        let unchecked = texts.iter().map(|text| {
            let (header, words) = text.rsplit_once('/').unwrap();
            let part = bytewords::decode(&words.to_ascii_lowercase(), Style::Minimal).unwrap();
            [format!("{header}/#").as_bytes(), &part].concat()
        });
        seeds.push(unchecked.collect::<Vec<_>>().join(b"\n\n".as_slice()));
    }
    seeds
}

/// Feeds each line to the scanner, and returns whether a message was completed.
///
/// A fuzzer can't guess checksums, so a code may also be given as a header, `#` and raw bytes up to
/// the next empty line. Those bytes are encoded and checksummed here.
pub(super) fn scan(bytes: &[u8]) -> bool {
    let mut texts = Vec::new();
    let mut rest = bytes;
    while let Some(mark) = rest.iter().position(|byte| *byte == b'#') {
        let header = String::from_utf8_lossy(&rest[..mark]);
        let after = &rest[mark + 1..];
        let end = after.windows(2).position(|pair| pair == b"\n\n").unwrap_or(after.len());
        texts.push(format!("{header}{}", bytewords::encode(&after[..end], Style::Minimal)));
        rest = &after[end..];
    }
    texts.extend(String::from_utf8_lossy(rest).lines().map(str::to_owned));
    [Content::Ours, Content::Psbt].into_iter().any(|content| {
        let mut scan = Scan::new(content);
        texts.iter().any(|text| matches!(scan.take(text), Ok(Some(_))))
    })
}
