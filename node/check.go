package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/node/compile"
	"quorumta/node/relaycheck"
	"quorumta/node/reload"
	"quorumta/node/sandbox"
	"quorumta/node/setup"
)

// ErrPrinted reports a failure whose details have already been printed.
var ErrPrinted = errors.New("printed")

// loadConfig loads and validates a configuration as a starting node does. Errors in the file are returned as
// strict.ConfigErrors.
func loadConfig(path, name string) (*config.File, error) {
	f, _, err := loadForCheck(CheckOptions{Path: path, Node: name, memo: &memo.Store{}}) // without stand-ins, there is nothing to clean up
	return f, err
}

// readConfig is like config.Load, with options.
func readConfig(path string, o config.Options) (*config.File, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return config.LoadText(text, path, o)
}

// CheckOptions selects the configuration that Check validates, and how.
type CheckOptions struct {
	// Path is the configuration file, and Node overrides the node name in it.
	Path, Node string
	// Force allows an even number of members, and the edits that a forced reload would load unless they stop a start.
	Force bool
	// NoSecrets is for a machine that is not a node: secrets are not read, and the host is not examined.
	NoSecrets bool
	// AllowDefects reports new defects and failed examples without failing.
	AllowDefects bool
	// Baseline, if set, is a configuration file whose defects are not new. The default is what the node has accepted.
	Baseline string

	memo *memo.Store
}

// CheckResult counts the lines that Check wrote besides errors.
type CheckResult struct {
	Warnings, Unchecked int
	// FailingTokens counts the OAuth tokens that the running node cannot obtain or renew.
	FailingTokens int
	// NewDefects counts the defects that the node, or the baseline, lacks.
	NewDefects int
	// OpenRelayAtFirstStart is set if the node would refuse its first start as an open relay.
	OpenRelayAtFirstStart bool
	// Examples counts the examples. They are run only if the configuration has no errors.
	Examples ExampleCounts
}

// Check validates a configuration and writes its warnings and errors to w, one per line. It fails if there are
// errors. New defects, failed examples and an even number of members are errors unless o permits them.
// It also writes a line for each thing that it could not check. If a node has run with this file, it fails for the
// edits that a start would reject, and says what the node would run instead.
func Check(ctx context.Context, o CheckOptions, w io.Writer) (CheckResult, error) {
	var printed strings.Builder
	o.memo = &memo.Store{}
	isCheckout := isInCheckout(o.Path, o.Node)
	if isCheckout { // its cluster exists, and it has none of a node's own files
		o.NoSecrets = true
		o.Force = true
	}
	validator := newValidator(o.Path, o.Node, o.memo, func(f *config.File) reload.Findings { return inspectOnHost(f, nil) })
	var addedDefects []strict.Finding
	opensRelay := false
	var examples ExampleCounts
	var exampleLines strings.Builder
	out := io.MultiWriter(w, &printed)
	r, err := checkFile(ctx, o, out, func() *config.File { return nil }, func(f *config.File, defects []strict.Finding) []strict.Finding {
		addedDefects = newDefects(validator, o, f, defects)
		if isCheckout {
			addedDefects = withoutKeys(addedDefects, f.ExportedDefects())
		}
		opensRelay = !isCheckout && slices.ContainsFunc(defects, relaycheck.IsOpenRelay) && setup.WillCreateCluster(f)
		examples = checkExamples(ctx, f, &exampleLines) // while the stand-ins exist
		return addedDefects
	})
	if err == nil {
		r.Examples = examples
		fmt.Fprint(w, exampleLines.String())
	}
	r.NewDefects = len(addedDefects)
	r.OpenRelayAtFirstStart = opensRelay
	for _, line := range reload.DescribeFindings(addedDefects, "") {
		fmt.Fprintln(out, line)
		r.Warnings++
	}
	if (len(addedDefects) > 0 || r.Examples.Failed > 0) && !o.AllowDefects {
		err = cmp.Or(err, ErrPrinted)
	}
	if opensRelay && o.AllowDefects {
		fmt.Fprintln(w, o.Path+": the node will not start until the relay is closed or declared")
	}
	if o.NoSecrets {
		return r, err
	}
	prediction := validator.PredictStart()
	for _, reason := range prediction.Errors {
		for line := range strings.SplitSeq(reason.Error(), "\n") {
			if !strings.Contains(printed.String(), line) {
				fmt.Fprintln(w, line)
			}
		}
		if !o.Force || !prediction.Forcible {
			err = cmp.Or(err, ErrPrinted)
		}
	}
	if prediction.Outcome != "" {
		fmt.Fprintln(w, o.Path+": "+prediction.Outcome)
		r.Warnings++
	}
	return r, err
}

