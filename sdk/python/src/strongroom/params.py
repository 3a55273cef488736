"""The keyword arguments of the client's methods. `scripts/sdk generate` writes this file from docs/reference/openapi.json, so don't edit it."""

from datetime import date
from typing import Any, Literal, Required, TypedDict

#: The fields that take an `int` of base units, which is sent as a string.
AMOUNT_FIELDS = ["amount", "max_fee", "service_fee"]


class GetAccountsParams(TypedDict, total=False):
    """The arguments of the operation `get_accounts`."""

    client_id: str | None
    """Filter. The client whose account it is."""
    asset: str | None
    """Filter. What is held: a network and a currency on it."""
    kind: Literal["client", "house"] | None
    """Filter. `client`: a liability to the client. `house`: the institution's own funds, which no proof of reserves counts as owed. It never changes."""
    q: str | None
    """Returns only rows that match this case-insensitive search: part of a name or external ID, an ID or its last 8 characters, an address, or a transaction's txid. One or two characters match only the beginning of a name."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""
    sort: str | None
    """Sorts the rows by this column: `label`."""


class CreateAccountParams(TypedDict, total=False):
    """The arguments of the operation `create_account`."""

    additional: bool | None
    """Whether to open another account if the client already has one in this native asset. Only a withdrawal that names it in `account_id` pays from it. Default: false."""
    asset: Required[str]
    """The asset that the account holds."""
    client_id: str | None
    """The existing client that owns the account. Omit it to create a new client."""
    client_label: str | None
    """The client's display name: a company name or a number, never a person's name. It replaces the client's current label."""
    kind: Literal["client", "house"] | None
    """`client`, or `house` for the institution's own funds. All accounts of a client have its kind, which is the default. For a new client, the default is `client`."""
    label: str | None
    """The account's display name, in 1 to 200 characters."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class GetAccountStatementParams(TypedDict, total=False):
    """The arguments of the operation `get_account_statement`."""

    from_: date | str | None
    """The first day, in UTC. Default: since the account was opened."""
    to: date | str | None
    """The last day, in UTC. Default: until now."""
    limit: int | None
    """The maximum number of lines to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response."""
    order: Literal["asc", "desc"] | None
    """`asc` (the default) begins with the oldest line, and `desc` with the newest."""


class GetAddressesParams(TypedDict, total=False):
    """The arguments of the operation `get_addresses`."""

    id: str | None
    """Filter. The ID of this object. Sibling wallets have the same addresses under different IDs."""
    wallet_id: str | None
    """Filter. The wallet to which the address belongs."""
    address: str | None
    """Filter. The address."""
    account_id: str | None
    """Filter. The account to which deposits at this address belong."""
    client_id: str | None
    """Filter. The client whose account it is."""
    q: str | None
    """Returns only rows that match this case-insensitive search: part of a name or external ID, an ID or its last 8 characters, an address, or a transaction's txid. One or two characters match only the beginning of a name."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""


class GetApprovalsParams(TypedDict, total=False):
    """The arguments of the operation `get_approvals`."""

    kind: Literal["transfer", "book_transfer", "key_ceremony", "policy_change", "users", "reinstate", "unfreeze", "lift_unrecorded_halts", "release_key", "raise_max_fee", "cancel_on_chain", "change_key", "rotate", "signers", "release_signer", "prove_reserves", "screening", "confirm_on_chain", "accept_list", "set_client_status", "admit_counterparty", "release_frozen_balance", "write_off_balance", "hold_deposit", "rename", "extend_wallet"] | None
    """Filter. What the request is about."""
    client_id: str | None
    """Filter. The client whose funds the request is about: a transfer, a deposit under review, or a book transfer that debits one account."""
    wallet_id: str | None
    """Filter. The wallet that pays the transfer."""
    asset: str | None
    """Filter. The asset of those funds."""
    destination: str | None
    """Filter. The address that the transfer pays."""
    external_id: str | None
    """Filter. The external ID of the transaction or book transfer."""
    state: Literal["pending", "approved", "rejected", "expired", "canceled", "completed", "failed", "vetoed"] | None
    """Filter. `pending`: approvers can vote. `approved`: the quorum is reached. `completed`: it has taken effect. `rejected`: approvers rejected it. `expired`: its deadline passed. `canceled`: it was withdrawn. `failed`: it was approved, but couldn't take effect. `vetoed`: a security officer stopped it after the approval."""
    q: str | None
    """Returns only rows that match this case-insensitive search: part of a name or external ID, an ID or its last 8 characters, an address, or a transaction's txid. One or two characters match only the beginning of a name."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""
    sort: str | None
    """Sorts the rows by this column: `value`, `expires_at`."""


class ApprovalEvidenceSignature(TypedDict, total=False):
    """The signature of an Ed25519 or a P-256 key."""

    signature: Required[str]
    """The 64 bytes, in hex."""


class ApprovalEvidenceWithSignature(TypedDict, total=False):
    """ApprovalEvidenceWithSignature"""

    signature: Required[ApprovalEvidenceSignature]


class ApprovalEvidenceAssertion(TypedDict, total=False):
    """A passkey assertion."""

    authenticator_data: Required[str]
    """The authenticator's data, in hex."""
    client_data: Required[str]
    """The browser's `clientDataJSON`, in hex."""
    signature: Required[str]
    """The ECDSA signature in DER, in hex."""


