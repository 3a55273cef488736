"""One method for each operation of the public API. `scripts/sdk generate` writes this file from docs/reference/openapi.json, so don't edit it."""

from collections.abc import AsyncIterator, Iterator
from typing import Unpack

from . import models, params
from .events import Event
from .orders import Order
from .transport import AsyncTransport, Pager, SyncTransport, segment


class Accounts:
    """The operations under `/accounts`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetAccountsParams]) -> Iterator[models.Account]:
        """Lists accounts."""
        return self._transport.iterate(Pager(models.Account, "/accounts", fields))

    def create(self, **fields: Unpack[params.CreateAccountParams]) -> models.Account:
        """Opens a client account or a house account."""
        return self._transport.run(self._transport.write(models.Account, "POST", "/accounts", fields))

    def get(self, id: str) -> models.Account:
        """Returns one account."""
        return self._transport.run(self._transport.get(models.Account, f"/accounts/{segment(id)}"))

    def statement(self, id: str, **fields: Unpack[params.GetAccountStatementParams]) -> models.AccountStatement:
        """Returns an account's statement: its opening and closing balance, and every change between them."""
        return self._transport.run(self._transport.get(models.AccountStatement, f"/accounts/{segment(id)}/statement", fields))


class Addresses:
    """The operations under `/addresses`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetAddressesParams]) -> Iterator[models.Address]:
        """Lists addresses."""
        return self._transport.iterate(Pager(models.Address, "/addresses", fields))

    def get(self, id: str) -> models.Address:
        """Returns one address."""
        return self._transport.run(self._transport.get(models.Address, f"/addresses/{segment(id)}"))


class Approvals:
    """The operations under `/approvals`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetApprovalsParams]) -> Iterator[models.Approval]:
        """Lists approvals."""
        return self._transport.iterate(Pager(models.Approval, "/approvals", fields))

    def get(self, id: str) -> models.Approval:
        """Returns an approval request."""
        return self._transport.run(self._transport.get(models.Approval, f"/approvals/{segment(id)}"))

    def vote(self, id: str, **fields: Unpack[params.CastVoteParams]) -> models.Approval:
        """Records the caller's vote on an approval request."""
        return self._transport.run(self._transport.write(models.Approval, "POST", f"/approvals/{segment(id)}", fields))

    def cancel(self, id: str, **fields: Unpack[params.CancelProposalParams]) -> models.Approval:
        """Withdraws a proposal that the caller made."""
        return self._transport.run(self._transport.write(models.Approval, "POST", f"/approvals/{segment(id)}/cancel", fields))

    def message(self, id: str, **fields: Unpack[params.GetApprovalMessageParams]) -> models.ApprovalMessage:
        """Returns the message that an approver signs to vote."""
        return self._transport.run(self._transport.get(models.ApprovalMessage, f"/approvals/{segment(id)}/message", fields))


class Assets:
    """The operations under `/assets`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self) -> Iterator[models.AdmittedAsset]:
        """Lists the assets that the policy admits."""
        return self._transport.iterate(Pager(models.AdmittedAsset, "/assets"))


class BookTransfers:
    """The operations under `/book-transfers`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetBookTransfersParams]) -> Iterator[models.BookTransfer]:
        """Lists book transfers."""
        return self._transport.iterate(Pager(models.BookTransfer, "/book-transfers", fields))

    def create(self, order: Order) -> models.BookTransfer:
        """Creates a book transfer."""
        return self._transport.run(self._transport.order(models.BookTransfer, "/book-transfers", order))

    def get(self, id: str) -> models.BookTransfer:
        """Returns one book transfer."""
        return self._transport.run(self._transport.get(models.BookTransfer, f"/book-transfers/{segment(id)}"))


