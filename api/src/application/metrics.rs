//! Prometheus metrics. Callers can't choose label values, so their cardinality is bounded.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{Display, Write as _},
    fs,
    path::Path,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use strongroom_api_types::responses::{Component, ComponentState, MirrorState};
use strongroom_commands::energy::EnergyHook;
use strongroom_commands::{
    ChainNodes,
    signers::{SignerStats, Signers},
};
use strongroom_domain::{Amount, Network, SignerId, governance::Role, proposal::Proposal};
use strongroom_expiry::Lifetime;
use strongroom_rpc::Liquidity;
use strongroom_service::clock;

use super::{Application, Host, MirrorLink, OnMirror, Operation, operation::get, views};
use crate::op::{Audience, Op};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadFailures,
            "/api/v1/failures",
            Audience::Admin,
            OnMirror::NotServed,
            |application, _| async move { Ok(application.failures()) },
        )
        .describe("Returns the counts of failed commands and refused requests.", "")
        .roles(&[Role::SecurityOfficer, Role::Auditor, Role::Administrator]),
    ]
}

/// Counters since the server's start.
#[derive(Default)]
pub struct Metrics {
    done: AtomicU64,
    /// Failed commands, by error code or kind of failure.
    not_done: Mutex<BTreeMap<&'static str, u64>>,
    /// Responses, by HTTP status.
    responses: Mutex<BTreeMap<u16, u64>>,
}

impl Metrics {
    /// Counts a command. `not_done` is its error code or kind of failure, or `None` if it
    /// succeeded.
    pub fn command(&self, not_done: Option<&'static str>) {
        match not_done {
            None => _ = self.done.fetch_add(1, Ordering::Relaxed),
            Some(why) => count(&self.not_done, why),
        }
    }

    /// Counts a response under its HTTP status.
    pub fn count_response(&self, status: u16) {
        count(&self.responses, status);
    }
}

fn count<K: Ord>(counters: &Mutex<BTreeMap<K, u64>>, key: K) {
    let mut counters = counters.lock().unwrap_or_else(PoisonError::into_inner);
    let counter = counters.entry(key).or_default();
    *counter = counter.saturating_add(1);
}

fn counted<K: Copy>(counters: &Mutex<BTreeMap<K, u64>>) -> Vec<(K, u64)> {
    let counters = counters.lock().unwrap_or_else(PoisonError::into_inner);
    counters.iter().map(|(key, count)| (*key, *count)).collect()
}

impl Application {
    /// Returns the counts of failed commands and 4xx responses since the server started.
    pub fn failures(&self) -> views::Failures {
        let commands = counted(&self.metrics().not_done).into_iter();
        let responses = counted(&self.metrics().responses).into_iter();
        let refused = responses.filter(|(status, _)| (400..500).contains(status));
        let commands =
            commands.map(|(code, count)| views::FailedCommands { code: code.to_owned(), count });
        let requests = refused.map(|(status, count)| views::RefusedRequests { status, count });
        views::Failures { commands: commands.collect(), requests: requests.collect() }
    }

    /// Returns the statistics that the connected signers report about their hosts.
    pub fn signer_figures(&self) -> BTreeMap<SignerId, SignerStats> {
        self.custody().map_or_default(|custody| custody.signers.stats())
    }

    /// Renders all metrics in the Prometheus text format 0.0.4.
    pub fn metrics_text(&self) -> String {
        let mut text = MetricsText::default();
        self.log_metrics(&mut text);
        self.request_metrics(&mut text);
        match &self.0.parts.host {
            Host::Custody(custody) => {
                text.single("strongroom_active", "1 on the active server, 0 on a standby.", 1);
                let health = custody.checkpoints.health();
                text.single(
                    "strongroom_checkpoint_rounds_total",
                    "Checkpoint rounds that gathered enough cosignatures.",
                    health.succeeded,
                );
                text.single(
                    "strongroom_checkpoint_rounds_failed_total",
                    "Checkpoint rounds that failed.",
                    health.failed,
                );
                self.node_metrics(&custody.nodes, &mut text);
                self.signer_metrics(&custody.signers, &mut text);
                component_metrics(&custody.components.list(&self.0.parts.expiries), &mut text);
                self.safety_metrics(&custody.last_backup, &mut text);
            }
            Host::Mirror(link) => mirror_metrics(link, &mut text),
        }
        self.expiry_metrics(&mut text);
        self.job_metrics(&mut text);
        text.0
    }

