package importcmd

import (
	"cmp"
	"errors"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/migrate"
	"quorumta/node/sandbox"
	"quorumta/toolchain/compile"
)

// Checker runs "quorumta check" on the file at path, writes its messages to w, and reports whether it has no
// errors, and how many new defects. The main package supplies it.
type Checker func(path string, w io.Writer) (valid bool, defects int)

// tempConfig is a temporary copy of a generated configuration, on which the importer checks its own output.
type tempConfig struct {
	dir, path string
	// err is the first failure to write the copy.
	err error
}

// newTempConfig creates the directory for the copy. It has empty stand-ins for the certificates that migrate.NodeSection
// names, whose absence would hide other errors.
func newTempConfig() (*tempConfig, error) {
	dir, err := os.MkdirTemp("", "quorumta-import-")
	if err != nil {
		return nil, err
	}
	s := &tempConfig{dir: dir, path: filepath.Join(dir, "quorumta.yaml")}
	s.err = os.Chmod(dir, 0o711) // check reads the file as the node's user
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		s.err = errors.Join(s.err, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	return s, nil
}

// validate removes the converted settings that this version cannot load, and runs "quorumta check" on the
// result. Unless LeaveOut is set, it also removes the rules that defer mail
// in place of unconvertible restrictions, wherever that does not create an open relay.
func (o *outputFlags) validate(r *migrate.Result, checker Checker, nodeSection string) (migrate.CheckResult, error) {
	name := cmp.Or(o.Out, "quorumta.yaml")
	leaveOut := o.LeaveOut
	temp, err := newTempConfig()
	if err != nil {
		return migrate.CheckResult{}, err
	}
	defer os.RemoveAll(temp.dir)
	r.RemoveUnsupported(nodeSection, leaveOut, temp.loadErrors)
	if !leaveOut {
		r.DropPlaceholders(nodeSection, temp.mayBeOpenRelay)
	}
	check, valid := temp.check(checker, r.Format("", nodeSection), name)
	var unusable []string
	if f, err := config.Load(temp.path, ""); err == nil { // the check has reported any error
		o.reportSandboxLimits(r, f, name)
		if len(f.Cluster.Members) > 1 && readsAccounts(f) {
			r.AddEntry(migrate.ReportEntry{File: name, Line: 1, Option: "local accounts", Outcome: migrate.Rerouted, Reason: accountsAdvice})
		}
		for _, warning := range compile.UnusableEntries(f) {
			unusable = append(unusable, strings.ReplaceAll(warning.String(), temp.path, name))
		}
	}
	r.ReportTableWarnings(check, unusable, name)
	if valid && temp.mayBeOpenRelay(r.Format("", nodeSection)) {
		r.AddEntry(migrate.ReportEntry{
			File: name, Line: 1, Option: "policy.rcpt",
			Outcome: migrate.MorePermissive, Reason: "the rules let any client send to any recipient; unless a firewall keeps untrusted clients out, restrict them to trusted networks or authenticated users",
		})
	}
	return check, temp.err
}

// reportSandboxLimits reports what the systemd unit of the package would keep the node from doing. It ignores the files
// that "import install" replaces, and temporary ones.
func (o *outputFlags) reportSandboxLimits(r *migrate.Result, f *config.File, name string) {
	refs := slices.DeleteFunc(compile.FileRefs(f), func(n config.FileRef) bool {
		return n.Kind == schema.Output || n.NodeSpecific || strings.HasPrefix(n.Path, absolutePath(name)+".") ||
			(o.Node != "" && filepath.Dir(n.Path) == o.nodeDir())
	})
	for _, blocked := range sandbox.PackagedUnit().BlockedPaths(append(refs, f.IndirectFileRefs()...)) {
		if !sandbox.IsBelow(blocked.Path, os.TempDir(), "/tmp") || (blocked.Kind == schema.Socket && filepath.Dir(blocked.Path) == "/tmp") {
			r.AddEntry(migrate.ReportEntry{File: blocked.Path, Line: 1, Option: blocked.Key, Outcome: migrate.Stricter, Reason: "this path " + blocked.Reason})
		}
	}
	for _, t := range f.Transports {
		if t.Pipe != nil && len(t.Pipe.Command) > 0 {
			r.AddEntry(migrate.ReportEntry{
				File: name, Line: 1, Option: "the command of the transport " + t.Name, Outcome: migrate.Stricter, Reason: migrate.SandboxedReason,
			})
		}
	}
}

// nodeUserPattern matches the setting for the account that the node runs as.
var nodeUserPattern = regexp.MustCompile(`(?m)^user: *"?([\w.-]+)`)

// write replaces the copy with text. It gives the file to the node's user, as the installation does.
func (s *tempConfig) write(text string) {
	_ = os.Remove(s.path) // it may not exist yet
	if s.err == nil {
		s.err = os.WriteFile(s.path, []byte(text), 0o600)
	}
	if m := nodeUserPattern.FindStringSubmatch(text); m != nil && s.err == nil && os.Geteuid() == 0 {
		if account, err := user.Lookup(m[1]); err == nil { // check reports an unknown user
			uid, _ := strconv.Atoi(account.Uid)
			s.err = os.Chown(s.path, uid, -1)
		}
	}
}

// loadErrors returns the errors that loading text yields.
func (s *tempConfig) loadErrors(text string) (list []migrate.ValidationError) {
	s.write(text)
	var errs strict.ConfigErrors
	if _, err := config.Load(s.path, ""); errors.As(err, &errs) {
		for _, f := range errs {
			list = append(list, migrate.ValidationError{Line: f.Line, Message: f.Message, Environment: f.FromEnvironment})
		}
	}
	return list
}

// mayBeOpenRelay reports whether text lets any client send to any recipient, or cannot be loaded.
func (s *tempConfig) mayBeOpenRelay(text string) bool {
	s.write(text)
	f, err := config.Load(s.path, "")
	if err != nil {
		return true
	}
	tables, err := compile.NewTableCache(noop.NewMeterProvider().Meter(""))
	if err != nil {
		return true
	}
	opened, err := tables.Open(f)
	if err != nil {
		return true
	}
	defer opened.Discard()
	stage, err := compile.Stage(f, f.Policy.RCPT)
	return err != nil || len(compile.OpenRelayWarnings(f, stage)) > 0
}

// check runs "quorumta check" on text. Its messages call the file name. valid ignores defects.
func (s *tempConfig) check(checker Checker, text, name string) (check migrate.CheckResult, valid bool) {
	s.write(text)
	var out strings.Builder
	valid, defects := checker(s.path, &out)
	check.Passed = valid && defects == 0
	for line := range strings.Lines(strings.ReplaceAll(out.String(), s.path, name)) {
		if placeholder, ok := strings.CutPrefix(line, s.dir+"/"); ok {
			file, _, _ := strings.Cut(placeholder, " ")
			line = file + " was not checked; use --node to refer to the certificates that quorumta init has created"
		}
		check.Output = append(check.Output, strings.TrimSpace(line))
	}
	return check, valid
}
