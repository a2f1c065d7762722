// Preloaded into a node by --slow-disk. Delays each fsync by the number of milliseconds in the file fsync-delay-ms of
// the working directory. The file fsync-stall-ms does the same for one fsync only.
#define _GNU_SOURCE
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long read_ms(const char *path)
{
    long ms = 0;
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        if (fscanf(file, "%ld", &ms) != 1) {
            ms = 0;
        }
        fclose(file);
    }
    return ms;
}

static int sync_slowly(long call, int descriptor)
{
    long stall_ms = read_ms("fsync-stall-ms");
    long ms = stall_ms > 0 && unlink("fsync-stall-ms") == 0 ? stall_ms : read_ms("fsync-delay-ms");
    struct timespec remaining = { ms / 1000, ms % 1000 * 1000000 };
    while (ms > 0 && nanosleep(&remaining, &remaining) != 0) {
    }
    return syscall(call, descriptor);
}

int fsync(int descriptor) { return sync_slowly(SYS_fsync, descriptor); }

int fdatasync(int descriptor) { return sync_slowly(SYS_fdatasync, descriptor); }
