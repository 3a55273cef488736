//! A reorganisation can take back a deposit that its client has spent. The job `shortfalls` raises an alarm while the
//! client owes money.

use crate::institution::Institution;
use strongroom_commands::shortfalls::Shortfalls;
use strongroom_commands::worker::{Job as _, Next};
use strongroom_domain::{Command, DepositId, Network};

#[tokio::test]
async fn a_shortfall_raises_an_alarm_until_a_deposit_covers_it() {
    let institution = Institution::found().await;
    let desk = institution.funded(Network::ETHEREUM_DEV, &[1_000]).await;
    let house = &institution.house;
    let job = Shortfalls(house.bus.clone());
    // A payment and its fee hold 800.
    house.transfer(&desk, 700, 100).await;
    assert!(job.items().is_empty());
    let deposit = DepositId::of(desk.network, &hex::encode([1; 32]));
    house.run(Command::ReorganiseDeposit { deposit }).await;
    assert_eq!(job.items(), [desk.account]);
    let Ok(Next::Wait(wait)) = job.step(&desk.account, &mut ()).await else { panic!("no alarm") };
    assert!(wait.alarm.is_some() && wait.reason.contains("(800 wei)"), "{wait:?}");
    house.deposit(&desk, hex::encode([2; 32]), 800).await;
    assert!(job.items().is_empty());
    assert_eq!(job.step(&desk.account, &mut ()).await, Ok(Next::Done));
}
