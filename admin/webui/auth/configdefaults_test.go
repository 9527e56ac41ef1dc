package auth

import (
	"testing"

	"quorumta/config/strict"
	"quorumta/config/value"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(value.WebOpenID{})
	if emailClaim != declared.Name {
		t.Errorf("name claim = %v, but the configuration declares %v", emailClaim, declared.Name)
	}
	if defaultGroupClaim != declared.Groups {
		t.Errorf("group claim = %v, but the configuration declares %v", defaultGroupClaim, declared.Groups)
	}
}