class ApprovalEvidenceWithAssertion(TypedDict, total=False):
    """ApprovalEvidenceWithAssertion"""

    assertion: Required[ApprovalEvidenceAssertion]


class CastVoteParams(TypedDict, total=False):
    """The arguments of the operation `cast_vote`."""

    evidence: ApprovalEvidenceWithSignature | ApprovalEvidenceWithAssertion | None
    """The signature in another form, such as a passkey assertion."""
    key: Required[str]
    """The public key with which the user signs, in hex. The governance configuration must contain it."""
    signature: str | None
    """The signature over the whole approval message, in hex. For Ed25519 and P-256 keys."""
    vote: Required[Literal["approve", "reject"]]
    """The user's vote: `approve` or `reject`."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class CancelProposalParams(TypedDict, total=False):
    """The arguments of the operation `cancel_proposal`."""

    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class GetApprovalMessageParams(TypedDict, total=False):
    """The arguments of the operation `get_approval_message`."""

    approver_id: str | None
    """The user who would sign the message. Default: the caller."""
    vote: Literal["approve", "reject"] | None
    """The vote that the message casts: `approve` or `reject`. Default: `approve`."""


class GetBookTransfersParams(TypedDict, total=False):
    """The arguments of the operation `get_book_transfers`."""

    state: Literal["pending_approval", "completed", "blocked", "rejected", "canceled", "expired", "failed"] | None
    """Filter. `pending_approval`: awaits its quorum, and locks nothing. `completed`: posted. `blocked`, `rejected`, `canceled`, `expired`, `failed`: no funds have moved, and none will."""
    external_id: str | None
    """Filter. The order's ID in your system."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""


