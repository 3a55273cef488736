-- The database of a regulator, on PostgreSQL 15 or newer. `strongroom-mirror` creates it, and fills it with what it
-- has verified. docs/security/regulator.md says how to use it.
--
-- Begin with the views in the schema `public`: `status`, `positions`, `own_funds`, `coverage`, `movements`, `segregation`,
-- `pool_coverage`, `reconciliation`, `reserves`, `pool_reserves`, `keys_and_quorums`, `policy_and_users`, `integrity` and
-- `findings`. Each row has the columns
--   entry      the newest entry of the log that the row comes from: `strongroom-mirror postgres receipt ENTRY` proves it
--   log_size   how many entries of the log were read for this result
--   log_root   the root of the log's Merkle tree over these entries (RFC 6962), in hex
--
-- Every view supports point-in-time queries: `SET strongroom.at = '1200'` shows what was true after entry 1200, and
-- `RESET strongroom.at` returns to the newest entry.
--
-- Amounts are in the asset's smallest unit, such as satoshi or wei. Times are the institution's, unless a comment says
-- otherwise.

-- Who has this role can read everything here, and change nothing. Roles belong to the whole server, so another database
-- may have made it.
DO $$ BEGIN
  CREATE ROLE strongroom_analyst NOLOGIN;
EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$;

CREATE SCHEMA log;
COMMENT ON SCHEMA log IS 'The log of the institution, byte by byte as it was verified.';
CREATE SCHEMA history;
COMMENT ON SCHEMA history IS 'Every version of every row of the projections. Use the schema projections instead.';
CREATE SCHEMA projections;
COMMENT ON SCHEMA projections IS 'The projections of the institution''s own server, computed again from the log.';

-- Which version of the program fills it.
CREATE TABLE log.format (format text NOT NULL PRIMARY KEY);

CREATE TABLE log.entries (
  position bigint NOT NULL PRIMARY KEY,
  entry    text   NOT NULL,
  payload  text   NOT NULL,
  root     bytea  NOT NULL);
COMMENT ON TABLE log.entries IS 'Everything that ever happened. entry::jsonb says when, and who caused it; json_array_elements(payload::json) returns the command, and each event that followed from it.';
COMMENT ON COLUMN log.entries.position IS 'The entry''s number, starting at 1, without gaps.';
COMMENT ON COLUMN log.entries.entry IS 'The bytes that are hashed.';
COMMENT ON COLUMN log.entries.payload IS 'A command, and its events as [stream, type, fields]. The entry has the root of a Merkle tree over them.';
COMMENT ON COLUMN log.entries.root IS 'The root of the Merkle tree over all entries up to this one.';

CREATE TABLE log.subtrees (
  level  smallint NOT NULL,
  number bigint   NOT NULL,
  hash   bytea    NOT NULL,
  PRIMARY KEY (level, number));
COMMENT ON TABLE log.subtrees IS 'Hashes of the Merkle tree over 256^level entries each, so that receipts are made quickly.';

CREATE TABLE log.checkpoints (
  size      bigint      NOT NULL,
  root      bytea       NOT NULL,
  note      text        NOT NULL,
  policy    text        NOT NULL,
  witnesses text[]      NOT NULL,
  signed_at timestamptz NOT NULL,
  seen_at   timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (size, root));
COMMENT ON TABLE log.checkpoints IS 'Checkpoints that both keys of the log and enough witnesses have signed.';
COMMENT ON COLUMN log.checkpoints.note IS 'The signed checkpoint (C2SP tlog-checkpoint).';
COMMENT ON COLUMN log.checkpoints.policy IS 'Whose signatures were needed (C2SP tlog-policy).';
COMMENT ON COLUMN log.checkpoints.signed_at IS 'More than half of the witnesses have signed it since then, by their own clocks.';

CREATE TABLE log.findings (
  position bigint NOT NULL,
  kind     text   NOT NULL,
  message  text   NOT NULL);