// newDefects returns those defects of f that o.Baseline, or else the node's accepted configuration, lacks.
func newDefects(validator *reload.Validator, o CheckOptions, f *config.File, defects []strict.Finding) []strict.Finding {
	hasRelayCredentials := slices.ContainsFunc(f.Transports, func(t config.Transport) bool { return t.SMTP != nil && len(t.SMTP.Auth) > 0 })
	switch {
	case len(defects) == 0 && !hasRelayCredentials: // changeFindings would find nothing, so the other configuration need not be parsed
		return nil
	case o.Baseline == "" && !o.NoSecrets && reload.HasAccepted(f):
		return validator.NewDefectsInFile(f, defects)
	case o.Baseline == "" && isImported(f): // the old server has run with the same tables
		return slices.DeleteFunc(slices.Clone(defects), func(x strict.Finding) bool { return x.InTable })
	case o.Baseline == "":
		return defects
	}
	o.Path = o.Baseline
	baseline, cleanup, err := loadForCheck(o)
	defer cleanup()
	if err != nil { // a secret may have been removed together with the settings that need it
		o.NoSecrets = true
		baseline, cleanup, err = loadForCheck(o)
		defer cleanup()
	}
	if err != nil {
		return defects
	}
	if len(defects) > 0 {
		found := dryRun(baseline, nil)
		old, _ := found.lint(baseline)
		defects = withoutFindings(defects, old)
	}
	return append(defects, changeFindings(baseline, f)...)
}

// importHeader matches the comment with which the import starts a configuration.
var importHeader = regexp.MustCompile(`^# Generated from .* by quorumta import\.`)

// isImported reports whether the import has written the file of f.
func isImported(f *config.File) bool {
	text, _ := textfile.Read(f.Path()) // it has just been loaded
	return importHeader.Match(text)
}

// withoutFindings returns the findings whose keys are not among those of others.
func withoutFindings(findings, others []strict.Finding) []strict.Finding {
	keys := map[string]bool{}
	for _, x := range others {
		keys[x.Key] = true
	}
	return slices.DeleteFunc(slices.Clone(findings), func(x strict.Finding) bool { return keys[x.Key] })
}

// defectSelector returns those defects of f that its caller will report. The others are old.
type defectSelector func(f *config.File, defects []strict.Finding) []strict.Finding

// checkFile validates a configuration by itself, and writes its warnings and errors to w. Errors are only warnings if
// the configuration that running returns, which may be nil, has them too. The caller must print the defects that
// selectDefects returns.
func checkFile(ctx context.Context, o CheckOptions, w io.Writer, running func() *config.File, selectDefects defectSelector) (r CheckResult, err error) {
	f, cleanup, err := loadForCheck(o)
	defer cleanup()
	if err != nil {
		return r, printErrors(w, err)
	}
	write := func(count *int, lines ...string) {
		for _, line := range lines {
			fmt.Fprintln(w, line)
		}
		*count += len(lines)
	}
	found := dryRun(f, nil)
	write(&r.Warnings, slices.Concat(f.Warnings(), nodeDependentRouters(f), found.emptyFiles, found.holdWarnings(f), compile.EncodingWarnings(f), passwordWarnings(f), compile.SecurityWarnings(f), compile.CredentialFileWarnings(f), compile.ImportWarnings(f), compile.FIPSWarnings(f))...)
	defects, warnings := found.lint(f)
	write(&r.Warnings, reload.DescribeFindings(warnings, "")...)
	write(&r.Warnings, reload.DescribeFindings(withoutFindings(defects, selectDefects(f, defects)), " (this defect is not new)")...)
	if !o.NoSecrets {
		if os.Geteuid() == 0 {
			found.fatalErrors = append(found.fatalErrors, compile.CheckTransportUsers(f, permissionDeniedText)...)
		} else {
			for _, configErr := range compile.CheckTransportUsers(f, permissionUncheckedText) {
				write(&r.Warnings, configErr.String())
			}
		}
	}
	if reason := compile.NoMailReason(f); reason != "" {
		write(&r.Warnings, o.Path+": this configuration accepts no mail: "+reason)
	}
	if o.NoSecrets {
		for _, u := range f.UncheckedValues() {
			write(&r.Unchecked, o.Path+": not checked: "+u.Key+": "+u.Description)
		}
		write(&r.Unchecked, o.Path+": not checked: the node's host (file permissions, privileges, addresses and limits)")
	} else {
		for _, text := range hostWarnings(f) {
			write(&r.Warnings, o.Path+": "+text)
		}
		write(&r.Warnings, directoryWarnings(f)...)
		write(&r.Warnings, compile.OAuthExpiryWarnings(f, time.Now())...)
		write(&r.FailingTokens, failingTokens(ctx, f)...)
		write(&r.Warnings, encryptionWarnings(ctx, f)...)
		if err := checkUserExists(f); err != nil && !f.IsCandidate() { // it may be created before the first start
			write(&r.Warnings, err.Error()+"; the node cannot start without that account")
		}
		found.checkHostFiles(f)
	}
	configErrs := slices.Compact(append(found.fatalErrors, found.deferredErrors...).Sorted()) // two checks may report the same error
	if len(configErrs) > 0 && !arePreexistingErrors(configErrs, running()) {
		return r, printErrors(w, configErrs)
	}
	for _, configErr := range configErrs {
		write(&r.Warnings, configErr.String()+" (this error is not new, and does not block the change)")
	}
	if !o.NoSecrets && len(configErrs) == 0 {
		unusablePaths, fatal := sandbox.UnusablePaths(ctx, f, compile.FileRefs(f))
		write(&r.Warnings, unusablePaths...)
		if fatal {
			return r, ErrPrinted
		}
	}
	if f.HasEvenMembers() && !o.Force && willBootstrap(f) {
		return r, fmt.Errorf("%s: a cluster of %d members tolerates no more node failures than a cluster of %d; use an odd number of members, or pass --force", o.Path, len(f.Cluster.Members), len(f.Cluster.Members)-1)
	}
	return r, nil
}

