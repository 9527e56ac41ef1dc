package api

// Encryption is the status of the cluster's encryption keys.
type Encryption struct {
	// Active is the key for new data, or "" if encryption is not on yet.
	Active string `json:"active,omitempty"`
	// Pending is a newer key that some node has, and PendingReason says why it is not active.
	Pending       string `json:"pending,omitempty"`
	PendingReason string `json:"pending_reason,omitempty"`
	// Keys lists the keys that the cluster's data may still use, including the active one.
	Keys []EncryptionKey `json:"keys"`
	// Unneeded lists older keys that nodes have and that only earlier backups may need.
	Unneeded []string `json:"unneeded"`
	// ReadOnly lists the retired keys that some node lists last. They only decrypt.
	ReadOnly []string `json:"read_only,omitempty"`
	// UnencryptedMessages and UnencryptedSecrets count what is left from before encryption was turned on.
	UnencryptedMessages uint64 `json:"unencrypted_messages"`
	UnencryptedSecrets  uint64 `json:"unencrypted_secrets"`
	// Partial means that the counts omit a shard, whose leader has not reported them.
	Partial bool `json:"partial,omitempty"`
}

// EncryptionKey describes what uses a key.
type EncryptionKey struct {
	ID string `json:"id"`
	// State is needed (every full node must have it), logged (only logs may use it) or abandoned.
	State    string `json:"state"`
	Messages uint64 `json:"messages"`
	Secrets  uint64 `json:"secrets"`
	// Logs names the nodes whose logs may use it, and Missing the responding full nodes that lack it.
	Logs    []string `json:"logs,omitempty"`
	Missing []string `json:"missing,omitempty"`
	// MemoryOnly names the nodes that would lose it in a restart.
	MemoryOnly []string `json:"memory_only,omitempty"`
}

// Needed reports whether every full node must have the key.
func (k EncryptionKey) Needed() bool { return k.State == "needed" }

// AbandonKeyRequest declares an encryption key lost.
type AbandonKeyRequest struct {
	Key string `json:"key"`
	By  string `json:"by,omitempty"`
}

// ProcEncryptionKeyReactivate is the procedure behind Client.ReactivateKey.
const ProcEncryptionKeyReactivate Procedure[ReactivateKeyRequest, Result] = "EncryptionKeyReactivate"

// ReactivateKeyRequest names a retired encryption key.
type ReactivateKeyRequest struct {
	Key string `json:"key"`
	By  string `json:"by,omitempty"`
}
