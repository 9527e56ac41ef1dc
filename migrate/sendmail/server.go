package sendmail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/migrate"
)

// binaries lists the names of Sendmail's own binary. A plain "sendmail" may belong to any mail server.
var binaries = []string{"/usr/libexec/sendmail/sendmail", "/usr/sbin/sendmail.sendmail"}

// Server is an installed Sendmail. It answers probes in its test modes, which send no mail.
type Server struct {
	program string
	c       *conversion
}

// FindM4 returns the path of m4, or "" if it is not installed.
func FindM4() string {
	path, _ := exec.LookPath("m4")
	return path
}

// Open returns the installed Sendmail with the .mc or .cf file at path.
func Open(path string) (*Server, error) {
	i := slices.IndexFunc(binaries, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	})
	if i < 0 {
		return nil, errors.New("there is no Sendmail on this machine; pass its log files instead")
	}
	host, err := migrate.FullHostname()
	if err != nil {
		return nil, err
	}
	c, err := convert(Source{Path: path, Hostname: host, M4: FindM4()})
	if err != nil {
		return nil, err
	}
	if c.CF == "" {
		return nil, fmt.Errorf("cannot build sendmail.cf from %s: %s; pass sendmail.cf with --old", path, c.Fallback)
	}
	return &Server{binaries[i], c}, nil
}

// Subjects implements migrate.ProbeServer.
func (s *Server) Subjects() migrate.ProbeSubjects {
	// Sendmail rejects senders whose domain is not in DNS, except for its own name.
	all := migrate.ProbeSubjects{Domains: []string{s.c.host}, Sender: "sender@" + s.c.host}
	for _, l := range s.c.listeners {
		all.Listeners = append(all.Listeners, net.JoinHostPort(l.host, l.port))
	}
	for _, call := range s.c.Calls {
		if call.Name != "VERSIONID" {
			all.Scan(cmp.Or(strings.Join(call.Args, " "), call.Text))
		}
	}
	for _, file := range s.c.files {
		text, _ := textfile.Read(file) // the import reports an unreadable table
		for line := range strings.Lines(string(text)) {
			if m := bareKey.FindStringSubmatch(line); m != nil && !strings.Contains(file, "access") {
				all.Scan(m[1] + "@")
			}
			if !strings.HasPrefix(strings.ToLower(line), "authinfo") {
				all.Scan(line)
			}
		}
	}
	return all
}

// bareKey matches a table line whose key is a user name.
var bareKey = lazyregexp.New(`^([\w+-]+)(:\s|\s+\S)`)

// probeRules is appended to sendmail.cf, because test mode cannot pass the two arguments of check_relay. ProbeSender
// parses the sender as the MAIL command does.
const probeRules = "\nSProbeRelay\nR$*\t$@ $>check_relay $&{client_name} $| $&{client_addr}\nSProbeSender\nR$*\t$@ $>parse $>canonify $1\n"

