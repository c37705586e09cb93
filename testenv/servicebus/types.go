package servicebus

import "github.com/orderworker/orderworker/testenv/internal/amqp"

// AMQP types for building the messages passed to [Broker.Send].

type (
	// Message is a message with its sections.
	Message = amqp.Message
	// Header is the header section.
	Header = amqp.Header
	// Properties is the properties section.
	Properties = amqp.Properties
	// Map is an AMQP map.
	Map = amqp.Map
	// List is an AMQP list.
	List = amqp.List
	// Symbol is an AMQP symbol.
	Symbol = amqp.Symbol
	// Char is an AMQP char.
	Char = amqp.Char
	// Decimal32 is a 32-bit AMQP decimal. .NET sends decimals, which other SDKs cannot decode.
	Decimal32 = amqp.Decimal32
	// Decimal64 is a 64-bit AMQP decimal.
	Decimal64 = amqp.Decimal64
	// Decimal128 is a 128-bit AMQP decimal.
	Decimal128 = amqp.Decimal128
)

// BodyData is a body of data sections.
const BodyData = amqp.BodyData

// A Mute selects which outgoing frames a connection withholds.
type Mute = amqp.Mute

// Modes for [Broker.SetMute].
const (
	Speaking   = amqp.Speaking
	MuteAll    = amqp.MuteAll
	MuteFrames = amqp.MuteFrames
)
