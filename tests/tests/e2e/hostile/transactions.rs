//! Honest and false unsigned transactions, and their attempts in the log. The rules of the log don't read a
//! transaction's bytes, so a compromised server can write an attempt that names any transaction, and the log stays
//! valid. Only the signers' own check stands between such an attempt and a signature.
//!
//! [`Forge`] writes the log as that server would. Honest transactions come from the product's own code, others from
//! its parts or from bytes written by hand.

use bitcoin::hashes::Hash as _;
use bitcoin::psbt::Psbt;
use strongroom_chains::bitcoin::{self as utxo, Plan};
use strongroom_chains::ethereum::{self, Gas, MIN_GAS};
use strongroom_chains::frost::{GroupKey, KeyPath};
use strongroom_domain::deposit::{BlockRef, DepositSeen, Origin};
use strongroom_domain::transfer::AttemptAuthorised;
use strongroom_domain::wallet::Coin;
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, Bytes, Command, DepositId, FundsModel, Intent,
    KeyId, Network, ProposalId, SignerId, Spends, TransferId, WalletId,
};
use uuid::Uuid;

use super::forge::{Forge, strange_address};

/// What a payment costs on networks with UTXOs, in base units like the next three.
pub(super) const FEE: u128 = 10_000;
pub(super) const FEE_CAP: u128 = 100_000;
/// What each deposit's UTXO is worth.
pub(super) const COIN: u128 = 1_000_000;
/// What a payment pays.
pub(super) const AMOUNT: u128 = 400_000;
/// In wei.
pub(super) const GAS_PRICE: u128 = 10_000_000_000;
pub(super) const ETHER: u128 = 1_000_000_000_000_000_000;

/// A wallet with an account, and its key.
#[derive(Clone)]
pub(super) struct Custody {
    pub(super) network: Network,
    pub(super) key: KeyId,
    pub(super) wallet: WalletId,
    pub(super) account: AccountId,
    pub(super) deposit: Address,
    pub(super) public_key: [u8; 33],
    pub(super) package: Bytes,
    pub(super) signers: Vec<SignerId>,
}

#[derive(Clone)]
pub(super) struct TransferRequest {
    pub(super) intent: Intent,
    pub(super) proposal: ProposalId,
}

pub(super) const CHANGE: AddressPath = AddressPath { branch: Branch::Change, index: 0 };
pub(super) const DEPOSIT: AddressPath = AddressPath { branch: Branch::Deposit, index: 0 };

impl Custody {
    /// The public key of an address. On Ethereum and Tron the first address is the wallet's own.
    pub(super) fn key_of(&self, path: AddressPath) -> [u8; 33] {
        match self.network.funds() {
            FundsModel::Nonces | FundsModel::Expiring if path == DEPOSIT => self.public_key,
            FundsModel::Nonces
            | FundsModel::Plain
            | FundsModel::Expiring
            | FundsModel::Pooled
            | FundsModel::Outputs => {
                let path = KeyPath { change: path.branch.number(), index: path.index };
                GroupKey::from_bytes(&self.public_key).unwrap().child(path).unwrap().to_bytes()
            }
        }
    }

    pub(super) fn address(&self, path: AddressPath) -> Address {
        strongroom_chains::address_of(self.network, &self.key_of(path)).unwrap()
    }

    /// Records and credits a deposit.
    pub(super) fn fund(&self, forge: &mut Forge) -> Coin {
        let (coin, seen, credited) = self.deposit_commands();
        forge.run(seen);
        forge.run(credited.clone());
        // If the policy needs sanctions lists, the first command only records that the deposit's sender is to be
        // checked. The second one credits it.
        if !forge.state.checked_deposits.is_empty() {
            forge.run(credited);
        }
        coin
    }

    /// The UTXO of a new deposit, and the commands that record and credit it.
    pub(super) fn deposit_commands(&self) -> (Coin, Command, Command) {
        let txid = Uuid::now_v7().simple().to_string().repeat(2);
        let (place, amount) = match self.network.funds() {
            FundsModel::Outputs => (format!("{txid}:0"), Amount::new(COIN)),
            FundsModel::Plain | FundsModel::Pooled => unreachable!("no test runs there"),
            FundsModel::Nonces | FundsModel::Expiring => (txid.clone(), Amount::new(ETHER)),
        };
        let deposit = DepositId::of(self.network, &place);
        let seen = DepositSeen {
            wallet: self.wallet,
            address: self.deposit.clone(),
            account: self.account,
            asset: self.network.native_asset(),
            amount,
            origin: Origin::Payment,
            place,
            block: BlockRef { height: 7, hash: txid.clone() },
            senders: Some([strange_address(self.network)].into()),
        };
        let coin = Coin::new(format!("{txid}:0").parse().unwrap(), amount, DEPOSIT);
        let credited = Command::CreditDeposit { deposit, confirmations: 3 };
        (coin, Command::SeeDeposit { deposit, seen }, credited)
    }

