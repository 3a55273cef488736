"""Builds orders, and compares them with the log."""

from collections import Counter
from collections.abc import Mapping
from datetime import UTC, date, datetime
from enum import Enum
from typing import Any, Literal, NoReturn

from .models import BookTransfer, Leg, Transaction, TransactionCall

#: The JSON of a withdrawal or a book transfer. Store it, send it, and return it from the order callback, all unchanged.
Order = dict[str, Any]


def base_units(amount: int) -> str:
    """Formats an amount for the API. Rejects floats, which have lost precision, and booleans."""
    if type(amount) is not int or not 0 <= amount < 2**128:
        raise ValueError(f"an amount must be an int of base units from 0 to 2**128 - 1, not {amount!r}")
    return str(amount)


def _day(order_date: date | None) -> str:
    return f"{order_date or datetime.now(UTC):%Y-%m-%d}"


def withdrawal(
    *,
    external_id: str,
    wallet_id: str,
    asset: str,
    amount: int,
    destination: str,
    client_id: str | None = None,
    account_id: str | None = None,
    service_fee: int | None = None,
    max_fee: int | None = None,
    fee_account_id: str | None = None,
    subtract_fee: bool | None = None,
    priority: Literal["low", "medium", "high"] | None = None,
    auto_sign: bool | None = None,
    expires_in_s: int | None = None,
    call: Mapping[str, Any] | None = None,
    order_date: date | None = None,
) -> Order:
    """Builds a withdrawal for `client_id` or `account_id`, in base units and dated today in UTC.

    Build each order once: with another date, it is another order. The server chooses an omitted `max_fee` or `fee_account_id`.
    `service_fee` is your own fee, in `asset`. With one, the gas station pays the network fee.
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
        "service_fee": None if service_fee is None else base_units(service_fee),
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


class OrderMatch(Enum):
    """How a transaction or book transfer in the log relates to an order."""

    #: It is the order's own, and pays exactly what was ordered.
    SAME = "same"
    #: It has another external ID, date or payer, so its outcome isn't the order's.
    UNRELATED = "unrelated"
    #: It has the order's external ID, date and payer, but makes a different payment. Neither settle nor refund the order.
    CONFLICT = "conflict"

    def __bool__(self) -> NoReturn:
        raise TypeError("an OrderMatch has no truth value: compare it with OrderMatch.SAME")


def compare_order(order: Order, found: Transaction | BookTransfer) -> OrderMatch:
    """Compares an order from `withdrawal()` or `book_transfer()` with an object from a mirror.

    The external ID alone shows nothing: a compromised server can log any payment under it.
    """
    is_same_kind = ("from" in order) == isinstance(found, BookTransfer)
    if not is_same_kind or not order.get("order_date") or (found.external_id, found.order_date) != (order["external_id"], order["order_date"]):
        return OrderMatch.UNRELATED
    if isinstance(found, BookTransfer):
        is_same = _has_same_legs(order["from"], found.from_) and _has_same_legs(order["to"], found.to)
    else:
        payer = "account_id" if order.get("account_id") else "client_id"
        if not order.get(payer) or order[payer] != getattr(found, payer):
            return OrderMatch.UNRELATED
        is_same = _has_same_terms(order, found)
    return OrderMatch.SAME if is_same else OrderMatch.CONFLICT


def _has_same_legs(ordered: list[dict[str, Any]], logged: list[Leg]) -> bool:
    legs = Counter((leg["account_id"], leg.get("amount"), leg.get("amount_decimal")) for leg in ordered)
    return legs == Counter((leg.account_id, str(leg.amount), None) for leg in logged)


def _has_same_terms(order: Order, found: Transaction) -> bool:
    # The log has neither the invoice nor the call of an order that was blocked on arrival.
    is_blocked = found.state == "blocked" and found.approval_id is None
    invoice = order["destination"].strip().lower().removeprefix("lightning:")
    if found.network.startswith("lightning") and invoice.startswith("ln"):
        is_payee = is_blocked or invoice == found.invoice
    else:
        is_payee = found.invoice is None and _is_same_address(order["destination"], found)
    amount, subtract_fee = found.amount, order.get("subtract_fee", False)
    if subtract_fee and found.service_fee is not None:  # The log has the amount that is left after the service fee.
        amount, subtract_fee = amount + found.service_fee, False
    return bool(
        is_payee
        and (order["wallet_id"], order["asset"], order.get("amount")) == (found.wallet_id, found.asset, str(amount))
        and order.get("service_fee") == (None if found.service_fee is None else str(found.service_fee))
        and (order.get("amount_decimal"), order.get("service_fee_decimal"), order.get("max_fee_decimal")) == (None, None, None)
        and (subtract_fee, order.get("priority", "medium")) == (found.subtract_fee, found.requested_priority)
        and (is_blocked or _is_same_call(order.get("call"), found.call))
        and order.get("max_fee") in (None, str(found.requested_max_fee))
        and order.get("fee_account_id") in (None, found.fee_account_id)
    )


def _is_same_address(ordered: str, found: Transaction) -> bool:
    """The log has the canonical form: hexadecimal is checksummed and padded, Bech32 is lowercase, and CashAddr has its prefix."""
    logged = found.destination
    if ordered.startswith("0x") and logged.startswith("0x"):
        return ordered[2:].lower().lstrip("0") == logged[2:].lower().lstrip("0")
    # A Solana address has no checksum, so its lowercase form can be another valid address.
    return ordered == logged or (not found.network.startswith("solana") and ordered.lower() in (logged, logged.rpartition(":")[2]))


def _is_same_call(ordered: Mapping[str, Any] | None, logged: TransactionCall | None) -> bool:
    if logged is None:
        return ordered is None
    if ordered is None:
        return logged.function == "receive()"  # It sends the same bytes as a plain transfer.

    def without_checksums(values: Mapping[str, str]) -> dict[str, str]:
        return {name: value.lower() if value.startswith("0x") else value for name, value in values.items()}

    is_named = ordered["function"] in (logged.function, logged.function.partition("(")[0])
    return is_named and without_checksums(ordered.get("values", {})) == without_checksums(logged.values)
