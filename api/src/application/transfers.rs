//! Transfers: requesting and cancelling them, and proposing what to do about one that is stuck. If the policy forbids a
//! transfer, the log records the refusal. What is refused here before, such as a wrong address, leaves no entry.

use serde::Deserialize;
use serde_json::json;
use strongroom_commands::{
    Outcome, recorded,
    transfer::{check_payment, pays_contract},
};
use strongroom_domain::{
    AccountId, AddressPath, Amount, Asset, Command, Event, Intent, PersonId, ProposalId, Refusal,
    Rule, State, Stream, TransferId, WalletId,
    charter::Role,
    decide,
    proposal::{Abandon, ForeignTransaction, RaiseFeeCap},
    transfer::TransferEvent,
    wallet::OutPoint,
};
use strongroom_projections::{ATTEMPTS, REFUSALS};
use strongroom_store::Position;
use utoipa::ToSchema;

use super::{
    Application, Call, Caller, Failure, Operation, answered,
    operation::{post, post_without_body},
    views,
};
use crate::authorisation::{Load, Permission, READERS};

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        post("request-transfer", "/api/v1/transactions", Application::request_transfer)
            .says(
                "Requests a transfer.",
                "If the policy forbids it, the answer names the rule. If not, people can approve \
                 the transfer. Signers sign it when enough people have done so.",
            )
            .roles(&[Role::Initiator])
            .step_up()
            .of_one_client()
            .answers(202, "People can approve it now."),
        post(
            "preview-transfer",
            "/api/v1/transactions/preview",
            |application, call: Call<RequestTransaction>| async move {
                application.preview_transfer(&call.caller, call.request).await
            },
        )
        .says(
            "Says what the policy would answer to a transfer.",
            "This records nothing, so it needs no `Idempotency-Key`. The answer can change before \
             somebody requests the transfer, for example because a limit is used up.",
        )
        .permission(Permission::reading(&[Role::Initiator]).of_one_client())
        .without_key()
        .pages(&["/withdrawals/new"])
        .answers(200, "What the policy would answer."),
        post_without_body(
            "report-signing",
            "/api/v1/transactions/{id}/sign",
            Application::report_signing,
        )
        .says(
            "Says how far the signing of a transfer is.",
            "This changes nothing, so it needs no `Idempotency-Key`. Signing starts by itself \
             after the approval.",
        )
        .permission(Permission::reading(READERS).of_one_client())
        .without_key()
        .answers(200, "How far it is."),
        post(
            "propose-remedy",
            "/api/v1/transactions/{id}/remedies",
            Application::propose_remedy,
        )
        .says(
            "Proposes what to do about a transfer that is stuck: pay the network more, or give up.",
            "",
        )
        .roles(&[Role::Initiator, Role::Officer])
        .step_up()
        .answers(202, "People can approve it now."),
        post_without_body(
            "cancel-transfer",
            "/api/v1/transactions/{id}/cancel",
            Application::cancel_transfer,
        )
        .says("Withdraws a transfer that the caller requested and that isn't approved yet.", "")
        .roles(&[Role::Initiator])
        .of_one_client()
        .under_load(Load::NeverRefused)
        .answers(200, "The transfer is withdrawn."),
    ]
}

/// The transfer to request.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestTransaction {
    /// The account that pays.
    #[schema(value_type = uuid::Uuid)]
    pub account: AccountId,
    /// The wallet that pays.
    #[schema(value_type = uuid::Uuid)]
    pub wallet: WalletId,
    /// What is paid: a network and a currency on it.
    #[schema(value_type = String, example = "litecoin-regtest/ltc")]
    pub asset: Asset,
    /// How much is paid, in the asset's smallest unit.
    #[schema(value_type = String, example = "50000000")]
    pub amount: Amount,
    /// Whether the network's fee comes out of `amount`, for example to pay out a whole balance. Default: the
    /// fee is added to it. On EVM networks, what the network doesn't take of the fee stays in the account.
    #[serde(default)]
    pub includes_fee: bool,
    /// The address that is paid, or the payee's invoice on Lightning.
    pub destination: String,
    /// The most that the network may take for the transfer, in the network's own currency.
    #[schema(value_type = String, example = "10000")]
    pub fee_cap: Amount,
    /// The account that pays the network's fee. Default: `account`, or for a token, the account that the policy
    /// names under `upkeep`. If it names none: the account to which deposits at the wallet's address belong.
    #[schema(value_type = Option<uuid::Uuid>)]
    pub fees_from: Option<AccountId>,
    /// How many seconds people have to answer. Default: the longest time that the policy allows.
    pub expires_in_s: Option<u64>,
}

