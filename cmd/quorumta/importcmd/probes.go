package importcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/migrate"
	"quorumta/migrate/exim"
	"quorumta/migrate/postfix"
	"quorumta/migrate/sendmail"
)

// openServer returns the installed program with the configuration file at path.
func openServer(program, path string) (migrate.ProbeServer, error) {
	switch program {
	case "postfix":
		return postfix.Open(path)
	case "exim":
		return exim.Open(path)
	case "sendmail":
		return sendmail.Open(path)
	}
	return nil, fmt.Errorf("unknown mail server \"%s\": cannot read %s; set --program to postfix, exim or sendmail", program, path)
}

// generatedFrom matches the first line of an imported configuration.
var generatedFrom = regexp.MustCompile(`\A# Generated from (.+) by quorumta import\.`)

// oldConfiguration returns the old mail server's name and configuration file.
func (c *compareCmd) oldConfiguration() (program, path string, err error) {
	path = c.Old
	if path == "" {
		text, err := textfile.Read(c.Config)
		if err != nil {
			return "", "", err
		}
		m := generatedFrom.FindSubmatch(text)
		if m == nil {
			return "", "", cli.UsageError{Text: c.Config + " does not say where it was imported from; pass the old mail server's configuration file with --old, or pass log files"}
		}
		path = string(m[1])
	}
	switch name := filepath.Base(path); {
	case c.Program != "":
		program = c.Program
	case strings.Contains(name, "main.cf"):
		program = "postfix"
	case strings.Contains(name, "sendmail") || strings.HasSuffix(name, ".mc"):
		program = "sendmail"
	default:
		program = "exim"
	}
	return program, absolutePath(path), nil
}

// probeResult is a probe with both answers.
type probeResult struct {
	migrate.Probe
	before, after migrate.ProbeResult
	// decidedBy names the rule or router that decided in the new configuration.
	decidedBy string
	outcome   migrate.ProbeOutcome
	// expected is set if a difference is the one for the postmaster that every import reports.
	expected bool
}

// queryBoth puts the probes to the old server and to the new configuration.
func queryBoth(ctx context.Context, old migrate.ProbeServer, f *config.File, probes []migrate.Probe) ([]probeResult, error) {
	j, err := newEvaluator(f, true)
	if err != nil {
		return nil, err
	}
	defer j.close()
	answers, err := old.Query(ctx, probes)
	if err != nil {
		return nil, err
	}
	all := make([]probeResult, len(probes))
	for i, p := range probes {
		now, by := j.evaluateProbe(ctx, p)
		if migrate.CompareProbeResults(answers[i], now) == migrate.RouteDiffers {
			j.adoptCanonicalNames(ctx, answers[i].Routes, now.Routes)
		}
		all[i] = probeResult{p, answers[i], now, by, migrate.CompareProbeResults(answers[i], now), isPostmasterDifference(f, p, answers[i], now)}
	}
	return all, ctx.Err()
}

// adoptCanonicalNames renames the hosts in after that the old server's routes have under their canonical names.
func (e *evaluator) adoptCanonicalNames(ctx context.Context, before, after []migrate.ProbeRoute) {
	for i, r := range after {
		host, port, isHost := strings.Cut(strings.TrimPrefix(r.Hop, "["), "]:")
		if !isHost {
			continue
		}
		canonical := migrate.HostHop(e.resolver.canonicalName(ctx, host), port)
		if slices.ContainsFunc(before, func(old migrate.ProbeRoute) bool {
			return old.Hop == canonical && strings.EqualFold(old.Address, r.Address)
		}) {
			after[i].Hop = canonical
		}
	}
}

// isPostmasterDifference reports whether the answers can be expected to differ because a node always accepts
// postmaster@HOSTNAME, and sends its mail to the configured postmaster.
func isPostmasterDifference(f *config.File, p migrate.Probe, before, after migrate.ProbeResult) bool {
	return strings.EqualFold(p.Recipient, "postmaster@"+f.Hostname) && after.Reply == "" &&
		(before.Reply != "" || !strings.EqualFold(p.Recipient, mail.Address(f.Postmaster).String()))
}

