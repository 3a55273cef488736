"""Sends the exchange's requests to the custody server and the compliance server."""
import base64, hashlib, json, subprocess, sys, tempfile, time, urllib.error, uuid
from pathlib import Path

from outside import send

UNPAID = ("blocked", "rejected", "failed", "expired", "canceled", "stopped")
config = {}  # The servers' addresses, the exchange's token and key, and its wallets.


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
            time.sleep(1)
    sys.exit(problem)


def signature(url, data, headers):
    """Returns the headers with which the exchange's service account signs a POST (RFC 9421)."""
    digest = f"sha-256=:{base64.b64encode(hashlib.sha256(data).digest()).decode()}:"
    parts = {"@method": "POST", "@target-uri": url, "content-digest": digest, "idempotency-key": headers["Idempotency-Key"]}
    names, now = " ".join(f'"{name}"' for name in parts), int(time.time())
    terms = f'({names});created={now};expires={now + 30};nonce="{uuid.uuid4()}";keyid="{config["service_account"]}"'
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
    """Polls until an object is as wanted, and returns it. A real exchange gets webhooks instead."""
    deadline = time.monotonic() + 120
    while True:
        found = custody(path)
        if is_done(found):
            return found
        if found.get("state") in UNPAID or time.monotonic() > deadline:
            reason = found.get("failure") or found.get("unverified", {}).get("state_reason")
            sys.exit(f"{path} doesn't get further: {reason['message'] if reason else found}")
        time.sleep(0.1)
