//! The server raises an alert before a stale sanctions list blocks withdrawals, and for a deposit
//! that is too large to credit.

use std::sync::Arc;
use strongroom_commands::{
    screenings::{ScreeningItem, Screenings},
    worker::{Job as _, Next},
};
use strongroom_commands_testkit::{BusExt as _, initialized_bus};
use strongroom_domain::{Amount, Network, governance::Role, policy::ListRules};
use strongroom_domain_testkit::{compliance::screening_only_lists, names::label};

#[tokio::test]
async fn an_alert_comes_before_a_sanctions_list_is_too_old_to_pay() {
    let bus = initialized_bus().await;
    let job = Screenings { bus: bus.clone(), nodes: Arc::default() };
    assert_eq!(
        job.step(&ScreeningItem::Lists, &mut ()).await,
        Ok(Next::Done),
        "the policy needs none"
    );
    bus.change_policy(|policy| {
        let lists = ListRules { need: [label("own")].into(), max_age_s: 86_400, names_at: 92 };
        policy.compliance = Some(screening_only_lists(lists));
    })
    .await;
    let Ok(Next::Wait(wait)) = job.step(&ScreeningItem::Lists, &mut ()).await else {
        unreachable!()
    };
    assert_eq!(wait.alert.unwrap().role, Role::Compliance);
}

#[tokio::test]
async fn an_oversized_deposit_raises_an_alert_and_blocks_no_other() {
    for network in [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV] {
        let bus = initialized_bus().await;
        let wallet = bus.funded_wallet(network, &[u128::MAX, 5_000]).await;
        let total = bus.read(|state| state.accounts[&wallet.account].active().unwrap().total);
        assert_eq!(total, Amount::new(5_000));
        let job = Screenings { bus, nodes: Arc::default() };
        let Ok(Next::Wait(wait)) = job.step(&job.items()[0], &mut ()).await else { unreachable!() };
        assert_eq!(wait.reason.code(), "deposit_too_large");
        assert_eq!(wait.alert.unwrap().role, Role::SecurityOfficer);
    }
}
