package api

// ReloadResponse is the result of a successful reload.
type ReloadResponse struct {
	// Keys lists the changed keys that were applied, and Changed counts them.
	Changed int      `json:"changed"`
	Keys    []string `json:"keys"`
	// Restart lists the keys that have changed since the node started and need a restart.
	Restart []string `json:"restart"`
	// EncryptionError says why the encryption keys could not be loaded. The node then keeps its previous keys.
	EncryptionError string `json:"encryption_error,omitempty"`
	// AffectsOtherNodes means that the node runs edits that the cluster lacks, and uses them for other nodes' mail too.
	AffectsOtherNodes bool `json:"affects_other_nodes,omitempty"`
	// UselessLines describes the new lines of tables that have no effect. The tables were loaded nevertheless.
	UselessLines []string `json:"useless_lines,omitempty"`
	Edits
}

// ReloadRequest asks a node to reload its configuration.
type ReloadRequest struct {
	// Force loads a valid configuration even if a safety check objects.
	Force bool `json:"force,omitempty"`
	// Partial succeeds despite existing errors and rejected files, which the response lists.
	Partial bool `json:"partial,omitempty"`
	// Reason is recorded in the audit log.
	Reason string `json:"why,omitempty"`
}
