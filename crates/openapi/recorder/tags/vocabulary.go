package main

import (
	"errors"
	"fmt"
	"go/ast"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This page is generated from the engine's tables, and a test keeps it current.
const reference = "../../../../docs/reference/validation-tags.md"

var (
	// The markers of Kubernetes' other generators and of its linter.
	notValidation = regexp.MustCompile(`^\+k8s:((conversion|deepcopy|defaulter|openapi|prerelease-lifecycle)-gen|deprecated|openapi-model-package|validation-gen-nolint)\b`)
	remark        = regexp.MustCompile(`\s+(#|//).*`)
	tagOrFormat   = regexp.MustCompile(`\+k8s:(?:format="?)?([\w-]+)`)
	// 1.36 has other names for two tags.
	spellings = strings.NewReplacer("+k8s:discriminator", "+k8s:modeDiscriminator", "+k8s:member(", "+k8s:ifMode(", `since:"`, `since: "`)
)

// tagsIn returns the validation tags of a comment.
func tagsIn(comment *ast.CommentGroup) (tags []string) {
	for line := range strings.Lines(comment.Text()) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "+k8s:") && !notValidation.MatchString(line) {
			tags = append(tags, spellings.Replace(remark.ReplaceAllString(line, "")))
		}
	}
	return tags
}

// A vocabulary has the names of the tags and formats that the engine implements.
type vocabulary map[string]bool

func readVocabulary() vocabulary {
	names := vocabulary{}
	for _, row := range matchesIn(reference, "(?m)^\\| `([\\w-]+)") {
		names[row[1]] = true
	}
	return names
}

func (known vocabulary) verify(tags table) error {
	var unknown []error
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		for _, match := range tagOrFormat.FindAllStringSubmatch(strings.Join(tags[name], " "), -1) {
			if !known[match[1]] {
				unknown = append(unknown, fmt.Errorf("%s: the validation engine does not know %s", name, match[0]))
			}
		}
	}
	return errors.Join(unknown...)
}
