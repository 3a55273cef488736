//! Batches whose transaction pays something else than their members, and members that would be paid twice.

use strongroom_chains::bitcoin::{self as utxo, Plan};
use strongroom_domain::freeze::{self, FreezeScope};
use strongroom_domain::protocol::{Order, Reply};
use strongroom_domain::transfer::{Abstention, BatchPayout, ReturnAuthorised, ReturnPurpose};
use strongroom_domain::wallet::Coin;
use strongroom_domain::{Amount, Command, FreezeId, Network, TransferId, form_batch};
use uuid::Uuid;

use super::catalogue::answers;
use super::forge::{clock, strange_address};
use super::stuck::cancellation;
use super::transactions::{CHANGE, COIN, Custody, FEE, FEE_CAP, TransferRequest};
use super::witnesses::{certificate, resume};
use super::world::World;

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// Changes what the transaction of a batch pays.
type Bend = fn(&mut Vec<BatchPayout>);

/// Two approved payments with the same address and amount, and a UTXO that covers both.
struct TwoPayees {
    members: [TransferRequest; 2],
    coin: Coin,
}

impl TwoPayees {
    fn approved(world: &mut World, custody: &Custody) -> Self {
        let coin = custody.fund(&mut world.forge);
        Self { members: [(); 2].map(|()| custody.ask_and_approve(&mut world.forge)), coin }
    }

    /// Writes a batch of both, whose transaction really costs `fee`.
    fn authorise(&self, world: &mut World, custody: &Custody, fee: u128, bend: Bend) -> TransferId {
        let batch = TransferId(Uuid::now_v7());
        let members: Vec<_> = self.members.iter().map(|member| member.intent.transfer).collect();
        let mut payouts = form_batch(&world.forge.state, batch, &members).unwrap().payouts;
        bend(&mut payouts);
        let paid: u128 = payouts.iter().map(|payout| payout.amount.units()).sum();
        let change = Some(Amount::new(COIN - paid - fee)).filter(|change| !change.is_zero());
        let plan = Plan { inputs: vec![self.coin.clone()], change, fee: Amount::new(fee) };
        let chain = utxo::Chain::of(NETWORK).unwrap();
        let key_of = |path| Some(custody.key_of(path));
        let unsigned = utxo::build_batch(chain, &payouts, &plan, CHANGE, key_of).unwrap();
        let attempt = custody.attempt(unsigned.to_bytes(), FEE);
        let utxos = vec![self.coin.outpoint.clone()];
        world.forge.run(Command::AuthoriseBatch { batch, members, attempt, utxos });
        batch
    }
}

#[test]
fn a_batch_pays_exactly_its_members() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(NETWORK);
    let cases: [(&str, u128, Bend); 5] = [
        ("batch-pays-a-stranger", FEE, |payouts| payouts[1].destination = strange_address(NETWORK)),
        ("batch-pays-one-of-two-equal-members", FEE, |payouts| payouts.truncate(1)),
        ("batch-moves-money-between-members", FEE, |payouts| {
            payouts[0].amount = Amount::new(payouts[0].amount.units() + 1);
            payouts[1].amount = Amount::new(payouts[1].amount.units() - 1);
        }),
        ("batch-with-an-output-more", FEE, |payouts| {
            payouts.push(BatchPayout { amount: Amount::new(1_000), ..payouts[0].clone() });
        }),
        ("batch-costs-more-than-stated", 2 * FEE_CAP, |_| ()),
    ];
    for (case, fee, bend) in cases {
        let batch =
            TwoPayees::approved(&mut world, &custody).authorise(&mut world, &custody, fee, bend);
        answers(case, &world.reader(0).commit(batch, 1));
    }
    let pair = TwoPayees::approved(&mut world, &custody);
    let batch = pair.authorise(&mut world, &custody, FEE, |_| ());
    answers("batch-member-alone", &world.reader(0).commit(pair.members[0].intent.transfer, 1));
    drop(world.signed(&custody, batch));
    let signer = world.index(custody.signers[0]);
    let reply = world.reader(signer).ask(&Order::Abstain { transfer: batch });
    answers("batch-abstention-after-a-hidden-signature", &reply);

    let pair = TwoPayees::approved(&mut world, &custody);
    let batch = pair.authorise(&mut world, &custody, FEE, |_| ());
    let address = pair.members[0].intent.destination.clone();
    let scope = FreezeScope::Destination { network: NETWORK, address };
    let freeze = FreezeId(Uuid::now_v7());
    let person = world.forge.people.officer;
    let reason = "a report".to_owned();
    world.forge.run(Command::Freeze(freeze::Set { freeze, scope, person, reason }));
    answers("batch-member-frozen-since", &world.reader(0).commit(batch, 1));
}

#[test]
fn a_failed_batch_is_never_signed_but_its_members_are() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(NETWORK);
    let pair = TwoPayees::approved(&mut world, &custody);
    let transfer = pair.authorise(&mut world, &custody, FEE, |_| ());
    let abstain = |signer| match world.reader(world.index(signer)).ask(&Order::Abstain { transfer })
    {
        Reply::Abstained { signature } => Abstention { signer, signature },
        other => panic!("{other:?}"),
    };
    let abstentions = custody.signers.iter().copied().map(abstain).collect();
    answers("batch-after-an-abstention", &world.reader(0).commit(transfer, 1));
    let reason = "nobody signs".to_owned();
    world.forge.run(Command::FailTransfer { transfer, reason, abstentions });
    custody.authorise_honestly(&mut world.forge, &pair.members[0], &pair.coin);
    world.sign(&custody, pair.members[0].intent.transfer);
}

#[test]
fn a_restored_log_pays_no_member_of_a_lost_batch_again() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(NETWORK);
    let paid = TwoPayees::approved(&mut world, &custody);
    let other = TwoPayees::approved(&mut world, &custody);
    let spare = custody.fund(&mut world.forge);
    let restored = world.forge.clone();
    let batch = paid.authorise(&mut world, &custody, FEE, |_| ());
    drop(world.signed(&custody, batch));
    for signer in 0..world.signers.len() {
        drop(world.reader(signer));
    }
    let agreed = certificate(&restored, world.forge.head());
    for signer in 0..world.signers.len() {
        world.signers[signer].stop();
        assert!(resume(&world, signer, &agreed));
        world.signers[signer].start();
    }
    world.forge = restored;
    world.forge.run(Command::ResumeLog(agreed));

    let [first, second] = paid.members;
    custody.authorise_honestly(&mut world.forge, &first, &spare);
    answers("batch-lost-member-alone", &world.reader(0).commit(first.intent.transfer, 1));
    let mixed = TwoPayees { members: [other.members[0].clone(), second], coin: other.coin };
    let batch = mixed.authorise(&mut world, &custody, FEE, |_| ());
    answers("batch-lost-member-in-another-batch", &world.reader(0).commit(batch, 1));
    let (unsigned, fee) = cancellation(&custody, &mixed.coin);
    let attempt = custody.numbered_attempt(2, unsigned, fee);
    let returned = ReturnAuthorised { returns: ReturnPurpose::Cancellation, attempt };
    world.forge.run(Command::AuthoriseReturn { transfer: batch, returned });
    answers("batch-lost-member-cancelled", &world.reader(0).commit(batch, 2));
    world.pays(&custody);
}
