// Command oracle serves CRDs and custom resources with the library that kube-apiserver uses for them,
// as the reference of `e2e diff --oracle`. It reads no kubeconfig, and listens and connects only on loopback.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"

	extensions "k8s.io/apiextensions-apiserver/pkg/apiserver"
	"k8s.io/apiextensions-apiserver/pkg/cmd/server/options"
	"k8s.io/apiextensions-apiserver/pkg/generated/openapi"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/request/bearertoken"
	"k8s.io/apiserver/pkg/authentication/token/tokenfile"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	naming "k8s.io/apiserver/pkg/endpoints/openapi"
	"k8s.io/apiserver/pkg/server"
	"k8s.io/apiserver/pkg/util/feature"
	"k8s.io/apiserver/pkg/util/webhook"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
)

var (
	port   = flag.Int("secure-port", 0, "the port on 127.0.0.1")
	etcd   = flag.String("etcd-servers", "", "the URL of a disposable etcd on loopback")
	tokens = flag.String("token-auth-file", "", "bearer tokens; only those of system:masters are authorized")
	gates  = flag.String("feature-gates", "", "gates of the libraries, as Name=true,Other=false")
)

func main() {
	flag.Parse()
	if err := serve(); err != nil {
		fmt.Fprintln(os.Stderr, "oracle:", err)
		os.Exit(1)
	}
}

func serve() error {
	if *port == 0 || *etcd == "" || *tokens == "" {
		return errors.New("--secure-port, --etcd-servers and --token-auth-file are required")
	}
	if address, err := url.Parse(*etcd); err != nil || !isLoopback(address.Host) {
		return fmt.Errorf("--etcd-servers: %q is not a URL with a loopback IP address and a port", *etcd)
	}
	config, err := configure()
	if err != nil {
		return err
	}
	oracle, err := config.Complete().New(server.NewEmptyDelegate())
	if err != nil {
		return err
	}
	oracle.GenericAPIServer.Handler.NonGoRestfulMux.HandleFunc("/stability", func(out http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(out, strings.Join(stabilityLevels(), ""))
	})
	return oracle.GenericAPIServer.PrepareRun().RunWithContext(context.Background())
}

// configure applies only those of the library's options that need no other API server.
func configure() (*extensions.Config, error) {
	users, err := tokenfile.NewCSV(*tokens)
	if err != nil {
		return nil, fmt.Errorf("--token-auth-file: %w", err)
	}
	if err := feature.DefaultMutableFeatureGate.Set(*gates); err != nil {
		return nil, fmt.Errorf("--feature-gates: %w", err)
	}
	defaults := options.NewCustomResourceDefinitionsServerOptions(os.Stdout, os.Stderr)
	serving, storage := defaults.RecommendedOptions.SecureServing, defaults.RecommendedOptions.Etcd
	serving.BindAddress, serving.BindPort = net.IPv4(127, 0, 0, 1), *port
	serving.ServerCert.CertDirectory = "" // The certificate stays in memory.
	storage.StorageConfig.Transport.ServerList = []string{*etcd}
	// The library has a helper for this, but its signature differs between releases.
	customStorage, customConfig := *storage, server.NewConfig(extensions.Codecs)
	customStorage.StorageConfig.Codec = unstructured.UnstructuredJSONScheme
	customStorage.SkipHealthEndpoints = true

	config := server.NewRecommendedConfig(extensions.Codecs)
	if err := errors.Join(
		defaults.Complete(),
		defaults.ServerRunOptions.ApplyTo(&config.Config),
		serving.MaybeDefaultWithSelfSignedCerts("localhost", nil, nil),
		serving.ApplyTo(&config.SecureServing, &config.LoopbackClientConfig),
		storage.ApplyTo(&config.Config),
		customStorage.ApplyTo(customConfig),
	); err != nil {
		return nil, err
	}
	config.LoopbackClientConfig.UserAgent = "kube-apiserver" // It names the controllers in managedFields.
	config.MergedResourceConfig = extensions.DefaultAPIResourceConfigSource()
	config.Authentication.Authenticator = bearertoken.New(users)
	config.Authorization.Authorizer = authorizerfactory.NewPrivilegedGroups(user.SystemPrivilegedGroup)
	config.AdmissionControl = admission.NewChainHandler()
	// The library publishes CRDs in OpenAPI v3 only if it also serves v2.
	names := naming.NewDefinitionNamer(extensions.Scheme, scheme.Scheme)
	config.OpenAPIConfig = server.DefaultOpenAPIConfig(openapi.GetOpenAPIDefinitions, names)
	config.OpenAPIV3Config = server.DefaultOpenAPIV3Config(openapi.GetOpenAPIDefinitions, names)

	return &extensions.Config{GenericConfig: config, ExtraConfig: extensions.ExtraConfig{
		CRDRESTOptionsGetter: customConfig.RESTOptionsGetter,
		ServiceResolver:      webhook.NewDefaultServiceResolver(),
		AuthResolverWrapper: func(webhook.AuthenticationInfoResolver) webhook.AuthenticationInfoResolver {
			return loopbackWebhooks{}
		},
	}}, nil
}

// loopbackWebhooks calls conversion webhooks without credentials, and none on another host.
type loopbackWebhooks struct{}

func (loopbackWebhooks) ClientConfigFor(hostPort string) (*rest.Config, error) {
	if !isLoopback(hostPort) {
		return nil, fmt.Errorf("the webhook at %s is not on loopback", hostPort)
	}
	return &rest.Config{}, nil
}

func (loopbackWebhooks) ClientConfigForService(name, namespace string, _ int) (*rest.Config, error) {
	return nil, fmt.Errorf("the webhook is the Service %s/%s, and the oracle has no Services", namespace, name)
}

func isLoopback(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	return err == nil && net.ParseIP(host).IsLoopback()
}
