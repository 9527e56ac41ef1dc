package sendmail

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/sendmail/submit"
	"quorumta/smtp/smtptest"
)

func TestLateGreeting(t *testing.T) {
	for name, x := range map[string]struct {
		delay, took time.Duration
		drop        string
		spooled     int
	}{
		"slow node":    {5 * time.Second, 5 * time.Second, ".", 0},
		"waiting node": {40 * time.Second, greetingTimeout, ".", 1},
		"no spool":     {40 * time.Second, 40 * time.Second, "missing", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			node := &smtptest.FakeNode{MaxRecipients: 9}
			start := time.Now()
			sender := submit.Sender{Host: "h.example", Nodes: []submit.Node{{Name: "n1", Dial: func(context.Context) (net.Conn, error) {
				client, server := net.Pipe()
				time.AfterFunc(x.delay-time.Since(start), func() { node.Serve(server) })
				return client, nil
			}}}}
			content := strings.NewReader("Subject: x\r\n\r\nx\r\n")
			m := &submit.Message{ID: "x1", At: start, From: "ann", To: []string{"bob"}, Content: io.NewSectionReader(content, 0, content.Size())}
			p := &program{conf: &clientConfig{DropDir: filepath.Join(dir, x.drop)}}
			r, err := p.submitOrSpool(t.Context(), sender, m)
			took := time.Since(start)
			time.Sleep(time.Minute)
			spooled, _ := submit.DropDir(dir).Names()
			if err != nil || took != x.took || len(spooled) != x.spooled || len(r.Accepted) != 1-x.spooled || len(node.Messages()) != 1-x.spooled {
				t.Errorf("%s: got %+v, %v after %v; spooled: %d, sent: %d", name, r, err, took, len(spooled), len(node.Messages()))
			}
		})
	}
}
