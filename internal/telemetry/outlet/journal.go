package outlet

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"time"
)

// journalSocket is where systemd's journal takes entries with fields.
const journalSocket = "/run/systemd/journal/socket"

// journal gives each line to systemd's journal as an entry (systemd.journal-fields(7)). Of a line
// in JSON each key is a field: QUORUMTA_ID, QUORUMTA_FROM.
type journal struct {
	Options
	socket string
	conn   net.Conn
}

// Reopen implements Outlet.
func (*journal) Reopen() {}

// Write implements io.Writer.
func (j *journal) Write(p []byte) (int, error) {
	late := time.Now().Add(patience)
	err := j.lines(p, func(l line) error {
		entry := compose(l)
		for {
			err := j.send(entry)
			if err == nil {
				return nil
			}
			if time.Now().After(late) {
				return fmt.Errorf("systemd journal at %s: %w", j.socket, err)
			}
			time.Sleep(pause)
		}
	})
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

func (j *journal) send(entry []byte) (err error) {
	if j.conn == nil {
		if j.conn, err = net.DialTimeout("unixgram", j.socket, dialTime); err != nil {
			j.conn = nil
			return err
		}
	}
	_ = j.conn.SetWriteDeadline(time.Now().Add(sendTime))
	if _, err = j.conn.Write(entry); err != nil {
		_ = j.conn.Close()
		j.conn = nil
	}
	return err
}

// compose is the entry of a line. One that is too long for fields is cut, and a message alone.
func compose(l line) []byte {
	var b bytes.Buffer
	field(&b, "PRIORITY", fmt.Sprint(l.severity))
	field(&b, "SYSLOG_FACILITY", fmt.Sprint(mailFacility))
	field(&b, "SYSLOG_IDENTIFIER", l.program)
	field(&b, "SYSLOG_PID", l.pid)
	text := string(l.text[:min(len(l.text), longest)])
	facts := json.NewDecoder(bytes.NewReader(l.text))
	facts.UseNumber()
	var said map[string]any
	if len(l.text) > longest || len(l.text) == 0 || l.text[0] != '{' || facts.Decode(&said) != nil {
		field(&b, "MESSAGE", text)
		return b.Bytes()
	}
	for key, value := range said {
		switch key {
		case "msg":
			field(&b, "MESSAGE", fmt.Sprint(value))
		case "time", "level": // the journal has them
		default:
			field(&b, "QUORUMTA_"+name(key), fmt.Sprint(value))
		}
	}
	return b.Bytes()
}

// name is a key in the letters that fields may have.
func name(key string) string {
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

// field writes one field. A value of more lines has its length before it.
func field(b *bytes.Buffer, name, value string) {
	b.WriteString(name)
	if !strings.Contains(value, "\n") {
		b.WriteString("=" + value + "\n")
		return
	}
	b.WriteByte('\n')
	b.Write(binary.LittleEndian.AppendUint64(nil, uint64(len(value))))
	b.WriteString(value + "\n")
}
