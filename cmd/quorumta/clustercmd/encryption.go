package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"quorumta/admin/api"
)

// printEncryption prints which encryption keys are active, still needed or unneeded. e may be nil.
func printEncryption(w io.Writer, e *api.Encryption) {
	if e == nil {
		return
	}
	if e.Active != "" {
		fmt.Fprintln(w, "\nENCRYPTION KEY\tSTATE\tMESSAGES\tSECRETS\tIN LOGS OF\tMISSING ON")
	}
	for _, k := range e.Keys {
		state := map[string]string{"logged": "needed for logs"}[k.State]
		if k.ID == e.Active && k.State != "abandoned" {
			state = "active"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\n", k.ID, cmp.Or(state, k.State), k.Messages, k.Secrets, joinOrDash(k.Logs), joinOrDash(k.Missing))
	}
	for _, id := range e.Unneeded {
		fmt.Fprintf(w, "%s\tunneeded\t0\t0\t-\t-\n", id)
	}
	if e.UnencryptedMessages+e.UnencryptedSecrets > 0 {
		fmt.Fprintf(w, "none\tunencrypted\t%d\t%d\t-\t-\n", e.UnencryptedMessages, e.UnencryptedSecrets)
	}
	if e.Partial {
		fmt.Fprintln(w, "\nthese counts are incomplete, because not every shard has a leader that has reported them")
	}
	for _, k := range e.Keys {
		if k.Needed() && len(k.MemoryOnly) > 0 {
			fmt.Fprintf(w, "\nencryption key %s is IN MEMORY ONLY on %s; add it to the current keys in the key file or key manager, and reload, before any of them restarts\n", k.ID, strings.Join(k.MemoryOnly, " "))
		}
	}
	for _, id := range e.ReadOnly {
		fmt.Fprintf(w, "\nencryption key %s is retired, so it only decrypts although it is listed last; quorumta encryption reactivate-key would make it active\n", id)
	}
	reason := cmp.Or(e.PendingReason, "it is being activated")
	switch {
	case e.Active == "":
		fmt.Fprintf(w, "\nENCRYPTION IS OFF; key %s is not active yet: %s\n", e.Pending, reason)
	case e.Pending != "":
		fmt.Fprintf(w, "\nencryption key %s is not active: %s\n", e.Pending, reason)
	}
}

// warnOfUnencryptedData prints a warning if encryption is on but a backup would contain readable mail or secrets.
func warnOfUnencryptedData(ctx context.Context, w io.Writer, client *api.Client) {
	status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil || status.Encryption == nil { // the backup reports a node that does not respond
		return
	}
	if e := status.Encryption; e.UnencryptedMessages+e.UnencryptedSecrets > 0 {
		fmt.Fprintf(w, "warning: %d messages and %d secrets from before encryption was turned on are unencrypted, in the cluster and in its backups\n",
			e.UnencryptedMessages, e.UnencryptedSecrets)
	}
}

// joinOrDash separates names with spaces, or returns "-" if there are none.
func joinOrDash(names []string) string { return cmp.Or(strings.Join(names, " "), "-") }
