// Preloaded into the server. Imitates the file system that the variable FILE_SYSTEM names.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_on(const char *name) {
    return strcmp(getenv("FILE_SYSTEM"), name) == 0;
}

static int is_directory(int descriptor) {
    struct stat found;
    return fstat(descriptor, &found) == 0 && S_ISDIR(found.st_mode);
}

static int fail(int code) {
    errno = code;
    return -1;
}

int flock(int descriptor, int operation) {
    // A directory is never open for writing, so only the lock on the log remains.
    int is_read_only = (fcntl(descriptor, F_GETFL) & O_ACCMODE) == O_RDONLY;
    if (is_on("nfs") && (operation & LOCK_EX) && is_read_only) {
        return fail(EBADF);
    }
    return syscall(SYS_flock, descriptor, operation);
}

int fsync(int descriptor) {
    if (is_on("shared-folder") && is_directory(descriptor)) {
        return fail(EINVAL);
    }
    if (is_on("failing") && is_directory(descriptor)) {
        return fail(EIO);
    }
    return syscall(SYS_fsync, descriptor);
}
