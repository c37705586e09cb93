CREATE SCHEMA IF NOT EXISTS "orderworker";

CREATE TABLE "orderworker".migration (
    version    integer PRIMARY KEY,
    applied_at timestamptz NOT NULL DEFAULT now()
);

-- One row per message. It is a claim while version is not null, and a commit otherwise.
CREATE TABLE "orderworker".inbox (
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

CREATE INDEX inbox_expires_at ON "orderworker".inbox (expires_at) WHERE expires_at IS NOT NULL;

-- One row per commit with outgoing messages. It is deleted once they are sent, unless they are kept
-- for replay until expires_at. Rows are short-lived, so the table needs frequent vacuuming.
CREATE TABLE "orderworker".outbox (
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

CREATE INDEX outbox_unsent ON "orderworker".outbox (id) WHERE expires_at IS NULL;
CREATE INDEX outbox_expires_at ON "orderworker".outbox (expires_at) WHERE expires_at IS NOT NULL;

CREATE TABLE "orderworker".manifest (
    number integer PRIMARY KEY,
    entry  json NOT NULL
);

-- The actions of operators, and the dead letters that those have removed. The columns before entry
-- repeat its members for searching, with a backslash written as \\ and NUL as \0.
CREATE TABLE "orderworker".journal (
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

CREATE INDEX journal_at ON "orderworker".journal (at, number);
CREATE INDEX journal_sequence ON "orderworker".journal (sequence);

CREATE TABLE "orderworker".archive (
    id         text COLLATE "C" PRIMARY KEY,
    data       bytea NOT NULL,
    expires_at timestamptz NOT NULL
);

CREATE INDEX archive_expires_at ON "orderworker".archive (expires_at);

INSERT INTO "orderworker".migration (version) VALUES (1);
-- Lists the messages of a partition. An index on an expression also covers the rows of earlier
-- releases. The JSON operators fail on an escaped NUL anywhere in a record, so it is replaced.
--
-- Building an index in a transaction blocks every commit meanwhile. On an inbox that is in use,
-- first run this statement outside a transaction, as the migrate command does:
--
-- CREATE INDEX CONCURRENTLY inbox_partition ON "orderworker".inbox ((replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') COLLATE "C", written_at) WHERE (replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') IS NOT NULL;
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = to_regclass('"orderworker".inbox_partition') AND indisvalid) THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT FROM "orderworker".inbox OFFSET 10000) THEN
        RAISE EXCEPTION 'the inbox has more than 10,000 rows, so building the index inbox_partition here would block commits'
            USING HINT = 'First run the CREATE INDEX CONCURRENTLY statement in the comment of this migration. If that has failed before, drop the invalid index.';
    END IF;

    CREATE INDEX inbox_partition ON "orderworker".inbox ((replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') COLLATE "C", written_at)
        WHERE (replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') IS NOT NULL;
END
$$;

INSERT INTO "orderworker".migration (version) VALUES (2);
-- Finds the claims that are held or in doubt. Committed rows are not in the index.
--
-- Building an index in a transaction blocks every commit meanwhile. On an inbox that is in use,
-- first run this statement outside a transaction, as the migrate command does:
--
-- CREATE INDEX CONCURRENTLY inbox_claimed ON "orderworker".inbox (written_at) WHERE version IS NOT NULL AND NOT released;
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = to_regclass('"orderworker".inbox_claimed') AND indisvalid) THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT FROM "orderworker".inbox OFFSET 10000) THEN
        RAISE EXCEPTION 'the inbox has more than 10,000 rows, so building the index inbox_claimed here would block commits'
            USING HINT = 'First run the CREATE INDEX CONCURRENTLY statement in the comment of this migration. If that has failed before, drop the invalid index.';
    END IF;

    CREATE INDEX inbox_claimed ON "orderworker".inbox (written_at) WHERE version IS NOT NULL AND NOT released;
END
$$;

INSERT INTO "orderworker".migration (version) VALUES (3);
-- Finds the commits with a step in doubt. Other rows are not in the index. An index on a condition
-- also covers the rows of earlier releases. jsonb cannot hold an escaped NUL, so it is replaced.
--
-- Building an index in a transaction blocks every commit meanwhile. On an inbox that is in use,
-- first run this statement outside a transaction, as the migrate command does:
--
-- CREATE INDEX CONCURRENTLY inbox_in_doubt ON "orderworker".inbox (written_at) WHERE version IS NULL AND record::text LIKE '%"steps"%' AND jsonb_path_exists(replace(record::text, E'\\u0000', E'\\u0001')::jsonb, '$.steps[*] ? (@.name != "" && !exists(@.result))');
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = to_regclass('"orderworker".inbox_in_doubt') AND indisvalid) THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT FROM "orderworker".inbox OFFSET 10000) THEN
        RAISE EXCEPTION 'the inbox has more than 10,000 rows, so building the index inbox_in_doubt here would block commits'
            USING HINT = 'First run the CREATE INDEX CONCURRENTLY statement in the comment of this migration. If that has failed before, drop the invalid index.';
    END IF;

    CREATE INDEX inbox_in_doubt ON "orderworker".inbox (written_at)
        WHERE version IS NULL AND record::text LIKE '%"steps"%'
            AND jsonb_path_exists(replace(record::text, E'\\u0000', E'\\u0001')::jsonb, '$.steps[*] ? (@.name != "" && !exists(@.result))');
END
$$;

INSERT INTO "orderworker".migration (version) VALUES (4);

-- Data
INSERT INTO orderworker.archive (id, data, expires_at)
OVERRIDING SYSTEM VALUE VALUES ('NLTE3SWFXLBMV5H55HG3VH3UOI.message-1c168adb00d208e4', E'\\x005370c00a054040700036ee804043005372c17d08a315782d6f70742d73657175656e63652d6e756d626572810000000000000001a313782d6f70742d656e7175657565642d74696d6583000001a2bc182c40a312782d6f70742d6c6f636b65642d756e74696c83000001a2bc1916dea317782d6f70742d646561646c65747465722d736f75726365a1066f7264657273005373d00000000f00000001a109646973636172646564005374d10000011c0000000ea1116f72646572776f726b65722d73746f7265a13c3132372e302e302e312f6f72646572776f726b65725f706e356e696a673466706f346d6e636b62796b78763375656d752f6f72646572776f726b6572a110446561644c6574746572526561736f6ea1064f6e486f6c64a11a446561644c65747465724572726f724465736372697074696f6ea104646f776ea1126f72646572776f726b65722d726561736f6ea1064f6e486f6c64a1136f72646572776f726b65722d70726f6772616da106726576696577a1136f72646572776f726b65722d76657273696f6ea10b646576656c6f706d656e74a1176f72646572776f726b65722d646f63756d656e742d6964a1157e666f722e7265766965772e646973636172646564005375a00d7b22616d6f756e74223a34307d', '2027-01-27 10:00:30.59816+00');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.M~C3~BCller~20~E6~9D~B1~E4~BA~AC', 'billing', 'Müller 東京', '2026-12-28 10:00:30.486039+00', '2126-12-04 10:00:30.48604+00', NULL, 'false', E'{"format":1,"key":"\\"M\\\\u00fcller \\\\u6771\\\\u4eac\\" for billing","partition":"c-1","attempt":"2WZURQQZYWULCTO6W5YUL5BMTJ","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030484084,"enqueuedAt":"2026-12-28T10:00:30.484084637Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.a~2Fb~3Fc~23d~5Ce~27', 'billing', E'a/b?c#d\\e''', '2026-12-28 10:00:30.483722+00', '2126-12-04 10:00:30.483722+00', NULL, 'false', E'{"format":1,"key":"\\"a/b?c#d\\\\\\\\e''\\" for billing","partition":"c-1","attempt":"FPGMER45TBXZK6HZGGAG4PBOGU","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030481657,"enqueuedAt":"2026-12-28T10:00:30.481657834Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.held', 'billing', 'held', '2026-12-28 10:00:30.509372+00', NULL, 'Y2HY7B5BJH2ONCCSEJKLLMLCFF', 'false', '{"format":1,"key":"held for billing","partition":"c-1","attempt":"SFSHKZSWK7Y4QPU5JNJBE4UVAZ","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030504525,"enqueuedAt":"2026-12-28T10:00:30.504525989Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"claim":{"number":1,"leaseSeconds":3153600000,"deadLettered":true}}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.ignored', 'billing', 'ignored', '2026-12-28 10:00:30.50098+00', '2126-12-04 10:00:30.50098+00', NULL, 'false', '{"format":1,"key":"ignored for billing","partition":"c-1","attempt":"TDQIYNRVF3OE3LAAEKTEA6X52T","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030497290,"enqueuedAt":"2026-12-28T10:00:30.497291026Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"ignored":"Cancelled","steps":[{"name":"charge","result":"12345678901234567890"}]}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.in-doubt', 'billing', 'in-doubt', '2026-12-28 10:00:30.497069+00', NULL, 'JAQDRJ7ECULVH4JZXM5SIS3F26', 'false', '{"format":1,"key":"in-doubt for billing","partition":"c-1","attempt":"VID5RNYGNBEPS7W5UOWDHYVSEJ","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030493939,"enqueuedAt":"2026-12-28T10:00:30.493939202Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"steps":[{"name":"charge"}],"claim":{"number":1,"leaseSeconds":0}}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.p1', 'billing', 'p1', '2026-12-28 10:00:30.481285+00', '2126-12-04 10:00:30.481285+00', NULL, 'false', '{"format":1,"key":"p1 for billing","partition":"c-1","attempt":"Y5Y3NIHPFOMR52GA4GMTDV7OR3","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030478935,"enqueuedAt":"2026-12-28T10:00:30.4789362Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.partly-sent', 'billing', 'partly-sent', '2026-12-28 10:00:30.524657+00', '2126-12-04 10:00:30.524657+00', NULL, 'false', '{"format":1,"key":"partly-sent for billing","partition":"c-1","attempt":"M5LV7T6VR6FHDNAJFDUZT374QV","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030522185,"enqueuedAt":"2026-12-28T10:00:30.522185924Z","lineage":{"sent":[{"name":"first","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.M5LV7T6VR6FHDNAJFDUZT374QV~part.first"},{"name":"second","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.M5LV7T6VR6FHDNAJFDUZT374QV~part.second"}]},"program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"outbox":true}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.released', 'billing', 'released', '2026-12-28 10:00:30.504286+00', NULL, 'YBR6SWYN3OOP634GP25UPTMVIM', 'true', '{"format":1,"key":"released for billing","partition":"c-1","attempt":"CPAGUWSIHI2Q7TRGRYEFJ3BEQS","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030501234,"enqueuedAt":"2026-12-28T10:00:30.501234998Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"claim":{"number":1,"leaseSeconds":0,"onceOnly":true}}', NULL, NULL);
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.replayed', 'billing', 'replayed', '2026-12-28 10:00:30.519877+00', '2126-12-04 10:00:30.519877+00', NULL, 'false', '{"format":1,"key":"replayed for billing","partition":"c-1","attempt":"OWZOUFBS34AWG62DQWLMMT3YHJ","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030517736,"enqueuedAt":"2026-12-28T10:00:30.517736336Z","lineage":{"sent":[{"name":"first","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.OWZOUFBS34AWG62DQWLMMT3YHJ~part.first"},{"name":"second","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.OWZOUFBS34AWG62DQWLMMT3YHJ~part.second"}]},"program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"outbox":true}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.resumable', 'billing', 'resumable', '2026-12-28 10:00:30.493727+00', NULL, 'MGP26WOX5VDC2YGYRNVNZIO3H2', 'false', '{"format":1,"key":"resumable for billing","partition":"c-1","attempt":"6POFZXDLLOVBCDY76B4WFI3ZCH","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030489470,"enqueuedAt":"2026-12-28T10:00:30.489470458Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"steps":[{"name":"charge","result":"12345678901234567890"}],"claim":{"number":1,"leaseSeconds":0,"onceOnly":true}}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.unsent', 'billing', 'unsent', '2026-12-28 10:00:30.516342+00', '2126-12-04 10:00:30.516342+00', NULL, 'false', '{"format":1,"key":"unsent for billing","partition":"c-1","attempt":"EFWPZG5TMT7ECY6ERW5BCC6ESK","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030509576,"enqueuedAt":"2026-12-28T10:00:30.509576292Z","lineage":{"sent":[{"name":"first","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.EFWPZG5TMT7ECY6ERW5BCC6ESK~part.first"},{"name":"second","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.EFWPZG5TMT7ECY6ERW5BCC6ESK~part.second"}]},"program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"outbox":true}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.former.before-migration', 'former', 'before-migration', '2026-12-28 10:00:30.477249+00', '2126-12-04 10:00:30.477249+00', NULL, 'false', '{"format":1,"key":"before-migration for former","partition":"c-1","attempt":"GQVF7PGI4E6DH5GFJTN2LK2Q4W","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030473617,"enqueuedAt":"2026-12-28T10:00:30.473618056Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~sha256.b984f6131aaadb1b33dcbd720d9a1e12057053b60bc6b07d5e479451d64c50ec', 'billing', 'éééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééé', '2026-12-28 10:00:30.488973+00', '2126-12-04 10:00:30.488973+00', NULL, 'false', E'{"format":1,"key":"\\"\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\" for billing","partition":"c-1","attempt":"OZN5ETYD5UOA5K3XBMBIBB2KMO","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798452030486393,"enqueuedAt":"2026-12-28T10:00:30.486393619Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.journal (id, number, at, queue, sequence, plan, state, message_id, inbox_id, replaced_by, entry)
OVERRIDING SYSTEM VALUE VALUES ('MSWZCVCBU2SGXXSXRBVEQYXGMF-done', '2', '2026-12-28 10:00:30.601537+00', 'orders', '1', '', 'done', 'discarded', '~for.review.discarded', '', '{"id":"MSWZCVCBU2SGXXSXRBVEQYXGMF-done","actionId":"MSWZCVCBU2SGXXSXRBVEQYXGMF","state":"done","at":"2026-12-28T10:00:30.601537784Z","actor":"operator","why":"upgrade","queue":"orders","program":"review","sequence":1,"action":"discard","verdict":"never-applied","messageId":"discarded","documentId":"~for.review.discarded","enqueuedAt":"2026-12-28T10:00:30.528Z","reason":"OnHold","arrivedHash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","archive":"NLTE3SWFXLBMV5H55HG3VH3UOI","archivedUntil":"2027-01-27T10:00:30Z","result":"discarded"}');
INSERT INTO orderworker.journal (id, number, at, queue, sequence, plan, state, message_id, inbox_id, replaced_by, entry)
OVERRIDING SYSTEM VALUE VALUES ('MSWZCVCBU2SGXXSXRBVEQYXGMF-intended', '1', '2026-12-28 10:00:30.598747+00', 'orders', '1', '', 'intended', 'discarded', '~for.review.discarded', '', '{"id":"MSWZCVCBU2SGXXSXRBVEQYXGMF-intended","actionId":"MSWZCVCBU2SGXXSXRBVEQYXGMF","state":"intended","at":"2026-12-28T10:00:30.598747972Z","actor":"operator","why":"upgrade","queue":"orders","program":"review","sequence":1,"action":"discard","verdict":"never-applied","messageId":"discarded","documentId":"~for.review.discarded","enqueuedAt":"2026-12-28T10:00:30.528Z","reason":"OnHold","arrivedHash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","archive":"NLTE3SWFXLBMV5H55HG3VH3UOI","archivedUntil":"2027-01-27T10:00:30Z"}');
INSERT INTO orderworker.manifest (number, entry)
OVERRIDING SYSTEM VALUE VALUES ('1', '{"version":1,"source":"invoices","program":"billing","consumer":"former","key":"message-id","partition":"property:customer","claims":false,"inboxRecords":true,"unconfirmed":true,"at":"2026-12-28T10:00:30.472505824Z","actor":"operator","reason":"rename"}');
INSERT INTO orderworker.manifest (number, entry)
OVERRIDING SYSTEM VALUE VALUES ('2', '{"version":1,"source":"invoices","program":"billing","consumer":"billing","key":"message-id","partition":"property:customer","claims":false,"inboxRecords":true,"unconfirmed":true,"at":"2026-12-28T10:00:30.478221642Z","actor":"operator","reason":"rename","overlapUntil":"2126-12-04T10:00:30.478205743Z"}');
INSERT INTO orderworker.manifest (number, entry)
OVERRIDING SYSTEM VALUE VALUES ('3', '{"version":1,"source":"orders","namespace":"localhost","program":"review","consumer":"review","key":"message-id","partition":"key","settings":{"WORKER_DUPLICATE_DETECTION_WINDOW":"0s","WORKER_LOCK_DURATION":"1m0s","WORKER_MESSAGE_TTL":"1h0m0s"},"claims":false,"inboxRecords":true,"at":"2026-12-28T10:00:30.542699321Z"}');
INSERT INTO orderworker.outbox (id, partition, messages, unsent, replay_seconds, attempts, last_error, version, created_at, written_at, expires_at)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.partly-sent', 'c-1', E'[{"name":"first","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.M5LV7T6VR6FHDNAJFDUZT374QV~part.first","line":"{\\"message_id\\":\\"~for.billing.partly-sent~in.c-1~by.M5LV7T6VR6FHDNAJFDUZT374QV~part.first\\",\\"body\\":\\"{\\\\\\"amount\\\\\\":40}\\"}"},{"name":"second","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.M5LV7T6VR6FHDNAJFDUZT374QV~part.second","line":"{\\"message_id\\":\\"~for.billing.partly-sent~in.c-1~by.M5LV7T6VR6FHDNAJFDUZT374QV~part.second\\",\\"body\\":\\"{\\\\\\"b\\\\\\":12345678901234567890,\\\\\\"a\\\\\\":\\\\\\"Müller \\\\\\\\u0000\\\\\\"}\\"}"}]', '["second"]', '0', '1', 'down', 'DIK4TUDENKDJ6RISM653BGYTDY', '2026-12-28 10:00:30.524765+00', '2026-12-28 10:00:30.526417+00', NULL);
INSERT INTO orderworker.outbox (id, partition, messages, unsent, replay_seconds, attempts, last_error, version, created_at, written_at, expires_at)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.replayed', 'c-1', E'[{"name":"first","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.OWZOUFBS34AWG62DQWLMMT3YHJ~part.first","line":"{\\"message_id\\":\\"~for.billing.replayed~in.c-1~by.OWZOUFBS34AWG62DQWLMMT3YHJ~part.first\\",\\"body\\":\\"{\\\\\\"amount\\\\\\":40}\\"}"},{"name":"second","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.OWZOUFBS34AWG62DQWLMMT3YHJ~part.second","line":"{\\"message_id\\":\\"~for.billing.replayed~in.c-1~by.OWZOUFBS34AWG62DQWLMMT3YHJ~part.second\\",\\"body\\":\\"{\\\\\\"b\\\\\\":12345678901234567890,\\\\\\"a\\\\\\":\\\\\\"Müller \\\\\\\\u0000\\\\\\"}\\"}"}]', NULL, '0', '1', '', '6NMVHSDYK7V6LRXPECR5IMTPLE', '2026-12-28 10:00:30.519981+00', '2026-12-28 10:00:30.521953+00', '2126-12-04 10:00:30.521953+00');
INSERT INTO orderworker.outbox (id, partition, messages, unsent, replay_seconds, attempts, last_error, version, created_at, written_at, expires_at)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.unsent', 'c-1', E'[{"name":"first","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.EFWPZG5TMT7ECY6ERW5BCC6ESK~part.first","line":"{\\"message_id\\":\\"~for.billing.unsent~in.c-1~by.EFWPZG5TMT7ECY6ERW5BCC6ESK~part.first\\",\\"body\\":\\"{\\\\\\"amount\\\\\\":40}\\"}"},{"name":"second","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.EFWPZG5TMT7ECY6ERW5BCC6ESK~part.second","line":"{\\"message_id\\":\\"~for.billing.unsent~in.c-1~by.EFWPZG5TMT7ECY6ERW5BCC6ESK~part.second\\",\\"body\\":\\"{\\\\\\"b\\\\\\":12345678901234567890,\\\\\\"a\\\\\\":\\\\\\"Müller \\\\\\\\u0000\\\\\\"}\\"}"}]', '["first","second"]', '0', '0', 'cannot send to "stock": the broker returned an unexpected error. Error: down', 'C6HOZNDBPB5AIWHBRMGXERBSUL', '2026-12-28 10:00:30.516529+00', '2026-12-28 10:00:30.517578+00', NULL);
SELECT setval('orderworker.journal_number_seq', 2);
