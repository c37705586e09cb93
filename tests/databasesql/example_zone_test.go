package databasesql

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
)

// inZone returns a function for pgapp.Driver.Configure. It makes the store's connections read a
// timestamp column as a time in zone, as GORM's own do if their connection string has a TimeZone.
func inZone(zone *time.Location) func(*pgxpool.Config) {
	return func(c *pgxpool.Config) {
		c.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
			codec := &pgtype.TimestampCodec{ScanLocation: zone}
			conn.TypeMap().RegisterType(&pgtype.Type{Name: "timestamp", OID: pgtype.TimestampOID, Codec: codec})
			return nil
		}
	}
}
