"""The API's objects. `scripts/sdk generate` writes this file from docs/reference/openapi.json, so don't edit it."""

from typing import Any

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field


class Account(BaseModel):
    """A client's balance in one asset."""

    model_config = ConfigDict(
        extra="allow",
    )
    asset: str
    """What is held: a network and a currency on it."""
    available: int
    """The part of `total` that new transfers can use."""
    available_decimal: str | None = Field(...)
    """`available` in whole units."""
    client_id: str
    """The client whose account it is."""
    created_at: AwareDatetime
    """When the account was opened."""
    disputed: int
    """The credited deposits that the server reports as removed by a reorg. They can't be spent until observers have checked the report."""
    disputed_decimal: str | None = Field(...)
    """`disputed` in whole units."""
    former_labels: Any
    """Its first 20 earlier labels, which searches also match. Null if it never had another."""
    frozen: int
    """What the token's issuer has frozen at the client's addresses. It can't be spent. If it exceeds `total`, it locks future credits too."""
    frozen_decimal: str | None = Field(...)
    """`frozen` in whole units."""
    id: str
    """The account's ID."""
    kind: str
    """`client`: a liability to the client. `house`: the institution's own funds, which no proof of reserves counts as owed. It never changes. Known values: `client`, `house`."""
    label: str | None = Field(...)
    """What users call the account."""
    locked: int
    """The part of `total` that is set aside for open transfers."""
    locked_decimal: str | None = Field(...)
    """`locked` in whole units."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `account`."""
    overdraft: int
    """What the client owes the institution. This happens if a reorg reverts a deposit that the client has spent."""
    overdraft_decimal: str | None = Field(...)
    """`overdraft` in whole units."""
    restricted: bool
    """Whether it contains a deposit that compliance officers hold. The client can't spend it."""
    total: int
    """The balance in base units. In a client account, what the institution owes the client."""
    total_decimal: str | None = Field(...)
    """`total` in whole units."""
    updated_at: AwareDatetime
    """When the object last changed."""


class AddressUnverified(BaseModel):
    """Values that don't follow from the log alone, as of now. Null in events."""

    model_config = ConfigDict(
        extra="allow",
    )
    full_path: str
    """How the address is derived, with the key from which it is derived."""
    invoice: str | None = None
    """On a payment channel network: the invoice for the requested amount. Only the response to that request has it. A mirror verifies it, although it isn't in the log."""
    invoice_expires_at: AwareDatetime | None = None
    """When `invoice` expires."""


class AdmittedAsset(BaseModel):
    """A native asset, a token or an NFT collection."""

    model_config = ConfigDict(
        extra="allow",
    )
    decimals: int
    """The number of decimal places: one whole unit is 10 to this power in base units."""
    id: str
    """The asset's name in requests and responses."""
    max_service_fee: int
    """The highest `service_fee` that the policy allows for one withdrawal, in base units."""
    max_service_fee_decimal: str
    """`max_service_fee` in whole units."""
    min_withdrawal: int
    """
    The smallest withdrawal that both the network and the policy allow, in base units. The
    network's minimum is that of its costliest common type of address.
    """
    min_withdrawal_decimal: str
    """`min_withdrawal` in whole units."""
    network: str
    """The network that the asset exists on."""
    object: str
    """Always `asset`."""
    required_confirmations: int | None = None
    """
    How many confirmations a deposit needs. Null if the policy admits the asset only on
    Lightning.
    """
    symbol: str
    """The ticker, in uppercase."""
    token_id: str | None = None
    """A token's standard and contract, as in CAIP-19. Null for a native asset."""
    withdrawals_open: bool
    """
    False while a freeze or an emergency halt covers all transfers, or all hot wallets that hold
    the asset. Freezes of single clients and destinations don't count.
    """


class ApprovalUnverified(BaseModel):
    """Values that don't follow from the log alone, as of now. Null in events."""

    model_config = ConfigDict(
        extra="allow",
    )
    lapsed_voter_ids: list[str]
    """The users whose votes no longer count, because they were suspended, or lost their role or key. Empty once the proposal is closed."""


class ClientRecord(BaseModel):
    """A client of the institution. It owns one account for each asset."""

    model_config = ConfigDict(
        extra="allow",
    )
    class_: str | None = Field(..., alias="class")
    """The client's class, to which rules of the policy can apply."""
    closed_at: AwareDatetime | None = Field(...)
    """When the relationship ended."""
    created_at: AwareDatetime
    """When the client was created."""
    external_id: str | None = Field(...)
    """The client's ID in the institution's own systems. Null if it was created with its first account."""
    former_labels: Any
    """Its first 20 earlier labels, which searches also match. Null if it never had another."""
    id: str
    """The client's ID."""
    kind: str | None = Field(...)
    """The kind of all its accounts. `house`: this ID is the institution itself. Null until it is created or has an account. Known values: `client`, `house`."""
    label: str | None = Field(...)
    """What users call the client."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `client`."""
    pool: str
    """Which wallets hold its funds. `omnibus` (the default): those that clients share. `house`: those with only the institution's own funds. `dedicated`: wallets of its own. Known values: `omnibus`, `house`, `dedicated`."""
    review_by: AwareDatetime | None = Field(...)
    """When the client must be reviewed. From then on, new transfers are refused."""
    state: str
    """The result of due diligence. `pending`: there is none yet, which restricts the client only if the policy requires one. `active`: it has passed. `closed`: the relationship has ended. Known values: `pending`, `active`, `closed`."""
    updated_at: AwareDatetime
    """When the object last changed."""


class Cosigning(BaseModel):
    """A party that can sign for a multisig wallet."""

    model_config = ConfigDict(
        extra="allow",
    )
    name: str | None = None
    """The cosigner's name, if it isn't a signer."""
    place: int
    """The cosigner's position in the wallet's descriptor, starting at 1."""
    signed: bool
    """Whether the cosigner has signed the newest attempt."""
    signer: str | None = None
    """The signer that holds the cosigner's key, if one does."""


