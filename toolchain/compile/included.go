package compile

import (
	"time"

	"quorumta/config/strict"
	"quorumta/delivery/route/aliases"
	"quorumta/toolchain/lint"
)

// includedFindings returns the findings about empty alias files, and about the files that aliases include.
func (v *tableReview) includedFindings() (out []strict.Finding) {
	f := v.file
	files := aliases.Files{Now: time.Now, Memo: f.Memo(), OnErrors: func(path string, errs []aliases.LineProblem) {
		out = append(out, aliasLineFindings(path, errs)...)
	}}
	seen := map[string]bool{}
	for _, r := range f.Routers {
		if r.Redirect == nil {
			continue
		}
		for _, path := range r.Redirect.Files {
			table := v.Aliases(path)
			if table == nil || seen[path] {
				continue
			}
			seen[path] = true
			if table.IsBlank() {
				out = append(out, lint.LineFinding(path, 0, "empty", "the file is empty, so it defines no aliases", false))
			}
			for _, e := range table.Includes() {
				unreadable := checkIncludes(&files, path, e, seen) // it also appends to out
				out = append(out, unreadable...)
			}
		}
	}
	return out
}

// checkIncludes returns a warning for each unreadable file that e includes and that is not in seen.
func checkIncludes(files *aliases.Files, path string, e aliases.Entry, seen map[string]bool) []strict.Finding {
	items, err := aliases.Parse(e.Items)
	if err != nil {
		return nil // aliasFindings reports it
	}
	var out []strict.Finding
	for _, item := range items {
		if item.Kind != aliases.Include || seen[item.Text] {
			continue
		}
		seen[item.Text] = true
		if _, err := files.Include([]aliases.Item{item}); err != nil {
			out = append(out, lint.LineFinding(path, e.Line, item.Text, err.Error(), false))
		}
	}
	return out
}
