package keys

import (
	"time"

	"quorumta/mail"
)

// Again is the former name of Deduplication.
//
// Deprecated: Use [Deduplication].
const Again = Deduplication

// Told is the former name of ApplicationEvent.
//
// Deprecated: Use [ApplicationEvent].
const Told = ApplicationEvent

// Kept is the former name of Retained.
//
// Deprecated: Use [Retained].
const Kept = Retained

// Kept is the former name of Retained.
//
// Deprecated: Use [Buffer.Retained].
func (k *Buffer) Kept(ended time.Time, id mail.MessageID) []byte { return k.Retained(ended, id) }

// Again is the former name of Deduplication.
//
// Deprecated: Use [Buffer.Deduplication].
func (k *Buffer) Again(generation byte, key [16]byte) []byte { return k.Deduplication(generation, key) }

// AgainKey is the former name of DeduplicationKey.
//
// Deprecated: Use [DeduplicationKey].
func AgainKey(generation byte, key [16]byte) []byte { return DeduplicationKey(generation, key) }

// ToldKey is the former name of ApplicationEventKey.
//
// Deprecated: Use [ApplicationEventKey].
func ToldKey(day uint32, application, index uint64, n uint32) []byte {
	return ApplicationEventKey(day, application, index, n)
}
