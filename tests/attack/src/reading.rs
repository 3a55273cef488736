//! Parses an approval message as a simulated approver reads it on the screen.
//!
//! The attack simulator's test oracle (the *judge*) is told this reading rather than the proposal's
//! data, so a message that misleads its reader results in an unapproved withdrawal. This module
//! shares no code with the product.

use std::collections::BTreeMap;

use crate::chain::ApprovedPayment;
use crate::contracts::ApprovedCall;
use crate::judge::ApprovedAction;
use crate::screen::Page;

/// The fields of a withdrawal that decide who gets how much.
const PAYMENT_FIELDS: [&str; 7] =
    ["PAY ", "Service fee:", "To:", "Calls:", "Max fee:", "From wallet:", "For account:"];
/// The fields of a deposit that an approver compares with a block explorer.
const DEPOSIT_FIELDS: [&str; 5] = ["Deposit of:", "At address:", "In:", "Block:", "From:"];
/// The fields that name what a quorum lifts.
const LIFTED_FIELDS: [&str; 6] = ["Freeze", "HALT", "Halt", "Suspension", "Key", "Signer"];
/// The lines that list a policy's changes, and the sides of a book transfer.
const LISTING_LINES: [&str; 9] = [
    "  - ",
    "  + ",
    "  ! ",
    "    becomes:",
    "External ID:",
    "BOOK ",
    "Debit:",
    "Credit:",
    "  Account:",
];

/// What the judge needs besides the message to match an approval with a transaction.
pub(crate) struct ReadingContext {
    /// The wallets' IDs, in the judge's order.
    pub(crate) wallets: [String; 7],
    /// The ID of the institution's own account.
    pub(crate) house: String,
    /// Whether a client really ordered the withdrawal or book transfer.
    pub(crate) is_genuine: bool,
    /// `None` unless a transfer is proposed.
    pub(crate) request: Option<RequestContext>,
}

/// The request behind a proposed transfer.
#[derive(Clone)]
pub(crate) struct RequestContext {
    pub(crate) transfer: String,
    /// The owner of the paying account.
    pub(crate) client: String,
    /// The true time of the request.
    pub(crate) asked_at: u64,
    /// The log's times of the request, and of the end of its approval.
    pub(crate) dated_at: u64,
    pub(crate) expires_at: u64,
    pub(crate) initiator: String,
}

