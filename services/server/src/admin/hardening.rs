//! Checks for settings that put funds at risk even though withdrawals work.
//! `strongroom-server check` reports them as warnings.

use std::{fs, os::unix::fs::MetadataExt as _, path::Path};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use strongroom_admin::{LogDirectory, check_expiry, user_name};
use strongroom_api::{
    access::{ApiTokens, token_lifetimes},
    config::Config,
    names::{self, UserNames},
};
use strongroom_domain::{
    approval_key::ApprovalKey,
    freeze::HaltKeys,
    governance::{Role, User},
    labels::LabelTarget,
    policy::{FindingKind, lint, lint_reviewers, lint_wallets},
    reason::ReasonRenderer,
};
use strongroom_expiry::{Lifetime, service_accounts};
use strongroom_rpc::NodeConfig;
use strongroom_secrets::confidential_url;
use strongroom_terminal::wait_for;

use crate::{admin::log::server_state, expiry};

/// With a longer reconciliation interval, a theft could go unnoticed for more than a day.
const MAX_COMPARISON_INTERVAL_S: u64 = 86_400;
const MAX_POLICY_WARNINGS: usize = 5;

/// Returns the subject and result of each check. An error is a warning that includes the fix.
pub(crate) fn checks(
    config: &Config,
    directory: &LogDirectory,
) -> Vec<(&'static str, Result<String>)> {
    let names = wait_for(async { Ok(names::read(&server_state(config).await?).await?) });
    let names = names.unwrap_or_default();
    vec![
        ("reconciliation", reconciliation(config)),
        ("policy", policy(directory)),
        ("keys", keys(directory)),
        ("emergency halt", emergency_halt(directory, &names)),
        ("passphrase", passphrase(&config.passphrase_file, &config.data)),
        ("API tokens", wait_for(tokens(config, &names))),
        ("expiry", wait_for(due_for_renewal(config, directory, &names))),
        ("node connections", node_connections(&config.nodes)),
        ("alerts", alerts(config)),
        ("controls", controls(config)),
    ]
}

fn reconciliation(config: &Config) -> Result<String> {
    let settings = config.reconciliation;
    let detail = format!("wallets are reconciled every {} seconds", settings.every_s);
    ensure!(settings.every_s <= MAX_COMPARISON_INTERVAL_S, "{detail}: lower `every_s`");
    Ok(detail)
}

/// Reports missing observers and any other holes in the active policy.
fn policy(directory: &LogDirectory) -> Result<String> {
    let governance = directory.governance.in_force()?;
    let to_enroll = governance.observers_to_enroll();
    let mut findings = lint_wallets(&governance.policy, &directory.wallets_in_use);
    findings.extend(lint(&governance.policy, &governance.groups()));
    let reviewers = governance.reviewer_groups();
    findings.extend(lint_reviewers(&governance.policy, &governance.quorums, &reviewers));
    let renderer = ReasonRenderer::default()
        .with_tokens(&governance.policy.tokens)
        .with_labels(&directory.labels);
    let holes = findings.iter().filter(|finding| finding.kind == FindingKind::Hole);
    let mut warnings: Vec<_> =
        holes.map(|hole| format!("{}: {}", hole.rule, renderer.message(&hole.reason))).collect();
    if warnings.len() > MAX_POLICY_WARNINGS {
        let more = warnings.split_off(MAX_POLICY_WARNINGS).len();
        warnings.push(format!("and {more} more, which `strongroom policy lint` lists"));
    }
    let required = governance.policy.observers.values().copied().map(usize::from).max();
    if to_enroll > 0 {
        warnings.push(format!(
            "deposits wait for observers: enroll {to_enroll} more (docs/operate/observers.md)"
        ));
    } else if required == Some(governance.observers().count()) {
        warnings.push("deposits wait whenever one observer is unavailable: enroll another".into());
    }
    unless_warnings(&warnings, "every public network requires an observer")
}

fn keys(directory: &LogDirectory) -> Result<String> {
    let warning = |wallet| {
        format!(
            "the key of {} needs every holder, so one of them can strand its funds: back up each \
             share, and rotate to a key with a spare holder (docs/wallets/backup.md)",
            directory.name(LabelTarget::Wallet(wallet))
        )
    };
    let warnings: Vec<_> = directory.wallets_without_spare_holder().map(warning).collect();
    unless_warnings(&warnings, "no MPC or multisig key needs all of its holders")
}

