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

// leaveAuditRecords saves records for the new cluster's audit log, after those that the old node had not replicated.
func (db *dataBuilder) leaveAuditRecords(records ...audit.Record) error {
	return audit.Leave(filepath.Join(db.dir, audit.File), filepath.Join(db.data, audit.File), db.owner.Name, records...)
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
	details := []string{"from cluster " + r.Was}
	if len(r.Lost) > 0 {
		details = append(details, "without "+strings.Join(r.Lost, ", "))
	}
	if o.Deliver {
		details = append(details, "deliver")
	}
	if o.SkipUnreadable {
		details = append(details, "skip unreadable")
	}
	list := []audit.Record{{By: localUser(), Action: "recover", Arguments: strings.Join(details, "; "), Affected: []string{r.Node}, Count: 1}}
	if len(r.Lost) > 0 || len(r.Absent) > 0 || slices.ContainsFunc(r.Shards, func(s Shard) bool { return s.Cut != "" }) {
		list = append(list, audit.LossOf(0, "any records that had not reached "+r.Node, "the cluster was recovered from one node"))
	}
	return list
}

// auditRecords returns the records of a restore on one node, and of the audit records that the backup lacks.
func (r *Restored) auditRecords() []audit.Record {
	made := r.Made.UTC().Format(time.RFC3339)
	return []audit.Record{
		{By: localUser(), Action: "cluster restore", Arguments: "from cluster " + r.From + "; backup of " + made, Affected: []string{r.Node}, Count: 1},
		audit.LossOf(0, "any records after "+made, "the cluster was restored from a backup"),
	}
}
