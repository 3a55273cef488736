//! A reorg can revert a deposit that the client has already spent. The `overdrafts` job raises an
//! alert for as long as the account is overdrawn.

use strongroom_commands::overdrafts::Overdrafts;
use strongroom_commands::worker::{Job as _, Next, Wakeup};
use strongroom_commands_testkit::{BusExt as _, initialized_bus};
use strongroom_domain::{Amount, Command, DepositId, Network, Stream, reason::ReasonParam};
use strongroom_domain_testkit::commands::txid;

#[tokio::test]
async fn an_overdraft_raises_an_alert_until_a_deposit_covers_it() {
    let bus = initialized_bus().await;
    let wallet = bus.funded_wallet(Network::ETHEREUM_DEV, &[1_000]).await;
    let job = Overdrafts(bus.clone());
    // A withdrawal and its max fee lock 800.
    bus.withdraw(&wallet, 700, 100).await;
    assert!(job.items().is_empty());
    let deposit = DepositId::derive(wallet.network, txid(1).as_str());
    bus.run(Command::RevertDeposit { deposit }).await;
    assert_eq!(job.items(), [wallet.account]);
    let Ok(Next::Wait(wait)) = job.step(&wallet.account, &mut ()).await else { panic!("no alert") };
    assert!(wait.alert.is_some());
    let owed = wallet.network.native_asset().amount(Amount::new(800));
    assert_eq!(wait.reason.code(), "client_owes_overdraft");
    assert_eq!(wait.reason.param("overdraft"), Some(&ReasonParam::Amount(owed)));
    bus.credit(wallet.deposit(txid(2).to_string(), 800)).await;
    assert!(job.items().is_empty());
    assert_eq!(job.woken_by(Wakeup::Entry(Stream::Account(wallet.account))), [wallet.account]);
    assert_eq!(job.step(&wallet.account, &mut ()).await, Ok(Next::Done));
}
