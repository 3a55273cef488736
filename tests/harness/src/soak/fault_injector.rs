//! Injects the planned failures into a deployment, and repairs each at its planned time.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::checks::Outage;
use super::payer::now;
use super::storm::{Fault, POOL, PlannedFailure};
use super::tcp_proxy::{Mode, TcpProxy};
use crate::hsm_hang::Hang;
use crate::prelude::*;
use strongroom_sandbox::deployment::{ServerProcess, SignerProcess, token};

pub(super) struct FaultInjector<'a> {
    pub(super) server: &'a mut ServerProcess,
    pub(super) signers: &'a mut [SignerProcess],
    pub(super) proxies: &'a [TcpProxy],
    hangs: BTreeMap<usize, Hang>,
    /// The SoftHSM token directory of each signer in `POOL`, whose HSMs hold the same key. Moving a
    /// directory away simulates unplugging the HSM.
    tokens: BTreeMap<usize, PathBuf>,
}

impl<'a> FaultInjector<'a> {
    pub(super) fn new(
        server: &'a mut ServerProcess,
        signers: &'a mut [SignerProcess],
        proxies: &'a [TcpProxy],
    ) -> Self {
        let tokens = POOL.iter().map(|member| (*member, token(&signers[*member]))).collect();
        Self { server, signers, proxies, hangs: BTreeMap::new(), tokens }
    }

    /// Injects and repairs all failures, timed from now. Returns them with their actual times.
    pub(super) fn run(&mut self, failures: &[PlannedFailure]) -> Vec<Outage> {
        let began = Instant::now();
        let mut outages = Vec::<Outage>::new();
        let mut turns: Vec<(Duration, bool, PlannedFailure)> = Vec::new();
        for failure in failures {
            turns.push((failure.at, true, *failure));
            turns.push((failure.until(), false, *failure));
        }
        turns.sort_by_key(|(when, begins, _)| (*when, *begins));
        for (when, begins, failure) in turns {
            std::thread::sleep(when.saturating_sub(began.elapsed()));
            if begins {
                println!("   storm     {failure}");
                self.cause(failure.fault);
                outages.push(Outage { fault: failure.fault, from: now(), until: u64::MAX });
            } else {
                self.repair(failure.fault);
                let over = outages.iter_mut().rfind(|outage| outage.fault == failure.fault);
                over.expect("it began").until = now();
            }
        }
        outages
    }

    fn cause(&mut self, fault: Fault) {
        match fault {
            Fault::SignerKilled(signer) => self.signers[signer].kill(),
            Fault::SignerHangs(signer) => self.signers[signer].signal("STOP"),
            Fault::ConnectionCut(signer) => self.proxies[signer].set_mode(Mode::Cut),
            Fault::ConnectionSilent(signer) => self.proxies[signer].set_mode(Mode::Silent),
            Fault::TwoKilled(first, second) => {
                self.signers[first].kill();
                self.signers[second].kill();
            }
            Fault::TokenGone(signer) => self.unplug(signer),
            Fault::TokenHangs(signer) => {
                self.hangs.insert(signer, Hang::begin(&self.tokens[&signer]));
            }
            Fault::PoolGone => POOL.iter().for_each(|signer| self.unplug(*signer)),
            Fault::ServerKilled => self.server.kill(),
            Fault::ServerHangs => self.server.signal("STOP"),
        }
    }

    fn repair(&mut self, fault: Fault) {
        match fault {
            Fault::SignerKilled(signer) => self.signers[signer].start(),
            Fault::SignerHangs(signer) => self.signers[signer].signal("CONT"),
            Fault::ConnectionCut(signer) | Fault::ConnectionSilent(signer) => {
                self.proxies[signer].set_mode(Mode::Forward);
            }
            Fault::TwoKilled(first, second) => {
                self.signers[first].start();
                self.signers[second].start();
            }
            Fault::TokenGone(signer) => self.plug_in(signer),
            Fault::TokenHangs(signer) => drop(self.hangs.remove(&signer)),
            Fault::PoolGone => POOL.iter().for_each(|signer| self.plug_in(*signer)),
            Fault::ServerKilled => self.server.start(),
            Fault::ServerHangs => self.server.signal("CONT"),
        }
    }

    fn unplugged(&self, signer: usize) -> PathBuf {
        self.signers[signer].directory.join("unplugged")
    }

    fn unplug(&self, signer: usize) {
        std::fs::rename(&self.tokens[&signer], self.unplugged(signer)).expect("a token");
    }

    fn plug_in(&self, signer: usize) {
        std::fs::rename(self.unplugged(signer), &self.tokens[&signer]).expect("a token");
    }
}
