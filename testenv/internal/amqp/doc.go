// Package amqp implements the AMQP 1.0 codec and server connection for the Service Bus emulator.
//
// The codec follows the OASIS standard (amqp-core-types, -transport, -messaging, -security). It
// preserves exact types, so a ulong message ID stays a ulong, and it can split a message into
// encoded sections to forward them byte for byte. Decoding never panics, and allocates at most a
// small multiple of its input. Transactions are not implemented and are rejected.
//
// [Conn] serves one connection over any net.Conn. It works in a testing/synctest bubble, because it
// uses only package time and its goroutines end with [Conn.Serve]. The package deliberately imports
// no Azure code, so the SDKs are an independent check on it.
package amqp
