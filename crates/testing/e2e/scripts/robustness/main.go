// One round of etcd's robustness suite, on three members that suffer faults.
//
// etcd's module supplies the traffic, the model and the validation. This program supplies the members, the faults, and the
// list of persisted requests, which etcd reads from its WAL.
//
// `cargo xtask robustness` starts it in namespaces and a folder of its own. The exit code is the verdict, and the last line
// of the output gives the reason.
package main

import (
	"flag"
	"fmt"
	"os"
	"time"
)

// The exit codes. Go takes 2 for a panic.
const (
	codePassed    = 0
	codeFailed    = 1
	codeUndecided = 3
)

// A round takes about half a minute, and each validation at most validationTimeout.
const roundTimeout = 15 * time.Minute

// The plan in words. It ends each verdict.
var description string

func main() {
	seed := flag.Uint64("seed", 0, "chooses the kind of round, and its faults")
	control := flag.String("control", "", "tamper, roll-back or gaps: a round whose validation must fail")
	server := flag.String("server", "", "the program of the members")
	oldServer := flag.String("old-server", "", "the program of the older members in a mixed round")
	flag.Parse()

	// The round changes routes, and leaves it to the end of its namespace to kill the members.
	if os.Getpid() != 1 {
		fail("this program needs namespaces of its own: start it with `cargo xtask robustness`")
	}
	time.AfterFunc(roundTimeout, func() { fail("the round has not ended after %v", roundTimeout) })

	plan := newPlan(*seed, *control)
	description = plan.String()
	play(plan, *server, *oldServer).judge(plan)
}

func finish(code int, format string, arguments ...any) {
	fmt.Printf("%s [%s]\n", fmt.Sprintf(format, arguments...), description)
	os.Exit(code)
}

func pass(format string, arguments ...any)      { finish(codePassed, format, arguments...) }
func fail(format string, arguments ...any)      { finish(codeFailed, format, arguments...) }
func undecided(format string, arguments ...any) { finish(codeUndecided, format, arguments...) }

// must fails the round after an error that the members have caused.
func must(err error, what string) {
	if err != nil {
		fail("%s: %v", what, err)
	}
}

// need ends the round after an error that says nothing about the members.
func need(err error, what string) {
	if err != nil {
		undecided("%s: %v", what, err)
	}
}
