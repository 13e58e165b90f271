package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/client/v3"
)

const (
	// Percent of the TTL, counted from the last keep-alive that was answered: primaries begin to stop, and must have stopped.
	stopAfter, stoppedAfter = 70, 95
	// Another primary may already serve once the key has ended.
	lateStop = 2 * time.Second

	reportsPerTransaction = 60
	checkInterval         = 100 * time.Millisecond
	retryPause            = 200 * time.Millisecond
	sweepInterval         = 10 * time.Second
	// A watch that is silent for this time may have lost its member.
	watchSilence = 5 * time.Second
)

// session is one registration: its lease, its assignments and its reports.
//
// Invariant: no report overtakes a later one. Each compares the mod_revision of the worker's key, and that key is
// written again after a request whose outcome is unknown.
type session struct {
	connection
	registered  int64
	keyRevision int64 // 0: a report may still be under way.
	batchSize   int
	hasQueued   chan struct{}

	lock                  sync.Mutex
	slots                 map[string]*slot
	queued                map[*slot]bool
	validUntil, leaseEnd  time.Time
	isEnding, hasKeyEnded bool
	fields                map[string]any // The value of the worker's key.
	hasNewDisk            bool
	measurements          int // Since the last write of `disk`.
}

func newSession(c connection, fields map[string]any, registered int64, granted time.Time) *session {
	s := &session{connection: c, fields: fields, registered: registered, keyRevision: registered, batchSize: reportsPerTransaction}
	s.hasQueued, s.slots, s.queued = make(chan struct{}, 1), map[string]*slot{}, map[*slot]bool{}
	s.extend(granted, c.TTL.Truncate(time.Second))
	return s
}

func (s *session) locked() (unlock func()) {
	s.lock.Lock()
	return s.lock.Unlock
}

func (s *session) update(change func()) {
	defer s.locked()()
	change()
}

// run returns once the session has ended and all work has stopped.
func (s *session) run(stopping context.Context) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go repeat(ctx, s.renew, retryPause)
	go repeat(ctx, s.checkKey, time.Second)
	go repeat(ctx, s.watch, retryPause)
	go repeat(ctx, s.sendReports, 0)
	go repeat(ctx, s.sweep, sweepInterval)
	if s.Disk != nil {
		go repeat(ctx, s.measureDisk, 0)
	}
	for isOver := false; !isOver; {
		time.Sleep(checkInterval)
		s.isValid()
		s.update(func() {
			if stopping.Err() != nil {
				s.end("")
			}
			for _, slot := range s.slots {
				slot.checkDeadlines(time.Now())
			}
			isOver = s.isEnding && len(s.slots) == 0
		})
	}
}

func repeat(ctx context.Context, step func(context.Context) error, interval time.Duration) {
	for hasFailed := false; ctx.Err() == nil; {
		err := step(ctx)
		if err != nil && !hasFailed && ctx.Err() == nil {
			log.Printf("trying again: %v", err)
		}
		if hasFailed = err != nil; hasFailed {
			pause(ctx, retryPause)
		} else {
			pause(ctx, interval)
		}
	}
}

func (s *session) isValid() bool {
	defer s.locked()()
	if time.Now().After(s.validUntil) {
		s.end("no member has renewed the lease")
	}
	return !s.isEnding
}

// end, extend, assignShard and queue need the lock.
func (s *session) end(reason string) {
	if s.isEnding {
		return
	}
	s.isEnding = true
	if time.Now().After(s.leaseEnd) { // The process was paused.
		s.leaseEnd = time.Now().Add(lateStop)
	}
	for _, slot := range s.slots {
		slot.assign(nil)
	}
	if reason != "" {
		go log.Printf("%s stops all replicas, and registers again: %s", s.Name, reason)
	}
}

func (s *session) extend(sent time.Time, ttl time.Duration) {
	if !s.hasKeyEnded {
		s.validUntil, s.leaseEnd = sent.Add(ttl/100*stopAfter), sent.Add(ttl/100*stoppedAfter)
	}
}

func (s *session) assignShard(shard string, a *assignment) {
	if s.isEnding {
		return
	}
	if known := s.slots[shard]; known != nil {
		known.assign(a)
	} else if a != nil {
		s.slots[shard] = &slot{session: s, shard: shard, changed: make(chan struct{}), assignment: a, retryAfter: firstPause}
		s.slots[shard].begin(a)
		go s.slots[shard].run()
	}
}

func (s *session) queue(slot *slot) {
	if slot.report != nil {
		s.queued[slot] = true
		s.wake()
	}
}

func (s *session) wake() {
	select {
	case s.hasQueued <- struct{}{}:
	default:
	}
}

// renew keeps one stream. KeepAlive does not tell when it has sent a request, and KeepAliveOnce logs in for each.
func (s *session) renew(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(s.requestTimeout(), cancel)
	defer timeout.Stop()
	stream, err := pb.NewLeaseClient(s.client.ActiveConnection()).LeaseKeepAlive(ctx)
	for err == nil {
		sent := time.Now()
		timeout.Reset(s.requestTimeout())
		var reply *pb.LeaseKeepAliveResponse
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(s.lease)}) // Recv has the error.
		if reply, err = stream.Recv(); err == nil {
			timeout.Stop()
			if reply.TTL <= 0 {
				s.keyEnded()
			}
			s.update(func() { s.extend(sent, min(s.TTL, time.Duration(reply.TTL)*time.Second)) })
			pause(ctx, min(time.Second, s.TTL/10)-time.Since(sent))
		}
	}
	return fmt.Errorf("a keep-alive failed: %w", err)
}

