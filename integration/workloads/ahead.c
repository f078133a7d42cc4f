/* For LD_PRELOAD: the time of day is 40 s ahead. No namespace can do that, and under libfaketime a Swift program finds no arguments. */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time)
{
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += 40;
    return result;
}
