package compile

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/policy/table"
)

// TableVersion identifies the state of a table file. It changes with the file, and again when that has been loaded.
type TableVersion struct {
	stamp  fileutil.Stamp
	loaded bool
}

// Versions returns the state of each table file of the running configuration, in a fixed order.
func (d *TableCache) Versions() (all []TableVersion) {
	watched := d.watched.Load()
	if watched == nil {
		return nil
	}
	for _, w := range *watched {
		file, ok := w.table.(interface{ Path() string })
		if !ok {
			continue
		}
		var v TableVersion
		if info, err := os.Stat(file.Path()); err == nil {
			v.stamp = fileutil.StampOf(info)
		}
		v.loaded = w.table.IsCurrent()
		all = append(all, v)
	}
	return all
}

// OtherTablesVersion returns a number that changes with the files of the tables that Versions leaves out: directories
// and files for each domain. It examines every one of these files.
func OtherTablesVersion(f *config.File) uint64 {
	sum := fnv.New64a()
	add := func(path string) {
		stamp, _ := fileutil.ReadStamp(path) // zero for a missing file
		fmt.Fprintln(sum, path, stamp)
	}
	for i := range f.Lookups {
		switch l := &f.Lookups[i]; {
		case l.Dir != "":
			_ = fs.WalkDir(os.DirFS(l.Dir), ".", func(name string, _ fs.DirEntry, _ error) error {
				add(filepath.Join(l.Dir, name))
				return nil
			})
		case l.IsPerDomain():
			before, after, _ := strings.Cut(l.File, table.DomainPlaceholder)
			dir, prefix := filepath.Split(before)
			names, _ := fs.Glob(os.DirFS(cmp.Or(dir, ".")), prefix+"*"+strings.ReplaceAll(after, table.DomainPlaceholder, "*"))
			for _, name := range names {
				add(filepath.Join(dir, name))
			}
		}
	}
	return sum.Sum64()
}
