package diagnostic

// Finding describes an entry of a valid configuration, or a line of a table, that does not work as it is written.
type Finding struct {
	Fault
	// Harmful is set for a defect: the entry provably loses, misroutes or exposes mail, or fails to give the protection
	// that it states. A change must not add a defect. Other findings are warnings.
	Harmful bool
	// Key identifies the finding across edits of other entries, so it has no line number and no index.
	Key string
}
