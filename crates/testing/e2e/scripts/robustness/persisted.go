// The persisted requests, which etcd's validation needs. etcd reads them from its WAL. Conclave's log holds the effects of
// requests, so this file makes a request for each effect.

package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"reflect"
	"strconv"
	"strings"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// An entry as `conclave log dump --json` prints it.
type entry struct {
	Index   uint64
	Term    uint64
	Changes []change
}

type change struct {
	Revision int64
	What     string
	Table    string
	Key      string
	Value    string
}

// The key that stands for the writes of another protocol. It lies behind all keys of the traffic.
const foreignKey = "~another protocol"

// changesOnDisk merges the logs of the stopped members up to the final revision. All have applied it, so they must agree.
func (c *cluster) changesOnDisk(final int64) (changes []change) {
	var logs []map[uint64]entry
	for _, member := range everyMember {
		logs = append(logs, c.readLog(member))
	}

	for index := uint64(1); len(changes) == 0 || changes[len(changes)-1].Revision < final; index++ {
		whole, isThere := logs[wholeLogMember][index]
		if !isThere {
			undecided("the log of %s lacks entry %d", name(wholeLogMember), index)
		}
		for member, log := range logs {
			if own, isThere := log[index]; isThere && !reflect.DeepEqual(own, whole) {
				fail("the logs of %s and %s differ at entry %d", name(member), name(wholeLogMember), index)
			}
		}
		changes = append(changes, whole.Changes...)
	}
	return changes
}

// readLog returns the entries by their index.
func (c *cluster) readLog(member int) map[uint64]entry {
	command := exec.Command(c.programs[member], "log", "dump", "--json", "--values", "--data", name(member))
	command.Stderr = os.Stderr
	dump, err := command.Output()
	must(err, command.String())

	entries := map[uint64]entry{}
	for line := range bytes.Lines(dump) {
		var record struct{ Entries []entry }
		must(json.Unmarshal(line, &record), command.String())
		// A later record overwrites the entries of a former leader.
		for _, e := range record.Entries {
			entries[e.Index] = e
		}
	}
	return entries
}

// asRequests makes one request for each revision, grant, revocation and compaction. It also returns the revisions of other protocols.
func asRequests(changes []change, reports []report.ClientReport) (requests []model.EtcdRequest, foreign []int64) {
	leases := leasesOf(reports)
	previous := int64(1)
	for len(changes) > 0 {
		revision := changes[0].Revision
		var writes []model.EtcdOperation
		// These take no revision, so they come after the writes of the revision that they name.
		var others []model.EtcdRequest
		isForeign := false
		for ; len(changes) > 0 && changes[0].Revision == revision; changes = changes[1:] {
			if write, isWrite := leases.asWrite(changes[0]); isWrite {
				writes = append(writes, write)
			} else if other, isOther := leases.asOtherRequest(changes[0]); isOther {
				others = append(others, other)
			}
			isForeign = isForeign || strings.HasPrefix(changes[0].Table, "zookeeper")
		}

		if len(writes) > 0 {
			requests = append(requests, transaction(writes...))
		} else if isForeign && revision > previous {
			requests = append(requests, foreignPut(revision))
			foreign = append(foreign, revision)
		}
		requests = append(requests, others...)
		previous = revision
	}
	return requests, foreign
}

// The leases in the clients' requests. The dump names neither a key's lease nor a lease's protocol.
type leases struct {
	granted map[int64]bool
	// By the key and the value, which is unique.
	ofPut map[model.PutOptions]int64
}

func leasesOf(reports []report.ClientReport) leases {
	found := leases{granted: map[int64]bool{}, ofPut: map[model.PutOptions]int64{}}
	for call := range calls(reports) {
		switch call.request.Type {
		case model.Txn:
			for _, operation := range call.request.Txn.AllOperations() {
				found.ofPut[model.PutOptions{Key: operation.Put.Key, Value: operation.Put.Value}] = operation.Put.LeaseID
			}
		case model.LeaseGrant:
			found.granted[call.request.LeaseGrant.LeaseID] = true
		}
	}
	return found
}

func (l leases) asWrite(c change) (write model.EtcdOperation, isWrite bool) {
	switch {
	case c.Table == "etcd.keys" && c.What == "put":
		write = put(c.Key, c.Value)
		write.Put.LeaseID = l.ofPut[write.Put]
		return write, true
	case c.Table == "etcd.keys" && c.What == "delete":
		return model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: c.Key}}, true
	}
	return write, false
}

func (l leases) asOtherRequest(c change) (request model.EtcdRequest, isRequest bool) {
	number, err := strconv.ParseInt(c.Key, 10, 64)
	switch {
	case err != nil:
		return request, false
	case c.Table == "etcd.keys" && c.What == "compact":
		return model.EtcdRequest{Type: model.Compact, Compact: &model.CompactRequest{Revision: number}}, true
	case c.What == "grant" && l.granted[number]:
		return model.EtcdRequest{Type: model.LeaseGrant, LeaseGrant: &model.LeaseGrantRequest{LeaseID: number}}, true
	case c.What == "revoke" && l.granted[number]:
		return model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: number}}, true
	}
	return request, false
}

func put(key, value string) model.EtcdOperation {
	return model.EtcdOperation{Type: model.PutOperation, Put: model.PutOptions{Key: key, Value: model.ToValueOrHash(value)}}
}

func transaction(operations ...model.EtcdOperation) model.EtcdRequest {
	return model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: operations}}
}

func foreignPut(revision int64) model.EtcdRequest {
	return transaction(put(foreignKey, strconv.FormatInt(revision, 10)))
}
