package main

import (
	"go/ast"
	"log"
	"reflect"
	"slices"
	"strings"
)

// A walk collects the tags of kinds and of all that they contain.
type walk struct {
	source *source
	tags   table
	seen   map[*declaration]bool
}

func newWalk(source *source) *walk {
	return &walk{source, table{}, map[*declaration]bool{}}
}

func (w *walk) addKind(importPath, name string) {
	w.add(w.source.find(importPath, name))
}

// add records a struct. Any other named type has no table, so it returns that type's tags for the field.
func (w *walk) add(declared *declaration) (ofField []string) {
	if declared == nil {
		return nil
	}
	if _, isStruct := declared.Type.(*ast.StructType); !isStruct {
		return append(enumTags(declared), w.add(w.source.resolve(declared, declared.Type))...)
	}
	if !w.seen[declared] {
		w.seen[declared] = true
		parts := strings.Split(declared.importPath, "/")
		w.addStruct(strings.Join(append(parts[len(parts)-2:], declared.Name.Name), "."), declared)
	}
	return nil
}

// addStruct flattens embedded structs, as JSON does.
func (w *walk) addStruct(name string, declared *declaration) {
	w.tags[name] = append(w.tags[name], declared.tags...)
	fields := declared.Type.(*ast.StructType).Fields.List
	isDiscriminated := slices.ContainsFunc(fields, func(field *ast.Field) bool {
		return strings.Contains(field.Doc.Text(), "+k8s:unionDiscriminator")
	})
	for _, field := range fields {
		if field.Tag == nil {
			continue
		}
		jsonName, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
		tags, inner := tagsIn(field.Doc), w.source.resolve(declared, field.Type)
		if isDiscriminated {
			nameMember(tags, field)
		}
		switch {
		case jsonName != "" && jsonName != "-":
			w.tags[name+"."+jsonName] = append(tags, w.add(inner)...)
		case tags != nil:
			log.Fatalf("%s: cannot record %v on a field without a name in JSON", name, tags)
		case jsonName == "" && field.Names == nil && inner != nil:
			w.addStruct(name, inner)
		}
	}
}

// nameMember spells out the value that selects a member of a union. It is the field's name in Go, which the tables lack.
func nameMember(tags []string, field *ast.Field) {
	for index, tag := range tags {
		if strings.HasSuffix(tag, "+k8s:unionMember") {
			tags[index] += `(memberName: "` + field.Names[0].Name + `")`
		}
	}
}

// enumTags returns the `enum` of a string type, with the constants as its arguments.
func enumTags(declared *declaration) (tags []string) {
	for _, tag := range declared.tags {
		if !strings.HasSuffix(tag, "+k8s:enum") {
			log.Fatalf("%s: cannot record %s on a type that is no struct", declared.Name, tag)
		}
		tags = append(tags, tag+enumArguments(declared))
	}
	return tags
}

// enumArguments is empty if a constant is no literal. The values that OpenAPI lists apply then.
func enumArguments(declared *declaration) string {
	var values []string
	for _, constant := range declared.constants {
		if tags := tagsIn(constant.Doc); tags != nil {
			log.Fatalf("%s: cannot record %v on a constant", constant.Names[0], tags)
		}
		if literal, isLiteral := constant.Values[0].(*ast.BasicLit); isLiteral {
			values = append(values, literal.Value)
		}
	}
	if len(values) < len(declared.constants) {
		return ""
	}
	slices.Sort(values)
	return "(" + strings.Join(slices.Compact(values), ", ") + ")"
}