class GetClientsParams(TypedDict, total=False):
    """The arguments of the operation `get_clients`."""

    id: str | None
    """Filter. The client's ID."""
    external_id: str | None
    """Filter. The client's ID in the institution's own systems. Null if it was created with its first account."""
    kind: Literal["client", "house"] | None
    """Filter. The kind of all its accounts. `house`: this ID is the institution itself. Null until it is created or has an account."""
    pool: Literal["omnibus", "house", "dedicated"] | None
    """Filter. Which wallets hold its funds. `omnibus` (the default): those that clients share. `house`: those with only the institution's own funds. `dedicated`: wallets of its own."""
    state: Literal["pending", "active", "closed"] | None
    """Filter. The result of due diligence. `pending`: there is none yet, which restricts the client only if the policy requires one. `active`: it has passed. `closed`: the relationship has ended."""
    class_: str | None
    """Filter. The client's class, to which rules of the policy can apply."""
    q: str | None
    """Returns only rows that match this case-insensitive search: part of a name or external ID, an ID or its last 8 characters, an address, or a transaction's txid. One or two characters match only the beginning of a name."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""
    sort: str | None
    """Sorts the rows by this column: `label`."""


class CreateClientParams(TypedDict, total=False):
    """The arguments of the operation `create_client`."""

    external_id: Required[str]
    """Your own ID for the client, in 1 to 200 characters. Omit personal data: it can't be deleted from the log."""
    kind: Literal["client", "house"] | None
    """`client` (the default), or `house` for the institution's own funds. It applies to all accounts of the client, and can never be changed."""
    label: str | None
    """The client's display name: a company name or a number, never a person's name."""
    pool: str | None
    """Which wallets hold the client's funds: `omnibus` (the default) for those that clients share, `dedicated` for wallets of its own, or `house`, which implies the kind `house`. It can never be changed."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class SetClientIdentityParams(TypedDict, total=False):
    """The arguments of the operation `set_client_identity`."""

    born: int | None
    """The year of birth."""
    country: str | None
    """The country of residence or registration, as an ISO 3166-1 alpha-2 code."""
    is_company: bool | None
    """Whether this is a legal person rather than a natural one. Default: false."""
    lives_at: list[str] | None
    """The lines of the postal address. The last one is the town."""
    names: Required[list[str]]
    """All known names, in any script: 1 to 16 names of up to 256 characters. The first is the legal name, as `Family, Others`."""


class Person(TypedDict, total=False):
    """The identity of a natural person or company, as screened against sanctions lists."""

    born: int | None
    """The year of birth."""
    country: str | None
    """The country of residence or registration, as an ISO 3166-1 alpha-2 code."""
    is_company: bool | None
    """Whether this is a legal person rather than a natural one. Default: false."""
    lives_at: list[str] | None
    """The lines of the postal address. The last one is the town."""
    names: Required[list[str]]
    """All known names, in any script: 1 to 16 names of up to 256 characters. The first is the legal name, as `Family, Others`."""


class AddPayeeParams(TypedDict, total=False):
    """The arguments of the operation `add_payee`."""

    address: Required[str]
    """The destination address."""
    contact: str | None
    """The payee's VASP, if it doesn't support TRP."""
    network: Required[str]
    """The address's network."""
    own: bool | None
    """Whether the address is the client's own self-hosted wallet. Default: false."""
    person: Person | None
    """The payee's identity. Not needed with `own`."""
    travel_address: str | None
    """The travel address that the payee received from their VASP."""


class GetReservesProofParams(TypedDict, total=False):
    """The arguments of the operation `get_reserves_proof`."""

    epoch: int | None
    """The proof's number. Default: the newest that is sealed."""


class GetDepositsParams(TypedDict, total=False):
    """The arguments of the operation `get_deposits`."""

    wallet_id: str | None
    """Filter. The wallet at which the deposit arrived."""
    account_id: str | None
    """Filter. The account to which the deposit belongs."""
    client_id: str | None
    """Filter. The client whose account it is."""
    address: str | None
    """Filter. The address at which the deposit arrived."""
    asset: str | None
    """Filter. The asset, as `/assets` lists it."""
    origin: Literal["payment", "coinbase", "peg_out", "balance"] | None
    """Filter. `payment`: an ordinary payment to the address. `coinbase`: the reward for a block. `peg_out`: the money was in Litecoin's extension block (MWEB). `balance`: a surplus that reconciliation found at the address, without an identifiable payment."""
    locator: str | None
    """Filter. Where the payment is on the blockchain: a transaction's id, and the output's number if transactions have outputs, or for a token `#` and the number of its log in the block. For the native asset that a contract sent, `<txid>#<recipient>`. For a balance deposit, `<block hash>#<address>#<asset>`."""
    txid: str | None
    """Filter. The ID of the on-chain transaction, without `0x`. Null for a balance deposit."""
    state: Literal["confirming", "pending_screening", "credited", "returned", "seized", "reverted"] | None
    """Filter. `confirming`: waits for more blocks. `pending_screening`: waits for observers or compliance. `credited`: the client has the money. `returned`, `seized`: compliance officers decided that it goes back, or to an authority. `reverted`: a reorg removed the payment. It returns to `confirming` if it reappears."""
    q: str | None
    """Returns only rows that match this case-insensitive search: part of a name or external ID, an ID or its last 8 characters, an address, or a transaction's txid. One or two characters match only the beginning of a name."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""
    sort: str | None
    """Sorts the rows by this column: `value`, `state`, `changed_at`."""


class GetEventsParams(TypedDict, total=False):
    """The arguments of the operation `get_events`."""

    type: Literal["client.updated", "wallet.updated", "deposit.updated", "transaction.updated", "book_transfer.updated", "approval.updated", "posting.created", "restriction.updated", "policy_change.created"] | None
    """Returns only events of this type."""
    object_id: str | None
    """Returns only the events of this object."""
    limit: int | None
    """The maximum number of events to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response, or the `cursor` of an event."""
    order: Literal["asc", "desc"] | None
    """`asc` (the default) begins with the oldest event, and `desc` with the newest."""
    wait: int | None
    """How many seconds to wait if there is no event yet: 0 (the default) to 20."""


class ResendEventParams(TypedDict, total=False):
    """The arguments of the operation `resend_event`."""

    webhook_endpoint_id: Required[str]
    """The endpoint, which must subscribe to the event's type."""


