/* `slow-syncs FILE PROGRAM ARGUMENT...` runs a program on a disk like a cloud's: each sync takes 5 to 20 ms, and hangs while FILE exists.
 * A preloaded library cannot reach a static program, so a seccomp filter hands the calls of all descendants to this process. */
#define _GNU_SOURCE
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PARALLEL_SYNCS = 16, SHORTEST_MICROSECONDS = 5000, LONGEST_MICROSECONDS = 20000 };

static int calls;
static const char *stall_file;

static void *answer_calls(void *unused) {
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl(calls, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
        do {
            usleep(SHORTEST_MICROSECONDS + random() % (LONGEST_MICROSECONDS - SHORTEST_MICROSECONDS));
        } while (access(stall_file, F_OK) == 0);

        /* This fails only if the caller has ended meanwhile. */
        struct seccomp_notif_resp answer = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        ioctl(calls, SECCOMP_IOCTL_NOTIF_SEND, &answer);
    }
    return unused;
}

int main(int count, char **arguments) {
    if (count < 3) return 2;
    stall_file = arguments[1];

    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    calls = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
    pid_t child = calls < 0 ? -1 : fork();
    if (child == 0) execvp(arguments[2], arguments + 2);
    if (child <= 0) {
        perror("slow-syncs");
        return 1;
    }

    for (int started = 0; started < PARALLEL_SYNCS; started++) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, answer_calls, NULL) != 0) abort();
    }
    return waitpid(child, NULL, 0) < 0;
}
