package migrate

import (
	"regexp"
	"strings"

	"quorumta/internal/system/textfile"
)

// passwd has the accounts of the machine.
const passwd = "/etc/passwd"

// Account is one of this machine.
type Account struct{ Name, UID, Home string }

// Accounts are those of this machine.
func Accounts() (all []Account) {
	text, _ := textfile.Read(passwd) // without the file there are none
	for line := range strings.Lines(string(text)) {
		if f := strings.Split(line, ":"); len(f) == 7 {
			all = append(all, Account{f[0], f[2], f[5]})
		}
	}
	return all
}

// Home is the home folder of the recipient's account.
func (r *Result) Home() Expression {
	return r.Lookup("accounts", Row{}.With("file", passwd)).Call("get", Member("rcpt.local")).Call("split", Text(":")).Index(4)
}

// Among holds for recipients with one of these local parts.
func Among(names []string) Expression {
	if len(names) == 0 {
		return Never()
	}
	list := make([]Expression, len(names))
	for i, name := range names {
		list[i] = Text(name)
	}
	return Relation(Member("rcpt.local"), "in", List(list...))
}

// program finds a .forward file that is a filter, or names a command or a file.
var program = regexp.MustCompile(`(?im)\A\s*#\s*(exim|sieve)\s+filter|^(?:[^#\n]*[,\s])?"?[|/]`)

// Forwards are the routers for the .forward files that accounts have now, and what the report says of them.
// The mail of an account waits if its file has more than addresses.
func (r *Result) Forwards(name string, when Expression, domain string, path func(Account) string) (rows []Row, fate Fate, why string) {
	var plain, waiting []string
	var files []Expression
	for _, a := range Accounts() {
		switch text, err := textfile.Read(path(a)); {
		case !There(path(a)) || err == nil && strings.TrimSpace(string(text)) == "":
		case err != nil || program.Match(text):
			waiting = append(waiting, a.Name)
		default:
			plain, files = append(plain, a.Name), append(files, Member(Text(a.Name).Text+": "+Text(":include:"+path(a)).Text))
		}
	}
	fate, why = Partly, "no account currently has a forward file; files created later are not read"
	if len(plain) > 0 {
		data := "{" + joined(files) + "}[rcpt.local.lowerAscii()]"
		rows = append(rows, Row{}.With("name", name).Condition(And(when, Among(plain))).With("redirect", Row{}.With("data", data).With("qualify_domain", domain)))
		why = "the forward files of " + strings.Join(plain, ", ") + " are used; files created later are not read"
	}
	if len(waiting) > 0 {
		data := Text(":defer: 451 4.3.5 The recipient's mail filter has not been migrated yet").Text
		rows = append(rows, Row{}.With("name", name+"_waits").Condition(And(when, Among(waiting))).With("redirect", Row{}.With("data", data)))
		fate, why = Stricter, "mail for "+strings.Join(waiting, ", ")+" is deferred (451) until you edit the router "+name+"_waits, because their forward files contain filters or commands, or are unreadable"
	}
	return rows, fate, why
}

// RecipientAccount is who runs a command for an account's mail. That of root is nobody's.
func RecipientAccount() Expression {
	name := Member("rcpt.local.lowerAscii()")
	return Choice(Relation(name, "==", Text("root")), Text("nobody"), name)
}
