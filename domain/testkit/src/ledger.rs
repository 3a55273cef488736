//! A log in memory. It writes, reads and audits an entry for each decision, and balances the books
//! after each event. So every test that uses it checks these rules too.

use crate::{commands::*, names::*};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Amount, Branch, Bytes, Command, DepositId, Digest, Event, FundsModel, Head, Intent, KeyId,
    Network, PersonId, Position, ProposalId, Recorded, Refusal, Rule, Spends, State, Stream, Sums,
    Timestamp, WalletId,
    account::{AccountEvent, LedgerAccount},
    audit::{Audited, Violation},
    charter::{CharterText, LogResumed, Resumption, ResumptionSignature},
    decide,
    deposit::DepositSeen,
    key::{CeremonyPlan, Confirmed, Cosigner, CosignerProven, Protocol, Proven},
    policy::{Approvals, Demand, Destination, FeeCap, Policy},
    proposal::{Opened, Subject},
    proposal_context,
    statement::{self, Answer},
    wallet::{ChainAccount, Funds, Holding, Reservation, Tier, WalletEvent},
};
use strongroom_eventlog::{EntryRef, Payload, leaf_hash};

/// Audits the logs of these tests, which have placeholders instead of real addresses and transactions.
pub trait WithoutContentCheck {
    fn extend(&mut self, recorded: &Recorded) -> Result<(), Violation>;
}

impl WithoutContentCheck for Audited {
    fn extend(&mut self, recorded: &Recorded) -> Result<(), Violation> {
        self.extend_each(recorded, |_, _, _, _| Ok(()), |_, _| ())
    }
}

#[derive(Clone)]
pub struct TestLedger {
    /// By which the server decides.
    pub state: State,
    /// What a signer knows that has read every entry.
    pub audited: Audited,
    pub history: Vec<Recorded>,
    /// The date of the next entry.
    pub now: Timestamp,
    /// Debits less credits.
    balances: BTreeMap<LedgerAccount, i128>,
}

/// Writes the entry after `before` as a server does, and reads it as signers do.
pub fn entry(
    before: Head,
    time: Timestamp,
    command: &Command,
    events: &[(Stream, Event)],
) -> Recorded {
    entry_with_payload(before, time, &Recorded::payload(command, events).unwrap())
}

pub fn entry_with_payload(before: Head, time: Timestamp, payload: &[u8]) -> Recorded {
    let entry = EntryRef {
        position: before.position.next().unwrap(),
        time,
        actor: "somebody",
        payload_root: Payload::parse(payload).unwrap().root(),
        prev: before.leaf,
    };
    let leaf = leaf_hash(&entry.encode().unwrap());
    let recorded = Recorded::read(&entry, leaf, payload).unwrap();
    let streams: Vec<_> = recorded.events.iter().map(|(stream, _)| *stream).collect();
    assert_eq!(Recorded::streams(payload), Ok(streams));
    recorded
}

impl TestLedger {
    pub fn empty() -> Self {
        Self {
            state: State::default(),
            audited: Audited::default(),
            history: Vec::new(),
            now: "2026-11-22T12:00:00.000000Z".parse().unwrap(),
            balances: BTreeMap::new(),
        }
    }

    /// Only a charter.
    pub fn founded() -> Self {
        let mut ledger = Self::empty();
        let founders = [ANN, BEN, CAT, DAN];
        ledger.execute(Command::Found(founded(charter(), &founders))).unwrap();
        ledger
    }

    /// A certificate to go on from the last entry, signed by `who`.
    pub fn certificate(&self, number: u32, who: &[PersonId]) -> LogResumed {
        let from = self.state.head;
        let abandoned = Head {
            position: Position::new(from.position.get() + 9).unwrap(),
            leaf: Digest([9; 32]),
        };
        let resumption = Resumption { log: LOG, number, abandoned, from };
        let signature = |person: &PersonId| {
            let key = key_of(person.0);
            let text = statement::resumption(&resumption, *person);
            ResumptionSignature { person: *person, key: public(&key), signature: sign(&key, &text) }
        };
        let signatures = who.iter().map(signature).collect();
        LogResumed { signatures, resumption }
    }

    /// Two keys, with wallets, accounts and addresses, but no money.
    pub fn with_wallets() -> Self {
        Self::founded().create_wallets()
    }