// checkKey is apart from renew, so that a read at a silent member delays no keep-alive.
func (s *session) checkKey(context.Context) error {
	key, err := s.get(s.key("workers", s.Name))
	if err == nil && (len(key.Kvs) == 0 || key.Kvs[0].CreateRevision != s.registered) {
		s.keyEnded()
	}
	return err
}

func (s *session) keyEnded() {
	defer s.locked()()
	s.end("its key has ended")
	if s.hasKeyEnded = true; time.Until(s.leaseEnd) > lateStop {
		s.leaseEnd = time.Now().Add(lateStop)
	}
}

func (s *session) watch(ctx context.Context) error {
	prefix := s.key("assignments", s.Name, "")
	listed, err := s.get(prefix, etcd.WithPrefix())
	if err != nil {
		return err
	}
	s.apply(listed.Kvs, true)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(watchSilence, cancel)
	defer silence.Stop()
	for reply := range s.client.Watch(ctx, prefix, etcd.WithPrefix(), etcd.WithRev(listed.Header.Revision+1)) {
		silence.Reset(watchSilence)
		var keys []*mvccpb.KeyValue
		for _, event := range reply.Events {
			keys = append(keys, event.Kv)
		}
		s.apply(keys, false)
	}
	return nil
}

func (s *session) apply(keys []*mvccpb.KeyValue, isComplete bool) {
	changes := map[string]*assignment{}
	for _, key := range keys {
		shard, a := path.Base(string(key.Key)), &assignment{revision: key.ModRevision}
		isKnown := json.Unmarshal(key.Value, a) == nil && slices.Contains([]string{"primary", "secondary", "drop"}, a.Role)
		if changes[shard] = nil; isKnown && key.ModRevision > s.registered && strings.Trim(shard, ".") != "" {
			changes[shard] = a
		}
	}
	defer s.locked()()
	if isComplete {
		for shard, slot := range s.slots {
			if _, isListed := changes[shard]; !isListed && slot.assignment != nil && slot.assignment.revision != 0 {
				changes[shard] = nil
			}
		}
	}
	for shard, a := range changes {
		s.assignShard(shard, a)
	}
}

// sweep drops data that have no assignment, because the worker was away for longer than the delay.
func (s *session) sweep(context.Context) error {
	if s.Data == "" {
		return nil
	}
	marks, err := os.ReadDir(folder(s.Data).marks(""))
	for _, mark := range marks {
		name, isAssigned := mark.Name(), false
		if s.update(func() { isAssigned = s.slots[name] != nil }); isAssigned {
			continue
		}
		shard, err := s.get(s.key("shards", name))
		if isRefusal(err) {
			return nil
		} else if err != nil {
			return err
		}
		if len(shard.Kvs) == 1 && folder(s.Data).isSurplus(s.Name, name, shard.Kvs[0]) {
			log.Printf("%s: deleting data that other workers have replaced", name)
			s.update(func() {
				if s.slots[name] == nil {
					s.assignShard(name, &assignment{Role: "drop"})
				}
			})
		}
	}
	return err
}

// sendReports sends each report as a transaction within one transaction, so one changed assignment holds no other report back.
func (s *session) sendReports(ctx context.Context) error {
	if err := s.putKey(); err != nil {
		return err
	}
	var slots []*slot
	var reports []*report
	var operations []etcd.Op
	s.update(func() {
		for slot := range s.queued {
			if len(slots) == s.batchSize {
				break
			}
			if delete(s.queued, slot); slot.report != nil && slot.assignment != nil && slot.assignment.revision != 0 {
				unchanged := etcd.Compare(etcd.ModRevision(s.key("assignments", s.Name, slot.shard)), "=", slot.assignment.revision)
				put := etcd.OpPut(s.key("reports", s.Name, slot.shard), encode(slot.report))
				slots, reports = append(slots, slot), append(reports, slot.report)
				operations = append(operations, etcd.OpTxn([]etcd.Cmp{unchanged}, []etcd.Op{put}, nil))
			}
		}
	})
	if len(slots) == 0 {
		select {
		case <-ctx.Done():
		case <-s.hasQueued:
		}
		return nil
	}
	reply, err := s.send(operations)
	if errors.Is(err, rpctypes.ErrTooManyOps) {
		s.batchSize = max(1, s.batchSize/2)
	}
	defer s.locked()()
	for index, slot := range slots {
		if err != nil {
			s.queue(slot)
		} else if reply.Responses[index].GetResponseTxn().GetSucceeded() && slot.report == reports[index] {
			slot.isStored, slot.required = true, slot.inSync
			slot.notify()
		}
	}
	return err
}

// putKey writes the worker's key, if it has a new figure or a report may still be under way.
func (s *session) putKey() (err error) {
	key, value, hasNewDisk := s.key("workers", s.Name), "", false
	s.update(func() {
		if hasNewDisk = s.hasNewDisk; hasNewDisk || s.keyRevision == 0 {
			value = encode(s.fields)
		}
	})
	if value == "" {
		return nil
	}
	// An eviction moves the key to another lease, and it must stay there.
	put := etcd.OpPut(key, value, etcd.WithIgnoreLease())
	if s.keyRevision, _, err = s.commit(etcd.Compare(etcd.CreateRevision(key), "=", s.registered), put); s.keyRevision == 0 {
		return cmp.Or(err, fmt.Errorf("the key of %s has ended", s.Name))
	}
	if hasNewDisk {
		s.update(func() { s.hasNewDisk = false })
	}
	return nil
}

func (s *session) send(operations []etcd.Op) (*etcd.TxnResponse, error) {
	_, reply, err := s.commit(etcd.Compare(etcd.ModRevision(s.key("workers", s.Name)), "=", s.keyRevision), operations...)
	if reply == nil {
		if s.keyRevision = 0; err == nil {
			err = fmt.Errorf("the key of %s has changed", s.Name)
		}
	}
	return reply, err
}
