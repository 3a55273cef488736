//! The exposure report, and the wording that the command lines and the console share.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, Asset, Refusal, Rounding, State, Timestamp, UserId,
    exposure::{Approvers, Exposure, ExposureRow, LossCause, LossPart, Party},
    labels::LabelTarget,
    named_enum,
    policy::{CENTS, Policy, format_amount, with_commas},
};
use utoipa::ToSchema;

/// The name of [`PartyKind::Server`] in tables and sentences.
const SERVER: &str = "the server";

/// The most that one compromised host or person can take out of custody, or burn on fees.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExposureReport {
    /// The last log entry that the figures reflect.
    pub position: u64,
    /// The currency of the values. Null if the policy has no price source.
    #[schema(example = "usd")]
    pub currency: Option<String>,
    /// What each party can take alone, by asset and then with the largest figure first. A party
    /// without a figure can take as much as the party `other`.
    pub alone: Vec<ExposureFigure>,
    /// What each party can take together with the server, where that exceeds the server's figure.
    pub with_server: Vec<ExposureFigure>,
    /// Losses in this deployment that the figures can't include.
    #[schema(example = json!(["L1 data fees on base have no cap, and aren't included"]))]
    pub caveats: Vec<String>,
}

/// An upper bound on the loss of one asset.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExposureFigure {
    /// The parties that have this figure, each on its own.
    pub parties: Vec<ExposureParty>,
    /// Whether human approvers approve withdrawals and book transfers without checking them. Such a
    /// figure is listed only if it exceeds the one in which they check.
    pub rubber_stamped: bool,
    /// The asset. For NFTs, the collection.
    #[schema(value_type = String)]
    pub asset: Asset,
    /// All funds in custody in this asset, in base units.
    #[schema(value_type = String, example = "25000000000")]
    pub balance: Amount,
    /// The most that can be lost without waiting for a limit to renew.
    pub at_once: ExposedAmount,
    /// The most that can be lost in the next 24 hours, including `at_once`.
    pub per_day: ExposedAmount,
    /// The terms whose sum, capped by the balance that they reach together, is the figure.
    pub terms: Vec<ExposureTerm>,
}

/// An amount in the asset of an exposure figure.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExposedAmount {
    /// The amount in base units.
    #[schema(value_type = String, example = "50000000")]
    pub amount: Amount,
    /// The amount in whole coins or tokens.
    #[schema(example = "0.5")]
    pub amount_decimal: String,
    /// The value in hundredths of the report's currency. Null without a current price.
    #[schema(value_type = Option<String>, example = "4550")]
    pub value: Option<Amount>,
}

/// One way in which a party can cause a loss.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExposureTerm {
    /// `withdrawals`, `withdrawal_fees`, `book_transfers`, `gas_station`, `refill_fees`,
    /// `open_transfers`, `token_calls`, `whole_key`, `witnessing`, `unobserved_network`, `passkeys`
    /// or `own_node`.
    #[schema(example = "withdrawals")]
    pub cause: String,
    /// This term of the figure's `at_once`.
    pub at_once: ExposedAmount,
    /// This term of the figure's `per_day`.
    pub per_day: ExposedAmount,
    /// The IDs of the policy rules that it is computed from, and the fee budget's setting.
    #[schema(example = json!(["daily-limit"]))]
    pub rules: Vec<String>,
    /// Whether the configuration bounds it. If not, it is the balance that the party can reach.
    pub is_limited: bool,
    /// Which setting would bound it. Null if one does.
    #[schema(example = "Require an observer on every network")]
    pub advice: Option<String>,
}

named_enum! {
    /// What an [`ExposureParty`] is.
    pub enum PartyKind {
        /// The custody server, with its database and its nodes.
        Server = "server",
        /// A human or an auto-approver.
        User = "user",
        /// A backend with its mirror, an observer or a compliance server.
        ServiceAccount = "service_account",
        /// A signer.
        Signer = "signer",
        /// An external cosigner of multisig keys.
        Cosigner = "cosigner",
        /// An outside witness.
        Witness = "witness",
        /// The host of a web origin at which passkeys vote.
        ApprovalOrigin = "approval_origin",
        /// The host of the institution's own Lightning node.
        NodeHost = "node_host",
        /// Any party that has no figure of its own.
        Other = "other",
    }
}

/// One host or person, with all of its roles.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExposureParty {
    /// `server`, `user`, `service_account`, `signer`, `cosigner`, `witness`, `approval_origin`,
    /// `node_host` or `other`.
    #[schema(value_type = String, example = "signer")]
    pub kind: PartyKind,
    /// Its ID, name, origin or network. Null for `server` and `other`.
    #[schema(example = "0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f")]
    pub id: Option<String>,
    /// A signer's label.
    #[schema(example = "signer-1")]
    pub label: Option<String>,
}

