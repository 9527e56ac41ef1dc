package mailimport

import (
	"os"
	"path/filepath"
	"testing"
)

// compactedImage returns a directory with three messages that are only in the state, and a fourth that is only in the log.
func (s *source) compactedImage() string {
	for _, size := range []int{100, 2000, 600_000} {
		s.accept(size, nil)
	}
	check(s.t, s.log.DeleteRange(1, s.index))
	s.applies = false
	s.accept(100, nil) // syncs the deletion
	return s.image()
}

// changeFiles calls change for the files in dir that match pattern. There must be at least one.
func changeFiles(t *testing.T, dir, pattern string, change func(path string) error) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		check(t, change(path))
	}
}

// create returns a change that creates an empty file in a directory.
func create(name string) func(dir string) error {
	return func(dir string) error { return os.WriteFile(filepath.Join(dir, name), nil, 0o600) }
}

// garble replaces the content of a file.
func garble(path string) error { return os.WriteFile(path, []byte("[Options]\n garbage\n"), 0o600) }

func TestDamagedMetadataCostsNoMessage(t *testing.T) {
	for _, x := range []struct {
		name, pattern string
		change        func(path string) error
	}{
		{"marker of a missing MANIFEST", "", create("marker.manifest.999999.MANIFEST-999999")},
		{"malformed marker", "", create("marker.manifest")},
		{"no MANIFEST marker", "marker.manifest.*", os.Remove},
		{"no format marker", "marker.format-version.*", os.Remove},
		{"garbled OPTIONS", "OPTIONS-*", garble},
		{"marker of an empty MANIFEST", "", func(dir string) error {
			check(t, create("MANIFEST-999999")(dir))
			return create("marker.manifest.999999.MANIFEST-999999")(dir)
		}},
	} {
		for _, database := range []string{"state", "log"} {
			t.Run(database+"/"+x.name, func(t *testing.T) {
				s := newSource(t)
				image := s.compactedImage()
				changeFiles(t, image, filepath.Join(database, x.pattern), x.change)
				if found, reported := s.scan(image); len(found) != 4 || !reported {
					t.Errorf("found %d messages (problems: %v), want 4 and a report of the damage", len(found), reported)
				}
			})
		}
	}
}

func TestLostStateIsReportedAndTheLogIsRead(t *testing.T) {
	for _, x := range []struct {
		name, pattern string
		change        func(path string) error
	}{
		{"no directory", "state", os.RemoveAll},
		{"empty directory", "state/*", os.Remove},
		{"no MANIFEST", "state/MANIFEST-*", os.Remove},
		{"garbled MANIFEST", "state/MANIFEST-*", garble},
		{"no tables", "state/*.sst", os.Remove},
		{"garbled tables", "state/*.sst", garble},
	} {
		t.Run(x.name, func(t *testing.T) {
			whole := newSource(t)
			for _, size := range []int{100, 2000, 600_000} {
				whole.accept(size, nil)
			}
			image := whole.image()
			changeFiles(t, image, x.pattern, x.change)
			if found, reported := whole.scan(image); len(found) != 3 || !reported {
				t.Errorf("with the whole log, found %d messages (problems: %v), want 3 and a report", len(found), reported)
			}
			compacted := newSource(t)
			image = compacted.compactedImage()
			changeFiles(t, image, x.pattern, x.change)
			if found, reported := compacted.scan(image); len(found) != 1 || !reported {
				t.Errorf("with a compacted log, found %d messages (problems: %v), want 1 and a report", len(found), reported)
			}
		})
	}
}

// A state from an older copy of the directory is intact, but lacks mail that the log has deleted since.
func TestStateThatEndsBeforeTheLogIsReported(t *testing.T) {
	for earlier := range 2 {
		s := newSource(t)
		for range earlier {
			s.accept(100, nil)
		}
		old := s.image()
		image := s.compactedImage()
		if found, reported := s.scan(image); len(found) != earlier+4 || reported {
			t.Errorf("found %d messages (problems: %v) in an intact directory, want %d", len(found), reported, earlier+4)
		}
		for _, name := range []string{"state", "marks"} {
			check(t, os.RemoveAll(filepath.Join(image, name)))
			check(t, os.Rename(filepath.Join(old, name), filepath.Join(image, name)))
		}
		if found, reported := s.scan(image); len(found) != earlier+1 || !reported {
			t.Errorf("found %d messages (problems: %v), want %d and a report", len(found), reported, earlier+1)
		}
	}
}

func TestReplicaWithoutRowsIsNoDamage(t *testing.T) {
	s := newSource(t)
	s.applies = false
	s.accept(100, nil)
	s.accept(100, nil)
	s.state.Update().Commit(s.index, 1, [32]byte{}) // as on a witness
	check(t, s.log.DeleteRange(1, 1))
	s.accept(100, nil)
	if found, reported := s.scan(s.image()); len(found) != 2 || reported {
		t.Errorf("found %d messages (problems: %v) on a witness, want 2", len(found), reported)
	}
	check(t, s.store.Drop(1))
	if found, reported := s.scan(s.image()); len(found) != 0 || reported {
		t.Errorf("found %d messages (problems: %v) of a dropped shard", len(found), reported)
	}
}
