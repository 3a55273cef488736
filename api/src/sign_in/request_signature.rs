//! Signed requests of service accounts: HTTP message signatures (RFC 9421) with Ed25519.
//!
//! A signature covers everything that determines the request's effect, so an attacker can't alter
//! it in transit. It is valid for at most a minute, its tag names one server process, and that
//! process accepts its nonce only once, so it can't be replayed.

use axum::http::{HeaderMap, HeaderName, Method, Uri};
use ed25519_dalek::{Signature, VerifyingKey};
use sfv::{BareItem, Dictionary, FieldType as _, InnerList, ListEntry, Parser};
use sha2::{Digest as _, Sha256, Sha512};
use strongroom_domain::{Timestamp, UserId};

use crate::failure::SignatureError;

/// The maximum lifetime of a signature, in seconds. The server must remember each nonce for this
/// long.
pub const MAX_S: u64 = 60;
/// How far a service account's clock may be ahead of the server's, in seconds.
const MAX_CLOCK_LEAD_S: u64 = 5;

/// The header that lists a signature's covered components and parameters (RFC 9421, section 4.1).
pub const SIGNATURE_INPUT: &str = "signature-input";
/// The header that carries the signature (RFC 9421, section 4.2).
pub const SIGNATURE: &str = "signature";

/// The parsed signature headers of a request. They are untrusted until [`Self::verify`] succeeds.
#[derive(Debug)]
pub struct ClaimedSignature {
    input: InnerList,
    signature: [u8; 64],
    /// The service account that `keyid` names.
    pub service_account: UserId,
    /// A string of 16 to 128 characters that the service account must not have used before.
    pub nonce: String,
    /// The tag of the server process for which the request was signed. A client learns it from the
    /// refusal of its first request.
    pub tag: Option<String>,
    /// When the request was signed, by the service account's clock.
    pub created: Timestamp,
    /// When the signature expires: at most [`MAX_S`] seconds after `created`.
    pub expires: Timestamp,
}

impl ClaimedSignature {
    /// Parses the signature headers. Rejects a signature whose coverage or lifetime would be
    /// unacceptable even if it were valid.
    pub fn read(headers: &HeaderMap, now: Timestamp) -> Result<Self, SignatureError> {
        let only_entry = |field| {
            let mut entries = dictionary(headers, field)?.into_iter();
            entries.next().filter(|_| entries.next().is_none())
        };
        let (label, input) = only_entry(SIGNATURE_INPUT).ok_or(SignatureError::MalformedInput)?;
        let ListEntry::InnerList(input) = input else { return Err(SignatureError::MalformedInput) };
        let (signed, value) = only_entry(SIGNATURE).ok_or(SignatureError::MalformedSignature)?;
        let ListEntry::Item(value) = value else { return Err(SignatureError::MalformedSignature) };
        let BareItem::ByteSequence(bytes) = value.bare_item else {
            return Err(SignatureError::MalformedSignature);
        };
        let signature = bytes
            .try_into()
            .ok()
            .filter(|_| signed == label)
            .ok_or(SignatureError::MalformedSignature)?;
        require_coverage(&components(&input)?, headers)?;
        Self::with_parameters(input, signature, now)
    }

    fn with_parameters(
        input: InnerList,
        signature: [u8; 64],
        now: Timestamp,
    ) -> Result<Self, SignatureError> {
        let mut created = None;
        let mut expires = None;
        let mut nonce = None;
        let mut tag = None;
        let mut service_account = None;
        for (name, value) in &input.params {
            match (name.as_str(), value) {
                ("created", BareItem::Integer(at)) => created = from_unix_seconds((*at).into()),
                ("expires", BareItem::Integer(at)) => expires = from_unix_seconds((*at).into()),
                ("nonce", BareItem::String(text)) => nonce = Some(text.as_str().to_owned()),
                ("tag", BareItem::String(text)) => tag = Some(text.as_str().to_owned()),
                ("keyid", BareItem::String(id)) => service_account = id.as_str().parse().ok(),
                ("alg", BareItem::String(name)) if name.as_str() == "ed25519" => {}
                _ => {
                    return Err(SignatureError::UnsupportedParameter);
                }
            }
        }
        let created: Timestamp =
            created.ok_or(SignatureError::MissingTime { parameter: "created" })?;
        let expires: Timestamp =
            expires.ok_or(SignatureError::MissingTime { parameter: "expires" })?;
        let nonce = nonce.filter(|nonce| (16..=128).contains(&nonce.len()));
        let nonce = nonce.ok_or(SignatureError::MissingNonce)?;
        let service_account = service_account.ok_or(SignatureError::MissingKeyId)?;
        if created > now.plus_seconds(MAX_CLOCK_LEAD_S) {
            return Err(SignatureError::CreatedInFuture);
        }
        if now >= expires {
            return Err(SignatureError::Expired);
        }
        if expires <= created || expires > created.plus_seconds(MAX_S) {
            return Err(SignatureError::InvalidLifetime);
        }
        Ok(Self { input, signature, service_account, nonce, tag, created, expires })
    }

