package value

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/timeutil"
	"quorumta/mail"
)

// Reply is an SMTP reply written as "550 5.7.1 text".
type Reply mail.Reply

var errReply = errors.New("expected a 4xx or 5xx code, an enhanced status code and text, as in \"550 5.7.1 Access denied\"")

// Parse sets r from a 4xx or 5xx code, an enhanced status code and a text.
func (r *Reply) Parse(s string) error {
	fields := strings.SplitN(s, " ", 3)
	code, err := strconv.Atoi(fields[0])
	// Give a specific error if only the classes of the two codes disagree.
	if err == nil && len(fields) == 3 && len(fields[1]) > 0 && strings.Count(fields[1], ".") == 2 &&
		(code/100 == 4 || code/100 == 5) && fields[1][:1] != fields[0][:1] {
		return fmt.Errorf("the reply code and the enhanced status code must start with the same digit, as in %d %d%s", code, code/100, s[5:])
	}
	if err != nil || len(fields) < 3 || (code/100 != 4 && code/100 != 5) || strings.Count(fields[1], ".") != 2 || fields[1][:1] != fields[0][:1] {
		return errReply
	}
	*r = Reply(mail.Reply{Code: code, Enhanced: fields[1], Text: fields[2]})
	return nil
}

// statusCode matches an enhanced status code (RFC 3463, section 2).
var statusCode = lazyregexp.New(`^\d\.\d+\.\d+$`)

// CheckWhole returns an error if part of the parsed reply is ignored.
func (r *Reply) CheckWhole(string) error {
	if !statusCode.MatchString(r.Enhanced) {
		return fmt.Errorf("%q is not an enhanced status code, so it is not sent as written; use three numbers, such as 5.7.1", r.Enhanced)
	}
	return nil
}

// Rate is an inbound rate limit. Each distinct value of Per is counted separately.
type Rate struct {
	Name         string `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Name of the rate limit, used in logs and in ~quorumta rate~ commands"`
	If           string `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the traffic to count. Variables: ~client~, ~sender~, ~rcpt~, ~message~; only recipient limits have ~rcpt~, failure limits lack ~message~, and connection and login limits have only ~client~"`
	Per          string `yaml:"per" type:"expression" unset:"one shared counter" preview:"evaluated" doc:"Returns the key to count by, such as ~client.login~, ~sender.domain~ or ~client.ip~. Each key has its own counter. An empty key is not counted"`
	Messages     string `yaml:"messages" type:"template" unset:"unlimited" show:"result" preview:"evaluated" doc:"Maximum number of messages per period, such as ~100/1h~. The period can be ~1s~ to ~31d~. ~unlimited/1h~ sets no limit"`
	Recipients   string `yaml:"recipients" type:"template" unset:"unlimited" show:"result" preview:"evaluated" doc:"Maximum number of accepted recipients per period, such as ~1000/1d~"`
	Bytes        string `yaml:"bytes" type:"template" unset:"unlimited" show:"result" preview:"evaluated" doc:"Maximum volume of mail per period, such as ~500MB/1d~"`
	Connections  string `yaml:"connections" type:"template" unset:"unlimited" show:"result" doc:"Maximum connection rate, such as ~60/1m~. A plain number, such as ~5~, limits concurrent connections per node instead"`
	FailedLogins string `yaml:"failed_logins" type:"template" unset:"unlimited" show:"result" doc:"Maximum number of failed logins per period, such as ~10/1h~. A client over the limit cannot log in, except to accounts that have logged in from its address before"`
	Failures     string `yaml:"failures" type:"template" unset:"unlimited" show:"result" doc:"Maximum share of failed deliveries. ~30% of 50/1h~ triggers when over 30% of at least 50 recipients fail within an hour. See [Compromised accounts](policy.md#compromised-accounts)"`
	Action       string `yaml:"do" type:"keyword" default:"defer" zero:"unset" show:"shown" preview:"evaluated" doc:"Action when the limit is exceeded: ~defer~, ~reject~, ~hold~ or ~discard~. Connection and login limits support only ~defer~ and ~reject~"`
	Reply        Reply  `yaml:"reply" type:"template" unset:"depends on ~do~" show:"expression" doc:"SMTP reply sent when the limit is exceeded, such as ~450 4.7.1 Rate limit exceeded~"`
	DryRun       bool   `yaml:"dry_run" preview:"evaluated" doc:"Logs when the limit is exceeded without enforcing it"`
	OnError      string `yaml:"on_error" choices:"defer skip" default:"defer" zero:"unset" preview:"evaluated" doc:"Action if the limit cannot be evaluated, as when a lookup fails: ~defer~ replies 451, and ~skip~ ignores the limit"`
}

