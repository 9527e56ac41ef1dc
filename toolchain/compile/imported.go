package compile

import (
	"fmt"
	"os"

	"quorumta/config"
	"quorumta/config/store"
	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
)

// placeholderRouter matches what the importer writes for a router that it cannot convert.
var placeholderRouter = lazyregexp.New(`:defer: 451 4\.3\.5 .* (has not been migrated|is not taken over|are there) yet`)

// ImportWarnings returns warnings about unfinished parts of an imported configuration: placeholder rules and
// routers, missing tables, and copied tables whose sources have changed.
func ImportWarnings(f *config.File) (out []strict.Finding) {
	warn := func(path, format string, args ...any) {
		out = append(out, f.FindingAt(path, fmt.Sprintf(format, args...)))
	}
	for i := range f.Policy.RCPT {
		if r := &f.Policy.RCPT[i]; r.Action == "defer" && r.Reply.Text == "Try again later" {
			warn(fmt.Sprintf("policy.rcpt[%d]", i), "rule %s is a placeholder for a restriction that the import could not convert; matching mail is deferred until you rewrite or remove the rule", r.Name)
		}
	}
	for i := range f.Routers {
		if r := &f.Routers[i]; r.Redirect != nil && placeholderRouter.MatchString(r.Redirect.Data) {
			warn(fmt.Sprintf("routers[%d]", i), "router %s is a placeholder for a router that the import could not convert; matching mail is deferred until you rewrite it", r.Name)
		}
	}
	for i := range f.Lookups {
		if l := &f.Lookups[i]; l.Optional {
			if _, err := os.Stat(l.File); err != nil {
				warn(fmt.Sprintf("lookups[%d]", i), "%s does not exist; mail that needs lookup %s is deferred until the file is created", l.File, l.Name)
			}
		}
	}
	return append(out, store.ImportedTableWarnings(f)...)
}
