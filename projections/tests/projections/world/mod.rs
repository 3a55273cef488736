//! A small institution (the house) on a real log, for tests of several crates. `domain` decides every entry. Keys come
//! from fixed seeds, and are used only here.
//!
//! The house has one client, with an account and a wallet on each of two networks ([`Side`]). Litecoin's wallet has
//! UTXOs and a key in shares, and Ethereum's has account nonces and a key that one signer holds. Tests number deposits
//! and transfers: most functions take such a number `n`.

pub(crate) mod founding;
#[path = "../../../../tests/fixtures/src/founding.rs"]
mod shared;

use ed25519_dalek::SigningKey;
use shared::{evidence, public, sign};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, Branch, Bytes, ClientId, Command, Date,
    DepositId, Digest, Event, Intent, KeyId, LogId, Network, PersonId, ProposalId, Recorded,
    Refusal, SignerId, Spends, State, Stream, Timestamp, TransferId, WalletId, decide,
    deposit::{BlockRef, DepositSeen, Origin},
    key::{CeremonyPlan, Confirmed, Protocol, Proven, RoundPublished},
    proposal::{Booking, Subject},
    proposal_context,
    statement::{self, Answer},
    transfer::{self, Abstention, AttemptAuthorised, AttemptRefused},
    wallet::{self, AddressDerived, Coin, Funds, OutPoint},
};
use strongroom_store::{
    Append, AppendLog, ReadLog, Record,
    ledger::{EntryRef, Payload, export::Pair},
};
use uuid::Uuid;

pub(crate) const MAKER: PersonId = PersonId(Uuid::from_u128(1));
pub(crate) const OFFICER: PersonId = PersonId(Uuid::from_u128(5));
pub(crate) const APPROVERS: [PersonId; 3] =
    [PersonId(Uuid::from_u128(2)), PersonId(Uuid::from_u128(3)), PersonId(Uuid::from_u128(4))];
pub(crate) const CLIENT: ClientId = ClientId(Uuid::from_u128(0x50));
pub(crate) const LOG: LogId = LogId(Uuid::from_u128(0x60));

pub(crate) const LTC: Side = Side { network: Network::LITECOIN_REGTEST, id: 0x20 };
pub(crate) const ETH: Side = Side { network: Network::ETHEREUM_DEV, id: 0x21 };

/// A network, with the house's account, wallet and key on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Side {
    pub(crate) network: Network,
    id: u128,
}

impl Side {
    pub(crate) fn account(self) -> AccountId {
        AccountId(Uuid::from_u128(self.id))
    }

    pub(crate) fn wallet(self) -> WalletId {
        WalletId(Uuid::from_u128(0x100 + self.id))
    }

    pub(crate) fn key(self) -> KeyId {
        KeyId(Uuid::from_u128(0x200 + self.id))
    }

    fn ceremony(self) -> ProposalId {
        ProposalId(Uuid::from_u128(0x300 + self.id))
    }

    fn asset(self) -> Asset {
        self.network.native_asset()
    }

    fn plan(self) -> CeremonyPlan {
        let (protocol, threshold, holders) = if self == LTC {
            (Protocol::FrostSecp256k1Tr, 2, 1..=3)
        } else {
            (Protocol::Pkcs11Secp256k1, 1, 4..=4)
        };
        let participants = holders.map(signer).collect();
        CeremonyPlan { key: self.key(), protocol, threshold, participants }
    }
}

pub(crate) fn signer(n: u8) -> SignerId {
    SignerId(Uuid::from_u128(0x400 + u128::from(n)))
}

/// The number of the only transfer that has a reference. It pays in LTC, on the house's first day.
pub(crate) const ORDER: u8 = 211;
const REFERENCE: &str = "payout-4711";

pub(crate) fn transfer(n: u8) -> TransferId {
    if n == ORDER {
        let day = "2026-11-22".parse().unwrap();
        return TransferId::ordered(LTC.account(), &shared::label(REFERENCE), day);
    }
    TransferId(Uuid::from_u128(0x500 + u128::from(n)))
}

/// The proposal for [`transfer`] `n`.
pub(crate) fn question(n: u8) -> ProposalId {
    ProposalId(Uuid::from_u128(0x600 + u128::from(n)))
}

/// Facts about a network that the house can't know itself.
#[derive(Clone)]
pub(crate) struct Facts {
    pub(crate) public_key: Bytes,
    pub(crate) deposit: Address,
    pub(crate) change: Address,
    pub(crate) destination: Address,
    /// The key's spend proof.
    pub(crate) prove: fn(&str) -> Bytes,
}

