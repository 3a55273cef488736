"""The sync and the async client, which add a few methods to the generated ones in `resources`.

Keyword arguments are the fields and filters in docs/reference/rest.md. Append an underscore to a name that Python reserves,
as in `from_`. Amounts are ints in base units. Pass `idempotency_key` to repeat a write safely after your own process restarts.
"""

from collections.abc import AsyncIterator, Iterator
from typing import Self, Unpack

import httpx

from . import models, outcomes, params, resources
from .events import Event
from .orders import Order
from .transport import AsyncTransport, Pager, SyncTransport

#: Longer than the server's own limit of 30 seconds, so that its error arrives first.
TIMEOUT_S = 40


class Transactions(resources.Transactions):
    """Withdrawals and contract calls."""

    def find(self, order: Order) -> models.Transaction | None:
        """Returns the order's own transaction. `None` doesn't justify a refund, because the server can still submit the order.

        Raises `ExternalIdConflict` if the log has a different payment in its place.
        """
        return self._transport.run(outcomes.find(self._transport, models.Transaction, order))


class BookTransfers(resources.BookTransfers):
    """Transfers between accounts, which need no on-chain transaction."""

    def find(self, order: Order) -> models.BookTransfer | None:
        """Returns the order's own book transfer, like `Transactions.find`."""
        return self._transport.run(outcomes.find(self._transport, models.BookTransfer, order))


class Events(resources.Events):
    """The changes of objects, in the order of the log."""

    def follow(self, **fields: Unpack[params.GetEventsParams]) -> Iterator[Event]:
        """Yields each event after `cursor`, and then waits for new ones. After an exception, resume from the last `event.cursor`."""
        return self._transport.iterate(Pager(Event, "/events", fields, follow=True))


class Strongroom(resources.Resources):
    """A client for the mirror at `url`. Threads can share it. Lists fetch their pages on demand, and `limit` is the size of a page.

    It raises `NotAMirror` if `url` is the custody server's, unless `require_mirror` is false. Pass `http` for your own
    timeouts, proxy or certificates. A call is retried for two minutes, unless it reaches `max_retries` first.
    """

    book_transfers: BookTransfers
    events: Events
    transactions: Transactions

    def __init__(
        self, url: str, *, token: str, require_mirror: bool = True, max_retries: int | None = None, http: httpx.Client | None = None
    ) -> None:
        transport = SyncTransport(url, token, http or httpx.Client(timeout=TIMEOUT_S), max_retries, require_mirror)
        super().__init__(transport)
        self.book_transfers, self.events, self.transactions = BookTransfers(transport), Events(transport), Transactions(transport)

    def resolve(self, order: Order) -> outcomes.Outcome:
        """Returns whether a stored order is `paid`, due for a `refund`, or `pending`. **It sends an order that the log doesn't have.**

        Call it again until the order is no longer pending. It raises if the log can't be read, and raises `ExternalIdConflict`
        while a different payment in the order's place is open or paid. Keep the funds locked after any exception.
        """
        return self._transport.run(outcomes.resolve(self._transport, order))

    def close(self) -> None:
        """Closes the connections."""
        self._transport.http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncTransactions(resources.AsyncTransactions):
    """Withdrawals and contract calls."""

    async def find(self, order: Order) -> models.Transaction | None:
        """Returns the order's own transaction, like `Transactions.find`."""
        return await self._transport.run(outcomes.find(self._transport, models.Transaction, order))


class AsyncBookTransfers(resources.AsyncBookTransfers):
    """Transfers between accounts, which need no on-chain transaction."""

    async def find(self, order: Order) -> models.BookTransfer | None:
        """Returns the order's own book transfer, like `Transactions.find`."""
        return await self._transport.run(outcomes.find(self._transport, models.BookTransfer, order))


class AsyncEvents(resources.AsyncEvents):
    """The changes of objects, in the order of the log."""

    def follow(self, **fields: Unpack[params.GetEventsParams]) -> AsyncIterator[Event]:
        """Yields each event after `cursor`, and then waits for new ones, like `Events.follow`."""
        return self._transport.iterate(Pager(Event, "/events", fields, follow=True))


class AsyncStrongroom(resources.AsyncResources):
    """`Strongroom` for asyncio: await its methods, and iterate over lists with `async for`. A canceled write can still take effect."""

    book_transfers: AsyncBookTransfers
    events: AsyncEvents
    transactions: AsyncTransactions

    def __init__(
        self, url: str, *, token: str, require_mirror: bool = True, max_retries: int | None = None, http: httpx.AsyncClient | None = None
    ) -> None:
        transport = AsyncTransport(url, token, http or httpx.AsyncClient(timeout=TIMEOUT_S), max_retries, require_mirror)
        super().__init__(transport)
        self.book_transfers, self.events, self.transactions = AsyncBookTransfers(transport), AsyncEvents(transport), AsyncTransactions(transport)

    async def resolve(self, order: Order) -> outcomes.Outcome:
        """Returns a stored order's outcome, like `Strongroom.resolve`. **It sends an order that the log doesn't have.**"""
        return await self._transport.run(outcomes.resolve(self._transport, order))

    async def close(self) -> None:
        """Closes the connections."""
        await self._transport.http.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
