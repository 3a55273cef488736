//! The only transactions that we sign: a payment of coins or a token, or a cancellation. Each of them
//! creates the receipt of its transfer, an account that can exist only once.
//!
//! The receipt gets coins and one byte of data. Without coins it would vanish at once, and without data it
//! could be emptied (docs/decisions/0050-solana.md).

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

/// The most that a new token account costs, in lamports: 6 960 for each of 200 bytes, and of the 128 that every
/// account counts. Accounts of SPL tokens have 165 bytes, and those of Token-2022 a few more for each extension.
/// The network takes only the rent for the actual length.
const TOKEN_ACCOUNT_RENT: u128 = (128 + 200) * 6_960;

/// Prices for execution are in millionths of a lamport.
const MICROLAMPORTS: u128 = 1_000_000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Transaction {
    pub(super) transfer: TransferId,
    /// The wallet's omnibus address. It signs for the receipt.
    pub(super) own: Key,
    /// Pays the network.
    pub(super) payer: Key,
    pub(super) blockhash: Key,
    /// The units of execution that the transaction may use, and pays for.
    pub(super) units: u32,
    /// The price of each unit, in millionths of a lamport.
    pub(super) unit_price: u64,
    /// The coins that the receipt gets, in lamports. Never 0. Nobody can get them back.
    pub(super) rent: u64,
    /// `None` for a cancellation.
    pub(super) pays: Option<Pays>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Pays {
    pub(super) from: Key,
    pub(super) to: Key,
    /// In base units.
    pub(super) amount: u64,
    /// `None` for coins.
    pub(super) token: Option<Mint>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Mint {
    /// The token program that the token belongs to.
    pub(super) program: Key,
    pub(super) address: Key,
    pub(super) decimals: u8,
}

impl Transaction {
    /// Reads a transaction of this transfer. Refuses everything that [`Self::encode`] wouldn't have
    /// written.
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
        if read.encode()? == bytes {
            return Ok(read);
        }
        Err(bad(
            "expected the receipt of this transfer, and the form that Strongroom writes: an account, \
             an instruction or the order differs",
        ))
    }

    /// Reads only what a transaction can choose. [`Self::parse`] compares everything else.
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
                [native] => Some(Pays::read_native(native)?),
                [open, token] => Some(Pays::read_token(open, token)?),
                _ => return None,
            },
        })
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, TransactionError> {
        Ok(message::encode(self.payer, &self.blockhash, &self.instructions()?))
    }

    /// The keys that must sign, in the order of their signatures.
    pub(super) fn signers(&self) -> Result<Vec<Key>, TransactionError> {
        let accounts = message::accounts(self.payer, &self.instructions()?);
        Ok(accounts.iter().filter(|account| account.signs).map(|account| account.key).collect())
    }

    /// The account that no other transaction of this transfer can create.
    pub(super) fn receipt(&self) -> Key {
        with_seed(&self.own, &self.seed(), &SYSTEM)
    }

    /// The transfer's id in 32 hexadecimal digits, the maximum length of a seed.
    fn seed(&self) -> String {
        self.transfer.0.simple().to_string()
    }

    /// The most that the network takes.
    pub(super) fn cost(&self) -> Result<Amount, TransactionError> {
        let is_token = self.pays.as_ref().is_some_and(|pays| pays.token.is_some());
        Ok(cost(self.signers()?.len(), self.units, self.unit_price, self.rent, is_token))
    }

    /// The part of the cost that the network takes also if the transaction fails, and so opens no account.
    pub(super) fn fee(&self) -> Result<Amount, TransactionError> {
        Ok(cost(self.signers()?.len(), self.units, self.unit_price, 0, false))
    }

    /// The same transaction, which offers as much as `max_fee` allows, but at most `price` for each unit.
    /// `None` if it costs too much without any price.
    pub(super) fn offering(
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

    /// Fails if the receipt has data already.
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

/// The most that the network takes, in lamports.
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
const ALLOCATE: [u8; 4] = [9, 0, 0, 0];
/// `AssociatedTokenAccountInstruction::CreateIdempotent`.
const OPEN_TOKEN_ACCOUNT: [u8; 1] = [1];
/// `TokenInstruction::TransferChecked`, which both token programs have.
const TRANSFER_TOKEN: [u8; 1] = [12];

/// The number that follows a tag, if nothing else does.
fn number<const N: usize>(tag: &[u8], data: &[u8]) -> Option<[u8; N]> {
    data.strip_prefix(tag)?.try_into().ok()
}

fn transfer(from: Key, to: Key, lamports: u64) -> Instruction {
    let accounts = vec![Account::write(from).signing(), Account::write(to)];
    let data = [&TRANSFER[..], &lamports.to_le_bytes()].concat();
    Instruction { program: SYSTEM, accounts, data }
}

impl Pays {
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
        let Some(Mint { program, address, decimals }) = self.token else {
            return Ok(vec![transfer(self.from, self.to, self.amount)]);
        };
        let account = |owner| token_account(owner, &program, &address);
        let source = account(&self.from)?;
        let destination = account(&self.to)?;
        // Does nothing if the destination has its account.
        let open = Instruction {
            program: TOKEN_ACCOUNTS,
            accounts: vec![
                Account::write(payer).signing(),
                Account::write(destination),
                Account::read(self.to),
                Account::read(address),
                Account::read(SYSTEM),
                Account::read(program),
            ],
            data: OPEN_TOKEN_ACCOUNT.to_vec(),
        };
        let pay = Instruction {
            program,
            accounts: vec![
                Account::write(source),
                Account::read(address),
                Account::write(destination),
                Account::read(self.from).signing(),
            ],
            data: [&TRANSFER_TOKEN[..], &self.amount.to_le_bytes(), &[decimals]].concat(),
        };
        Ok(vec![open, pay])
    }
}
