//! Fuzz harness for the framing between server and signer. However the stream is chunked, the
//! decoded frames plus the buffered remainder must re-encode to the input.

use strongroom_transport::{Frame, FrameDecoder, MAX_BODY, encode};

/// The first byte is the chunk size minus one, and the rest is the stream.
pub(super) fn read(bytes: &[u8]) -> bool {
    let Some((piece, bytes)) = bytes.split_first() else { return false };
    let mut inbox = FrameDecoder::default();
    let mut received = Vec::new();
    let mut written = Vec::new();
    for part in bytes.chunks(usize::from(*piece) + 1) {
        inbox.buffer().extend_from_slice(part);
        match inbox.frames() {
            Ok(frames) => received.extend(frames),
            Err(long) => {
                assert!(long.0 > MAX_BODY);
                return false;
            }
        }
    }
    for Frame { id, body } in &received {
        written.extend(encode(*id, body).unwrap());
    }
    written.extend_from_slice(inbox.buffer());
    assert_eq!(written, bytes);
    !received.is_empty() && inbox.is_empty()
}
