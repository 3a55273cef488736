//! Gives a wallet up: its successor gets everything that is worth a sweep, and its key is retired.

use super::prelude::*;
use crate::{
    WalletId,
    wallet::{self, Holding, Rotation, RotationApproved},
};

impl Question for Rotation {
    /// Earlier sweeps count towards the total, so a second rotation must ask for more than they used up.
    fn check(&self, state: &State, if_approved: &ApprovedProposal<'_>) -> Result<(), Refusal> {
        self.carry_out(state, if_approved)?;
        let budget = state.budgets.get(&self.wallet).cloned().unwrap_or_default();
        let Self { fee_cap, fee_total, .. } = *self;
        if budget.left(fee_total) >= fee_cap {
            return Ok(());
        }
        let reason = format!(
            "a total of {fee_total} for all sweeps doesn't cover the {} that earlier ones were \
             authorised to cost, and {fee_cap} for another one",
            budget.authorised()
        );
        Rule::RotationInvalid.refuse(reason)
    }

    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        check_wallets(state, self)?;
        let ApprovedProposal { id: proposal, maker, .. } = *approved;
        let rotate = wallet::Command::Rotate(RotationApproved { rotation: *self, proposal, maker });
        state.ask_wallet(self.wallet, rotate)
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let Self { wallet, successor, fees_from, fee_cap, fee_total } = *self;
        let mut text = format!(
            "GIVE UP A WALLET: what it holds moves to another, and its key is retired\n{}{}",
            describe_wallet(state, names, wallet, "From wallet:"),
            describe_wallet(state, names, successor, "To wallet:")
        );
        if let Ok(holding) = state.holding(wallet) {
            let native = holding.network.native_asset();
            let _ = write!(
                text,
                "Fee at most:  {}, for each transaction\n\
                 Fees in all:  {} at most, for all of them together, earlier ones included\n",
                quantity(state, fee_cap, native),
                quantity(state, fee_total, native)
            );
        }
        let client = state.claim(fees_from).ok();
        let client = client.map_or_else(String::new, |claim| {
            format!(" of client {}", names.id(Labelled::Client(claim.client)))
        });
        let _ = write!(
            text,
            "Fees from:    account {fees_from}{client}\n\
             Stays behind: what is too little, because a transaction must bring 20 times its fee, or of a \
             token as much as the policy says\n\
             From then on: wallet {wallet} gives out no address, and pays others only what stays \
             behind, if people approve it; what still comes in follows\n"
        );
        text
    }
}

/// Checks that the account can pay the network's fees.
fn check_fees(state: &State, rotation: &Rotation, holding: &Holding) -> Result<(), Refusal> {
    let claim = state.claim(rotation.fees_from)?;
    if claim.asset != holding.network.native_asset() {
        let reason = format!("fees on {} are not paid in {}", holding.network, claim.asset);
        return Rule::RotationInvalid.refuse(reason);
    }
    if rotation.fee_cap.is_zero() {
        return Rule::RotationInvalid.refuse("the fee cap is 0, but every network takes a fee");
    }
    Ok(())
}

fn check_wallets(state: &State, rotation: &Rotation) -> Result<(), Refusal> {
    let refuse = |reason: String| Rule::RotationInvalid.refuse(reason);
    let Rotation { wallet, successor, .. } = *rotation;
    if wallet == successor {
        return refuse("a wallet can't be its own successor".to_owned());
    }
    let old = state.holding(wallet)?;
    let new = state.holding(successor)?;
    if old.network.has_own_node() {
        let reason = "no sweep can move what our own node has: return it to a wallet on the chain";
        return refuse(reason.to_owned());
    }
    if old.network != new.network {
        return refuse(format!("wallet {successor} is on {}, not {}", new.network, old.network));
    }
    if let Some(further) = &new.rotation {
        let next = further.rotation.successor;
        return refuse(format!("wallet {successor} was given up itself: take wallet {next}"));
    }
    state.key(new.key).active()?.check_proven()?;
    check_fees(state, rotation, old)
}

/// Describes a wallet, its key and the key's holders.
fn describe_wallet(state: &State, names: Names<'_>, wallet: WalletId, title: &str) -> String {
    let mut text = format!("{title:<14}{}\n", names.id(Labelled::Wallet(wallet)));
    let Ok(holding) = state.holding(wallet) else {
        return text;
    };
    let _ = write!(text, "  on:         {}\n  key:        {}\n", holding.network, holding.key);
    let Ok(active) = state.key(holding.key).existing() else {
        return text;
    };
    let _ = writeln!(
        text,
        "  protocol:   {}, {} of its holders sign",
        active.plan.protocol.name(),
        active.plan.threshold
    );
    for signer in active.signers() {
        let signer = names.id(Labelled::Signer(signer));
        let _ = writeln!(text, "  held by:    signer {signer}");
    }
    text
}
