package admin

import (
	"bytes"
	"context"
	"fmt"
	"runtime/pprof"
	"time"

	"quorumta/internal/admin/api"
)

// maxProfileDuration is the longest CPU profile that can be requested.
const maxProfileDuration = 5 * time.Minute

// profile records a CPU profile of this node for the requested time. Profiling costs about 1% of CPU time.
func (s *Server) profile(ctx context.Context, q *api.ProfileRequest) (*api.Profile, error) {
	duration := time.Duration(q.Seconds) * time.Second
	if duration <= 0 || duration > maxProfileDuration {
		return nil, invalid("the profile duration must be between 1s and %v", maxProfileDuration)
	}
	var cpu bytes.Buffer
	if err := pprof.StartCPUProfile(&cpu); err != nil {
		return nil, fmt.Errorf("another CPU profile is being recorded (%w); try again when it has finished", err)
	}
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	pprof.StopCPUProfile()
	return &api.Profile{CPU: cpu.Bytes()}, ctx.Err()
}