// evaluateProbe returns what the configuration does with a probe, and the rule or router that decides it.
func (e *evaluator) evaluateProbe(ctx context.Context, p migrate.Probe) (migrate.ProbeResult, string) {
	listener := e.listenerAt(p.Listener)
	if listener == "" {
		return migrate.ProbeResult{UnknownReason: "the new configuration has no listener at " + p.Listener}, ""
	}
	if p.Login != "" && slices.ContainsFunc(e.file.Listeners, func(l value.Listener) bool { return l.Name == listener && len(l.Logins) == 0 }) {
		return migrate.ProbeResult{Reply: "502 5.5.1 AUTH is not offered"}, "listener " + listener
	}
	e.message = strings.Join(p.Header(), "\r\n") + "\r\n\r\n"
	from := migrate.LogClient{IP: p.Client.String(), Name: p.Name, Helo: p.Helo, Login: p.Login, Service: listener}
	result, err := e.evaluate(ctx, &migrate.LogRecipient{LogClient: from, Sender: p.Sender, Original: p.Recipient})
	unknowns := slices.DeleteFunc(result.unknowns, func(unknown string) bool { return unknown == unknownPastDNS || unknown == unknownRates })
	switch failed := e.resolver.checkAndClearFailed(); {
	case failed:
		return migrate.ProbeResult{UnknownReason: "DNS lookups failed"}, ""
	case len(unknowns) > 0:
		return migrate.ProbeResult{UnknownReason: "the result depends on " + strings.Join(unknowns, ", ")}, ""
	case err != nil: // a node would defer the mail
		return migrate.ProbeResult{Reply: "451 4.3.0 " + err.Error()}, evaluationFailed
	case result.held:
		result.routes = []migrate.ProbeRoute{{Hop: migrate.HopHeld}}
	case len(result.routes) == 0:
		result.routes = []migrate.ProbeRoute{{Hop: migrate.HopDiscarded}}
	}
	return migrate.ProbeResult{Reply: result.reply, Routes: result.routes, Sender: result.sender, Outbound: result.form}, result.decidedBy
}

// listenerAt returns the name of the listener with the given address or, failing that, the same port. If the
// listeners have been moved for a trial, it falls back to the name that the import gives to a listener on that
// port.
func (e *evaluator) listenerAt(address string) string {
	_, port, _ := net.SplitHostPort(address)
	for _, matches := range []func(value.Listener) bool{
		func(l value.Listener) bool { return l.Address == address },
		func(l value.Listener) bool { return strings.HasSuffix(l.Address, ":"+port) },
		func(l value.Listener) bool {
			return l.Name == "port"+port || servicePorts[l.Name] == ":"+port || (l.Name == "smtp" && port == "25")
		},
	} {
		if i := slices.IndexFunc(e.file.Listeners, matches); i >= 0 {
			return e.file.Listeners[i].Name
		}
	}
	return ""
}

// probeComparison is the result of "import compare" without logs. It is also the JSON output.
type probeComparison struct {
	Probes int `json:"probes"`
	Same   int `json:"same"`
	// NotCompared counts the probes without two complete answers, by reason.
	NotCompared map[string]int `json:"not_compared"`
	// Groups lists the differences, largest group first. Line describes an example.
	Groups []*differenceGroup `json:"groups"`
	// Expected lists the differences for the postmaster, which do not affect the exit status.
	Expected []*differenceGroup `json:"expected,omitempty"`
	// NotCovered lists the aspects of mail that no probe shows.
	NotCovered []string `json:"left_out"`
}

// unprobedAspects lists the aspects of mail that the probes show for no server.
var unprobedAspects = []string{
	"content rules", "filters", "the headers that are added to submissions", "bounces", "rate limits", "TLS", "access to files and sockets",
	"mail from the sendmail command", "password checks", "size limits", "retries", "addresses, clients and listeners that no probe uses",
}

