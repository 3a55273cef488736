"""Finds an order in the log, and applies the refund rule of docs/integrate/verify.md."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Literal

from .errors import ApiError, Blocked, ExternalIdConflict, OutcomeUnknown, StrongroomError
from .models import BookTransfer, Event, Transaction
from .orders import Order, OrderMatch, compare_order
from .transport import Page, Pager, Steps, Transport

#: The final states in which an order hasn't been paid.
UNPAID_STATES = frozenset({"blocked", "rejected", "canceled", "expired", "failed", "stopped", "canceled_on_chain"})
#: How many days after its date an order can still enter the log.
MAX_ORDER_AGE_DAYS = 5


@dataclass(frozen=True)
class Outcome:
    """What to do with the funds that you have locked for an order. `paid` and `refund` are final."""

    #: `paid`: no reorg can undo the payment. `refund`: the order can never be paid. `pending`: keep the funds locked, and call again.
    state: Literal["paid", "refund", "pending"]
    #: The withdrawal's own transaction, if the log has it. It shows the fees that a failure on chain has cost.
    transaction: Transaction | None = None
    #: The order's own book transfer, if the log has it.
    book_transfer: BookTransfer | None = None
    #: Why the log doesn't have the order, or why this call has got it blocked.
    error: StrongroomError | None = None


def find[Logged: Transaction | BookTransfer](transport: Transport, model: type[Logged], order: Order) -> Steps[Logged | None]:
    """Returns the order's own object. Raises `ExternalIdConflict` if the log has a different payment in its place."""
    found = yield from _occupant(transport, model, order)
    if found and compare_order(order, found) is OrderMatch.CONFLICT:
        raise _conflict(found)
    return found


def resolve(transport: Transport, order: Order) -> Steps[Outcome]:
    """Returns the order's outcome, and first sends the order if the log doesn't have it."""
    if not order.get("external_id") or not order.get("order_date"):
        raise ValueError("only `external_id` and `order_date` together identify an order: build it with withdrawal() or book_transfer()")
    model: type[Transaction | BookTransfer] = BookTransfer if "from" in order else Transaction
    if found := (yield from _occupant(transport, model, order)):
        return _outcome(order, found)
    # This precedes the second lookup, which then covers every entry from before the expiry.
    has_expired = yield from _has_expired(transport, order)
    try:
        return _outcome(order, (yield from transport.order(model, _path(model), order, retry=False)))
    except StrongroomError as failure:
        error = failure
    if has_expired or isinstance(error, (Blocked, ExternalIdConflict)):
        if found := (yield from _occupant(transport, model, order)):
            return _outcome(order, found, error)
    is_unpayable = isinstance(error, Blocked) or _is_unparsable(error) or (has_expired and (yield from _shows_absence(transport, error)))
    return Outcome("refund" if is_unpayable else "pending", error=error)


def _path(model: type) -> str:
    return "/book-transfers" if model is BookTransfer else "/transactions"


def _occupant[Logged: Transaction | BookTransfer](transport: Transport, model: type[Logged], order: Order) -> Steps[Logged | None]:
    """Returns the object with the order's external ID, date and payer. The log never has more than one."""
    pager = Pager(model, _path(model), {"external_id": order["external_id"]})
    while pager.has_more:
        for found in (yield from pager.next_page(transport)):
            if compare_order(order, found) is not OrderMatch.UNRELATED:
                return found
    return None


def _conflict(found: Transaction | BookTransfer) -> ExternalIdConflict:
    detail = f"{found.id} has the order's external ID, but makes a different payment. Keep the funds locked, and investigate"
    return ExternalIdConflict(422, {"code": "external_id_conflict", "detail": detail, f"{found.object}_id": found.id})


def _outcome(order: Order, found: Transaction | BookTransfer, error: StrongroomError | None = None) -> Outcome:
    is_unpaid = found.state in UNPAID_STATES
    if compare_order(order, found) is not OrderMatch.SAME:
        # The other payment has used up the order's ID, so the order is unpayable, but the account may pay for that one.
        if is_unpaid:
            return Outcome("refund", error=_conflict(found))
        raise _conflict(found)
    is_paid = found.state == "completed" if isinstance(found, BookTransfer) else found.state == "confirmed" and found.finalized_at is not None
    state: Literal["paid", "refund", "pending"] = "refund" if is_unpaid else "paid" if is_paid else "pending"
    return Outcome(state, book_transfer=found, error=error) if isinstance(found, BookTransfer) else Outcome(state, found, error=error)


def _is_unparsable(error: StrongroomError) -> bool:
    """Returns whether the mirror can't parse the order, and so can never have signed it."""
    if not isinstance(error, ApiError) or error.unverified:
        return False
    # Without a field, the request may only have been damaged in transit. A `_decimal` amount parses while the policy admits its token.
    field = error.params.get("field", "")
    return error.code == "address_invalid" or (error.code == "malformed" and bool(field) and not field.endswith("_decimal"))


def _has_expired(transport: Transport, order: Order) -> Steps[bool]:
    """Returns whether the order is too old to enter the log. Only the log's time counts, which the server can hold back, but not reverse."""

    def is_too_old(now: datetime) -> bool:
        return bool(order["order_date"] < f"{now.astimezone(UTC) - timedelta(MAX_ORDER_AGE_DAYS):%Y-%m-%d}")

    if not is_too_old(datetime.now(UTC)):
        return False
    latest = yield from Pager(Event, "/events", {"order": "desc", "limit": 1}).next_page(transport)
    return any(is_too_old(event.created_at) for event in latest)


def _shows_absence(transport: Transport, error: StrongroomError) -> Steps[bool]:
    """Returns whether the mirror responds with this error only if its copy of the log lacks the order."""
    response = error.__cause__ if isinstance(error, OutcomeUnknown) else error
    if not isinstance(response, ApiError) or response.unverified:
        return False
    if response.code != "not_found":
        return response.code in ("outcome_unknown", "malformed", "too_large") or (response.status == 422 and response.code is not None)
    # A token that is limited to other clients can't see a paid order either. Only such a token is denied this list.
    try:
        yield from transport.get(Page, "/webhook-endpoints")
    except ApiError:
        return False
    return True