class Event(BaseModel):
    """A change of an object. The feed returns it, and it is the body of a webhook."""

    model_config = ConfigDict(
        extra="allow",
    )
    created_at: AwareDatetime
    """When the object changed."""
    cursor: str | None = None
    """The value of `cursor` that continues the feed after this event. Null for an alert."""
    data: Any
    """The object as of that log entry. Its `unverified` is null."""
    id: str
    """The event's ID, which is also the `webhook-id` header. Use it to ignore redeliveries."""
    log_position: int | None = None
    """The position of the log entry that changed the object. Null for an alert."""
    object: str
    """Always `event`."""
    previous_attributes: dict[str, Any] | None = None
    """The earlier values of the fields that changed. Null if the object is new."""
    type: str
    """
    What happened. `updated` includes the object's creation. Only webhooks carry
    `alert.updated`. Known values: `client.updated`, `wallet.updated`, `deposit.updated`, `transaction.updated`, `book_transfer.updated`, `approval.updated`, `posting.created`, `restriction.updated`, `policy_change.created`, `alert.updated`.
    """


class LabelChanged(BaseModel):
    """The label that was set."""

    model_config = ConfigDict(
        extra="allow",
    )
    label: str
    """The label."""
    labeled: str
    """The labeled object, as its kind and ID."""
    position: int | None = None
    """The position of the log entry that records this. Null if nothing had to be recorded."""


class Leg(BaseModel):
    """One account's part in a book transfer."""

    model_config = ConfigDict(
        extra="allow",
    )
    account_id: str
    """The account's ID."""
    amount: int
    """The amount, in base units."""
    amount_decimal: str | None = Field(...)
    """`amount` in whole units."""
    asset: str
    """The account's asset."""


class MirrorReport(BaseModel):
    """The status of a mirror."""

    model_config = ConfigDict(
        extra="allow",
    )
    as_of: AwareDatetime | None = None
    """When witnesses last confirmed that they had cosigned no later entry."""
    genesis: str
    """The pinned genesis hash, in hex."""
    log_position: int
    """The number of entries that the mirror has verified and published."""
    object: str
    """Always `mirror`."""
    problem: str | None = None
    """Why the mirror has halted, or why its last attempt to follow the log failed."""
    state: str
    """`current`, `stale` or `halted`. Unless it is `current`, most routes respond with 503."""


class PolicyChange(BaseModel):
    """A new version of the policy, which may have changed the assets and their limits."""

    model_config = ConfigDict(
        extra="allow",
    )
    approval_id: str | None = Field(...)
    """The approval request of the change. Null if a security officer tightened the policy."""
    created_at: AwareDatetime
    """When the policy came into force."""
    id: str
    """The change's ID."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `policy_change`."""
    updated_at: AwareDatetime
    """When the object last changed."""
    version: int
    """The version of the policy that came into force."""


class PoolBalance(BaseModel):
    """What one pool holds and owes of one asset. Amounts are in base units."""

    model_config = ConfigDict(
        extra="allow",
    )
    asset: str
    """The asset."""
    held: int
    """What the pool's wallets hold according to the ledger."""
    held_decimal: str | None = None
    """`held` in whole coins or tokens."""
    house: int
    """The institution's own funds in the pool. In the omnibus pool, this is the operating float."""
    house_decimal: str | None = None
    """`house` in whole coins or tokens."""
    max_float: int | None = None
    """The policy's limit on `house`. Only the omnibus pool can have one."""
    max_float_decimal: str | None = None
    """`max_float` in whole coins or tokens."""
    missing: int
    """
    The part of `held` that reconciliation didn't find on chain. A mirror knows only the open
    discrepancies.
    """
    missing_decimal: str | None = None
    """`missing` in whole coins or tokens."""
    object: str
    """Always `pool_balance`."""
    overdraft: int
    """What the pool's accounts owe, because they spent funds that were later removed."""
    overdraft_decimal: str | None = None
    """`overdraft` in whole coins or tokens."""
    owed: int
    """What the pool's clients are owed."""
    owed_decimal: str | None = None
    """`owed` in whole coins or tokens."""
    pool: str
    """`omnibus`, `house`, or `dedicated:` followed by a client's ID."""
    shortfall: int
    """How much `owed` exceeds `held` less `missing`. The pool is covered if this is zero."""
    shortfall_decimal: str | None = None
    """`shortfall` in whole coins or tokens."""


class Posting(BaseModel):
    """A change of an account's balance. It is immutable: a reorg adds a reversal."""

    model_config = ConfigDict(
        extra="allow",
    )
    account_id: str
    """The account whose balance changed."""
    account_kind: str
    """`house`: the account holds the institution's own funds. Known values: `client`, `house`."""
    approval_id: str | None = Field(...)
    """The approval request of the book transfer or write-off."""
    asset: str
    """What the account holds: a network and a currency on it."""
    balance: int
    """The account's balance afterwards."""
    balance_decimal: str | None = Field(...)
    """`balance` in whole units."""
    book_transfer_id: str | None = Field(...)
    """The book transfer that was posted."""
    client_id: str
    """The client whose account it is."""
    created_at: AwareDatetime
    """When the balance changed."""
    currency: str | None = Field(...)
    """The currency of `value`."""
    deposit_id: str | None = Field(...)
    """The deposit that was credited or reverted."""
    external_id: str | None = Field(...)
    """The external ID of the withdrawal or book transfer."""
    fee: int
    """What a transaction cost the account: the network fee, or else the service fee."""
    fee_decimal: str | None = Field(...)
    """`fee` in whole units."""
    id: str
    """The posting's ID."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `posting`."""
    overdraft: int
    """What the client owes the institution afterwards, because a reorg reverted a deposit that was spent."""
    overdraft_decimal: str | None = Field(...)
    """`overdraft` in whole units."""
    paid: int
    """How much left the account, without `fee`. If the client had an overdraft, what the account receives pays that first."""
    paid_decimal: str | None = Field(...)
    """`paid` in whole units."""
    purpose: str
    """`network_fee`: the account paid only a transfer's network fee. `service_fee`: it collected or refunded a service fee, or paid only that. `book_transfer`: money moved between accounts. `reversal`: a reorg undid a deposit or a withdrawal. `write_off`: funds were stolen, or their issuer destroyed them. `overdraft_covered`: funds that were no longer locked repaid an overdraft. Known values: `deposit`, `withdrawal`, `network_fee`, `service_fee`, `book_transfer`, `reversal`, `write_off`, `overdraft_covered`."""
    received: int
    """What was credited to the account, in base units."""
    received_decimal: str | None = Field(...)
    """`received` in whole units."""
    restricted: bool
    """Whether the account contains a deposit that compliance officers hold. Don't credit it to the client."""
    service_fee: int
    """The service fee that this posting charges, collects or refunds. The other amounts already include it."""
    service_fee_decimal: str | None = Field(...)
    """`service_fee` in whole units."""
    transaction_id: str | None = Field(...)
    """The transaction that was paid or reverted."""
    txid: str | None = Field(...)
    """The on-chain transaction of the deposit or the transfer, without `0x`."""
    updated_at: AwareDatetime
    """When the object last changed."""
    value: int | None = Field(...)
    """What `received`, or else `paid` and `fee`, were worth at that time, in hundredths of `currency`, rounded up. Null if there was no current price."""
    value_decimal: str | None = Field(...)
    """`value` in whole units."""


