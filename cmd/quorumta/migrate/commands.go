package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
	"quorumta/internal/migrate"
	"quorumta/internal/migrate/exim"
	"quorumta/internal/migrate/postfix"
	"quorumta/internal/migrate/sendmail"
	"quorumta/internal/textfile"
	"quorumta/node/rules"
)

// Commands are the relays whose configurations are read.
type Commands struct {
	Postfix  postfixCmd  `cmd:"" help:"Write a configuration that does what main.cf and master.cf say."`
	Exim     eximCmd     `cmd:"" help:"Write a configuration that does what Exim's file says."`
	Sendmail sendmailCmd `cmd:"" help:"Write a configuration that does what sendmail.mc says."`
	Compare  compareCmd  `cmd:"" help:"Ask a new configuration about the mail in the old relay's logs, and tell what would be different."`
}

// output is where the configuration and the report go.
type output struct {
	Out      string `help:"Write the configuration there; without it, to standard output." placeholder:"FILE"`
	Report   string `help:"Write there what became of each line; without it, to standard error." placeholder:"FILE"`
	JSON     bool   `help:"Print the report in the stable form." name:"json"`
	Force    bool   `help:"Write over files that are there."`
	Node     string `help:"A configuration that \"quorumta init\" wrote: what it says of the node and its cluster is taken over." placeholder:"FILE" type:"existingfile"`
	LeaveOut bool   `help:"Leave out restrictions that cannot be said. Without it the mail waits that they are about."`
}

type postfixCmd struct {
	Main   string `arg:"" help:"main.cf." type:"existingfile"`
	Master string `arg:"" optional:"" help:"master.cf, which says where mail is taken; without it, at port 25." type:"existingfile"`
	output
}

// Run writes the configuration and the report.
func (c *postfixCmd) Run(s console.Streams) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	source := postfix.Source{Main: absolute(c.Main), Hostname: host, LeaveOut: c.LeaveOut, Programs: c.programs()}
	if c.Master != "" {
		source.Master = absolute(c.Master)
	}
	result, err := postfix.Convert(source)
	if err != nil {
		return err
	}
	return c.write(result, c.Main, s)
}

type eximCmd struct {
	Config string `arg:"" help:"The configuration, exim4.conf." type:"existingfile"`
	output
}

// Run writes the configuration and the report.
func (c *eximCmd) Run(s console.Streams) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	result, err := exim.Convert(exim.Source{Path: absolute(c.Config), Hostname: host, LeaveOut: c.LeaveOut, Programs: c.programs()})
	if err != nil {
		return err
	}
	return c.write(result, c.Config, s)
}

type sendmailCmd struct {
	Config string `arg:"" help:"sendmail.mc, or the sendmail.cf that was made of it." type:"existingfile"`
	output
}

// Run writes the configuration and the report.
func (c *sendmailCmd) Run(s console.Streams) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	result, err := sendmail.Convert(sendmail.Source{Path: absolute(c.Config), Hostname: host, Programs: c.programs()})
	if err != nil {
		return err
	}
	return c.write(result, c.Config, s)
}

// absolute is a path that holds wherever the configuration is written.
func absolute(path string) string {
	if whole, err := filepath.Abs(path); err == nil {
		return whole
	}
	return path
}

// Where the node of a machine has its configuration, and takes the mail of the sendmail command.
const (
	usualFolder = "/etc/quorumta/"
	usualSocket = "/run/quorumta/sendmail"
)

// programs is the socket for the sendmail command: the one that the node has, or the usual one.
// A node elsewhere than in the usual folder, as for a test, gets none unless it has one: it would
// take the mail that is meant for the machine's own.
func (o *output) programs() string {
	if o.Node == "" {
		return usualSocket
	}
	if f, err := config.LoadAny(o.Node, ""); err == nil { // write tells of a file that cannot be read
		for _, l := range f.Listeners {
			if l.Local() && l.Submission != nil {
				return l.Address
			}
		}
	}
	if strings.HasPrefix(absolute(o.Node), usualFolder) {
		return usualSocket
	}
	return ""
}

