package migrate

import "slices"

// Programs is the name of the local listener, which serves the sendmail command.
const Programs = "local"

// FromPrograms returns a condition that matches mail received on the local listener.
func FromPrograms() Expression { return Relation(Member("client.listener"), "==", Text(Programs)) }

// ListenForPrograms adds the local listener on socket, unless socket is empty. The listener qualifies bare
// names with domain.
func (r *Result) ListenForPrograms(socket, domain string) {
	if socket != "" {
		row := Mapping{}.With("name", Programs).With("address", socket)
		r.Listeners = append(r.Listeners, row.With("submission", Mapping{}.With("domain", domain)))
	}
}

// AcceptPrograms exempts mail on the local listener, if there is one, from the connect and recipient rules and
// the rate limits, because other MTAs do not apply them to the sendmail command. The steps in before still run
// first.
func (r *Result) AcceptPrograms(before ...Step) {
	if !slices.ContainsFunc(r.Listeners, func(l Mapping) bool { return l.Get("name") == Programs }) {
		return
	}
	accept := Step{Name: "programs", Action: "accept"}
	known := accept // the calling account counts as the authenticated user
	known.If = Relation(Member("client.login"), "!=", Text(""))
	r.Rcpt = append(Rules(append(before, known), FromPrograms(), true), r.Rcpt...)
	if len(r.Connect) > 0 {
		r.Connect = append(Rules([]Step{accept}, FromPrograms(), true), r.Connect...)
	}
	r.Rates = ExceptLocalListener(r.Rates)
}

// ExceptLocalListener returns copies of rows whose conditions exclude mail received on the local listener.
func ExceptLocalListener(rows []Mapping) []Mapping {
	all := make([]Mapping, len(rows))
	for i, row := range rows {
		cond := Not(FromPrograms())
		if text, ok := row.Get("if").(string); ok {
			cond = And(cond, Condition(text))
		}
		all[i] = append(slices.Clone(row[:1]).Condition(cond), row[1:].without("if")...)
	}
	return all
}
