//! An address of the server in browsers: its cookie, its passkeys, and the protection against requests
//! from other sites. The `Host` header isn't trusted, because the caller writes it.

use std::net::{IpAddr, SocketAddr};

use axum::http::{HeaderMap, HeaderValue, header};
use strongroom_credentials::{SecretId, ServiceKind};
use strongroom_domain::UserId;
use webauthn_rs::{Webauthn, WebauthnBuilder, prelude::Url};

use crate::access::SignedIn;
use crate::failure::ApiError;

/// Shows that a request comes from the server's own pages.
pub const CSRF_HEADER: &str = "x-csrf-token";
const CSRF: &str = "strongroom/csrf/v1";

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the origin `{origin}`: {reason}")]
pub struct SiteError {
    origin: String,
    reason: String,
}

/// What a browser sent.
pub struct Cookie {
    /// Where to look for the session. It can be false until the session is found there.
    pub user: UserId,
    pub secret: SecretId,
}

pub struct Site {
    service: ServiceKind,
    origin: Url,
    /// As browsers write it, without the scheme's default port.
    origin_text: String,
    secure: bool,
    pub(super) webauthn: Webauthn,
}

impl Site {
    /// Default: `http://localhost` with the port of `listens`.
    pub fn new(
        service: ServiceKind,
        origin: Option<&str>,
        listens: SocketAddr,
    ) -> Result<Self, SiteError> {
        Self::open(service, origin, listens, None)
    }

    /// Another address of the server, where users use the same passkeys.
    pub fn at_other_address(
        &self,
        origin: Option<&str>,
        listens: SocketAddr,
    ) -> Result<Self, SiteError> {
        Self::open(self.service, origin, listens, Some(&self.origin))
    }

    /// Passkeys belong to the host of `main_origin`, if there is one, and otherwise to that of `origin`.
    fn open(
        service: ServiceKind,
        origin: Option<&str>,
        listens: SocketAddr,
        main_origin: Option<&Url>,
    ) -> Result<Self, SiteError> {
        let default_origin = format!("http://localhost:{}", listens.port());
        let written = origin.unwrap_or(&default_origin);
        let refuse =
            |reason: &str| SiteError { origin: written.to_owned(), reason: reason.to_owned() };
        let origin: Url = written
            .parse()
            .map_err(|_| refuse("this isn't a URL: write one like https://custody.example"))?;
        let origin_text = origin.origin().ascii_serialization();
        // Otherwise a path or a user would be ignored without a word.
        if origin_text != written {
            return Err(refuse("write only the scheme and the host, like https://custody.example"));
        }
        let host = origin
            .host_str()
            .ok_or_else(|| refuse("the host is missing: write one like https://custody.example"))?;
        if host.parse::<IpAddr>().is_ok() || host.starts_with('[') {
            return Err(refuse("passkeys need a name, not an address"));
        }
        let secure = origin.scheme() == "https";
        let is_local = origin.scheme() == "http" && host == "localhost";
        // Browsers allow passkeys only with https, and on localhost.
        if !secure && !is_local {
            return Err(refuse("use https. Only localhost can use http"));
        }
        let main_origin = main_origin.unwrap_or(&origin);
        let passkey_host = main_origin.host_str().unwrap_or(host);
        if main_origin.scheme() != origin.scheme() || !is_at_or_below(host, passkey_host) {
            let reason = format!(
                "users' passkeys work only at {}, with any port, and at hosts below it",
                main_origin.origin().ascii_serialization()
            );
            return Err(refuse(&reason));
        }
        let webauthn = WebauthnBuilder::new(passkey_host, &origin)
            .map(|builder| builder.rp_name("Strongroom"))
            .and_then(WebauthnBuilder::build)
            .map_err(|error| refuse(&error.to_string()))?;
        Ok(Self { service, origin, origin_text, secure, webauthn })
    }

    /// The error if no trusted proxies are configured. Without them all callers would have the proxy's address, so one
    /// attacker's wrong guesses would lock out all users.
    pub(super) fn without_proxies(&self) -> SiteError {
        let reason = "with https there is a proxy in front of the server: set its addresses in trusted_proxies";
        SiteError { origin: self.origin_text.clone(), reason: reason.to_owned() }
    }

