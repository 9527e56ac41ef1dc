package admin

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"runtime/pprof"
	"time"

	"quorumta/admin/api"
)

// maxProfileDuration is the longest CPU profile that can be requested.
const maxProfileDuration = 5 * time.Minute

// profile returns a profile of this node. It has stack traces and counts, but none of the data in memory.
func (s *Server) profile(ctx context.Context, q *api.ProfileRequest) (*api.Profile, error) {
	switch q.Type {
	case "", "cpu":
		return profileCPU(ctx, time.Duration(q.Seconds)*time.Second)
	case "heap":
		runtime.GC() // the profile shows the heap as of the last collection
	case "goroutine":
	default:
		return nil, invalidArgumentf("the profile type must be cpu, heap or goroutine")
	}
	var snapshot bytes.Buffer
	err := pprof.Lookup(q.Type).WriteTo(&snapshot, 0)
	return &api.Profile{Snapshot: snapshot.Bytes()}, err
}

// profileCPU records a CPU profile, which costs about 1% of CPU time.
func profileCPU(ctx context.Context, duration time.Duration) (*api.Profile, error) {
	if duration <= 0 || duration > maxProfileDuration {
		return nil, invalidArgumentf("the profile duration must be between 1s and %v", maxProfileDuration)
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
