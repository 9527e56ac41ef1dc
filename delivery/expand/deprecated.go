package expand

import (
	"quorumta/delivery/route"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Most is the former name of MaxRecipients.
//
// Deprecated: Use [MaxRecipients].
const Most = MaxRecipients

// Book is the former name of Index.
//
// Deprecated: Use [Index].
type Book = Index

// NewBook is the former name of NewIndex.
//
// Deprecated: Use [NewIndex].
func NewBook(m *state.Message) *Index { return NewIndex(m) }

// Of is the former name of Recipient.
//
// Deprecated: Use [Recipient].
func Of(m *state.Message, n uint32, d *route.Decision) (Events, error) { return Recipient(m, n, d) }

// Of is the former name of Expand.
//
// Deprecated: Use [Index.Expand].
func (b *Index) Of(n uint32, d *route.Decision) (Events, error) { return b.Expand(n, d) }

// Take is the former name of Apply.
//
// Deprecated: Use [Index.Apply].
func (b *Index) Take(parts []*event.Expanded) { b.Apply(parts) }

// Facts is the former name of Events.
//
// Deprecated: Use [Events].
type Facts = Events
