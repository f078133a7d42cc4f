// Holds some of Swift's tasks back, as a busy machine does; `integration/stages/unit/late-tasks` preloads this library.
//
// GODWIT_LATE_PERCENT of the steps that are handed to the global executor begin up to GODWIT_LATE_MILLISECONDS late.

#include <dlfcn.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

typedef __attribute__((swiftcall)) void enqueuing(void *step);

struct late {
    struct late *next;
    void *step;
    enqueuing *enqueue;
};

// A wheel with a slot for each millisecond.
#define SLOTS 4096
static struct late *slots[SLOTS];
static long present;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long percent, longest;

static __attribute__((swiftcall)) void hold(void *step, enqueuing *enqueue) {
    struct late *late = random() % 100 < percent ? malloc(sizeof *late) : NULL;
    if (!late) {
        enqueue(step);
        return;
    }
    pthread_mutex_lock(&lock);
    struct late **slot = &slots[(present + 1 + random() % longest) % SLOTS];
    *late = (struct late){*slot, step, enqueue};
    *slot = late;
    pthread_mutex_unlock(&lock);
}

static void *turn(void *unused) {
    for (;;) {
        usleep(1000);
        pthread_mutex_lock(&lock);
        present = (present + 1) % SLOTS;
        struct late *due = slots[present];
        slots[present] = NULL;
        pthread_mutex_unlock(&lock);
        for (struct late *next; due; due = next) {
            next = due->next;
            due->enqueue(due->step);
            free(due);
        }
    }
    return unused;
}

static long setting(const char *name, long otherwise) { return getenv(name) ? atol(getenv(name)) : otherwise; }

__attribute__((constructor)) static void begin(void) {
    // Not the programs that tests start.
    unsetenv("LD_PRELOAD");
    percent = setting("GODWIT_LATE_PERCENT", 20);
    longest = setting("GODWIT_LATE_MILLISECONDS", 60);
    srandom((unsigned)(time(NULL) ^ getpid()));
    void **hook = dlsym(RTLD_DEFAULT, "swift_task_enqueueGlobal_hook");
    pthread_t thread;
    if (!hook || longest < 1 || longest >= SLOTS || pthread_create(&thread, NULL, turn, NULL) != 0) abort();
    *hook = hold;
}