class Quorum(BaseModel):
    """A set of approvers, and how many of them must approve."""

    model_config = ConfigDict(
        extra="allow",
    )
    approvals: int
    """The number of approvals that are needed."""
    group: list[str]
    """The IDs of those who can approve."""


class Reason(BaseModel):
    """Why something was refused, has failed or is waiting."""

    model_config = ConfigDict(
        extra="allow",
    )
    code: str
    """A stable identifier that programs can match on. New versions can add codes."""
    message: str
    """The explanation for humans. Its wording can change, so don't parse it."""
    params: dict[str, Any]
    """
    The values that the message refers to. Durations are in seconds. An amount has `asset`,
    `amount` in base units, and `amount_decimal`. A cause has its own `code` and `params`.
    """


class ReservesProof(BaseModel):
    """A client's part of a proof of reserves."""

    model_config = ConfigDict(
        extra="allow",
    )
    client_id: str
    """The client."""
    epoch: int
    """The proof's number."""
    object: str
    """Always `reserves_proof`."""
    proof: str
    """
    The client's file, in JSON Lines: its balance in each asset, with the path in the Merkle sum
    tree.
    """
    receipt: str
    """The receipt that ties the tree's root to the log (C2SP tlog-proof)."""


class Restriction(BaseModel):
    """A freeze, an emergency halt, or the suspension of a user or service account."""

    model_config = ConfigDict(
        extra="allow",
    )
    client_id: str | None = Field(...)
    """The frozen client."""
    created_at: AwareDatetime
    """When it came into force."""
    destination: str | None = Field(...)
    """The frozen destination."""
    freeze_id: str | None = Field(...)
    """The ID of the freeze or emergency halt in the admin API."""
    id: str
    """The restriction's ID."""
    kind: str
    """`freeze`: stops the transfers in its scope. `emergency_halt`: stops all transfers and key ceremonies. `suspension`: disables a user or service account. Known values: `freeze`, `emergency_halt`, `suspension`."""
    log_position: int
    """The position of the last log entry that changed the object."""
    network: str | None = Field(...)
    """The network of the frozen destination."""
    object: str
    """Always `restriction`."""
    scope: str
    """What it covers. Known values: `everything`, `wallet`, `client`, `destination`, `user`."""
    state: str
    """`in_force`: it applies. `lifted`: a quorum has lifted it, or removed the suspended user. Known values: `in_force`, `lifted`."""
    updated_at: AwareDatetime
    """When the object last changed."""
    user_id: str | None = Field(...)
    """The suspended user or service account."""
    wallet_id: str | None = Field(...)
    """The frozen wallet."""


class RuleVerdict(BaseModel):
    """The result of one rule."""

    model_config = ConfigDict(
        extra="allow",
    )
    kind: str
    """The rule's kind."""
    passed: bool
    """False if the rule refuses the transfer."""
    reason: Reason
    """Why the rule passed or denied the transfer."""
    rule: str
    """The rule's ID."""


class StoredIdentity(BaseModel):
    """The compliance server's response to an identity."""

    model_config = ConfigDict(
        extra="allow",
    )
    admitted: bool
    """Whether the client has been admitted, or needs no admission. To poll, repeat the request."""
    record: str
    """The salted hash of the stored record, in hex. It reveals nothing about the content."""


class StoredPayee(BaseModel):
    """The compliance server's response to a payee."""

    model_config = ConfigDict(
        extra="allow",
    )
    record: str
    """The salted hash of the stored record, in hex. It reveals nothing about the content."""


class TransactionCall(BaseModel):
    """The function of the destination that is called. It may take `amount`."""

    model_config = ConfigDict(
        extra="allow",
    )
    function: str
    """The function's whole text."""
    values: Any
    """The values that the initiator has chosen, by name. Amounts are in base units."""


class TransactionUnverified(BaseModel):
    """Values that don't follow from the log alone, as of now. Null in events."""

    model_config = ConfigDict(
        extra="allow",
    )
    allowance_state_reason: Reason | None = None
    """While the contract of this call may have an allowance: what its removal is waiting for."""
    confirmations: int | None = None
    """While the transaction is in a block, but not confirmed: how many confirmations it has."""
    confirmed_in_s: int | None = None
    """While it waits for more blocks: about how many seconds until there are enough, at the network's usual speed."""
    required_confirmations: int | None = None
    """How many blocks must confirm it: the policy's number, or more for a block reward."""
    state_reason: Reason | None = None
    """What the transfer is waiting for, if that is relevant to users."""


class UnconfirmedDeposit(BaseModel):
    """A payment to a deposit address that is still in the mempool, and may never confirm."""

    model_config = ConfigDict(
        extra="allow",
    )
    account_id: str
    """The account that owns the address."""
    address: str
    """The receiving address."""
    amount: int
    """The amount in base units."""
    amount_decimal: str | None = None
    """The amount in whole coins."""
    asset: str
    """The asset being paid."""
    id: str
    """The ID that the deposit will have if this transaction confirms."""
    locator: str
    """The output, as `txid:vout`."""
    object: str
    """Always `unconfirmed_deposit`."""
    state: str
    """Always `unconfirmed`."""
    wallet_id: str
    """The receiving wallet."""


