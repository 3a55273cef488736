-- The tables of a log in PostgreSQL (15 or newer). The server creates them when it opens a database
-- without them. Triggers refuse every change of a row, except that the head can move forward, in one
-- transaction with its entries, in the session that has the log's lock, and that older entries move
-- unchanged from `tail` into `segments`
-- (docs/internals/decisions/0011-postgresql.md).

-- Roles belong to the whole cluster, so another database may have created them.
DO $$ BEGIN
  CREATE ROLE strongroom_sequencer NOLOGIN;
EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$;
DO $$ BEGIN
  CREATE ROLE strongroom_reader NOLOGIN;
EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$;

CREATE SCHEMA strongroom_log;

CREATE TABLE strongroom_log.format (format integer NOT NULL PRIMARY KEY);
INSERT INTO strongroom_log.format VALUES (2);

-- The newest entries, which aren't in a segment yet. `json` keeps the payload's bytes as they are.
CREATE TABLE strongroom_log.tail (
  position bigint NOT NULL PRIMARY KEY CHECK (position >= 1),
  entry    bytea NOT NULL CHECK (octet_length(entry) BETWEEN 1 AND 1024),
  payload  json NOT NULL)
  -- Truncating the file takes an exclusive lock, which would cancel queries on replicas.
  WITH (vacuum_truncate = false, toast.vacuum_truncate = false);
-- Not compressed, so that the length of long values is known without reading them.
ALTER TABLE strongroom_log.tail ALTER payload SET STORAGE EXTERNAL;
ALTER TABLE strongroom_log.tail ALTER entry SET STORAGE EXTERNAL;

-- Runs of consecutive entries, from position `first` to `last`. PostgreSQL compresses an array as a
-- whole, which saves far more than compressing each entry, because neighbors repeat each other.
CREATE TABLE strongroom_log.segments (
  last     bigint NOT NULL PRIMARY KEY,
  first    bigint NOT NULL,
  entries  bytea[] NOT NULL,
  payloads json[] NOT NULL,
  CONSTRAINT no_entry_is_missing
    CHECK (cardinality(entries) = last - first + 1 AND cardinality(payloads) = last - first + 1));
-- Without LZ4, PostgreSQL uses its own algorithm, which is slower and saves less.
DO $$ BEGIN
  ALTER TABLE strongroom_log.segments ALTER entries SET COMPRESSION lz4, ALTER payloads SET COMPRESSION lz4;
EXCEPTION WHEN feature_not_supported THEN NULL; END $$;

-- The whole log, for ad hoc queries and other tools. Any query of it decompresses all segments.
CREATE VIEW strongroom_log.entries AS
  SELECT first + number - 1 AS position, entry, payload
    FROM strongroom_log.segments, unnest(entries, payloads) WITH ORDINALITY AS sealed (entry, payload, number)
  UNION ALL SELECT position, entry, payload FROM strongroom_log.tail;

CREATE TABLE strongroom_log.leaf_tiles (
  number bigint NOT NULL PRIMARY KEY CHECK (number >= 0),
  hashes bytea NOT NULL CHECK (octet_length(hashes) = 8192));
ALTER TABLE strongroom_log.leaf_tiles ALTER hashes SET STORAGE EXTERNAL;

CREATE TABLE strongroom_log.subtrees (
  level  smallint NOT NULL CHECK (level BETWEEN 1 AND 7),
  number bigint NOT NULL CHECK (number >= 0),
  hash   bytea NOT NULL CHECK (octet_length(hash) = 32),
  PRIMARY KEY (level, number));

CREATE TABLE strongroom_log.outcomes (
  caller         text COLLATE "C" NOT NULL,
  key            text COLLATE "C" NOT NULL,
  request_sha256 bytea NOT NULL CHECK (octet_length(request_sha256) = 32),
  outcome        bytea NOT NULL,
  position       bigint CHECK (position >= 1),
  PRIMARY KEY (caller, key));
-- With this index, a backup finds the new responses.
CREATE INDEX outcomes_by_position ON strongroom_log.outcomes (position);

