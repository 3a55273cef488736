//! A wallet whose key is held by real signers, with builders for valid deposits and withdrawals.
//! These exist only in the event log; no chain is involved.
//!
//! A withdrawal is requested with an *intent*, approved by a quorum, and then given an *attempt*:
//! the unsigned transaction that signers verify and sign. [`TestWallet::signable_withdrawal`] does all of that
//! as an honest server would. The individual steps are public so that tests can tamper with any of
//! them.

use strongroom_chains::bitcoin::{self as utxo, CoinSelection};
use strongroom_chains::ethereum::{self, Gas, MIN_GAS};
use strongroom_chains::frost::{GroupKey, KeyPath};
use strongroom_domain::deposit::{BlockRef, DepositOrigin, DepositSeen};
use strongroom_domain::transfer::AttemptAuthorized;
use strongroom_domain::wallet::{AddressDerived, Tier, Utxo};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, Bytes, ClientId, Command, DepositId,
    FundsModel, Intent, KeyId, Network, Pool, ProposalId, SignerId, Spends, TransferId, WalletId,
};
use strongroom_domain_testkit::{
    TestLedger, builders::withdrawal_intent, commands::open_account, names::INITIATOR,
};
use uuid::Uuid;

use crate::LedgerExt as _;

/// The fee of a withdrawal on UTXO networks, in base units.
pub const FEE: u128 = 10_000;
/// The max fee of a withdrawal on UTXO networks, in base units.
pub const MAX_FEE: u128 = 100_000;
/// The value of each deposit's UTXO, in base units.
pub const COIN: u128 = 1_000_000;
/// The amount of a withdrawal on UTXO networks, in base units.
pub const AMOUNT: u128 = 400_000;
/// The gas price of withdrawals, in wei.
pub const GAS_PRICE: u128 = 10_000_000_000;
/// One ether, in wei.
pub const ETHER: u128 = 1_000_000_000_000_000_000;

/// The IDs and public key of a wallet with one account.
#[derive(Clone)]
pub struct TestWallet {
    /// The wallet's network.
    pub network: Network,
    /// The wallet's key.
    pub key: KeyId,
    /// The wallet's ID.
    pub id: WalletId,
    /// The client account that receives deposits and pays for withdrawals.
    pub account: AccountId,
    /// The account's deposit address, at [`DEPOSIT`].
    pub deposit: Address,
    /// The key's compressed secp256k1 public key.
    pub public_key: [u8; 33],
    /// The key's public package, as recorded in the log.
    pub package: Bytes,
    /// The signers that attempts are assigned to.
    pub signers: Vec<SignerId>,
}

/// A withdrawal, and the proposal that approves it.
#[derive(Clone)]
pub struct TransferRequest {
    /// What the withdrawal pays, and to which address.
    pub intent: Intent,
    /// The proposal that approvers vote on.
    pub proposal: ProposalId,
}

/// The path of the wallet's first change address.
pub const CHANGE: AddressPath = AddressPath { branch: Branch::Change, index: 0 };
/// The path of the wallet's first deposit address.
pub const DEPOSIT: AddressPath = AddressPath { branch: Branch::Deposit, index: 0 };

impl TestWallet {
    /// Creates an empty hot wallet with one account. The log must already contain the key's proof
    /// of possession.
    pub fn create(
        ledger: &mut TestLedger,
        key: KeyId,
        network: Network,
        signers: Vec<SignerId>,
    ) -> Self {
        let id = WalletId(Uuid::now_v7());
        let account = AccountId(Uuid::now_v7());
        ledger.run(Command::CreateWallet {
            wallet: id,
            network,
            key,
            tier: Tier::Hot,
            user: INITIATOR,
            pool: Pool::Omnibus,
        });
        let client = ClientId(Uuid::now_v7());
        let asset = network.native_asset();
        ledger.run(open_account(account, client, asset));
        let active = ledger.state.keys[&key].active().unwrap();
        let mut wallet = Self {
            network,
            key,
            id,
            account,
            // Replaced below, because `address` needs the other fields.
            deposit: unknown_address(network),
            public_key: active.public_key.array().unwrap(),
            package: active.public_package.clone(),
            signers,
        };
        wallet.deposit = wallet.address(DEPOSIT);
        let mut derive = |path: AddressPath, account| {
            let derived = AddressDerived { address: wallet.address(path), path, account };
            ledger.run(Command::DeriveAddress { wallet: id, derived });
        };
        derive(DEPOSIT, Some(account));
        if network.funds() == FundsModel::Utxo {
            derive(CHANGE, None);
        }
        wallet
    }

