//! Writes long logs for benchmarks. A log is valid, has real signatures, and is the same for the same
//! seed.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    clippy::must_use_candidate,
    reason = "whoever can't write a log has nothing to measure"
)]

use std::io::Write;

use ed25519_dalek::SigningKey;
use k256::ecdsa::{self, signature::hazmat::PrehashSigner as _};
use strongroom_chains::{
    Context, Estimate, Payer, Planned, Quote, TransferContext, address_of, bitcoin, check, family,
    key_address, planner, spend_proof,
};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, Bytes, ClientId, Command, DepositId, Digest,
    Head, Intent, KeyId, LogId, Network, PersonId, ProposalId, Recorded, SignerId, State,
    Timestamp, TransferId, WalletId,
    charter::{Person, Role},
    decide,
    deposit::{BlockRef, DepositSeen, Origin},
    key::{ActiveKey, CeremonyPlan, Confirmed, Protocol, Proven},
    next_path,
    policy::{Destination, Policy},
    proposal_context,
    statement::{self, Answer},
    transfer::{self, AttemptAuthorised, AttemptSigned, Transfer},
    wallet::{AddressDerived, Holding, Tier},
};
use strongroom_ledger::{EntryRef, Payload, export::Writer, leaf_hash};
use uuid::{Builder, Uuid};

use crate::founding::{self, evidence, public};

/// On Bitcoin Cash one key in an HSM has as many addresses as a wallet needs, and they are derived
/// without elliptic curves.
pub const NETWORK: Network = Network::BITCOIN_CASH_REGTEST;
const DEPOSITED: Amount = Amount::new(1_000_000);
const PAID: Amount = Amount::new(400_000);
const FEE_CAP: u128 = 10_000;
/// 2026-01-01.
const START: Timestamp = Timestamp::from_micros(1_767_225_600_000_000);
/// Microseconds between two commands.
const STEP: u64 = 250_000;
const DAY_MS: u64 = 86_400_000;

/// How fast time passes with the numbers of payments and deposits, in milliseconds.
#[derive(Clone, Copy)]
struct Pace {
    /// Between the dates of two ids.
    between_ids: u64,
    between_blocks: u64,
}

/// As many payments and deposits as possible, with a thousand deposits in each block.
const DENSE: Pace = Pace { between_ids: 1, between_blocks: 1_000 };

/// How much a log contains.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Each has an account, an address and a deposit, all in one wallet.
    pub clients: u32,
    /// Transfers that the policy refused.
    pub refused: u32,
    /// Transfers that were approved, signed and paid.
    pub paid: u32,
}

impl Size {
    /// Six million entries, a million clients, addresses and UTXOs, and a million closed transfers.
    pub const FULL: Self = Self { clients: 1_000_000, refused: 866_000, paid: 134_000 };
    /// Hardly more than a charter and a wallet.
    pub const LEAST: Self = Self { clients: 10, refused: 0, paid: 0 };

    /// The same with a part of everything.
    #[must_use]
    pub fn divided_by(self, parts: u32) -> Self {
        let part = |count: u32| count.checked_div(parts).unwrap_or(count);
        Self { clients: part(self.clients), refused: part(self.refused), paid: part(self.paid) }
    }
}

fn digest(seed: u64, what: &str, number: u32) -> Digest {
    Digest::tagged("strongroom/long-log", &[&seed.to_string(), what, &number.to_string()])
}

/// The institution whose log it is. All of its keys and ids come from the seed, so it can also
/// continue a log that was written before.
pub struct House {
    seed: u64,
    pace: Pace,
    log: LogId,
    maker: PersonId,
    approvers: Vec<(PersonId, SigningKey)>,
    signer: SignerId,
    identity: SigningKey,
    /// The wallet's key, as if it were in the signer's HSM.
    device: ecdsa::SigningKey,
    key: KeyId,
    wallet: WalletId,
}

