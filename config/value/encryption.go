package value

import "quorumta/internal/encryption"

// Encryption says where a node gets the keys that encrypt message content and stored secrets.
type Encryption struct {
	KeyFile    string   `yaml:"key_file" path:"file secret own" doc:"File with the keys for [encryption at rest](encryption.md#encryption-at-rest), one per line with the newest last, as written by ~quorumta encryption new-key~. It must have mode 0600, and is never pushed or backed up"`
	KeyCommand []string `yaml:"key_command" type:"list of strings" path:"program own" doc:"Program and arguments that print the keys in the format of ~encryption.key_file~. It runs as the node's user, without a shell, at startup and on each reload. It may take 10 seconds, and is retried while it fails"`
}

// Source returns the source of the keys.
func (e Encryption) Source() encryption.KeySource {
	return encryption.KeySource{File: e.KeyFile, Command: e.KeyCommand}
}

// Enabled reports whether the node is configured to have keys.
func (e Encryption) Enabled() bool { return e.Source().Enabled() }