    fn log_metrics(&self, text: &mut MetricsText) {
        text.single(
            "strongroom_log_position",
            "The position of the latest log entry.",
            self.bus().log().head().position.get(),
        );
        text.single(
            "strongroom_read_model_position",
            "The position of the latest log entry in the projections.",
            self.0.parts.projections.head().position,
        );
        let published = self.checkpoint().ok();
        let (size, age_s, cosignatures) = published.map_or((0, 0, 0), |checkpoint| {
            let age = checkpoint.since.elapsed().unwrap_or_default();
            (checkpoint.head.size, age.as_secs(), checkpoint.cosigners.len())
        });
        text.single(
            "strongroom_checkpoint_size",
            "Log entries that the latest checkpoint covers.",
            size,
        );
        text.single(
            "strongroom_checkpoint_age_seconds",
            "The age of the latest checkpoint.",
            age_s,
        );
        text.single(
            "strongroom_checkpoint_cosignatures",
            "Witnesses that cosigned the latest checkpoint.",
            cosignatures,
        );
    }

    fn request_metrics(&self, text: &mut MetricsText) {
        // `opened_at` also includes approved proposals, until they are executed.
        self.bus().read(|state| {
            let proposals = state.opened_at.keys().filter_map(|id| state.proposals.get(id));
            let open = proposals.filter(|proposal| matches!(proposal, Proposal::Open(_))).count();
            text.single(
                "strongroom_proposals_open",
                "Approval requests that are open for votes.",
                open,
            );
            text.single(
                "strongroom_proposals_approved",
                "Approval requests that are approved but not yet executed.",
                state.opened_at.len().saturating_sub(open),
            );
        });
        let Metrics { done, not_done, responses } = self.metrics();
        text.single(
            "strongroom_commands_done_total",
            "Commands from API callers that succeeded.",
            done.load(Ordering::Relaxed),
        );
        text.by_label(
            "strongroom_commands_not_done_total",
            "Commands from API callers that failed, by error code or kind of failure.",
            "reason",
            counted(not_done),
        );
        text.by_label(
            "strongroom_http_responses_total",
            "HTTP responses, by status.",
            "status",
            counted(responses),
        );
    }

    /// Writes the node metrics. The balances of our own nodes are in base units, as of the last
    /// reconciliation.
    fn node_metrics(&self, nodes: &ChainNodes, text: &mut MetricsText) {
        let mut by_network = |name, help, read: &dyn Fn(Network) -> Option<u64>| {
            let value = |network| Some((network, read(network)?));
            text.by_label(name, help, "network", nodes.networks().into_iter().filter_map(value));
        };
        by_network(
            "strongroom_chain_height",
            "The height of the node's latest block.",
            &|network| Some(nodes.last_tip(network)?.height),
        );
        by_network("strongroom_chain_stalled", "1 if the chain tip has stalled.", &|network| {
            Some(nodes.pool(network)?.stalled_for().is_some().into())
        });
        by_network(
            "strongroom_scan_blocks_behind",
            "Blocks that the deposit scan has yet to read.",
            &|network| Some(nodes.scan_status(network)?.blocks_behind),
        );
        by_network(
            "strongroom_node_failovers_total",
            "Switches between a network's nodes.",
            &|network| Some(nodes.pool(network)?.failovers()),
        );
        by_network(
            "strongroom_energy_fallbacks_total",
            "Token transfers that burned TRX because the energy hook didn't deliver.",
            &|network| Some(nodes.energy_hooks.get(&network).map_or(0, EnergyHook::fallbacks)),
        );
        let mut own_nodes = |name, help, read: fn(&Liquidity) -> Amount| {
            let value = |network| Some((network, read(&self.last_liquidity(network)?.1)));
            text.by_label(name, help, "network", nodes.networks().into_iter().filter_map(value));
        };
        own_nodes(
            "strongroom_own_node_balance",
            "The payment channel node's balance, in satoshis.",
            |liquidity| liquidity.total,
        );
        own_nodes(
            "strongroom_own_node_can_send",
            "The payment channel node's outbound liquidity, in satoshis.",
            |liquidity| liquidity.can_send,
        );
        own_nodes(
            "strongroom_own_node_can_receive",
            "The payment channel node's inbound liquidity, in satoshis.",
            |liquidity| liquidity.can_receive,
        );
    }

