package setup

import (
	"context"
	"crypto"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/system/textfile"
	"quorumta/node/keys/authority"
	"quorumta/node/keys/enroll"
)

// Rejoin has the cluster take a node back that has its certificate and lost its
// data: as a new incarnation, which begins empty and catches up. The members of
// the configuration are asked in turn. One that was taken back and has not started since is
// told the same again: the command before may have been cut off at its end.
func Rejoin(ctx context.Context, f *config.File, version string, level int) (*Admission, error) {
	dir := filepath.Dir(f.Path())
	if before, err := ReadFirstStart(dir, f.Node); err == nil && before.Joining && dataOf(f) == "" {
		return &Admission{
			Node: f.Node, Incarnation: before.Incarnations[f.Node], Cluster: before.Cluster, Config: f.Path(), Members: before.Members,
		}, nil
	}
	if err := empty(f, dir); err != nil {
		return nil, err
	}
	pair, err := textfile.KeyPair(f.Cluster.TLS.Cert, f.Cluster.TLS.Key)
	if err != nil {
		return nil, fmt.Errorf("read the node's certificate: %w", err)
	}
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("%s is not a signing key", f.Cluster.TLS.Key)
	}
	ca, err := authority.ReadCertificate(f.Cluster.TLS.CA)
	if err != nil {
		return nil, err
	}
	a := enroll.Applicant{
		Member: enroll.Member{
			Name: f.Node, Incarnation: NewIncarnation(), Address: f.Cluster.Members[f.Node], Version: version, Level: level, Zone: f.Cluster.Zone, Witness: f.Cluster.Witness,
		},
		Key: key, CA: sha256.Sum256(ca), Certificate: pair.Certificate[0],
	}
	answer, err := renewing(ctx, a, f)
	if err != nil {
		return nil, err
	}
	first := FirstStart{
		Cluster: answer.Cluster, Node: f.Node, Joining: true, Members: answer.Members,
		Incarnations: map[string]string{f.Node: a.Member.Incarnation},
	}
	if err := errors.Join(first.Write(dir), giveToNode(f, filepath.Join(dir, FirstStartFile))); err != nil {
		return nil, fmt.Errorf("the cluster has readmitted %s, but preparing its first start failed; try again: %w", f.Node, err)
	}
	return &Admission{
		Node: f.Node, Incarnation: a.Member.Incarnation, Cluster: answer.Cluster, Config: f.Path(), Members: answer.Members,
	}, nil
}

// renewing asks for a certificate of the new incarnation, so that the one of the lost life
// opens nothing any more. Where this machine cannot replace the file, or no member signs, the
// node goes on with the one that it has.
func renewing(ctx context.Context, a enroll.Applicant, f *config.File) (*enroll.Answer, error) {
	path, err := filepath.EvalSymlinks(f.Cluster.TLS.Cert)
	if err != nil {
		return nil, fmt.Errorf("read the node's certificate: %w", err)
	}
	fresh := path + ".new"
	if file, err := os.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644); err == nil {
		a.Renew = file.Close() == nil
	}
	defer func() { _ = os.Remove(fresh) }()
	answer, err := applyToAny(ctx, a, f.Cluster.Members)
	if err != nil && a.Renew && strings.Contains(err.Error(), enroll.NoKey) {
		a.Renew = false
		answer, err = applyToAny(ctx, a, f.Cluster.Members)
	}
	if err != nil || answer.Certificate == "" {
		return answer, err
	}
	if err := errors.Join(os.WriteFile(fresh, []byte(answer.Certificate), 0o644), giveToNode(f, fresh)); err != nil {
		return nil, fmt.Errorf("write the node's new certificate; try again: %w", err)
	}
	if err := os.Rename(fresh, path); err != nil {
		return nil, fmt.Errorf("write the node's new certificate; try again: %w", err)
	}
	return answer, nil
}

// empty checks that the node has no data, and no other first start before it.
func empty(f *config.File, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, FirstStartFile)); err == nil {
		return fmt.Errorf("%s exists: run quorumta serve, and the node joins its cluster by itself. "+
			"If the cluster was restored or recovered since init wrote the file, remove it and run this command again", filepath.Join(dir, FirstStartFile))
	}
	if dataOf(f) != "" {
		return fmt.Errorf("%s contains a node's data, so the node does not need to rejoin: run quorumta serve. "+
			"If the data is damaged or belongs to another node, move it aside and run this command again", f.Data)
	}
	return nil
}

// dataOf names something of the data that the node has, "" if it has none.
func dataOf(f *config.File) string {
	for _, name := range []string{"id", "log", "state"} {
		if _, err := os.Stat(filepath.Join(f.Data, name)); err == nil {
			return name
		}
	}
	return ""
}

// applyToAny asks the members by name until one lets the applicant in.
func applyToAny(ctx context.Context, a enroll.Applicant, members map[string]string) (*enroll.Answer, error) {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if name == a.Member.Name {
			continue
		}
		answer, err := a.Apply(ctx, members[name])
		if err == nil {
			return answer, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", name, err))
	}
	if len(errs) == 0 {
		return nil, errors.New("cluster.members lists only this node: add the name and address of another member, and run this command again")
	}
	return nil, errors.Join(errs...)
}