    /// Refuses a host where another service serves users, and hosts below it, where its sections can be. Browsers send a
    /// host's cookies to all its ports, so each service would get the sessions of the other one.
    pub fn require_other_host(&self, service: &str) -> Result<(), SiteError> {
        let other = service.parse::<Url>().ok();
        let hosts = other.as_ref().and_then(Url::host_str).zip(self.origin.host_str());
        if !self.secure || !hosts.is_some_and(|(other, own)| is_at_or_below(own, other)) {
            return Ok(());
        }
        let reason = "the custody server can have this host, and would get the officers' sessions: use a host that isn't the custody server's or below it";
        Err(SiteError { origin: self.origin_text.clone(), reason: reason.to_owned() })
    }

    pub fn origin(&self) -> &str {
        &self.origin_text
    }

    /// Host and port.
    pub fn authority(&self) -> &str {
        self.origin_text.split_once("://").map_or("", |(_, authority)| authority)
    }

    pub fn scheme(&self) -> &str {
        self.origin.scheme()
    }

    /// `__Host-` binds a cookie to this host, but needs TLS. On `localhost`, users can use both services at once.
    pub fn cookie_name(&self) -> &'static str {
        match (self.service, self.secure) {
            (_, true) => "__Host-strongroom",
            (ServiceKind::Custody, false) => "strongroom",
            (ServiceKind::Compliance, false) => "strongroom-compliance",
        }
    }

    /// Returns the value of `Set-Cookie`. `None` deletes the cookie.
    pub fn cookie(&self, signed_in: Option<&SignedIn>) -> String {
        let value = signed_in
            .map(|SignedIn { secret, session }| format!("{}.{}", session.user, secret.expose()));
        let age = if value.is_none() { "; Max-Age=0" } else { "" };
        let value = value.unwrap_or_default();
        let secure = if self.secure { "; Secure" } else { "" };
        format!("{}={value}; Path=/; HttpOnly; SameSite=Strict{secure}{age}", self.cookie_name())
    }

    /// `None` also if there are two such cookies, because another site may have set one.
    pub fn presented(&self, headers: &HeaderMap) -> Option<Cookie> {
        let mut cookies = headers
            .get_all(header::COOKIE)
            .iter()
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(';'))
            .filter_map(|pair| pair.trim().split_once('='))
            .filter(|(name, _)| *name == self.cookie_name());
        match (cookies.next(), cookies.next()) {
            (Some((_, value)), None) => {
                let (user, secret) = value.split_once('.')?;
                Some(Cookie { user: user.parse().ok()?, secret: SecretId::read(secret)? })
            }
            _ => None,
        }
    }

    /// Refuses requests that a browser marks as coming from another site.
    pub fn require_not_foreign(&self, headers: &HeaderMap) -> Result<(), ApiError> {
        let foreign =
            ApiError::CrossSite("the request came from another site: open this server's own pages");
        let header_value = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
        if header_value("origin").is_some_and(|origin| origin != self.origin_text.as_bytes()) {
            return Err(foreign);
        }
        match header_value("sec-fetch-site") {
            None | Some(b"same-origin" | b"none") => Ok(()),
            Some(_) => Err(foreign),
        }
    }

    /// Refuses a request with a cookie unless it names its origin and has the session's token.
    pub fn require_own_page(
        &self,
        headers: &HeaderMap,
        session: &SecretId,
    ) -> Result<(), ApiError> {
        self.require_not_foreign(headers)?;
        if !headers.contains_key(header::ORIGIN) && !headers.contains_key("sec-fetch-site") {
            return Err(ApiError::CrossSite("send the header Origin: a cookie alone isn't enough"));
        }
        let expected_token = csrf_token(session);
        let received_token =
            headers.get(CSRF_HEADER).map(HeaderValue::as_bytes).unwrap_or_default();
        if subtle::ConstantTimeEq::ct_eq(received_token, expected_token.as_bytes()).into() {
            return Ok(());
        }
        Err(ApiError::CrossSite("send the session's `csrf` in the header X-CSRF-Token"))
    }
}

fn is_at_or_below(host: &str, top: &str) -> bool {
    host.strip_suffix(top).is_some_and(|part| part.is_empty() || part.ends_with('.'))
}

/// The server's own pages send it with each request that changes something.
pub fn csrf_token(session: &SecretId) -> String {
    hex::encode(session.derived(CSRF))
}

#[cfg(test)]
mod tests {
    use super::{
        CSRF_HEADER, HeaderMap, SecretId, ServiceKind, Site, SiteError, csrf_token, header,
    };

