// Replaces the system's randomness and clock in each thread whose name is `#` followed by a seed in
// hex. Libraries get both from the system, so this makes signers deterministic without a switch in
// the product. Only the `attack` binary links it.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <time.h>

static __thread int is_seeded;
static __thread uint64_t state;
typedef long (*syscall_function)(long, ...);

// Resolved on first use, because mimalloc makes system calls before other constructors have run.
static syscall_function find_syscall(void) {
    static _Atomic syscall_function found;
    if (!found) found = dlsym(RTLD_NEXT, "syscall");
    return found;
}

static int has_seed(void) {
    char name[16] = {0};
    if (!is_seeded && prctl(PR_GET_NAME, name) == 0 && name[0] == '#') {
        state = strtoull(name + 1, NULL, 16);
        is_seeded = 1;
    }
    return is_seeded;
}

// SplitMix64, by Steele, Lea and Flood. Not secure, but these keys never hold funds.
static uint64_t next(void) {
    uint64_t mixed = state += 0x9e3779b97f4a7c15;
    mixed = (mixed ^ (mixed >> 30)) * 0xbf58476d1ce4e5b9;
    mixed = (mixed ^ (mixed >> 27)) * 0x94d049bb133111eb;
    return mixed ^ (mixed >> 31);
}

ssize_t getrandom(void *buffer, size_t length, unsigned flags) {
    if (!has_seed()) return find_syscall()(SYS_getrandom, buffer, length, flags);
    for (size_t index = 0; index < length; index++) ((unsigned char *)buffer)[index] = next();
    return length;
}

long syscall(long number, ...) {
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) arguments[index] = va_arg(list, long);
    va_end(list);
    if (number == SYS_getrandom) return getrandom((void *)arguments[0], arguments[1], arguments[2]);
    return find_syscall()(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
}

// A signer's ID begins with the system time. Everything else uses the simulated clock.
int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock != CLOCK_REALTIME || !has_seed()) return find_syscall()(SYS_clock_gettime, clock, time);
    *time = (struct timespec){.tv_sec = 1700000000};
    return 0;
}
