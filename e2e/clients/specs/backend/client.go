package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"
)

const accountFolder = "/var/run/secrets/kubernetes.io/serviceaccount/"

// account makes requests as the pod's ServiceAccount. It trusts the cluster's CA and the pod's own.
type account struct {
	client *http.Client
	token  string
}

func newAccount() (*account, error) {
	roots := x509.NewCertPool()
	for _, file := range []string{accountFolder + "ca.crt", certificateFile} {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		roots.AppendCertsFromPEM(text)
	}
	token, err := os.ReadFile(accountFolder + "token")
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	return &account{&http.Client{Transport: transport, Timeout: 30 * time.Second}, string(token)}, err
}

func (a *account) send(method, url string, body []byte) ([]byte, error) {
	request, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
	}
	return text, err
}

// call sends a request to the API server, and decodes the response.
func (a *account) call(method, path string, body []byte, into any) error {
	host := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	text, err := a.send(method, "https://"+host+path, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// review creates a TokenReview or a SubjectAccessReview.
func (a *account) review(path string, spec object, into any) error {
	body, err := json.Marshal(object{"spec": spec})
	if err != nil {
		return err
	}
	return a.call(http.MethodPost, path, body, into)
}

func printResponse(url string) error {
	a, err := newAccount()
	if err != nil {
		return err
	}
	text, err := a.send(http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(text)
	return err
}