    fn site(origin: Option<&str>) -> Result<Site, SiteError> {
        Site::new(ServiceKind::Custody, origin, "127.0.0.1:3008".parse().unwrap())
    }

    #[test]
    fn an_origin_is_https_or_localhost_and_nothing_more() {
        assert_eq!(site(None).unwrap().origin(), "http://localhost:3008");
        let site_of = |origin| site(Some(origin));
        let custody = site_of("https://custody.example").unwrap();
        assert_eq!(
            (custody.authority(), custody.cookie_name()),
            ("custody.example", "__Host-strongroom")
        );
        for wrong in [
            "http://custody.example",
            "https://custody.example/",
            "https://10.0.0.1",
            "ftp://localhost",
            "https://user@custody.example",
            "custody.example",
            "https://custody.example:443",
        ] {
            assert!(site_of(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn another_address_has_the_same_passkeys_and_its_own_origin() {
        let custody = site(Some("https://custody.example")).unwrap();
        let at_other_address = |origin: &str| {
            custody.at_other_address(Some(origin), "127.0.0.1:8505".parse().unwrap())
        };
        for right in ["https://custody.example:8505", "https://security.custody.example"] {
            assert_eq!(at_other_address(right).unwrap().origin(), right);
        }
        for wrong in [
            "http://localhost:8505",
            "https://security.example",
            "https://othercustody.example",
            "https://example",
        ] {
            assert!(at_other_address(wrong).is_err(), "{wrong}");
        }
        let local =
            site(None).unwrap().at_other_address(None, "127.0.0.1:8505".parse().unwrap()).unwrap();
        assert_eq!(local.origin(), "http://localhost:8505");
    }

    #[test]
    fn no_host_gets_the_sessions_of_both_services() {
        for origin in ["https://custody.example:8506", "https://officers.custody.example"] {
            let officers = site(Some(origin)).unwrap();
            assert!(officers.require_other_host("https://custody.example").is_err(), "{origin}");
            officers.require_other_host("https://bank.example").unwrap();
        }
        let officers = site(Some("https://officers.example")).unwrap();
        officers.require_other_host("https://custody.example").unwrap();
        site(None).unwrap().require_other_host("http://localhost:3008").unwrap();
    }

    #[test]
    fn a_request_with_two_session_cookies_has_no_session() {
        let site = site(None).unwrap();
        let id = SecretId::generate();
        let user = "0193a5b0-0000-4000-8000-000000000001";
        let mut headers = HeaderMap::new();
        let cookie = |secret: &str| format!("a=b; strongroom={user}.{secret}").parse().unwrap();
        headers.append(header::COOKIE, cookie(id.expose()));
        assert_eq!(site.presented(&headers).unwrap().secret.hash(), id.hash());
        headers.append(header::COOKIE, cookie(&"0".repeat(64)));
        assert!(site.presented(&headers).is_none());
    }

    #[test]
    fn only_our_own_pages_use_a_cookie_to_change_something() {
        let site = site(None).unwrap();
        let id = SecretId::generate();
        let csrf = csrf_token(&id);
        let own = |pairs: &[(&'static str, &str)]| {
            let mut headers = HeaderMap::new();
            for (name, value) in pairs {
                headers.insert(*name, value.parse().unwrap());
            }
            site.require_own_page(&headers, &id).is_ok()
        };
        let origin = ("origin", "http://localhost:3008");
        assert!(own(&[origin, (CSRF_HEADER, &csrf)]));
        assert!(own(&[("sec-fetch-site", "same-origin"), (CSRF_HEADER, &csrf)]));
        let of_another = csrf_token(&SecretId::generate());
        for refused in [
            &[origin][..],
            &[(CSRF_HEADER, csrf.as_str())],
            &[origin, (CSRF_HEADER, of_another.as_str())],
            &[("origin", "https://evil.example"), (CSRF_HEADER, csrf.as_str())],
            &[("origin", "null"), (CSRF_HEADER, csrf.as_str())],
            &[origin, ("sec-fetch-site", "cross-site"), (CSRF_HEADER, csrf.as_str())],
            &[origin, ("sec-fetch-site", "same-site"), (CSRF_HEADER, csrf.as_str())],
        ] {
            assert!(!own(refused), "{refused:?}");
        }
    }
}
