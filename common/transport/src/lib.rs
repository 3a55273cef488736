//! Framing and TLS for the connection between the server and its signers, and QR codes for
//! air-gapped signers. The Lightning gate and compliance servers use the TLS configurations too.
//! This crate opens no connections itself.
//!
//! # Example
//!
//! ```
//! use strongroom_transport::codes::{AnimatedQr, Content, Scan};
//! use strongroom_transport::{FrameDecoder, encode};
//!
//! // Over a connection, a message can arrive in parts.
//! let bytes = encode(7, b"a request")?;
//! let (first, second) = bytes.split_at(5);
//! let mut decoder = FrameDecoder::default();
//! decoder.buffer().extend_from_slice(first);
//! assert!(decoder.frames()?.is_empty());
//! decoder.buffer().extend_from_slice(second);
//! assert_eq!(decoder.frames()?[0].body, b"a request");
//!
//! // Without a connection, one host shows QR codes, and the other scans them.
//! let mut codes = AnimatedQr::new(Content::Ours, b"a request")?;
//! let mut scan = Scan::new(Content::Ours);
//! assert_eq!(scan.take(&codes.next_text()?)?, Some(b"a request".to_vec()));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Where to start
//!
//! - [`encode`] and [`FrameDecoder`]: write and read [frames](Frame).
//! - [`connecting`] and [`listening`]: mutual TLS between our own services, each with a [`TlsKey`].
//! - [`connecting_with_certificate`], [`listening_with_certificate`] and [`anonymous`]: TLS with
//!   third-party software.
//! - [`codes`]: QR codes.
//! - [`media`]: the files on removable media.
//! - [`blocks`]: their compression.

pub mod blocks;
pub mod codes;
mod frame;
pub mod media;
mod tls;

pub use frame::{Frame, FrameDecoder, HEADER, MAX_BODY, TooLong, encode};
pub use tls::{
    Accept, TLS_NAME, TlsKey, anonymous, connecting, connecting_with_certificate,
    explain_handshake, listening, listening_with_certificate, read_public_key,
};
