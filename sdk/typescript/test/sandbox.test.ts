// Runs the documented integration against the real sandbox, with real auto-approvers and webhooks.
// It needs `strongroom-sandbox` on PATH, or its path in STRONGROOM_SANDBOX.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type Server } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, promisify } from "node:util";
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { mount } from "hono/mount";
import {
  Blocked, ExternalIdConflict, type Order, type Posting, Strongroom, WebhookVerificationError,
  bookTransfer, orderCallback, verifyWebhook, withdrawal,
} from "strongroom";

const NETWORK = "litecoin-regtest";
const ASSET = "litecoin-regtest/ltc";
const CALLBACK_TOKEN = randomUUID();
const to = "rltc1qk7k4varheqm4d24e54pt90sy7a7m4cj3vussup";

const orders = new Map<string, Order>();
const postings = new Map<string, Posting>();
const db = {
  findOrder: async (id: string) => orders.get(id),
  saveOrder: async (order: Order) => void orders.set(order.external_id, order),
  bookOnce: async (id: string, posting: Posting) => void postings.set(id, posting),
};

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all = [];
  for await (const item of items) all.push(item);
  return all;
}

test("an integration deposits, withdraws and keeps its books", { timeout: 300_000 }, async (t) => {
  const until = async (holds: () => boolean | Promise<boolean>) => {
    while (!(await holds())) await sleep(100, undefined, { signal: t.signal });
  };
  let SECRET = "";
  const app = new Hono();
  app.all("/orders/*", mount(orderCallback(db.findOrder, { token: CALLBACK_TOKEN })));
  app.post("/webhooks", async (c) => {
    const event = await verifyWebhook(c.req.raw, SECRET);
    if (event.type === "posting.created") await db.bookOnce(event.id, event.data);
    return c.body(null, 204);
  });
  let delivered: Request | undefined;
  const receive = (request: Request) => {
    if (request.method === "POST") delivered = request.clone();
    return app.fetch(request);
  };
  const server = serve({ fetch: receive, hostname: "127.0.0.1", port: 0, overrideGlobalObjects: false }) as Server;
  await once(server, "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const directory = mkdtempSync(join(tmpdir(), "strongroom-"));
  const [root, tokenFile] = [join(directory, "root"), join(directory, "orders.token")];
  const sandbox = (...args: string[]) => promisify(execFile)(process.env.STRONGROOM_SANDBOX ?? "strongroom-sandbox", ["--root", root, ...args]);
  t.after(async () => {
    server.close().closeAllConnections();
    if (existsSync(root)) await sandbox("stop");
    rmSync(directory, { recursive: true });
  });
  writeFileSync(tokenFile, CALLBACK_TOKEN, { mode: 0o600 });
  await sandbox("--detach", "--port", `${await freePort()}`, "--orders", `${origin}/orders`, "--orders-token-file", tokenFile);
  const variable = (name: string) => readFileSync(join(root, "sandbox.env"), "utf8").match(new RegExp(`^export ${name}=(.*)$`, "m"))![1]!;
  const [MIRROR_URL, TOKEN] = [variable("API"), variable("TOKEN")];
  const control = async (route: string, body: object) => {
    const headers = { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" };
    const response = await fetch(`${MIRROR_URL}/sandbox/${route}`, { method: "POST", headers, body: JSON.stringify(body) });
    assert.ok(response.ok, await response.text());
  };

  const sr = new Strongroom({ url: MIRROR_URL, token: TOKEN });
  const WALLET = (await collect(sr.wallets.list({ network: NETWORK }))).find((wallet) => wallet.tier === "hot")!.id;
  SECRET = (await sr.webhookEndpoints.create({ url: `${origin}/webhooks`, events: ["posting.created"] })).secret!;

  const { id: client_id } = await sr.clients.create({ external_id: "user-17" });
  await sr.clients.setIdentity(client_id, { names: ["Ada Byron"], country: "GB" });
  const { address } = await sr.wallets.createAddress(WALLET, { client_id });

  const booked = () => [...postings.values()].filter((posting) => posting.client_id === client_id);
  await control("fund", { asset: ASSET, address, amount: "100000000" });
  await until(() => booked().length === 1);
  const { account_id } = booked()[0]!;

  await sr.clients.addPayee(client_id, { network: NETWORK, address: to, own: true });
  const order = withdrawal({ external_id: "w-1", client_id, wallet_id: WALLET,
    asset: ASSET, amount: 500_000n, destination: to });
  await db.saveOrder(order);
  const { id } = await sr.transactions.create(order);

  const other = (await collect(sr.accounts.list({ asset: ASSET, kind: "client" }))).find((account) => account.id !== account_id)!;
  const transfer = bookTransfer({
    external_id: "trades/17 %2F", from: [{ account_id, amount: 1_000n }], to: [{ account_id: other.id, amount: 1_000n }],
  });
  await db.saveOrder(transfer);
  await sr.bookTransfers.create(transfer);
  await until(() => booked().length === 3);

  await t.test("the webhooks' postings add up to the balance, and match the feed", async () => {
    const sum = booked().reduce((sum, { received, paid, fee }) => sum + BigInt(received) - BigInt(paid) - BigInt(fee), 0n);
    assert.equal(`${sum}`, (await sr.accounts.get(account_id)).total);
    assert.deepEqual(await collect(sr.postings.list({ account_id, limit: 1 })), booked());
    const followed = [];
    for await (const { data } of sr.events.follow({ type: "posting.created", limit: 2 }, { signal: t.signal })) {
      if (data.account_id === account_id && followed.push(data) === 3) break;
    }
    assert.deepEqual(followed, booked());
    assert.match(await sr.postings.receipt(booked()[0]!.id), /^c2sp\.org\/tlog-proof/);
  });

  await t.test("a changed webhook is rejected", async () => {
    const forged = new Request(origin, { method: "POST", headers: delivered!.headers, body: `${await delivered!.text()} ` });
    await assert.rejects(verifyWebhook(forged, SECRET), WebhookVerificationError);
  });

  await t.test("a repeated order returns the original, and a changed one conflicts", async () => {
    const repeated = await sr.transactions.create(order);
    assert.deepEqual([repeated.id, repeated.state], [id, "confirmed"]);
    await assert.rejects(sr.transactions.create({ ...order, amount: "600000" }), ExternalIdConflict);
  });

  await t.test("an overdraft is blocked, and refundable", async () => {
    const excessive = { ...order, external_id: "w-2", amount: "200000000" };
    const error = await sr.transactions.create(excessive).catch((error: unknown) => error);
    assert.ok(error instanceof Blocked, `${error}`);
    const found = await sr.transactions.find(excessive);
    assert.equal(found?.id, error.problem.transaction_id);
    assert.deepEqual(await sr.resolve(excessive), { state: "refund", transaction: found });
  });

  await t.test("an order is paid once no reorg can undo it", async () => {
    assert.deepEqual([(await sr.resolve(order)).state, (await sr.resolve(transfer)).state], ["pending", "paid"]);
    await control("mine", { network: NETWORK, blocks: 100 });
    await until(async () => (await sr.resolve(order)).state === "paid");
  });

  await t.test("an order that can't be placed is refunded once it can never be", async () => {
    const state = async (changes: object) => (await sr.resolve({ ...order, external_id: randomUUID(), ...changes })).state;
    assert.equal(await state({ destination: "nowhere" }), "refund");
    assert.equal(await state({ amount: "0.5" }), "refund");
    assert.equal(await state({ client_id: randomUUID() }), "pending");
    assert.equal(await state({ client_id: randomUUID(), order_date: "2020-01-01" }), "refund");
  });

  await t.test("liquidity and pools agree with wallets and accounts", async () => {
    const figures = async () => ({
      liquidity: (await collect(sr.liquidity.list())).find(({ asset }) => asset === ASSET)!,
      pools: (await collect(sr.pools.list())).filter(({ asset }) => asset === ASSET),
    });
    let before, held, accounts;
    // Reads them again if one of the server's own transfers has changed them meanwhile.
    do {
      before = await figures();
      held = (await collect(sr.wallets.balances(WALLET)))[0]!.amount;
      accounts = await collect(sr.accounts.list({ asset: ASSET, kind: "client" }));
    } while (!isDeepStrictEqual(before, await figures()));
    const { liquidity, pools } = before;
    const owed = `${accounts.reduce((sum, { total }) => sum + BigInt(total), 0n)}`;
    assert.deepEqual([liquidity.hot, liquidity.warm, liquidity.cold, liquidity.waiting_withdrawals], [held, "0", "0", 0]);
    assert.deepEqual(pools.map((line) => [line.pool, line.held, line.owed, line.shortfall]), [["omnibus", held, owed, "0"]]);
  });

  await t.test("a wallet transfer is created once, and can be canceled", async () => {
    const wallets = await collect(sr.wallets.list({ network: "ethereum-dev" }));
    const [source, target] = ["Hot ETH", "Hot ETH (HSM)"].map((name) => wallets.find(({ label }) => label === name)!.id) as [string, string];
    const amount = `${10n ** 17n + 1n}`;
    const options = { idempotencyKey: randomUUID() };
    const create = () => sr.wallets.createTransfer(source, { to_wallet_id: target, asset: "ethereum-dev/eth", amount }, options);
    const created = await create();
    assert.deepEqual([created.type, created.wallet_id, created.to_wallet_id, created.amount], ["rebalance", source, target, amount]);
    assert.equal((await create()).id, created.id);
    // Auto-approvers don't vote on it, so it is still open.
    assert.equal((await sr.transactions.cancel(created.id)).state, "canceled");
  });

  await t.test("a false refusal is never Blocked", async () => {
    await control("settings", { lie: "refusal" });
    const impatient = new Strongroom({ url: MIRROR_URL, token: TOKEN, maxRetries: 0 });
    const outcome = await impatient.transactions.create({ ...order, external_id: "w-3" }).then(({ state }) => state, ({ name }) => name);
    assert.ok(["pending_screening", "pending_approval", "OutcomeUnknown"].includes(outcome), outcome);
  });
});

test("the documented examples are those that run above", () => {
  const source = readFileSync("test/sandbox.test.ts", "utf8");
  for (const page of ["README.md", "../../docs/integrate/sdks.md"]) {
    const example = readFileSync(page, "utf8").split("```ts\n")[1]!.split("```")[0]!;
    for (const line of example.split("\n").filter((line) => !line.startsWith("import "))) assert.ok(source.includes(line.trim()), line);
  }
});
