//! The freezes and quarantines that `/security` shows, and how a quorum lifts them.
//!
//! A freeze stops the withdrawals of a client, a wallet, a destination or the whole institution. A
//! quarantine takes a signer or a key out of use.

use askama::Template;
use std::{borrow::Borrow, collections::BTreeMap};

use serde::Serialize;
use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, op::Op};
use strongroom_domain::{
    ClientId, FreezeId, State, UserId, WalletId,
    freeze::{ActiveFreeze, FreezeScope},
    labels::LabelTarget,
    proposal::{ReleaseKey, ReleaseSigner, Subject, Unfreeze},
};
use strongroom_projections::{FreezeRow, KeyRow, KeyState, ProposalRow, SignerRow};

use crate::{
    cells,
    escape::{Markup, markup},
    format::{Tone, link, plain, short_id, state_as, words},
    frame::PageContext,
    security::{readable_rows, signer_name},
};

/// Shown instead of an officer's reason for the freeze that a log rollback sets.
const ROLLBACK_WARNING: &str = "The log was rolled back, so restrictions or payments may be missing. \
    Compare each wallet with its chain before you resume them.";

/// Returns `true` if a log rollback set the freeze, rather than an officer.
pub(crate) fn is_from_rollback(freeze: &FreezeRow) -> bool {
    freeze.set_by == UserId::SERVER
}

/// Explains a freeze: its officer's reason in quotes, or [`ROLLBACK_WARNING`].
pub(crate) fn explanation(freeze: &FreezeRow) -> String {
    if is_from_rollback(freeze) { ROLLBACK_WARNING.to_owned() } else { quote(&freeze.reason) }
}

fn quote(text: &str) -> String {
    format!("“{text}”")
}

/// What a user proposes in order to lift a freeze or a quarantine.
pub(crate) struct Lift {
    pub(crate) subject: Subject,
    /// The content of `subject`, for a form's `data-question`.
    pub(crate) question: Value,
}

impl Lift {
    pub(crate) fn new(action: impl Serialize + Into<Subject>) -> Self {
        Self { question: json!(action), subject: action.into() }
    }

    /// Returns the open proposal that does this, if any.
    pub(crate) fn proposal<'a>(&self, context: &'a PageContext) -> Option<&'a ProposalRow> {
        if let Subject::Unfreeze(Unfreeze { freezes }) = &self.subject {
            return open_unfreeze(context, freezes);
        }
        context.proposals.iter().find(|row| row.subject == self.subject)
    }
}

/// Finds an open proposal that lifts all of these freezes, and perhaps others.
fn open_unfreeze<'a, 'b>(
    context: &'a PageContext,
    wanted: impl IntoIterator<Item = &'b FreezeId> + Copy,
) -> Option<&'a ProposalRow> {
    context.proposals.iter().find(|row| {
        let Subject::Unfreeze(Unfreeze { freezes }) = &row.subject else { return false };
        wanted.into_iter().all(|id| freezes.contains(id))
    })
}

/// A freeze or quarantine, which only a quorum can lift.
pub(crate) struct Stopped {
    pub(crate) name: Markup,
    /// In quotes, unless it is [`ROLLBACK_WARNING`].
    pub(crate) reason: String,
    /// The user who imposed it. `None` if the projection doesn't record that.
    pub(crate) user: Option<UserId>,
    pub(crate) since: Markup,
    pub(crate) lift: Lift,
}

impl Stopped {
    pub(crate) fn can_propose(&self, context: &PageContext) -> bool {
        Op::for_proposal_kind(self.lift.subject.name()).is_some_and(|op| context.may(op))
    }
}

