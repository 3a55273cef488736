// A real OpenID Connect provider, with its production defaults. Its login page accepts any subject.
// It prints its issuer, and exits when its standard input closes.

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import Provider from "oidc-provider";

const { secret, redirect_uris, tls } = JSON.parse(process.argv[1]);
const server = tls ? https.createServer(tls) : http.createServer();
await once(server.listen(0, "127.0.0.1"), "listening");
const issuer = `${tls ? "https" : "http"}://127.0.0.1:${server.address().port}`;

// `GET /fault/NAME` makes the provider corrupt its responses, until another name replaces it.
const metadata = (change) => (context) => context.oidc?.route === "discovery" && change(context);
const token = (change) => (context) => context.body?.id_token && (context.body.id_token = change(context.body.id_token.split(".")));
const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const decode = (part) => JSON.parse(Buffer.from(part, "base64url"));
const faults = {
  unsigned: token(([, claims]) => `${encode({ alg: "none" })}.${claims}.`),
  forged: token(([header, claims, signature]) => `${header}.${encode({ ...decode(claims), sub: "ada" })}.${signature}`),
  issuer: metadata(({ body }) => (body.issuer = "https://other.example")),
  script: metadata(({ body }) => (body.authorization_endpoint = "javascript:alert(1)")),
  plaintext: metadata(({ body }) => (body.authorization_endpoint = "http://localhost/")),
  huge: metadata(({ body }) => (body.padding = "x".repeat(1 << 20))),
  redirect: metadata((context) => context.querystring || context.redirect(`${context.path}?moved`)),
};
let fault;

/// Creates the provider with a new signing key.
function start() {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const provider = new Provider(issuer, {
    clients: [{ client_id: "strongroom", client_secret: secret, redirect_uris }],
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    cookies: { keys: [randomUUID()] },
    features: { devInteractions: { enabled: false } },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
  });
  provider.use(async (context, next) => {
    await next();
    faults[fault]?.(context);
  });
  return [provider, provider.callback()];
}
let [provider, handle] = start();

async function logIn(request, response, query) {
  if (query.has("deny")) {
    return provider.interactionFinished(request, response, { error: "access_denied", error_description: "<b>Call 555-0100</b>" });
  }
  const accountId = query.get("subject");
  if (!accountId) {
    response.setHeader("Content-Type", "text/html");
    return response.end('<main><form><label for="s">Subject</label><input id="s" name="subject"><button>Log in</button><button name="deny">Deny</button></form></main>');
  }
  const grant = new provider.Grant({ accountId, clientId: "strongroom" });
  grant.addOIDCScope("openid");
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

server.on("request", (request, response) => {
  const { pathname, searchParams } = new URL(request.url, issuer);
  const [, route, name] = pathname.split("/");
  if (route === "interaction") return logIn(request, response, searchParams);
  if (route === "fault") fault = name;
  else if (route === "rotate-key") [provider, handle] = start();
  else if (route !== "favicon.ico") return handle(request, response);
  return response.end();
});
process.stdin.on("end", () => process.exit()).resume();
console.log(issuer);
