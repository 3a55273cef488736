//! A compromised server asks signers to sign batches whose transaction doesn't match their members,
//! or whose members would be paid twice.
//!
//! A *batch* is one transaction that pays several approved withdrawals, its *members*. It can fail
//! only once its signers have *abstained*: promised that they have not signed it and never will.
//! Each `case!` names an attack and the response that the signer must give.

use strongroom_chains::bitcoin::{self as utxo, CoinSelection};
use strongroom_domain::{
    Amount, Command, FreezeId, Network, TransferId, form_batch,
    freeze::{self, FreezeScope},
    proposal::CancelOnChain,
    protocol::{SignerRequest, SignerResponse},
    transfer::{Abstention, BatchWithdrawal, ReturnAuthorized, ReturnPurpose},
    wallet::Utxo,
};
use strongroom_domain_testkit::names::{OLA, any_failure, clock};
use strongroom_signer::signing_history::SigningHistory;
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet,
    wallet::{CHANGE, COIN, FEE, MAX_FEE, TransferRequest, unknown_address},
};
use uuid::Uuid;

use super::{
    catalog::{Case, assert_response, case},
    cluster::Cluster,
    governed::propose_and_approve,
    stuck::cancellation,
    witnesses::{certificate, resume, roll_back},
};

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// Changes what the transaction of a batch pays.
type Tamper = fn(&mut Vec<BatchWithdrawal>);

/// Two approved payments with the same address and amount, and a UTXO that covers both.
struct TwoPayees {
    members: [TransferRequest; 2],
    utxo: Utxo,
}

impl TwoPayees {
    fn approved(cluster: &mut Cluster, wallet: &TestWallet) -> Self {
        let utxo = wallet.fund(&mut cluster.ledger);
        Self { members: [(); 2].map(|()| wallet.request_and_approve(&mut cluster.ledger)), utxo }
    }

    /// Writes a batch of both, whose transaction actually costs `fee`.
    fn authorize(
        &self,
        cluster: &mut Cluster,
        wallet: &TestWallet,
        fee: u128,
        tamper: Tamper,
    ) -> TransferId {
        let batch = TransferId(Uuid::now_v7());
        let members: Vec<_> = self.members.iter().map(|member| member.intent.transfer).collect();
        let mut withdrawals =
            form_batch(&cluster.ledger.state, batch, &members).unwrap().withdrawals;
        tamper(&mut withdrawals);
        let paid: u128 = withdrawals.iter().map(|withdrawal| withdrawal.amount.units()).sum();
        let change = Some(Amount::new(COIN - paid - fee)).filter(|change| !change.is_zero());
        let plan = CoinSelection { inputs: vec![self.utxo.clone()], change, fee: Amount::new(fee) };
        let chain = utxo::Chain::for_network(NETWORK).unwrap();
        let key_of = |path| Some(wallet.key_of(path));
        let unsigned = utxo::build_batch(chain, &withdrawals, &plan, CHANGE, key_of).unwrap();
        let attempt = wallet.attempt(unsigned.to_bytes(), FEE);
        let utxos = vec![self.utxo.outpoint.clone()];
        cluster.ledger.run(Command::AuthorizeBatch { batch, members, attempt, utxos });
        batch
    }
}

#[test]
fn a_batch_pays_exactly_its_members() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(NETWORK);
    let cases: [(Case, u128, Tamper); 5] = [
        (
            case!("an attacker in place of a member's payee", Refused(SignerIntentMismatch)),
            FEE,
            |withdrawals| {
                withdrawals[1].destination = unknown_address(NETWORK);
            },
        ),
        (
            case!(
                "one output for two members with the same address and amount",
                Refused(SignerIntentMismatch)
            ),
            FEE,
            |withdrawals| withdrawals.truncate(1),
        ),
        (
            case!("the right sum, divided differently", Refused(SignerIntentMismatch)),
            FEE,
            |withdrawals| {
                withdrawals[0].amount = Amount::new(withdrawals[0].amount.units() + 1);
                withdrawals[1].amount = Amount::new(withdrawals[1].amount.units() - 1);
            },
        ),
        (case!("an extra output", Refused(SignerIntentMismatch)), FEE, |withdrawals| {
            withdrawals
                .push(BatchWithdrawal { amount: Amount::new(1_000), ..withdrawals[0].clone() });
        }),
        (case!("a higher fee than stated", Refused(SignerIntentMismatch)), 2 * MAX_FEE, |_| ()),
    ];
    for (case, fee, tamper) in cases {
        let batch = TwoPayees::approved(&mut cluster, &wallet).authorize(
            &mut cluster,
            &wallet,
            fee,
            tamper,
        );
        assert_response(case, &cluster.synced_signer(0).start_signing(batch, 1));
    }
    let pair = TwoPayees::approved(&mut cluster, &wallet);
    let batch = pair.authorize(&mut cluster, &wallet, FEE, |_| ());
    assert_response(
        case!("a member requested by its own ID", Refused(WalletReserved)),
        &cluster.synced_signer(0).start_signing(pair.members[0].intent.transfer, 1),
    );
    drop(cluster.signed(&wallet, batch));
    let signer = cluster.index(wallet.signers[0]);
    let response =
        cluster.synced_signer(signer).request(&SignerRequest::Abstain { transfer: batch });
    assert_response(
        case!(
            "an abstention from a batch whose signature the server hides",
            Refused(SignerAttemptConflict)
        ),
        &response,
    );

    let pair = TwoPayees::approved(&mut cluster, &wallet);
    let batch = pair.authorize(&mut cluster, &wallet, FEE, |_| ());
    let address = pair.members[0].intent.destination.clone();
    let scope = FreezeScope::Destination { network: NETWORK, address };
    let freeze = FreezeId(Uuid::now_v7());
    let reason = "a report".to_owned();
    cluster.ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
    assert_response(
        case!("a member that was frozen after it joined", Refused(Frozen)),
        &cluster.synced_signer(0).start_signing(batch, 1),
    );
}

