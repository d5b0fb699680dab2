package main

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"strconv"
)

type object = map[string]any

// events returns the clients' events from an offset on, with short IDs and without unused fields.
func events(auditLog string, offset int64) []object {
	file := must(os.Open(auditLog))
	defer file.Close()
	must(file.Seek(offset, io.SeekStart))
	var kept []object
	ids := map[any]string{}
	for lines := bufio.NewScanner(file); lines.Scan(); {
		var event object
		// The last line may be incomplete.
		if json.Unmarshal(lines.Bytes(), &event) != nil || event["impersonatedUser"] == nil {
			continue
		}
		if ids[event["auditID"]] == "" {
			ids[event["auditID"]] = strconv.Itoa(len(ids))
		}
		event["auditID"], event["user"] = ids[event["auditID"]], event["impersonatedUser"]
		for _, field := range []string{"kind", "apiVersion", "level", "impersonatedUser", "objectRef"} {
			delete(event, field)
		}
		annotations, _ := event["annotations"].(object)
		delete(annotations, "authorization.k8s.io/reason")
		kept = append(kept, event)
	}
	return kept
}

func writeGzip(path string, lines ...object) {
	file := must(os.Create(path))
	packed := must(gzip.NewWriterLevel(file, gzip.BestCompression))
	for _, line := range lines {
		check(json.NewEncoder(packed).Encode(line))
	}
	check(packed.Close())
	check(file.Close())
}