impl House {
    pub fn new(seed: u64) -> Self {
        let key = |what, number| SigningKey::from_bytes(&digest(seed, what, number).0);
        let approver = |number| (PersonId(id(seed, "approver", number)), key("approver", number));
        Self {
            seed,
            pace: DENSE,
            log: LogId(id(seed, "log", 0)),
            maker: PersonId(id(seed, "maker", 0)),
            approvers: (0..3).map(approver).collect(),
            signer: SignerId(id(seed, "signer", 0)),
            identity: key("signer", 0),
            device: ecdsa::SigningKey::from_slice(&digest(seed, "device", 0).0).unwrap(),
            key: KeyId(id(seed, "key", 0)),
            wallet: WalletId(id(seed, "wallet", 0)),
        }
    }

    pub fn account(&self, client: u32) -> AccountId {
        AccountId(id(self.seed, "account", client))
    }

    pub fn transfer(&self, number: u32) -> TransferId {
        TransferId(self.dated_id("transfer", number))
    }

    pub fn proposal(&self, number: u32) -> ProposalId {
        ProposalId(self.dated_id("proposal", number))
    }

    /// An id whose date is later than those of lower numbers, because the log's readers forget old ones.
    fn dated_id(&self, what: &str, number: u32) -> Uuid {
        let digest = digest(self.seed, what, number);
        let since_start = self.pace.between_ids.saturating_mul(number.into());
        let millis = (START.micros() / 1_000).saturating_add(since_start);
        Builder::from_unix_timestamp_millis(millis, digest.0.first_chunk().unwrap()).into_uuid()
    }

    fn public_key(&self) -> Bytes {
        Bytes(self.device.verifying_key().to_encoded_point(true).as_bytes().to_vec())
    }

    /// An address of others. The policy allows payments only to number 0.
    fn elsewhere(&self, number: u32) -> Address {
        let key = digest(self.seed, "elsewhere", number);
        let key = ecdsa::SigningKey::from_slice(&key.0).unwrap();
        address_of(NETWORK, key.verifying_key().to_encoded_point(true).as_bytes()).unwrap()
    }

