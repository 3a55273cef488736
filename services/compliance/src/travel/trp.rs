//! The wire format of the Travel Rule Protocol (TRP).

use super::ivms101;
use serde::Serialize;
use serde_json::{Value, json, value::RawValue};
use std::collections::BTreeMap;
use strongroom_chains::hd::coin_type;
use strongroom_domain::{
    Amount, Asset, NetworkClass, Rounding,
    counterparties::{TrpAmountUnit, TrpVersion},
    policy::Label,
};

/// The TRP version that this server implements, as sent in the `api-version` header.
pub const VERSION: &str = TrpVersion::V3_2.name();

/// A message between two VASPs about a payment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum TrpMessage {
    /// The originating VASP requests approval before it pays.
    Inquiry(Inquiry),
    /// The beneficiary VASP approves.
    Approved {
        /// The address to pay.
        address: String,
        /// The URL to notify of the payment's outcome.
        callback: String,
    },
    /// The beneficiary VASP rejects the payment, for this reason.
    Rejected(String),
    /// The originating VASP has paid, with this txid.
    Paid(String),
    /// The originating VASP has canceled the payment, for this reason.
    Canceled(String),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Inquiry {
    /// An object with the field `slip0044` or `dti`, see [`asset_json`].
    pub asset: Value,
    /// In the counterparty's unit. Ours is a string, which [`TrpMessage::encode`] sends as a number.
    pub amount: Value,
    /// The URL to send the response to.
    pub callback: String,
    /// The originator and beneficiary, as an IVMS 101 payload.
    pub identities: Value,
}

impl TrpMessage {
    /// Parses a message, or returns `None` if it isn't valid TRP.
    pub(crate) fn read(body: &Value) -> Option<Self> {
        let text = |object: &Value, field: &str| Some(object.get(field)?.as_str()?.to_owned());
        if let Some(identities) = ivms101::envelope(body).filter(|_| body.get("callback").is_some())
        {
            return Some(Self::Inquiry(Inquiry {
                asset: body.get("asset")?.clone(),
                amount: body.get("amount")?.clone(),
                callback: text(body, "callback")?,
                identities: identities.clone(),
            }));
        }
        if let Some(approved) = body.get("approved").filter(|approved| approved.is_object()) {
            let address = text(approved, "address")?;
            let callback = text(approved, "callback")?;
            return Some(Self::Approved { address, callback });
        }
        let rejected = text(body, "rejected").map(Self::Rejected);
        let paid = || text(body, "txid").map(Self::Paid);
        rejected.or_else(paid).or_else(|| text(body, "canceled").map(Self::Canceled))
    }

    pub(crate) fn write(&self) -> Value {
        match self {
            Self::Inquiry(Inquiry { asset, amount, callback, identities }) => json!({
                "asset": asset, "amount": amount, "callback": callback, "IVMS101": identities,
            }),
            Self::Approved { address, callback } => {
                json!({ "approved": { "address": address, "callback": callback } })
            }
            Self::Rejected(reason) => json!({ "rejected": reason }),
            Self::Paid(transaction) => json!({ "txid": transaction }),
            Self::Canceled(reason) => json!({ "canceled": reason }),
        }
    }

    /// Returns the request body. It has every digit of an amount, which a [`Value`] would round to a
    /// float above 18.4 ETH in wei.
    pub(crate) fn encode(&self) -> serde_json::Result<String> {
        #[derive(Serialize)]
        struct Exact<'a> {
            asset: &'a Value,
            amount: Box<RawValue>,
            callback: &'a str,
            #[serde(rename = "IVMS101")]
            identities: &'a Value,
        }
        let Self::Inquiry(Inquiry { asset, amount, callback, identities }) = self else {
            return Ok(self.write().to_string());
        };
        let amount = RawValue::from_string(unquoted(amount))?;
        serde_json::to_string(&Exact { asset, amount, callback, identities })
    }
}

/// The configured digital token identifiers (DTIs, ISO 24165). They override [`NATIVE_DTIS`].
pub type Identifiers = BTreeMap<Asset, Label>;