    /// Verifies the signature over `request`. It doesn't check the tag, the nonce or the body; see
    /// [`check_digest`] for the last.
    pub fn verify(
        &self,
        key: &VerifyingKey,
        request: &SignableRequest<'_>,
    ) -> Result<(), SignatureError> {
        let base = signature_base(&self.input, request)?;
        let signature = Signature::from_bytes(&self.signature);
        // `SignIn::by_signature` returns the same error for an unknown service account.
        key.verify_strict(base.as_bytes(), &signature).map_err(|_| SignatureError::Unauthorized)
    }
}

/// Checks that the signature covers everything that determines the request's effect.
fn require_coverage(covered: &[&str], headers: &HeaderMap) -> Result<(), SignatureError> {
    let has = |name: &str| covered.contains(&name);
    if !has("@method") {
        return Err(SignatureError::NotCovered { component: "@method" });
    }
    let covers_target = has("@target-uri") || (has("@authority") && has("@path") && has("@query"));
    if !covers_target {
        return Err(SignatureError::TargetNotCovered);
    }
    if headers.contains_key(CONTENT_DIGEST) && !has(CONTENT_DIGEST) {
        return Err(SignatureError::NotCovered { component: CONTENT_DIGEST });
    }
    if headers.contains_key("idempotency-key") && !has("idempotency-key") {
        return Err(SignatureError::NotCovered { component: "idempotency-key" });
    }
    Ok(())
}

fn from_unix_seconds(seconds: i64) -> Option<Timestamp> {
    Some(Timestamp::from_micros(u64::try_from(seconds).ok()?.checked_mul(1_000_000)?))
}

/// The parts of a request that a signature can cover. The scheme and the authority come from the
/// configuration, because callers and proxies can send any `Host` header.
pub struct SignableRequest<'a> {
    /// The value of `@method`.
    pub method: &'a Method,
    /// The value of `@scheme`: `http` or `https`.
    pub scheme: &'a str,
    /// The value of `@authority`: the host and port.
    pub authority: &'a str,
    /// The request target, of which only the path and the query are used.
    pub uri: &'a Uri,
    /// The request's headers.
    pub headers: &'a HeaderMap,
}

/// Returns the names of the covered components. Duplicates and parameters are rejected, so that
/// there is only one way to write the list.
fn components(input: &InnerList) -> Result<Vec<&str>, SignatureError> {
    let mut names = Vec::new();
    for item in &input.items {
        let BareItem::String(name) = &item.bare_item else {
            return Err(SignatureError::ComponentNotString);
        };
        if !item.params.is_empty() {
            return Err(SignatureError::ComponentWithParameters);
        }
        if names.contains(&name.as_str()) {
            return Err(SignatureError::DuplicateComponent);
        }
        names.push(name.as_str());
    }
    Ok(names)
}

/// Returns the signature base: the string that is signed (RFC 9421, section 2.5).
pub fn signature_base(
    input: &InnerList,
    request: &SignableRequest<'_>,
) -> Result<String, SignatureError> {
    let mut lines = Vec::new();
    for name in components(input)? {
        lines.push(format!("\"{name}\": {}", component_value(name, request)?));
    }
    let params = vec![ListEntry::InnerList(input.clone())];
    let params = params.serialize().ok_or(SignatureError::MalformedInput)?;
    lines.push(format!("\"@signature-params\": {params}"));
    Ok(lines.join("\n"))
}

