//! The list of open alerts, each with the actions that resolve it.
//!
//! An alert's actions follow from the objects that it mentions, so a new kind of alert about a
//! wallet, signer or user gets them without a change here.

use askama::Template;
use strongroom_api::{
    access::{AUTHENTICATION_JOB, Threat},
    application::views::Alert,
    components::Watchdog,
    mail::Mailer,
    op::Op,
    rest::encoded,
};
use strongroom_api_types::responses::{REJECTIONS_JOB, WEBHOOKS_JOB};
use strongroom_commands::{
    checkpoints::CHECKPOINTS_JOB, deposits::Blocks, internal_transfers::InternalTransfers,
    mempool::MempoolScanner, missing_nodes::MissingNodes, prices::Prices, reasons,
    reconciliation::Reconciliation, reserves::Epochs, screenings::Screenings,
    signers::SignerHealth, transfer::Transfers, worker::Job as _,
};
use strongroom_domain::{
    AccountId, Asset, DepositId, DiscrepancyId, FreezeId, KeyId, SignerId, State, Timestamp,
    TransferId, UserId, WalletId, governance::Role, labels::LabelTarget, max_balance_of,
    policy::format_amount, refill_sources, transfer::Transfer,
};
use uuid::Uuid;

use crate::{
    escape::{Markup, markup},
    format::{amount_text, capitalized, short_id, words},
    frame::PageContext,
    keys::rotation::active_wallet,
};

/// The most buttons beside one alert.
const MAX_ACTIONS: usize = 3;

/// The page that shows the state of a job, for its alerts that mention no object: the job's name,
/// the button's label and the page's path.
const JOB_PAGES: &[(&str, &str, &str)] = &[
    (AUTHENTICATION_JOB, "View events", "/security?category=authentication#events"),
    (Blocks::NAME, "View node", "/reconciliation#networks"),
    (CHECKPOINTS_JOB, "View witnesses", "/security#witnesses"),
    (InternalTransfers::NAME, "View policy", "/policy"),
    (Mailer::NAME, "View users", "/users"),
    (MempoolScanner::NAME, "View node", "/reconciliation#networks"),
    (MissingNodes::NAME, "View node", "/reconciliation#networks"),
    (Prices::NAME, "View assets", "/policy/assets"),
    (Reconciliation::NAME, "View reconciliation", "/reconciliation#networks"),
    (REJECTIONS_JOB, "View rejected requests", "/approvals?state=rejected"),
    (Epochs::NAME, "View proof of reserves", "/compliance/reserves"),
    (Screenings::NAME, "View screenings", "/compliance/screenings"),
    (SignerHealth::NAME, "View signers", "/security#signers"),
    (Transfers::NAME, "View withdrawals", "/withdrawals"),
    (Watchdog::NAME, "View components", "/security/components"),
    (WEBHOOKS_JOB, "View webhooks", "/developers#webhooks"),
];

// `JOB_PAGES` filters the approvals by this field.
strongroom_api_types::pin_fields! { strongroom_api_types::ProposalRow { state } }

/// The codes of the reasons that more funds in the wallet resolve.
const LOW_FUNDS: [&str; 5] = [
    reasons::gas_address_low::CODE,
    reasons::gas_funding_blocked::CODE,
    reasons::omnibus_address_lacks_gas::CODE,
    reasons::refill_source_empty::CODE,
    reasons::wallet_still_low::CODE,
];

/// The codes of the alerts about withdrawals that wait for a refill.
const NEEDS_REFILL: [&str; 4] = [
    reasons::refill_blocked::CODE,
    reasons::refill_unapproved::CODE,
    reasons::refill_unrequested::CODE,
    reasons::refill_unsigned::CODE,
];

/// A button that leads to the page or dialog where the user acts on an alert.
#[derive(PartialEq, Eq, Debug)]
struct AlertAction {
    label: &'static str,
    url: String,
    /// The operation without which the button is hidden.
    needs: Option<Op>,
}

const fn action(label: &'static str, url: String, needs: Op) -> AlertAction {
    AlertAction { label, url, needs: Some(needs) }
}