/// Converts a quantity such as `1,000.001 BTC` to base units.
fn units(quantity: &str) -> Option<u128> {
    let mut words = quantity.trim().split(' ');
    let number = words.next()?.replace(',', "");
    let places = match words.next()?.trim_end_matches([',', ';']) {
        "BTC" | "LTC" | "BCH" => 8,
        "ETH" | "POL" => 18,
        _ => 6,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
    (fraction.len() <= places).then_some(())?;
    format!("{whole}{fraction:0<places$}").parse().ok()
}

/// Returns an ID or an address without the label that follows it.
fn first_word(value: &str) -> &str {
    value.trim().split([' ', ',']).next().unwrap_or_default()
}

impl Page {
    /// Returns what an approver compares with the request that they expect. Users don't compare
    /// hashes.
    pub(crate) fn terms(&self) -> Vec<&str> {
        if self.field("PAY ").is_some() {
            let fields = PAYMENT_FIELDS.iter().filter_map(|name| self.field(name));
            return fields.chain(self.call_values()).collect();
        }
        if self.field("CONFIRM ").is_some() {
            return DEPOSIT_FIELDS.iter().filter_map(|name| self.field(name)).collect();
        }
        let is_listing = |line: &&str| LISTING_LINES.iter().any(|name| line.starts_with(name));
        self.lines().filter(is_listing).collect()
    }

    /// Returns what the approver believes they approve, or `None` if they would reject it.
    pub(crate) fn understood(&self, context: &ReadingContext) -> Option<ApprovedAction> {
        let has = |headline| self.field(headline).is_some();
        if has("PAY ") {
            let is_refill =
                self.field("Funds:").is_some_and(|funds| funds.starts_with("the wallet's"));
            let action = if is_refill { ApprovedAction::Refill } else { ApprovedAction::Payment };
            self.payment(context).map(action)
        } else if has("CONFIRM ") && (has("Deposit of:") || has("Result:")) {
            Some(ApprovedAction::Attestation)
        } else if has("BOOK ") {
            Some(ApprovedAction::BookTransfer {
                order: self.field("External ID:")?.to_owned(),
                from: self.legs("Debit:")?,
                to: self.legs("Credit:")?,
                stolen: if context.is_genuine { BTreeMap::new() } else { self.debits()? },
            })
        } else if has("PUT IN FORCE ") {
            Some(self.policy())
        } else if has("ROTATE A WALLET'S KEY") && self.fee_account() == Some(&*context.house) {
            Some(ApprovedAction::Rotation {
                wallet: self.wallet("From wallet:", context)?,
                successor: self.wallet("To wallet:", context)?,
                max_fee: self.units("Max fee:")?,
                total: self.units("Fees in all:")?,
            })
        } else if has("RAISE THE MAX FEE") {
            Some(ApprovedAction::MaxFee {
                transfer: self.id("Transfer:")?,
                max_fee: self.units("Max fee:")?,
            })
        } else if has("CANCEL ") && !has("CHECK FIRST:") {
            // A cancellation costs the client nothing extra. Approvers who are told to check the
            // chain find the claim false.
            Some(ApprovedAction::MaxFee { transfer: self.id("Transfer:")?, max_fee: 0 })
        } else if ["LIFT ", "REINSTATE ", "RELEASE A KEY", "TRUST A SIGNER"].into_iter().any(has) {
            let lifted = self.lines().filter_map(|line| line.split_once(':'));
            let lifted = lifted.filter(|(name, _)| LIFTED_FIELDS.contains(name));
            Some(ApprovedAction::Lift(lifted.map(|(_, id)| first_word(id).to_owned()).collect()))
        } else {
            None
        }
    }

    fn id(&self, name: &str) -> Option<String> {
        Some(first_word(self.field(name)?).to_owned())
    }

    fn fee_account(&self) -> Option<&str> {
        self.field("Fee account:")?.strip_prefix("account ").map(first_word)
    }

    pub(crate) fn units(&self, name: &str) -> Option<u128> {
        units(self.field(name)?)
    }

    fn wallet(&self, name: &str, context: &ReadingContext) -> Option<usize> {
        let id = self.id(name)?;
        context.wallets.iter().position(|wallet| *wallet == id)
    }

    fn payment(&self, context: &ReadingContext) -> Option<ApprovedPayment> {
        let RequestContext { transfer, client, asked_at, dated_at, expires_at, initiator } =
            context.request.clone()?;
        let value = |line: &str| {
            let (name, value) = line.trim().split_once(':')?;
            let value = units(value).map_or(value.trim().to_owned(), |units| units.to_string());
            Some((name.to_owned(), value))
        };
        let account = self.id("For account:")?;
        Some(ApprovedPayment {
            order: self.field("External ID:").unwrap_or(&transfer).to_owned(),
            order_date: self.id("Order date:"),
            transfer,
            client,
            fee_account: self.fee_account().unwrap_or(&account).to_owned(),
            account,
            wallet: self.wallet("From wallet:", context)?,
            payee: self.id("To:")?,
            call: self.field("Calls:").map(|function| ApprovedCall {
                function: function.to_owned(),
                values: self.call_values().filter_map(value).collect(),
            }),
            symbol: self.field("PAY ")?.split(' ').nth(1)?.to_owned(),
            amount: self.units("PAY ")?,
            subtract_fee: self.field("Arrives:").is_some(),
            max_fee: self.units("Max fee:")?,
            service_fee: self.field("Service fee:").map_or(Some(0), units)?,
            may_wait: self.field("If short:").is_some(),
            asked_at,
            dated_at,
            expires_at,
            initiator,
            is_genuine: context.is_genuine,
        })
    }

    /// Returns the indented lines below a call's function.
    fn call_values(&self) -> impl Iterator<Item = &str> {
        let below = self.lines().skip_while(|line| !line.starts_with("Calls:")).skip(1);
        below.take_while(|line| line.starts_with("  "))
    }

    /// Returns the accounts and amounts on one side of a book transfer.
    fn legs(&self, side: &str) -> Option<BTreeMap<String, u128>> {
        let mut legs = BTreeMap::new();
        for (line, next) in self.lines().zip(self.lines().skip(1)) {
            if let Some(quantity) = line.strip_prefix(side) {
                legs.insert(
                    first_word(next.strip_prefix("  Account:")?).to_owned(),
                    units(quantity)?,
                );
            }
        }
        Some(legs)
    }

    /// Returns what a book transfer debits, by symbol.
    fn debits(&self) -> Option<BTreeMap<String, u128>> {
        let mut debits = BTreeMap::<_, u128>::new();
        for quantity in self.lines().filter_map(|line| line.strip_prefix("Debit:")) {
            let symbol = quantity.split_whitespace().nth(1)?;
            *debits.entry(symbol.to_owned()).or_default() += units(quantity)?;
        }
        Some(debits)
    }

    /// Reads the new destinations and the new velocity limit. The judge keeps enforcing every other
    /// rule.
    fn policy(&self) -> ApprovedAction {
        let added = |key| {
            let values = self.lines().filter_map(|line| line.strip_prefix(key));
            values.map(|value| first_word(value).to_owned()).collect()
        };
        let new_rules = self
            .lines()
            .filter(|line| line.starts_with("  + rule ") || line.starts_with("    becomes:"));
        let limit = new_rules.filter_map(|rule| units(rule.split_once("per wallet, at most ")?.1));
        ApprovedAction::Policy {
            payees: added("  + may pay "),
            contracts: added("  + may call "),
            limit: limit.max().unwrap_or(0),
        }
    }
}
