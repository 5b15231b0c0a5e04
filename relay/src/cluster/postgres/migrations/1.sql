-- The one row of the relay.
CREATE TABLE relay (
    is_single boolean PRIMARY KEY DEFAULT true CHECK (is_single),
    -- The peer id. A process with another key does not start.
    owner text NOT NULL,
    -- The name of an object that shows that a bucket belongs to this database.
    mark text NOT NULL,
    -- While a folder is partly copied, no process starts.
    is_importing boolean NOT NULL DEFAULT false,
    -- Only written, to wait for a synchronous standby.
    synced timestamptz,
    record bytea
);

-- An edit is one update of one row. It changes no indexed column, and the free part of the page
-- takes the new row, so it writes no index entries (a heap-only tuple). An index is ciphertext and
-- random ids, so compression would gain nothing.
CREATE TABLE mailboxes (
    name bytea PRIMARY KEY,
    -- Random, so that none comes back after a restore.
    version bigint NOT NULL,
    bytes bigint NOT NULL,
    due timestamptz NOT NULL,
    index bytea NOT NULL
) WITH (fillfactor = 60, toast_tuple_target = 8160);
CREATE INDEX ON mailboxes (due);

-- Each object of a mailbox. `bytes` is null if they are in the bucket.
CREATE TABLE objects (
    name bytea REFERENCES mailboxes,
    id bytea,
    bytes bytea,
    PRIMARY KEY (name, id)
) WITH (toast_tuple_target = 8160);

-- The deleted objects that are still in the bucket.
CREATE TABLE garbage (
    name bytea,
    id bytea,
    due timestamptz NOT NULL,
    PRIMARY KEY (name, id)
);
CREATE INDEX ON garbage (due);

-- The subjects that each index names.
CREATE TABLE shares (
    name bytea REFERENCES mailboxes ON DELETE CASCADE,
    subject text,
    bytes bigint NOT NULL,
    is_creator boolean NOT NULL,
    PRIMARY KEY (name, subject)
) WITH (fillfactor = 90);
CREATE INDEX ON shares (subject);

-- The sums over all mailboxes. They are split, because a commit locks its row.
CREATE TABLE totals (
    shard integer PRIMARY KEY,
    mailboxes bigint NOT NULL DEFAULT 0,
    bytes bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 25);
INSERT INTO totals SELECT generate_series(0, 63);

CREATE FUNCTION update_totals() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    before bigint := coalesce(old.bytes, 0);
    after bigint := coalesce(new.bytes, 0);
BEGIN
    UPDATE gossipstore.totals
    SET mailboxes = mailboxes + (after > 0)::integer - (before > 0)::integer, bytes = bytes + after - before
    WHERE shard = get_byte(coalesce(new.name, old.name), 0) % 64;
    RETURN NULL;
END
$$;
CREATE TRIGGER totals_on_insert_or_delete AFTER INSERT OR DELETE ON mailboxes
FOR EACH ROW EXECUTE FUNCTION update_totals();
CREATE TRIGGER totals_on_update AFTER UPDATE ON mailboxes
FOR EACH ROW WHEN (old.bytes <> new.bytes) EXECUTE FUNCTION update_totals();

-- The other tables are unlogged: a crash or a failover empties them, and the processes write them
-- again from memory.

CREATE UNLOGGED TABLE processes (
    id bigint PRIMARY KEY,
    address text NOT NULL,
    heartbeat timestamptz NOT NULL DEFAULT now()
);

CREATE UNLOGGED TABLE reservations (
    peer bytea,
    process bigint REFERENCES processes ON DELETE CASCADE,
    -- Tells apart the reservations of a peer at one process.
    number bigint NOT NULL,
    since timestamptz NOT NULL,
    PRIMARY KEY (peer, process)
);
CREATE INDEX ON reservations (process);

CREATE UNLOGGED TABLE registrations (
    namespace bytea,
    peer bytea,
    process bigint REFERENCES processes ON DELETE CASCADE,
    record bytea NOT NULL,
    -- The lifetime that the peer has asked for. Its process removes the row when that ends.
    seconds bigint NOT NULL,
    PRIMARY KEY (namespace, peer, process)
);
CREATE INDEX ON registrations (process);

-- A token bucket for the daily traffic of each subject.
CREATE UNLOGGED TABLE traffic (
    subject text PRIMARY KEY,
    full_at timestamptz NOT NULL
) WITH (fillfactor = 70);