#[derive(Template)]
#[template(path = "alerts.html")]
struct AlertList<'a> {
    context: &'a PageContext,
    title: &'a str,
    alerts: Vec<Alert>,
}

/// Renders the open alerts, or nothing if there are none or the user may not read them.
pub(crate) fn alert_list(context: &PageContext, title: &str) -> Markup {
    let mut alerts = Vec::new();
    if context.may(Op::ReadAlerts) {
        alerts = context.application.alerts(&context.presenter);
    }
    markup(&AlertList { context, title, alerts })
}

/// Returns what is wrong, as a sentence. An alert's message ends with its next step, which the list
/// shows separately.
fn headline(alert: &Alert) -> String {
    capitalized(&alert.unverified.reason.message)
}

fn is_urgent(alert: &Alert) -> bool {
    alert.role == Role::SecurityOfficer
}

/// Names an alert's background job and the item that is waiting.
fn subject(context: &PageContext, alert: &Alert) -> String {
    format!("{}: {}", words(&alert.job), context.with_names(&alert.subject))
}

impl PageContext {
    /// Replaces each ID in a text with a name that the user may read, or else shortens it.
    pub(crate) fn with_names(&self, text: &str) -> String {
        let wallet_name =
            |id| self.label(LabelTarget::Wallet(id)).filter(|_| self.may(Op::ReadWallets));
        let key_name = |id| {
            let wallet = self.state(|state| {
                state.keys.get(&KeyId(id))?.existing().ok()?.wallets.iter().next().copied()
            });
            Some(format!("the key of {}", wallet_name(wallet?)?))
        };
        let halt_name = |id: FreezeId| {
            let officer = self.state(|state| Some(state.freezes.get(id)?.user))?;
            id.is_halt().then(|| format!("the halt by {}", self.user(officer)))
        };
        readable_subject(text, |id| {
            self.label(LabelTarget::Signer(SignerId(id)))
                .or_else(|| crate::policy::policy_text::name_of(self, &id.to_string()))
                .or_else(|| key_name(id))
                .or_else(|| transfer_name(self, TransferId(id)))
                .or_else(|| halt_name(FreezeId(id)))
        })
    }
}

/// Names a transfer by its amount and client, such as `0.5 BTC for Aurora Capital`.
fn transfer_name(context: &PageContext, id: TransferId) -> Option<String> {
    if !context.may(Op::ReadTransfer) || context.caller.clients.is_some() {
        return None;
    }
    let (amount, client) = context.state(|state| {
        let intent = &state.transfers.get(&id)?.request()?.intent;
        let client = state.accounts.get(&intent.account?)?.active().ok()?.client;
        Some((amount_text(&context.tokens, intent.amount, intent.asset), client))
    })?;
    Some(format!("{amount} for {}", context.label(LabelTarget::Client(client))?))
}

/// Replaces each ID with its name, or shortens it, and rounds timestamps to the minute. No ID is dropped,
/// because two alerts about one signer may differ only in a key's ID.
fn readable_subject(subject: &str, name: impl Fn(Uuid) -> Option<String>) -> String {
    let readable = |piece: &str| {
        let word = piece.trim_end_matches(SEPARATORS);
        if word.parse::<Timestamp>().is_ok() {
            return piece.replace(word, &format!("{:.16} UTC", word.replace('T', " ")));
        }
        let Ok(id) = Uuid::parse_str(word) else { return piece.to_owned() };
        piece.replace(word, &name(id).unwrap_or_else(|| format!("…{}", short_id(word))))
    };
    subject.split_inclusive(SEPARATORS).map(readable).collect()
}

/// The characters between the words of a subject.
const SEPARATORS: [char; 3] = [' ', ',', '/'];

/// Returns `You`, or the role that can resolve the alert.
fn owner(context: &PageContext, alert: &Alert) -> String {
    let is_mine = context.caller.roles.contains(&alert.role);
    if is_mine { "You".to_owned() } else { alert.role.title().to_owned() }
}

fn can_acknowledge(context: &PageContext, alert: &Alert) -> bool {
    alert.job == AUTHENTICATION_JOB && context.may(Op::AcknowledgeAlert)
}

