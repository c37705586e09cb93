-- Finds the commits with a step in doubt. Other rows are not in the index. An index on a condition
-- also covers the rows of earlier releases. jsonb cannot hold an escaped NUL, so it is replaced.
--
-- Building an index in a transaction blocks every commit meanwhile. On an inbox that is in use,
-- first run this statement outside a transaction, as the migrate command does:
--
-- CREATE INDEX CONCURRENTLY inbox_in_doubt ON {schema}.inbox (written_at) WHERE version IS NULL AND record::text LIKE '%"steps"%' AND jsonb_path_exists(replace(record::text, E'\\u0000', E'\\u0001')::jsonb, '$.steps[*] ? (@.name != "" && !exists(@.result))');
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = to_regclass('{schema}.inbox_in_doubt') AND indisvalid) THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT FROM {schema}.inbox OFFSET 10000) THEN
        RAISE EXCEPTION 'the inbox has more than 10,000 rows, so building the index inbox_in_doubt here would block commits'
            USING HINT = 'First run the CREATE INDEX CONCURRENTLY statement in the comment of this migration. If that has failed before, drop the invalid index.';
    END IF;

    CREATE INDEX inbox_in_doubt ON {schema}.inbox (written_at)
        WHERE version IS NULL AND record::text LIKE '%"steps"%'
            AND jsonb_path_exists(replace(record::text, E'\\u0000', E'\\u0001')::jsonb, '$.steps[*] ? (@.name != "" && !exists(@.result))');
END
$$;
