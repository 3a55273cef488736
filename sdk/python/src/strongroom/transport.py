"""Sends requests: authentication, retries, idempotency keys and paging.

All logic is written once, as generators that do no I/O (`Steps`). `SyncTransport` and `AsyncTransport` only run them.
"""

import asyncio
import math
import random
import re
import time
import uuid
from collections.abc import AsyncIterator, Generator, Iterator, Mapping
from dataclasses import dataclass
from datetime import date
from typing import Any
from urllib.parse import quote

import httpx
from pydantic import BaseModel

from .errors import ApiError, Blocked, MirrorHalted, NotAMirror, OutcomeUnknown, StrongroomError, TransportError, error_from
from .orders import base_units
from .params import AMOUNT_FIELDS

#: A call in progress. It yields a request, and receives its `httpx.Response` or `httpx.RequestError`, or it yields a pause in seconds.
type Steps[Result] = Generator[httpx.Request | float, Any, Result]

RETRIED_STATUSES = (409, 429, 502, 503, 504)
FIRST_PAUSE_S = 0.25
#: The longest backoff. It is short, because a caller waits up to this long after an outage has ended.
MAX_BACKOFF_S = 2
#: If `Retry-After` demands a longer pause, as a daily quota does, the request fails instead.
MAX_PAUSE_S = 60
#: No attempt starts later than this after the first. It outlasts the failover of a hung server or of a database cluster.
RETRY_FOR_S = 120
#: How long the server holds a request for events open. The timeout must be longer.
LONG_POLL_S = 20
#: These writes ignore idempotency keys, so they aren't retried: a second rotation would revoke the secret in use.
NOT_IDEMPOTENT = ("/webhook-endpoints", "/events")


def segment(id: str) -> str:
    """Encodes an ID so that it can't select another route."""
    if id in ("", ".", ".."):
        raise ValueError(f"{id!r} is not an ID")
    return quote(id, safe="")


def to_wire(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Converts keyword arguments: drops `None`, renames `from_` to `from`, and turns amounts and dates into strings."""
    wire = {name.removesuffix("_"): value for name, value in fields.items() if value is not None}
    for name, value in wire.items():
        if name in AMOUNT_FIELDS and not isinstance(value, str):
            wire[name] = base_units(value)
        elif isinstance(value, date):
            wire[name] = value.isoformat()
    return wire


def parse[Model: BaseModel](model: type[Model], response: httpx.Response) -> Model:
    """Returns the object in a successful response."""
    try:
        return model.model_validate(response.json())
    except ValueError as error:
        raise TransportError(f"the response to {response.url.path} is not a valid {model.__name__}") from error


class Transport:
    """The connection that all of a client's resources share. Paths are relative to `/api/v1`."""

    def __init__(self, url: str, token: str, http: httpx.Client | httpx.AsyncClient, max_retries: int | None, require_mirror: bool) -> None:
        # httpx would quote an invalid header, and so the token, in its error.
        if not re.fullmatch("[!-~]+", token):
            raise ValueError("token must be an API token, without whitespace")
        self._build_request = http.build_request
        self._url = url.rstrip("/")
        self._token = token
        self._max_retries = math.inf if max_retries is None else max_retries
        self._must_check_mirror = require_mirror

    def get[Model: BaseModel](self, model: type[Model], path: str, query: Mapping[str, Any] | None = None) -> Steps[Model]:
        """Reads an object."""
        return parse(model, (yield from self._request("GET", path, query=query)))

    def text(self, path: str, query: Mapping[str, Any] | None = None) -> Steps[str]:
        """Reads a plain text."""
        return (yield from self._request("GET", path, query=query)).text

    def write[Model: BaseModel](self, model: type[Model], method: str, path: str, fields: Mapping[str, Any] | None = None) -> Steps[Model]:
        """Sends `fields` as the body, except for `idempotency_key`."""
        body = dict(fields or {})
        key, retry = body.pop("idempotency_key", None), not path.startswith(NOT_IDEMPOTENT)
        return parse(model, (yield from self._request(method, path, body=body if method == "POST" else None, idempotency_key=key, retry=retry)))

    def order[Model: BaseModel](self, model: type[Model], path: str, order: Mapping[str, Any], *, retry: bool = True) -> Steps[Model]:
        """Sends an order. Raises `OutcomeUnknown` if any attempt may have reached the custody server."""
        response = yield from self._request("POST", path, body=order, is_order=True, retry=retry)
        try:
            return parse(model, response)
        except TransportError as error:
            raise OutcomeUnknown(str(error)) from error

    def _request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Mapping[str, Any] | None = None,
        idempotency_key: str | None = None,
        is_order: bool = False,
        retry: bool = True,
    ) -> Steps[httpx.Response]:
        if self._must_check_mirror and path != "/mirror":
            yield from self._check_mirror()
        headers = {"Authorization": f"Bearer {self._token}"}
        if method == "POST":
            headers["Idempotency-Key"] = idempotency_key or str(uuid.uuid4())
        json = None if body is None else to_wire(body)
        request = self._build_request(method, f"{self._url}/api/v1{path}", params=to_wire(query or {}), json=json, headers=headers)
        retries, is_in_doubt, deadline = 0, False, time.monotonic() + RETRY_FOR_S
        while True:
            outcome, pause = self._classify((yield request), retries)
            if isinstance(outcome, httpx.Response):
                return outcome
            # Even `mirror_stale` can follow the forwarding. A later refusal says nothing about this attempt.
            is_in_doubt |= pause is not None or not (isinstance(outcome, ApiError) and 400 <= outcome.status < 500)
            if not retry or pause is None or pause > MAX_PAUSE_S or retries >= self._max_retries or time.monotonic() + pause > deadline:
                break
            yield pause
            retries += 1
        is_unknown = isinstance(outcome, ApiError) and outcome.code == "outcome_unknown"
        if is_unknown or (is_order and is_in_doubt and not isinstance(outcome, Blocked)):
            raise OutcomeUnknown(f"{method} {path} may have taken effect. The last attempt ended with {outcome}") from outcome
        raise outcome

    def _classify(self, response: httpx.Response | httpx.RequestError, retries: int) -> tuple[httpx.Response | StrongroomError, float | None]:
        """Returns an attempt's outcome, and the pause in seconds if another attempt could succeed."""
        backoff = min(FIRST_PAUSE_S * 2 ** min(retries, 10), MAX_BACKOFF_S) * random.uniform(0.5, 1)
        if isinstance(response, httpx.RequestError):
            failure = TransportError(f"no response from {self._url}: {response!r}")
            failure.__cause__ = response
            return failure, backoff
        if response.is_success:
            return response, None
        error = error_from(response)
        if error.status not in RETRIED_STATUSES or isinstance(error, (Blocked, MirrorHalted)):
            return error, None
        retry_after = response.headers.get("Retry-After", "")
        return error, max(backoff, int(retry_after) if retry_after.isdecimal() else 0)

    def _check_mirror(self) -> Steps[None]:
        try:
            yield from self._request("GET", "/mirror")
        except ApiError as error:
            if error.status != 404:
                raise
            raise NotAMirror(
                f"{self._url} is not a mirror, so its addresses, deposits and refusals are unverified. "
                "Use a mirror's URL, or pass require_mirror=False to trust this server"
            ) from error
        self._must_check_mirror = False


