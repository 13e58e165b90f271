// A stateful worker for the tests, like crates/testing/e2e/scripts/placement/scripted_worker.py. Files in its data folder make it fail.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	worker "github.com/conclave-server/conclave/workers/go"
)

func main() {
	data := os.Args[4]
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(data, name))
		return err == nil
	}
	say := func(event string) worker.Callback {
		return func(_ context.Context, replica *worker.Replica) error {
			_, err := fmt.Println(event, replica.Shard)
			return err
		}
	}
	w := worker.Worker{Endpoints: strings.Split(os.Args[1], ","), Group: os.Args[2], Name: os.Args[3], Data: data}
	w.Interval, w.Timeout, w.Drop = 100*time.Millisecond, 3*time.Second, say("drop")
	number := func(name string) (value int64, err error) {
		text, _ := os.ReadFile(filepath.Join(data, name))
		_, err = fmt.Sscan(string(text), &value)
		return value << 30, err
	}
	if has("free") {
		w.Disk = func() (int64, int64, error) {
			free, err := number("free")
			return 100 << 30, free, err
		}
		w.Size = func(context.Context, *worker.Replica) (int64, error) { return number("size") }
	}
	w.Start = func(_ context.Context, replica *worker.Replica) error {
		if replica.SetServing(!has("starting")); has("cannot_start") {
			return errors.New("the test forbids the start")
		}
		return nil
	}
	w.Stop = func(ctx context.Context, replica *worker.Replica) error {
		if replica.Role == "primary" {
			_ = replica.SetInSync(nil) // It must have no effect.
		}
		return say("stop")(ctx, replica)
	}
	w.Primary = func(ctx context.Context, replica *worker.Replica) error {
		switch {
		case has("fail"):
			return errors.New("the test asks for an error")
		case has("hang"):
			<-ctx.Done()
			return nil
		case has("block"):
			select {}
		case has("shrink"):
			go replica.SetInSync(nil)
			_, err := fmt.Println("in sync:", len(replica.InSync()))
			return err
		}
		replica.SetServing(!has("starting"))
		return replica.SetInSync(replica.Replicas())
	}
	if err := w.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
