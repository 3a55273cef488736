//! Simulated hosts, between which a test can partition the network. Each is a network namespace,
//! and the test's own namespace routes between them and drops packets with nftables.
//!
//! Processes keep their loopback addresses: NAT sends a connection to the host that owns its port.
//! The test itself, with its clients and chain nodes, can always reach every host.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use strongroom_sandbox::deployment::{Binaries, run};
use strongroom_sandbox::regtest::process::{Process, killed_with_parent, set_launcher, wrap};

/// Marks the isolated copy of a test, and names a file with the original's network namespace. The
/// copy deletes the file if it passes.
const OUTER_NETWORK: &str = "STRONGROOM_OUTER_NETWORK";

/// Sets up the test's namespace as the router. `owners` maps ports to hosts, and `cuts` lists the
/// pairs of hosts whose packets vanish without an error.
const ROUTER: &str = "
echo 1 > /proc/sys/net/ipv4/ip_forward
nft 'table ip hosts {
  map owners { type inet_service : ipv4_addr; }
  set cuts { type ipv4_addr . ipv4_addr; }
  chain send { type nat hook output priority -100; dnat to tcp dport map @owners; }
  chain relay { type nat hook prerouting priority -101; dnat to tcp dport map @owners; }
  chain partition { type filter hook forward priority 0; ip saddr . ip daddr @cuts drop; }
}'";

/// Lets connections between loopback addresses leave and enter a namespace. Both ends see
/// 127.0.0.1, the only peer that PostgreSQL and the chain nodes accept.
const LOOPBACK: &str = "
ip link set lo up
echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet
nft 'table ip loopback {
  chain leave { type nat hook postrouting priority 100; ip saddr 127.0.0.1 oif != lo masquerade; }
  chain arrive { type nat hook prerouting priority -100; dnat to 127.0.0.1; }
  chain deliver { type nat hook input priority 100; snat to 127.0.0.1; }
}'";

/// For each host's directory, the ID of a process in its network namespace.
static NAMESPACES: Mutex<BTreeMap<PathBuf, u32>> = Mutex::new(BTreeMap::new());

/// The hosts of a test. A host is identified by the directory of the process that runs on it.
pub struct Hosts {
    /// Each host's IP address, and the process that keeps its namespace alive.
    hosts: BTreeMap<PathBuf, (String, Process)>,
}

impl Hosts {
    /// Runs the test with this full name again in new user and network namespaces, and calls `test`
    /// there. This needs no privileges, and can't affect the real host's network or firewall.
    pub fn isolate_test(name: &str, test: impl FnOnce(Self)) {
        if let Some(file) = std::env::var_os(OUTER_NETWORK) {
            let outer = fs::read_to_string(&file).expect("the outer namespace");
            assert_ne!(Some(outer), network_of("self"), "refusing to change the real firewall");
            run(&shell(&format!("{LOOPBACK}{ROUTER}")));
            set_launcher(in_namespace);
            test(Self { hosts: BTreeMap::new() });
            fs::remove_file(file).expect("a removed file");
            return;
        }
        // A build may need the network.
        Binaries::built();
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&file, network_of("self").expect("a namespace")).expect("a file");
        let mut command = Command::new("unshare");
        // PostgreSQL refuses to run as root, and needs a user that /etc/passwd lists.
        command.args(["--map-user=65534", "--map-group=65534", "--keep-caps", "--net"]);
        command.arg(std::env::current_exe().expect("the test binary"));
        command.args(["--exact", name, "--include-ignored", "--nocapture"]);
        command.env(OUTER_NETWORK, file.path()).env_remove("CARGO");
        let status = killed_with_parent(&command).status().expect("util-linux");
        assert!(status.success(), "the test failed, or this user can't create namespaces");
        assert!(!file.path().exists(), "there is no test named {name}");
    }

    /// Creates a host that owns these TCP ports. From its next start on, the process with this
    /// directory runs there.
    pub fn add(&mut self, directory: &Path, ports: &[u16]) {
        let mut command = Command::new("unshare");
        command.args(["--net", "sleep", "infinity"]);
        let keeper = Process::start(command, directory, || true);
        let id = keeper.id();
        strongroom_sandbox::timeouts::wait_for("a network namespace", || {
            network_of(&id.to_string()).filter(|own| Some(own) != network_of("self").as_ref())
        });
        let number = self.hosts.len();
        let (router, address) = (format!("10.0.{number}.1"), format!("10.0.{number}.2"));
        let owners: Vec<_> = ports.iter().map(|port| format!("{port} : {address}")).collect();
        run(&shell(&format!(
            "ip link add host{number} type veth peer name uplink netns {id}
            ip address add {router}/24 dev host{number}
            ip link set host{number} up
            nft 'add element ip hosts owners {{ {} }}'",
            owners.join(", ")
        )));
        NAMESPACES.lock().unwrap().insert(directory.to_owned(), id);
        let ports: Vec<_> = ports.iter().map(u16::to_string).collect();
        let setup = shell(&format!(
            "{LOOPBACK}
            ip address add {address}/24 dev uplink
            ip link set uplink up
            ip route add default via {router}
            nft 'add chain ip loopback send {{ type nat hook output priority -100; }}'
            nft 'add rule ip loopback send tcp dport != {{ {} }} dnat to {router}'",
            ports.join(", ")
        ));
        run(&in_namespace(setup, directory));
        self.hosts.insert(directory.to_owned(), (address, keeper));
    }

    /// Drops all packets between two groups of hosts, in both directions.
    pub fn cut(&self, one: &[&Path], other: &[&Path]) {
        let address = |directory: &&Path| &self.hosts.get(*directory).expect("a host").0;
        let mut pairs = Vec::new();
        for one in one.iter().map(address) {
            for other in other.iter().map(address) {
                pairs.push(format!("{one} . {other}, {other} . {one}"));
            }
        }
        run(&shell(&format!("nft 'add element ip hosts cuts {{ {} }}'", pairs.join(", "))));
    }

    /// Returns all hosts but these.
    pub fn except(&self, excluded: &[&Path]) -> Vec<&Path> {
        self.hosts.keys().map(PathBuf::as_path).filter(|host| !excluded.contains(host)).collect()
    }

    /// Cuts these hosts off from all others.
    pub fn cut_off(&self, island: &[&Path]) {
        self.cut(island, &self.except(island));
    }

    /// Lets all packets pass again.
    pub fn heal(&self) {
        run(&shell("nft flush set ip hosts cuts"));
    }
}

/// Makes a command run in the network namespace of this directory, if it has one.
fn in_namespace(command: Command, directory: &Path) -> Command {
    let Some(id) = NAMESPACES.lock().unwrap().get(directory).copied() else { return command };
    let mut enter = Command::new("nsenter");
    enter.arg(format!("--net=/proc/{id}/ns/net")).arg("--");
    wrap(enter, &command)
}

/// Returns the name of a process's network namespace.
fn network_of(process: &str) -> Option<String> {
    Some(fs::read_link(format!("/proc/{process}/ns/net")).ok()?.display().to_string())
}

fn shell(script: &str) -> Command {
    let check = "PATH=$PATH:/usr/sbin
        command -v nft || { echo 'nftables is missing: run scripts/install patroni'; exit 1; }";
    let mut command = Command::new("sh");
    command.args(["-ec", &format!("{check}\n{script}")]);
    command
}
