// Package amqp names the AMQP 1.0 types in the Service Bus emulator's API, so that a test can build
// a message for Broker.Send, inspect a Snapshot or call Broker.SetMute.
package amqp

import "github.com/orderworker/orderworker/testenv/internal/amqp"

type (
	// Message is a message with all its sections.
	Message = amqp.Message
	// Header is the header section.
	Header = amqp.Header
	// Properties is the properties section.
	Properties = amqp.Properties
	// BodyKind selects the field of a Message that holds its body.
	BodyKind = amqp.BodyKind
	// Map is an ordered AMQP map.
	Map = amqp.Map
	// Pair is an entry of a Map.
	Pair = amqp.Pair
	// List is an AMQP list.
	List = amqp.List
	// Symbol is an AMQP symbol.
	Symbol = amqp.Symbol
	// UUID is an AMQP UUID.
	UUID = amqp.UUID
	// Mute selects the frames that the broker withholds.
	Mute = amqp.Mute
)

// The kinds of body.
const (
	BodyNone     = amqp.BodyNone
	BodyData     = amqp.BodyData
	BodySequence = amqp.BodySequence
	BodyValue    = amqp.BodyValue
)

// Speaking withholds nothing, MuteFrames everything but heartbeats, and MuteAll everything.
const (
	Speaking   = amqp.Speaking
	MuteFrames = amqp.MuteFrames
	MuteAll    = amqp.MuteAll
)