fn actions(context: &PageContext, alert: &Alert) -> Vec<AlertAction> {
    let mut actions = Vec::new();
    if NEEDS_REFILL.contains(&alert.unverified.reason.code.as_str()) {
        actions.push(action("View liquidity", "/liquidity".to_owned(), Op::ReadLiquidity));
    }
    if alert.job == AUTHENTICATION_JOB
        && let Some(token) = alert.subject.strip_prefix(Threat::TOKEN_PREFIX)
    {
        let url = format!("/security#revoke-{}", encoded(token));
        actions.push(action("Revoke token…", url, Op::RevokeApiToken));
    }
    for id in mentioned_ids(alert) {
        actions.extend(context.state(|state| object_actions(state, alert, id)));
    }
    actions.retain(|action| action.needs.is_none_or(|op| context.may(op)));
    if actions.is_empty() || alert.job == AUTHENTICATION_JOB {
        let pages =
            JOB_PAGES.iter().filter(|(job, _, url)| *job == alert.job && context.may_open(url));
        actions.extend(pages.map(|(_, label, url)| AlertAction {
            label,
            url: (*url).to_owned(),
            needs: None,
        }));
    }
    let mut labels = Vec::new();
    actions.retain(|action| {
        !labels.contains(&action.label) && {
            labels.push(action.label);
            true
        }
    });
    actions.truncate(MAX_ACTIONS);
    actions
}

/// Returns the IDs in an alert's subject, followed by those among its reason's parameters.
fn mentioned_ids(alert: &Alert) -> Vec<Uuid> {
    let mut ids: Vec<Uuid> =
        alert.subject.split(SEPARATORS).filter_map(|word| word.parse().ok()).collect();
    // Any other text in a reason can come from an attacker, who must not choose whom the buttons name.
    let names = [
        reasons::wallet_still_low::wallet,
        reasons::signer_problem::signer,
        reasons::suspension_in_force::user,
        strongroom_api::reasons::token_used_outside_allowlist::owner,
        reasons::vote_key_not_enrolled::approver,
    ];
    ids.extend(names.iter().filter_map(|name| alert.unverified.reason.param::<Uuid>(name)));
    ids
}

/// Returns the actions on the object with this ID, most useful first.
fn object_actions(state: &State, alert: &Alert, id: Uuid) -> Vec<AlertAction> {
    if let Some(transfer) = state.transfers.get(&TransferId(id)) {
        return transfer_actions(state, alert, transfer, id);
    }
    if state.reconciliation.get(DiscrepancyId(id)).is_some() {
        let url = format!("/reconciliation#discrepancy-{id}");
        return vec![action("Investigate", url, Op::ReadDiscrepancies)];
    }
    if state.freezes.get(FreezeId(id)).is_some() {
        return vec![action("Review or lift", "/security#frozen".to_owned(), Op::ReadFreezes)];
    }
    if state.wallets.contains_key(&WalletId(id)) {
        return wallet_actions(state, alert, WalletId(id));
    }
    if let Some(signer) = state.signers.get(&SignerId(id)) {
        let view = action("View keys", "/security/keys".to_owned(), Op::ReadKeys);
        let url = format!("/security?signer={id}#quarantine");
        let quarantine =
            signer.quarantine.is_none().then(|| action("Quarantine…", url, Op::QuarantineSigner));
        return [view].into_iter().chain(quarantine).collect();
    }
    if state.keys.contains_key(&KeyId(id)) {
        return vec![action("View key", format!("/security/keys/{id}"), Op::ReadKey)];
    }
    if state.deposits.contains_key(&DepositId(id)) {
        return vec![action("Review deposit", format!("/deposits/{id}"), Op::ReadDeposits)];
    }
    if let Some(Ok(account)) = state.accounts.get(&AccountId(id)).map(|account| account.active()) {
        return vec![action(
            "View client",
            format!("/clients/{}", account.client),
            Op::ReadAccount,
        )];
    }
    user_actions(state, UserId(id))
}

