package reload

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/config"
)

// contentRead returns the content of the file that f reads for the key with this suffix.
func (n *testNode) contentRead(f *config.File, key string) string {
	n.Helper()
	for _, ref := range f.FileRefs() {
		if text, err := os.ReadFile(ref.Path); err == nil && strings.HasSuffix(ref.Key, key) {
			return string(text)
		}
	}
	n.Fatalf("the configuration reads no %s", key)
	return ""
}

// contentAfter returns the result of contentRead after a reload, which must succeed.
func (n *testNode) contentAfter(g *Validator, trigger Trigger, key string) (content string) {
	n.Helper()
	err := g.Reload(trigger, nil, func(f *config.File) error {
		content = n.contentRead(f, key)
		return nil
	})
	if err != nil {
		n.Fatal(err)
	}
	return content
}

func TestTableThatIsBeingWrittenWaitsForItsWriter(t *testing.T) {
	const half = "a.example REJECT\n"
	n := newTestNode(t, clustered)
	g := n.run("first")
	job, err := os.Create(filepath.Join(n.dir, "access"))
	if err == nil {
		_, err = job.WriteString(half)
	}
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		g.poll()
	}
	if rejected := g.Status().Rejected; len(rejected) > 0 {
		t.Errorf("polls have rejected %+v, want them to wait", rejected)
	}
	if got := n.contentAfter(g, TriggerPush, "].file"); got != firstTable {
		t.Errorf("a push has loaded %q, want the accepted table", got)
	}
	time.AfterFunc(100*time.Millisecond, func() { _ = job.Close() })
	if got := n.contentAfter(g, TriggerReload, "].file"); got != half {
		t.Errorf("a reload has loaded %q, want the finished table", got)
	}
}

func TestPasswordTakesEffectOnlyWithTheSettings(t *testing.T) {
	const key = ".password_file"
	const login = "\ntransports: [{name: isp, smtp: {auth: {user: relay, password_file: isp.password}}}]"
	n := newTestNode(t, clustered)
	n.write("isp.password", "old\n")
	g := n.run("first" + login)
	n.write("isp.password", "new\n")
	n.write("quorumta.yaml", n.settings("fatal"+login))
	if got := n.contentAfter(g, TriggerPoll, key); got != "old\n" || !g.Status().Rejected[0].AwaitsApply {
		t.Errorf("the running settings read %q with %+v, want the old password and a waiting edit", got, g.Status())
	}
	if s, err := n.newGate().Select(); err != nil || n.contentRead(s.File, key) != "old\n" {
		t.Errorf("a start with the last accepted settings fails (%v), or reads the new password", err)
	}
	n.write("quorumta.yaml", n.settings("second"+login))
	if s, err := n.newGate().Select(); err != nil || n.contentRead(s.File, key) != "new\n" {
		t.Errorf("a start with the edited settings fails (%v), or reads the old password", err)
	}
	if got := n.contentAfter(g, TriggerReload, key); got != "new\n" || len(g.Status().Rejected) > 0 {
		t.Errorf("a reload reads %q with %+v, want the new password", got, g.Status())
	}
}