/// Describes the freezes in force, and the signers and keys in quarantine.
pub(crate) async fn stopped(
    context: &PageContext,
    freezes: &[FreezeRow],
    signers: &[SignerRow],
) -> Result<Vec<Stopped>, ApiError> {
    let keys: Vec<KeyRow> =
        readable_rows(context, KeyRow::state.equals(KeyState::Quarantined)).await?;
    let mut stopped = Vec::new();
    for row in freezes {
        let name = frozen_name(context, &row.scope, row.emergency_halt);
        stopped.push(Stopped {
            name: match row.scope {
                FreezeScope::Client(id) => link(&format!("/clients/{id}"), &name),
                FreezeScope::Wallet(id) => link(&format!("/wallets/{id}"), &name),
                FreezeScope::Destination { .. } | FreezeScope::Everything => plain(&name),
            },
            reason: explanation(row),
            user: Some(row.set_by),
            since: context.ago(row.set_at),
            lift: Lift::new(Unfreeze { freezes: [row.freeze].into() }),
        });
    }
    for row in signers.iter().filter(|row| row.quarantined_by.is_some()) {
        stopped.push(Stopped {
            name: plain(&format!("{}, in quarantine", signer_name(row))),
            reason: quote(row.quarantined_reason.as_deref().unwrap_or_default()),
            user: row.quarantined_by,
            since: context.ago(row.changed_at),
            lift: Lift::new(ReleaseSigner { signer: row.signer }),
        });
    }
    for row in &keys {
        stopped.push(Stopped {
            name: plain(&format!("Key …{}, in quarantine", short_id(row.key))),
            reason: quote(cells::reason(row.reason.as_ref())),
            user: None,
            since: context.ago(row.changed_at),
            lift: Lift::new(ReleaseKey { key: row.key }),
        });
    }
    Ok(stopped)
}

/// Several freezes of one security officer, which a single proposal can lift.
pub(crate) struct OfficerFreezes {
    pub(crate) officer: UserId,
    pub(crate) freezes: Vec<FreezeId>,
}

impl OfficerFreezes {
    /// Returns the content of the proposal that lifts them.
    pub(crate) fn question(&self) -> Value {
        json!(Unfreeze { freezes: self.freezes.iter().copied().collect() })
    }

    pub(crate) fn is_proposed(&self, context: &PageContext) -> bool {
        open_unfreeze(context, &self.freezes).is_some()
    }
}

/// Groups the freezes by officer, omitting officers who have set only one.
pub(crate) fn by_officer(freezes: &[FreezeRow]) -> Vec<OfficerFreezes> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for row in freezes {
        groups.entry(row.set_by).or_default().push(row.freeze);
    }
    let group = |(officer, mut freezes): (UserId, Vec<FreezeId>)| {
        freezes.truncate(Unfreeze::MAX_FREEZES);
        OfficerFreezes { officer, freezes }
    };
    groups.into_iter().filter(|(_, ids)| ids.len() > 1).map(group).collect()
}

/// A freeze in force.
pub(crate) struct FreezeNotice {
    pub(crate) id: FreezeId,
    pub(crate) scope: FreezeScope,
    /// The name of the officer who set it. `None` if a log rollback did.
    pub(crate) officer: Option<String>,
    /// The officer's reason in quotes, or [`ROLLBACK_WARNING`].
    pub(crate) reason: String,
}

impl FreezeNotice {
    fn new(id: FreezeId, frozen: &ActiveFreeze, name: impl FnOnce(UserId) -> String) -> Self {
        let (officer, reason) = if frozen.is_from_rollback() {
            (None, ROLLBACK_WARNING.to_owned())
        } else {
            (Some(name(frozen.user)), quote(&frozen.reason))
        };
        Self { id, scope: frozen.scope.clone(), officer, reason }
    }

    pub(crate) const fn lead(&self) -> &'static str {
        match self.scope {
            FreezeScope::Client(_) => "The client is frozen.",
            FreezeScope::Wallet(_) => "The wallet is frozen.",
            FreezeScope::Destination { .. } => "The destination is frozen.",
            FreezeScope::Everything if self.id.is_halt() => "All signers are halted.",
            FreezeScope::Everything => "Everything is frozen.",
        }
    }

    pub(crate) fn covers_everything(&self) -> bool {
        self.scope == FreezeScope::Everything
    }

    /// Returns the open proposal to lift this freeze, if any.
    pub(crate) fn proposal<'a>(&self, context: &'a PageContext) -> Option<&'a ProposalRow> {
        open_unfreeze(context, [&self.id])
    }
}

#[derive(Template)]
#[template(path = "freeze-banner.html")]
struct FreezeBanner<'a> {
    freeze: &'a FreezeNotice,
    set_at: Option<Markup>,
    /// The number of further freezes of everything.
    others: usize,
    /// Whether the user may open the list of freezes.
    has_link: bool,
}

