//! Creates histories from random choices. Each choice gives one command or a few. `domain` refuses what isn't possible
//! then, so every history is a valid one.

use crate::world::{
    ETH, Facts, LTC, MAKER, OFFICER, Side, World, question, read, signer, transfer,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use strongroom_domain::{
    Branch, Bytes, Command, FreezeId, ProposalId, Refusal,
    account::AccountEvent,
    deposit::{BlockRef, DepositEvent},
    freeze::{self, FreezeScope},
    key::Quarantined,
    next_path,
    proposal::{Subject, Unfreeze},
    statement::Answer,
    transfer::{AttemptSigned, Stopped, TransferEvent},
};
use strongroom_store::Position;
use strongroom_store_testkit::MemoryLog;
use uuid::Uuid;

/// An institution with keys, wallets, accounts and addresses, on a log in memory.
pub(crate) async fn house() -> World {
    let log = Arc::new(MemoryLog::default());
    let mut world = World::new(log, Facts::invented("l"), Facts::invented("0x"));
    world.found().await;
    world.furnish().await;
    world
}

/// The house after these choices. Refused ones change nothing.
pub(crate) async fn history(choices: &[(u8, u8)]) -> World {
    let mut world = house().await;
    for (what, which) in choices {
        let refused = try_choice(&mut world, what % 30, which % 6).await;
        // Most choices are refused, because they come at the wrong time.
        drop(refused);
    }
    world
}

/// `n` is the number of a deposit, a transfer or something else that the choice is about.
async fn try_choice(world: &mut World, what: u8, n: u8) -> Result<(), Refusal> {
    let side = if n.is_multiple_of(2) { LTC } else { ETH };
    match what {
        0 => world.see(side, n, 500_000 + u128::from(n)).await,
        1 => world.credit(side, n).await,
        2 => reorganise(world, side, n).await,
        3 | 4 => {
            // The policy forbids every third fee cap.
            let cap = if n % 3 == 2 { 10_u128.pow(18) } else { 1_000 };
            let intent = world.intent(side, n, 40_000 * (1 + u128::from(n)), cap);
            world.request(intent, n).await
        }
        5 => world.answer(question(n), 0, Answer::Approve).await,
        6 | 7 => world.answer(question(n), 1, Answer::Approve).await,
        8 => {
            world.answer(question(n), 2, Answer::Decline).await?;
            world.answer(question(n), 0, Answer::Decline).await
        }
        9 => world.act(Command::CancelProposal { proposal: question(n), person: MAKER }).await,
        10 => {
            world.wait(2_000);
            world.act(Command::ExpireProposal { proposal: question(n) }).await
        }
        11 | 12 => world.authorise(n, 1, Bytes(vec![n; 8]), 900).await,
        13 => world.authorise(n, 2, Bytes(vec![n; 9]), 950).await,
        14 => world.refuse(n, 1, 1).await,
        15 => {
            let transaction = format!("{n:064x}");
            let signed = AttemptSigned { attempt: 1, raw: Bytes(vec![n; 7]), transaction };
            world.act(Command::RecordSigned { transfer: transfer(n), signed }).await
        }
        16 => world.act(Command::RecordBroadcast { transfer: transfer(n), attempt: 1 }).await,
        17 => {
            world
                .confirm(
                    n,
                    40_000 * (1 + u128::from(n)),
                    700,
                    if n.is_multiple_of(2) { 300 } else { 0 },
                )
                .await
        }
        18 => {
            let reason = "no signer answers".to_owned();
            world.fail(n, reason).await
        }
        19 => signers(world, n).await,
        20 => policy(world, n).await,
        21 => rarer(world, side, n).await,
        22 => officer(world, side, n).await,
        // Often enough that some transfers reach their end.
        _ => advance(world, side, n).await,
    }
}

/// The next regular step of deposit and transfer `n`.
async fn advance(world: &mut World, side: Side, n: u8) -> Result<(), Refusal> {
    let amount = 40_000 * (1 + u128::from(n));
    let state =
        world.state.transfers.get(&transfer(n)).map_or("unknown", |transfer| transfer.name());
    match state {
        "unknown" if !world.state.deposits.contains_key(&World::deposit_id(side, n)) => {
            world.see(side, n, 500_000).await?;
            world.credit(side, n).await
        }
        "unknown" => {
            let intent = world.intent(side, n, amount, 1_000);
            world.request(intent, n).await
        }
        "awaiting-approval" => {
            world.answer(question(n), 0, Answer::Approve).await?;
            world.answer(question(n), 1, Answer::Approve).await
        }
        "approved" => world.authorise(n, 1, Bytes(vec![n; 8]), 900).await,
        "signing" => {
            let signed =
                AttemptSigned { attempt: 1, raw: Bytes(vec![n]), transaction: format!("{n:064x}") };
            world.act(Command::RecordSigned { transfer: transfer(n), signed }).await
        }
        "signed" => world.act(Command::RecordBroadcast { transfer: transfer(n), attempt: 1 }).await,
        "confirmed" if n < 3 => {
            world.act(Command::ReorganiseTransfer { transfer: transfer(n) }).await
        }
        "confirmed" => world.act(Command::SettleTransfer { transfer: transfer(n) }).await,
        _ => world.confirm(n, amount, 700, if side == LTC { 300 } else { 0 }).await,
    }
}

async fn reorganise(world: &mut World, side: Side, n: u8) -> Result<(), Refusal> {
    let deposit = World::deposit_id(side, n);
    world.act(Command::ReorganiseDeposit { deposit }).await
}

async fn signers(world: &mut World, n: u8) -> Result<(), Refusal> {
    let id = signer(1 + n % 4);
    let reason = "connection refused".to_owned();
    world.act(world.reach(id)).await?;
    world.act(Command::LoseSigner { signer: id, reason }).await
}

async fn policy(world: &mut World, n: u8) -> Result<(), Refusal> {
    let proposal = ProposalId(Uuid::from_u128(0x700 + u128::from(n)));
    let version = world.state.charter.in_force()?.policy.version + 1;
    let subject = Subject::PolicyChange(world.policy(version));
    let expires_at = world.now().plus_seconds(600);
    world.act(Command::Propose { proposal, subject, maker: MAKER, expires_at }).await?;
    for approver in 0..2 {
        world.answer(proposal, approver, Answer::Approve).await?;
    }
    world.act(Command::EnactPolicy { proposal }).await
}

async fn rarer(world: &mut World, side: Side, n: u8) -> Result<(), Refusal> {
    match n {
        0 => {
            let address = format!("lmore{}", world.state.head.position.get()).parse().unwrap();
            let path = next_path(&world.state, LTC.wallet(), Branch::Deposit)?;
            world.derive(LTC, path.branch, path.index, address).await
        }
        1..=3 => {
            let reason = "it reverted".to_owned();
            let block = BlockRef { height: 9, hash: "00".to_owned() };
            let fee = strongroom_domain::Amount::new(500);
            let transfer = transfer(n);
            let attempt = 1;
            world.act(Command::FailTransferOnChain { transfer, attempt, block, fee, reason }).await
        }
        _ => {
            let reason = "it cheated".to_owned();
            let culprit = Some(signer(1));
            let quarantined = Quarantined { reason, culprit };
            world.act(Command::QuarantineKey { key: side.key(), quarantined }).await
        }
    }
}

/// An officer stops one payment, or all payments until a quorum allows them again.
async fn officer(world: &mut World, side: Side, n: u8) -> Result<(), Refusal> {
    let reason = "a report of theft".to_owned();
    if n < 3 {
        let stopped = Stopped { person: OFFICER, reason };
        return world.act(Command::StopTransfer { transfer: transfer(n), stopped }).await;
    }
    let number = u128::from(world.state.head.position.get());
    let freeze = FreezeId(Uuid::from_u128(number));
    let scope = FreezeScope::Wallet(side.wallet());
    world.act(Command::Freeze(freeze::Set { freeze, scope, person: OFFICER, reason })).await?;
    let proposal = ProposalId(Uuid::from_u128(0x9_0000 + number));
    let subject = Unfreeze { freezes: [freeze].into() }.into();
    let expires_at = world.now().plus_seconds(600);
    world.act(Command::Propose { proposal, subject, maker: MAKER, expires_at }).await?;
    for approver in 0..2 {
        world.answer(proposal, approver, Answer::Approve).await?;
    }
    Ok(())
}

/// Events that these histories don't have: about stuck payments, sweeps, cosigners, compliance and supervisors.
/// `domain`'s histories and the tests with real nodes (`tests/`) have them.
const ONLY_ELSEWHERE: [&str; 17] = [
    "transfer.cleared",
    "deposit.matured",
    "deposit.withheld",
    "account.restricted",
    "account.name-requested",
    "transfer.return-authorised",
    "transfer.fee-cap-raised",
    "transfer.abandonment-approved",
    "transfer.abandoned",
    "transfer.lapsed",
    "account.hold-raised",
    "transfer.batch-formed",
    "transfer.batched",
    "transfer.unbatched",
    "transfer.move-requested",
    "transfer.partially-signed",
    "transfer.attempt-found",
];

/// Shows that the random histories are not empty.
#[tokio::test]
async fn histories_hold_all_transfer_account_and_deposit_events() {
    let mut seen = BTreeSet::new();
    let mut number = 1_u32;
    let mut next = || {
        // The generator from Numerical Recipes.
        number = number.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        number.to_be_bytes()[0]
    };
    for _ in 0..24 {
        let choices: Vec<_> = (0..160).map(|_| (next(), next())).collect();
        let world = history(&choices).await;
        let records = world.log.read_from(Position::FIRST, 1000).await.unwrap();
        let events = records.iter().flat_map(|record| read(record).events);
        seen.extend(events.map(|(_, event)| event.kind()));
    }
    let kinds = [TransferEvent::KINDS, AccountEvent::KINDS, DepositEvent::KINDS].concat();
    for kind in kinds {
        let is_elsewhere = ONLY_ELSEWHERE.contains(&kind);
        assert_ne!(
            seen.contains(kind),
            is_elsewhere,
            "{kind}: add it to a history, or correct the list"
        );
    }
}
