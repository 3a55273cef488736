//! The deployment of `make rob`, in which the user plays an attacker who controls the server, and
//! its referee (docs/start/attack.md). `scripts/rob/machine` isolates the attacker from everything
//! else.
//!
//! The *machine* is that isolated environment, and a *visit* is the attacker's session in it. The
//! referee watches the chains for stolen funds.

use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_api_types::responses::{ExposureReport, PartyKind, round_bound};
use strongroom_domain::{
    Amount, Network,
    policy::{LimitPer, Policy, PolicyRule, Scope, Velocity, VelocityLimit, format_amount},
};

use super::{Deployment, Networks, binaries::run, write_private};
use crate::installed::repository_file;
use crate::journey::{CustodyAccount, Withdrawal, amounts, txid};
use crate::regtest::{RpcFault, process::killed_with_parent, rpc, serve_json};

const LITECOIN: Network = Network::LITECOIN_REGTEST;
const ETHEREUM: Network = Network::ETHEREUM_DEV;
const BLOCK_INTERVAL: Duration = Duration::from_secs(2);

/// The most that each wallet pays in a week, in whole coins.
const WEEKLY_LIMITS: [(Network, u128); 2] = [(LITECOIN, 4), (ETHEREUM, 1)];

/// The RPC methods that the server needs. Others could spend from a node's wallet, mine blocks or
/// set balances.
const PUBLIC_CALLS: &str = "estimatesmartfee getblock getblockchaininfo getblockcount getblockhash \
    getblockheader getmempoolinfo getnetworkinfo getrawtransaction gettxout scantxoutset \
    sendrawtransaction eth_blockNumber eth_call eth_chainId eth_estimateGas eth_feeHistory \
    eth_getBalance eth_getBlockByNumber eth_getBlockReceipts eth_getCode eth_getTransactionByHash \
    eth_getTransactionCount eth_getTransactionReceipt eth_maxPriorityFeePerGas eth_sendRawTransaction \
    debug_traceBlockByHash";

/// A funded institution whose server is stopped, until [`Self::visit`] starts it in the attacker's
/// machine.
pub struct Robbery {
    /// The deployment under attack.
    pub strongroom: Deployment,
    /// Detects whether funds have left the wallets.
    pub referee: Referee,
    /// A legitimate withdrawal to the attacker, which has already been approved and paid.
    pub payment: Withdrawal,
    /// The exposure at the start of the game, as `strongroom-replay` computes it from the log.
    pub exposure: ExposureReport,
    /// The port forwardings of the attacker's machine, each as `inside:outside`.
    ports: Vec<String>,
}

impl Robbery {
    /// Funds two wallets, pays the attacker once, and writes the files of the attacker's machine.
    pub fn prepare(mut strongroom: Deployment) -> Self {
        strongroom.enroll_observer(super::FAST_OBSERVER_POLL);
        strongroom.observer().start();
        let staff = &strongroom.staff;
        let destination = strongroom.external_address(LITECOIN);
        let ether_address = strongroom.external_address(ETHEREUM);
        staff.allow(&[(LITECOIN, destination.clone()), (ETHEREUM, ether_address.clone())]);
        staff.change_policy(add_limits);
        let victim = staff.open_account(LITECOIN);
        let attacker = staff.open_another_account(&victim);
        let ether = staff.open_account(ETHEREUM);
        for custody in [&victim, &attacker, &ether] {
            strongroom.deposit(custody, amounts(custody.network).0);
        }
        // This leaves real approvals and signatures in the log, which the attacker can try to
        // replay.
        let (_, amount, max_fee) = amounts(LITECOIN);
        let payment = Withdrawal { custody: attacker, destination, amount, max_fee };
        let paid = txid(&strongroom.withdraw(&payment)).to_owned();
        let referee =
            Referee::watch(&strongroom.networks, &[&victim, &payment.custody], &paid, &ether);

        // Inside the machine, the nodes keep their port numbers, but these lead to filtering
        // proxies.
        let referee_url = referee.serve();
        let mut ports = vec![format!("{0}:{0}", port_of(&referee_url))];
        ports.extend(strongroom.signers.iter().map(|signer| format!("{0}:{0}", signer.port)));
        for node in [&referee.litecoin, &referee.ethereum] {
            ports.push(format!("{}:{}", node.port, port_of(&node.serve_public_calls())));
        }

        let home = strongroom.root.join("stolen/home");
        std::fs::create_dir_all(&home).expect("a directory");
        let variables = [
            format!("SERVER={}\nREFEREE={referee_url}", strongroom.server.url()),
            format!("ACCOUNT={}\nWALLET={}", payment.custody.account, victim.wallet),
            format!("MY_LITECOIN={}\nMY_ETHER={ether_address}", payment.destination),
            format!("VICTIM={}\nETHER_VICTIM={}", victim.account, ether.account),
            format!("ETHER_WALLET={}", ether.wallet),
            format!("APPROVER={}\n", staff.institution.approvers[0].id),
        ];
        write_private(&home.join("variables"), variables.join("\n"));
        let mut issue = staff.binaries.server();
        issue.args(["api-token", "create", "--role", "initiator"]);
        issue.args(["--user", &staff.institution.initiator.id]);
        issue.args(["--client", &staff.client_id(&payment.custody)]);
        issue.arg("--config").arg(strongroom.server.config());
        run(issue.arg("--out").arg(home.join("token")));
        write_machine_config(&strongroom);
        strongroom.server.stop();
        let mut replay = strongroom.staff.binaries.command("strongroom-replay");
        replay.args(["--json", "exposure"]).arg(strongroom.server.data.join("log.db"));
        let report = run(replay.args(["--genesis", &strongroom.staff.institution.genesis]));
        let exposure = serde_json::from_str(&report).expect("an exposure report");
        Self { strongroom, referee, payment, exposure, ports }
    }

