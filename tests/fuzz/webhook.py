"""The fuzz target for the Python SDK's webhook verification. Run it with `scripts/fuzz SECONDS webhook`.

An input is a line for each of the three headers, and then the body. It has no valid signature, so anything but a
`WebhookVerificationError` is a finding.
"""

import sys
import time

import atheris

with atheris.instrument_imports(include=["standardwebhooks", "strongroom.events"]):
    from strongroom import WebhookVerificationError, verify_webhook

SECRET = "whsec_" + "A" * 32
HEADERS = ["webhook-id", "webhook-timestamp", "webhook-signature"]


def verify(data):
    # A fixed timestamp would be too old to reach the signature.
    *values, body = data.replace(b"NOW", b"%d" % time.time()).split(b"\n", len(HEADERS))
    try:
        verify_webhook(body, {name: value.decode("latin-1") for name, value in zip(HEADERS, values)}, SECRET)
    except WebhookVerificationError:
        return
    raise AssertionError("a forged webhook was accepted")


atheris.Setup(sys.argv, verify)
atheris.Fuzz()
