package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"quorumta/bench/measure"
)

// probeTimeout limits the start and the query of the node that reports the format version.
const probeTimeout = time.Minute

// Provenance describes one run of a benchmark. Reports store it under the key "provenance".
//
// The commit and the format version come from the measured binary, because the benchmark may have been built from
// another checkout.
type Provenance struct {
	// Commit is empty if the binary does not identify one.
	Commit string `json:"commit"`
	// Format is the newest format version that the binary supports.
	Format   int          `json:"format"`
	Started  time.Time    `json:"started"`
	Finished time.Time    `json:"finished"`
	Machine  measure.Host `json:"machine"`
	// Command holds the benchmark's arguments, as returned by CommandLine.
	Command string `json:"command"`
}

// NewProvenance describes the run of this process, which is about to measure binary. It warns on standard error if the
// binary has no commit, so that a long run can be aborted early.
func NewProvenance(ctx context.Context, binary string) (Provenance, error) {
	commit, err := BinaryCommit(ctx, binary)
	if err != nil {
		return Provenance{}, err
	}
	if commit == "" {
		fmt.Fprintf(os.Stderr, "warning: %s reports no commit, so its results cannot be published; build it with deploy/build in a clean checkout\n", binary)
	}
	format, err := queryFormat(ctx, binary)
	if err != nil {
		return Provenance{}, fmt.Errorf("query the format version of %s: %w", binary, err)
	}
	return Provenance{Commit: commit, Format: format, Started: nowUTC(), Machine: measure.ThisHost(), Command: CommandLine(os.Args[1:])}, nil
}

// Finish records the end of the run.
func (r *Provenance) Finish() { r.Finished = nowUTC() }

func nowUTC() time.Time { return time.Now().UTC().Truncate(time.Second) }

// BinaryCommit returns the abbreviated commit from which binary was built. It returns "" if the binary reports none, or
// has uncommitted changes.
func BinaryCommit(ctx context.Context, binary string) (string, error) {
	out, err := exec.CommandContext(ctx, binary, "version").Output()
	if err != nil {
		return "", fmt.Errorf("query the version of %s: %w", binary, err)
	}
	return parseCommit(string(out)), nil
}

// commitPattern matches the end of a version line. The commit is there if Go stamped the binary, or if it was
// passed to deploy/build as the version.
var commitPattern = regexp.MustCompile(` ([0-9a-f]{8})[0-9a-f]*\s*$`)

func parseCommit(version string) string {
	match := commitPattern.FindStringSubmatch(version)
	if match == nil || strings.Contains(version, "dirty") {
		return ""
	}
	return match[1]
}

// queryFormat starts a one-node cluster, since only a running node reports its format version.
func queryFormat(ctx context.Context, binary string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "bench-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	t, err := StartTrial(ctx, TrialOptions{Binary: binary, Dir: dir, Nodes: 1})
	if err != nil {
		return 0, err
	}
	defer t.Close()
	var status struct {
		Newest int `json:"newest"`
	}
	err = t.Cluster.Query(ctx, &status, "cluster", "upgrade", "status")
	return status.Newest, err
}

// CommandLine joins arguments. It removes the directory from paths outside the working directory, which mean
// nothing on another machine.
func CommandLine(args []string) string {
	var words []string
	for _, arg := range args {
		if flag, value, ok := strings.Cut(arg, "="); ok && strings.HasPrefix(flag, "--") {
			words = append(words, flag+"="+stripDirectory(value))
		} else {
			words = append(words, stripDirectory(arg))
		}
	}
	return strings.Join(words, " ")
}

func stripDirectory(arg string) string {
	if filepath.IsAbs(arg) || strings.HasPrefix(arg, "../") {
		return "./" + filepath.Base(arg)
	}
	return arg
}
