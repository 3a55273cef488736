// Lets days pass on the rehearsal's machines. Their programs' clocks are ahead by one day for each byte of /clock/days,
// which all machines share. Timers are left alone. With libfaketime, Python 3.11 can't sleep.
#define _GNU_SOURCE
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
  struct stat days;
  if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
  if (clock == CLOCK_REALTIME && stat("/clock/days", &days) == 0) now->tv_sec += days.st_size * 86400;
  return 0;
}

time_t time(time_t *seconds) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (seconds) *seconds = now.tv_sec;
  return now.tv_sec;
}
