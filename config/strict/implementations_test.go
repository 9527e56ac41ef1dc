package strict_test

import (
	"quorumta/config/strict"
	"quorumta/config/value"
)

var (
	_ strict.Lenient = (*value.Reply)(nil)
	_ strict.Lenient = (*value.Limit)(nil)
	_ strict.Lenient = (*value.Size)(nil)
	_ strict.Lenient = (*value.Prefix)(nil)
)
