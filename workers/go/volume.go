//go:build linux || darwin || freebsd

package worker

import "syscall"

// volume measures the disk of a folder. As in df, blocks that are reserved for root count in neither figure.
func volume(path string) func() (total, free int64, err error) {
	return func() (int64, int64, error) {
		var stat syscall.Statfs_t
		err := syscall.Statfs(path, &stat)
		free := int64(stat.Bavail) * int64(stat.Bsize)
		return int64(stat.Blocks-stat.Bfree)*int64(stat.Bsize) + free, free, err
	}
}