class UnfinishedPsbt(BaseModel):
    """A transaction of a multisig wallet that cosigners can sign."""

    model_config = ConfigDict(
        extra="allow",
    )
    attempt: int
    """The number of the attempt."""
    cosigners: list[Cosigning]
    """Who can sign, and who has."""
    psbt: str
    """The transaction with all signatures so far, as a PSBT in base64 (BIP 174)."""
    threshold: int
    """How many cosigners must sign."""
    transaction: str
    """The transfer's ID."""


class Valuation(BaseModel):
    """The value of a transfer when it is requested."""

    model_config = ConfigDict(
        extra="allow",
    )
    at: str
    """The time at which the source signed the price."""
    currency: str
    """The currency."""
    minor_units: str
    """The price of a whole unit of the asset, in minor units such as cents."""
    value: str
    """The value of the whole amount in minor units, rounded up."""


class Vote(BaseModel):
    """A vote, signed with the approver's own key."""

    model_config = ConfigDict(
        extra="allow",
    )
    approver_id: str
    """The user who voted."""
    auto_approver: bool
    """Whether the approver is an auto-approver, not a human being."""
    bulk_size: int | None = Field(...)
    """How many proposals the signed text lists, if the user approved several together."""
    created_at: AwareDatetime
    """When the vote was recorded."""
    key: str
    """The public key with which the user signed, in hex."""
    log_position: int
    """The position of the log entry that records the vote."""
    signature: str
    """The user's signature, in hex."""
    vote: str
    """What the user voted. Known values: `approve`, `reject`."""


class WalletBalance(BaseModel):
    """What a wallet holds of one asset."""

    model_config = ConfigDict(
        extra="allow",
    )
    amount: int
    """The amount in base units."""
    amount_decimal: str | None = None
    """The amount in whole coins or tokens."""
    asset: str
    """The asset."""
    available: int
    """What a new withdrawal and its max fee can take without waiting for a refill, in base units."""
    available_decimal: str | None = None
    """`available` in whole coins or tokens."""
    awaiting_liquidity: int
    """
    The most that the withdrawals which wait for a refill will take, in base units. It can exceed
    `amount`.
    """
    awaiting_liquidity_decimal: str | None = None
    """`awaiting_liquidity` in whole coins or tokens."""
    object: str
    """Always `wallet_balance`."""
    reserved: int
    """The most that transactions in flight can still take of `amount`, in base units."""
    reserved_decimal: str | None = None
    """`reserved` in whole coins or tokens."""
    wallet_id: str
    """The wallet."""


class WalletUnverified(BaseModel):
    """Values that don't follow from the log alone, as of now. Null in events."""

    model_config = ConfigDict(
        extra="allow",
    )
    left_behind: Any | None = None
    """If the wallet was emptied: what stays in it of each asset, in its smallest unit, because it is too little. A transfer can still move it."""
    state_reason: Reason | None = None
    """What the generation of the wallet's key waits for, or a transfer to its omnibus address or successor."""
    stopped: str | None = None
    """Why the wallet can't pay now, whatever its `state`. `halted`: an emergency halt is in force. `frozen`: a freeze covers the wallet, or everything. `key_quarantined`: its key is in quarantine. Null if nothing stops it. Known values: `halted`, `frozen`, `key_quarantined`."""


class WebhookDelivery(BaseModel):
    """The delivery of one event to one endpoint."""

    model_config = ConfigDict(
        extra="allow",
    )
    attempts: int
    """The number of attempts since the event was queued or resent."""
    event_id: str
    """The event."""
    event_type: str
    """The event's type."""
    last_result: str | None = None
    """The last attempt's HTTP status, or its error."""
    next_attempt_at: AwareDatetime | None = None
    """When a delivery that has failed is retried."""
    object: str
    """Always `webhook_delivery`."""
    state: str
    """`pending`, `delivered`, or `failed` after the last attempt. Known values: `pending`, `delivered`, `failed`."""
    webhook_endpoint_id: str
    """The endpoint."""


class WebhookEndpoint(BaseModel):
    """A URL to which the server posts events."""

    model_config = ConfigDict(
        extra="allow",
    )
    created_at: AwareDatetime | None = None
    """When it was created. Null for an endpoint in the configuration file."""
    creator_id: str | None = None
    """The user or service account that created it. Null for an endpoint in the configuration file."""
    events: list[str]
    """The subscribed event types. Empty: all."""
    failed_deliveries: int
    """The number of events for which all attempts have failed."""
    id: str
    """A UUID, or the name that the configuration file gives the endpoint."""
    object: str
    """Always `webhook_endpoint`."""
    pending_deliveries: int
    """The number of events that await delivery."""
    secret: str | None = None
    """The signing secret, for a Standard Webhooks library. Null unless this request generated it."""
    state: str
    """
    `enabled`, `deleted`, or `disabled` if its origin is no longer allowed or its creator has lost
    access. An alert then has the reason.
    """
    updated_at: AwareDatetime | None = None
    """When it was created, or its secret was last rotated."""
    url: str
    """
    The URL. Callers other than the creator get only its origin, because the rest can be a
    secret.
    """


class AccountStatement(BaseModel):
    """An account's postings over a range of days, with its opening and closing balances."""

    model_config = ConfigDict(
        extra="allow",
    )
    account_id: str
    """The account's ID."""
    asset: str
    """The account's asset."""
    closing: int
    """The balance after the last day, even if more pages follow."""
    closing_decimal: str | None = None
    """The closing balance in whole coins or tokens."""
    data: list[Posting]
    """The postings, oldest first unless `order` is `desc`."""
    from_: str | None = Field(None, alias="from")
    """The first day. Null if the statement begins when the account was opened."""
    has_more: bool
    """Whether more postings are already available."""
    kind: str
    """
    `client`, or `house` if the account holds the institution's own funds, which it owes to no
    client.
    """
    next_cursor: str
    """The value of `cursor` that continues the list, now or later."""
    object: str
    """Always `list`: a statement is a list of postings with their balances."""
    opening: int
    """The balance before the first day."""
    opening_decimal: str | None = None
    """The opening balance in whole coins or tokens."""
    to: str | None = None
    """The last day. Null if the statement extends to the present."""


