package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Result is what is made of another relay's configuration.
type Result struct {
	// Sections are those of the file that are not lists.
	Sections Row
	// Nets, Lists, Lookups and the others are the sections with rows.
	Nets, Lists Row
	Lookups     []Row
	Logins      []Row
	Listeners   []Row
	Rates       []Row
	Filters     []Row
	Stages
	Rewrites   []Row
	Transports []Row
	Routers    []Row
	Report     Report
	there
}

// there is what would be added a second time.
type there struct {
	noted   map[Line]bool
	lookups map[string]string // names by settings
	names   Names
}

// Stages are the rules of the policy.
type Stages struct{ Connect, Rcpt, Content []Row }

// Node is the part of a configuration that is about the node and its cluster, as
// "quorumta init" writes it. Without a file of init's it names the files that init
// makes in /etc/quorumta.
const Node = `node: n1
data: /var/lib/quorumta
cluster:
  members: {n1: "127.0.0.1:7900"}
  tls: {ca: ca.pem, cert: n1.pem, key: n1.key}
`

// Name is a name that no other lookup, list or net has.
func (r *Result) Name(wanted string) string {
	if r.names == nil {
		r.names = Names{}
	}
	return r.names.New(Identifier(wanted))
}

// Lookup names a table. One that is there already keeps its name.
func (r *Result) Lookup(wanted string, settings Row) Expression {
	text := flow(settings)
	if name, there := r.lookups[text]; there {
		return Member("lookups." + name)
	}
	name := r.Name(wanted)
	if r.lookups == nil {
		r.lookups = map[string]string{}
	}
	r.lookups[text] = name
	if path, ok := settings.Get("file").(string); ok && !There(path) {
		r.Note(Line{File: path, Line: 1, What: "table", Fate: Stricter, Why: "file not found; mail that needs this table is deferred (451) until the file exists"})
		r.Lookups = append(r.Lookups, append(Row{{"name", name}}, append(slices.Clip(settings), Key{"optional", true})...))
		return Member("lookups." + name)
	}
	r.Lookups = append(r.Lookups, append(Row{{"name", name}}, settings...))
	return Member("lookups." + name)
}

// FileLookup names a file with keys and texts.
func (r *Result) FileLookup(path string, settings ...Key) Expression {
	return r.Lookup(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)), append(Row{{"file", path}}, settings...))
}

// Net names a set of networks.
func (r *Result) Net(wanted string, value any) Expression {
	return r.named(&r.Nets, "nets.", wanted, value)
}

// List names a set of texts.
func (r *Result) List(wanted string, value any) Expression {
	return r.named(&r.Lists, "lists.", wanted, value)
}

// There reports whether a file is there, or may be: one for each domain.
func There(path string) bool {
	_, err := os.Stat(path)
	return err == nil || strings.Contains(path, "${")
}

func (r *Result) named(rows *Row, prefix, wanted string, value any) Expression {
	if row, ok := value.(Row); ok {
		if path, _ := row.Get("file").(string); path != "" && !There(path) {
			r.Note(Line{File: path, Line: 1, What: "list", Fate: Stricter, Why: "file not found; the list is empty until you set its file in " + strings.TrimSuffix(prefix, ".")})
			value = []string{}
		}
	}
	for _, k := range *rows {
		if flow(k.Value) == flow(value) {
			return Member(prefix + k.Name)
		}
	}
	name := r.Name(wanted)
	*rows = append(*rows, Key{name, value})
	return Member(prefix + name)
}

// Print is the file. The node's part comes first, as it is.
func (r *Result) Print(source, node string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Generated from %s by quorumta import. docs/reference.md describes every key.\n%s", source, node)
	if !strings.HasSuffix(node, "\n") {
		b.WriteByte('\n')
	}
	r.tree().print(&b)
	return b.String()
}

// tree has all sections but those about the node.
func (r *Result) tree() Row {
	return slices.Clone(r.Sections).With("nets", r.Nets).With("lists", r.Lists).With("lookups", r.Lookups).With("logins", r.Logins).
		With("listeners", r.Listeners).With("rates", r.Rates).With("filters", r.Filters).
		With("policy", Row(nil).With("connect", r.Connect).With("rcpt", r.Rcpt).With("content", r.Content)).
		With("rewrites", r.Rewrites).With("transports", r.Transports).With("routers", r.Routers)
}
