package clustercmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/mail"
)

// prepareConfig is like readConfig, but also accepts a directory. It then uploads the files that the node lacks,
// and returns a text that refers to them.
func prepareConfig(ctx context.Context, t *cli.Target, s cli.Streams, path string) (text string, shared config.Part, err error) {
	if info, err := os.Stat(path); err != nil {
		return "", shared, cli.UsageError{Text: err.Error()}
	} else if !info.IsDir() {
		return readConfig(path)
	}
	client, err := t.Dial()
	if err != nil {
		return "", shared, err
	}
	defer client.Close()
	mainPath := filepath.Join(path, store.MainFile)
	return uploadDirectory(ctx, client, s, mainPath, func(dir *store.Directory) error {
		if config.ReadDirectoryState(mainPath) == nil {
			return nil
		}
		return dir.AddIncludes()
	})
}

// uploadDirectory implements prepareConfig for the directory around the file mainPath. adjust can change its selection of files.
func uploadDirectory(ctx context.Context, client *api.Client, s cli.Streams, mainPath string, adjust func(*store.Directory) error) (text string, shared config.Part, err error) {
	dir, err := store.OpenDirectoryOf(mainPath)
	if err != nil {
		return "", shared, err
	}
	defer func() { _ = dir.Close() }()
	text, shared, err = readConfig(mainPath)
	if err != nil || len(shared.Text) == 0 {
		return text, shared, err // the node rejects a file without cluster-wide settings
	}
	if err := adjust(dir); err != nil {
		return "", shared, err
	}
	for _, note := range dir.Notes {
		fmt.Fprintln(s.Err, mail.Printable(note))
	}
	id, err := configcmd.Upload(ctx, client, dir)
	return store.WithFileSetID(text, id), shared, err
}
