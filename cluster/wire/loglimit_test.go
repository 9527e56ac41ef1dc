package wire

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/test/sim"
)

// Repeated rejections cannot fill the disk with log lines.
func TestRefusalsDoNotFillTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		var log bytes.Buffer
		openWith(t, n, "b", "c", ca.config("b"), func(o *Options) { o.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		knock := func(times int) {
			for range times {
				conn, err := n.Host("stranger").Dial(t.Context(), "b:1")
				if err != nil {
					t.Fatal(err)
				}
				_, _ = conn.Write([]byte("no handshake at all"))
				synctest.Wait()
				_ = conn.Close()
			}
		}
		knock(1000)
		if got := strings.Count(log.String(), "reason=tls"); got == 0 || got > 20 {
			t.Errorf("1000 rejections logged %d lines, want 1 to 20", got)
		}
		time.Sleep(2 * time.Minute)
		log.Reset()
		knock(1)
		if !strings.Contains(log.String(), "not_logged=980") {
			t.Errorf("next log line = %s, want not_logged=980", log.String())
		}
	})
}