COMMENT ON TABLE log.findings IS 'Use the view findings instead.';

-- One row: when the institution last showed a log with the newest entry that is here, and what was wrong since.
CREATE TABLE log.contact (
  id           smallint NOT NULL PRIMARY KEY DEFAULT 1 CHECK (id = 1),
  confirmed_at timestamptz,
  trouble      text,
  since        timestamptz);
INSERT INTO log.contact DEFAULT VALUES;

CREATE FUNCTION log.asked() RETURNS bigint LANGUAGE plpgsql STABLE AS $$
DECLARE
  newest bigint := coalesce((SELECT max(position) FROM log.entries), 0);
  asked  bigint := nullif(current_setting('strongroom.at', true), '');
BEGIN
  IF asked NOT BETWEEN 1 AND newest THEN
    RAISE EXCEPTION 'strongroom.at is %: the log that was read has the entries 1 to %', asked, newest;
  END IF;
  RETURN coalesce(asked, newest);
END $$;
COMMENT ON FUNCTION log.asked IS 'The last entry that the views reflect.';

CREATE VIEW log.moment AS
SELECT position AS log_size, encode(root, 'hex') AS log_root, (entry::jsonb ->> 'time')::timestamptz AS log_time
FROM log.entries WHERE position = (SELECT log.asked());
COMMENT ON VIEW log.moment IS 'One row: what the views'' rows are computed from.';

-- Here `strongroom-mirror` creates a table in `history` and a view in `projections` for each projection.

CREATE VIEW status AS
SELECT m.log_size, m.log_root, m.log_time, greatest(c.confirmed_at, m.log_time) AS complete_until,
  now() - greatest(c.confirmed_at, m.log_time) AS age, w.witnessed_size, w.witnessed_at,
  c.trouble, c.since AS trouble_since
FROM log.contact c LEFT JOIN log.moment m ON true
  CROSS JOIN (SELECT max(k.size) AS witnessed_size, max(k.signed_at) AS witnessed_at FROM log.checkpoints k
    JOIN log.entries e ON e.position = k.size AND e.root = k.root) w;
COMMENT ON VIEW status IS 'One row: how much of the log is here, how old it is, and whether something is wrong with it.';
COMMENT ON COLUMN status.log_time IS 'When the newest entry was written, by the institution''s clock.';
COMMENT ON COLUMN status.complete_until IS 'The institution has shown no later entry until then.';
COMMENT ON COLUMN status.age IS 'How old this data is.';
COMMENT ON COLUMN status.witnessed_size IS 'Independent witnesses have seen the same log up to this entry.';
COMMENT ON COLUMN status.witnessed_at IS 'Until then the witnesses knew of no later entry. The institution could hide newer ones from you.';
COMMENT ON COLUMN status.trouble IS 'Why nothing new is read, for example because the log was rewound or forked. Empty if all is well.';

CREATE VIEW positions AS
SELECT a.client, a.account, a.asset, a.total AS amount, a.locked AS set_aside, a.frozen, a.overdraft,
  c.pool AS segregation, a.entry, m.log_size, m.log_root
FROM projections.accounts a JOIN projections.clients c ON c.client = a.client CROSS JOIN log.moment m WHERE a.kind = 'client';
COMMENT ON VIEW positions IS 'What the institution owes each client. Its house accounts are in own_funds.';
COMMENT ON COLUMN positions.client IS 'A pseudonym. `strongroom-mirror ask-name ACCOUNT` asks the institution for the name.';
COMMENT ON COLUMN positions.amount IS 'What the client is owed.';
COMMENT ON COLUMN positions.set_aside IS 'The part of amount that open withdrawals can use.';
COMMENT ON COLUMN positions.frozen IS 'What the token''s issuer has frozen at the client''s addresses.';
COMMENT ON COLUMN positions.overdraft IS 'What the client owes the institution, after a blockchain took back a deposit that was spent.';
COMMENT ON COLUMN positions.segregation IS 'omnibus: wallets hold the coins of all clients together, and can also hold the institution''s own. Each client has own addresses to pay to. dedicated: wallets hold only this client''s coins.';