-- The columns that postgres-es expects, so that programs which use it can read the log. A stream
-- without an id, such as `governance`, has its name as the id. PostgreSQL has no text with the character
-- \u0000, and one in a comment must not make the view unreadable.
CREATE VIEW strongroom_log.events AS
  SELECT aggregate_type, aggregate_id,
    row_number() OVER (PARTITION BY aggregate_type, aggregate_id ORDER BY position, number)
      AS sequence,
    event_type, '1'::text AS event_version, payload, metadata
  FROM (
    SELECT position, number, split_part(element ->> 0, '-', 1) AS aggregate_type,
      regexp_replace(element ->> 0, '^[^-]*-', '') AS aggregate_id,
      element ->> 1 AS event_type, element -> 2 AS payload,
      json_build_object('position', position::text, 'time', line ->> 'time',
        'actor', line ->> 'actor') AS metadata
    FROM strongroom_log.entries
      CROSS JOIN LATERAL (SELECT convert_from(entry, 'UTF8')::json AS line) AS read
      CROSS JOIN LATERAL json_array_elements(replace(payload::text, '\u0000', '\ufffd')::json)
        WITH ORDINALITY AS elements (element, number)
    -- The first element is the command.
    WHERE number > 1) AS events;

-- One row. `previous` is the position before the last transaction; `fencing_token` counts the sequencers.
CREATE TABLE strongroom_log.head (
  id       smallint NOT NULL PRIMARY KEY CHECK (id = 1),
  position bigint NOT NULL CHECK (position >= 0),
  leaf     bytea NOT NULL CHECK (octet_length(leaf) = 32),
  root     bytea NOT NULL CHECK (octet_length(root) = 32),
  fencing_token     bigint NOT NULL CHECK (fencing_token >= 0),
  previous bigint NOT NULL CHECK (previous BETWEEN 0 AND position));
INSERT INTO strongroom_log.head VALUES (1, 0, decode(repeat('00', 32), 'hex'), sha256(''), 0, 0);

CREATE FUNCTION strongroom_log.refuse_change() RETURNS trigger
  LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RAISE EXCEPTION 'strongroom_log.% is append-only: % is refused', TG_TABLE_NAME, TG_OP
    USING ERRCODE = 'insufficient_privilege';
END $$;

-- Rows can only be added in a transaction that has moved the head. `head_is_filled` checks them at its
-- end.
CREATE FUNCTION strongroom_log.follow_the_head() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM strongroom_log.head WHERE xmin = pg_current_xact_id()::xid) THEN
    RAISE EXCEPTION 'rows of strongroom_log.% come only with a move of the head', TG_TABLE_NAME
      USING ERRCODE = 'insufficient_privilege';
  END IF;
  RETURN NULL;
END $$;

-- The numbers of the log's advisory lock are "SRlg" and 1. The sequencer's session has it.
CREATE FUNCTION strongroom_log.move_the_head() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF NOT EXISTS (
    SELECT FROM pg_locks
    WHERE locktype = 'advisory' AND pid = pg_backend_pid() AND granted AND mode = 'ExclusiveLock'
      AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
      AND classid = 1397910631 AND objid = 1 AND objsubid = 2) THEN
    RAISE EXCEPTION 'this session does not hold the lock of the log'
      USING ERRCODE = 'insufficient_privilege';
  END IF;
  IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
    RAISE EXCEPTION 'synchronous_commit is %: the log would not be durable',
      current_setting('synchronous_commit') USING ERRCODE = 'insufficient_privilege';
  END IF;
  IF NOT (NEW.id = OLD.id AND (
    (NEW.fencing_token = OLD.fencing_token AND NEW.position > OLD.position AND NEW.leaf <> OLD.leaf
      AND NEW.root <> OLD.root)
    OR (NEW.fencing_token IN (OLD.fencing_token, OLD.fencing_token + 1) AND NEW.position = OLD.position
      AND NEW.leaf = OLD.leaf AND NEW.root = OLD.root))) THEN
    RAISE EXCEPTION 'the head of the log only moves on'
      USING ERRCODE = 'insufficient_privilege';
  END IF;
  NEW.previous := OLD.position;
  RETURN NEW;
