package smtp

import (
	"bytes"
	"strings"
)

// maxTraceField limits the length of a header field that carries trace context.
const maxTraceField = 8 << 10

// traceFields lets a propagator read the header at the start of a message. It implements
// propagation.TextMapCarrier.
type traceFields struct {
	head []byte
	// traceparent has already been found by HeaderScanner, so most messages need no second scan.
	traceparent string
}

// Get returns the unfolded value of the topmost field with the given name, or "". Each relay adds its fields at
// the top, so the search ends at the second traceparent, where those of an earlier relay begin.
func (f traceFields) Get(name string) string {
	if name == "traceparent" {
		return strings.TrimSpace(f.traceparent)
	}
	var value []byte
	found := false
	parents := 0
	for line := range bytes.Lines(f.head) {
		line = bytes.TrimRight(line, "\r\n")
		if len(line) > 0 && (line[0] == ' ' || line[0] == '\t') {
			if found && len(value) < maxTraceField {
				value = append(value, line...)
			}
			continue
		}
		key, rest, _ := bytes.Cut(line, []byte(":"))
		if strings.EqualFold(string(key), "traceparent") {
			parents++
		}
		if found || len(line) == 0 || parents > 1 {
			break
		}
		found = strings.EqualFold(string(key), name)
		if found {
			value = append(value, rest...)
		}
	}
	return string(bytes.TrimSpace(value))
}

// Set does nothing, since the fields are only read.
func (traceFields) Set(string, string) {}

// Keys returns nil. Propagators list the keys only to find baggage, which is not propagated.
func (traceFields) Keys() []string { return nil }
