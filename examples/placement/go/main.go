// A worker of a sharded job. docs/workers.md describes the library.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	worker "github.com/conclave-server/conclave/workers/go"
)

// work does one piece of the job. Each shard has a goroutine, and the epoch is the fencing token.
func work(_ context.Context, replica *worker.Replica) error {
	_, err := fmt.Println(os.Args[3], "works on", replica.Shard, "in epoch", replica.Epoch)
	return err
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: worker HOST:PORT[,HOST:PORT...] GROUP NAME ZONE")
	}
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	w := worker.Worker{Endpoints: strings.Split(os.Args[1], ","), Group: os.Args[2], Name: os.Args[3], Primary: work}
	w.Value = map[string]any{"zone": os.Args[4]}
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