class ChangeLabelParams(TypedDict, total=False):
    """The arguments of the operation `change_label`."""

    label: Required[str]
    """The label, in 1 to 200 characters. Omit personal data: it can't be deleted from the log."""
    labeled: Required[str]
    """The object to label: `wallet-`, `signer-`, `client-` or `account-`, followed by its ID."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class GetPostingsParams(TypedDict, total=False):
    """The arguments of the operation `get_postings`."""

    id: str | None
    """Filter. The posting's ID."""
    account_id: str | None
    """Filter. The account whose balance changed."""
    client_id: str | None
    """Filter. The client whose account it is."""
    asset: str | None
    """Filter. What the account holds: a network and a currency on it."""
    purpose: Literal["deposit", "withdrawal", "network_fee", "service_fee", "book_transfer", "reversal", "write_off", "overdraft_covered"] | None
    """Filter. `network_fee`: the account paid only a transfer's network fee. `service_fee`: it collected or refunded a service fee, or paid only that. `book_transfer`: money moved between accounts. `reversal`: a reorg undid a deposit or a withdrawal. `write_off`: funds were stolen, or their issuer destroyed them. `overdraft_covered`: funds that were no longer locked repaid an overdraft."""
    external_id: str | None
    """Filter. The external ID of the withdrawal or book transfer."""
    deposit_id: str | None
    """Filter. The deposit that was credited or reverted."""
    transaction_id: str | None
    """Filter. The transaction that was paid or reverted."""
    approval_id: str | None
    """Filter. The approval request of the book transfer or write-off."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""
    sort: str | None
    """Sorts the rows by this column: `created_at`."""


class GetRestrictionsParams(TypedDict, total=False):
    """The arguments of the operation `get_restrictions`."""

    kind: Literal["freeze", "emergency_halt", "suspension"] | None
    """Filter. `freeze`: stops the transfers in its scope. `emergency_halt`: stops all transfers and key ceremonies. `suspension`: disables a user or service account."""
    state: Literal["in_force", "lifted"] | None
    """Filter. `in_force`: it applies. `lifted`: a quorum has lifted it, or removed the suspended user."""
    client_id: str | None
    """Filter. The frozen client."""
    user_id: str | None
    """Filter. The suspended user or service account."""
    freeze_id: str | None
    """Filter. The ID of the freeze or emergency halt in the admin API."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""


