-- Lists the messages of a partition. An index on an expression also covers the rows of earlier
-- releases. The JSON operators fail on an escaped NUL anywhere in a record, so it is replaced.
--
-- Building an index in a transaction blocks every commit meanwhile. On an inbox that is in use,
-- first run this statement outside a transaction, as the migrate command does:
--
-- CREATE INDEX CONCURRENTLY inbox_partition ON {schema}.inbox ((replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') COLLATE "C", written_at) WHERE (replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') IS NOT NULL;
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = to_regclass('{schema}.inbox_partition') AND indisvalid) THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT FROM {schema}.inbox OFFSET 10000) THEN
        RAISE EXCEPTION 'the inbox has more than 10,000 rows, so building the index inbox_partition here would block commits'
            USING HINT = 'First run the CREATE INDEX CONCURRENTLY statement in the comment of this migration. If that has failed before, drop the invalid index.';
    END IF;

    CREATE INDEX inbox_partition ON {schema}.inbox ((replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') COLLATE "C", written_at)
        WHERE (replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition') IS NOT NULL;
END
$$;
