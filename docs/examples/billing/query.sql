-- name: CreateInvoice :one
INSERT INTO invoices (order_id, customer_id, cents) VALUES ($1, $2, $3)
RETURNING *;

-- name: GetBalance :one
SELECT cents FROM balances WHERE customer_id = $1;

-- name: SetBalance :exec
INSERT INTO balances (customer_id, cents) VALUES ($1, $2)
ON CONFLICT (customer_id) DO UPDATE SET cents = excluded.cents;
