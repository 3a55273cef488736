"""A client for the API of a Strongroom mirror. See docs/integrate/sdks.md."""

from standardwebhooks import WebhookVerificationError

from . import models
from .callback import OrderCallback, order_callback
from .client import Strongroom
from .errors import ApiError, Blocked, ExternalIdConflict, MirrorHalted, MirrorStale, NotAMirror, OutcomeUnknown, StrongroomError, TransportError
from .events import Event, verify_webhook
from .orders import UNPAID_STATES, Order, OrderMatch, book_transfer, compare_order, is_refundable, withdrawal

__all__ = [
    "UNPAID_STATES",
    "ApiError",
    "Blocked",
    "Event",
    "ExternalIdConflict",
    "MirrorHalted",
    "MirrorStale",
    "NotAMirror",
    "Order",
    "OrderCallback",
    "OrderMatch",
    "OutcomeUnknown",
    "Strongroom",
    "StrongroomError",
    "TransportError",
    "WebhookVerificationError",
    "book_transfer",
    "compare_order",
    "is_refundable",
    "models",
    "order_callback",
    "verify_webhook",
    "withdrawal",
]
