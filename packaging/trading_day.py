#!/usr/bin/env python3
"""Drives a day of trading on a custody server with real nodes: trading_day.py SETTINGS.json

Twenty clients sign up, deposit, trade and withdraw. The upgrade rehearsal (rehearsal.sh) runs it, on a host
that has only Python and `openssl`. It trusts the server, so it is no model for an integration: see examples/exchange for that."""
import base64, collections, decimal, hashlib, http.server, json, secrets, subprocess, sys, tempfile, threading, time, urllib.error, urllib.request, uuid
from pathlib import Path

COIN = 10**8
SCAN_IN_PROGRESS = -8
# Everything runs on this host, so no proxy is asked.
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
UNPAID = ("blocked", "rejected", "failed", "expired", "canceled", "stopped")
config = {}  # The servers' addresses, the exchange's token and key, and its wallets.
LTC, ETH = "litecoin-regtest/ltc", "ethereum-dev/eth"
LOT = {LTC: 10**8, ETH: 25 * 10**15}  # One litecoin costs 0.025 ether. Amounts are in the smallest unit.
DECIMALS = {LTC: 8, ETH: 18}
NAMES = [f"{last}, {first}" for last in ("Adler", "Berg", "Costa", "Dahl") for first in ("Ada", "Ben", "Cleo", "Dario", "Eva")]
CLIENTS = len(NAMES)
TODAY = time.strftime("%Y-%m-%d", time.gmtime())
RUN = uuid.uuid4().hex[:8]  # An external ID works once, so each run has its own.
Client = collections.namedtuple("Client", "id accounts addresses sells buys")
orders = {}  # By external ID.
books = collections.Counter()  # The balance of each account, by the exchange's own calculation.


def send(url, data, headers):
    """Sends a GET, or a POST if there is data. Returns the JSON of the response, without rounding any number."""
    with opener.open(urllib.request.Request(url, data, headers), timeout=60) as response:
        return json.loads(response.read() or "null", parse_float=decimal.Decimal)


def is_ether(asset):
    return asset.startswith("ethereum")


class OutsideWorld:
    def __init__(self, nodes):
        self.nodes = nodes
        self.miner = self.litecoin("getnewaddress", "", "bech32")
        threading.Thread(target=self.mine, daemon=True).start()

    def rpc(self, url, headers, method, params):
        request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        try:
            response = send(url, request, headers | {"Content-Type": "application/json"})
        except urllib.error.HTTPError as error:
            response = json.load(error)
        if not response.get("error"):
            return response["result"]
        # The node makes one scan at a time, and Strongroom scans too.
        if response["error"]["code"] == SCAN_IN_PROGRESS and "in progress" in response["error"]["message"]:
            return self.rpc(url, headers, method, params)
        sys.exit(f"the node at {url} refuses {method}: {response['error']}")

    def litecoin(self, method, *params):
        login = base64.b64encode(Path(self.nodes["litecoin_cookie_file"]).read_bytes()).decode()
        return self.rpc(self.nodes["litecoin"], {"Authorization": f"Basic {login}"}, method, params)

    def ethereum(self, method, *params):
        return self.rpc(self.nodes["ethereum"], {}, method, params)

    def mine(self):
        """Mines two blocks a second on each chain, until the program ends."""
        while True:
            self.litecoin("generatetoaddress", 1, self.miner)
            self.ethereum("anvil_mine", "0x1")
            time.sleep(0.5)

    def new_address(self, asset):
        return "0x" + secrets.token_hex(20) if is_ether(asset) else self.litecoin("getnewaddress", "", "bech32")

    def pay(self, asset, address, units):
        if is_ether(asset):
            self.ethereum("eth_sendTransaction", {"from": self.ethereum("eth_accounts")[0], "to": address, "value": hex(units)})
        else:
            self.litecoin("sendtoaddress", address, f"{units // COIN}.{units % COIN:08}")

    def balance(self, asset, addresses):
        """Returns what the chain has at these addresses together."""
        if is_ether(asset):
            return sum(int(self.ethereum("eth_getBalance", address, "latest"), 16) for address in addresses)
        return int(self.litecoin("scantxoutset", "start", [f"addr({address})" for address in addresses])["total_amount"] * COIN)


def call(url, body, identify):
    """Sends a request. While a server is busy, repeats it with the same key, so that it takes effect only once."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", "Idempotency-Key": str(uuid.uuid4())} if data else {}
    for _attempt in range(30):
        try:
            return send(url, data, headers | identify(url, data, headers))
        except urllib.error.HTTPError as error:
            problem = f"{url} responds with {error.code}: {error.read().decode()}"
            if error.code not in (409, 429, 503):
                break
            if tag := error.headers["Strongroom-Signature-Tag"]:
                config["signature_tag"] = tag
            else:
                time.sleep(1)
    sys.exit(problem)


def signature(url, data, headers):
    """Returns the headers with which the exchange's service account signs a POST (RFC 9421)."""
    digest = f"sha-256=:{base64.b64encode(hashlib.sha256(data).digest()).decode()}:"
    parts = {"@method": "POST", "@target-uri": url, "content-digest": digest, "idempotency-key": headers["Idempotency-Key"]}
    names, now = " ".join(f'"{name}"' for name in parts), int(time.time())
    terms = f'({names});created={now};expires={now + 30};nonce="{uuid.uuid4()}";keyid="{config["service_account"]}"'
    # The server sends its tag when it refuses the first request, and a new one after each restart.
    terms += f';tag="{config.get("signature_tag", "")}"'
    with tempfile.NamedTemporaryFile("w") as text:
        text.write("".join(f'"{name}": {value}\n' for name, value in parts.items()) + f'"@signature-params": {terms}')
        text.flush()
        signed = subprocess.check_output(["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", config["key_file"], "-in", text.name])
    return {"Content-Digest": digest, "Signature-Input": f"sig={terms}", "Signature": f"sig=:{base64.b64encode(signed).decode()}:"}


def custody(path, body=None):
    token = Path(config["token_file"]).read_text().strip()
    return call(f"{config['server']}/api/v1{path}", body, lambda *_: {"Authorization": f"Bearer {token}"})


def compliance(path, body):
    return call(f"{config['compliance']}/api/v1{path}", body, signature)


def wait_for(path, is_done):
    """Polls until an object is as wanted, and returns it."""
    deadline = time.monotonic() + 120
    while True:
        found = custody(path)
        if is_done(found):
            return found
        if found.get("state") in UNPAID or time.monotonic() > deadline:
            reason = found.get("failure") or found.get("unverified", {}).get("state_reason")
            sys.exit(f"{path} doesn't get further: {reason['message'] if reason else found}")
        time.sleep(0.1)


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
    if not compliance(f"/clients/{first['client_id']}/identity", {"names": [NAMES[number]], "country": "AT"})["admitted"]:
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
        sys.exit(f"{error}\nIt needs `openssl`, and the deployment that the settings name.")
