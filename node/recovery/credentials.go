package recovery

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"quorumta/admin/audit"
	"quorumta/mail"
	"quorumta/queue/state"
	"quorumta/security/credential"
)

// Credentials lists the applications' credentials in restored or recovered data. They include any that were revoked later.
type Credentials []credential.Credential

// readCredentials returns the credentials in the new shards.
func (db *dataBuilder) readCredentials() (Credentials, error) {
	var views []state.Reader
	for _, id := range db.shards {
		st, err := db.store.State(id, db.owner.Cluster)
		if err != nil {
			return nil, err
		}
		view := st.View()
		defer view.Close()
		views = append(views, view)
	}
	return credential.ReadStates(views), nil
}

// Print lists the credentials, if there are any, with advice.
func (all Credentials) Print(w io.Writer) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w, "these credentials are in the data, and work even if they were revoked later; revoke those again with quorumta app credential revoke ID:")
	for _, c := range all {
		fmt.Fprintf(w, "  %s  application %s, added by %s at %s\n",
			c.ID, c.Application, mail.Printable(cmp.Or(c.Creator, "unknown")), c.Created.UTC().Format(time.RFC3339))
	}
}

// auditRecords returns the record that names the credentials, if there are any.
func (all Credentials) auditRecords(command string) []audit.Record {
	if len(all) == 0 {
		return nil
	}
	record := audit.Record{By: localUser(), Action: command, Arguments: "application credentials", Count: len(all)}
	for _, c := range all {
		record.Affected = append(record.Affected, c.ID)
	}
	return []audit.Record{record}
}
