package recovery

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/admin/audit"
)

// saveAuditRecords saves records for the new cluster's audit log, after those that the old node had not replicated.
func (db *dataBuilder) saveAuditRecords(records ...audit.Record) error {
	return audit.WritePending(filepath.Join(db.dir, audit.PendingFileName), filepath.Join(db.dataDir, audit.PendingFileName), db.owner.Name, records...)
}

// localUser returns the name of the user who runs the command, in the form that the admin socket records.
func localUser() string {
	name := fmt.Sprint("uid ", os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if claimed := cmp.Or(os.Getenv("SUDO_USER"), name); claimed != name {
		return claimed + " (" + name + ")"
	}
	return name
}

// auditRecords returns the records of a recovery, and of the audit records that it may have lost.
func (r *Recovered) auditRecords(o Options) []audit.Record {
	details := []string{"from cluster " + r.OldCluster}
	if len(r.LostMembers) > 0 {
		details = append(details, "without "+strings.Join(r.LostMembers, ", "))
	}
	if o.Deliver {
		details = append(details, "deliver")
	}
	if o.SkipUnreadable {
		details = append(details, "skip unreadable")
	}
	list := []audit.Record{{By: localUser(), Action: "recover", Arguments: strings.Join(details, "; "), Affected: []string{r.Node}, Count: 1}}
	if len(r.LostMembers) > 0 || len(r.AbsentShards) > 0 || slices.ContainsFunc(r.Shards, func(s Shard) bool { return s.Truncation != "" }) {
		list = append(list, audit.NewLossRecord(0, "any records that had not reached "+r.Node, "the cluster was recovered from one node"))
	}
	return append(list, r.Credentials.auditRecords("recover")...)
}

// auditRecords returns the records of a restore on one node, and of the audit records that the backup lacks.
func (r *Restored) auditRecords() []audit.Record {
	backupTime := r.BackupTime.UTC().Format(time.RFC3339)
	list := []audit.Record{
		{
			By: localUser(), Action: "cluster restore",
			Arguments: "from cluster " + r.SourceCluster + "; backup of " + backupTime, Affected: []string{r.Node}, Count: 1,
		},
		audit.NewLossRecord(0, "any records after "+backupTime, "the cluster was restored from a backup"),
	}
	return append(list, r.Credentials.auditRecords("cluster restore")...)
}