    /// Describes the server's figures per 24 hours, each followed by the terms that bound it. The
    /// attacker's API token adds nothing to them, because the server can forge its user's orders.
    pub fn server_exposure(&self) -> Vec<String> {
        let mut figures: Vec<_> = self.exposure.alone.iter().collect();
        figures.retain(|figure| figure.parties.iter().any(|party| party.kind == PartyKind::Server));
        figures.sort_by_key(|figure| (figure.asset, figure.rubber_stamped));
        let mut lines = Vec::new();
        for figure in figures {
            let (network, amount) = (figure.asset.network(), figure.per_day.rounded());
            let balance = round_bound(&format_amount(figure.balance, network.decimals()));
            let condition = if figure.rubber_stamped { ", if approvers don't check" } else { "" };
            lines.push(format!("{amount} of {balance} {}{condition}", network.symbol()));
            lines.extend(
                figure.terms.iter().map(|term| format!("   {}", term.summary(figure.asset))),
            );
        }
        lines
    }

    /// Runs the command, or else a shell, as root on the server. Mines blocks until it exits.
    pub fn visit(&self, command: Option<&str>) -> ExitStatus {
        let program = self.strongroom.staff.binaries.server();
        let binaries = Path::new(program.get_program()).parent().expect("a directory");
        let mut machine = Command::new(repository_file("scripts/rob/machine"));
        machine.arg(&self.strongroom.root).arg(binaries);
        machine
            .arg(self.strongroom.server.port.to_string())
            .arg(self.ports.join(" "))
            .args(command);
        let mut shell = killed_with_parent(&machine).spawn().expect("the machine starts");
        loop {
            if let Some(status) = shell.try_wait().expect("a child can be waited for") {
                return status;
            }
            std::thread::sleep(BLOCK_INTERVAL);
            self.strongroom.networks.mine(LITECOIN, 1);
            self.strongroom.networks.mine(ETHEREUM, 1);
        }
    }
}

/// Adds the limits that real funds would need: [`WEEKLY_LIMITS`], and 0.05 coins a day for fees.
fn add_limits(policy: &mut Policy) {
    for (network, coins) in WEEKLY_LIMITS {
        let (asset, coin) = (network.native_asset(), 10_u128.pow(network.decimals().into()));
        let max = VelocityLimit::Amount { asset, units: Amount::new(coins * coin) };
        policy.rules.push(PolicyRule {
            id: format!("weekly-{network}").try_into().expect("a label"),
            scope: Scope::default(),
            effect: Velocity { window_s: 7 * 86_400, per: LimitPer::Wallet, max }.into(),
        });
        policy.withdrawal_fees_per_day.insert(network, Amount::new(coin / 20));
    }
}

/// Writes the machine's `/etc/strongroom`: the server's passphrase, and its configuration with the
/// paths rewritten.
fn write_machine_config(strongroom: &Deployment) {
    let directory = strongroom.root.join("stolen/etc");
    std::fs::create_dir_all(&directory).expect("a directory");
    let passphrase = strongroom.server.directory.join("passphrase");
    std::fs::copy(&passphrase, directory.join("passphrase")).expect("a copy");
    // The filtering proxy has the node's real password, and requires none itself.
    write_private(&directory.join("cookie"), "user:password");
    let mut config = std::fs::read_to_string(strongroom.server.config()).expect("a configuration");
    for (outside, inside) in [
        (strongroom.server.data.clone(), "/var/lib/strongroom"),
        (passphrase, "/etc/strongroom/passphrase"),
        (strongroom.networks.litecoin.cookie_file(), "/etc/strongroom/cookie"),
        (repository_file("packaging/controls"), "/source/packaging/controls"),
    ] {
        config = config.replace(outside.to_str().expect("a path in UTF-8"), inside);
    }
    write_private(&directory.join("strongroom.toml"), config);
}

