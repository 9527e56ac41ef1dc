package sandbox

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/config"
	"quorumta/internal/encryption"
	"quorumta/internal/runas"
)

// CommandAccount returns the account that runs a command of f. That is the node's user, unless this process is root and
// another account can modify f, or a file on the command line that root would run. Then the command gets only the rights
// of that account, or is refused if there may be several.
func CommandAccount(f *config.File, argv []string) (runas.User, error) {
	if os.Geteuid() != 0 {
		return runas.CurrentUser(), nil
	}
	configured, err := runas.LookupUser(f.User)
	if err != nil {
		return runas.User{}, err
	}
	paths := append(f.Files(), f.Path())
	if configured.UID() == 0 {
		paths = append(paths, commandFiles(argv)...)
	}
	writers, err := findWriters(paths)
	if err != nil {
		return runas.User{}, fmt.Errorf("cannot find out who can modify the command: %w", err)
	}
	if len(writers) == 0 {
		return configured, nil
	}
	// The file could name any account and any group, so the owners of the files come first.
	name, _, _ := strings.Cut(f.User, ":")
	if i := slices.IndexFunc(writers, func(w pathWriter) bool { return w.kind == oneUser }); i >= 0 {
		name = strconv.Itoa(writers[i].id)
	}
	account, err := runas.LookupUser(name)
	for _, w := range writers {
		if err != nil || account.UID() == 0 || !w.includes(account) {
			return runas.User{}, fmt.Errorf("root does not run this command, because %s; make that path writable only by root or by the node's user", w)
		}
	}
	return account, nil
}

// commandFiles returns the program of a command line, and the arguments that name regular files, which may be scripts.
func commandFiles(argv []string) (paths []string) {
	program, err := exec.LookPath(argv[0])
	if err != nil {
		program = argv[0] // it could be created before it is run
	}
	for _, arg := range argv[1:] {
		path := filepath.Join("/", arg) // commands run in the root directory
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			paths = append(paths, path)
		}
	}
	return append(paths, program)
}

// KeySource returns the source of the encryption keys of f. Its command runs as CommandAccount says.
func KeySource(f *config.File) encryption.KeySource {
	s := f.Encryption.Source()
	s.Start = func(cmd *exec.Cmd) error {
		account, err := CommandAccount(f, cmd.Args)
		if err != nil {
			return err
		}
		return account.Start(cmd, true) // it may use sudo to reach a key manager
	}
	return s
}