    fn signer_metrics(&self, signers: &Signers, text: &mut MetricsText) {
        let away = signers.disconnected_signers();
        text.single(
            "strongroom_signers_reached",
            "Signers that are connected.",
            signers.connected_signers().len(),
        );
        text.single("strongroom_signers_away", "Online signers that are disconnected.", away.len());
        text.single(
            "strongroom_signer_keys_unusable",
            "Keys that a signer can't use.",
            signers.unusable_keys().len(),
        );
        let name =
            |signer: &SignerId| self.signer_label(*signer).unwrap_or_else(|| signer.to_string());
        let positions = signers.positions();
        let configured: BTreeSet<_> = away.keys().chain(positions.keys()).collect();
        let connected = |signer| (name(signer), u8::from(positions.contains_key(signer)));
        text.by_label(
            "strongroom_signer_connected",
            "1 if an online signer is connected.",
            "signer",
            configured.into_iter().map(connected),
        );
        let head = self.bus().log().head().position.get();
        let behind = positions.iter().map(|(signer, at)| (name(signer), head.saturating_sub(*at)));
        text.by_label(
            "strongroom_signer_entries_behind",
            "Log entries that the signer has yet to verify.",
            "signer",
            behind,
        );
        let stats = signers.stats();
        let versions = stats.iter().map(|(signer, SignerStats { version, .. })| {
            (format!("{{{},{}}}", label("signer", name(signer)), label("version", version)), 1)
        });
        text.family(
            "strongroom_signer_info",
            "The version that the signer reports (unverified).",
            versions,
        );
        let free = stats.iter().filter_map(|(signer, own)| Some((name(signer), own.free_bytes?)));
        text.by_label(
            "strongroom_signer_disk_free_bytes",
            "The free disk space that the signer reports (unverified).",
            "signer",
            free,
        );
    }

    /// Writes the metrics for interruptions and backups. The age of the last backup is infinite if
    /// there is none.
    fn safety_metrics(&self, last_backup: &Path, text: &mut MetricsText) {
        let (everything, some): (Vec<_>, Vec<_>) = self
            .current_interruptions()
            .into_iter()
            .partition(|interruption| interruption.everything);
        let counts = [("everything", everything.len()), ("some", some.len())];
        text.by_label(
            "strongroom_interruptions",
            "Conditions that stop all or some withdrawals, including freezes.",
            "covers",
            counts,
        );
        let (overdue, missing) = self.backup_counts();
        text.single(
            "strongroom_recovery_drills_overdue",
            "Key share backups whose recovery drill is overdue.",
            overdue,
        );
        text.single("strongroom_shares_without_backup", "Key shares that have no backup.", missing);
        let is_exposed = self.bus().read(|state| {
            state.governance.in_force().is_ok_and(|governance| {
                governance.is_approval_origin(&self.0.parts.origin)
                    && governance.policy.admits_real_funds()
            })
        });
        text.single(
            "strongroom_approvals_exposed",
            "1 if approvers can vote on this server's own pages although funds may be real.",
            u8::from(is_exposed),
        );
        let backed_up_at = fs::metadata(last_backup).and_then(|file| file.modified());
        let age = backed_up_at.map(|at| at.elapsed().unwrap_or_default().as_secs().to_string());
        text.single(
            "strongroom_backup_age_seconds",
            "Time since this server's last backup. Infinite if there is none.",
            age.as_deref().unwrap_or("+Inf"),
        );
    }

    /// Writes when each watched thing expires, and whether it is due for renewal.
    fn expiry_metrics(&self, text: &mut MetricsText) {
        let (lifetimes, now) = (self.0.parts.expiries.list(), self.worker().now());
        let labels = |Lifetime { subject, .. }: &Lifetime| {
            format!("{{{},{}}}", label("kind", subject.kind()), label("id", subject.id()))
        };
        text.family(
            "strongroom_expiry_timestamp_seconds",
            "When a service account, API token, certificate or price expires, in Unix time.",
            lifetimes.iter().map(|one| (labels(one), one.ends_at.micros() / 1_000_000)),
        );
        text.family(
            "strongroom_expiry_due",
            "1 if a service account, API token, certificate or price is due for renewal.",
            lifetimes.iter().map(|one| (labels(one), u8::from(one.warning(now).is_some()))),
        );
    }