impl Facts {
    /// Invented values.
    pub(crate) fn invented(name: &str) -> Self {
        let address = |text: &str| format!("{name}{text}").parse().unwrap();
        Self {
            public_key: Bytes(vec![2; 33]),
            deposit: address("deposit"),
            change: address("change"),
            destination: address("destination"),
            prove: |_| Bytes(vec![7; 64]),
        }
    }
}

pub(crate) struct World {
    pub(crate) log: Arc<dyn AppendLog>,
    pub(crate) state: State,
    pub(crate) ltc: Facts,
    pub(crate) eth: Facts,
    /// In microseconds.
    clock: AtomicU64,
}

pub(crate) fn key_of(id: Uuid) -> SigningKey {
    SigningKey::from_bytes(&Digest::of(id.as_bytes()).0)
}

/// Decodes a record like `domain` does.
pub(crate) fn read(record: &Record) -> Recorded {
    Recorded::read(&record.entry.borrow(), record.leaf(), &record.payload).unwrap()
}

impl World {
    pub(crate) fn new(log: Arc<dyn AppendLog>, ltc: Facts, eth: Facts) -> Self {
        let start: Timestamp = "2026-11-22T12:00:00.000000Z".parse().unwrap();
        let clock = AtomicU64::new(start.micros());
        Self { log, state: State::default(), ltc, eth, clock }
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_micros(self.clock.load(Ordering::SeqCst))
    }

    /// The server has reached this signer.
    pub(crate) fn reach(&self, signer: SignerId) -> Command {
        let report = shared::report(LOG, signer, self.now(), |text| sign(&key_of(signer.0), text));
        Command::ReachSigner { signer, report }
    }

    pub(crate) fn wait(&self, seconds: u64) {
        self.clock.fetch_add(seconds * 1_000_000, Ordering::SeqCst);
    }

    fn facts(&self, side: Side) -> &Facts {
        if side == LTC { &self.ltc } else { &self.eth }
    }

    /// Decides about a command, appends an entry with its events, and reads it back.
    pub(crate) async fn act(&mut self, command: Command) -> Result<(), Refusal> {
        self.clock.fetch_add(1, Ordering::SeqCst);
        let events = decide(&self.state, command.clone(), self.now())?;
        if !events.is_empty() {
            self.append(&command, &events).await;
        }
        Ok(())
    }

    /// Lets a transfer fail, with abstentions of all signers of its attempts.
    pub(crate) async fn fail(&mut self, n: u8, reason: String) -> Result<(), Refusal> {
        let transfer = transfer(n);
        let attempts = self.state.transfers.get(&transfer).and_then(|transfer| transfer.attempts());
        let named = attempts.into_iter().flat_map(|attempts| &attempts.named);
        let promises = named.map(|signer| {
            let text = statement::abstention(LOG, transfer, *signer);
            Abstention { signer: *signer, signature: sign(&key_of(signer.0), &text) }
        });
        let abstentions = promises.collect();
        self.act(Command::FailTransfer { transfer, reason, abstentions }).await
    }

    async fn append(&mut self, command: &Command, events: &[(Stream, Event)]) {
        let payload = Recorded::payload(command, events).unwrap();
        let entry = EntryRef {
            position: self.state.head.position.next().unwrap(),
            time: self.now(),
            actor: "worker",
            payload_root: Payload::parse(&payload).unwrap().root(),
            prev: self.state.head.leaf,
        };
        let pair = Pair { entry: entry.encode().unwrap(), payload };
        let append = Append { entries: vec![pair], idempotency: None };
        let head = self.log.append(append).await.unwrap().head;
        let records = self.log.read_from(head.position, 1).await.unwrap();
        self.state.evolve(&read(&records[0])).unwrap();
    }

    /// Creates two keys, wallets, accounts and their addresses.
    pub(crate) async fn furnish(&mut self) {
        for side in [LTC, ETH] {
            self.make_key(side).await;
            let asset = side.asset();
            let account = side.account();
            let open = Command::OpenAccount { account, client: CLIENT, asset, person: MAKER };
            self.act(open).await.unwrap();
            let wallet = side.wallet();
            let network = side.network;
            let key = side.key();
            let tier = wallet::Tier::Hot;
            self.act(Command::CreateWallet { wallet, network, key, tier, person: MAKER })
                .await
                .unwrap();
            self.derive(side, Branch::Deposit, 0, self.facts(side).deposit.clone()).await.unwrap();
        }
        self.derive(LTC, Branch::Change, 0, self.ltc.change.clone()).await.unwrap();
    }

