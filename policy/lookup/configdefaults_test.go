package lookup

import (
	"testing"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(config.Lookup{})
	got := NewTable(Options{}).o
	if got.Timeout != time.Duration(declared.Timeout) {
		t.Errorf("Timeout = %v, but the configuration declares %v", got.Timeout, time.Duration(declared.Timeout))
	}
	if got.CacheTTL != time.Duration(declared.CacheTTL) {
		t.Errorf("CacheTTL = %v, but the configuration declares %v", got.CacheTTL, time.Duration(declared.CacheTTL))
	}
	if got.NegativeTTL != time.Duration(declared.NegativeTTL) {
		t.Errorf("NegativeTTL = %v, but the configuration declares %v", got.NegativeTTL, time.Duration(declared.NegativeTTL))
	}
}