    pub(super) fn intent(&self, forge: &Forge) -> Intent {
        let (amount, fee_cap) = match self.network.funds() {
            FundsModel::Outputs => (AMOUNT, FEE_CAP),
            FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
                unreachable!("no test runs there")
            }
            FundsModel::Nonces => (ETHER / 1000, ETHER / 1000),
        };
        Intent {
            transfer: TransferId(Uuid::now_v7()),
            account: self.account,
            wallet: self.wallet,
            network: self.network,
            asset: self.network.native_asset(),
            amount: Amount::new(amount),
            includes_fee: false,
            destination: forge.people.destinations[&self.network].clone(),
            request: None,
            call: None,
            to_contract: false,
            reference: None,
            fees_from: self.account,
            fee_cap: Amount::new(fee_cap),
        }
    }

    pub(super) fn request(&self, forge: &Forge) -> (TransferRequest, Command) {
        let intent = self.intent(forge);
        let proposal = ProposalId(Uuid::now_v7());
        let command = Command::RequestTransfer {
            intent: intent.clone(),
            proposal,
            maker: forge.people.maker,
            expires_at: forge.time.plus_seconds(86_400),
        };
        (TransferRequest { intent, proposal }, command)
    }

    pub(super) fn ask(&self, forge: &mut Forge) -> TransferRequest {
        let (request, command) = self.request(forge);
        forge.run(command);
        request
    }

    pub(super) fn ask_and_approve(&self, forge: &mut Forge) -> TransferRequest {
        let request = self.ask(forge);
        forge.agree(request.proposal);
        request
    }

    /// Attempt 1 with this transaction, as an honest server would authorise it.
    pub(super) fn attempt(&self, unsigned: Bytes, fee: u128) -> AttemptAuthorised {
        let key = self.key;
        let signers = self.signers.clone();
        AttemptAuthorised { attempt: 1, unsigned, fee: Amount::new(fee), key, signers }
    }

    /// The same with another number.
    pub(super) fn numbered_attempt(
        &self,
        number: u32,
        unsigned: Bytes,
        fee: u128,
    ) -> AttemptAuthorised {
        AttemptAuthorised { attempt: number, ..self.attempt(unsigned, fee) }
    }

    /// Writes an attempt for an approved payment. The log stays valid, whatever the transaction's bytes are.
    #[track_caller]
    pub(super) fn authorise(
        &self,
        forge: &mut Forge,
        request: &TransferRequest,
        attempt: AttemptAuthorised,
        spends: Spends,
    ) {
        let transfer = request.intent.transfer;
        forge.run(Command::AuthoriseAttempt { transfer, attempt, spends });
    }

    /// The honest transaction with one UTXO.
    pub(super) fn psbt(&self, intent: &Intent, coin: &Coin, fee: u128) -> Bytes {
        self.psbt_with(intent, coin, fee, |path| self.key_of(path))
    }

    /// Like [`Self::psbt`], with other public keys for the wallet's addresses.
    pub(super) fn psbt_with(
        &self,
        intent: &Intent,
        coin: &Coin,
        fee: u128,
        key_of: impl Fn(AddressPath) -> [u8; 33],
    ) -> Bytes {
        let change = coin.amount.units() - intent.amount.units() - fee;
        let plan = Plan {
            inputs: vec![coin.clone()],
            change: Some(Amount::new(change)),
            fee: Amount::new(fee),
        };
        let chain = utxo::Chain::of(self.network).unwrap();
        let built = utxo::build(chain, intent, &plan, CHANGE, |path| Some(key_of(path)));
        built.unwrap().to_bytes()
    }

    /// The honest payment from an account.
    pub(super) fn payment(&self, intent: &Intent, nonce: u64) -> Bytes {
        let chain = ethereum::Chain::of(self.network).unwrap();
        let gas = gas(GAS_PRICE);
        ethereum::build(chain, intent, nonce, gas).unwrap().to_bytes()
    }

    /// Funds, requests, approves and authorises an honest payment. Signers can sign it next.
    #[track_caller]
    pub(super) fn honest(&self, forge: &mut Forge) -> TransferRequest {
        let coin = self.fund(forge);
        let request = self.ask_and_approve(forge);
        self.authorise_honestly(forge, &request, &coin);
        request
    }

    #[track_caller]
    pub(super) fn authorise_honestly(
        &self,
        forge: &mut Forge,
        request: &TransferRequest,
        coin: &Coin,
    ) {
        let (attempt, spends) = self.honest_attempt(forge, request, coin);
        self.authorise(forge, request, attempt, spends);
    }

    pub(super) fn honest_attempt(
        &self,
        forge: &Forge,
        request: &TransferRequest,
        coin: &Coin,
    ) -> (AttemptAuthorised, Spends) {
        match self.network.funds() {
            FundsModel::Outputs => {
                let unsigned = self.psbt(&request.intent, coin, FEE);
                (self.attempt(unsigned, FEE), Spends::Utxos(vec![coin.outpoint.clone()]))
            }
            FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
                unreachable!("no test runs there")
            }
            FundsModel::Nonces => {
                let nonce = self.next_nonce(forge);
                let unsigned = self.payment(&request.intent, nonce);
                (self.attempt(unsigned, 21_000 * GAS_PRICE), Spends::AccountNonce(nonce))
            }
        }
    }

    pub(super) fn next_nonce(&self, forge: &Forge) -> u64 {
        let holding = forge.state.wallets[&self.wallet].holding().unwrap();
        holding.funds.balance().unwrap().lowest_nonce()
    }
}

