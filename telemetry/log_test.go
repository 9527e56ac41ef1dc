package telemetry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// parsed returns the JSON lines that write logs, and fails the test if a line has a duplicate key.
func parsed(t *testing.T, write func(*slog.Logger)) (lines []map[string]any) {
	t.Helper()
	var b bytes.Buffer
	log, out, err := newLog(Options{Node: "n1", LogTo: &b})
	if err != nil {
		t.Fatal(err)
	}
	write(log)
	out.Flush()
	for line := range strings.Lines(b.String()) {
		d := json.NewDecoder(strings.NewReader(line))
		one := map[string]any{}
		if _, err := d.Token(); err != nil {
			t.Fatal(err, line)
		}
		for d.More() {
			key, _ := d.Token()
			var value any
			if err := d.Decode(&value); err != nil {
				t.Fatal(err, line)
			}
			if _, duplicate := one[key.(string)]; duplicate {
				t.Errorf("duplicate key %s in %s", key, line)
			}
			one[key.(string)] = value
		}
		lines = append(lines, one)
	}
	return lines
}

func TestKeysOccurOnce(t *testing.T) {
	lines := parsed(t, func(log *slog.Logger) {
		log.Info("a", "time", time.Second, "level", "high", "node", "n2", "msg", "b", "id", 1, "id", 2)
		log.With("id", "x", "time", "late").Info("a", "id", "y", "trace_id", "z")
	})
	for i, want := range []map[string]any{
		{"msg": "a", "level": "INFO", "node": "n1", "time_2": "1s", "level_2": "high", "node_2": "n2", "msg_2": "b", "id": "1", "id_2": "2"},
		{"id": "x", "id_2": "y", "time_2": "late", "trace_id_2": "z"},
	} {
		for key, value := range want {
			if lines[i][key] != value {
				t.Errorf("%s = %v, want %v", key, lines[i][key], value)
			}
		}
	}
}

// TestKeysKeepTheirType checks that a key has one JSON type, whatever value is logged under it.
func TestKeysKeepTheirType(t *testing.T) {
	values := []any{
		"text", 1, uint8(2), 1.5, true, time.Second, time.Unix(0, 0), errors.New("x"), []string{"a", "b"}, []uint32{1, 2}, struct{ A int }{1}, nil,
		map[string]int{"a": 1}, slog.LevelInfo, []byte("x"), syscall.EPIPE,
	}
	seen := map[string]string{}
	for _, line := range parsed(t, func(log *slog.Logger) {
		for _, v := range values {
			log.Info("a", "by", v, "to", v, "recipients", v, "held", v, "new", v)
		}
	}) {
		for key, value := range line {
			kind := fmt.Sprintf("%T", value)
			if before, ok := seen[key]; ok && before != kind {
				t.Errorf("%s has the types %s and %s, want one: %v", key, before, kind, value)
			}
			seen[key] = kind
		}
	}
	if seen["recipients"] != "float64" || seen["recipients_text"] != "string" || seen["held"] != "bool" || seen["by"] != "string" {
		t.Errorf("types by key = %v, want recipients numeric, held boolean, and recipients_text and by strings", seen)
	}
}

// TestJournalLinesStartWithPriority also covers the detection of the journal through JOURNAL_STREAM.
func TestJournalLinesStartWithPriority(t *testing.T) {
	f, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	s := info.Sys().(*syscall.Stat_t)
	for stream, want := range map[string]bool{fmt.Sprintf("%d:%d", s.Dev, s.Ino): true, fmt.Sprintf("%d:%d", s.Dev, s.Ino+1): false, "": false} {
		if isJournalStream(f, func(string) string { return stream }) != want {
			t.Errorf("isJournalStream() with JOURNAL_STREAM=%q is wrong, want %t", stream, want)
		}
	}
	for _, format := range []string{"json", "text"} {
		var b bytes.Buffer
		log, lines, err := newLog(Options{LogTo: &b, LogFormat: format, LogLevel: slog.LevelDebug - 4})
		if err != nil {
			t.Fatal(err)
		}
		lines.journal = true
		log.Debug("level=ERROR")
		log.Info(`"level":"ERROR"`)
		log.Warn("c")
		log.Error("d")
		log.Log(t.Context(), slog.LevelDebug-4, "e")
		lines.Flush()
		var got strings.Builder
		for line := range strings.Lines(b.String()) {
			got.WriteString(line[:3])
		}
		if got.String() != "<7><6><4><3><7>" {
			t.Errorf("priorities in %s format = %s, want <7><6><4><3><7>", format, got.String())
		}
	}
}