// write puts both texts where they belong. The report comes first: whoever reads the
// configuration at a terminal has it at the end.
func (o *output) write(r *migrate.Result, from string, s console.Streams) error {
	node := migrate.Node
	if o.Node != "" {
		text, err := textfile.Read(o.Node)
		if err != nil {
			return err
		}
		node = ofNode(string(text), filepath.Dir(absolute(o.Node)))
	}
	for path, password := range r.Passwords(absolute(cmp.Or(o.Out, "quorumta.yaml"))) {
		if err := o.file(path, nil, func(w io.Writer) error {
			_, err := fmt.Fprintln(w, password)
			return err
		}); err != nil {
			return err
		}
	}
	r.Missing()
	if err := fit(r, node, o.LeaveOut); err != nil {
		return err
	}
	r.Explain()
	if err := o.file(o.Report, s.Err, func(w io.Writer) error {
		if o.JSON {
			return console.PrintJSON(w, r.Report.Sorted())
		}
		return r.Report.Print(w)
	}); err != nil {
		return err
	}
	return o.file(o.Out, s.Out, func(w io.Writer) error {
		_, err := io.WriteString(w, r.Print(from, node))
		return err
	})
}

// fit takes out what this version of the program does not know.
func fit(r *migrate.Result, node string, leaveOut bool) error {
	folder, err := os.MkdirTemp("", "quorumta-import-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	path := filepath.Join(folder, "quorumta.yaml")
	r.Fit(node, leaveOut, func(text string) []migrate.Fault {
		var faults config.Faults
		if err = os.WriteFile(path, []byte(text), 0o600); err != nil {
			return nil
		}
		if _, wrong := config.Load(path, ""); !errors.As(wrong, &faults) {
			return nil
		}
		list := make([]migrate.Fault, len(faults))
		for i, f := range faults {
			list[i] = migrate.Fault{Line: f.Line, What: f.What}
		}
		return list
	})
	if err != nil || leaveOut {
		return err
	}
	r.Spare(node, func(text string) bool {
		open, wrong := isOpen(path, text)
		return open || wrong != nil
	})
	return nil
}

// isOpen reports whether anybody may send to anybody with a configuration.
func isOpen(path, text string) (bool, error) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return false, err
	}
	f, err := config.Load(path, "")
	if err != nil {
		return false, err
	}
	tables, err := rules.NewDirectories(noop.NewMeterProvider().Meter(""))
	if err != nil {
		return false, err
	}
	opened, err := tables.Open(f)
	if err != nil {
		return false, err
	}
	defer opened.Drop()
	stage, err := rules.Stage(f, f.Policy.RCPT)
	return len(rules.Open(f, stage)) > 0, err
}

// file writes to a new file, or to the stream where no file is named.
func (o *output) file(path string, stream io.Writer, write func(io.Writer) error) error {
	if path == "" {
		return write(stream)
	}
	how := os.O_WRONLY | os.O_CREATE | os.O_EXCL
	if o.Force {
		how = os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	}
	f, err := os.OpenFile(path, how, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s is there already: name another file, or say --force", path)
	}
	if err != nil {
		return err
	}
	return cmp.Or(write(f), f.Close())
}

var (
	// ownSections are those of a configuration that are about the node, whatever mail it
	// relays.
	ownSections = regexp.MustCompile(`^(node|user|data|cluster|admin|keep|log):`)
	// relative is a path in them that is relative to the file.
	relative = regexp.MustCompile(`\b(data|ca|cert|key|ca_key|socket): ([\w][\w./-]*)`)
)

// ofNode takes the sections about the node out of a file.
func ofNode(text, folder string) string {
	var b strings.Builder
	inside := false
	for line := range strings.Lines(text) {
		if line[0] != ' ' && line[0] != '#' && strings.TrimSpace(line) != "" {
			inside = ownSections.MatchString(line)
		}
		if inside {
			b.WriteString(relative.ReplaceAllStringFunc(line, func(pair string) string {
				key, path, _ := strings.Cut(pair, ": ")
				return key + ": " + filepath.Join(folder, path)
			}))
		}
	}
	return b.String()
}
