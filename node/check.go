package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"quorumta/internal/config"
	"quorumta/node/founding/readable"
	"quorumta/node/founding/setup"
	"quorumta/node/rules"
)

// ErrPrinted reports a failure whose details have already been printed.
var ErrPrinted = errors.New("printed")

// Load loads and validates a configuration as a starting node does. Errors in the file are returned as
// config.Faults.
func Load(path, name string) (*config.File, error) {
	f, err := config.Load(path, name)
	if err != nil {
		return nil, err
	}
	return f, rules.Check(f)
}

// Check validates a configuration and writes its warnings and errors to w, one per line. It fails if there are
// errors. An even number of members is an error unless force is set.
func Check(ctx context.Context, path, name string, force bool, w io.Writer) error {
	f, err := Load(path, name)
	if err != nil {
		return printErrors(w, err)
	}
	found := dryRun(f)
	for _, text := range slices.Concat(f.Warnings(), found.emptyFiles, found.openRelay, rules.Encodings(f), rules.Exposed(f), rules.Aliases(f), rules.Included(f), rules.Dead(f), rules.Unfit(f), rules.Unread(f), rules.Imported(f)) {
		fmt.Fprintln(w, text)
	}
	if os.Geteuid() == 0 {
		found.fatal = append(found.fatal, rules.Foreign(f, permissionDeniedText)...)
	} else {
		for _, text := range rules.Foreign(f, permissionUncheckedText) {
			fmt.Fprintln(w, text)
		}
	}
	if reason := rules.Shut(f); reason != "" {
		fmt.Fprintf(w, "%s: this configuration accepts no mail: %s\n", path, reason)
	}
	for _, text := range hostWarnings(f) {
		fmt.Fprintf(w, "%s: %s\n", path, text)
	}
	for _, text := range tokenWarnings(ctx, f) {
		fmt.Fprintln(w, text)
	}
	if len(found.fatal)+len(found.deferred) > 0 {
		return printErrors(w, slices.Compact(append(found.fatal, found.deferred...).Sorted())) // two checks may report the same error
	}
	closed, fatal := readable.Closed(ctx, f)
	for _, line := range closed {
		fmt.Fprintln(w, line)
	}
	if fatal {
		return ErrPrinted
	}
	if f.HasEvenMembers() && !force && willBootstrap(f) {
		return fmt.Errorf("%s: a cluster of %d members tolerates no more node failures than a cluster of %d; use an odd number of members, or pass --force", path, len(f.Cluster.Members), len(f.Cluster.Members)-1)
	}
	return nil
}

// printErrors writes the config.Faults in err to w and returns ErrPrinted. It returns other errors unchanged.
func printErrors(w io.Writer, err error) error {
	var errs config.Faults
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
	if _, err := os.Stat(filepath.Join(f.Data, setup.FirstStartFile)); err == nil {
		return false
	}
	first, err := setup.ReadFirstStart(filepath.Dir(f.Path()), f.Node)
	return err != nil || !first.Joining
}
