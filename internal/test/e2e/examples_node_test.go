package e2e

import (
	"crypto/tls"
	"io"
	"net/textproto"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-sasl"
	gosmtp "github.com/emersion/go-smtp"

	"quorumta/bench/proc"
)

var (
	// nodeSettings matches the generated settings for a test node's data directory and ports.
	nodeSettings = regexp.MustCompile(`(?ms)^data: .*?^tls:`)
	// exampleNodeSettings matches the lines of an example that nodeSettings replaces.
	exampleNodeSettings = regexp.MustCompile(`(?m)^(node|user|cluster): .*\n`)
)

// exampleNode runs a node with a configuration from deploy/examples. edit replaces what a test lacks, such as
// ports, hosts and certificates. files are written next to the configuration and override the example's own.
func exampleNode(t *testing.T, name string, files map[string]string, edit func(config string) string) *proc.Cluster {
	t.Helper()
	example := filepath.Join("..", "..", "..", "deploy", "examples", name)
	text, err := os.ReadFile(filepath.Join(example, "quorumta.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	config := edit(strings.ReplaceAll(exampleNodeSettings.ReplaceAllString(string(text), ""), "n1/", ""))
	return startPreparedCluster(t, proc.Options{Nodes: 1, Edit: func(_ string, created []byte) []byte {
		at := strings.TrimSuffix(nodeSettings.FindString(string(created)), "tls:")
		return []byte("node: n1\n" + at + config)
	}}, func(t *testing.T, dir string) {
		dir = filepath.Join(dir, "n1")
		tables, err := filepath.Glob(filepath.Join(example, "*"))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range tables {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if name := filepath.Base(path); name != "quorumta.yaml" && files[name] == "" {
				writeSecret(t, filepath.Join(dir, name), string(text))
			}
		}
		for name, text := range files {
			writeSecret(t, filepath.Join(dir, name), text)
		}
		checkHasNoWarnings(t, filepath.Join(dir, "quorumta.yaml"))
	})
}

// checkHasNoWarnings runs check on a configuration and allows no warning except the one about running as root.
func checkHasNoWarnings(t *testing.T, config string) {
	t.Helper()
	out, errs, status := command(t, "check", "--config", config)
	for line := range strings.Lines(errs) {
		if !strings.Contains(line, "keeps root privileges") {
			t.Errorf("check printed %s, want no warnings", line)
		}
	}
	if status != 0 || !strings.Contains(out, "is fine") {
		t.Errorf("check exited with %d, want 0: %s", status, out)
	}
}

func writeSecret(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// arrival is a message that a smarthost received.
type arrival struct {
	login, from string
	to          []string
	tls         bool
	text        string
}

// smarthost is a test SMTP server that stores messages by subject.
type smarthost struct {
	logins map[string]string // passwords by user; nil disables authentication
	// tokens validates XOAUTH2 tokens. If it is nil, XOAUTH2 is not offered.
	tokens func(token string) bool
	mu     sync.Mutex
	got    map[string][]arrival
}

// runSmarthost serves s until the test ends and returns its address.
func runSmarthost(t *testing.T, s *smarthost, config *tls.Config) string {
	t.Helper()
	s.got = map[string][]arrival{}
	server := gosmtp.NewServer(s)
	server.Domain, server.TLSConfig = "out2.mill.example", config
	return listen(t, server)
}

// arrived returns the received messages with the given subject.
func (s *smarthost) arrived(subject string) []arrival {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.got[subject])
}

// NewSession implements gosmtp.Backend.
func (s *smarthost) NewSession(c *gosmtp.Conn) (gosmtp.Session, error) {
	return &smarthostSession{smarthost: s, conn: c}, nil
}

// smarthostSession is one SMTP session with a smarthost.
type smarthostSession struct {
	*smarthost
	conn *gosmtp.Conn
	now  arrival
}

func (p *smarthostSession) Reset()        { p.now = arrival{login: p.now.login} }
func (p *smarthostSession) Logout() error { return nil }

// AuthMechanisms implements gosmtp.AuthSession.
func (p *smarthostSession) AuthMechanisms() []string {
	if p.logins == nil {
		return nil
	}
	if p.tokens != nil {
		return []string{sasl.Plain, "XOAUTH2"}
	}
	return []string{sasl.Plain}
}

// Auth implements gosmtp.AuthSession.
func (p *smarthostSession) Auth(mechanism string) (sasl.Server, error) {
	if mechanism == "XOAUTH2" {
		return &xoauth2{session: p}, nil
	}
	return sasl.NewPlainServer(func(_, name, password string) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if want, ok := p.logins[name]; !ok || want != password {
			return gosmtp.ErrAuthFailed
		}
		p.now.login = name
		return nil
	}), nil
}

func (p *smarthostSession) Mail(from string, _ *gosmtp.MailOptions) error {
	if p.logins != nil && p.now.login == "" {
		return gosmtp.ErrAuthRequired
	}
	p.now.from = from
	return nil
}

func (p *smarthostSession) Rcpt(to string, _ *gosmtp.RcptOptions) error {
	if strings.HasPrefix(to, "gone@") {
		return &gosmtp.SMTPError{Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 1, 1}, Message: "Nobody here has that name"}
	}
	if strings.HasPrefix(p.conn.Conn().LocalAddr().String(), "203.0.113.9:") {
		return &gosmtp.SMTPError{Code: 451, EnhancedCode: gosmtp.EnhancedCode{4, 3, 2}, Message: "Our disk is full"}
	}
	p.now.to = append(p.now.to, to)
	return nil
}

func (p *smarthostSession) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	_, p.now.tls = p.conn.TLSConnectionState()
	p.now.text = string(text)
	subject := subjectOf(p.now.text)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.got[subject] = append(p.got[subject], p.now)
	return nil
}

var subjectField = regexp.MustCompile(`(?m)^Subject: (.*?)\r?$`)

func subjectOf(text string) string {
	if found := subjectField.FindStringSubmatch(text); found != nil {
		return textproto.TrimString(found[1])
	}
	return ""
}
