//! Carries data to and from air-gapped hosts, as the texts of QR codes. Each code has a
//! part of the data (Uniform Resources, BCR-2020-005). After the first round, codes combine several
//! parts, so any of them can be missed. Hardware wallets read and show PSBTs in the same way.

use std::{
    convert::Infallible,
    io::{self, BufRead, Write},
    sync::mpsc,
    thread,
    time::Duration,
};

use minicbor::encode;
use qrcode::{EcLevel, QrCode, Version, render::unicode::Dense1x2};
use thiserror::Error;
use ur::{Decoder, Encoder};

/// The kind of data that codes contain.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub enum Content {
    /// Compressed data from one of our programs for another.
    #[default]
    Ours,
    /// A PSBT for a hardware wallet, or from one (BCR-2020-006).
    Psbt,
}

/// The largest QR code, because phones' cameras and hand scanners don't read larger ones reliably.
pub const LARGEST: Version = Version::Normal(15);
/// Data with more parts is refused, because scanning it would take minutes.
const MAX_PARTS: usize = 410;
/// The largest data after decompression.
const MAX_UNPACKED_BYTES: usize = 16 * 1024 * 1024;
/// The level of compression, from 1 to 10.
const COMPRESSION: u8 = 9;

impl Content {
    /// The type in each code's text.
    const fn kind(self) -> &'static str {
        match self {
            Self::Ours => "x-strongroom",
            Self::Psbt => "crypto-psbt",
        }
    }

    /// The size of each code. The cameras of hardware wallets are weaker.
    const fn size(self) -> Version {
        match self {
            Self::Ours => LARGEST,
            Self::Psbt => Version::Normal(10),
        }
    }

    /// The bytes of a part. With their frame they fill a code at the lowest correction level.
    const fn part(self) -> usize {
        match self {
            Self::Ours => 320,
            Self::Psbt => 150,
        }
    }

    /// The columns and lines that a terminal needs for a code.
    const fn screen(self) -> (u16, u16) {
        match self {
            Self::Ours => (85, 43),
            Self::Psbt => (65, 33),
        }
    }

    fn pack(self, data: &[u8]) -> Result<Vec<u8>, encode::Error<Infallible>> {
        match self {
            Self::Ours => Ok(miniz_oxide::deflate::compress_to_vec(data, COMPRESSION)),
            Self::Psbt => {
                let mut packed = minicbor::Encoder::new(Vec::new());
                packed.bytes(data)?;
                Ok(packed.into_writer())
            }
        }
    }

    fn unpack(self, packed: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Ours => {
                miniz_oxide::inflate::decompress_to_vec_with_limit(packed, MAX_UNPACKED_BYTES).ok()
            }
            Self::Psbt => minicbor::Decoder::new(packed).bytes().ok().map(<[u8]>::to_vec),
        }
    }
}

#[derive(Debug, Error)]
pub enum CodeError {
    #[error("this is too much for QR codes: {packed} bytes, and {max} are possible. Use a file")]
    TooMuch { packed: usize, max: usize },
    #[error("this is not one of the expected codes: {0}")]
    Foreign(String),
    #[error("a code was read wrongly: keep scanning")]
    Misread,
    #[error("a QR code can't be drawn: {0}")]
    Draw(String),
    #[error(
        "the terminal has {} columns and {} lines, but a QR code needs {} and {}: choose a smaller \
         font",
        has.0, has.1, needed.0, needed.1
    )]
    Small { has: (u16, u16), needed: (u16, u16) },
    #[error("the terminal can't be written to: {0}")]
    Terminal(#[from] io::Error),
}

