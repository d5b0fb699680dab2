package specs

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// accountConfig has a token of the namespace's default ServiceAccount.
func (s scenario) accountConfig() *rest.Config {
	s.Helper()
	token, err := s.cluster.typed.CoreV1().ServiceAccounts(s.namespace).CreateToken(
		s.Context(), "default", &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	must(s.T, err)
	config := rest.AnonymousClientConfig(s.cluster.config)
	config.BearerToken = token.Status.Token
	return config
}

const rbac = "rbac.authorization.k8s.io/v1/"

// bind gives a role to the namespace's default ServiceAccount, in one namespace or in all.
func (s scenario) bind(namespace, roleKind, role string) {
	s.Helper()
	kind := "RoleBinding"
	if namespace == "" {
		kind = "ClusterRoleBinding"
	}
	s.createOutside(rbac+strings.ToLower(kind)+"s", kind, namespace, fmt.Sprintf(
		"roleRef: {kind: %s, name: %q}, subjects: [{kind: ServiceAccount, name: default, namespace: %s}]", roleKind, role, s.namespace))
}

// grant gives the namespace's default ServiceAccount one rule there.
func (s scenario) grant(rule string) {
	s.Helper()
	s.bind(s.namespace, "Role", s.createOutside(rbac+"roles", "Role", s.namespace, "rules: [{"+rule+"}]"))
}

func fromJSON[T any](t *testing.T, text string) (value T) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &value))
	return value
}

func fromBase64URL(t *testing.T, text string) []byte {
	t.Helper()
	value, err := base64.RawURLEncoding.DecodeString(text)
	must(t, err)
	return value
}

func TestContainersServiceAccount(t *testing.T) {
	b := inRealCluster(t).startBackend("serve")
	token := b.output("backend", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/token")
	user := "system:serviceaccount:" + b.namespace + ":default"

	b.step("the mounted token names its account, pod and node", func(s scenario) {
		review, err := shared.typed.AuthenticationV1().TokenReviews().Create(s.Context(),
			&authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token}}, metav1.CreateOptions{})
		must(s.T, err)
		equal(s.T, "user", review.Status.User.Username, user)
		equal(s.T, "groups", strings.Join(review.Status.User.Groups, " "),
			"system:serviceaccounts system:serviceaccounts:"+s.namespace+" system:authenticated")
		pod := s.pod("backend")
		node, err := shared.typed.CoreV1().Nodes().Get(s.Context(), pod.Spec.NodeName, metav1.GetOptions{})
		must(s.T, err)
		claims := fromJSON[struct{ JTI string }](s.T, string(fromBase64URL(s.T, strings.Split(token, ".")[1])))
		for key, want := range map[string]string{
			"pod-name": pod.Name, "pod-uid": string(pod.UID), "node-name": node.Name, "node-uid": string(node.UID),
			"credential-id": "JTI=" + claims.JTI,
		} {
			equal(s.T, key, strings.Join(review.Status.User.Extra["authentication.kubernetes.io/"+key], " "), want)
		}
	})
	b.step("a pod finds the key of its token through the issuer's discovery", func(s scenario) {
		parts := strings.Split(token, ".")
		header := fromJSON[struct{ Kid string }](s.T, string(fromBase64URL(s.T, parts[0])))
		claims := fromJSON[struct{ Iss, Sub string }](s.T, string(fromBase64URL(s.T, parts[1])))
		equal(s.T, "subject", claims.Sub, user)
		var text string
		eventually(s.T, "the issuer's name resolves", func() bool {
			var err error
			text, _, err = s.stream(execPath("backend", "backend", "get", claims.Iss+"/.well-known/openid-configuration"), "")
			return err == nil
		})
		discovery := fromJSON[map[string]any](s.T, text)
		equal(s.T, "issuer", discovery["issuer"], any(claims.Iss))

		type key struct{ Kid, N, E string }
		keys := fromJSON[struct{ Keys []key }](s.T, s.output("backend", "backend", "get", fmt.Sprint(discovery["jwks_uri"]))).Keys
		at := slices.IndexFunc(keys, func(candidate key) bool { return candidate.Kid == header.Kid })
		equal(s.T, "the token's key is published", at >= 0, true)
		number := func(text string) *big.Int { return new(big.Int).SetBytes(fromBase64URL(s.T, text)) }
		public := &rsa.PublicKey{N: number(keys[at].N), E: int(number(keys[at].E).Int64())}
		digest := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
		must(s.T, rsa.VerifyPKCS1v15(public, crypto.SHA256, digest[:], fromBase64URL(s.T, parts[2])))
	})
}
