/* A library for LD_PRELOAD that delays every sync of a process.
 *
 * The size of the file that SLOW_SYNCS_FILE names is the delay in milliseconds, so a test can change
 * it at any time. */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int descriptor) {
    const char *path = getenv("SLOW_SYNCS_FILE");
    struct stat file;
    if (path && stat(path, &file) == 0) usleep(file.st_size * 1000);
    return syscall(call, descriptor);
}

int fsync(int descriptor) { return delayed(SYS_fsync, descriptor); }

int fdatasync(int descriptor) { return delayed(SYS_fdatasync, descriptor); }
