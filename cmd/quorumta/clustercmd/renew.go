package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

type renewCmd struct {
	cli.Target
	Node string `arg:"" optional:"" help:"Name of the node. Default: all nodes."`
}

// Run renews node certificates. It returns an error if any renewal fails.
func (c *renewCmd) Run(ctx context.Context, s cli.Streams) error {
	var renewErr error
	type result struct {
		*api.RenewResponse
		cli.ChangeResult
	}
	renew := func(client *api.Client, ctx context.Context) (r result, err error) {
		r.RenewResponse, err = client.Call(ctx, api.ProcCertificateRenew, api.RenewRequest{Node: c.Node, By: cli.CurrentUser()})
		if err != nil {
			return r, err
		}
		for _, m := range r.Members {
			if m.Error == "" {
				r.Add(cli.ResultForCount(1).Result)
				continue
			}
			r.Add(*api.UnchangedResult(m.Name + ": " + m.Error))
			renewErr = errors.Join(renewErr, fmt.Errorf("cannot renew the certificate of %s: %s", m.Name, m.Error))
		}
		return r, nil
	}
	err := cli.RunChangeQuery(ctx, &c.Target, s, renew, func(done result) error {
		for _, m := range done.Members {
			if m.Error == "" {
				fmt.Fprintf(s.Out, "%s has a new certificate, valid until %s\n", m.Name, m.Expires.Format(time.DateOnly))
			}
		}
		return nil
	})
	return errors.Join(err, renewErr)
}

// certificateExpiry returns the date on which the first of a node's certificates expires, or "-" if it reported none.
func certificateExpiry(local api.LocalStatus) string {
	if len(local.Certificates) == 0 {
		return "-"
	}
	first := slices.MinFunc(local.Certificates, func(a, b api.Certificate) int { return a.Expires.Compare(b.Expires.Time) })
	return first.Expires.Format(time.DateOnly)
}

// expiryWarningPeriod is how long before its expiry a certificate causes a warning. It should have been
// renewed by then.
const expiryWarningPeriod = 14 * 24 * time.Hour

// certificateWarnings returns a warning for each certificate that has expired, expires soon or is failing to
// renew.
func certificateWarnings(local api.LocalStatus, now time.Time) (all []string) {
	for _, c := range local.Certificates {
		timeLeft := c.Expires.Sub(now)
		warning := fmt.Sprintf("the certificate %s expires on %s", c.Name, c.Expires.Local().Format(time.DateTime))
		switch {
		case timeLeft < 0:
			warning = fmt.Sprintf("the certificate %s EXPIRED on %s", c.Name, c.Expires.Format(time.DateOnly))
		case timeLeft > expiryWarningPeriod && c.Error == "":
			continue
		}
		if c.Error != "" {
			warning += ", and renewal is failing: " + c.Error
		}
		all = append(all, warning)
	}
	return all
}
