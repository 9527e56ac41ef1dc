package stats

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorumta/internal/fileutil"
)

// The sources of buckets. All but sourceHour are followed by a shard or process number.
const (
	sourceMail     = "mail-"
	sourceQueue    = "queue-"
	sourceRejected = "refused-"
	sourceHour     = "hour"
)

// bucketID names a bucket and its file: the source, a dot, and the Unix minute at which it starts.
type bucketID string

var validID = regexp.MustCompile(`^(hour|(mail|queue|refused)-[0-9]{1,20})\.[0-9]{1,10}$`)

// makeID returns the ID of a source's bucket for a minute.
func makeID(source string, minute int64) bucketID {
	return bucketID(source + "." + strconv.FormatInt(minute, 10))
}

// parts splits id into its source and minute.
func (id bucketID) parts() (source string, minute int64) {
	source, number, _ := strings.Cut(string(id), ".")
	minute, _ = strconv.ParseInt(number, 10, 64) // IDs have been validated
	return source, minute
}

// minuteOf returns t in minutes since the Unix epoch.
func minuteOf(t time.Time) int64 { return t.Unix() / 60 }

// hourOf returns the first minute of the hour that contains minute.
func hourOf(minute int64) int64 { return minute - minute%60 }

// The retention of minute buckets and hourly buckets, in minutes before the current hour.
const (
	minuteBucketRetentionMinutes = 2 * 60
	hourBucketRetentionMinutes   = 8 * 24 * 60
)

// expired reports whether the bucket is past its retention period at now.
func (id bucketID) expired(now time.Time) bool {
	source, minute := id.parts()
	if source == sourceHour {
		return minute < hourOf(minuteOf(now))-hourBucketRetentionMinutes
	}
	return minute < hourOf(minuteOf(now))-minuteBucketRetentionMinutes
}

// store holds a node's buckets, one per file. It is safe for concurrent use.
type store struct {
	dir    string
	saveMu sync.Mutex // held while files are written

	mu      sync.Mutex // guards the maps; not held during file I/O
	buckets map[bucketID]encodedBucket
	// staleHours holds the hours whose sums are out of date.
	staleHours map[int64]bool
}

// encodedBucket is an encoded bucket. data is nil once it has been written to its file.
type encodedBucket struct {
	weight uint64
	data   []byte
}

func newStore(dir string) *store {
	return &store{dir: dir, buckets: map[bucketID]encodedBucket{}, staleHours: map[int64]bool{}}
}

// load indexes the bucket files. It deletes unreadable files, since other nodes have copies.
func (s *store) load() error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	files, err := os.ReadDir(s.dir)
	for _, f := range files {
		data, _ := os.ReadFile(filepath.Join(s.dir, f.Name())) // on failure, decode fails too
		decoded, decodeErr := decodeBucket(data, noRows)
		if decodeErr != nil || !validID.MatchString(f.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(s.dir, f.Name())))
			continue
		}
		s.put(bucketID(f.Name()), encodedBucket{weight: decoded.weight})
	}
	return err
}

// put stores a bucket, unless the stored version has at least the same weight.
func (s *store) put(id bucketID, encoded encodedBucket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, ok := s.buckets[id]; ok && old.weight >= encoded.weight {
		return
	}
	s.buckets[id] = encoded
	if source, minute := id.parts(); source != sourceHour {
		s.staleHours[hourOf(minute)] = true
	}
}

// weight returns the weight of a bucket, and whether it exists.
func (s *store) weight(id bucketID) (weight uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	encoded, ok := s.buckets[id]
	return encoded.weight, ok
}

// weights returns the weights of the buckets that start at or after minute from.
func (s *store) weights(from int64) map[bucketID]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[bucketID]uint64{}
	for id, encoded := range s.buckets {
		if _, minute := id.parts(); minute >= from {
			all[id] = encoded.weight
		}
	}
	return all
}

// data returns an encoded bucket from memory or disk, or nil if there is none.
func (s *store) data(id bucketID) []byte {
	s.mu.Lock()
	encoded, ok := s.buckets[id]
	s.mu.Unlock()
	if !ok || encoded.data != nil {
		return encoded.data
	}
	data, _ := os.ReadFile(filepath.Join(s.dir, string(id))) // read handles the missing data
	return data
}

// read returns the wanted rows of a bucket, or nil if it is missing or corrupt. A corrupt file is dropped from
// the index so that it is copied from another node.
func (s *store) read(id bucketID, wanted func(Kind, []byte) bool) *bucket {
	decoded, err := decodeBucket(s.data(id), wanted)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.buckets[id].data == nil {
			delete(s.buckets, id)
		}
	}
	return decoded
}

// takeStaleHours returns the hours before the given minute whose sums are out of date, and unmarks them.
func (s *store) takeStaleHours(before int64) (hours []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for hour := range s.staleHours {
		if hour < before {
			hours = append(hours, hour)
			delete(s.staleHours, hour)
		}
	}
	return hours
}

// save writes the new buckets and deletes the outdated ones whose IDs have the prefix sources. It does not
// fsync, because other nodes have copies.
func (s *store) save(outdated func(bucketID) bool, sources string) (err error) {
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	var expired []bucketID
	fresh := map[bucketID]encodedBucket{}
	s.mu.Lock()
	for id, encoded := range s.buckets {
		if !strings.HasPrefix(string(id), sources) {
			continue
		}
		if outdated(id) {
			expired = append(expired, id)
			delete(s.buckets, id)
		} else if encoded.data != nil {
			fresh[id] = encoded
		}
	}
	s.mu.Unlock()
	for _, id := range expired {
		if e := os.Remove(filepath.Join(s.dir, string(id))); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	for id, encoded := range fresh {
		if e := fileutil.ReplaceUnsynced(filepath.Join(s.dir, string(id)), encoded.data); e != nil {
			return errors.Join(err, fmt.Errorf("cannot write the statistics file %s: %w", id, e))
		}
		s.mu.Lock()
		if s.buckets[id].weight == encoded.weight {
			s.buckets[id] = encodedBucket{weight: encoded.weight}
		}
		s.mu.Unlock()
	}
	return err
}
