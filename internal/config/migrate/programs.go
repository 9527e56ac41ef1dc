package migrate

import "slices"

// Programs is the name of the listener for the sendmail command, and of its rules.
const Programs = "local"

// FromPrograms holds for the mail that comes by that listener.
func FromPrograms() Expression { return Relation(Member("client.listener"), "==", Text(Programs)) }

// ListenForPrograms adds the listener for the sendmail command at a socket; "" is none. Names
// without a domain get the one that is given.
func (r *Result) ListenForPrograms(socket, domain string) {
	if socket != "" {
		row := Row{}.With("name", Programs).With("address", socket)
		r.Listeners = append(r.Listeners, row.With("submission", Row{}.With("domain", domain)))
	}
}

// AcceptPrograms has the mail of that listener, if there is one, pass what is asked of clients: no
// other relay asks it of the sendmail command. The steps come before that.
func (r *Result) AcceptPrograms(before ...Step) {
	if !slices.ContainsFunc(r.Listeners, func(l Row) bool { return l.Get("name") == Programs }) {
		return
	}
	accept := Step{Name: "programs", Do: "accept"}
	known := accept // the account that calls is its login
	known.If = Relation(Member("client.login"), "!=", Text(""))
	r.Rcpt = append(Rules(append(before, known), FromPrograms(), true), r.Rcpt...)
	if len(r.Connect) > 0 {
		r.Connect = append(Rules([]Step{accept}, FromPrograms(), true), r.Connect...)
	}
	r.Rates = ForClients(r.Rates)
}

// ForClients are rows that do not hold for the mail of that listener.
func ForClients(rows []Row) []Row {
	all := make([]Row, len(rows))
	for i, row := range rows {
		when := Not(FromPrograms())
		if text, ok := row.Get("if").(string); ok {
			when = And(when, Condition(text))
		}
		all[i] = append(slices.Clone(row[:1]).Condition(when), row[1:].without("if")...)
	}
	return all
}