    fn holding<'a>(&self, state: &'a State) -> &'a Holding {
        state.wallets[&self.wallet].holding().unwrap()
    }

    fn active<'a>(&self, state: &'a State) -> &'a ActiveKey {
        state.keys[&self.key].existing().unwrap()
    }

    fn found(&self) -> Command {
        let approvers = self.approvers.iter().map(|(id, key)| founding::approver(*id, key));
        let mut people: Vec<Person> = approvers.collect();
        people.push(founding::person(self.maker, Role::Initiator));
        let officer = PersonId(id(self.seed, "officer", 0));
        people.push(founding::person(officer, Role::Officer));
        let address = self.elsewhere(0);
        let label = founding::label("exchange");
        let policy = Policy {
            destinations: vec![Destination { network: NETWORK, address, label, calls: Vec::new() }],
            confirmations: [(NETWORK, 1)].into(),
            ..founding::policy([(NETWORK.native_asset(), FEE_CAP)])
        };
        let signers = vec![founding::signer(self.signer, &self.identity)];
        let charter = founding::charter(self.log, people, signers, policy);
        founding::founded(charter, self.approvers.iter().map(|(id, key)| (*id, key)))
    }

    fn request_key(&self, now: Timestamp) -> Command {
        let protocol = Protocol::Pkcs11Secp256k1;
        let participants = vec![self.signer];
        let plan = CeremonyPlan { key: self.key, protocol, threshold: 1, participants };
        Command::RequestKey {
            proposal: ProposalId(self.key.0),
            plan,
            cosigners: Vec::new(),
            maker: self.maker,
            expires_at: now.plus_seconds(3_600),
        }
    }

    fn confirm_key(&self) -> Command {
        let signer = self.signer;
        let public_key = self.public_key();
        let public_package = Bytes::default();
        let text =
            statement::confirmation(self.log, self.key, signer, &public_key, &public_package);
        let signature = founding::sign(&self.identity, &text);
        let confirmed = Confirmed { signer, public_key, public_package, signature };
        Command::ConfirmKey { key: self.key, confirmed }
    }

    fn prove_key(&self) -> Command {
        let text = statement::spend_proof(self.log, self.key, 1, &self.public_key());
        let signature = Bytes(self.sign_hash(&spend_proof::digest(&text)).to_vec());
        Command::ProveKey {
            key: self.key,
            proven: Proven { epoch: 1, signatures: vec![signature] },
        }
    }

    fn sign_hash(&self, hash: &[u8; 32]) -> [u8; 64] {
        let signature: ecdsa::Signature = self.device.sign_prehash(hash).unwrap();
        signature.normalize_s().unwrap_or(signature).to_bytes().into()
    }

    pub fn open_account(&self, client: u32) -> Command {
        Command::OpenAccount {
            account: self.account(client),
            client: ClientId(id(self.seed, "client", client)),
            asset: NETWORK.native_asset(),
            person: self.maker,
        }
    }

    /// Gives a client the wallet's next address.
    pub fn derive(&self, state: &State, client: u32) -> Command {
        let path = next_path(state, self.wallet, Branch::Deposit).unwrap();
        self.derive_at(state, path, Some(self.account(client)))
    }

    fn derive_at(&self, state: &State, path: AddressPath, account: Option<AccountId>) -> Command {
        let address = key_address(self.active(state), NETWORK, path).unwrap();
        let derived = AddressDerived { address, path, account };
        Command::DeriveAddress { wallet: self.wallet, derived }
    }

    /// Records a deposit to a client's address, and credits it. Addresses are in the order of clients.
    pub fn deposit(&self, state: &State, number: u32, client: u32) -> [Command; 2] {
        let place = format!("{}:0", digest(self.seed, "deposit", number));
        let since_start = self.pace.between_ids.saturating_mul(number.into());
        let height = since_start.checked_div(self.pace.between_blocks).unwrap_or_default();
        let path = AddressPath::deposit(client);
        let seen = DepositSeen {
            wallet: self.wallet,
            address: self.holding(state).addresses.at(path).unwrap().clone(),
            account: self.account(client),
            asset: NETWORK.native_asset(),
            amount: DEPOSITED,
            origin: Origin::Payment,
            place: place.clone(),
            block: self.block(height),
            senders: None,
        };
        let deposit = DepositId::of(NETWORK, &place);
        let credit = Command::CreditDeposit { deposit, confirmations: 6 };
        [Command::SeeDeposit { deposit, seen }, credit]
    }

    fn block(&self, height: u64) -> BlockRef {
        let number = u32::try_from(height).unwrap();
        BlockRef { height, hash: digest(self.seed, "block", number).to_string() }
    }

    /// Asks for a transfer. The policy refuses all destinations except number 0.
    pub fn request(&self, now: Timestamp, number: u32, client: u32, to: u32) -> Command {
        let intent = Intent {
            transfer: self.transfer(number),
            account: self.account(client),
            wallet: self.wallet,
            network: NETWORK,
            asset: NETWORK.native_asset(),
            amount: PAID,
            includes_fee: false,
            destination: self.elsewhere(to),
            request: None,
            call: None,
            to_contract: false,
            reference: None,
            fees_from: self.account(client),
            fee_cap: Amount::new(FEE_CAP),
        };
        let maker = self.maker;
        let expires_at = now.plus_seconds(3_600);
        Command::RequestTransfer { intent, proposal: self.proposal(number), maker, expires_at }
    }

    /// The approval of one of three people. Two are needed.
    pub fn approve(&self, state: &State, proposal: ProposalId, who: usize) -> Command {
        let (approver, key) = &self.approvers[who];
        let answers = state.proposals[&proposal].answers().unwrap();
        let context = proposal_context(state, proposal).unwrap();
        let answer = Answer::Approve;
        let text = statement::approval(state, &context, answers, answer, *approver);
        let approver = *approver;
        let evidence = evidence(key, &text);
        Command::AnswerProposal { proposal, answer, approver, key: public(key), evidence }
    }

    /// Plans an approved transfer, as the server does.
    pub fn plan(&self, state: &State, transfer: TransferId) -> Command {
        let request = state.transfers[&transfer].request().unwrap();
        let payer = Payer::of(state, request).unwrap();
        let quote = Quote::new(&bitcoin::Quote { per_kvb: 1_000, floor_per_kvb: 1_000 });
        let estimate = Estimate::Succeeds { gas: 0 };
        let planned = planner(NETWORK).unwrap().plan(&payer, request, &estimate, &quote);
        let (Planned { unsigned, fee }, spends) = planned.unwrap();
        let key = self.key;
        let signers = vec![self.signer];
        let attempt = AttemptAuthorised { attempt: 1, unsigned, fee, key, signers };
        Command::AuthoriseAttempt { transfer, attempt, spends }
    }

    fn sign(&self, state: &State, transfer: TransferId) -> Command {
        let case = TransferContext::of(state, transfer).unwrap();
        let payloads = check(&case, state.time).unwrap().sign.into_iter();
        let signatures = payloads.map(|payload| self.sign_hash(&payload.hash().unwrap()));
        let signed = case.assemble(&signatures.collect::<Vec<_>>()).unwrap();
        let signed = AttemptSigned { attempt: 1, raw: signed.raw, transaction: signed.id };
        Command::RecordSigned { transfer, signed }
    }

    fn confirm(&self, state: &State, transfer: TransferId) -> Command {
        let attempts = state.transfers.get(&transfer).and_then(Transfer::attempts).unwrap();
        let signed = attempts.signed.as_ref().unwrap();
        let confirmed = transfer::Confirmed {
            attempt: 1,
            child: None,
            transaction: signed.transaction.clone(),
            vout: 0,
            block: self.block(0),
            paid: attempts.request.intent.amount_after_fee(attempts.current.fee).unwrap(),
            fee: attempts.current.fee,
        };
        let wallet = Context::of(state, self.wallet).unwrap();
        let change = family(NETWORK).unwrap().change(&wallet, &signed.raw).unwrap();
        Command::ConfirmTransfer { transfer, confirmed, change }
    }
}

