// Package db holds the queries of the billing example. sqlc generates its other files.
package db