    pub fn create_wallets(mut self) -> Self {
        let ledger = &mut self;
        ledger.make_key(frost_plan(), 0x90);
        ledger.make_key(token_plan(), 0x91);
        for (account, asset) in [(LTC_ACCOUNT, LTC), (ETH_ACCOUNT, ETH)] {
            ledger
                .execute(Command::OpenAccount { account, client: CLIENT, asset, person: MAKER })
                .unwrap();
        }
        for (wallet, network, key) in [
            (LTC_WALLET, Network::LITECOIN_REGTEST, FROST_KEY),
            (ETH_WALLET, Network::ETHEREUM_DEV, TOKEN_KEY),
        ] {
            ledger
                .execute(Command::CreateWallet {
                    wallet,
                    network,
                    key,
                    tier: Tier::Hot,
                    person: MAKER,
                })
                .unwrap();
        }
        ledger.execute(derive(LTC_WALLET, ltc_address(), Branch::Deposit, 0)).unwrap();
        ledger.execute(derive(LTC_WALLET, address("rltc1qchange"), Branch::Change, 0)).unwrap();
        ledger.execute(derive(ETH_WALLET, eth_address(), Branch::Deposit, 0)).unwrap();
        self
    }

    /// As [`Self::with_wallets`], with three deposits of 600 000 in each wallet.
    pub fn funded() -> Self {
        Self::with_wallets().fund()
    }

    pub fn fund(mut self) -> Self {
        for n in 1..=3 {
            for wallet in [LTC_WALLET, ETH_WALLET] {
                self.deposit(wallet, n, 600_000);
            }
        }
        self
    }

    /// 600 000 in the wallet and the account of [`ETH_WALLET`], on another network with ECDSA.
    pub fn on(network: Network) -> Self {
        let asset = network.native_asset();
        let to = Destination {
            network,
            address: address("0xExchange"),
            label: label("exchange"),
            calls: Vec::new(),
        };
        let policy = Policy {
            destinations: vec![to],
            rules: vec![
                rule("permitted", Demand::Permit),
                rule("two-agree", Approvals { require: quorum(2, "board") }),
                rule("fee", FeeCap { asset, max: Amount::new(10_000) }),
            ],
            confirmations: [(network, 1)].into(),
            ..policy()
        };
        let mut ledger = Self::empty();
        let founded = founded(CharterText { policy, ..charter() }, &[ANN, BEN, CAT, DAN]);
        ledger.execute(Command::Found(founded)).unwrap();
        ledger.make_key(token_plan(), 0x91);
        let account = ETH_ACCOUNT;
        let wallet = ETH_WALLET;
        ledger
            .execute(Command::OpenAccount { account, client: CLIENT, asset, person: MAKER })
            .unwrap();
        let key = TOKEN_KEY;
        let tier = Tier::Hot;
        ledger
            .execute(Command::CreateWallet { wallet, network, key, tier, person: MAKER })
            .unwrap();
        ledger.execute(derive(wallet, eth_address(), Branch::Deposit, 0)).unwrap();
        let (_, seen) = seen(wallet, 1, 600_000);
        let seen = DepositSeen { asset, ..seen };
        let deposit = DepositId::of(network, &seen.place);
        ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
        ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
        ledger
    }

    /// Decides a command, and records its events.
    pub fn execute(&mut self, command: Command) -> Result<Vec<Event>, Refusal> {
        let events = self.write(command)?;
        self.check_totals();
        Ok(events)
    }

    /// As [`Self::execute`], without checking every account, which takes too long in a log of thousands
    /// of entries.
    pub fn write(&mut self, command: Command) -> Result<Vec<Event>, Refusal> {
        let events = decide(&self.state, command.clone(), self.now)?;
        if !events.is_empty() {
            let recorded = entry(self.state.head, self.now, &command, &events);
            self.audited.extend(&recorded).unwrap();
            self.state.evolve(&recorded).unwrap();
            for (stream, event) in &events {
                self.balance(*stream, event);
            }
            self.history.push(recorded);
        }
        Ok(events.into_iter().map(|(_, event)| event).collect())
    }

    pub fn refused(&mut self, command: Command, rule: Rule) {
        match self.execute(command.clone()) {
            Err(refusal) => assert_eq!(refusal.rule, rule, "{refusal}"),
            Ok(events) => panic!("{command:?} was not refused but gave {events:?}"),
        }
    }

    /// Tests whether readers accept an entry with these events.
    pub fn forge(&self, command: &Command, events: &[(Stream, Event)]) -> Result<(), Violation> {
        let forged = entry(self.state.head, self.now, command, events);
        self.audited.clone().extend(&forged)
    }

