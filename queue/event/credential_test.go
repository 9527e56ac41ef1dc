package event

import (
	"bytes"
	"reflect"
	"testing"

	"quorumta/internal/formatversion"
)

func TestCredentialIsEncodedOrDowngraded(t *testing.T) {
	without := full(KindAccepted)
	with := full(KindAccepted)
	accepted := with.Groups[0].Events[0].(*Accepted)
	accepted.Client.Credential = "abc"
	encoded := Encode(with)
	if !bytes.Contains(encoded, []byte("\x42\x03abc")) { // field 8
		t.Errorf("the encoding lacks the credential: %x", encoded)
	}
	if decoded, err := Decode(encoded); err != nil || !reflect.DeepEqual(decoded, with) {
		t.Errorf("Decode() = %+v, %v, want %+v", decoded, err, with)
	}
	if got := Downgrade(formatversion.Credentials-1, with.Groups[0]); !reflect.DeepEqual(got, without.Groups[0]) {
		t.Errorf("Downgrade() = %+v, want no credential", got.Events[0])
	}
	if kept := Downgrade(formatversion.Credentials, with.Groups[0]).Events[0].(*Accepted); kept.Client.Credential != "abc" {
		t.Error("the credential is lost in its own format version, or Downgrade has modified the event")
	}
}
