// Preloaded into the server. It records what is certain to survive a power loss, in the file
// `events` of the directory that SYNCED_COPIES names. Each line has fields separated by tabs:
//
//     file INODE COPY                     a file was synced with the content of COPY
//     directory PATH [INODE NAME]...      a directory was synced with these files
//     rename FROM TO INODE
//     unlink PATH

#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_of_store(const char *path) {
    return strstr(path, "/data/objects") != NULL;
}

// A line fits into the stream's buffer, so it is appended at once when the stream is closed.
static FILE *open_events(void) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/events", getenv("SYNCED_COPIES"));
    return fopen(path, "a");
}

// The file stays open for ever, so that no other file gets its number.
static unsigned long inode(int directory, const char *path) {
    struct stat found = {0};
    fstat(openat(directory, path, O_PATH), &found);
    return found.st_ino;
}

static void record_directory(FILE *events, const char *path, DIR *directory) {
    fprintf(events, "directory\t%s", path);
    for (struct dirent *entry; (entry = readdir(directory));) {
        if (entry->d_type != DT_DIR) {
            fprintf(events, "\t%lu\t%s", inode(dirfd(directory), entry->d_name), entry->d_name);
        }
    }
    fputc('\n', events);
    closedir(directory);
}

static void record_file(FILE *events, const char *link) {
    char copy[PATH_MAX];
    snprintf(copy, sizeof copy, "%s/XXXXXX", getenv("SYNCED_COPIES"));
    int from = open(link, O_RDONLY), to = mkstemp(copy);
    while (sendfile(to, from, NULL, 1 << 30) > 0) {
    }
    close(from);
    close(to);
    fprintf(events, "file\t%lu\t%s\n", inode(AT_FDCWD, link), copy);
}

static void record_sync(int descriptor) {
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) < 0 || !is_of_store(path)) {
        return;
    }
    FILE *events = open_events();
    DIR *directory = opendir(link);
    if (directory) {
        record_directory(events, path, directory);
    } else {
        record_file(events, link);
    }
    // A slow disk, so that a response that does not wait for the sync arrives before it ends.
    usleep(20000);
    fclose(events);
}

int fsync(int descriptor) {
    record_sync(descriptor);
    return (int)syscall(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    record_sync(descriptor);
    return (int)syscall(SYS_fdatasync, descriptor);
}

int rename(const char *from, const char *to) {
    int result = renameat(AT_FDCWD, from, AT_FDCWD, to);
    if (result == 0 && is_of_store(to)) {
        FILE *events = open_events();
        fprintf(events, "rename\t%s\t%s\t%lu\n", from, to, inode(AT_FDCWD, to));
        fclose(events);
    }
    return result;
}

int unlink(const char *path) {
    int result = unlinkat(AT_FDCWD, path, 0);
    if (result == 0 && is_of_store(path)) {
        FILE *events = open_events();
        fprintf(events, "unlink\t%s\n", path);
        fclose(events);
    }
    return result;
}