    /// Checks that debits equal credits after every event.
    fn balance(&mut self, stream: Stream, event: &Event) {
        let entries = match event {
            Event::Account(AccountEvent::Posted(posted)) => &posted.entries,
            Event::Account(AccountEvent::HoldPosted(posted)) => &posted.entries,
            Event::Wallet(WalletEvent::Swept(swept)) => &swept.entries,
            _ => return,
        };
        for entry in entries {
            let amount = i128::try_from(entry.amount.units()).unwrap();
            assert!(amount > 0, "an entry of nothing in {stream}");
            *self.balances.entry(entry.debit).or_default() += amount;
            *self.balances.entry(entry.credit).or_default() -= amount;
        }
        assert_eq!(self.balances.values().sum::<i128>(), 0, "debits equal credits");
    }

    /// Returns debits less credits.
    pub fn debit_balance(&self, account: LedgerAccount) -> i128 {
        self.balances.get(&account).copied().unwrap_or_default()
    }

    fn check_totals(&self) {
        let mut owed = Sums::new();
        let mut holders = BTreeMap::<_, u32>::new();
        for (id, account) in &self.state.accounts {
            let claim = account.claim().unwrap();
            let sum = owed.entry(claim.asset).or_default();
            *sum = sum.checked_add(claim.total).unwrap_or(Amount::new(u128::MAX));
            let held: u128 = claim.holds.values().map(|hold| hold.units()).sum();
            assert_eq!(claim.pending(), Amount::new(held), "pending is the sum of the holds");
            assert!(claim.pending() <= claim.total, "an account is overdrawn");
            let total = i128::try_from(claim.total.units()).unwrap();
            assert_eq!(
                self.debit_balance(LedgerAccount::Client(*id)),
                -total,
                "the claim is what was credited"
            );
            let shortfall = i128::try_from(claim.shortfall.units()).unwrap();
            assert_eq!(self.debit_balance(LedgerAccount::Shortfall(*id)), shortfall);
            let client = claim.client;
            let item = claim.asset.item();
            *holders.entry(client).or_default() += 1;
            let is_listed = self.state.item_accounts.contains(&(client, *id));
            assert_eq!(is_listed, item.is_some(), "exactly the accounts in items are listed");
        }
        assert_eq!(self.state.account_holders, holders, "how many accounts each client has");
        let mut waiting = BTreeSet::new();
        for (id, transfer) in &self.state.transfers {
            if ["checking", "awaiting-approval"].contains(&transfer.name()) {
                let client = transfer.request().and_then(|request| request.client);
                waiting.extend(client.map(|client| (client, *id)));
            }
        }
        assert_eq!(self.state.waiting_transfers, waiting, "which transfers wait");
        let mut open = BTreeSet::new();
        for (id, proposal) in &self.state.proposals {
            let opened = proposal.answers().map(|answers| &answers.opened);
            let is_transfer = |opened: &&Opened| matches!(opened.subject, Subject::Transfer(_));
            open.extend(
                opened.filter(|opened| !is_transfer(opened)).map(|opened| (opened.maker, *id)),
            );
        }
        assert_eq!(self.state.open_proposals, open, "which proposals each person has open");
        owed.retain(|_, sum| !sum.is_zero());
        assert_eq!(self.state.reserves.owed(), owed, "the totals are the sums of all claims");
        for wallet in self.state.wallets.values() {
            check_reserved_once(wallet.holding().unwrap());
        }
        for proposal in self.state.proposals.values() {
            if let Some(answers) = proposal.answers() {
                let has_declined = |person| answers.declined.contains_key(person);
                assert!(!answers.approvals.keys().any(has_declined), "somebody answered twice");
                assert!(
                    !answers.approvals.contains_key(&answers.opened.maker),
                    "the maker counted"
                );
            }
        }
    }

    /// Lets time pass in the log.
    pub fn wait(&mut self, seconds: u64) {
        self.now = self.now.plus_seconds(seconds);
    }

    pub fn in_an_hour(&self) -> Timestamp {
        self.now.plus_seconds(3_600)
    }

    /// `who`'s answer, signed with their own key over the right statement.
    pub fn answer(&self, proposal: ProposalId, who: PersonId, answer: Answer) -> Command {
        let text = self.statement(proposal, who, answer);
        let key = key_of(who.0);
        let signature = sign(&key, &text);
        let evidence = strongroom_domain::approval_key::Evidence::Signature { signature };
        Command::AnswerProposal { proposal, answer, approver: who, key: public(&key), evidence }
    }

