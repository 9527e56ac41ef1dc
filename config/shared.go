package config

import (
	"fmt"

	"quorumta/internal/textfile"
)

// MarshalShared returns the cluster-wide part of the configuration as YAML that any node can use unchanged. Includes
// are expanded, but environment variables are not.
func (f *File) MarshalShared() ([]byte, error) {
	text, err := textfile.Read(f.path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	_, _, shared, err := splitYAML(Schema(), f.path, text, f.memo)
	if err != nil {
		return nil, err
	}
	return marshalLegacy(Schema(), shared)
}

// Digest returns a hash of the cluster-wide part of the configuration as it was loaded. Formatting and key
// order do not affect it.
func (f *File) Digest() string { return f.digest }
