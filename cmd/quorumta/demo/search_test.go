package demo

import (
	"net/url"
	"testing"
)

// A caller knows only part of a name and a rough time.
func TestSearchFindsPartOfAName(t *testing.T) {
	t.Parallel()
	axe := axeSource(t)
	o := operate(t, t.TempDir(), 1, withRouters("", routeTo("harbour-foods", startNextHop(t).address, "")))
	found := []string{"1 partial match", "ann.lee@harbour-foods.example"}
	o.mail(sender, found[1])
	for _, query := range []string{"harbour", "Harbour Foods since:1h", "to:lee"} {
		o.awaitPage("/messages?q="+url.QueryEscape(query), found)
	}
	o.awaitPage("/messages?to=harbour+foods&since=1h", found)
	o.checkLayout("partial match", axe)

	o.awaitPage("/messages?q=ann+lee+in+the+last+2+hours", []string{"Did you mean", "are not searched"})
	o.click("h1 + p a")
	o.await("the suggested search", o.text, found)
	o.awaitPage("/act/remove?q=-to:*@bank.example", []string{"patterns are not supported"})
}
