//! The only Solana transactions that Strongroom signs: a SOL payment, a token payment or a
//! cancellation. The planner encodes them, and signers parse them before signing.
//!
//! Each one creates its transfer's *receipt*, an account derived from the transfer ID. It can be
//! created only once, so at most one transaction per transfer can succeed. The receipt gets
//! lamports and one byte of data: without lamports it would be deleted immediately, and without
//! data it could be drained (docs/internals/decisions/0050-solana.md).

use super::{
    Key,
    address::{token_account, with_seed},
    message::{self, Account, Call, Instruction, Message},
    program::{COMPUTE_BUDGET, SYSTEM, TOKEN_ACCOUNTS},
};
use crate::{TransactionError, family::bad};
use strongroom_domain::{Amount, TransferId};

/// The fee for each signature, in lamports (`DEFAULT_TARGET_LAMPORTS_PER_SIGNATURE`).
const SIGNATURE_FEE: u128 = 5_000;

/// An upper bound on the rent for a new token account, in lamports: 6,960 per byte, for 200 bytes
/// of data plus 128 of account overhead. SPL token accounts have 165 bytes, and Token-2022 accounts
/// a few more per extension. The network charges only for the actual size.
pub const TOKEN_ACCOUNT_RENT: u128 = (128 + 200) * 6_960;

/// An upper bound on the rent for a receipt, in lamports: 6,960 per byte, for its one byte of data
/// plus 128 of account overhead.
///
/// The max fee covers the fees of all attempts, but only the newest one's rent. Without this bound,
/// a compromised server could spend it twice: on the rent of an attempt that pays, and on the
/// priority fee of a later one that fails.
pub(super) const MAX_RECEIPT_RENT: u64 = (128 + 1) * 6_960;

/// Micro-lamports per lamport. Compute unit prices are in micro-lamports.
const MICROLAMPORTS: u128 = 1_000_000;

/// The variable parts of a transaction, from which its message is encoded deterministically.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Transaction {
    pub(super) transfer: TransferId,
    /// The wallet's omnibus address, which signs to create the receipt.
    pub(super) own: Key,
    /// The fee payer.
    pub(super) payer: Key,
    pub(super) blockhash: Key,
    /// The compute unit limit, which is paid for in full.
    pub(super) units: u32,
    /// The price per compute unit, in micro-lamports.
    pub(super) unit_price: u64,
    /// The lamports that fund the receipt. Never 0, and never recoverable.
    pub(super) rent: u64,
    /// `None` for a cancellation.
    pub(super) pays: Option<SolanaPayment>,
}

/// The payment that a transaction makes. `from` and `to` are owner addresses, not token accounts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct SolanaPayment {
    pub(super) from: Key,
    pub(super) to: Key,
    /// The amount, in base units.
    pub(super) amount: u64,
    /// `None` for SOL.
    pub(super) token: Option<Mint>,
}

/// A token as `TransferChecked` identifies it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Mint {
    /// The token program that owns the mint.
    pub program: Key,
    /// The mint's address.
    pub address: Key,
    /// The token's decimal places.
    pub decimals: u8,
}

impl Transaction {
    /// Parses a transaction of `transfer`, where `own` is the wallet's omnibus address. Rejects
    /// anything that [`Self::encode`] would not produce.
    pub(super) fn parse(
        bytes: &[u8],
        own: Key,
        transfer: TransferId,
    ) -> Result<Self, TransactionError> {
        let message = Message::parse(bytes)?;
        let read = Self::read(&message, own, transfer);
        let read =
            read.ok_or_else(|| bad("expected a payment or a cancellation, and nothing else"))?;
        if read.rent == 0 {
            let reason = "its receipt gets no lamports, so it would vanish, and another transaction of \
                           the transfer could pay again";
            return Err(bad(reason));
        }
        if read.rent > MAX_RECEIPT_RENT {
            return Err(bad("its receipt gets more lamports than its rent requires"));
        }
        if read.pays.as_ref().is_some_and(|pays| pays.to == read.receipt()) {
            return Err(bad("it pays its own receipt, so the amount would also count as rent"));
        }
        if read.encode()? == bytes {
            return Ok(read);
        }
        Err(bad(
            "expected the receipt of this transfer, and the form that Strongroom writes: an account, \
             an instruction or the order differs",
        ))
    }

