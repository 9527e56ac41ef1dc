package kubecmd

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/node/pki"
	"quorumta/node/setup"
)

// The files in a node's directory and Secret, besides NODE.pem, NODE.key and the first-start file.
const (
	caFile       = "ca.pem"
	caKeyFile    = "ca.key"
	mailCertFile = "mx.pem"
	mailKeyFile  = "mx.key"
)

// fileContents maps file names to their content.
type fileContents map[string][]byte

// write saves those of the named files that k has in dir.
func (k fileContents) write(dir string, names ...string) error {
	for _, name := range names {
		if text, has := k[name]; has {
			if err := fileutil.ReplaceAtomically(filepath.Join(dir, name), text); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasPair reports whether k has a matching certificate and key under these names.
func (k fileContents) hasPair(cert, key string) bool {
	_, err := tls.X509KeyPair(k[cert], k[key])
	return err == nil
}

// firstStart returns the first-start file in k, or the zero value if there is no valid one.
func (k fileContents) firstStart() (first setup.FirstStart) {
	if json.Unmarshal(k[setup.FirstStartFile], &first) != nil {
		return setup.FirstStart{}
	}
	return first
}

// nodeFiles returns the names of the files that hold a node's certificates and keys.
func nodeFiles(node string) []string {
	return []string{caFile, caKeyFile, node + ".key", node + ".pem", mailCertFile, mailKeyFile}
}

// generateKeys returns the content of the Secret for an initial member of the given cluster.
func generateKeys(ca *pki.Authority, cluster, node string, f *config.File) (fileContents, error) {
	host, _, err := net.SplitHostPort(f.Cluster.Members[node])
	if err != nil {
		return nil, fmt.Errorf("cluster.members has no valid address for %s: %w", node, err)
	}
	hostname := f.Hostname
	if domain, ok := strings.CutPrefix(hostname, f.Node+"."); ok {
		hostname = node + "." + domain
	}
	first := setup.FirstStart{Cluster: cluster, Node: node, Incarnations: map[string]string{node: setup.NewIncarnation()}}
	mailCert, mailKey, err := pki.NewMailCertificate([]string{hostname, host}, time.Now())
	if err != nil {
		return nil, err
	}
	k := fileContents{caFile: ca.PEM(), mailCertFile: mailCert, mailKeyFile: mailKey}
	var keyErr, firstErr error
	k[caKeyFile], keyErr = ca.KeyPEM()
	k[setup.FirstStartFile], firstErr = json.Marshal(first)
	return k, errors.Join(keyErr, firstErr,
		k.issue(ca, control.Certificate{Name: node, Incarnation: first.Incarnations[node]}, node, host, hostname))
}

// issue adds a new key and its certificate to k.
func (k fileContents) issue(ca *pki.Authority, subject control.Certificate, hosts ...string) error {
	key, err := pki.NewKey()
	if err != nil {
		return err
	}
	k[subject.Name+".key"], err = pki.KeyPEM(key)
	if err != nil {
		return err
	}
	k[subject.Name+".pem"], err = ca.Sign(&key.PublicKey, subject, hosts, time.Now())
	return err
}

// createNodeSecrets creates the missing Secrets of a cluster that has not been bootstrapped. It takes the CA from
// the existing ones, so an interrupted run can be repeated.
func (r *release) createNodeSecrets(ctx context.Context, f *config.File) error {
	var missing []string
	var existingKeys fileContents
	for _, name := range r.podNames() {
		s, err := findObject[kubeSecret](ctx, r.api, name)
		switch {
		case err != nil:
			return err
		case s == nil:
			missing = append(missing, name)
		case !fileContents(s.Data).hasPair(name+".pem", name+".key") || fileContents(s.Data).firstStart().Cluster == "":
			return fmt.Errorf("the Secret %s lacks a valid %[1]s.pem, %[1]s.key or %s; correct it, or delete it to have it generated", name, setup.FirstStartFile)
		case existingKeys != nil && fileContents(s.Data).firstStart().Cluster != existingKeys.firstStart().Cluster:
			return fmt.Errorf("the Secret %s belongs to another cluster than the Secret %s; delete one of them", name, existingKeys.firstStart().Node)
		case existingKeys[caKeyFile] == nil:
			existingKeys = s.Data
		}
	}
	if len(missing) == 0 {
		return nil
	}
	ca, err := pki.NewAuthority(time.Now())
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	cluster := fmt.Sprintf("%x", id)
	if existingKeys != nil {
		cluster = existingKeys.firstStart().Cluster
		ca, err = pki.ParseAuthority(existingKeys[caFile], existingKeys[caKeyFile])
	}
	if err != nil {
		return fmt.Errorf("cannot generate the Secret %s, because no other node's Secret has a usable ca.key: %w", missing[0], err)
	}
	for _, name := range missing {
		k, err := generateKeys(ca, cluster, name, f)
		if err == nil {
			err = r.api.Create(ctx, kubeSecret{ObjectMeta: r.newMeta(name), Data: k})
		}
		if err != nil {
			return err
		}
		r.logf("created the Secret %s", name)
	}
	return nil
}

// exists reports whether path exists. An error counts as yes, so that data is never taken to be absent.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
