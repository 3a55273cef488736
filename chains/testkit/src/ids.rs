//! The scenario's IDs. Tests refer to deposits, transfers and signers by a number `n`.

use strongroom_domain::{
    AccountId, Asset, DepositId, KeyId, Network, ProposalId, SignerId, TransferId, UserId,
    WalletId,
    key::{CeremonyPlan, Protocol},
};
use strongroom_domain_testkit::{commands::txid, names::label};
use uuid::Uuid;

/// The security officer.
pub const SECURITY_OFFICER: UserId = UserId(Uuid::from_u128(5));

/// The Litecoin wallet, which has UTXOs and a 2-of-3 MPC key.
pub const LTC: TestWallet = TestWallet { network: Network::LITECOIN_REGTEST, id: 0x20 };
/// The Ethereum wallet, which has account nonces and a key in the HSM of signer 4.
pub const ETH: TestWallet = TestWallet { network: Network::ETHEREUM_DEV, id: 0x21 };

/// The number of the only transfer with an external ID. It withdraws LTC on the day of the genesis entry.
pub const ORDER: u8 = 211;
pub(crate) const EXTERNAL_ID: &str = "payout-4711";

/// The IDs of a wallet, its key, and the client's account in its network's native asset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TestWallet {
    /// The wallet's network.
    pub network: Network,
    id: u128,
}

impl TestWallet {
    /// The client's account.
    pub fn account(self) -> AccountId {
        AccountId(Uuid::from_u128(self.id))
    }

    /// The wallet itself.
    pub fn wallet(self) -> WalletId {
        WalletId(Uuid::from_u128(0x100 + self.id))
    }

    /// The wallet's key.
    pub fn key(self) -> KeyId {
        KeyId(Uuid::from_u128(0x200 + self.id))
    }

    /// Deposit `n` to this wallet.
    pub fn deposit(self, n: u8) -> DepositId {
        DepositId::derive(self.network, &self.deposit_place(n))
    }

    pub(crate) fn deposit_place(self, n: u8) -> String {
        if self == LTC { format!("{}:0", txid(n)) } else { txid(n).to_string() }
    }

    pub(crate) fn key_proposal(self) -> ProposalId {
        ProposalId(Uuid::from_u128(0x300 + self.id))
    }

    pub(crate) fn asset(self) -> Asset {
        self.network.native_asset()
    }

    pub(crate) fn plan(self) -> CeremonyPlan {
        let (protocol, threshold, signers) = if self == LTC {
            (Protocol::FrostSecp256k1Tr, 2, 1..=3)
        } else {
            (Protocol::Pkcs11Secp256k1, 1, 4..=4)
        };
        let participants = signers.map(signer).collect();
        CeremonyPlan { key: self.key(), protocol, threshold, participants }
    }
}

/// Signer `n`, from 1 to 4.
pub fn signer(n: u8) -> SignerId {
    SignerId(Uuid::from_u128(0x400 + u128::from(n)))
}

/// Transfer `n`.
pub fn transfer(n: u8) -> TransferId {
    if n == ORDER {
        let day = "2026-11-22".parse().unwrap();
        return TransferId::ordered(LTC.account(), &label(EXTERNAL_ID), day);
    }
    TransferId(Uuid::from_u128(0x500 + u128::from(n)))
}

/// The proposal for [`transfer`] `n`.
pub fn transfer_proposal(n: u8) -> ProposalId {
    ProposalId(Uuid::from_u128(0x600 + u128::from(n)))
}
