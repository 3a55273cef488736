//! The typed values that a [`Reason`] can carry.

use super::Reason;
use crate::{
    AccountId, Address, Amount, Asset, BlockHash, ClientId, Date, DepositId, Digest, DiscrepancyId,
    ErrorCode, FreezeId, KeyId, Label, LabelTarget, LogId, Network, OutPoint, Position, ProposalId,
    Role, ScreeningCheck, ScreeningId, SignerId, SubjectId, SuspensionId, TimeSpan, Timestamp,
    TokenId, TransferId, Txid, UserId, WalletId, is_hidden,
};
use serde::{Deserialize, Deserializer, Serialize};
use std::{collections::BTreeSet, time::Duration};

/// An amount together with its asset, which is what it takes to display it. See [`Asset::amount`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AssetAmount {
    /// The quantity, in base units.
    pub amount: Amount,
    /// The asset, which determines the symbol and the decimals.
    pub asset: Asset,
}

/// A value in the policy's reference currency.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FiatAmount {
    /// The value in hundredths of the currency, such as cents.
    pub minor_units: Amount,
    /// The currency, such as `usd`.
    pub currency: Label,
}

/// One parameter of a [`Reason`]. Its type determines how it is rendered.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReasonParam {
    /// A count, block height, nonce or version. Never an amount of money.
    Number(u64),
    /// Rendered in whole units: `6.52 LTC`.
    Amount(AssetAmount),
    /// Rendered in major units: `100.50 USD`.
    Fiat(FiatAmount),
    /// A duration in seconds, rendered as `24 hours`.
    Seconds(u64),
    /// A point in time.
    Time(Timestamp),
    /// A wallet, signer, client or account, rendered by its label if it has one.
    Entity(LabelTarget),
    /// A user or service account, rendered by name if the renderer knows it.
    User(UserId),
    /// A compliance check, rendered by its [description](ScreeningCheck::description).
    Check(ScreeningCheck),
    /// An identifier, or text from outside Strongroom, such as a user's note. Never our own prose.
    /// It is untrusted, so a reason holds it [sanitized](sanitize_text), and renders it in quotes
    /// unless it is a single plain word.
    Text(#[serde(deserialize_with = "deserialize_text")] String),
    /// The underlying cause.
    Reason(Reason),
    /// Rendered with commas, or with semicolons between reasons.
    List(Vec<Self>),
}

/// Makes text from outside Strongroom safe to store and show. Line breaks and other whitespace
/// become spaces, and all other [hidden characters](is_hidden) become U+FFFD.
///
/// A [`Reason`] does this to its own parameters and diagnostic.
pub fn sanitize_text(text: &str) -> String {
    let replace = |character: char| {
        if character.is_whitespace() {
            ' '
        } else if is_hidden(character) {
            char::REPLACEMENT_CHARACTER
        } else {
            character
        }
    };
    text.chars().map(replace).collect()
}

/// Sanitizes a signer's text on receipt. It also makes readers reject an entry with unsanitized
/// text, which no longer re-encodes to the same bytes.
fn deserialize_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(sanitize_text(&String::deserialize(deserializer)?))
}

impl ReasonParam {
    /// Sanitizes a text parameter, or the texts in a list. A nested reason was already sanitized
    /// when it was created.
    pub(super) fn sanitized(self) -> Self {
        if let Self::Text(text) = self {
            Self::Text(sanitize_text(&text))
        } else if let Self::List(items) = self {
            Self::List(items.into_iter().map(Self::sanitized).collect())
        } else {
            self
        }
    }

    /// Returns the nested reasons: the parameter itself if it is one, or those in a list.
    pub(super) fn reasons_mut(&mut self) -> Vec<&mut Reason> {
        if let Self::Reason(reason) = self {
            vec![reason]
        } else if let Self::List(items) = self {
            items.iter_mut().flat_map(Self::reasons_mut).collect()
        } else {
            Vec::new()
        }
    }

    /// Whether this parameter, or an item of it if it is a list, is a reason that satisfies
    /// `predicate`.
    pub(super) fn any_reason(&self, predicate: fn(&Reason) -> bool) -> bool {
        if let Self::List(items) = self {
            return items.iter().any(|item| item.any_reason(predicate));
        }
        matches!(self, Self::Reason(reason) if predicate(reason))
    }

    pub(super) fn depth(&self) -> usize {
        if let Self::Reason(reason) = self {
            reason.depth()
        } else if let Self::List(items) = self {
            items.iter().map(Self::depth).max().unwrap_or(0).saturating_add(1)
        } else {
            0
        }
    }
}

/// A type that can be a parameter of a [`Reason`].
///
/// Deliberately not implemented for [`Amount`], which can't be displayed without its asset.
pub trait IntoReasonParam {
    /// Converts the value.
    fn into_param(self) -> ReasonParam;
}

macro_rules! params {
    ($($($type:ty),+ => |$value:ident| $param:expr;)*) => {
        $($(impl IntoReasonParam for $type {
            fn into_param(self) -> ReasonParam {
                let $value = self;
                $param
            }
        })+)*
    };
}

params! {
    ReasonParam => |param| param;
    u8, u16, u32 => |number| ReasonParam::Number(number.into());
    u64 => |number| ReasonParam::Number(number);
    usize => |number| ReasonParam::Number(number.try_into().unwrap_or(u64::MAX));
    Position => |position| ReasonParam::Number(position.get());
    AssetAmount => |amount| ReasonParam::Amount(amount);
    FiatAmount => |value| ReasonParam::Fiat(value);
    TimeSpan => |span| ReasonParam::Seconds(span.0);
    Duration => |duration| ReasonParam::Seconds(duration.as_secs());
    Timestamp => |time| ReasonParam::Time(time);
    LabelTarget => |entity| ReasonParam::Entity(entity);
    WalletId => |id| ReasonParam::Entity(LabelTarget::Wallet(id));
    SignerId => |id| ReasonParam::Entity(LabelTarget::Signer(id));
    ClientId => |id| ReasonParam::Entity(LabelTarget::Client(id));
    AccountId => |id| ReasonParam::Entity(LabelTarget::Account(id));
    UserId => |id| ReasonParam::User(id);
    ScreeningCheck => |check| ReasonParam::Check(check);
    Reason => |reason| ReasonParam::Reason(reason);
    crate::PoolKind => |kind| kind.name().into_param();
    Role => |role| role.name().into_param();
    String => |text| ReasonParam::Text(text);
    &str, Address, Asset, BlockHash, Date, DepositId, Digest, DiscrepancyId, ErrorCode,
    FreezeId, KeyId, Label, LogId, Network, OutPoint, ProposalId, ScreeningId,
    SubjectId, SuspensionId, TokenId, TransferId, Txid => |value| ReasonParam::Text(value.to_string());
}

impl<T: IntoReasonParam + Clone> IntoReasonParam for &T {
    fn into_param(self) -> ReasonParam {
        self.clone().into_param()
    }
}

impl<T: IntoReasonParam> IntoReasonParam for Vec<T> {
    fn into_param(self) -> ReasonParam {
        ReasonParam::List(self.into_iter().map(T::into_param).collect())
    }
}

impl<T: IntoReasonParam + Clone> IntoReasonParam for &[T] {
    fn into_param(self) -> ReasonParam {
        self.to_vec().into_param()
    }
}

impl<T: IntoReasonParam> IntoReasonParam for BTreeSet<T> {
    fn into_param(self) -> ReasonParam {
        Vec::from_iter(self).into_param()
    }
}
