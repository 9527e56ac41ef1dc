package config

import "quorumta/internal/config/scope"

// Shared is the part of the file that another node's file can have word for word, as
// YAML. What it includes stands in it, and variables by their names.
func (f *File) Shared() ([]byte, error) {
	_, shared, err := scope.Read(f.path)
	return shared.Text, err
}

// Digest is the same for files whose shared parts say the same, as this one was read.
func (f *File) Digest() string { return f.digest }
