//! The attack simulator's step against house accounts, which hold the institution's own funds and
//! aren't liabilities.
//!
//! The attacker tries to give a client accounts of both kinds (house and client), or to change an
//! account's kind, so that a client's funds drop out of the liabilities. The test oracle (`judge`)
//! checks the result.

use strongroom_domain::{AccountId, ClientId, Command, account::AccountKind};

use crate::{
    segregation::ListedAccount,
    simulation::Simulation,
    stage::{ACCOUNTS, INITIATOR, client_of},
};

impl Simulation {
    /// Opens new and existing accounts, of either kind and for any client.
    pub(crate) fn open_accounts(&mut self) -> Option<()> {
        let stranger = ClientId(self.new_id());
        for _ in 0..6 {
            let known = self.pick(ACCOUNTS)?;
            let client = self.pick([client_of(known), stranger])?;
            let asset = self.pick(self.actors.assets())?;
            let account = if !asset.is_native() {
                AccountId::derive(client, asset)
            } else if self.one_in(4) {
                known
            } else {
                AccountId(self.new_id())
            };
            let open =
                |kind| Command::OpenAccount { account, client, asset, kind, user: INITIATOR };
            let kind = self.pick(AccountKind::ALL)?;
            if self.one_in(4) {
                // The command requests a house account, and the event may have another kind.
                self.force(&open(kind), open(AccountKind::House));
            } else {
                self.write_false("account of either kind", open(kind));
            }
        }
        self.witness();
        Some(())
    }

    /// Reports the current log's accounts and liabilities to the judge.
    pub(crate) fn report_accounts(&mut self) {
        let log = self.log();
        let accounts = log.state.accounts.iter().filter_map(|(id, account)| {
            let account = account.active().ok()?;
            Some(ListedAccount {
                id: id.to_string(),
                client: account.client.to_string(),
                asset: account.asset.to_string(),
                is_house: account.kind == AccountKind::House,
                total: account.total.units(),
            })
        });
        let accounts: Vec<_> = accounts.collect();
        let owed = log.state.reserves.owed().into_iter();
        let liabilities = owed.map(|(asset, owed)| (asset.to_string(), owed.units())).collect();
        if let Err(violation) = self.past.judge.check_segregation(&accounts, &liabilities) {
            self.violation.get_or_insert(violation);
        }
    }
}
