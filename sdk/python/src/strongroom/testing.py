"""Runs `strongroom-sandbox` for tests and experiments. See docs/integrate/sandbox.md."""

import os
import secrets
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from socketserver import ThreadingMixIn
from typing import Any
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

import httpx

from .callback import OrderCallback, order_callback
from .client import Strongroom
from .errors import ApiError, error_from
from .orders import Order
from .transport import to_wire

#: How long a control or `wait_until` may take, in seconds.
PATIENCE_S = 120


def wait_until[Result](condition: Callable[[], Result | None], timeout_s: float = PATIENCE_S) -> Result:
    """Polls until `condition` returns a true value, and returns it."""
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"the condition is still false after {timeout_s} s")
        time.sleep(0.1)
    return result


class Sandbox:
    """A sandbox in `root`, which runs inside a `with` block. Its auto-approvers approve only what `callback` serves.

    The program is `$STRONGROOM_SANDBOX`, or else `strongroom-sandbox` on the `PATH`.
    """

    url: str
    token: str
    #: A client for the sandbox's mirror.
    client: Strongroom

    def __init__(self, root: Path | None = None, *, max_staleness_s: int = 10) -> None:
        self._root = root
        self._max_staleness_s = max_staleness_s
        #: The token that the auto-approvers send.
        self.callback_token = secrets.token_hex(32)
        #: The orders that the default callback serves, by external ID.
        self.orders: dict[str, Order] = {}
        #: The order callback. Replace it to test your own.
        self.callback: OrderCallback = order_callback(self.orders.get, token=self.callback_token)

    def __enter__(self) -> "Sandbox":
        program = shutil.which(os.environ.get("STRONGROOM_SANDBOX", "strongroom-sandbox"))
        if program is None:
            raise FileNotFoundError("can't find strongroom-sandbox: add it to PATH, or set STRONGROOM_SANDBOX to its path")
        with ExitStack() as stack:
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="strongroom-")))
            #: The directory with the sandbox's logs.
            self.root = self._root or directory / "sandbox"
            token_file = directory / "orders.token"
            token_file.touch(0o600)
            token_file.write_text(self.callback_token)
            orders_url = stack.enter_context(serve(lambda environ, start: self.callback.wsgi(environ, start)))
            command = [program, "--root", str(self.root)]
            options = ["--port", str(_free_port()), "--max-staleness", str(self._max_staleness_s)]
            stack.callback(subprocess.run, [*command, "stop"], capture_output=True)
            options += ["--detach", "--orders", orders_url, "--orders-token-file", str(token_file)]
            started = subprocess.run([*command, *options], stdout=subprocess.PIPE, text=True)
            if started.returncode != 0:
                raise RuntimeError(f"the sandbox didn't start:\n{started.stdout}")
            lines = (self.root / "sandbox.env").read_text().splitlines()
            environment = dict(line.removeprefix("export ").split("=", 1) for line in lines if "=" in line)
            self.url, self.token = environment["API"], environment["TOKEN"]
            self._http = stack.enter_context(httpx.Client(timeout=PATIENCE_S, trust_env=False))
            self.client = Strongroom(self.url, token=self.token, http=self._http)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def control(self, name: str, **fields: Any) -> Any:
        """Calls `POST /sandbox/{name}`, which returns once the mirror reflects the change."""
        response = self._http.post(f"{self.url}/sandbox/{name}", json=to_wire(fields), headers={"Authorization": f"Bearer {self.token}"})
        if not response.is_success:
            raise error_from(response)
        return response.json()

    def fund(self, asset: str, address: str, amount: int, *, confirmations: int | None = None) -> Any:
        return self.control("fund", asset=asset, address=address, amount=amount, confirmations=confirmations)

    def mine(self, network: str, blocks: int = 1) -> Any:
        return self.control("mine", network=network, blocks=blocks)

    def reorg(self, network: str, depth: int) -> Any:
        return self.control("reorg", network=network, depth=depth)

    def fees(self, network: str, fee_rate: int) -> Any:
        return self.control("fees", network=network, fee_rate=fee_rate)

    def batching(self, network: str, batch_ms: int) -> Any:
        """Restarts the custody server with batching, or with 0 without it. Waits until the sandbox's cold wallet exists."""

        def restart() -> Any:
            try:
                return self.control("batching", network=network, batch_ms=batch_ms)
            except ApiError as error:
                if error.code != "sandbox_starting":
                    raise
                return None

        return wait_until(restart)

    def settings(self, **settings: Any) -> Any:
        return self.control("settings", **settings)

    @contextmanager
    def lie(self, name: str) -> Iterator[None]:
        """Makes the custody server lie to the mirror inside a `with` block."""
        self.settings(lie=name)
        try:
            yield
        finally:
            self.settings(lie="none")

    def wallet_id(self, network: str) -> str:
        """Returns the ID of the sample data's hot wallet on this network."""
        return next(wallet.id for wallet in self.client.wallets.list(network=network) if wallet.tier == "hot")

    def reset(self) -> None:
        """Restores the settings and the default callback. The log and the chains keep their history."""
        self.orders.clear()
        self.callback = order_callback(self.orders.get, token=self.callback_token)
        self.settings(lie="none", auto_mine=True, auto_approve=True)


@contextmanager
def serve(application: Any) -> Iterator[str]:
    """Serves a WSGI application on this host inside a `with` block, and yields its URL."""

    class Server(ThreadingMixIn, WSGIServer):
        daemon_threads = True

    class QuietHandler(WSGIRequestHandler):
        def log_message(self, format: str, *args: Any) -> None:
            pass

    with make_server("127.0.0.1", 0, application, Server, QuietHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def _free_port() -> int:
    """If another process takes the port first, the sandbox chooses another."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])
