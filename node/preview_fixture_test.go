package node

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/preview"
)

// previewBase is the configuration that the preview tests modify.
const previewBase = `
node: n1
hostname: mx.corp.example
cluster: {members: {n1: "127.0.0.1:7000"}, tls: {ca: empty, cert: empty, key: empty}}
tls: {cert: empty, key: empty}
listeners: [{name: mx, address: "127.0.0.1:2525", tls: offer, logins: [people]}]
postmaster: postmaster@corp.example
lookups: [{name: hashes, file: hashes}]
logins: [{name: people, password: lookups.hashes.get(login), plain: true}]
rcpt: [{name: local, if: "string(client.ip).startsWith('192.0.2.') || client.login != ''", do: accept}]
routers: [{name: smarthost, hosts: [smart.example]}]
transports:
  - {name: relay, smtp: {}}
  - {name: drop, discard: {}}
  - {name: drop2, discard: {}}
`

// previewFixture replays mail through configurations in a directory with tables and keys.
type previewFixture struct {
	dir     string
	history fakeHistory
}

func newPreviewFixture(t *testing.T) *previewFixture {
	files := map[string]string{
		"hashes": "ann word\n", "other-hashes": "ann other\n", "empty": "", "domains": "dest.example yes\n", "tagged": "To:dest.example yes\n",
		"client.nets": "192.0.2.0/24 yes\n", "other.nets": "198.51.100.0/24 yes\n", "dir1/x": "yes\n", "dir2/dest.example": "yes\n",
		"aliases": "bob@dest.example: carol@else.example\n", "commands": "bob@dest.example: \"|/bin/true\"\n", "mailboxes": "bob@dest.example: /var/mail/bob\n",
		"a.secret": "0123456789abcdef0123456789abcdef\n", "b.secret": "fedcba9876543210fedcba9876543210\n",
	}
	f := &previewFixture{dir: t.TempDir()}
	for name, text := range files {
		f.write(t, name, []byte(text))
	}
	return f
}

