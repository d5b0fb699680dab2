package envtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// inExample runs shell commands in the example's directory, and returns all that a user would see.
func inExample(t *testing.T, commands string) string {
	t.Helper()
	shell := exec.Command("sh", "-c", commands)
	shell.Dir = "stalecache"
	shell.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	output, err := shell.CombinedOutput()
	if shell.ProcessState == nil {
		t.Fatal(err)
	}
	return string(output)
}

// staleCheck runs the command on one test of the example. It uses the longest lag, so that a busy
// machine cannot hide the bug.
func staleCheck(t *testing.T, test string) string {
	t.Helper()
	program, err := filepath.EvalSymlinks(filepath.Join(os.Getenv("KUBEBUILDER_ASSETS"), "kube-apiserver"))
	if err != nil {
		t.Fatal(err)
	}
	// Without -count=1: the command itself must keep Go from repeating the first run's result.
	return inExample(t, "'"+program+"' stale-check --watch-lag=owned=10s -- go test -run="+test+" . ; echo exit $?; ls -A $TMPDIR")
}

func TestStaleCheckNamesTheExamplesBug(t *testing.T) {
	expected := regexp.MustCompile(`held events of pods
tests that fail only with lag:
  TestGeneratedNames
suspect  Pool.example.com creates more pods with lag: \d+, not 5
         default/workers: created workers-\w+ while the creation of \d+ of its pods was held
exit 1
$`)
	// The bug is a race, which a busy machine may lose without any lag.
	for attempt := 1; ; attempt++ {
		output := staleCheck(t, "TestGeneratedNames")
		if expected.MatchString(output) {
			return
		}
		withoutLag, _, _ := strings.Cut(output, "stale-check: run 2")
		isRaceLost := strings.Contains(withoutLag, "a pool of 5 has") || strings.Contains(output, "suspect  Pool")
		if attempt == 10 || !isRaceLost {
			t.Fatalf("the bug is not named:\n%s", output)
		}
	}
}

func TestStaleCheckIsSilentOnTheExamplesRepair(t *testing.T) {
	output := staleCheck(t, "TestFixedNames")
	if !strings.HasSuffix(output, "held events of pods\nno write suggests a stale read\nexit 0\n") {
		t.Fatalf("the report is not clean:\n%s", output)
	}
}

// TestTheUserLearnsWhatCameOfTheFlags although envtest discards the server's output, and the go command
// that of a test which passes.
func TestTheUserLearnsWhatCameOfTheFlags(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("elsewhere the server writes to the terminal")
	}
	for flags, expected := range map[string][]string{
		"--watch-lag=300": {`apiserver: Error: APISERVER_FLAGS: invalid argument "300"`, "\nFAIL"},
		"--watch-lag=pool=1ms,podz=1s": {
			"with APISERVER_FLAGS=--watch-lag=pool=1ms,podz=1s\n" + `apiserver: --watch-lag had no effect on "podz"`,
			"ever served\nok",
		},
	} {
		output := inExample(t, "APISERVER_FLAGS="+flags+" go test -count=1 -run=TestFixedNames ./...")
		for _, text := range expected {
			if !strings.Contains(output, text) {
				t.Errorf("%q is missing:\n%s", text, output)
			}
		}
	}
}
