package schema_test

import (
	"quorumta/internal/config/lookups"
	"quorumta/internal/config/schema"
	"quorumta/internal/config/value"
)

var (
	_ schema.MixedPaths = (*lookups.SQL)(nil)
	_ schema.MixedPaths = (*value.Filter)(nil)
	_ schema.MixedPaths = (*value.Listener)(nil)
	_ schema.MixedPaths = (*value.LMTP)(nil)
	_ schema.MixedPaths = (*value.Log)(nil)
	_ schema.MixedPaths = (*value.Login)(nil)
)