    /// Returns any text if the proposal isn't open.
    pub fn statement(&self, proposal: ProposalId, who: PersonId, answer: Answer) -> String {
        let answers = self.state.proposals.get(&proposal).and_then(|proposal| proposal.answers());
        match (proposal_context(&self.state, proposal), answers) {
            (Ok(context), Some(answers)) => {
                statement::approval(&self.state, &context, answers, answer, who)
            }
            _ => "there is nothing to answer".to_owned(),
        }
    }

    pub fn approve(&mut self, proposal: ProposalId, who: &[PersonId]) {
        for person in who {
            self.execute(self.answer(proposal, *person, Answer::Approve)).unwrap();
        }
    }

    /// Carries out the whole ceremony of a key.
    pub fn make_key(&mut self, plan: CeremonyPlan, proposal: u128) {
        let proposal = ProposalId(uuid::Uuid::from_u128(proposal));
        let maker = MAKER;
        let expires_at = self.in_an_hour();
        let cosigners = Vec::new();
        let ask = |plan| Command::RequestKey { proposal, plan, cosigners, maker, expires_at };
        self.execute(ask(plan.clone())).unwrap();
        self.approve(proposal, &[ANN, BEN]);
        for holder in &plan.participants {
            if plan.participants.len() > 1 {
                self.execute(round_one(plan.key, *holder)).unwrap();
            }
        }
        let length = if plan.protocol == Protocol::FrostEd25519 { 32 } else { 33 };
        for holder in &plan.participants {
            let public_key = Bytes(vec![2; length]);
            self.execute(confirmation_of(plan.key, *holder, public_key)).unwrap();
        }
        let proven = Proven { epoch: 1, signatures: vec![Bytes(vec![7; 64])] };
        self.execute(Command::ProveKey { key: plan.key, proven }).unwrap();
    }

    /// Records and credits deposit `n`.
    pub fn deposit(&mut self, wallet: WalletId, n: u8, amount: u128) -> DepositId {
        let (deposit, seen) = seen(wallet, n, amount);
        self.execute(Command::SeeDeposit { deposit, seen }).unwrap();
        self.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
        deposit
    }

    /// The request for transfer `n`.
    pub fn request(&self, n: u8, wallet: WalletId, amount: u128) -> Command {
        let expires_at = self.in_an_hour();
        let usual = intent(n, wallet, amount);
        let holding = self.state.wallets.get(&wallet).and_then(|wallet| wallet.holding().ok());
        let network = holding.map_or(usual.network, |holding| holding.network);
        let intent = Intent { network, asset: network.native_asset(), ..usual };
        Command::RequestTransfer {
            intent,
            proposal: transfer_proposal(n),
            maker: MAKER,
            expires_at,
        }
    }

    /// Requests transfer `n`, which two people approve.
    pub fn approve_transfer(&mut self, n: u8, wallet: WalletId, amount: u128) {
        self.execute(self.request(n, wallet, amount)).unwrap();
        self.approve(transfer_proposal(n), &[ANN, BEN]);
    }

    /// The failure of transfer `n`, with the abstention of every signer that an attempt named.
    pub fn fail(&self, n: u8) -> Command {
        let transfer = self.state.transfers.get(&transfer(n));
        let attempts = transfer.and_then(|transfer| transfer.attempts());
        let named = attempts.map(|attempts| attempts.named.clone()).unwrap_or_default();
        fail_with(n, named.into_iter().map(|signer| abstention(n, signer)).collect())
    }

    /// An attempt that spends free funds.
    pub fn attempt(&self, n: u8, attempt: u32) -> Command {
        let transfer = transfer(n);
        let request = self.state.transfers.get(&transfer).and_then(|transfer| transfer.request());
        let wallet = request.map_or(LTC_WALLET, |request| request.intent.wallet);
        let Holding { network, funds, .. } = self.state.wallets[&wallet].holding().unwrap();
        let spends = match funds {
            Funds::Coins(coins) => Spends::Utxos(match coins.reserved.get(&transfer) {
                Some(mine) => mine.keys().cloned().collect(),
                None => coins.free.keys().take(1).cloned().collect(),
            }),
            Funds::Balance(_) if network.funds() != FundsModel::Nonces => {
                Spends::Balance { own_pays_fee: false }
            }
            Funds::Balance(balance) => {
                Spends::AccountNonce(match balance.reserved.get(&transfer) {
                    Some(mine) => mine.account_nonce.unwrap(),
                    None => balance.lowest_nonce(),
                })
            }
        };
        Command::AuthoriseAttempt { transfer, attempt: attempt_of(wallet, attempt), spends }
    }