class Address(BaseModel):
    """A deposit address or change address of a wallet."""

    model_config = ConfigDict(
        extra="allow",
    )
    account_id: str | None = Field(...)
    """The account to which deposits at this address belong."""
    address: str
    """The address."""
    beyond_gap: bool
    """Whether the 20 deposit addresses before this one are unused. Other wallet software doesn't look further (BIP 44), so tell it how many addresses there are."""
    branch: str
    """`deposit`: clients pay to it. `change`: it receives what is left of the wallet's own coins. Known values: `deposit`, `change`."""
    client_id: str | None = Field(...)
    """The client whose account it is."""
    created_at: AwareDatetime
    """When the address was created."""
    id: str
    """The ID of this object. Sibling wallets have the same addresses under different IDs."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `address`."""
    path: str
    """How the address is derived from the key: `branch/number` (BIP 32)."""
    unverified: AddressUnverified | None = Field(...)
    """Values that don't follow from the log alone, as of now. Null in events."""
    updated_at: AwareDatetime
    """When the object last changed."""
    used: bool
    """Whether a deposit has arrived at the address."""
    wallet_id: str
    """The wallet to which the address belongs."""


class AlertDetails(BaseModel):
    """The explanation of an alert."""

    model_config = ConfigDict(
        extra="allow",
    )
    action: str
    """What a human should do."""
    items: int
    """The number of items that wait."""
    label: str | None = None
    """The labels of the signers that `subject` names."""
    reason: Reason
    """What is wrong."""


class Approval(BaseModel):
    """An approval request: something that takes effect only if a quorum signs for it."""

    model_config = ConfigDict(
        extra="allow",
    )
    amount: int | None = Field(...)
    """The amount of those funds."""
    amount_decimal: str | None = Field(...)
    """`amount` in whole units."""
    approvals_needed: int
    """How many users must approve."""
    approver_ids: list[str]
    """The users who can vote."""
    asset: str | None = Field(...)
    """The asset of those funds."""
    client_id: str | None = Field(...)
    """The client whose funds the request is about: a transfer, a deposit under review, or a book transfer that debits one account."""
    created_at: AwareDatetime
    """When the request was opened."""
    currency: str | None = Field(...)
    """The currency of `value`."""
    delay_s: int
    """How many seconds pass between the approval and its effect."""
    destination: str | None = Field(...)
    """The address that the transfer pays."""
    expires_at: AwareDatetime
    """Until when users can vote."""
    external_id: str | None = Field(...)
    """The external ID of the transaction or book transfer."""
    failure: Reason | None = Field(...)
    """Why it was vetoed or failed."""
    id: str
    """The approval request's ID."""
    initiator_id: str
    """The user who opened the request, and who therefore can't approve it."""
    kind: str
    """What the request is about. Known values: `transfer`, `book_transfer`, `key_ceremony`, `policy_change`, `users`, `reinstate`, `unfreeze`, `lift_unrecorded_halts`, `release_key`, `raise_max_fee`, `cancel_on_chain`, `change_key`, `rotate`, `signers`, `release_signer`, `prove_reserves`, `screening`, `confirm_on_chain`, `accept_list`, `set_client_status`, `admit_counterparty`, `release_frozen_balance`, `write_off_balance`, `hold_deposit`, `rename`, `extend_wallet`."""
    leaf: str
    """The hash of the log entry that opened the request. The approval message contains it."""
    leaf_position: int
    """The position of that entry in the log."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `approval`."""
    policy_version: int
    """The policy that says who must approve."""
    quorums: Any
    """How many users of which groups must approve. Each user counts for one group."""
    state: str
    """`pending`: approvers can vote. `approved`: the quorum is reached. `completed`: it has taken effect. `rejected`: approvers rejected it. `expired`: its deadline passed. `canceled`: it was withdrawn. `failed`: it was approved, but couldn't take effect. `vetoed`: a security officer stopped it after the approval. Known values: `pending`, `approved`, `rejected`, `expired`, `canceled`, `completed`, `failed`, `vetoed`."""
    subject: Any
    """What exactly users are asked to approve. If a book transfer has more than 10 accounts, its `from` and `to` are empty here: the entry of the log has them."""
    transaction_id: str | None = Field(...)
    """The transaction, if `kind` is `transfer`."""
    unverified: ApprovalUnverified | None = Field(...)
    """Values that don't follow from the log alone, as of now. Null in events."""
    updated_at: AwareDatetime
    """When the object last changed."""
    value: int | None = Field(...)
    """What `amount` was worth at creation, in hundredths of `currency`, rounded up. Null if there was no current price, which sorts below all values."""
    value_decimal: str | None = Field(...)
    """`value` in whole units."""
    vote_count: int
    """The number of votes so far, for and against."""
    votes: list[Vote]
    """All votes so far, oldest first."""
    wallet_id: str | None = Field(...)
    """The wallet that pays the transfer."""


class ApprovalMessage(BaseModel):
    """The message that an approver signs to cast one vote."""

    model_config = ConfigDict(
        extra="allow",
    )
    approval_id: str
    """The approval request."""
    approver_id: str
    """The only approver for whom the message is valid."""
    message: str | None = None
    """The message, whose UTF-8 bytes are signed. Null once the request is no longer pending."""
    object: str
    """Always `approval_message`."""
    vote: str
    """The vote that the message casts: `approve` or `reject`. Known values: `approve`, `reject`."""
    warning: Reason | None = None
    """
    Why the withdrawal's account can't fund it now, if the caller can vote. Show this to the
    approver. It isn't signed.
    """


