//! Creates a wallet for the signers' key, and withdrawals from it. These exist only in the log; no
//! blockchain node is involved.

use strongroom_chains::{WalletContext, family};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::transfer::{AttemptSigned, Confirmed, Stopped};
use strongroom_domain::{Amount, Command, FundsModel, KeyId, Network, TransferId};
use strongroom_domain_testkit::names::OLA;
use strongroom_signer_testkit::{
    TestWallet,
    wallet::{FEE, GAS_PRICE, TransferRequest},
};

use super::cluster::Cluster;
use super::{Kind, Size};

impl Cluster {
    /// Creates a wallet, an account and its first address for an existing key.
    pub(crate) fn create_wallet(
        &mut self,
        kind: Kind,
        key: KeyId,
        (threshold, _): Size,
    ) -> TestWallet {
        let network = match kind {
            Kind::Frost => Network::LITECOIN_REGTEST,
            Kind::Ecdsa => Network::ETHEREUM_DEV,
        };
        let signers = self.ids[..usize::from(threshold)].to_vec();
        // A key may not hold funds until it has a proof of possession.
        self.prove_possession(key, &signers);
        TestWallet::create(&mut self.ledger, key, network, signers)
    }

    /// Funds, requests, approves and authorizes a withdrawal, leaving it ready to sign.
    pub(crate) fn pay(&mut self, wallet: &TestWallet) -> TransferRequest {
        wallet.signable_withdrawal(&mut self.ledger)
    }

    /// Funds, requests and approves a withdrawal, then stops it. This grows the log quickly,
    /// because nothing is signed.
    pub(crate) fn add_stopped_withdrawal(&mut self, wallet: &TestWallet) {
        wallet.fund(&mut self.ledger);
        let transfer = wallet.request_and_approve(&mut self.ledger).intent.transfer;
        let reason = "a long history".to_owned();
        self.ledger.run(Command::StopTransfer { transfer, stopped: Stopped { user: OLA, reason } });
    }

    /// Records the signed transaction and its confirmation.
    pub(crate) fn confirm_withdrawal(
        &mut self,
        wallet: &TestWallet,
        request: &TransferRequest,
        signed: AttemptSigned,
    ) {
        let transfer: TransferId = request.intent.transfer;
        let transaction = signed.transaction.clone();
        let context = WalletContext::from_state(&self.ledger.state, wallet.id).unwrap();
        let change = family(wallet.network).unwrap().change(&context, &signed.raw).unwrap();
        self.ledger.run(Command::RecordSigned { transfer, signed });
        let block = BlockRef { height: 9, hash: "0".repeat(64).into() };
        let fee = match wallet.network.funds() {
            FundsModel::Utxo => FEE,
            FundsModel::AccountWithMarker
            | FundsModel::AccountWithExpiry
            | FundsModel::NodeBalance => {
                unreachable!("no benchmark uses such a network")
            }
            FundsModel::AccountWithNonce => 21_000 * GAS_PRICE,
        };
        let paid = request.intent.amount;
        let fee = Amount::new(fee);
        let confirmed = Confirmed {
            attempt: 1,
            cpfp: None,
            transaction,
            vout: 0,
            block,
            paid,
            fee,
            executed_in: None,
        };
        self.ledger.run(Command::ConfirmTransfer { transfer, confirmed, change });
    }
}
