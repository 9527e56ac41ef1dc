package api

import "context"

// ProfileRequest asks where the processor time of the node that answers goes.
type ProfileRequest struct {
	Seconds int `json:"seconds"`
}

// Profile is what go tool pprof reads.
type Profile struct {
	CPU []byte `json:"cpu"`
}

// Profile returns after the time that is asked for.
func (c *Client) Profile(ctx context.Context, q ProfileRequest) (*Profile, error) {
	return call[Profile](ctx, c, "NodeProfile", &q)
}
