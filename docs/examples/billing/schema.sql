-- The program's own tables. Create them with your migration tool; migrate adds only the inbox's.

-- order_id has no unique key, so that the tests show the inbox alone preventing a second invoice.
CREATE TABLE invoices (
    number      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    order_id    text NOT NULL,
    customer_id text NOT NULL,
    cents       bigint NOT NULL
);

CREATE TABLE balances (
    customer_id text PRIMARY KEY,
    cents       bigint NOT NULL
);