fn emergency_halt(directory: &LogDirectory, names: &UserNames) -> Result<String> {
    let governance = directory.governance.in_force()?;
    ensure!(
        !HaltKeys::new(governance).is_empty(),
        "no one can halt the signers without this server: enroll an Ed25519 or P-256 approval key \
         for a security officer (docs/operate/incident.md)"
    );
    let can_halt = |user: &&User| {
        let is_passkey = |key: &ApprovalKey| matches!(key, ApprovalKey::WebAuthn { .. });
        user.roles.contains(&Role::SecurityOfficer) && !user.approval_keys.iter().all(is_passkey)
    };
    let officers = governance.users.values().filter(can_halt).map(|user| user_name(names, user.id));
    Ok(format!("it can be signed by {}", officers.collect::<Vec<_>>().join(", ")))
}

fn passphrase(file: &Path, data: &Path) -> Result<String> {
    // The package's script decrypts the passphrase into memory, and notes there which key it used.
    let note = fs::canonicalize(file).map(|path| path.with_file_name("protection"));
    match note.and_then(fs::read_to_string).as_deref().map(str::trim_end) {
        Ok("tpm") => return Ok("this host's TPM protects it".to_owned()),
        Ok(_) => bail!(
            "only systemd's host key protects it, so a stolen disk or snapshot reveals the server's \
             keys: add a TPM, and run `strongroom-server-passphrase` (docs/operate/hardening.md)"
        ),
        Err(_) => {}
    }
    let device = |path: &Path| {
        let metadata = fs::metadata(path).with_context(|| format!("can't read {}", path.display()));
        metadata.map(|metadata| metadata.dev())
    };
    ensure!(
        device(file)? != device(data)?,
        "{} is on the same file system as the keys that it encrypts, so a stolen disk or snapshot \
         has both: keep it in memory (tmpfs) or on another device",
        file.display()
    );
    Ok("it is on another file system than the server's keys".to_owned())
}

async fn tokens(config: &Config, names: &UserNames) -> Result<String> {
    let mut warnings = Vec::new();
    for listed in ApiTokens(server_state(config).await?).list().await? {
        let (id, grant) = (listed.token, listed.record.grant);
        if listed.record.revoked_at.is_none() && grant.bounds.expires_at.is_none() {
            warnings.push(format!(
                "{id} of {} never expires: run `strongroom-server api-token rotate {id} --out new.token`",
                user_name(names, grant.user)
            ));
        }
    }
    unless_warnings(&warnings, "each has an expiry")
}

async fn due_for_renewal(
    config: &Config,
    directory: &LogDirectory,
    names: &UserNames,
) -> Result<String> {
    let governance = directory.governance.in_force()?;
    let tokens = ApiTokens(server_state(config).await?).list().await?;
    let mut lifetimes = service_accounts(governance, |_| true);
    lifetimes.extend(token_lifetimes(&tokens, governance, expiry::BINARY));
    lifetimes
        .extend(expiry::ca_files(config).iter().filter_map(|path| Lifetime::from_ca_file(path)));
    check_expiry(lifetimes, &expiry::endpoints(config), names).await
}

fn node_connections(nodes: &[NodeConfig]) -> Result<String> {
    let unencrypted = nodes.iter().filter(|node| {
        node.all_nodes()
            .iter()
            .any(|access| confidential_url::<reqwest::Url>(&access.url).is_none())
    });
    let warning = |node: &NodeConfig| {
        format!(
            "an attacker on the network can forge the responses of the {} node: use https:// or a \
             local tunnel",
            node.network
        )
    };
    unless_warnings(&unencrypted.map(warning).collect::<Vec<_>>(), "all use TLS, or are local")
}

fn alerts(config: &Config) -> Result<String> {
    if config.mail.is_some() {
        return Ok("they are sent by e-mail".to_owned());
    }
    let mut webhooks = config.webhooks.endpoints.iter();
    if webhooks.any(|webhook| webhook.wants(strongroom_webhooks::ALERT_UPDATED)) {
        return Ok("they are sent to a webhook".to_owned());
    }
    bail!(
        "the server notifies no one of a shortfall: add [mail] or a webhook for `alert.updated`, unless \
         Prometheus pages you (docs/operate/monitoring.md)"
    )
}

fn controls(config: &Config) -> Result<String> {
    let controls = config.controls.as_ref();
    let controls = controls.context("no audit controls are checked: add [controls]")?;
    Ok(format!("those in {} are checked", controls.directory.display()))
}

/// Returns `detail`, or an error with a line for each warning.
fn unless_warnings(warnings: &[String], detail: &str) -> Result<String> {
    if warnings.is_empty() {
        return Ok(detail.to_owned());
    }
    Err(anyhow!(warnings.join("\n")))
}