    pub(crate) async fn derive(
        &mut self,
        side: Side,
        branch: Branch,
        index: u32,
        address: Address,
    ) -> Result<(), Refusal> {
        let account = matches!(branch, Branch::Deposit).then(|| side.account());
        let path = AddressPath { branch, index };
        let derived = AddressDerived { address, path, account };
        self.act(Command::DeriveAddress { wallet: side.wallet(), derived }).await
    }

    async fn make_key(&mut self, side: Side) {
        let proposal = side.ceremony();
        let plan = side.plan();
        let maker = MAKER;
        let expires_at = self.now().plus_seconds(3_600);
        let cosigners = Vec::new();
        let ask = |plan| Command::RequestKey { proposal, plan, cosigners, maker, expires_at };
        self.act(ask(plan.clone())).await.unwrap();
        for approver in [0, 1] {
            self.answer(proposal, approver, Answer::Approve).await.unwrap();
        }
        let key = side.key();
        for signer in plan.participants.iter().copied().filter(|_| plan.threshold > 1) {
            let published =
                RoundPublished { signer, epoch: 1, round: 1, package: Bytes(vec![1, 2]) };
            self.act(Command::PublishRound { key, published }).await.unwrap();
        }
        for signer in plan.participants {
            let public_key = self.facts(side).public_key.clone();
            let public_package = Bytes(vec![]);
            let text = statement::confirmation(LOG, key, signer, &public_key, &public_package);
            let signature = sign(&key_of(signer.0), &text);
            let confirmed = Confirmed { signer, public_key, public_package, signature };
            self.act(Command::ConfirmKey { key, confirmed }).await.unwrap();
        }
        let Facts { public_key, prove, .. } = self.facts(side);
        let signatures = vec![prove(&statement::spend_proof(LOG, key, 1, public_key))];
        let proven = Proven { epoch: 1, signatures };
        self.act(Command::ProveKey { key, proven }).await.unwrap();
    }

    /// Approver `n` signs an answer.
    pub(crate) async fn answer(
        &mut self,
        proposal: ProposalId,
        approver: usize,
        answer: Answer,
    ) -> Result<(), Refusal> {
        let approver = APPROVERS[approver % 3];
        let context = proposal_context(&self.state, proposal)?;
        let answers = self.state.proposals[&proposal].answers().unwrap();
        let text = statement::approval(&self.state, &context, answers, answer, approver);
        let key = key_of(approver.0);
        let (key, evidence) = (public(&key), evidence(&key, &text));
        self.act(Command::AnswerProposal { proposal, answer, approver, key, evidence }).await
    }

    /// Opens an account in LTC for the other client with this number.
    pub(crate) async fn open_for_another_client(&mut self, n: u8) -> AccountId {
        let account = AccountId(Uuid::from_u128(0xc000 + u128::from(n)));
        let client = ClientId(Uuid::from_u128(0xd000 + u128::from(n)));
        let open = Command::OpenAccount { account, client, asset: LTC.asset(), person: MAKER };
        self.act(open).await.unwrap();
        account
    }

    /// Proposes a booking that is ordered today, and approves it.
    pub(crate) async fn book(
        &mut self,
        reference: &str,
        from: &[(AccountId, u128)],
        to: &[(AccountId, u128)],
    ) -> ProposalId {
        let part = |part: &(AccountId, u128)| (part.0, Amount::new(part.1));
        let subject = Subject::Book(Booking {
            reference: shared::label(reference),
            ordered: Date::of(self.now()),
            from: from.iter().map(part).collect(),
            to: to.iter().map(part).collect(),
        });
        let proposal = subject.proposal_id().unwrap();
        let expires_at = self.now().plus_seconds(600);
        self.act(Command::Propose { proposal, subject, maker: MAKER, expires_at }).await.unwrap();
        for approver in 0..2 {
            self.answer(proposal, approver, Answer::Approve).await.unwrap();
        }
        proposal
    }

    pub(crate) fn deposit_id(side: Side, n: u8) -> DepositId {
        DepositId::of(side.network, &place_of(side, n))
    }

    pub(crate) async fn see(&mut self, side: Side, n: u8, amount: u128) -> Result<(), Refusal> {
        let seen = DepositSeen {
            wallet: side.wallet(),
            address: self.facts(side).deposit.clone(),
            account: side.account(),
            asset: side.asset(),
            amount: Amount::new(amount),
            origin: Origin::Payment,
            place: place_of(side, n),
            block: block(n),
            senders: None,
        };
        self.act(Command::SeeDeposit { deposit: Self::deposit_id(side, n), seen }).await
    }

