// Order builders, the comparison with the log and the order callback.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Hono } from "hono";
import { mount } from "hono/mount";
import { type Order, type Transaction, bookTransfer, compareOrder, orderCallback, withdrawal } from "strongroom";

const fields = { external_id: "w-1", client_id: "c", wallet_id: "w", asset: "a", amount: 2n ** 100n, destination: "d" };
const order = withdrawal({ ...fields, order_date: "2027-01-04" });
const legs = [{ account_id: "a", amount: 5n }];
const { groups } = JSON.parse(readFileSync(new URL("../../order-vectors.json", import.meta.url), "utf8"));

test("the comparison agrees with the shared vectors", () => {
  for (const group of groups) {
    for (const vector of group.cases) {
      const [ordered, found] = [{ ...group.order, ...vector.order }, { ...group.found, ...vector.found }];
      assert.equal(compareOrder(ordered, found), vector.result, vector.name);
    }
  }
});

test("an order is plain JSON, with a date and exact base units", () => {
  const built = withdrawal({ ...fields, max_fee: 0n });
  assert.deepEqual(JSON.parse(JSON.stringify(built)), built);
  assert.deepEqual([built.amount, built.max_fee], ["1267650600228229401496703205376", "0"]);
  assert.match(built.order_date, /^\d{4}-\d\d-\d\d$/);
  const transfer = bookTransfer({ external_id: "b", from: legs, to: legs });
  assert.deepEqual(transfer.to, [{ account_id: "a", amount: "5" }]);
  assert.match(transfer.order_date, /^\d{4}-\d\d-\d\d$/);
  for (const amount of [0.5, 5, "5", -1n]) assert.throws(() => withdrawal({ ...fields, amount: amount as bigint }), TypeError);
  assert.throws(() => withdrawal({ ...fields, client_id: undefined }), TypeError);
});

test("an order matches only its own object", () => {
  const own = { ...groups[0].found, ...order, account_id: "a" };
  const matches = (order: Order, changes: object) => compareOrder(order, { ...own, ...changes } as Transaction) === "same";
  assert.ok(matches(order, {}));
  for (const decoy of [{ order_date: "2027-01-03" }, { client_id: "x" }, { asset: "x" }, { external_id: "w-2" }, { object: "book_transfer" }]) {
    assert.ok(!matches(order, decoy));
  }
  const byAccount = { ...order, client_id: undefined, account_id: "a" };
  assert.ok(matches(byAccount, {}) && !matches(byAccount, { account_id: "x" }));
  const transfer = bookTransfer({ external_id: "w-1", order_date: "2027-01-04", from: legs, to: legs });
  assert.ok(matches(transfer, { ...transfer, object: "book_transfer" }) && !matches(transfer, {}));
});

test("the callback decodes an ID exactly once, mounted or with a prefix", async () => {
  const find = (external_id: string) => ({ ...order, external_id });
  const app = new Hono().all("/orders/*", mount(orderCallback(find, { token: "secret" })));
  for (const handler of [app.fetch, orderCallback(find, { token: "secret", prefix: "/orders" })]) {
    for (const id of ["w-1", "2027/01/w", "/w/", "a%2Fb", "%2541", "a+b c?d#e", "100%", "é"]) {
      const headers = { authorization: "Bearer secret" };
      const response = await handler(new Request(`http://erp/orders/${encodeURIComponent(id)}`, { headers }));
      assert.deepEqual(await response.json(), find(id));
    }
  }
});

test("the callback serves only the exact order, and only with the token", async () => {
  const callback = orderCallback(async (id) => (id.toLowerCase() === "w-1" ? order : null), { token: "secret" });
  const status = async (path: string, authorization = "Bearer secret", method = "GET") =>
    (await callback(new Request(`http://erp${path}`, { method, headers: { authorization } }))).status;
  assert.equal(await status("/w-1"), 200);
  for (const wrong of ["", "secret", "Bearer secre", "Bearer secret2"]) assert.equal(await status("/w-1", wrong), 401);
  for (const path of ["/", "/w-2", "/W-1", "/x/w-1", "/%ff"]) assert.equal(await status(path), 404);
  assert.equal(await status("/w-1", "Bearer secret", "POST"), 405);
  assert.throws(() => orderCallback(() => order, { token: "" }), TypeError);
});