class Clients:
    """The operations under `/clients`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetClientsParams]) -> Iterator[models.ClientRecord]:
        """Lists clients."""
        return self._transport.iterate(Pager(models.ClientRecord, "/clients", fields))

    def create(self, **fields: Unpack[params.CreateClientParams]) -> models.ClientRecord:
        """Creates a client."""
        return self._transport.run(self._transport.write(models.ClientRecord, "POST", "/clients", fields))

    def get(self, id: str) -> models.ClientRecord:
        """Returns one client."""
        return self._transport.run(self._transport.get(models.ClientRecord, f"/clients/{segment(id)}"))

    def set_identity(self, id: str, **fields: Unpack[params.SetClientIdentityParams]) -> models.StoredIdentity:
        """Stores a client's identity on the compliance server, which screens it."""
        return self._transport.run(self._transport.write(models.StoredIdentity, "POST", f"/clients/{segment(id)}/identity", fields))

    def add_payee(self, id: str, **fields: Unpack[params.AddPayeeParams]) -> models.StoredPayee:
        """Stores who holds an address that a client pays, for the Travel Rule."""
        return self._transport.run(self._transport.write(models.StoredPayee, "POST", f"/clients/{segment(id)}/payees", fields))

    def reserves_proof(self, id: str, **fields: Unpack[params.GetReservesProofParams]) -> models.ReservesProof:
        """Returns a client's proof that a proof of reserves counts its balances."""
        return self._transport.run(self._transport.get(models.ReservesProof, f"/clients/{segment(id)}/reserves-proof", fields))


class Deposits:
    """The operations under `/deposits`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetDepositsParams]) -> Iterator[models.Deposit]:
        """Lists deposits."""
        return self._transport.iterate(Pager(models.Deposit, "/deposits", fields))

    def get(self, id: str) -> models.Deposit:
        """Returns one deposit."""
        return self._transport.run(self._transport.get(models.Deposit, f"/deposits/{segment(id)}"))


class Events:
    """The operations under `/events`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetEventsParams]) -> Iterator[Event]:
        """Lists the changes of objects, in the order of the log."""
        return self._transport.iterate(Pager(Event, "/events", fields))

    def get(self, id: str) -> Event:
        """Returns an event."""
        return self._transport.run(self._transport.get(Event, f"/events/{segment(id)}"))

    def resend(self, id: str, **fields: Unpack[params.ResendEventParams]) -> models.WebhookDelivery:
        """Sends an event to an endpoint again."""
        return self._transport.run(self._transport.write(models.WebhookDelivery, "POST", f"/events/{segment(id)}/resend", fields))


class Labels:
    """The operations under `/labels`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def set(self, **fields: Unpack[params.ChangeLabelParams]) -> models.LabelChanged:
        """Sets the label of a wallet, signer, client or account."""
        return self._transport.run(self._transport.write(models.LabelChanged, "POST", "/labels", fields))


class Liquidity:
    """The operations under `/liquidity`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self) -> Iterator[models.AssetLiquidity]:
        """Lists each asset's split between hot, warm and cold wallets, and what waits for it."""
        return self._transport.iterate(Pager(models.AssetLiquidity, "/liquidity"))


class Mirror:
    """The operations under `/mirror`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def status(self) -> models.MirrorReport:
        """Returns whether this mirror is up to date."""
        return self._transport.run(self._transport.get(models.MirrorReport, "/mirror"))


class Pools:
    """The operations under `/pools`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self) -> Iterator[models.PoolBalance]:
        """Lists what each pool holds and owes of each asset."""
        return self._transport.iterate(Pager(models.PoolBalance, "/pools"))


class Postings:
    """The operations under `/postings`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetPostingsParams]) -> Iterator[models.Posting]:
        """Lists postings."""
        return self._transport.iterate(Pager(models.Posting, "/postings", fields))

    def get(self, id: str) -> models.Posting:
        """Returns one posting."""
        return self._transport.run(self._transport.get(models.Posting, f"/postings/{segment(id)}"))

    def receipt(self, id: str) -> str:
        """Returns the receipt of a posting: a proof that the log contains it (C2SP tlog-proof)."""
        return self._transport.run(self._transport.text(f"/postings/{segment(id)}/receipt"))


class Restrictions:
    """The operations under `/restrictions`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetRestrictionsParams]) -> Iterator[models.Restriction]:
        """Lists restrictions."""
        return self._transport.iterate(Pager(models.Restriction, "/restrictions", fields))

    def get(self, id: str) -> models.Restriction:
        """Returns one restriction."""
        return self._transport.run(self._transport.get(models.Restriction, f"/restrictions/{segment(id)}"))


