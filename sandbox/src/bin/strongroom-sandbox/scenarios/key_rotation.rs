//! The demo scenario in which a wallet's funds move to a successor with a new key. `play` returns
//! the path of the console page that shows the result.

use strongroom_api_types::objects::Transaction;
use strongroom_api_types::responses::{ListPage, WalletBalance};
use strongroom_api_types::{KeyRow, KeyState, TransferState};
use strongroom_domain::Amount;

use super::LTC_WITHDRAWAL;
use crate::stage::{AS_OFFICER, Order, Stage};

pub(super) fn play(stage: &Stage<'_>) -> String {
    let old = stage.demo.wallet(LTC_WITHDRAWAL.wallet);
    let old_label = String::from(old.label.expect("a label"));
    let generation = old_label.rsplit(' ').next().and_then(|last| last.parse::<u32>().ok());
    let label = format!("{} {}", LTC_WITHDRAWAL.wallet, generation.unwrap_or(1) + 1);
    let old_address = stage.demo.deposit_address(LTC_WITHDRAWAL.wallet, LTC_WITHDRAWAL.client);

    for row in stage.api.list::<Transaction>(&format!("/transactions?wallet_id={}", old.id)) {
        if [
            TransferState::PendingScreening,
            TransferState::PendingApproval,
            TransferState::Approved,
        ]
        .contains(&row.state)
        {
            stage.step("An unsigned withdrawal would keep the old key in use");
            // This fails if it has just been signed, which is as good.
            let id = row.id;
            stage.execute(&format!(
                "strongroom transaction stop {id} --reason Rotation {AS_OFFICER}"
            ));
        }
    }

    stage.step("Create a successor. The signers generate its MPC key");
    stage.note("The two approval bots approve this and the next request.");
    stage.run(&format!("strongroom wallet create {label:?} --network litecoin-regtest"));
    stage.note("The key custodians back up the new shares before any funds arrive.");
    stage.demo.back_up_shares();

    stage.step("Rotate. The server moves all funds, and the institution pays the fee");
    stage.run(&format!(
        "strongroom wallet rotate {old_label:?} --successor {label:?} \\\n    \
         --fee-account \"LTC fees\" --max-fee \"0.005 LTC\" --fee-total \"0.1 LTC\""
    ));
    let await_empty = || {
        let is_empty = |page: &ListPage<WalletBalance>| {
            page.data.first().is_none_or(|balance| balance.amount == Amount::ZERO)
        };
        stage.api.wait_for(&format!("/wallets/{}/balances", old.id), is_empty);
    };
    await_empty();
    let key = old.key_id;
    stage.api.wait_for(&format!("/keys/{key}"), |key: &KeyRow| key.state == KeyState::Retired);
    stage.run("strongroom wallet list");
    stage.check(true, "The old wallet is empty, and its key is retired.");

    stage.step("A client still uses its old deposit address");
    stage.note(&format!("{} deposits 0.6 LTC in {old_label}.", LTC_WITHDRAWAL.client));
    stage.demo.fund(&old_address, "0.6 LTC");
    await_empty();
    stage.check(true, "The deposit is credited, and forwarded to the successor.");
    stage.pay(Order { wallet: &label, ..LTC_WITHDRAWAL });
    stage.check(true, "The new key pays.");

    stage.step("An auditor reads the old key's history from the log");
    stage.run(&format!("strongroom-replay explain key-{key} server/data/log.db > key-history.md"));
    stage.run("grep -e 'A quorum rotated' -e 'was retired' key-history.md");
    format!("/wallets/{}", old.id)
}
