//! Tests the connection to a signer, with the tests playing the signer's side.

use super::*;
use strongroom_domain::{ErrorCode, Refusal};
use tokio::io::{DuplexStream, duplex};

fn pair() -> (Link, DuplexStream) {
    let (ours, theirs) = duplex(1 << 20);
    (Link::open(ours), theirs)
}

/// Reads `count` requests as the peer, and returns their IDs.
async fn requests(peer: &mut DuplexStream, count: usize) -> Vec<u64> {
    let mut inbox = FrameDecoder::default();
    let mut ids = Vec::new();
    while ids.len() < count {
        assert_ne!(peer.read_buf(inbox.buffer()).await.unwrap(), 0);
        ids.extend(inbox.frames().unwrap().into_iter().map(|frame| frame.id));
    }
    ids
}

async fn respond(peer: &mut DuplexStream, id: u64, response: &SignerResponse) {
    let body = serde_json::to_vec(response).unwrap();
    peer.write_all(&encode(id, &body).unwrap()).await.unwrap();
}

fn refused(tag: &str) -> SignerResponse {
    SignerResponse::Refused(Refusal::new(ErrorCode::SignerProtocol, reasons::connect_failed(tag)))
}

#[tokio::test]
async fn responses_may_come_in_any_order() {
    let (link, mut peer) = pair();
    let (first, second, ()) = tokio::join!(
        link.request(&SignerRequest::Status),
        link.request(&SignerRequest::Status),
        async {
            let ids = requests(&mut peer, 2).await;
            for id in ids.into_iter().rev() {
                respond(&mut peer, id, &refused(&id.to_string())).await;
            }
        }
    );
    assert_eq!(first, Ok(refused("1")));
    assert_eq!(second, Ok(refused("2")));
}

#[tokio::test]
async fn a_response_without_a_request_is_ignored() {
    let (link, mut peer) = pair();
    let (reply, ()) = tokio::join!(link.request(&SignerRequest::Status), async {
        requests(&mut peer, 1).await;
        respond(&mut peer, 77, &refused("stranger")).await;
        respond(&mut peer, 1, &refused("mine")).await;
    });
    assert_eq!(reply, Ok(refused("mine")));
}

#[tokio::test]
async fn all_callers_get_an_error_when_the_connection_ends() {
    let (link, mut peer) = pair();
    let (first, second, ()) = tokio::join!(
        link.request(&SignerRequest::Status),
        link.request(&SignerRequest::Status),
        async {
            requests(&mut peer, 2).await;
            drop(peer);
        }
    );
    let over = LinkError::Closed(reasons::connection_closed_by_signer());
    assert_eq!((first, second), (Err(over.clone()), Err(over)));
    assert_eq!(link.closed().await, reasons::connection_closed_by_signer());
}

#[tokio::test]
async fn a_malformed_response_fails_only_its_own_request() {
    let (link, mut peer) = pair();
    let (reply, again, ()) = tokio::join!(
        link.request(&SignerRequest::Status),
        link.request(&SignerRequest::Status),
        async {
            requests(&mut peer, 2).await;
            peer.write_all(&encode(1, b"{\"response\":\"yes\"}").unwrap()).await.unwrap();
            respond(&mut peer, 2, &refused("well")).await;
        }
    );
    assert!(matches!(reply, Err(LinkError::Malformed(_))), "{reply:?}");
    assert_eq!(again, Ok(refused("well")));
}

#[tokio::test]
async fn a_frame_too_long_ends_the_connection() {
    let (link, mut peer) = pair();
    let (reply, ()) = tokio::join!(link.request(&SignerRequest::Status), async {
        peer.write_all(&[0xff; 12]).await.unwrap();
    });
    assert!(matches!(reply, Err(LinkError::Closed(_))), "{reply:?}");
}

#[tokio::test(start_paused = true)]
async fn a_silent_signer_is_disconnected_only_if_it_owes_a_response() {
    let (link, mut peer) = pair();
    tokio::time::sleep(SILENCE_TIMEOUT * 20).await;
    let (reply, ()) = tokio::join!(link.request(&SignerRequest::Status), async {
        requests(&mut peer, 1).await;
        respond(&mut peer, 1, &refused("here")).await;
    });
    assert_eq!(reply, Ok(refused("here")));
    let reply = link.request(&SignerRequest::Status).await;
    assert_eq!(reply, Err(LinkError::Closed(reasons::response_timed_out(SILENCE_TIMEOUT))));
}

#[tokio::test]
async fn a_closed_connection_refuses_requests() {
    let (link, _peer) = pair();
    link.close();
    let reply = link.request(&SignerRequest::Status).await;
    assert_eq!(reply, Err(LinkError::Closed(reasons::connection_closed_by_server())));
}

#[test]
fn links_for_programmers_are_removed_from_reasons() {
    let reason = broken("peer closed connection: https://docs.rs/rustls/latest/rustls/manual");
    assert_eq!(reason.diagnostic(), Some("peer closed connection"));
}
