-- One row per message. It is a claim while version is not null, and a commit otherwise.
CREATE TABLE {schema}.inbox (
    id         text COLLATE "C" PRIMARY KEY,
    consumer   text NOT NULL,
    message_id text NOT NULL,
    written_at timestamptz NOT NULL,
    expires_at timestamptz,
    version    text,
    released   boolean NOT NULL,
    record     json NOT NULL,
    outcome    bytea,
    body       bytea
);

CREATE INDEX inbox_expires_at ON {schema}.inbox (expires_at) WHERE expires_at IS NOT NULL;

-- One row per commit with outgoing messages. It is deleted once they are sent, unless they are kept
-- for replay until expires_at. Rows are short-lived, so the table needs frequent vacuuming.
CREATE TABLE {schema}.outbox (
    id             text COLLATE "C" PRIMARY KEY,
    partition      text NOT NULL,
    messages       json NOT NULL,
    unsent         json,
    replay_seconds bigint NOT NULL,
    attempts       integer NOT NULL DEFAULT 0,
    last_error     text NOT NULL DEFAULT '',
    version        text NOT NULL,
    created_at     timestamptz NOT NULL,
    written_at     timestamptz NOT NULL,
    expires_at     timestamptz
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);

CREATE INDEX outbox_unsent ON {schema}.outbox (id) WHERE expires_at IS NULL;
CREATE INDEX outbox_expires_at ON {schema}.outbox (expires_at) WHERE expires_at IS NOT NULL;

CREATE TABLE {schema}.manifest (
    number integer PRIMARY KEY,
    entry  json NOT NULL
);

-- The actions of operators, and the dead letters that those have removed. The columns before entry
-- repeat its members for searching, with a backslash written as \\ and NUL as \0.
CREATE TABLE {schema}.journal (
    id          text COLLATE "C" PRIMARY KEY,
    number      bigint GENERATED ALWAYS AS IDENTITY,
    at          timestamptz NOT NULL,
    queue       text NOT NULL,
    sequence    bigint NOT NULL,
    plan        text NOT NULL,
    state       text NOT NULL,
    message_id  text NOT NULL,
    inbox_id    text NOT NULL,
    replaced_by text NOT NULL,
    entry       json NOT NULL
);

CREATE INDEX journal_at ON {schema}.journal (at, number);
CREATE INDEX journal_sequence ON {schema}.journal (sequence);

CREATE TABLE {schema}.archive (
    id         text COLLATE "C" PRIMARY KEY,
    data       bytea NOT NULL,
    expires_at timestamptz NOT NULL
);

CREATE INDEX archive_expires_at ON {schema}.archive (expires_at);
