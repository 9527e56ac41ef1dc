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
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/node/reload"
	"quorumta/node/sandbox"
	"quorumta/node/setup"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/relaycheck"
)

// ErrCheckFailed reports a failure of Check that its findings explain.
var ErrCheckFailed = errors.New("the configuration has errors")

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

// CheckResult holds the findings of Check, and counts those that are not errors.
type CheckResult struct {
	// Findings are in the order in which they are shown.
	Findings            []strict.Finding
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

// Print writes the findings to w, one per line.
func (r *CheckResult) Print(w io.Writer) {
	for _, x := range r.Findings {
		fmt.Fprintln(w, x)
	}
}

// add appends findings without counting them.
func (r *CheckResult) add(found ...strict.Finding) { r.Findings = append(r.Findings, found...) }

// warn appends warnings.
func (r *CheckResult) warn(found ...strict.Finding) {
	r.add(found...)
	r.Warnings += len(found)
}

// fail appends the strict.ConfigErrors in err and returns ErrCheckFailed. It returns other errors unchanged.
func (r *CheckResult) fail(err error) error {
	if _, ok := errors.AsType[strict.ConfigErrors](err); !ok {
		return err
	}
	r.add(strict.FindingsOf(err)...)
	return ErrCheckFailed
}

// has reports whether r has the finding already. A start gives some of its reasons without their position.
func (r *CheckResult) has(x strict.Finding) bool {
	return slices.ContainsFunc(r.Findings, func(other strict.Finding) bool {
		other.Note = ""
		return x.Message == other.Message || x.Message == other.String()
	})
}

// Check validates a configuration, and returns its warnings, its errors and what could not be checked, even if it fails.
// It fails if there are errors. New defects, failed examples and an even number of members are errors unless o permits
// them. If a node has run with this file, it also fails for the edits that a start would reject, and says what the node
// would run instead.
func Check(ctx context.Context, o CheckOptions) (CheckResult, error) {
	o.memo = &memo.Store{}
	isCheckout := isInCheckout(o.memo, o.Path, o.Node)
	if isCheckout { // its cluster exists, and it has none of a node's own files
		o.NoSecrets = true
		o.Force = true
	}
	validator := newValidator(o.Path, o.Node, o.memo, func(f *config.File) reload.Findings { return inspectOnHost(f, nil) })
	var addedDefects, exampleFindings []strict.Finding
	opensRelay := false
	var examples ExampleCounts
	r, err := checkFile(ctx, o, func() *config.File { return nil }, func(f *config.File, defects []strict.Finding) []strict.Finding {
		addedDefects = newDefects(validator, o, f, defects)
		if isCheckout {
			addedDefects = withoutKeys(addedDefects, f.ExportedDefects())
		}
		opensRelay = !isCheckout && slices.ContainsFunc(defects, relaycheck.IsOpenRelay) && setup.WillCreateCluster(f)
		examples, exampleFindings = checkExamples(ctx, f) // while the stand-ins exist
		return addedDefects
	})
	if err == nil {
		r.Examples = examples
		r.add(exampleFindings...)
	}
	r.NewDefects = len(addedDefects)
	r.OpenRelayAtFirstStart = opensRelay
	r.warn(reload.AbbreviateFindings(addedDefects)...)
	if (len(addedDefects) > 0 || r.Examples.Failed > 0) && !o.AllowDefects {
		err = cmp.Or(err, ErrCheckFailed)
	}
	if opensRelay && o.AllowDefects {
		r.add(strict.Warningf(o.Path, "the node will not start until the relay is closed or declared"))
	}
	if o.NoSecrets {
		return r, err
	}
	prediction := validator.PredictStart()
	for _, reason := range prediction.Errors {
		r.add(slices.DeleteFunc(strict.FindingsOf(reason), r.has)...)
		if !o.Force || !prediction.Forcible {
			err = cmp.Or(err, ErrCheckFailed)
		}
	}
	if prediction.Outcome != "" {
		r.warn(strict.Warningf(o.Path, "%s", prediction.Outcome))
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

// checkFile validates a configuration by itself. Errors are only warnings if the configuration that running returns,
// which may be nil, has them too. The result omits the defects that selectDefects returns.
func checkFile(ctx context.Context, o CheckOptions, running func() *config.File, selectDefects defectSelector) (r CheckResult, err error) {
	f, cleanup, err := loadForCheck(o)
	defer cleanup()
	if err != nil {
		err = r.fail(err)
		return r, err
	}
	found := dryRun(f, nil)
	r.warn(slices.Concat(f.Warnings(), nodeDependentRouters(f), found.emptyFiles, found.holdWarnings(f), compile.EncodingWarnings(f),
		passwordWarnings(f), compile.SecurityWarnings(f), compile.KeyFileWarnings(f), compile.ImportWarnings(f), compile.FIPSWarnings(f))...)
	defects, warnings := found.lint(f)
	r.warn(reload.AbbreviateFindings(warnings)...)
	r.warn(strict.WithNote(reload.AbbreviateFindings(withoutFindings(defects, selectDefects(f, defects))), "this defect is not new")...)
	if !o.NoSecrets {
		if os.Geteuid() == 0 {
			found.fatalErrors = append(found.fatalErrors, compile.CheckTransportUsers(f, permissionDeniedText)...)
		} else {
			r.warn(strict.FindingsOf(compile.CheckTransportUsers(f, permissionUncheckedText))...)
		}
	}
	if reason := compile.NoMailReason(f); reason != "" {
		r.warn(strict.Warningf(o.Path, "this configuration accepts no mail: %s", reason))
	}
	if o.NoSecrets {
		for _, u := range f.UncheckedValues() {
			r.add(strict.Warningf(o.Path, "not checked: %s: %s", u.Key, u.Description))
		}
		r.add(strict.Warningf(o.Path, "not checked: the node's host (file permissions, privileges, addresses and limits)"))
		r.Unchecked = len(f.UncheckedValues()) + 1
	} else {
		r.examineHost(ctx, o.Path, f)
		found.checkHostFiles(f)
	}
	configErrs := slices.Compact(append(found.fatalErrors, found.deferredErrors...).Sorted()) // two checks may report the same error
	if len(configErrs) > 0 && !arePreexistingErrors(configErrs, running()) {
		r.add(strict.FindingsOf(configErrs)...)
		return r, ErrCheckFailed
	}
	r.warn(strict.WithNote(strict.FindingsOf(configErrs), "this error is not new, and does not block the change")...)
	if !o.NoSecrets && len(configErrs) == 0 {
		unusablePaths, fatal := sandbox.UnusablePaths(ctx, f, compile.FileRefs(f))
		r.warn(strict.Warnings(unusablePaths...)...)
		if fatal {
			return r, ErrCheckFailed
		}
	}
	if f.HasEvenMembers() && !o.Force && willBootstrap(f) {
		return r, fmt.Errorf("%s: a cluster of %d members tolerates no more node failures than a cluster of %d; use an odd number of members, or pass --force",
			o.Path, len(f.Cluster.Members), len(f.Cluster.Members)-1)
	}
	return r, nil
}

// examineHost adds the warnings that only the node's host can give about f, which has been loaded from path.
func (r *CheckResult) examineHost(ctx context.Context, path string, f *config.File) {
	for _, x := range hostWarnings(f) {
		x.File = path
		r.warn(x)
	}
	r.warn(slices.Concat(directoryWarnings(f), compile.OAuthExpiryWarnings(f, time.Now()))...)
	tokens := failingTokens(ctx, f)
	r.add(tokens...)
	r.FailingTokens = len(tokens)
	r.warn(encryptionWarnings(ctx, f)...)
	if err := checkUserExists(f); err != nil && !f.IsCandidate() { // it may be created before the first start
		x := strict.Finding{ConfigError: locateError(f, err)[0]}
		x.Hint = "the node cannot start without that account"
		r.warn(x)
	}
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

// willBootstrap reports whether the node would bootstrap a cluster from cluster.members. A node that is
// joining or has already started uses that list only to find the others.
func willBootstrap(f *config.File) bool {
	if _, err := os.Stat(filepath.Join(f.DataDir, setup.FirstStartFile)); err == nil || setup.HasData(f) {
		return false
	}
	first, err := setup.ReadFirstStart(filepath.Dir(f.Path()), f.Node)
	return err != nil || !first.Joining
}