CREATE VIEW own_funds AS
SELECT a.client, a.account, a.asset, a.total AS amount, a.overdraft, a.opened_at, c.pool AS segregation, a.entry, m.log_size, m.log_root
FROM projections.accounts a JOIN projections.clients c ON c.client = a.client CROSS JOIN log.moment m WHERE a.kind = 'house';
COMMENT ON VIEW own_funds IS 'The house accounts, which hold the institution''s own funds and are not liabilities. Check in movements that no client''s funds arrive here without a reason.';
COMMENT ON COLUMN own_funds.client IS 'The ID under which the institution keeps the account. It has no client account.';
COMMENT ON COLUMN own_funds.segregation IS 'omnibus: the operating float, which is in the same wallets as clients'' coins. house or dedicated: in wallets without clients'' coins.';

CREATE VIEW coverage AS
SELECT b.asset, s.owed, s.own_funds, s.held, n.unverified, trunc(s.held / nullif(s.owed, 0), 4) AS ratio, b.entry,
  m.log_size, m.log_root
FROM projections.balances b
  CROSS JOIN LATERAL (SELECT coalesce(sum((h.custody ->> 'debits')::numeric - (h.custody ->> 'credits')::numeric), 0) AS unverified
    FROM projections.holdings h JOIN projections.wallets w ON w.wallet = h.wallet
    WHERE h.asset = b.asset AND w.network IN (:own_node_networks)) n
  CROSS JOIN LATERAL (SELECT (b.clients ->> 'credits')::numeric - (b.clients ->> 'debits')::numeric AS owed,
    (b.house ->> 'credits')::numeric - (b.house ->> 'debits')::numeric AS own_funds,
    (b.custody ->> 'debits')::numeric - (b.custody ->> 'credits')::numeric - n.unverified AS held) s
  CROSS JOIN log.moment m;
COMMENT ON VIEW coverage IS 'By asset and according to the log: what clients are owed, the institution''s own funds, and what wallets hold for both.';
COMMENT ON COLUMN coverage.held IS 'What on-chain wallets hold.';
COMMENT ON COLUMN coverage.unverified IS 'The balance of a Lightning node. It is only the server''s word, so it is not a part of held.';
COMMENT ON COLUMN coverage.own_funds IS 'The house accounts, before network fees and overdrafts that the institution has borne. Net own funds are held plus unverified, less owed.';
COMMENT ON COLUMN coverage.ratio IS 'held divided by owed. Own funds raise it above 1. Empty if clients are owed nothing.';

CREATE VIEW pool_coverage AS
SELECT p.pool, p.asset, sum(p.owed) AS owed, sum(p.own_funds) AS own_funds, sum(p.overdraft) AS overdraft, sum(p.held) AS held,
  sum(p.unverified) AS unverified, greatest(sum(p.owed) - sum(p.held), 0) AS shortfall,
  trunc(sum(p.held) / nullif(sum(p.owed), 0), 4) AS ratio, max(p.entry) AS entry, m.log_size, m.log_root
FROM (
  SELECT CASE WHEN c.pool = 'dedicated' THEN 'dedicated:' || c.client ELSE c.pool END AS pool, a.asset,
    CASE WHEN a.kind = 'client' THEN a.total ELSE 0 END AS owed, CASE WHEN a.kind = 'house' THEN a.total ELSE 0 END AS own_funds,
    a.overdraft, 0 AS held, 0 AS unverified, a.entry
  FROM projections.accounts a JOIN projections.clients c ON c.client = a.client
  UNION ALL
  SELECT w.pool, h.asset, 0, 0, 0, CASE WHEN s.is_node THEN 0 ELSE s.amount END, CASE WHEN s.is_node THEN s.amount ELSE 0 END, h.entry
  FROM projections.holdings h JOIN projections.wallets w ON w.wallet = h.wallet
    CROSS JOIN LATERAL (SELECT (h.custody ->> 'debits')::numeric - (h.custody ->> 'credits')::numeric AS amount,
      w.network IN (:own_node_networks) AS is_node) s) p
  CROSS JOIN log.moment m
