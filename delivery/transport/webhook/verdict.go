package webhook

import (
	"net/http"
	"strconv"
	"time"

	"quorumta/internal/netutil"
	"quorumta/mail"
)

// responseReply converts an HTTP response to an SMTP reply. For 429 and 503 it also applies Retry-After.
func (c *conn) responseReply(resp *http.Response, respBody string) mail.Reply {
	status := resp.StatusCode
	text := "HTTP " + resp.Status
	if respBody != "" {
		text += ":\n" + respBody
	}
	deferral := mail.Reply{Code: 451, Enhanced: "4.3.0", Text: text}
	switch {
	case status/100 == 2:
		return mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "HTTP " + resp.Status}
	case status/100 == 3:
		deferral.Enhanced = "4.3.5"
		deferral.Text = "HTTP " + resp.Status + " to " + netutil.RedactTarget(resp.Header.Get("Location"), resp.Request.URL) +
			": redirects are not followed; fix the transport's \"url\" setting"
	case status == http.StatusUnauthorized, status == http.StatusProxyAuthRequired:
		deferral.Enhanced = "4.7.8"
	case status == http.StatusRequestTimeout, status == http.StatusTooEarly: // temporary, unlike most 4xx statuses
	case status == http.StatusTooManyRequests:
		c.applyRetryAfter(resp)
	case status == http.StatusRequestEntityTooLarge:
		return mail.Reply{Code: 552, Enhanced: "5.3.4", Text: text}
	case status/100 == 4:
		return mail.Reply{Code: 554, Enhanced: "5.3.0", Text: text}
	case status == http.StatusServiceUnavailable:
		c.applyRetryAfter(resp)
	}
	return deferral
}

// applyRetryAfter pauses the transport as the Retry-After header requests, in seconds or as a date (RFC 9110,
// section 10.2.3), for at most maxRetryAfter.
func (c *conn) applyRetryAfter(resp *http.Response) {
	after := resp.Header.Get("Retry-After")
	now := c.o.Now()
	until, err := http.ParseTime(after)
	if seconds, parseErr := strconv.ParseUint(after, 10, 31); parseErr == nil {
		until = now.Add(time.Duration(seconds) * time.Second)
		err = nil
	}
	if err != nil || !until.After(now) {
		return
	}
	c.paused = true
	c.mu.Lock()
	defer c.mu.Unlock()
	if latest := now.Add(maxRetryAfter); until.After(latest) {
		until = latest
	}
	if until.After(c.pausedUntil) {
		c.pausedUntil = until
	}
}
