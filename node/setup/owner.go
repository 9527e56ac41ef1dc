package setup

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"quorumta/internal/fileutil"
)

// CAFingerprintFile, in a data directory, holds the SHA-256 of its cluster's CA certificate. A node's name and
// certificate alone cannot reveal a disk from another cluster.
const CAFingerprintFile = "ca.sha256"

// CheckDataCA fails if the data directory is known to belong to a cluster with another CA.
func CheckDataCA(dataDir string, ca [32]byte) error {
	path := filepath.Join(dataDir, CAFingerprintFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read the CA fingerprint stored in the data directory: %w", err)
	}
	if strings.TrimSpace(string(text)) == hex.EncodeToString(ca[:]) {
		return nil
	}
	return fmt.Errorf("%s belongs to another cluster: its CA does not match cluster.tls.ca. Mount this node's own disk, or run quorumta cluster rejoin. "+
		"If you replaced the CA on purpose, remove %s", dataDir, path)
}

// RecordDataCA records the CA of a data directory unless one is already recorded.
func RecordDataCA(dataDir string, ca [32]byte) error {
	path := filepath.Join(dataDir, CAFingerprintFile)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	return ReplaceDataCA(dataDir, ca)
}

// ReplaceDataCA overwrites the recorded CA of a data directory.
func ReplaceDataCA(dataDir string, ca [32]byte) error {
	path := filepath.Join(dataDir, CAFingerprintFile)
	if err := fileutil.ReplaceAtomically(path, []byte(hex.EncodeToString(ca[:])+"\n")); err != nil {
		return fmt.Errorf("cannot write the CA fingerprint to the data directory: %w", err)
	}
	return nil
}
