package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A meter measures this process' children, which are the servers. The clients and the fake kubelet run
// in this process, and are not counted.
type meter struct {
	begin     time.Time
	processor time.Duration
}

func startMeter() meter {
	used := processorTime()
	return meter{time.Now(), used}
}

// read gives the wall time and the processor time since the meter's start.
func (m meter) read(name string) []figure {
	return []figure{
		{name + ": wall time", seconds, time.Since(m.begin).Seconds()},
		{name + ": processor time", seconds, m.processorSeconds()},
	}
}

func (m meter) processorSeconds() float64 { return (processorTime() - m.processor).Seconds() }

// peakMemory is the sum of the running children's largest resident sizes.
func peakMemory(name string) figure {
	kibibytes := 0
	for _, pid := range children() {
		kibibytes += statusField(pid, "VmHWM")
	}
	return figure{name + ": peak memory", megabytes, float64(kibibytes) * 1024 / 1e6}
}

// processorTime is what all children have used so far, whether they have ended or not.
func processorTime() time.Duration {
	var ended syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &ended) // It fails only for bad arguments.
	total := time.Duration(ended.Utime.Nano() + ended.Stime.Nano())
	for _, pid := range children() {
		total += processorTimeOf(pid)
	}
	return total
}

// processorTimeOf reads the clock of clock_getcpuclockid(3). /proc counts in steps of 10 ms, too coarse
// for a start.
func processorTimeOf(pid int) time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|2), &used) // A process that has ended counts as 0.
	return time.Duration(used.Nano())
}

// children searches /proc, because envtest does not tell which processes it has started.
func children() []int {
	entries, _ := os.ReadDir("/proc")
	var found []int
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && statusField(pid, "PPid") == os.Getpid() {
			found = append(found, pid)
		}
	}
	return found
}

// statusField is a number from a process' status, or 0 if the process has ended.
func statusField(pid int, name string) (value int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &value)
	return value
}