/// Data as an endless sequence of codes.
pub struct AnimatedQr(Encoder<'static>);

impl AnimatedQr {
    pub fn new(content: Content, data: &[u8]) -> Result<Self, CodeError> {
        let packed = content.pack(data).map_err(|error| CodeError::Draw(error.to_string()))?;
        let max = MAX_PARTS.saturating_mul(content.part());
        if packed.len() > max {
            return Err(CodeError::TooMuch { packed: packed.len(), max });
        }
        let codes = Encoder::new(&packed, content.part(), content.kind());
        codes.map(Self).map_err(|error| CodeError::Draw(error.to_string()))
    }

    /// The next code's text. Upper-case letters need less room in a QR code.
    pub fn next_text(&mut self) -> Result<String, CodeError> {
        let text = self.0.next_part().map_err(|error| CodeError::Draw(error.to_string()))?;
        Ok(text.to_ascii_uppercase())
    }
}

/// Joins codes to data again, in any order. Begins again if they come from another screen.
#[derive(Default)]
pub struct Scan {
    content: Content,
    decoder: Decoder,
}

impl Scan {
    pub fn new(content: Content) -> Self {
        Self { content, decoder: Decoder::default() }
    }

    /// Takes a line from a scanner. Returns the data once there are enough codes.
    pub fn take(&mut self, line: &str) -> Result<Option<Vec<u8>>, CodeError> {
        let foreign = |reason: &str| CodeError::Foreign(reason.to_owned());
        let text = line.trim().to_ascii_lowercase();
        // `zbarcam` writes a code's kind first, unless it is told not to.
        let text = text.strip_prefix("qr-code:").unwrap_or(&text);
        let rest = text.strip_prefix("ur:").and_then(|rest| rest.strip_prefix(self.content.kind()));
        let rest = rest.and_then(|rest| rest.strip_prefix('/'));
        let rest = rest.ok_or_else(|| foreign("it begins with other letters"))?;
        let packed = if let Some((number, _)) = rest.split_once('/') {
            // Checked first, because the decoder reserves memory for each part.
            let parts = number.split_once('-').and_then(|(_, parts)| parts.parse::<usize>().ok());
            if parts.is_none_or(|parts| parts > MAX_PARTS) {
                return Err(foreign(
                    "it doesn't say how many codes there are, or there are too many",
                ));
            }
            if self.decoder.receive(text).is_err() {
                // Unless this one was read wrongly, those before it are from an old screen.
                let mut newer = Decoder::default();
                newer.receive(text).map_err(|_| CodeError::Misread)?;
                self.decoder = newer;
            }
            self.decoder.message().map_err(|_| CodeError::Misread)?
        } else {
            // Hardware wallets show a short response as one code without a number.
            let (_, whole) = ur::decode(text).map_err(|_| CodeError::Misread)?;
            Some(whole)
        };
        let Some(packed) = packed else { return Ok(None) };
        self.content.unpack(&packed).map(Some).ok_or(CodeError::Misread)
    }
}

/// A QR code for a terminal with light text on a dark ground. Each character shows two squares, one
/// above the other.
pub fn draw(text: &str, size: Version) -> Result<String, CodeError> {
    let code = QrCode::with_version(text, size, EcLevel::L);
    let code = code.map_err(|error| CodeError::Draw(error.to_string()))?;
    // The renderer adds a light border, the quiet zone, without which scanners find no code.
    let drawn = code.render().dark_color(Dense1x2::Light).light_color(Dense1x2::Dark).build();
    Ok(drawn + "\n")
}

/// Fails if a terminal of this size can't show a code.
pub fn check_size(content: Content, size: Option<(u16, u16)>) -> Result<(), CodeError> {
    let has = size.unwrap_or_default();
    let needed = content.screen();
    let ((columns, lines), (needed_columns, needed_lines)) = (has, needed);
    if columns < needed_columns || lines < needed_lines {
        return Err(CodeError::Small { has, needed });
    }
    Ok(())
}

/// Shows codes one after the other at the top of the terminal, until `is_over`, which waits a moment
/// before each next one.
pub fn show(
    (content, data): (Content, &[u8]),
    out: &mut impl Write,
    mut is_over: impl FnMut() -> bool,
) -> Result<(), CodeError> {
    let mut codes = AnimatedQr::new(content, data)?;
    write!(out, "\x1b[2J")?;
    loop {
        write!(out, "\x1b[H{}", draw(&codes.next_text()?, content.size())?)?;
        out.flush()?;
        if is_over() {
            return Ok(());
        }
    }
}

/// Waits a moment at each call, and returns whether Enter was pressed since the first.
pub fn until_enter() -> impl FnMut() -> bool {
    let (pressed, enter) = mpsc::channel();
    thread::spawn(move || {
        // At the end of the input the operator can't press it any more.
        let _ = io::stdin().lock().read_line(&mut String::new());
        // Fails only if the receiver is gone.
        let _ = pressed.send(());
    });
    move || enter.recv_timeout(CODE_DURATION).is_ok()
}

/// Each code is shown for this time. Scanners need about half of it.
const CODE_DURATION: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests;