#[test]
fn a_failed_batch_is_never_signed_but_its_members_are() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(NETWORK);
    let pair = TwoPayees::approved(&mut cluster, &wallet);
    let transfer = pair.authorize(&mut cluster, &wallet, FEE, |_| ());
    let abstain = |signer| match cluster
        .synced_signer(cluster.index(signer))
        .request(&SignerRequest::Abstain { transfer })
    {
        SignerResponse::Abstained { signature } => Abstention { signer, signature },
        other => panic!("{other:?}"),
    };
    let abstentions = wallet.signers.iter().copied().map(abstain).collect();
    assert_response(
        case!("a batch from which the signer has abstained", Refused(SignerAttemptConflict)),
        &cluster.synced_signer(0).start_signing(transfer, 1),
    );
    let reason = any_failure();
    cluster.ledger.run(Command::FailTransfer { transfer, reason, abstentions });
    wallet.authorize_honestly(&mut cluster.ledger, &pair.members[0], &pair.utxo);
    cluster.sign(&wallet, pair.members[0].intent.transfer);
}

/// A quorum rolls the log back to before a signed batch. Signers must still remember that they paid
/// its members.
#[test]
fn a_restored_log_pays_no_member_of_a_lost_batch_again() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(NETWORK);
    let paid = TwoPayees::approved(&mut cluster, &wallet);
    let other = TwoPayees::approved(&mut cluster, &wallet);
    let spare = wallet.fund(&mut cluster.ledger);
    let restored = cluster.ledger.clone();
    let batch = paid.authorize(&mut cluster, &wallet, FEE, |_| ());
    drop(cluster.signed(&wallet, batch));
    for signer in 0..cluster.signers.len() {
        drop(cluster.synced_signer(signer));
    }
    let agreed = certificate(&restored, cluster.ledger.head());
    for signer in 0..cluster.signers.len() {
        cluster.signers[signer].stop();
        // As if the batch had ended long ago, so that the rollback must restore it from the archive.
        let journal = cluster.signers[signer].data.join("journal");
        SigningHistory::open(&journal).unwrap().compact(cluster.ledger.now, |_| true).unwrap();
        assert!(roll_back(&cluster, signer, &agreed));
        cluster.signers[signer].start();
    }
    cluster.ledger = restored;
    resume(&mut cluster.ledger, agreed);

    let [first, second] = paid.members;
    wallet.authorize_honestly(&mut cluster.ledger, &first, &spare);
    assert_response(
        case!(
            "a member of a batch that a rollback lost, with other UTXOs",
            Refused(SignerAttemptConflict)
        ),
        &cluster.synced_signer(0).start_signing(first.intent.transfer, 1),
    );
    let mixed = TwoPayees { members: [other.members[0].clone(), second], utxo: other.utxo };
    let batch = mixed.authorize(&mut cluster, &wallet, FEE, |_| ());
    assert_response(
        case!("a member of the lost batch in a new batch", Refused(SignerAttemptConflict)),
        &cluster.synced_signer(0).start_signing(batch, 1),
    );
    let (unsigned, fee) = cancellation(&wallet, &mixed.utxo);
    let attempt = wallet.numbered_attempt(2, unsigned, fee);
    let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
    cluster.ledger.run(Command::AuthorizeReturn { transfer: batch, returned });
    assert_response(
        case!(
            "a cancellation of the new batch, which would free its funds",
            Refused(SignerAttemptConflict)
        ),
        &cluster.synced_signer(0).start_signing(batch, 2),
    );
    // Otherwise nothing could end it.
    propose_and_approve(
        &mut cluster.ledger,
        CancelOnChain { transfer: batch, excluded_by: None }.into(),
    );
    cluster.sign(&wallet, batch);
    cluster.assert_signs_withdrawal(&wallet);
}