class Transactions:
    """The operations under `/transactions`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetTransactionsParams]) -> Iterator[models.Transaction]:
        """Lists transactions."""
        return self._transport.iterate(Pager(models.Transaction, "/transactions", fields))

    def create(self, order: Order) -> models.Transaction:
        """Creates a withdrawal or a contract call."""
        return self._transport.run(self._transport.order(models.Transaction, "/transactions", order))

    def preview(self, order: Order) -> models.TransferPreview:
        """Previews the policy's decision on a transaction, and its network fee."""
        return self._transport.run(self._transport.write(models.TransferPreview, "POST", "/transactions/preview", order))

    def get(self, id: str) -> models.Transaction:
        """Returns one transaction."""
        return self._transport.run(self._transport.get(models.Transaction, f"/transactions/{segment(id)}"))

    def cancel(self, id: str, **fields: Unpack[params.CancelTransactionParams]) -> models.Transaction:
        """Cancels a transaction that the caller created."""
        return self._transport.run(self._transport.write(models.Transaction, "POST", f"/transactions/{segment(id)}/cancel", fields))

    def psbt(self, id: str) -> models.UnfinishedPsbt:
        """Returns the transaction that cosigners of a multisig wallet have to sign."""
        return self._transport.run(self._transport.get(models.UnfinishedPsbt, f"/transactions/{segment(id)}/psbt"))

    def propose_recovery_action(self, id: str, **fields: Unpack[params.ProposeRecoveryActionParams]) -> models.Approval:
        """Opens an approval request to raise a stuck transaction's max fee, or to cancel it on chain."""
        return self._transport.run(self._transport.write(models.Approval, "POST", f"/transactions/{segment(id)}/recovery-actions", fields))

    def sign(self, id: str, **fields: Unpack[params.SignTransactionParams]) -> models.Transaction:
        """Releases a transaction for signing, or adds cosigners' signatures to it."""
        return self._transport.run(self._transport.write(models.Transaction, "POST", f"/transactions/{segment(id)}/sign", fields))

    def speed_up(self, id: str, **fields: Unpack[params.SpeedUpTransactionParams]) -> models.Transaction:
        """Switches an unconfirmed transaction to high priority, and bumps its fee at once."""
        return self._transport.run(self._transport.write(models.Transaction, "POST", f"/transactions/{segment(id)}/speed-up", fields))


class UnconfirmedDeposits:
    """The operations under `/unconfirmed-deposits`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetUnconfirmedDepositsParams]) -> Iterator[models.UnconfirmedDeposit]:
        """Lists deposits that are still in the mempool."""
        return self._transport.iterate(Pager(models.UnconfirmedDeposit, "/unconfirmed-deposits", fields))


class Wallets:
    """The operations under `/wallets`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetWalletsParams]) -> Iterator[models.Wallet]:
        """Lists wallets."""
        return self._transport.iterate(Pager(models.Wallet, "/wallets", fields))

    def create(self, **fields: Unpack[params.CreateWalletParams]) -> models.Wallet:
        """Creates a wallet."""
        return self._transport.run(self._transport.write(models.Wallet, "POST", "/wallets", fields))

    def get(self, id: str) -> models.Wallet:
        """Returns one wallet."""
        return self._transport.run(self._transport.get(models.Wallet, f"/wallets/{segment(id)}"))

    def create_address(self, id: str, **fields: Unpack[params.CreateAddressParams]) -> models.Address:
        """Creates an address at which a client can deposit."""
        return self._transport.run(self._transport.write(models.Address, "POST", f"/wallets/{segment(id)}/addresses", fields))

    def balances(self, id: str) -> Iterator[models.WalletBalance]:
        """Lists what a wallet holds of each asset, according to the ledger."""
        return self._transport.iterate(Pager(models.WalletBalance, f"/wallets/{segment(id)}/balances"))

    def create_transfer(self, id: str, **fields: Unpack[params.CreateWalletTransferParams]) -> models.Transaction:
        """Moves funds from this wallet to another one."""
        return self._transport.run(self._transport.write(models.Transaction, "POST", f"/wallets/{segment(id)}/transfers", fields))