END $$;

-- Checks at the end of the transaction that the entries between the old and the new head are complete,
-- that no entry follows them, and that the head has the leaf of the last one.
CREATE FUNCTION strongroom_log.head_is_filled() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  found_rows bigint;
  last_row bigint;
BEGIN
  SELECT count(*), coalesce(max(position), NEW.previous) INTO found_rows, last_row
    FROM strongroom_log.tail WHERE position > NEW.previous;
  IF found_rows <> NEW.position - NEW.previous OR last_row <> NEW.position THEN
    RAISE EXCEPTION 'the head moved from % to %, but % entries came, the last at %',
      NEW.previous, NEW.position, found_rows, last_row USING ERRCODE = 'integrity_constraint_violation';
  END IF;
  IF found_rows > 0 AND NEW.leaf IS DISTINCT FROM (
    SELECT sha256('\x00'::bytea || entry) FROM strongroom_log.tail
    WHERE position = NEW.position) THEN
    RAISE EXCEPTION 'the head at % has a leaf that is not that of the entry there', NEW.position
      USING ERRCODE = 'integrity_constraint_violation';
  END IF;
  RETURN NULL;
END $$;

-- Fills a new segment with the entries of `tail` up to its `last`. It ignores any other inserted
-- value, so a segment can only have what `tail` had. The entries of this transaction can't be sealed
-- yet, because `head_is_filled` looks for them in `tail`.
CREATE FUNCTION strongroom_log.seal() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  NEW.first := (SELECT coalesce(max(last), 0) + 1 FROM strongroom_log.segments);
  IF NEW.last NOT BETWEEN NEW.first AND (SELECT previous FROM strongroom_log.head WHERE id = 1) THEN
    RAISE EXCEPTION 'a segment from % to % would not have only committed entries', NEW.first, NEW.last
      USING ERRCODE = 'integrity_constraint_violation';
  END IF;
  SELECT array_agg(entry ORDER BY position), array_agg(payload ORDER BY position)
    INTO NEW.entries, NEW.payloads
    FROM strongroom_log.tail WHERE position BETWEEN NEW.first AND NEW.last;
  RETURN NEW;
END $$;

-- These three keep each entry in exactly one of `tail` and `segments`.
CREATE FUNCTION strongroom_log.delete_sealed() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  DELETE FROM strongroom_log.tail WHERE position BETWEEN NEW.first AND NEW.last;
  RETURN NULL;
END $$;

CREATE FUNCTION strongroom_log.keep_unsealed() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF (SELECT max(position) FROM deleted) > (SELECT coalesce(max(last), 0) FROM strongroom_log.segments) THEN
    RAISE EXCEPTION 'strongroom_log.tail is append-only: only sealed entries can be deleted'
      USING ERRCODE = 'insufficient_privilege';
  END IF;
  RETURN NULL;
END $$;

CREATE FUNCTION strongroom_log.refuse_sealed() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF (SELECT min(position) FROM inserted) <= (SELECT max(last) FROM strongroom_log.segments) THEN
    RAISE EXCEPTION 'a segment already has an entry at this position' USING ERRCODE = 'unique_violation';
  END IF;
  RETURN NULL;
END $$;

CREATE TRIGGER delete_sealed AFTER INSERT ON strongroom_log.segments
  FOR EACH ROW EXECUTE FUNCTION strongroom_log.delete_sealed();
CREATE TRIGGER keep_unsealed AFTER DELETE ON strongroom_log.tail REFERENCING OLD TABLE AS deleted
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.keep_unsealed();
CREATE TRIGGER refuse_sealed AFTER INSERT ON strongroom_log.tail REFERENCING NEW TABLE AS inserted
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_sealed();
CREATE TRIGGER seal BEFORE INSERT ON strongroom_log.segments
  FOR EACH ROW EXECUTE FUNCTION strongroom_log.seal();
