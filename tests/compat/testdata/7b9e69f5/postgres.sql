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
OVERRIDING SYSTEM VALUE VALUES ('TEZRY6WX7654KBZGXK2RZ65EJ3.message-1c168adb00d208e4', E'\\x005370c00a054040700036ee804043005372c17d08a315782d6f70742d73657175656e63652d6e756d626572810000000000000001a313782d6f70742d656e7175657565642d74696d6583000001a2c17b94dfa312782d6f70742d6c6f636b65642d756e74696c83000001a2c17c8007a317782d6f70742d646561646c65747465722d736f75726365a1066f7264657273005373d00000000f00000001a109646973636172646564005374d10000011c0000000ea11a446561644c65747465724572726f724465736372697074696f6ea104646f776ea1116f72646572776f726b65722d73746f7265a13c3132372e302e302e312f6f72646572776f726b65725f3234616f35763568736a357477377362733373636a75346569712f6f72646572776f726b6572a1126f72646572776f726b65722d726561736f6ea1064f6e486f6c64a1136f72646572776f726b65722d70726f6772616da106726576696577a1136f72646572776f726b65722d76657273696f6ea10b646576656c6f706d656e74a1176f72646572776f726b65722d646f63756d656e742d6964a1157e666f722e7265766965772e646973636172646564a110446561644c6574746572526561736f6ea1064f6e486f6c64005375a00d7b22616d6f756e74223a34307d', '2027-01-28 11:07:11.721235+00');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.M~C3~BCller~20~E6~9D~B1~E4~BA~AC', 'billing', 'Müller 東京', '2026-12-29 11:07:11.068582+00', '2126-12-05 11:07:11.068582+00', NULL, 'false', E'{"format":1,"key":"\\"M\\\\u00fcller \\\\u6771\\\\u4eac\\" for billing","partition":"c-1","attempt":"DDTDAKGVRETAIF54WJOEQIFLW4","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431054018,"enqueuedAt":"2026-12-29T11:07:11.054020361Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.a~2Fb~3Fc~23d~5Ce~27', 'billing', E'a/b?c#d\\e''', '2026-12-29 11:07:11.0531+00', '2126-12-05 11:07:11.0531+00', NULL, 'false', E'{"format":1,"key":"\\"a/b?c#d\\\\\\\\e''\\" for billing","partition":"c-1","attempt":"4X3KF3E4V3F3MICQSM2QIKAVCM","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431033863,"enqueuedAt":"2026-12-29T11:07:11.033864838Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.held', 'billing', 'held', '2026-12-29 11:07:11.239259+00', NULL, 'JDT4T5JQXRYDVPMG3TTOPNLPHZ', 'false', '{"format":1,"key":"held for billing","partition":"c-1","attempt":"UI3KB5NDYCZUPEBVNKLHHSVSQM","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431207066,"enqueuedAt":"2026-12-29T11:07:11.207067373Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"claim":{"number":1,"leaseSeconds":3153600000,"deadLettered":true}}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.ignored', 'billing', 'ignored', '2026-12-29 11:07:11.181117+00', '2126-12-05 11:07:11.181117+00', NULL, 'false', '{"format":1,"key":"ignored for billing","partition":"c-1","attempt":"HP52DKGRYQ3HPS6XLVZG7Z7XRJ","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431155970,"enqueuedAt":"2026-12-29T11:07:11.15597153Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"ignored":"Cancelled","steps":[{"name":"charge","result":"12345678901234567890"}]}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.in-doubt', 'billing', 'in-doubt', '2026-12-29 11:07:11.152565+00', NULL, 'OLGGWKBE5I4SXVHYNDZWJLAV3U', 'false', E'{"format":1,"key":"in-doubt for billing","partition":"c-1","attempt":"37DNFAEWMBG5EVXDBK6WA4XKXY","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431131951,"enqueuedAt":"2026-12-29T11:07:11.13195248Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"steps":[{"name":"charge","shape":"{\\"kind\\":\\"uint64\\"}"}],"claim":{"number":1,"leaseSeconds":0}}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.p1', 'billing', 'p1', '2026-12-29 11:07:11.032921+00', '2126-12-05 11:07:11.032921+00', NULL, 'false', '{"format":1,"key":"p1 for billing","partition":"c-1","attempt":"ZJDZI6U4YXYYMU66RLVS7WVC36","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431017247,"enqueuedAt":"2026-12-29T11:07:11.017247591Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.partly-sent', 'billing', 'partly-sent', '2026-12-29 11:07:11.352491+00', '2126-12-05 11:07:11.352492+00', NULL, 'false', '{"format":1,"key":"partly-sent for billing","partition":"c-1","attempt":"4IYWWBDOCXTBPLRGBSHJOW62GF","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431341089,"enqueuedAt":"2026-12-29T11:07:11.341090105Z","lineage":{"sent":[{"name":"first","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.4IYWWBDOCXTBPLRGBSHJOW62GF~part.first"},{"name":"second","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.4IYWWBDOCXTBPLRGBSHJOW62GF~part.second"}]},"program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"outbox":true}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.released', 'billing', 'released', '2026-12-29 11:07:11.206656+00', NULL, 'C7MLY6AIWU5EQKSMUPL6DQ34KN', 'true', '{"format":1,"key":"released for billing","partition":"c-1","attempt":"T754WOUENUSNSZ4E2COZVAGZ42","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431181716,"enqueuedAt":"2026-12-29T11:07:11.181717569Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"claim":{"number":1,"leaseSeconds":0,"onceOnly":true}}', NULL, NULL);
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.replayed', 'billing', 'replayed', '2026-12-29 11:07:11.378051+00', '2126-12-05 11:07:11.378051+00', NULL, 'false', '{"format":1,"key":"replayed for billing","partition":"c-1","attempt":"NB2OBLNQF3T35KD3ZWQZNUDFQX","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431367358,"enqueuedAt":"2026-12-29T11:07:11.367359363Z","lineage":{"sent":[{"name":"first","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.NB2OBLNQF3T35KD3ZWQZNUDFQX~part.first"},{"name":"second","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.NB2OBLNQF3T35KD3ZWQZNUDFQX~part.second"}]},"program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"outbox":true}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.resumable', 'billing', 'resumable', '2026-12-29 11:07:11.131459+00', NULL, 'YGKEWYAFYRCHIR5WMO5W5XYNOF', 'false', '{"format":1,"key":"resumable for billing","partition":"c-1","attempt":"3HHCJDWUO6DXXWIIYQYW6UFFGM","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431091118,"enqueuedAt":"2026-12-29T11:07:11.091119506Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"steps":[{"name":"charge","result":"12345678901234567890"}],"claim":{"number":1,"leaseSeconds":0,"onceOnly":true}}', NULL, E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.unsent', 'billing', 'unsent', '2026-12-29 11:07:11.33312+00', '2126-12-05 11:07:11.33312+00', NULL, 'false', '{"format":1,"key":"unsent for billing","partition":"c-1","attempt":"FQVRO3S5D7SJTRJRPFOSDPFS4B","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431239631,"enqueuedAt":"2026-12-29T11:07:11.239632437Z","lineage":{"sent":[{"name":"first","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.FQVRO3S5D7SJTRJRPFOSDPFS4B~part.first"},{"name":"second","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.FQVRO3S5D7SJTRJRPFOSDPFS4B~part.second"}]},"program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"},"outbox":true}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~for.former.before-migration', 'former', 'before-migration', '2026-12-29 11:07:11.004326+00', '2126-12-05 11:07:11.004326+00', NULL, 'false', '{"format":1,"key":"before-migration for former","partition":"c-1","attempt":"PDEVXP5EACSZB3U5I4A3GAXH2T","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542430976719,"enqueuedAt":"2026-12-29T11:07:10.976720774Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)
OVERRIDING SYSTEM VALUE VALUES ('~sha256.b984f6131aaadb1b33dcbd720d9a1e12057053b60bc6b07d5e479451d64c50ec', 'billing', 'éééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééé', '2026-12-29 11:07:11.090205+00', '2126-12-05 11:07:11.090205+00', NULL, 'false', E'{"format":1,"key":"\\"\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\\\u00e9\\" for billing","partition":"c-1","attempt":"NNI3V7XZ3QTMNKXCIMGEOJXT5I","fingerprint":{"hash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","parameters":{"v":1,"alg":"sha256","form":"json"}},"sequenceNumber":1798542431069478,"enqueuedAt":"2026-12-29T11:07:11.069479589Z","program":"billing","programVersion":"1.2.3","route":{"subject":"Placed"}}', E'\\x7b2262223a31323334353637383930313233343536373839302c2261223a224dc3bc6c6c6572205c7530303030227d', E'\\x7b22616d6f756e74223a34307d');
INSERT INTO orderworker.journal (id, number, at, queue, sequence, plan, state, message_id, inbox_id, replaced_by, entry)
OVERRIDING SYSTEM VALUE VALUES ('CIY7IJV457RGEO6NZHW7SKW2DL-done', '2', '2026-12-29 11:07:11.748459+00', 'orders', '1', '', 'done', 'discarded', '~for.review.discarded', '', '{"id":"CIY7IJV457RGEO6NZHW7SKW2DL-done","actionId":"CIY7IJV457RGEO6NZHW7SKW2DL","state":"done","at":"2026-12-29T11:07:11.748459022Z","actor":"operator","why":"upgrade","queue":"orders","program":"review","sequence":1,"action":"discard","verdict":"never-applied","messageId":"discarded","documentId":"~for.review.discarded","enqueuedAt":"2026-12-29T11:07:11.455Z","reason":"OnHold","arrivedHash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","archive":"TEZRY6WX7654KBZGXK2RZ65EJ3","archivedUntil":"2027-01-28T11:07:11Z","result":"discarded"}');
INSERT INTO orderworker.journal (id, number, at, queue, sequence, plan, state, message_id, inbox_id, replaced_by, entry)
OVERRIDING SYSTEM VALUE VALUES ('CIY7IJV457RGEO6NZHW7SKW2DL-intended', '1', '2026-12-29 11:07:11.726148+00', 'orders', '1', '', 'intended', 'discarded', '~for.review.discarded', '', '{"id":"CIY7IJV457RGEO6NZHW7SKW2DL-intended","actionId":"CIY7IJV457RGEO6NZHW7SKW2DL","state":"intended","at":"2026-12-29T11:07:11.726148717Z","actor":"operator","why":"upgrade","queue":"orders","program":"review","sequence":1,"action":"discard","verdict":"never-applied","messageId":"discarded","documentId":"~for.review.discarded","enqueuedAt":"2026-12-29T11:07:11.455Z","reason":"OnHold","arrivedHash":"e8eab3d54f53ccb28e14c2ca6538b2c9921fc17bbdb2ff294a78fc16b86e454d","archive":"TEZRY6WX7654KBZGXK2RZ65EJ3","archivedUntil":"2027-01-28T11:07:11Z"}');
INSERT INTO orderworker.manifest (number, entry)
OVERRIDING SYSTEM VALUE VALUES ('1', '{"version":1,"source":"invoices","program":"billing","consumer":"former","key":"message-id","partition":"property:customer","claims":false,"inboxRecords":true,"unconfirmed":true,"at":"2026-12-29T11:07:10.961934287Z","actor":"operator","reason":"rename"}');
INSERT INTO orderworker.manifest (number, entry)
OVERRIDING SYSTEM VALUE VALUES ('2', '{"version":1,"source":"invoices","program":"billing","consumer":"billing","key":"message-id","partition":"property:customer","claims":false,"inboxRecords":true,"unconfirmed":true,"at":"2026-12-29T11:07:11.014370953Z","actor":"operator","reason":"rename","overlapUntil":"2126-12-05T11:07:11.014308572Z"}');
INSERT INTO orderworker.manifest (number, entry)
OVERRIDING SYSTEM VALUE VALUES ('3', E'{"version":1,"source":"orders","namespace":"localhost","program":"review","consumer":"review","key":"message-id","partition":"key","settings":{"WORKER_DUPLICATE_DETECTION_WINDOW":"0s","WORKER_LOCK_DURATION":"1m0s","WORKER_MESSAGE_TTL":"1h0m0s","processing":"{\\"admission\\":{\\"content\\":\\"object\\",\\"envelope\\":\\"none\\",\\"maxBytes\\":1900000},\\"partitionLevels\\":1,\\"lockDuration\\":60000000000,\\"maxDeliveryCount\\":10,\\"handlerTimeout\\":120000000000,\\"maxMessageBytes\\":262144,\\"store\\":{\\"POSTGRES_ISOLATION\\":\\"read committed\\",\\"WORKER_KEEP_BODIES\\":\\"false\\"}}"},"claims":false,"inboxRecords":true,"at":"2026-12-29T11:07:11.540292342Z"}');
INSERT INTO orderworker.outbox (id, partition, messages, unsent, replay_seconds, attempts, last_error, version, created_at, written_at, expires_at)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.partly-sent', 'c-1', E'[{"name":"first","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.4IYWWBDOCXTBPLRGBSHJOW62GF~part.first","line":"{\\"message_id\\":\\"~for.billing.partly-sent~in.c-1~by.4IYWWBDOCXTBPLRGBSHJOW62GF~part.first\\",\\"body\\":\\"{\\\\\\"amount\\\\\\":40}\\"}"},{"name":"second","to":"stock","messageId":"~for.billing.partly-sent~in.c-1~by.4IYWWBDOCXTBPLRGBSHJOW62GF~part.second","line":"{\\"message_id\\":\\"~for.billing.partly-sent~in.c-1~by.4IYWWBDOCXTBPLRGBSHJOW62GF~part.second\\",\\"body\\":\\"{\\\\\\"b\\\\\\":12345678901234567890,\\\\\\"a\\\\\\":\\\\\\"Müller \\\\\\\\u0000\\\\\\"}\\"}"}]', '["second"]', '0', '1', 'down', 'LWHUURNMTMIL76ZV63LGPRZFAT', '2026-12-29 11:07:11.352752+00', '2026-12-29 11:07:11.36712+00', NULL);
INSERT INTO orderworker.outbox (id, partition, messages, unsent, replay_seconds, attempts, last_error, version, created_at, written_at, expires_at)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.replayed', 'c-1', E'[{"name":"first","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.NB2OBLNQF3T35KD3ZWQZNUDFQX~part.first","line":"{\\"message_id\\":\\"~for.billing.replayed~in.c-1~by.NB2OBLNQF3T35KD3ZWQZNUDFQX~part.first\\",\\"body\\":\\"{\\\\\\"amount\\\\\\":40}\\"}"},{"name":"second","to":"stock","messageId":"~for.billing.replayed~in.c-1~by.NB2OBLNQF3T35KD3ZWQZNUDFQX~part.second","line":"{\\"message_id\\":\\"~for.billing.replayed~in.c-1~by.NB2OBLNQF3T35KD3ZWQZNUDFQX~part.second\\",\\"body\\":\\"{\\\\\\"b\\\\\\":12345678901234567890,\\\\\\"a\\\\\\":\\\\\\"Müller \\\\\\\\u0000\\\\\\"}\\"}"}]', NULL, '0', '1', '', 'RDNJS7YXFTKVOJVJOVNOEZFL7F', '2026-12-29 11:07:11.378328+00', '2026-12-29 11:07:11.403592+00', '2126-12-05 11:07:11.403593+00');
INSERT INTO orderworker.outbox (id, partition, messages, unsent, replay_seconds, attempts, last_error, version, created_at, written_at, expires_at)
OVERRIDING SYSTEM VALUE VALUES ('~for.billing.unsent', 'c-1', E'[{"name":"first","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.FQVRO3S5D7SJTRJRPFOSDPFS4B~part.first","line":"{\\"message_id\\":\\"~for.billing.unsent~in.c-1~by.FQVRO3S5D7SJTRJRPFOSDPFS4B~part.first\\",\\"body\\":\\"{\\\\\\"amount\\\\\\":40}\\"}"},{"name":"second","to":"stock","messageId":"~for.billing.unsent~in.c-1~by.FQVRO3S5D7SJTRJRPFOSDPFS4B~part.second","line":"{\\"message_id\\":\\"~for.billing.unsent~in.c-1~by.FQVRO3S5D7SJTRJRPFOSDPFS4B~part.second\\",\\"body\\":\\"{\\\\\\"b\\\\\\":12345678901234567890,\\\\\\"a\\\\\\":\\\\\\"Müller \\\\\\\\u0000\\\\\\"}\\"}"}]', '["first","second"]', '0', '0', 'cannot send to "stock": the broker returned an unexpected error. Error: down', 'BRL7CWCCM47HHGV6LBV5ERYM3V', '2026-12-29 11:07:11.333519+00', '2026-12-29 11:07:11.340721+00', NULL);
SELECT setval('orderworker.journal_number_seq', 2);