/// The DTIs of native assets, by symbol. Testnets and rollups use those of the asset that they mirror.
const NATIVE_DTIS: [(&str, &str); 8] = [
    ("ADA", "HWGL1C2CK"),
    ("BCH", "J9K583ZGG"),
    ("BNB", "HWRGLMT9T"),
    ("BTC", "4H95J0R2X"),
    ("ETH", "X9J9K872S"),
    ("LTC", "WTX0G7K46"),
    ("SOL", "20J63Z4N3"),
    ("TRX", "993D8X1FB"),
];

/// Returns the symbol of a built-in network's native asset. Anyone can choose any other symbol.
fn native_symbol(asset: Asset) -> Option<String> {
    let network = asset.network();
    let is_known = asset.is_native() && network.class() != NetworkClass::Custom;
    is_known.then(|| network.symbol())
}

fn dti(asset: Asset, identifiers: &Identifiers) -> Option<String> {
    identifiers.get(&asset).map(ToString::to_string).or_else(|| {
        let symbol = native_symbol(asset)?;
        NATIVE_DTIS.iter().find(|(known, _)| *known == symbol).map(|(_, dti)| (*dti).to_owned())
    })
}

/// Returns a string's content, or any other value's JSON.
fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Encodes an asset for TRP, or returns `None` if it has no DTI. Implementations disagree on the
/// type of `slip0044`, so it is never sent.
pub(crate) fn asset_json(asset: Asset, identifiers: &Identifiers) -> Option<Value> {
    dti(asset, identifiers).map(|dti| json!({ "dti": dti }))
}

/// Returns `true` if the asset stated in a message is `asset`. Its DTI decides if it has one, and
/// otherwise its SLIP 44 coin type or symbol.
pub(crate) fn is_asset(stated: &Value, asset: Asset, identifiers: &Identifiers) -> bool {
    let field = |name| stated.get(name).filter(|value| !value.is_null()).map(unquoted);
    if let Some(stated) = field("dti") {
        return Some(stated) == dti(asset, identifiers);
    }
    let Some((stated, symbol)) = field("slip0044").zip(native_symbol(asset)) else { return false };
    // All EVM networks derive keys with ether's coin type, which would misname their other assets.
    let has_coin_type = asset.network().chain_id().is_none() || symbol == "ETH";
    stated == symbol || (has_coin_type && stated == coin_type(asset.network()).to_string())
}

/// Returns the number of decimal places that amounts in this unit have.
const fn places(unit: TrpAmountUnit, decimals: u8) -> u8 {
    match unit {
        TrpAmountUnit::Base => 0,
        TrpAmountUnit::Whole => decimals,
    }
}

/// Encodes an amount of an asset with these decimals, for [`Inquiry::amount`].
pub(crate) fn amount_json(amount: Amount, decimals: u8, unit: TrpAmountUnit) -> Value {
    amount.with_decimals(places(unit, decimals)).into()
}

/// Returns the amount that a message states, or `None` if it isn't a valid one.
pub(crate) fn read_amount(stated: &Value, decimals: u8, unit: TrpAmountUnit) -> Option<Amount> {
    Amount::from_json_number(&unquoted(stated), places(unit, decimals), Rounding::Down)
}

/// Counterparty VASPs use floats, which are accurate to one part in 10^15. Amounts that differ by
/// less count as equal.
const FLOAT_PRECISION: u128 = 1_000_000_000_000_000;

