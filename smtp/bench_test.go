package smtp_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/sdk/metric"

	"quorumta/smtp"
)

// BenchmarkAccept accepts messages over one connection into an in-memory queue, with metrics and a discarded
// log. The client is a raw socket that sends the envelope in one write and the content in another.
func BenchmarkAccept(b *testing.B) {
	for _, size := range []int{1 << 10, 10 << 10, 100 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			h := open(b, func(o *smtp.Options) {
				o.Log = slog.New(slog.NewJSONHandler(discardWriter{}, nil))
				o.Meter = metric.NewMeterProvider(metric.WithReader(metric.NewManualReader())).Meter("smtp")
			})
			c := bareSocket(b, h.address())
			c.awaitData()
			c.write("EHLO x\r\n")
			c.awaitData()
			content := strings.Repeat(strings.Repeat("x", 72)+"\r\n", size/74) + ".\r\n"
			b.ReportAllocs()
			for b.Loop() {
				c.write("MAIL FROM:<a@example.net>\r\nRCPT TO:<b@example.org>\r\nDATA\r\n")
				c.awaitData()
				c.write(content)
				c.awaitData()
			}
		})
	}
}

// discardWriter discards log output.
type discardWriter struct{}

func (discardWriter) Write(p []byte) (int, error) { return len(p), nil }
