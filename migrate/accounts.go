package migrate

import (
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
)

// passwdPath is the path of the system's account database.
const passwdPath = "/etc/passwd"

// Account is a local user account from /etc/passwd.
type Account struct{ Name, UID, Home string }

// Accounts returns the accounts in this machine's /etc/passwd.
func Accounts() (all []Account) {
	text, _ := textfile.Read(passwdPath) // an unreadable file yields no accounts
	for line := range strings.Lines(string(text)) {
		if f := strings.Split(line, ":"); len(f) == 7 {
			// The fields are the name, the user ID and the home directory (passwd(5)).
			all = append(all, Account{f[0], f[2], f[5]})
		}
	}
	return all
}

// HomeDir returns an expression for the home directory of the recipient's account, and adds the lookup that it
// needs.
func (r *Result) HomeDir() Expression {
	return r.AddLookup("accounts", Mapping{}.With("file", passwdPath)).Call("get", Member("rcpt.local")).Call("split", Text(":")).Index(4)
}

// LocalPartIn returns a condition that matches recipients whose local part is one of names.
func LocalPartIn(names []string) Expression {
	if len(names) == 0 {
		return Never()
	}
	list := make([]Expression, len(names))
	for i, name := range names {
		list[i] = Text(name)
	}
	return Relation(Member("rcpt.local"), "in", List(list...))
}

// filterOrCommand matches a .forward file that is an Exim or Sieve filter, or that delivers to a command or a
// file.
var filterOrCommand = lazyregexp.New(`(?im)\A\s*#\s*(exim|sieve)\s+filter|^(?:[^#\n]*[,\s])?"?[|/]`)

// ForwardRouters returns routers for the .forward files that exist at import time, along with the outcome and
// explanation for the report. Mail for an account is deferred if its file is unreadable or contains anything
// other than addresses.
func (r *Result) ForwardRouters(name string, cond Expression, domain string, path func(Account) string) (rows []Mapping, outcome Outcome, reason string) {
	var forwardingUsers, deferredUsers []string
	var includeEntries []Expression
	for _, a := range Accounts() {
		text, err := textfile.Read(path(a))
		if !FileMayExist(path(a)) || (err == nil && strings.TrimSpace(string(text)) == "") {
			continue
		}
		if err != nil || filterOrCommand.Match(text) {
			deferredUsers = append(deferredUsers, a.Name)
		} else {
			forwardingUsers = append(forwardingUsers, a.Name)
			includeEntries = append(includeEntries, Member(Text(a.Name).Text+": "+Text(":include:"+path(a)).Text))
		}
	}
	outcome = Partial
	reason = "no account currently has a forward file; files created later are not read"
	if len(forwardingUsers) > 0 {
		data := "{" + commaSeparated(includeEntries) + "}[rcpt.local.lowerAscii()]"
		rows = append(rows, Mapping{}.With("name", name).WithCondition(And(cond, LocalPartIn(forwardingUsers))).With("redirect",
			Mapping{}.With("data", data).With("qualify_domain", domain)))
		reason = "the forward files of " + strings.Join(forwardingUsers, ", ") + " are used; files created later are not read"
	}
	if len(deferredUsers) > 0 {
		data := Text(":defer: 451 4.3.5 The recipient's mail filter has not been migrated yet").Text
		rows = append(rows, Mapping{}.With("name", name+"_waits").WithCondition(And(cond, LocalPartIn(deferredUsers))).With("redirect",
			Mapping{}.With("data", data)))
		outcome = Stricter
		reason = "mail for " + strings.Join(deferredUsers, ", ") + " is deferred (451) until you edit the router " +
			name + "_waits, because their forward files contain filters or commands, or are unreadable"
	}
	return rows, outcome, reason
}

// RecipientAccount returns an expression for the account that runs a delivery command: the recipient's own, or
// nobody if the recipient is root.
func RecipientAccount() Expression {
	name := Member("rcpt.local.lowerAscii()")
	return Conditional(Relation(name, "==", Text("root")), Text("nobody"), name)
}

// HiddenHomesReason ends the explanation for a setting that needs the users' home directories.
const HiddenHomesReason = ", which the packaged service cannot access, so that mail is deferred; run \"systemctl edit quorumta\" and set ProtectHome=no and ReadWritePaths=/home"
