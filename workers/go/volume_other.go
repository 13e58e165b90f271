//go:build !(linux || darwin || freebsd)

package worker

// volume is nil on this system, so only the option Disk gives figures.
func volume(string) func() (total, free int64, err error) { return nil }