func (f *previewFixture) write(t *testing.T, name string, text []byte) {
	path := filepath.Join(f.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// writeKeys writes a new signing key to each named file.
func (f *previewFixture) writeKeys(t *testing.T, names ...string) {
	for _, name := range names {
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			t.Fatal(err)
		}
		f.write(t, name, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	}
}

// configText returns previewBase with the settings, which are the inside of a YAML flow mapping.
func configText(t *testing.T, settings string) []byte {
	t.Helper()
	var base, more map[string]any
	if err := yaml.Unmarshal([]byte(previewBase), &base); err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte("{"+settings+"}"), &more); err != nil {
		t.Fatalf("%s: %v", settings, err)
	}
	for key, value := range more {
		if rest, ok := base[key].([]any); ok && (key == "rcpt" || key == "routers") {
			value = append(value.([]any), rest...)
		}
		base[key] = value
	}
	stages := map[string]any{}
	for _, stage := range []string{"connect", "rcpt", "content"} {
		if list, ok := base[stage]; ok {
			stages[stage] = list
			delete(base, stage)
		}
	}
	base["policy"] = stages
	text, err := yaml.Marshal(base)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// compile compiles previewBase with the settings. The caller closes the result.
func (f *previewFixture) compile(t *testing.T, settings string) *preview.Configuration {
	t.Helper()
	file, err := config.LoadText(configText(t, settings), filepath.Join(f.dir, "quorumta.yaml"), config.Options{Node: ""})
	if err != nil {
		t.Fatal(err)
	}
	n := &previewer{listeners: new(atomic.Pointer[listenerSet])}
	n.listeners.Store(newListenerSet(file))
	c, err := n.newPreviewConfig(file)
	if err != nil {
		t.Fatal(err)
	}
	file.Env().BindHostnames(nil) // the node has no queue
	return c
}

// changesBetween returns the changes between two variants of previewBase.
func changesBetween(t *testing.T, before, after string) (changed, all preview.Changes) {
	t.Helper()
	changed, affected, err := compile.ChangedSettings(configText(t, before), configText(t, after))
	if err != nil {
		t.Fatal(err)
	}
	return changed, append(affected, changed...)
}

// preview replays the history through two variants of previewBase. edit may change the options.
func (f *previewFixture) preview(t *testing.T, before, after string, edit func(*preview.Options)) *preview.Result {
	t.Helper()
	o := preview.Options{
		Queue: &f.history, Current: f.compile(t, before), Proposed: f.compile(t, after), Since: time.Now().Add(-time.Hour), Until: time.Now(),
		OnProgress: func(*api.PreviewPart) error { return nil },
		Rejections: rejectlog.New(rejectlog.Options{
			Retention: func() (time.Duration, bool) { return 0, true },
			Dir:       f.dir, Node: "n1", Peers: func() map[string]bool { return nil }, Now: time.Now, Log: slog.New(slog.DiscardHandler),
		}),
	}
	defer o.Current.Close()
	defer o.Proposed.Close()
	if _, o.Changes = changesBetween(t, before, after); edit != nil {
		edit(&o)
	}
	result, err := preview.Replay(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// previewContent is the content of every message.
const previewContent = "From: Ann <ann@corp.example>\r\nTo: bob@dest.example\r\n\r\nhello\r\n"

// fakeHistory implements preview.History.
type fakeHistory struct {
	messages   []*query.History
	hasContent bool
}

func (h *fakeHistory) EachHistory(_ context.Context, s query.Span, f func(*query.History) error) ([]uint16, error) {
	for _, m := range h.messages {
		if m.Records[0].ID < s.From {
			continue
		}
		if err := f(m); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (h *fakeHistory) HasContent(*query.History) bool { return h.hasContent }

func (h *fakeHistory) ContentAsSubmitted(context.Context, *query.History, int64) (io.Reader, error) {
	return strings.NewReader(previewContent), nil
}

func (h *fakeHistory) CommitLatency() time.Duration { return 0 }

// add records a message of 200 KB from 192.0.2.1, followed by more events. inputs is appended to its inputs.
func (h *fakeHistory) add(t *testing.T, from string, to []string, inputs policy.RecordedInput, more ...event.Event) *event.Accepted {
	t.Helper()
	parse := func(text string) mail.Address {
		a, err := mail.ParseAddress(text)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	at := time.Now().Add(-time.Minute)
	a := &event.Accepted{
		ID: mail.NewMessageID(at, 1, [5]byte{byte(len(h.messages))}), Client: event.Client{IP: "192.0.2.1", Listener: "mx"},
		Envelope: mail.Envelope{From: parse(from)}, Size: 200_000, Inputs: string(policy.RecordedInput("size=200000&a=").Concat(inputs)),
	}
	for _, address := range to {
		a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{Address: parse(address)})
	}
	m := &query.History{}
	for _, e := range append([]event.Event{a}, more...) {
		m.Records = append(m.Records, state.Record{ID: a.ID, At: at, Event: e})
	}
	h.messages = append(h.messages, m)
	return a
}

// previewMail records the mail for the examples in testdata/evaluated.txt.
func (f *previewFixture) previewMail(t *testing.T) {
	h, bob := &f.history, []string{"bob@dest.example"}
	h.hasContent = true
	h.add(t, "ann@corp.example", []string{"bob@dest.example", "owner-list@dest.example", "eve+x@dest.example"}, "")
	h.add(t, "ann@corp.example", bob, "login=people").Client.Login = "ann"
	h.add(t, "zoe@corp.example", []string{"postmaster@corp.example"}, "to=postmaster")
	verdict := policy.RecordedInput("").With("f:scan", "1 virus").With("verdict", "scan\nhold\n")
	h.add(t, "spam@corp.example", bob, verdict).PolicyActions = []event.PolicyAction{{Hold: true}}
	var many []string
	for i := range 101 {
		many = append(many, fmt.Sprint("u", i, "@many.example"))
	}
	h.add(t, "zoe@corp.example", many, "")
}
