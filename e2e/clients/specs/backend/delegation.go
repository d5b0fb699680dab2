package main

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// caller is an authenticated user.
type caller struct {
	Username string              `json:"username"`
	Groups   []string            `json:"groups"`
	Extra    map[string][]string `json:"extra,omitempty"`
	// Via is "front proxy" or "token".
	Via string `json:"via"`
}

// delegate leaves authentication and authorization to the API server.
type delegate struct {
	*account
	proxyCA                                              *x509.CertPool
	proxyNames, userHeaders, groupHeaders, extraPrefixes []string
}

// newDelegate learns from the API server how to recognize its front proxy.
func newDelegate() (*delegate, error) {
	a, err := newAccount()
	if err != nil {
		return nil, err
	}
	var published struct{ Data map[string]string }
	const path = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
	if err := a.call(http.MethodGet, path, nil, &published); err != nil {
		return nil, err
	}
	d := &delegate{account: a, proxyCA: x509.NewCertPool()}
	if !d.proxyCA.AppendCertsFromPEM([]byte(published.Data["requestheader-client-ca-file"])) {
		return nil, errors.New("the front proxy's CA is not published")
	}
	for key, into := range map[string]*[]string{
		"requestheader-allowed-names":        &d.proxyNames,
		"requestheader-username-headers":     &d.userHeaders,
		"requestheader-group-headers":        &d.groupHeaders,
		"requestheader-extra-headers-prefix": &d.extraPrefixes,
	} {
		if err := json.Unmarshal([]byte(published.Data[key]), into); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	return d, nil
}

func (d *delegate) isFrontProxy(r *http.Request) bool {
	if len(r.TLS.PeerCertificates) == 0 {
		return false
	}
	leaf := r.TLS.PeerCertificates[0]
	_, err := leaf.Verify(x509.VerifyOptions{Roots: d.proxyCA, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err == nil && slices.Contains(d.proxyNames, leaf.Subject.CommonName)
}

func (d *delegate) fromHeaders(headers http.Header) (caller, error) {
	user := caller{Via: "front proxy", Extra: map[string][]string{}}
	for name, values := range headers {
		is := func(listed string) bool { return strings.EqualFold(listed, name) }
		if slices.ContainsFunc(d.userHeaders, is) {
			user.Username = values[0]
		}
		if slices.ContainsFunc(d.groupHeaders, is) {
			user.Groups = append(user.Groups, values...)
		}
		for _, prefix := range d.extraPrefixes {
			if escaped, found := strings.CutPrefix(strings.ToLower(name), strings.ToLower(prefix)); found {
				key, err := url.PathUnescape(escaped)
				if err != nil {
					return caller{}, err
				}
				user.Extra[key] = values
			}
		}
	}
	if user.Username == "" {
		return caller{}, errors.New("the front proxy names no user")
	}
	// kube-apiserver asks for OpenAPI as a user without groups.
	if !slices.Contains(user.Groups, "system:authenticated") {
		user.Groups = append(user.Groups, "system:authenticated")
	}
	return user, nil
}

// authenticate prefers a token, so that one which the front proxy let through shows in Via.
func (d *delegate) authenticate(r *http.Request) (caller, error) {
	if token, found := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); found {
		var review struct {
			Status struct {
				Authenticated bool
				User          caller
			}
		}
		err := d.review("/apis/authentication.k8s.io/v1/tokenreviews", object{"token": token}, &review)
		if err == nil && !review.Status.Authenticated {
			err = errors.New("the token is not valid")
		}
		review.Status.User.Via = "token"
		return review.Status.User, err
	}
	if !d.isFrontProxy(r) {
		return caller{}, errors.New("neither a token nor the front proxy's certificate")
	}
	return d.fromHeaders(r.Header)
}

// allows takes the resourceAttributes or nonResourceAttributes of a SubjectAccessReview.
func (d *delegate) allows(user caller, spec object) (bool, error) {
	spec["user"], spec["groups"], spec["extra"] = user.Username, user.Groups, user.Extra
	var review struct{ Status struct{ Allowed bool } }
	err := d.review("/apis/authorization.k8s.io/v1/subjectaccessreviews", spec, &review)
	return review.Status.Allowed, err
}