    /// Extracts the variable fields. [`Self::parse`] verifies everything else by re-encoding.
    fn read(message: &Message<'_>, own: Key, transfer: TransferId) -> Option<Self> {
        let [limit, price, rent, _receipt, payment @ ..] = message.calls.as_slice() else {
            return None;
        };
        Some(Self {
            transfer,
            own,
            payer: *message.signers.first()?,
            blockhash: message.blockhash,
            units: u32::from_le_bytes(number(&SET_UNITS, limit.data)?),
            unit_price: u64::from_le_bytes(number(&SET_UNIT_PRICE, price.data)?),
            rent: u64::from_le_bytes(number(&TRANSFER, rent.data)?),
            pays: match payment {
                [] => None,
                [native] => Some(SolanaPayment::read_native(native)?),
                [open, token] => Some(SolanaPayment::read_token(open, token)?),
                _ => return None,
            },
        })
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, TransactionError> {
        Ok(message::encode(self.payer, &self.blockhash, &self.instructions()?))
    }

    /// Returns the keys that must sign, in signature order.
    pub(super) fn signers(&self) -> Result<Vec<Key>, TransactionError> {
        let accounts = message::accounts(self.payer, &self.instructions()?);
        Ok(accounts.iter().filter(|account| account.signs).map(|account| account.key).collect())
    }

    /// Returns the receipt's address, which is the same for every transaction of this transfer.
    pub(super) fn receipt(&self) -> Key {
        with_seed(&self.own, &self.seed(), &SYSTEM)
    }

    /// Returns the receipt's seed: the transfer ID as 32 hex digits, the maximum seed length.
    fn seed(&self) -> String {
        self.transfer.0.simple().to_string()
    }

    /// Returns the maximum total cost in lamports, including rent.
    pub(super) fn cost(&self) -> Result<Amount, TransactionError> {
        let is_token = self.pays.as_ref().is_some_and(|pays| pays.token.is_some());
        Ok(cost(self.signers()?.len(), self.units, self.unit_price, self.rent, is_token))
    }

    /// Returns the part of the cost that is charged even if the transaction fails and creates no
    /// accounts.
    pub(super) fn fee(&self) -> Result<Amount, TransactionError> {
        Ok(cost(self.signers()?.len(), self.units, self.unit_price, 0, false))
    }

    /// Returns this transaction with the highest compute unit price, up to `price`, that fits
    /// `max_fee`. Returns `None` if it exceeds `max_fee` even at a price of zero.
    pub(super) fn with_capped_price(
        self,
        price: u64,
        max_fee: Amount,
    ) -> Result<Option<Self>, TransactionError> {
        let free = Self { unit_price: 0, ..self };
        let Some(room) = max_fee.checked_sub(free.cost()?) else { return Ok(None) };
        let price_limit = room.units().saturating_mul(MICROLAMPORTS).checked_div(free.units.into());
        let price_limit =
            price_limit.and_then(|price_limit| u64::try_from(price_limit).ok()).unwrap_or(u64::MAX);
        Ok(Some(Self { unit_price: price.min(price_limit), ..free }))
    }

    /// Returns the instructions: compute unit limit, compute unit price, receipt funding, receipt
    /// allocation, and then the payment, if any.
    pub(super) fn instructions(&self) -> Result<Vec<Instruction>, TransactionError> {
        let offer = |data| Instruction { program: COMPUTE_BUDGET, accounts: Vec::new(), data };
        let mut instructions = vec![
            offer([&SET_UNITS[..], &self.units.to_le_bytes()].concat()),
            offer([&SET_UNIT_PRICE[..], &self.unit_price.to_le_bytes()].concat()),
            transfer(self.payer, self.receipt(), self.rent),
            self.allocate(),
        ];
        if let Some(pays) = &self.pays {
            instructions.extend(pays.instructions(self.payer)?);
        }
        Ok(instructions)
    }

    /// Returns the instruction that allocates the receipt. It fails on chain if the receipt already
    /// has data, which is what prevents a second payment.
    fn allocate(&self) -> Instruction {
        let seed = self.seed();
        let length = u64::try_from(seed.len()).unwrap_or(u64::MAX);
        let base = Account::read(self.own).signing();
        let data = [
            &ALLOCATE[..],
            &self.own,
            &length.to_le_bytes(),
            seed.as_bytes(),
            // The receipt has one byte of data.
            &1_u64.to_le_bytes(),
            &SYSTEM,
        ]
        .concat();
        let accounts = vec![Account::write(self.receipt()), base];
        Instruction { program: SYSTEM, accounts, data }
    }
}

/// Returns a transaction's maximum cost in lamports: signature fees, priority fee, the receipt's
/// rent and, for a token payment, the rent for the recipient's token account.
pub(super) fn cost(
    signatures: usize,
    units: u32,
    unit_price: u64,
    rent: u64,
    is_token: bool,
) -> Amount {
    let signatures = u128::try_from(signatures).unwrap_or(u128::MAX).saturating_mul(SIGNATURE_FEE);
    let execution = u128::from(units).saturating_mul(unit_price.into()).div_ceil(MICROLAMPORTS);
    let opening = if is_token { TOKEN_ACCOUNT_RENT } else { 0 };
    let parts = [signatures, execution, rent.into(), opening];
    Amount::new(parts.into_iter().fold(0, u128::saturating_add))
}

/// `ComputeBudgetInstruction::SetComputeUnitLimit`.
const SET_UNITS: [u8; 1] = [2];
/// `ComputeBudgetInstruction::SetComputeUnitPrice`.
const SET_UNIT_PRICE: [u8; 1] = [3];
/// `SystemInstruction::Transfer`.
const TRANSFER: [u8; 4] = [2, 0, 0, 0];
/// `SystemInstruction::AllocateWithSeed`.
pub(super) const ALLOCATE: [u8; 4] = [9, 0, 0, 0];
/// `AssociatedTokenAccountInstruction::CreateIdempotent`.
const OPEN_TOKEN_ACCOUNT: [u8; 1] = [1];
/// `TokenInstruction::TransferChecked`, which both token programs have.
const TRANSFER_TOKEN: [u8; 1] = [12];

/// Returns the `N` bytes after `tag`, or `None` unless `data` consists of exactly those two parts.
fn number<const N: usize>(tag: &[u8], data: &[u8]) -> Option<[u8; N]> {
    data.strip_prefix(tag)?.try_into().ok()
}

/// Returns the instruction that transfers SOL.
pub fn transfer(from: Key, to: Key, lamports: u64) -> Instruction {
    let accounts = vec![Account::write(from).signing(), Account::write(to)];
    let data = [&TRANSFER[..], &lamports.to_le_bytes()].concat();
    Instruction { program: SYSTEM, accounts, data }
}

impl SolanaPayment {
    fn read_native(native: &Call<'_>) -> Option<Self> {
        let [from, to] = native.accounts.as_slice() else { return None };
        let amount = u64::from_le_bytes(number(&TRANSFER, native.data)?);
        Some(Self { from: *from, to: *to, amount, token: None })
    }

