package store

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
)

// snapshotFileName identifies a snapshot at the start of a backup's attachment.
const snapshotFileName = ".node-snapshot.json"

// Snapshot holds the settings that one node runs, and the files in its directory that no stored version has. It
// is stored in backups as JSON.
//
// A snapshot never has the keys of the cluster or for encryption at rest. It has other secrets only on request.
type Snapshot struct {
	// Text is the configuration, with its includes expanded.
	Text string `json:"text"`
	// Mode holds the permissions that all files of the configuration have.
	Mode fs.FileMode `json:"mode"`
	// Node, Hostname and Host are the node's name, SMTP host name and address in the cluster.
	Node     string `json:"node"`
	Hostname string `json:"hostname"`
	Host     string `json:"host"`
	// Members is the size of the cluster, and Replicas its number of replicas per shard.
	Members  int `json:"members"`
	Replicas int `json:"replicas"`
	// Files and Dirs have paths relative to the configuration.
	Files map[string][]byte `json:"files,omitempty"`
	Dirs  []string          `json:"dirs,omitempty"`
	// Omitted names each file or setting that was left out, with the reason.
	Omitted []string `json:"omitted,omitempty"`
}

// Encode returns the snapshot as the start of a backup's attachment.
func (s *Snapshot) Encode() []byte {
	text, _ := json.Marshal(s) // its types cannot fail to encode
	return embedInArchive(snapshotFileName, text)
}

// ReadSnapshot returns the snapshot in a backup's attachment, or nil if it has none, and the stream of the stored files.
func ReadSnapshot(attachment io.Reader) (s *Snapshot, rest io.Reader, err error) {
	text, rest, err := extractFromArchive(attachment, snapshotFileName)
	if err == nil && text != nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the node's settings in the backup: %w", err)
	}
	return s, rest, nil
}