// arePreexistingErrors reports whether the running configuration, which may be nil, has all of configErrs too.
func arePreexistingErrors(configErrs strict.ConfigErrors, running *config.File) bool {
	if running == nil {
		return false
	}
	found := inspectOnHost(running, nil)
	old := map[string]bool{}
	for _, x := range slices.Concat(found.Fatal, found.Deferred) {
		old[config.WithOriginalPaths(x.Message, running.Path())] = true
	}
	return !slices.ContainsFunc(configErrs, func(x strict.ConfigError) bool { return !old[config.WithOriginalPaths(x.Message, running.Path())] })
}

// loadForCheck is like Load, but uses stand-ins if o asks for them. cleanup, which is never nil, removes them.
func loadForCheck(o CheckOptions) (f *config.File, cleanup func(), err error) {
	cleanup = func() {}
	if !o.NoSecrets {
		f, err = readConfig(o.Path, config.Options{Node: o.Node, Memo: o.memo})
		if err != nil {
			return nil, cleanup, err
		}
		return f, cleanup, compile.Check(f)
	}
	text, err := textfile.Read(o.Path)
	if err != nil {
		return nil, cleanup, fmt.Errorf("cannot read the configuration: %w", err)
	}
	var standIns *config.StandIns
	dir, err := os.MkdirTemp("", "quorumta-check-")
	if err == nil {
		cleanup = func() { _ = os.RemoveAll(dir) }
		standIns, err = createStandIns(dir)
	}
	if err != nil {
		return nil, cleanup, fmt.Errorf("cannot create the temporary files that replace the secrets: %w", err)
	}
	f, err = loadText(text, o.Path, config.Options{Node: o.Node, StandIns: standIns, Memo: o.memo})
	return f, cleanup, err
}

// loadText is like Load, but takes the content of the file from text.
func loadText(text []byte, path string, o config.Options) (*config.File, error) {
	f, err := config.LoadText(text, path, o)
	if err != nil {
		return nil, err
	}
	return f, compile.Check(f)
}

// printErrors writes the strict.ConfigErrors in err to w and returns ErrPrinted. It returns other errors unchanged.
func printErrors(w io.Writer, err error) error {
	var errs strict.ConfigErrors
	if !errors.As(err, &errs) {
		return err
	}
	for _, failure := range errs {
		fmt.Fprintln(w, failure)
	}
	return ErrPrinted
}

// willBootstrap reports whether the node would bootstrap a cluster from cluster.members. A node that is
// joining or has already started uses that list only to find the others.
func willBootstrap(f *config.File) bool {
	if _, err := os.Stat(filepath.Join(f.DataDir, setup.FirstStartFile)); err == nil || setup.HasData(f) {
		return false
	}
	first, err := setup.ReadFirstStart(filepath.Dir(f.Path()), f.Node)
	return err != nil || !first.Joining
}
