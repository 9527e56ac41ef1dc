package forecast

import (
	"context"

	"quorumta/internal/admin/api"
)

// Run is Replay without the share of newly rejected recipients.
//
// Deprecated: Use [Replay].
func Run(ctx context.Context, o Options) (*api.Forecast, error) {
	result, err := Replay(ctx, o)
	if err != nil {
		return nil, err
	}
	return result.Forecast, nil
}
