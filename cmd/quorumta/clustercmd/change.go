package clustercmd

import (
	"context"
	"errors"
	"fmt"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/formatversion"
	"quorumta/mail"
)

// reasonFlag holds the flag that explains a change of the configuration.
type reasonFlag struct {
	Reason string `help:"Reason for the change, such as a commit. It is recorded with the version and in the audit log." placeholder:"TEXT"`
}

// checkReason returns an error if the cluster cannot record the reason. An older node would not understand the request.
func (f reasonFlag) checkReason(ctx context.Context, client *api.Client) error {
	if f.Reason == "" {
		return nil
	}
	u, err := client.UpgradeStatus(ctx)
	if err == nil && u.FormatVersion < formatversion.ConfigurationReasons {
		return api.ErrReasonUnsupported
	}
	return err
}

// change is a new configuration that "quorumta apply" or a push reviews and reports in the same way.
type change struct {
	target  *cli.Target
	request *api.PushRequest
	// shared is the source of the request's text, and name its label in the diff.
	shared  config.Part
	name    string
	preview *briefPreview
}

// printDiff prints how the configuration differs from the current one, and reports whether they are known to be equal.
// A failure does not stop the change, which may be the repair.
func (c *change) printDiff(ctx context.Context, s cli.Streams) (equal bool) {
	if c.target.JSON {
		return false
	}
	d, err := c.preview.client.DiffConfiguration(ctx, api.DiffRequest{Text: c.request.Text, Name: c.name})
	if errors.Is(err, api.ErrDiffUnavailable) {
		return false // the push is refused too
	}
	if err != nil {
		fmt.Fprintln(s.Err, "cannot show the changes:", mail.Printable(c.shared.MapPositions(err.Error())))
		return false
	}
	fmt.Fprint(s.Out, d.Diff)
	return d.Diff == ""
}

// printOutcome prints the preview. applied means that the whole configuration has been replaced.
func (c *change) printOutcome(ctx context.Context, s cli.Streams, applied bool) {
	if c.target.JSON {
		return
	}
	if applied && hasQueuedMail(ctx, c.preview.client) {
		fmt.Fprintln(s.Out, "deferred mail keeps its retry schedule; if this change repairs its route, see quorumta queue retry")
	}
	c.preview.print(s)
}
