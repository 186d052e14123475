/* A library for LD_PRELOAD. Syncs of the process wait while the file that the variable HANG names exists, and a waiting
 * sync writes a byte into that file. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int synced) {
    int file = open(getenv("HANG"), O_WRONLY);
    if (file >= 0) {
        if (write(file, "!", 1) != 1) abort();
        close(file);
        while (access(getenv("HANG"), F_OK) == 0) usleep(10000);
    }
    return syscall(SYS_fdatasync, synced);
}
