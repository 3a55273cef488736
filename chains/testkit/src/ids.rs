//! Fixed IDs for the shared [scenario](crate::scenario). Tests refer to deposits, transfers and
//! signers by a small number `n`, which this module maps to an ID.

use strongroom_domain::{
    AccountId, Asset, DepositId, KeyId, Network, ProposalId, SignerId, TransferId, UserId,
    WalletId,
    key::{CeremonyPlan, Protocol},
};
use strongroom_domain_testkit::{commands::txid, names::label};
use uuid::Uuid;

/// The security officer.
pub const SECURITY_OFFICER: UserId = UserId(Uuid::from_u128(5));

/// The Litecoin wallet: UTXO-based, with a 2-of-3 MPC key held by signers 1 to 3.
pub const LTC: TestWallet = TestWallet { network: Network::LITECOIN_REGTEST, id: 0x20 };
/// The Ethereum wallet: account-based, with its key in the HSM of signer 4.
pub const ETH: TestWallet = TestWallet { network: Network::ETHEREUM_DEV, id: 0x21 };

/// The number of the only transfer with an external ID, which identifies an *order* in the
/// institution's own system. It is an LTC withdrawal, ordered on the day of the genesis entry.
pub const ORDER: u8 = 211;
/// The external ID of transfer [`ORDER`].
pub(crate) const EXTERNAL_ID: &str = "withdrawal-4711";

/// The IDs of a wallet, its key, and the client's account in its network's native asset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TestWallet {
    /// The wallet's network.
    pub network: Network,
    id: u128,
}

impl TestWallet {
    /// The ID of the client's account in the network's native asset.
    pub fn account(self) -> AccountId {
        AccountId(Uuid::from_u128(self.id))
    }

    /// The wallet's ID.
    pub fn wallet(self) -> WalletId {
        WalletId(Uuid::from_u128(0x100 + self.id))
    }

    /// The ID of the wallet's key.
    pub fn key(self) -> KeyId {
        KeyId(Uuid::from_u128(0x200 + self.id))
    }

    /// The ID of deposit `n` to this wallet.
    pub fn deposit(self, n: u8) -> DepositId {
        DepositId::derive(self.network, &self.deposit_locator(n))
    }

    /// The on-chain location of deposit `n`: an outpoint on Litecoin, a txid on Ethereum.
    pub(crate) fn deposit_locator(self, n: u8) -> String {
        if self == LTC { format!("{}:0", txid(n)) } else { txid(n).to_string() }
    }

    /// The ID of the proposal that creates the wallet's key.
    pub(crate) fn key_proposal(self) -> ProposalId {
        ProposalId(Uuid::from_u128(0x300 + self.id))
    }

    pub(crate) fn asset(self) -> Asset {
        self.network.native_asset()
    }

    /// The protocol, threshold and participants of the wallet's key.
    pub(crate) fn plan(self) -> CeremonyPlan {
        let (protocol, threshold, signers) = if self == LTC {
            (Protocol::FrostSecp256k1Tr, 2, 1..=3)
        } else {
            (Protocol::Pkcs11Secp256k1, 1, 4..=4)
        };
        let participants = signers.map(signer).collect();
        CeremonyPlan { key: self.key(), protocol, threshold, participants, waivers: [].into() }
    }
}

/// The ID of signer `n`, from 1 to 4.
pub fn signer(n: u8) -> SignerId {
    SignerId(Uuid::from_u128(0x400 + u128::from(n)))
}

/// The ID of transfer `n`. For [`ORDER`], it is derived from the external ID.
pub fn transfer(n: u8) -> TransferId {
    if n == ORDER {
        let day = "2026-11-22".parse().unwrap();
        return TransferId::for_order(LTC.account(), &label(EXTERNAL_ID), day);
    }
    TransferId(Uuid::from_u128(0x500 + u128::from(n)))
}

/// The ID of the proposal that approves [`transfer`] `n`.
pub fn transfer_proposal(n: u8) -> ProposalId {
    ProposalId(Uuid::from_u128(0x600 + u128::from(n)))
}
