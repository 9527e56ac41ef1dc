package event

import (
	"quorumta/queue/codec"
	"quorumta/queue/totals"
)

// TotalsCopied stores some daily totals of a retiring shard in a shard that stays. It can be repeated. (Level 12.)
type TotalsCopied struct {
	// Origin and Version are those of the retiring shard's totals. A row of a later version is not replaced.
	Origin, Version uint64
	Rows            []totals.Row
	Gaps            []totals.Gap
}

// TotalsArchived records in a retiring shard that all of its daily totals have been copied. It is rejected if they
// have changed since. (Level 12.)
type TotalsArchived struct {
	Version uint64
}

// Kind implements Event.
func (*TotalsCopied) Kind() Kind { return KindTotalsCopied }

// fields encodes or decodes the event.
func (e *TotalsCopied) fields(f *codec.Fields) {
	f.Uint64(1, &e.Origin)
	f.Uint64(2, &e.Version)
	codec.List(f, 3, &e.Rows, DescribeTotalsRow)
	codec.List(f, 4, &e.Gaps, DescribeTotalsGap)
}

// Kind implements Event.
func (*TotalsArchived) Kind() Kind { return KindTotalsArchived }

// fields encodes or decodes the event.
func (e *TotalsArchived) fields(f *codec.Fields) { f.Uint64(1, &e.Version) }

// DescribeTotalsRow encodes or decodes a row of daily totals.
func DescribeTotalsRow(f *codec.Fields, r *totals.Row) {
	f.Uint32(1, &r.Day)
	codec.String(f, 2, &r.Application)
	f.Int64(3, &r.Messages)
	f.Int64(4, &r.Accepted)
	f.Int64(5, &r.Delivered)
	f.Int64(6, &r.Failed)
	f.Int64(7, &r.Removed)
	f.Int64(8, &r.Within10s)
	f.Int64(9, &r.Within1m)
	f.Int64(10, &r.Within1h)
	f.Int64(11, &r.Bytes) // format version 14
	codec.String(f, 12, &r.Minutes)
	f.Int64(13, &r.Dropped) // format version 15
	f.Int64(14, &r.Sandboxed)
}

// DescribeTotalsGap encodes or decodes a gap in the daily totals.
func DescribeTotalsGap(f *codec.Fields, g *totals.Gap) {
	codec.Enum(f, 1, &g.Cause, totals.ShardLost)
	f.Time(2, &g.From)
	f.Time(3, &g.Until)
}
