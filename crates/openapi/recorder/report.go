package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// reportChanges prints a line for a new type, and for each field that is added, changed or removed.
func reportChanges(before, after *typeLine) {
	name := strings.TrimPrefix(after.Name, "io.k8s.api.")
	if before == nil {
		fmt.Println("new type", name)
		before = &typeLine{}
	}
	old := map[string]fieldLine{}
	for _, field := range before.Fields {
		old[field.Name] = field
	}
	for _, field := range after.Fields {
		if was, known := old[field.Name]; !known {
			fmt.Printf("added %s.%s %s\n", name, field.Name, strings.Join(field.unrecorded, " "))
		} else if encode(was) != encode(field) {
			fmt.Printf("changed %s.%s\n  from %s\n  to   %s\n", name, field.Name, encode(was), encode(field))
		}
		delete(old, field.Name)
	}
	for _, field := range slices.Sorted(maps.Keys(old)) {
		fmt.Printf("removed %s.%s\n", name, field)
	}
}

// reportTypesInRust prints the types that crate api defines with other fields than Go has now.
func reportTypesInRust(crate string, types table) {
	var known map[string][][2]string
	check(json.Unmarshal(must(os.ReadFile(filepath.Join(crate, "tests/data/presence-of-rust-types.json"))), &known))
	for _, name := range slices.Sorted(maps.Keys(types)) {
		var fields [][2]string
		for _, field := range types[name].Fields {
			fields = append(fields, [2]string{field.Name, field.Presence})
		}
		if types[name].inRust && !slices.Equal(fields, known[name]) {
			fmt.Println("differs from crate api:", name, encode(fields))
		}
	}
}
