package setup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/config"
	"quorumta/internal/errutil"
	"quorumta/internal/fileutil"
	"quorumta/internal/timeutil"
	"quorumta/node/pki"
)

// admitRetryDelay separates the attempts to be admitted.
const admitRetryDelay = 200 * time.Millisecond

// errTokenUsed marks a failure after a token has been redeemed.
var errTokenUsed = errors.New("the token has been used")

// Admit has the cluster replace the node with a new incarnation, and installs the certificate for it. The node must have
// stopped. Admit retries for as long as wait, because the members need some seconds to notice that.
func (p *RejoinPlan) Admit(ctx context.Context, wait time.Duration) (*Admission, error) {
	if err := p.saveIssuedCredentials(); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(wait)
	join := joinWithRenewal
	if len(p.client.Secret) > 0 {
		join = joinWithToken
	}
	for {
		resp, err := join(ctx, p.client, p.file, p.members)
		if err == nil {
			return newAdmission(p.file, p.client, resp), nil
		}
		if errors.Is(err, errTokenUsed) || time.Now().After(deadline) || !timeutil.Sleep(ctx, admitRetryDelay) {
			return nil, err
		}
	}
}

// saveIssuedCredentials copies credentials that exist only in the data directory to the configured files.
func (p *RejoinPlan) saveIssuedCredentials() error {
	if p.keyring == nil {
		return nil
	}
	own := p.file.Cluster.TLS
	if _, err := p.keyring.Install(own.Cert, own.Key); err != nil {
		return err
	}
	ca, err := pki.ReadCertificate(own.CA)
	if err != nil {
		return err
	}
	return errors.Join(ReplaceDataCA(p.file.DataDir, sha256.Sum256(ca)), pki.ChownToDataOwner(p.file.DataDir, CAFingerprintFile))
}

// ReplaceData moves the node's data aside, and prepares the first start of the admitted incarnation. It returns the
// directory with the old data, or "" if there was none.
func (p *RejoinPlan) ReplaceData(a *Admission) (moved string, err error) {
	f := p.file
	moved, err = moveDataAside(f.DataDir, time.Now())
	if err != nil {
		return "", fmt.Errorf("cannot move the old data aside: %w", err)
	}
	if err := markImportPending(f, a.Cluster); err != nil {
		return moved, err
	}
	if err := os.Remove(filepath.Join(filepath.Dir(f.Path()), FirstStartFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return moved, err
	}
	return moved, writeFirstStart(f, a)
}

// DialRelay returns a client with which the admitted node imports mail through another member before its first start.
func (p *RejoinPlan) DialRelay(ctx context.Context, a *Admission) (client *api.Client, closeClient func(), err error) {
	o, err := clientOptions(p.file)
	if err != nil {
		return nil, nil, err
	}
	o.Self = a.Node + "/" + a.Incarnation // even if a supervisor has started the node meanwhile
	port, closePort, err := openClientPort(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	return mailimport.NewRelayClient(port.Call, p.Relay), closePort, nil
}

// joinWithToken redeems a token for a node that keeps its key, and installs the new certificate and the cluster's CA. The
// certificate is written last, so that a repeated command can rely on it.
func joinWithToken(ctx context.Context, a joinClient, f *config.File, members map[string]string) (*joinResponse, error) {
	own := f.Cluster.TLS
	staged, err := fileutil.Stage(fileutil.ResolveSymlinks(own.Cert), nil, 0o644, nil)
	staged.Discard()
	if err != nil {
		return nil, fmt.Errorf("cannot replace the node's certificate (the token is still valid): %w", err)
	}
	resp, err := joinThroughAnyMember(ctx, a, members)
	if err != nil {
		return nil, err
	}
	suffix := oldSuffix(time.Now())
	for _, file := range []struct{ path, content string }{{own.CAKey, resp.CAKey}, {own.CA, resp.CA}, {own.Cert, resp.Certificate}} {
		if file.content == "" {
			continue
		}
		if err := replaceKeepingOld(file.path, file.content, suffix); err != nil {
			return nil, errutil.Mark(fmt.Errorf("cannot write the node's new certificate; create a new token and try again: %w", err), errTokenUsed)
		}
	}
	return resp, nil
}

// replaceKeepingOld replaces the content of a file, unless it is unchanged, and keeps the old content under a name with
// the suffix.
func replaceKeepingOld(path, content, suffix string) error {
	path = fileutil.ResolveSymlinks(path)
	old, err := os.ReadFile(path)
	if err != nil || string(old) == content {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	for _, file := range []struct{ path, content string }{{path + suffix, string(old)}, {path, content}} {
		staged, err := fileutil.Stage(file.path, []byte(file.content), info.Mode().Perm(), info)
		if err == nil {
			err = staged.Commit()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
