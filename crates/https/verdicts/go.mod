module verdicts

// The verdicts are those of Go 1.26, the version that Kubernetes 1.37 requires.
go 1.26
