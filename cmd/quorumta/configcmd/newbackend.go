package configcmd

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"quorumta/admin/api"
	"quorumta/config"
)

// appliedLogins describes the login backends and the tables of the cluster's configuration.
type appliedLogins struct {
	Logins  []appliedLogin `yaml:"logins"`
	Lookups []struct {
		File string `yaml:"file"`
	} `yaml:"lookups"`
	// files lists the paths of the files that the configuration uses.
	files []string
}

// appliedLogin is a login backend. Password is "" unless it has that setting, whose value may be redacted.
type appliedLogin struct {
	Name     string `yaml:"name"`
	Password string `yaml:"password"`
}

// fetchAppliedLogins asks the local node f for the cluster's configuration.
func fetchAppliedLogins(ctx context.Context, f *config.File) (applied appliedLogins, err error) {
	client := api.DialSocket(f.Admin.Socket)
	defer client.Close()
	shown, err := client.Call(ctx, api.ProcConfigurationShow, api.ShowConfigurationRequest{})
	if err != nil {
		return applied, err
	}
	if err := yaml.Unmarshal([]byte(shown.Text), &applied); err != nil {
		return applied, err
	}
	applied.files = shown.Files
	for _, l := range applied.Lookups {
		applied.files = append(applied.files, filepath.Clean(l.File))
	}
	return applied, nil
}

// editNewBackend returns a draft of the node's directory if the selected table belongs only to login backends that
// have not been applied yet, and otherwise nil. The caller must close it.
//
// Such a table cannot be pushed without the administrator's other edits, and those cannot be applied without the
// table. The draft therefore only writes the file.
func (c passwordTableFlags) editNewBackend(ctx context.Context) *draft {
	d, err := c.read()
	if err != nil {
		return nil // an ordinary edit reports the error
	}
	d.close()
	if c.Dir != "" || !c.selectsNewBackend(ctx, d) {
		return nil
	}
	d.root, err = os.OpenRoot(filepath.Dir(d.file.Path()))
	if err != nil { // read may have opened the stored files
		return nil
	}
	d.awaitsApply = true
	return d
}

// selectsNewBackend reports whether the cluster is known to use neither the selected table nor any of its backends.
// If it uses a backend, a missing table has been lost or misnamed, and a new one would lock the other users out.
func (c passwordTableFlags) selectsNewBackend(ctx context.Context, d *draft) bool {
	file, err := c.selectFile(d)
	if err != nil || d.file.Cluster.ManagedBy == "files" || d.file.Admin.Socket == "" {
		return false
	}
	applied, err := fetchAppliedLogins(ctx, d.file)
	if err != nil || slices.Contains(applied.files, file) {
		return false
	}
	if c.Web { // the cluster's configuration may lack the web section, so only a missing file is known to be unused
		_, err := os.Stat(filepath.Join(filepath.Dir(d.file.Path()), file))
		return os.IsNotExist(err)
	}
	return !slices.ContainsFunc(applied.Logins, func(l appliedLogin) bool {
		return l.Password != "" && d.passwordTables(l.Name)[file] != ""
	})
}