impl Application {
    /// Checks what doesn't depend on the policy. Whether the destination is a contract is asked later.
    fn intent(&self, caller: &Caller, request: &RequestTransaction) -> Result<Intent, Failure> {
        self.require_account(caller, request.account)?;
        let network = self.bus().read(|state| state.network_of(request.wallet));
        let network = network.unwrap_or_else(|| request.asset.network());
        let payable = strongroom_chains::payable(network, &request.destination)
            .map_err(|error| Failure::Address(format!("destination: {error}")))?;
        if let Some((_, amount)) =
            payable.asks.as_ref().filter(|(_, invoice_amount)| *invoice_amount != request.amount)
        {
            let coins = |amount: Amount| {
                format!("{} {}", amount.with_decimals(network.decimals()), network.symbol())
            };
            let reason = format!(
                "the invoice asks for {amount} {} ({}), not {}",
                network.base_unit(),
                coins(*amount),
                coins(request.amount)
            );
            return Err(Refusal::new(Rule::PaymentRequest, reason).into());
        }
        let fees_from = self.bus().read(|state| fees_from(state, request));
        let intent = Intent {
            transfer: TransferId(self.bus().new_id()),
            account: request.account,
            wallet: request.wallet,
            network,
            asset: request.asset,
            amount: request.amount,
            includes_fee: request.includes_fee,
            destination: payable.to,
            request: payable.asks.map(|(request, _)| request),
            to_contract: false,
            fees_from,
            fee_cap: request.fee_cap,
        };
        check_relayed(&intent)?;
        Ok(intent)
    }

    /// Decides like `request_transfer`, but records nothing and asks nobody.
    pub async fn preview_transfer(
        &self,
        caller: &Caller,
        request: RequestTransaction,
    ) -> Result<views::TransferPreview, Failure> {
        let mut intent = self.intent(caller, &request)?;
        let expires_at = self.transfer_expiry(&intent, request.expires_in_s);
        let nodes = &self.0.parts.nodes;
        intent.to_contract = pays_contract(nodes, &intent).await?;
        let proposal = ProposalId(self.bus().new_id());
        let maker = caller.person;
        let command = Command::RequestTransfer { intent, proposal, maker, expires_at };
        check_payment(self.bus(), nodes, &command).await?;
        let now = self.bus().now();
        let events = self.bus().read(|state| decide(state, command, now))?;
        let mut preview = views::TransferPreview { rule: None, reason: None, decision: None };
        for (_, event) in events {
            if let Event::Transfer(TransferEvent::Requested(requested)) = event {
                preview.decision = Some(views::json(&requested.decision));
            } else if let Event::Transfer(TransferEvent::Refused(refused)) = event {
                preview.rule = Some(refused.rule.id().to_owned());
                preview.reason = Some(refused.reason);
            }
        }
        Ok(preview)
    }

    /// If the policy forbids the transfer, the log records the refusal.
    async fn request_transfer(
        self,
        call: Call<RequestTransaction>,
    ) -> Result<views::TransactionRequested, Failure> {
        let Call { caller, request, once, .. } = call;
        let mut intent = self.intent(&caller, &request)?;
        let expires_at = self.transfer_expiry(&intent, request.expires_in_s);
        // A repeated request gets its first answer, so the node isn't asked again.
        let is_new = self.bus().answered(&once.clone().of(&caller)).await?.is_none();
        let nodes = &self.0.parts.nodes;
        if is_new {
            intent.to_contract = pays_contract(nodes, &intent).await?;
        }
        let transfer = intent.transfer;
        let proposal = ProposalId(self.bus().new_id());
        let maker = caller.person;
        let command = Command::RequestTransfer { intent, proposal, maker, expires_at };
        if is_new {
            check_payment(self.bus(), nodes, &command).await?;
        }
        let response = json!({
            "transaction": transfer, "proposal": proposal, "expires_at": expires_at.to_string(),
        });
        let outcome = self.execute(&caller, once, command, response).await?;
        if outcome.has("transfer.refused") {
            return Err(self.stop_if_corrupt(self.recorded_refusal(&outcome).await)?);
        }
        answered(outcome)
    }

