package suspension

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// Several people can stop the same application, so the subject in the key of its entry has these optional parts:
//
//	suspend/[paused-]application/NAME
//	suspend/[paused-]application-by/OWNER/NAME
const (
	// pausedPrefix marks a pause, which is a suspension by the application's own team.
	pausedPrefix = "paused-"
	// personalSuffix is followed by a hash of the person who owns the entry.
	personalSuffix = "-by"
)

// ApplicationKey returns the key of a person's pause or suspension of an application. If owner is "", it returns the
// key that everyone shares before formatversion.PersonalPauses.
func ApplicationKey(name, owner string, isPause bool) string {
	subject := string(SubjectApplication)
	if isPause {
		subject = pausedPrefix + subject
	}
	if owner != "" {
		sum := sha256.Sum256([]byte(owner))
		subject += fmt.Sprintf("%s/%x", personalSuffix, sum[:8])
	}
	return SuspensionPrefix + subject + "/" + CanonicalName(SubjectApplication, name)
}

// IsPause reports whether key is that of a team's pause.
func IsPause(key string) bool { return strings.HasPrefix(key, SuspensionPrefix+pausedPrefix) }
