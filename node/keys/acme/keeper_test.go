package acme

import (
	"strings"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
)

// Nothing is ordered before the cluster can keep it, which is told, and delays no order.
func TestNothingIsOrderedTooEarly(t *testing.T) {
	x := value.Issued{Name: "public", Names: []string{"mx.corp.example"}}
	pair, err := selfSigned(x.Names, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	k := &Keeper{wanted: &config.ACME{Certificates: []value.Issued{x}}, held: map[string]*certState{x.Name: {pair: pair}}}
	for level, may := range []bool{6: false, 7: true} {
		if got := k.mayOrder(control.Map{Level: level}); got != may {
			t.Errorf("level %d: %v", level, got)
		}
		if told := k.List()[0].Error; (told == "") != may || level == 6 && !strings.Contains(told, "upgrade finish") {
			t.Errorf("level %d: %q", level, told)
		}
	}
	if !k.orderDue(x, time.Now()) {
		t.Error("the first order is late")
	}
}
