//! The demo scenario in which a hot wallet's excess goes to cold storage, and air-gapped signers
//! later refill it. `play` returns the path of the console page that shows the result.

use std::thread;

use serde::Deserialize;
use strongroom_api_types::objects::Transaction;
use strongroom_api_types::responses::{ListPage, OfflineWork, OfflineWorkState, WalletBalance};
use strongroom_api_types::{Sides, TransferState};
use strongroom_domain::{Amount, Asset};
use strongroom_sandbox::deployment::demo::{BITCOIN, COLD_WALLET};
use strongroom_sandbox::timeouts::{wait_for, wait_until};

use crate::stage::{Order, Stage, TransactionRef, print_output};

const HOT_WALLET: &str = "Hot BTC";
/// What the withdrawal leaves in the hot wallet, in satoshis. Less than 1 BTC triggers a refill.
const REMAINDER: u128 = 50_000_000;
/// The directory that stands in for a USB drive.
const MEDIUM: &str = "usb";

/// The part of an item of `GET /balances` that the scenario checks.
#[derive(Deserialize)]
struct TrialBalance {
    asset: Asset,
    cold: Sides,
}

pub(super) fn play(stage: &Stage<'_>) -> String {
    stage.step("The hot wallet keeps 1 to 8 BTC. The rest is in a 2-of-3 multisig wallet");
    stage.run("strongroom wallet list");
    if balance(stage, HOT_WALLET) >= 2 * REMAINDER && open_rebalances(stage, COLD_WALLET).is_empty()
    {
        drain_hot_wallet(stage);
    }

    stage.step("The server requests a refill from cold storage");
    wait_until("the refill", || !open_rebalances(stage, COLD_WALLET).is_empty());
    let refill = TransactionRef::from(&open_rebalances(stage, COLD_WALLET)[0]);
    stage.note(
        "The two approval bots approve it. Its keys are offline, so it waits for custodians.",
    );
    let path = format!("/transactions/{}", refill.id);
    let is_signed = wait_for("the refill's transaction", || {
        let work: OfflineWork = stage.api.read("/offline-sessions/work");
        let is_ready = work.items.iter().any(|item| {
            item.subject == refill.id.to_string() && item.state == OfflineWorkState::Ready
        });
        // An interrupted run may have signed it.
        let is_signed = stage.api.read::<Transaction>(&path).txid.is_some();
        (is_ready || is_signed).then_some(is_signed)
    });
    if !is_signed {
        hold_offline_sessions(stage);
    }
    stage.demo.hold_offline_sessions_until(&path, |row: &Transaction| row.txid.is_some());
    stage.await_state(&refill, TransferState::Confirmed);
    stage.run(&format!("strongroom transaction show {}", refill.name));
    let is_refilled = balance(stage, HOT_WALLET) >= 2 * REMAINDER;
    stage.check(
        is_refilled,
        "The cold wallet's payment is confirmed, and the hot wallet is refilled.",
    );
    let books: Vec<TrialBalance> = stage.api.read("/balances");
    let bitcoin = books.iter().find(|row| row.asset == BITCOIN.native_asset());
    let cold = bitcoin.expect("a balance").cold;
    stage.check(
        cold.debits.units() - cold.credits.units() == balance(stage, COLD_WALLET),
        "The ledger's total in cold storage agrees.",
    );
    format!("/withdrawals/{}", refill.id)
}

fn drain_hot_wallet(stage: &Stage<'_>) {
    let order = Order { amount: "", wallet: HOT_WALLET, client: "Aurora Capital" };
    let before = balance(stage, COLD_WALLET);
    stage.deposit(order, "8 BTC");
    wait_until("the transfer to cold storage", || {
        balance(stage, COLD_WALLET) > before && open_rebalances(stage, HOT_WALLET).is_empty()
    });
    stage.run(&format!("strongroom transaction list --wallet {HOT_WALLET:?} --limit 2"));
    stage.check(true, "The excess has moved to cold storage by itself.");

    stage.step("A large withdrawal nearly empties the hot wallet");
    let satoshis =
        balance(stage, HOT_WALLET).saturating_sub(REMAINDER).next_multiple_of(10_000_000);
    let number = Amount::new(satoshis).with_decimals(BITCOIN.decimals());
    let amount = format!("{} BTC", number.trim_end_matches('0').trim_end_matches('.'));
    stage.pay(Order { amount: &amount, ..order });
}

fn hold_offline_sessions(stage: &Stage<'_>) {
    stage.step("1. Copy the log to a USB drive");
    stage.empty_directory(MEDIUM);
    let exported = stage.run(&format!("strongroom signer airgap export --out {MEDIUM}"));
    let mut due = stage.demo.vaults.iter().filter(|vault| exported.contains(&vault.name));
    let (Some(first), Some(second)) = (due.next(), due.next()) else { return };

    stage.step("2. At each of two sites, two custodians unlock the signer, which verifies the log");
    let isolation = if first.is_simulated {
        stage.note("This host has no network namespaces, so the air gap is only SIMULATED.");
        stage.note("The log records that, and refuses such a signer for real funds.");
        ""
    } else {
        stage.note("The signer refuses to run on a network, so `unshare` takes it away.");
        "unshare -rn "
    };
    let (binaries, medium) = (&stage.demo.staff.binaries, &stage.demo.root.join(MEDIUM));
    thread::scope(|scope| {
        let sessions =
            [first, second].map(|vault| (vault, scope.spawn(|| vault.sign(binaries, medium))));
        for (vault, session) in sessions {
            let data = format!("{}/data", vault.name);
            println!(
                "$ {isolation}strongroom-signer airgap sign --data {data} --in {MEDIUM} --out {MEDIUM}"
            );
            let transcript =
                session.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            if vault.name == first.name {
                print_output(&transcript.replace(&format!("{}/", stage.demo.root.display()), ""));
            } else {
                print_output("(the same dialog)");
            }
        }
    });

    stage.step("3. Import the signatures");
    stage.run(&format!("strongroom signer airgap import {MEDIUM}"));
}

/// Returns a wallet's balance, in satoshis.
fn balance(stage: &Stage<'_>, wallet: &str) -> u128 {
    let path = format!("/wallets/{}/balances", stage.demo.wallet(wallet).id);
    stage.api.read::<ListPage<WalletBalance>>(&path).data[0].amount.units()
}

/// Returns a wallet's rebalances that are in progress.
fn open_rebalances(stage: &Stage<'_>, wallet: &str) -> Vec<Transaction> {
    let states = [
        TransferState::PendingApproval,
        TransferState::Approved,
        TransferState::Signing,
        TransferState::Signed,
        TransferState::Broadcast,
    ];
    let id = stage.demo.wallet(wallet).id;
    let mut rows = stage.api.list(&format!("/transactions?wallet_id={id}&type=rebalance"));
    rows.retain(|row: &Transaction| states.contains(&row.state));
    rows
}
