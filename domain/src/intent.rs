//! What a transfer should do. Approvers read it, and signers compare transactions with it. UTXOs,
//! nonces and fee rates are chosen later, for each attempt.

use crate::{
    AccountId, Address, Amount, Asset, AssetAmounts, Digest, ErrorCode, Network, Refusal,
    Timestamp, TransferId, WalletId, call::Call, policy::Label,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Intent {
    pub transfer: TransferId,
    /// The order's number in the accounting system, or a note. The transfer's id follows from it
    /// ([`TransferId::ordered`]).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<Label>,
    /// The account that pays the amount.
    pub account: AccountId,
    pub wallet: WalletId,
    /// The wallet's network.
    pub network: Network,
    pub asset: Asset,
    /// In base units of the asset.
    pub amount: Amount,
    /// Whether the network's fee comes out of `amount`. If not, it is added. Always false for a
    /// token.
    pub subtract_fee: bool,
    pub destination: Address,
    /// The payee's invoice, on networks where payees write one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<PaymentRequest>,
    /// The function of the destination that is called. It may take `amount`, which can then be 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<Box<Call>>,
    /// Whether the destination is a contract, as the server's node said when the payment was
    /// requested. Approvers read it. Signers can't verify it, and no rule depends on it.
    pub to_contract: bool,
    /// The account that pays the network's fee in native coins: `account` itself, unless a token is
    /// paid.
    pub fee_account: AccountId,
    /// The highest fee that the network may take, in base units of the native asset.
    pub max_fee: Amount,
}

/// What a payee has signed: an invoice of Lightning (BOLT 11). It can be paid once. `chains` reads it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PaymentRequest {
    /// As the payee wrote it.
    pub text: String,
    /// The payment hash: 64 lower-case hex digits.
    pub id: String,
    /// When the payee's node stops taking the payment.
    pub expires_at: Timestamp,
}

/// The shortest time in which users can approve a payment, in seconds.
const MIN_APPROVAL_TIME_S: u64 = 60;

/// The longest payment request. Most have 300 to 1,500 bytes.
const MAX_REQUEST_BYTES: usize = 4_096;

impl PaymentRequest {
    /// Refuses an invoice on a network that has none, a malformed one, and one that expires before it can be approved.
    pub(crate) fn check(&self, network: Network, now: Timestamp) -> Result<(), Refusal> {
        let refuse = |reason: String| ErrorCode::PaymentRequest.refuse(reason);
        if !network.has_own_node() {
            return refuse(format!("{network} has no invoices: name an address instead"));
        }
        if self.id.parse::<Digest>().map_or(true, |hash| hash.to_string() != self.id) {
            return refuse("an invoice's payment hash has 64 lower-case hex digits".to_owned());
        }
        if self.text.len() > MAX_REQUEST_BYTES {
            return refuse(format!("an invoice can have at most {MAX_REQUEST_BYTES} characters"));
        }
        if now >= self.expires_at {
            let at = self.expires_at;
            return refuse(format!("the invoice expired at {at}: ask the payee for a new one"));
        }
        if now.plus_seconds(MIN_APPROVAL_TIME_S) > self.expires_at {
            return refuse(format!(
                "the invoice expires at {}, before anybody can approve it: ask the payee for one that \
                 is valid longer",
                self.expires_at
            ));
        }
        Ok(())
    }
}

impl Intent {
    pub const fn network(&self) -> Network {
        self.network
    }

    /// Whether a wallet on this network can pay it.
    pub(crate) fn is_on(&self, network: Network) -> bool {
        self.network == network && network.holds(self.asset)
    }

    /// Returns the amount that reaches the destination: less `fee` if the amount includes it, and otherwise all.
    pub fn amount_after_fee(&self, fee: Amount) -> Result<Amount, Refusal> {
        if !self.subtract_fee {
            return Ok(self.amount);
        }
        if !self.asset.is_native() {
            let reason = "the network takes no tokens, so its fee can't come out of the amount";
            return ErrorCode::AmountInvalid.refuse(reason);
        }
        let left = self.amount.checked_sub(fee).filter(|left| !left.is_zero());
        left.ok_or_else(|| {
            let reason = format!("a fee of {fee} would take the whole amount of {}", self.amount);
            Refusal::new(ErrorCode::MaxFee, reason)
        })
    }

    /// The most that can leave the wallet, including the fee.
    pub fn set_aside(&self) -> Result<AssetAmounts, Refusal> {
        let fee = if self.subtract_fee { Amount::ZERO } else { self.max_fee };
        self.leaves(self.amount, fee)
    }

    /// The highest fee, without the amount.
    pub fn fee_alone(&self) -> AssetAmounts {
        [(self.network().native_asset(), self.max_fee)].into()
    }

    /// What leaves the wallet if `paid` reaches the destination and the network takes `fee`.
    pub fn leaves(&self, paid: Amount, fee: Amount) -> Result<AssetAmounts, Refusal> {
        if !self.asset.is_native() {
            return Ok([(self.asset, paid), (self.network().native_asset(), fee)].into());
        }
        let total = paid.checked_add(fee).ok_or_else(|| {
            let reason =
                "payment and fee together are more than the ledger can count (2^128 base units)";
            Refusal::new(ErrorCode::AmountInvalid, reason)
        })?;
        Ok([(self.asset, total)].into())
    }

    /// The account that pays for what leaves the wallet in `asset`.
    pub fn payer(&self, asset: Asset) -> AccountId {
        if asset == self.asset { self.account } else { self.fee_account }
    }

    /// Every account that reserves money for the transfer.
    pub fn payers(&self) -> BTreeSet<AccountId> {
        [self.account, self.fee_account].into()
    }
}