class WebhookEndpoints:
    """The operations under `/webhook-endpoints`."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self) -> Iterator[models.WebhookEndpoint]:
        """Lists the webhook endpoints, including those of the configuration file."""
        return self._transport.iterate(Pager(models.WebhookEndpoint, "/webhook-endpoints"))

    def create(self, **fields: Unpack[params.CreateWebhookEndpointParams]) -> models.WebhookEndpoint:
        """Creates a webhook endpoint."""
        return self._transport.run(self._transport.write(models.WebhookEndpoint, "POST", "/webhook-endpoints", fields))

    def delete(self, id: str) -> models.WebhookEndpoint:
        """Deletes a webhook endpoint with its pending deliveries."""
        return self._transport.run(self._transport.write(models.WebhookEndpoint, "DELETE", f"/webhook-endpoints/{segment(id)}"))

    def get(self, id: str) -> models.WebhookEndpoint:
        """Returns a webhook endpoint."""
        return self._transport.run(self._transport.get(models.WebhookEndpoint, f"/webhook-endpoints/{segment(id)}"))

    def deliveries(self, id: str, **fields: Unpack[params.GetWebhookDeliveriesParams]) -> Iterator[models.WebhookDelivery]:
        """Lists an endpoint's deliveries, oldest first."""
        return self._transport.iterate(Pager(models.WebhookDelivery, f"/webhook-endpoints/{segment(id)}/deliveries", fields))

    def rotate_secret(self, id: str, **fields: Unpack[params.RotateWebhookSecretParams]) -> models.WebhookEndpoint:
        """Replaces an endpoint's signing secret."""
        return self._transport.run(self._transport.write(models.WebhookEndpoint, "POST", f"/webhook-endpoints/{segment(id)}/rotate-secret", fields))


class Resources:
    """All operations, by resource."""

    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport
        self.accounts = Accounts(transport)
        self.addresses = Addresses(transport)
        self.approvals = Approvals(transport)
        self.assets = Assets(transport)
        self.book_transfers = BookTransfers(transport)
        self.clients = Clients(transport)
        self.deposits = Deposits(transport)
        self.events = Events(transport)
        self.labels = Labels(transport)
        self.liquidity = Liquidity(transport)
        self.mirror = Mirror(transport)
        self.pools = Pools(transport)
        self.postings = Postings(transport)
        self.restrictions = Restrictions(transport)
        self.transactions = Transactions(transport)
        self.unconfirmed_deposits = UnconfirmedDeposits(transport)
        self.wallets = Wallets(transport)
        self.webhook_endpoints = WebhookEndpoints(transport)


class AsyncAccounts:
    """The operations under `/accounts`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetAccountsParams]) -> AsyncIterator[models.Account]:
        """Lists accounts."""
        return self._transport.iterate(Pager(models.Account, "/accounts", fields))

    async def create(self, **fields: Unpack[params.CreateAccountParams]) -> models.Account:
        """Opens a client account or a house account."""
        return await self._transport.run(self._transport.write(models.Account, "POST", "/accounts", fields))

    async def get(self, id: str) -> models.Account:
        """Returns one account."""
        return await self._transport.run(self._transport.get(models.Account, f"/accounts/{segment(id)}"))

    async def statement(self, id: str, **fields: Unpack[params.GetAccountStatementParams]) -> models.AccountStatement:
        """Returns an account's statement: its opening and closing balance, and every change between them."""
        return await self._transport.run(self._transport.get(models.AccountStatement, f"/accounts/{segment(id)}/statement", fields))


class AsyncAddresses:
    """The operations under `/addresses`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetAddressesParams]) -> AsyncIterator[models.Address]:
        """Lists addresses."""
        return self._transport.iterate(Pager(models.Address, "/addresses", fields))

    async def get(self, id: str) -> models.Address:
        """Returns one address."""
        return await self._transport.run(self._transport.get(models.Address, f"/addresses/{segment(id)}"))


class AsyncApprovals:
    """The operations under `/approvals`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetApprovalsParams]) -> AsyncIterator[models.Approval]:
        """Lists approvals."""
        return self._transport.iterate(Pager(models.Approval, "/approvals", fields))

    async def get(self, id: str) -> models.Approval:
        """Returns an approval request."""
        return await self._transport.run(self._transport.get(models.Approval, f"/approvals/{segment(id)}"))

    async def vote(self, id: str, **fields: Unpack[params.CastVoteParams]) -> models.Approval:
        """Records the caller's vote on an approval request."""
        return await self._transport.run(self._transport.write(models.Approval, "POST", f"/approvals/{segment(id)}", fields))

    async def cancel(self, id: str, **fields: Unpack[params.CancelProposalParams]) -> models.Approval:
        """Withdraws a proposal that the caller made."""
        return await self._transport.run(self._transport.write(models.Approval, "POST", f"/approvals/{segment(id)}/cancel", fields))

    async def message(self, id: str, **fields: Unpack[params.GetApprovalMessageParams]) -> models.ApprovalMessage:
        """Returns the message that an approver signs to vote."""
        return await self._transport.run(self._transport.get(models.ApprovalMessage, f"/approvals/{segment(id)}/message", fields))


