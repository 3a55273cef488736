//! Asks an outside witness to cosign a checkpoint (C2SP tlog-witness). The request proves that the log has only grown
//! since the checkpoint that the witness cosigned last. If that had another size than we think, the witness answers
//! with its size, and the next request can begin there.

use std::{fmt::Write as _, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::{StatusCode, Url, header::CONTENT_TYPE};
use strongroom_commands::checkpoints::{Answer, Submission, Witness};
use strongroom_secrets::confidential_url;
use strongroom_store::BoxFuture;

/// Time limit for the connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit for the whole answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// An answer has a few signature lines.
const MAX_ANSWER_BYTES: usize = 64 * 1024;
/// How many characters of a witness's error are reported.
const MAX_QUOTED_CHARS: usize = 200;
/// The media type of the answer to a conflict (C2SP tlog-witness, add-checkpoint).
const SIZE_MEDIA_TYPE: &str = "text/x.tlog.size";

pub(crate) struct HttpWitness {
    name: String,
    url: Url,
    client: reqwest::Client,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum WitnessUrlError {
    #[error(
        "the url must begin with https://, or with http:// on this machine, and have no user and password"
    )]
    Url,
    #[error("the HTTP client can't be created: {0}")]
    Client(#[from] reqwest::Error),
}

impl HttpWitness {
    /// `prefix` is the witness's submission prefix. Plain HTTP is allowed only to this machine. It needs
    /// no encryption, because every cosignature is verified.
    pub(crate) fn new(name: String, prefix: &str) -> Result<Self, WitnessUrlError> {
        let prefix = prefix.trim_end_matches('/');
        // The error doesn't repeat the URL, because it may contain a password.
        let url =
            confidential_url(&format!("{prefix}/add-checkpoint")).ok_or(WitnessUrlError::Url)?;
        let client = reqwest::Client::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(ANSWER_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy()
            .build()?;
        Ok(Self { name, url, client })
    }

    async fn ask(&self, submission: &Submission) -> Answer {
        let sent = self.client.post(self.url.clone()).body(body(submission)).send().await;
        let response = match sent {
            Ok(response) => response,
            Err(error) => return Answer::Unavailable(error.without_url().to_string()),
        };
        let status = response.status();
        let kind = response.headers().get(CONTENT_TYPE).cloned();
        let text = match read(response).await {
            Ok(text) => text,
            Err(reason) => return Answer::Unavailable(reason),
        };
        // Media types may be written in any case (RFC 9110, section 8.3.1).
        let is_size = kind.is_some_and(|kind| {
            let start = kind.as_bytes().get(..SIZE_MEDIA_TYPE.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(SIZE_MEDIA_TYPE.as_bytes()))
        });
        judge(status, is_size, text)
    }
}

/// The body of an `add-checkpoint` request.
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

async fn read(mut response: reqwest::Response) -> Result<String, String> {
    let mut bytes = Vec::new();
    while let Some(chunk) =
        response.chunk().await.map_err(|error| error.without_url().to_string())?
    {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > MAX_ANSWER_BYTES {
            return Err(format!("the witness sent more than {MAX_ANSWER_BYTES} bytes"));
        }
    }
    String::from_utf8(bytes).map_err(|_binary| "the witness sent no text".to_owned())
}

fn judge(status: StatusCode, is_size: bool, text: String) -> Answer {
    let quoted = || {
        let words: String = text.trim().escape_debug().take(MAX_QUOTED_CHARS).collect();
        format!("{status}: {words}")
    };
    match status {
        StatusCode::OK => Answer::Cosigned(text),
        StatusCode::CONFLICT if is_size => match text.trim_end().parse() {
            Ok(size) => Answer::Conflict { size },
            Err(_) => Answer::Refused(quoted()),
        },
        // Our proof is right, so the witness has seen another log with this name.
        StatusCode::UNPROCESSABLE_ENTITY => Answer::Fork(quoted()),
        StatusCode::NOT_FOUND => {
            Answer::Refused(format!("the witness doesn't know this log ({})", quoted()))
        }
        StatusCode::FORBIDDEN => {
            Answer::Refused(format!("the witness knows other keys of this log ({})", quoted()))
        }
        StatusCode::TOO_MANY_REQUESTS => Answer::Unavailable(quoted()),
        other if other.is_server_error() => Answer::Unavailable(quoted()),
        _ => Answer::Refused(quoted()),
    }
}

impl Witness for HttpWitness {
    fn name(&self) -> &str {
        &self.name
    }

    fn cosign<'a>(&'a self, submission: &'a Submission) -> BoxFuture<'a, Answer> {
        Box::pin(self.ask(submission))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_ledger::Digest;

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
        assert_eq!(judged(200, false, "— a b\n"), Answer::Cosigned("— a b\n".to_owned()));
        assert_eq!(judged(409, true, "17\n"), Answer::Conflict { size: 17 });
        for (status, size, text) in [(409, true, "many\n"), (409, false, "17\n"), (400, false, "")]
        {
            assert!(matches!(judged(status, size, text), Answer::Refused(_)), "{status} {text}");
        }
        for status in [403, 404, 302] {
            assert!(matches!(judged(status, false, "no"), Answer::Refused(_)), "{status}");
        }
        for status in [429, 500, 503] {
            assert!(matches!(judged(status, false, "no"), Answer::Unavailable(_)), "{status}");
        }
        assert!(matches!(judged(422, false, "no"), Answer::Fork(_)));
    }

    #[test]
    fn plain_http_is_for_this_machine_only() {
        let at = |url: &str| HttpWitness::new("w".to_owned(), url).map(|witness| witness.url);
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
