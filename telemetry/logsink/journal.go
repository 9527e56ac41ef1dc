package logsink

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"time"
)

// journalSocket is the systemd journal's socket for structured entries.
const journalSocket = "/run/systemd/journal/socket"

// journalSink sends each line to the systemd journal as one entry (systemd.journal-fields(7)). The keys of a JSON
// line become fields, such as QUORUMTA_ID and QUORUMTA_FROM.
type journalSink struct {
	Options
	socket string
	conn   net.Conn
}

// Reopen implements Sink.
func (*journalSink) Reopen() {}

// Write implements io.Writer.
func (j *journalSink) Write(p []byte) (int, error) {
	deadline := time.Now().Add(retryTimeout)
	return j.forEachLine(p, func(l line) error {
		entry := encodeJournalEntry(l)
		for {
			err := j.send(entry)
			if err == nil {
				return nil
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("cannot write to the systemd journal at %s: %w", j.socket, err)
			}
			time.Sleep(retryInterval)
		}
	})
}

// send writes one entry, connecting first if necessary. After an error the next call reconnects.
func (j *journalSink) send(entry []byte) (err error) {
	if j.conn == nil {
		j.conn, err = net.DialTimeout("unixgram", j.socket, dialTimeout)
		if err != nil {
			j.conn = nil
			return err
		}
	}
	_ = j.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	_, err = j.conn.Write(entry)
	if err != nil {
		_ = j.conn.Close()
		j.conn = nil
	}
	return err
}

// encodeJournalEntry converts a line to a journal entry. A line that is too long is truncated and sent without
// structured fields.
func encodeJournalEntry(l line) []byte {
	var b bytes.Buffer
	writeJournalField(&b, "PRIORITY", fmt.Sprint(l.severity))
	writeJournalField(&b, "SYSLOG_FACILITY", fmt.Sprint(mailFacility))
	writeJournalField(&b, "SYSLOG_IDENTIFIER", l.program)
	writeJournalField(&b, "SYSLOG_PID", l.pid)
	text := string(l.text[:min(len(l.text), maxLineLength)])
	decoder := json.NewDecoder(bytes.NewReader(l.text))
	decoder.UseNumber()
	var fields map[string]any
	if len(l.text) > maxLineLength || len(l.text) == 0 || l.text[0] != '{' || decoder.Decode(&fields) != nil {
		writeJournalField(&b, "MESSAGE", text)
		return b.Bytes()
	}
	for key, value := range fields {
		switch key {
		case "msg":
			writeJournalField(&b, "MESSAGE", fmt.Sprint(value))
		case "time", "level": // the journal records these itself
		default:
			writeJournalField(&b, "QUORUMTA_"+journalFieldName(key), fmt.Sprint(value))
		}
	}
	return b.Bytes()
}

// journalFieldName converts a log key to uppercase letters, digits and underscores.
func journalFieldName(key string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z':
			return r - 'a' + 'A'
		case r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return r
		}
		return '_'
	}, key)
}

// writeJournalField appends one field to b. A multi-line value is prefixed with its length.
func writeJournalField(b *bytes.Buffer, name, value string) {
	b.WriteString(name)
	if !strings.Contains(value, "\n") {
		b.WriteString("=" + value + "\n")
		return
	}
	b.WriteByte('\n')
	b.Write(binary.LittleEndian.AppendUint64(nil, uint64(len(value))))
	b.WriteString(value + "\n")
}
