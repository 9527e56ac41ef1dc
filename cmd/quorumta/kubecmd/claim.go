package kubecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// The annotations that Argo CD reads. Each holds options, separated by commas.
const (
	argoSyncOptions    = "argocd.argoproj.io/sync-options"
	argoCompareOptions = "argocd.argoproj.io/compare-options"
)

// protectClaim keeps Argo CD from deleting the node's volume, whose claim has the release's label but is not in the
// chart. The claim template cannot carry the annotations, because an existing statefulSet rejects changes to it.
func (r *release) protectClaim(ctx context.Context) error {
	claim, err := getObject[volumeClaim](ctx, r.api, "data-"+r.Node)
	if err == nil {
		err = r.api.Patch(ctx, volumeClaim{Name: claim.Name, Annotations: map[string]string{
			argoSyncOptions:    addOptions(claim.Annotations[argoSyncOptions], "Prune=false", "Delete=false"),
			argoCompareOptions: addOptions(claim.Annotations[argoCompareOptions], "IgnoreExtraneous"),
		}})
	}
	if err != nil {
		return fmt.Errorf("cannot protect the volume from pruning: %w", err)
	}
	return nil
}

// addOptions appends the options that a comma-separated list lacks.
func addOptions(list string, options ...string) string {
	all := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, option := range options {
		if !slices.Contains(all, option) {
			all = append(all, option)
		}
	}
	return strings.Join(all, ",")
}