    /// Reads the refusal from the log.
    async fn recorded_refusal(&self, outcome: &Outcome) -> Result<Failure, Failure> {
        let missing = || Failure::Corrupt("the log lacks a refusal that was recorded".to_owned());
        let position = outcome.position.and_then(Position::new).ok_or_else(missing)?;
        let page = self.bus().log().read_from(position, 1).await?;
        let entry = recorded(page.first().ok_or_else(missing)?);
        let entry = entry.map_err(|error| Failure::Corrupt(error.to_string()))?;
        for happened in entry.events {
            if let (Stream::Transfer(transfer), Event::Transfer(TransferEvent::Refused(refused))) =
                happened
            {
                self.metrics().command(Some(refused.rule.id()));
                let refusal = Refusal::new(refused.rule, refused.reason);
                return Ok(Failure::RefusedAndRecorded { refusal, transfer });
            }
        }
        Err(missing())
    }

    /// Only before the approval.
    async fn cancel_transfer(self, call: Call) -> Result<views::TransactionCancelled, Failure> {
        let id: TransferId = call.id()?;
        let Call { caller, once, .. } = call;
        let row = self.transfer(&caller, id).await?;
        let maker: Option<PersonId> = self.stop_if_corrupt(row.read("maker"))?;
        let maker = maker.ok_or_else(|| {
            let reason =
                "nobody requested it, because it stays in our wallets: an officer can stop it";
            Refusal::new(Rule::NotTheMaker, reason)
        })?;
        if caller.person != maker {
            let reason = "only the person who requested the transfer can cancel it";
            return Err(Refusal::new(Rule::NotTheMaker, reason).into());
        }
        let proposal: Option<ProposalId> = self.stop_if_corrupt(row.read("proposal"))?;
        let proposal = proposal.ok_or_else(|| {
            Refusal::new(Rule::TransferState, format!("the transfer is {}", row.text("state")))
        })?;
        let person = caller.person;
        let command = if row.text("state") == "checking" {
            Command::CancelTransfer { transfer: id, person }
        } else {
            Command::CancelProposal { proposal, person }
        };
        let response = json!({ "transaction": id, "proposal": proposal });
        self.answer(&caller, once, command, response).await
    }

    /// Refused before the approval, and if the transfer will never be signed.
    async fn report_signing(self, call: Call) -> Result<views::Signing, Failure> {
        let id: TransferId = call.id()?;
        let row = self.transfer(&call.caller, id).await?;
        let state = row.text("state").to_owned();
        if ["checking", "awaiting-approval"].contains(&state.as_str()) {
            let reason = "the transfer isn't approved yet, so nobody signs it";
            return Err(Refusal::new(Rule::TransferState, reason).into());
        }
        if !["approved", "signing", "signed", "broadcast", "confirmed"].contains(&state.as_str()) {
            let reason = format!("the transfer is {state}, so nobody signs it");
            return Err(Refusal::new(Rule::TransferState, reason).into());
        }
        let attempt_and_refusals = self.read(move |view| {
            let transaction = [id.to_string()];
            let attempt = view.matching(&ATTEMPTS, "transaction", &transaction)?.pop();
            Ok((attempt, view.matching(&REFUSALS, "transaction", &transaction)?))
        });
        let (attempt, mut refusals) = attempt_and_refusals.await?;
        let number = attempt.as_ref().map(|row| row.get("attempt").clone());
        refusals.retain(|refusal| Some(refusal.get("attempt")) == number.as_ref());
        Ok(views::Signing {
            waiting: row.get("waiting").as_str().map(str::to_owned),
            transaction: id.to_string(),
            state,
            attempt,
            refusals,
            cosigners: self.cosigners(id),
        })
    }
}

