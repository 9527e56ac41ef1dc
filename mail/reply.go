package mail

import "fmt"

// Reply is an SMTP reply (RFC 5321, section 4.2) with its enhanced status code (RFC 3463). A remote server's
// rejection is a Reply, not an error.
type Reply struct {
	// Code is the three-digit reply code; 0 means there was no reply.
	Code int `json:"Code"`
	// Enhanced is the enhanced status code, as "4.3.1"; "" if there was none.
	Enhanced string `json:"Enhanced"`
	// Text is the rest; the lines of a multi-line reply are joined by "\n".
	Text string `json:"Text"`
}

// Positive reports whether the code is 2xx.
func (r Reply) Positive() bool { return r.Code/100 == 2 }

// Transient reports whether the code is 4xx.
func (r Reply) Transient() bool { return r.Code/100 == 4 }

// Permanent reports whether the code is 5xx.
func (r Reply) Permanent() bool { return r.Code/100 == 5 }

// String formats the reply, such as "250 2.0.0 Ok".
func (r Reply) String() string {
	if r.Enhanced == "" {
		return fmt.Sprintf("%03d %s", r.Code, r.Text)
	}
	return fmt.Sprintf("%03d %s %s", r.Code, r.Enhanced, r.Text)
}

// RelayingDenied returns the reply to a recipient that no policy rule accepts.
func RelayingDenied() Reply { return Reply{Code: 550, Enhanced: "5.7.1", Text: "Relaying denied"} }

// Describe is like String, but returns only the text of a reply without a code, which no server has sent.
func (r Reply) Describe() string {
	if r.Code == 0 {
		return r.Text
	}
	return r.String()
}
