//! Records keys and funds in the log, as if signers and nodes had produced them.

use std::{path::Path, sync::Arc};

use strongroom_chains_testkit::signing::generator_key;
use strongroom_commands::Bus;
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::{
    AccountId, KeyId, Network, Timestamp, WalletId,
    deposit::{BlockRef, DepositSeen},
    key::Protocol,
    wallet::Tier,
};
use strongroom_domain_testkit::names::clock;
use strongroom_store::SqliteLog;

/// The account's balance: 1 LTC.
pub(crate) const FUNDS: u128 = 100_000_000;

/// The objects that the log contains after genesis.
pub(crate) struct Stock {
    pub(crate) wallet: WalletId,
    pub(crate) account: AccountId,
    pub(crate) free_key: KeyId,
    pub(crate) hsm_key: KeyId,
}

/// Opens a bus on the log of a data directory that no server has open.
pub(crate) fn with_bus<T: Send>(data: &Path, work: impl AsyncFnOnce(&Bus) -> T + Send) -> T {
    with_bus_at(data, clock, work)
}

/// Like [`with_bus`], with a custom clock for the timestamps of new entries.
pub(crate) fn with_bus_at<T: Send>(
    data: &Path,
    now: fn() -> Timestamp,
    work: impl AsyncFnOnce(&Bus) -> T + Send,
) -> T {
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.unwrap().block_on(async move {
            let log = SqliteLog::open(data.join("log.db")).unwrap();
            work(&Bus::open(Arc::new(log), now).await.unwrap()).await
        })
    };
    // The calling thread may already have a runtime.
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}

/// Creates three keys, a Litecoin wallet on the first, and an account with [`FUNDS`].
pub(crate) async fn stock(bus: &Bus) -> Stock {
    let key = bus.create_key(Protocol::FrostSecp256k1Tr, &generator_key()).await;
    let free_key = bus.create_key(Protocol::FrostSecp256k1Tr, &generator_key()).await;
    let hsm_key = bus.create_key(Protocol::Pkcs11Secp256k1, &generator_key()).await;
    let wallet = bus.create_wallet(Network::LITECOIN_REGTEST, key, Tier::Hot).await;
    let locator = format!("{}:0", "ab".repeat(32));
    let block = BlockRef { height: 101, hash: "cd".repeat(32).into() };
    bus.credit(DepositSeen { block, ..wallet.deposit(locator, FUNDS) }).await;
    Stock { wallet: wallet.id, account: wallet.account, free_key, hsm_key }
}