/// The id of something that is never forgotten, so its date doesn't matter.
fn id(seed: u64, what: &str, number: u32) -> Uuid {
    let digest = digest(seed, what, number);
    Builder::from_unix_timestamp_millis(START.micros() / 1_000, digest.0.first_chunk().unwrap())
        .into_uuid()
}

/// Writes a log in the form of an export, which is also that of a signer's copy.
pub fn write(out: impl Write, seed: u64, size: Size) -> Head {
    let mut log = Log {
        house: House::new(seed),
        state: State::default(),
        time: START,
        out: Writer::new(out),
    };
    log.begin();
    for client in 0..size.clients {
        log.run(|house, _| house.open_account(client));
        log.run(|house, state| house.derive(state, client));
    }
    for client in 0..size.clients {
        let [see, credit] = log.house.deposit(&log.state, client, client);
        log.run(|_, _| see);
        log.run(|_, _| credit);
    }
    for number in 0..size.refused {
        let now = log.time;
        let client = number.checked_rem(size.clients).unwrap_or_default();
        log.run(|house, _| house.request(now, number, client, 1));
    }
    for number in size.refused..size.refused.saturating_add(size.paid) {
        log.pay(number, number.checked_rem(size.clients).unwrap_or_default(), |intent| intent);
    }
    log.out.finish().unwrap();
    log.state.head
}

/// Makes the log of a year in which each payment follows a deposit of the same amount, and calls `each_day` with the
/// state after each day. Writes nothing: only the memory that the state takes is of interest.
pub fn live_a_year(clients: u32, daily_payments: u32, mut each_day: impl FnMut(u32, &State)) {
    let between_ids = DAY_MS.checked_div(daily_payments.into()).unwrap();
    let pace = Pace { between_ids, between_blocks: 600_000 };
    let mut log = Log {
        house: House { pace, ..House::new(1) },
        state: State::default(),
        time: START,
        out: Writer::new(std::io::sink()),
    };
    log.begin();
    for client in 0..clients {
        log.run(|house, _| house.open_account(client));
        log.run(|house, state| house.derive(state, client));
    }
    for number in 0..daily_payments.saturating_mul(365) {
        let since_start = between_ids.saturating_mul(number.into()).saturating_mul(1_000);
        // At first, opening the accounts takes longer than the payments' pace.
        log.time = log.time.max(Timestamp::from_micros(START.micros().saturating_add(since_start)));
        let client = number.checked_rem(clients).unwrap();
        let [see, credit] = log.house.deposit(&log.state, number, client);
        log.run(|_, _| see);
        log.run(|_, _| credit);
        log.pay(number, client, |intent| {
            // Then the payment spends the whole deposit, and leaves no change.
            Intent { amount: DEPOSITED, includes_fee: true, ..intent }
        });
        if number.checked_rem(daily_payments) == Some(0) {
            each_day(number.checked_div(daily_payments).unwrap(), &log.state);
        }
    }
}