    fn read_token(open: &Call<'_>, token: &Call<'_>) -> Option<Self> {
        let [_payer, _token_account, to, ..] = open.accounts.as_slice() else { return None };
        let [_source, address, _destination, from] = token.accounts.as_slice() else { return None };
        let [amount @ .., decimals] = number::<9>(&TRANSFER_TOKEN, token.data)?;
        let mint = Mint { program: token.program, address: *address, decimals };
        let amount = u64::from_le_bytes(amount);
        Some(Self { from: *from, to: *to, amount, token: Some(mint) })
    }

    fn instructions(&self, payer: Key) -> Result<Vec<Instruction>, TransactionError> {
        let Some(mint) = self.token else {
            return Ok(vec![transfer(self.from, self.to, self.amount)]);
        };
        let source = mint.account_of(&self.from)?;
        Ok(vec![
            mint.open(payer, self.to)?,
            mint.transfer(source, self.from, self.to, self.amount)?,
        ])
    }
}

impl Mint {
    /// Returns the associated token account of `owner`.
    pub fn account_of(&self, owner: &Key) -> Result<Key, TransactionError> {
        token_account(owner, &self.program, &self.address)
    }

    /// Returns the instruction that creates the associated token account of `owner`, at the expense
    /// of `payer`. It is a no-op if the account already exists.
    pub fn open(&self, payer: Key, owner: Key) -> Result<Instruction, TransactionError> {
        Ok(Instruction {
            program: TOKEN_ACCOUNTS,
            accounts: vec![
                Account::write(payer).signing(),
                Account::write(self.account_of(&owner)?),
                Account::read(owner),
                Account::read(self.address),
                Account::read(SYSTEM),
                Account::read(self.program),
            ],
            data: OPEN_TOKEN_ACCOUNT.to_vec(),
        })
    }

    /// Returns the instruction that transfers `amount` from the token account `source`, which `from`
    /// owns, to the associated token account of `to`.
    pub fn transfer(
        &self,
        source: Key,
        from: Key,
        to: Key,
        amount: u64,
    ) -> Result<Instruction, TransactionError> {
        Ok(Instruction {
            program: self.program,
            accounts: vec![
                Account::write(source),
                Account::read(self.address),
                Account::write(self.account_of(&to)?),
                Account::read(from).signing(),
            ],
            data: [&TRANSFER_TOKEN[..], &amount.to_le_bytes(), &[self.decimals]].concat(),
        })
    }
}