/// Returns `true` if the amount stated in a message is `amount`.
pub(crate) fn is_amount(stated: &Value, amount: Amount, decimals: u8, unit: TrpAmountUnit) -> bool {
    read_amount(stated, decimals, unit).is_some_and(|stated| {
        stated.units().abs_diff(amount.units()) <= amount.units() / FLOAT_PRECISION
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use TrpAmountUnit::{Base, Whole};
    use strongroom_domain::Network;

    #[test]
    fn messages_are_read_as_they_were_written() {
        let inquiry = Inquiry {
            asset: json!({ "slip0044": 2 }),
            amount: json!(0.000_021),
            callback: "https://a.example/x".to_owned(),
            identities: json!({ "originator": {} }),
        };
        let text = || "x".to_owned();
        for trp_message in [
            TrpMessage::Inquiry(inquiry),
            TrpMessage::Approved { address: text(), callback: text() },
            TrpMessage::Rejected(text()),
            TrpMessage::Paid(text()),
            TrpMessage::Canceled(text()),
        ] {
            assert_eq!(TrpMessage::read(&trp_message.write()), Some(trp_message));
        }
        for other in [json!({}), json!([]), json!({ "approved": "yes" }), json!({ "txid": 1 })] {
            assert_eq!(TrpMessage::read(&other), None, "{other}");
        }
    }

    #[test]
    fn amounts_are_compared_as_exactly_as_floats_allow() {
        let is = |text: &str, units, decimals| {
            is_amount(&serde_json::from_str(text).unwrap(), Amount::new(units), decimals, Whole)
        };
        for (text, units, decimals) in [
            ("0.000021", 2_100, 8),
            ("2.1e-5", 2_100, 8),
            ("1", 100_000_000, 8),
            ("1e2", 100, 0),
            ("\"0.5\"", 50_000_000, 8),
            // A float that is nearest to the amount.
            ("1234567.1234567891", 1_234_567_123_456_789_012_345_678, 18),
        ] {
            assert!(is(text, units, decimals), "{text}");
        }
        for (text, units) in
            [("0.000022", 2_100), ("-1", 1), ("1e99", 1), ("null", 0), ("0", 1), ("2", 1)]
        {
            assert!(!is(text, units, 8), "{text}");
        }
    }

    #[test]
    fn an_amount_has_one_reading() {
        let [three_satoshis, three_btc] = [3, 300_000_000].map(Amount::new);
        for (unit, right, wrong) in
            [(Base, three_satoshis, three_btc), (Whole, three_btc, three_satoshis)]
        {
            assert!(is_amount(&json!(3), right, 8, unit) && !is_amount(&json!(3), wrong, 8, unit));
            assert_eq!(read_amount(&amount_json(wrong, 8, unit), 8, unit), Some(wrong));
        }
    }

    #[test]
    fn a_large_amount_is_sent_as_an_exact_integer() {
        let amount = amount_json(Amount::new(123_456_789_012_345_678_901), 18, Base);
        let inquiry =
            Inquiry { asset: json!({}), amount, callback: "x".into(), identities: json!({}) };
        let body = TrpMessage::Inquiry(inquiry).encode().unwrap();
        assert!(body.contains(r#""amount":123456789012345678901,"#), "{body}");
    }

    #[test]
    fn an_asset_is_sent_as_its_dti() {
        let token: Asset = "ethereum-dev/usdc".parse().unwrap();
        let (arbitrum, dti) =
            ("arbitrum/eth".parse().unwrap(), || "XXXXXXXX1".to_owned().try_into().unwrap());
        let identifiers: Identifiers = [(token, dti()), (arbitrum, dti())].into();
        for asset in [token, arbitrum] {
            assert_eq!(asset_json(asset, &identifiers), Some(json!({ "dti": "XXXXXXXX1" })));
        }
        let named = |asset: &str| asset_json(asset.parse().unwrap(), &[].into());
        assert_eq!(named("bitcoin/btc"), Some(json!({ "dti": "4H95J0R2X" })));
        assert_eq!(
            ["ethereum/eth2", "polygon/pol", "evm-777-eth/eth"].map(named),
            [None, None, None]
        );
    }

    #[test]
    fn an_asset_is_recognized_by_dti_coin_type_or_symbol() {
        let is = |stated: Value, asset: Asset| is_asset(&stated, asset, &[].into());
        let litecoin = Network::LITECOIN.native_asset();
        for stated in
            [json!({ "dti": "WTX0G7K46" }), json!({ "slip0044": 2 }), json!({ "slip0044": "LTC" })]
        {
            assert!(is(stated, litecoin));
        }
        for stated in
            [json!({}), json!({ "slip0044": 60 }), json!({ "dti": "4H95J0R2X", "slip0044": 2 })]
        {
            assert!(!is(stated, litecoin));
        }
        for other in ["polygon/pol", "ethereum/usdc", "evm-777-eth/eth"] {
            for stated in [json!(60), json!("ETH")] {
                assert!(!is(json!({ "slip0044": stated }), other.parse().unwrap()), "{other}");
            }
        }
    }
}
