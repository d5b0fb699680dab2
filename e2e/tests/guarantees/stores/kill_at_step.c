// Preloaded into the program. Kills it before a step that renames, removes or syncs one of the
// store's own files. KILL_AT_STEP has the number of that step, from 1. With KILL_BELOW instead, it
// is killed before the first such step below that directory.

#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static _Atomic int steps;

static void step(const char *path) {
    int is_of_store = strstr(path, "/data/objects") && !strstr(path, "/objects/db.");
    const char *below = getenv("KILL_BELOW");
    if (below ? !!strstr(path, below) : is_of_store && ++steps == atoi(getenv("KILL_AT_STEP"))) {
        raise(SIGKILL);
    }
}

int rename(const char *from, const char *to) {
    step(to);
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int unlink(const char *path) {
    step(path);
    return unlinkat(AT_FDCWD, path, 0);
}

int fsync(int descriptor) {
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) > 0) {
        step(path);
    }
    return syscall(SYS_fsync, descriptor);
}
