package proc

import (
	"context"
	"time"

	"quorumta/internal/system/ctxtime"
)

// Sleep waits for d, or returns ctx.Err() if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) error { return ctxtime.Wait(ctx, d) }