/// Who pays the network. The ledger refuses an account that may not.
fn fees_from(state: &State, request: &RequestTransaction) -> AccountId {
    let RequestTransaction { account, wallet, asset, fees_from, .. } = request;
    if asset.is_native() || fees_from.is_some() {
        return fees_from.unwrap_or(*account);
    }
    let charter = state.charter.in_force().ok();
    let upkeep = charter.and_then(|charter| charter.policy.upkeep.get(&asset.network()));
    let holding = state.wallets.get(wallet).and_then(|wallet| wallet.holding().ok());
    let owner = holding.and_then(|holding| {
        let (_, owner) = holding.address_at(AddressPath::OWN)?;
        owner
    });
    upkeep.map(|upkeep| upkeep.account).or(owner).unwrap_or(*account)
}

/// Refuses payments that nodes don't relay, because they would wait forever.
fn check_relayed(intent: &Intent) -> Result<(), Failure> {
    let least = strongroom_chains::least_payment(intent.network, intent.asset, &intent.destination)
        .map_err(|error| Failure::Address(format!("destination: {error}")))?;
    let arrives = intent.amount_after_fee(intent.fee_cap)?;
    // An amount of zero passes here, because the command refuses it with a better reason.
    if arrives < least && !arrives.is_zero() {
        let reason = format!("nodes don't relay a payment of {arrives}: send at least {least}");
        return Err(Refusal::new(Rule::AmountDust, reason).into());
    }
    Ok(())
}

/// What to do about a transfer that is stuck.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum Remedy {
    /// Let the network take more for the transfer.
    RaiseFeeCap {
        /// The most that the network may take for all attempts together.
        #[schema(value_type = String)]
        fee_cap: Amount,
    },
    /// Cancel the transfer on the blockchain. This costs a network fee.
    Abandon {
        /// If others have made the transfer impossible already: the transaction that did.
        excluded_by: Option<ExcludedBy>,
    },
}

/// A final transaction that others made with the wallet's key. It has spent what the transfer needs.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ExcludedBy {
    /// The transaction's id on the blockchain.
    transaction: String,
    /// Which UTXOs of the transfer it has spent, each as `<transaction id>:<output>`. Empty on networks with
    /// accounts.
    #[serde(default)]
    #[schema(value_type = Vec<String>)]
    coins: Vec<OutPoint>,
    /// If others have used further nonces of the account: the lowest that is left (`eth_getTransactionCount`).
    /// Later transfers begin there.
    next_nonce: Option<u64>,
}

impl From<ExcludedBy> for ForeignTransaction {
    fn from(excluded_by: ExcludedBy) -> Self {
        let digits = excluded_by.transaction.strip_prefix("0x").unwrap_or(&excluded_by.transaction);
        Self {
            transaction: digits.to_lowercase(),
            coins: excluded_by.coins,
            next_nonce: excluded_by.next_nonce,
        }
    }
}

/// What the approvers of the transfer are asked.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ProposeRemedy {
    /// What to do: an object with `raise-fee-cap` or `abandon`.
    remedy: Remedy,
    /// How many seconds people have to answer. Default: the longest time that the policy allows.
    expires_in_s: Option<u64>,
}

impl Application {
    /// The transfer's own approvers decide.
    async fn propose_remedy(
        self,
        call: Call<ProposeRemedy>,
    ) -> Result<views::ProposalOpened, Failure> {
        let transfer: TransferId = call.id()?;
        let Call { caller, request, once, .. } = call;
        self.transfer(&caller, transfer).await?;
        let subject = match request.remedy {
            Remedy::RaiseFeeCap { fee_cap } => RaiseFeeCap { transfer, fee_cap }.into(),
            Remedy::Abandon { excluded_by } => {
                Abandon { transfer, excluded_by: excluded_by.map(Into::into) }.into()
            }
        };
        self.propose(&caller, once, subject, request.expires_in_s).await
    }
}
