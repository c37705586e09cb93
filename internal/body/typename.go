package body

import (
	"reflect"
	"time"

	"github.com/Azure/go-amqp"
)

// TypeName returns the AMQP type name that corresponds to the Go type of v.
func TypeName(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case []byte:
		return "binary"
	case time.Time:
		return "timestamp"
	case amqp.UUID:
		return "uuid"
	case amqp.Symbol:
		return "symbol"
	case interface{ AMQPType() string }: // a type that the client library cannot decode
		return v.AMQPType()
	case []any:
		return "list"
	}

	name, ok := map[reflect.Kind]string{
		reflect.Bool:    "boolean",
		reflect.Int8:    "byte",
		reflect.Int16:   "short",
		reflect.Int32:   "int",
		reflect.Int64:   "long",
		reflect.Uint8:   "ubyte",
		reflect.Uint16:  "ushort",
		reflect.Uint32:  "uint",
		reflect.Uint64:  "ulong",
		reflect.Float32: "float",
		reflect.Float64: "double",
		reflect.Map:     "map",
		reflect.Slice:   "array",
		reflect.Array:   "array",
	}[reflect.TypeOf(v).Kind()]
	if !ok {
		return reflect.TypeOf(v).String()
	}

	return name
}
