package worker

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// A restore of Conclave raises the revision by at least this number.
const restoreRevisions = 1_000_000_000

// folder is the data folder of a stateful worker. It holds the data ID, and a mark for each replica:
// the revision of an assignment under which the replica was good.
type folder string

func (f folder) marks(shard string) string {
	return filepath.Join(string(f), ".conclave", "shards", shard)
}

// dataID must survive a power cut: under a new ID, all replicas are out of sync.
func (f folder) dataID() (string, error) {
	file := filepath.Join(string(f), ".conclave", "data_id")
	id, err := os.ReadFile(file)
	if !errors.Is(err, os.ErrNotExist) {
		return strings.TrimSpace(string(id)), err
	}
	text := rand.Text()
	if err := errors.Join(os.MkdirAll(f.marks(""), 0o777), os.WriteFile(file+".new", []byte(text), 0o666), syncPath(file+".new")); err != nil {
		return "", err
	}
	return text, errors.Join(os.Rename(file+".new", file), syncPath(filepath.Dir(file)), syncPath(string(f)), syncPath(filepath.Join(string(f), "..")))
}

func (f folder) mark(shard string, revision int64) error {
	if f == "" {
		return nil
	}
	return os.WriteFile(f.marks(shard), []byte(strconv.FormatInt(revision, 10)), 0o666)
}

func (f folder) unmark(shard string) error {
	if f == "" {
		return nil
	}
	return os.RemoveAll(f.marks(shard))
}

// isSurplus tells whether other workers hold all replicas of the same shard: not of a group that was created again, or restored.
func (f folder) isSurplus(worker, name string, key *mvccpb.KeyValue) bool {
	var shard assignment
	text, _ := os.ReadFile(f.marks(name))
	mark, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || json.Unmarshal(key.Value, &shard) != nil {
		return false
	}
	isSame := key.CreateRevision <= mark && mark < key.ModRevision && key.ModRevision < mark+restoreRevisions
	isMissing := func(other string) bool { return other == worker || !slices.Contains(shard.InSync, other) }
	return isSame && shard.Primary != "" && !slices.ContainsFunc(shard.Replicas, isMissing)
}

func syncPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
