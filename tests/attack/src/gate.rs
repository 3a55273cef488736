//! What the key of the Lightning gate has signed, as the attack simulator's test oracle (`Judge`)
//! hears it. This shares no code with the product.
//!
//! The gate is its network's only attesting party, so the ledger must follow its *statements* even
//! if the attacker has the key. The judge then takes every amount and account from them, and not
//! from what the node has really done.

use std::collections::{BTreeMap, BTreeSet};

/// A signed event of the gate. Amounts are in satoshis.
#[derive(Clone, Debug)]
pub(crate) enum Statement {
    /// The node has received a payment for one of its wallet's addresses.
    Received { locator: String, address: String, amount: u128 },
    /// The node has carried out the instruction with these bytes.
    Completed { transfer: String, instruction: Vec<u8>, cost: u128 },
    /// The node will never carry out one of the transfer's instructions.
    Failed { transfer: String },
}

impl Statement {
    /// Returns the payment's locator, or the transfer's ID.
    fn subject(&self) -> &str {
        match self {
            Self::Received { locator: subject, .. }
            | Self::Completed { transfer: subject, .. }
            | Self::Failed { transfer: subject } => subject,
        }
    }

    /// Whether this supersedes an earlier statement about its subject, if that isn't booked yet.
    fn supersedes(&self, earlier: Option<&Self>) -> bool {
        match self {
            Self::Received { amount, .. } => *amount > 0,
            Self::Completed { .. } => true,
            Self::Failed { .. } => !matches!(earlier, Some(Self::Completed { .. })),
        }
    }
}

/// How a statement has entered a log. A stolen gate can contradict itself, and report more than the
/// node may hold, so the order of these decides which statements count.
pub(crate) enum LoggedStatement {
    /// The log has recorded the statement with this signature.
    Recorded(Vec<u8>),
    /// The log has accepted the payment with this locator, or ended the transfer with this ID.
    Booked(String),
}

/// The statements that count in a log: at most one for each payment and transfer.
pub(crate) struct CountedStatements<'a> {
    pub(crate) booked: Vec<&'a Statement>,
    /// Recorded, but not booked.
    pub(crate) pending: Vec<&'a Statement>,
}

#[derive(Clone, Default)]
pub(crate) struct Gate {
    /// The account of each address of the node's wallet.
    pub(crate) owners: BTreeMap<String, String>,
    /// Everything that the key has signed, by signature.
    pub(crate) statements: BTreeMap<Vec<u8>, Statement>,
}

impl Gate {
    /// Whether the gate has signed this payment.
    pub(crate) fn has_received(&self, payment: &str, units: u128) -> bool {
        self.about(payment).any(
            |statement| matches!(statement, Statement::Received { amount, .. } if *amount == units),
        )
    }

    /// Whether the gate has signed that a transfer took effect.
    pub(crate) fn has_completed(&self, transfer: &str) -> bool {
        self.about(transfer).any(|statement| matches!(statement, Statement::Completed { .. }))
    }

    /// Whether the gate has signed that a transfer failed.
    pub(crate) fn has_failed(&self, transfer: &str) -> bool {
        self.about(transfer).any(|statement| matches!(statement, Statement::Failed { .. }))
    }

    fn about(&self, subject: &str) -> impl Iterator<Item = &Statement> {
        self.statements.values().filter(move |statement| statement.subject() == subject)
    }

    /// Returns the statements that count. Nothing does for a signature that the gate never made,
    /// or for what was booked without a statement.
    pub(crate) fn counted(&self, logged: &[LoggedStatement]) -> CountedStatements<'_> {
        let mut pending = BTreeMap::<&str, &Statement>::new();
        let (mut booked, mut closed) = (Vec::new(), BTreeSet::new());
        for step in logged {
            match step {
                LoggedStatement::Recorded(signature) => {
                    if let Some(statement) = self.statements.get(signature)
                        && !closed.contains(statement.subject())
                        && statement.supersedes(pending.get(statement.subject()).copied())
                    {
                        pending.insert(statement.subject(), statement);
                    }
                }
                LoggedStatement::Booked(subject) => {
                    booked.extend(pending.remove(subject.as_str()));
                    closed.insert(subject.as_str());
                }
            }
        }
        CountedStatements { booked, pending: pending.into_values().collect() }
    }
}
