//! A cold wallet. This signer, another offline signer and a device hold its key, and two of them
//! must sign.

use bitcoin::{
    OutPoint as Spent, ScriptBuf, Sequence, Transaction, TxIn, TxOut, Txid, Witness,
    absolute::LockTime, consensus::encode::serialize, hashes::Hash as _, transaction::Version,
};
use ed25519_dalek::SigningKey;
use strongroom_chains::{
    address_of,
    bitcoin::{
        self as utxo, CHANGE, Chain, Plan,
        multisig::{Places, build},
    },
    key_address, spend_proof,
};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, Bytes, ClientId, Command, DepositId, Intent,
    KeyId, Network, ProposalId, SignerId, Spends, TransferId, WalletId,
    charter::{Enrolment, Link},
    deposit::{BlockRef, DepositSeen, Origin},
    key::{
        CeremonyPlan, Confirmed, Cosigner as Device, CosignerProven, Protocol, Proven,
        RoundPublished,
    },
    policy::{Destination, Policy},
    protocol::Reply,
    statement,
    transfer::AttemptAuthorised,
    wallet::{AddressDerived, Coin, Tier},
};
use strongroom_secrets::Secret;
use strongroom_signer::cosigner::Cosigner;
use uuid::Uuid;

use super::log::{Log, MAKER};
use crate::founding;

const NETWORK: Network = Network::LITECOIN_REGTEST;
const DEPOSIT: AddressPath = AddressPath { branch: Branch::Deposit, index: 0 };
const WALLET: WalletId = WalletId(Uuid::from_u128(0x70));
const ACCOUNT: AccountId = AccountId(Uuid::from_u128(0x71));
/// The other offline signer. It is only simulated.
const OTHER: SignerId = SignerId(Uuid::from_u128(0x72));
const COIN: u128 = 1_000_000;
const AMOUNT: u128 = 400_000;
const FEE: u128 = 10_000;

/// The only destination on the allowlist.
fn destination() -> Address {
    let point = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
    address_of(NETWORK, &point.parse::<Bytes>().unwrap().array::<33>().unwrap()).unwrap()
}

pub(super) fn policy() -> Policy {
    let destination = Destination {
        network: NETWORK,
        address: destination(),
        label: founding::label("known"),
        calls: Vec::new(),
    };
    Policy {
        destinations: vec![destination],
        confirmations: [(NETWORK, 3)].into(),
        ..founding::policy([(NETWORK.native_asset(), 100_000)])
    }
}

/// The identity key of the other signer.
fn other_identity() -> SigningKey {
    SigningKey::from_bytes(&[73; 32])
}

/// Enrols the other signer.
pub(super) fn other_enrolment() -> Enrolment {
    Enrolment { link: Link::Offline, label: None, ..founding::signer(OTHER, &other_identity()) }
}

/// The parts of the key that the other signer and the device hold.
fn others() -> [Cosigner; 2] {
    [1, 2].map(|seed| Cosigner::of(Secret::new(vec![seed; 64])))
}

fn expression(cosigner: &Cosigner) -> String {
    cosigner.expression("48h/2h/0h/2h").unwrap().to_string()
}

/// Requests the key and approves it.
pub(crate) fn request(log: &mut Log, me: SignerId) -> KeyId {
    let key = KeyId(Uuid::now_v7());
    let protocol = Protocol::MultisigP2wsh;
    let plan = CeremonyPlan { key, protocol, threshold: 2, participants: vec![me, OTHER] };
    let [_, device] = others();
    let device = Device { name: founding::label("device"), key: expression(&device) };
    log.request(plan, vec![device])
}

/// Records what the signer answered in a round of the key's ceremony, and what the other signer
/// answers.
pub(crate) fn record(log: &mut Log, key: KeyId, me: SignerId, reply: &Reply) {
    match reply.clone() {
        Reply::Stepped { message, .. } => {
            let [other, _] = others();
            let theirs = Bytes(expression(&other).into_bytes());
            for (signer, package) in [(me, message), (OTHER, theirs)] {
                let published = RoundPublished { signer, epoch: 1, round: 1, package };
                log.run(Command::PublishRound { key, published });
            }
        }
        Reply::Confirmed { confirmed } => {
            let log_id = log.state.charter.in_force().unwrap().log;
            let public = &confirmed.public_key;
            let package = &confirmed.public_package;
            let text = statement::confirmation(log_id, key, OTHER, public, package);
            let signature = founding::sign(&other_identity(), &text);
            let theirs = Confirmed { signer: OTHER, signature, ..confirmed.clone() };
            for confirmed in [confirmed, theirs] {
                log.run(Command::ConfirmKey { key, confirmed });
            }
        }
        other => panic!("{other:?}"),
    }
}

