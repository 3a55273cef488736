"""The client, with one method for each operation of the public API.

Keyword arguments are the fields and filters in docs/reference/rest.md. Append an underscore to a name that Python reserves,
as in `from_`. Amounts are ints in base units. Pass `idempotency_key` to repeat a write safely after your own process restarts.
"""

from collections.abc import Iterator
from typing import Any, Generic, TypeVar

import httpx

from . import models
from .errors import ExternalIdConflict
from .events import Event
from .orders import Order, OrderMatch, compare_order
from .transport import Model, Page, Transport, parse, segment

#: How long the server holds a request for events open. The timeout must be longer.
LONG_POLL_S = 20
#: Longer than the server's own limit of 30 seconds, so that its error arrives first.
TIMEOUT_S = 40


class Listing(Generic[Model]):
    """Objects that can be listed."""

    def __init__(self, transport: Transport, path: str, model: type[Model]) -> None:
        self._transport, self._path, self._model = transport, path, model

    def list(self, **filters: Any) -> Iterator[Model]:
        """Iterates over all objects that match, oldest first. `limit` is the size of a page, not of the result."""
        return self._transport.items(self._model, self._path, **filters)


class Collection(Listing[Model]):
    """Objects that can also be fetched by ID."""

    def get(self, id: str) -> Model:
        return self._transport.get(self._model, self._at(id))

    def _at(self, id: str, action: str = "") -> str:
        return f"{self._path}/{segment(id)}{action}"


class Wallets(Collection[models.Wallet]):
    def create(self, *, network: str, **fields: Any) -> models.Wallet:
        """Requests a wallet, which is `pending_approval` until a quorum approves."""
        return self._transport.post(models.Wallet, self._path, network=network, **fields)

    def create_address(self, id: str, **fields: Any) -> models.Address:
        """Creates a deposit address for `client_id` or `account_id`."""
        return self._transport.post(models.Address, self._at(id, "/addresses"), **fields)

    def balances(self, id: str) -> Iterator[models.WalletBalance]:
        return self._transport.items(models.WalletBalance, self._at(id, "/balances"))


class Clients(Collection[models.ClientRecord]):
    def create(self, *, external_id: str, **fields: Any) -> models.ClientRecord:
        """Creates a client, or returns the one that an identical request created."""
        return self._transport.post(models.ClientRecord, self._path, external_id=external_id, **fields)

    def set_identity(self, id: str, *, names: list[str], **fields: Any) -> models.StoredIdentity:
        """Sends the client's personal data to the compliance server."""
        return self._transport.post(models.StoredIdentity, self._at(id, "/identity"), names=names, **fields)

    def add_payee(self, id: str, *, network: str, address: str, **fields: Any) -> models.StoredPayee:
        """Tells the compliance server who owns a destination."""
        return self._transport.post(models.StoredPayee, self._at(id, "/payees"), network=network, address=address, **fields)

    def reserves_proof(self, id: str, *, epoch: int | None = None) -> models.ReservesProof:
        return self._transport.get(models.ReservesProof, self._at(id, "/reserves-proof"), epoch=epoch)


class Accounts(Collection[models.Account]):
    def create(self, *, client_id: str, asset: str, **fields: Any) -> models.Account:
        return self._transport.post(models.Account, self._path, client_id=client_id, asset=asset, **fields)

    def statement(self, id: str, **filters: Any) -> models.AccountStatement:
        """Returns the opening and closing balances, and one page of postings."""
        return self._transport.get(models.AccountStatement, self._at(id, "/statement"), **filters)


class Deposits(Collection[models.Deposit]):
    def unconfirmed(self, **filters: Any) -> Iterator[models.UnconfirmedDeposit]:
        """Lists payments that aren't in a block yet. Nothing verifies them, so never credit one."""
        return self._transport.items(models.UnconfirmedDeposit, "/unconfirmed-deposits", **filters)


class Postings(Collection[models.Posting]):
    def receipt(self, id: str) -> str:
        return self._transport.request("GET", self._at(id, "/receipt")).text


_Logged = TypeVar("_Logged", models.Transaction, models.BookTransfer)


def _find(order: Order, candidates: Iterator[_Logged]) -> _Logged | None:
    for found in candidates:
        result = compare_order(order, found)
        if result is OrderMatch.SAME:
            return found
        if result is OrderMatch.CONFLICT:
            detail = f"{found.id} has the order's external ID, but makes a different payment. Keep the funds locked, and investigate"
            raise ExternalIdConflict(422, {"code": "external_id_conflict", "detail": detail, f"{found.object}_id": found.id})
    return None


class Transactions(Collection[models.Transaction]):
    def create(self, order: Order) -> models.Transaction:
        """Sends a `withdrawal()`, which is safe to repeat. `Blocked` shows that it is unpaid, and `OutcomeUnknown` doesn't."""
        return self._transport.order(models.Transaction, self._path, order)

    def find(self, order: Order) -> models.Transaction | None:
        """Returns the order's own transaction. `None` doesn't justify a refund, because the server can still submit the order.

        Raises `ExternalIdConflict` if the log has a different payment in its place.
        """
        return _find(order, self.list(external_id=order["external_id"]))

    def preview(self, order: Order) -> models.TransferPreview:
        """Returns the custody server's prediction, which the mirror can't verify."""
        return self._transport.post(models.TransferPreview, f"{self._path}/preview", **order)

    def sign(self, id: str, **fields: Any) -> models.Transaction:
        """Releases a withdrawal that has `auto_sign=False`, or adds the signatures in `psbt`."""
        return self._transport.post(models.Transaction, self._at(id, "/sign"), **fields)

    def cancel(self, id: str, *, idempotency_key: str | None = None) -> models.Transaction:
        return self._transport.post(models.Transaction, self._at(id, "/cancel"), idempotency_key)

    def speed_up(self, id: str, **fields: Any) -> models.Transaction:
        return self._transport.post(models.Transaction, self._at(id, "/speed-up"), **fields)

    def propose_recovery_action(self, id: str, *, action: dict[str, Any], **fields: Any) -> models.Approval:
        return self._transport.post(models.Approval, self._at(id, "/recovery-actions"), action=action, **fields)

    def psbt(self, id: str) -> models.UnfinishedPsbt:
        return self._transport.get(models.UnfinishedPsbt, self._at(id, "/psbt"))


