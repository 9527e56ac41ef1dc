package throughput

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"quorumta/bench/harness"
)

// FeatureOptions configures MeasureFeatures.
type FeatureOptions struct {
	// Cluster is the cluster to measure. quorumta-client is taken from the directory of its binary.
	Cluster harness.QuorumtaOptions
	// Postfix, if not nil, is measured with the features that it has too.
	Postfix *harness.SubjectKind
	Dir     string
	// Rows, if not nil, selects features by "INTERFACE: FEATURE".
	Rows *regexp.Regexp
	// Scale multiplies all sizes, and Seed determines the inputs.
	Scale float64
	Seed  uint64
	// Idle is how long an idle relay is measured. Its rate is subtracted from other work. 0 skips both.
	Idle time.Duration
	// Logf reports progress.
	Logf func(string)
}

// growthFactors are the multiples of its usual size at which a feature is measured.
var growthFactors = [2]int{1, 10}

// featureTimeout limits one measurement, and the preparation of a relay.
const featureTimeout = 10 * time.Minute

// featureStep is work of the given size. It fails if the relay's result is wrong.
type featureStep func(ctx context.Context, r *featureRelay, size int) error

// feature is one row of the table.
type feature struct {
	via, name string
	// size is the usual number of units. If it is 0, those of the scenario apply.
	size int
	unit string
	// prepare, if not nil, runs before work or postfix, and is not measured.
	prepare, work featureStep
	// postfix, if not nil, is the same work for Postfix.
	postfix featureStep
	// idle marks work that consists of the relay's idle use, which is therefore not subtracted.
	idle bool
}

// featureScenario is a list of features that are measured in order on one relay. Each feature also works alone.
type featureScenario struct {
	// fill, if not nil, gives a new relay size units to work on.
	fill     featureStep
	size     int
	unit     string
	features []feature
}

// featureScenarios returns all scenarios, in the order of the table.
func featureScenarios() []featureScenario {
	all := []featureScenario{mailScenario(), historyScenario(), queueScenario(), configScenario()}
	for _, s := range all {
		for i := range s.features {
			if f := &s.features[i]; f.size == 0 {
				f.size = s.size
				f.unit = s.unit
			}
		}
	}
	return all
}

// MeasureFeatures measures the selected features at both sizes. If some fail, it returns the others too.
func MeasureFeatures(ctx context.Context, o FeatureOptions) (FeatureTable, error) {
	table := FeatureTable{Nodes: o.Cluster.Nodes, Seed: o.Seed}
	var failures []error
	for _, s := range featureScenarios() {
		s.features = slices.DeleteFunc(s.features, func(f feature) bool {
			return (f.idle && o.Idle == 0) || (o.Rows != nil && !o.Rows.MatchString(f.via+": "+f.name))
		})
		rows := o.newRows(s)
		for level := range growthFactors {
			failures = append(failures, o.measureScenario(ctx, s, level, false, rows))
			if o.Postfix != nil {
				failures = append(failures, o.measureScenario(ctx, s, level, true, rows))
			}
			if ctx.Err() != nil {
				return table, ctx.Err()
			}
		}
		table.Rows = append(table.Rows, rows...)
	}
	if len(table.Rows) == 0 {
		return table, fmt.Errorf("no row matches %q", o.Rows)
	}
	return table, errors.Join(failures...)
}

// newRows returns a row without results for each feature of s.
func (o FeatureOptions) newRows(s featureScenario) (rows []FeatureRow) {
	for _, f := range s.features {
		rows = append(rows, FeatureRow{Interface: f.via, Feature: f.name, Unit: f.unit, Size: o.scaled(f.size, 0)})
	}
	return rows
}

// scaled returns the size that is measured at an index of growthFactors.
func (o FeatureOptions) scaled(usual, level int) int {
	return max(1, int(float64(usual)*o.Scale)) * growthFactors[level]
}

// measureScenario measures the features of s on a new cluster or Postfix, and stores the results in rows.
func (o FeatureOptions) measureScenario(ctx context.Context, s featureScenario, level int, postfix bool, rows []FeatureRow) error {
	if !slices.ContainsFunc(s.features, func(f feature) bool { return !postfix || f.postfix != nil }) {
		return nil
	}
	r := &featureRelay{o: o}
	defer r.close()
	if err := r.start(ctx, postfix, s.fill, o.scaled(s.size, level)); err != nil {
		return fmt.Errorf("prepare %s: %w", r.name(), err)
	}
	var failures []error
	for i, f := range s.features {
		result := &rows[i].Quorumta[level]
		if postfix {
			f.work = f.postfix
			result = &rows[i].Postfix[level]
		}
		if f.work == nil {
			continue
		}
		size := o.scaled(f.size, level)
		label := fmt.Sprintf("%s, %s: %s, %d %s", r.name(), f.via, f.name, size, f.unit)
		used, err := r.measure(ctx, f, size)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", label, err))
			continue
		}
		*result = used
		o.Logf(fmt.Sprintf("%s: %s", label, used))
	}
	return errors.Join(failures...)
}
