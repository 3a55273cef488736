//! The checks that a policy can require before a transfer or a deposit proceeds.

use crate::{Label, LabelError, TextError, as_text, escape::untrusted};
use std::{fmt, str::FromStr};

/// A kind of compliance check, written as `service:<name>`, `travel_rule`, `ownership` or `lists`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ScreeningCheck {
    /// The external screening service with this name.
    Service(Label),
    /// The counterparty VASP has received the Travel Rule data and confirmed the address.
    TravelRule,
    /// The client has proven that they control the address.
    Ownership,
    /// Sanctions lists, which are evaluated from the log itself. Only humans can clear a deposit
    /// whose source addresses are listed or unknown.
    Lists,
}

impl ScreeningCheck {
    /// Returns the check's name for humans, as a noun phrase without an article: `sanctions check`,
    /// `screening by chainalysis`. [`Display`](fmt::Display) gives its spelling in policies and the API.
    pub fn description(&self) -> String {
        match self {
            Self::Service(name) => format!("screening by {}", untrusted(name.as_str())),
            Self::TravelRule => "Travel Rule check".to_owned(),
            Self::Ownership => "address ownership check".to_owned(),
            Self::Lists => "sanctions check".to_owned(),
        }
    }
}

impl fmt::Display for ScreeningCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(name) => write!(f, "service:{name}"),
            Self::TravelRule => f.write_str("travel_rule"),
            Self::Ownership => f.write_str("ownership"),
            Self::Lists => f.write_str("lists"),
        }
    }
}

impl FromStr for ScreeningCheck {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let refuse = || {
            TextError(format!(
                "unknown screening check `{text}`: expected `service:<name>`, `travel_rule`, \
                 `ownership` or `lists`"
            ))
        };
        match text {
            "travel_rule" => Ok(Self::TravelRule),
            "ownership" => Ok(Self::Ownership),
            "lists" => Ok(Self::Lists),
            _ => {
                let name = text.strip_prefix("service:").ok_or_else(refuse)?;
                let name = Label::try_from(name.to_owned()).map_err(|_: LabelError| refuse())?;
                if name.is_id() { Ok(Self::Service(name)) } else { Err(refuse()) }
            }
        }
    }
}

as_text!(ScreeningCheck);