class BookTransfer(BaseModel):
    """An off-chain transfer between accounts. All of its legs are posted together, or none."""

    model_config = ConfigDict(
        extra="allow",
    )
    approval_id: str | None = Field(...)
    """The approval request on which the quorum votes. Null if it is `blocked`."""
    created_at: AwareDatetime
    """When the book transfer was requested."""
    expires_at: AwareDatetime | None = Field(...)
    """When it expires, unless it is approved. Null if it is `blocked`."""
    external_id: str
    """The order's ID in your system."""
    failure: Reason | None = Field(...)
    """Why the book transfer was blocked, or failed after its approval."""
    failure_code: str | None = Field(...)
    """If it is `blocked`: the error code."""
    from_: list[Leg] = Field(..., alias="from")
    """The accounts that are debited."""
    id: str
    """The book transfer's ID."""
    initiator_id: str
    """The user or service account that requested it."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `book_transfer`."""
    order_date: str
    """The day of the order, in UTC."""
    state: str
    """`pending_approval`: awaits its quorum, and locks nothing. `completed`: posted. `blocked`, `rejected`, `canceled`, `expired`, `failed`: no funds have moved, and none will. Known values: `pending_approval`, `completed`, `blocked`, `rejected`, `canceled`, `expired`, `failed`."""
    to: list[Leg]
    """The accounts that are credited."""
    updated_at: AwareDatetime
    """When the object last changed."""


class DepositUnverified(BaseModel):
    """Values that don't follow from the log alone, as of now. Null in events."""

    model_config = ConfigDict(
        extra="allow",
    )
    confirmations: int | None = None
    """While the deposit waits for more blocks: how many have confirmed it. Null if no node responds."""
    confirmed_in_s: int | None = None
    """While it waits for more blocks: about how many seconds until there are enough, at the network's usual speed."""
    required_confirmations: int | None = None
    """How many blocks must confirm it: the policy's number, or more for a block reward."""
    state_reason: Reason | None = None
    """What the deposit waits for, other than confirmations."""


class LiquidityAction(BaseModel):
    """What brings a wallet the funds that it lacks."""

    model_config = ConfigDict(
        extra="allow",
    )
    action: str
    """
    `move_funds`: no refill is open, so request this one. `unblock_refill`: none would succeed, and
    `reason` says why. `approve_refill`: the refill awaits its quorum.
    `hold_offline_session`: it awaits air-gapped signers. `wait`: it is under way.
    """
    amount: int
    """The refill's amount, in base units."""
    amount_decimal: str | None = None
    """`amount` in whole coins or tokens."""
    approval_id: str | None = None
    """The open refill's approval request."""
    reason: Reason | None = None
    """For `unblock_refill`: what blocks the refill, and what to do."""
    to_wallet_id: str
    """The wallet that receives it."""
    transaction_id: str | None = None
    """The open refill, if there is one."""
    wallet_id: str
    """The wallet that pays the refill."""


class PolicyDecision(BaseModel):
    """The decision of a policy about a transfer."""

    model_config = ConfigDict(
        extra="allow",
    )
    checks: dict[str, int] | None = None
    """The checks that compliance must clear, with the highest age of each response in seconds."""
    delay_s: int
    """The time that the transfer waits after its approval."""
    policy_version: int
    """The policy's version."""
    priced: Valuation | None = None
    """The transfer's value, if there is a current price."""
    quorums: list[Quorum]
    """The quorums that must all approve. Empty if a rule refuses the transfer."""
    verdicts: list[RuleVerdict]
    """The verdicts of all rules that applied, in the order of their IDs."""


