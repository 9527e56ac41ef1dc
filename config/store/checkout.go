package store

import (
	"errors"
	"path/filepath"
	"slices"

	"quorumta/config"
	"quorumta/config/schema"
)

// absence is a file or directory that a Directory lacks, or a pattern that matches none of its files.
type absence struct {
	ref config.FileRef
	// message is an error if required is set, and otherwise a note.
	message  string
	required bool
}

// OpenCheckout is like OpenDirectoryOf, but tolerates missing files until Reconcile is called.
func OpenCheckout(main string) (*Directory, error) { return openDirectoryOf(main, true) }

// reportAbsence adds a note or returns an error, unless that has to wait for Reconcile.
func (d *Directory) reportAbsence(a absence) error {
	switch {
	case d.isCheckout:
		d.absences = append(d.absences, a)
	case a.required:
		return errors.New(a.message)
	default:
		d.addNote("%s", a.message)
	}
	return nil
}

// Reconcile reports the missing files of a checkout as OpenDirectoryOf does, except for the files and directories that
// the cluster supplies.
func (d *Directory) Reconcile(files, dirs []string) error {
	var errs []error
	for _, a := range d.absences {
		name := filepath.Clean(a.ref.ConfiguredPath)
		switch {
		case slices.ContainsFunc(files, a.ref.Covers), a.ref.Kind == schema.Directory && a.ref.Pattern == "" && slices.Contains(dirs, name):
		case a.required && a.ref.Secret:
			errs = append(errs, d.config.ErrorAt(a.ref.Key, "the cluster has no secret with this path, and "+a.message))
		case a.required:
			errs = append(errs, d.config.ErrorAt(a.ref.Key, a.message))
		default:
			d.addNote("%s", a.message)
		}
	}
	return errors.Join(errs...)
}