class GetTransactionsParams(TypedDict, total=False):
    """The arguments of the operation `get_transactions`."""

    type: Literal["withdrawal", "contract_call", "batch", "sweep", "consolidation", "fan_out", "gas_top_up", "rebalance", "rotation", "allowance", "safe_submission", "channel"] | None
    """Filter. `withdrawal` and `contract_call` are ordered through the API, and a `batch` pays several withdrawals at once. All others are internal transfers between the institution's own addresses."""
    external_id: str | None
    """Filter. The order's ID in your system."""
    client_id: str | None
    """Filter. The client that pays. Null for a batch, and for most internal transfers."""
    account_id: str | None
    """Filter. The account that pays. Null for a batch, because its members' accounts pay."""
    wallet_id: str | None
    """Filter. The wallet that pays."""
    asset: str | None
    """Filter. The asset, as `/assets` lists it."""
    destination: str | None
    """Filter. The address that is paid."""
    state: Literal["pending_screening", "pending_approval", "approved", "signing", "signed", "broadcast", "confirmed", "blocked", "rejected", "canceled", "expired", "failed", "canceled_on_chain", "stopped"] | None
    """Filter. `pending_screening`: awaits compliance. `pending_approval`: awaits its quorum. `approved`: awaits its time lock, funds or release. `signing`, `signed`, `broadcast`: in flight. `confirmed`: paid, and final once `finalized_at` is set. `blocked`: unpaid, refused by a rule, the policy or compliance. `rejected`: unpaid, rejected by approvers. `canceled`: unpaid, canceled by its initiator. `stopped`: unpaid, stopped by a security officer. `expired`: unpaid, because its approval request expired. `failed`: unpaid, because it couldn't be built or failed on chain. `canceled_on_chain`: unpaid, replaced by a cancellation."""
    awaiting_liquidity: bool | None
    """Filter. Whether the `approved` withdrawal waits for a refill, because its wallet is short."""
    txid: str | None
    """Filter. The on-chain transaction's ID, without `0x`. A fee bump can replace it until the state is `confirmed`. It is never a CPFP child's ID. As a filter, it also matches every other attempt, and finds a batch with its members."""
    q: str | None
    """Returns only rows that match this case-insensitive search: part of a name or external ID, an ID or its last 8 characters, an address, or a transaction's txid. One or two characters match only the beginning of a name."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""
    sort: str | None
    """Sorts the rows by this column: `value`, `state`, `changed_at`."""


class CancelTransactionParams(TypedDict, total=False):
    """The arguments of the operation `cancel_transaction`."""

    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class RecoveryActionRaiseMaxFee(TypedDict, total=False):
    """Raise the transfer's max fee."""

    max_fee: Required[str]
    """The maximum network fee for all attempts together."""


class RecoveryActionWithRaiseMaxFee(TypedDict, total=False):
    """Raise the transfer's max fee."""

    raise_max_fee: Required[RecoveryActionRaiseMaxFee]


class ExcludedBy(TypedDict, total=False):
    """A confirmed transaction that was signed with the wallet's key outside Strongroom, and that has spent the transfer's UTXOs or nonce."""

    next_nonce: int | None
    """If foreign transactions have used further nonces: the lowest unused one (`eth_getTransactionCount`). Later transfers continue from there."""
    transaction: Required[str]
    """The txid."""
    utxos: list[str] | None
    """The transfer's UTXOs that it has spent, each as `txid:vout`. Empty on account-based networks."""


class RecoveryActionCancelOnChain(TypedDict, total=False):
    """Cancel the transfer on the blockchain. This costs a network fee."""

    excluded_by: ExcludedBy | None
    """The foreign transaction that has already made the transfer impossible, if there is one."""


class RecoveryActionWithCancelOnChain(TypedDict, total=False):
    """Cancel the transfer on the blockchain. This costs a network fee."""

    cancel_on_chain: Required[RecoveryActionCancelOnChain]


