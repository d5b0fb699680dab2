package main

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	conditions "k8s.io/apiserver/pkg/authorization/cel"
	decisions "k8s.io/apiserver/pkg/authorization/metrics"
	authentication "k8s.io/apiserver/pkg/server/options/authenticationconfig/metrics"
	authorization "k8s.io/apiserver/pkg/server/options/authorizationconfig/metrics"
	encryption "k8s.io/apiserver/pkg/server/options/encryptionconfig/metrics"
	"k8s.io/apiserver/pkg/storage/value"
	flowcontrol "k8s.io/apiserver/pkg/util/flowcontrol/metrics"
	proxy "k8s.io/apiserver/pkg/util/proxy/metrics"
	webhook "k8s.io/apiserver/plugin/pkg/authorizer/webhook/metrics"
	"k8s.io/component-base/metrics/legacyregistry"
)

// stabilityLevels lists the libraries' metrics with their help texts, which name the level. /metrics lacks those without a series.
func stabilityLevels() (lines []string) {
	// The oracle does not run the parts that register these.
	for _, register := range []func(){
		authentication.RegisterMetrics, authorization.RegisterMetrics, authorizerfactory.RegisterMetrics,
		conditions.RegisterMetrics, decisions.RegisterMetrics, encryption.RegisterMetrics,
		flowcontrol.Register, proxy.Register, value.RegisterMetrics, webhook.RegisterWebhookMetrics,
	} {
		register()
	}
	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		legacyregistry.Registerer().(prometheus.Collector).Describe(descriptions)
	}()
	nameAndHelp := regexp.MustCompile(`fqName: "(\w+)", help: "(.*?)", `)
	for description := range descriptions {
		if match := nameAndHelp.FindStringSubmatch(description.String()); match != nil {
			lines = append(lines, fmt.Sprintln(match[1], match[2]))
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}
