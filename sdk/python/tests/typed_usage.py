"""Calls that `scripts/sdk check` has mypy check. Each `type: ignore` marks a mistake, and is an error itself unless mypy finds that."""

from datetime import date
from typing import assert_type

from strongroom import AsyncStrongroom, Order, Strongroom, models


def sync_calls(sr: Strongroom, order: Order) -> None:
    assert_type(next(sr.deposits.list(state="credited", since=date.today(), cursor=None)), models.Deposit)
    assert_type(sr.resolve(order).transaction, models.Transaction | None)
    sr.accounts.statement("id", from_="2027-01-04")
    sr.transactions.speed_up("id", max_fee=1_000, idempotency_key="key")
    sr.transactions.propose_recovery_action("id", action={"cancel_on_chain": {}})
    sr.clients.add_payee("id", network="bitcoin", address="bc1", person={"names": ["Ada Byron"]})

    sr.deposits.list(client="id")  # type: ignore[call-arg]
    sr.deposits.list(state="paid")  # type: ignore[arg-type]
    sr.clients.create(label="Ada")  # type: ignore[call-arg]
    sr.clients.set_identity("id", names="Ada Byron")  # type: ignore[arg-type]
    sr.clients.add_payee("id", network="bitcoin", address="bc1", person={"country": "GB"})  # type: ignore[arg-type]
    sr.transactions.speed_up("id", max_fee=0.5)  # type: ignore[arg-type]
    if sr.resolve(order).state == "refunded":  # type: ignore[comparison-overlap]
        pass


async def async_calls(sr: AsyncStrongroom, order: Order) -> None:
    assert_type(await sr.transactions.find(order), models.Transaction | None)
    async for deposit in sr.deposits.list(client_id="id"):
        assert_type(deposit, models.Deposit)

    await sr.wallets.create_address("id", client="id")  # type: ignore[call-arg]
