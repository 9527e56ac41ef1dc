package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/klauspost/compress/zstd"

	"quorumta/bench/harness"
)

// markedMail maps each kind of mail to the random text that only its content has.
type markedMail map[string]string

// sendMarkedMail submits one message of each kind. All of them stay queued, or their bounce does.
func sendMarkedMail(t *testing.T, n *harness.Node) markedMail {
	t.Helper()
	markers := markedMail{}
	for kind, to := range map[string]string{"small": "later", "large": "later", "bounced": "bad", "journaled": "later-journaled", "edited": "later"} {
		marker := rand.Text()
		markers[kind] = marker
		text := fmt.Sprintf("Subject: %s\r\nMessage-ID: <%s@us.example>\r\nX-Kind: %s\r\n\r\n", marker, rand.Text(), kind)
		lines := 100
		if kind == "large" {
			lines = 20_000
		}
		text += strings.Repeat("The code is "+marker+".\r\n", lines)
		waitFor(t, "the message to be accepted", func(context.Context) bool {
			return testSubmit(n.SMTP, "later-sender@us.example", to+"@x.example", text) == nil
		})
	}
	return markers
}

// sendPastWitness sends marked mail, and waits until the queue has the given number of deferred messages. It returns
// what the witness has then stored. A witness keeps only the entries that a node lacks, so the second one is down.
func sendPastWitness(t *testing.T, c *harness.Cluster, queued int) (markedMail, [][]byte) {
	t.Helper()
	first, second, witness := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	second.Kill()
	markers := sendMarkedMail(t, first)
	awaitDeferred := func() {
		waitFor(t, "all mail to be deferred", func(ctx context.Context) bool {
			var count harness.QueueCount
			return first.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Total == queued && count.Deferred == queued
		})
	}
	awaitDeferred()
	witness.Kill()
	texts := readableTexts(t, filepath.Dir(witness.Config))
	if err := errors.Join(witness.Start(), second.Start(), second.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
	awaitDeferred()
	return markers, texts
}

// foundIn returns the kinds whose marker occurs in one of the texts, sorted.
func (m markedMail) foundIn(texts [][]byte) (kinds []string) {
	for kind, marker := range m {
		// LZ compression may replace a few bytes of the first occurrence with a reference, so any half counts.
		has := func(text []byte) bool {
			return bytes.Contains(text, []byte(marker[:len(marker)/2])) || bytes.Contains(text, []byte(marker[len(marker)/2:]))
		}
		if slices.ContainsFunc(texts, has) {
			kinds = append(kinds, kind)
		}
	}
	slices.Sort(kinds)
	return kinds
}

// readableTexts returns everything that can be read at a path without a key: each file, the Zstandard and gzip
// streams inside it, and the keys and values of each database.
func readableTexts(t *testing.T, root string) (texts [][]byte) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || !entry.Type().IsRegular():
			return err
		case entry.Name() == "LOCK":
			texts = append(texts, databaseRows(t, filepath.Dir(path))...)
		}
		text, err := os.ReadFile(path)
		texts = append(texts, text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range texts {
		texts = append(texts, decompressedStreams(text)...)
	}
	return texts
}

// quietLogger drops Pebble's informational messages.
type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

// databaseRows returns the keys and values of a Pebble database, which compresses its blocks.
func databaseRows(t *testing.T, dir string) (rows [][]byte) {
	t.Helper()
	db, err := pebble.Open(dir, &pebble.Options{ReadOnly: true, Logger: quietLogger{pebble.DefaultLogger}})
	if err != nil {
		t.Fatal(err)
	}
	it, err := db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for it.First(); it.Valid(); it.Next() {
		rows = append(rows, slices.Concat(it.Key(), it.Value()))
	}
	if err := errors.Join(it.Close(), db.Close()); err != nil {
		t.Fatal(err)
	}
	return rows
}

// decompressedStreams returns whatever decompresses at each Zstandard or gzip signature in text.
func decompressedStreams(text []byte) (streams [][]byte) {
	for magic, open := range map[string]func(io.Reader) (io.ReadCloser, error){
		"\x1f\x8b\x08": func(r io.Reader) (io.ReadCloser, error) { return gzip.NewReader(r) },
		"\x28\xb5\x2f\xfd": func(r io.Reader) (io.ReadCloser, error) {
			d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
			if err != nil {
				return nil, err
			}
			return d.IOReadCloser(), nil
		},
	} {
		for rest := text; bytes.Contains(rest, []byte(magic)); rest = rest[1:] {
			rest = rest[bytes.Index(rest, []byte(magic)):]
			if r, err := open(bytes.NewReader(rest)); err == nil {
				stream, _ := io.ReadAll(r) // other data follows the stream
				streams = append(streams, stream)
				_ = r.Close()
			}
		}
	}
	return streams
}

