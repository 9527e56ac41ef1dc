package clustercmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/mail"
)

// prepareConfig sets q.Text to the configuration in a file or directory, as readConfig returns it. For a directory, it
// uploads the files that the node lacks, and completes q so that it refers to them.
func prepareConfig(ctx context.Context, t *cli.Target, s cli.Streams, path string, q *api.PushRequest) (shared config.Part, err error) {
	if info, err := os.Stat(path); err != nil {
		return shared, cli.UsageError{Text: err.Error()}
	} else if !info.IsDir() {
		q.Text, shared, err = readConfig(path)
		return shared, err
	}
	client, err := t.Dial()
	if err != nil {
		return shared, err
	}
	defer client.Close()
	mainPath := filepath.Join(path, store.MainFile)
	if _, err := os.Stat(config.PushedFilesDir(mainPath)); err != nil {
		return uploadCheckout(ctx, client, s, mainPath, q)
	}
	q.Text, shared, err = uploadDirectory(ctx, client, s, mainPath, func(dir *store.Directory) error {
		if config.ReadDirectoryState(mainPath) == nil {
			return nil
		}
		return dir.AddIncludes()
	})
	return shared, err
}

// uploadDirectory uploads the files of a node's directory, which is that of the file mainPath, and returns a text that
// refers to them. adjust can change the selection of files.
func uploadDirectory(
	ctx context.Context, client *api.Client, s cli.Streams, mainPath string, adjust func(*store.Directory) error,
) (text string, shared config.Part, err error) {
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
	printNotes(s, dir.Notes)
	id, err := configcmd.Upload(ctx, client, dir)
	return store.WithFileSetID(text, id), shared, err
}

// uploadCheckout implements prepareConfig for a directory that is no node's. The cluster supplies the secrets that it lacks.
func uploadCheckout(ctx context.Context, client *api.Client, s cli.Streams, mainPath string, q *api.PushRequest) (shared config.Part, err error) {
	dir, err := store.OpenCheckout(mainPath)
	if err != nil {
		return shared, err
	}
	defer func() { _ = dir.Close() }()
	q.Text, shared, err = readConfig(mainPath)
	if err != nil || len(shared.Text) == 0 {
		return shared, err // the node rejects a file without cluster-wide settings
	}
	id, err := configcmd.Upload(ctx, client, dir)
	if err != nil {
		return shared, err
	}
	q.Text = store.WithFileSetID(q.Text, id)
	done, err := client.CompleteCheckout(ctx, api.CheckoutRequest{Text: q.Text, BaseDigests: q.BaseDigests, Force: q.Force})
	if err == nil {
		err = dir.Reconcile(done.Secrets, done.Dirs)
	}
	if err != nil {
		return shared, err
	}
	printNotes(s, dir.Notes)
	q.Text = store.WithFileSetID(q.Text, done.ID)
	if done.BaseDigest != "" {
		q.BaseDigests += "\n" + done.BaseDigest
	}
	if len(done.Secrets) > 0 {
		q.ExpectedNumber = &done.Number // a later version may have replaced one of them
		printNotes(s, []string{"The cluster keeps the secrets that the directory lacks: " + abbreviatePaths(done.Secrets) + "."})
	}
	return shared, nil
}

// abbreviatePaths joins the first paths, and counts the rest.
func abbreviatePaths(paths []string) string {
	const maxPaths = 10
	if len(paths) > maxPaths {
		return fmt.Sprintf("%s and %d more", strings.Join(paths[:maxPaths], ", "), len(paths)-maxPaths)
	}
	return strings.Join(paths, ", ")
}

// printNotes prints each note on a line of its own.
func printNotes(s cli.Streams, notes []string) {
	for _, note := range notes {
		fmt.Fprintln(s.Err, mail.Printable(note))
	}
}