CREATE TRIGGER follow_the_head BEFORE INSERT ON strongroom_log.segments
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.follow_the_head();
CREATE TRIGGER follow_the_head BEFORE INSERT ON strongroom_log.tail
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.follow_the_head();
CREATE TRIGGER follow_the_head BEFORE INSERT ON strongroom_log.leaf_tiles
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.follow_the_head();
CREATE TRIGGER follow_the_head BEFORE INSERT ON strongroom_log.subtrees
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.follow_the_head();
CREATE TRIGGER follow_the_head BEFORE INSERT ON strongroom_log.outcomes
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.follow_the_head();
CREATE TRIGGER move_the_head BEFORE UPDATE ON strongroom_log.head
  FOR EACH ROW EXECUTE FUNCTION strongroom_log.move_the_head();
CREATE CONSTRAINT TRIGGER head_is_filled AFTER UPDATE ON strongroom_log.head
  DEFERRABLE INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION strongroom_log.head_is_filled();

CREATE TRIGGER refuse_change BEFORE UPDATE OR TRUNCATE ON strongroom_log.tail
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_change();
CREATE TRIGGER refuse_change BEFORE UPDATE OR DELETE OR TRUNCATE ON strongroom_log.segments
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_change();
CREATE TRIGGER refuse_change BEFORE UPDATE OR DELETE OR TRUNCATE ON strongroom_log.leaf_tiles
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_change();
CREATE TRIGGER refuse_change BEFORE UPDATE OR DELETE OR TRUNCATE ON strongroom_log.subtrees
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_change();
CREATE TRIGGER refuse_change BEFORE UPDATE OR DELETE OR TRUNCATE ON strongroom_log.outcomes
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_change();
CREATE TRIGGER refuse_change BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON strongroom_log.format
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_change();
CREATE TRIGGER refuse_change BEFORE INSERT OR DELETE OR TRUNCATE ON strongroom_log.head
  FOR EACH STATEMENT EXECUTE FUNCTION strongroom_log.refuse_change();

-- These triggers also run if session_replication_role is "replica".
ALTER TABLE strongroom_log.tail ENABLE ALWAYS TRIGGER follow_the_head;
ALTER TABLE strongroom_log.tail ENABLE ALWAYS TRIGGER refuse_change;
ALTER TABLE strongroom_log.tail ENABLE ALWAYS TRIGGER keep_unsealed;
ALTER TABLE strongroom_log.tail ENABLE ALWAYS TRIGGER refuse_sealed;
ALTER TABLE strongroom_log.segments ENABLE ALWAYS TRIGGER delete_sealed;
ALTER TABLE strongroom_log.segments ENABLE ALWAYS TRIGGER seal;
ALTER TABLE strongroom_log.segments ENABLE ALWAYS TRIGGER follow_the_head;
ALTER TABLE strongroom_log.segments ENABLE ALWAYS TRIGGER refuse_change;
ALTER TABLE strongroom_log.leaf_tiles ENABLE ALWAYS TRIGGER follow_the_head;
ALTER TABLE strongroom_log.leaf_tiles ENABLE ALWAYS TRIGGER refuse_change;
ALTER TABLE strongroom_log.subtrees ENABLE ALWAYS TRIGGER follow_the_head;
ALTER TABLE strongroom_log.subtrees ENABLE ALWAYS TRIGGER refuse_change;
ALTER TABLE strongroom_log.outcomes ENABLE ALWAYS TRIGGER follow_the_head;
ALTER TABLE strongroom_log.outcomes ENABLE ALWAYS TRIGGER refuse_change;
ALTER TABLE strongroom_log.format ENABLE ALWAYS TRIGGER refuse_change;
ALTER TABLE strongroom_log.head ENABLE ALWAYS TRIGGER move_the_head;
ALTER TABLE strongroom_log.head ENABLE ALWAYS TRIGGER head_is_filled;
ALTER TABLE strongroom_log.head ENABLE ALWAYS TRIGGER refuse_change;

-- Issues the fencing token of a new sequencer, which invalidates the previous one.
CREATE FUNCTION strongroom_log.take_fencing_token() RETURNS bigint
  LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  UPDATE strongroom_log.head SET fencing_token = fencing_token + 1 RETURNING fencing_token;
$$;

