//! Measures how long a proof of reserves blocks all other commands by holding the command bus's
//! lock: once to open its *epoch* (one round of the proof), and once for each chunk of balances
//! that the server copies into `Claims`, the snapshot of what each client is owed. No other step
//! holds the lock for long.
//!
//! Run `cargo bench -p strongroom-domain --bench reserves`.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "a benchmark reports on its standard output")]
#![expect(clippy::disallowed_methods, reason = "a benchmark needs a clock")]

use std::time::{Duration, Instant};
use strongroom_domain::{
    AccountId, Amount, Asset, ClientId, DepositId, Event, Network, State, Stream, Timestamp,
    UserId, WalletId,
    account::{
        self, AccountEvent, AccountKind, Cause, JournalEntry, LedgerAccount, Posted, Purpose,
    },
    reserves::{self, Aborted, Claims, ReservesEvent},
};
use uuid::Uuid;

const ACCOUNTS: [u32; 3] = [1_000, 100_000, 1_000_000];
const ROUNDS: u32 = 5;
/// The number of accounts that the server copies at a time.
const CHUNK_SIZE: usize = 10_000;
const LTC: Asset = Network::LITECOIN_REGTEST.native_asset();
/// A large odd multiplier, which scatters the account IDs so that they aren't sequential.
const SCATTER: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

/// A state with `accounts` funded accounts.
fn state(accounts: u32) -> State {
    let mut state = State::default();
    for n in 1..=accounts {
        let id = Uuid::from_u128(u128::from(n).wrapping_mul(SCATTER));
        let account = AccountId(id);
        let amount = Amount::new(n.into());
        let mut put = |event: AccountEvent| {
            state.apply(Stream::Account(account), &Event::from(event), Timestamp::EPOCH).unwrap();
        };
        put(account::Opened { client: ClientId(id), asset: LTC, kind: AccountKind::Client }.into());
        let debit = LedgerAccount::Custody(WalletId(Uuid::nil()));
        let credit = LedgerAccount::Client(account);
        let entries = vec![JournalEntry { debit, credit, amount, purpose: Purpose::Deposit }];
        put(Posted { cause: Cause::Deposit(DepositId(id)), asset: LTC, entries }.into());
    }
    state
}

/// Returns the time to open an epoch and the time to copy the slowest chunk, each as the minimum
/// over [`ROUNDS`] rounds.
fn lock_times(state: &mut State) -> (Duration, Duration) {
    let rounds = (1..=ROUNDS).map(|epoch| {
        let opened = ReservesEvent::from(reserves::Opened { epoch, proposal: None });
        let opened = Event::from(opened);
        let start = Instant::now();
        state.apply(Stream::Reserves, &opened, Timestamp::EPOCH).unwrap();
        let opening = start.elapsed();
        let copying = slowest_chunk(state);
        let officer = UserId(Uuid::nil());
        let reason = "the next round begins".to_owned();
        let aborted = ReservesEvent::from(Aborted { epoch, user: officer, reason });
        state.apply(Stream::Reserves, &Event::from(aborted), Timestamp::EPOCH).unwrap();
        (opening, copying)
    });
    let (opening, copying): (Vec<_>, Vec<_>) = rounds.unzip();
    (opening.into_iter().min().unwrap(), copying.into_iter().min().unwrap())
}

/// Copies all balances, and returns the time that the slowest chunk took.
fn slowest_chunk(state: &State) -> Duration {
    let mut claims = Claims::default();
    let mut last = None;
    let mut slowest = Duration::ZERO;
    loop {
        let start = Instant::now();
        last = claims.copy(state, last, CHUNK_SIZE);
        slowest = slowest.max(start.elapsed());
        if last.is_none() {
            return slowest;
        }
    }
}

fn main() {
    println!("accounts   the command bus is held to open, and to copy a part");
    for accounts in ACCOUNTS {
        let (opening, copying) = lock_times(&mut state(accounts));
        println!("{accounts:>8}   {opening:.2?}, {copying:.2?}");
    }
}