    pub(crate) async fn credit(&mut self, side: Side, n: u8) -> Result<(), Refusal> {
        let deposit = Self::deposit_id(side, n);
        self.act(Command::CreditDeposit { deposit, confirmations: 2 }).await
    }

    pub(crate) fn intent(&self, side: Side, n: u8, amount: u128, fee_cap: u128) -> Intent {
        Intent {
            transfer: transfer(n),
            account: side.account(),
            wallet: side.wallet(),
            network: side.asset().network(),
            asset: side.asset(),
            amount: Amount::new(amount),
            includes_fee: false,
            destination: self.facts(side).destination.clone(),
            request: None,
            call: None,
            to_contract: false,
            reference: (n == ORDER).then(|| shared::label(REFERENCE)),
            fees_from: side.account(),
            fee_cap: Amount::new(fee_cap),
        }
    }

    pub(crate) async fn request(&mut self, intent: Intent, n: u8) -> Result<(), Refusal> {
        let proposal = question(n);
        let maker = MAKER;
        let expires_at = self.now().plus_seconds(3_600);
        self.act(Command::RequestTransfer { intent, proposal, maker, expires_at }).await
    }

    /// Authorises an attempt that spends free funds.
    pub(crate) async fn authorise(
        &mut self,
        n: u8,
        attempt: u32,
        unsigned: Bytes,
        fee: u128,
    ) -> Result<(), Refusal> {
        let transfer = transfer(n);
        let request = self.state.transfers.get(&transfer).and_then(|transfer| transfer.request());
        let side = request
            .map_or(LTC, |request| if request.intent.asset == ETH.asset() { ETH } else { LTC });
        let spends = match &self.state.wallets[&side.wallet()].holding()?.funds {
            Funds::Coins(coins) => Spends::Utxos(match coins.reserved.get(&transfer) {
                Some(mine) => mine.keys().cloned().collect(),
                None => coins.free.keys().take(1).cloned().collect(),
            }),
            Funds::Balance(balance) => {
                Spends::AccountNonce(match balance.reserved.get(&transfer) {
                    Some(mine) => mine.account_nonce.unwrap(),
                    None => balance.lowest_nonce(),
                })
            }
        };
        let plan = side.plan();
        let signers = plan.participants.into_iter().take(plan.threshold.into()).collect();
        let attempt = AttemptAuthorised {
            attempt,
            unsigned,
            fee: Amount::new(fee),
            key: side.key(),
            signers,
        };
        self.act(Command::AuthoriseAttempt { transfer, attempt, spends }).await
    }

    pub(crate) async fn refuse(
        &mut self,
        n: u8,
        attempt: u32,
        signer_number: u8,
    ) -> Result<(), Refusal> {
        let rule = strongroom_domain::Rule::SignerExpired;
        let reason = "too late".to_owned();
        let refused = AttemptRefused { attempt, signer: signer(signer_number), rule, reason };
        self.act(Command::RecordRefusal { transfer: transfer(n), refused }).await
    }

    /// Confirms the first attempt. `change` is what returns to the wallet in a UTXO, or 0.
    pub(crate) async fn confirm(
        &mut self,
        n: u8,
        paid: u128,
        fee: u128,
        change: u128,
    ) -> Result<(), Refusal> {
        let paid = Amount::new(paid);
        let fee = Amount::new(fee);
        let stored = self.state.transfers.get(&transfer(n));
        let signed = stored.and_then(|transfer| transfer.attempts()?.signed.as_ref());
        let txid = signed.map(|signed| signed.transaction.clone()).unwrap_or_default();
        let block = block(n);
        let transaction = txid.clone();
        let confirmed =
            transfer::Confirmed { attempt: 1, child: None, transaction, vout: 0, block, paid, fee };
        let path = AddressPath { branch: Branch::Change, index: 0 };
        let coin = Coin::new(OutPoint { txid: txid.into(), vout: 1 }, Amount::new(change), path);
        let change = (change > 0).then_some(coin).into_iter().collect();
        self.act(Command::ConfirmTransfer { transfer: transfer(n), confirmed, change }).await
    }

    pub(crate) fn reader(&self) -> Arc<dyn ReadLog> {
        Arc::clone(&self.log) as Arc<dyn ReadLog>
    }
}

fn place_of(side: Side, n: u8) -> String {
    let txid = Digest([n; 32]);
    if side == LTC { format!("{txid}:0") } else { txid.to_string() }
}

pub(crate) fn block(n: u8) -> BlockRef {
    BlockRef { height: u64::from(n), hash: Digest([n; 32]).to_string() }
}
