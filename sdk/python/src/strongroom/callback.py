"""The order callback, from which auto-approvers fetch the orders that they compare with the log."""

import asyncio
import hmac
import inspect
import json
from collections.abc import Awaitable, Callable, Iterable
from http import HTTPStatus
from typing import Any
from urllib.parse import unquote

from .orders import Order

FindOrder = Callable[[str], Order | None | Awaitable[Order | None]]

HEADERS = [("content-type", "application/json"), ("cache-control", "no-store")]


class OrderCallback:
    """Serves `GET {external_id}` below its mount point. It is an ASGI application, and `wsgi` is a WSGI one."""

    def __init__(self, find_order: FindOrder, token: str) -> None:
        if not token:
            raise ValueError("the order callback needs a token, because orders reveal clients' amounts and addresses")
        self._find_order = find_order
        self._authorization = f"Bearer {token}".encode()

    def respond(self, external_id: str, authorization: str | None) -> tuple[int, bytes]:
        """Returns the status and the JSON body for a decoded external ID and an `Authorization` header.

        With an async `find_order`, call it outside the event loop.
        """
        if not self._is_authorized(authorization):
            return 401, b"{}"
        order = self._find_order(external_id)
        return _response(external_id, asyncio.run(_resolved(order)) if inspect.isawaitable(order) else order)

    def wsgi(self, environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
        """The WSGI application."""
        # WSGI servers have already percent-decoded the path, as Latin-1.
        external_id = environ.get("PATH_INFO", "").encode("latin-1").decode(errors="replace").removeprefix("/")
        is_get = environ["REQUEST_METHOD"] == "GET"
        status, body = self.respond(external_id, environ.get("HTTP_AUTHORIZATION")) if is_get else (405, b"{}")
        start_response(f"{status} {HTTPStatus(status).phrase}", list(HEADERS))
        return [body]

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http":
            return
        if scope["method"] != "GET":
            status, body = 405, b"{}"
        elif not self._is_authorized(dict(scope["headers"]).get(b"authorization", b"").decode("latin-1")):
            status, body = 401, b"{}"
        else:
            # A synchronous `find_order` would block the event loop.
            order = await asyncio.to_thread(self._find_order, external_id := _external_id(scope))
            status, body = _response(external_id, await _resolved(order))
        await send({"type": "http.response.start", "status": status, "headers": [(k.encode(), v.encode()) for k, v in HEADERS]})
        await send({"type": "http.response.body", "body": body})

    def _is_authorized(self, authorization: str | None) -> bool:
        return hmac.compare_digest((authorization or "").encode(errors="replace"), self._authorization)


def order_callback(find_order: FindOrder, *, token: str) -> OrderCallback:
    """Builds the order callback for auto-approvers that send `token`.

    `find_order` gets an untrusted external ID. It returns the order from your own records, or `None` if there is none or you
    have settled or refunded it. It can be async.
    """
    return OrderCallback(find_order, token)


def _external_id(scope: Any) -> str:
    # Only the raw path tells a separator from an encoded slash in the ID.
    if raw_path := scope.get("raw_path"):
        return unquote(raw_path.partition(b"?")[0].rpartition(b"/")[2])
    return str(scope["path"].removeprefix(scope.get("root_path", "")).removeprefix("/"))


async def _resolved(order: Order | None | Awaitable[Order | None]) -> Order | None:
    return await order if inspect.isawaitable(order) else order


def _response(external_id: str, order: Order | None) -> tuple[int, bytes]:
    # A database that ignores case or trailing spaces could return another order.
    return (200, json.dumps(order).encode()) if order and order["external_id"] == external_id else (404, b"{}")
