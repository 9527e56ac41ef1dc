package exim

import (
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// applyControl converts the control modifier.
func (b *stepBuilder) applyControl(o configOption) {
	switch word, _, _ := strings.Cut(o.Value, "/"); word {
	case "submission":
		b.applySubmission(o)
	case "freeze":
		hold := migrate.Mapping{{Name: "final", Value: "false"}} // holding mail does not accept it
		if b.stage != "rcpt" {
			hold = nil
		}
		if len(b.failures) == 0 {
			b.extra = append(b.extra, migrate.Step{Name: b.step.Name + " freeze", If: b.cond, Action: "hold", Effects: hold, Continues: true})
		}
	case "fakereject", "fakedefer":
		b.report(o, migrate.MorePermissive, "the client receives a success reply instead of the fake error")
	case "dmarc_disable_verify", "dkim_disable_verify", "enforce_sync", "no_delay_flush", "no_callout_flush", "no_multiline_responses":
		b.reportConverted(o, migrate.NotNeededPrefix+"it does not affect which mail is accepted or how it is routed")
	case "queue", "queue_only", "caseful_local_part":
		b.report(o, migrate.Rerouted, unknownEffect)
	case "cutthrough_delivery", "debug", "dscp", "no_enforce_sync", "no_pipelining", "no_mbox_unspool":
		b.report(o, migrate.Omitted, notConverted)
	default:
		b.report(o, migrate.Changed, unknownEffect)
	}
}

// applySubmission converts "control = submission". A listener can select submissions only by network. It updates
// b.submission and b.removesSender, which all listeners share, so it adds a caveat if statements disagree.
func (b *stepBuilder) applySubmission(o configOption) {
	authenticated, testsAuthentication := findOption(b.Options, "authenticated")
	if testsAuthentication && !authenticated.Not && len(b.result.Logins) == 0 {
		b.reportConverted(o, migrate.NotNeededPrefix+"no client can authenticate")
		return
	}
	retain, set := b.option("local_sender_retain")
	removesSender := !strings.Contains(o.Value, "sender_retain") && (!set || !isTrue(retain))
	if b.submission == nil {
		b.removesSender = removesSender
	} else if removesSender != b.removesSender {
		b.addCaveat(migrate.Changed, "the first statement with this control decides whether submissions keep their Sender header")
	}
	if check, set := b.option("local_from_check"); testsAuthentication && !strings.Contains(o.Value, "sender_retain") && (!set || isTrue(check)) {
		b.addCaveat(migrate.Changed, "no Sender header with the user's name is added")
	}
	settings := migrate.Mapping{}.With("from", b.netMatching(b.cond))
	if b.submission == nil || (b.submission.Get("from") != nil && len(settings) == 0 && !testsAuthentication) {
		b.submission = settings
	}
	if from := b.submission.Get("from"); from != settings.Get("from") {
		b.addCaveat(migrate.Changed, "only mail from the clients in listeners[].submission.from is treated as a submission")
	} else if from == nil && !b.cond.IsAlways() {
		b.addCaveat(migrate.Changed, "mail from all clients is treated as a submission; set listeners[].submission.from to restrict that")
	}
	if strings.Contains(o.Value, "=") {
		b.addCaveat(migrate.Changed, "the domain and name options are not converted")
	}
	b.reportConverted(o, "listeners[].submission")
}

// inNet matches a condition that the client is in a network set.
var inNet = lazyregexp.New(`^client\.ip in nets\.(\w+)$`)

// netMatching returns the name of a network set that holds exactly the clients that meet the condition, or "".
func (c *conversion) netMatching(condition migrate.Expression) string {
	var union []string
	terms := strings.Split(condition.Text, " || ")
	for _, term := range terms {
		m := inNet.FindStringSubmatch(term)
		if m == nil {
			return ""
		}
		if len(terms) == 1 {
			return m[1]
		}
		members, isInline := c.result.Nets.Get(m[1]).([]string)
		if !isInline {
			return ""
		}
		union = append(union, members...)
	}
	return strings.TrimPrefix(c.result.AddNet("submitters", union).Text, "nets.")
}
