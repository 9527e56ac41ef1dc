package clock

import (
	"context"
	"time"

	"quorumta/internal/system/ctxtime"
)

// Pause sleeps for d. It returns false if ctx ends first.
func Pause(ctx context.Context, d time.Duration) bool { return ctxtime.Sleep(ctx, d) }
