package clustercmd

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

type rotateCmd struct {
	cli.Target
	Dir    string        `help:"Directory to create for your new administrator certificate. Certificates issued by the old CA stop working after the rotation. Required with --admin."`
	Name   string        `help:"Name to put in your new administrator certificate. Default: your user name."`
	Wait   time.Duration `help:"Maximum time to wait for the CA rotation to finish." default:"2m"`
	Ensure bool          `help:"Succeed without a change if the rotation to the current CA created --dir, and its certificate is valid. Any other content is an error."`
}

// rotationFile is the file in --dir that describes the rotation. It distinguishes the directory from one that
// "certificate issue" has created, which would not prove that the CA was rotated.
const rotationFile = "rotation.json"

// rotationResult is the output of "cluster certificate rotate --json".
type rotationResult struct {
	*api.RotateResponse
	cli.ChangeResult
}

// Run rotates the cluster CA. With --dir, it also writes a new administrator certificate.
func (c *rotateCmd) Run(ctx context.Context, s cli.Streams) error {
	if c.Admin != "" && c.Dir == "" {
		return cli.UsageError{
			Text: "--dir is required with --admin: the certificate in " + c.Credentials +
				" will stop working after the rotation, and the new one is written to --dir",
		}
	}
	if c.Ensure && c.Dir == "" {
		return cli.UsageError{Text: "--ensure requires --dir, which identifies the rotation"}
	}
	request := api.RotateRequest{By: cli.CurrentUser()}
	var key *ecdsa.PrivateKey
	if c.Dir != "" {
		request.Name = cmp.Or(c.Name, request.By)
		if c.Ensure && exists(c.Dir) {
			return c.verify(ctx, s, request.Name)
		}
		var err error
		key, request.Key, err = newKey(c.Dir)
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	send := func(client *api.Client, ctx context.Context) (rotationResult, error) {
		e, err := client.Call(ctx, api.ProcCARotate, request)
		if err == nil && e.Access != nil {
			err = c.writeDir(*e, key)
		}
		return rotationResult{e, cli.ResultIfChanged(true)}, err
	}
	return cli.RunChangeQuery(ctx, &c.Target, s, send, func(e rotationResult) error {
		fmt.Fprintf(s.Out, "%v now have certificates from the new CA (SHA-256 %s); the old CA is no longer trusted\n", e.Members, e.SHA256)
		fmt.Fprintf(s.Out, "the new CA's private key is stored on %v, in credentials.json in the data directory\n", e.Signers)
		fmt.Fprintln(s.Err, "next, give each administrator a new certificate: quorumta cluster certificate issue")
		_, err := fmt.Fprintln(s.Err, "then run this on each node, so that it can rejoin if it loses its data: quorumta cluster certificate install --config FILE")
		return err
	})
}

// writeDir writes the new credentials and the description of the rotation to --dir.
func (c *rotateCmd) writeDir(e api.RotateResponse, key *ecdsa.PrivateKey) error {
	if err := writeCredentials(c.Dir, e.Access, key); err != nil {
		return err
	}
	e.Access = nil
	text, _ := json.Marshal(e) // strings always encode
	return os.WriteFile(filepath.Join(c.Dir, rotationFile), append(text, '\n'), 0o644)
}

// verify implements --ensure for a directory that exists. name is the name that its certificate must have.
func (c *rotateCmd) verify(ctx context.Context, s cli.Streams, name string) error {
	var e api.RotateResponse
	text, err := os.ReadFile(filepath.Join(c.Dir, rotationFile))
	if err == nil {
		err = json.Unmarshal(text, &e)
	}
	if err != nil {
		return differentCredentialsError(c.Dir, fmt.Errorf("it has no record of a rotation: %w", err))
	}
	target := c.Target
	target.Credentials = c.Dir // the rotation has invalidated the earlier ones
	find := func(client *api.Client, ctx context.Context) (r rotationResult, err error) {
		e.Access, err = findGrant(ctx, client, c.Dir, kindCertificate, api.AccessRequest{Name: name, Role: api.StoredRole("admin")})
		if err == nil && e.Access.CA != e.CA {
			err = differentCredentialsError(c.Dir, errors.New("it records the rotation to another CA"))
		}
		return rotationResult{&e, cli.ResultIfChanged(false)}, err
	}
	return cli.RunChangeQuery(ctx, &target, s, find, func(rotationResult) error {
		_, err := fmt.Fprintf(s.Out, "%s the CA has already been rotated (SHA-256 %s)\n", cli.UnchangedPrefix, e.SHA256)
		return err
	})
}
