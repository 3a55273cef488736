//! Metrics for Prometheus. Callers can't choose labels, so their number is limited.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use strongroom_commands::signers::SignerFigures;
use strongroom_domain::{Amount, SignerId, charter::Role, proposal::Proposal};
use strongroom_node_clients::Liquidity;

use super::{Application, Operation, operation::get, views};

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("read-failures", "/api/v1/failures", |application, _| async move {
            Ok(application.failures())
        })
        .says("Returns refused commands and requests.", "")
        .roles(&[Role::Officer, Role::Auditor, Role::Administrator])
        .pages(&["/security/sign-ins"])
        .answers(200, "What callers tried without success."),
    ]
}

/// The name of a figure about our own node, and how to read it.
type Gauge = (&'static str, fn(&Liquidity) -> Amount);

/// Counters since the server's start.
#[derive(Default)]
pub struct Metrics {
    done: AtomicU64,
    /// By rule, or by kind of failure.
    not_done: Mutex<BTreeMap<&'static str, u64>>,
    /// By status.
    answers: Mutex<BTreeMap<u16, u64>>,
}

impl Metrics {
    /// `not_done` is the rule, or the kind of failure.
    pub fn command(&self, not_done: Option<&'static str>) {
        match not_done {
            None => {
                self.done.fetch_add(1, Ordering::Relaxed);
            }
            Some(why) => count(&self.not_done, why),
        }
    }

    pub fn answer(&self, status: u16) {
        count(&self.answers, status);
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
    /// Returns what callers tried without success.
    pub fn failures(&self) -> views::Failures {
        let commands = counted(&self.metrics().not_done).into_iter();
        let answers = counted(&self.metrics().answers).into_iter();
        let refused = answers.filter(|(status, _)| (400..500).contains(status));
        views::Failures {
            commands: commands
                .map(|(rule, count)| views::FailedCommands { rule: rule.to_owned(), count })
                .collect(),
            requests: refused
                .map(|(status, count)| views::RefusedRequests { status, count })
                .collect(),
        }
    }

    /// In Prometheus's text format 0.0.4.
    pub fn metrics_text(&self) -> String {
        let bus = self.bus();
        // `opened_at` also has proposals that are approved, until they are carried out.
        let (open, approved) = bus.read(|state| {
            let proposals = state.opened_at.keys().filter_map(|id| state.proposals.get(id));
            let open = proposals.filter(|proposal| matches!(proposal, Proposal::Open(_))).count();
            (open, state.opened_at.len().saturating_sub(open))
        });
        let log = bus.log().head().position.get();
        let reached = self.0.parts.projections.head().position;
        let done = self.metrics().done.load(Ordering::Relaxed);
        let mut text = self.checkpoint_metrics();
        text.push_str("# TYPE strongroom_active gauge\nstrongroom_active 1\n");
        // Writing to a String doesn't fail, so the results are ignored.
        let _ = write!(
            text,
            "# TYPE strongroom_log_position gauge\nstrongroom_log_position {log}\n\
             # TYPE strongroom_read_model_position gauge\nstrongroom_read_model_position {reached}\n\
             # TYPE strongroom_proposals_open gauge\nstrongroom_proposals_open {open}\n\
             # TYPE strongroom_proposals_approved gauge\nstrongroom_proposals_approved {approved}\n\
             # TYPE strongroom_commands_done_total counter\nstrongroom_commands_done_total {done}\n"
        );
        let signers = &self.0.parts.signers;
        let connected_signers = signers.connected_signers().len();
        let disconnected_signers = signers.disconnected_signers().len();
        let unusable_keys = signers.unusable_keys().len();
        let _ = write!(
            text,
            "# TYPE strongroom_signers_reached gauge\nstrongroom_signers_reached {connected_signers}\n\
             # TYPE strongroom_signers_away gauge\nstrongroom_signers_away {disconnected_signers}\n\
             # TYPE strongroom_signer_keys_unusable gauge\nstrongroom_signer_keys_unusable {unusable_keys}\n"
        );
        text.push_str("# TYPE strongroom_chain_height gauge\n");
        let nodes = &self.0.parts.nodes;
        for network in nodes.networks() {
            if let Some(tip) = nodes.last_tip(network) {
                let height = tip.height;
                let _ = writeln!(text, "strongroom_chain_height{{network=\"{network}\"}} {height}");
            }
        }
        let (overdue, missing) = self.backup_counts();
        let _ = write!(
            text,
            "# TYPE strongroom_recovery_drills_overdue gauge\n\
             strongroom_recovery_drills_overdue {overdue}\n\
             # TYPE strongroom_shares_without_backup gauge\n\
             strongroom_shares_without_backup {missing}\n\
             # TYPE strongroom_commands_not_done_total counter\n"
        );
        for (why, count) in counted(&self.metrics().not_done) {
            let _ = writeln!(text, "strongroom_commands_not_done_total{{why=\"{why}\"}} {count}");
        }
        text.push_str("# TYPE strongroom_http_answers_total counter\n");
        for (status, count) in counted(&self.metrics().answers) {
            let _ = writeln!(text, "strongroom_http_answers_total{{status=\"{status}\"}} {count}");
        }
        text.push_str(&self.own_node_metrics());
        text.push_str(&self.signer_metrics());
        text.push_str(&self.safety_metrics());
        text.push_str(&self.job_metrics());
        text
    }

    /// In base units, as of the last comparison with the log.
    fn own_node_metrics(&self) -> String {
        let networks = self.0.parts.nodes.networks().into_iter();
        let own = networks.filter_map(|network| {
            let (_, liquidity) = self.last_liquidity(network)?;
            Some((network, liquidity))
        });
        let own: Vec<_> = own.collect();
        let gauges: [Gauge; 3] = [
            ("balance", |liquidity| liquidity.total),
            ("can_send", |liquidity| liquidity.can_send),
            ("can_receive", |liquidity| liquidity.can_receive),
        ];
        let mut text = String::new();
        for (name, value) in gauges {
            let _ = writeln!(text, "# TYPE strongroom_own_node_{name} gauge");
            for (network, liquidity) in &own {
                let value = value(liquidity);
                let _ =
                    writeln!(text, "strongroom_own_node_{name}{{network=\"{network}\"}} {value}");
            }
        }
        text
    }

    /// Returns what the connected signers say about their machines.
    pub fn signer_figures(&self) -> BTreeMap<SignerId, SignerFigures> {
        self.0.parts.signers.figures()
    }

    /// The figures of each configured signer. One that isn't connected has only the first.
    fn signer_metrics(&self) -> String {
        let signers = &self.0.parts.signers;
        let positions = signers.positions();
        let mut configured: BTreeSet<_> = signers.disconnected_signers().into_keys().collect();
        configured.extend(positions.keys());
        let figures = signers.figures();
        let head = self.bus().log().head().position.get();
        let mut connected = "# TYPE strongroom_signer_connected gauge\n".to_owned();
        let mut behind = "# TYPE strongroom_signer_entries_behind gauge\n".to_owned();
        let mut info = "# TYPE strongroom_signer_info gauge\n".to_owned();
        let mut disk = "# TYPE strongroom_signer_disk_free_bytes gauge\n".to_owned();
        for signer in configured {
            let name = self.signer_label(signer).unwrap_or_else(|| signer.to_string());
            let label = format!("signer=\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""));
            let is_connected = u8::from(positions.contains_key(&signer));
            let _ = writeln!(connected, "strongroom_signer_connected{{{label}}} {is_connected}");
            if let Some(position) = positions.get(&signer) {
                let count = head.saturating_sub(*position);
                let _ = writeln!(behind, "strongroom_signer_entries_behind{{{label}}} {count}");
            }
            let Some(SignerFigures { version, free_bytes }) = figures.get(&signer) else {
                continue;
            };
            let _ = writeln!(info, "strongroom_signer_info{{{label},version=\"{version}\"}} 1");
            if let Some(bytes) = free_bytes {
                let _ = writeln!(disk, "strongroom_signer_disk_free_bytes{{{label}}} {bytes}");
            }
        }
        [connected, behind, info, disk].concat()
    }

    /// The interruptions of withdrawals, and the age of the last backup, which is infinite if there is none.
    fn safety_metrics(&self) -> String {
        let interruptions = self.interruptions();
        let everything =
            interruptions.iter().filter(|interruption| interruption.everything).count();
        let some = interruptions.len().saturating_sub(everything);
        let backed_up_at = fs::metadata(&self.0.parts.last_backup).and_then(|file| file.modified());
        let age = backed_up_at.map_or_else(
            |_missing| "+Inf".to_owned(),
            |time| time.elapsed().unwrap_or_default().as_secs().to_string(),
        );
        format!(
            "# TYPE strongroom_interruptions gauge\n\
             strongroom_interruptions{{covers=\"everything\"}} {everything}\n\
             strongroom_interruptions{{covers=\"some\"}} {some}\n\
             # TYPE strongroom_backup_age_seconds gauge\nstrongroom_backup_age_seconds {age}\n"
        )
    }

    /// Steps, waiting items and open alarms, by job. The label is `task`, because Prometheus sets `job` itself.
    fn job_metrics(&self) -> String {
        let mut text = "# TYPE strongroom_job_steps_total counter\n".to_owned();
        let steps = self.worker().steps();
        for ((job, result), count) in &steps {
            let _ = writeln!(
                text,
                "strongroom_job_steps_total{{task=\"{job}\",result=\"{result}\"}} {count}"
            );
        }
        let waiting = self.worker().all_waiting().into_keys();
        let alarms = self.0.parts.alarms.list();
        for (name, jobs) in [
            ("strongroom_job_items_waiting", waiting.map(|(job, _)| job).collect::<Vec<&str>>()),
            ("strongroom_alarms_open", alarms.iter().map(|alarm| alarm.job.as_str()).collect()),
        ] {
            // Zeros are written too, so that a missing line always means that the server doesn't answer.
            let mut by_job: BTreeMap<&str, usize> =
                steps.keys().map(|(job, _)| (*job, 0)).collect();
            for job in jobs {
                let count = by_job.entry(job).or_default();
                *count = count.saturating_add(1);
            }
            let _ = writeln!(text, "# TYPE {name} gauge");
            for (job, count) in by_job {
                let _ = writeln!(text, "{name}{{task=\"{job}\"}} {count}");
            }
        }
        text
    }
}
