package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"slices"
	"time"
)

const firstPause, longestPause = 5 * time.Second, 5 * time.Minute

// assignment also reads the fields that `shards/S` has in common with it.
type assignment struct {
	Role     string   `json:"role"`
	Epoch    int64    `json:"epoch"`
	Primary  string   `json:"primary"`
	Replicas []string `json:"replicas"`
	InSync   []string `json:"in_sync"`
	revision int64    // 0: the drop of data that have no assignment.
}

type report struct {
	Role     string   `json:"role"`
	Epoch    int64    `json:"epoch"`
	InSync   []string `json:"in_sync,omitzero"`
	Bytes    *int64   `json:"bytes,omitempty"`
	Starting bool     `json:"starting,omitempty"`
	Failed   string   `json:"failed,omitempty"`
}

// Replica is one role for one shard in one epoch.
type Replica struct {
	Shard, Role string
	Epoch       int64
	// Primary is empty while the shard has none.
	Primary string

	slot       *slot
	ctx        context.Context
	cancel     context.CancelFunc
	isStarting bool
}

// Replicas returns the workers of the shard. They can change within an epoch.
func (r *Replica) Replicas() []string {
	defer r.slot.locked()()
	if r.slot.assignment == nil {
		return nil
	}
	return slices.Clone(r.slot.assignment.Replicas)
}

// InSync returns the other workers that must have a write before the primary acknowledges it.
func (r *Replica) InSync() []string {
	defer r.slot.locked()()
	return slices.Clone(r.slot.required)
}

// IsNew tells whether the shard has never taken a write, so that Start may create empty data.
func (r *Replica) IsNew() bool { return r.slot.isNew }

// SetInSync returns once Conclave has the set. Add a worker after writes wait for it, and remove it before they stop waiting.
func (r *Replica) SetInSync(workers []string) error {
	s := r.slot
	s.update(func() {
		if r.ctx.Err() == nil {
			s.inSync, s.required = s.others(workers), s.others(slices.Concat(s.required, workers))
			s.setReportLocked(r, "")
		}
	})
	return s.reportAndWait(r)
}

// SetServing is for a primary that needs time: it passes false in Start, and true once it serves. Its group is not green meanwhile.
func (r *Replica) SetServing(isServing bool) {
	defer r.slot.locked()()
	if r.isStarting = !isServing; r.slot.report != nil {
		r.slot.setReportLocked(r, "")
	}
}

// Heartbeat starts the deadline of a long callback again. It fails if the role has ended.
func (r *Replica) Heartbeat() error {
	defer r.slot.locked()()
	if r.ctx.Err() == nil && !r.slot.deadline.IsZero() {
		r.slot.deadline = time.Now().Add(r.slot.Timeout)
	}
	return r.ctx.Err()
}

// TimeLeft returns the time until the callback's deadline, or until a primary must have stopped.
func (r *Replica) TimeLeft() time.Duration {
	defer r.slot.locked()()
	if r.slot.mayServe {
		return min(time.Until(r.slot.deadline), time.Until(r.slot.leaseEnd))
	}
	return time.Until(r.slot.deadline)
}

// Read decodes a key of the group, such as `workers/w2`, and tells whether it exists. It waits for a member that answers.
func (r *Replica) Read(key string, value any) (bool, error) {
	for ; r.ctx.Err() == nil; pause(r.ctx, retryPause) {
		if reply, err := r.slot.get(r.slot.key(key)); isRefusal(err) || err == nil && len(reply.Kvs) == 0 {
			return false, err
		} else if err == nil {
			return true, json.Unmarshal(reply.Kvs[0].Value, value)
		}
	}
	return false, r.ctx.Err()
}

func (r *Replica) follows(a *assignment) bool {
	return a != nil && a.Role == r.Role && a.Epoch == r.Epoch
}

// slot follows the assignments of one shard on a goroutine of its own.
//
// Invariants: Primary runs only after the report of its epoch is stored. Any other report follows the return of Stop.
type slot struct {
	*session
	shard string

	// The session's lock guards these fields.
	changed    chan struct{}
	assignment *assignment
	replica    *Replica
	report     *report // The report that is true now.
	isStored   bool    // Whether Conclave has that report.
	deadline   time.Time
	failure    string
	mayServe   bool
	inSync     []string
	required   []string // It also has the workers that Conclave may still count as in sync.
	bytes      *int64

	measured         time.Time
	isRunning, isNew bool
	inSyncEpoch      int64
	retryAfter       time.Duration
}

