package kubecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/fileutil"
	"quorumta/internal/formatversion"
	"quorumta/internal/version"
	"quorumta/node/setup"
)

const (
	// joinTimeout limits one attempt to join.
	joinTimeout = 20 * time.Second
	// tokenRequest is the value under a pod's name in the join Secret until an agent replaces it with a grant.
	tokenRequest = "requested"
	// tokenLifetime is how long the token in a grant is valid. grantLifetime is how long a pod tries it: the member
	// that granted it may have stopped, or the CA may have been rotated.
	tokenLifetime = 10 * time.Minute
	grantLifetime = time.Minute
)

// joinGrant lets one pod join the cluster.
type joinGrant struct {
	Token  string    `json:"token"`
	Issued time.Time `json:"issued"`
	// Address is the cluster address of a member that has the CA key.
	Address string `json:"address"`
	// CAKey lets the new node admit others. Otherwise the key would be lost once all volumes have been replaced.
	CAKey []byte `json:"ca_key"`
}

// enroll gives a node without data its keys and the first-start file, which permits a start. The files appear
// together, by a rename.
func (p *preparation) enroll(ctx context.Context) error {
	staging := filepath.Join(p.Volume, "new")
	dir := filepath.Join(staging, p.Node)
	if err := errors.Join(os.RemoveAll(staging), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	if p.mayBootstrap() {
		if err := p.stageBootstrap(ctx, dir); err != nil {
			return err
		}
		p.withdrawRequest(ctx) // made while the pod waited for the permission
	} else if err := p.join(ctx, dir); err != nil {
		return fmt.Errorf("the volume is empty, and no running node has admitted this one: %w\n%s", err, p.adviceIfAllLost())
	}
	if err := p.setAside(p.configDir()); err != nil {
		return err
	}
	return errors.Join(os.Rename(dir, p.configDir()), fileutil.SyncDir(p.Volume))
}

// adviceIfAllLost says how to permit a new cluster.
func (p *preparation) adviceIfAllLost() string {
	return fmt.Sprintf(`If all volumes are lost and you want a new, empty cluster, set founded=false and run: `+
		`kubectl -n %s patch configmap %s -p '{"data":{%q:%q}}'`, p.Namespace, p.stateName(), keyBootstrap, bootstrapAllowed)
}

// stageBootstrap writes the files of an initial member. The nodes bootstrap only if all of them are empty.
func (p *preparation) stageBootstrap(ctx context.Context, dir string) error {
	first := p.secret.firstStart()
	if first.Cluster == "" {
		return fmt.Errorf("the Secret %s is missing or has no %s; run helm upgrade, whose hook creates missing Secrets", p.Node, setup.FirstStartFile)
	}
	certified := first.Incarnations
	first.Incarnations = map[string]string{} // the release determines the initial members
	for _, name := range p.podNames() {
		first.Incarnations[name] = certified[name]
	}
	if inMaintenance(p.state) {
		if err := p.readIncarnations(ctx, first); err != nil {
			return err
		}
	}
	// The new cluster takes its ID from the Secrets, so it may have the ID of one that a recovery has replaced.
	if p.state[keyRecoveries] != "" {
		if err := p.setState(ctx, map[string]string{keyRecoveries: ""}); err != nil {
			return err
		}
	}
	return errors.Join(p.secret.write(dir, nodeFiles(p.Node)...), first.Write(dir))
}

// join has a running cluster admit the node. The certificate in the Secret works even if no member has the CA key,
// but only until a CA rotation or a rejoin has replaced it.
func (p *preparation) join(ctx context.Context, dir string) error {
	var certErr error
	if p.secret != nil {
		certErr = p.joinWithCertificate(ctx, dir)
		if certErr == nil {
			return nil
		}
		certErr = fmt.Errorf("with the certificate in the Secret: %w", certErr)
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := p.joinWithToken(ctx, dir); err != nil {
		return errors.Join(fmt.Errorf("with a join token: %w", err), certErr)
	}
	return nil
}

// joinWithCertificate rejoins as "quorumta cluster join" does.
func (p *preparation) joinWithCertificate(ctx context.Context, dir string) error {
	if err := p.secret.write(dir, nodeFiles(p.Node)...); err != nil {
		return err
	}
	f, err := p.inspect(dir)
	if err != nil {
		return err
	}
	if f.Cluster.Zone == "" {
		f.Cluster.Zone = p.zone
	}
	attempt, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	if _, err := setup.Rejoin(attempt, f, version.String(), formatversion.Newest); err != nil {
		return err
	}
	p.withdrawRequest(ctx)
	return nil
}

// joinWithToken joins as "quorumta init --join" does, if a token has been granted, and otherwise requests one.
func (p *preparation) joinWithToken(ctx context.Context, dir string) error {
	requests, err := getObject[kubeSecret](ctx, p.api, p.joinName())
	if err != nil {
		return err
	}
	var g joinGrant
	if entry := requests.Data[p.Node]; json.Unmarshal(entry, &g) != nil || time.Since(g.Issued).Abs() > tokenLifetime {
		if string(entry) != tokenRequest {
			err = p.setRequest(ctx, []byte(tokenRequest))
		}
		return errors.Join(errors.New("no node that has the CA key has granted one yet"), err)
	}
	if err := p.joinWithGrant(ctx, g, dir); err != nil {
		if time.Since(g.Issued) > grantLifetime {
			p.withdrawRequest(ctx)
		}
		return err
	}
	p.withdrawRequest(ctx)
	if p.secret != nil && p.secret[caKeyFile] == nil {
		return nil // the administrator withholds the key from this node
	}
	return fileContents{caKeyFile: g.CAKey}.write(dir, caKeyFile)
}

// joinWithGrant joins with a granted token and writes the node's files to dir.
func (p *preparation) joinWithGrant(ctx context.Context, g joinGrant, dir string) error {
	t, tokenErr := api.ParseJoinToken(g.Token)
	host, portText, _ := net.SplitHostPort(p.file.Cluster.Members[p.Node]) // Atoi rejects an empty port
	port, portErr := strconv.Atoi(portText)
	if err := errors.Join(tokenErr, portErr); err != nil {
		return err
	}
	n := setup.JoinOptions{
		Cluster: g.Address, Token: t, Dir: filepath.Dir(dir), Name: p.Node, Host: host, Port: port, Hostname: p.file.Hostname,
		Zone: p.file.Cluster.Zone, Version: version.String(), FormatVersion: formatversion.Newest, Now: time.Now(),
	}
	if n.Zone == "" {
		n.Zone = p.zone
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	_, err := n.Join(ctx)
	return err
}

// setRequest sets the pod's entry in the join Secret. nil deletes it.
func (p *preparation) setRequest(ctx context.Context, value []byte) error {
	return p.api.Patch(ctx, kubeSecret{Name: p.joinName(), Data: fileContents{p.Node: value}})
}

// withdrawRequest deletes the pod's entry in the join Secret. A failure must not undo a join.
func (p *preparation) withdrawRequest(ctx context.Context) {
	if err := p.setRequest(ctx, nil); err != nil {
		p.logf("warning: cannot delete the request for a join token: %v", err)
	}
}