class AsyncAssets:
    """The operations under `/assets`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self) -> AsyncIterator[models.AdmittedAsset]:
        """Lists the assets that the policy admits."""
        return self._transport.iterate(Pager(models.AdmittedAsset, "/assets"))


class AsyncBookTransfers:
    """The operations under `/book-transfers`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetBookTransfersParams]) -> AsyncIterator[models.BookTransfer]:
        """Lists book transfers."""
        return self._transport.iterate(Pager(models.BookTransfer, "/book-transfers", fields))

    async def create(self, order: Order) -> models.BookTransfer:
        """Creates a book transfer."""
        return await self._transport.run(self._transport.order(models.BookTransfer, "/book-transfers", order))

    async def get(self, id: str) -> models.BookTransfer:
        """Returns one book transfer."""
        return await self._transport.run(self._transport.get(models.BookTransfer, f"/book-transfers/{segment(id)}"))


class AsyncClients:
    """The operations under `/clients`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetClientsParams]) -> AsyncIterator[models.ClientRecord]:
        """Lists clients."""
        return self._transport.iterate(Pager(models.ClientRecord, "/clients", fields))

    async def create(self, **fields: Unpack[params.CreateClientParams]) -> models.ClientRecord:
        """Creates a client."""
        return await self._transport.run(self._transport.write(models.ClientRecord, "POST", "/clients", fields))

    async def get(self, id: str) -> models.ClientRecord:
        """Returns one client."""
        return await self._transport.run(self._transport.get(models.ClientRecord, f"/clients/{segment(id)}"))

    async def set_identity(self, id: str, **fields: Unpack[params.SetClientIdentityParams]) -> models.StoredIdentity:
        """Stores a client's identity on the compliance server, which screens it."""
        return await self._transport.run(self._transport.write(models.StoredIdentity, "POST", f"/clients/{segment(id)}/identity", fields))

    async def add_payee(self, id: str, **fields: Unpack[params.AddPayeeParams]) -> models.StoredPayee:
        """Stores who holds an address that a client pays, for the Travel Rule."""
        return await self._transport.run(self._transport.write(models.StoredPayee, "POST", f"/clients/{segment(id)}/payees", fields))

    async def reserves_proof(self, id: str, **fields: Unpack[params.GetReservesProofParams]) -> models.ReservesProof:
        """Returns a client's proof that a proof of reserves counts its balances."""
        return await self._transport.run(self._transport.get(models.ReservesProof, f"/clients/{segment(id)}/reserves-proof", fields))


class AsyncDeposits:
    """The operations under `/deposits`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetDepositsParams]) -> AsyncIterator[models.Deposit]:
        """Lists deposits."""
        return self._transport.iterate(Pager(models.Deposit, "/deposits", fields))

    async def get(self, id: str) -> models.Deposit:
        """Returns one deposit."""
        return await self._transport.run(self._transport.get(models.Deposit, f"/deposits/{segment(id)}"))


class AsyncEvents:
    """The operations under `/events`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetEventsParams]) -> AsyncIterator[Event]:
        """Lists the changes of objects, in the order of the log."""
        return self._transport.iterate(Pager(Event, "/events", fields))

    async def get(self, id: str) -> Event:
        """Returns an event."""
        return await self._transport.run(self._transport.get(Event, f"/events/{segment(id)}"))

    async def resend(self, id: str, **fields: Unpack[params.ResendEventParams]) -> models.WebhookDelivery:
        """Sends an event to an endpoint again."""
        return await self._transport.run(self._transport.write(models.WebhookDelivery, "POST", f"/events/{segment(id)}/resend", fields))


class AsyncLabels:
    """The operations under `/labels`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def set(self, **fields: Unpack[params.ChangeLabelParams]) -> models.LabelChanged:
        """Sets the label of a wallet, signer, client or account."""
        return await self._transport.run(self._transport.write(models.LabelChanged, "POST", "/labels", fields))


class AsyncLiquidity:
    """The operations under `/liquidity`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self) -> AsyncIterator[models.AssetLiquidity]:
        """Lists each asset's split between hot, warm and cold wallets, and what waits for it."""
        return self._transport.iterate(Pager(models.AssetLiquidity, "/liquidity"))


