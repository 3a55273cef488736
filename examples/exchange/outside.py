"""Simulates the world around the exchange on the quick start's test chains: clients' own wallets, and miners."""
import base64, decimal, json, secrets, sys, threading, time, urllib.error, urllib.request
from pathlib import Path

COIN = 10**8
SCAN_IN_PROGRESS = -8
# Everything runs on this host, so no proxy is asked.
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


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
