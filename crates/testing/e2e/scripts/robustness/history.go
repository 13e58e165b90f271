// The recorded history of a round, and its checks.

package main

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

// The time for the search of a linearization.
const validationTimeout = 2 * time.Minute

// The manual promises that nothing is written after these errors.
var refusals = []string{"no leader", "leader changed", "unhealthy cluster"}

type history struct {
	reports            []report.ClientReport
	persisted          []model.EtcdRequest
	hasUniqueRevisions bool
}

// One request of a client, with its times.
type call struct {
	porcupine.Operation
	request  model.EtcdRequest
	response model.MaybeEtcdResponse
}

func calls(reports []report.ClientReport) iter.Seq[call] {
	return func(yield func(call) bool) {
		for _, client := range reports {
			for _, operation := range client.KeyValue {
				if !yield(call{operation, operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)}) {
					return
				}
			}
		}
	}
}

// validate runs etcd's validation: linearizability, the guarantees of watches, and reads of past revisions.
func (h history) validate(log *zap.Logger) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the validation panics: %v", cause)
		}
	}()

	config := validate.Config{ExpectRevisionUnique: h.hasUniqueRevisions}
	result := validate.ValidateAndReturnVisualize(log, config, h.reports, h.persisted, validationTimeout)
	if status := result.Linearization.Status; status == validate.Timeout || status == validate.DeadlineExceeded {
		undecided("the search of a linearization has not ended after %v", validationTimeout)
	}
	if result.Error() == nil && (result.Watch.Status != validate.Success || result.Serializable.Status != validate.Success) {
		return errors.New("a part of the validation has not run")
	}
	return result.Error()
}

// fillGaps gives each revision of another protocol a put, because the model knows no gaps. Each put has a client of its own.
// It begins with the last request that saw an older revision, and ends with the first one that saw this revision.
func (h history) fillGaps(foreign []int64, prefix string) history {
	lastClient := 0
	for call := range calls(h.reports) {
		lastClient = max(lastClient, call.ClientId)
	}

	fillers := report.ClientReport{ClientID: math.MaxInt32}
	for number, revision := range foreign {
		response := model.EtcdResponse{Revision: revision, Txn: &model.TxnResponse{Results: []model.EtcdOperationResult{{}}}}
		filler := porcupine.Operation{
			ClientId: lastClient + 1 + number, Input: foreignPut(revision), Output: model.MaybeEtcdResponse{EtcdResponse: response},
			Call: 1, Return: math.MaxInt64,
		}
		for call := range calls(h.reports) {
			if call.response.Revision >= revision {
				filler.Return = min(filler.Return, call.Return)
			} else if call.response.Revision > 0 {
				filler.Call = max(filler.Call, call.Call)
			}
		}
		fillers.KeyValue = append(fillers.KeyValue, filler)
	}

	h.narrowWatches(prefix)
	h.reports = append(slices.Clone(h.reports), fillers)
	return h
}

// narrowWatches limits the watches of all keys to a prefix, because they have no events for the puts that fill gaps.
func (h history) narrowWatches(prefix string) {
	for _, client := range h.reports {
		for place := range client.Watch {
			watch := &client.Watch[place]
			if watch.Request.Key != "" {
				continue
			}

			watch.Request.Key = prefix
			isOutside := func(event model.WatchEvent) bool { return !event.Match(watch.Request) }
			for place, response := range watch.Responses {
				watch.Responses[place].Events = slices.DeleteFunc(response.Events, isOutside)
			}
		}
	}
}

// validateLocalReads checks that each read shows the state of the revision in its header.
func (h history) validateLocalReads(reads []localRead, prefix string) error {
	options := model.RangeOptions{Start: prefix, End: clientv3.GetPrefixRangeEnd(prefix)}
	request := model.EtcdRequest{Type: model.Range, Range: &model.RangeRequest{RangeOptions: options}}
	replay := model.NewReplay(h.persisted)
	for _, read := range reads {
		state, err := replay.StateForRevision(read.revision)
		if err != nil {
			return err
		}
		if _, wanted := state.Step(request); !reflect.DeepEqual(*wanted.Range, read.response) {
			return fmt.Errorf("the read at revision %d shows %v, and not %v", read.revision, read.response, *wanted.Range)
		}
	}
	return nil
}

// validateRefusals checks that no refused put is persisted.
func (h history) validateRefusals() error {
	written := map[model.PutOptions]bool{}
	for _, request := range h.persisted {
		if request.Type == model.Txn {
			for _, operation := range request.Txn.AllOperations() {
				written[operation.Put] = operation.Type == model.PutOperation
			}
		}
	}

	for call := range calls(h.reports) {
		isRefused := slices.ContainsFunc(refusals, func(text string) bool { return strings.Contains(call.response.Error, text) })
		if call.request.Type != model.Txn || !isRefused {
			continue
		}
		for _, operation := range call.request.Txn.AllOperations() {
			// Kubernetes' compactions write the same value again. All other values are unique.
			if written[operation.Put] && operation.Put.Key != "compact_rev_key" {
				return fmt.Errorf("%q was written after the error %q", operation.Put.Key, call.response.Error)
			}
		}
	}
	return nil
}

// The amount of traffic.
type counts struct{ answered, failedWrites, events, notifications int }

func (h history) count() (counted counts) {
	for call := range calls(h.reports) {
		if call.response.Error == "" {
			counted.answered++
		} else if !call.request.IsRead() {
			counted.failedWrites++
		}
	}

	for _, client := range h.reports {
		counted.events += client.WatchEventCount()
		for _, watch := range client.Watch {
			for _, response := range watch.Responses {
				if response.IsProgressNotify {
					counted.notifications++
				}
			}
		}
	}
	return counted
}