/// Records this signer's part of the key's spend proof, lets the others add theirs, and creates the wallet
/// with some money in it.
pub(crate) fn fund(log: &mut Log, key: KeyId, own_signature: &Bytes) -> (Coin, Bytes) {
    let active = log.state.keys[&key].active().unwrap().clone();
    let descriptor = Places::of_key(&active).unwrap().descriptor;
    let log_id = log.state.charter.in_force().unwrap().log;
    let text = statement::spend_proof(log_id, key, 1, active.proven_as());
    let digest = spend_proof::digest(&text);
    // In the descriptor's order.
    let mut signatures = vec![own_signature.clone(); 3];
    for cosigner in others() {
        let (place, _) = cosigner.place(&descriptor).unwrap();
        signatures[place] = Bytes(cosigner.prove(&descriptor, 1, digest).unwrap().to_vec());
    }
    for (place, signature) in (1..).zip(signatures.clone()) {
        let proven = CosignerProven { epoch: 1, place, signature };
        log.run(Command::ProveCosigner { key, proven });
    }
    log.run(Command::ProveKey { key, proven: Proven { epoch: 1, signatures } });
    let wallet = WALLET;
    let account = ACCOUNT;
    let network = NETWORK;
    log.run(Command::CreateWallet { wallet, network, key, tier: Tier::Cold, person: MAKER });
    let client = ClientId(Uuid::now_v7());
    let asset = NETWORK.native_asset();
    log.run(Command::OpenAccount { account, client, asset, person: MAKER });
    for (path, account) in [(DEPOSIT, Some(account)), (CHANGE, None)] {
        let address = key_address(&active, NETWORK, path).unwrap();
        log.run(Command::DeriveAddress {
            wallet,
            derived: AddressDerived { address, path, account },
        });
    }
    deposit(log, key_address(&active, NETWORK, DEPOSIT).unwrap())
}

/// Credits a deposit, and returns the transaction that made it.
fn deposit(log: &mut Log, address: Address) -> (Coin, Bytes) {
    let chain = Chain::of(NETWORK).unwrap();
    let to = utxo::Destination::parse(chain, address.as_str()).unwrap();
    let input = TxIn {
        previous_output: Spent { txid: Txid::from_byte_array([9; 32]), vout: 0 },
        script_sig: ScriptBuf::new(),
        sequence: Sequence::MAX,
        witness: Witness::new(),
    };
    let value = bitcoin::Amount::from_sat(u64::try_from(COIN).unwrap());
    let transaction = Transaction {
        version: Version::TWO,
        lock_time: LockTime::ZERO,
        input: vec![input],
        output: vec![TxOut { value, script_pubkey: to.script() }],
    };
    let place = format!("{}:0", transaction.compute_txid());
    let asset = NETWORK.native_asset();
    let amount = Amount::new(COIN);
    let coin = Coin::new(place.parse().unwrap(), amount, DEPOSIT);
    let block = BlockRef { height: 7, hash: transaction.compute_txid().to_string() };
    let deposit = DepositId::of(NETWORK, &place);
    let wallet = WALLET;
    let account = ACCOUNT;
    let origin = Origin::Payment;
    let senders = None;
    let seen =
        DepositSeen { wallet, address, account, asset, amount, origin, place, block, senders };
    log.run(Command::SeeDeposit { deposit, seen });
    log.run(Command::CreditDeposit { deposit, confirmations: 3 });
    (coin, Bytes(serialize(&transaction)))
}

/// Requests a payment and approves it.
pub(crate) fn approved(log: &mut Log, valid_s: u64) -> Intent {
    let transfer = TransferId(Uuid::now_v7());
    let proposal = ProposalId(Uuid::now_v7());
    let intent = Intent {
        transfer,
        account: ACCOUNT,
        wallet: WALLET,
        network: NETWORK,
        asset: NETWORK.native_asset(),
        amount: Amount::new(AMOUNT),
        includes_fee: false,
        destination: destination(),
        request: None,
        call: None,
        to_contract: false,
        reference: None,
        fees_from: ACCOUNT,
        fee_cap: Amount::new(100_000),
    };
    let expires_at = log.time.plus_seconds(valid_s);
    let maker = MAKER;
    let request = intent.clone();
    log.run(Command::RequestTransfer { intent: request, proposal, maker, expires_at });
    log.approve(proposal);
    intent
}

/// Builds the transaction of an approved payment.
pub(crate) fn pay(
    log: &mut Log,
    key: KeyId,
    me: SignerId,
    deposit: &(Coin, Bytes),
    intent: &Intent,
) -> TransferId {
    let (coin, previous) = deposit;
    let transfer = intent.transfer;
    let active = log.state.keys[&key].active().unwrap();
    let descriptor = Places::of_key(active).unwrap().descriptor;
    let plan = Plan {
        inputs: vec![coin.clone()],
        change: Some(Amount::new(COIN - AMOUNT - FEE)),
        fee: Amount::new(FEE),
    };
    let chain = Chain::of(NETWORK).unwrap();
    let built = build(chain, &descriptor, intent, &plan, CHANGE, |_| Some(previous.clone()));
    let unsigned = built.unwrap().to_bytes();
    let fee = Amount::new(FEE);
    let signers = vec![me];
    let attempt = AttemptAuthorised { attempt: 1, unsigned, fee, key, signers };
    let spends = Spends::Utxos(vec![coin.outpoint.clone()]);
    log.run(Command::AuthoriseAttempt { transfer, attempt, spends });
    transfer
}
