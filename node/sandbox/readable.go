package sandbox

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/runas"
	"quorumta/node/setup"
)

// checkTimeout limits the validation. Tables can be large.
const checkTimeout = 5 * time.Minute

// UnusablePaths returns messages about the paths that the node cannot use, with their remedies. refs is the result of
// compile.FileRefs. fatal means that the node would not start, or could not reach a service.
func UnusablePaths(ctx context.Context, f *config.File, refs []config.FileRef) (messages []string, fatal bool) {
	refs = slices.Concat(refs, f.IndirectFileRefs())
	messages, fatal = deniedToNodeUser(ctx, f, refs)
	if sandbox, ok := installedUnit(f.Path()); ok {
		for _, b := range sandbox.BlockedPaths(refs) {
			messages = append(messages, b.Path+" "+b.Reason)
			fatal = fatal || b.stopsMail()
		}
	}
	return messages, fatal
}

// BlockedPaths returns the fatal findings of UnusablePaths that concern the systemd unit. It calls needs only if there is one.
func BlockedPaths(f *config.File, refs func(*config.File) []config.FileRef) []BlockedPath {
	sandbox, ok := installedUnit(f.Path())
	if !ok {
		return nil
	}
	return slices.DeleteFunc(sandbox.BlockedPaths(slices.Concat(refs(f), f.IndirectFileRefs())), func(b BlockedPath) bool { return !b.stopsMail() })
}

// stopsMail reports whether the node cannot do without the path.
func (b BlockedPath) stopsMail() bool {
	_, err := os.Stat("/run/systemd/system") // without systemd, the unit may never be used
	return err == nil && b.Key != "log.to" && (!b.Optional || b.Kind == schema.Socket)
}

// DeniedPaths returns messages about the paths in refs that the node's user lacks the permissions for. Unlike UnusablePaths, it does not
// consider the systemd unit.
func DeniedPaths(f *config.File, refs []config.FileRef) []string {
	runAs, name, ok := nodeUser(f)
	if !ok {
		return nil
	}
	var skipped []string
	if dir := filepath.Dir(f.Path()); hasNotStartedAs(dir, f.DataDir, runAs) {
		skipped = []string{dir, f.DataDir}
	}
	messages, _ := unusablePaths(f, refs, testedUser{User: runAs, name: name}, skipped...)
	return messages
}

// deniedToNodeUser is like UnusablePaths, but tests only the permissions of the node's user. Before the first start it ignores
// the files that init wrote, which that start gives to the user. It returns nothing if the node runs as root.
func deniedToNodeUser(ctx context.Context, f *config.File, refs []config.FileRef) (messages []string, fatal bool) {
	runAs, name, ok := nodeUser(f)
	if !ok {
		return nil, false
	}
	dir, err := filepath.Abs(filepath.Dir(f.Path()))
	if err != nil {
		return nil, false
	}
	if hasNotStartedAs(dir, f.DataDir, runAs) {
		return unusablePaths(f, refs, testedUser{User: runAs, name: name}, dir, f.DataDir)
	}
	messages, _ = unusablePaths(f, refs, testedUser{User: runAs, name: name})
	_, fatal = unusablePaths(f, slices.DeleteFunc(slices.Clone(refs), func(n config.FileRef) bool { return n.Kind != schema.Socket }),
		testedUser{User: runAs, name: name})
	// Run the check as that user, and add the permission errors whose paths have not been reported yet.
	output, err := runCheckAs(ctx, f, runAs)
	if err != nil {
		output += err.Error()
	}
	reported := strings.Join(messages, "\n")
	for line := range strings.Lines(output) {
		if before, _, denied := strings.Cut(line, ": permission denied"); denied &&
			!strings.Contains(reported, before[strings.LastIndexByte(before, ' ')+1:]+" cannot be read") {
			messages = append(messages, strings.TrimSpace(line)+": the node runs as user "+name)
		}
	}
	return messages, fatal || (err != nil && len(messages) > 0)
}

// hasNotStartedAs reports whether the node has yet to start as runAs. The first-start file stays in the data
// directory, so there it counts only until runAs owns that directory.
func hasNotStartedAs(dir, data string, runAs runas.User) bool {
	if _, err := os.Stat(filepath.Join(dir, setup.FirstStartFile)); err == nil {
		return true
	}
	if _, err := os.Stat(filepath.Join(data, setup.FirstStartFile)); err != nil {
		return false
	}
	of, err := runas.FileOwner(data)
	return err == nil && of.UID() != runAs.UID()
}

// nodeUser returns the node's user: the configured one, or else the owner of the data directory, since systemd
// may start the node as that user. ok is false if that is root, or if the caller is not root.
func nodeUser(f *config.File) (runAs runas.User, name string, ok bool) {
	name, _, _ = strings.Cut(f.User, ":")
	if name == "" {
		of, err := runas.FileOwner(f.DataDir)
		if errors.Is(err, fs.ErrNotExist) {
			of, err = runas.FileOwner(filepath.Dir(f.DataDir)) // the user who will create it
		}
		if err != nil {
			return runAs, "", false
		}
		name = strconv.Itoa(of.UID())
	}
	runAs, err := runas.LookupUser(cmp.Or(f.User, name))
	if err != nil || runAs.UID() == 0 || os.Geteuid() != 0 {
		return runAs, "", false // compile.Check reports unknown users
	}
	if u, err := user.LookupId(strconv.Itoa(runAs.UID())); err == nil {
		name = u.Username
	}
	return runAs, name, true
}

// runCheckAs runs this binary's check command as runAs and returns its standard error. That runs the key command, so
// it does nothing if that command must not get the rights of runAs.
func runCheckAs(ctx context.Context, f *config.File, runAs runas.User) (output string, err error) {
	if line := f.Encryption.KeyCommand; len(line) > 0 {
		if allowed, err := CommandAccount(f, line); err != nil || !allowed.Is(runAs) {
			return "", nil
		}
	}
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	path, err := filepath.Abs(f.Path())
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, "check", "--force", "--node", f.Node, "--config", path)
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second
	if err := runAs.Start(cmd, false); err != nil {
		return "", err
	}
	err = cmd.Wait()
	return stderr.String(), err
}
