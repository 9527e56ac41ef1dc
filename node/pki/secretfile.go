package pki

import (
	"os"
	"path/filepath"

	"quorumta/internal/encryption"
	"quorumta/internal/fileutil"
)

// WriteSecretFile durably replaces the file at path, and creates its directory if necessary. It writes nothing if the node
// lacks a needed key.
func WriteSecretFile(keys encryption.Keys, path string, secret []byte) error {
	key, err := keys.Active()
	if err != nil {
		return err
	}
	if key != nil {
		secret = key.Seal(encryptionContext(path), secret)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return fileutil.ReplaceAtomically(path, secret)
}

// ReadSecretFile returns the secret in a file that WriteSecretFile has written.
func ReadSecretFile(keys encryption.Keys, path string) ([]byte, error) {
	stored, err := os.ReadFile(path)
	if _, encrypted := encryption.SealingKeyID(stored); err != nil || !encrypted {
		return stored, err
	}
	return keys.Ring().Open(encryptionContext(path), stored)
}

// encryptionContext returns what a file's ciphertext is bound to. The data directory can be moved.
func encryptionContext(path string) string { return "file " + filepath.Base(path) }