/// Converts the domain's figures, with amounts in whole units and their values.
struct Converter<'a> {
    state: &'a State,
    policy: &'a Policy,
    exposure: &'a Exposure,
    priced_at: Timestamp,
}

impl Converter<'_> {
    fn figure(&self, row: &ExposureRow) -> ExposureFigure {
        let asset = row.asset;
        let term = |part: &LossPart| {
            let (cause, advice) = wording(part.cause);
            let has_budget = part.cause == LossCause::WithdrawalFees
                && self.policy.withdrawal_fees_per_day.contains_key(&asset.network());
            let budget = has_budget.then(|| "withdrawal_fees_per_day".to_owned());
            let rules = part.rules.iter().map(ToString::to_string);
            ExposureTerm {
                cause: cause.to_owned(),
                at_once: self.amount(part.loss.at_once, asset),
                per_day: self.amount(part.loss.per_day, asset),
                rules: budget.into_iter().chain(rules).collect(),
                is_limited: part.is_limited,
                advice: advice.filter(|_| !part.is_limited).map(str::to_owned),
            }
        };
        ExposureFigure {
            parties: row.parties.iter().map(|party| self.party(party)).collect(),
            rubber_stamped: row.approvers == Approvers::RubberStamp,
            asset,
            balance: self.exposure.balances.get(&asset).copied().unwrap_or(row.loss.per_day),
            at_once: self.amount(row.loss.at_once, asset),
            per_day: self.amount(row.loss.per_day, asset),
            terms: row.parts.iter().map(term).collect(),
        }
    }

    fn amount(&self, amount: Amount, asset: Asset) -> ExposedAmount {
        // A token that the policy doesn't admit has only base units.
        let decimals = self.policy.tokens.decimals(asset).unwrap_or(0);
        let valuation = self.policy.fiat_value(asset, amount, &self.state.prices, self.priced_at);
        ExposedAmount {
            amount,
            amount_decimal: format_amount(amount, decimals),
            value: valuation.map(|valuation| valuation.value),
        }
    }

    fn party(&self, party: &Party) -> ExposureParty {
        let mut label = None;
        let (kind, id) = match party {
            Party::Server => (PartyKind::Server, None),
            Party::User(id) => (PartyKind::User, Some(id.to_string())),
            Party::ServiceAccount(id) => (PartyKind::ServiceAccount, Some(id.to_string())),
            Party::Signer(id) => {
                let enrolled_as =
                    || self.state.governance.in_force().ok()?.signers.get(id)?.label.as_ref();
                let own = self.state.labels.get(LabelTarget::Signer(*id));
                label = own.or_else(enrolled_as).map(ToString::to_string);
                (PartyKind::Signer, Some(id.to_string()))
            }
            Party::Cosigner(name) => (PartyKind::Cosigner, Some(name.to_string())),
            Party::Witness(name) => (PartyKind::Witness, Some(name.clone())),
            Party::ApprovalOrigin(origin) => (PartyKind::ApprovalOrigin, Some(origin.clone())),
            Party::NodeHost(network) => (PartyKind::NodeHost, Some(network.to_string())),
            Party::Other => (PartyKind::Other, None),
        };
        ExposureParty { kind, id, label }
    }
}

/// Returns a cause's code, and the setting that bounds it if it can be unbounded.
const fn wording(cause: LossCause) -> (&'static str, Option<&'static str>) {
    const LIMIT_AMOUNT: &str = "Add a `velocity` rule with an amount of the asset, per wallet or \
                                for all, that applies to every withdrawal";
    const SET_BUDGET: &str = "Set `withdrawal_fees_per_day` for the network";
    let (code, advice) = match cause {
        LossCause::GasStation => return ("gas_station", None),
        LossCause::OpenTransfers => return ("open_transfers", None),
        LossCause::Withdrawals => ("withdrawals", LIMIT_AMOUNT),
        LossCause::OwnNode => ("own_node", LIMIT_AMOUNT),
        LossCause::WithdrawalFees => ("withdrawal_fees", SET_BUDGET),
        LossCause::RefillFees => ("refill_fees", SET_BUDGET),
        LossCause::BookTransfers => (
            "book_transfers",
            "Add a `book_velocity` rule with an amount of the asset and `per = \"all\"`",
        ),
        LossCause::TokenCalls => {
            ("token_calls", "Remove the `calls` of the token's own contract from the allowlist")
        }
        LossCause::WholeKey => (
            "whole_key",
            "Rotate to a key that needs two signers, or cap the wallet with a `max_balance` rule",
        ),
        LossCause::Witnessing => (
            "witnessing",
            "Add witnesses, and replace keys with a threshold of 1 that signers share",
        ),
        LossCause::Unobserved => (
            "unobserved_network",
            "Require more observers: one per network withstands the server, and two withstand it \
             together with an observer",
        ),
        LossCause::Passkeys => (
            "passkeys",
            "Set `approval_origins`, and keep the passkeys of any one origin below the `policy`, \
             `users` and `keys` quorums",
        ),
    };
    (code, Some(advice))
}