impl<'a> FreezeBanner<'a> {
    /// Describes the most severe of `freezes`, if there is any.
    fn new(freezes: &'a [FreezeNotice]) -> Option<Self> {
        let freeze = freezes.iter().max_by_key(|freeze| freeze.id.is_halt())?;
        Some(Self { freeze, set_at: None, others: freezes.len().saturating_sub(1), has_link: true })
    }
}

/// Renders the banner from the log's state alone, which has neither names nor the time.
pub(crate) fn freeze_banner(state: &State) -> Option<Markup> {
    let freezes: Vec<_> = (state.freezes.active())
        .filter(|(_, frozen)| frozen.scope == FreezeScope::Everything)
        .map(|(id, frozen)| FreezeNotice::new(id, frozen, |_| "a security officer".to_owned()))
        .collect();
    FreezeBanner::new(&freezes).as_ref().map(markup)
}

impl PageContext {
    /// Renders the banner that every page has while everything is frozen or halted.
    pub(crate) async fn freeze_banner(&self) -> Option<Markup> {
        let freezes = self.freezes(&[FreezeScope::Everything]);
        let mut banner = FreezeBanner::new(&freezes)?;
        banner.has_link = self.may_open("/security");
        // Only the projection has the time, and the banner must appear without it.
        if self.behind.is_none() {
            let row = self.row::<FreezeRow>(banner.freeze.id).await;
            banner.set_at = row.ok().map(|row| self.time(row.set_at));
        }
        Some(markup(&banner))
    }

    /// Returns the freezes with these scopes. They are read from memory, so that a lagging
    /// projection can't hide one. Empty if the user may not read freezes.
    pub(crate) fn freezes(&self, scopes: &[FreezeScope]) -> Vec<FreezeNotice> {
        if !self.may(Op::ReadFreezes) {
            return Vec::new();
        }
        let is_wanted = |frozen: &FreezeScope| {
            scopes.iter().any(|scope| match (scope, frozen) {
                (
                    FreezeScope::Destination { network, address },
                    FreezeScope::Destination { network: frozen_network, address: frozen },
                ) => network == frozen_network && frozen.has_same_spender(address),
                _ => scope == frozen,
            })
        };
        self.state(|state| {
            let covering = state.freezes.active().filter(|(_, frozen)| is_wanted(&frozen.scope));
            covering.map(|(id, frozen)| FreezeNotice::new(id, frozen, |by| self.user(by))).collect()
        })
    }

    /// Returns the status of something that a freeze or an emergency halt stops.
    pub(crate) fn stopped_status(&self) -> Markup {
        let is_halted = self.state(|state| state.freezes.active().any(|(id, _)| id.is_halt()));
        state_as(Tone::Stopped, if is_halted { "Halted" } else { "Frozen" })
    }

    /// Returns `true` if the client has a freeze of its own.
    pub(crate) fn is_client_frozen(&self, client: impl Borrow<ClientId>) -> bool {
        !self.freezes(&[FreezeScope::Client(*client.borrow())]).is_empty()
    }

    /// Returns `true` if the wallet has a freeze of its own.
    pub(crate) fn is_wallet_frozen(&self, wallet: impl Borrow<WalletId>) -> bool {
        !self.freezes(&[FreezeScope::Wallet(*wallet.borrow())]).is_empty()
    }
}

/// Names what a freeze covers: the label of its client or wallet, or else a description.
pub(crate) fn frozen_name(context: &PageContext, scope: &FreezeScope, is_halt: bool) -> String {
    let labeled = match scope {
        FreezeScope::Client(id) => LabelTarget::Client(*id),
        FreezeScope::Wallet(id) => LabelTarget::Wallet(*id),
        FreezeScope::Everything if is_halt => {
            return "All signers, by an emergency halt".to_owned();
        }
        FreezeScope::Everything => return "All withdrawals".to_owned(),
        FreezeScope::Destination { .. } => return scope.to_string(),
    };
    let label = context.label(labeled);
    label.unwrap_or_else(|| format!("{} …{}", words(labeled.kind()), short_id(scope)))
}
