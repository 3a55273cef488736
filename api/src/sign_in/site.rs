//! A browser-facing origin of the server, with its session cookie, its WebAuthn relying party and
//! its CSRF protection. The `Host` header is never trusted, because the caller controls it.

use std::net::{IpAddr, SocketAddr};

use axum::http::{HeaderMap, HeaderValue, header};
use strongroom_credentials::{SecretId, ServiceKind};
use strongroom_domain::UserId;
use webauthn_rs::{Webauthn, WebauthnBuilder, prelude::Url};

use crate::access::SignedIn;
use crate::failure::ApiError;

/// The header that carries the [`csrf_token`], which proves that a request comes from the server's
/// own pages.
pub const CSRF_HEADER: &str = "x-csrf-token";
const CSRF: &str = "strongroom/csrf/v1";

/// A configured origin can't be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the origin `{origin}`: {reason}")]
pub struct SiteError {
    origin: String,
    reason: String,
}

/// The contents of a session cookie.
pub struct Cookie {
    /// The user whose sessions to search. This is untrusted until the session is found there.
    pub user: UserId,
    /// The session's secret.
    pub secret: SecretId,
}

/// An origin at which browsers reach the server.
pub struct Site {
    service: ServiceKind,
    origin: Url,
    /// The origin as browsers serialize it, without the scheme's default port.
    origin_text: String,
    secure: bool,
    pub(super) webauthn: Webauthn,
}

impl Site {
    /// Creates the main site. `origin` defaults to `http://localhost` with the port of `listens`.
    ///
    /// # Errors
    ///
    /// Fails unless `origin` is a bare origin with a host name, and uses HTTPS or is `localhost`.
    pub fn new(
        service: ServiceKind,
        origin: Option<&str>,
        listens: SocketAddr,
    ) -> Result<Self, SiteError> {
        Self::open(service, origin, listens, None)
    }

    /// Creates the site for another listen address of the server, at which the same passkeys work.
    pub fn at_other_address(
        &self,
        origin: Option<&str>,
        listens: SocketAddr,
    ) -> Result<Self, SiteError> {
        Self::open(self.service, origin, listens, Some(&self.origin))
    }

    /// Creates a site whose relying party ID is the host of `main_origin`, or else that of
    /// `origin`.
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
        // Otherwise, a path or credentials would be silently ignored.
        if origin_text != written {
            return Err(refuse("write only the scheme and the host, like https://custody.example"));
        }
        let host = origin
            .host_str()
            .ok_or_else(|| refuse("the host is missing: write one like https://custody.example"))?;
        if host.parse::<IpAddr>().is_ok() || host.starts_with('[') {
            return Err(refuse("passkeys require a host name, not an IP address"));
        }
        let secure = origin.scheme() == "https";
        let is_local = origin.scheme() == "http" && host == "localhost";
        // Browsers allow passkeys only over HTTPS and on localhost.
        if !secure && !is_local {
            return Err(refuse("use https. Only localhost can use http"));
        }
        let main_origin = main_origin.unwrap_or(&origin);
        let passkey_host = main_origin.host_str().unwrap_or(host);
        if main_origin.scheme() != origin.scheme() || !is_at_or_below(host, passkey_host) {
            let reason = format!(
                "users' passkeys work only at {}, with any port, and at its subdomains",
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

    /// Returns the error for an HTTPS origin without trusted proxies. All callers would appear to
    /// have the proxy's address, so one attacker's failed guesses would lock out every user.
    pub(super) fn without_proxies(&self) -> SiteError {
        let reason = "https requires a reverse proxy in front of the server: list its IP ranges in trusted_proxies";
        SiteError { origin: self.origin_text.clone(), reason: reason.to_owned() }
    }

    /// Fails if this site shares its host with `service`, the origin of another service, or is on a
    /// subdomain of it, where that service's console sections may be. Browsers send a host's
    /// cookies to all of its ports, so each service would receive the other's sessions.
    pub fn require_other_host(&self, service: &str) -> Result<(), SiteError> {
        let other = service.parse::<Url>().ok();
        let hosts = other.as_ref().and_then(Url::host_str).zip(self.origin.host_str());
        if !self.secure || !hosts.is_some_and(|(other, own)| is_at_or_below(own, other)) {
            return Ok(());
        }
        let reason = "the custody server may share this host, and would receive its users' session cookies: use a host that is neither the custody server's nor a subdomain of it";
        Err(SiteError { origin: self.origin_text.clone(), reason: reason.to_owned() })
    }

    /// Returns the origin as browsers send it, such as `https://custody.example`.
    pub fn origin(&self) -> &str {
        &self.origin_text
    }

    /// Returns the URL of the sign-in page, which is the redirect URI for single sign-on.
    pub(super) fn sign_in_page(&self) -> Url {
        let mut url = self.origin.clone();
        url.set_path("/sign-in");
        url
    }

    /// Returns the host, and the port unless it is the scheme's default.
    pub fn authority(&self) -> &str {
        self.origin_text.split_once("://").map_or("", |(_, authority)| authority)
    }

    /// Returns `https`, or `http` for `localhost`.
    pub fn scheme(&self) -> &str {
        self.origin.scheme()
    }

    /// Returns the name of the session cookie. The `__Host-` prefix binds it to this host, but
    /// requires TLS. On `localhost`, each service has its own name, so that users can be signed in
    /// to both.
    pub fn cookie_name(&self) -> &'static str {
        match (self.service, self.secure) {
            (_, true) => "__Host-strongroom",
            (ServiceKind::Custody, false) => "strongroom",
            (ServiceKind::Compliance, false) => "strongroom-compliance",
            (ServiceKind::Mirror, false) => "strongroom-mirror",
        }
    }

    /// Returns the `Set-Cookie` value for a session. With `None`, it deletes the cookie.
    pub fn cookie(&self, signed_in: Option<&SignedIn>) -> String {
        let value = signed_in
            .map(|SignedIn { secret, session }| format!("{}.{}", session.user, secret.expose()));
        let age = if value.is_none() { "; Max-Age=0" } else { "" };
        let value = value.unwrap_or_default();
        let secure = if self.secure { "; Secure" } else { "" };
        format!("{}={value}; Path=/; HttpOnly; SameSite=Strict{secure}{age}", self.cookie_name())
    }

    /// Parses the request's session cookie. Returns `None` if it is missing or malformed, and also
    /// if there are two, because another site may have set one of them.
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

    /// Rejects a request that the browser marks as cross-origin, in `Origin` or `Sec-Fetch-Site`.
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

    /// Rejects a cookie-authenticated request unless it declares that it is same-origin and carries
    /// the session's CSRF token.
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
        let received_token = headers.get(CSRF_HEADER).map_or_default(HeaderValue::as_bytes);
        if subtle::ConstantTimeEq::ct_eq(received_token, expected_token.as_bytes()).into() {
            return Ok(());
        }
        Err(ApiError::CrossSite("send the session's `csrf` in the header X-CSRF-Token"))
    }
}

fn is_at_or_below(host: &str, top: &str) -> bool {
    host.strip_suffix(top).is_some_and(|part| part.is_empty() || part.ends_with('.'))
}

/// Derives a session's CSRF token, which the console sends with every state-changing request.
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