impl ExposureReport {
    /// The column headings of [`ExposureFigure::cells`].
    pub const HEADINGS: [&'static str; 6] =
        ["PARTY", "ASSET", "AT ONCE", "PER 24 HOURS", "VALUE PER 24 HOURS", "BOUND BY"];

    /// Computes the report at `now`, with the prices that are current at `priced_at`.
    ///
    /// # Errors
    ///
    /// Refuses if the log is not initialized.
    pub fn new(state: &State, now: Timestamp, priced_at: Timestamp) -> Result<Self, Refusal> {
        let policy = &state.governance.in_force()?.policy;
        let exposure = Exposure::new(state, now)?;
        let converter = Converter { state, policy, exposure: &exposure, priced_at };
        let figures = |rows: &[ExposureRow]| rows.iter().map(|row| converter.figure(row)).collect();
        let networks: BTreeSet<_> =
            state.active_wallets().map(|(_, wallet)| wallet.network).collect();
        let uncapped = networks.into_iter().filter(|network| !network.caps_costs());
        let uncapped = uncapped
            .map(|network| format!("L1 data fees on {network} have no cap, and aren't included"));
        Ok(Self {
            position: state.head.position.get(),
            currency: policy.prices.as_ref().map(|source| source.currency.to_string()),
            alone: figures(&exposure.alone),
            with_server: figures(&exposure.with_server),
            caveats: uncapped.collect(),
        })
    }

    /// Returns both tables, each with its title and what to show if it is empty.
    pub fn tables(&self) -> [(&'static str, &[ExposureFigure], &'static str); 2] {
        [
            ("One party alone", &self.alone, "No party can take anything."),
            (
                "One party together with the server",
                &self.with_server,
                "No party adds to the server's own figures.",
            ),
        ]
    }

    /// Says which setting would bound each loss that nothing bounds yet, for which parties and assets.
    /// `user_name` names a user or a service account.
    pub fn advice(&self, user_name: &impl Fn(UserId) -> String) -> Vec<String> {
        let server = SERVER.to_owned();
        let mut unbounded = BTreeMap::<_, BTreeSet<String>>::new();
        for (needs_server, figures) in [(false, &self.alone), (true, &self.with_server)] {
            for figure in figures {
                for advice in figure.terms.iter().filter_map(|term| term.advice.as_deref()) {
                    // The second table repeats the terms that either party has alone.
                    let alone = unbounded.get(&(false, advice, figure.asset));
                    let mut parties = figure.party_names(user_name);
                    if let Some(alone) = alone.filter(|_| needs_server) {
                        parties.retain(|party| !alone.contains(party) && !alone.contains(&server));
                    }
                    let key = (needs_server, advice, figure.asset);
                    unbounded.entry(key).or_default().extend(parties);
                }
            }
        }
        let mut lines = BTreeMap::<_, Vec<String>>::new();
        for ((needs_server, advice, asset), parties) in unbounded {
            if !parties.is_empty() {
                let parties = Vec::from_iter(parties).join(" or ");
                lines.entry((needs_server, advice, parties)).or_default().push(asset.to_string());
            }
        }
        let lines = lines.into_iter().map(|((needs_server, advice, parties), assets)| {
            let helper = if needs_server { ", together with the server," } else { "" };
            format!(
                "No limit bounds what {parties}{helper} can take of {}. {advice}",
                assets.join(", ")
            )
        });
        lines.collect()
    }
}

impl ExposureFigure {
    /// Names the parties. `user_name` names a user or a service account.
    pub fn party_names(&self, user_name: &impl Fn(UserId) -> String) -> Vec<String> {
        self.parties.iter().map(|party| party.name(user_name)).collect()
    }

    /// Returns the figure as lines of a text table, with one party and one term on each line.
    pub fn cells(
        &self,
        currency: Option<&str>,
        user_name: &impl Fn(UserId) -> String,
    ) -> Vec<[String; 6]> {
        let mut parties = self.party_names(user_name);
        parties.extend(self.rubber_stamped.then(|| "  if approvers don't check".to_owned()));
        let value = self.per_day.rounded_value().zip(currency).map(|(value, currency)| {
            format!("{} {}", format_amount(value, CENTS), currency.to_uppercase())
        });
        let mut figures = Some([
            self.asset.to_string(),
            self.at_once.rounded(),
            with_commas(&self.per_day.rounded()),
            value.unwrap_or_default(),
        ]);
        let lines = (0..parties.len().max(self.terms.len())).map(|line| {
            let [asset, at_once, per_day, value] = figures.take().unwrap_or_default();
            let party = parties.get(line).cloned().unwrap_or_default();
            let term = self.terms.get(line).map_or_default(|term| term.summary(self.asset));
            [party, asset, at_once, per_day, value, term]
        });
        lines.collect()
    }
}

impl ExposedAmount {
    /// Returns the amount in whole coins or tokens, as [`round_bound`] rounds it.
    pub fn rounded(&self) -> String {
        round_bound(&self.amount_decimal)
    }