-- Stores one batch or nothing. Returns false if the head has moved since the sequencer wrote last.
CREATE FUNCTION strongroom_log.append(
  of_fencing_token bigint, old_position bigint, old_leaf bytea,
  new_position bigint, new_leaf bytea, new_root bytea,
  payloads text[], new_entries bytea[],
  tile_numbers bigint[], tile_hashes bytea[],
  subtree_levels smallint[], subtree_numbers bigint[], subtree_hashes bytea[],
  callers text[], keys text[], requests bytea[], responses bytea[], positions bigint[]
) RETURNS boolean
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- Only the entries of complete leaf tiles are sealed, because proofs hash the others from `tail`.
  sealable bigint := old_position - old_position % 256;
  sealed bigint := (SELECT coalesce(max(last), 0) FROM strongroom_log.segments);
  tile_end bigint;
BEGIN
  UPDATE strongroom_log.head SET position = new_position, leaf = new_leaf, root = new_root
    WHERE fencing_token = of_fencing_token AND position = old_position AND leaf = old_leaf;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  IF new_position > old_position THEN
    INSERT INTO strongroom_log.tail (position, entry, payload)
      SELECT old_position + row.number, row.entry, row.payload::json
      FROM unnest(payloads, new_entries) WITH ORDINALITY AS row (payload, entry, number);
  END IF;
  -- Reading one entry decompresses its segment, so a segment ends with its tile, or after 512 KiB.
  WHILE sealed < sealable LOOP
    tile_end := sealed - sealed % 256 + 256;
    INSERT INTO strongroom_log.segments (last)
      SELECT coalesce(min(position) FILTER (WHERE bytes >= 524288), tile_end)
      FROM (SELECT position, sum(pg_column_size(payload)) OVER (ORDER BY position) AS bytes
        FROM strongroom_log.tail WHERE position > sealed AND position <= tile_end) AS sizes
      RETURNING last INTO sealed;
  END LOOP;
  IF cardinality(tile_numbers) > 0 THEN
    INSERT INTO strongroom_log.leaf_tiles SELECT * FROM unnest(tile_numbers, tile_hashes);
  END IF;
  IF cardinality(subtree_levels) > 0 THEN
    INSERT INTO strongroom_log.subtrees
      SELECT * FROM unnest(subtree_levels, subtree_numbers, subtree_hashes);
  END IF;
  IF cardinality(callers) > 0 THEN
    INSERT INTO strongroom_log.outcomes
      SELECT * FROM unnest(callers, keys, requests, responses, positions);
  END IF;
  RETURN true;
END $$;

-- What the log's servers share besides it, such as sessions (eventlog/store/src/key_values.rs). Auditors can't
-- read it.
CREATE SCHEMA strongroom_state;
CREATE TABLE strongroom_state.key_values (
  key     text COLLATE "C" NOT NULL PRIMARY KEY,
  version bigint NOT NULL,
  value   bytea NOT NULL);
GRANT USAGE ON SCHEMA strongroom_state TO strongroom_sequencer;
GRANT SELECT, INSERT, UPDATE, DELETE ON strongroom_state.key_values TO strongroom_sequencer;

REVOKE ALL ON ALL FUNCTIONS IN SCHEMA strongroom_log FROM PUBLIC;
GRANT USAGE ON SCHEMA strongroom_log TO strongroom_sequencer, strongroom_reader;
GRANT SELECT ON ALL TABLES IN SCHEMA strongroom_log TO strongroom_sequencer, strongroom_reader;
GRANT EXECUTE ON FUNCTION strongroom_log.take_fencing_token(), strongroom_log.append(bigint, bigint, bytea,
  bigint, bytea, bytea, text[], bytea[], bigint[], bytea[], smallint[], bigint[], bytea[], text[],
  text[], bytea[], bytea[], bigint[]) TO strongroom_sequencer;
-- So that an owner who is not a superuser can run the server.
DO $$ BEGIN
  IF NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN
    EXECUTE format('GRANT strongroom_sequencer, strongroom_reader TO %I', current_user);
  END IF;
EXCEPTION WHEN insufficient_privilege OR unique_violation THEN NULL; END $$;