fn component_value(name: &str, request: &SignableRequest<'_>) -> Result<String, SignatureError> {
    let path = match request.uri.path() {
        "" => "/",
        path => path,
    };
    let query = request.uri.query().map(|query| format!("?{query}"));
    let authority = || request.authority.to_ascii_lowercase();
    let target = || format!("{path}{}", query.clone().unwrap_or_default());
    Ok(match name {
        "@method" => request.method.as_str().to_owned(),
        "@target-uri" => format!("{}://{}{}", request.scheme, authority(), target()),
        "@scheme" => request.scheme.to_owned(),
        "@authority" => authority(),
        "@request-target" => target(),
        "@path" => path.to_owned(),
        // An absent query is signed as an empty one (section 2.2.7).
        "@query" => query.unwrap_or_else(|| "?".to_owned()),
        field => return field_value(field, request.headers),
    })
}

/// Returns a header's values, trimmed and joined in order (section 2.1).
fn field_value(field: &str, headers: &HeaderMap) -> Result<String, SignatureError> {
    if field.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Err(SignatureError::UnknownComponent);
    }
    let field: HeaderName = field.parse().map_err(|_| SignatureError::UnknownComponent)?;
    let values = headers.get_all(&field).iter().map(|value| value.to_str().map(str::trim));
    let values: Vec<_> =
        values.collect::<Result<_, _>>().map_err(|_| SignatureError::HeaderNotText)?;
    if values.is_empty() {
        return Err(SignatureError::MissingHeader);
    }
    Ok(values.join(", "))
}

/// The header that carries the body's hash (RFC 9530).
pub const CONTENT_DIGEST: &str = "content-digest";

/// Checks the body against `Content-Digest` (RFC 9530). At least one digest must be SHA-256 or
/// SHA-512, and every such digest must match.
pub fn check_digest(headers: &HeaderMap, body: &[u8]) -> Result<(), SignatureError> {
    let mut is_checked = false;
    for (algorithm, value) in
        dictionary(headers, CONTENT_DIGEST).ok_or(SignatureError::MalformedDigest)?
    {
        let ListEntry::Item(item) = value else { return Err(SignatureError::MalformedDigest) };
        let BareItem::ByteSequence(digest) = item.bare_item else {
            return Err(SignatureError::MalformedDigest);
        };
        let right = match algorithm.as_str() {
            "sha-256" => Sha256::digest(body).to_vec(),
            "sha-512" => Sha512::digest(body).to_vec(),
            _ => continue,
        };
        if digest != right {
            return Err(SignatureError::DigestMismatch);
        }
        is_checked = true;
    }
    if is_checked { Ok(()) } else { Err(SignatureError::UnsupportedDigest) }
}

