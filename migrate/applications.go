package migrate

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
)

// IsApplication returns a condition that the mail belongs to a declared application.
func IsApplication() Expression {
	return Relation(Member("message.application"), "in", Member("applications"))
}

var (
	// stringLiteral matches the literals that quote writes.
	stringLiteral = lazyregexp.New(`\br"[^"]*"|"(?:\\.|[^"\\])*"`)
	// mailProperty matches the variables and queries through which a condition depends on the mail.
	mailProperty = lazyregexp.New(`(?:^|[^\w.])((?:client|sender|rcpt|message|spf|dns|vars|rates)\b(?:\.\w+)?|dnsbl|policy_service)`)
	// exclusion matches a condition that starts by leaving out certain clients or domains.
	exclusion = lazyregexp.New(`^(!|client\.(login|certificate) == ""|rcpt\.domain != |lookups\.[^&|]* == "\??")`)
)

// The properties by which a restriction recognizes a client.
var (
	addressProperties = []string{"client.ip", "client.name"}
	clientProperties  = []string{"client.ip", "client.name", "client.login", "client.certificate"}
	relayProperties   = []string{"client.ip", "client.name", "client.login", "client.certificate", "rcpt.domain"}
)

// dependsOnlyOn reports whether e depends on some of the properties of the mail, and on no others.
func (e Expression) dependsOnlyOn(properties []string) bool {
	found := mailProperty.FindAllStringSubmatch(stringLiteral.ReplaceAllString(e.Text, `""`), -1)
	return len(found) > 0 && !slices.ContainsFunc(found, func(m []string) bool { return !slices.Contains(properties, m[1]) })
}

// trustsNetwork reports whether s permits clients by their address.
func (s Step) trustsNetwork() bool {
	return s.Action == "accept" && !s.Continues && s.If.dependsOnlyOn(addressProperties)
}

// refuses reports whether s rejects or defers mail as the old server does.
func (s Step) refuses() bool {
	return (s.Action == "reject" || s.Action == "defer") && !s.IsPlaceholder
}

// refusesAll reports whether s refuses all remaining mail.
func (s Step) refusesAll() bool { return s.refuses() && (s.If.Text == "" || s.If.IsAlways()) }

// deniesRelaying reports whether s refuses all mail except that of certain clients or for certain domains.
func (s Step) deniesRelaying() bool {
	return s.refuses() && exclusion.MatchString(s.If.Text) && s.If.dependsOnlyOn(relayProperties)
}

// AdmitApplications returns a restriction list that treats the applications which are declared later like the old
// server's trusted networks. If the list trusts no network, they are exempt from its denial of relaying instead. They
// stay subject to whatever applies to the trusted networks too, such as a list of allowed senders or recipients.
func AdmitApplications(steps []Step) []Step {
	steps = slices.Clone(steps)
	trusted := findTrustedNetworks(steps)
	permitsSome := false
	for i, s := range steps {
		if i == trusted {
			permit := Step{Name: "applications", If: IsApplication(), Action: "accept", Source: s.Source}
			// Declaring an application must not free its users from the checks of their logins.
			if slices.ContainsFunc(steps[i:], func(later Step) bool { return strings.Contains(later.If.Text+later.Verdict.Text, "client.login") }) {
				permit.If = And(permit.If, Relation(Member("client.login"), "==", Text("")))
			}
			return slices.Insert(steps, i+1, permit)
		}
		switch {
		case s.deniesRelaying() && (trusted < 0 || strings.Contains(s.If.Text, "client.ip")):
			steps[i].If = And(Not(IsApplication()), s.If)
		case s.refusesAll() && trusted < 0 && permitsSome:
			return slices.Insert(steps, i, Step{Name: "applications", If: IsApplication(), Action: "accept", Source: s.Source})
		}
		permitsSome = permitsSome || (s.Action == "accept" && s.If.dependsOnlyOn(relayProperties)) || s.Verdict.dependsOnlyOn(clientProperties)
	}
	return steps
}

// findTrustedNetworks returns the index of the step that permits the trusted networks, or -1. That is the last such step
// before relaying is denied, since an earlier one may exempt a few hosts from checks that the others must pass.
func findTrustedNetworks(steps []Step) int {
	found := -1
	for i, s := range steps {
		if s.trustsNetwork() {
			found = i
		} else if s.refusesAll() || (found >= 0 && s.deniesRelaying()) {
			break
		}
	}
	return found
}
