package replicas

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// writeKeys writes an EncryptionConfiguration for everything. Each name is a letter of base64.
func writeKeys(t *testing.T, path string, names ...string) {
	var keys []any
	for _, name := range names {
		keys = append(keys, object{"name": name, "secret": strings.Repeat(name, 43) + "="})
	}
	rule := object{"resources": []any{"*.*"}, "providers": []any{object{"aesgcm": object{"keys": keys}}}}
	text, err := json.Marshal(object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": []any{rule}})
	must(t, err)
	must(t, os.WriteFile(path+".new", text, 0o600))
	must(t, os.Rename(path+".new", path))
}

func TestReplicasEncryptAtRest(t *testing.T) {
	t.Parallel()
	members := startEtcd(t, 1, "http")
	member, backup := members[0], t.TempDir()
	start := func(names ...string) (*process, string) {
		path := filepath.Join(t.TempDir(), "keys")
		writeKeys(t, path, names...)
		return startReplicas(t, 1, members, "--encryption-provider-config="+path, "--encryption-provider-config-automatic-reload")[0], path
	}
	a, keysOfA := start("A")
	b, keysOfB := start("A")
	secret := func(name string) object { return named(name, object{"data": object{"a": "aGlkZGVu"}}) }
	reads := func(replica *process, name string) {
		replica.until(t, secrets+"/"+name, 200)
		if found := replica.expect(t, 200, "GET", secrets+"/"+name, nil); at(found, "data.a") != "aGlkZGVu" {
			t.Fatal(found)
		}
	}

	t.Run("a quota holds", func(t *testing.T) {
		a.expect(t, 201, "POST", namespace+"/resourcequotas", named("few", object{"spec": object{"hard": object{"secrets": "3"}}}))
		eventually(t, "the first count", func() bool {
			return at(b.expect(t, 200, "GET", namespace+"/resourcequotas/few", nil), "status.used.secrets") == "0"
		})
		a.expect(t, 201, "POST", secrets, secret("kept"))
		reads(b, "kept")
		if created := together([]*process{a, b}, 10, secrets, secret); created != 2 {
			t.Fatal("Secrets:", created)
		}
	})

	t.Run("etcd's file has no object and no private key", func(t *testing.T) {
		member.copyData(t, member.directory(), backup)
		file, err := os.ReadFile(filepath.Join(backup, "member", "snap", "db"))
		must(t, err)
		for text, expected := range map[string]bool{"k8s:enc:aesgcm:v1:A:": true, "aGlkZGVu": false, `"metadata"`: false, "PRIVATE KEY": false} {
			if bytes.Contains(file, []byte(text)) != expected {
				t.Error(text, !expected)
			}
		}
	})

	t.Run("a restore is followed", func(t *testing.T) {
		b.until(t, secrets, 200)
		b.until(t, "/readyz", 200)
		b.expect(t, 200, "DELETE", secrets+"/kept", nil)
		a.until(t, secrets+"/kept", 404)
		member.copyData(t, backup, member.directory())
		reads(a, "kept")
		reads(b, "kept")
	})

	t.Run("a replica that lacks a key waits for it", func(t *testing.T) {
		// Or the end of the restore would pass for the missing key.
		b.until(t, "/readyz", 200)
		writeKeys(t, keysOfA, "E", "A")
		b.until(t, "/readyz", 500)
		b.expect(t, 503, "GET", secrets, nil)
		b.expect(t, 503, "POST", configMaps, named("a", nil))
		writeKeys(t, keysOfB, "A", "E")
		b.until(t, "/readyz", 200)
		reads(b, "kept")
	})
}
