package presenter

import "testing"

func TestQueriesAreWordedAsHeadlines(t *testing.T) {
	for query, want := range map[string]string{
		"is:held": "No held messages", "is:in-doubt": "No messages in doubt", "is:open to:x.example": "No messages in the queue to x.example", "is:failed since:1d": "No failed messages",
		"maria@x.example": "No messages matching maria@x.example", "9:30 from:a@x.example": "No messages around 9:30 from a@x.example", `"mailbox is full" is:open`: `No messages matching "mailbox is full" is:open`,
		"-is:delivered": "No messages matching -is:delivered", "login:lena host:mx": "No messages matching host:mx from user lena", "to:": "No messages matching to:", "is:held is:due": "No held messages matching is:due",
	} {
		if got := countPhrase(0, query).String(); got != want {
			t.Errorf("countPhrase(0, %s) = %q, want %q", query, got, want)
		}
	}
	if got := countPhrase(1, "is:failed").String() + "; " + countPhrase(2, "is:sending").String() + "; " + DescribeQuery("is:due").String(); got != "1 failed message; 2 messages being sent; the messages due now" {
		t.Errorf("phrases = %q, want the correct singular, plural and definite forms", got)
	}
}
