package recovery

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"quorumta/cluster/control"
)

func TestReportNamesTheFormerCluster(t *testing.T) {
	dir := t.TempDir()
	if c, err := ReadFormerCluster(dir); err != nil || c.IDs() != nil {
		t.Errorf("without a recovery, ReadFormerCluster() = %+v, %v; want none", c, err)
	}
	// An older version has saved no members.
	if err := os.WriteFile(filepath.Join(dir, reportFile), []byte(`{"recovered": {"was": "a", "cluster": "b"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	first, err := ReadFormerCluster(dir)
	if err != nil || !slices.Equal(first.IDs(), []string{"a"}) {
		t.Fatalf("ReadFormerCluster() = %+v, %v; want cluster a", first, err)
	}
	now := time.Unix(1_800_000_000, 0)
	r := report{
		Recovered: &Recovered{OldCluster: "b", Cluster: "c"}, EarlierClusters: first.IDs(), OldMembers: []control.Member{{Name: "n2"}}, RecoveredAt: now,
	}
	if err := r.write(dir); err != nil {
		t.Fatal(err)
	}
	c, err := ReadFormerCluster(dir)
	if err != nil || !slices.Equal(c.IDs(), []string{"a", "b"}) || len(c.Members) != 1 || !c.RecoveredAt.Equal(now) {
		t.Errorf("ReadFormerCluster() = %+v, %v; want clusters a and b, one member and the time of the recovery", c, err)
	}
}
