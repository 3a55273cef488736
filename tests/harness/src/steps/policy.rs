//! Policy changes, each proposed and approved by the quorum.

use serde_json::{Value, json};
use strongroom_api_types::PolicyRow;
use strongroom_domain::policy::{
    Approvals, GasStation, Label, MaxBalance, MaxFee, PolicyRule, Requirement, RuleEffect, Scope,
};
use strongroom_domain::{Amount, Asset, Token, TokenId};
use strongroom_sandbox::deployment::{Staff, parse};
use strongroom_sandbox::journey::{CustodyAccount, amounts};

use super::governance::GovernanceSteps as _;

/// Reads and changes the policy.
pub trait PolicySteps {
    /// Returns the policy in force as JSON, for the caller to edit and pass to [`Self::enact`].
    fn policy(&self) -> Value;

    /// Like [`Staff::enact_policy`], for a policy in JSON.
    fn enact(&self, policy: Value);

    /// Admits a token with 6 decimals, or an NFT collection. `id` has a form such as `erc20:0x…`.
    /// Each withdrawal of it needs two approvals.
    fn admit(&self, token: Asset, id: &str);

    /// Like [`Self::admit`], with this many decimals. A collection always has none.
    fn admit_with_decimals(&self, token: Asset, id: &str, token_decimals: u8);

    /// Makes this account the network's gas station, which pays the fees of internal transfers.
    fn set_gas_station(&self, payer: &CustodyAccount);

    /// Adds a max balance rule: `hot` sends any excess over `max` to `colder`, which refills it up
    /// to `keep` once it falls below `low`.
    fn set_max_balance(
        &self,
        hot: &CustodyAccount,
        colder: &CustodyAccount,
        max_keep_low: [u128; 3],
    );

    /// Requires the compliance server to load this sanctions list. Withdrawals to addresses on it
    /// are then refused.
    fn require_sanctions_list(&self, list: &str);
}

impl PolicySteps for Staff {
    fn policy(&self) -> Value {
        self.initiator().get("/policy").ok()["policy"].take()
    }

    fn enact(&self, mut policy: Value) {
        let version = policy["version"].as_u64().expect("a version") + 1;
        policy["version"] = json!(version);
        self.propose_and_approve(&json!({"policy_change": policy}));
        self.initiator().wait_for("/policy", |row: &PolicyRow| u64::from(row.version) == version);
    }

    fn admit(&self, token: Asset, id: &str) {
        self.admit_with_decimals(token, id, 6);
    }

    fn admit_with_decimals(&self, token: Asset, id: &str, token_decimals: u8) {
        let mut policy = self.current_policy();
        let id: TokenId = id.parse().expect("an id");
        let (decimals, min_sweep) =
            if id.is_collection() { (0, 1) } else { (token_decimals, 1_000) };
        let min_sweep = Amount::new(min_sweep);
        policy.tokens.0.insert(token, Token { id, decimals, min_sweep, closed: false });
        let label = |text: String| Label::try_from(text).expect("a label");
        let mut add = |name: &str, effect| {
            let id = label(format!("{name}-{}", token.symbol().to_lowercase()));
            let scope = Scope { assets: [token].into(), ..Scope::default() };
            policy.rules.push(PolicyRule { id, scope, effect });
        };
        let require = vec![Requirement { approvals: 2, group: label("approvers".to_owned()) }];
        add("asked", Approvals { require }.into());
        let (_, _, max) = amounts(token.network());
        let asset = token.network().native_asset();
        add("fee", MaxFee { asset, max: Amount::new(max) }.into());
        self.enact_policy(policy);
    }

    fn set_gas_station(&self, payer: &CustodyAccount) {
        let mut policy = self.current_policy();
        let (_, _, max_fee) = amounts(payer.network);
        let per_day = Amount::new(max_fee.checked_mul(100).expect("a sum"));
        let account = payer.account.parse().expect("an id");
        let gas_station =
            GasStation { account, max_fee: Amount::new(max_fee), per_day, node: None };
        policy.gas_station.insert(payer.network, gas_station);
        self.enact_policy(policy);
    }

    fn set_max_balance(
        &self,
        hot: &CustodyAccount,
        colder: &CustodyAccount,
        [max, keep, low]: [u128; 3],
    ) {
        let mut policy = self.current_policy();
        let [max, keep, low] = [max, keep, low].map(Amount::new);
        let colder = colder.wallet.parse().expect("an id");
        let asset = hot.network.native_asset();
        let effect = RuleEffect::from(MaxBalance { asset, max, keep, low, colder });
        let wallets = [hot.wallet.parse().expect("an id")].into();
        let id = Label::try_from("max_balance".to_owned()).expect("a label");
        policy.rules.push(PolicyRule { id, scope: Scope { wallets, ..Scope::default() }, effect });
        self.enact_policy(policy);
    }

    fn require_sanctions_list(&self, list: &str) {
        let rules = parse(&json!({
            "lists": { "need": [list], "max_age_s": 172_800, "names_at": 92 },
            "keep_years": { "identity": 5, "travel_rule": 5, "contact": 0, "reserves": 0 },
        }));
        self.change_policy(|policy| policy.compliance = Some(rules));
    }
}