    /// The public key at this path. On Ethereum and Tron, the first address is the wallet's main
    /// (omnibus) address, which uses the underived key.
    pub fn key_of(&self, path: AddressPath) -> [u8; 33] {
        match self.network.funds() {
            FundsModel::AccountWithNonce | FundsModel::AccountWithExpiry if path == DEPOSIT => {
                self.public_key
            }
            FundsModel::AccountWithNonce
            | FundsModel::AccountWithMarker
            | FundsModel::AccountWithExpiry
            | FundsModel::NodeBalance
            | FundsModel::Utxo => {
                let path = KeyPath { change: path.branch.number(), index: path.index };
                GroupKey::from_bytes(&self.public_key).unwrap().child(path).unwrap().to_bytes()
            }
        }
    }

    /// The address at this path.
    pub fn address(&self, path: AddressPath) -> Address {
        strongroom_chains::address_of(self.network, &self.key_of(path)).unwrap()
    }

    /// Records and credits a deposit.
    pub fn fund(&self, ledger: &mut TestLedger) -> Utxo {
        let (utxo, seen, credited) = self.deposit_commands();
        ledger.run(seen);
        ledger.run(credited.clone());
        // If the policy requires sanctions screening, the first `CreditDeposit` only marks the
        // deposit as pending screening, and a second one credits it.
        if !ledger.state.deposits_pending_screening.is_empty() {
            ledger.run(credited);
        }
        utxo
    }

    /// Returns the UTXO of a new deposit, and the commands that record and credit it, without
    /// running them.
    pub fn deposit_commands(&self) -> (Utxo, Command, Command) {
        let txid = Uuid::now_v7().simple().to_string().repeat(2);
        let (locator, amount) = match self.network.funds() {
            FundsModel::Utxo => (format!("{txid}:0"), Amount::new(COIN)),
            FundsModel::AccountWithMarker | FundsModel::NodeBalance => {
                unreachable!("no test runs there")
            }
            FundsModel::AccountWithNonce | FundsModel::AccountWithExpiry => {
                (txid.clone(), Amount::new(ETHER))
            }
        };
        let deposit = DepositId::derive(self.network, &locator);
        let seen = DepositSeen {
            wallet: self.id,
            address: self.deposit.clone(),
            account: self.account,
            asset: self.network.native_asset(),
            amount,
            origin: DepositOrigin::Payment,
            locator,
            block: BlockRef { height: 7, hash: txid.clone().into() },
            source_addresses: Some([unknown_address(self.network)].into()),
        };
        let utxo = Utxo::new(format!("{txid}:0").parse().unwrap(), amount, DEPOSIT);
        let credited = Command::CreditDeposit { deposit, confirmations: 3 };
        (utxo, Command::SeeDeposit { deposit, seen }, credited)
    }

    /// A new withdrawal to the [`allowlisted_address`].
    pub fn intent(&self) -> Intent {
        let (amount, max_fee) = match self.network.funds() {
            FundsModel::Utxo => (AMOUNT, MAX_FEE),
            FundsModel::AccountWithMarker
            | FundsModel::AccountWithExpiry
            | FundsModel::NodeBalance => {
                unreachable!("no test runs there")
            }
            FundsModel::AccountWithNonce => (ETHER / 1000, ETHER / 1000),
        };
        let transfer = TransferId(Uuid::now_v7());
        let asset = self.network.native_asset();
        let to = allowlisted_address(self.network);
        withdrawal_intent(transfer, self.account, self.id, asset, to, amount, max_fee)
    }

    /// Returns a new withdrawal and the command that requests it, without running the command.
    pub fn request(&self, ledger: &TestLedger) -> (TransferRequest, Command) {
        let intent = self.intent();
        let proposal = ProposalId(Uuid::now_v7());
        let command = Command::RequestTransfer {
            intent: intent.clone(),
            proposal,
            initiator: INITIATOR,
            expires_at: ledger.now.plus_seconds(86_400),
        };
        (TransferRequest { intent, proposal }, command)
    }

    /// Requests a withdrawal, without approving it.
    pub fn request_withdrawal(&self, ledger: &mut TestLedger) -> TransferRequest {
        let (request, command) = self.request(ledger);
        ledger.run(command);
        request
    }

    /// Requests a withdrawal and approves it.
    pub fn request_and_approve(&self, ledger: &mut TestLedger) -> TransferRequest {
        let request = self.request_withdrawal(ledger);
        ledger.reach_quorum(request.proposal);
        request
    }

    /// Attempt 1 with this transaction, as an honest server would authorize it.
    pub fn attempt(&self, unsigned: Bytes, fee: u128) -> AttemptAuthorized {
        let key = self.key;
        let signers = self.signers.clone();
        AttemptAuthorized { attempt: 1, unsigned, fee: Amount::new(fee), key, signers }
    }

    /// Like [`Self::attempt`], with another attempt number.
    pub fn numbered_attempt(&self, number: u32, unsigned: Bytes, fee: u128) -> AttemptAuthorized {
        AttemptAuthorized { attempt: number, ..self.attempt(unsigned, fee) }
    }

