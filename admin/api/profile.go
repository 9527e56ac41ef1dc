package api

import "context"

// ProfileRequest requests a profile of the responding node.
type ProfileRequest struct {
	// Type is "cpu", "heap" or "goroutine". The default is "cpu".
	Type string `json:"type,omitempty"`
	// Seconds is the duration of a CPU profile.
	Seconds int `json:"seconds"`
}

// Profile is a profile in the format of "go tool pprof".
type Profile struct {
	CPU []byte `json:"cpu"`
	// Snapshot is a heap or goroutine profile.
	Snapshot []byte `json:"snapshot,omitempty"`
}

// Profile records a profile. For a CPU profile, it returns after the requested duration.
func (c *Client) Profile(ctx context.Context, q ProfileRequest) (*Profile, error) {
	return call(ctx, c, ProcNodeProfile, &q)
}
