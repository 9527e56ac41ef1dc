package api

import "context"

// ProfileRequest requests a CPU profile of the responding node.
type ProfileRequest struct {
	Seconds int `json:"seconds"`
}

// Profile is a CPU profile in the format of "go tool pprof".
type Profile struct {
	CPU []byte `json:"cpu"`
}

// Profile records a CPU profile, and returns after the requested duration.
func (c *Client) Profile(ctx context.Context, q ProfileRequest) (*Profile, error) {
	return call(ctx, c, ProcNodeProfile, &q)
}
