package presenter

import (
	"testing"

	"quorumta/admin/api"
)

func TestFailedLoginIsNotCalledAuthenticated(t *testing.T) {
	for stage, want := range map[string]string{"auth": "192.0.2.1, trying to log in as lena", "rcpt": "192.0.2.1, authenticated as lena"} {
		if got := describeRejectedClient(&api.Rejection{Stage: stage, Client: "192.0.2.1", Login: "lena"}).String(); got != want {
			t.Errorf("at %s, the client is %q, want %q", stage, got, want)
		}
	}
}
