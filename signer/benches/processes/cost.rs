//! Measures wall time, and the CPU time of both the benchmark and its signer processes. CPU time
//! comes from Linux's `schedstat` files in `/proc`.

use std::fs;
use std::ops::{AddAssign, Sub};
use std::time::Instant;

/// The cost of an operation, in nanoseconds.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) wall: u64,
    /// CPU time of the signer processes.
    pub(crate) theirs: u64,
    /// CPU time of this process.
    pub(crate) own: u64,
}

impl Cost {
    /// Returns the total CPU time of all processes.
    pub(crate) const fn cpu(self) -> u64 {
        self.theirs.saturating_add(self.own)
    }
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.wall += other.wall;
        self.theirs += other.theirs;
        self.own += other.own;
    }
}

impl Sub for Cost {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            wall: self.wall.saturating_sub(other.wall),
            theirs: self.theirs.saturating_sub(other.theirs),
            own: self.own.saturating_sub(other.own),
        }
    }
}

/// Costs of the same operation, measured several times.
#[derive(Default)]
pub(crate) struct Costs(Vec<Cost>);

impl Costs {
    pub(crate) fn push(&mut self, cost: Cost) {
        self.0.push(cost);
    }

    /// Returns the median of each field, computed independently.
    pub(crate) fn median(&self) -> Cost {
        let median = |part: fn(&Cost) -> u64| {
            let mut values: Vec<u64> = self.0.iter().map(part).collect();
            values.sort_unstable();
            values[values.len() / 2]
        };
        Cost {
            wall: median(|cost| cost.wall),
            theirs: median(|cost| cost.theirs),
            own: median(|cost| cost.own),
        }
    }
}

/// Returns the CPU time of a process's live threads, in nanoseconds. `process` is a PID or `self`.
fn cpu_time(process: &str) -> u64 {
    let tasks = fs::read_dir(format!("/proc/{process}/task")).unwrap();
    let run = tasks.filter_map(|task| {
        // The thread may have exited since the directory was listed.
        let text = fs::read_to_string(task.ok()?.path().join("schedstat")).ok()?;
        text.split(' ').next()?.parse::<u64>().ok()
    });
    run.sum()
}

/// A running measurement.
pub(crate) struct Meter {
    processes: Vec<String>,
    before: (u64, u64),
    started: Instant,
}

impl Meter {
    /// Returns the CPU time used so far by `processes` and by this process.
    fn read(processes: &[String]) -> (u64, u64) {
        // The kernel updates a running thread's counter only when the thread is descheduled.
        std::thread::yield_now();
        (processes.iter().map(|id| cpu_time(id)).sum(), cpu_time("self"))
    }

    /// Starts measuring this process and the processes with the given PIDs.
    pub(crate) fn start(processes: &[u32]) -> Self {
        let processes: Vec<_> = processes.iter().map(ToString::to_string).collect();
        let before = Self::read(&processes);
        Self { processes, before, started: Instant::now() }
    }

    pub(crate) fn stop(self) -> Cost {
        let wall = u64::try_from(self.started.elapsed().as_nanos()).unwrap();
        let (theirs, own) = Self::read(&self.processes);
        let (before, own_before) = self.before;
        Cost { wall, theirs: theirs.saturating_sub(before), own: own.saturating_sub(own_before) }
    }
}

/// Runs a closure and returns what it cost this process and `processes`.
pub(crate) fn cost<T>(processes: &[u32], run: impl FnOnce() -> T) -> (Cost, T) {
    let meter = Meter::start(processes);
    let result = run();
    (meter.stop(), result)
}

/// Formats nanoseconds as milliseconds.
pub(crate) fn ms(nanoseconds: u64) -> String {
    let ms = nanoseconds as f64 / 1e6;
    if ms < 10.0 { format!("{ms:.2} ms") } else { format!("{ms:.0} ms") }
}

/// Formats the ratio `ours / theirs`, such as `1.25 x`.
pub(crate) fn times(ours: u64, theirs: u64) -> String {
    format!("{:.2} x", ours as f64 / theirs.max(1) as f64)
}
