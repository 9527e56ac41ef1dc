package dsn

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

func TestJoinPreservesAllRecipients(t *testing.T) {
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
		{Success, Status{Recipient: 0, Host: "mx.far.example", Reply: mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "taken"}, LastAttempt: now}},
		{Failure, refused(1)},
		{Failure, Status{Recipient: 2, Error: event.ErrorConnect, Reply: mail.Reply{Text: "connection refused"}, Expired: true, LastAttempt: now}},
	} {
		r, err := reportOn(b, c.kind, m, []Status{c.status}, strings.NewReader(content))
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, r.Content)
	}
	joint, n, err := b.Merge(&m.Accepted, m.At, address("s@corp.example"), texts)
	if err != nil || n != 3 {
		t.Fatalf("Join() merged %d DSNs, error %v, want 3", n, err)
	}
	p := check(t, joint)
	golden(t, "joint", joint.Content)
	whole, err := reportOn(b, Failure, m, []Status{refused(1)}, strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	if want := parse(t, whole.Content); !slices.Equal(p.types, want.types) || p.bodies[2] != want.bodies[2] {
		t.Errorf("merged DSN has parts %v, want the full original message; it returns\n%s", p.types, p.bodies[2])
	}
	// A merged DSN can be merged again.
	if again, n, err := b.Merge(&m.Accepted, m.At, address("s@corp.example"), [][]byte{joint.Content}); err != nil ||
		n != 1 || string(again.Content) != string(joint.Content) {
		t.Errorf("Join() of a merged DSN = %d, %v, want 1 and the same content; got\n%s", n, err, again.Content)
	}
	if _, _, err := b.Merge(&m.Accepted, m.At, address("s@corp.example"), [][]byte{[]byte(content)}); err == nil {
		t.Error("Join() accepted a message that is not a DSN")
	}
	if _, _, err := b.Merge(&m.Accepted, m.At, address("s@corp.example"), nil); err == nil {
		t.Error("Join() of no DSNs succeeded, want an error")
	}
	if _, err := parseDSN([]byte("Content-Type: multipart/report; boundary=x\r\n\r\n--x--\r\n")); !errors.Is(err, errNotDSN) {
		t.Errorf("parseDSN() of an empty report = %v, want errNotDSN", err)
	}
}
