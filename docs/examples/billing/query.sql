-- name: CreateInvoice :one
INSERT INTO invoices (order_id, customer_id, cents) VALUES ($1, $2, $3)
RETURNING *;

-- name: GetBalance :one
SELECT cents FROM balances WHERE customer_id = $1;

-- name: AddToBalance :one
INSERT INTO balances (customer_id, cents) VALUES ($1, $2)
ON CONFLICT (customer_id) DO UPDATE SET cents = balances.cents + excluded.cents
RETURNING cents;

-- name: SetBalance :exec
-- Deprecated: Use AddToBalance, which cannot overwrite another transaction's change.
INSERT INTO balances (customer_id, cents) VALUES ($1, $2)
ON CONFLICT (customer_id) DO UPDATE SET cents = excluded.cents;
