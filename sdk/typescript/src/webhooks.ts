// Verifies webhooks, which follow Standard Webhooks.

import { Webhook } from "standardwebhooks";
import type { Event } from "./objects.js";

export { WebhookVerificationError } from "standardwebhooks";

/**
 * Reads a webhook's body and returns its event. Throws `WebhookVerificationError` if the signature
 * is wrong, or the timestamp is more than five minutes off. Events can repeat, so deduplicate by `id`.
 */
export async function verifyWebhook(request: Request, secret: string): Promise<Event> {
  const body = new Uint8Array(await request.arrayBuffer());
  const names = ["webhook-id", "webhook-timestamp", "webhook-signature"];
  const headers = Object.fromEntries(names.map((name) => [name, request.headers.get(name) ?? ""]));
  return new Webhook(secret).verify(body, headers, { jsonParse: true }) as Event;
}
