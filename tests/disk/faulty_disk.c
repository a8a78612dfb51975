/* Disk fault injection for SQLite, loaded with LD_PRELOAD.

   The shim watches the files whose path starts with the armed prefix: the state database and its write-ahead log,
   but not the memory-mapped -shm file, which is rebuilt after every crash. It counts each write, truncation and
   sync of these files, and injects a fault at the armed count:

     FULL   this and every later write fails with ENOSPC
     IOERR  only this operation fails with EIO; the process must not continue as if it had succeeded
     LOST   power loss; a random (seeded) subset of the writes since each file's last sync is lost
     TORN   power loss during a write; only the first half of it reaches the disk

   The process under test calls `disk_arm`, `disk_count` and `disk_fired` through ctypes. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

enum mode { NONE, FULL, IOERR, LOST, TORN };
enum { MAX_FDS = 1024, POWER_FAILED = 86 };

struct unsynced { int fd; int truncation; off_t at; off_t length_before; size_t size; char *before; char *after;
                  struct unsynced *earlier; };

static char prefix[4096];
static enum mode armed = NONE;
static long fail_at = -1, operations = 0, fired = 0;
static unsigned rng_state = 1;
static char watched[MAX_FDS];
static struct unsynced *latest = NULL;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;  /* the database has a writer and a reader */

static ssize_t (*real_pwrite)(int, const void *, size_t, off_t);
static ssize_t (*real_pread)(int, void *, size_t, off_t);
static int (*real_ftruncate)(int, off_t);
static int (*real_fdatasync)(int);
static int (*real_fsync)(int);
static int (*real_open)(const char *, int, ...);
static int (*real_close)(int);

static void resolve_symbols(void) {
  if (real_close) return;
  real_pwrite = dlsym(RTLD_NEXT, "pwrite64");
  real_pread = dlsym(RTLD_NEXT, "pread64");
  real_ftruncate = dlsym(RTLD_NEXT, "ftruncate64");
  real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
  real_fsync = dlsym(RTLD_NEXT, "fsync");
  real_open = dlsym(RTLD_NEXT, "open64");
  real_close = dlsym(RTLD_NEXT, "close");
}

void disk_arm(const char *path, int mode, long at, unsigned seed) {
  resolve_symbols();
  strncpy(prefix, path, sizeof prefix - 1);
  armed = mode; fail_at = at; operations = 0; fired = 0; rng_state = seed * 2654435761u + 1;
}
long disk_count(void) { return operations; }
long disk_fired(void) { return fired; }

static int is_watched(int fd) { return prefix[0] && fd >= 0 && fd < MAX_FDS && watched[fd]; }

static unsigned next_random(void) { rng_state ^= rng_state << 13; rng_state ^= rng_state >> 17; rng_state ^= rng_state << 5; return rng_state; }

static off_t length_of(int fd) { struct stat s; return fstat(fd, &s) ? 0 : s.st_size; }

static void record_unsynced(int fd, int truncation, const void *bytes, size_t size, off_t at) {
  struct unsynced *entry = calloc(1, sizeof *entry);
  entry->fd = fd; entry->truncation = truncation; entry->at = at; entry->size = size; entry->length_before = length_of(fd);
  off_t saved_from = at, saved_to = truncation ? entry->length_before : at + (off_t)size;
  if (truncation) entry->size = saved_to > saved_from ? (size_t)(saved_to - saved_from) : 0;
  entry->before = calloc(1, entry->size + 1);
  if (entry->size) real_pread(fd, entry->before, entry->size, saved_from);
  if (!truncation) { entry->after = malloc(size); memcpy(entry->after, bytes, size); }
  entry->earlier = latest; latest = entry;
}

static void clear_unsynced(int fd) {
  for (struct unsynced **at = &latest; *at;) {
    struct unsynced *entry = *at;
    if (entry->fd != fd) { at = &entry->earlier; continue; }
    *at = entry->earlier; free(entry->before); free(entry->after); free(entry);
  }
}

static void redo(struct unsynced *entry) {
  if (!entry) return;
  redo(entry->earlier);  /* oldest first */
  if (next_random() % 2) return;  /* this write is lost */
  if (entry->truncation) real_ftruncate(entry->fd, entry->at);
  else real_pwrite(entry->fd, entry->after, entry->size, entry->at);
}

