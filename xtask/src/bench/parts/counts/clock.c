// Preloaded into the counted servers, so that they take their time from the file that `clock.rs` writes.

#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS INT64_C(1000000000)

// The kernel compares the deadlines of futexes with the real clock, which leaves a held one behind. Without this lead,
// every timed wait would end at once, and its thread would spin.
#define MONOTONIC_LEAD_NS (24 * 3600 * SECOND_NS)

// A timer of a held clock never comes closer, so waking for it only adds to the count. But valgrind takes orders only
// while the program runs, so an idle server still has to wake now and then.
#define IDLE_WAIT_MS 200

struct dial {
    int64_t held_ns; // The monotonic time, or 0 while the clock runs freely.
    int64_t calendar_lead_ns;
};

static const volatile struct dial *dial;

__attribute__((constructor)) static void open_dial(void) {
    const char *path = getenv("COUNTS_DIAL");
    int file = path ? open(path, O_RDONLY) : -1;
    void *mapped = mmap(NULL, sizeof(struct dial), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    dial = mapped;
}

static int64_t monotonic_ns(void) {
    if (dial->held_ns) return dial->held_ns;
    struct timespec real;
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &real);
    // If the clock was held meanwhile, the real time is past the held one, and the next reading would go backwards.
    return dial->held_ns ? dial->held_ns : real.tv_sec * SECOND_NS + real.tv_nsec;
}

int clock_gettime(clockid_t clock, struct timespec *result) {
    int64_t ns;
    if (dial && clock == CLOCK_REALTIME) {
        ns = monotonic_ns() + dial->calendar_lead_ns;
    } else if (dial && (clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME)) {
        ns = monotonic_ns() + MONOTONIC_LEAD_NS;
    } else {
        return syscall(SYS_clock_gettime, clock, result);
    }
    result->tv_sec = ns / SECOND_NS;
    result->tv_nsec = ns % SECOND_NS;
    return 0;
}

int epoll_wait(int epoll, struct epoll_event *events, int events_max, int timeout_ms) {
    if (timeout_ms != 0 && dial && dial->held_ns) timeout_ms = IDLE_WAIT_MS;
    return epoll_pwait(epoll, events, events_max, timeout_ms, NULL);
}
