// Package configcmd implements the commands that change the configuration without an editor: "quorumta user" and
// "quorumta dkim".
//
// A command edits a Draft. In a cluster, the draft becomes an ordinary push of the node's configuration with its
// files, so it is validated on all nodes, reaches nodes that join later, and can be rolled back.
package configcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/store"
	"quorumta/internal/textfile"
)

// SourceFlags holds the flags that select the configuration and the output format.
type SourceFlags struct {
	Config string `help:"Configuration file of a local node. Default: /etc/quorumta/quorumta.yaml." type:"existingfile" xor:"source"`
	Dir    string `help:"Use the quorumta.yaml and the files in this directory, and contact no node. Use this flag if you push or deploy such a directory, which would otherwise undo the change." xor:"source" placeholder:"DIR"`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// whereToRunHelp explains where the commands make their changes.
const whereToRunHelp = "Run the command as root on any node except a witness. It applies its own change, and no other edits, to all nodes. " +
	"On a node that others cannot join, it changes the local files instead."

// draft is a configuration that is being read or changed.
type draft struct {
	file *config.File
	text []byte
	// root holds the files that the configuration names by relative paths. It confines access to them, because the
	// node's user controls the directory and the command usually runs as root.
	root *os.Root
	// secrets holds the new and changed files, and obsolete names those that the new text does not need.
	secrets  map[string][]byte
	obsolete []string
	// client and status are nil unless the draft is applied to a running node.
	client *api.Client
	status *api.Status
	// awaitsApply is set if the draft changes only a file of settings that have not been applied yet.
	awaitsApply bool
}

// read returns the configuration without contacting the node. The caller must close it.
func (c SourceFlags) read() (d *draft, err error) {
	path := cmp.Or(c.Config, cli.DefaultConfig)
	if c.Dir != "" {
		path = filepath.Join(c.Dir, store.MainFile)
	}
	d = &draft{secrets: map[string][]byte{}}
	d.text, err = textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	d.file, err = config.DecodeLeniently(nil, d.text, path, "")
	if err != nil {
		return nil, err
	}
	if d.file.Cluster.Witness {
		return nil, errors.New("a witness has no keys or tables; run the command on a full node")
	}
	dir := filepath.Dir(d.file.Path())
	if c.Dir == "" && d.file.StoredSetID() != "" {
		dir = store.SourceDir(d.file)
	}
	d.root, err = os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration's files; run the command as root: %w", err)
	}
	return d, nil
}

// edit is like read, for a draft that will be committed.
func (c SourceFlags) edit(ctx context.Context) (*draft, error) { return c.editWith(ctx, refuseEdits) }

// editWith is like edit, with a policy for the edited settings of other nodes.
func (c SourceFlags) editWith(ctx context.Context, policy editPolicy) (*draft, error) {
	d, err := c.read()
	if err != nil || c.Dir != "" {
		return d, err
	}
	d.close() // a push may replace the files until the status is known
	if d.file.Admin.Socket == "" {
		return nil, fmt.Errorf("%s does not set admin.socket; to change only the files, use --dir", d.file.Path())
	}
	client := api.DialSocket(d.file.Admin.Socket)
	status, err := awaitSettled(ctx, client, d.file, policy)
	if err == nil {
		d, err = c.read()
	}
	if err != nil {
		client.Close()
		return nil, err
	}
	d.client = client
	d.status = status
	if !isStandalone(d.file, status) {
		nodePart, shared, err := config.ReadParts(nil, d.file.Path())
		if err != nil {
			d.close()
			return nil, err
		}
		d.text, _ = config.MergeParts(nodePart, shared, "the cluster-wide settings") // with the includes, as a push has them
	}
	return d, nil
}

// isStandalone reports whether a node that has never had a push listens only on loopback, where no other machine
// can join it. Such a node keeps plain files.
func isStandalone(f *config.File, status *api.Status) bool {
	if len(status.Nodes) != 1 || len(status.Configurations) > 0 || f.PushedFiles != "" {
		return false
	}
	host, _, _ := net.SplitHostPort(status.Nodes[0].Address)
	address, _ := netip.ParseAddr(host) // a name is no loopback address
	return host == "localhost" || address.IsLoopback()
}

// close releases the draft.
func (d *draft) close() {
	_ = d.root.Close() // a directory has nothing to flush
	if d.client != nil {
		d.client.Close()
	}
}

// fileOf returns the path, as the configuration has it, of the one file that the value at a key path names.
func (d *draft) fileOf(key string) (name string, ok bool) {
	needs := slices.DeleteFunc(d.file.FileRefs(), func(n config.FileRef) bool { return n.Key != key })
	if len(needs) != 1 || needs[0].Kind != schema.File {
		return "", false
	}
	return filepath.Clean(needs[0].ConfiguredPath), true
}

// readFile returns the text of a file with a relative path, or nil if it does not exist.
func (d *draft) readFile(name string) ([]byte, error) {
	raw, err := d.root.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read %s in %s: %w", name, d.root.Name(), err)
	}
	return textfile.Decode(raw), nil
}

// commit makes the draft take effect, and describes where on w.
func (d *draft) commit(ctx context.Context, w io.Writer) error {
	if d.client != nil && !isStandalone(d.file, d.status) {
		return d.push(ctx, w)
	}
	return d.writeInPlace(ctx, w)
}