    /// Writes the steps, waiting items and open alerts of each job. The label is `task`, because
    /// Prometheus reserves `job`.
    fn job_metrics(&self, text: &mut MetricsText) {
        let steps = self.worker().steps();
        let counts = steps.iter().map(|((job, result), count)| {
            (format!("{{{},{}}}", label("task", job), label("result", result)), count)
        });
        text.family(
            "strongroom_job_steps_total",
            "Steps that a background job has run, by result.",
            counts,
        );
        let mut by_job = |name, help, jobs: Vec<&str>| {
            // Zeros are written too, so that a missing line always means that the server doesn't
            // respond.
            let mut counts: BTreeMap<_, usize> = steps.keys().map(|(job, _)| (*job, 0)).collect();
            for job in jobs {
                *counts.entry(job).or_default() += 1;
            }
            text.by_label(name, help, "task", counts);
        };
        let waiting = self.worker().all_waiting().into_keys();
        by_job(
            "strongroom_job_items_waiting",
            "Items that a background job is waiting on.",
            waiting.map(|(job, _)| job).collect(),
        );
        let alerts = self.0.parts.alerts.list();
        by_job(
            "strongroom_alerts_open",
            "Open alerts, by background job.",
            alerts.iter().map(|alert| alert.job.as_str()).collect(),
        );
    }
}

/// Writes the state of each component. A line is missing if the component has no such value.
fn component_metrics(components: &[Component], text: &mut MetricsText) {
    let labels =
        |it: &Component| format!("{},{}", label("kind", it.kind.name()), label("name", &it.name));
    let info = components.iter().map(|it| {
        let version = label("version", it.version.as_deref().unwrap_or_default());
        (format!("{{{},{},{version}}}", labels(it), label("state", it.state.name())), 1)
    });
    text.family("strongroom_component_info", "A component's state and reported version.", info);
    let mut by_component = |name, help, read: &dyn Fn(&Component) -> Option<u64>| {
        let line = |it| Some((format!("{{{}}}", labels(it)), read(it)?));
        text.family(name, help, components.iter().filter_map(line));
    };
    by_component("strongroom_component_down", "1 if an expected component is silent.", &|it| {
        Some(u64::from(it.state == ComponentState::Down))
    });
    by_component(
        "strongroom_component_lag",
        "Log entries that a component lacks, or blocks by which a node trails the best one.",
        &|it| it.lag,
    );
    by_component(
        "strongroom_component_last_contact_timestamp_seconds",
        "When a component was last in contact, in Unix time.",
        &|it| Some(it.last_contact_at?.micros() / 1_000_000),
    );
    by_component(
        "strongroom_component_expiry_timestamp_seconds",
        "When the first of a component's credentials expires, in Unix time.",
        &|it| Some(it.expires_at?.micros() / 1_000_000),
    );
}

/// Writes how current a mirror is. The staleness is infinite until it has a checkpoint.
fn mirror_metrics(link: &MirrorLink, text: &mut MetricsText) {
    let as_of = link.status.borrow().as_of;
    let age_s = as_of.map(|at| clock::now().micros().saturating_sub(at.micros()) / 1_000_000);
    let age_s = age_s.map(|seconds| seconds.to_string());
    text.single(
        "strongroom_mirror_staleness_seconds",
        "Time since the mirror was last known to be current.",
        age_s.as_deref().unwrap_or("+Inf"),
    );
    let state = link.state();
    text.single(
        "strongroom_mirror_stale",
        "1 if the mirror refuses requests because it can't prove that it is current.",
        u8::from(state == MirrorState::Stale),
    );
    text.single(
        "strongroom_mirror_halted",
        "1 if the mirror has seen two histories of the log, or an invalid entry.",
        u8::from(state == MirrorState::Halted),
    );
}

/// Metrics in Prometheus's text format. Those whose names end in `_total` are counters, and all
/// others gauges.
#[derive(Default)]
struct MetricsText(String);

impl MetricsText {
    fn single(&mut self, name: &str, help: &str, value: impl Display) {
        self.family(name, help, [(String::new(), value)]);
    }

    /// Writes a line for each value of one label.
    fn by_label<K: Display, V: Display>(
        &mut self,
        name: &str,
        help: &str,
        key: &str,
        values: impl IntoIterator<Item = (K, V)>,
    ) {
        let line = |(text, value)| (format!("{{{}}}", label(key, text)), value);
        self.family(name, help, values.into_iter().map(line));
    }

    /// Writes a metric family. Each line consists of its labels, in braces, and its value.
    fn family<V: Display>(
        &mut self,
        name: &str,
        help: &str,
        lines: impl IntoIterator<Item = (String, V)>,
    ) {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        // Writing to a String doesn't fail, so the results are ignored.
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
        for (labels, value) in lines {
            let _ = writeln!(self.0, "{name}{labels} {value}");
        }
    }
}

fn label(key: &str, text: impl Display) -> String {
    format!("{key}=\"{}\"", text.to_string().replace('\\', "\\\\").replace('"', "\\\""))
}
