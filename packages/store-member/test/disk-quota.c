/* Preloaded on 64-bit Linux, it makes a small volume look like a disk quota on a large one. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>

#define WRITE(name)                                                                      \
  long name(long file, long data, long length, long offset) {                            \
    static long (*next)(long, long, long, long);                                         \
    if (!next) next = dlsym(RTLD_NEXT, #name);                                           \
    long written = next(file, data, length, offset);                                     \
    if (written == -1 && errno == ENOSPC) errno = EDQUOT;                                \
    return written;                                                                      \
  }
WRITE(write) WRITE(writev) WRITE(pwrite) WRITE(pwrite64) WRITE(pwritev) WRITE(pwritev64)

struct sizes { long type, block_bytes, blocks, free, available; };

#define STATFS(name)                                                                     \
  int name(const char *path, struct sizes *sizes) {                                      \
    int (*next)(const char *, struct sizes *) = dlsym(RTLD_NEXT, #name);                 \
    if (next(path, sizes) != 0) return -1;                                               \
    sizes->blocks += 1 << 24, sizes->free += 1 << 24, sizes->available += 1 << 24;       \
    return 0;                                                                            \
  }
STATFS(statfs) STATFS(statfs64)
