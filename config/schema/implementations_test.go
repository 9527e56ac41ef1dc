package schema_test

import (
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/value"
)

var (
	_ schema.MixedPaths = (*config.SQLLookup)(nil)
	_ schema.MixedPaths = (*value.Filter)(nil)
	_ schema.MixedPaths = (*value.Listener)(nil)
	_ schema.MixedPaths = (*value.LMTP)(nil)
	_ schema.MixedPaths = (*value.Log)(nil)
	_ schema.MixedPaths = (*value.Login)(nil)
)
