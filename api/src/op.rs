//! The identifiers of the API's operations, and their audiences.

use std::fmt;

/// The callers that a route is meant for. It decides which OpenAPI document describes the route,
/// and doesn't affect authorization.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Audience {
    /// Integrators, such as an exchange's backend.
    Public,
    /// Operators, officers and auditors.
    Admin,
    /// Strongroom's own console and services. These routes are unstable, and in no published
    /// document.
    Internal,
}

/// Generates [`Op`] from its variants and their names.
macro_rules! ops {
    ($($variant:ident = $name:literal,)*) => {
        /// Identifies an operation. `docs/reference/permissions.md` lists the routes and the
        /// permission of each.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub enum Op {
            $(
                #[doc = concat!("The operation `", $name, "`.")]
                $variant,
            )*
        }

        impl Op {
            /// Every operation.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the name: a verb and a noun, in `snake_case`. The log stores it in service
            /// accounts' scopes, so it must never change.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }
        }
    };
}

ops! {
    AbortReserves = "abort_reserves",
    AcknowledgeAlert = "acknowledge_alert",
    AddPasskey = "add_passkey",
    AddPayee = "add_payee",
    ArchiveWallet = "archive_wallet",
    AskGraphql = "ask_graphql",
    AwaitCheckpoint = "await_checkpoint",
    BulkApprove = "bulk_approve",
    CancelProposal = "cancel_proposal",
    CancelTransfer = "cancel_transfer",
    CastVote = "cast_vote",
    ChangeKey = "change_key",
    ChangeLabel = "change_label",
    CreateBookTransfer = "create_book_transfer",
    CreateClient = "create_client",
    CreateOwnApiToken = "create_own_api_token",
    CreateWallet = "create_wallet",
    CreateWebhookEndpoint = "create_webhook_endpoint",
    DeleteWebhookEndpoint = "delete_webhook_endpoint",
    DeriveAddress = "derive_address",
    EndSession = "end_session",
    EndSessions = "end_sessions",
    Enroll = "enroll",
    ExpectMirror = "expect_mirror",
    ExportOfflineSession = "export_offline_session",
    ExportPsbt = "export_psbt",
    ExportReserves = "export_reserves",
    Freeze = "freeze",
    Halt = "halt",
    ImportOfflineSession = "import_offline_session",
    MirrorAddress = "mirror_address",
    MoveChannel = "move_channel",
    MoveFunds = "move_funds",
    NameInvitedUser = "name_invited_user",
    OpenAccount = "open_account",
    OpenGraphqlSocket = "open_graphql_socket",
    OpenPage = "open_page",
    PreviewTransfer = "preview_transfer",
    Propose = "propose",
    ProposeAcceptList = "propose_accept_list",
    ProposeAdmitCounterparty = "propose_admit_counterparty",
    ProposeConfirmOnChain = "propose_confirm_on_chain",
    ProposeExtendWallet = "propose_extend_wallet",
    ProposeHoldDeposit = "propose_hold_deposit",
    ProposeLiftUnrecordedHalts = "propose_lift_unrecorded_halts",
    ProposePolicyChange = "propose_policy_change",
    ProposeProveReserves = "propose_prove_reserves",
    ProposeRecoveryAction = "propose_recovery_action",
    ProposeReinstate = "propose_reinstate",
    ProposeReleaseFrozenBalance = "propose_release_frozen_balance",
    ProposeReleaseKey = "propose_release_key",
    ProposeReleaseSigner = "propose_release_signer",
    ProposeRename = "propose_rename",
    ProposeRotate = "propose_rotate",
    ProposeScreening = "propose_screening",
    ProposeSetClientStatus = "propose_set_client_status",
    ProposeSigners = "propose_signers",
    ProposeUnfreeze = "propose_unfreeze",
    ProposeUsers = "propose_users",
    ProposeWriteOffBalance = "propose_write_off_balance",
    ProveCosigner = "prove_cosigner",
    QuarantineKey = "quarantine_key",
    QuarantineSigner = "quarantine_signer",
    ReadAccount = "read_account",
    ReadAccounts = "read_accounts",
    ReadAlerts = "read_alerts",
    ReadApiTokens = "read_api_tokens",
    ReadApprovalMessage = "read_approval_message",
    ReadAssets = "read_assets",
    ReadAuthenticationEvents = "read_authentication_events",
    ReadBalances = "read_balances",
    ReadBookTransfers = "read_book_transfers",
    ReadBulkApprovalMessage = "read_bulk_approval_message",
    ReadCheckpointNote = "read_checkpoint_note",
    ReadComponents = "read_components",
    ReadContacts = "read_contacts",
    ReadControls = "read_controls",
    ReadDeposits = "read_deposits",
    ReadDescriptor = "read_descriptor",
    ReadSafe = "read_safe",
    ReadDiscrepancies = "read_discrepancies",
    ReadEntryBundle = "read_entry_bundle",
    ReadEvent = "read_event",
    ReadEvents = "read_events",
    ReadExposure = "read_exposure",
    ReadFailures = "read_failures",
    ReadFreezes = "read_freezes",
    ReadGovernance = "read_governance",
    ReadHalts = "read_halts",
    ReadHealth = "read_health",
    ReadInterruptions = "read_interruptions",
    ReadKey = "read_key",
    ReadKeyProof = "read_key_proof",
    ReadKeys = "read_keys",
    ReadLimits = "read_limits",
    ReadLiquidity = "read_liquidity",
    ReadLogCheckpoint = "read_log_checkpoint",
    ReadLogEntries = "read_log_entries",
    ReadLogHead = "read_log_head",
    ReadMe = "read_me",
    ReadMirrorStatus = "read_mirror_status",
    ReadNameRequests = "read_name_requests",
    ReadNode = "read_node",
    ReadOfflineWork = "read_offline_work",
    ReadOpenapi = "read_openapi",
    ReadPolicy = "read_policy",
    ReadPools = "read_pools",
    ReadPostings = "read_postings",
    ReadPrices = "read_prices",
    ReadProposal = "read_proposal",
    ReadProposals = "read_proposals",
    ReadPublishedReserves = "read_published_reserves",
    ReadQueue = "read_queue",
    ReadReadiness = "read_readiness",
    ReadReceipt = "read_receipt",
    ReadReconciliation = "read_reconciliation",
    ReadRefusals = "read_refusals",
    ReadReserves = "read_reserves",
    ReadReservesProof = "read_reserves_proof",
    ReadScreenings = "read_screenings",
    ReadSecurityEvents = "read_security_events",
    ReadSession = "read_session",
    ReadSessions = "read_sessions",
    ReadSigners = "read_signers",
    ReadSuspensions = "read_suspensions",
    ReadTile = "read_tile",
    ReadTransfer = "read_transfer",
    ReadTransfers = "read_transfers",
    ReadUnconfirmedDeposits = "read_unconfirmed_deposits",
    ReadUsers = "read_users",
    ReadWallet = "read_wallet",
    ReadWalletBalances = "read_wallet_balances",
    ReadWallets = "read_wallets",
    ReadWebhookDeliveries = "read_webhook_deliveries",
    ReadWebhookEndpoint = "read_webhook_endpoint",
    ReadWebhookEndpoints = "read_webhook_endpoints",
    ReadWitnessPolicy = "read_witness_policy",
    RecordAttestation = "record_attestation",
    RecordBackup = "record_backup",
    RecordDrill = "record_drill",
    RecordErasure = "record_erasure",
    RecordList = "record_list",
    RecordScans = "record_scans",
    RecordScreening = "record_screening",
    RelayApprovalKey = "relay_approval_key",
    RelayVote = "relay_vote",
    RemoveComponent = "remove_component",
    RemarkReserves = "remark_reserves",
    ReplaceRecoveryCodes = "replace_recovery_codes",
    ReportUnreadBlock = "report_unread_block",
    RequestKey = "request_key",
    RequestName = "request_name",
    RequestTransfer = "request_transfer",
    ResendEvent = "resend_event",
    ResendFailedEvents = "resend_failed_events",
    ResolveDiscrepancy = "resolve_discrepancy",
    RestoreWallet = "restore_wallet",
    RevokeApiToken = "revoke_api_token",
    RevokeOwnApiToken = "revoke_own_api_token",
    RotateWebhookSecret = "rotate_webhook_secret",
    SealReserves = "seal_reserves",
    SearchCustody = "search_custody",
    SetClientIdentity = "set_client_identity",
    SetClientStatus = "set_client_status",
    SetContact = "set_contact",
    SetOwnEmail = "set_own_email",
    SignIn = "sign_in",
    SignTransfer = "sign_transfer",
    SpeedUpTransfer = "speed_up_transfer",
    StepUp = "step_up",
    StopTransfer = "stop_transfer",
    SuspendUser = "suspend_user",
    TightenPolicy = "tighten_policy",
    UpdateWebhookEndpoint = "update_webhook_endpoint",
    VetoProposal = "veto_proposal",
}

impl Op {
    /// Returns the operation that opens a kind of proposal with `POST /api/v1/approvals`. `kind` is
    /// its name in the log. Returns `None` for the kinds that have routes of their own.
    pub fn for_proposal_kind(kind: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|op| op.name().strip_prefix("propose_") == Some(kind))
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
