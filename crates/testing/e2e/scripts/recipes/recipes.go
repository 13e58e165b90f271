package main

import (
	"fmt"
	"sync"
	"sync/atomic"

	recipe "go.etcd.io/etcd/contrib/recipes"
)

// Items that each party puts into a queue, and turns that each takes with a lock.
const items, turns = 10, 5

// barriers: one holds, the others wait until it releases; and all enter and leave together.
func barriers(root string, parties []*party) {
	key := root + "barrier"
	// Nothing may be written between holding and waiting: the recipe looks for the writing from its own read on.
	must(recipe.NewBarrier(parties[0].Client, key).Hold(), "holding a barrier")
	if err := recipe.NewBarrier(parties[1].Client, key).Hold(); err != recipe.ErrKeyExists {
		broken("a barrier is held twice: %v", err)
	}
	var waiting []attempt
	for _, party := range parties[1:] {
		waiting = append(waiting, try("waiting at a barrier", party, recipe.NewBarrier(party.Client, key).Wait))
	}
	for _, attempt := range waiting {
		attempt.waits()
	}
	must(recipe.NewBarrier(parties[0].Client, key).Release(), "releasing a barrier")
	for _, attempt := range waiting {
		attempt.succeeds()
	}
	must(recipe.NewBarrier(parties[0].Client, key).Wait(), "a barrier that is not held")

	var doors []*recipe.DoubleBarrier
	for _, party := range parties {
		doors = append(doors, recipe.NewDoubleBarrier(party.session, root+"double", len(parties)))
	}
	together(parties, func(number int) (string, func() error) { return "entering", doors[number].Enter })
	together(parties, func(number int) (string, func() error) { return "leaving", doors[number].Leave })
}

// together starts what none may be through with before all have begun.
func together(parties []*party, work func(number int) (string, func() error)) {
	var begun []attempt
	for number, party := range parties {
		for _, earlier := range begun {
			earlier.stillWaits()
		}
		what, work := work(number)
		begun = append(begun, try(what, party, work))
		if number < len(parties)-1 {
			begun[number].waits()
		}
	}
	for _, attempt := range begun {
		attempt.succeeds()
	}
}

// queues: what comes first, or matters most, goes first; whoever finds nothing waits; each item goes to one.
func queues(root string, parties []*party) {
	one, two, three := parties[0], parties[1], parties[2]
	plain := func(party *party) *recipe.Queue { return recipe.NewQueue(party.Client, root+"queue") }
	must(plain(one).Enqueue("a"), "enqueueing")
	must(plain(two).Enqueue("b"), "enqueueing")
	must(plain(three).Enqueue("c"), "enqueueing")
	for number, wanted := range []string{"a", "b", "c"} {
		found, err := plain(parties[number]).Dequeue()
		must(err, "dequeueing")
		expect("an item", found, wanted)
	}
	byPriority := func(party *party) *recipe.PriorityQueue {
		return recipe.NewPriorityQueue(party.Client, root+"priority")
	}
	must(byPriority(one).Enqueue("late", 900), "enqueueing")
	must(byPriority(two).Enqueue("soon", 7), "enqueueing")
	must(byPriority(three).Enqueue("soon as well", 7), "enqueueing")
	for number, wanted := range []string{"soon", "soon as well", "late"} {
		found, err := byPriority(parties[number]).Dequeue()
		must(err, "dequeueing")
		expect("an item", found, wanted)
	}
	for _, party := range parties {
		party := party
		passed(parties, party, plain(party).Dequeue, plain(two).Enqueue)
		passed(parties, party, byPriority(party).Dequeue, func(item string) error { return byPriority(two).Enqueue(item, 3) })
	}
	shared(parties, func(party *party) (func(string) error, func() (string, error)) {
		return plain(party).Enqueue, plain(party).Dequeue
	})
	shared(parties, func(party *party) (func(string) error, func() (string, error)) {
		put := func(item string) error { return byPriority(party).Enqueue(item, uint16(len(item))) }
		return put, byPriority(party).Dequeue
	})
}

// passed: an item goes to who waits for it.
func passed(parties []*party, taker *party, take func() (string, error), put func(string) error) {
	var found string
	taking := try("dequeueing", taker, func() (err error) {
		found, err = take()
		return err
	})
	taking.waits()
	must(put("awaited"), "enqueueing")
	taking.succeeds()
	expect("an item", found, "awaited")
}

// shared: all put and all take at once, and each item goes to one.
func shared(parties []*party, ends func(*party) (func(string) error, func() (string, error))) {
	var mutex sync.Mutex
	taken := map[string]int{}
	var all []attempt
	for number, party := range parties {
		number, party := number, party
		put, take := ends(party)
		all = append(all, try("enqueueing", party, func() error {
			for item := 0; item < items; item++ {
				if err := put(fmt.Sprintf("%d of %d", item, number)); err != nil {
					return err
				}
			}
			return nil
		}), try("dequeueing", party, func() error {
			for item := 0; item < items; item++ {
				found, err := take()
				if err != nil {
					return err
				}
				mutex.Lock()
				taken[found]++
				mutex.Unlock()
			}
			return nil
		}))
	}
	for _, attempt := range all {
		attempt.succeeds()
	}
	expect("the number of items", len(taken), items*len(parties))
}

// readersAndWriters: many read, one writes and nobody beside him, and whoever comes later waits for his turn.
func readersAndWriters(root string, parties []*party) {
	one, two, three := parties[0], parties[1], parties[2]
	locks := make([]*recipe.RWMutex, len(parties))
	for number, party := range parties {
		locks[number] = recipe.NewRWMutex(party.session, root+"lock")
	}
	must(locks[0].RLock(), "a first reader")
	must(locks[1].RLock(), "a second reader")
	writing := try("writing", three, locks[2].Lock)
	writing.waits()
	must(locks[0].RUnlock(), "a reader who leaves")
	reading := try("reading after a writer", one, locks[0].RLock)
	reading.waits()
	writing.stillWaits()
	must(locks[1].RUnlock(), "a reader who leaves")
	writing.succeeds()
	reading.stillWaits()
	next := try("writing after a writer", two, locks[1].Lock)
	next.waits()
	must(locks[2].Unlock(), "a writer who leaves")
	reading.succeeds()
	next.stillWaits()
	must(locks[0].RUnlock(), "a reader who leaves")
	next.succeeds()
	must(locks[1].Unlock(), "a writer who leaves")
	inTurns(parties, locks)
}

// inTurns: all write and read again and again, and a writer is alone.
func inTurns(parties []*party, locks []*recipe.RWMutex) {
	var writers, readers int64
	var all []attempt
	for number, party := range parties {
		lock := locks[number]
		all = append(all, try("writing and reading", party, func() error {
			for turn := 0; turn < turns; turn++ {
				if err := lock.Lock(); err != nil {
					return err
				}
				if atomic.AddInt64(&writers, 1) != 1 || atomic.LoadInt64(&readers) != 0 {
					broken("a writer is not alone")
				}
				atomic.AddInt64(&writers, -1)
				must(lock.Unlock(), "a writer who leaves")
				if err := lock.RLock(); err != nil {
					return err
				}
				atomic.AddInt64(&readers, 1)
				expect("writers beside a reader", atomic.LoadInt64(&writers), 0)
				atomic.AddInt64(&readers, -1)
				must(lock.RUnlock(), "a reader who leaves")
			}
			return nil
		}))
	}
	for _, attempt := range all {
		attempt.succeeds()
	}
}