/// Parses a structured-field dictionary (RFC 9651) from all lines of a header.
fn dictionary(headers: &HeaderMap, field: &str) -> Option<Dictionary> {
    let lines = headers.get_all(field).iter().map(|value| value.to_str().ok());
    let text = lines.collect::<Option<Vec<_>>>()?.join(", ");
    Parser::new(&text).parse().ok()
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, HeaderName, Method, Uri};
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
    use sfv::{Dictionary, ListEntry, Parser};
    use strongroom_domain::Timestamp;

    use super::{ClaimedSignature, SignableRequest, SignatureError, check_digest, signature_base};

    const NOW: u64 = 1_795_367_880;
    const SERVICE_ACCOUNT: &str = "00000000-0000-4000-8000-0000000000b1";
    const COVERED: &str = "(\"@method\" \"@target-uri\" \"content-digest\" \"idempotency-key\")";

    fn now() -> Timestamp {
        Timestamp::from_micros(NOW * 1_000_000)
    }

    fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(name.parse::<HeaderName>().unwrap(), value.parse().unwrap());
        }
        headers
    }

    fn input(text: &str) -> sfv::InnerList {
        let dictionary: Dictionary = Parser::new(&format!("s={text}")).parse().unwrap();
        match dictionary.into_values().next().unwrap() {
            ListEntry::InnerList(list) => list,
            ListEntry::Item(_) => panic!("no list"),
        }
    }

    /// RFC 9421 B.2: `test-request`.
    fn rfc_request() -> HeaderMap {
        headers(&[
            ("host", "example.com"),
            ("date", "Tue, 20 Apr 2021 02:07:55 GMT"),
            ("content-type", "application/json"),
            (
                "content-digest",
                "sha-512=:WZDPaVn/7XgHaAy8pmojAkGWoRx2UFChF41A2svX+TaPm+AbwAgBWnrIiYllu7BNNyealdVLvRwEmTHW\
             XvJwew==:",
            ),
            ("content-length", "18"),
        ])
    }

    #[test]
    fn the_vector_of_rfc_9421_b_2_6_verifies() {
        let headers = rfc_request();
        let uri = "/foo?param=Value&Pet=dog".parse::<Uri>().unwrap();
        let request = SignableRequest {
            method: &Method::POST,
            scheme: "https",
            authority: "example.com",
            uri: &uri,
            headers: &headers,
        };
        let input = input(
            "(\"date\" \"@method\" \"@path\" \"@authority\" \"content-type\" \"content-length\")\
         ;created=1618884473;keyid=\"test-key-ed25519\"",
        );
        let base = signature_base(&input, &request).unwrap();
        assert_eq!(
            base,
            "\"date\": Tue, 20 Apr 2021 02:07:55 GMT\n\"@method\": POST\n\"@path\": /foo\n\
         \"@authority\": example.com\n\"content-type\": application/json\n\"content-length\": 18\n\
         \"@signature-params\": (\"date\" \"@method\" \"@path\" \"@authority\" \"content-type\" \
         \"content-length\");created=1618884473;keyid=\"test-key-ed25519\""
        );
        let key = STANDARD.decode("JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs=").unwrap();
        let key = VerifyingKey::from_bytes(&key.try_into().unwrap()).unwrap();
        let signature = STANDARD
        .decode("wqcAqbmYJ2ji2glfAMaRy4gruYYnx2nEFN2HN6jrnDnQCK1u02Gb04v9EDgwUPiu4A0w6vuQv5lIp5WPpBKRCw==")
        .unwrap();
        let signature = ed25519_dalek::Signature::from_slice(&signature).unwrap();
        key.verify_strict(base.as_bytes(), &signature).unwrap();
    }

    /// The example is from RFC 9530.
    #[test]
    fn every_known_content_digest_must_be_right() {
        let body = b"{\"hello\": \"world\"}";
        check_digest(&rfc_request(), body).unwrap();
        let check = |digest: &str| check_digest(&headers(&[("content-digest", digest)]), body);
        let right = "sha-256=:X48E9qOokqqrvdts8nOJRJN3OWDUoyWxBf7kbu9DBPE=:";
        check(right).unwrap();
        check(&format!("{right}, unixsum=:AAAA:")).unwrap();
        assert_eq!(check(&format!("{right}, sha-512=:AAAA:")), Err(SignatureError::DigestMismatch));
        for wrong in
            ["", "sha-256=:AAAA:", "md5=:AAAA:", "sha-256=X48E9q", "nonsense (", "sha-256=(1)"]
        {
            assert!(check(wrong).is_err(), "{wrong}");
        }
        assert!(check_digest(&rfc_request(), b"{\"hello\": \"World\"}").is_err());
    }

    fn parameters(changes: &[(&str, &str)]) -> String {
        let mut values = vec![
            ("created", NOW.to_string()),
            ("expires", (NOW + 30).to_string()),
            ("nonce", "\"0123456789abcdef\"".to_owned()),
            ("keyid", format!("\"{SERVICE_ACCOUNT}\"")),
        ];
        for (name, value) in changes {
            values.retain(|(parameter, _)| parameter != name);
            if !value.is_empty() {
                values.push((name, (*value).to_owned()));
            }
        }
        values
            .into_iter()
            .fold(String::new(), |text, (name, value)| format!("{text};{name}={value}"))
    }

    fn claimed(
        signature_input: &str,
        more: &[(&str, &str)],
    ) -> Result<ClaimedSignature, SignatureError> {
        let signature = format!("s=:{}:", STANDARD.encode([7; 64]));
        let pairs = [("signature-input", signature_input), ("signature", &signature)];
        ClaimedSignature::read(&headers(&[&pairs[..], more].concat()), now())
    }

    #[test]
    fn a_signature_must_be_short_lived_and_cover_the_whole_request() {
        let more = [("content-digest", "sha-256=:AAAA:"), ("idempotency-key", "k")];
        let good = format!("s={COVERED}{}", parameters(&[]));
        assert!(claimed(&good, &more).is_ok());
        let other = "(\"@method\" \"@authority\" \"@path\" \"@query\")";
        assert!(
            claimed(&format!("s={other}{}", parameters(&[("alg", "\"ed25519\"")])), &[]).is_ok()
        );
        let at = |seconds: u64| seconds.to_string();
        for changes in [
            &[("created", "")][..],
            &[("expires", "")],
            &[("nonce", "")],
            &[("keyid", "")],
            &[("nonce", "\"short\"")],
            &[("keyid", "\"test-user\"")],
            &[("alg", "\"rsa-v1_5-sha256\"")],
            &[("tag", "7")],
            &[("context", "\"x\"")],
            &[("created", &at(NOW + 6)), ("expires", &at(NOW + 30))],
            &[("created", &at(NOW - 30)), ("expires", &at(NOW))],
            &[("created", &at(NOW - 1)), ("expires", &at(NOW + 60))],
            &[("created", &at(NOW)), ("expires", &at(NOW - 1))],
            &[("created", "-1")],
            &[("expires", "99999999999999")],
        ] {
            let signature_input = format!("s={COVERED}{}", parameters(changes));
            assert!(claimed(&signature_input, &more).is_err(), "{changes:?}");
        }
        for covered in [
            "()",
            "(\"@target-uri\" \"content-digest\" \"idempotency-key\")",
            "(\"@method\" \"@path\" \"@query\" \"content-digest\" \"idempotency-key\")",
            "(\"@method\" \"@target-uri\" \"idempotency-key\")",
            "(\"@method\" \"@target-uri\" \"content-digest\")",
            "(\"@method\" \"@method\" \"@target-uri\" \"content-digest\" \"idempotency-key\")",
            "(\"@method\";req \"@target-uri\" \"content-digest\" \"idempotency-key\")",
            "(method \"@target-uri\" \"content-digest\" \"idempotency-key\")",
        ] {
            assert!(
                claimed(&format!("s={covered}{}", parameters(&[])), &more).is_err(),
                "{covered}"
            );
        }
        assert!(claimed(&format!("{good}, t={COVERED}{}", parameters(&[])), &more).is_err());
        assert!(claimed(&format!("t={COVERED}{}", parameters(&[])), &more).is_err());
        assert!(claimed("nonsense", &more).is_err());
    }

    #[test]
    fn a_signature_is_valid_only_for_its_method_target_and_headers() {
        let key = SigningKey::from_bytes(&[9; 32]);
        let signature_input = format!("{COVERED}{}", parameters(&[]));
        let uri: Uri = "/api/v1/transactions?a=b".parse().unwrap();
        let fields = headers(&[("content-digest", "sha-256=:AAAA:"), ("idempotency-key", "k")]);
        let parts = |method, authority, uri, headers| SignableRequest {
            method,
            scheme: "https",
            authority,
            uri,
            headers,
        };
        let right = parts(&Method::POST, "custody.example", &uri, &fields);
        let base = signature_base(&input(&signature_input), &right).unwrap();
        let signature = STANDARD.encode(key.sign(base.as_bytes()).to_bytes());
        let mut signed_headers = fields.clone();
        signed_headers.insert("signature-input", format!("s={signature_input}").parse().unwrap());
        signed_headers.insert("signature", format!("s=:{signature}:").parse().unwrap());
        let claimed = ClaimedSignature::read(&signed_headers, now()).unwrap();
        let good =
            |request: &SignableRequest<'_>| claimed.verify(&key.verifying_key(), request).is_ok();
        assert!(good(&right));
        assert!(good(&parts(&Method::POST, "CUSTODY.example", &uri, &fields)));
        assert!(!good(&parts(&Method::DELETE, "custody.example", &uri, &fields)));
        assert!(!good(&parts(&Method::POST, "other.example", &uri, &fields)));
        let elsewhere: Uri = "/api/v1/transactions?a=c".parse().unwrap();
        assert!(!good(&parts(&Method::POST, "custody.example", &elsewhere, &fields)));
        let other = headers(&[("content-digest", "sha-256=:AAAA:"), ("idempotency-key", "l")]);
        assert!(!good(&parts(&Method::POST, "custody.example", &uri, &other)));
        let twice = headers(&[
            ("content-digest", "sha-256=:AAAA:"),
            ("idempotency-key", "k"),
            ("idempotency-key", "l"),
        ]);
        assert!(!good(&parts(&Method::POST, "custody.example", &uri, &twice)));
        let none = HeaderMap::new();
        assert!(!good(&parts(&Method::POST, "custody.example", &uri, &none)));
        let stranger = SigningKey::from_bytes(&[8; 32]).verifying_key();
        assert!(claimed.verify(&stranger, &right).is_err());
    }
}