// Query implements migrate.ProbeServer. It runs the check rule sets and parses the recipients in address test mode (-bt),
// and expands the local ones with -bv.
func (s *Server) Query(ctx context.Context, probes []migrate.Probe) ([]migrate.ProbeResult, error) {
	dir, err := os.MkdirTemp("", "quorumta-compare-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	cf := filepath.Join(dir, "sendmail.cf")
	if err := os.WriteFile(cf, []byte(s.c.CF+probeRules+"O QueueDirectory="+dir+"\n"), 0o600); err != nil {
		return nil, err
	}
	var script strings.Builder
	parsed := map[string]bool{}
	for _, p := range probes {
		if !parsed[p.Recipient] {
			parsed[p.Recipient] = true
			fmt.Fprintf(&script, "/tryflags ER\n/parse %s\n", p.Recipient)
		}
		s.writeProbe(&script, p)
	}
	cmd := exec.CommandContext(ctx, s.program, "-C", cf, "-bt")
	cmd.Stdin = strings.NewReader(script.String())
	out, _ := cmd.CombinedOutput() // the exit status is that of the last rule set
	if m := configurationError.Find(out); m != nil {
		return nil, fmt.Errorf("sendmail -bt reports an error: %s", m)
	}
	resultOffsets := tryResult.FindAllIndex(out, -1)
	// Each probe prints two results, for its envelope sender and its From header. The second one ends its output.
	if len(resultOffsets) != 2*len(probes) {
		return nil, fmt.Errorf("sendmail -bt answered %d of %d probes: %.300s", len(resultOffsets)/2, len(probes), out)
	}
	answers := make([]migrate.ProbeResult, len(probes))
	byRecipient := map[string]migrate.ProbeResult{}
	start := 0
	for i, p := range probes {
		text := string(out[start:resultOffsets[2*i+1][1]])
		start = resultOffsets[2*i+1][1]
		if m := parseResult.FindStringSubmatch(text); m != nil && !lookupFailurePattern.MatchString(text) {
			if route := s.route(m[1], m[2], m[3]); route.Hop != migrate.HopLocal {
				byRecipient[p.Recipient] = migrate.ProbeResult{Routes: []migrate.ProbeRoute{route}}
			}
		}
		answer, decided := s.parseChecks(text, p)
		if !decided {
			if _, ok := byRecipient[p.Recipient]; !ok {
				byRecipient[p.Recipient] = s.verify(ctx, cf, p.Recipient)
			}
			answer.UnknownReason = byRecipient[p.Recipient].UnknownReason
			answer.Reply = byRecipient[p.Recipient].Reply
			if answer.Routes == nil {
				answer.Routes = byRecipient[p.Recipient].Routes
			}
		}
		answers[i] = answer
	}
	return answers, ctx.Err()
}

// UnobservableChanges implements migrate.ProbeServer.
func (s *Server) UnobservableChanges() []string {
	return []string{"headers other than From", "the senders of mail that is delivered locally"}
}

// writeProbe writes the test mode commands for a probe. The last two print "Rcode" and the rewritten sender
// of the envelope and of the header.
func (s *Server) writeProbe(script *strings.Builder, p migrate.Probe) {
	address := p.Client.String()
	resolved := "OK"
	if p.Client.Is6() {
		address = "IPv6:" + formatFullIPv6(p.Client)
	}
	if p.Name == "" {
		resolved = "FAIL"
	}
	for _, m := range [][2]string{
		{"client_addr", address}, {"client_name", cmp.Or(p.Name, "["+address+"]")}, {"client_resolve", resolved}, {"client_ptr", p.Name}, {"s", p.Helo},
		{"f", p.Sender}, {"mail_from", "<" + p.Sender + ">"}, {"daemon_flags", strings.Join(strings.Split(s.flags(p), ""), " ")},
	} {
		fmt.Fprintf(script, ".D{%s}%s\n", m[0], m[1])
	}
	fmt.Fprintf(script, "ProbeSender <%s>\nProbeRelay x\ncheck_mail <%[1]s>\ncheck_rcpt <%s>\n/tryflags ES\n/try relay %s\n/tryflags HS\n/try relay %[3]s\n", p.Sender, p.Recipient, p.Author())
}

// flags returns the modifiers of the daemon that a probe connects to.
func (s *Server) flags(p migrate.Probe) string {
	for _, l := range s.c.listeners {
		if net.JoinHostPort(l.host, l.port) == p.Listener {
			return l.flags
		}
	}
	return ""
}

// formatFullIPv6 returns an IPv6 address with all eight groups, as Sendmail writes it.
func formatFullIPv6(a netip.Addr) string {
	groups := strings.Split(a.StringExpanded(), ":")
	for i, g := range groups {
		groups[i] = cmp.Or(strings.TrimLeft(g, "0"), "0")
	}
	return strings.Join(groups, ":")
}

var (
	// configurationError matches an error in sendmail.cf, and tryResult the last line of the output of /try.
	configurationError = lazyregexp.New(`sendmail\.cf: line \d+: [^W\n].*`)
	tryResult          = lazyregexp.New(`(?m)^(?:> )*Rcode = \d+(?:, addr = )?(.*)$`)
	// checkResult matches the result of a check rule set that rejects, discards or quarantines.
	checkResult = lazyregexp.New(`(?m)^(?:ProbeSender|ProbeRelay|check_mail|check_rcpt) +returns: \$# (error|discard)(?: \$@ (.*?))? \$: (.*)$`)
	// lookupFailurePattern matches the messages with which Sendmail reports that a lookup failed.
	lookupFailurePattern = lazyregexp.New(`(?m)^.*(Name server timeout|unsafe map file|missing map file|Permission denied|Transient parse error|Temporary system failure).*$`)
	// replyCode matches the start of an error text that has its own reply code.
	replyCode = lazyregexp.New(`^[45]\d\d\b`)
	// parseResult matches the result of /parse for a recipient that has a host.
	parseResult = lazyregexp.New(`(?m)^mailer ([^,]+), host (.*?), user (.*)$`)
	// verifyResult matches a line of sendmail -bv.
	verifyResult = lazyregexp.New(`(?m)^(.*?)\.\.\. (?:deliverable: mailer ([^,]+)(?:, host (.*?))?, user (.*)|(.*))$`)
)

// parseChecks returns the answer in the test mode output for one probe. decided is false if the recipient
// passed the checks.
func (s *Server) parseChecks(text string, p migrate.Probe) (a migrate.ProbeResult, decided bool) {
	if m := lookupFailurePattern.FindStringSubmatch(text); m != nil {
		return migrate.ProbeResult{UnknownReason: "Sendmail reports: " + m[1]}, true
	}
	// The listener's modifier a requires authentication.
	if strings.Contains(s.flags(p), "a") {
		return migrate.ProbeResult{Reply: "530 5.7.0 Authentication required"}, true
	}
	rewritten := tryResult.FindAllStringSubmatch(text, -1)
	a.Outbound = (&migrate.OutboundMessage{Header: []string{"From: " + rewritten[1][1]}})
	if p.Sender != "" {
		a.Outbound.Sender = rewritten[0][1]
	}
	// The groups are the mailer (error or discard), the status code or "quarantine", and the reply text.
	for _, m := range checkResult.FindAllStringSubmatch(text, -1) {
		switch reply := strings.Trim(m[3], `" `); {
		case m[1] == "discard":
			return migrate.ProbeResult{Routes: []migrate.ProbeRoute{{Hop: migrate.HopDiscarded}}}, true
		case m[2] == "quarantine":
			a.Routes = []migrate.ProbeRoute{{Hop: migrate.HopHeld}}
		case replyCode.MatchString(reply):
			return migrate.ProbeResult{Reply: reply}, true
		case strings.HasPrefix(m[2], "4"):
			return migrate.ProbeResult{Reply: "451 " + reply}, true
		default:
			return migrate.ProbeResult{Reply: "553 " + reply}, true
		}
	}
	return a, false
}

// verify returns the routes or the rejection of a recipient, as sendmail -bv prints them for the configuration file
// cf.
func (s *Server) verify(ctx context.Context, cf, recipient string) (a migrate.ProbeResult) {
	// An explicit sender keeps the caller's account from being removed from lists.
	out, _ := exec.CommandContext(ctx, s.program, "-C", cf, "-f", "<>", "-bv", "--", recipient).CombinedOutput() // it fails for an unknown user
	if m := lookupFailurePattern.FindSubmatch(out); m != nil {
		return migrate.ProbeResult{UnknownReason: "Sendmail reports: " + string(m[1])}
	}
	// The groups are the address, then either its mailer, host and user, or an error text (5).
	for _, m := range verifyResult.FindAllStringSubmatch(string(out), -1) {
		if m[2] == "" && m[1] == recipient {
			return migrate.ProbeResult{Reply: "550 " + m[5]}
		}
		a.Routes = append(a.Routes, s.route(m[2], m[3], m[4]))
	}
	if a.Routes == nil {
		a.UnknownReason = "sendmail -bv printed no result"
	}
	return a
}

// route returns the route for a mailer, host and user. An empty mailer stands for a failure.
func (s *Server) route(mailer, host, user string) migrate.ProbeRoute {
	hop := migrate.HopLocal
	switch port, remote := s.mailerPort(mailer); {
	case mailer == "":
		hop = migrate.HopBounced
	case user == "/dev/null":
		hop = migrate.HopDiscarded
	case remote && strings.HasPrefix(host, "["):
		host, _, _ = strings.Cut(host[1:], "]")
		hop = migrate.HostHop(strings.TrimSuffix(host, "."), port)
	case remote:
		host, _, _ = strings.Cut(host, ":")
		hop = migrate.MXHop(strings.TrimSuffix(host, "."), port)
	}
	return migrate.ProbeRoute{Address: user, Hop: hop}
}

// mailerPort returns the port of the named mailer, and whether it delivers over TCP.
func (s *Server) mailerPort(mailer string) (port string, remote bool) {
	// In sendmail.cf, a remote mailer is defined as "Mname, …, A=TCP $h [port]".
	_, definition, _ := strings.Cut(s.c.CF, "\nM"+mailer+",")
	_, arguments, _ := strings.Cut(definition, "A=")
	arguments, _, _ = strings.Cut(arguments, "\n")
	words := strings.Fields(arguments)
	if len(words) < 2 || (words[0] != "TCP" && words[0] != "IPC") {
		return "", false
	}
	return strings.Join(words[2:], ""), true
}
