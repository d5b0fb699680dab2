// Bench measures what tests cost on this server and on Kubernetes' own programs, and prints a Markdown
// table of the medians. It needs Linux.
//
//	go run ./bench -ours BINARY [-real DIRECTORY] [-runs N] [-only life,rollout,growth,lag,streams]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
)

var (
	program = flag.String("ours", "", "this server's binary")
	realDir = flag.String("real", "", "a directory with etcd, kube-apiserver, kube-controller-manager and kube-scheduler; without it only this server runs")
	runs    = flag.Int("runs", 3, "how often each job runs on each side")
	only    = flag.String("only", "life,rollout,growth,lag,streams", "the jobs to run")
	storage = flag.String("storage", "", "this server's storage backend: memory or sled; without it, life uses the default under envtest and the other jobs use memory")
	pods    = flag.Int("pods", 5000, "the larger size of growth; the smaller is a tenth of it")
	volume  = flag.Int("megabytes", 1000, "how much each stream of the job streams carries in each direction")
	timeout = flag.Duration("timeout", 10*time.Minute, "how long one run may take on all sides together")
)

// A side is one of the two things that are compared.
type side string

const (
	ours     side = "this server"
	upstream side = "Kubernetes"
)

// A job starts its servers, measures, checks the outcome and stops them. dir is an empty directory.
type job func(ctx context.Context, s side, dir string) ([]figure, error)

// A contest is one run of a job on all sides.
type contest func(ctx context.Context, sides []side, dir string) (map[side][]figure, error)

var jobs = map[string]contest{
	"life": inTurn(life), "rollout": inTurn(rollout), "growth": inTurn(growth), "lag": inTurn(lag),
	"streams": streams,
}

// inTurn runs a job on one side after the other.
func inTurn(run job) contest {
	return func(ctx context.Context, sides []side, dir string) (map[side][]figure, error) {
		figures := map[side][]figure{}
		for _, s := range sides {
			own, err := os.MkdirTemp(dir, "side")
			if err == nil {
				figures[s], err = run(ctx, s, own)
			}
			if err != nil {
				return nil, fmt.Errorf("on %s: %w", s, err)
			}
		}
		return figures, nil
	}
}

func main() {
	flag.Parse()
	log.SetFlags(0)
	klog.SetLogger(logr.Discard())                   // client-go reports each stream that is cancelled.
	ctrl.SetLogger(zap.New(zap.WriteTo(io.Discard))) // A failed reconcile shows in the checks.
	if err := compare(strings.Split(*only, ",")); err != nil {
		log.Fatal(err)
	}
}

// compare runs the sides in turn, so that a change in the machine's load affects both.
func compare(names []string) error {
	if *program == "" || *runs < 1 || *pods < 10 || *volume < 1 {
		return errors.New("-ours is required, -runs and -megabytes must be at least 1 and -pods at least 10")
	}
	for _, name := range names {
		if jobs[name] == nil {
			return fmt.Errorf("there is no job %q", name)
		}
	}
	sides := []side{ours}
	if *realDir != "" {
		sides = append(sides, upstream)
	}
	var results table
	defer results.print()
	for _, name := range names {
		for run := range *runs {
			log.Printf("%s: run %d of %d", name, run+1, *runs)
			figures, err := runOnce(jobs[name], sides)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			for _, s := range sides {
				results.add(name, s, figures[s])
			}
		}
	}
	return nil
}

// runOnce keeps the job's directory only if the job fails.
func runOnce(run contest, sides []side) (map[side][]figure, error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, *timeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		return nil, err
	}
	figures, err := run(ctx, sides, dir)
	if err != nil {
		return nil, fmt.Errorf("%w (the servers' logs are in %s)", err, dir)
	}
	return figures, os.RemoveAll(dir)
}

// eventually repeats a check until it passes. The pauses grow with the wait, so that they neither
// distort a short wait nor load the server during a long one.
func eventually(ctx context.Context, check func() error) error {
	for begin := time.Now(); ; {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(2*time.Millisecond + time.Since(begin)/50):
		}
	}
}
