//! The names of the API's fields, for forms and links.
//!
//! The page's script builds a request from the names of a form's controls. Templates write those
//! with the macros here, so that renaming a field fails to compile wherever a page uses it.

pub(crate) use strongroom_api::application::{
    CreateApiToken, CreateWebhookEndpoint, ResendEvent, RotateWebhookSecret, SetOwnEmail,
};
pub(crate) use strongroom_api_types::{
    DepositRow, SecurityEventRow, TransferRow, WalletRow,
    objects::{Account, Client, Transaction, Wallet},
    requests::{
        AbortReserves, ChangeLabel, CreateClient, CreateWallet, DeriveAddress, ExportReserves,
        MirrorAddress, NewCosigner, OpenAccount, ProposeRecoveryAction, RecoveryAction,
        RemarkReserves, RequestChange, RequestKey, SealReserves, SetContact, SpeedUp, StatedReason,
        TightenPolicy,
    },
    responses::KeyRequested,
};
pub(crate) use strongroom_domain::{
    governance::{ServiceAccount, SignerChange, UserChange},
    policy::Policy,
    proposal::{
        ConfirmOnChain, ExtendWallet, ProveReserves, Reinstate, ReleaseKey, Rename,
        SetClientStatus, Unfreeze,
    },
    wallet::Rotation,
};

/// Returns the name of a field of one of this module's types: `api_field!(CreateWallet.label)`.
macro_rules! api_field {
    ($($owner:ident)::+.$field:ident) => {
        strongroom_api_types::field_name!(crate::api_fields::$($owner)::+.$field)
    };
}

/// Returns `{name}`, which the script replaces with that field of the response in `data-next`.
macro_rules! placeholder {
    ($owner:ident.$field:ident) => {
        format!("{{{}}}", api_field!($owner.$field))
    };
}

/// Returns the `data-kind` of a form that proposes one of this module's types.
macro_rules! proposal_kind {
    ($action:ident) => {
        crate::api_fields::$action::PROPOSAL_KIND
    };
}