GROUP BY p.pool, p.asset, m.log_size, m.log_root;
COMMENT ON VIEW pool_coverage IS 'Like coverage, for each pool: a set of wallets, and the clients whose funds they hold. Signers move funds between pools only as a withdrawal and a deposit.';
COMMENT ON COLUMN pool_coverage.pool IS 'omnibus: the clients'' shared wallets. house: only the institution''s own funds. dedicated:CLIENT: only that client''s funds.';
COMMENT ON COLUMN pool_coverage.own_funds IS 'The pool''s house accounts. In the omnibus pool, this is the operating float.';
COMMENT ON COLUMN pool_coverage.unverified IS 'The balance of a Lightning node, which is not a part of held.';
COMMENT ON COLUMN pool_coverage.shortfall IS 'How much owed exceeds held. A surplus in another pool does not cover it.';

CREATE VIEW movements AS
SELECT CASE WHEN t.client IS NULL OR t.to_wallet IS NOT NULL THEN 'internal' WHEN t.call IS NOT NULL OR t.type = 'contract_call' THEN 'call' ELSE 'withdrawal' END AS kind, t.client, t.account,
  (SELECT a.kind FROM projections.accounts a WHERE a.account = t.account) AS account_kind, t.asset,
  coalesce(t.paid, t.amount) AS amount, t.fee, t.charged_service_fee AS service_fee,
  t.state, t.destination AS address, t.txid AS transaction,
  (SELECT count(*) FROM projections.votes r WHERE r.proposal = t.proposal AND r.vote = 'approve') AS approvals_given,
  p.approvals_needed, p.policy_version,
  (SELECT string_agg(n.checked || ' ' || n.verdict, ', ' ORDER BY n.checked) FROM (
    SELECT DISTINCT ON (c.checked) c.checked, c.verdict FROM projections.screenings c
    WHERE c.transaction = t.transaction ORDER BY c.checked, c.row DESC) n) AS checks,
  t.requested_at AS begun_at, t.changed_at, t.entry, m.log_size, m.log_root
FROM projections.transfers t LEFT JOIN projections.proposals p ON p.proposal = t.proposal CROSS JOIN log.moment m
WHERE t.type <> 'batch'
UNION ALL
SELECT 'deposit', a.client, d.account, a.kind, d.asset, d.amount, NULL, NULL, d.state, d.address, d.locator,
  NULL, NULL, NULL, (SELECT string_agg(n.checked || ' ' || n.verdict, ', ' ORDER BY n.checked) FROM (
    SELECT DISTINCT ON (c.checked) c.checked, c.verdict FROM projections.screenings c
    WHERE c.deposit = d.deposit ORDER BY c.checked, c.row DESC) n),
  d.seen_at, d.changed_at, d.entry, m.log_size, m.log_root
FROM projections.deposits d LEFT JOIN projections.accounts a ON a.account = d.account CROSS JOIN log.moment m
UNION ALL
SELECT CASE WHEN b.purpose = 'write_off' THEN 'write_off' WHEN b.received > 0 THEN 'booked_in' ELSE 'booked_out' END, a.client, b.account, a.kind, b.asset,
  CASE WHEN b.received > 0 THEN b.received ELSE b.paid END, NULL, NULL, p.state, NULL, NULL,
  (SELECT count(*) FROM projections.votes r WHERE r.proposal = b.proposal AND r.vote = 'approve'),
  p.approvals_needed, p.policy_version, NULL, p.opened_at, p.changed_at, b.entry, m.log_size, m.log_root
