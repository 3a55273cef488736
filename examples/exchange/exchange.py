#!/usr/bin/env python3
"""A day of an exchange on Strongroom: exchange.py .strongroom/exchange.json, while `make quick-start` runs.

Clients sign up, deposit, trade, and withdraw to new addresses. No human approves anything. docs/integrate/exchange.md
explains each part. It needs Python 3.9 and the program `openssl`."""
import collections, decimal, http.server, json, sys, threading, time, uuid
from pathlib import Path

from outside import OutsideWorld
from servers import compliance, config, custody, wait_for

LTC, ETH = "litecoin-regtest/ltc", "ethereum-dev/eth"
LOT = {LTC: 10**8, ETH: 25 * 10**15}  # One litecoin costs 0.025 ether. Amounts are in the smallest unit.
DECIMALS = {LTC: 8, ETH: 18}
NAMES = [f"{last}, {first}" for last in ("Adler", "Berg", "Costa", "Dahl") for first in ("Ada", "Ben", "Cleo", "Dario", "Eva")]
CLIENTS = len(NAMES)
TODAY = time.strftime("%Y-%m-%d", time.gmtime())
RUN = uuid.uuid4().hex[:8]  # An external ID works once, so each run has its own.
Client = collections.namedtuple("Client", "id accounts addresses sells buys")
orders = {}  # By external ID. A real exchange has them in its database.
books = collections.Counter()  # The balance of each account, by the exchange's own calculation.


class OrderDesk(http.server.BaseHTTPRequestHandler):
    """Shows the auto-approvers what the exchange has ordered."""

    def do_GET(self):
        order = orders.get(self.path.removeprefix("/orders/"))
        self.send_response(200 if order else 404)
        self.end_headers()
        self.wfile.write(json.dumps(order).encode())

    def log_message(self, *_):
        pass


def sign_up(number):
    sells, buys = (LTC, ETH) if number % 2 else (ETH, LTC)
    first = custody("/accounts", {"asset": sells})
    second = custody("/accounts", {"asset": buys, "client_id": first["client_id"]})
    if not compliance(f"/clients/{first['client_id']}/person", {"names": [NAMES[number]], "country": "AT"})["admitted"]:
        sys.exit(f"client {first['client_id']} waits for a compliance officer")
    accounts = {sells: first["id"], buys: second["id"]}
    addresses = {}
    for asset, account in accounts.items():
        addresses[asset] = custody(f"/wallets/{config['assets'][asset]['wallet']}/addresses", {"account_id": account})["address"]
    return Client(first["client_id"], accounts, addresses, sells, buys)


def book_trades(clients):
    """Each client sells a lot and buys one, and the exchange keeps 0.2 % of it. One book transfer has the net change of each account."""
    changes = collections.Counter()
    for client in clients:
        fee = LOT[client.buys] * 2 // 1000
        changes[client.accounts[client.sells]] -= LOT[client.sells]
        changes[client.accounts[client.buys]] += LOT[client.buys] - fee
        changes[config["assets"][client.buys]["own_account"]] += fee
    order = {"external_id": f"trades-{RUN}", "order_date": TODAY}
    order["from"] = [{"account_id": account, "amount": str(-change)} for account, change in changes.items() if change < 0]
    order["to"] = [{"account_id": account, "amount": str(change)} for account, change in changes.items() if change > 0]
    orders[order["external_id"]] = order
    book_transfer = custody("/book-transfers", order)["id"]
    wait_for(f"/book-transfers/{book_transfer}", lambda book_transfer: book_transfer["state"] == "completed")
    books.update(changes)


def request_withdrawal(client, external_id, address):
    """Orders half a lot to the client's own address. Returns the transfer's id."""
    asset = client.buys
    compliance(f"/clients/{client.id}/payees", {"network": asset.split("/")[0], "address": address, "own": True})
    orders[external_id] = {
        "external_id": external_id, "order_date": TODAY, "account_id": client.accounts[asset], "wallet_id": config["assets"][asset]["wallet"],
        "asset": asset, "amount": str(LOT[asset] // 2), "destination": address,
    }
    return custody("/transactions", orders[external_id])["id"]


def shown(units, asset):
    return f"{decimal.Decimal(units).scaleb(-DECIMALS[asset]).normalize():f} {asset.split('/')[1].upper()}"


def check_statement(account):
    statement = custody(f"/accounts/{account}/statement?from={TODAY}")
    if int(statement["closing"]) != books[account]:
        sys.exit(f"the exchange's books say {books[account]}, but the statement is {statement}")
    return statement


def check_chain(asset):
    """Compares what the wallet's accounts are owed with what its addresses have. They differ while a move is under way."""
    for _attempt in range(60):
        page, rows = {"has_more": True, "next_cursor": ""}, []
        while page["has_more"]:
            page = custody(f"/addresses?wallet_id={config['assets'][asset]['wallet']}&cursor={page['next_cursor']}")
            rows += page["data"]
        accounts = {row["account_id"] for row in rows if row["account_id"]}
        owed = sum(int(custody(f"/accounts/{account}")["total"]) for account in accounts)
        held = world.balance(asset, [row["address"] for row in rows])
        if owed == held:
            return print(f"agreed    the books and the chain both have {shown(held, asset)}")
        time.sleep(1)
    sys.exit(f"the books have {shown(owed, asset)}, but the chain has {shown(held, asset)}")


def day():
    clients = [sign_up(number) for number in range(CLIENTS)]
    print(f"signed up {CLIENTS} clients")
    for client in clients:
        world.pay(client.sells, client.addresses[client.sells], LOT[client.sells])
    for client in clients:
        account = client.accounts[client.sells]
        books[account] = int(wait_for(f"/accounts/{account}", lambda account: account["total"] != "0")["total"])
    print(f"credited  {CLIENTS} deposits, which an observer has seen")
    book_trades(clients)
    print(f"booked    {CLIENTS // 2} trades and their fees, which two auto-approvers have approved")

    addresses = [world.new_address(client.buys) for client in clients]
    began = time.monotonic()
    transfers = [request_withdrawal(client, f"withdrawal-{RUN}-{number}", addresses[number]) for number, client in enumerate(clients)]
    for transfer in transfers:
        paid = wait_for(f"/transactions/{transfer}", lambda transfer: transfer["state"] == "confirmed")
        books[paid["account_id"]] -= int(paid["amount"]) + min(int(paid["fee"]), int(paid["max_fee"]))
    seconds = time.monotonic() - began
    print(f"paid      {CLIENTS} new addresses in {seconds:.1f} s: {CLIENTS / seconds:.1f} withdrawals per second")

    for client, address in zip(clients, addresses):
        if world.balance(client.buys, [address]) != LOT[client.buys] // 2:
            sys.exit(f"{address} didn't get what was ordered")
    statements = [check_statement(account) for client in clients for account in client.accounts.values()]
    print(f"checked   {len(statements)} statements against the exchange's own books")
    for asset in LOT:
        check_chain(asset)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        config.update(json.loads(Path(sys.argv[1]).read_text()))
        desk = http.server.ThreadingHTTPServer(("127.0.0.1", config["orders_port"]), OrderDesk)
        threading.Thread(target=desk.serve_forever, daemon=True).start()
        world = OutsideWorld(config["nodes"])
        day()
    except OSError as error:
        sys.exit(f"{error}\nIt needs `openssl`, and a running `make quick-start`. Only one exchange can run at a time.")