// notify, assign, begin, cancel and checkDeadlines need the lock.
func (s *slot) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *slot) assign(a *assignment) {
	if a != nil && s.assignment != nil && a.revision == s.assignment.revision {
		return
	}
	s.assignment = a
	if !s.replica.follows(a) {
		s.report = nil
		s.cancel()
	} else if s.report != nil && s.report.Failed != "" {
		s.report = nil // Conclave asks for another attempt.
	}
	s.queue(s)
	s.notify()
}

func (s *slot) begin(a *assignment) {
	ctx, cancel := context.WithCancel(context.Background())
	s.replica = &Replica{Shard: s.shard, Role: a.Role, Epoch: a.Epoch, Primary: a.Primary, slot: s, ctx: ctx, cancel: cancel}
	s.report, s.failure, s.measured = nil, "", time.Time{}
}

func (s *slot) cancel() {
	if s.replica.ctx.Err() == nil && !s.deadline.IsZero() {
		s.deadline = time.Now().Add(s.Timeout)
	}
	s.replica.cancel()
}

// checkDeadlines ends the process if it must: Go cannot end a goroutine, and nothing else prevents a second primary.
func (s *slot) checkDeadlines(now time.Time) {
	if s.mayServe && now.After(s.leaseEnd) {
		log.Fatalf("fatal error, shutting down: the primary of %s has not stopped before the end of the lease", s.shard)
	}
	if !s.deadline.IsZero() && now.After(s.deadline) {
		if s.replica.ctx.Err() != nil {
			log.Fatalf("fatal error, shutting down: a callback of %s has not returned %v after its cancellation", s.shard, s.Timeout)
		}
		s.failure = fmt.Sprintf("a callback has missed its deadline of %v", s.Timeout)
		s.cancel()
	}
}

func (s *slot) run() {
	for {
		unlock := s.locked()
		a := s.assignment
		if a != nil {
			s.begin(a)
		} else if !s.isRunning {
			delete(s.slots, s.shard)
			unlock()
			return
		}
		unlock()
		if a == nil {
			s.stop()
		} else {
			s.follow(s.replica, a)
		}
	}
}

func (s *slot) follow(r *Replica, a *assignment) {
	err := map[string]func(*Replica, *assignment) error{"primary": s.lead, "secondary": s.mirror, "drop": s.drop}[r.Role](r, a)
	unlock := s.locked()
	if err != nil && r.ctx.Err() == nil {
		s.failure = fmt.Sprintf("error: %.190s", err)
	}
	failure := s.failure
	unlock()
	if s.mayServe || failure != "" {
		s.stop()
	}
	if failure == "" {
		return
	}
	log.Printf("%s has failed as %s: %s", s.shard, r.Role, failure)
	s.setReport(r, failure)
	ctx, cancel := context.WithTimeout(context.Background(), s.retryAfter)
	defer cancel()
	if r.Role == "primary" { // It has given its role up, so only Conclave starts it again.
		ctx = context.Background()
	}
	_ = s.waitFor(ctx, func() bool { return s.report == nil })
	s.retryAfter = min(2*s.retryAfter, longestPause)
}

func (s *slot) lead(r *Replica, a *assignment) error {
	s.isRunning = true
	if s.Data != "" && s.inSyncEpoch != r.Epoch {
		if err := s.inherit(r, a.InSync); err != nil {
			return err
		}
	}
	s.update(func() { s.mayServe = true })
	if err := s.call(r.ctx, s.Start); err != nil {
		return err
	}
	if err := folder(s.Data).mark(s.shard, a.revision); err != nil {
		return err
	}
	s.isNew = false
	s.measure(r) // The first report lets copies start, so it needs the size.
	err := s.reportAndWait(r)
	for err == nil && s.isValid() && r.ctx.Err() == nil {
		if err = s.call(r.ctx, s.Primary); err == nil {
			if s.Size != nil {
				s.measure(r)
				s.setReport(r, "")
			}
			pause(r.ctx, s.Interval)
		}
	}
	return err
}

