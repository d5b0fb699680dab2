package newest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
)

// Members of a pod's spec, and of its two containers.
var securitySettings = [][2]string{
	{`"podNetwork": "Isolated"`, `"hostCgroupNamespace": false`},
	{`"hostPID": true`, `"hostCgroupNamespace": true`},
	{`"hostPID": false`, `"securityContext": {"cgroupOptions": {"mountMode": "ReadOnly"}}`},
	{`"hostPID": false`, `"securityContext": {"cgroupOptions": {"mountMode": "ReadWrite"}}`},
	{`"hostUsers": false`, `"securityContext": {"cgroupOptions": {"mountMode": "ReadWrite"}}`},
	{`"hostPID": false`, `"securityContext": {"seccompProfile": {"type": "OCI", "oci": {"ref": "example.com/a@sha256:` + strings.Repeat("0", 64) + `"}}}`},
}

func TestPodSecurityGivesTheVerdictsOfItsLibrary(t *testing.T) {
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	must(t, err)
	client := start(t, t.TempDir(), "--feature-gates=AllAlpha=true", "--disable-admission-plugins=ServiceAccount")
	post := func(path string, body []byte) error {
		return client.Post().AbsPath(path).SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body).Do(t.Context()).Error()
	}
	for index, standard := range []api.LevelVersion{
		{Level: api.LevelBaseline, Version: api.LatestVersion()},
		{Level: api.LevelBaseline, Version: api.MajorMinorVersion(1, 30)},
		{Level: api.LevelRestricted, Version: api.LatestVersion()},
		{Level: api.LevelRestricted, Version: api.MajorMinorVersion(1, 30)},
	} {
		must(t, post("/api/v1/namespaces", fmt.Appendf(nil, `{"metadata": {"name": "n%d", "labels": {%q: %q, %q: %q}}}`,
			index, api.EnforceLevelLabel, standard.Level, api.EnforceVersionLabel, standard.Version)))
		for _, settings := range securitySettings {
			body := fmt.Appendf(nil, `{"metadata": {"generateName": "p"}, "spec": {%s,
				"initContainers": [{"name": "b", "image": "i", %s}], "containers": [{"name": "a", "image": "i", %[2]s}]}}`,
				settings[0], settings[1])
			var pod core.Pod
			must(t, json.Unmarshal(body, &pod))
			want := policy.AggregateCheckResults(evaluator.EvaluatePod(standard, &pod.ObjectMeta, &pod.Spec))
			err := post(fmt.Sprintf("/api/v1/namespaces/n%d/pods", index), body)
			if want.Allowed != (err == nil) || err != nil && !strings.HasSuffix(err.Error(), ": "+want.ForbiddenDetail()) {
				t.Errorf("%s %s:\n got %v\nwant %s", standard, settings, err, want.ForbiddenDetail())
			}
		}
	}
}