// Limit is one limit of a Rate: its configuration key and its unparsed value.
type Limit struct{ Key, Text string }

// Limits returns the limits that are set.
func (r *Rate) Limits() []Limit {
	var list []Limit
	for _, l := range []Limit{
		{"messages", r.Messages}, {"recipients", r.Recipients}, {"bytes", r.Bytes},
		{"connections", r.Connections}, {"failed_logins", r.FailedLogins}, {"failures", r.Failures},
	} {
		if l.Text != "" {
			list = append(list, l)
		}
	}
	return list
}

// maxRatePeriod is the longest counting period. Counts are kept in memory.
const maxRatePeriod = 31 * 24 * time.Hour

// RateLimit is a parsed limit: at most Max per period Per, or unlimited if Max is negative. For failures, Max
// is a percentage that applies once there are MinCount recipients.
type RateLimit struct {
	Max      int64
	Window   time.Duration
	MinCount int64
}

// Parse parses text as a value for this kind of limit. A connection limit without a period, such as "5", limits
// concurrent connections and has Window 0. "unlimited" has Max -1.
func (l Limit) Parse(text string) (limit RateLimit, err error) {
	if l.Key == "failures" {
		return parseFailureLimit(text)
	}
	if l.Key != "connections" || strings.Contains(text, "/") {
		limit.Max, limit.Window, err = ParseRate(text)
		return limit, err
	}
	text = strings.TrimSpace(text)
	if text == "unlimited" {
		return RateLimit{Max: -1}, nil
	}
	limit.Max, err = strconv.ParseInt(text, 10, 32)
	if err != nil || limit.Max < 0 {
		return RateLimit{}, fmt.Errorf("invalid connection limit %q: use a number of concurrent connections, such as 5, or a rate, such as 60/1m", text)
	}
	return limit, nil
}

// CheckWhole returns an error if Parse ignores part of text.
func (Limit) CheckWhole(text string) error {
	count, _, _ := strings.Cut(text, "/")
	if _, minimum, ok := strings.Cut(count, "of"); ok {
		count = minimum
	}
	return new(Size).CheckWhole(strings.TrimSpace(count))
}

// parseFailureLimit parses "30% of 50/1h": 30% of recipients may fail within an hour, once there are at least
// 50.
func parseFailureLimit(text string) (limit RateLimit, err error) {
	share, minimum, ok := strings.Cut(text, "of")
	if !ok { // unlimited/1h
		limit.Max, limit.Window, err = ParseRate(text)
		if err == nil && limit.Max == -1 {
			return limit, nil
		}
		return RateLimit{}, failureLimitError(text)
	}
	number, hasPercentSign := strings.CutSuffix(strings.TrimSpace(share), "%")
	limit.Max, err = strconv.ParseInt(strings.TrimSpace(number), 10, 32)
	if err != nil || !hasPercentSign || limit.Max < 0 || limit.Max > 100 {
		return RateLimit{}, failureLimitError(text)
	}
	limit.MinCount, limit.Window, err = ParseRate(minimum)
	if err != nil || limit.MinCount < 1 {
		return RateLimit{}, failureLimitError(text)
	}
	return limit, nil
}

// failureLimitError returns the error for a malformed failure limit.
func failureLimitError(text string) error {
	return fmt.Errorf("invalid failure limit %q: use the form 30%% of 50/1h, which triggers when over 30%% of at least 50 recipients fail within an hour", text)
}

// ParseRate parses a count and period such as "100/1h" or "50MB/1d". For "unlimited/1h" the count is -1.
func ParseRate(text string) (count int64, per time.Duration, err error) {
	number, window, ok := strings.Cut(text, "/")
	number = strings.TrimSpace(number)
	window = strings.TrimSpace(window)
	if !ok {
		return 0, 0, fmt.Errorf("invalid rate limit %q: use the form COUNT/PERIOD, such as 100/1h", text)
	}
	if window != "" && window[0] >= 'a' && window[0] <= 'z' { // 100/h
		window = "1" + window
	}
	per, err = timeutil.ParseDuration(window)
	if err != nil || per < time.Second || per > maxRatePeriod {
		return 0, 0, fmt.Errorf("invalid rate limit %q: the period must be between 1s and 31d, as in 100/1h", text)
	}
	if number == "unlimited" {
		return -1, per, nil
	}
	size, err := ParseSize(number)
	if err != nil || number == "" {
		return 0, 0, fmt.Errorf(`invalid rate limit %q: expected a number or "unlimited" before the slash`, text)
	}
	return int64(size), per, nil
}
