# shellcheck shell=sh
# Shell functions that the tutorials use to wait for events and to find members. Load them with `. ./helpers.sh`.

# wait_until PATTERN COMMAND...: repeats the command until a line of its output matches, and prints that line.
# It gives up after WAIT_SECONDS, two minutes by default.
wait_until() (
    pattern=$1
    shift
    deadline=$(($(date +%s) + ${WAIT_SECONDS:-120}))
    until "$@" 2>/dev/null | grep -m 1 -e "$pattern"; do
        if [ "$(date +%s)" -ge "$deadline" ]; then
            echo "Timed out: no line matches '$pattern'. The output of '$*' ends with:" >&2
            "$@" 2>&1 | tail -n 20 >&2
            exit 1
        fi
        sleep 0.2
    done
)

# wait_for PATTERN FILE: waits until a line of the file matches, and prints that line.
wait_for() {
    wait_until "$1" cat "$2"
}

# wait_for_next PATTERN FILE: the same, but skips the lines that the file has already.
wait_for_next() {
    wait_until "$1" tail -n "+$(($(wc -l <"$2") + 1))" "$2"
}

# The functions below read cluster.json, the output of `conclave dev --json`.

# addresses PROTOCOL: prints the addresses of all members for a protocol, separated by commas.
addresses() {
    jq -r --arg protocol "$1" '[.members[][$protocol]] | join(",")' cluster.json
}

# statuses: prints the status of each running member, as JSON.
statuses() {
    jq -r '.members[].admin' cluster.json | while read -r admin; do
        curl -s "http://$admin/status" || true
    done
}

# one_address PROTOCOL: prints the address of a running member, for tools that take only one.
one_address() (
    name=$(statuses | jq -rs '.[0].name')
    jq -r --arg name "$name" --arg protocol "$1" '.members[] | select(.name == $name)[$protocol]' cluster.json
)

# leader_pid: prints the process ID of Conclave's leader.
leader_pid() {
    statuses | jq 'select(.role == "leader").pid'
}