class Page(BaseModel):
    """A page of any list."""

    data: list[dict[str, Any]]
    has_more: bool
    next_cursor: str | None = None


@dataclass
class Pager[Model: BaseModel]:
    """A position in a list. With `follow`, the list never ends, and each request waits for new objects."""

    model: type[Model]
    path: str
    query: Mapping[str, Any] | None = None
    follow: bool = False
    has_more: bool = True

    def next_page(self, transport: Transport) -> Steps[Iterator[Model]]:
        """Fetches the next page. Its objects are parsed one by one, so a malformed one doesn't hide those before it."""
        query = {"wait": LONG_POLL_S if self.follow else None, **(self.query or {})}
        page = yield from transport.get(Page, self.path, query)
        self.query = query | {"cursor": page.next_cursor or query.get("cursor")}
        self.has_more = page.has_more or self.follow
        return map(self.model.model_validate, page.data)


class SyncTransport(Transport):
    """Runs calls with blocking I/O."""

    def __init__(self, url: str, token: str, http: httpx.Client, max_retries: int | None, require_mirror: bool) -> None:
        super().__init__(url, token, http, max_retries, require_mirror)
        self.http = http

    def run[Result](self, steps: Steps[Result]) -> Result:
        """Returns the result of a call."""
        reply = None
        while True:
            try:
                step = steps.send(reply)
            except StopIteration as end:
                result: Result = end.value
                return result
            reply = self._perform(step)

    def iterate[Model: BaseModel](self, pager: Pager[Model]) -> Iterator[Model]:
        """Yields a list's objects, and fetches each page when it is needed."""
        while pager.has_more:
            yield from self.run(pager.next_page(self))

    def _perform(self, step: httpx.Request | float) -> object:
        if not isinstance(step, httpx.Request):
            time.sleep(step)
            return None
        try:
            return self.http.send(step, follow_redirects=False)
        except httpx.RequestError as error:
            return error


class AsyncTransport(Transport):
    """Runs calls in asyncio's event loop."""

    def __init__(self, url: str, token: str, http: httpx.AsyncClient, max_retries: int | None, require_mirror: bool) -> None:
        super().__init__(url, token, http, max_retries, require_mirror)
        self.http = http

    async def run[Result](self, steps: Steps[Result]) -> Result:
        """Returns the result of a call."""
        reply = None
        while True:
            try:
                step = steps.send(reply)
            except StopIteration as end:
                result: Result = end.value
                return result
            reply = await self._perform(step)

    async def iterate[Model: BaseModel](self, pager: Pager[Model]) -> AsyncIterator[Model]:
        """Yields a list's objects, and fetches each page when it is needed."""
        while pager.has_more:
            for item in await self.run(pager.next_page(self)):
                yield item

    async def _perform(self, step: httpx.Request | float) -> object:
        if not isinstance(step, httpx.Request):
            await asyncio.sleep(step)
            return None
        try:
            return await self.http.send(step, follow_redirects=False)
        except httpx.RequestError as error:
            return error
