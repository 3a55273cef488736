// Builds orders, serves them to auto-approvers, and decides when one may be refunded.

import { createHash, timingSafeEqual } from "node:crypto";
import type { BookTransfer, Schemas, Transaction } from "./objects.js";

type WithdrawalFields = Omit<Schemas["RequestTransaction"], "amount" | "amount_decimal" | "max_fee" | "max_fee_decimal">;
type Leg<Amount> = { account_id: string; amount: Amount };
type BookTransferFields<Amount> = Omit<Schemas["CreateBookTransfer"], "from" | "to"> & { from: Leg<Amount>[]; to: Leg<Amount>[] };

export type WithdrawalOrder = WithdrawalFields & { order_date: string; amount: string; max_fee?: string };
export type BookTransferOrder = BookTransferFields<string> & { order_date: string };
/** Plain JSON. Store it before you send it, and never change it. */
export type Order = WithdrawalOrder | BookTransferOrder;

const UNPAID: (Transaction | BookTransfer)["state"][] = ["blocked", "rejected", "canceled", "expired", "failed", "stopped", "canceled_on_chain"];

/** Builds a withdrawal order, dated today in UTC unless it has an `order_date`. Amounts are in base units. */
export function withdrawal({ amount, max_fee, ...fields }: WithdrawalFields & { amount: bigint; max_fee?: bigint }): WithdrawalOrder {
  if (!fields.client_id && !fields.account_id) throw new TypeError("a withdrawal needs `client_id` or `account_id`");
  const order = { ...fields, order_date: fields.order_date ?? today(), amount: units(amount) };
  return max_fee === undefined ? order : { ...order, max_fee: units(max_fee) };
}

/** Builds a book transfer order, dated today in UTC unless it has an `order_date`. Amounts are in base units. */
export function bookTransfer(fields: BookTransferFields<bigint>): BookTransferOrder {
  const leg = ({ account_id, amount }: Leg<bigint>) => ({ account_id, amount: units(amount) });
  return { ...fields, order_date: fields.order_date ?? today(), from: fields.from.map(leg), to: fields.to.map(leg) };
}

/**
 * Whether `found` is the log's record of this very order. The external ID alone doesn't show that,
 * because a compromised server can log a decoy with another date or account.
 */
export function matchesOrder(order: Order, found: Transaction | BookTransfer): boolean {
  const isSame = (ours: string | null | undefined, theirs: string | null) => !!ours && ours === theirs;
  if (!isSame(order.external_id, found.external_id) || !isSame(order.order_date, found.order_date)) return false;
  if ("from" in order) return found.object === "book_transfer";
  if (found.object !== "transaction") return false;
  const { client_id, account_id, asset } = found as Transaction;
  if (order.account_id) return isSame(order.account_id.toLowerCase(), account_id);
  return isSame(order.client_id?.toLowerCase(), client_id) && order.asset === asset;
}

/**
 * The refund rule: whether `found`, from a mirror, shows that this order can never be paid. Stop
 * serving an order when you refund it. The network may still have charged a fee, which has a posting.
 */
export function isRefundable(order: Order, found: Transaction | BookTransfer | undefined): boolean {
  return found !== undefined && matchesOrder(order, found) && UNPAID.includes(found.state);
}

/**
 * Returns a fetch handler for the auto-approvers' `GET {prefix}/{external_id}`.
 *
 * `findOrder` must read your own records, and return nothing for an unknown or refunded order. Omit
 * `prefix` if your framework strips it, as Hono's `mount` does.
 */
export function orderCallback(
  findOrder: (externalId: string) => Order | null | undefined | Promise<Order | null | undefined>,
  { token, prefix = "" }: { token: string; prefix?: string },
): (request: Request) => Promise<Response> {
  if (!token?.trim()) throw new TypeError("the order callback needs the `token` that the auto-approvers send");
  // Hashing gives both sides the same length, which `timingSafeEqual` requires.
  const digest = (text: string) => createHash("sha256").update(text).digest();
  const expected = digest(`Bearer ${token.trim()}`);
  const start = `${prefix.replace(/\/$/, "")}/`;
  return async (request) => {
    if (!timingSafeEqual(digest(request.headers.get("authorization") ?? ""), expected)) {
      return new Response(null, { status: 401, headers: { "www-authenticate": "Bearer" } });
    }
    if (request.method !== "GET") return new Response(null, { status: 405, headers: { allow: "GET" } });
    const { pathname } = new URL(request.url);
    const id = pathname.startsWith(start) ? decode(pathname.slice(start.length)) : undefined;
    const order = id ? await findOrder(id) : undefined;
    const headers = { "cache-control": "no-store" };
    // A database that ignores case or trailing spaces could return another order.
    return order && order.external_id === id ? Response.json(order, { headers }) : new Response(null, { status: 404, headers });
  };
}

function decode(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

function units(amount: bigint): string {
  if (typeof amount !== "bigint" || amount < 0n) throw new TypeError("an amount must be a non-negative bigint, in base units");
  return amount.toString();
}

function today(): string {
  return new Date().toISOString().slice(0, 10);
}
