package main

import (
	"encoding/json"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"log"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// A comment has the markers of a type or field, such as +listType=map, which reflection cannot see.
type comment struct {
	markers []string
	hasText bool
}

// declarations are those of one package.
type declarations struct {
	// By type and field; the type's own has no field.
	comments map[[2]string]comment
	// The string constants by name, and by type.
	constants map[string]string
	ofType    map[string][]string
}

var packages = map[string]*declarations{}

func commentOf(goType reflect.Type, field string) comment {
	return packageAt(goType.PkgPath()).comments[[2]string{goType.Name(), field}]
}

func enumValues(goType reflect.Type) []string {
	if goType.PkgPath() == "" {
		return nil
	}
	if comment := commentOf(goType, ""); !comment.has("enum") && !comment.has("k8s:enum") {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(packageAt(goType.PkgPath()).ofType[goType.Name()])))
}

// defaultOf reads +default, which is JSON or ref(Constant).
func defaultOf(owner reflect.Type, comment comment) json.RawMessage {
	name, isReference := strings.CutPrefix(comment.value("default"), "ref(")
	if !isReference {
		return json.RawMessage(name)
	}
	value, known := packageAt(owner.PkgPath()).constants[strings.TrimSuffix(name, ")")]
	if !known {
		log.Fatalf("%s: cannot resolve the default ref(%s", owner, name)
	}
	return json.RawMessage(encode(value))
}

func packageAt(path string) *declarations {
	if packages[path] == nil {
		packages[path] = &declarations{map[[2]string]comment{}, map[string]string{}, map[string][]string{}}
		source := must(build.Import(path, ".", 0))
		for _, name := range source.GoFiles {
			if !strings.Contains(name, "generated") {
				packages[path].read(filepath.Join(source.Dir, name))
			}
		}
	}
	return packages[path]
}

func (found *declarations) read(path string) {
	file := must(parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments))
	for _, declaration := range file.Decls {
		group, isGroup := declaration.(*ast.GenDecl)
		if !isGroup {
			continue
		}
		for _, spec := range group.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				found.comments[[2]string{spec.Name.Name}] = parseComment(group.Doc)
				found.addFields(spec)
			case *ast.ValueSpec:
				if group.Tok == token.CONST && len(spec.Values) == 1 {
					found.addConstant(file, spec.Names[0].Name, spec.Type, spec.Values[0])
				}
			}
		}
	}
}

func (found *declarations) addFields(spec *ast.TypeSpec) {
	structType, isStruct := spec.Type.(*ast.StructType)
	if !isStruct {
		return
	}
	for _, field := range structType.Fields.List {
		name := typeName(field.Type)
		if len(field.Names) > 0 {
			name = field.Names[0].Name
		}
		found.comments[[2]string{spec.Name.Name, name}] = parseComment(field.Doc)
	}
}

func (found *declarations) addConstant(file *ast.File, name string, goType, value ast.Expr) {
	if conversion, isCall := value.(*ast.CallExpr); isCall {
		goType, value = conversion.Fun, conversion.Args[0]
	}
	if text, isString := found.evaluate(file, value); isString {
		found.constants[name] = text
		found.ofType[typeName(goType)] = append(found.ofType[typeName(goType)], text)
	}
}

// evaluate resolves a string literal, or the name of a string constant.
func (found *declarations) evaluate(file *ast.File, value ast.Expr) (text string, isString bool) {
	switch value := value.(type) {
	case *ast.BasicLit:
		if value.Kind == token.STRING {
			return must(strconv.Unquote(value.Value)), true
		}
	case *ast.Ident:
		text, isString = found.constants[value.Name]
	case *ast.SelectorExpr:
		for _, imported := range file.Imports {
			path, name := must(strconv.Unquote(imported.Path.Value)), typeName(value.X)
			if imported.Name.String() == name || imported.Name == nil && filepath.Base(path) == name {
				return packageAt(path).evaluate(nil, value.Sel)
			}
		}
	}
	return text, isString
}

func typeName(expression ast.Expr) string {
	switch expression := expression.(type) {
	case *ast.Ident:
		return expression.Name
	case *ast.SelectorExpr:
		return expression.Sel.Name
	}
	return "?"
}

func parseComment(group *ast.CommentGroup) (parsed comment) {
	for line := range strings.Lines(group.Text()) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "+") {
			parsed.markers = append(parsed.markers, line)
		} else if line != "" {
			parsed.hasText = true
		}
	}
	return parsed
}

func (c comment) values(name string) (values []string) {
	for _, marker := range c.markers {
		if key, value, _ := strings.Cut(marker[1:], "="); key == name {
			values = append(values, value)
		}
	}
	return values
}

func (c comment) has(name string) bool {
	return c.values(name) != nil
}

func (c comment) value(name string) string {
	return append(c.values(name), "")[0]
}

func (c comment) startingWith(prefixes ...string) (markers []string) {
	for _, marker := range c.markers {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(marker[1:], prefix) }) {
			markers = append(markers, marker)
		}
	}
	return markers
}
