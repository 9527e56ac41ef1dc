package setup

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/node/pki"
)

// Rejoin readmits a node that has its certificate but lost its data, as a new incarnation that starts empty
// and catches up. It tries each configured member. If the node has been readmitted but not started, it returns
// the same result, so an interrupted command can be repeated.
func Rejoin(ctx context.Context, f *config.File, version string, formatVersion int) (*Admission, error) {
	return rejoin(ctx, f, version, formatVersion, false, nil)
}

// RejoinIfComplete is like Rejoin, but changes nothing if this machine lacks files: those at the paths in absent,
// which its own configuration needs, or any that the admitting member uses.
func RejoinIfComplete(ctx context.Context, f *config.File, version string, formatVersion int, absent []string) (*Admission, error) {
	return rejoin(ctx, f, version, formatVersion, true, absent)
}

// rejoin asks the cluster to readmit a node that has lost its data, with its existing certificate, and writes its
// first-start file. If an earlier call has done so, it returns that admission. With requireFiles, it fails if the node
// lacks files; absent lists those already known to be missing.
func rejoin(ctx context.Context, f *config.File, version string, formatVersion int, requireFiles bool, absent []string) (*Admission, error) {
	dir := filepath.Dir(f.Path())
	if before, err := ReadFirstStart(dir, f.Node); err == nil && before.Joining && existingData(f) == "" {
		return &Admission{
			Node: f.Node, Incarnation: before.Incarnations[f.Node], Cluster: before.Cluster, Config: f.Path(), Members: before.Members,
		}, nil
	}
	if err := requireEmptyNode(f, dir); err != nil {
		return nil, err
	}
	pair, err := textfile.LoadKeyPair(f.Cluster.TLS.Cert, f.Cluster.TLS.Key)
	if err != nil {
		return nil, fmt.Errorf("cannot read the node's certificate: %w", err)
	}
	client, err := newRejoinClient(f, &pair, version, formatVersion)
	if err != nil {
		return nil, err
	}
	if requireFiles {
		if err := MissingFilesError(f.Path(), absent); err != nil {
			return nil, err
		}
		client.CheckFiles = func(_ string, files []string) error { return checkClusterFiles(f, files) }
	}
	resp, err := joinWithRenewal(ctx, client, f, f.Cluster.Members)
	if err != nil {
		return nil, err
	}
	a := newAdmission(f, client, resp)
	if err := writeFirstStart(f, a); err != nil {
		return nil, err
	}
	return a, nil
}

// newRejoinClient returns the client with which a configured node applies as a new incarnation.
func newRejoinClient(f *config.File, pair *tls.Certificate, version string, formatVersion int) (joinClient, error) {
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok {
		return joinClient{}, fmt.Errorf("%s does not contain a private key that can be used for signing", f.Cluster.TLS.Key)
	}
	ca, err := pki.ReadCertificate(f.Cluster.TLS.CA)
	if err != nil {
		return joinClient{}, err
	}
	return joinClient{
		Member: JoiningMember{
			Name: f.Node, Incarnation: NewIncarnation(), Address: f.Cluster.Members[f.Node], Version: version,
			FormatVersion: formatVersion, Zone: f.Cluster.Zone, Witness: f.Cluster.Witness,
		},
		Key: key, CA: sha256.Sum256(ca), Certificate: pair.Certificate[0],
	}, nil
}

// checkClusterFiles returns an error if this machine lacks any of the files that a member's configuration uses.
func checkClusterFiles(f *config.File, files []string) error {
	return MissingFilesError(clusterConfig, missingFiles(filepath.Dir(f.Path()), slices.DeleteFunc(files, f.Cluster.IsDistinct)))
}

// newAdmission returns the admission of a configured node.
func newAdmission(f *config.File, client joinClient, resp *joinResponse) *Admission {
	return &Admission{
		Node: f.Node, Incarnation: client.Member.Incarnation, Cluster: resp.Cluster, Config: f.Path(), Members: resp.Members, SingleCopy: resp.SingleCopy,
		NeedsMemberList: f.Cluster.ManagedBy == managedByFiles && !maps.Equal(f.Cluster.Members, resp.Members),
	}
}

// writeFirstStart permits a readmitted node to start without data.
func writeFirstStart(f *config.File, a *Admission) error {
	dir := filepath.Dir(f.Path())
	first := FirstStart{Cluster: a.Cluster, Node: f.Node, Joining: true, Members: a.Members, Incarnations: map[string]string{f.Node: a.Incarnation}}
	if err := errors.Join(first.Write(dir), chownToNode(f, filepath.Join(dir, FirstStartFile))); err != nil {
		return fmt.Errorf("the cluster has readmitted %s, but first-start.json could not be set up; try again: %w", f.Node, err)
	}
	return nil
}

// joinWithRenewal applies to rejoin and requests a certificate for the new incarnation, which invalidates the
// old one. The node keeps the old certificate if the file cannot be replaced or no member can sign.
func joinWithRenewal(ctx context.Context, a joinClient, f *config.File, members map[string]string) (*joinResponse, error) {
	path, err := filepath.EvalSymlinks(f.Cluster.TLS.Cert)
	if err != nil {
		return nil, fmt.Errorf("cannot read the node's certificate: %w", err)
	}
	staged, err := fileutil.Stage(path, nil, 0o644, nil) // tests whether the file can be replaced
	defer staged.Discard()
	a.Renew = err == nil
	resp, err := joinThroughAnyMember(ctx, a, members)
	if err != nil && a.Renew && strings.Contains(err.Error(), noCAKeyMessage) {
		a.Renew = false
		resp, err = joinThroughAnyMember(ctx, a, members)
	}
	if err != nil || resp.Certificate == "" {
		return resp, err
	}
	staged, err = fileutil.Stage(path, []byte(resp.Certificate), 0o644, nil)
	if err == nil {
		err = chownToNode(f, staged.Name())
	}
	if err == nil {
		err = staged.Commit()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot write the node's new certificate; try again: %w", err)
	}
	return resp, nil
}

// requireEmptyNode fails if the node has data or a pending first-start file.
func requireEmptyNode(f *config.File, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, FirstStartFile)); err == nil {
		return fmt.Errorf("%s exists, so the node will join its cluster automatically when you run quorumta serve. If the cluster was restored or recovered after quorumta init wrote this file, run quorumta cluster rejoin", filepath.Join(dir, FirstStartFile))
	}
	if existingData(f) != "" {
		return fmt.Errorf("%s contains a node's data, so the node does not need to rejoin: run quorumta serve. "+
			"If the data is damaged or obsolete, run quorumta cluster rejoin", f.DataDir)
	}
	return nil
}

// existingData returns the name of one store entry in the data directory, or "" if there is no data.
func existingData(f *config.File) string {
	for _, name := range []string{"id", "log", "state"} {
		if _, err := os.Stat(filepath.Join(f.DataDir, name)); err == nil {
			return name
		}
	}
	return ""
}

// joinThroughAnyMember tries the other members in name order until one admits the applicant.
func joinThroughAnyMember(ctx context.Context, a joinClient, members map[string]string) (*joinResponse, error) {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if name == a.Member.Name {
			continue
		}
		resp, err := a.Join(ctx, members[name])
		if err == nil || errors.Is(err, errMissingFiles) {
			return resp, err
		}
		errs = append(errs, fmt.Errorf("%s: %w", name, err))
	}
	if len(errs) == 0 {
		return nil, errors.New("cluster.members lists only this node: add the name and address of another member, and run this command again")
	}
	return nil, errors.Join(errs...)
}