fn transfer_actions(
    state: &State,
    alert: &Alert,
    transfer: &Transfer,
    id: Uuid,
) -> Vec<AlertAction> {
    let page = |fragment| format!("/withdrawals/{id}{fragment}");
    let mut actions = Vec::new();
    let reason = &alert.unverified.reason;
    if let Some(rule) = reason.param(reasons::max_fee_above_policy::rule) {
        actions.push(action("View rule", crate::transfers::stuck::rule_link(rule), Op::ReadPolicy));
    } else if reason.sufficient_max_fee().is_some() {
        actions.push(action("Raise the max fee…", page("#speed-up"), Op::ProposeRecoveryAction));
    } else if transfer.attempts().is_some() {
        actions.push(action("Speed up…", page("#speed-up"), Op::SpeedUpTransfer));
    }
    if transfer.attempts().is_some() {
        actions.push(action("Cancel…", page("#cancel"), Op::ProposeRecoveryAction));
    }
    if let Some(request) = transfer.request()
        && lacks_funds(alert)
    {
        actions.extend(top_up(state, request.intent.wallet, Some(request.intent.asset)));
    }
    actions.push(action("View", page(""), Op::ReadTransfer));
    actions
}

fn wallet_actions(state: &State, alert: &Alert, wallet: WalletId) -> Vec<AlertAction> {
    let mut actions = Vec::new();
    if lacks_funds(alert) {
        let asset = alert.unverified.reason.param(reasons::wallet_still_low::asset);
        actions.extend(top_up(state, wallet, asset));
    }
    actions.push(action("View wallet", format!("/wallets/{wallet}"), Op::ReadWallet));
    actions
}

fn lacks_funds(alert: &Alert) -> bool {
    LOW_FUNDS.contains(&alert.unverified.reason.code.as_str())
}

/// Links to the form that moves `asset`, or else the native asset, into `wallet` from the wallet
/// that has the most of it.
fn top_up(state: &State, wallet: WalletId, asset: Option<Asset>) -> Option<AlertAction> {
    let low = active_wallet(state, wallet)?;
    let asset = asset.unwrap_or(low.network.native_asset());
    let others = refill_sources(state, wallet);
    let (source, _) = others.max_by_key(|(_, other)| other.funds.free(asset))?;
    let rule = max_balance_of(state, wallet, asset).ok().flatten();
    let missing = rule.and_then(|rule| rule.keep.checked_sub(low.funds.total(asset)));
    let amount = missing.zip(state.tokens().decimals(asset));
    let amount = amount.map_or_default(|(units, decimals)| format_amount(units, decimals));
    let url = format!("/wallets/{source}/move?to={wallet}&asset={asset}&amount={amount}");
    Some(action("Move funds…", url, Op::MoveFunds))
}

fn user_actions(state: &State, user: UserId) -> Vec<AlertAction> {
    let Ok(governance) = state.governance.in_force() else { return Vec::new() };
    let is_user = governance.users.contains_key(&user);
    if governance.suspensions.get(user).is_some() {
        return vec![action("Review suspension", "/suspensions".to_owned(), Op::ReadSuspensions)];
    }
    let mut actions = Vec::new();
    if is_user || governance.service_accounts.contains_key(&user) {
        actions.push(action("Suspend…", format!("/security?user={user}#suspend"), Op::SuspendUser));
    }
    if is_user {
        actions.push(action("View user", format!("/users/{user}"), Op::ReadUsers));
    }
    actions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alerts_about_two_keys_of_one_signer_differ() {
        let signer = Uuid::from_u128(1);
        let subject = |key: u128| {
            let subject = format!("{signer} {}", Uuid::from_u128(key));
            readable_subject(&subject, |id| (id == signer).then(|| "Zurich 1".to_owned()))
        };
        assert_eq!(subject(2), "Zurich 1 …00000002");
        assert_eq!(subject(3), "Zurich 1 …00000003");
    }

    #[test]
    fn every_job_links_to_a_page_that_exists() {
        for (job, _, url) in JOB_PAGES {
            let path = url.split(['?', '#']).next().unwrap();
            assert!(crate::paths().any(|page| page == path), "{job}: {url}");
        }
    }
}
