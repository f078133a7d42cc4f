// A long line: makes two network interfaces, and passes each frame from one to the other after a delay.
//
//   line MICROSECONDS FIRST SECOND
//
// It never waits for a receiver, and loses what it has no room for, as a real line does. vde's wirefilter, whose
// pipes wait, stands still for ever once both directions are full.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

// Frames on their way in one direction: 10 ms of nearly 5 Gbit/s.
enum { room = 4096 };

struct frame {
    int64_t due;
    ssize_t length;
    char bytes[2048];
};

// The frames that came from one interface.
static struct end {
    int tap;
    uint64_t taken, passed;
    struct frame frames[room];
} ends[2];

static int64_t nanoseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

static int make_tap(const char *name) {
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    int tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (tap >= 0 && ioctl(tap, TUNSETIFF, &request) == 0) return tap;
    perror(name);
    exit(1);
}

// A few at a time, so that the other direction has its turn.
static void take(struct end *end, int64_t delay) {
    for (int count = 0; count < 64; count++) {
        struct frame lost, *frame = end->taken - end->passed < room ? &end->frames[end->taken % room] : &lost;
        frame->length = read(end->tap, frame->bytes, sizeof frame->bytes);
        if (frame->length <= 0) return;
        frame->due = nanoseconds() + delay;
        if (frame != &lost) end->taken++;
    }
}

// Returns when the next frame is due.
static int64_t pass(struct end *end, int other) {
    for (int64_t now = nanoseconds(); end->passed < end->taken; end->passed++) {
        const struct frame *frame = &end->frames[end->passed % room];
        if (frame->due > now) return frame->due;
        // An interface that is down loses it.
        (void)!write(other, frame->bytes, frame->length);
    }
    return INT64_MAX;
}

int main(int count, char **words) {
    if (count != 4) return 2;
    int64_t delay = atoll(words[1]) * 1000;
    struct pollfd taps[2];
    for (int side = 0; side < 2; side++) {
        ends[side].tap = make_tap(words[2 + side]);
        taps[side] = (struct pollfd){.fd = ends[side].tap, .events = POLLIN};
    }
    for (;;) {
        int64_t one = pass(&ends[0], ends[1].tap), other = pass(&ends[1], ends[0].tap);
        int64_t next = one < other ? one : other, left = next - nanoseconds();
        struct timespec wait = {left > 0 ? left / 1000000000 : 0, left > 0 ? left % 1000000000 : 0};
        if (ppoll(taps, 2, next == INT64_MAX ? NULL : &wait, NULL) < 0) continue;
        for (int side = 0; side < 2; side++) {
            if (taps[side].revents & POLLIN) take(&ends[side], delay);
            // Its namespace is gone.
            else if (taps[side].revents) return 0;
        }
    }
}
