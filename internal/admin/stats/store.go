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
)

// Sources of sheets. All but hours have a number behind them: that of a shard, or of a process.
const (
	sourceMail    = "mail-"
	sourceQueue   = "queue-"
	sourceRefused = "refused-"
	sourceHour    = "hour"
)

// sheetID names a sheet, and its file: the source, a point, and the minute since 1970 at which it begins.
type sheetID string

var validID = regexp.MustCompile(`^(hour|(mail|queue|refused)-[0-9]{1,20})\.[0-9]{1,10}$`)

func idOf(source string, minute int64) sheetID {
	return sheetID(source + "." + strconv.FormatInt(minute, 10))
}

func (id sheetID) parts() (source string, minute int64) {
	source, number, _ := strings.Cut(string(id), ".")
	minute, _ = strconv.ParseInt(number, 10, 64) // it was checked
	return source, minute
}

// minuteOf is the minute of a time, and hourOf the first minute of a minute's hour.
func minuteOf(t time.Time) int64 { return t.Unix() / 60 }

func hourOf(minute int64) int64 { return minute - minute%60 }

// For how many minutes before the present hour sheets are kept: those of minutes, and those of hours.
const (
	minutesKept = 2 * 60
	hoursKept   = 8 * 24 * 60
)

// outdated reports whether a sheet is too old to be kept at a time.
func (id sheetID) outdated(now time.Time) bool {
	source, minute := id.parts()
	if source == sourceHour {
		return minute < hourOf(minuteOf(now))-hoursKept
	}
	return minute < hourOf(minuteOf(now))-minutesKept
}

// store has the sheets of a node, each in a file. It is safe for concurrent use.
type store struct {
	dir    string
	saving sync.Mutex // held while files are written

	mu     sync.Mutex // not held while files are used
	sheets map[sheetID]stored
	// changed are the hours of which a minute is newer than the sum.
	changed map[int64]bool
}

// stored is a sheet; data is nil once its file has them.
type stored struct {
	weight uint64
	data   []byte
}

func newStore(dir string) *store {
	return &store{dir: dir, sheets: map[sheetID]stored{}, changed: map[int64]bool{}}
}

// load finds the files. It deletes what cannot be read: other nodes have it.
func (s *store) load() error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	files, err := os.ReadDir(s.dir)
	for _, f := range files {
		data, _ := os.ReadFile(filepath.Join(s.dir, f.Name())) // then it is no sheet
		one, unread := decode(data, nothing)
		if unread != nil || !validID.MatchString(f.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(s.dir, f.Name())))
			continue
		}
		s.put(sheetID(f.Name()), stored{weight: one.weight})
	}
	return err
}

// put keeps a sheet, unless there is one that weighs as much.
func (s *store) put(id sheetID, one stored) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, ok := s.sheets[id]; ok && old.weight >= one.weight {
		return
	}
	s.sheets[id] = one
	if source, minute := id.parts(); source != sourceHour {
		s.changed[hourOf(minute)] = true
	}
}

// weight is that of a sheet.
func (s *store) weight(id sheetID) (weight uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one, ok := s.sheets[id]
	return one.weight, ok
}

// weights are those of the sheets that begin at a minute or later.
func (s *store) weights(from int64) map[sheetID]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[sheetID]uint64{}
	for id, one := range s.sheets {
		if _, minute := id.parts(); minute >= from {
			all[id] = one.weight
		}
	}
	return all
}

// data are the octets of a sheet; nil where there is none.
func (s *store) data(id sheetID) []byte {
	s.mu.Lock()
	one, ok := s.sheets[id]
	s.mu.Unlock()
	if !ok || one.data != nil {
		return one.data
	}
	data, _ := os.ReadFile(filepath.Join(s.dir, string(id))) // read tells of that
	return data
}

// read reads the wanted rows of a sheet; nil where there is none. One that is damaged is forgotten, so
// that it is copied from another node.
func (s *store) read(id sheetID, wanted func(Kind, []byte) bool) *sheet {
	one, err := decode(s.data(id), wanted)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.sheets[id].data == nil {
			delete(s.sheets, id)
		}
	}
	return one
}

// takeChanged returns the hours before a minute whose sums are to be made anew.
func (s *store) takeChanged(before int64) (hours []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for hour := range s.changed {
		if hour < before {
			hours = append(hours, hour)
			delete(s.changed, hour)
		}
	}
	return hours
}

// save writes what is new, and deletes what is outdated, of the sources that begin so. It syncs nothing:
// what a loss of power takes, other nodes have.
func (s *store) save(outdated func(sheetID) bool, sources string) (err error) {
	s.saving.Lock()
	defer s.saving.Unlock()
	var gone []sheetID
	fresh := map[sheetID]stored{}
	s.mu.Lock()
	for id, one := range s.sheets {
		if !strings.HasPrefix(string(id), sources) {
			continue
		}
		if outdated(id) {
			gone = append(gone, id)
			delete(s.sheets, id)
		} else if one.data != nil {
			fresh[id] = one
		}
	}
	s.mu.Unlock()
	for _, id := range gone {
		if e := os.Remove(filepath.Join(s.dir, string(id))); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	next := filepath.Join(s.dir, "next")
	for id, one := range fresh {
		e := os.WriteFile(next, one.data, 0o600)
		if e == nil {
			e = os.Rename(next, filepath.Join(s.dir, string(id)))
		}
		if e != nil {
			return errors.Join(err, fmt.Errorf("write %s: %w", id, e))
		}
		s.mu.Lock()
		if s.sheets[id].weight == one.weight {
			s.sheets[id] = stored{weight: one.weight}
		}
		s.mu.Unlock()
	}
	return err
}
