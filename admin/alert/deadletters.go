package alert

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

const (
	// manyDeadLetters is the number that is worth a notification whatever their cause, and the least substantial growth.
	manyDeadLetters = 5
	// A recipient keeps failing if it has repeatedDeadLetters, or two that are repeatInterval apart. People often try a
	// mistyped address again at once.
	repeatedDeadLetters = 3
	repeatInterval      = time.Hour
	// maxExpiryWarning is how long before their deletion dead letters are announced again.
	maxExpiryWarning = 24 * time.Hour
	// Dead letters are read when their number changes, and at least every slowBacklogInterval. A scan is followed by a
	// pause of scanPauseFactor times its duration, up to a minute.
	scanPauseFactor = 20
	scanTimeout     = 2 * time.Minute
	// untrustedClients stands for the application of all mail that is not from our clients.
	untrustedClients = "untrusted clients"
)

// DeadLetter is what alerts need to know about a dead letter.
type DeadLetter struct {
	// Application is empty unless the message is from one of our clients.
	Application string
	// Reply is why it has failed, and must not quote the message. Routine is set if only its addresses are at fault.
	Reply   string
	Routine bool
	// Recipients holds a hash of each failed address, without duplicates.
	Recipients []uint32
	// Since is when it became a dead letter. Expires is zero while one of its bounces is queued.
	Since, Expires time.Time
}

// deadLetterScan is the result of reading the dead letters. It is never modified.
type deadLetterScan struct {
	at            time.Time
	complete      bool
	byApplication map[string][]DeadLetter
}

// scanDeadLetters keeps w.deadLetters current until ctx is done. A scan can take long, so it has its own goroutine.
func (w *Watcher) scanDeadLetters(ctx context.Context) {
	var scannedCount uint64
	pause := fetchInterval
	for {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		pause = fetchInterval
		count := w.deadLetterCount.Load()
		if last := w.deadLetters.Load(); last != nil && last.complete && count == scannedCount && time.Since(last.at) < slowBacklogInterval {
			continue
		}
		startedAt := time.Now()
		scanCtx, cancel := context.WithTimeout(ctx, scanTimeout)
		letters, err := w.o.DeadLetters(scanCtx)
		cancel()
		scan := &deadLetterScan{at: wallClock(), complete: err == nil, byApplication: map[string][]DeadLetter{}}
		for _, d := range letters {
			application := cmp.Or(d.Application, untrustedClients)
			scan.byApplication[application] = append(scan.byApplication[application], d)
		}
		w.deadLetters.Store(scan)
		scannedCount = uint64(len(letters))
		pause += min(scanPauseFactor*time.Since(startedAt), time.Minute)
	}
}

// deadLetterProblems returns an entry for each application that has dead letters. before is the last list, and
// isReported selects the dead letters that another alert covers. An entry gets a new revision when it is first
// announced, has grown substantially or needs an expiry warning.
func (r *evaluation) deadLetterProblems(before []api.Alert, isReported func(DeadLetter) bool) (found []api.Alert) {
	if r.deadLetters == nil {
		return nil
	}
	announced := map[string]api.Alert{}
	for _, a := range filterAlerts(before, isAlert) {
		announced[a.ID] = a
	}
	for application, letters := range r.deadLetters.byApplication {
		id := deadLetters + "/application/" + application
		last, open := announced[id]
		// An incomplete scan must not change an announced alert.
		if open && !r.deadLetters.complete {
			found = append(found, last)
			continue
		}
		a := r.deadLetterAlert(id, application, letters)
		a.Revision = last.Revision
		a.Revised = last.Revised
		if last.Revised == nil || hasGrown(letters, last.Revised.Time, isReported) || r.needsExpiryWarning(letters, last.Revised.Time) {
			a.Revision++
			newest := slices.MaxFunc(letters, func(a, b DeadLetter) int { return a.Since.Compare(b.Since) })
			a.Revised = &api.Time{Time: r.now.Round(0).Add(max(0, newest.Since.Sub(r.now)))} // its shard's clock may be ahead
		}
		found = append(found, a)
	}
	return found
}

// deadLetterAlert describes the dead letters of an application. It quotes the latest reply, and prefers one that is
// not about a wrong address.
func (r *evaluation) deadLetterAlert(id, application string, letters []DeadLetter) api.Alert {
	quoted := letters[0]
	since := quoted.Since
	var expires time.Time
	for _, d := range letters {
		if (quoted.Routine && !d.Routine) || (quoted.Routine == d.Routine && d.Since.After(quoted.Since)) {
			quoted = d
		}
		if d.Since.Before(since) {
			since = d.Since
		}
		if !d.Expires.IsZero() && (expires.IsZero() || d.Expires.Before(expires)) {
			expires = d.Expires
		}
	}
	a := newDerivedAlert(deadLetters, id, application, quoted.Reply, since)
	a.Count = uint64(len(letters))
	count := fmt.Sprintf("%d dead letters", a.Count)
	if a.Count == 1 {
		count = "1 dead letter"
	}
	if application == untrustedClients {
		a.Summary = "Untrusted clients have " + count
		a.Action = strings.Replace(a.Action, " --app NAME", "", 1)
		a.Notice = true
		a.Application = ""
		return a
	}
	a.Summary = "Application " + application + " has " + count
	a.Action = fillApplication(a.Action, application)
	if !expires.IsZero() {
		a.Summary += "; the first expires at " + expires.UTC().Format(time.RFC3339)
	}
	// A few wrong addresses from an unnamed application are not worth a notification.
	a.Notice = !mailflow.IsNamedApplication(application) && quoted.Routine && len(letters) < manyDeadLetters && !keepsFailing(letters)
	return a
}

// keepsFailing reports whether one recipient has repeatedDeadLetters dead letters, or two that are repeatInterval apart.
func keepsFailing(letters []DeadLetter) bool {
	failures := map[uint32][]time.Time{}
	for _, d := range letters {
		for _, recipient := range d.Recipients {
			failures[recipient] = append(failures[recipient], d.Since)
			times := failures[recipient]
			if len(times) >= repeatedDeadLetters || d.Since.Sub(times[0]).Abs() >= repeatInterval {
				return true
			}
		}
	}
	return false
}

// hasGrown reports whether the dead letters have doubled since they were last announced, or have a new cause.
// Those that are reported otherwise do not count as growth.
func hasGrown(letters []DeadLetter, announced time.Time, isReported func(DeadLetter) bool) bool {
	var added []DeadLetter
	for _, d := range letters {
		if d.Since.After(announced) {
			added = append(added, d)
		}
	}
	unreported := slices.DeleteFunc(slices.Clone(added), isReported)
	if len(unreported) >= max(manyDeadLetters, len(letters)-len(added)) {
		return true
	}
	causes := map[string]bool{}
	for _, d := range added {
		if !d.Routine {
			causes[mailflow.ReplyCodes(d.Reply)] = true
		}
	}
	for _, d := range letters {
		if len(causes) > 0 && !d.Routine && !d.Since.After(announced) {
			delete(causes, mailflow.ReplyCodes(d.Reply))
		}
	}
	return len(causes) > 0
}

// needsExpiryWarning reports whether a dead letter expires soon, and its last announcement came too early to serve as
// the warning.
func (r *evaluation) needsExpiryWarning(letters []DeadLetter, announced time.Time) bool {
	return slices.ContainsFunc(letters, func(d DeadLetter) bool {
		warning := min(maxExpiryWarning, d.Expires.Sub(d.Since)/3)
		return d.Expires.After(r.now) && d.Expires.Sub(r.now) <= warning && d.Expires.Sub(announced) > warning*3/2
	})
}
