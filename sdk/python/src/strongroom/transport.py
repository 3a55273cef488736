"""Sends requests: authentication, retries, idempotency keys and paging."""

import math
import random
import re
import time
import uuid
from collections.abc import Iterator, Mapping
from datetime import date
from typing import Any, TypeVar
from urllib.parse import quote

import httpx
from pydantic import BaseModel

from .errors import ApiError, Blocked, MirrorHalted, NotAMirror, OutcomeUnknown, StrongroomError, TransportError, error_from
from .orders import base_units

Model = TypeVar("Model", bound=BaseModel)

RETRIED_STATUSES = (409, 429, 502, 503, 504)
FIRST_PAUSE_S = 0.25
#: The longest backoff. It is short, because a caller waits up to this long after an outage has ended.
MAX_BACKOFF_S = 2
#: If `Retry-After` demands a longer pause, as a daily quota does, the request fails instead.
MAX_PAUSE_S = 60
#: No attempt starts later than this after the first. It outlasts the failover of a hung server or of a database cluster.
RETRY_FOR_S = 120


def segment(id: str) -> str:
    """Encodes an ID so that it can't select another route."""
    if id in ("", ".", ".."):
        raise ValueError(f"{id!r} is not an ID")
    return quote(id, safe="")


def to_wire(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Converts keyword arguments: drops `None`, renames `from_` to `from`, and turns amounts and dates into strings."""
    wire = {name.removesuffix("_"): value for name, value in fields.items() if value is not None}
    for name, value in wire.items():
        if name in ("amount", "max_fee") and not isinstance(value, str):
            wire[name] = base_units(value)
        elif isinstance(value, date):
            wire[name] = value.isoformat()
    return wire


def parse(model: type[Model], response: httpx.Response) -> Model:
    try:
        return model.model_validate(response.json())
    except ValueError as error:
        raise TransportError(f"the response to {response.url.path} is not a valid {model.__name__}") from error


class Transport:
    """The connection that all of a client's resources share."""

    def __init__(self, url: str, token: str, http: httpx.Client, max_retries: int | None, require_mirror: bool) -> None:
        # httpx would quote an invalid header, and so the token, in its error.
        if not re.fullmatch("[!-~]+", token):
            raise ValueError("token must be an API token, without whitespace")
        self.http = http
        self._url = url.rstrip("/")
        self._token = token
        self._max_retries = math.inf if max_retries is None else max_retries
        self._must_check_mirror = require_mirror

    def get(self, model: type[Model], path: str, **query: Any) -> Model:
        return parse(model, self.request("GET", path, query=query))

    def post(self, model: type[Model], path: str, idempotency_key: str | None = None, **body: Any) -> Model:
        return parse(model, self.request("POST", path, body=body, idempotency_key=idempotency_key))

    def order(self, model: type[Model], path: str, order: Mapping[str, Any]) -> Model:
        response = self.request("POST", path, body=order, is_order=True)
        try:
            return parse(model, response)
        except TransportError as error:
            raise OutcomeUnknown(str(error)) from error

    def items(self, model: type[Model], path: str, **query: Any) -> Iterator[Model]:
        """Yields a list's objects, and fetches each page when it is needed."""
        while True:
            page = self.get(Page, path, **query)
            yield from map(model.model_validate, page.data)
            if not page.has_more:
                return
            query["cursor"] = page.next_cursor

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Mapping[str, Any] | None = None,
        idempotency_key: str | None = None,
        is_order: bool = False,
        retry: bool = True,
    ) -> httpx.Response:
        """Returns the successful response to a request for a path under `/api/v1`."""
        if self._must_check_mirror and path != "/mirror":
            self._check_mirror()
        headers = {"Authorization": f"Bearer {self._token}"}
        if method == "POST":
            headers["Idempotency-Key"] = idempotency_key or str(uuid.uuid4())
        json = None if body is None else to_wire(body)
        request = self.http.build_request(method, f"{self._url}/api/v1{path}", params=to_wire(query or {}), json=json, headers=headers)
        retries, is_in_doubt, deadline = 0, False, time.monotonic() + RETRY_FOR_S
        while True:
            outcome, pause = self._attempt(request, retries)
            if isinstance(outcome, httpx.Response):
                return outcome
            # Even `mirror_stale` can follow the forwarding. A later refusal says nothing about this attempt.
            is_in_doubt |= pause is not None or not (isinstance(outcome, ApiError) and 400 <= outcome.status < 500)
            if not retry or pause is None or pause > MAX_PAUSE_S or retries >= self._max_retries or time.monotonic() + pause > deadline:
                break
            time.sleep(pause)
            retries += 1
        is_unknown = isinstance(outcome, ApiError) and outcome.code == "outcome_unknown"
        if is_unknown or (is_order and is_in_doubt and not isinstance(outcome, Blocked)):
            raise OutcomeUnknown(f"{method} {path} may have taken effect. The last attempt ended with {outcome}") from outcome
        raise outcome

    def _attempt(self, request: httpx.Request, retries: int) -> tuple[httpx.Response | StrongroomError, float | None]:
        """Returns the outcome, and the pause in seconds if another attempt could succeed."""
        backoff = min(FIRST_PAUSE_S * 2 ** min(retries, 10), MAX_BACKOFF_S) * random.uniform(0.5, 1)
        try:
            response = self.http.send(request, follow_redirects=False)
        except httpx.RequestError as cause:
            failure = TransportError(f"no response from {self._url}: {cause!r}")
            failure.__cause__ = cause
            return failure, backoff
        if response.is_success:
            return response, None
        error = error_from(response)
        if error.status not in RETRIED_STATUSES or isinstance(error, (Blocked, MirrorHalted)):
            return error, None
        retry_after = response.headers.get("Retry-After", "")
        return error, max(backoff, int(retry_after) if retry_after.isdecimal() else 0)

    def _check_mirror(self) -> None:
        try:
            self.request("GET", "/mirror")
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
