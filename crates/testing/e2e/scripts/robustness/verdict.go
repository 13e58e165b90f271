// The verdict on a round, and on the controls.

package main

import (
	"slices"
	"strings"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.uber.org/zap"
)

// A round with fewer answered requests decides nothing.
const minimumAnswered = 200

// The records of a round that was played to its end.
type outcome struct {
	history history
	// The revisions of ZooKeeper's writes.
	foreign    []int64
	localReads []localRead
	log        *zap.Logger
}

// judge ends the program.
func (o outcome) judge(p plan) {
	h := o.history
	counted := h.count()
	if counted.answered < minimumAnswered || counted.events == 0 || p.hasZooKeeper && len(o.foreign) == 0 {
		undecided("too little traffic: %+v, %d writes of ZooKeeper", counted, len(o.foreign))
	}

	if p.control == controlGaps || p.control == controlRollBack {
		h.mustBeRejected("linearization", o.log)
		pass("the validation rejects the history")
	}

	if p.hasZooKeeper {
		h = h.fillGaps(o.foreign, p.profile.prefix)
	}
	must(h.validate(o.log), "etcd's validation")
	must(h.validateLocalReads(o.localReads, p.profile.prefix), "serializable reads")
	must(h.validateRefusals(), "refused writes")

	if p.control == controlTamper {
		h.tamper(o.log)
		pass("the validation rejects each falsified history")
	}
	pass("%d answers, %d failed writes, %d events, %d notifications", counted.answered, counted.failedWrites, counted.events, counted.notifications)
}

// mustBeRejected fails the round unless the validation returns an error with this text.
func (h history) mustBeRejected(text string, log *zap.Logger) {
	if err := h.validate(log); err == nil || !strings.Contains(err.Error(), text) {
		fail("the validation must report %q, but its error is %v", text, err)
	}
}

// tamper falsifies a valid history in several ways, one at a time.
func (h history) tamper(log *zap.Logger) {
	falsifications := []struct {
		rejection string
		// It returns nil if the history has nothing that it can change.
		falsify func() (undo func())
	}{
		{"linearization", func() func() { return h.falsifyRead(isOfPresent) }},
		{"serializable", func() func() { return h.falsifyRead(isOfPast) }},
		{"broke Reliable", h.loseEvents},
		{"broke Bookmarkable", h.lowerProgress},
		// The part of the validation that notices this depends on the write.
		{"", h.loseWrite},
	}
	for _, falsification := range falsifications {
		undo := falsification.falsify()
		if undo == nil {
			undecided("the history has nothing to falsify for %q", falsification.rejection)
		}
		h.mustBeRejected(falsification.rejection, log)
		undo()
	}
}

func isOfPresent(read call) bool { return read.request.Range.Revision == 0 }
func isOfPast(read call) bool {
	return !isOfPresent(read) && read.request.Range.Revision < read.response.Revision
}

// falsifyRead changes the earliest read that fits, so that the search ends soon.
func (h history) falsifyRead(fits func(call) bool) (undo func()) {
	var first *call
	for read := range calls(h.reports) {
		hasKeys := read.request.Type == model.Range && read.response.Range != nil && len(read.response.Range.KVs) > 0
		if hasKeys && fits(read) && (first == nil || read.Call < first.Call) {
			first = &read
		}
	}
	if first == nil {
		return nil
	}

	pair := &first.response.Range.KVs[0]
	pair.ModRevision--
	return func() { pair.ModRevision++ }
}

// loseEvents empties a response of a watch that has events before and behind it.
func (h history) loseEvents() (undo func()) {
	return h.falsifyResponse(
		func(before, own, behind model.WatchResponse) bool {
			return len(before.Events) > 0 && len(own.Events) > 0 && len(behind.Events) > 0
		},
		func(own *model.WatchResponse) { own.Events = nil },
	)
}

// lowerProgress puts a progress notification below the event before it.
func (h history) lowerProgress() (undo func()) {
	return h.falsifyResponse(
		func(before, own, _ model.WatchResponse) bool { return len(before.Events) > 0 && own.IsProgressNotify },
		func(own *model.WatchResponse) { own.Revision = 1 },
	)
}

// falsifyResponse changes the first response of a watch that fits with its neighbours.
func (h history) falsifyResponse(fits func(before, own, behind model.WatchResponse) bool, change func(*model.WatchResponse)) (undo func()) {
	for _, client := range h.reports {
		for _, watch := range client.Watch {
			responses := watch.Responses
			for place := 1; place+1 < len(responses); place++ {
				if original := responses[place]; fits(responses[place-1], original, responses[place+1]) {
					change(&responses[place])
					return func() { responses[place] = original }
				}
			}
		}
	}
	return nil
}

// loseWrite makes the disks forget their first put.
func (h history) loseWrite() (undo func()) {
	place := slices.IndexFunc(h.persisted, func(request model.EtcdRequest) bool {
		return request.Type == model.Txn && request.Txn.OperationsOnSuccess[0].Type == model.PutOperation
	})
	if place < 0 {
		return nil
	}

	original := h.persisted[place]
	h.persisted[place] = transaction()
	return func() { h.persisted[place] = original }
}
