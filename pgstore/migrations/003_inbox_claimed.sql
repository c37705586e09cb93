-- Finds the claims that are held or in doubt. Committed rows are not in the index.
--
-- Building an index in a transaction blocks every commit meanwhile. On an inbox that is in use,
-- first run this statement outside a transaction, as the migrate command does:
--
-- CREATE INDEX CONCURRENTLY inbox_claimed ON {schema}.inbox (written_at) WHERE version IS NOT NULL AND NOT released;
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_index WHERE indexrelid = to_regclass('{schema}.inbox_claimed') AND indisvalid) THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT FROM {schema}.inbox OFFSET 10000) THEN
        RAISE EXCEPTION 'the inbox has more than 10,000 rows, so building the index inbox_claimed here would block commits'
            USING HINT = 'First run the CREATE INDEX CONCURRENTLY statement in the comment of this migration. If that has failed before, drop the invalid index.';
    END IF;

    CREATE INDEX inbox_claimed ON {schema}.inbox (written_at) WHERE version IS NOT NULL AND NOT released;
END
$$;
