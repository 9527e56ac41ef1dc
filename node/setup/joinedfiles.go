package setup

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// clusterConfig names the members' configuration in errors.
const clusterConfig = "the cluster's configuration"

// joinedFiles returns the entries that a join and the first start create in the directory of the named node.
func joinedFiles(name string) []string {
	return []string{configFile, FirstStartFile, "data", "ca.pem", "mx.pem", "mx.key", name + ".pem", name + ".key"}
}

// requireNoNode returns ErrExists if a join would overwrite anything in dir. Keys and tables may already be there.
func requireNoNode(dir, name string) error {
	info, err := os.Stat(dir)
	exists := func(file string) bool { return RequireAbsent(filepath.Join(dir, file)) != nil }
	if err == nil && (!info.IsDir() || slices.ContainsFunc(joinedFiles(name), exists)) {
		// dir exists, so this returns ErrExists.
		return RequireAbsent(dir)
	}
	return nil
}

// joinDir returns the directory in parent for the named node. If it holds another node, a number is appended.
func joinDir(parent, name string) string {
	dir := filepath.Join(parent, name)
	for i := 2; requireNoNode(dir, name) != nil; i++ {
		dir = filepath.Join(parent, fmt.Sprintf("%s-%d", name, i))
	}
	return dir
}

// checkFiles implements joinClient.CheckFiles.
func (n JoinOptions) checkFiles(name string, files []string) error {
	files = slices.DeleteFunc(files, func(file string) bool { return slices.Contains(joinedFiles(name), file) })
	if err := MissingFilesError(clusterConfig, missingFiles(cmp.Or(n.FilesDir, joinDir(n.Dir, name)), files)); err != nil {
		return fmt.Errorf("%w; the token is still valid. "+
			"Files with relative paths are sent to a joining node once you have run quorumta apply on a member", err)
	}
	return nil
}