    /// Appends an attempt for an approved withdrawal. With UTXOs or nonces, the log stays
    /// valid whatever the transaction's bytes are, so tests can pass a malicious one.
    #[track_caller]
    pub fn authorize(
        &self,
        ledger: &mut TestLedger,
        request: &TransferRequest,
        attempt: AttemptAuthorized,
        spends: Spends,
    ) {
        let transfer = request.intent.transfer;
        ledger.run(Command::AuthorizeAttempt { transfer, attempt, spends });
    }

    /// Builds the correct PSBT for `intent`, with one input and a change output.
    pub fn psbt(&self, intent: &Intent, utxo: &Utxo, fee: u128) -> Bytes {
        self.psbt_with(intent, utxo, fee, |path| self.key_of(path))
    }

    /// Like [`Self::psbt`], with other public keys for the wallet's addresses.
    pub fn psbt_with(
        &self,
        intent: &Intent,
        utxo: &Utxo,
        fee: u128,
        key_of: impl Fn(AddressPath) -> [u8; 33],
    ) -> Bytes {
        let change = utxo.amount.units() - intent.amount.units() - fee;
        let plan = CoinSelection {
            inputs: vec![utxo.clone()],
            change: Some(Amount::new(change)),
            fee: Amount::new(fee),
        };
        let chain = utxo::Chain::for_network(self.network).unwrap();
        let built = utxo::build(chain, intent, &plan, CHANGE, |path| Some(key_of(path)));
        built.unwrap().to_bytes()
    }

    /// Builds the correct unsigned EVM transaction for `intent`.
    pub fn payment(&self, intent: &Intent, nonce: u64) -> Bytes {
        let chain = ethereum::Chain::for_network(self.network).unwrap();
        let gas = gas(GAS_PRICE);
        ethereum::build(chain, intent, nonce, gas).unwrap().to_bytes()
    }

    /// Funds the wallet, then requests, approves and authorizes a valid withdrawal, leaving it
    /// ready to sign.
    #[track_caller]
    pub fn signable_withdrawal(&self, ledger: &mut TestLedger) -> TransferRequest {
        let utxo = self.fund(ledger);
        let request = self.request_and_approve(ledger);
        self.authorize_honestly(ledger, &request, &utxo);
        request
    }

    /// Authorizes the [`Self::honest_attempt`].
    #[track_caller]
    pub fn authorize_honestly(
        &self,
        ledger: &mut TestLedger,
        request: &TransferRequest,
        utxo: &Utxo,
    ) {
        let (attempt, spends) = self.honest_attempt(ledger, request, utxo);
        self.authorize(ledger, request, attempt, spends);
    }

    /// The attempt that an honest server would authorize. Only UTXO networks use `utxo`.
    pub fn honest_attempt(
        &self,
        ledger: &TestLedger,
        request: &TransferRequest,
        utxo: &Utxo,
    ) -> (AttemptAuthorized, Spends) {
        match self.network.funds() {
            FundsModel::Utxo => {
                let unsigned = self.psbt(&request.intent, utxo, FEE);
                (self.attempt(unsigned, FEE), Spends::Utxos(vec![utxo.outpoint.clone()]))
            }
            FundsModel::AccountWithMarker
            | FundsModel::AccountWithExpiry
            | FundsModel::NodeBalance => {
                unreachable!("no test runs there")
            }
            FundsModel::AccountWithNonce => {
                let nonce = self.next_nonce(ledger);
                let unsigned = self.payment(&request.intent, nonce);
                (self.attempt(unsigned, 21_000 * GAS_PRICE), Spends::AccountNonce(nonce))
            }
        }
    }

    /// The lowest free account nonce.
    pub fn next_nonce(&self, ledger: &TestLedger) -> u64 {
        let wallet = ledger.state.wallets[&self.id].active().unwrap();
        wallet.funds.balance().unwrap().lowest_nonce()
    }
}

/// Gas parameters for a plain transfer to an account without code, at `price` wei per gas.
pub const fn gas(price: u128) -> Gas {
    Gas { limit: MIN_GAS, max_fee_per_gas: price, max_priority_fee: price }
}

/// A random compressed secp256k1 public key, whose private key is discarded.
pub fn random_public_key() -> [u8; 33] {
    let key = k256::ecdsa::SigningKey::random(&mut rand::rngs::OsRng);
    key.verifying_key().to_encoded_point(true).as_bytes().try_into().unwrap()
}

/// A random address that is neither ours nor allowlisted.
pub fn unknown_address(network: Network) -> Address {
    strongroom_chains::address_of(network, &random_public_key()).unwrap()
}

/// The destination of honest withdrawals. Its public key is the secp256k1 generator.
pub fn allowlisted_address(network: Network) -> Address {
    let key = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
    let key: [u8; 33] = key.parse::<Bytes>().unwrap().array().unwrap();
    strongroom_chains::address_of(network, &key).unwrap()
}