// startMarkerCluster starts two nodes in different zones, which makes them compress content, and a witness.
func startMarkerCluster(t *testing.T, hop *deferringHop) *harness.Cluster {
	c := startCluster(t, harness.ClusterOptions{Nodes: 2, Smarthost: hop.Start(t), Edit: func(name string, config []byte) []byte {
		if name == "n3" { // a joining node inherits the shared settings
			return config
		}
		text := replaceOnce(t, string(config), "keep: {", "keep: {subjects: false, content: 1h, ")
		text = replaceOnce(t, text, "return: headers", "return: full")
		text = replaceOnce(t, text, "    - {name: loopback,", "    - {name: watched, if: 'rcpt.local == \"later-journaled\"', journal: later@archive.example}\n    - {name: loopback,")
		return harness.AddSettings([]byte(text), "cluster.zone: zone-"+name,
			`policy.content: [{name: tag, if: 'header["X-Kind"] == "edited"', headers_remove: [Subject], headers_add: ['Subject: [TAG] ${header["Subject"]}']}]`)
	}})
	witness, err := c.Join(t.Context(), "n3", "", "--witness")
	if err == nil {
		err = witness.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the witness to vote", func(ctx context.Context) bool {
		var s harness.ClusterStatus
		err := c.Nodes[0].Query(ctx, &s, "cluster", "status")
		votes, _ := s.CountReplicas(witness.Name)
		return err == nil && votes == len(s.Shards)
	})
	return c
}

// Mail from before encryption is turned on is the control: the search must find all of it in every place in which
// it must find none of the later mail, nor the key.
func TestEncryptedMailLeavesNoTrace(t *testing.T) {
	t.Parallel()
	hop := newDeferringHop()
	c := startMarkerCluster(t, hop)
	first, keyFile, backup := c.Nodes[0], filepath.Join(t.TempDir(), "keys"), filepath.Join(t.TempDir(), "backup")
	const queued = 6 // four messages, a bounce and a journal report
	plain, witnessBefore := sendPastWitness(t, c, queued)

	var key struct{ ID string }
	decode(t, must(t, "encryption", "new-key", keyFile, "--json"), &key)
	for _, n := range c.Nodes[:2] {
		config, err := os.ReadFile(n.Config)
		if err := errors.Join(err,
			os.WriteFile(n.Config, harness.AddSettings(config, "encryption: {key_command: [/bin/cat, "+keyFile+"]}"), 0o644)); err != nil {
			t.Fatal(err)
		}
		must(t, "reload", "--config", n.Config)
	}
	for _, n := range c.Nodes[:2] {
		waitFor(t, "the key to be active", func(ctx context.Context) bool {
			var s struct {
				Encryption struct{ Active string }
			}
			return n.Query(ctx, &s, "cluster", "status") == nil && s.Encryption.Active == key.ID
		})
	}
	checkKeyReload(t, first, keyFile)
	encrypted, witnessAfter := sendPastWitness(t, c, 2*queued)
	eventually(t, first, "cluster", "backup", backup)
	checkBackupNeedsKey(t, backup, keyFile, encrypted)

	hop.open.Store(true)
	eventually(t, first, "queue", "retry", "--all")
	waitEmpty(t, c)
	var delivered []byte
	for _, m := range hop.Messages() {
		delivered = append(delivered, m.Content...)
	}
	for _, m := range []markedMail{plain, encrypted} {
		if got := m.foundIn([][]byte{delivered}); len(got) != len(m) || !bytes.Contains(delivered, []byte("Subject: [TAG] "+m["edited"])) {
			t.Errorf("the next hop received the kinds %v, want all, and the edited subject", got)
		}
	}

	c.Kill()
	keys, err := os.ReadFile(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(keys), "\n")
	encrypted["key"] = strings.Fields(line)[0]
	places := map[string][][]byte{"the backup": readableTexts(t, backup), "n3": slices.Concat(witnessBefore, witnessAfter)}
	for _, n := range c.Nodes {
		places[n.Name] = append(places[n.Name], readableTexts(t, filepath.Dir(n.Config))...) // includes the node's log
	}
	for place, texts := range places {
		if leaked := encrypted.foundIn(texts); len(leaked) > 0 {
			t.Errorf("%s reveals %v", place, leaked)
		}
		if found := plain.foundIn(texts); len(found) != len(plain) {
			t.Errorf("of the unencrypted mail, the search finds only %v in %s", found, place)
		}
	}
}

// checkKeyReload checks that a reload reports a failing key command, and a change in the keys that it prints.
func checkKeyReload(t *testing.T, n *harness.Node, keyFile string) {
	t.Helper()
	if err := os.Rename(keyFile, keyFile+".kept"); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "keeps its previous encryption keys", "reload", "--config", n.Config)
	keys, err := os.ReadFile(keyFile + ".kept")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{must(t, "encryption", "new-key", "-") + string(keys), string(keys)} {
		if err := os.WriteFile(keyFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if said := must(t, "reload", "--config", n.Config); !strings.Contains(said, "applied changes to encryption") && text == string(keys) {
			t.Errorf("reload printed %q after a key was removed", said)
		}
	}
}

// checkBackupNeedsKey reads every queued message from a backup. Those with the markers must need the key.
func checkBackupNeedsKey(t *testing.T, backup, keyFile string, markers markedMail) {
	t.Helper()
	var list struct{ Messages []struct{ ID string } }
	decode(t, must(t, "queue", "list", "--backup", backup, "--json"), &list)
	var texts [][]byte
	for _, m := range list.Messages {
		saved := filepath.Join(t.TempDir(), "message")
		show := []string{"queue", "show", m.ID, "--backup", backup, "--content", saved}
		if _, problem, _ := command(t, show...); !strings.Contains(problem, "--key-file") {
			continue
		}
		must(t, append(show, "--key-file", keyFile)...)
		text, err := os.ReadFile(saved)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, text)
	}
	if found := markers.foundIn(texts); len(found) != len(markers) {
		t.Errorf("the messages that need the key are of the kinds %v, want all", found)
	}
}
