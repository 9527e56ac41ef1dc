package importcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/migrate"
)

// compareCmd implements "quorumta import compare", which tests a new configuration against the old mail
// server or its logs.
type compareCmd struct {
	Config  string   `required:"" help:"New configuration file to test." placeholder:"FILE" type:"existingfile"`
	Node    string   `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	Logs    []string `arg:"" optional:"" name:"log" help:"Postfix, Exim or Sendmail log files, oldest first. Rotated and compressed files are supported. Without log files, the command generates test messages from the old configuration and checks how the installed mail server would handle them." type:"existingfile"`
	Old     string   `help:"Configuration file of the old mail server, for a comparison without logs. Default: the file that the new configuration was imported from." placeholder:"FILE" type:"existingfile"`
	Program string   `help:"Name of the old mail server: postfix, exim or sendmail. Default: inferred from the name of its configuration file." placeholder:"NAME"`
	Ask     bool     `help:"Whenever the new configuration would handle a message differently than the logs show, also check how the locally installed Postfix or Exim would handle it now."`
	JSON    bool     `name:"json" help:"Print the output as JSON."`
}

// comparison is the result of the command. It is also the JSON output.
type comparison struct {
	Recipients int `json:"recipients"`
	Same       int `json:"same"`
	// NoDNS counts the recipients that could not be compared because DNS lookups failed.
	NoDNS int `json:"no_dns,omitempty"`
	// Groups lists the differences, largest group first.
	Groups []*differenceGroup `json:"groups"`
	// MissingInformation counts the results that depend on information missing from the logs, by the kind of information.
	MissingInformation map[string]int `json:"untold"`
	// InvalidLines counts the log lines with invalid addresses. UnknownSenders counts the recipients whose message arrived
	// before the logs begin, so that the sender is unknown.
	InvalidLines   int `json:"unread"`
	UnknownSenders int `json:"headless,omitempty"`
	// NotCovered lists the aspects of mail that logs do not show.
	NotCovered []string `json:"left_out"`
}

// differenceGroup is a set of recipients whose results differ in the same way.
type differenceGroup struct {
	Count int `json:"count"`
	// OldResult is what the old relay did, NewResult is what the new configuration does, and DecidedBy is the rule or router that
	// decides it.
	OldResult string `json:"was"`
	NewResult string `json:"now"`
	DecidedBy string `json:"by"`
	// DependsOn lists the information missing from the logs on which the result depends.
	DependsOn []string `json:"hangs,omitempty"`
	// SimilarGroups is the number of similar groups, with the same rule but other hosts or addresses, that were merged
	// into this one.
	SimilarGroups int `json:"like,omitempty"`
	// File and Line identify an example from the log. OldServerReply is the old mail server's current result for that
	// example.
	File           string `json:"file"`
	Line           string `json:"line"`
	OldServerReply string `json:"asked,omitempty"`

	example migrate.LogRecipient
}

// exitDiffers is the exit status if some results differ or could not be compared, as with diff(1).
const exitDiffers cli.Exit = 1

// Run replays the logs or probes against the configuration and prints the differences. It returns exitDiffers if there
// are any, or if some records could not be compared.
func (c *compareCmd) Run(ctx context.Context, s cli.Streams) error {
	f, err := config.LoadAny(c.Config, c.Node)
	if err != nil {
		return err
	}
	if len(c.Logs) == 0 {
		return c.runProbes(ctx, f, s)
	}
	eval, err := newEvaluator(f, false)
	if err != nil {
		return err
	}
	defer eval.close()
	replay := comparer{
		ctx: ctx, evaluator: eval, MissingInformation: map[string]int{}, groups: map[string]*differenceGroup{},
		cache: map[string]*routingResult{}, usedFiles: map[string]bool{},
	}
	visitor := migrate.LogVisitor{Recipient: replay.compareRecipient, Message: replay.findExtraRecipients}
	if err := migrate.ReadLogs(c.Logs, &visitor); err != nil {
		return err
	}
	out := &replay.comparison
	out.NotCovered = replay.notCovered(c.Logs)
	out.UnknownSenders = visitor.UnknownSender
	if out.Recipients+out.UnknownSenders == 0 && replay.deferred {
		return fmt.Errorf("%s: every delivery was deferred, so there is no result to compare; add later log files", strings.Join(c.Logs, ", "))
	} else if out.Recipients+out.UnknownSenders == 0 {
		return fmt.Errorf("%s: no Postfix, Exim or Sendmail mail records found; check that these are mail log files", strings.Join(c.Logs, ", "))
	}
	out.Groups = summarizeGroups(slices.Collect(maps.Values(replay.groups)))
	if c.Ask {
		for _, g := range out.Groups {
			g.OldServerReply = queryOldServer(ctx, &g.example)
		}
	}
	if c.JSON {
		err = cli.PrintJSON(s.Out, out)
	} else {
		err = out.print(s.Out)
	}
	if err == nil && len(out.Groups)+out.NoDNS+out.InvalidLines+out.UnknownSenders > 0 {
		return exitDiffers
	}
	return err
}

// comparer compares the outcomes in the logs with the evaluator's results.
type comparer struct {
	comparison
	ctx       context.Context
	evaluator *evaluator
	groups    map[string]*differenceGroup
	// cache holds recent results, keyed by client, sender and recipient.
	cache map[string]*routingResult
	// usedFiles holds the log files that have a result, and deferred is set if any has a deferred delivery.
	usedFiles map[string]bool
	deferred  bool
}

// notCovered lists what the comparison of the log files has not covered.
func (c *comparer) notCovered(files []string) []string {
	all := []string{
		"senders after rewriting", "headers", "content rules", "filters", "TLS", "access to files and sockets", "bounces", "retries", "password checks",
	}
	all = append(all, slices.Sorted(maps.Keys(c.MissingInformation))...)
	if !slices.Contains(all, unknownRates) {
		all = append(all, unknownRates)
	}
	if c.deferred {
		all = append(all, "deliveries that the logs show only as deferred")
	}
	for _, file := range files {
		if !c.usedFiles[file] {
			all = append(all, file+", in which no result was found")
		}
	}
	return all
}

// maxCachedResults limits the size of comparer.cache.
const maxCachedResults = 20_000

// cachedResult returns what the new configuration does with r, from the cache if possible. It fails only if an
// address is invalid.
func (c *comparer) cachedResult(r *migrate.LogRecipient) (*routingResult, error) {
	key := strings.Join([]string{r.IP, r.Name, r.Helo, r.Login, r.Service, r.Sender, r.Original, r.Rejection, strconv.FormatInt(r.Size, 10)}, "\x00")
	if now, ok := c.cache[key]; ok {
		return now, nil
	}
	now, err := c.evaluator.evaluate(c.ctx, r)
	now.dnsFailed = c.evaluator.resolver.checkAndClearFailed()
	if errors.Is(err, mail.ErrBadAddress) {
		return nil, err
	}
	if err != nil { // a node would defer the mail
		now.reply = "451 4.3.0 " + err.Error()
		now.decidedBy = evaluationFailed
	}
	if len(c.cache) >= maxCachedResults {
		clear(c.cache)
	}
	c.cache[key] = &now
	return &now, nil
}

// resultFor is like cachedResult, but recognizes mail that a content filter has handed back. The log does not
// name the listener that received such mail, so the first one that accepts it without filtering is assumed.
func (c *comparer) resultFor(r *migrate.LogRecipient) (*routingResult, error) {
	result, err := c.cachedResult(r)
	if err != nil || !result.isFilteredBy(r.IP) {
		return result, err
	}
	if before, _ := describeDifference(r, result); before == "" {
		return result, nil
	}
	for _, l := range c.evaluator.file.Listeners {
		viaListener := *r
		viaListener.Service = l.Name
		if other, err := c.cachedResult(&viaListener); err == nil && !l.IsUnixSocket() && other.reply == "" && !other.isFilteredBy(r.IP) {
			assumed := *other
			assumed.unknowns = append(slices.Clone(other.unknowns), "the listener that took mail back from the content filter")
			return &assumed, nil
		}
	}
	return result, nil
}

// compareRecipient compares the logged outcome for one recipient with the new result, and updates the counts.
func (c *comparer) compareRecipient(r migrate.LogRecipient) error {
	if r.Deferred {
		c.deferred = true
		return c.ctx.Err() // a later line has the final outcome
	}
	c.Recipients++
	c.usedFiles[r.File] = true
	now, err := c.resultFor(&r)
	if err != nil {
		c.InvalidLines++
		return c.ctx.Err()
	}
	for _, unknown := range now.unknowns {
		c.MissingInformation[unknown]++
	}
	switch before, after := describeDifference(&r, now); {
	case now.dnsFailed && (before != "" || now.reply != ""):
		c.NoDNS++
	case before != "":
		c.addDifference(&r, now, before, after)
	default:
		c.Same++
	}
	return c.ctx.Err()
}

// findExtraRecipients records a difference for each address that would now receive the message but did not
// according to the log.
func (c *comparer) findExtraRecipients(all []migrate.LogRecipient) error {
	got := map[string]bool{}
	changed := map[string]bool{}
	for i := range all {
		got[strings.ToLower(all[i].To)] = true
		if now, err := c.resultFor(&all[i]); err != nil || now.hopsFor(all[i].To) == nil {
			changed[all[i].Original] = true // compareRecipient has already reported this
		}
	}
	for i := range all {
		if r := &all[i]; !changed[r.Original] {
			changed[r.Original] = true
			known, _ := c.resultFor(r)
			now := *known
			now.usedDNS = false // the set of recipients does not depend on DNS
			for _, to := range slices.Sorted(maps.Keys(now.nextHops)) {
				local, _, _ := strings.Cut(to, "@")
				if !got[to] && !got[local] {
					c.addDifference(r, &now, "sent to no additional recipient", "sent to "+to+" as well")
				}
			}
		}
	}
	return c.ctx.Err()
}

// addDifference counts a difference in its group, creating the group with r as its example if necessary.
func (c *comparer) addDifference(r *migrate.LogRecipient, newResult *routingResult, before, after string) {
	name := strings.Join([]string{before, after, newResult.decidedBy}, "\x00")
	if c.groups[name] == nil {
		dependencies := newResult.unknowns
		if newResult.usedDNS && !slices.Contains(dependencies, unknownPastDNS) {
			dependencies = append(slices.Clone(dependencies), unknownPastDNS)
		}
		c.groups[name] = &differenceGroup{
			OldResult: before, NewResult: after, DecidedBy: newResult.decidedBy, DependsOn: dependencies, File: r.File, Line: r.Line, example: *r,
		}
	}
	c.groups[name].Count++
}

// maxSimilarGroups is the maximum number of similar groups reported for one rule or router. Smaller groups are
// merged into the last one.
const maxSimilarGroups = 10

// summarizeGroups sorts groups by size, largest first, and merges similar groups beyond maxSimilarGroups.
func summarizeGroups(groups []*differenceGroup) (out []*differenceGroup) {
	slices.SortFunc(groups, func(a, b *differenceGroup) int { return cmp.Or(b.Count-a.Count, strings.Compare(a.Line, b.Line)) })
	similar := map[string][]*differenceGroup{}
	for _, g := range groups {
		before, _, _ := strings.Cut(g.OldResult, " ")
		now, _, _ := strings.Cut(g.NewResult, " ")
		kind := strings.Join([]string{before, now, g.DecidedBy}, "\x00")
		if all := similar[kind]; len(all) == maxSimilarGroups {
			all[maxSimilarGroups-1].Count += g.Count
			all[maxSimilarGroups-1].SimilarGroups++
			continue
		}
		similar[kind] = append(similar[kind], g)
		out = append(out, g)
	}
	slices.SortStableFunc(out, func(a, b *differenceGroup) int { return b.Count - a.Count })
	return out
}

// print writes the comparison as readable text.
func (c *comparison) print(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "of %d recipients, %d would get the same result\n", c.Recipients, c.Same)
	if c.NoDNS > 0 {
		fmt.Fprintf(&b, "%d could not be compared because DNS lookups failed; run the comparison again when DNS is working\n", c.NoDNS)
	}
	if c.InvalidLines > 0 {
		fmt.Fprintf(&b, "%d could not be compared because a logged address is invalid or has no domain\n", c.InvalidLines)
	}
	if c.UnknownSenders > 0 {
		fmt.Fprintf(&b, "%d more could not be compared because their messages arrived before these logs begin\n", c.UnknownSenders)
	}
	for _, g := range c.Groups {
		g.print(&b)
	}
	for _, unknown := range slices.Sorted(maps.Keys(c.MissingInformation)) {
		fmt.Fprintf(&b, "\n%d results depend on %s.\n", c.MissingInformation[unknown], unknown)
	}
	b.WriteString(summaryLine(len(c.Groups) > 0, c.NoDNS+c.InvalidLines+c.UnknownSenders > 0, "", c.NotCovered))
	_, err := io.WriteString(w, b.String())
	return err
}

// summaryLine returns the last line of a comparison, which names what it has left out. exception qualifies a match.
func summaryLine(differs, incomplete bool, exception string, notCovered []string) string {
	result := "no difference was found" + exception
	if differs {
		result = "some mail would be handled differently"
	} else if incomplete {
		result = "unknown, because some mail could not be compared"
	}
	return "\nVerdict: " + result + ". These were not compared: " + strings.Join(notCovered, "; ") + ".\n"
}

// print writes the group and its example as readable text.
func (g *differenceGroup) print(b *strings.Builder) {
	fmt.Fprintf(b, "\n%d: %s by the old relay, %s now (%s)\n  %s: %s\n",
		g.Count, mail.Printable(g.OldResult), mail.Printable(g.NewResult), g.DecidedBy, g.File, mail.Printable(g.Line))
	if g.SimilarGroups > 0 {
		fmt.Fprintf(b, "  includes %d similar differences for other hosts or addresses\n", g.SimilarGroups)
	}
	if len(g.DependsOn) > 0 {
		fmt.Fprintf(b, "  the result may depend on %s\n", strings.Join(g.DependsOn, ", "))
	}
	if g.OldServerReply != "" {
		fmt.Fprintf(b, "  current result from the old mail server: %s\n", mail.Printable(g.OldServerReply))
	}
}
