// The network of a round. Each member has a namespace of its own, and this program's namespace routes between them.
// No route leads anywhere else.

package main

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// For each member, the ID of a process that keeps its namespace alive.
type network [3]int

// The packets from one member to another.
type direction struct{ from, to int }

func host(member int) string    { return fmt.Sprintf("10.0.%d.2", member+1) }
func gateway(member int) string { return fmt.Sprintf("10.0.%d.1", member+1) }

func newNetwork() (n network) {
	ip("link set dev lo up")
	need(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0), "forwarding")

	for _, member := range everyMember {
		holder := exec.Command("sleep", "infinity")
		holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		need(holder.Start(), "a network namespace")
		n[member] = holder.Process.Pid

		link := "to-" + name(member)
		ip("link add name %s type veth peer name out netns %d", link, n[member])
		ip("address add %s/24 dev %s", gateway(member), link)
		ip("link set dev %s up", link)
		for _, line := range []string{"link set dev lo up", "address add " + host(member) + "/24 dev out", "link set dev out up", "route add default via " + gateway(member)} {
			run(n.command(member, "ip", strings.Fields(line)...))
		}
	}
	return n
}

// command runs a program in the namespace of a member.
func (n network) command(member int, program string, arguments ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--target", strconv.Itoa(n[member]), "--net", program}, arguments...)...)
}

// drop discards these packets without a word to the sender, until the returned function is called.
func drop(directions []direction) (heal func()) {
	rules := func(verb string) {
		for _, d := range directions {
			ip("rule %s from %s to %s blackhole", verb, host(d.from), host(d.to))
		}
	}
	rules("add")
	return func() { rules("del") }
}

func ip(format string, arguments ...any) {
	run(exec.Command("ip", strings.Fields(fmt.Sprintf(format, arguments...))...))
}

func run(command *exec.Cmd) {
	command.Stderr = os.Stderr
	need(command.Run(), command.String())
}
