package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"quorumta/bench/faults"
	"quorumta/bench/harness"
	"quorumta/bench/throughput"
)

// FaultRun is the report of "bench faults".
type FaultRun struct {
	Provenance harness.Provenance `json:"provenance"`
	// OldCommit identifies the binary from which nodes were upgraded.
	OldCommit string `json:"old_commit,omitempty"`
	// LedShards and Login are the options of the same names.
	LedShards int  `json:"leads,omitempty"`
	Login     bool `json:"login,omitempty"`
	faults.Report
}

// Comparison is the report of "bench peers". Other comparisons have no provenance.
type Comparison struct {
	Provenance *harness.Provenance `json:"provenance,omitempty"`
	throughput.Report
}

// HistorySize is the report of "bench history-size".
type HistorySize struct {
	Provenance harness.Provenance `json:"provenance"`
	Messages   int                `json:"messages"`
	// HistoryBytes and IndexBytes are the disk space for all messages on one node.
	HistoryBytes int64 `json:"history_bytes"`
	IndexBytes   int64 `json:"index_bytes"`
}

// Reports holds all stored reports.
type Reports struct {
	throughput, disks Comparison
	habits            Habits
	history           HistorySize
	availability      availabilityRuns
	faults, failover  []FaultRun
}

// Load reads the reports in dir. It fails if one is missing or does not identify its binary.
func Load(dir fs.FS) (*Reports, error) {
	r := &Reports{}
	err := errors.Join(
		readReport(dir, "all.json", &r.throughput),
		readReport(dir, "disks.json", &r.disks),
		readReport(dir, "habits.json", &r.habits),
		readReport(dir, "history.json", &r.history),
		readRuns(dir, "availability-*.json", &r.availability),
		readRuns(dir, "faults-*.json", &r.faults),
		readRuns(dir, "failover-*.json", &r.failover),
	)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// readRuns appends the reports that match pattern to runs.
func readRuns[Runs ~[]Run, Run FaultRun | Availability](dir fs.FS, pattern string, runs *Runs) error {
	names, err := fs.Glob(dir, pattern)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return fmt.Errorf("no report matches %s", pattern)
	}
	for _, name := range names {
		var run Run
		if err := readReport(dir, name, &run); err != nil {
			return err
		}
		*runs = append(*runs, run)
	}
	return nil
}

// readReport decodes a file into report, and checks its provenance.
func readReport(dir fs.FS, name string, report any) error {
	text, err := fs.ReadFile(dir, name)
	if err != nil {
		return err
	}
	var header struct {
		Provenance harness.Provenance `json:"Provenance"`
	}
	for _, into := range []any{&header, report} {
		if err := json.Unmarshal(text, into); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if header.Provenance.Commit == "" || header.Provenance.Format == 0 {
		return fmt.Errorf("%s names no commit or no format version; measure a binary that deploy/build made from a clean checkout", name)
	}
	return nil
}
