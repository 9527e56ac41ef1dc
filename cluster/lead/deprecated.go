package lead

import "context"

// Here is the former name of HandleTransfer.
//
// Deprecated: Use [Mover.HandleTransfer].
func (m *Mover) Here(ctx context.Context, r Request) (struct{}, error) {
	return m.HandleTransfer(ctx, r)
}

// Notice is the former name of HandleNotice.
//
// Deprecated: Use [Mover.HandleNotice].
func (m *Mover) Notice(ctx context.Context, shard uint16) (struct{}, error) {
	return m.HandleNotice(ctx, shard)
}