static void power_fails(int keep_some) {
  for (struct unsynced *entry = latest; entry; entry = entry->earlier) {  /* undo to the last sync, newest first */
    if (entry->truncation) real_ftruncate(entry->fd, entry->length_before);
    if (entry->size) real_pwrite(entry->fd, entry->before, entry->size, entry->at);
    if (!entry->truncation) real_ftruncate(entry->fd, entry->length_before);
  }
  if (keep_some) redo(latest);
  _exit(POWER_FAILED);
}

/* Count an operation and return whether it must fail. In FULL mode, all later writes fail too. */
static int should_fail(int is_write) {
  operations++;
  if (armed == NONE || operations < fail_at) return 0;
  if (armed == FULL) { if (!is_write) return 0; fired++; return 1; }
  if (operations > fail_at) return 0;
  fired++;
  return 1;
}

static ssize_t write_watched(int fd, const void *bytes, size_t size, off_t at) {
  if (should_fail(1)) {
    if (armed == FULL) { errno = ENOSPC; return -1; }
    if (armed == IOERR) { errno = EIO; return -1; }
    if (armed == LOST) power_fails(1);
    real_pwrite(fd, bytes, size / 2, at);
    _exit(POWER_FAILED);
  }
  record_unsynced(fd, 0, bytes, size, at);
  return real_pwrite(fd, bytes, size, at);
}

static int truncate_watched(int fd, off_t length) {
  if (should_fail(1)) {
    if (armed == FULL) { errno = ENOSPC; return -1; }
    if (armed == IOERR) { errno = EIO; return -1; }
    power_fails(armed == LOST);
  }
  record_unsynced(fd, 1, NULL, 0, length);
  return real_ftruncate(fd, length);
}

static int sync_watched(int fd, int (*real)(int)) {
  if (should_fail(0)) {
    if (armed == IOERR) { errno = EIO; return -1; }
    power_fails(armed == LOST);
  }
  int result = real(fd);
  if (!result) clear_unsynced(fd);
  return result;
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t at) {
  resolve_symbols();
  if (!is_watched(fd)) return real_pwrite(fd, bytes, size, at);
  pthread_mutex_lock(&mutex);
  ssize_t result = write_watched(fd, bytes, size, at);
  int saved_errno = errno;
  pthread_mutex_unlock(&mutex);
  errno = saved_errno;
  return result;
}

int ftruncate64(int fd, off_t length) {
  resolve_symbols();
  if (!is_watched(fd)) return real_ftruncate(fd, length);
  pthread_mutex_lock(&mutex);
  int result = truncate_watched(fd, length), saved_errno = errno;
  pthread_mutex_unlock(&mutex);
  errno = saved_errno;
  return result;
}

static int sync_file(int fd, int (*real)(int)) {
  resolve_symbols();
  if (!is_watched(fd)) return real(fd);
  pthread_mutex_lock(&mutex);
  int result = sync_watched(fd, real), saved_errno = errno;
  pthread_mutex_unlock(&mutex);
  errno = saved_errno;
  return result;
}

int fdatasync(int fd) { resolve_symbols(); return sync_file(fd, real_fdatasync); }
int fsync(int fd) { resolve_symbols(); return sync_file(fd, real_fsync); }

int open64(const char *path, int flags, ...) {
  resolve_symbols();
  mode_t mode = 0;
  if (flags & (O_CREAT | O_TMPFILE)) { va_list args; va_start(args, flags); mode = va_arg(args, mode_t); va_end(args); }
  int fd = real_open(path, flags, mode);
  if (fd >= 0 && fd < MAX_FDS) {
    size_t length = strlen(path);
    int shared = length > 4 && !strcmp(path + length - 4, "-shm");
    watched[fd] = prefix[0] && !shared && !strncmp(path, prefix, strlen(prefix));
  }
  return fd;
}

int close(int fd) {
  resolve_symbols();
  if (is_watched(fd)) {
    pthread_mutex_lock(&mutex);
    clear_unsynced(fd);
    watched[fd] = 0;
    pthread_mutex_unlock(&mutex);
  }
  return real_close(fd);
}