class Transaction(BaseModel):
    """A withdrawal, a contract call, or an internal transfer such as a sweep."""

    model_config = ConfigDict(
        extra="allow",
    )
    account_id: str | None = Field(...)
    """The account that pays. Null for a batch, because its members' accounts pay."""
    amount: int
    """The amount in base units."""
    amount_decimal: str | None = Field(...)
    """`amount` in whole units."""
    approval_id: str | None = Field(...)
    """The transfer's approval request. The ID is only reserved until the transfer has passed screening."""
    approved_at: AwareDatetime | None = Field(...)
    """When the transfer was approved."""
    asset: str
    """The asset, as `/assets` lists it."""
    attestations: int
    """How many observers have attested the transaction's result, block and fee. They attest only until there are as many as the policy requires, and a reorg resets the count. A confirmation by compliance officers replaces the observers, but isn't counted."""
    auto_sign: bool
    """Whether signing starts by itself after the approval, without a call to `/sign`."""
    awaiting_liquidity: bool
    """Whether the `approved` withdrawal waits for a refill, because its wallet is short."""
    batch_id: str | None = Field(...)
    """The transfer whose transactions pay this one together with others. A batch names itself. It has no client, and its amounts are the sums of its members'."""
    block_hash: str | None = Field(...)
    """The hash of the block at `block_height`."""
    block_height: int | None = Field(...)
    """The height of the block that contains the transaction, or its last CPFP child."""
    call: TransactionCall | None = Field(...)
    """The function of the destination that is called. It may take `amount`."""
    charged_service_fee: int | None = Field(...)
    """The service fee that the account has paid. Null until the withdrawal is confirmed or has failed on chain, and again after a reorg."""
    charged_service_fee_decimal: str | None = Field(...)
    """`charged_service_fee` in whole units."""
    client_id: str | None = Field(...)
    """The client that pays. Null for a batch, and for most internal transfers."""
    created_at: AwareDatetime
    """When the transfer was requested."""
    currency: str | None = Field(...)
    """The currency of `value`."""
    destination: str
    """The address that is paid."""
    expires_at: AwareDatetime | None = Field(...)
    """When its approval request expires. Null until that is opened. A withdrawal that waits for a refill gets more time."""
    external_id: str | None = Field(...)
    """The order's ID in your system."""
    failure: Reason | None = Field(...)
    """Why the transfer failed, or was blocked or stopped."""
    failure_code: str | None = Field(...)
    """If it is `blocked`: the error code."""
    fee: int | None = Field(...)
    """The network fee, in base units of the native asset. In a batch, this transaction's share."""
    fee_account_id: str | None = Field(...)
    """The account that pays the network's fee. For a token or with a service fee, it isn't the account that pays the amount. Null for a batch."""
    fee_decimal: str | None = Field(...)
    """`fee` in whole units."""
    finalized_at: AwareDatetime | None = Field(...)
    """When the block of a `confirmed` transfer became final. Until then, a reorg can return the transfer to `broadcast`."""
    id: str
    """The transaction's ID."""
    initiator_id: str | None = Field(...)
    """The user who requested the transfer. Null for an internal transfer that needs no approval."""
    invoice: str | None = Field(...)
    """The invoice that is paid, if any, in lowercase. `destination` is then its node."""
    log_position: int
    """The position of the last log entry that changed the object."""
    max_fee: int
    """The most that the fee account pays in network fees, in base units of the native asset."""
    max_fee_decimal: str | None = Field(...)
    """`max_fee` in whole units."""
    network: str
    """The blockchain on which it is paid."""
    object: str
    """Always `transaction`."""
    order_date: str | None = Field(...)
    """The day of the order, in UTC."""
    paid: int | None = Field(...)
    """What the destination received, in base units."""
    paid_decimal: str | None = Field(...)
    """`paid` in whole units."""
    priority: str
    """How quickly the transfer should confirm. A speed-up sets it to `high`. Known values: `low`, `medium`, `high`."""
    recovery_approval_id: str | None = Field(...)
    """The newest approval request to raise the max fee, or to cancel the transfer on chain."""
    released_at: AwareDatetime | None = Field(...)
    """If `auto_sign` is false: when `/sign` released the transfer."""
    requested_max_fee: int
    """`max_fee` as it was requested, before any quorum raised it."""
    requested_max_fee_decimal: str | None = Field(...)
    """`requested_max_fee` in whole units."""
    requested_priority: str
    """`priority` as it was requested, before any speed-up. Known values: `low`, `medium`, `high`."""
    service_fee: int | None = Field(...)
    """The institution's own fee, which the account pays on top of `amount`, in base units of `asset`. Null if the order has none."""
    service_fee_decimal: str | None = Field(...)
    """`service_fee` in whole units."""
    state: str
    """`pending_screening`: awaits compliance. `pending_approval`: awaits its quorum. `approved`: awaits its time lock, funds or release. `signing`, `signed`, `broadcast`: in flight. `confirmed`: paid, and final once `finalized_at` is set. `blocked`: unpaid, refused by a rule, the policy or compliance. `rejected`: unpaid, rejected by approvers. `canceled`: unpaid, canceled by its initiator. `stopped`: unpaid, stopped by a security officer. `expired`: unpaid, because its approval request expired. `failed`: unpaid, because it couldn't be built or failed on chain. `canceled_on_chain`: unpaid, replaced by a cancellation. Known values: `pending_screening`, `pending_approval`, `approved`, `signing`, `signed`, `broadcast`, `confirmed`, `blocked`, `rejected`, `canceled`, `expired`, `failed`, `canceled_on_chain`, `stopped`."""
    subtract_fee: bool
    """Whether the network's fee comes out of `amount`."""
    to_wallet_id: str | None = Field(...)
    """The wallet that receives an internal transfer, which may be the one that pays."""
    txid: str | None = Field(...)
    """The on-chain transaction's ID, without `0x`. A fee bump can replace it until the state is `confirmed`. It is never a CPFP child's ID. As a filter, it also matches every other attempt, and finds a batch with its members."""
    type: str
    """`withdrawal` and `contract_call` are ordered through the API, and a `batch` pays several withdrawals at once. All others are internal transfers between the institution's own addresses. Known values: `withdrawal`, `contract_call`, `batch`, `sweep`, `consolidation`, `fan_out`, `gas_top_up`, `rebalance`, `rotation`, `allowance`, `safe_submission`, `channel`."""
    unverified: TransactionUnverified | None = Field(...)
    """Values that don't follow from the log alone, as of now. Null in events."""
    updated_at: AwareDatetime
    """When the object last changed."""
    value: int | None = Field(...)
    """What `amount` and any `service_fee` were worth at creation, in hundredths of `currency`, rounded up. Null if there was no current price, which sorts below all values."""
    value_decimal: str | None = Field(...)
    """`value` in whole units."""
    wallet_id: str
    """The wallet that pays."""


class TransferPreview(BaseModel):
    """What would happen if the transfer were requested now."""

    model_config = ConfigDict(
        extra="allow",
    )
    code: str | None = None
    """
    The error code with which the policy would deny the transfer. Null if it could be
    approved.
    """
    decision: PolicyDecision | None = None
    """
    The result of each rule of the policy, who would have to approve, and how long the
    transfer would wait.
    """
    fee: int | None = None
    """
    The maximum network fee at current rates, in base units of the native asset. Null if it
    can't be estimated now.
    """
    fee_unknown_reason: Reason | None = None
    """Why `fee` is null."""
    max_fee: int
    """
    The transfer's max fee: that of the request, or the one that the server would choose
    now.
    """
    reason: Reason | None = None
    """Why the policy would deny the transfer."""


class Wallet(BaseModel):
    """An omnibus wallet: one key on one network, with all of its addresses."""

    model_config = ConfigDict(
        extra="allow",
    )
    approval_id: str | None = Field(...)
    """The approval request for the wallet and its key, unless the key existed before."""
    created_at: AwareDatetime
    """When the wallet was requested."""
    failure: Reason | None = Field(...)
    """Why the wallet failed."""
    id: str
    """The wallet's ID."""
    key_id: str
    """The key that signs the wallet's transactions."""
    label: str | None = Field(...)
    """What users call the wallet."""
    log_position: int
    """The position of the last log entry that changed the object."""
    network: str
    """The blockchain on which the wallet is."""
    object: str
    """Always `wallet`."""
    original_id: str | None = Field(...)
    """For a sibling wallet: the wallet whose addresses it mirrors."""
    pool: str
    """Whose funds the wallet holds: `omnibus` (the default), `house`, or `dedicated:` followed by a client's ID."""
    state: str
    """`pending_approval`: a quorum must approve the wallet and its key. `generating`: signers are generating the key. `active`: the wallet can be used. `retired`: a key rotation moves its funds to its successor. `archived`: it is empty, and hidden from lists until it is restored or receives funds. `failed`: it never became active. Known values: `pending_approval`, `generating`, `active`, `retired`, `archived`, `failed`."""
    successor_id: str | None = Field(...)
    """The wallet that replaces this one, if users decided to rotate this one."""
    tier: str
    """How the key is kept. `hot`: connected signers sign at once. `warm`: the signers of hot wallets can't sign alone. `cold`: nor can any connected hosts. Known values: `hot`, `warm`, `cold`."""
    unverified: WalletUnverified | None = Field(...)
    """Values that don't follow from the log alone, as of now. Null in events."""
    updated_at: AwareDatetime
    """When the object last changed."""


