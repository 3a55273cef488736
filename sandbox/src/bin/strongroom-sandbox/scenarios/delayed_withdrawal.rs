//! The demo scenario in which approved withdrawals are delayed: on purpose by a time lock, and by a
//! fee spike. `play` returns the path of the console page that shows the result.

use serde_json::json;
use strongroom_api_types::TransferState;
use strongroom_commands::reasons;
use strongroom_sandbox::deployment::demo::requests::{Fees, Settings};
use strongroom_sandbox::deployment::demo::{ETHEREUM, HSM_WALLET};
use strongroom_sandbox::journey::TIMEOUT;
use strongroom_sandbox::reasons::is_waiting_for;

use super::LTC_WITHDRAWAL;
use crate::stage::{AS_OFFICER, Order, Stage};

const LARGE: Order<'_> = Order { amount: "12 ETH", wallet: HSM_WALLET, client: "Müller & Söhne" };

pub(super) fn play(stage: &Stage<'_>) -> String {
    stage.step(
        "Large withdrawals have a time lock: 20 seconds above 3 LTC, and 4 hours above 10 ETH",
    );
    stage.deposit(LTC_WITHDRAWAL, "4.1 LTC");
    stage.deposit(LARGE, "12.1 ETH");
    let genuine = stage.request(Order { amount: "4 LTC", ..LTC_WITHDRAWAL }, "");
    let fraudulent = stage.request(LARGE, "");
    stage.note("The two approval bots approve both.");
    stage.follow(&fraudulent, |row| is_waiting_for(row, reasons::awaiting_time_lock::CODE));
    stage.run("strongroom transaction list --open");

    stage.step("The client calls: it never ordered the second one");
    let stop = |name| {
        format!(
            "strongroom transaction stop {name} --reason \"Not ordered by the client\" {AS_OFFICER}"
        )
    };
    stage.run(&stop(&fraudulent.name));
    let stopped = stage.await_state(&fraudulent, TransferState::Stopped);
    stage.check(stopped.txid.is_none(), "One security officer stopped it before it was signed.");

    let page = outlast_a_fee_spike(stage);

    stage.step("Meanwhile the first time lock has ended");
    stage.await_paid(&genuine);
    Stage::quiet(stage.demo).run_refused(&stop(&genuine.name));
    stage.check(true, "The 4 LTC are paid, and can no longer be stopped.");
    page
}

fn outlast_a_fee_spike(stage: &Stage<'_>) -> String {
    let set_base_fee = |gwei: u32| {
        stage.demo.control("fees", &json!(Fees { network: ETHEREUM.to_string(), fee_rate: gwei }))
    };
    let set_mining = |is_on: bool| {
        let settings = Settings { auto_mine: Some(is_on), ..Settings::default() };
        stage.demo.control("settings", &json!(settings))
    };
    stage.step("A small withdrawal doesn't wait, but fees spike right after its broadcast");
    set_mining(false);
    let stuck = stage.request(Order { amount: "0.5 ETH", ..LARGE }, "--max-fee \"0.001 ETH\"");
    let first = stage.await_state(&stuck, TransferState::Broadcast);
    stage.note(
        "The base fee rises from 1 to 200 gwei. A fee bump would exceed the approved max fee.",
    );
    set_base_fee(200);
    set_mining(true);
    stage.api.wait("/alerts", TIMEOUT, |alerts| alerts.to_string().contains(&stuck.id.to_string()));
    stage.run("strongroom status");

    stage.step("A quorum raises its max fee, and the server replaces the transaction");
    stage.run(&format!("strongroom transaction raise-max-fee {}", stuck.name));
    stage.note("The two approval bots approve it.");
    let paid = stage.await_paid(&stuck);
    set_base_fee(1);
    stage.run(&format!("strongroom transaction show {}", stuck.name));
    stage.check(paid.txid != first.txid, "The replacement confirmed during the spike.");
    format!("/withdrawals/{}", stuck.id)
}
