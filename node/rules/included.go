package rules

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"quorumta/delivery/route/aliases"
	"quorumta/internal/config"
	"quorumta/internal/system/textfile"
)

// Included returns warnings about the :include: files of aliases, and about empty alias files, which a failed
// export leaves. Aliases checks the alias files themselves.
func Included(f *config.File) []string {
	var out []string
	files := aliases.Files{Now: time.Now, Told: func(path string, errs []aliases.LineProblem) {
		for _, failure := range errs {
			out = append(out, path+":"+failure.String())
		}
	}}
	seen := map[string]bool{}
	for _, r := range f.Routers {
		if r.Redirect == nil {
			continue
		}
		for _, path := range r.Redirect.Files {
			text, err := textfile.Read(path)
			switch {
			case err != nil || seen[path]:
				continue
			case len(bytes.TrimSpace(text)) == 0:
				out = append(out, path+" is empty, so it defines no aliases")
			}
			seen[path] = true
			if !bytes.Contains(text, []byte(":include:")) {
				continue
			}
			table, _ := aliases.ParseTable(string(text))
			for _, e := range table.All {
				if strings.Contains(e.Items, ":include:") {
					out = append(out, checkIncludes(&files, path, e, seen)...)
				}
			}
		}
	}
	return out
}

// checkIncludes returns a warning for each unreadable file that e includes and that is not in seen.
func checkIncludes(files *aliases.Files, path string, e aliases.Entry, seen map[string]bool) []string {
	items, err := aliases.Parse(e.Items)
	if err != nil {
		return nil // Aliases reports it
	}
	var out []string
	for _, item := range items {
		if item.Kind != aliases.Include || seen[item.Text] {
			continue
		}
		seen[item.Text] = true
		if _, err := files.Include([]aliases.Item{item}); err != nil {
			out = append(out, fmt.Sprintf("%s:%d: %v", path, e.Line, err))
		}
	}
	return out
}
