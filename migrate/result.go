package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Result is the configuration generated from another MTA's, together with the import report.
type Result struct {
	// Sections holds the top-level settings that have no field of their own below.
	Sections Mapping
	// Nets, Lists, Lookups and the following fields hold the sections of the same names.
	Nets, Lists Mapping
	Lookups     []Mapping
	Logins      []Mapping
	Listeners   []Mapping
	Rates       []Mapping
	Filters     []Mapping
	Stages
	Edits      []Mapping
	Rewrites   []Mapping
	Transports []Mapping
	Routers    []Mapping
	Sites      []Mapping
	Report     Report
	// Parser says what read the old configuration, such as "postconf 3.7.11". Empty means BuiltInParser.
	Parser string

	// These fields record what a Result already contains, to avoid duplicates.
	reported map[ReportEntry]bool
	lookups  map[string]string // lookup names, keyed by their formatted settings
	names    NameAllocator
}

// Stages holds the policy rules of each SMTP stage.
type Stages struct{ Connect, Rcpt, Content []Mapping }

// NodeSection is the default node and cluster section of a generated configuration. It refers to the files that
// "quorumta init" creates in /etc/quorumta, and is used when no file written by init is available.
const NodeSection = `node: n1
data: /var/lib/quorumta
cluster:
  members: {n1: "127.0.0.1:7900"}
  tls: {ca: ca.pem, cert: n1.pem, key: n1.key}
`

// ReserveName reserves and returns an identifier, based on wanted, that no other lookup, list or network set uses.
func (r *Result) ReserveName(preferred string) string {
	if r.names == nil {
		r.names = NameAllocator{}
	}
	return r.names.Reserve(Identifier(preferred))
}

// AddLookup adds a lookup with the given settings and returns an expression that refers to it. An existing lookup
// with identical settings is reused. If the file is missing, the lookup is marked optional and reported.
func (r *Result) AddLookup(preferred string, settings Mapping) Expression {
	text := formatFlow(settings)
	if name, exists := r.lookups[text]; exists {
		return Member("lookups." + name)
	}
	name := r.ReserveName(preferred)
	if r.lookups == nil {
		r.lookups = map[string]string{}
	}
	r.lookups[text] = name
	if path, ok := settings.Get("file").(string); ok && !FileMayExist(path) {
		r.AddEntry(ReportEntry{
			File: path, Option: "table", Outcome: Stricter, Reason: "file not found; mail that needs this table is deferred (451) until the file exists",
		})
		r.Lookups = append(r.Lookups, append(Mapping{{"name", name}}, append(slices.Clip(settings), Key{"optional", true})...))
		return Member("lookups." + name)
	}
	r.Lookups = append(r.Lookups, append(Mapping{{"name", name}}, settings...))
	return Member("lookups." + name)
}

// AddFileLookup is like AddLookup for a key-value file. It names the lookup after the file.
func (r *Result) AddFileLookup(path string, settings ...Key) Expression {
	return r.AddLookup(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)), append(Mapping{{"file", path}}, settings...))
}

// AddNet adds a network set, or reuses an identical one, and returns an expression that refers to it.
func (r *Result) AddNet(preferred string, value any) Expression {
	return r.addNamed(&r.Nets, "nets.", preferred, value)
}

// AddList adds a string list, or reuses an identical one, and returns an expression that refers to it.
func (r *Result) AddList(preferred string, value any) Expression {
	return r.addNamed(&r.Lists, "lists.", preferred, value)
}

// WithPlaintextLogins lets the clients in a network log in to a listener without TLS, as the old program does, and
// reports the risk. path is the program's configuration file.
func (r *Result) WithPlaintextLogins(listener Mapping, network Expression, path string) Mapping {
	r.ReportGeneral(path, "logins without TLS", "as on the old server, the clients in "+network.Text+" may send their passwords unencrypted; "+
		"narrow listeners[].plaintext_logins to the devices that have no TLS, or remove it")
	return listener.With("plaintext_logins", strings.TrimPrefix(network.Text, "nets."))
}