class AsyncMirror:
    """The operations under `/mirror`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def status(self) -> models.MirrorReport:
        """Returns whether this mirror is up to date."""
        return await self._transport.run(self._transport.get(models.MirrorReport, "/mirror"))


class AsyncPools:
    """The operations under `/pools`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self) -> AsyncIterator[models.PoolBalance]:
        """Lists what each pool holds and owes of each asset."""
        return self._transport.iterate(Pager(models.PoolBalance, "/pools"))


class AsyncPostings:
    """The operations under `/postings`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetPostingsParams]) -> AsyncIterator[models.Posting]:
        """Lists postings."""
        return self._transport.iterate(Pager(models.Posting, "/postings", fields))

    async def get(self, id: str) -> models.Posting:
        """Returns one posting."""
        return await self._transport.run(self._transport.get(models.Posting, f"/postings/{segment(id)}"))

    async def receipt(self, id: str) -> str:
        """Returns the receipt of a posting: a proof that the log contains it (C2SP tlog-proof)."""
        return await self._transport.run(self._transport.text(f"/postings/{segment(id)}/receipt"))


class AsyncRestrictions:
    """The operations under `/restrictions`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetRestrictionsParams]) -> AsyncIterator[models.Restriction]:
        """Lists restrictions."""
        return self._transport.iterate(Pager(models.Restriction, "/restrictions", fields))

    async def get(self, id: str) -> models.Restriction:
        """Returns one restriction."""
        return await self._transport.run(self._transport.get(models.Restriction, f"/restrictions/{segment(id)}"))


class AsyncTransactions:
    """The operations under `/transactions`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetTransactionsParams]) -> AsyncIterator[models.Transaction]:
        """Lists transactions."""
        return self._transport.iterate(Pager(models.Transaction, "/transactions", fields))

    async def create(self, order: Order) -> models.Transaction:
        """Creates a withdrawal or a contract call."""
        return await self._transport.run(self._transport.order(models.Transaction, "/transactions", order))

    async def preview(self, order: Order) -> models.TransferPreview:
        """Previews the policy's decision on a transaction, and its network fee."""
        return await self._transport.run(self._transport.write(models.TransferPreview, "POST", "/transactions/preview", order))

    async def get(self, id: str) -> models.Transaction:
        """Returns one transaction."""
        return await self._transport.run(self._transport.get(models.Transaction, f"/transactions/{segment(id)}"))

    async def cancel(self, id: str, **fields: Unpack[params.CancelTransactionParams]) -> models.Transaction:
        """Cancels a transaction that the caller created."""
        return await self._transport.run(self._transport.write(models.Transaction, "POST", f"/transactions/{segment(id)}/cancel", fields))

    async def psbt(self, id: str) -> models.UnfinishedPsbt:
        """Returns the transaction that cosigners of a multisig wallet have to sign."""
        return await self._transport.run(self._transport.get(models.UnfinishedPsbt, f"/transactions/{segment(id)}/psbt"))

    async def propose_recovery_action(self, id: str, **fields: Unpack[params.ProposeRecoveryActionParams]) -> models.Approval:
        """Opens an approval request to raise a stuck transaction's max fee, or to cancel it on chain."""
        return await self._transport.run(self._transport.write(models.Approval, "POST", f"/transactions/{segment(id)}/recovery-actions", fields))

    async def sign(self, id: str, **fields: Unpack[params.SignTransactionParams]) -> models.Transaction:
        """Releases a transaction for signing, or adds cosigners' signatures to it."""
        return await self._transport.run(self._transport.write(models.Transaction, "POST", f"/transactions/{segment(id)}/sign", fields))

    async def speed_up(self, id: str, **fields: Unpack[params.SpeedUpTransactionParams]) -> models.Transaction:
        """Switches an unconfirmed transaction to high priority, and bumps its fee at once."""
        return await self._transport.run(self._transport.write(models.Transaction, "POST", f"/transactions/{segment(id)}/speed-up", fields))