// runProbes compares the new configuration with the installed program, and prints the differences.
func (c *compareCmd) runProbes(ctx context.Context, f *config.File, s cli.Streams) error {
	program, path, err := c.oldConfiguration()
	if err != nil {
		return err
	}
	old, err := openServer(program, path)
	if err != nil {
		return err
	}
	probes := old.Subjects().Probes()
	if len(probes) == 0 {
		return errors.New(path + " has no SMTP listener, so there is nothing to compare; pass log files instead")
	}
	all, err := queryBoth(ctx, old, f, probes)
	if err != nil {
		return err
	}
	out := summarizeProbes(all, path)
	out.NotCovered = slices.Concat(old.UnobservableChanges(), unprobedAspects, out.NotCovered)
	if c.JSON {
		err = cli.PrintJSON(s.Out, out)
	} else {
		err = out.print(s.Out)
	}
	if err == nil && len(out.Groups)+len(out.NotCompared) > 0 {
		return exitDiffers
	}
	return err
}

// summarizeProbes counts the outcomes and groups the differences.
func summarizeProbes(all []probeResult, path string) *probeComparison {
	out := &probeComparison{Probes: len(all), NotCompared: map[string]int{}}
	differences := map[string]*differenceGroup{}
	expected := map[string]*differenceGroup{}
	acceptedByBoth := 0
	withoutOldOutbound := 0
	for _, p := range all {
		if p.before.Reply == "" && p.after.Reply == "" && p.outcome != migrate.ProbeNotCompared {
			acceptedByBoth++
		}
		p.before.Reply = addressInReply.ReplaceAllString(p.before.Reply, "") // so that similar rejections form a group
		before := p.before.String()
		after := p.after.String()
		switch p.outcome {
		case migrate.ProbeSame:
			if p.decidedBy == evaluationFailed {
				out.NotCompared["the new configuration failed with "+p.after.Reply]++
				continue
			}
			out.Same++
			if p.before.Outbound == nil && p.after.Outbound != nil {
				withoutOldOutbound++
			}
			continue
		case migrate.ProbeNotCompared:
			out.NotCompared[cmp.Or(p.before.UnknownReason, p.after.UnknownReason, "the old mail server did not report a route")]++
			continue
		case migrate.SenderDiffers:
			before = "sent from " + cmp.Or(p.before.Sender, "<>")
			after = "sent from " + cmp.Or(p.after.Sender, "<>")
		case migrate.MessageDiffers:
			before, after = p.before.Outbound.Difference(p.after.Outbound)
			p.decidedBy = "rewrites and header_edits"
		}
		name := before + "\x00" + after + "\x00" + p.decidedBy
		groups := differences
		if p.expected {
			groups = expected
		}
		if groups[name] == nil {
			groups[name] = &differenceGroup{OldResult: before, NewResult: after, DecidedBy: p.decidedBy, File: path, Line: p.String()}
		}
		groups[name].Count++
	}
	out.Groups = summarizeGroups(slices.Collect(maps.Values(differences)))
	out.Expected = summarizeGroups(slices.Collect(maps.Values(expected)))
	if acceptedByBoth == 0 {
		out.NotCovered = append(out.NotCovered, "routes, envelopes and headers, because no probe was accepted by both")
	}
	if withoutOldOutbound > 0 {
		out.NotCovered = append(out.NotCovered, fmt.Sprintf("the outbound envelope and headers of %d probes", withoutOldOutbound))
	}
	return out
}

// print writes the comparison as readable text.
func (c *probeComparison) print(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "of %d probes, %d would get the same result\n", c.Probes, c.Same)
	for _, reason := range slices.Sorted(maps.Keys(c.NotCompared)) {
		fmt.Fprintf(&b, "%d could not be compared: %s\n", c.NotCompared[reason], mail.Printable(reason))
	}
	for _, g := range c.Groups {
		g.print(&b)
	}
	exception := ""
	if len(c.Expected) > 0 {
		exception = ", except for the postmaster"
		b.WriteString("\nAs in every import, mail for the host's postmaster is always accepted, and goes to the address in the postmaster key:\n")
	}
	for _, g := range c.Expected {
		g.print(&b)
	}
	b.WriteString(summaryLine(len(c.Groups) > 0, len(c.NotCompared) > 0, exception, c.NotCovered))
	_, err := io.WriteString(w, b.String())
	return err
}
