// Watches that insist on a leader, by etcd's Go client, while leaders are killed: watchers COUNT HOST:PORT HOST:PORT ...
//
// Each of COUNT clients has one watch. Prints "watching" once all of them stand. Writes each line of its standard input to
// the watched key, and prints "all heard LINE" once every watch has seen it. A watch that ends is an error: the program
// ends with the reason.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	watched = "watched"
	// Nothing takes longer than this when all is well.
	patience = 60 * time.Second
	// An attempt to write is given up after this time, and the next one begins after the pause.
	attempt, pause = 5 * time.Second, 20 * time.Millisecond
)

func fail(format string, values ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", values...)
	os.Exit(1)
}

func connect(endpoints []string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: patience})
	if err != nil {
		fail("a client cannot be made: %v", err)
	}
	return client
}

// open begins a watch and waits until the server has confirmed it.
func open(client *clientv3.Client) clientv3.WatchChan {
	watch := client.Watch(clientv3.WithRequireLeader(context.Background()), watched, clientv3.WithCreatedNotify())
	select {
	case response, open := <-watch:
		if !open || response.Err() != nil || !response.Created {
			fail("a watch is refused: %v", response.Err())
		}
	case <-time.After(patience):
		fail("a watch is not confirmed within %v", patience)
	}
	return watch
}

// follow passes on each new value. A write that was tried twice may come twice, and counts once.
func follow(number int, watch clientv3.WatchChan, heard chan<- string) {
	last := ""
	for response := range watch {
		if err := response.Err(); err != nil {
			fail("watch %d ended: %v", number, err)
		}
		for _, event := range response.Events {
			if value := string(event.Kv.Value); value != last {
				last = value
				heard <- value
			}
		}
	}
	fail("watch %d ended without a reason", number)
}

func write(client *clientv3.Client, value string) {
	for end := time.Now().Add(patience); ; time.Sleep(pause) {
		limited, cancel := context.WithTimeout(context.Background(), attempt)
		_, err := client.Put(limited, watched, value)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			fail("%q cannot be written within %v: %v", value, patience, err)
		}
	}
}

func main() {
	if len(os.Args) < 3 {
		fail("usage: watchers COUNT HOST:PORT ...")
	}
	count, err := strconv.Atoi(os.Args[1])
	if err != nil {
		fail("COUNT is a number, not %q", os.Args[1])
	}
	endpoints := os.Args[2:]
	heard := make(chan string, count)
	for number := 0; number < count; number++ {
		go follow(number, open(connect(endpoints)), heard)
	}
	fmt.Println("watching")
	writer := connect(endpoints)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		write(writer, lines.Text())
		for number := 0; number < count; number++ {
			select {
			case value := <-heard:
				if value != lines.Text() {
					fail("a watch heard %q instead of %q", value, lines.Text())
				}
			case <-time.After(patience):
				fail("%d of %d watches heard %q within %v", number, count, lines.Text(), patience)
			}
		}
		fmt.Println("all heard", lines.Text())
	}
}
