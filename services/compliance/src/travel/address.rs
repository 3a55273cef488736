//! Travel addresses, to which counterparty VASPs send messages, and the unguessable mailbox IDs
//! that they contain.
//!
//! A *mailbox* holds the Travel Rule messages about one on-chain address. It is stored like a data
//! subject, so its ID is a `SubjectId`.

use hmac::{Hmac, KeyInit as _, Mac as _};
use rand::{RngCore as _, rngs::OsRng};
use sha2::Sha256;
use std::path::Path;
use strongroom_domain::{
    Address, ClientId, Date, Digest, Network, SubjectId, UserId, screening::ScreeningSubject,
};
use strongroom_secrets::{DurableFileError, IfExists, Secret, read_secret, write_durably};
use uuid::Uuid;

/// The prefix of every travel address.
const SCHEME: &str = "ta";
/// The query parameter that every travel address has. It marks an inquiry.
const INQUIRY_TAG: &str = "t=i";
const CHECKSUM_BYTES: usize = 4;

/// The error for a string that isn't a valid [`TravelAddress`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("`{}` is not a valid travel address: check that it starts with `ta` and was copied completely", .0.escape_debug())]
pub struct NoTravelAddress(String);

/// The URL, without its scheme, that accepts Travel Rule messages about one on-chain address. It is
/// written as `ta` followed by Base58 with a checksum.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TravelAddress {
    /// The host name, followed by the port unless it is 443.
    pub host: String,
    /// The path, which starts with a slash, and the query.
    pub target: String,
}

impl TravelAddress {
    /// Returns the URL that accepts inquiries.
    pub fn url(&self) -> String {
        format!("https://{}{}", self.host, self.target)
    }
}

/// Returns the first bytes of a double SHA-256, as in a Bitcoin address (BIP 13), but with no
/// version byte before the data.
fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let digest = Digest::sha256(Digest::sha256(bytes).as_bytes());
    let [first, second, third, fourth, ..] = digest.0;
    [first, second, third, fourth]
}

impl std::fmt::Display for TravelAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let url = format!("{}{}", self.host, self.target).into_bytes();
        let sum = checksum(&url);
        write!(f, "{SCHEME}{}", bs58::encode([url.as_slice(), &sum].concat()).into_string())
    }
}

impl std::str::FromStr for TravelAddress {
    type Err = NoTravelAddress;

    fn from_str(text: &str) -> Result<Self, NoTravelAddress> {
        let wrong = || NoTravelAddress(text.to_owned());
        // Base58 decoding takes quadratic time, so reject long input first.
        let encoded = text.strip_prefix(SCHEME).filter(|rest| rest.len() <= 1_000);
        let bytes = bs58::decode(encoded.ok_or_else(wrong)?).into_vec().map_err(|_| wrong())?;
        let parts = bytes.split_last_chunk().filter(|(url, sum)| checksum(url) == **sum);
        let (url, _) = parts.ok_or_else(wrong)?;
        let url = std::str::from_utf8(url).ok().and_then(|url| url.split_once('?'));
        let (url, query) = url.ok_or_else(wrong)?;
        let (host, path) = url.split_at(url.find('/').unwrap_or(url.len()));
        let path = if path.is_empty() { "/" } else { path };
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"@?#\\".contains(&byte);
        let is_inquiry = query.split('&').any(|parameter| parameter == INQUIRY_TAG);
        if host.is_empty() || !is_inquiry || !url.bytes().chain(query.bytes()).all(is_plain) {
            return Err(wrong());
        }
        Ok(Self { host: host.to_owned(), target: format!("{path}?{query}") })
    }
}

/// Derives the IDs under which mailboxes and access logs are stored. Counterparty VASPs see some of
/// them, so they are derived from a secret.
pub struct Ids(Secret);

#[cfg(test)]
static_assertions::assert_not_impl_any!(Ids: std::fmt::Debug, std::fmt::Display, serde::Serialize);

/// The file with the secret. It is required to restore the server, because clients have shared
/// travel addresses derived from it.
const SECRET_FILE: &str = "mailbox-secret";
const SECRET_BYTES: usize = 32;

impl Ids {
    /// Reads the secret from the data directory, creating it if necessary.
    pub fn open(directory: &Path) -> Result<Self, DurableFileError> {
        let path = directory.join(SECRET_FILE);
        if let Ok(secret) = read_secret(&path) {
            return Ok(Self(secret));
        }
        let mut random = [0; SECRET_BYTES];
        OsRng.fill_bytes(&mut random);
        // Stored as hex, because a secret file ends at the first line feed.
        let text = Digest(random).to_string();
        write_durably(&path, text.as_bytes(), IfExists::Keep)?;
        Ok(Self(Secret::new(text.into_bytes())))
    }

