package event

import (
	"reflect"
	"testing"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/queue/totals"
)

func TestDropsAreEncodedOrDowngraded(t *testing.T) {
	group := func(events ...Event) Group { return Group{At: time.UnixMilli(1).UTC(), Events: events} }
	g := group(&Expanded{IntentionallyEmpty: true, Effect: EffectSandboxed}, &Delivered{Dropped: true})
	entry := Entry{Term: 1, Groups: []Group{g, group(&TotalsCopied{Rows: []totals.Row{{Dropped: 2, Sandboxed: 3}}})}}
	if got, err := Decode(Encode(entry)); err != nil || !reflect.DeepEqual(got, entry) {
		t.Errorf("Decode() = %+v, %v, want %+v", got, err, entry)
	}
	want := group(&Expanded{IntentionallyEmpty: true}, &Delivered{})
	if got := Downgrade(formatversion.Drops-1, g); !reflect.DeepEqual(got, want) {
		t.Errorf("the downgraded group is %+v, want %+v", got, want)
	}
	if kept := Downgrade(formatversion.Drops, g); !recordsDrop(kept.Events[0]) || !recordsDrop(kept.Events[1]) {
		t.Errorf("the group has lost its drops: %+v", kept)
	}
}
