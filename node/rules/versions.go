package rules

import (
	"os"

	"quorumta/internal/policy/table"
	"quorumta/internal/system/filestamp"
)

// TableVersion identifies the state of a table file. It changes with the file, and again when that has been loaded.
type TableVersion struct {
	stamp  filestamp.Stamp
	loaded bool
}

// Versions returns the state of each table file of the running configuration, in a fixed order.
func (d *Directories) Versions() (all []TableVersion) {
	watched := d.watched.Load()
	if watched == nil {
		return nil
	}
	for _, w := range *watched {
		file, ok := w.table.(*table.File)
		if !ok {
			continue
		}
		var v TableVersion
		if info, err := os.Stat(file.Path()); err == nil {
			v.stamp = filestamp.Of(info)
		}
		v.loaded = file.Fresh()
		all = append(all, v)
	}
	return all
}
