// Records the types of the built-in kinds from the version of k8s.io/api that it is built with, and
// prints what differs from the release before. The script `record` runs it.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/client-go/kubernetes/scheme"
	apiregistration "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
)

// The minor version whose file has every type. A later one's has those that it adds or changes.
const base = 37

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: recorder MINOR CRATE")
	}
	minor, crate := must(strconv.Atoi(os.Args[1])), os.Args[2]
	if minor < base {
		log.Fatalf("releases before 1.%d are rows in crates/features", base)
	}
	check(apiextensions.AddToScheme(scheme.Scheme))
	check(apiregistration.AddToScheme(scheme.Scheme))
	types := recordServed(crate)
	reportTypesInRust(crate, types)

	before := table{}
	for earlier := base; earlier < minor; earlier++ {
		for text := range bytes.Lines(must(os.ReadFile(file(crate, earlier)))) {
			var line typeLine
			check(json.Unmarshal(text, &line))
			before[line.Name] = &line
		}
	}
	var lines bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(types)) {
		if line := types[name]; !line.inRust && encode(line) != encode(before[name]) {
			fmt.Fprintln(&lines, encode(line))
			if minor > base {
				reportChanges(before[name], line)
			}
		}
	}
	check(os.WriteFile(file(crate, minor), lines.Bytes(), 0o644))
}

func file(crate string, minor int) string {
	if minor == base {
		return filepath.Join(crate, "data/types.jsonl")
	}
	return filepath.Join(crate, fmt.Sprintf("data/types-1.%d.jsonl", minor))
}

// recordServed records the kinds of resources.jsonl, and prints the stable ones that it lacks.
func recordServed(crate string) table {
	resources := must(os.ReadFile(filepath.Join(crate, "data/resources.jsonl")))
	stable := regexp.MustCompile(`\.v\d+\.`)
	kinds := map[string]reflect.Type{}
	for _, goType := range scheme.Scheme.AllKnownTypes() {
		if _, isObject := goType.FieldByName("TypeMeta"); isObject {
			kinds[openAPIName(goType)] = goType
		}
	}
	types := table{}
	for _, match := range regexp.MustCompile(`"type":"(io\.[^"]+)"`).FindAllStringSubmatch(string(resources), -1) {
		if kinds[match[1]] == nil {
			// A test of the crate fails if no release has it.
			fmt.Println("not in this release:", match[1])
			continue
		}
		types.add(kinds[match[1]], false)
	}
	for _, name := range slices.Sorted(maps.Keys(kinds)) {
		_, isObject := kinds[name].FieldByName("ObjectMeta")
		if isObject && stable.MatchString(name) && types[name] == nil && kinds[name+"List"] != nil {
			fmt.Println("not in resources.jsonl:", name)
		}
	}
	return types
}

func encode(value any) string {
	return string(must(json.Marshal(value)))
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
