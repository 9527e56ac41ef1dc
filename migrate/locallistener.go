package migrate

import (
	"os"
	"os/exec"
	"slices"
)

// LocalListener is the name of the local listener, which serves the sendmail command.
const LocalListener = "local"

// FromLocalListener returns a condition that matches mail received on the local listener.
func FromLocalListener() Expression {
	return Relation(Member("client.listener"), "==", Text(LocalListener))
}

// AddLocalListener adds the local listener on socket, unless socket is empty. The listener qualifies bare
// names with domain.
func (r *Result) AddLocalListener(socket, domain string) {
	if socket != "" {
		row := Mapping{}.With("name", LocalListener).With("address", socket)
		r.Listeners = append(r.Listeners, row.With("submission", Mapping{}.With("domain", domain)))
	}
}

// ExemptLocalListener exempts mail on the local listener, if there is one, from the connect and recipient rules and
// the rate limits, because other MTAs do not apply them to the sendmail command. The steps in before still run
// first.
func (r *Result) ExemptLocalListener(before ...Step) {
	if !slices.ContainsFunc(r.Listeners, func(l Mapping) bool { return l.Get("name") == LocalListener }) {
		return
	}
	accept := Step{Name: "programs", Action: "accept"}
	known := accept // the calling account counts as the authenticated user
	known.If = Relation(Member("client.login"), "!=", Text(""))
	r.Rcpt = append(StepsToRules(append(before, known), FromLocalListener(), true), r.Rcpt...)
	if len(r.Connect) > 0 {
		r.Connect = append(StepsToRules([]Step{accept}, FromLocalListener(), true), r.Connect...)
	}
	r.Rates = ExceptLocalListener(r.Rates)
}

// ExceptLocalListener returns copies of rows whose conditions exclude mail received on the local listener.
func ExceptLocalListener(rows []Mapping) []Mapping { return Restrict(rows, Not(FromLocalListener())) }

// Restrict returns copies of rows that apply only if the additional condition is true.
func Restrict(rows []Mapping, additional Expression) []Mapping {
	all := make([]Mapping, len(rows))
	for i, row := range rows {
		cond := additional
		if text, ok := row.Get("if").(string); ok {
			cond = And(cond, Condition(text))
		}
		all[i] = append(slices.Clone(row[:1]).WithCondition(cond), row[1:].without("if")...)
	}
	return all
}

// SetIDProgram returns the first of the words that is the path of a setuid or setgid program, or "". A node runs
// commands without letting them gain privileges.
func SetIDProgram(words []string) string {
	for _, word := range words {
		path, err := exec.LookPath(word)
		if info, statErr := os.Stat(path); err == nil && statErr == nil && info.Mode()&(os.ModeSetuid|os.ModeSetgid) != 0 {
			return path
		}
	}
	return ""
}

// LosesPrivilegesReason ends the explanation for a program that SetIDProgram has found.
const LosesPrivilegesReason = " is setuid or setgid, but commands cannot gain privileges, so it may be unable to create a mailbox and mail is then deferred; create the mailboxes beforehand, or deliver with an mbox or lmtp transport"

// SandboxedReason is the explanation for a delivery that may need more access than the packaged service has.
const SandboxedReason = `the packaged service and its commands cannot access home directories, and can write little but /var/mail; if that is not enough, mail is deferred until you run "systemctl edit quorumta" and set ReadWritePaths or ProtectHome`

// SetLocalSubmission adds a key to the submission section of the local listener, if there is one.
func (r *Result) SetLocalSubmission(k Key) {
	for i, l := range r.Listeners {
		if submission, ok := l.Get("submission").(Mapping); ok && l.Get("name") == LocalListener {
			r.Listeners[i] = l.replacing(Key{"submission", submission.With(k.Name, k.Value)})
		}
	}
}