/// For a payment to an account without code.
pub(super) const fn gas(price: u128) -> Gas {
    Gas { limit: MIN_GAS, max_fee: price, max_priority_fee: price }
}

pub(super) fn altered(psbt: &Bytes, change: impl FnOnce(&mut Psbt)) -> Bytes {
    let mut psbt = Psbt::deserialize(psbt.as_slice()).unwrap();
    change(&mut psbt);
    Bytes(psbt.serialize())
}

pub(super) fn add_output(psbt: &mut Psbt, script: bitcoin::ScriptBuf, value: u64) {
    let value = bitcoin::Amount::from_sat(value);
    let last = psbt.unsigned_tx.output.last_mut().unwrap();
    last.value -= value;
    psbt.unsigned_tx.output.push(bitcoin::TxOut { value, script_pubkey: script });
    psbt.outputs.push(bitcoin::psbt::Output::default());
}

/// A Taproot script with a key that belongs to nobody in these tests.
pub(super) fn strange_script() -> bitcoin::ScriptBuf {
    let key = bitcoin::XOnlyPublicKey::from_slice(&super::forge::point()[1..]).unwrap();
    bitcoin::ScriptBuf::new_p2tr_tweaked(bitcoin::key::TweakedPublicKey::dangerous_assume_tweaked(
        key,
    ))
}

/// An outpoint that doesn't exist.
pub(super) fn strange_outpoint() -> bitcoin::OutPoint {
    bitcoin::OutPoint { txid: bitcoin::Txid::from_byte_array([9; 32]), vout: 0 }
}

/// The unsigned bytes of EIP-1559, encoded here so that the product's checks don't refuse wrong
/// fields.
pub(super) struct RawTransaction {
    pub(super) chain_id: u128,
    pub(super) nonce: u128,
    pub(super) gas_price: u128,
    pub(super) gas: u128,
    pub(super) to: Vec<u8>,
    pub(super) value: u128,
    pub(super) data: Vec<u8>,
}

impl RawTransaction {
    pub(super) fn of(custody: &Custody, intent: &Intent, nonce: u64) -> Self {
        let chain = ethereum::Chain::of(custody.network).unwrap();
        Self {
            chain_id: chain.id.into(),
            nonce: nonce.into(),
            gas_price: GAS_PRICE,
            gas: 21_000,
            to: hex::decode(intent.destination.as_str().trim_start_matches("0x")).unwrap(),
            value: intent.amount.units(),
            data: Vec::new(),
        }
    }

    pub(super) fn bytes(&self) -> Bytes {
        let number = |value: u128| {
            let bytes = value.to_be_bytes();
            let first = bytes.iter().position(|byte| *byte != 0).unwrap_or(bytes.len());
            text(&bytes[first..])
        };
        let fields = [
            number(self.chain_id),
            number(self.nonce),
            number(self.gas_price),
            number(self.gas_price),
            number(self.gas),
            text(&self.to),
            number(self.value),
            text(&self.data),
            vec![0xc0],
        ]
        .concat();
        let length = u8::try_from(fields.len()).unwrap();
        let head = if length < 56 { vec![0xc0 + length] } else { vec![0xf8, length] };
        Bytes([vec![2], head, fields].concat())
    }
}

/// Encodes at most 255 bytes as RLP.
fn text(bytes: &[u8]) -> Vec<u8> {
    match bytes {
        [byte] if *byte < 0x80 => vec![*byte],
        long if long.len() > 55 => [&[0xb8, u8::try_from(long.len()).unwrap()], long].concat(),
        short => [vec![0x80 + u8::try_from(short.len()).unwrap()], short.to_vec()].concat(),
    }
}
