package compile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/config"
)

func TestNeedsIncludeFilesThatTablesName(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"aliases": "all: :include:DIR/all\n", "all": "ann@corp.example\n:include:DIR/more\n", "more": ":include:DIR/all\n",
		"keys": "a.example dkim/a.key\nb.example /etc/b.key\nc.example dkim/a.key\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const text = "lookups: [{name: keys, file: keys}]\nrouters: [{redirect: {files: [aliases]}}]\ndkim: [{key: lookups.keys.get(from.domain)}]\n"
	f, err := config.Decode([]byte(text), dir+"/q.yaml", config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range FileRefs(f) {
		if !n.NodeSpecific {
			got = append(got, strings.ReplaceAll(n.Path+"<"+n.ReferencedFrom, dir+"/", ""))
		}
	}
	if want := []string{"keys<", "aliases<", "all<aliases", "more<all", "/etc/b.key<keys", "dkim/a.key<keys"}; !slices.Equal(got, want) {
		t.Errorf("Needs() = %v, want %v", got, want)
	}
}