// inherit starts a new primary with the stored in-sync set. So the role can go back if it fails.
func (s *slot) inherit(r *Replica, stored []string) error {
	if stored == nil {
		var shard assignment
		if _, err := r.Read("shards/"+s.shard, &shard); r.ctx.Err() != nil {
			return r.ctx.Err()
		} else if stored = shard.InSync; err != nil || shard.Epoch != r.Epoch {
			stored = []string{s.Name}
		}
	}
	others := s.others(stored)
	s.update(func() { s.inSync, s.required = others, others })
	// A leader of an older release puts this worker into the set after a failed Start.
	s.inSyncEpoch, s.isNew = r.Epoch, len(stored) == 0 || s.isNew && len(others) == 0
	return nil
}

func (s *slot) others(workers []string) []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(workers))), func(name string) bool { return name == s.Name })
}

func (s *slot) mirror(r *Replica, a *assignment) error {
	s.isRunning, s.isNew = true, s.isNew && r.Primary == ""
	if r.Primary == "" {
		s.setReport(r, "")
	}
	for isMarked := false; r.ctx.Err() == nil; pause(r.ctx, s.Interval) {
		hasCaughtUp := true
		err := s.call(r.ctx, func(ctx context.Context, r *Replica) (err error) {
			if s.Secondary != nil {
				hasCaughtUp, err = s.Secondary(ctx, r)
			}
			return err
		})
		if err == nil && hasCaughtUp && r.Primary != "" && !isMarked {
			err, isMarked, s.retryAfter = folder(s.Data).mark(s.shard, a.revision), true, firstPause
		}
		switch {
		case err != nil:
			return err
		case hasCaughtUp || r.Primary == "":
			s.measure(r)
			s.setReport(r, "")
		default:
			s.update(func() { s.report = nil })
		}
	}
	return nil
}

func (s *slot) drop(r *Replica, a *assignment) error {
	if s.isRunning {
		s.isRunning = false
		if err := s.call(context.Background(), s.Stop); err != nil {
			return err
		}
	}
	if err := s.call(r.ctx, s.Drop); err != nil {
		return err
	}
	if err := folder(s.Data).unmark(s.shard); err != nil {
		return err
	}
	s.update(func() {
		s.bytes = nil
		if a.revision == 0 && s.assignment == a { // Nobody waits for the drop of surplus data.
			s.assign(nil)
		}
	})
	s.setReport(r, "")
	<-r.ctx.Done()
	return nil
}

func (s *slot) stop() {
	s.replica.cancel()
	if s.isRunning {
		if err := s.call(context.Background(), s.Stop); err != nil && s.mayServe {
			log.Fatalf("fatal error, shutting down: the primary of %s cannot be stopped: %v", s.shard, err)
		} else if err != nil {
			log.Printf("%s cannot be stopped: %v", s.shard, err)
		}
	}
	s.update(func() { s.isRunning, s.mayServe = false, false })
}

func (s *slot) call(ctx context.Context, callback Callback) (err error) {
	if callback == nil {
		return nil
	}
	s.update(func() { s.deadline = time.Now().Add(s.Timeout) })
	defer func() {
		s.update(func() { s.deadline = time.Time{} })
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v", reason)
		}
	}()
	return callback(ctx, s.replica)
}

func (s *slot) setReport(r *Replica, failure string) {
	defer s.locked()()
	s.setReportLocked(r, failure)
}

func (s *slot) setReportLocked(r *Replica, failure string) {
	next := &report{Role: r.Role, Epoch: r.Epoch, Bytes: s.bytes, Failed: failure, Starting: r.Role == "primary" && r.isStarting && failure == ""}
	if r.Role == "primary" && s.Data != "" {
		next.InSync = append([]string{s.Name}, s.inSync...)
		if failure != "" && s.isNew { // An empty set keeps the shard new after a failed Start.
			next.InSync = []string{}
		}
	}
	if r.follows(s.assignment) && (failure != "" || r.ctx.Err() == nil) && encode(next) != encode(s.report) {
		s.report, s.isStored = next, false
		s.queue(s)
	}
}

func (s *slot) reportAndWait(r *Replica) error {
	s.setReport(r, "")
	return s.waitFor(r.ctx, func() bool { return s.isStored && r.ctx.Err() == nil })
}

func (s *slot) waitFor(ctx context.Context, condition func() bool) error {
	for isMet := false; ; {
		var changed chan struct{}
		if s.update(func() { isMet, changed = condition(), s.changed }); isMet {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}
