package clustercmd

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/textfile"
	"quorumta/mail"
)

type accessListCmd struct {
	cli.Target
	CSV bool `help:"Print CSV." name:"csv"`
}

// Validate rejects two output formats.
func (c *accessListCmd) Validate() error {
	if c.CSV && c.JSON {
		return errors.New("--csv cannot be combined with --json")
	}
	return nil
}

// Run lists everything that gives access to the cluster.
func (c *accessListCmd) Run(ctx context.Context, s cli.Streams) error {
	request := cli.Request(api.ProcAccessList, struct{}{})
	return cli.RunQuery(ctx, &c.Target, s, request, func(list *api.AccessList) error {
		if slices.ContainsFunc(list.Access, func(a api.Access) bool { return a.Invalidated }) {
			fmt.Fprintln(s.Err, "certificates signed before the CA was rotated no longer work; replace each with quorumta cluster certificate issue NAME")
		}
		if list.Stale {
			fmt.Fprintln(s.Err, "this node has no contact with a quorum, so later grants and revocations are unknown")
		}
		if list.Accounts == nil {
			list.Missing = append(list.Missing, "this node runs a version that lists only certificates and tokens")
		}
		for _, reason := range list.Missing {
			fmt.Fprintln(s.Err, "warning:", mail.Printable(reason))
		}
		if c.CSV {
			return writeAccessCSV(s.Out, accessRows(list))
		}
		return writeAccessTable(s.Out, accessRows(list))
	})
}

// accessRows returns all parts of a list in one form.
func accessRows(list *api.AccessList) (rows []api.Account) {
	for _, a := range list.Access {
		permissions := api.RoleName(a.Role) + describeApplicationLimit(&a)
		if a.Invalidated {
			permissions += ", invalid (old CA)"
		}
		rows = append(rows, api.Account{
			Kind: a.Kind, Name: a.Name, Permissions: permissions, By: a.By, Issued: new(a.Issued), Expires: new(a.Expires), LastUsed: a.LastUsed,
		})
	}
	initial := "any certificate with this name"
	if list.InitialSince != nil {
		initial = "certificates issued since " + list.InitialSince.Format(time.RFC3339)
	}
	if list.CASince != nil {
		initial += ", signed by the CA created " + list.CASince.Format(time.RFC3339)
	}
	rows = append(rows, api.Account{Kind: "certificate", Name: "admin", Permissions: "admin, for " + initial})
	rows = append(rows, list.Accounts...)
	for _, b := range list.Blocked {
		rows = append(rows, api.Account{Kind: "blocked name", Name: b.Name, Permissions: "none; web UI logins blocked since " + b.Since.Format(time.RFC3339)})
	}
	return rows
}

// formatOptionalTime formats t in UTC, or returns "" if it is nil.
func formatOptionalTime(t *api.Time, layout string) string {
	if t == nil {
		return ""
	}
	return t.UTC().Format(layout)
}

// writeAccessTable writes rows as a table, in which a dash stands for what is unknown or does not apply.
func writeAccessTable(out io.Writer, rows []api.Account) error {
	w := cli.NewTable(out, 0)
	fmt.Fprintln(w, "NAME\tTYPE\tID\tISSUED\tEXPIRES\tISSUED BY\tLAST USE\tPERMISSIONS")
	for _, a := range rows {
		if len(a.Nodes) > 0 {
			a.Permissions += " (only on " + strings.Join(a.Nodes, ", ") + ")"
		}
		cells := []string{
			a.Name, a.Kind, a.ID, formatOptionalTime(a.Issued, time.DateOnly), formatOptionalTime(a.Expires, time.DateOnly),
			a.By, formatOptionalTime(a.LastUsed, time.RFC3339), a.Permissions,
		}
		for i, cell := range cells {
			cells[i] = cmp.Or(mail.Printable(cell), "-")
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}

// writeAccessCSV writes rows as CSV.
func writeAccessCSV(out io.Writer, rows []api.Account) error {
	records := [][]string{{"name", "type", "id", "application", "permissions", "only_on", "issued", "expires", "issued_by", "last_use"}}
	for _, a := range rows {
		cells := []string{
			a.Name, a.Kind, a.ID, a.Application, a.Permissions, strings.Join(a.Nodes, " "), formatOptionalTime(a.Issued, time.RFC3339),
			formatOptionalTime(a.Expires, time.RFC3339), a.By, formatOptionalTime(a.LastUsed, time.RFC3339),
		}
		for i, cell := range cells {
			cells[i] = textfile.EscapeCell(mail.Printable(cell))
		}
		records = append(records, cells)
	}
	return csv.NewWriter(out).WriteAll(records)
}