class BookTransfers(Collection[models.BookTransfer]):
    def create(self, order: Order) -> models.BookTransfer:
        """Sends a `book_transfer()`, with the same guarantees as `Transactions.create`."""
        return self._transport.order(models.BookTransfer, self._path, order)

    def find(self, order: Order) -> models.BookTransfer | None:
        """Returns the order's own book transfer, like `Transactions.find`."""
        return _find(order, self.list(external_id=order["external_id"]))


class Approvals(Collection[models.Approval]):
    def message(self, id: str, **query: Any) -> models.ApprovalMessage:
        return self._transport.get(models.ApprovalMessage, self._at(id, "/message"), **query)

    def vote(self, id: str, *, vote: str, key: str, **fields: Any) -> models.Approval:
        return self._transport.post(models.Approval, self._at(id), vote=vote, key=key, **fields)

    def cancel(self, id: str, *, idempotency_key: str | None = None) -> models.Approval:
        return self._transport.post(models.Approval, self._at(id, "/cancel"), idempotency_key)


class Events(Collection[Event]):
    def follow(self, *, cursor: str | None = None, **filters: Any) -> Iterator[Event]:
        """Yields each event after `cursor`, and then waits for new ones. After an exception, resume from the last `event.cursor`."""
        while True:
            page = self._transport.get(Page, self._path, cursor=cursor, **{"wait": LONG_POLL_S, **filters})
            yield from map(Event.model_validate, page.data)
            cursor = page.next_cursor or cursor

    def resend(self, id: str, *, webhook_endpoint_id: str) -> models.WebhookDelivery:
        return self._transport.post(models.WebhookDelivery, self._at(id, "/resend"), webhook_endpoint_id=webhook_endpoint_id)


class WebhookEndpoints(Collection[models.WebhookEndpoint]):
    """These writes ignore idempotency keys, so they aren't retried: a second rotation would revoke the secret in use."""

    def create(self, *, url: str, **fields: Any) -> models.WebhookEndpoint:
        return parse(self._model, self._transport.request("POST", self._path, body={"url": url, **fields}, retry=False))

    def rotate_secret(self, id: str, **fields: Any) -> models.WebhookEndpoint:
        return parse(self._model, self._transport.request("POST", self._at(id, "/rotate-secret"), body=fields, retry=False))

    def delete(self, id: str) -> models.WebhookEndpoint:
        return parse(self._model, self._transport.request("DELETE", self._at(id), retry=False))

    def deliveries(self, id: str, **filters: Any) -> Iterator[models.WebhookDelivery]:
        return self._transport.items(models.WebhookDelivery, self._at(id, "/deliveries"), **filters)


class Labels:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def set(self, *, labeled: str, label: str, idempotency_key: str | None = None) -> models.LabelChanged:
        """Names an object, such as `wallet-{id}`."""
        return self._transport.post(models.LabelChanged, "/labels", idempotency_key, labeled=labeled, label=label)


class Mirror:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def status(self) -> models.MirrorReport:
        """Returns whether the mirror is `current`, `stale` or `halted`."""
        return self._transport.get(models.MirrorReport, "/mirror")


class Strongroom:
    """A client for the mirror at `url`. Threads can share it.

    It raises `NotAMirror` if `url` is the custody server's, unless `require_mirror` is false. Pass `http` for your own
    timeouts, proxy or certificates. A call is retried for two minutes, unless it reaches `max_retries` first.
    """

    def __init__(
        self, url: str, *, token: str, require_mirror: bool = True, max_retries: int | None = None, http: httpx.Client | None = None
    ) -> None:
        self._transport = transport = Transport(url, token, http or httpx.Client(timeout=TIMEOUT_S), max_retries, require_mirror)
        self.accounts = Accounts(transport, "/accounts", models.Account)
        self.addresses = Collection(transport, "/addresses", models.Address)
        self.approvals = Approvals(transport, "/approvals", models.Approval)
        self.assets = Listing(transport, "/assets", models.AdmittedAsset)
        self.book_transfers = BookTransfers(transport, "/book-transfers", models.BookTransfer)
        self.clients = Clients(transport, "/clients", models.ClientRecord)
        self.deposits = Deposits(transport, "/deposits", models.Deposit)
        self.events = Events(transport, "/events", Event)
        self.labels = Labels(transport)
        self.mirror = Mirror(transport)
        self.postings = Postings(transport, "/postings", models.Posting)
        self.transactions = Transactions(transport, "/transactions", models.Transaction)
        self.wallets = Wallets(transport, "/wallets", models.Wallet)
        self.webhook_endpoints = WebhookEndpoints(transport, "/webhook-endpoints", models.WebhookEndpoint)

    def close(self) -> None:
        """Closes the connections."""
        self._transport.http.close()

    def __enter__(self) -> "Strongroom":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
