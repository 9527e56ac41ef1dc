package filesystem_test

import (
	"quorumta/cluster/store/filesystem"
	"quorumta/test/sim"
)

var (
	_ filesystem.SpaceAwaiter = (*sim.Disk)(nil)
)
