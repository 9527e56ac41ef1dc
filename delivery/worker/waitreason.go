package worker

import (
	"regexp"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// These values of Wait.For equal the constants of package explain, which is in a layer above the workers.
const (
	waitForSite       = "site"
	waitForConnection = "connection"
)

// Wait describes a wait. Empty fields are omitted from the span.
type Wait struct {
	// Reason is a word for people, such as "outage". For is the constant of package explain that the queue has listed.
	Reason, For string
	Detail      string
	// Host is the destination, and Error its last error, which must not quote a subject.
	Host, Error string
}

// localPartPattern matches the start of a mail address. A suspension or an error may be about other mail.
var localPartPattern = regexp.MustCompile(`("[^"]*"|[^\s<(]+)@`)

// SetAttributes sets the attributes of a span that covers the wait, or its end.
func (w Wait) SetAttributes(span trace.Span, waited time.Duration) {
	span.SetAttributes(attribute.Float64("quorumta.wait.seconds", waited.Seconds()))
	set := func(key attribute.Key, text string) {
		if text != "" {
			span.SetAttributes(key.String(localPartPattern.ReplaceAllString(text, "@")))
		}
	}
	set(attribute.Key("quorumta.wait.reason"), w.Reason)
	set(attribute.Key("quorumta.wait.for"), w.For)
	set(attribute.Key("quorumta.wait.detail"), w.Detail)
	set(attribute.Key("quorumta.wait.error"), w.Error)
	set(attribute.Key("server.address"), w.Host)
}