    /// As [`Self::approve_transfer`], with a first attempt.
    pub fn start_signing(&mut self, n: u8, wallet: WalletId, amount: u128) {
        self.approve_transfer(n, wallet, amount);
        self.execute(self.attempt(n, 1)).unwrap();
    }

    /// Whether signers would sign this attempt now.
    pub fn authorised(&self, n: u8, attempt: u32) -> Result<(), Refusal> {
        self.audited.authorised(transfer(n), attempt, self.now).map(drop)
    }

    pub fn ask_multisig(&self, plan: CeremonyPlan, cosigners: u8, proposal: ProposalId) -> Command {
        let cosigners: Vec<_> = (0..cosigners)
            .map(|n| Cosigner { name: label(&format!("vault-{n}")), key: format!("key {n}") })
            .collect();
        let maker = MAKER;
        let expires_at = self.in_an_hour();
        Command::RequestKey { proposal, plan, cosigners, maker, expires_at }
    }

    /// Carries out the ceremony of a multisig key. It has proven nothing yet.
    pub fn make_multisig(&mut self, plan: CeremonyPlan, cosigners: u8, proposal: ProposalId) {
        let key = plan.key;
        let signers = plan.participants.clone();
        self.execute(self.ask_multisig(plan, cosigners, proposal)).unwrap();
        self.approve(proposal, &[ANN, BEN]);
        for signer in &signers {
            self.execute(round_one(key, *signer)).unwrap();
        }
        for signer in signers {
            let public_key = Bytes::default();
            let public_package = Bytes(b"a descriptor".to_vec());
            let text = statement::confirmation(LOG, key, signer, &public_key, &public_package);
            let signature = sign(&key_of(signer.0), &text);
            let confirmed = Confirmed { signer, public_key, public_package, signature };
            self.execute(Command::ConfirmKey { key, confirmed }).unwrap();
        }
    }

    /// Lets every cosigner of a multisig key prove that it can sign.
    pub fn prove_multisig(&mut self, key: KeyId) {
        let active = self.state.keys[&key].active().unwrap();
        let cosigners = active.holders.len() + active.cosigners.len();
        for place in (1..).take(cosigners) {
            let proven = CosignerProven { epoch: 1, place, signature: Bytes(vec![7; 64]) };
            self.execute(Command::ProveCosigner { key, proven }).unwrap();
        }
        let proven = Proven { epoch: 1, signatures: vec![Bytes(vec![7; 64]); cosigners] };
        self.execute(Command::ProveKey { key, proven }).unwrap();
    }
}

fn check_reserved_once(Holding { network, funds, .. }: &Holding) {
    match funds {
        Funds::Coins(coins) => {
            let mut seen = BTreeSet::new();
            for outpoint in coins.free.keys().chain(coins.reserved.values().flat_map(|m| m.keys()))
            {
                assert!(seen.insert(outpoint), "{outpoint} is reserved twice");
            }
            let amounts = coins.free.values().map(|coin| coin.amount.units());
            assert_eq!(coins.free.sum(network.native_asset()).units(), amounts.sum::<u128>());
            assert_eq!(coins.free.largest_first().count(), coins.free.len());
        }
        Funds::Balance(balance) => {
            for asset in balance.assets() {
                let balance_in = |(_, account): (_, &ChainAccount)| account.of(asset);
                let amounts = balance.addresses().map(balance_in).map(|held| held.amount.units());
                assert_eq!(balance.total(asset).units(), amounts.sum::<u128>());
                let free =
                    balance.addresses().map(balance_in).filter(|held| !held.free().is_zero());
                assert_eq!(balance.free_at(asset).count(), free.count());
            }
            for (address, account) in balance.addresses() {
                let reservations =
                    balance.reserved.values().filter(|reservation| reservation.from == address);
                let mut nonces = account.released.clone();
                for nonce in reservations.clone().filter_map(|reserved| reserved.account_nonce) {
                    assert!(nonces.insert(nonce), "a nonce is reserved twice");
                }
                for (asset, asset_balance) in &account.assets {
                    let reserved_units = |reservation: &Reservation| {
                        reservation.sums.get(asset).map_or(0, |amount| amount.units())
                    };
                    let held: u128 = reservations.clone().map(reserved_units).sum();
                    assert_eq!(
                        asset_balance.held(),
                        Amount::new(held),
                        "the sum of the reservations"
                    );
                }
            }
        }
    }
}

pub fn standing_policy(ledger: &TestLedger) -> Policy {
    ledger.state.charter.in_force().unwrap().policy.clone()
}
