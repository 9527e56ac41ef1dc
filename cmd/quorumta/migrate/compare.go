package migrate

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

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
	"quorumta/internal/config/migrate/logs"
	"quorumta/mail"
)

// compareCmd proves a new configuration by yesterday's mail.
type compareCmd struct {
	Config string   `required:"" help:"New configuration file to test." placeholder:"FILE" type:"existingfile"`
	Node   string   `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	Logs   []string `arg:"" name:"log" help:"Postfix, Exim or Sendmail log files, oldest first. Rotated and compressed files are supported." type:"existingfile"`
	Ask    bool     `help:"For each difference, also ask the locally installed Postfix or Exim how it would handle that mail now."`
	JSON   bool     `name:"json" help:"Print the output as JSON."`
}

// comparison is what came out.
type comparison struct {
	Recipients int `json:"recipients"`
	Same       int `json:"same"`
	// NoDNS is how many cannot be told, since the name servers do not answer.
	NoDNS int `json:"no_dns,omitempty"`
	// Groups are those that differ, the largest first.
	Groups []*group `json:"groups"`
	// Untold is how many answers hang on what no log can tell, by what that is.
	Untold map[string]int `json:"untold"`
	// Unread are lines whose addresses are none, and Headless recipients whose message began before
	// the logs did: nobody knows whom it was from.
	Unread   int `json:"unread"`
	Headless int `json:"headless,omitempty"`
}

// group are recipients that differ in the same way.
type group struct {
	Count int `json:"count"`
	// Was is what the old relay did, Now what the new configuration does, and By the rule or the
	// router that decides that.
	Was string `json:"was"`
	Now string `json:"now"`
	By  string `json:"by"`
	// Hangs is what the answer hangs on that no log can tell.
	Hangs []string `json:"hangs,omitempty"`
	// Like is how many groups by the same rule, with other names, are counted here as well.
	Like int `json:"like,omitempty"`
	// File and Line are one of the group, Asked what the old program says of it today.
	File  string `json:"file"`
	Line  string `json:"line"`
	Asked string `json:"asked,omitempty"`

	example logs.Recipient
}

// exitDiffers is the status where some recipients differ, or may, as diff has it.
const exitDiffers console.Exit = 1

// Run compares.
func (c *compareCmd) Run(ctx context.Context, s console.Streams) error {
	f, err := config.LoadAny(c.Config, c.Node)
	if err != nil {
		return err
	}
	j, err := newJudge(f)
	if err != nil {
		return err
	}
	defer j.close()
	x := comparer{ctx: ctx, judge: j, comparison: comparison{Untold: map[string]int{}}, groups: map[string]*group{}, known: map[string]*result{}}
	v := logs.Visitor{Recipient: x.recipient, Message: x.message}
	if err := logs.Read(c.Logs, &v); err != nil {
		return err
	}
	out := &x.comparison
	if out.Headless = v.Headless; out.Recipients+out.Headless == 0 {
		return fmt.Errorf("%s: no Postfix, Exim or Sendmail mail records found; check that these are mail log files", strings.Join(c.Logs, ", "))
	}
	out.Groups = summary(slices.Collect(maps.Values(x.groups)))
	if c.Ask {
		for _, g := range out.Groups {
			g.Asked = oldReply(ctx, &g.example)
		}
	}
	if c.JSON {
		err = console.PrintJSON(s.Out, out)
	} else {
		err = out.print(s.Out)
	}
	if err == nil && len(out.Groups)+out.NoDNS > 0 {
		return exitDiffers
	}
	return err
}

// comparer asks a judge about what logs say.
type comparer struct {
	comparison
	ctx    context.Context
	judge  *judge
	groups map[string]*group
	// known are the newest results, by the question.
	known map[string]*result
}

// mostKnown bounds the results that are remembered.
const mostKnown = 20_000

// result is what becomes of a recipient now.
func (c *comparer) result(r *logs.Recipient) (*result, error) {
	key := strings.Join([]string{r.IP, r.Name, r.Helo, r.Login, r.Service, r.Sender, r.Original, r.Refused, strconv.FormatInt(r.Size, 10)}, "\x00")
	if now, ok := c.known[key]; ok {
		return now, nil
	}
	now, err := c.judge.evaluate(c.ctx, r)
	now.blind = c.judge.resolver.hasFailed()
	if errors.Is(err, mail.ErrBadAddress) {
		return nil, err
	}
	if err != nil { // as a node has it
		now.reply, now.by = "451 4.3.0 "+err.Error(), "nobody can tell"
	}
	if len(c.known) >= mostKnown {
		clear(c.known)
	}
	c.known[key] = &now
	return &now, nil
}

// recipient compares what became of one.
func (c *comparer) recipient(r logs.Recipient) error {
	if r.Waits {
		return c.ctx.Err() // what became of it is in a later line
	}
	c.Recipients++
	now, err := c.result(&r)
	if err != nil {
		c.Unread++
		return c.ctx.Err()
	}
	for _, what := range now.hangs {
		c.Untold[what]++
	}
	switch was, is := differs(&r, now); {
	case now.blind && (was != "" || now.reply != ""):
		c.NoDNS++
	case was != "":
		c.add(&r, now, was, is)
	default:
		c.Same++
	}
	return c.ctx.Err()
}

// message looks for those who get a message now and did not before.
func (c *comparer) message(all []logs.Recipient) error {
	got, changed := map[string]bool{}, map[string]bool{}
	for i := range all {
		got[strings.ToLower(all[i].To)] = true
		if now, err := c.result(&all[i]); err != nil || now.hops(all[i].To) == nil {
			changed[all[i].Original] = true // which was told already
		}
	}
	for i := range all {
		if r := &all[i]; !changed[r.Original] {
			changed[r.Original] = true
			known, _ := c.result(r)
			now := *known
			now.looked = false // who gets it is not in the DNS
			for _, to := range slices.Sorted(maps.Keys(now.ways)) {
				local, _, _ := strings.Cut(to, "@")
				if !got[to] && !got[local] {
					c.add(r, &now, "sent to nobody else", "sent to "+to+" as well")
				}
			}
		}
	}
	return c.ctx.Err()
}

// add counts a difference.
func (c *comparer) add(r *logs.Recipient, now *result, was, is string) {
	name := strings.Join([]string{was, is, now.by}, "\x00")
	if c.groups[name] == nil {
		hangs := now.hangs
		if now.looked && !slices.Contains(hangs, dnsThen) {
			hangs = append(slices.Clone(hangs), dnsThen)
		}
		c.groups[name] = &group{Was: was, Now: is, By: now.by, Hangs: hangs, File: r.File, Line: r.Line, example: *r}
	}
	c.groups[name].Count++
}

// mostAlike is how many groups are told by one rule or router, before the smaller ones are added up.
const mostAlike = 10

// summary are groups, the largest first.
func summary(groups []*group) (out []*group) {
	slices.SortFunc(groups, func(a, b *group) int { return cmp.Or(b.Count-a.Count, strings.Compare(a.Line, b.Line)) })
	alike := map[string][]*group{}
	for _, g := range groups {
		was, _, _ := strings.Cut(g.Was, " ")
		now, _, _ := strings.Cut(g.Now, " ")
		kind := strings.Join([]string{was, now, g.By}, "\x00")
		if all := alike[kind]; len(all) == mostAlike {
			all[mostAlike-1].Count += g.Count
			all[mostAlike-1].Like++
			continue
		}
		alike[kind] = append(alike[kind], g)
		out = append(out, g)
	}
	slices.SortStableFunc(out, func(a, b *group) int { return b.Count - a.Count })
	return out
}

// print writes the comparison for people.
func (c *comparison) print(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "of %d recipients, %d would get the same result\n", c.Recipients, c.Same)
	if c.NoDNS > 0 {
		fmt.Fprintf(&b, "%d could not be compared because DNS lookups failed; run the comparison again when DNS is working\n", c.NoDNS)
	}
	for _, g := range c.Groups {
		fmt.Fprintf(&b, "\n%d: %s by the old relay, %s now (%s)\n  %s: %s\n", g.Count, console.OneLine(g.Was), console.OneLine(g.Now), g.By, g.File, console.OneLine(g.Line))
		if g.Like > 0 {
			fmt.Fprintf(&b, "  includes %d similar differences for other hosts or addresses\n", g.Like)
		}
		if len(g.Hangs) > 0 {
			fmt.Fprintf(&b, "  the result may depend on %s\n", strings.Join(g.Hangs, ", "))
		}
		if g.Asked != "" {
			fmt.Fprintf(&b, "  current result from the old mail server: %s\n", console.OneLine(g.Asked))
		}
	}
	b.WriteString("\nContent rules (policy.content, filters) were not compared, because logs do not contain message content.")
	for _, what := range slices.Sorted(maps.Keys(c.Untold)) {
		fmt.Fprintf(&b, " %d results depend on %s.", c.Untold[what], what)
	}
	b.WriteString("\n")
	if c.Unread > 0 {
		fmt.Fprintf(&b, "%d log lines were skipped because they contain invalid addresses.\n", c.Unread)
	}
	if c.Headless > 0 {
		fmt.Fprintf(&b, "%d recipients were skipped because their messages arrived before these logs begin.\n", c.Headless)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
