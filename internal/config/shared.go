package config

import "quorumta/internal/config/scope"

// Shared returns the cluster-wide part of the configuration as YAML that any node can use unchanged. Includes
// are expanded, but environment variables are not.
func (f *File) Shared() ([]byte, error) {
	_, shared, err := scope.Read(f.path)
	return shared.Text, err
}

// Digest returns a hash of the cluster-wide part of the configuration as it was loaded. Formatting and key
// order do not affect it.
func (f *File) Digest() string { return f.digest }
