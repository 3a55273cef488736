//! The soak test under mainnet conditions. Our own processes stay up, but the chains are long and
//! congested ([`miner`]), and their nodes slow and unreliable ([`provider`]).
//!
//! Fees end at their peak and stay there, so a transfer can't pass by waiting for them to fall. The
//! only human is the [`operator`], who may act once on each withdrawal whose max fee is too low.

mod chain;
mod miner;
mod operator;
mod provider;
mod replica;
mod setup;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use strongroom_api_types::objects::Deposit;
use strongroom_api_types::responses::ListPage;
use strongroom_domain::Network;

use self::operator::Operator;
use super::checks::{self, Observations};
use super::payer::{Payer, SoakWithdrawal};
use super::setup::SoakWallet;
use super::traffic::PATIENCE;
use super::{Report, repeating};
use crate::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks, Staff};
use strongroom_sandbox::journey::TIMEOUT;
use strongroom_sandbox::timeouts::scaled;

/// The time between two blocks, and between two withdrawals of an asset.
const TICK: Duration = Duration::from_secs(2);

/// The settings of a soak test under mainnet conditions.
#[derive(Clone, Debug)]
pub struct MainnetSoak {
    /// Determines the fees, the incidents and the nodes' errors. An even seed also enables batching.
    pub seed: u64,
    /// The networks under test. At most one of them may be other than Litecoin and Ethereum.
    /// Litecoin alone has its default of no RBF. Together with Ethereum, it stands in for Bitcoin.
    pub networks: Vec<Network>,
    /// The number of withdrawals of each native asset and token, and of deposits of each token. At
    /// most 500, which is a page of the API.
    pub count: usize,
    /// The number of blocks that each chain has at the start.
    pub history: u32,
}

impl MainnetSoak {
    /// Runs the soak test on a new deployment in `root`, which must be empty.
    pub fn run(&self, root: &Path) -> Report {
        let (mut strongroom, mut miners, wallets) = setup::prepare(root, self);
        println!("   soak      {} withdrawals of each of {} assets", self.count, wallets.len());
        let title = format!("seed {}, mainnet conditions", self.seed);
        let mut report = Report { title, enough_up: 1.0, ..Report::default() };
        let log = strongroom.log_file();
        let Deployment { staff, networks, .. } = &mut strongroom;
        let ticks = AtomicUsize::new(0);
        let mine = || {
            let at_peak = ticks.load(Ordering::Relaxed) >= self.count * 4 / 5;
            for miner in &mut miners {
                miner.tick(networks, at_peak);
            }
            ticks.fetch_add(1, Ordering::Relaxed);
        };
        let (requests, operator) = repeating(TICK, mine, || {
            let requests = self.request(staff, &wallets, &ticks);
            println!("   soak      everything is requested, and fees stay at their peak");
            let mut operator = Operator::new(&log, &wallets, &requests);
            operator.see_through(staff, &mut report.failed_checks);
            (requests, operator)
        });
        self.check_alerts(&mut strongroom, &operator, &mut report);
        for miner in &miners {
            miner.finish(&strongroom.networks, &mut report);
        }
        report.repeated = requests.iter().map(|request| u64::from(request.repeated)).sum();
        let events = operator.events;
        let observations = Observations { requests, events, outages: Vec::new(), storm: 0 };
        for (index, wallet) in wallets.iter().enumerate() {
            let (wallet, _) = checks::wallet(
                index,
                wallet,
                &strongroom,
                &observations,
                &mut report.failed_checks,
            );
            report.wallets.push(wallet);
        }
        let log = log.display().to_string();
        checks::everything_else(
            &mut strongroom,
            &log,
            &observations.events,
            &mut report.failed_checks,
        );
        strongroom.stop();
        report
    }

    /// Requests a withdrawal of each asset for each of the miners' `ticks`. A token withdrawal
    /// waits until its deposit is credited, but not for the sweep.
    fn request(
        &self,
        staff: &Staff,
        wallets: &[SoakWallet],
        ticks: &AtomicUsize,
    ) -> Vec<SoakWithdrawal> {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let urls = vec![staff.url.clone()];
        let payer =
            Arc::new(runtime.block_on(async { Payer::new(staff, urls, wallets, PATIENCE) }));
        let (client, mut last_request) = (staff.initiator(), Instant::now());
        let mut next = vec![0; wallets.len()];
        let mut paying = Vec::new();
        while next.iter().any(|next| *next < self.count) {
            for (index, wallet) in wallets.iter().enumerate() {
                let mut due = self.count.min(ticks.load(Ordering::Relaxed));
                if wallet.token.is_some() {
                    let account = &wallet.custody.account;
                    let path = format!("/deposits?account_id={account}&state=credited&limit=500");
                    // On a busy host the request can fail, which only delays the withdrawal.
                    let page = client.get(&path).parse_if_ok::<ListPage<Deposit>>();
                    due = due.min(page.map_or(0, |page| page.data.len()));
                }
                for number in next[index]..due {
                    last_request = Instant::now();
                    let payer = Arc::clone(&payer);
                    paying.push(runtime.spawn(async move { payer.pay(index, number).await }));
                }
                next[index] = next[index].max(due);
            }
            assert!(
                last_request.elapsed() < scaled(TIMEOUT),
                "deposits are missing: {next:?} requested"
            );
            std::thread::sleep(TICK);
        }
        let paid = async {
            tokio::time::timeout(scaled(TIMEOUT), futures::future::try_join_all(paying)).await
        };
        runtime.block_on(paid).expect("responses in time").expect("the clients")
    }

    /// Checks that no service has ever alerted about anything but a max fee that was too low.
    fn check_alerts(&self, strongroom: &mut Deployment, operator: &Operator, report: &mut Report) {
        // A deployment with a Lightning node (and so with its `gate` service) runs no observer.
        let is_observed = strongroom.gate.is_none();
        let observer = if is_observed { strongroom.observer().output() } else { String::new() };
        let server = std::fs::read_to_string(strongroom.server.log()).expect("a log");
        let alerts = checks::complaints(&server).chain(checks::complaints(&observer));
        let false_alerts = alerts.filter(|line| !operator.is_about_tight_withdrawal(line));
        report.failed_checks.extend(false_alerts.take(self.count).map(str::to_owned));
        report.count("max fee raised as suggested", operator.raised());
        for (name, event) in [
            ("transaction signed", "transfer.attempt_signed"),
            ("transfer confirmed", "transfer.confirmed"),
        ] {
            report.count(name, operator.events.count(event));
        }
    }

    fn start_networks(&self) -> Networks {
        let usual = [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV];
        match self.networks.iter().find(|network| !usual.contains(network)) {
            None if self.networks == [Network::LITECOIN_REGTEST] => Networks::without_bitcoin(),
            None => Networks::with_rbf(),
            Some(&Network::BITCOIN_REGTEST) => Networks::with_bitcoin_core(),
            Some(network) => Networks::with(*network),
        }
    }
}
