package simulation

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/delivery/route"
	"quorumta/mail"
)

// Verdict is the result of an example. It has passed if both lists are empty.
type Verdict struct {
	// Failures describes the expectations that are not met, and Unknowns those that cannot be decided.
	Failures, Unknowns []string
}

// RunExample evaluates e and compares the outcome with its expectations.
func (o *Offline) RunExample(ctx context.Context, e *value.Example) Verdict {
	out, err := o.Evaluate(ctx, MailOf(e))
	if err != nil {
		return Verdict{Unknowns: []string{err.Error()}}
	}
	c := comparison{out: out}
	want := &e.Expect
	if want.Reply != nil {
		c.compareReplies(*want.Reply, e.Rcpt)
	}
	if want.Application != nil {
		c.compareApplication(*want.Application)
	}
	if want.Recipients != nil {
		c.compareRecipients(want.Recipients)
	}
	if want.Sender != nil {
		c.compareSender(*want.Sender)
	}
	if want.Router != nil {
		c.compareRouters(want.Router)
	}
	if want.Host != nil {
		c.compareHosts(want.Host)
	}
	if want.TLS != "" {
		c.compareTLS(want.TLS)
	}
	return c.Verdict
}

// MailOf returns the message that e describes.
func MailOf(e *value.Example) *Mail {
	m := &Mail{
		ClientName: e.ClientName, Helo: e.Helo, Login: e.User, APIKey: e.APIKey, Listener: e.Listener, StartTLS: e.StartTLS,
		Sender: withoutBrackets(e.Sender), Header: slices.Clone(e.Headers), SizeBytes: int64(e.Size), AssumeClean: e.AssumeClean,
	}
	for _, to := range e.Rcpt {
		m.To = append(m.To, withoutBrackets(to))
	}
	m.Client, _ = netip.ParseAddr(e.Client) // it is valid or absent
	if e.From != "" {
		m.Header = append(m.Header, "From: "+e.From)
	}
	return m
}

// withoutBrackets returns a valid address without its angle brackets, if it has any.
func withoutBrackets(address string) string {
	return strings.TrimSuffix(strings.TrimPrefix(address, "<"), ">")
}

// comparison collects the differences between an outcome and the expected one.
type comparison struct {
	Verdict
	out *Outcome
}

// fail records that the value of key differs.
func (c *comparison) fail(key, want, got string) {
	c.Failures = append(c.Failures, mail.Printable(fmt.Sprintf("%s: expected %s, got %s", key, want, got)))
}

// leaveUnknown records that the value of key depends on missing information.
func (c *comparison) leaveUnknown(key, want, missing string) {
	c.Unknowns = append(c.Unknowns, mail.Printable(fmt.Sprintf("%s: expected %s, but the result depends on %s", key, want, missing)))
}

// compareReplies compares the reply for each of the recipients that the client gave.
func (c *comparison) compareReplies(want value.ReplyPattern, to []string) {
	for i, r := range c.out.Replies {
		key := "reply"
		if len(to) > 1 {
			key += " for " + to[i]
		}
		switch {
		case r.Unknown != "":
			c.leaveUnknown(key, string(want), r.Unknown)
		case !want.Matches(r.Reply):
			c.fail(key, string(want), strings.ReplaceAll(r.Describe(), string(messageID()), "ID"))
		}
	}
}

// compareApplication compares the application. "" stands for any that has no name.
func (c *comparison) compareApplication(want string) {
	got := c.out.Application
	switch {
	case c.out.ApplicationUnknown != "":
		c.leaveUnknown("application", cmp.Or(want, "none"), c.out.ApplicationUnknown)
	case want == "" && got.Kind != mail.KindNamed:
	case want != got.String():
		c.fail("application", cmp.Or(want, "none"), got.String())
	}
}

// valueSet holds the values that the routes of a message have for one key.
type valueSet struct {
	// got holds the values that are known, and unknown names the information on which further ones depend.
	got     []string
	unknown string
	// mismatch is set if a value is not expected. matched holds the expected values that have occurred.
	mismatch bool
	matched  map[string]bool
}

// add records a value, and the expected values that describe it.
func (s *valueSet) add(got string, matches ...string) {
	s.got = append(s.got, got)
	s.mismatch = s.mismatch || len(matches) == 0
	if s.matched == nil {
		s.matched = map[string]bool{}
	}
	for _, want := range matches {
		s.matched[want] = true
	}
}

// addExact is add for a value that must be in want.
func (s *valueSet) addExact(got string, want []string) {
	if slices.Contains(want, got) {
		s.add(got, got)
	} else {
		s.add(got)
	}
}

// compareSet requires that every value in s is expected, and that every expected value occurs.
func (c *comparison) compareSet(key string, want []string, s *valueSet) {
	missing := cmp.Or(c.out.RoutesUnknown, s.unknown)
	switch {
	case missing != "" && !s.mismatch:
		c.leaveUnknown(key, formatList(want), missing)
	case s.mismatch || slices.ContainsFunc(want, func(x string) bool { return !s.matched[x] }):
		slices.Sort(s.got)
		c.fail(key, formatList(want), formatList(slices.Compact(s.got))+c.explainUndelivered())
	}
}

