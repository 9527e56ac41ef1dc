package compile

import (
	"fmt"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route/aliases"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/toolchain/lint"
)

// aliasFindings returns the errors in alias files, and warnings about entries that other mail servers interpret
// differently. Those about owner aliases and other domains are included only if all is set.
func (v *tableReview) aliasFindings(all bool) (found []strict.Finding) {
	for _, r := range v.file.Routers {
		if r.Redirect == nil {
			continue
		}
		for _, path := range r.Redirect.Files {
			table := v.Aliases(path)
			found = append(found, v.aliasFiles[path].errors...)
			if table == nil {
				continue
			}
			for _, x := range table.Warnings(!all || r.ErrorsTo != nil) {
				found = append(found, lint.LineFinding(path, x.Line, x.Message, x.Message, false))
			}
			if key, line := v.firstForeignAlias(&r, table); all && key != "" {
				message := fmt.Sprintf("router %s uses %s only if its domain is the host name of a node; other domains need their own redirect router", r.Name, key)
				found = append(found, lint.LineFinding(path, line, key, message, false))
			}
		}
	}
	return found
}

// firstForeignAlias returns the first entry for another domain than this node's host name, if r handles only the
// nodes' host names. Otherwise key is "".
func (v *tableReview) firstForeignAlias(r *config.Router, table *aliases.Table) (key string, line int) {
	if v.analyzer.Analyze(r.If).Text != "rcpt.domain in hostnames" || r.Redirect.Key != "" {
		return "", 0
	}
	// foreignTo is the key under which the result is cached with the table.
	type foreignTo struct{ hostname string }
	type alias struct {
		key  string
		line int
	}
	first := memo.Derive(table.Derived(), foreignTo{v.file.Hostname}, func() (first alias) {
		for name, e := range table.All {
			_, domain, qualified := strings.Cut(name, "@")
			if qualified && domain != "localhost" && !strings.EqualFold(domain, v.file.Hostname) && (first.key == "" || e.Line < first.line) {
				first = alias{name, e.Line}
			}
		}
		return first
	})
	return first.key, first.line
}

// aliasLineFindings converts the problems of an alias file or an included file.
func aliasLineFindings(path string, problems []aliases.LineProblem) (found []strict.Finding) {
	text, _ := textfile.Read(path) // without the text, the number of problems still tells whether one is new
	lines := strings.Split(string(text), "\n")
	for _, x := range problems {
		entry := ""
		if x.Line >= 1 && x.Line <= len(lines) {
			entry = strings.Join(strings.Fields(lines[x.Line-1]), " ")
		}
		found = append(found, lint.LineFinding(path, x.Line, entry, x.Message, !x.Harmless))
	}
	return found
}

// unreadableAliasesFinding returns the warning about an alias file that cannot be loaded. The error names the file.
func unreadableAliasesFinding(path string, err error) strict.Finding {
	x := lint.LineFinding(path, 0, "unreadable", err.Error(), false)
	x.File = ""
	return x
}