    fn derive(&self, parts: &[&str]) -> SubjectId {
        // HMAC accepts keys of any length, so this is never `None`.
        let mac = Hmac::<Sha256>::new_from_slice(self.0.expose()).ok();
        let digest = mac.map(|mut mac| {
            for part in parts {
                mac.update(part.as_bytes());
                mac.update(&[0]);
            }
            mac.finalize().into_bytes()
        });
        let bytes = digest.and_then(|digest| digest.first_chunk().copied()).unwrap_or_default();
        SubjectId(uuid::Builder::from_custom_bytes(bytes).into_uuid())
    }

    /// Returns the mailbox for an external address that this client pays.
    pub fn payee(&self, client: ClientId, network: Network, address: &Address) -> SubjectId {
        self.derive(&["payee", &client.to_string(), network.name(), address.as_str()])
    }

    /// Returns the mailbox for inquiries about one of the institution's addresses.
    pub fn payers(&self, network: Network, address: &Address) -> SubjectId {
        self.derive(&["payers", network.name(), address.as_str()])
    }

    /// Returns an inquiry's ID, derived from the sender's TLS key and request ID.
    pub(crate) fn inquiry(&self, tls_key: &Digest, number: &str) -> Uuid {
        self.derive(&["inquiry", &tls_key.to_string(), number]).0
    }

    /// Returns the subject under which a day's access log is stored.
    pub(crate) fn access_log(&self, day: Date) -> SubjectId {
        self.derive(&["journal", &day.to_string()])
    }

    /// Returns the subject under which a user's list of cases is stored.
    pub(crate) fn cases(&self, user: UserId) -> SubjectId {
        self.derive(&["cases", &user.to_string()])
    }

    /// Returns `true` for one in `one_in` payments. The choice is unpredictable without the secret.
    pub(crate) fn is_sampled(&self, one_in: u32, about: &ScreeningSubject) -> bool {
        let number = self.derive(&["sample", &about.to_string()]).0.as_u128();
        // The UUID version is in the middle, so the low bits are random.
        number.checked_rem(u128::from(one_in)) == Some(0)
    }
}

/// Returns `true` if the ID could come from [`Ids`], which generates version 8 UUIDs. Client IDs
/// never do, so a caller can't plant messages in a client's own data.
pub(crate) fn is_mailbox(subject: SubjectId) -> bool {
    subject.0.get_version_num() == 8
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first is the example in TRP's specification. The others were computed with Python.
    #[test]
    fn a_travel_address_is_its_url_in_base58check() {
        for (url, expected) in [
            ("beneficiary.com /x/12345", "ta2W2HPKfHxgSgrzY178knqXHg1H3jfeQrwQ9JrKBs9wv"),
            ("vasp.example /inquiry/7", "taQin4g6LjCYbVgWQX7o8NNDmwou6hmMgEdbz2Vd264"),
            (
                "travel.vasp.example:8443 /inquiry/7",
                "ta2wiiupKwjD8fFUTAf1teGVneJbN58CrtsamGAdDsMN4UZZ4wdMq3Hp9dmb",
            ),
            ("vasp.test:9000 /in/42", "ta2DcvhPHPkojmZPCdNfkxaExTbgwXDBqp3ZV62p5"),
        ] {
            let (host, path) = url.split_once(' ').unwrap();
            let address = TravelAddress { host: host.to_owned(), target: format!("{path}?t=i") };
            assert_eq!(address.to_string(), expected);
            assert_eq!(expected.parse(), Ok(address));
        }
        let without_a_path: TravelAddress = "ta2ef3qnsGJTzJ8JGwR1mHuvtinB2Z".parse().unwrap();
        assert_eq!(without_a_path.target, "/?t=i");
        let at =
            |target: &str| TravelAddress { host: "envoy.example".into(), target: target.into() };
        let envoy = at("/transfers/a?mode=trp&t=i");
        assert_eq!(envoy.to_string().parse(), Ok(envoy));
        for target in ["/a", "/a?mode=trp", "/a?t=i#x", "/a?t=id"] {
            assert!(at(target).to_string().parse::<TravelAddress>().is_err(), "{target}");
        }
        for wrong in ["", "ta", "taQin4g6LjCYbVgWQX7o8NNDmwou6hmMgEdbz2Vd263", "rltc1q"] {
            assert!(wrong.parse::<TravelAddress>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn an_id_is_the_same_after_a_restart_and_unknown_to_others() {
        let here = tempfile::tempdir().unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        let id = |directory: &Path| {
            let address = "rltc1q".parse().unwrap();
            Ids::open(directory).unwrap().payers(Network::LITECOIN_REGTEST, &address)
        };
        assert_eq!(id(here.path()), id(here.path()));
        assert_ne!(id(here.path()), id(elsewhere.path()));
        assert!(is_mailbox(id(here.path())));
        assert!(!is_mailbox(SubjectId(uuid::Uuid::now_v7())));
    }
}
