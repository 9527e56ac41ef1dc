package dsn

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// TestJoin: what several reports say stands in the one that takes their place.
func TestJoin(t *testing.T) {
	b := builder()
	m := testMessage(
		mail.Recipient{Address: address("a@far.example"), Notify: mail.NotifySuccess, Original: "rfc822;Original@far.example"},
		mail.Recipient{Address: address("b@far.example")}, mail.Recipient{Address: address("c@far.example")})
	m.Accepted.Envelope.Return = mail.ReturnFull
	var texts [][]byte
	for _, c := range []struct {
		kind   Kind
		status Status
	}{
		{Success, Status{N: 0, Host: "mx.far.example", Reply: mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "taken"}, LastAttempt: now}},
		{Failure, refused(1)},
		{Failure, Status{N: 2, Error: event.ErrorConnect, Reply: mail.Reply{Text: "connection refused"}, Expired: true, LastAttempt: now}},
	} {
		r, err := reportOn(b, c.kind, m, []Status{c.status}, strings.NewReader(content))
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, r.Content)
	}
	joint, n, err := b.Join(&m.Accepted, m.At, address("s@corp.example"), texts)
	if err != nil || n != 3 {
		t.Fatal(n, err)
	}
	p := check(t, joint)
	golden(t, "joint", joint.Content)
	whole, err := reportOn(b, Failure, m, []Status{refused(1)}, strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	if want := parse(t, whole.Content); !slices.Equal(p.types, want.types) || p.bodies[2] != want.bodies[2] {
		t.Errorf("what is returned is %v\n%s", p.types, p.bodies[2])
	}
	// It can be read once more, and be joined with others.
	if again, n, err := b.Join(&m.Accepted, m.At, address("s@corp.example"), [][]byte{joint.Content}); err != nil || n != 1 || string(again.Content) != string(joint.Content) {
		t.Errorf("%d, %v\n%s", n, err, again.Content)
	}
	if _, _, err := b.Join(&m.Accepted, m.At, address("s@corp.example"), [][]byte{[]byte(content)}); err == nil {
		t.Error("a message that is no report was taken for one")
	}
	if _, _, err := b.Join(&m.Accepted, m.At, address("s@corp.example"), nil); err == nil {
		t.Error("no reports were joined")
	}
	if _, err := parseDSN([]byte("Content-Type: multipart/report; boundary=x\r\n\r\n--x--\r\n")); !errors.Is(err, errNotDSN) {
		t.Error(err)
	}
}
