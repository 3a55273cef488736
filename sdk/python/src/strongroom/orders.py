"""Builds orders, and applies the refund rule to them."""

from collections.abc import Mapping
from datetime import date, datetime, timezone
from typing import Any

from .models import BookTransfer, Transaction

#: The JSON of a withdrawal or a book transfer. Store it, send it, and return it from the order callback, all unchanged.
Order = dict[str, Any]

#: The final states in which an order hasn't been paid.
UNPAID_STATES = frozenset({"blocked", "rejected", "canceled", "expired", "failed", "stopped", "canceled_on_chain"})


def base_units(amount: int) -> str:
    """Formats an amount for the API. Rejects floats, which have lost precision, and booleans."""
    if type(amount) is not int or not 0 <= amount < 2**128:
        raise ValueError(f"an amount must be an int of base units from 0 to 2**128 - 1, not {amount!r}")
    return str(amount)


def _day(order_date: date | None) -> str:
    return f"{order_date or datetime.now(timezone.utc):%Y-%m-%d}"


def withdrawal(
    *,
    external_id: str,
    wallet_id: str,
    asset: str,
    amount: int,
    destination: str,
    client_id: str | None = None,
    account_id: str | None = None,
    max_fee: int | None = None,
    fee_account_id: str | None = None,
    subtract_fee: bool | None = None,
    priority: str | None = None,
    auto_sign: bool | None = None,
    expires_in_s: int | None = None,
    call: Mapping[str, Any] | None = None,
    order_date: date | None = None,
) -> Order:
    """Builds a withdrawal for `client_id` or `account_id`, in base units and dated today in UTC.

    Build each order once: with another date, it is another order. The server chooses an omitted `max_fee` or `fee_account_id`.
    """
    if (client_id is None) == (account_id is None):
        raise ValueError("pass either client_id or account_id")
    order = {
        "external_id": external_id,
        "order_date": _day(order_date),
        "client_id": client_id,
        "account_id": account_id,
        "wallet_id": wallet_id,
        "asset": asset,
        "amount": base_units(amount),
        "destination": destination,
        "max_fee": None if max_fee is None else base_units(max_fee),
        "fee_account_id": fee_account_id,
        "subtract_fee": subtract_fee,
        "priority": priority,
        "auto_sign": auto_sign,
        "expires_in_s": expires_in_s,
        "call": call,
    }
    return {name: value for name, value in order.items() if value is not None}


def book_transfer(
    *, external_id: str, from_: Mapping[str, int], to: Mapping[str, int], expires_in_s: int | None = None, order_date: date | None = None
) -> Order:
    """Builds a book transfer, dated today in UTC. `from_` and `to` map account IDs to base units."""
    order: Order = {"external_id": external_id, "order_date": _day(order_date)}
    for side, legs in (("from", from_), ("to", to)):
        order[side] = [{"account_id": account, "amount": base_units(amount)} for account, amount in legs.items()]
    return order if expires_in_s is None else order | {"expires_in_s": expires_in_s}


def matches_order(order: Order, found: Transaction | BookTransfer) -> bool:
    """Returns whether `found` is the log's record of this order.

    The external ID alone doesn't show that: a compromised server can log a decoy with another date or account.
    """
    if not order.get("order_date") or (found.external_id, found.order_date) != (order["external_id"], order["order_date"]):
        return False
    if isinstance(found, BookTransfer):
        return "from" in order
    if order.get("account_id"):
        return bool(found.account_id == order["account_id"].lower())
    return bool(order.get("client_id")) and (found.client_id, found.asset) == (order["client_id"].lower(), order["asset"])


def is_refundable(order: Order, found: Transaction | BookTransfer | None) -> bool:
    """The refund rule: returns whether `found` shows that this order can never be paid.

    The network may still have charged a fee, which is a posting with the purpose `network_fee`.
    """
    return found is not None and matches_order(order, found) and found.state in UNPAID_STATES