class AsyncUnconfirmedDeposits:
    """The operations under `/unconfirmed-deposits`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetUnconfirmedDepositsParams]) -> AsyncIterator[models.UnconfirmedDeposit]:
        """Lists deposits that are still in the mempool."""
        return self._transport.iterate(Pager(models.UnconfirmedDeposit, "/unconfirmed-deposits", fields))


class AsyncWallets:
    """The operations under `/wallets`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, **fields: Unpack[params.GetWalletsParams]) -> AsyncIterator[models.Wallet]:
        """Lists wallets."""
        return self._transport.iterate(Pager(models.Wallet, "/wallets", fields))

    async def create(self, **fields: Unpack[params.CreateWalletParams]) -> models.Wallet:
        """Creates a wallet."""
        return await self._transport.run(self._transport.write(models.Wallet, "POST", "/wallets", fields))

    async def get(self, id: str) -> models.Wallet:
        """Returns one wallet."""
        return await self._transport.run(self._transport.get(models.Wallet, f"/wallets/{segment(id)}"))

    async def create_address(self, id: str, **fields: Unpack[params.CreateAddressParams]) -> models.Address:
        """Creates an address at which a client can deposit."""
        return await self._transport.run(self._transport.write(models.Address, "POST", f"/wallets/{segment(id)}/addresses", fields))

    def balances(self, id: str) -> AsyncIterator[models.WalletBalance]:
        """Lists what a wallet holds of each asset, according to the ledger."""
        return self._transport.iterate(Pager(models.WalletBalance, f"/wallets/{segment(id)}/balances"))

    async def create_transfer(self, id: str, **fields: Unpack[params.CreateWalletTransferParams]) -> models.Transaction:
        """Moves funds from this wallet to another one."""
        return await self._transport.run(self._transport.write(models.Transaction, "POST", f"/wallets/{segment(id)}/transfers", fields))


class AsyncWebhookEndpoints:
    """The operations under `/webhook-endpoints`."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self) -> AsyncIterator[models.WebhookEndpoint]:
        """Lists the webhook endpoints, including those of the configuration file."""
        return self._transport.iterate(Pager(models.WebhookEndpoint, "/webhook-endpoints"))

    async def create(self, **fields: Unpack[params.CreateWebhookEndpointParams]) -> models.WebhookEndpoint:
        """Creates a webhook endpoint."""
        return await self._transport.run(self._transport.write(models.WebhookEndpoint, "POST", "/webhook-endpoints", fields))

    async def delete(self, id: str) -> models.WebhookEndpoint:
        """Deletes a webhook endpoint with its pending deliveries."""
        return await self._transport.run(self._transport.write(models.WebhookEndpoint, "DELETE", f"/webhook-endpoints/{segment(id)}"))

    async def get(self, id: str) -> models.WebhookEndpoint:
        """Returns a webhook endpoint."""
        return await self._transport.run(self._transport.get(models.WebhookEndpoint, f"/webhook-endpoints/{segment(id)}"))

    def deliveries(self, id: str, **fields: Unpack[params.GetWebhookDeliveriesParams]) -> AsyncIterator[models.WebhookDelivery]:
        """Lists an endpoint's deliveries, oldest first."""
        return self._transport.iterate(Pager(models.WebhookDelivery, f"/webhook-endpoints/{segment(id)}/deliveries", fields))

    async def rotate_secret(self, id: str, **fields: Unpack[params.RotateWebhookSecretParams]) -> models.WebhookEndpoint:
        """Replaces an endpoint's signing secret."""
        return await self._transport.run(self._transport.write(models.WebhookEndpoint, "POST", f"/webhook-endpoints/{segment(id)}/rotate-secret", fields))


class AsyncResources:
    """All operations, by resource."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport
        self.accounts = AsyncAccounts(transport)
        self.addresses = AsyncAddresses(transport)
        self.approvals = AsyncApprovals(transport)
        self.assets = AsyncAssets(transport)
        self.book_transfers = AsyncBookTransfers(transport)
        self.clients = AsyncClients(transport)
        self.deposits = AsyncDeposits(transport)
        self.events = AsyncEvents(transport)
        self.labels = AsyncLabels(transport)
        self.liquidity = AsyncLiquidity(transport)
        self.mirror = AsyncMirror(transport)
        self.pools = AsyncPools(transport)
        self.postings = AsyncPostings(transport)
        self.restrictions = AsyncRestrictions(transport)
        self.transactions = AsyncTransactions(transport)
        self.unconfirmed_deposits = AsyncUnconfirmedDeposits(transport)
        self.wallets = AsyncWallets(transport)
        self.webhook_endpoints = AsyncWebhookEndpoints(transport)
