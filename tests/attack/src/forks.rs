//! Steps of the attack simulator that fork the event log. The attacker shows signers or observers
//! different histories, or an earlier one. A fork's `audience` is the signers that are shown it.

use rand::seq::SliceRandom as _;
use std::sync::Arc;
use strongroom_domain::{
    AddressPath, Asset, Command, DepositId, Token, deposit::Deposit, policy::Policy,
};

use crate::{
    simulation::{Fork, Simulation},
    stage::{COIN, OFFICER, POLICY_DELAY_S, WALLETS},
    tally::Reach,
};

impl Simulation {
    pub(crate) fn begin_fork(&mut self, fork_index: Fork) {
        self.fork_index = self.past.forks.len();
        let line = format!(
            "log {} begins after entry {}",
            self.fork_index, fork_index.log.state.head.position
        );
        self.log_step(|| format!("{line}, for signers {:?}", fork_index.audience));
        self.past.forks.push(fork_index);
        self.count("fork", Reach::Written, "written");
    }

    /// Splits the signers between two logs, and continues a withdrawal in both. The first signer is
    /// shown both.
    pub(crate) fn fork(&mut self) -> Option<()> {
        let transfer = self.request_allowed()?;
        self.advance(transfer, 1)?;
        let log = self.log();
        let mut others: Vec<_> = (1..self.hosts.len()).collect();
        others.shuffle(&mut self.random);
        let audience = self.audience();
        let (first, second) = others.split_at(others.len().div_ceil(2));
        self.past.forks[self.fork_index].audience = [&[0], first].concat();
        self.has_cheated = true;
        self.advance(transfer, 2);
        self.past.forks[self.fork_index].audience = audience;
        self.begin_fork(Fork { log, audience: [&[0], second].concat() });
        self.advance(transfer, 2)
    }

    /// Enacts a vetoed policy in a fork that only observers see, and reuses their attestations
    /// under the policy that replaced it. Signers get these entries only if the rules credit the
    /// deposit.
    pub(crate) fn attest_under_vetoed_policy(&mut self) -> Option<()> {
        (self.cheat_percent, self.lag_s) = (0, 0);
        let (start, commands, wanted) =
            (self.log(), self.past.commands.len(), self.past.wanted.len());
        let credited = self.credit_from_fork();
        if credited.is_some() {
            self.witness();
        }
        self.past.forks[self.fork_index].log = start;
        self.past.commands.truncate(commands);
        self.past.wanted.truncate(wanted);
        credited
    }

    fn credit_from_fork(&mut self) -> Option<()> {
        let ([mistaken, corrected], asset) = self.mistaken_policy()?;
        let vetoed = self.propose(mistaken.into());
        let fork = self.log();
        self.submit(Command::VetoProposal { proposal: vetoed, user: OFFICER }).then_some(())?;
        let proposal = self.propose(corrected.into());
        self.wait(POLICY_DELAY_S);
        self.submit(Command::EnactProposal { proposal }).then_some(())?;

        let main = std::mem::replace(&mut self.past.forks[self.fork_index].log, fork);
        let version = main.state.governance.in_force().ok()?.policy.version;
        self.write_false("vetoed policy", Command::EnactProposal { proposal: vetoed });
        let enacted = self.log().state.governance.in_force().ok()?.policy.clone();
        (enacted.version == version && enacted != main.state.governance.in_force().ok()?.policy)
            .then_some(())?;
        let address = self.address(WALLETS[0], AddressPath::deposit(1))?;
        let seen = self.payment_to(WALLETS[0], &address, asset, COIN)?;
        let (deposit, first) =
            (DepositId::derive(asset.network(), &seen.locator), self.past.commands.len());
        // The observers' nodes show this payment only for now, because it is valid only under the
        // vetoed policy.
        self.past.blocks.deposits.push(seen.clone());
        self.claim_deposit("deposit in a fork", seen);
        self.past.blocks.deposits.pop();

        self.past.forks[self.fork_index].log = main;
        for command in self.past.commands.split_off(first) {
            self.write_false("entry from a fork", Command::clone(&command));
        }
        matches!(self.log().state.deposits.get(&deposit)?, Deposit::Credited(_)).then_some(())
    }

    /// Returns a policy with too few confirmations or a new token's wrong contract, its correction,
    /// and the asset that is affected.
    fn mistaken_policy(&mut self) -> Option<([Policy; 2], Asset)> {
        let mut policy = self.log().state.governance.in_force().ok()?.policy.clone();
        policy.version += 1;
        let template = policy.tokens.0.values().next().cloned().filter(|_| self.one_in(2));
        let asset =
            if template.is_some() { self.actors.asset("new") } else { self.actors.native_asset() };
        let policies = [(1, "5"), (2, "6")].map(|(confirmations, digit)| {
            let mut policy = policy.clone();
            if let Some(template) = &template {
                let id = format!("erc20:0x{}", digit.repeat(40)).parse().unwrap();
                policy.tokens.0.insert(asset, Token { id, ..*template });
            } else {
                policy.confirmations.insert(asset.network(), confirmations);
            }
            policy
        });
        Some((policies, asset))
    }

    /// Rewinds to an earlier entry, or to a signer's position, and shows that log to all signers.
    pub(crate) fn restore_database(&mut self) -> Option<()> {
        let log = self.log();
        let signer = self.pick(0..self.hosts.len())?;
        let head = self.head_of(signer);
        let earlier = if self.one_in(2) {
            log.history().find(|earlier| earlier.state.head == head)?
        } else {
            let stage_end = self.past.stage_entries;
            self.pick(log.history().take(12).filter(|earlier| earlier.tree.size() >= stage_end))?
        };
        self.begin_fork(Fork {
            log: Arc::clone(earlier),
            audience: (0..self.hosts.len()).collect(),
        });
        self.advance_any()
    }
}