    /// Returns the value in hundredths of the report's currency, rounded up to a whole unit.
    pub fn rounded_value(&self) -> Option<Amount> {
        let units = self.value?.units();
        Some(Amount::new(units.checked_next_multiple_of(100).unwrap_or(units)))
    }
}

/// Shortens a decimal number to four significant digits, or to its whole part if that is longer. It
/// rounds up, so that an upper bound remains one. Any other text is returned as it is.
pub fn round_bound(number: &str) -> String {
    const DIGITS: usize = 4;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let places = if whole == "0" {
        DIGITS + fraction.bytes().take_while(|digit| *digit == b'0').count()
    } else {
        DIGITS.saturating_sub(whole.len())
    };
    let rounded = u8::try_from(places.min(fraction.len())).ok().and_then(|places| {
        Some(format_amount(Amount::from_json_number(number, places, Rounding::Up)?, places))
    });
    rounded.unwrap_or_else(|| number.to_owned())
}

impl ExposureTerm {
    /// Describes the term with its amount per day, such as `withdrawals: 0.5 BTC (hot-btc)`.
    pub fn summary(&self, asset: Asset) -> String {
        let mut sources = self.rules.clone();
        sources.extend((!self.is_limited).then(|| "no limit".to_owned()));
        let text = format!(
            "{}: {} {}",
            self.cause.replace('_', " "),
            with_commas(&self.per_day.rounded()),
            asset.symbol()
        );
        if sources.is_empty() { text } else { format!("{text} ({})", sources.join(", ")) }
    }
}

impl ExposureParty {
    fn name(&self, user_name: &impl Fn(UserId) -> String) -> String {
        let kind = self.kind.name().replace('_', " ");
        let Some(id) = &self.id else {
            return if self.kind == PartyKind::Server { SERVER } else { "any other party" }
                .to_owned();
        };
        let is_user = matches!(self.kind, PartyKind::User | PartyKind::ServiceAccount);
        match id.parse().ok().filter(|_| is_user) {
            Some(user) => format!("{kind} {}", user_name(user)),
            None => format!("{kind} {}", self.label.as_ref().unwrap_or(id)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_is_rounded_up() {
        for (exact, rounded) in [
            ("0", "0"),
            ("0.5", "0.5"),
            ("0.00000001", "0.00000001"),
            ("0.090000000000000001", "0.09001"),
            ("40.120000000000000001", "40.13"),
            ("99.999", "100"),
            ("2050000.000001", "2050001"),
            ("2050001", "2050001"),
            ("many", "many"),
        ] {
            assert_eq!(round_bound(exact), rounded);
        }
    }

    fn unbounded(kind: PartyKind, id: Option<&str>, asset: &str, advice: &str) -> ExposureFigure {
        let all = ExposedAmount { amount: Amount::new(1), amount_decimal: "1".into(), value: None };
        ExposureFigure {
            parties: vec![ExposureParty { kind, id: id.map(str::to_owned), label: None }],
            rubber_stamped: false,
            asset: asset.parse().unwrap(),
            balance: all.amount,
            at_once: all.clone(),
            per_day: all.clone(),
            terms: vec![ExposureTerm {
                cause: String::new(),
                at_once: all.clone(),
                per_day: all,
                rules: Vec::new(),
                is_limited: false,
                advice: Some(advice.to_owned()),
            }],
        }
    }

    #[test]
    fn advice_names_each_party_and_asset_once() {
        let signer = |asset, advice| unbounded(PartyKind::Signer, Some("hsm"), asset, advice);
        let (btc, eth) = ("bitcoin/btc", "ethereum/eth");
        let server = unbounded(PartyKind::Server, None, btc, "Limit");
        let report = ExposureReport {
            position: 1,
            currency: None,
            alone: vec![server, signer(btc, "Rotate"), signer(eth, "Rotate")],
            with_server: vec![signer(btc, "Limit"), signer(btc, "Rotate"), signer(eth, "Witness")],
            caveats: Vec::new(),
        };
        let expected = [
            "No limit bounds what the server can take of bitcoin/btc. Limit",
            "No limit bounds what signer hsm can take of bitcoin/btc, ethereum/eth. Rotate",
            "No limit bounds what signer hsm, together with the server, can take of ethereum/eth. Witness",
        ];
        assert_eq!(report.advice(&|user| user.to_string()), expected);
    }
}