struct Log<W> {
    house: House,
    state: State,
    time: Timestamp,
    out: Writer<W>,
}

impl<W: Write> Log<W> {
    /// The charter, and a wallet that can be used.
    fn begin(&mut self) {
        let now = self.time;
        self.run(|house, _| house.found());
        self.run(|house, _| house.request_key(now));
        for who in 0..2 {
            self.run(|house, state| house.approve(state, ProposalId(house.key.0), who));
        }
        self.run(|house, _| house.confirm_key());
        self.run(|house, _| house.prove_key());
        self.run(|house, _| Command::CreateWallet {
            wallet: house.wallet,
            network: NETWORK,
            key: house.key,
            tier: Tier::Hot,
            person: house.maker,
        });
        let change = AddressPath { branch: Branch::Change, index: 0 };
        self.run(|house, state| house.derive_at(state, change, None));
    }

    fn pay(&mut self, number: u32, client: u32, change_intent: impl FnOnce(Intent) -> Intent) {
        let transfer = self.house.transfer(number);
        let request = self.house.request(self.time, number, client, 0);
        let Command::RequestTransfer { intent, proposal, maker, expires_at } = request else {
            return;
        };
        let intent = change_intent(intent);
        self.run(|_, _| Command::RequestTransfer { intent, proposal, maker, expires_at });
        for who in 0..2 {
            self.run(|house, state| house.approve(state, house.proposal(number), who));
        }
        self.run(|house, state| house.plan(state, transfer));
        self.run(|house, state| house.sign(state, transfer));
        self.run(|_, _| Command::RecordBroadcast { transfer, attempt: 1 });
        self.run(|house, state| house.confirm(state, transfer));
        self.run(|_, _| Command::SettleTransfer { transfer });
    }

    fn run(&mut self, command: impl FnOnce(&House, &State) -> Command) {
        let command = command(&self.house, &self.state);
        let events = decide(&self.state, command.clone(), self.time).unwrap();
        let payload = Recorded::payload(&command, &events).unwrap();
        let time = self.time;
        let last = self.state.head;
        let position = last.position.next().unwrap();
        let payload_root = Payload::parse(&payload).unwrap().root();
        let entry = EntryRef { position, time, actor: "long-log", payload_root, prev: last.leaf };
        let entry = entry.encode().unwrap();
        self.out.write(&entry, &payload).unwrap();
        let head = Head { position, leaf: leaf_hash(&entry) };
        self.state.evolve(&Recorded { head, time, command, events }).unwrap();
        self.time = Timestamp::from_micros(time.micros().saturating_add(STEP));
    }
}

#[cfg(test)]
mod tests {
    use strongroom_domain::audit::Audited;
    use strongroom_ledger::{
        Chain,
        export::{Pair, Reader},
    };

    use super::*;

    fn written(seed: u64) -> (Vec<u8>, Head) {
        let mut log = Vec::new();
        let head = write(&mut log, seed, Size { clients: 30, refused: 20, paid: 3 });
        (log, head)
    }

    #[test]
    fn a_long_log_is_valid_and_determined_by_its_seed() {
        let (log, head) = written(7);
        assert_eq!((&log, head), (&written(7).0, written(7).1));
        assert_ne!(head, written(8).1);
        let mut chain = Chain::start();
        let mut audited = Audited::default();
        for pair in Reader::new(log.as_slice()) {
            let Pair { entry, payload } = pair.unwrap();
            let parsed = chain.extend(&entry, &payload).unwrap();
            let recorded = Recorded::read(&parsed, leaf_hash(&entry), &payload).unwrap();
            strongroom_chains::accept(&mut audited, &recorded, |_, _| ()).unwrap();
            if let Command::ProveKey { key, proven } = &recorded.command {
                spend_proof::check_proven(audited.state(), *key, proven).unwrap();
            }
        }
        let state = audited.state();
        assert_eq!(state.head, head);
        assert_eq!((state.accounts.len(), state.deposits.len()), (30, 30));
        assert!(state.transfers.len() == 23 && state.open_transfers.is_empty());
        let free = &House::new(7).holding(state).funds;
        assert_eq!(free.coins().unwrap().free.len(), 30, "each payment has change");
    }
}