FROM projections.postings b JOIN projections.proposals p ON p.proposal = b.proposal
  LEFT JOIN projections.accounts a ON a.account = b.account CROSS JOIN log.moment m;
COMMENT ON VIEW movements IS 'Deposits, withdrawals, calls of contracts (projections.transfers has their functions), each account''s part in a book transfer between accounts (booked_in, booked_out), funds that were stolen or that their issuer removed (write_off), and transfers between the institution''s own wallets and addresses (internal). A batch appears as its withdrawals. The compliance server keeps Travel Rule messages.';
COMMENT ON COLUMN movements.account_kind IS 'client, or house for the institution''s own funds.';
COMMENT ON COLUMN movements.transaction IS 'Where the movement is on the blockchain.';
COMMENT ON COLUMN movements.fee IS 'What the network took, in the network''s own currency.';
COMMENT ON COLUMN movements.service_fee IS 'What the institution charged the client for a withdrawal, in its asset. It went to a house account, and the institution paid the network fee.';
COMMENT ON COLUMN movements.policy_version IS 'The policy by which the withdrawal or book transfer was judged: projections.policies has its text.';
COMMENT ON COLUMN movements.checks IS 'What compliance has checked, such as the travel rule, each with its newest verdict: clear, refuse or waiting. Empty: nothing.';

CREATE VIEW segregation AS
SELECT w.network, d.address, d.wallet, w.pool, CASE WHEN d.account IS NULL THEN 'change' WHEN a.kind = 'house' THEN 'house' ELSE 'one client' END AS holds_for,
  a.client, d.account, u.first_used_at, u.last_used_at, greatest(d.entry, u.entry) AS entry, m.log_size, m.log_root
FROM projections.addresses d JOIN projections.wallets w ON w.wallet = d.wallet
  LEFT JOIN projections.accounts a ON a.account = d.account
  CROSS JOIN LATERAL (SELECT min(s.seen_at) AS first_used_at, max(s.seen_at) AS last_used_at, max(s.entry) AS entry
    FROM projections.deposits s WHERE s.address = d.address AND s.wallet = d.wallet AND s.state <> 'reverted') u
  CROSS JOIN log.moment m;
COMMENT ON VIEW segregation IS 'Whose assets arrive at each address. The log accepts no address for a second client.';
COMMENT ON COLUMN segregation.holds_for IS 'change: what is left of the wallet''s coins after a withdrawal, for all clients of the wallet. house: the institution''s own funds.';
COMMENT ON COLUMN segregation.first_used_at IS 'When the first deposit arrived. Empty: none has.';

