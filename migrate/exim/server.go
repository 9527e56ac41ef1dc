package exim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/netutil"
	"quorumta/internal/textfile"
	"quorumta/migrate"
)

// Server is an installed Exim. It answers probes in its test modes, which send no mail.
type Server struct {
	program string
	c       *conversion
}

// FindProgram returns the path of the installed Exim, or "".
func FindProgram() string {
	for _, name := range []string{"exim4", "exim", "/usr/sbin/exim4", "/usr/sbin/exim", "/usr/local/sbin/exim4"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// Open returns the installed Exim with the configuration file at path.
func Open(path string) (*Server, error) {
	program := FindProgram()
	if program == "" {
		return nil, errors.New("there is no Exim on this machine; pass its log files instead")
	}
	host, err := migrate.FullHostname()
	if err != nil {
		return nil, err
	}
	c, err := convert(Source{Path: path, Hostname: host, Program: program})
	if err != nil {
		return nil, err
	}
	if c.file.Fallback != "" {
		return nil, errors.New(c.file.Fallback)
	}
	return &Server{program, c}, nil
}

var (
	// absolutePath matches a file name, and secretLine a line whose files may hold credentials.
	absolutePath = lazyregexp.New(`/[\w./-]+`)
	secretLine   = lazyregexp.New(`(?i)passw|secret|private|tls_|dkim_|client_|server_|_servers|auth`)
	// variablePattern matches a variable in an expansion.
	variablePattern = lazyregexp.New(`\$\w+`)
	// localPartList matches an option that lists local parts.
	localPartList = lazyregexp.New(`(?:local_parts|localpartlist \w+)\s*=(.*)`)
)

// Subjects implements migrate.ProbeServer.
func (s *Server) Subjects() migrate.ProbeSubjects {
	host, _ := s.c.result.Sections.Get("hostname").(string)
	all := migrate.ProbeSubjects{Domains: []string{host}}
	for _, e := range s.c.endpoints() {
		all.Listeners = append(all.Listeners, e.host+":"+e.port)
	}
	if o, set := findOption(s.c.file.Main, "auth_advertise_hosts"); len(s.c.result.Logins) > 0 && (!set || o.Value != "") {
		all.Authenticating = all.Listeners[:min(1, len(all.Listeners))]
	}
	read := map[string]bool{}
	for _, l := range s.c.file.Lines {
		if secretLine.MatchString(l.Text) {
			continue
		}
		all.Scan(variablePattern.ReplaceAllString(l.Text, " "))
		if m := localPartList.FindStringSubmatch(l.Text); m != nil {
			all.Scan(strings.Join(splitList(m[1], ':'), "@ ") + "@")
		}
		for _, path := range absolutePath.FindAllString(l.Text, -1) {
			if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || read[path] {
				continue
			}
			read[path] = true
			entries, err := readEntries(path)
			if text, _ := textfile.Read(path); err == nil { // the import reports an unreadable table
				all.Scan(string(text))
			}
			for _, e := range entries {
				if !strings.ContainsAny(e.key, ".@") {
					all.Scan(e.key + "@")
				}
			}
		}
	}
	return all
}

// probeRun is one call to Query.
type probeRun struct {
	*Server
	config string
	// rewritten caches the answers of -brw by address and place.
	rewritten map[string]map[string]string
}

// Query implements migrate.ProbeServer. It simulates SMTP sessions (-bh), routes the accepted recipients (-bt) and
// rewrites their senders (-brw).
func (s *Server) Query(ctx context.Context, probes []migrate.Probe) ([]migrate.ProbeResult, error) {
	dir, err := os.MkdirTemp("", "quorumta-compare-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	r := &probeRun{Server: s, config: filepath.Join(dir, "exim.conf"), rewritten: map[string]map[string]string{}}
	if err := r.writeConfig(ctx, dir); err != nil {
		return nil, err
	}
	answers := make([]migrate.ProbeResult, len(probes))
	sessions := map[migrate.Probe][]int{}
	for i, p := range probes {
		p.Sender = ""
		p.Recipient = ""
		sessions[p] = append(sessions[p], i)
	}
	for _, indexes := range sessions {
		for len(indexes) > 0 && ctx.Err() == nil {
			indexes = indexes[r.simulate(ctx, probes, indexes, answers):]
		}
	}
	similar := map[migrate.Probe][]int{}
	for i, p := range probes {
		if a := answers[i]; a.UnknownReason == "" && a.Reply == "" && a.Routes == nil {
			similar[r.seenByRouters(p)] = append(similar[r.seenByRouters(p)], i)
		}
	}
	for p, indexes := range similar {
		r.route(ctx, p, probes, indexes, answers)
	}
	return answers, ctx.Err()
}

// writeConfig writes a copy of the configuration that has its own spool and logs in dir, so that the probes
// leave Exim's logs and rate limits alone, and that permits long sessions.
func (r *probeRun) writeConfig(ctx context.Context, dir string) error {
	spool := filepath.Join(dir, "spool")
	own := []string{
		"spool_directory = " + spool, "log_file_path = " + spool + "/%slog", "keep_environment =", "smtp_accept_max_nonmail = 1000000",
		"smtp_accept_max_per_connection = 0", "smtp_max_synprot_errors = 1000000", "smtp_enforce_sync = false",
	}
	var b strings.Builder
	if _, set := r.c.option("keep_environment"); set {
		own = slices.Delete(own, 2, 3)
	}
	b.WriteString(strings.Join(own, "\n") + "\n")
	replaced := r.withoutMXLookups()
	for _, o := range r.c.file.Main {
		if slices.ContainsFunc(own, func(text string) bool { return strings.HasPrefix(text, o.Name+" =") }) {
			replaced[o.configLine] = ""
		}
	}
	for _, l := range r.c.file.Lines {
		text, ok := replaced[l]
		if !ok {
			text = l.Text
		}
		b.WriteString(text + "\n")
	}
	if err := errors.Join(os.Chmod(dir, 0o711), os.Mkdir(spool, 0o700), os.WriteFile(r.config, []byte(b.String()), 0o600)); err != nil {
		return err
	}
	account, err := user.Lookup(strings.TrimSpace(r.runExim(ctx, "", "-n", "-bP", "exim_user")))
	if err != nil || os.Geteuid() != 0 {
		return nil // Exim runs as the caller
	}
	uid, _ := strconv.Atoi(account.Uid)
	return os.Chown(spool, uid, -1)
}

// dnsOption matches the names of the options that only a dnslookup router has.
var dnsOption = lazyregexp.New(`^(mx_\w+|srv_\w+|check_(srv|secondary_mx)|\w+_domains|qualify_single|search_parents|rewrite_headers|ipv4_\w+)$`)

// withoutMXLookups returns replacement lines that make each plain dnslookup router treat all domains as existing.
// The new configuration is evaluated in the same way, because the domains of most probes are made up.
func (s *Server) withoutMXLookups() map[configLine]string {
	replaced := map[configLine]string{}
	for _, d := range s.c.file.Drivers["routers"] {
		kind, _ := findOption(d.Options, "driver")
		if kind.Value == "dnslookup" && !slices.ContainsFunc(d.Options, func(o configOption) bool {
			return dnsOption.MatchString(o.Name) && !strings.HasPrefix(o.Name, "dnssec_")
		}) {
			ignored, _ := findOption(d.Options, "ignore_target_hosts")
			self, _ := findOption(d.Options, "self") // this machine may have the substitute address
			replaced[kind.configLine] = "driver = manualroute\nroute_data = 192.0.2.1\nself = send"
			replaced[ignored.configLine] = ""
			replaced[self.configLine] = ""
		}
	}
	return replaced
}

// runExim runs Exim with the given input and arguments, and returns its output, followed by its log messages.
func (r *probeRun) runExim(ctx context.Context, input string, args ...string) string {
	cmd := exec.CommandContext(ctx, r.program, append([]string{"-C", r.config}, args...)...)
	var out, log strings.Builder
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &out
	cmd.Stderr = &log
	_ = cmd.Run() // the output shows any failure
	return out.String() + log.String()
}

// clientArguments returns the arguments that describe the client of a probe and the listener that it uses.
func clientArguments(p migrate.Probe) []string {
	host, port, _ := net.SplitHostPort(p.Listener)
	args := []string{"-oMi", cmp.Or(host, "127.0.0.1") + "." + port}
	if p.Name != "" {
		args = append(args, "-oMs", p.Name)
	}
	if p.Login != "" {
		args = append(args, "-oMaa", "plain", "-oMai", p.Login)
	}
	return args
}

// replyLine matches the last line of an SMTP reply.
var replyLine = lazyregexp.New(`(?m)^[245]\d\d [^\r\n]*`)

// deferralReason returns the logged reason for a temporary reply to a recipient in parentheses, or "" if there is
// none or the reply includes it.
func deferralReason(out, recipient, reply string) string {
	_, rest, _ := strings.Cut(out, "temporarily rejected RCPT <"+recipient+">: ")
	reason, _, _ := strings.Cut(rest, "\n")
	if reply[0] != '4' || strings.Contains(reply, reason) {
		return ""
	}
	return " (" + reason + ")"
}

// simulate runs the probes with the given indexes, which share a client, in one exim -bh session, and stores the
// answers. It returns how many it answered before Exim ended the session, which is at least one.
func (r *probeRun) simulate(ctx context.Context, probes []migrate.Probe, indexes []int, answers []migrate.ProbeResult) (count int) {
	client := probes[indexes[0]]
	var script strings.Builder
	script.WriteString("EHLO " + client.Helo + "\r\n")
	for _, i := range indexes {
		script.WriteString(fmt.Sprintf("MAIL FROM:<%s>\r\nRCPT TO:<%s>\r\nRSET\r\n", probes[i].Sender, probes[i].Recipient))
	}
	out := strings.TrimSpace(r.runExim(ctx, script.String()+"QUIT\r\n", append(clientArguments(client), "-bh", client.Client.String())...))
	replies := replyLine.FindAllString(out, -1)
	for n, i := range indexes {
		// A probe's replies are the greeting, that to EHLO, and those to its MAIL and RCPT. Each probe sends three commands.
		probeReplies := append(slices.Clone(replies[:min(2, len(replies))]), replies[min(2+3*n, len(replies)):min(4+3*n, len(replies))]...)
		switch refused := slices.IndexFunc(probeReplies, func(reply string) bool { return reply[0] != '2' }); {
		case refused >= 0:
			answers[i].Reply = probeReplies[refused] + deferralReason(out, probes[i].Recipient, probeReplies[refused])
		case len(probeReplies) < 4 && n > 0:
			return n
		case len(probeReplies) < 4:
			answers[i].UnknownReason = "exim -bh did not answer: " + out[strings.LastIndexByte(out, '\n')+1:]
			return 1
		case strings.Contains(out, "F=<"+probes[i].Sender+"> RCPT <"+probes[i].Recipient+">: discarded"):
			answers[i].Routes = []migrate.ProbeRoute{{Hop: migrate.HopDiscarded}}
		}
	}
	return len(indexes)
}

var (
	// usesSender and usesClient match settings whose effect depends on the sender or on the client.
	usesSender = lazyregexp.New(`^senders\b|\$\{?(sender_address|return_path)`)
	usesClient = lazyregexp.New(`\$\{?(sender_host|authenticated_|interface_|received_)|def:`)
	// returnPath and headerChange match the transport options whose effects no test mode shows.
	headerChange = lazyregexp.New(`^headers_(rewrite|remove)\s*=`)
	returnPath   = lazyregexp.New(`^return_path\s*=`)
	// rewriteResult matches a place and its address in the output of -brw, unless that has a display name.
	rewriteResult = lazyregexp.New(`(?m)^ *([\w-]+): <?([^\s<>]*)>?$`)
)

// anyOption reports whether the text of an option in the given section matches pattern.
func (s *Server) anyOption(section string, pattern *lazyregexp.Regexp) bool {
	return slices.ContainsFunc(s.c.file.Drivers[section], func(d driverConfig) bool {
		return slices.ContainsFunc(d.Options, func(o configOption) bool { return pattern.MatchString(o.Text) })
	})
}

// seenByRouters returns p without its recipient and without the fields that no router refers to.
func (s *Server) seenByRouters(p migrate.Probe) migrate.Probe {
	p.Recipient = ""
	if !s.anyOption("routers", usesSender) {
		p.Sender = ""
	}
	if !s.anyOption("routers", usesClient) {
		return migrate.Probe{Sender: p.Sender}
	}
	return p
}

// route stores the routes and rewritten senders of the probes with the given indexes. shared holds what the
// routers see of all of them.
func (r *probeRun) route(ctx context.Context, shared migrate.Probe, probes []migrate.Probe, indexes []int, answers []migrate.ProbeResult) {
	args := []string{"-f", "<" + shared.Sender + ">", "-bt"}
	if shared.Client.IsValid() {
		args = append(append(args, "-oMa", shared.Client.String()), clientArguments(shared)...)
	}
	var script strings.Builder
	for _, i := range indexes {
		script.WriteString(probes[i].Recipient + "\n")
	}
	results := strings.Split("\n"+r.runExim(ctx, script.String(), args...), "\n> ")[1:]
	for n, i := range indexes {
		if len(results) != len(indexes)+1 { // a last prompt follows the results
			answers[i].UnknownReason = "exim -bt did not answer"
			continue
		}
		answers[i] = r.parseRoutes(results[n])
		r.addRewrites(ctx, probes[i], &answers[i])
	}
}

// rewrite returns an address as the rewrite rules change it in a place such as env-from, or "" if that is unknown. It
// runs exim -brw once for each address and caches the results.
func (r *probeRun) rewrite(ctx context.Context, address, place string) string {
	if len(r.c.file.Rows["rewrite"]) == 0 || address == "" {
		return address
	}
	if r.rewritten[address] == nil {
		r.rewritten[address] = map[string]string{}
		for _, m := range rewriteResult.FindAllStringSubmatch(r.runExim(ctx, "", "-brw", "<"+address+">"), -1) {
			r.rewritten[address][m[1]] = m[2]
		}
	}
	return r.rewritten[address][place]
}

// addRewrites adds the rewritten sender and headers to the answer for a probe, unless a transport can change them.
func (r *probeRun) addRewrites(ctx context.Context, p migrate.Probe, a *migrate.ProbeResult) {
	if !r.anyOption("transports", returnPath) {
		a.Sender = r.rewrite(ctx, p.Sender, "env-from")
	}
	from := r.rewrite(ctx, p.Author(), "from")
	to := r.rewrite(ctx, p.Recipient, "to")
	if from != "" && to != "" && !r.anyOption("transports", headerChange) {
		a.Outbound = &migrate.OutboundMessage{Header: []string{"From: " + from, "To: " + to}}
	}
}

// UnobservableChanges implements migrate.ProbeServer.
func (s *Server) UnobservableChanges() []string {
	return []string{"headers other than From and To", "the changes that transports make to headers and senders"}
}

// Lines in the output of -bt.
var (
	finalLine  = lazyregexp.New(`^(\S+) (is undeliverable|cannot be resolved at this time)|^mail to \S+ is (discarded)|^\S+ -> \S`)
	routerLine = lazyregexp.New(`^  router = ([^\s,]+), transport = (\S+)`)
	hostLine   = lazyregexp.New(`^  host (\S+) +(?:\[.*?\])? *(MX=\d+)? *(?:port=(\d+))?`)
)

// parseRoutes returns the routes in the output of -bt.
func (s *Server) parseRoutes(out string) (a migrate.ProbeResult) {
	lines := strings.Split(out+"\n", "\n")
	address := ""
	for i, line := range lines[:len(lines)-1] {
		if m := finalLine.FindStringSubmatch(line); m != nil {
			// The status text is in group 2 or 3. A line without one redirects to a file or a command.
			hop := map[string]string{
				"": migrate.HopLocal, "is undeliverable": migrate.HopBounced,
				"cannot be resolved at this time": migrate.HopDeferred, "discarded": migrate.HopDiscarded,
			}[m[2]+m[3]]
			if hop == migrate.HopLocal && (strings.Contains(line, "***") || strings.HasPrefix(lines[i+1], "***")) { // forbidden, or no transport
				hop = migrate.HopDeferred
			} else if strings.HasSuffix(line, "-> /dev/null") {
				hop = migrate.HopDiscarded
			}
			if _, reason, ok := strings.Cut(line, m[2]+": "); ok && hop == migrate.HopDeferred {
				a.Reason = reason
			}
			a.Routes = append(a.Routes, migrate.ProbeRoute{Hop: hop})
		} else if m := routerLine.FindStringSubmatch(line); m != nil {
			hop := s.hop(address, m[1], m[2], hostLine.FindStringSubmatch(lines[i+1]))
			if hop == "" {
				return migrate.ProbeResult{UnknownReason: "exim -bt does not show the next hop of the transport " + m[2]}
			}
			a.Routes = append(a.Routes, migrate.ProbeRoute{Address: address, Hop: hop})
		} else if line != "" && line[0] != ' ' {
			address, _, _ = strings.Cut(line, " ")
		}
	}
	if a.Routes == nil {
		a.UnknownReason = "exim -bt printed no route"
	}
	return a
}

// hop returns the next hop of a routed address, or "" if it is unknown. host is the match of hostLine, if any. Its
// groups are the host name (1), the MX preference (2) and the port (3).
func (s *Server) hop(address, router, transport string, host []string) string {
	option := func(section, driver, name string) string {
		for _, d := range s.c.file.Drivers[section] {
			if o, _ := findOption(d.Options, name); d.Name == driver {
				return o.Value
			}
		}
		return ""
	}
	if option("transports", transport, "driver") != "smtp" {
		return migrate.HopLocal
	}
	port := cmp.Or(option("transports", transport, "port"), option("transports", transport, "protocol"), "25")
	port = cmp.Or(netutil.MailServicePort(port), port)
	if transportHosts := splitList(option("transports", transport, "hosts"), ':'); len(transportHosts) > 0 &&
		(host == nil || isTrue(option("transports", transport, "hosts_override"))) {
		name, hostPort, _ := strings.Cut(transportHosts[0], ":")
		// The transport's hosts apply. An empty host[0] shows that they do not come from the output.
		host = []string{"", name, "", hostPort}
	}
	switch {
	case host == nil || !digitsPattern.MatchString(cmp.Or(host[3], port)) || strings.ContainsAny(host[1], "$</"):
		return ""
	case option("routers", router, "driver") == "dnslookup" && host[0] != "":
		return migrate.MXHop(address[strings.LastIndexByte(address, '@')+1:], port)
	case host[2] != "": // the output omits the name whose MX records these are
		return ""
	}
	return migrate.HostHop(host[1], cmp.Or(host[3], port))
}
