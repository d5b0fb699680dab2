// Records the validation tags of every release in ../../data/tags, from the comments in k8s.io/api and
// k8s.io/apimachinery. It parses these modules without compiling them. Run it in this directory:
//
//	go run . [-check]
package main

import (
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const (
	data          = "../../data/"
	releasesTable = "../../../features/src/table/mod.rs"
)

// A table has the tags of types and fields, by names such as core.v1.Secret.type.
type table map[string][]string

func main() {
	log.SetFlags(0)
	onlyCheck := flag.Bool("check", false, "fail if the file differs, instead of writing it")
	flag.Parse()
	text, path := recordReleases(), data+"tags/recorded.txt"
	if !*onlyCheck {
		check(os.WriteFile(path, []byte(text), 0o644))
	} else if string(must(os.ReadFile(path))) != text {
		log.Fatalf("%s is not what the recorder writes", path)
	}
}

func recordReleases() string {
	text := "# Written by recorder/tags. Each release lists the types and fields whose tags differ from the release before.\n"
	engine, before := readVocabulary(), table{}
	kinds := matchesIn(data+"resources.jsonl", `"type":"io\.k8s\.api\.(\w+)\.(\w+)\.(\w+)"`)
	for _, release := range matchesIn(releasesTable, `\((\d+), (\d+)\)`) {
		minor, patch := release[1], release[2]
		walk := newWalk(download("v0." + minor + "." + patch))
		for _, kind := range kinds {
			walk.addKind("k8s.io/api/"+kind[1]+"/"+kind[2], kind[3])
		}
		if err := engine.verify(walk.tags); err != nil {
			log.Fatalf("cannot record 1.%s:\n%v\nSee docs/development/adding-a-validation-tag.md.", minor, err)
		}
		text += fmt.Sprintf("\n[1.%s]\n%s", minor, difference(before, walk.tags))
		before = walk.tags
	}
	return text
}

// difference has a line for each name whose tags changed. A name alone has lost its tags.
func difference(before, after table) string {
	both := maps.Clone(before)
	maps.Copy(both, after)
	var lines strings.Builder
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if !slices.Equal(before[name], after[name]) {
			fmt.Fprintln(&lines, strings.Join(append([]string{name}, after[name]...), " "))
		}
	}
	return lines.String()
}

func matchesIn(path, pattern string) [][]string {
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(string(must(os.ReadFile(path))), -1)
	if found == nil {
		log.Fatalf("nothing in %s matches %s", path, pattern)
	}
	return found
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