// WithBareLF makes a listener accept bare line feeds from all clients, as the old program does, and reports what
// else that tolerates. path is the program's configuration file.
func (r *Result) WithBareLF(listener Mapping, program, path string) Mapping {
	r.ReportGeneral(path, "bare line feeds (default)", "as in "+program+", all clients may send them, but listeners[].bare_lf also lets all clients omit HELO "+
		"and send malformed commands, envelopes and content that "+program+
		" may reject (see \"Protocol errors\" in docs/devices.md); to prevent that, set bare_lf to your own network")
	return listener.With("bare_lf", strings.TrimPrefix(r.AllNetworks().Text, "nets."))
}

// AllNetworks returns the network set of all IP addresses.
func (r *Result) AllNetworks() Expression { return r.AddNet("everyone", []string{"0.0.0.0/0", "::/0"}) }

// IsBounceAuthor returns a condition of rewrites for the address in the From header of the node's own bounces.
func IsBounceAuthor() Expression {
	return And(Member("message.report"), Relation(Member("address.local"), "==", Text("MAILER-DAEMON")))
}

// SendBouncesFrom adds a rewrite that gives the From header of bounces the domain, unless that is the host name.
// Call it before other rewrites are added, so that they see the result.
func (r *Result) SendBouncesFrom(domain string) {
	if host, _ := r.Sections.Get("hostname").(string); !strings.EqualFold(domain, host) && !strings.Contains(domain, "$") {
		r.Rewrites = append(r.Rewrites,
			Mapping{}.With("name", "bounce author").WithCondition(IsBounceAuthor()).With("to", Text("@"+domain).Text).With("in", []string{"from"}))
	}
}

// RemoveHeaders adds a first content rule that removes the named headers from all mail.
func (r *Result) RemoveHeaders(names ...string) {
	if len(names) > 0 {
		r.Content = slices.Insert(r.Content, 0, Mapping{}.With("name", "dropped headers").With("headers_remove", names))
	}
}

// FileMayExist reports whether path exists, or is a template (such as one file per domain) that cannot be
// checked.
func FileMayExist(path string) bool {
	_, err := os.Stat(path)
	return err == nil || strings.Contains(path, "${")
}

// addNamed adds value to rows under a unique name, unless it is already present, and returns a reference to
// it. A value that names a missing file is reported and replaced by an empty list.
func (r *Result) addNamed(rows *Mapping, prefix, preferred string, value any) Expression {
	if row, ok := value.(Mapping); ok {
		if path, _ := row.Get("file").(string); path != "" && !FileMayExist(path) {
			r.AddEntry(ReportEntry{
				File: path, Option: "list",
				Outcome: Stricter, Reason: "file not found; the list is empty until you set its file in " + strings.TrimSuffix(prefix, "."),
			})
			value = []string{}
		}
	}
	for _, k := range *rows {
		if formatFlow(k.Value) == formatFlow(value) {
			return Member(prefix + k.Name)
		}
	}
	name := r.ReserveName(preferred)
	*rows = append(*rows, Key{name, value})
	return Member(prefix + name)
}

// Format returns the generated configuration file, starting with the node section unchanged.
func (r *Result) Format(source, node string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Generated from %s by quorumta import. docs/reference.md describes every key.\n%s", source, node)
	if !strings.HasSuffix(node, "\n") {
		b.WriteByte('\n')
	}
	for _, k := range r.tree() {
		if k.Name == "routers" && slices.ContainsFunc(r.Transports, authenticates) {
			b.WriteString(credentialsComment)
		}
		writeKey(&b, k, "", "")
	}
	return b.String()
}

// tree returns all sections except the node section, in output order.
func (r *Result) tree() Mapping {
	return slices.Clone(r.Sections).With("nets", r.Nets).With("lists", r.Lists).With("lookups", r.Lookups).With("logins", r.Logins).
		With("listeners", r.Listeners).With("rates", r.Rates).With("filters", r.Filters).
		With("policy", Mapping(nil).With("connect", r.Connect).With("rcpt", r.Rcpt).With("content", r.Content)).
		With("header_edits", r.Edits).With("rewrites", r.Rewrites).With("transports", r.transportsWithBoundCredentials()).With("routers",
		r.routersWithExplicitTLS()).
		With("sites", r.Sites)
}
