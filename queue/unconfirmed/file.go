package unconfirmed

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"quorumta/mail"
	"quorumta/queue/event"
)

// FileName is the name of the file in the data directory.
const FileName = "unsettled"

// fileRecord is one JSON record in the file. Resolved records stay until all are resolved, since resolving is
// idempotent.
type fileRecord struct {
	ID   string `json:"id"`
	Node string `json:"node"`
	Boot uint64 `json:"boot"`
	Seq  uint64 `json:"seq"`
}

// Resume reloads the unconfirmed messages of this node's earlier processes and continues to resolve them. Call
// it once.
func (l *List) Resume() error {
	if l.o.File == "" {
		return nil
	}
	f, err := os.OpenFile(l.o.File, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("cannot open the file that lists inbound messages with an unconfirmed commit: %w", err)
	}
	defer func() { _ = f.Close() }()
	dir, err := os.Open(filepath.Dir(l.o.File))
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close()) // the file may be new
	}
	if err != nil {
		return fmt.Errorf("cannot sync the file that lists inbound messages with an unconfirmed commit: %w", err)
	}
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<30) // a corrupt file may have no newlines
	for lines.Scan() {
		var m fileRecord
		if json.Unmarshal(lines.Bytes(), &m) != nil {
			continue // a crash during the write, before any reply was sent
		}
		if id, err := mail.ParseMessageID(m.ID); err == nil {
			l.startResolving(id, event.Submitter{Node: m.Node, Boot: m.Boot, Seq: m.Seq})
		}
	}
	return lines.Err()
}

// appendToFile durably appends a message to the file.
func (l *List) appendToFile(id mail.MessageID, s event.Submitter) error {
	if l.o.File == "" {
		return nil
	}
	l.fileMu.RLock()
	defer l.fileMu.RUnlock()
	text, err := json.Marshal(fileRecord{ID: string(id), Node: s.Node, Boot: s.Boot, Seq: s.Seq})
	if err != nil {
		return err
	}
	f, err := os.OpenFile(l.o.File, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n" + string(text) + "\n") // the line before may lack its end
	return errors.Join(err, f.Sync(), f.Close())
}

// hasUnresolved reports whether the file may list an unresolved message.
func (l *List) hasUnresolved() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.unconfirmed)+len(l.watched) > 0 || l.overflowed
}

// emptyFile empties the file once all is settled.
func (l *List) emptyFile() {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	if l.o.File == "" || l.hasUnresolved() {
		return
	}
	if err := os.Truncate(l.o.File, 0); err != nil {
		l.o.Log.Warn("cannot clear the list of messages with an unconfirmed commit, although all of them are resolved", "file", l.o.File, "error", err)
	}
}
