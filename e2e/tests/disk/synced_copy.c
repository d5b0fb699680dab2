// Preloaded into the server. Each time the store's log is synced, this copies it to the file that
// SYNCED_COPY names. That copy is all that is certain to survive a power loss.

#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/syscall.h>
#include <unistd.h>

static void copy_if_log(int descriptor) {
    char link[64], path[PATH_MAX] = "", partial[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    const char *copy = getenv("SYNCED_COPY");
    if (!copy || readlink(link, path, sizeof path - 1) < 0 || strcmp(basename(path), "db") != 0) {
        return;
    }
    snprintf(partial, sizeof partial, "%s.%ld", copy, syscall(SYS_gettid));
    int from = open(link, O_RDONLY), to = open(partial, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    while (sendfile(to, from, NULL, 1 << 30) > 0) {
    }
    close(from);
    close(to);
    // A slow disk, so that a response that does not wait for the sync arrives before it ends.
    usleep(20000);
    rename(partial, copy);
}

int fsync(int descriptor) {
    copy_if_log(descriptor);
    return (int)syscall(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    copy_if_log(descriptor);
    return (int)syscall(SYS_fdatasync, descriptor);
}
