package local

import (
	"slices"
	"testing"
	"time"

	"quorumta/config/strict"
	"quorumta/config/value"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(value.Pipe{})
	got := NewPipe(PipeOptions{}).o
	if got.Timeout != time.Duration(declared.Timeout) {
		t.Errorf("Timeout = %v, but the configuration declares %v", got.Timeout, time.Duration(declared.Timeout))
	}
	if got.Output != int(declared.Output) {
		t.Errorf("Output = %v, but the configuration declares %v", got.Output, int(declared.Output))
	}
	if !slices.Equal(got.Temporary, declared.Temporary) {
		t.Errorf("Temporary = %v, but the configuration declares %v", got.Temporary, declared.Temporary)
	}
	if got.Processes != declared.Processes {
		t.Errorf("Processes = %v, but the configuration declares %v", got.Processes, declared.Processes)
	}
}
