package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// A source finds the declarations of one release, and parses each package on first use.
type source struct {
	// The directory of each module.
	modules  map[string]string
	packages map[string]map[string]*declaration
}

// A declaration is that of a named type.
type declaration struct {
	*ast.TypeSpec
	file       *ast.File
	importPath string
	tags       []string
	constants  []*ast.ValueSpec
}

func download(version string) *source {
	modules := map[string]string{}
	for _, module := range []string{"k8s.io/api", "k8s.io/apimachinery"} {
		command := exec.Command("go", "mod", "download", "-json", module+"@"+version)
		// Outside the recorder's module, whose go.sum must not change.
		command.Dir, command.Stderr = os.TempDir(), os.Stderr
		output, err := command.Output()
		var result struct{ Dir string }
		if err != nil || json.Unmarshal(output, &result) != nil {
			log.Fatalf("cannot download %s@%s: %v\n%s", module, version, err, output)
		}
		modules[module] = result.Dir
	}
	return &source{modules, map[string]map[string]*declaration{}}
}

// find returns nil for a type that the release lacks, and for one of Go itself.
func (s *source) find(importPath, name string) *declaration {
	if s.packages[importPath] == nil {
		s.packages[importPath] = declarationsOf(importPath, s.parse(importPath))
	}
	return s.packages[importPath][name]
}

func (s *source) parse(importPath string) (files []*ast.File) {
	for module, directory := range s.modules {
		inside, isInside := strings.CutPrefix(importPath, module+"/")
		if !isInside {
			continue
		}
		for _, name := range must(filepath.Glob(filepath.Join(directory, inside, "*.go"))) {
			if !strings.Contains(filepath.Base(name), "generated") && !strings.HasSuffix(name, "_test.go") {
				files = append(files, must(parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)))
			}
		}
	}
	return files
}

func declarationsOf(importPath string, files []*ast.File) map[string]*declaration {
	types, constants := map[string]*declaration{}, map[string][]*ast.ValueSpec{}
	for _, file := range files {
		after := file.Name.End()
		for _, node := range file.Decls {
			if group, isGroup := node.(*ast.GenDecl); isGroup {
				for _, spec := range group.Specs {
					if named, isType := spec.(*ast.TypeSpec); isType {
						tags := append(tagsBetween(file, after, group.Pos()), tagsIn(named.Doc)...)
						types[named.Name.Name] = &declaration{named, file, importPath, tags, nil}
					} else if constant, isValue := spec.(*ast.ValueSpec); isValue && group.Tok == token.CONST {
						constants[typeOf(constant)] = append(constants[typeOf(constant)], constant)
					}
				}
			}
			after = node.End()
		}
	}
	for name, declared := range types {
		declared.constants = constants[name]
	}
	return types
}

// tagsBetween reads every comment before a type, because a blank line may set its tags apart.
func tagsBetween(file *ast.File, start, end token.Pos) (tags []string) {
	for _, comment := range file.Comments {
		if start < comment.Pos() && comment.End() < end {
			tags = append(tags, tagsIn(comment)...)
		}
	}
	return tags
}

// typeOf returns the T of `A T = "a"` and of `A = T("a")`.
func typeOf(constant *ast.ValueSpec) string {
	goType := constant.Type
	if len(constant.Values) == 1 {
		if conversion, isCall := constant.Values[0].(*ast.CallExpr); isCall {
			goType = conversion.Fun
		}
	}
	name, _ := goType.(*ast.Ident)
	return name.String()
}

// resolve finds the named type in an expression of `owner`, behind any pointers, lists and maps.
func (s *source) resolve(owner *declaration, goType ast.Expr) *declaration {
	switch goType := goType.(type) {
	case *ast.StarExpr:
		return s.resolve(owner, goType.X)
	case *ast.ArrayType:
		return s.resolve(owner, goType.Elt)
	case *ast.MapType:
		if key := s.resolve(owner, goType.Key); key != nil && key.tags != nil {
			log.Fatalf("%s: cannot record the tags of the map key %s", owner.Name, key.Name)
		}
		return s.resolve(owner, goType.Value)
	case *ast.Ident:
		return s.find(owner.importPath, goType.Name)
	case *ast.SelectorExpr:
		for _, imported := range owner.file.Imports {
			importPath, name := must(strconv.Unquote(imported.Path.Value)), goType.X.(*ast.Ident).Name
			if imported.Name.String() == name || imported.Name == nil && path.Base(importPath) == name {
				return s.find(importPath, goType.Sel.Name)
			}
		}
	}
	return nil
}