CREATE VIEW reconciliation AS
SELECT d.found_at::date AS day, d.kind #>> '{balance,asset}' AS asset, (d.kind #>> '{balance,wallet}')::uuid AS wallet,
  (d.kind #>> '{balance,ledger}')::numeric AS ledger, (d.kind #>> '{balance,chain}')::numeric AS chain,
  (d.kind #>> '{balance,chain}')::numeric - (d.kind #>> '{balance,ledger}')::numeric AS discrepancy,
  d.about, coalesce(d.resolved_at, m.log_time) - d.found_at AS age, d.owner, d.resolved_at AS closed_at,
  d.resolved_by AS closed_by, d.reason, d.entry, m.log_size, m.log_root
FROM projections.discrepancies d CROSS JOIN log.moment m;
COMMENT ON VIEW reconciliation IS 'Discrepancies between the log and the blockchains. The institution looks for them regularly; a day without a row had none.';
COMMENT ON COLUMN reconciliation.age IS 'How long the discrepancy was open, or has been.';
COMMENT ON COLUMN reconciliation.owner IS 'The user who must explain the discrepancy.';
COMMENT ON COLUMN reconciliation.closed_by IS 'The user who explained it.';

CREATE VIEW reserves AS
SELECT r.epoch, r.state, r.opened_at, r.closed_at, r.closed_by, t.asset, (t.total ->> 'owed')::numeric AS owed,
  (t.total ->> 'house')::numeric AS own_funds,
  (t.total ->> 'held')::numeric AS held, (t.total ->> 'unproven')::numeric AS unproven,
  coalesce((t.total ->> 'frozen')::numeric, 0) AS frozen, coalesce((t.total ->> 'pool_shortfall')::numeric, 0) AS pool_shortfall,
  trunc((t.total ->> 'held')::numeric / nullif((t.total ->> 'owed')::numeric, 0), 4) AS ratio,
  r.root, r.reason, k.confirmed_by, k.disputes, greatest(r.entry, k.entry) AS entry, m.log_size, m.log_root
FROM projections.reserves r LEFT JOIN LATERAL jsonb_each(r.totals) AS t (asset, total) ON true
  CROSS JOIN LATERAL (SELECT array_agg(DISTINCT s.remarked_by) FILTER (WHERE s.remark = 'confirmed') AS confirmed_by,
    count(*) FILTER (WHERE s.remark = 'disputed') AS disputes, max(s.entry) AS entry
    FROM projections.reserve_remarks s WHERE s.epoch = r.epoch) k
  CROSS JOIN log.moment m;
COMMENT ON VIEW reserves IS 'Proofs of reserves by asset. `strongroom-replay reserves --epoch` derives one again.';
COMMENT ON COLUMN reserves.own_funds IS 'The total of the house accounts, which is not a part of owed.';
COMMENT ON COLUMN reserves.held IS 'What wallets hold whose keys have signed for this proof.';
COMMENT ON COLUMN reserves.unproven IS 'What is not counted: wallets whose keys have not signed, and Lightning nodes.';
COMMENT ON COLUMN reserves.frozen IS 'The part of held and unproven that the token''s issuer has frozen.';
COMMENT ON COLUMN reserves.pool_shortfall IS 'How much less single pools held than their clients were owed. Unless it is 0, clients were not covered, whatever the ratio. See pool_reserves.';
COMMENT ON COLUMN reserves.root IS 'The hash to which every client''s file leads.';
COMMENT ON COLUMN reserves.confirmed_by IS 'Auditors and regulators who have derived it again from the log.';
COMMENT ON COLUMN reserves.disputes IS 'How often an auditor or regulator has disputed it. projections.reserve_remarks says why.';

CREATE VIEW pool_reserves AS
SELECT r.epoch, r.opened_at, p.pool, t.asset, s.owed, (t.total ->> 'house')::numeric AS own_funds, s.held,
  (t.total ->> 'unproven')::numeric AS unproven, greatest(s.owed - s.held, 0) AS shortfall, r.entry, m.log_size, m.log_root
FROM projections.reserves r CROSS JOIN LATERAL jsonb_each(r.pools) AS p (pool, totals)
  CROSS JOIN LATERAL jsonb_each(p.totals) AS t (asset, total)
  CROSS JOIN LATERAL (SELECT (t.total ->> 'owed')::numeric AS owed, (t.total ->> 'held')::numeric AS held) s
  CROSS JOIN log.moment m;
COMMENT ON VIEW pool_reserves IS 'Sealed proofs of reserves by pool and asset. A proof has no rows here if all wallets were in the omnibus pool.';

CREATE VIEW keys_and_quorums AS
SELECT k.key, k.protocol, k.threshold, cardinality(k.participants) AS participant_count, k.participants AS signers, k.state,
  k.wallets, k.requested_at, k.epoch AS shares, b.backups, b.drilled_at, k.reason, k.changed_at,
  greatest(k.entry, b.entry) AS entry, m.log_size, m.log_root
FROM projections.keys k
  CROSS JOIN LATERAL (SELECT count(*) FILTER (WHERE s.epoch = k.epoch) AS backups, min(s.drilled_at) AS drilled_at,
    max(s.entry) AS entry FROM projections.key_backups s WHERE s.key = k.key) b
  CROSS JOIN log.moment m;
COMMENT ON VIEW keys_and_quorums IS 'Keys, and how many signers must use each together. projections.key_steps has their ceremonies.';
COMMENT ON COLUMN keys_and_quorums.state IS 'retired: its wallets were rotated. quarantined: no signer uses it until a quorum releases it.';
COMMENT ON COLUMN keys_and_quorums.shares IS 'How often the key got new shares, because signers changed or shares were renewed. It starts at 1.';
COMMENT ON COLUMN keys_and_quorums.backups IS 'How many signers have a backup of their present share.';
COMMENT ON COLUMN keys_and_quorums.drilled_at IS 'The oldest test of a backup.';

CREATE VIEW policy_and_users AS
SELECT p.kind, p.state, p.initiator, p.approvals_needed,
  ARRAY(SELECT r.approver FROM projections.votes r WHERE r.proposal = p.proposal AND r.vote = 'approve'
    ORDER BY r.row) AS approved_by,
  ARRAY(SELECT r.approver FROM projections.votes r WHERE r.proposal = p.proposal AND r.vote = 'reject'
    ORDER BY r.row) AS rejected_by,
  p.opened_at, p.changed_at, p.subject, p.reason, p.entry, m.log_size, m.log_root
FROM projections.proposals p CROSS JOIN log.moment m WHERE p.kind NOT IN ('transfer', 'book_transfer')
UNION ALL
SELECT 'policy_tightened', 'completed', o.officer, 0, '{}', '{}', o.in_force_since, o.in_force_since, o.policy, NULL,
  o.entry, m.log_size, m.log_root
FROM projections.policies o CROSS JOIN log.moment m WHERE o.officer IS NOT NULL;
COMMENT ON VIEW policy_and_users IS 'Every change that was asked for, also refused ones: of policies, users, signers and keys.';
COMMENT ON COLUMN policy_and_users.kind IS 'policy_tightened: one officer can forbid more, which needs no quorum.';
COMMENT ON COLUMN policy_and_users.initiator IS 'The user who asked. This user can''t approve.';

CREATE VIEW findings AS
SELECT f.kind, f.message, f.position AS entry, m.log_size, m.log_root
FROM log.findings f CROSS JOIN log.moment m WHERE f.position <= m.log_size;
COMMENT ON VIEW findings IS 'Entries that break no rule, but fail another check of `strongroom-replay verify`. Empty if all is well.';

CREATE VIEW integrity AS
SELECT c.size, encode(c.root, 'hex') AS root, c.witnesses, c.seen_at, c.root = e.root AS same_log, c.size AS entry,
  m.log_size, m.log_root
FROM log.checkpoints c CROSS JOIN log.moment m LEFT JOIN log.entries e ON e.position = c.size
WHERE c.size <= m.log_size;
COMMENT ON VIEW integrity IS 'What independent witnesses have seen of the log. All rows are of one log, because each root was computed from the entries here.';
COMMENT ON COLUMN integrity.seen_at IS 'When this database got the checkpoint, by its own clock.';
COMMENT ON COLUMN integrity.same_log IS 'false: the witnesses have seen another log. Keep log.checkpoints: it proves that the institution signed both.';

REVOKE CREATE ON SCHEMA public FROM PUBLIC;
DO $$ BEGIN
  EXECUTE format('REVOKE TEMPORARY ON DATABASE %I FROM PUBLIC', current_database());
END $$;
DO $$ BEGIN
  -- So that `strongroom-mirror postgres query` can act as an analyst.
  IF NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN
    EXECUTE format('GRANT strongroom_analyst TO %I', current_user);
  END IF;
EXCEPTION WHEN insufficient_privilege THEN NULL; END $$;
GRANT USAGE ON SCHEMA public, log, history, projections TO strongroom_analyst;
GRANT SELECT ON ALL TABLES IN SCHEMA public, log, history, projections TO strongroom_analyst;