class ProposeRecoveryActionParams(TypedDict, total=False):
    """The arguments of the operation `propose_recovery_action`."""

    action: Required[RecoveryActionWithRaiseMaxFee | RecoveryActionWithCancelOnChain]
    """What to do: an object with `raise_max_fee` or `cancel_on_chain`."""
    expires_in_s: int | None
    """How many seconds users have to vote. Default: the longest time that the policy allows."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class SignTransactionParams(TypedDict, total=False):
    """The arguments of the operation `sign_transaction`."""

    psbt: str | None
    """The transaction as cosigners have signed it: a PSBT of version 0 (BIP 174) or 2 (BIP 370), or the raw transaction that the last cosigner has finalized, in base64 or hex."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class SpeedUpTransactionParams(TypedDict, total=False):
    """The arguments of the operation `speed_up_transaction`."""

    max_fee: int | None
    """A higher max fee to propose to the transfer's approvers. Default: keep the current one."""
    max_fee_decimal: str | None
    """An alternative to `max_fee`, in whole coins."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class GetUnconfirmedDepositsParams(TypedDict, total=False):
    """The arguments of the operation `get_unconfirmed_deposits`."""

    account_id: str | None
    """Returns only the deposits to this account."""


class GetWalletsParams(TypedDict, total=False):
    """The arguments of the operation `get_wallets`."""

    state: Literal["pending_approval", "generating", "active", "retired", "archived", "failed"] | None
    """Filter. `pending_approval`: a quorum must approve the wallet and its key. `generating`: signers are generating the key. `active`: the wallet can be used. `retired`: a key rotation moves its funds to its successor. `archived`: it is empty, and hidden from lists until it is restored or receives funds. `failed`: it never became active."""
    network: str | None
    """Filter. The blockchain on which the wallet is."""
    key_id: str | None
    """Filter. The key that signs the wallet's transactions."""
    pool: str | None
    """Filter. Whose funds the wallet holds: `omnibus` (the default), `house`, or `dedicated:` followed by a client's ID."""
    q: str | None
    """Returns only rows that match this case-insensitive search: part of a name or external ID, an ID or its last 8 characters, an address, or a transaction's txid. One or two characters match only the beginning of a name."""
    since: date | str | None
    """Returns only rows that were created at this RFC 3339 time or later. A date means the start of that day in UTC."""
    until: date | str | None
    """Returns only rows that were created at this RFC 3339 time or earlier. A date means the end of that day in UTC."""
    limit: int | None
    """The maximum number of rows to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response. Keep the other parameters."""
    order: Literal["asc", "desc"] | None
    """`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`."""
    sort: str | None
    """Sorts the rows by this column: `label`."""


class CreateWalletParams(TypedDict, total=False):
    """The arguments of the operation `create_wallet`."""

    key_id: str | None
    """An existing key that has no wallet. The wallet is then active at once. Default: a new MPC key."""
    label: str | None
    """The wallet's display name, in 1 to 200 characters. Only a quorum can change it later."""
    network: Required[str]
    """The wallet's network."""
    participants: list[str] | None
    """The signers that hold a new key. Default: the connected signers, except any that must be left out so that the key tolerates an unavailable witness."""
    pool: str | None
    """Whose funds the wallet holds: `omnibus` (the default), `house`, or `dedicated:` followed by the ID of a client whose pool is `dedicated`. It can never be changed."""
    threshold: int | None
    """How many participants of a new key must sign together. Default: a majority."""
    tier: Literal["hot", "warm", "cold"] | None
    """The wallet's tier: `hot` (the default), `warm` or `cold`. A tier that is colder than the key's participants justify is refused."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class CreateAddressParams(TypedDict, total=False):
    """The arguments of the operation `create_address`."""

    account_id: str | None
    """Instead of `client_id`: the account to which deposits will belong. It gets the wallet's next address, even if that is the omnibus address."""
    amount: int | None
    """On Lightning: the number of satoshis that the client wants to deposit. The response contains an invoice for them."""
    client_id: str | None
    """The client to whom deposits at the address will belong."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class CreateWalletTransferParams(TypedDict, total=False):
    """The arguments of the operation `create_wallet_transfer`."""

    amount: int | None
    """The amount that arrives, in base units."""
    amount_decimal: str | None
    """The amount in whole coins or tokens."""
    asset: Required[str]
    """The asset to move."""
    to_wallet_id: Required[str]
    """The wallet that receives the funds. It must be on the same network."""
    idempotency_key: str | None
    """Makes it safe to repeat the call after your own process restarts. Default: a random key."""


class CreateWebhookEndpointParams(TypedDict, total=False):
    """The arguments of the operation `create_webhook_endpoint`."""

    events: list[str] | None
    """The event types to send. A trailing `*` matches any suffix. Default, or if it is empty: all."""
    url: Required[str]
    """The URL to which events are posted."""


class GetWebhookDeliveriesParams(TypedDict, total=False):
    """The arguments of the operation `get_webhook_deliveries`."""

    state: Literal["pending", "delivered", "failed"] | None
    """Returns only deliveries that are `pending`, `delivered` or `failed`."""
    limit: int | None
    """The maximum number of deliveries to return: 1 to 500. Default: 100."""
    cursor: str | None
    """Continues the list: `next_cursor` of the previous response."""


class RotateWebhookSecretParams(TypedDict, total=False):
    """The arguments of the operation `rotate_webhook_secret`."""

    expires_in_s: int | None
    """For how many seconds the old secret keeps signing: 0 to 86,400 (the default)."""