// maxListed limits the values in a message.
const maxListed = 20

// formatList joins the first values.
func formatList(values []string) string {
	if len(values) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(values[:maxListed], ", "), len(values)-maxListed)
	}
	return cmp.Or(strings.Join(values, ", "), "none")
}

// explainUndelivered returns the reasons why recipients do not get the mail, after a semicolon, or "".
func (c *comparison) explainUndelivered() string {
	var reasons []string
	for _, r := range c.out.Replies {
		if r.Code >= 400 && r.Unknown == "" {
			reasons = append(reasons, "the client gets "+r.Describe())
		}
	}
	for _, e := range c.out.Ends {
		if !e.Delivered {
			reasons = append(reasons, "mail for "+e.Recipient+" "+cmp.Or(e.Obstacle, "is discarded by "+e.Router))
		}
	}
	if len(reasons) == 0 && c.out.Message == nil {
		reasons = []string{"policy discards the mail"}
	}
	if len(reasons) == 0 {
		return ""
	}
	return "; " + formatList(slices.Compact(reasons))
}

// deliveries returns the ends at which the mail is delivered.
func (c *comparison) deliveries() []End {
	return slices.DeleteFunc(slices.Clone(c.out.Ends), func(e End) bool { return !e.Delivered })
}

// addressKey returns the same text for all spellings of an address's domain.
func addressKey(text string) string {
	a, err := mail.ParseAddress(text)
	if err != nil {
		return text
	}
	a = a.ToASCII()
	return a.Local + "@" + strings.ToLower(a.Domain)
}

// compareRecipients compares the addresses that receive the mail.
func (c *comparison) compareRecipients(want []string) {
	byKey := map[string][]string{}
	for _, to := range want {
		byKey[addressKey(to)] = append(byKey[addressKey(to)], to)
	}
	var s valueSet
	for _, e := range c.deliveries() {
		s.add(e.Recipient, byKey[addressKey(e.Recipient)]...)
	}
	c.compareSet("recipients", want, &s)
}

// batvTag matches the tag of a signed sender, which changes daily.
var batvTag = regexp.MustCompile(`^prvs=[^=]+=`)

// compareSender compares the envelope sender of every delivery.
func (c *comparison) compareSender(want string) {
	want = cmp.Or(want, "<>")
	var s valueSet
	for _, e := range c.deliveries() {
		got := cmp.Or(batvTag.ReplaceAllString(e.Sender.String(), ""), "<>")
		switch {
		case e.SenderUnknown != "":
			s.unknown = e.SenderUnknown
		case addressKey(got) == addressKey(want):
			s.add(got, want)
		default:
			s.add(got)
		}
	}
	c.compareSet("sender", []string{want}, &s)
}

// compareRouters compares the routers that deliver the mail or, if nobody receives it, those that discard it.
func (c *comparison) compareRouters(want []string) {
	ends := c.deliveries()
	if len(ends) == 0 && c.out.RoutesUnknown == "" {
		ends = c.out.Ends
	}
	var s valueSet
	for _, e := range ends {
		if e.Obstacle == "" {
			s.addExact(e.Router, want)
		}
	}
	c.compareSet("router", want, &s)
}

// compareHosts requires that every delivery has an expected host among those that it may try first.
func (c *comparison) compareHosts(want []string) {
	var s valueSet
	for _, e := range c.deliveries() {
		if e.HostsUnknown != "" {
			s.unknown = e.HostsUnknown
			continue
		}
		var names, matches []string
		for _, h := range e.Hosts {
			names = append(names, net.JoinHostPort(h.Name, strconv.Itoa(int(h.Port))))
			matches = append(matches, slices.DeleteFunc(slices.Clone(want), func(x string) bool { return !namesHost(x, h) })...)
		}
		s.add(cmp.Or(strings.Join(names, " or "), "no host"), matches...)
	}
	c.compareSet("host", want, &s)
}

// namesHost reports whether text, a host with an optional port, stands for h.
func namesHost(text string, h route.Host) bool {
	name, port, err := net.SplitHostPort(text)
	if err != nil {
		name = text
	} else if port != strconv.Itoa(int(h.Port)) {
		return false
	}
	return strings.EqualFold(strings.Trim(name, "[]."), strings.Trim(h.Name, "[]."))
}

// compareTLS compares the TLS level of every delivery.
func (c *comparison) compareTLS(want string) {
	var s valueSet
	for _, e := range c.deliveries() {
		if len(e.TLS) == 0 {
			s.add("a transport without hosts")
		}
		for _, level := range e.TLS {
			s.addExact(string(level), []string{want})
		}
	}
	c.compareSet("tls", []string{want}, &s)
}