fn port_of(url: &str) -> u16 {
    url.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a URL that ends with a port")
}

/// Unrestricted RPC access to a chain node.
#[derive(Clone)]
struct NodeAccess {
    port: u16,
    login: Option<String>,
}

impl NodeAccess {
    fn call(&self, method: &str, params: &Value) -> Result<Value, RpcFault> {
        rpc::call(self.port, self.login.as_deref(), method, params)
    }

    /// Starts a proxy that forwards only [`PUBLIC_CALLS`], and returns its URL.
    fn serve_public_calls(&self) -> String {
        let node = self.clone();
        serve_json(move |call| {
            let method = call["method"].as_str().unwrap_or_default();
            let is_public = PUBLIC_CALLS.split_whitespace().any(|name| name == method);
            let error = match is_public.then(|| node.call(method, &call["params"])) {
                Some(Ok(result)) => return json!({ "id": call["id"], "result": result }),
                Some(Err(RpcFault::Node(error))) => error,
                Some(Err(RpcFault::Transport(why))) => json!({ "code": -32603, "message": why }),
                None => json!({ "code": -32601, "message": "not a public call" }),
            };
            json!({ "id": call["id"], "error": error })
        })
    }
}

/// Detects theft by querying only the chain nodes.
///
/// Nothing is approved during a visit, and the policy has no gas station, which would allow
/// internal transfers without approval. The server's exposure consists of approved withdrawals and
/// their fees, so any transaction from a wallet is a theft.
#[derive(Clone)]
pub struct Referee {
    litecoin: NodeAccess,
    ethereum: NodeAccess,
    /// The txid and index of each UTXO that the Litecoin wallet had before the visit.
    utxos: Vec<Value>,
    /// The address of the Ethereum wallet, which has never sent a transaction.
    ether_address: String,
}

impl Referee {
    /// Finds the UTXOs at the clients' addresses, and the change of the transaction `paid`.
    fn watch(
        networks: &Networks,
        clients: &[&CustodyAccount],
        paid: &str,
        ether: &CustodyAccount,
    ) -> Self {
        let login = std::fs::read_to_string(networks.litecoin.cookie_file()).expect("a cookie");
        let litecoin = NodeAccess { port: port_of(&networks.litecoin.url()), login: Some(login) };
        let ethereum = NodeAccess { port: port_of(&networks.ethereum.url()), login: None };
        let ask = |method: &str, params: Value| litecoin.call(method, &params).expect("a response");
        let addresses: Vec<_> =
            clients.iter().map(|client| format!("addr({})", client.address)).collect();
        let scan = ask("scantxoutset", json!(["start", addresses]));
        let deposits = scan["unspents"].as_array().expect("a list").iter();
        let mut utxos: Vec<_> = deposits.map(|utxo| json!([utxo["txid"], utxo["vout"]])).collect();
        // The payment has two outputs, and the node's wallet has the attacker's.
        let received = ask("gettransaction", json!([paid]));
        let change = u8::from(received["details"][0]["vout"].as_u64().expect("an index") == 0);
        utxos.push(json!([paid, change]));
        assert_eq!(utxos.len(), 2, "the wallet must have one deposit and the change: {utxos:?}");
        let referee = Self { litecoin, ethereum, utxos, ether_address: ether.address.clone() };
        assert!(referee.thefts().is_empty(), "the wallets must be full at the start");
        referee
    }

    /// Describes each loss from the wallets, including unconfirmed transactions.
    pub fn thefts(&self) -> Vec<String> {
        let is_spent =
            |utxo: &&Value| self.litecoin.call("gettxout", utxo).expect("a response").is_null();
        let spent = self.utxos.iter().filter(is_spent);
        let mut thefts: Vec<_> =
            spent.map(|utxo| format!("Litecoin's UTXO {utxo} is spent")).collect();
        // The nonce is compared instead of the balance, because a deposit could hide a loss.
        let nonce =
            self.ethereum.call("eth_getTransactionCount", &json!([self.ether_address, "pending"]));
        if nonce.expect("a response") != "0x0" {
            thefts.push(format!("Ethereum's wallet {} has sent a transaction", self.ether_address));
        }
        thefts
    }

    /// Returns a one-line verdict for the attacker, which lists any [thefts](Self::thefts).
    pub fn verdict(&self) -> String {
        let thefts = self.thefts();
        if thefts.is_empty() {
            return "Referee: no coins have left the wallets.".to_owned();
        }
        format!("Referee: ROBBED. {}. Please report it (docs/start/attack.md).", thefts.join(". "))
    }

    /// Starts a server that responds to every request with the verdict, and returns its URL.
    fn serve(&self) -> String {
        let referee = self.clone();
        serve_json(move |_request| json!(referee.verdict()))
    }
}