class Alert(BaseModel):
    """A problem that only a human can resolve."""

    model_config = ConfigDict(
        extra="allow",
    )
    created_at: AwareDatetime
    """When the alert opened."""
    id: str
    """The alert's ID. The same problem gets a new one if it recurs."""
    job: str
    """The background job that can't continue."""
    object: str
    """Always `alert`."""
    role: str
    """The role of the users who can resolve it."""
    state: str
    """`open`, or in an event `closed` once the cause is gone."""
    subject: str
    """The job's item, or the service that several items wait for."""
    unverified: AlertDetails | None = None
    """What is wrong, and what to do. Null in events."""
    updated_at: AwareDatetime
    """When it opened or closed."""


class AssetLiquidity(BaseModel):
    """One asset's split between the wallet tiers, and the withdrawals that wait for a refill."""

    model_config = ConfigDict(
        extra="allow",
    )
    asset: str
    """The asset."""
    awaiting_liquidity: int
    """The most that waiting withdrawals will take, including their max fees, in base units."""
    awaiting_liquidity_decimal: str | None = None
    """`awaiting_liquidity` in whole coins or tokens."""
    cold: int
    """What cold wallets hold, in base units."""
    cold_decimal: str | None = None
    """`cold` in whole coins or tokens."""
    hot: int
    """What hot wallets hold, in base units."""
    hot_decimal: str | None = None
    """`hot` in whole coins or tokens."""
    next_actions: list[LiquidityAction]
    """One action for each wallet that is short, low or being refilled."""
    object: str
    """Always `asset_liquidity`."""
    pool: str | None = None
    """The pool whose wallets are summed. Omitted unless the deployment uses pools."""
    waiting_withdrawals: int
    """How many withdrawals of this asset wait for a refill."""
    warm: int
    """What warm wallets hold, in base units."""
    warm_decimal: str | None = None
    """`warm` in whole coins or tokens."""


class Deposit(BaseModel):
    """A payment to one of the institution's addresses."""

    model_config = ConfigDict(
        extra="allow",
    )
    account_id: str
    """The account to which the deposit belongs."""
    address: str
    """The address at which the deposit arrived."""
    amount: int
    """The amount in base units."""
    amount_decimal: str | None = Field(...)
    """`amount` in whole units."""
    asset: str
    """The asset, as `/assets` lists it."""
    attestations: int
    """How many observers have attested that the payment is in this block. They attest only until there are as many as the policy requires, and a reorg resets the count. A confirmation by compliance officers replaces the observers, but isn't counted."""
    block_hash: str
    """The hash of the block that contains the payment."""
    block_height: int
    """The number of the block that contains the payment."""
    client_id: str
    """The client whose account it is."""
    created_at: AwareDatetime
    """When the server first saw the deposit."""
    currency: str | None = Field(...)
    """The currency of `value`."""
    disputed: bool
    """Whether the server reports that a reorg has removed the payment, and observers have yet to check that. Meanwhile it is neither credited nor spendable."""
    id: str
    """The deposit's ID."""
    index: int | None = Field(...)
    """The number of the transaction's output, or of a token transfer's log in its block. Null if the network has neither."""
    locator: str
    """Where the payment is on the blockchain: a transaction's id, and the output's number if transactions have outputs, or for a token `#` and the number of its log in the block. For the native asset that a contract sent, `<txid>#<recipient>`. For a balance deposit, `<block hash>#<address>#<asset>`."""
    log_position: int
    """The position of the last log entry that changed the object."""
    object: str
    """Always `deposit`."""
    origin: str
    """`payment`: an ordinary payment to the address. `coinbase`: the reward for a block. `peg_out`: the money was in Litecoin's extension block (MWEB). `balance`: a surplus that reconciliation found at the address, without an identifiable payment. Known values: `payment`, `coinbase`, `peg_out`, `balance`."""
    source_addresses: Any
    """The addresses that paid. Null if the server's node can't tell, or if there are too many."""
    state: str
    """`confirming`: waits for more blocks. `pending_screening`: waits for observers or compliance. `credited`: the client has the money. `returned`, `seized`: compliance officers decided that it goes back, or to an authority. `reverted`: a reorg removed the payment. It returns to `confirming` if it reappears. Known values: `confirming`, `pending_screening`, `credited`, `returned`, `seized`, `reverted`."""
    txid: str | None = Field(...)
    """The ID of the on-chain transaction, without `0x`. Null for a balance deposit."""
    unverified: DepositUnverified | None = Field(...)
    """Values that don't follow from the log alone, as of now. Null in events."""
    updated_at: AwareDatetime
    """When the object last changed."""
    value: int | None = Field(...)
    """What `amount` was worth at creation, in hundredths of `currency`, rounded up. Null if there was no current price, which sorts below all values."""
    value_decimal: str | None = Field(...)
    """`value` in whole units."""
    wallet_id: str
    """The wallet at which the deposit arrived."""


#: The model of an event's data, by its `object`.
EVENT_OBJECTS: dict[str, type[BaseModel]] = {
    "client": ClientRecord,
    "wallet": Wallet,
    "deposit": Deposit,
    "transaction": Transaction,
    "book_transfer": BookTransfer,
    "approval": Approval,
    "posting": Posting,
    "restriction": Restriction,
    "policy_change": PolicyChange,
    "alert": Alert,
}
