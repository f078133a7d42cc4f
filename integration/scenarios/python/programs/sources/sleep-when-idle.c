// Preloaded into MPI ranks. They poll while they wait, which on a small machine starves the agents.
#include <unistd.h>

int sched_yield(void) { return usleep(1000); }
