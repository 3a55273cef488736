//! The client for external witnesses (C2SP tlog-witness).
//!
//! A cosigning request proves that the log is an extension of the checkpoint that the witness last
//! cosigned. If the server assumed the wrong size for that checkpoint, the witness responds with
//! the actual size, and the next request starts from there.

use std::fmt::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::{StatusCode, Url, header::CONTENT_TYPE};
use strongroom_api::config::WitnessConfig;
use strongroom_commands::checkpoints::{CosignOutcome, Submission, Witness};
use strongroom_store::BoxFuture;

use crate::{
    ServeError,
    http_client::{self, HttpError},
    reasons,
};

/// A valid response has only a few signature lines.
const MAX_RESPONSE_BYTES: usize = 64 * 1024;
/// How many characters of a witness's error are reported.
const MAX_QUOTED_CHARS: usize = 200;
/// The media type of the response to a conflict (C2SP tlog-witness, add-checkpoint).
const SIZE_MEDIA_TYPE: &str = "text/x.tlog.size";

pub(crate) struct HttpWitness {
    name: String,
    url: Url,
    client: reqwest::Client,
}

impl HttpWitness {
    /// Creates the client. Plain HTTP is allowed only to this host. The traffic needs no
    /// encryption, because every cosignature is verified.
    pub(crate) fn new(config: &WitnessConfig) -> Result<Self, ServeError> {
        let name = config.name.clone();
        let prefix = config.url.trim_end_matches('/');
        let section = format!("[[witnesses]] {name}");
        let url = http_client::url(&section, &format!("{prefix}/add-checkpoint"))?;
        Ok(Self { name, url, client: http_client::new()? })
    }

    /// Submits a checkpoint. Fails only if no readable response arrives.
    async fn request(&self, submission: &Submission) -> Result<CosignOutcome, HttpError> {
        let response = self.client.post(self.url.clone()).body(body(submission)).send().await?;
        let status = response.status();
        let kind = response.headers().get(CONTENT_TYPE).cloned();
        let text = http_client::read_text(response, MAX_RESPONSE_BYTES).await?;
        // Media types are case-insensitive (RFC 9110, section 8.3.1).
        let is_size = kind.is_some_and(|kind| {
            let start = kind.as_bytes().get(..SIZE_MEDIA_TYPE.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(SIZE_MEDIA_TYPE.as_bytes()))
        });
        Ok(judge(status, is_size, text))
    }
}

/// Returns the body of an `add-checkpoint` request.
fn body(submission: &Submission) -> String {
    let mut body = format!("old {}\n", submission.old);
    for hash in &submission.proof {
        // Writing to a String doesn't fail.
        let _ = writeln!(body, "{}", STANDARD.encode(hash.as_bytes()));
    }
    body.push('\n');
    body.push_str(&submission.checkpoint);
    body
}

/// Interprets the witness's response. `is_size` means that its media type is that of a tree size.
fn judge(status: StatusCode, is_size: bool, text: String) -> CosignOutcome {
    let excerpt: String = text.trim().chars().take(MAX_QUOTED_CHARS).collect();
    let http_status = || reasons::witness_http_status(status.as_u16()).with_diagnostic(&excerpt);
    match status {
        StatusCode::OK => CosignOutcome::Cosigned(text),
        StatusCode::CONFLICT if is_size => match text.trim_end().parse() {
            Ok(size) => CosignOutcome::Conflict { size },
            Err(_) => CosignOutcome::Refused(http_status()),
        },
        // Our proof is correct, so the witness must have seen a different log with this name.
        StatusCode::UNPROCESSABLE_ENTITY => CosignOutcome::Fork(http_status()),
        StatusCode::NOT_FOUND => {
            CosignOutcome::Refused(reasons::witness_does_not_know_log().with_diagnostic(&excerpt))
        }
        StatusCode::FORBIDDEN => {
            CosignOutcome::Refused(reasons::witness_has_other_log_keys().with_diagnostic(&excerpt))
        }
        StatusCode::TOO_MANY_REQUESTS => CosignOutcome::Unavailable(http_status()),
        other if other.is_server_error() => CosignOutcome::Unavailable(http_status()),
        _ => CosignOutcome::Refused(http_status()),
    }
}

impl Witness for HttpWitness {
    fn name(&self) -> &str {
        &self.name
    }

    fn cosign<'a>(&'a self, submission: &'a Submission) -> BoxFuture<'a, CosignOutcome> {
        Box::pin(async {
            self.request(submission).await.unwrap_or_else(|error| {
                CosignOutcome::Unavailable(reasons::witness_request_failed().with_diagnostic(error))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_eventlog::Digest;

    #[test]
    fn a_request_has_the_form_of_the_protocol() {
        let submission = Submission {
            old: 3,
            proof: vec![Digest([0; 32]), Digest([255; 32])],
            size: 5,
            checkpoint: "origin\n5\nroot\n\n— origin c2ln\n".to_owned(),
        };
        let expected = "old 3\nAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n\
                    //////////////////////////////////////////8=\n\norigin\n5\nroot\n\n— origin \
                    c2ln\n";
        assert_eq!(body(&submission), expected);
    }

    #[test]
    fn every_status_of_the_protocol_is_understood() {
        let judged = |status: u16, size: bool, text: &str| {
            judge(StatusCode::from_u16(status).unwrap(), size, text.to_owned())
        };
        assert_eq!(judged(200, false, "— a b\n"), CosignOutcome::Cosigned("— a b\n".to_owned()));
        assert_eq!(judged(409, true, "17\n"), CosignOutcome::Conflict { size: 17 });
        for (status, size, text) in [(409, true, "many\n"), (409, false, "17\n"), (400, false, "")]
        {
            assert!(
                matches!(judged(status, size, text), CosignOutcome::Refused(_)),
                "{status} {text}"
            );
        }
        for (status, reason) in [
            (403, reasons::witness_has_other_log_keys()),
            (404, reasons::witness_does_not_know_log()),
            (302, reasons::witness_http_status(302)),
        ] {
            assert_eq!(judged(status, false, "no"), CosignOutcome::Refused(reason));
        }
        for status in [429, 500, 503] {
            assert!(
                matches!(judged(status, false, "no"), CosignOutcome::Unavailable(_)),
                "{status}"
            );
        }
        assert!(matches!(judged(422, false, "no"), CosignOutcome::Fork(_)));
    }

    #[test]
    fn plain_http_is_for_this_host_only() {
        let config = |url: &str| WitnessConfig { name: "w".to_owned(), url: url.to_owned() };
        let at = |url: &str| HttpWitness::new(&config(url)).map(|witness| witness.url);
        for (url, request) in [
            ("https://w.example", "https://w.example/add-checkpoint"),
            ("https://w.example/a/", "https://w.example/a/add-checkpoint"),
            ("http://127.0.0.1:80", "http://127.0.0.1/add-checkpoint"),
            ("http://[::1]:81/x", "http://[::1]:81/x/add-checkpoint"),
        ] {
            assert_eq!(at(url).unwrap().as_str(), request);
        }
        for url in
            ["http://w.example", "ftp://127.0.0.1", "https://me:pw@w.example", "w.example", ""]
        {
            let refused = at(url).unwrap_err().to_string();
            assert!(refused.contains("https://"), "{refused}");
            assert!(!refused.contains("pw"), "{refused}");
        }
    }
}
