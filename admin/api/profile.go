package api

// ProfileRequest requests a profile of the responding node. A CPU profile is returned after the requested duration.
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
